//! Finds the times in which firedrill itself keeps the workers busy, so that the operations that are dropped then are
//! not charged to the system.
//!
//! Latency cannot tell a slow runner from a slow system, so the engine measures its own delay. A failed check of
//! service is then judged again on the best record that a faster runner could have made.
//!
//! A task measures how long it waits for the runtime. An operation waits like that several times, and the recorded
//! times include it. The runner is saturated if these waits can account for the whole time that a worker has for one
//! operation. If the system is slow or hangs, that time is long, and the runtime is idle.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Shared;
use super::schedule::STALL;
use firedrill_record::history::Time;

/// The time between two measurements.
const PERIOD: Duration = Duration::from_millis(10);

/// Timers may be this late on an idle machine.
const TIMER_RESOLUTION: Duration = Duration::from_millis(2);

/// The length of the intervals that are judged.
const INTERVAL: Duration = Duration::from_millis(250);

/// How often an operation may wait for the runtime, in its worker and in the tasks of its connection.
const WAITS_PER_OPERATION: u32 = 8;

/// The measurements of one interval.
#[derive(Debug, Default)]
struct Interval {
    measurements: u32,
    total_wait: Duration,
    /// Whether at least half of the workers waited for their clients to start.
    lacks_clients: bool,
}

impl Interval {
    /// Returns the delay that the runner may have added to each operation, if it was saturated. `started`: the number
    /// of operations that began within `length`.
    fn delay(&self, length: Duration, workers: u32, started: u64) -> Option<Duration> {
        let delay = self.total_wait / self.measurements.max(1) * WAITS_PER_OPERATION;
        let is_slow = (delay * u32::try_from(started).unwrap_or(u32::MAX)) >= length * workers;
        (is_slow || self.lacks_clients).then_some(delay)
    }
}

/// Reports each interval in which the runner was saturated, until the load ends.
pub(super) async fn watch(shared: Arc<Shared>, workers: u32) {
    let clock = shared.clock;
    let started = || shared.counts.started.load(Ordering::Relaxed);
    // Delays before the load affect no operation.
    shared.sessions.driver().take_client_delay();
    let mut reported_until = Time::ZERO;
    let mut report = |from: Time, to: Time, delay: Duration| {
        shared.sink.saturated(from.max(reported_until), to, delay);
        reported_until = to;
    };
    let mut from = clock.now();
    let mut started_before = started();
    let mut interval = Interval::default();
    loop {
        let slept_at = clock.now();
        let due = slept_at + PERIOD;
        tokio::select! {
            biased;
            () = clock.sleep_until(due) => {}
            () = shared.closed.cancelled() => {}
        }
        let woke_at = clock.now();
        tokio::task::yield_now().await;
        let now = clock.now();
        let timer_lateness = woke_at.since(due + TIMER_RESOLUTION);
        let time_in_queue = now.since(woke_at);
        let last_wait = timer_lateness + time_in_queue;

        interval.measurements += 1;
        interval.total_wait += last_wait;
        interval.lacks_clients |= shared.counts.starting.load(Ordering::Relaxed) * 2 >= workers;
        let is_over = shared.closed.is_cancelled();
        if now.since(from) < INTERVAL && !is_over {
            continue;
        }

        if let Some(delay) = shared.sessions.driver().take_client_delay() {
            shared.sink.client_delayed(from, now, delay);
        }
        let mean_delay = interval.delay(now.since(from), workers, started() - started_before);
        let overdue_start = shared.schedule().oldest().filter(|oldest| now.since(*oldest) > STALL);
        if let Some(overdue_start) = overdue_start {
            // Even dropping the starts takes too long.
            report(overdue_start.min(from), now, mean_delay.unwrap_or(last_wait));
        } else if let Some(mean_delay) = mean_delay {
            report(from, now, mean_delay);
        } else if last_wait + PERIOD >= STALL {
            // The whole process stood still, so that starts expired although workers were free.
            report(slept_at, now, last_wait);
        }
        if is_over {
            return;
        }
        from = now;
        started_before = started();
        interval = Interval::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runner_is_saturated_if_its_waits_fill_the_time_of_the_workers() {
        let is_saturated = |wait_us: u64, started| {
            let total_wait = Duration::from_micros(wait_us) * 20;
            let interval = Interval { measurements: 20, total_wait, lacks_clients: false };
            interval.delay(INTERVAL, 200, started).is_some()
        };
        assert!(is_saturated(4_000, 4_500), "each operation takes 11 ms, mostly waiting");
        assert!(!is_saturated(100, 4_500), "the system needs 11 ms");
        assert!(!is_saturated(4_000, 250), "the system needs 200 ms, on a busy machine");
        assert!(!is_saturated(50_000, 0), "the system hangs, on a busy machine");
    }
}
