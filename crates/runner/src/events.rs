//! Passes the events of a drill to the record and to its subscribers.
//!
//! Invariant: an event is in the record when [`Bus::emit`] returns, so a client's call is on file before it is sent.
//! The operations of load generators come later, in batches.
//! Subscribers get the same events in the same order, and never wait.

use std::fmt;

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, UnboundedReceiver};

use crate::record::Recorder;
use firedrill_core::event::{Event, EventKind};
use firedrill_record::history::Time;
use firedrill_record::history::file::Invocation;
use firedrill_workload::Clock;

/// Receives each event while the drill waits, so it must return at once. [`subscribe`] creates one for slower work.
pub type Subscriber = Box<dyn FnMut(&Event) + Send>;

/// Creates a subscriber that queues the selected events. The queue closes when the drill has ended.
pub fn subscribe(select: fn(&EventKind) -> bool) -> (Subscriber, UnboundedReceiver<Event>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let subscriber = move |event: &Event| {
        if select(&event.kind) {
            let _ = sender.send(event.clone()); // the receiver may be gone
        }
    };
    (Box::new(subscriber), receiver)
}

/// The source of a drill's events.
pub(crate) struct Bus {
    pub clock: Clock,
    state: Mutex<State>,
}

struct State {
    recorder: Recorder,
    subscribers: Vec<Subscriber>,
    next_operation: u64,
    has_ended: bool,
}

impl fmt::Debug for Bus {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("Bus")
    }
}

impl Bus {
    pub fn new(clock: Clock, recorder: Recorder, subscribers: Vec<Subscriber>) -> Bus {
        let state = State { recorder, subscribers, next_operation: 0, has_ended: false };
        Bus { clock, state: Mutex::new(state) }
    }

    /// Emits an event that happens now.
    pub fn emit(&self, kind: EventKind) {
        self.emit_at(self.clock.now(), kind);
    }

    pub fn emit_at(&self, at: Time, kind: EventKind) {
        self.state.lock().emit(Event { at, kind });
    }

    /// Emits the start of an operation, and returns its ID.
    pub fn emit_invocation(&self, invocation: Invocation) -> u64 {
        let mut state = self.state.lock();
        let id = state.next_operation;
        state.next_operation += 1;
        state.emit(Event { at: invocation.invoked, kind: EventKind::Invoked { id, invocation } });
        id
    }

    /// Writes the history of all that a function emits with one system call.
    pub fn batch(&self, emit: &mut dyn FnMut()) {
        self.state.lock().recorder.hold(true);
        emit();
        self.state.lock().recorder.hold(false);
    }

    /// Returns why the record is incomplete, if it is.
    pub fn record_failure(&self) -> Option<String> {
        self.state.lock().recorder.failure()
    }
}

impl State {
    fn emit(&mut self, event: Event) {
        // After `StopNow`, tasks of the target and of the clients may outlive the drill.
        if self.has_ended {
            return;
        }
        self.subscribers.iter_mut().for_each(|subscriber| subscriber(&event));
        if matches!(event.kind, EventKind::Ended(_)) {
            self.has_ended = true;
            self.subscribers.clear();
        }
        self.recorder.write(event);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;

    use super::*;
    use firedrill_core::event::Start;
    use firedrill_record::history::run::{HISTORY_FILE, Stage};
    use firedrill_record::history::{End, Record};

    /// A bus that records in this folder.
    pub fn bus(folder: &Path, subscribers: Vec<Subscriber>) -> Bus {
        let header = Record::of_operations("register", vec![]).header;
        let start = Start {
            ends_with_tests: false,
            header,
            load: Default::default(),
            faults: vec![],
            notes: vec![],
            groups: vec![],
            requests: vec![],
        };
        Bus::new(Clock::start(), Recorder::create(folder, &start).unwrap(), subscribers)
    }

    #[tokio::test]
    async fn events_end_with_the_drill_although_the_bus_is_in_use() {
        let folder = tempfile::tempdir().unwrap();
        let (subscriber, mut events) = subscribe(|kind| !kind.is_measurement());
        let (abandoned, _) = subscribe(|_| true);
        let bus = bus(folder.path(), vec![abandoned, subscriber]);
        let end = EventKind::Ended(End { at: Time(1), aborted: None, left_behind: vec![] });
        for kind in [EventKind::Dropped, end.clone(), EventKind::Stage(Stage::Load)] {
            bus.emit(kind);
        }
        assert_eq!(events.try_recv().unwrap().kind, end);
        assert_eq!(events.try_recv(), Err(mpsc::error::TryRecvError::Disconnected));
        let run = Record::read(&folder.path().join(HISTORY_FILE)).unwrap();
        assert_eq!((run.dropped.len(), run.stages), (1, vec![]));
    }
}
