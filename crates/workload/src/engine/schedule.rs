//! Computes when operations start, and which starts are too late. Start `i` is at `from + i / rate`, always computed
//! from the beginning, so that the schedule does not drift.
//!
//! If a start becomes due while every worker is busy, the system is the cause, and the start is dropped after
//! [`GRACE`]. If a worker was free but did not take the start, the runner's machine is the cause (the timer
//! resolution or a stall). The start is then made late, and dropped only after [`STALL`].
//!
//! Pure: callers pass the current time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::pace::Pace;
use crate::Share;
use firedrill_record::history::Time;
use firedrill_text::quantity::Rate;

/// How long a start waits for a worker if all are busy, before it is dropped. Latency is measured from the intended
/// start, so it includes this wait.
pub(super) const GRACE: Duration = Duration::from_millis(10);

/// How long a start is kept if a free worker did not take it because the runner was stalled.
pub(super) const STALL: Duration = Duration::from_millis(250);

/// The maximum number of starts that one call drops. If recording them takes longer than the rate allows, an unlimited
/// backlog would keep the runtime from ending the load and from healing faults.
const BATCH: usize = 64;

/// The intended starts that no worker has taken yet.
#[derive(Debug)]
pub(super) struct Schedule {
    from: Time,
    end: Time,
    rate: f64,
    /// Replaces the constant rate.
    pub(super) pace: Option<Arc<Pace>>,
    share: Share,
    next: u64,
    is_closed: bool,
    workers: u32,
    busy: u32,
    /// The time since which all workers have been busy.
    all_busy_since: Option<Time>,
    /// Earlier periods in which all workers were busy. Periods that ended before the next start are removed.
    busy_periods: VecDeque<(Time, Time)>,
}

/// The next task of a worker.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Claim {
    /// Start an operation at this time, or at once if the time has passed.
    Start(Time),
    /// Ask again, because more starts have expired.
    Behind,
    /// Stop, because the load is over.
    Over,
}

impl Schedule {
    pub(super) fn new(from: Time, until: Time, rate: Rate, workers: u32) -> Schedule {
        Schedule {
            from,
            end: until,
            rate: rate.per_second(),
            pace: None,
            share: Share::default(),
            next: 0,
            is_closed: false,
            workers,
            busy: 0,
            all_busy_since: None,
            busy_periods: VecDeque::new(),
        }
    }

    /// Has only the starts of a share.
    pub(super) fn with_share(self, share: Share) -> Schedule {
        Schedule { share, ..self }
    }

    /// Records that a worker has begun an operation.
    pub(super) fn begin(&mut self, now: Time) {
        self.busy += 1;
        if self.busy == self.workers {
            self.all_busy_since = Some(now);
        }
    }

    /// Records that a worker has finished its operation.
    pub(super) fn finish(&mut self, now: Time) {
        self.busy = self.busy.saturating_sub(1);
        if let Some(since) = self.all_busy_since.take() {
            self.busy_periods.push_back((since, now));
        }
    }

    /// Whether every worker was busy at this time. Successive calls must not go back in time.
    fn were_all_busy(&mut self, at: Time) -> bool {
        while self.busy_periods.front().is_some_and(|(_, to)| *to <= at) {
            self.busy_periods.pop_front();
        }
        let since = self.busy_periods.front().map(|(from, _)| *from).or(self.all_busy_since);
        since.is_some_and(|since| since <= at)
    }

    /// Returns when a start expires if no worker takes it, according to the current state.
    fn expiry(&mut self, intended: Time, now: Time) -> Time {
        let grace_end = intended + GRACE;
        if self.were_all_busy(intended) || self.is_closed {
            grace_end.min(self.end)
        } else if now < grace_end {
            grace_end
        } else {
            intended + STALL
        }
    }

    fn intended(&self, i: u64) -> Time {
        let i = self.share.nth(i);
        if let Some(pace) = &self.pace {
            return pace.time_of(i);
        }
        let nanos = (i as f64 * 1e9 / self.rate).round();
        Time(self.from.0.saturating_add(nanos as u64))
    }

    /// Returns the next start that has not expired, for the caller to make. Appends expired starts to `dropped`.
    pub(super) fn claim(&mut self, now: Time, dropped: &mut Vec<Time>) -> Claim {
        if self.expire(now, dropped).is_some_and(|expiry| expiry <= now) {
            return Claim::Behind;
        }
        let intended = self.intended(self.next);
        if intended >= self.end {
            return Claim::Over;
        }
        self.next += 1;
        Claim::Start(intended)
    }

    /// Drops up to [`BATCH`] starts that no worker took in time. Returns when the next one expires.
    pub(super) fn expire(&mut self, now: Time, dropped: &mut Vec<Time>) -> Option<Time> {
        let full = dropped.len() + BATCH;
        loop {
            let intended = self.intended(self.next);
            if intended >= self.end {
                return None;
            }
            let expiry = self.expiry(intended, now);
            if now < expiry || dropped.len() == full {
                return Some(expiry);
            }
            dropped.push(intended);
            self.next += 1;
        }
    }

    /// Returns the oldest start that is neither taken nor dropped.
    pub(super) fn oldest(&self) -> Option<Time> {
        Some(self.intended(self.next)).filter(|intended| *intended < self.end)
    }

    /// Ends the load now, unless it has already ended. A start that was intended before `now` still counts.
    pub(super) fn close(&mut self, now: Time) {
        self.end = self.end.min(now);
        self.is_closed = true;
    }

    /// Whether a claimed start must still be made.
    pub(super) fn is_still_due(&self, intended: Time) -> bool {
        intended < self.end
    }

    /// The end of the load, according to the current state.
    pub(super) fn end(&self) -> Time {
        self.end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn schedule(rate: &str, seconds: u64) -> Schedule {
        Schedule::new(Time(5), Time(5 + seconds * SECOND), rate.parse().unwrap(), 1)
    }

    #[test]
    fn schedule_does_not_drift() {
        let schedule = schedule("3/s", 1_000_000);
        assert_eq!(schedule.intended(1), Time(5 + 333_333_333));
        assert_eq!(schedule.intended(3_000_000), Time(5 + 1_000_000 * SECOND));
    }

    #[test]
    fn number_of_starts_is_rate_times_duration() {
        for (rate, starts) in [("1000/s", 10_000), ("7/s", 70), ("30/m", 5), ("1/h", 1)] {
            let mut schedule = schedule(rate, 10);
            let mut claimed = 0;
            while schedule.claim(Time::ZERO, &mut vec![]) != Claim::Over {
                claimed += 1;
            }
            assert_eq!(claimed, starts, "{rate}");
        }
    }

    #[test]
    fn expired_starts_are_dropped() {
        let mut schedule = schedule("100/s", 10);
        schedule.begin(Time::ZERO);
        let mut dropped = vec![];
        let at = |ms: u64| Time(5 + ms * SECOND / 1_000);
        schedule.finish(at(25));
        assert_eq!(schedule.claim(at(25), &mut dropped), Claim::Start(at(20)));
        assert_eq!(dropped, [at(0), at(10)]);
        schedule.begin(at(25));
        assert_eq!(schedule.expire(at(39), &mut dropped), Some(at(40)));
        assert_eq!(schedule.expire(at(40), &mut dropped), Some(at(50)));
        assert_eq!(dropped, [at(0), at(10), at(30)]);
    }

    #[test]
    fn starts_delayed_by_the_runner_are_made_late() {
        let mut schedule = schedule("100/s", 10);
        let at = |ms: u64| Time(5 + ms * SECOND / 1_000);
        let mut dropped = vec![];
        // The only worker was free, but it did not wake for 300 ms.
        assert_eq!(schedule.claim(at(300), &mut dropped), Claim::Start(at(60)));
        assert_eq!(dropped, [0, 10, 20, 30, 40, 50].map(at), "not for ever");
        schedule.begin(at(300));
        schedule.finish(at(301));
        assert_eq!(schedule.claim(at(301), &mut dropped), Claim::Start(at(70)));
        schedule.begin(at(301));
        // The worker is now busy for a long time. Starts that were due before are kept, and starts that become due
        // now are dropped.
        schedule.finish(at(315));
        assert_eq!(schedule.claim(at(315), &mut dropped), Claim::Start(at(80)));
        assert_eq!(dropped.len(), 6);
        schedule.begin(at(315));
        schedule.finish(at(400));
        assert_eq!(schedule.claim(at(400), &mut dropped), Claim::Start(at(160)));
        let claims = (0..13).map(|_| schedule.claim(at(400), &mut dropped)).last();
        assert_eq!(claims, Some(Claim::Start(at(290))));
        assert_eq!(schedule.claim(at(400), &mut dropped), Claim::Start(at(400)));
        let busy: Vec<_> = (30..40).map(|i| at(10 * i)).collect();
        assert!(dropped.ends_with(&busy), "what found every worker busy: {dropped:?}");
    }

    #[test]
    fn backlog_is_dropped_in_batches() {
        let mut schedule = schedule("100/s", 1);
        let mut dropped = vec![];
        assert_eq!(schedule.claim(Time(5 * SECOND), &mut dropped), Claim::Behind);
        assert_eq!(dropped.len(), BATCH);
        assert_eq!(schedule.claim(Time(5 * SECOND), &mut dropped), Claim::Over);
        assert_eq!(dropped.len(), 100);
    }

    #[test]
    fn closing_keeps_only_the_starts_that_were_due() {
        let mut schedule = schedule("100/s", 10);
        let at = |ms: u64| Time(5 + ms * SECOND / 1_000);
        schedule.close(at(25));
        assert!(schedule.is_still_due(at(20)) && !schedule.is_still_due(at(30)));
        let mut dropped = vec![];
        assert_eq!(schedule.claim(at(25), &mut dropped), Claim::Over);
        assert_eq!(dropped, [at(0), at(10), at(20)]);
        schedule.close(at(90));
        assert_eq!(schedule.end(), at(25), "what has ended does not go on");
    }
}
