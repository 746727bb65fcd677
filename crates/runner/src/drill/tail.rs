//! The latest operations of a running load, in which the judge looks for an ongoing outage.

use std::collections::VecDeque;
use std::time::Duration;

use super::receipts::{Progress, Receipts};
use firedrill_record::history::{
    Call, LoadSpan, Message, Operation, Outcome, Process, Record, Reply, Time,
};
use firedrill_text::quantity::Rate;

/// An operation that has waited for this long may be hanging.
pub(super) const HANGING: Duration = Duration::from_millis(250);
/// The number of operations that are kept at any rate, and the most that a record gets. The runner judges them at
/// each tick, which must not delay the load.
const OPERATIONS: usize = 4_000;
/// The time that is kept at any rate: twice a long `window`.
const TIME: Duration = Duration::from_secs(10);

/// The process that marks the operations of new users in a record of the tail.
const NEW_USER: Process = 1;

/// An operation, reduced to what shows an outage.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    /// `None`: it was dropped.
    pub kind: Option<u32>,
    pub due: Time,
    pub invoked: Time,
    pub returned: Time,
    pub is_ok: bool,
    pub is_new_user: bool,
    /// The message that it has published, if any.
    pub message: Option<Message>,
}

/// The attempts in the order of their outcomes.
#[derive(Debug, Default)]
pub(super) struct Tail(VecDeque<Attempt>);

impl Tail {
    pub fn add(&mut self, attempt: Attempt) {
        self.0.push_back(attempt);
        while self.0.len() > OPERATIONS && self.0[0].returned + TIME < attempt.returned {
            self.0.pop_front();
        }
    }

    /// Returns a sample as a record that ends `now`. An attempt that is still in flight counts as a failure if it has
    /// taken twice as long as nearly all successes.
    pub fn to_record(
        &self,
        in_flight: impl Iterator<Item = Attempt>,
        receipts: &Receipts,
        now: Time,
    ) -> Record {
        let step = self.0.len().div_ceil(OPERATIONS).max(1);
        let mut attempts = sample(self.0.iter().copied(), step);
        attempts.retain_mut(|attempt| attempt.include_subscribers(receipts, now));
        let began = attempts.first().map_or(Time::ZERO, |first| first.invoked);

        let successes = attempts.iter().filter(|attempt| attempt.is_ok);
        let mut latencies: Vec<_> = successes.map(|one| one.returned.since(one.invoked)).collect();
        latencies.sort_unstable();
        let slow = latencies.get(latencies.len() * 99 / 100).copied().unwrap_or_default();
        let hanging = in_flight.filter(|one| now.since(one.invoked) > HANGING.max(2 * slow));
        attempts.extend(sample(hanging, step));

        let operations = attempts.iter().copied().filter_map(Attempt::to_operation).collect();
        let mut record = Record::of_operations("requests", operations);
        let of_new_users = record.operations.iter().filter(|one| one.process == NEW_USER);
        record.new_users = of_new_users.map(|one| (one.id, one.invoked)).collect();
        let dropped = attempts.iter().filter(|attempt| attempt.kind.is_none());
        record.dropped = dropped.map(|attempt| attempt.due).collect();
        record.load = Some(LoadSpan { began, ended: Some(now) });
        let rate = attempts.len() as f64 / now.since(began).as_secs_f64();
        record.header.workload.rate = Rate::per_second_of(rate).unwrap_or(Rate::ONE);
        record
    }
}

/// One in `step` attempts, and all of the few new users.
fn sample(attempts: impl Iterator<Item = Attempt>, step: usize) -> Vec<Attempt> {
    let kept = attempts.enumerate().filter(|(number, one)| number % step == 0 || one.is_new_user);
    kept.map(|(_, attempt)| attempt).collect()
}

impl Attempt {
    /// An attempt that had no success at this time.
    pub fn unserved(kind: Option<u32>, due: Time, now: Time) -> Attempt {
        Attempt {
            kind,
            due,
            invoked: due,
            returned: now,
            is_ok: false,
            is_new_user: false,
            message: None,
        }
    }

    /// Lets a message fail if its subscribers have missed it. Returns whether its outcome is known.
    fn include_subscribers(&mut self, receipts: &Receipts, now: Time) -> bool {
        match self.message.and_then(|message| receipts.progress(message, now)) {
            Some(Progress::Pending) => return false,
            Some(Progress::Missed) => self.is_ok = false,
            Some(Progress::Received(at)) => self.returned = at,
            None => {}
        }
        true
    }

    fn to_operation(self) -> Option<Operation> {
        let call = Call::Read { key: 0 }.for_request(self.kind?);
        let outcome = if self.is_ok { Outcome::Ok(Reply::Done) } else { Outcome::Fail("".into()) };
        let process = if self.is_new_user { NEW_USER } else { 0 };
        let operation = Operation::new(process, call, self.invoked, Some(self.returned), outcome);
        Some(Operation { intended: self.due, ..operation })
    }
}
