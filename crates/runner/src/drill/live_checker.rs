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

use firedrill_core::runtime;
use firedrill_record::history::{Call, LoadClock, Outcome, Process, Time};
use firedrill_workload::Clock;

/// Checks operations during the drill.
pub trait LiveChecker: Send + Sync + std::fmt::Debug {
    /// An operation starts.
    fn invoked(&mut self, id: u64, process: Process, at: Time, call: &Call);
    /// An operation returns. `Some`: description of a violation that is now certain.
    fn returned(&mut self, id: u64, at: Time, outcome: &Outcome) -> Option<String>;
}

/// How long events are buffered for sorting. Events reported later than this may be processed out of order.
const REORDER_WINDOW: Duration = Duration::from_millis(200);

/// How often buffered events are processed.
const PERIOD: Duration = Duration::from_millis(50);

/// The start or the end of an operation.
#[derive(Debug)]
enum OperationEvent {
    Invoked(Process, Call),
    Returned(Outcome),
}

/// Sends operations to the checker.
#[derive(Debug, Clone)]
pub(super) struct Sender(UnboundedSender<(Time, u64, OperationEvent)>);

impl Sender {
    pub fn invoked(&self, id: u64, process: Process, at: Time, call: Call) {
        // Fails if the checker has already ended.
        let _ = self.0.send((at, id, OperationEvent::Invoked(process, call)));
    }
    pub fn returned(&self, id: u64, at: Time, outcome: Outcome) {
        let _ = self.0.send((at, id, OperationEvent::Returned(outcome)));
    }
}

/// Signals that the checker found a violation.
#[derive(Debug, Clone, Default)]
pub(super) struct Alarm {
    violation: Arc<OnceLock<String>>,
    raised: CancellationToken,
}

impl Alarm {
    /// Waits for a violation and returns its description.
    pub async fn raised(&self) -> String {
        self.raised.cancelled().await;
        self.violation.get().cloned().unwrap_or_default()
    }
}

/// Starts the checker. It runs until it finds a violation or the last sender is dropped.
pub(super) fn start(live_checker: Box<dyn LiveChecker>, clock: Clock) -> (Sender, Alarm) {
    let (sender, events) = unbounded_channel();
    let alarm = Alarm::default();
    runtime::spawn(check_in_order(live_checker, clock, events, alarm.clone()));
    (Sender(sender), alarm)
}

async fn check_in_order(
    mut live_checker: Box<dyn LiveChecker>,
    clock: Clock,
    mut events: UnboundedReceiver<(Time, u64, OperationEvent)>,
    alarm: Alarm,
) {
    let mut tick = tokio::time::interval(PERIOD);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut buffer = ReorderBuffer::default();
    let mut open = true;
    while open {
        let until = tokio::select! {
            next = events.recv() => {
                open = next.is_some();
                buffer.extend(next);
                if open { continue } else { Time(u64::MAX) }
            }
            _ = tick.tick() => clock.now() - REORDER_WINDOW,
        };
        while let Some((at, id, event)) = buffer.next(until) {
            let found = match event {
                OperationEvent::Invoked(process, call) => {
                    live_checker.invoked(id, process, at, &call);
                    None
                }
                OperationEvent::Returned(outcome) => live_checker.returned(id, at, &outcome),
            };
            if let Some(violation) = found {
                let at = LoadClock::default().at(at);
                let _ = alarm.violation.set(format!("fail fast, at {at}: {violation}"));
                alarm.raised.cancel();
                return;
            }
        }
    }
}

/// Buffered events in chronological order. At equal times, starts come before returns.
#[derive(Debug, Default)]
struct ReorderBuffer {
    order: BinaryHeap<Reverse<(Time, bool, u64)>>,
    all: BTreeMap<(u64, bool), OperationEvent>,
}

impl ReorderBuffer {
    fn extend(&mut self, more: Option<(Time, u64, OperationEvent)>) {
        let Some((at, id, event)) = more else { return };
        let returns = matches!(event, OperationEvent::Returned(_));
        self.order.push(Reverse((at, returns, id)));
        self.all.insert((id, returns), event);
    }

    /// Removes and returns the first event, if it is not later than `until`.
    fn next(&mut self, until: Time) -> Option<(Time, u64, OperationEvent)> {
        let Reverse((at, returns, id)) = *self.order.peek().filter(|first| first.0.0 <= until)?;
        self.order.pop();
        Some((at, id, self.all.remove(&(id, returns))?))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use firedrill_record::history::Reply;

    /// Records all events, and reports the value 9 as a violation.
    #[derive(Debug, Clone, Default)]
    struct Recorder(Arc<Mutex<Vec<String>>>);

    impl LiveChecker for Recorder {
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
        let recorder = Recorder::default();
        let (sender, alarm) = start(Box::new(recorder.clone()), Clock::start());
        let read = || Call::Read { key: 0 };
        let found = |value| Outcome::Ok(Reply::Value(Some(value)));
        sender.returned(0, Time(20), found(1));
        sender.invoked(1, 6, Time(20), read());
        sender.invoked(0, 5, Time(10), read());
        sender.returned(1, Time(30), found(9));
        sender.returned(2, Time(40), found(9));
        let violation = tokio::time::timeout(Duration::from_secs(1), alarm.raised()).await.unwrap();
        assert_eq!(violation, "fail fast, at 0.000 s: operation 1 found 9");
        let events = recorder.0.lock().unwrap().join(", ");
        assert_eq!(events, "10: 5 invokes 0, 20: 6 invokes 1, 20: 0 returns, 30: 1 returns");
    }

    #[tokio::test(start_paused = true)]
    async fn recent_events_are_buffered() {
        let recorder = Recorder::default();
        let clock = Clock::start();
        let (sender, _alarm) = start(Box::new(recorder.clone()), clock);
        tokio::time::sleep(REORDER_WINDOW).await;
        sender.invoked(0, 5, clock.now(), Call::Read { key: 0 });
        tokio::time::sleep(REORDER_WINDOW / 2).await;
        assert!(recorder.0.lock().unwrap().is_empty());
        tokio::time::sleep(REORDER_WINDOW).await;
        assert_eq!(recorder.0.lock().unwrap().len(), 1);
    }
}
