//! Guards: conditions that abort a drill if it does more harm than intended.

use std::time::Duration;

use super::monitor::Monitor;
use firedrill_record::history::Time;
use firedrill_text::quantity::Ratio;

/// Aborts the drill if availability stays below a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guard {
    /// The minimum ratio of successful operations to all operations.
    pub availability: Ratio,
    /// The time window in which the ratio is measured. At most [`super::monitor::WINDOW_MAX`].
    pub window: Duration,
}

/// A guard trips only if every part of the window is below the limit, so that it ignores a short outage. This is the
/// number of parts.
const PARTS: std::ops::RangeInclusive<u64> = 2..=10;
/// The minimum number of operations per part. With fewer, the success ratio would be mostly random.
const OPERATIONS: u64 = 5;
/// Operations of generators that are older than this no longer show the present.
const LAG_MAX: Duration = Duration::from_secs(2);

/// Says why a guard cannot see the system, if that has lasted for more than `limit`.
fn blindness(monitor: &Monitor, limit: Duration) -> Option<String> {
    let lag = monitor.lag();
    let seconds = lag.as_secs_f64();
    (lag > limit).then(|| format!("guard: a generator has reported nothing for {seconds:.1} s"))
}

/// Whether every part of the window with any operations was below the limit.
fn is_persistent(guard: &Guard, monitor: &Monitor, now: Time, operations: u64) -> bool {
    let parts = (operations / OPERATIONS).clamp(*PARTS.start(), *PARTS.end()) as u32;
    let part = guard.window / parts;
    (0..parts).all(|n| {
        let success = monitor.over_last(now - part * n, part).success();
        success.is_none_or(|seen| seen < guard.availability)
    })
}

/// Describes the first guard that trips, if any. A guard cannot trip until the load has lasted for its window.
pub fn tripped(guards: &[Guard], monitor: &Monitor, load_began: Time, now: Time) -> Option<String> {
    guards.iter().find_map(|guard| {
        if now.since(load_began) < guard.window {
            return None;
        }
        if let Some(reason) = blindness(monitor, guard.window.max(LAG_MAX)) {
            return Some(reason);
        }
        let counts = monitor.over_last(now, guard.window);
        let seen = counts.success().unwrap_or_default(); // without operations, availability is 0
        let trips = seen < guard.availability && is_persistent(guard, monitor, now, counts.all());
        trips.then(|| {
            format!(
                "guard: availability {} over the last {}, limit {}",
                seen.rounded(),
                humantime::format_duration(guard.window),
                guard.availability,
            )
        })
    })
}

/// Describes the first guard whose condition holds now, however briefly. `rate`: offered operations per second.
pub fn objection(guards: &[Guard], monitor: &Monitor, rate: f64, now: Time) -> Option<String> {
    let recent = Duration::from_secs_f64((OPERATIONS as f64 / rate.max(1e-3)).max(1.0));
    guards.iter().find_map(|guard| {
        let seen = monitor.over_last(now, recent).success().unwrap_or_default();
        let describe =
            || format!("guard: availability {}, limit {}", seen.rounded(), guard.availability);
        blindness(monitor, LAG_MAX).or_else(|| (seen < guard.availability).then(describe))
    })
}

#[cfg(test)]
mod tests {
    use super::super::monitor::tests::{monitor, returns};
    use super::*;

    fn guard() -> Guard {
        Guard { availability: Ratio::new(0.2), window: Duration::from_secs(2) }
    }

    fn at(seconds: f64) -> Time {
        Time((seconds * 1e9) as u64)
    }

    #[tokio::test(start_paused = true)]
    async fn guard_trips_on_persistently_low_availability() {
        let (_folder, monitor) = monitor();
        (0..10).for_each(|i| returns(&monitor, at(0.1 * f64::from(i)), true));
        (10..40).for_each(|i| returns(&monitor, at(0.1 * f64::from(i)), false));
        assert_eq!(tripped(&[guard()], &monitor, Time::ZERO, at(1.9)), None, "too early to say");
        assert_eq!(tripped(&[guard()], &monitor, Time::ZERO, at(2.0)), None, "half succeeded");
        let message = tripped(&[guard()], &monitor, Time::ZERO, at(4.0)).unwrap();
        assert_eq!(message, "guard: availability 0% over the last 2s, limit 20%");
    }

    #[tokio::test(start_paused = true)]
    async fn short_outage_does_not_trip_guard() {
        let (_folder, monitor) = monitor();
        let guard = Guard { availability: Ratio::new(0.9), window: Duration::from_secs(10) };
        (0..300).for_each(|i| returns(&monitor, at(0.1 * f64::from(i)), i < 120));
        // All operations after second 12 fail.
        assert_eq!(tripped(&[guard], &monitor, Time::ZERO, at(13.5)), None, "on average 85%");
        assert_eq!(tripped(&[guard], &monitor, Time::ZERO, at(20.0)), None);
        assert!(tripped(&[guard], &monitor, Time::ZERO, at(22.0)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn silent_generator_stops_the_drill() {
        let (_folder, monitor) = monitor();
        (0..40).for_each(|i| returns(&monitor, at(0.1 * f64::from(i)), true));
        firedrill_workload::Sink::batch(&monitor, at(4.0), &mut || ());
        let guards = [Guard { window: Duration::from_secs(3), ..guard() }];
        let states = |now| {
            let objects = objection(&guards, &monitor, 10.0, at(now)).is_some();
            (objects, tripped(&guards, &monitor, Time::ZERO, at(now)))
        };
        tokio::time::advance(Duration::from_millis(5_500)).await;
        assert_eq!(states(5.5), (false, None));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(states(6.5), (true, None));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(states(7.5).1.unwrap(), "guard: a generator has reported nothing for 3.5 s");
    }

    #[tokio::test(start_paused = true)]
    async fn guard_trips_without_operations() {
        let (_folder, monitor) = monitor();
        assert!(tripped(&[guard()], &monitor, Time::ZERO, at(2.0)).is_some());
    }
}
