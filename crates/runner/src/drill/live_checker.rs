//! Passes operations to a live checker during the drill, and aborts the drill when the checker finds a violation.
//!
//! The checker receives operations in chronological order. Clients report them from many threads with a small delay,
//! so events are buffered and sorted. This bounds the memory by the number of events in the buffer's time span.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_util::sync::CancellationToken;

use firedrill_check::history::{Call, Outcome, Process, Time};
use firedrill_core::runtime;
use firedrill_workload::Clock;

/// Checks operations during the drill.
pub trait LiveChecker: Send + Sync + std::fmt::Debug {
    /// An operation starts.
    fn invoked(&mut self, id: u64, process: Process, at: Time, call: &Call);
    /// An operation returns. `Some`: description of a violation that is now certain.
    fn returned(&mut self, id: u64, at: Time, outcome: &Outcome) -> Option<String>;
}

/// How long events are buffered for sorting. Events reported later than this may be processed out of order.
const SLACK: Duration = Duration::from_millis(200);

/// How often buffered events are processed.
const PERIOD: Duration = Duration::from_millis(50);

/// The start or the end of an operation.
#[derive(Debug)]
enum Seen {
    Invoked(Process, Call),
    Returned(Outcome),
}

/// Sends operations to the checker.
#[derive(Debug, Clone)]
pub(super) struct Sender(UnboundedSender<(Time, u64, Seen)>);

impl Sender {
    pub fn invoked(&self, id: u64, process: Process, at: Time, call: Call) {
        // Fails if the checker has already ended.
        let _ = self.0.send((at, id, Seen::Invoked(process, call)));
    }
    pub fn returned(&self, id: u64, at: Time, outcome: Outcome) {
        let _ = self.0.send((at, id, Seen::Returned(outcome)));
    }
}

/// Signals that the checker found a violation.
#[derive(Debug, Clone, Default)]
pub(super) struct Alarm {
    words: Arc<OnceLock<String>>,
    raised: CancellationToken,
}

impl Alarm {
    /// Waits for a violation and returns its description.
    pub async fn raised(&self) -> String {
        self.raised.cancelled().await;
        self.words.get().cloned().unwrap_or_default()
    }
}

/// Starts the checker. It runs until it finds a violation or the last sender is dropped.
pub(super) fn post(live_checker: Box<dyn LiveChecker>, clock: Clock) -> (Sender, Alarm) {
    let (sender, seen) = unbounded_channel();
    let alarm = Alarm::default();
    runtime::spawn(look(live_checker, clock, seen, alarm.clone()));
    (Sender(sender), alarm)
}

async fn look(
    mut live_checker: Box<dyn LiveChecker>,
    clock: Clock,
    mut seen: UnboundedReceiver<(Time, u64, Seen)>,
    alarm: Alarm,
) {
    let mut tick = tokio::time::interval(PERIOD);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut held = Held::default();
    let mut open = true;
    while open {
        let until = tokio::select! {
            next = seen.recv() => {
                open = next.is_some();
                held.extend(next);
                if open { continue } else { Time(u64::MAX) }
            }
            _ = tick.tick() => clock.now() - SLACK,
        };
        while let Some((at, id, what)) = held.next(until) {
            let wrong = match what {
                Seen::Invoked(process, call) => {
                    live_checker.invoked(id, process, at, &call);
                    None
                }
                Seen::Returned(outcome) => live_checker.returned(id, at, &outcome),
            };
            if let Some(words) = wrong {
                let _ = alarm.words.set(format!("fail fast, at {at}: {words}"));
                alarm.raised.cancel();
                return;
            }
        }
    }
}

/// Buffered events in chronological order. At equal times, starts come before returns.
#[derive(Debug, Default)]
struct Held {
    order: BinaryHeap<Reverse<(Time, bool, u64)>>,
    all: BTreeMap<(u64, bool), Seen>,
}

impl Held {
    fn extend(&mut self, more: Option<(Time, u64, Seen)>) {
        let Some((at, id, what)) = more else { return };
        let returns = matches!(what, Seen::Returned(_));
        self.order.push(Reverse((at, returns, id)));
        self.all.insert((id, returns), what);
    }

    /// Removes and returns the first event, if it is not later than `until`.
    fn next(&mut self, until: Time) -> Option<(Time, u64, Seen)> {
        let Reverse((at, returns, id)) = *self.order.peek().filter(|first| first.0.0 <= until)?;
        self.order.pop();
        Some((at, id, self.all.remove(&(id, returns))?))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use firedrill_check::history::Reply;

    /// Records all events, and reports the value 9 as a violation.
    #[derive(Debug, Clone, Default)]
    struct Scribe(Arc<Mutex<Vec<String>>>);

    impl LiveChecker for Scribe {
        fn invoked(&mut self, id: u64, process: Process, at: Time, _: &Call) {
            self.0.lock().unwrap().push(format!("{}: {process} invokes {id}", at.0));
        }
        fn returned(&mut self, id: u64, at: Time, outcome: &Outcome) -> Option<String> {
            self.0.lock().unwrap().push(format!("{}: {id} returns", at.0));
            let nine = Outcome::Ok(Reply::Value(Some(9)));
            (*outcome == nine).then(|| format!("operation {id} found 9"))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn operations_are_sorted_and_first_violation_is_reported() {
        let scribe = Scribe::default();
        let (sender, alarm) = post(Box::new(scribe.clone()), Clock::start());
        let read = || Call::Read { key: 0 };
        let found = |value| Outcome::Ok(Reply::Value(Some(value)));
        sender.returned(0, Time(20), found(1));
        sender.invoked(1, 6, Time(20), read());
        sender.invoked(0, 5, Time(10), read());
        sender.returned(1, Time(30), found(9));
        sender.returned(2, Time(40), found(9));
        let words = tokio::time::timeout(Duration::from_secs(1), alarm.raised()).await.unwrap();
        assert_eq!(words, "fail fast, at 0.000 s: operation 1 found 9");
        let told = scribe.0.lock().unwrap().join(", ");
        assert_eq!(told, "10: 5 invokes 0, 20: 6 invokes 1, 20: 0 returns, 30: 1 returns");
    }

    #[tokio::test(start_paused = true)]
    async fn recent_events_are_buffered() {
        let scribe = Scribe::default();
        let clock = Clock::start();
        let (sender, _alarm) = post(Box::new(scribe.clone()), clock);
        tokio::time::sleep(SLACK).await;
        sender.invoked(0, 5, clock.now(), Call::Read { key: 0 });
        tokio::time::sleep(SLACK / 2).await;
        assert!(scribe.0.lock().unwrap().is_empty());
        tokio::time::sleep(SLACK).await;
        assert_eq!(scribe.0.lock().unwrap().len(), 1);
    }
}
