//! Passes the operations of all generators to the record. It has no clock and does no I/O.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::protocol::{Batch, DRIFT, Event};
use crate::Sink;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Outcome, Process, Reply, Stage, Time};

/// The events that are not recorded yet, and the operations in flight.
pub(super) struct Merge {
    sink: Arc<dyn Sink>,
    /// For each generator, the time before which it has reported all starts.
    pub reported: Vec<Time>,
    /// The end of the load. A generator that learns of it late drops further starts.
    pub end: Time,
    /// In the order of their arrival, with the times of the runner.
    held: Vec<Event>,
    /// The ID, the intended and the actual start of each process's operation.
    in_flight: HashMap<Process, (u64, Time, Time)>,
    /// The start of the saturations since it was last taken, and their longest delay.
    pub saturation: Option<(Time, Duration)>,
}

/// The latest time of the runner's clock at which a generator's clock can have shown `time`.
pub(super) fn latest(time: Time, sent_at: Time, arrival: Time) -> Time {
    arrival - sent_at.since(time).mul_f64(1.0 - DRIFT)
}

impl Merge {
    pub fn new(sink: Arc<dyn Sink>, generators: usize) -> Merge {
        let (held, in_flight, saturation) = Default::default();
        Merge {
            sink,
            reported: vec![Time::ZERO; generators],
            end: Time(u64::MAX),
            held,
            in_flight,
            saturation,
        }
    }

    /// The time before which all starts are known.
    pub fn complete_until(&self) -> Time {
        self.reported.iter().copied().min().unwrap_or_default()
    }

    /// Adds the events of a generator's batch, and records those whose turn has come.
    pub fn add(&mut self, generator: usize, batch: Batch, arrival: Time) {
        let Batch { sent_at, earliest, mut events, .. } = batch;
        for event in &mut events {
            if let Event::Returned(_, at, _) = event {
                *at = latest(*at, sent_at, arrival);
            }
        }
        self.held.append(&mut events);
        let before = self.complete_until();
        self.reported[generator] = earliest;
        if self.complete_until() > before {
            self.release(self.complete_until());
        }
    }

    /// Records the answers until this time, and the starts that no later answer of their process precedes.
    fn release(&mut self, until: Time) {
        let sink = self.sink.clone();
        let mut held = std::mem::take(&mut self.held);
        sink.batch(until, &mut || {
            // Starts come first, so that a live check knows each write before a read of it.
            for until in [None, Some(until)] {
                let mut waiting = HashSet::new();
                let is_due = |event: &mut Event| match *event {
                    Event::Invoked(process, ..) | Event::Arrived(process) => {
                        !waiting.contains(&process)
                    }
                    Event::Returned(process, at, _) => {
                        let is_due = Some(at) <= until && !waiting.contains(&process);
                        waiting.extend((!is_due).then_some(process));
                        is_due
                    }
                    _ => true,
                };
                held.extract_if(.., is_due).for_each(|event| self.record(event));
            }
        });
        self.held = held;
    }

    fn record(&mut self, event: Event) {
        match event {
            Event::Invoked(process, node, intended, invoked, call) => {
                let start =
                    Invocation { process, node, intended, invoked, stage: Stage::Load, call };
                self.in_flight.insert(process, (self.sink.invoked(start), intended, invoked));
            }
            Event::Returned(process, at, outcome) => {
                if let Some((id, intended, invoked)) = self.in_flight.remove(&process) {
                    self.sink.returned(id, intended, at.max(invoked), outcome);
                }
            }
            Event::Arrived(process) => {
                if let Some((id, ..)) = self.in_flight.get(&process) {
                    self.sink.arrived(*id);
                }
            }
            Event::Dropped(intended) if intended < self.end => self.sink.dropped(intended),
            Event::Dropped(_) => {}
            Event::Saturated(from, delay) => self.add_saturation(from, delay),
        }
    }

    /// Notes that the runner or a generator has been too slow since this time.
    pub fn add_saturation(&mut self, from: Time, delay: Duration) {
        let (start, longest) = self.saturation.unwrap_or((from, delay));
        self.saturation = Some((start.min(from), longest.max(delay)));
    }

    /// Records the rest. `loss`: why a generator has not reported all of its operations. Later answers may show its
    /// writes, so their contents are not recorded.
    pub fn finish(&mut self, loss: Option<Arc<str>>, now: Time) {
        let until = self.complete_until();
        for (event, loss) in self.held.iter_mut().filter_map(|event| Some((event, loss.as_ref()?)))
        {
            if let Event::Returned(_, at, outcome @ Outcome::Ok(_)) = event
                && *at > until
                && *outcome != Outcome::Ok(Reply::Done)
            {
                *outcome = Outcome::Unknown(loss.clone());
            }
        }
        self.release(Time(u64::MAX));
        for (_, (id, intended, _)) in self.in_flight.drain() {
            self.sink.returned(
                id,
                intended,
                now,
                Outcome::Unknown(loss.clone().unwrap_or_default()),
            );
        }
    }
}
