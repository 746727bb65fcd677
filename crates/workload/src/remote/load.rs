//! The runner's side of the generators in one drill.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::backlog::Backlog;
use super::generator::batch_period;
use super::merge::{Merge, latest};
use super::protocol::{Answer, Batch, Order, Start};
use super::{GeneratorError, Generators};
use crate::client::Driver;
use crate::engine::{self, Pace, Summary};
use crate::messages::{self, Collector, RemoteSubscribers};
use crate::{Clock, Share, Sink};
use firedrill_core::address_book::{AddressBook, Snapshot};
use firedrill_core::runtime;
use firedrill_record::history::{RateCurve, Time};

/// The length of the intervals for which delays are recorded.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long an injection waits for a generator to reserve its latest writes.
const RESERVE_LIMIT: Duration = Duration::from_secs(1);

/// The load or the subscribers of one drill, in the generators.
pub struct RemoteLoad {
    generators: Arc<Generators>,
    local: Arc<dyn Driver>,
    clock: Clock,
    state: Arc<Mutex<State>>,
    _updates: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct State {
    merge: Option<Merge>,
    pace: Option<Arc<Pace>>,
    collector: Option<Collector>,
    backlogs: Vec<Backlog>,
    /// The latest recorded batch of each generator.
    latest: Vec<Receipt>,
    /// The longest delay of the clients in the current interval.
    delay: Duration,
    /// The earliest time to which it applies.
    delayed_since: Option<Time>,
    /// By how much each interval was widened at most.
    widths: Vec<Duration>,
    width: Duration,
}

#[derive(Clone, Copy, Default)]
struct Receipt {
    sent_at: Time,
    arrival: Time,
    started: u64,
}

impl State {
    fn receive(
        &mut self,
        generator: usize,
        batch: Batch,
        arrival: Time,
    ) -> Result<(), GeneratorError> {
        for (batch, arrival) in self.backlogs[generator].add(batch, arrival)? {
            self.add(generator, batch, arrival);
        }
        Ok(())
    }

    /// Adds the late batches that still wait for a prompt one.
    fn add_backlogs(&mut self) {
        for generator in 0..self.backlogs.len() {
            for (batch, arrival) in self.backlogs[generator].take() {
                self.add(generator, batch, arrival);
            }
        }
    }

    fn add(&mut self, generator: usize, mut batch: Batch, arrival: Time) {
        let Batch { sent_at, started, .. } = batch;
        let before =
            std::mem::replace(&mut self.latest[generator], Receipt { sent_at, arrival, started });
        let width = arrival.since(batch.earliest);
        self.width = self.width.max(width);
        self.delay = self.delay.max(width + batch.client_delay);
        self.delayed_since =
            Some(self.delayed_since.map_or(before.arrival, |at| at.min(before.arrival)));
        self.pace.iter().for_each(|pace| pace.add_started(started.saturating_sub(before.started)));
        if let Some(collector) = &self.collector {
            // A batch that was on its way for long must not change the order of the next one.
            let least = |time| if time >= before.sent_at { before.arrival } else { Time::ZERO };
            let convert = |time| latest(time, sent_at, arrival).max(least(time));
            collector.add(
                std::mem::take(&mut batch.entries),
                std::mem::take(&mut batch.details),
                convert,
            );
            collector.note_delay(before.arrival, arrival, width + batch.client_delay);
        }
        if let Some(merge) = &mut self.merge {
            merge.add(generator, batch, arrival);
        }
    }
}

/// Sends the time to the generators after each `period`, and the book if it has changed. `last_sent`: the copy that
/// they have. Also records when the runner was too busy to do so in time.
async fn send_updates(
    generators: Arc<Generators>,
    state: Arc<Mutex<State>>,
    book: AddressBook,
    mut last_sent: Snapshot,
    period: Duration,
    clock: Clock,
) {
    loop {
        let from = clock.now();
        sleep(period).await;
        // Operations may pass through the runner's proxies.
        let delay = clock.now().since(from + period);
        if delay > INTERVAL
            && let Some(merge) = &mut state.lock().merge
        {
            merge.add_saturation(from, delay);
        }
        generators.send(&Order::Tick(clock.now()));
        let current = book.snapshot();
        if current != last_sent {
            generators.send(&Order::Addresses(current.clone()));
            last_sent = current;
        }
    }
}

impl std::fmt::Debug for RemoteLoad {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("RemoteLoad").field("generators", &self.generators).finish_non_exhaustive()
    }
}

impl RemoteLoad {
    /// Lets the generators continue from a driver that has prepared the system, and keeps their copies of its book and
    /// their clocks up to date.
    pub async fn start(
        generators: Arc<Generators>,
        local: Arc<dyn Driver>,
        book: AddressBook,
        run: &str,
        clock: Clock,
    ) -> Result<Arc<RemoteLoad>, GeneratorError> {
        let snapshot = book.snapshot();
        let driver_state = local.run_state().map(|run_state| run_state.state()).unwrap_or_default();
        let count = generators.links().count();
        let start_order = |index, id| {
            let start = Start {
                run: run.into(),
                now: clock.now(),
                share: Share { index, count: count as u32 },
                book: snapshot.clone(),
                state: driver_state.clone(),
            };
            Order::Start { id, start: Box::new(start) }
        };
        generators.require_near().await?;
        // Batches of the previous drill may still be on their way.
        for link in generators.links() {
            *link.consumer.lock() = None;
        }
        generators.require(start_order).await?;

        let latest = vec![Receipt { arrival: clock.now(), ..Receipt::default() }; count];
        let backlogs = (0..count).map(|_| Backlog::default()).collect();
        let state = Arc::new(Mutex::new(State { backlogs, latest, ..State::default() }));
        for (index, link) in generators.links().enumerate() {
            let state = Arc::downgrade(&state);
            *link.consumer.lock() = Some(Box::new(move |batch| {
                let arrival = clock.now();
                if batch.earliest > arrival {
                    return Err(GeneratorError::FastClock);
                }
                let Some(state) = state.upgrade() else { return Ok(()) };
                state.lock().receive(index, batch, arrival)
            }));
        }

        let period = batch_period(count);
        let updates = runtime::spawn(send_updates(
            Arc::clone(&generators),
            Arc::clone(&state),
            book,
            snapshot,
            period,
            clock,
        ));
        Ok(Arc::new(RemoteLoad {
            generators,
            local,
            clock,
            state,
            _updates: AbortOnDropHandle::new(updates),
        }))
    }

    /// Returns when the clients of the load have started.
    pub async fn prepare(&self, options: &engine::Options) -> Result<(), GeneratorError> {
        self.generators.require(|_, id| Order::Prepare { id, options: options.clone() }).await
    }

    /// Like [`engine::run_with`]. The load continues until `stop` is cancelled.
    pub async fn run(
        self: Arc<Self>,
        options: engine::Options,
        pace: Option<Arc<Pace>>,
        sink: Arc<dyn Sink>,
        stop: CancellationToken,
    ) -> Summary {
        let count = self.generators.links().count();
        {
            let mut state = self.state.lock();
            state.merge = Some(Merge::new(sink.clone(), count));
            state.pace = pace.clone();
            (state.delay, state.delayed_since, state.width) = Default::default();
        }
        let corners =
            pace.iter().flat_map(|pace| pace.curve().corners().collect::<Vec<_>>()).collect();
        let retries = pace.as_ref().map(|pace| pace.retries).unwrap_or_default();
        self.generators.send(&Order::Load { from: options.from, corners, retries });
        let mut stopped = std::pin::pin!(async {
            stop.cancelled().await;
            let ended = self.clock.now();
            self.state.lock().merge.iter_mut().for_each(|merge| merge.end = ended);
            (ended, self.stop().await)
        });
        let mut from = options.from;
        let (ended, summaries) = loop {
            let result = timeout(INTERVAL, &mut stopped).await;
            from = self.record_delays(&*sink, from);
            if let Ok(result) = result {
                break result;
            }
        };
        let loss = self.generators.check().err();
        let now = self.clock.now();
        if let Some(mut merge) = self.state.lock().merge.take() {
            merge.finish(loss.as_ref().map(|loss| loss.to_string().into()), now);
            if loss.is_some() {
                let since = merge.complete_until().max(options.from);
                sink.client_delayed(since - options.timeout, now, options.timeout);
                // Without its starts, the time after the loss could look like an outage.
                let step = Duration::from_secs_f64(count as f64 / options.rate.per_second());
                let missing =
                    (1..).map(|number| since + step * number).take_while(|at| *at < ended);
                sink.batch(now, &mut || {
                    missing.clone().for_each(|intended| sink.dropped(intended))
                });
            }
        }
        Summary { ended, ..Summary::sum(summaries) }
    }

    /// Records the delays since `from`, and returns the end of that interval.
    fn record_delays(&self, sink: &dyn Sink, from: Time) -> Time {
        let now = self.clock.now();
        let mut state = self.state.lock();
        let delay = std::mem::take(&mut state.delay);
        let width = std::mem::take(&mut state.width);
        state.widths.push(width);
        let since = state.delayed_since.take().map_or(from, |since| since.min(from));
        sink.client_delayed(since - delay, now, delay);
        if let Some((since, delay)) = state.merge.as_mut().and_then(|merge| merge.saturation.take())
        {
            sink.saturated(since, now, delay);
        }
        now
    }

    /// Stops all, and passes what they have learned to the runner's own driver.
    async fn stop(&self) -> Vec<Summary> {
        let answers =
            join_all(self.generators.links().map(|link| link.ask(|id| Order::Stop { id })));
        let summary = |answer| {
            let Ok(Answer::Stopped(summary, state)) = answer else { return None };
            if let Some(own) = self.local.run_state() {
                own.merge(state);
            }
            summary.map(|summary| *summary)
        };
        let summaries = answers.await.into_iter().filter_map(summary).collect();
        self.state.lock().add_backlogs();
        summaries
    }

    /// Changes the planned rate.
    pub fn follow(&self, curve: &RateCurve) {
        self.generators.send(&Order::Curve(curve.corners().collect()));
    }

    /// Like [`engine::Reserve::during`].
    pub async fn during<T>(&self, injection: impl Future<Output = T>) -> T {
        let _ =
            timeout(RESERVE_LIMIT, self.generators.require(|_, id| Order::BeginInjection { id }))
                .await;
        let output = injection.await;
        self.generators.send(&Order::EndInjection);
        output
    }

    /// Describes the uncertainty of the times.
    pub fn note(&self) -> String {
        let mut state = self.state.lock();
        let width = state.width;
        state.widths.push(width);
        state.widths.sort_unstable();
        let ms = |delay: Duration| delay.as_secs_f64() * 1e3;
        let [usual, longest] =
            [state.widths.len() / 2, state.widths.len() - 1].map(|at| ms(state.widths[at]));
        let offsets = self.generators.links().filter_map(|link| {
            let (offset, error) = link.clock_offset()?;
            Some(format!("generator {} {:+.1} ms ± {:.1}", link.name, offset * 1e3, ms(error)))
        });
        let what = match state.collector {
            Some(_) => {
                format!("subscribers, whose reports took at most {longest:.1} ms to arrive")
            }
            None => format!(
                "clients, which widens each operation's interval and the figures' resolution by \
                 usually {usual:.1} ms, and at most {longest:.1} ms; shorter violations cannot \
                 be seen"
            ),
        };
        format!(
            "generators ran the {what}. All times are the runner's; the generators' clocks differ \
             from it: {}",
            offsets.collect::<Vec<_>>().join(", ")
        )
    }
}

impl RemoteSubscribers for RemoteLoad {
    fn start(
        &self,
        options: &messages::Options,
        collector: Collector,
    ) -> BoxFuture<'_, Result<(), GeneratorError>> {
        self.state.lock().collector = Some(collector);
        let options = options.clone();
        Box::pin(
            self.generators.require(move |_, id| Order::Subscribe { id, options: options.clone() }),
        )
    }

    fn stop(&self) -> BoxFuture<'_, Result<(), GeneratorError>> {
        Box::pin(async {
            RemoteLoad::stop(self).await;
            self.generators.check()
        })
    }

    fn complete_until(&self) -> Time {
        self.state.lock().latest.iter().map(|batch| batch.arrival).min().unwrap_or_default()
    }
}
