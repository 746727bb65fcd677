//! Guards that watch a probe. A guard without a result cannot protect the system, so it aborts the drill, too.

use std::time::Duration;

use humantime::format_duration;

use super::samples::{Series, describe};
use firedrill_judge::spec;
use firedrill_record::history::Time;

/// Aborts the drill if a probe is beyond its limits, or has no result, for too long.
#[derive(Debug, Clone)]
pub struct ProbeGuard {
    /// The probe and its limits.
    pub limits: spec::Probe,
    /// How long it may be beyond them.
    pub length: Duration,
    /// Whether the drill continues while the probe has no result.
    pub ignores_no_data: bool,
}

impl ProbeGuard {
    /// Returns why the guard aborts the drill, if it does. `startup`: how long the probe may take for its first result;
    /// no fault starts before.
    pub(super) fn tripped(&self, series: &Series, now: Time, startup: Duration) -> Option<String> {
        let is_good = |value| self.limits.is_good(value);
        let all = series.worst(&self.limits);
        let since_good = all.clone().rev().take_while(|(_, value)| is_good(value) != Some(true));
        let counted =
            since_good.filter(|(_, value)| !self.ignores_no_data || is_good(value).is_some());
        let counted: Vec<_> = counted.collect();
        let (_, latest) = counted.first()?;
        let (since, _) = counted.last()?;
        let had_result = all.clone().any(|(_, value)| is_good(value).is_some());
        let length = if had_result { self.length } else { self.length.max(startup) };
        if now.since(*since) < length {
            return None;
        }
        let name = &self.limits.name;
        let length = format_duration(length);
        let value = describe(&self.limits, latest);
        let unknown = counted.iter().filter(|(_, value)| is_good(value).is_none()).count();
        Some(match unknown {
            0 => format!("guard: probe {name} was beyond its limits for {length}: {value}"),
            _ if unknown < counted.len() => {
                format!(
                    "guard: probe {name} was beyond its limits or had no result for {length}: \
                     {value}"
                )
            }
            _ => format!(
                "guard: probe {name} had no result for {length}: {value} (to drill without this \
                 protection, set `on_no_data: continue`)"
            ),
        })
    }

    /// Returns why no fault may start now. `None`: the guard does not object.
    pub(super) fn objection(&self, series: &Series, now: Time) -> Option<String> {
        let missed = series.missed(&self.limits, now)?;
        let mut results =
            series.worst(&self.limits).rev().filter_map(|(_, v)| self.limits.is_good(v));
        let is_ignored =
            self.ignores_no_data && !series.readings.is_empty() && results.next() != Some(false);
        (!is_ignored).then(|| format!("guard: {missed}"))
    }

    /// Returns for how long the probe had no result between these times.
    pub(super) fn unguarded(&self, series: &Series, from: Time, to: Time) -> Duration {
        let all = series.worst(&self.limits);
        let ends = all.clone().skip(1).map(|(at, _)| at).chain([to]);
        let unknown = all.zip(ends).filter(|((_, value), _)| self.limits.is_good(value).is_none());
        unknown.map(|((start, _), end)| end.since(start.max(from))).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::SampleValue;
    use firedrill_text::quantity::Level;

    const NONE: f64 = f64::NAN;

    fn second(at: usize) -> Time {
        Time(at as u64 * 1_000_000_000)
    }

    /// A sample each second.
    fn series(values: &[f64]) -> Series {
        let readings = values
            .iter()
            .enumerate()
            .map(|(at, value)| (second(at), vec![SampleValue::number(*value)]));
        Series { readings: readings.collect(), ..Series::default() }
    }

    /// At most 1, for 3 s.
    fn guard(ignores_no_data: bool) -> ProbeGuard {
        let limits = spec::Probe {
            name: "p".into(),
            at_most: Some(Level::Number(1.0)),
            ..spec::Probe::default()
        };
        ProbeGuard { limits, length: Duration::from_secs(3), ignores_no_data }
    }

    fn tripped(ignores_no_data: bool, values: &[f64]) -> Option<String> {
        guard(ignores_no_data).tripped(
            &series(values),
            second(values.len() - 1),
            Duration::from_secs(5),
        )
    }

    #[test]
    fn guard_trips_if_the_probe_stays_beyond_its_limit() {
        assert_eq!(tripped(false, &[0.0, 2.0, 2.0, 2.0]), None);
        assert!(
            tripped(false, &[0.0, 2.0, 2.0, 2.0, f64::INFINITY])
                .unwrap()
                .ends_with("for 3s: infinity")
        );
        assert_eq!(tripped(false, &[2.0, 2.0, 0.0, 2.0, 2.0]), None, "it was good in between");
        assert!(tripped(true, &[2.0, NONE, 2.0, 2.0]).is_some(), "missing data is not good");
    }

    #[test]
    fn blind_guard_trips_unless_that_is_allowed() {
        assert!(
            tripped(false, &[0.0, NONE, NONE, NONE, NONE])
                .unwrap()
                .contains("had no result for 3s")
        );
        assert!(tripped(false, &[0.0, NONE, NONE, 2.0, NONE]).is_some());
        assert_eq!(tripped(true, &[0.0, NONE, NONE, NONE, NONE]), None);
        assert_eq!(tripped(false, &[NONE; 5]), None, "the first result may take longer");
        assert!(tripped(false, &[NONE; 6]).is_some());
        let unguarded =
            guard(true).unguarded(&series(&[NONE, 0.0, NONE, 0.0, NONE]), second(1), second(6));
        assert_eq!(unguarded, Duration::from_secs(3));
    }

    #[test]
    fn each_series_must_meet_the_limit() {
        let mut series = series(&[0.0]);
        series.readings[0].1.push(SampleValue::Number(2.0));
        assert!(guard(false).tripped(&series, second(3), Duration::ZERO).is_some());
    }

    #[test]
    fn fault_needs_a_good_result() {
        let objects = |ignores_no_data, values: &[f64]| {
            guard(ignores_no_data).objection(&series(values), second(9)).is_some()
        };
        assert!(!objects(false, &[2.0, 0.0]));
        assert!(objects(false, &[]) && objects(false, &[0.0, 2.0]) && objects(false, &[0.0, NONE]));
        assert!(!objects(true, &[NONE]) && objects(true, &[2.0, NONE]));
        let hanging = Series { started_at: Some(second(1)), ..series(&[0.0]) };
        assert!(guard(false).objection(&hanging, second(3)).unwrap().contains("does not answer"));
    }
}
