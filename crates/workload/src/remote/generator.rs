//! A generator: carries out the orders of its runner.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::OptionFuture;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::outbox::Outbox;
use super::protocol::{self, Answer, Order, Report, SILENCE_LIMIT, Sender, Start};
use super::{GeneratorError, encryption};
use crate::Share;
use crate::client::Driver;
use crate::engine::{self, Pace, Reserve, Retries, Summary, Workers};
use crate::messages::SubscriberShare;
use firedrill_core::address_book::AddressBook;
use firedrill_core::runtime;
use firedrill_core::secret::scrub;
use firedrill_record::history::{RateCurve, Time};

/// How long the runner may take to listen.
const CONNECT_LIMIT: Duration = Duration::from_secs(120);
const CONNECT_PAUSE: Duration = Duration::from_millis(250);

/// Creates the driver for a run with this name.
pub type DriverFactory<'a> =
    &'a (dyn Fn(&str, &AddressBook) -> Result<Arc<dyn Driver>, String> + Sync);

/// The time between two batches of each of this number of generators.
pub(super) fn batch_period(generators: usize) -> Duration {
    Duration::from_millis(generators.clamp(10, 200) as u64)
}

/// A generator's part of one drill.
struct Part {
    share: Share,
    book: AddressBook,
    driver: Arc<dyn Driver>,
    outbox: Arc<Outbox>,
    reserve: Arc<Reserve>,
    stop: CancellationToken,
    work: Mutex<Work>,
}

#[derive(Default)]
struct Work {
    workers: Option<(Workers, engine::Options)>,
    pace: Option<Arc<Pace>>,
    load: Option<AbortOnDropHandle<Summary>>,
    subscribers: Option<SubscriberShare>,
}

/// Makes load for the runner at this address, until it closes the connection. Fails if it is silent.
pub async fn serve(
    address: &str,
    token: &str,
    name: &str,
    factory: DriverFactory<'_>,
) -> Result<(), GeneratorError> {
    let stream = timeout(SILENCE_LIMIT, encryption::connect(connect(address).await?, token)).await;
    let stream = stream.map_err(|_| GeneratorError::Silent(SILENCE_LIMIT))?;
    let stream = stream.map_err(|cause| GeneratorError::Handshake(cause.to_string()))?;
    let (mut orders, sender) = protocol::split(stream);
    sender.send(&name);
    // The tasks end with their drill.
    let mut part: Option<Arc<Part>> = None;
    let mut tasks = vec![];
    loop {
        let order = match orders.next().await {
            Err(GeneratorError::Closed) => return Ok(()),
            order => order?,
        };
        let answer = |id, answer| sender.send(&Report::Answer(id, answer));
        match (order, part.clone()) {
            (Order::Ping { id }, _) => answer(id, Answer::Pong(SystemTime::now())),
            (Order::Start { id, start }, _) => {
                let started = Part::new(*start, sender.clone(), factory).map(Arc::new);
                answer(id, result(started.as_ref()));
                part = started.ok();
                tasks = match &part {
                    Some(part) => vec![spawn(Arc::clone(part).send_batches())],
                    None => vec![],
                };
            }
            (Order::Addresses(snapshot), Some(part)) => part.book.load(snapshot),
            (Order::Tick(time), Some(part)) => part.outbox.tick(time),
            (Order::Prepare { id, options }, Some(part)) => {
                tasks.push(spawn(answer_later(id, part.prepare(options), sender.clone())));
            }
            (Order::Load { from, corners, retries }, Some(part)) => {
                part.load(from, corners, retries)
            }
            (Order::Curve(corners), Some(part)) => {
                let pace = part.work.lock().pace.clone();
                if let Some(pace) = pace
                    && let Some(curve) = RateCurve::new(corners)
                {
                    pace.follow(curve);
                }
            }
            (Order::BeginInjection { id }, Some(part)) => {
                part.driver.note_fault();
                part.reserve.begin_injection();
                answer(id, Answer::Done);
            }
            (Order::EndInjection, Some(part)) => part.reserve.end_injection(),
            (Order::Subscribe { id, options }, Some(part)) => {
                let sink = part.outbox.clone();
                let clock = part.outbox.clock;
                let started =
                    SubscriberShare::start(&options, part.share, &*part.driver, sink, clock);
                answer(id, result(started.as_ref()));
                part.work.lock().subscribers = started.ok();
            }
            (Order::Stop { id }, Some(part)) => {
                tasks.push(spawn(answer_later(id, part.stop(), sender.clone())));
            }
            (_, None) => {} // the runner knows that the start has failed
        }
    }
}

fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(runtime::spawn(task))
}

async fn answer_later(id: u64, answer: impl Future<Output = Answer>, sender: Sender) {
    let answer = answer.await;
    sender.send(&Report::Answer(id, answer));
}

fn result<T>(result: Result<T, impl ToString>) -> Answer {
    result.map_or_else(|why| Answer::Failed(scrub(&why.to_string()).into()), |_| Answer::Done)
}

async fn connect(address: &str) -> Result<TcpStream, GeneratorError> {
    let started_at = Instant::now();
    loop {
        let cause = match timeout(SILENCE_LIMIT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        if started_at.elapsed() >= CONNECT_LIMIT {
            return Err(GeneratorError::NoRunner { address: address.into(), cause });
        }
        sleep(CONNECT_PAUSE).await;
    }
}

impl Part {
    fn new(start: Start, sender: Sender, factory: DriverFactory) -> Result<Part, String> {
        let Start { run, now, share, book, state } = start;
        let outbox = Arc::new(Outbox::new(now, sender));
        let book = AddressBook::from(book);
        let driver = factory(&run, &book)?;
        let resumed = driver.run_state().and_then(|own| own.resume(state));
        let driver = resumed.unwrap_or(Ok(driver)).map_err(|e| e.to_string())?;
        let reserve = Arc::new(Reserve::new(share));
        let stop = CancellationToken::new();
        let work = Mutex::default();
        Ok(Part { share, book, driver, outbox, reserve, stop, work })
    }

    async fn send_batches(self: Arc<Self>) {
        loop {
            sleep(batch_period(self.share.count as usize)).await;
            self.flush();
        }
    }

    /// The lock keeps the batches in order.
    fn flush(&self) {
        let Work { pace, subscribers, .. } = &mut *self.work.lock();
        let details = subscribers.as_mut().map(SubscriberShare::flush).unwrap_or_default();
        let delay = subscribers.as_ref().and_then(|_| self.driver.take_client_delay());
        self.outbox.flush(|batch| {
            batch.started = pace.as_ref().map_or(0, |pace| pace.started());
            batch.client_delay = batch.client_delay.max(delay.unwrap_or_default());
            batch.details = details;
        });
    }

    async fn prepare(self: Arc<Self>, options: engine::Options) -> Answer {
        let workers = Workers::start_share(&options, self.driver.clone(), self.share).await;
        self.work.lock().workers = Some((workers, options));
        Answer::Done
    }

    fn load(&self, from: Time, corners: Vec<(Time, f64)>, retries: Retries) {
        let mut work = self.work.lock();
        let Some((workers, options)) = work.workers.take() else { return };
        work.pace = RateCurve::new(corners).map(|curve| Arc::new(Pace::new(curve, retries)));
        let workers = workers.with_pace(work.pace.clone()).with_reserve(self.reserve.clone());
        let options = engine::Options { from, until: Time(u64::MAX), ..options };
        let sink = self.outbox.clone();
        let clock = self.outbox.clock;
        let load = engine::run_with(workers, options, sink, clock, self.stop.clone());
        work.load = Some(AbortOnDropHandle::new(runtime::spawn(load)));
    }

    async fn stop(self: Arc<Self>) -> Answer {
        self.stop.cancel();
        let load = self.work.lock().load.take();
        let summary = OptionFuture::from(load).await.and_then(Result::ok);
        self.flush();
        *self.work.lock() = Work::default();
        Answer::Stopped(
            summary.map(Box::new),
            self.driver.run_state().map(|own| own.state()).unwrap_or_default(),
        )
    }
}
