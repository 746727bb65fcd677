//! The final reads of writes that are read by their ids. There is one for each write, so they speed up while the
//! service answers, slow down after errors, and have no deadline while they make progress.

use std::time::Duration;

use super::{Job, Reader};
use crate::session::Session;
use firedrill_record::history::{Call, Outcome, Reply};

/// The lookups end after this time without an answer. Rate limits often count the requests of a minute.
const SILENCE_LIMIT: Duration = Duration::from_secs(90);
/// Each answer shortens the time between two lookups to this share, and each error doubles it. So at a rate limit,
/// about one lookup in 25 is refused.
const SPEED_UP: f64 = 0.97;
/// The least time between two lookups after an error.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
/// How many of the missing writes are looked up again while none arrives.
const SAMPLE: usize = 20;

impl Reader {
    /// Makes one attempt. After an error, the lookup goes to the end of the queue, so that it holds up no other.
    pub(super) async fn look_up(&self, session: &mut Session, position: usize, call: Call) {
        if !self.wait_for_turn(false).await {
            return;
        }
        let outcome = self.attempt(session, &call).await;
        session.renew(&outcome);
        self.adapt_pace(&outcome);
        if outcome.is_ok() {
            self.results.lock()[position].1 = Some(outcome);
            self.reason.set(format!("{} lookups are left", self.jobs.lock().len()));
        } else if self.summary.lock().flaw.is_none() {
            self.jobs.lock().push_back(Job::Repeat(position, call));
        }
    }

    pub(super) fn adapt_pace(&self, outcome: &Outcome) {
        let Some(mut interval) = self.lookup_interval.as_ref().map(|time| time.lock()) else {
            return;
        };
        if outcome.is_ok() {
            *interval = interval.mul_f64(SPEED_UP);
            let mut deadline = self.deadline.lock();
            *deadline = (*deadline).max(self.clock.now() + SILENCE_LIMIT);
        } else {
            *interval = (*interval * 2).min(self.interval * 2).max(BACKOFF_MIN);
        }
    }
}

/// The positions of the lookups that have not found their write. Unless `are_all_needed`, an even sample of them.
pub(super) fn missing(results: &[(Call, Option<Outcome>)], are_all_needed: bool) -> Vec<usize> {
    let is_missing = |position: &usize| match &results[*position] {
        (Call::Elements { key }, Some(Outcome::Ok(Reply::Values(found)))) => {
            !found.contains(&i64::from(*key))
        }
        _ => false,
    };
    let all: Vec<_> = (0..results.len()).filter(is_missing).collect();
    let step = if are_all_needed { 1 } else { all.len().div_ceil(SAMPLE).max(1) };
    all.into_iter().step_by(step).collect()
}
