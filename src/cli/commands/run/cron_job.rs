//! Decides whether the pod of a CronJob is due. Kubernetes limits only when it creates the Job, and creates two Jobs
//! for a time that daylight saving time repeats.
//!
//! Kubernetes names such a Job after its scheduled time, in minutes since 1970. A Job with another name was created by
//! hand, and is always due. Rejected: comparing the clock with the schedule, which would refuse those Jobs.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::cli::cron::is_repeated;
use firedrill_kubernetes::{JOB_NAME, JOB_TIME_ZONE, START_DEADLINE};
use firedrill_text::quantity::Span;

/// The minutes from 2025 to 2160. Names with a counter, a date such as 20261231 or a time in seconds are outside.
const MINUTES: Range<i64> = 29_000_000..100_000_000;

/// Why this process must not drill, if it runs in the pod of a CronJob.
pub fn refusal() -> Option<String> {
    let zone = std::env::var(JOB_TIME_ZONE).ok().and_then(|name| TimeZone::get(&name).ok());
    refusal_at(&std::env::var(JOB_NAME).ok()?, &zone.unwrap_or(TimeZone::UTC), Timestamp::now())
}

fn refusal_at(job: &str, zone: &TimeZone, now: Timestamp) -> Option<String> {
    let minutes = job.rsplit_once('-')?.1.parse().ok().filter(|at| MINUTES.contains(at))?;
    let scheduled = Timestamp::from_second(minutes * 60).ok()?;
    let delay = Duration::try_from(now.duration_since(scheduled)).unwrap_or_default();
    let time = scheduled.to_zoned_datetime(zone.clone()).strftime("%Y-%m-%d %H:%M %Z").to_string();
    if is_repeated(zone, scheduled) {
        Some(format!("daylight saving time repeats {time}, and only the first time counts"))
    } else if delay > START_DEADLINE {
        let delay = Span::secs(delay.as_secs());
        let limit = Span(START_DEADLINE);
        Some(format!("the pod started {delay} after its scheduled time {time}, limit {limit}"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_and_repeated_jobs_are_refused_but_not_manual_ones() {
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        let is_due = |suffix: &str, now: &str| {
            refusal_at(&format!("firedrill-x-{suffix}"), &zone, now.parse().unwrap()).is_none()
        };
        let minutes =
            |time: &str| (time.parse::<Timestamp>().unwrap().as_second() / 60).to_string();
        let [first, second] = ["2026-10-25T00:30Z", "2026-10-25T01:30Z"].map(minutes);
        assert!(is_due(&first, "2026-10-25T00:29:58Z"), "the pod's clock is behind");
        assert!(is_due(&first, "2026-10-25T00:35:00Z"));
        assert!(!is_due(&first, "2026-10-25T00:35:01Z"));
        assert!(!is_due(&first, "2026-10-26T00:30:00Z"), "the pod was pending for a day");
        assert!(!is_due(&second, "2026-10-25T01:30:00Z"));
        for manual in ["now", "2", "20261025", "1792888200"] {
            assert!(is_due(manual, "2026-10-25T12:00Z"), "{manual}");
        }
    }
}
