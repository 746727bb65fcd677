//! Dates the batches of a generator that were held up on their way. It has no clock and does no I/O.
//!
//! The arrival of a batch bounds the times in it. After a stall of the link, that bound would hide violations and
//! lengthen outages. The next prompt batch gives a close one, so the late ones wait for it.

use std::time::Duration;

use super::GeneratorError;
use super::merge::latest;
use super::protocol::{Batch, SILENCE_LIMIT};
use firedrill_record::history::Time;

/// A batch is late if its way there and back has taken longer.
const PROMPT: Duration = Duration::from_millis(100);

/// The batches of one generator that are not recorded yet, each with its arrival.
#[derive(Default)]
pub(super) struct Backlog(Vec<(Batch, Time)>);

impl Backlog {
    /// Adds a batch, and returns the batches that can be recorded now. Fails if all are late for a long time.
    pub fn add(
        &mut self,
        batch: Batch,
        arrival: Time,
    ) -> Result<Vec<(Batch, Time)>, GeneratorError> {
        // After a stall, the batches come in a burst. Its last one gives the closest bound.
        let is_in_burst = self
            .0
            .last()
            .is_some_and(|(last, at)| arrival.since(*at) < batch.sent_at.since(last.sent_at) / 2);
        let is_prompt = arrival.since(batch.earliest) <= PROMPT && !is_in_burst;
        self.0.push((batch, arrival));
        if is_prompt {
            return Ok(self.take());
        }
        if arrival.since(self.0[0].1) > SILENCE_LIMIT {
            return Err(GeneratorError::SlowLink(PROMPT));
        }
        Ok(vec![])
    }

    /// Returns all batches, each with the latest time at which it can have been sent.
    pub fn take(&mut self) -> Vec<(Batch, Time)> {
        for next in (1..self.0.len()).rev() {
            let sent_at = self.0[next].0.sent_at;
            let bound = self.0[next].1;
            let (batch, arrival) = &mut self.0[next - 1];
            *arrival = latest(batch.sent_at, sent_at, bound).min(*arrival);
        }
        std::mem::take(&mut self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds a batch of a generator whose clock is 5 s ahead. All times are the runner's, in milliseconds.
    fn add(backlog: &mut Backlog, sent: u64, arrival: u64) -> Result<Vec<u64>, GeneratorError> {
        let time = |millis| Time::ZERO + Duration::from_millis(millis);
        let batch = Batch { sent_at: time(sent + 5_000), earliest: time(sent), ..Batch::default() };
        let due = backlog.add(batch, time(arrival))?;
        Ok(due.iter().map(|(_, bound)| bound.0 / 1_000_000).collect())
    }

    #[test]
    fn stall_of_the_link_widens_nothing() {
        let mut backlog = Backlog::default();
        assert_eq!(add(&mut backlog, 0, 1).unwrap(), [1]);
        assert!(add(&mut backlog, 1_000, 4_000).unwrap().is_empty());
        assert!(add(&mut backlog, 3_000, 4_000).unwrap().is_empty());
        assert!(add(&mut backlog, 3_990, 4_000).unwrap().is_empty());
        assert_eq!(add(&mut backlog, 4_010, 4_011).unwrap(), [1_004, 3_002, 3_991, 4_011]);
    }

    #[test]
    fn link_that_stays_slow_loses_its_generator() {
        let mut backlog = Backlog::default();
        assert!(add(&mut backlog, 0, 200).unwrap().is_empty());
        assert!(matches!(add(&mut backlog, 11_000, 11_200), Err(GeneratorError::SlowLink(_))));
    }
}
