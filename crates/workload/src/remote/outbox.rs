//! Collects what happens in a generator, and sends it to the runner in batches.

use std::time::Duration;

use parking_lot::Mutex;

use super::protocol::{Batch, DRIFT, Event, Report, Sender};
use crate::{Clock, Sink};
use firedrill_core::secret::scrub;
use firedrill_record::history::deliveries::{Entry, SubscriberEvent};
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Outcome, Process, Time};

pub(super) struct Outbox {
    /// The generator's clock. It began with the runner's time.
    pub clock: Clock,
    sender: Sender,
    state: Mutex<State>,
}

struct State {
    batch: Batch,
    /// The runner's time that gives the best bound, and when it arrived.
    tick: (Time, Time),
}

impl State {
    /// The earliest time that the runner's clock can show `now`.
    fn earliest(&self, now: Time) -> Time {
        self.tick.0 + now.since(self.tick.1).mul_f64(1.0 - DRIFT)
    }
}

impl Outbox {
    /// `now`: the time that the runner has just sent.
    pub fn new(now: Time, sender: Sender) -> Outbox {
        let state = Mutex::new(State { batch: Batch::default(), tick: (now, now) });
        Outbox { clock: Clock::start_at(now), sender, state }
    }

    /// Notes a time that the runner has just sent.
    pub fn tick(&self, time: Time) {
        let mut state = self.state.lock();
        let now = self.clock.now();
        if time > state.earliest(now) {
            state.tick = (time, now);
        }
    }

    /// Sends a batch, which `complete` may add to.
    pub fn flush(&self, complete: impl FnOnce(&mut Batch)) {
        let mut batch = {
            let mut state = self.state.lock();
            let sent_at = self.clock.now();
            Batch { sent_at, earliest: state.earliest(sent_at), ..std::mem::take(&mut state.batch) }
        };
        complete(&mut batch);
        self.sender.send(&Report::Batch(batch));
    }

    /// Adds an event. `create` gets the conversion of recent times to those of the runner.
    fn add(&self, create: impl FnOnce(&dyn Fn(Time) -> Time) -> Event) {
        let mut state = self.state.lock();
        let now = self.clock.now();
        let earliest = state.earliest(now);
        state.batch.events.push(create(&|time| earliest - now.since(time)));
    }
}

/// A process has one operation at a time, so its number is the operation's ID. Texts are redacted, because the runner
/// does not know the secrets that this process has learned from its logins.
impl Sink for Outbox {
    fn invoked(
        &self,
        Invocation { process, node, intended, invoked, call, .. }: Invocation,
    ) -> u64 {
        self.add(|convert| {
            Event::Invoked(process, node, convert(intended), convert(invoked), call)
        });
        process.into()
    }

    fn returned(&self, id: u64, _: Time, at: Time, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Fail(reason) => Outcome::Fail(scrub(&reason).into()),
            Outcome::Unknown(reason) => Outcome::Unknown(scrub(&reason).into()),
            ok => ok,
        };
        self.state.lock().batch.events.push(Event::Returned(id as Process, at, outcome));
    }

    fn arrived(&self, id: u64) {
        self.state.lock().batch.events.push(Event::Arrived(id as Process));
    }

    fn dropped(&self, intended: Time) {
        self.add(|convert| Event::Dropped(convert(intended)));
    }

    fn saturated(&self, from: Time, _: Time, delay: Duration) {
        self.add(|convert| Event::Saturated(convert(from), delay));
    }

    fn client_delayed(&self, _: Time, _: Time, delay: Duration) {
        let batch = &mut self.state.lock().batch;
        batch.client_delay = batch.client_delay.max(delay);
    }

    fn observed(&self, mut entry: Entry) {
        if let Entry::Events(events) = &mut entry {
            for (.., event) in events {
                if let SubscriberEvent::Disconnected { reason, .. }
                | SubscriberEvent::Gap(reason)
                | SubscriberEvent::NotFilled(reason) = event
                {
                    *reason = scrub(reason).into();
                }
            }
        }
        self.state.lock().batch.entries.push(entry);
    }
}
