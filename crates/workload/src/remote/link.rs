//! The runner's connection to one generator: matches answers with orders, passes batches on, and measures the clock.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::GeneratorError;
use super::protocol::{Answer, Batch, Order, Receiver, Report, Sender};
use firedrill_core::runtime;

const PING_PAUSE: Duration = Duration::from_millis(250);
/// A later answer to a ping is logged.
const LATE: Duration = Duration::from_secs(1);

/// Takes a batch at its arrival.
type Consumer = Box<dyn Fn(Batch) -> Result<(), GeneratorError> + Send>;

pub(super) struct Link {
    pub name: String,
    pub address: IpAddr,
    pub sender: Sender,
    pub consumer: Mutex<Option<Consumer>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next_id: u64,
    waiting: HashMap<u64, oneshot::Sender<Answer>>,
    loss: Option<GeneratorError>,
    /// The shortest round trip, and by how many seconds the generator's clock was ahead in it.
    clock: Option<(Duration, f64)>,
}

impl Link {
    /// Also returns the task that serves the connection.
    pub fn start(
        name: String,
        address: IpAddr,
        (receiver, sender): (Receiver, Sender),
    ) -> (Arc<Link>, AbortOnDropHandle<()>) {
        let (consumer, state) = Default::default();
        let link = Arc::new(Link { name, address, sender, consumer, state });
        let served = link.clone();
        let task = runtime::spawn(async move {
            tokio::join!(served.receive(receiver), served.ping());
        });
        (link, AbortOnDropHandle::new(task))
    }

    /// Sends an order at once. Its answer never comes if the generator is lost.
    pub fn ask(&self, order: impl FnOnce(u64) -> Order) -> oneshot::Receiver<Answer> {
        let (sender, answer) = oneshot::channel();
        let mut state = self.state.lock();
        if state.loss.is_none() {
            state.next_id += 1;
            let id = state.next_id;
            state.waiting.insert(id, sender);
            drop(state);
            self.sender.send(&order(id));
        }
        answer
    }

    async fn receive(&self, mut receiver: Receiver) {
        let cause = loop {
            match receiver.next().await {
                Ok(Report::Answer(id, answer)) => {
                    drop(self.state.lock().waiting.remove(&id).map(|to| to.send(answer)))
                }
                Ok(Report::Batch(batch)) => {
                    if let Some(Err(cause)) =
                        self.consumer.lock().as_ref().map(|consume| consume(batch))
                    {
                        break cause;
                    }
                }
                Err(cause) => break cause,
            }
        };
        let mut state = self.state.lock();
        state.loss = Some(GeneratorError::Lost { name: self.name.clone(), cause: cause.into() });
        state.waiting.clear();
        // It may still be running.
        self.sender.send(&Order::Stop { id: 0 });
    }

    async fn ping(&self) {
        loop {
            let started_at = Instant::now();
            let own_time = SystemTime::now();
            let mut answer = self.ask(|id| Order::Ping { id });
            let answer = match timeout(LATE, &mut answer).await {
                Ok(answer) => answer,
                Err(_) => {
                    tracing::warn!(
                        "generator {} does not answer; figures and guards wait for it",
                        self.name
                    );
                    answer.await
                }
            };
            let Ok(Answer::Pong(time)) = answer else { return };
            let round_trip = started_at.elapsed();
            let offset = time.duration_since(own_time + round_trip / 2);
            let offset = offset.map_or_else(
                |behind| -behind.duration().as_secs_f64(),
                |ahead| ahead.as_secs_f64(),
            );
            {
                let clock = &mut self.state.lock().clock;
                *clock =
                    clock.filter(|(best, _)| *best < round_trip).or(Some((round_trip, offset)));
            }
            sleep(PING_PAUSE).await;
        }
    }

    pub fn loss(&self) -> Option<GeneratorError> {
        self.state.lock().loss.clone()
    }

    /// The shortest round trip so far.
    pub fn round_trip(&self) -> Duration {
        self.state.lock().clock.map_or(Duration::MAX, |(round_trip, _)| round_trip)
    }

    /// By how many seconds the generator's clock is ahead, and the largest error of that.
    pub fn clock_offset(&self) -> Option<(f64, Duration)> {
        self.state.lock().clock.map(|(round_trip, offset)| (offset, round_trip / 2))
    }
}
