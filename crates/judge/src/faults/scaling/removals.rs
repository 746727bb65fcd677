//! The operations that failed while nodes of a group were removed.

use std::time::Duration;

use super::text;
use crate::Measurement;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point};
use firedrill_record::history::scaling::SizeSample;
use firedrill_record::history::{Record, Time};

/// How long a load balancer may still use a node that is gone.
const AFTERMATH: Duration = Duration::from_secs(1);
/// How many of the operations the evidence shows.
const SHOWN: usize = 5;
/// How many operations show the state of the service at the end.
const LAST: usize = 10;

/// The times from each decision to shrink until the last node has ended.
fn intervals(samples: &[&SizeSample]) -> Intervals {
    let decisions =
        (1..samples.len()).filter(|i| samples[*i].size.decided() < samples[i - 1].size.decided());
    let interval = |i: usize| {
        let is_done =
            |s: &&&SizeSample| s.size.terminating == 0 && s.size.created <= s.size.decided();
        let end =
            samples[i..].iter().find(is_done).map_or(Time(u64::MAX), |done| done.at + AFTERMATH);
        samples[i].previous_at..end
    };
    decisions.map(interval).collect()
}

/// Whether most of the last operations failed. `availability` does not judge the time in which the drill waits.
pub(super) fn ends_in_outage(record: &Record) -> bool {
    let failed = |load: Load| load.points.iter().rev().take(LAST).filter(|p| !p.is_ok()).count();
    Load::until(record, None).map_or(0, failed) > LAST / 2
}

/// Adds the operations to a measurement, if nodes were removed.
pub(super) fn add(
    mut measured: Measurement,
    record: &Record,
    samples: &[&SizeSample],
) -> Measurement {
    let failures = |load: Option<Load>| {
        load.map_or(0, |load| load.points.iter().filter(|p| !p.is_ok()).count())
    };
    if let later @ 1.. =
        failures(Load::until(record, None)).saturating_sub(failures(Load::from_record(record)))
    {
        measured.summary += &text::after_plan(later);
    }
    let intervals = intervals(samples);
    if intervals.is_empty() {
        return measured;
    }
    let Some(load) = Load::until(record, None) else { return measured };
    let overlaps = |point: &&Point| !intervals.touching(point.at(), point.returned()).is_empty();
    let during = load.points.iter().filter(overlaps);
    let failed: Vec<&Point> = during.clone().filter(|point| !point.is_ok()).collect();
    let operations = failed.iter().filter_map(|point| point.operation());
    let mut measured = measured.with_figure("scaling_failed_operations", failed.len() as f64);
    let sentence = text::removals(failed.len(), during.count());
    if failed.is_empty() {
        measured.evidence.push(sentence)
    } else {
        measured.summary += &text::addition(&sentence);
    }
    measured.with_operations(record, operations.take(SHOWN))
}
