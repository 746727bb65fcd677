//! The sentences about a probe.

use std::time::Duration;

use super::readings::{Reading, Readings};
use super::recovery_time::{Outcome, Recoveries, Recovery};
use super::share::Share;
use crate::service_levels::phases;
use crate::spec::{Probe, Since};
use crate::{Code, Measurement, describe};
use firedrill_record::history::{LoadClock, Record, SampleValue};
use firedrill_text::quantity::{Level, Ratio};

/// The maximum number of samples in the evidence.
const EVIDENCE: usize = 5;

const OBSERVE_LONGER: &str = "observe longer (`recover`, `duration`), or set the probe's `lag`";

/// Says that a number has no limit.
pub fn no_limit(spec: &Probe) -> Measurement {
    let name = &spec.name;
    let summary =
        format!("{name} returns a number, which needs a limit: add `at_most` or `at_least`");
    Measurement::new(Code::NoLimit, summary)
}

/// Describes the readings of a phase: the measured value first, then the requirement.
pub fn share(spec: &Probe, record: &Record, readings: &Readings, share: &Share) -> Measurement {
    let not_good = share.inside.iter().filter(|reading| reading.is_good != Some(true));
    let evidence = not_good.take(EVIDENCE).map(|reading| {
        let place = describe::place(record, reading.at);
        format!("{}: {}, {place}", record.clock().at(reading.at), value(spec, reading))
    });
    let active = match share.worst {
        Some(worst) if share.evaluation == Code::ProbeFailed => {
            describe::overlapping(record, worst.at, worst.at)
        }
        _ => None,
    };
    let summary = format!("{}: {}", spec.name, phase_summary(spec, record, readings, share));
    Measurement::new(share.evaluation, summary)
        .with_evidence(evidence)
        .during(active.or(share.unobserved))
}

fn phase_summary(spec: &Probe, record: &Record, readings: &Readings, share: &Share) -> String {
    let clock = record.clock();
    let phase = phases::within(spec.when.unwrap_or_default());
    let lag = ms(readings.timing.lag);
    let resolution = ms(share.resolution);
    let samples = describe::count(share.inside.len(), "sample");
    let required = requirement(spec);
    let sample_more = if share.resolution <= readings.timing.refresh {
        "scrape more often, or let the fault last longer"
    } else {
        "take samples more often (`every`)"
    };
    let mut unknown = share.inside.iter().filter(|reading| reading.is_good.is_none());
    match (share.evaluation.code(), share.unobserved.map(describe::fault), unknown.next()) {
        (Code::TooShort, None, _) => {
            format!("no sample{phase} after the probe's lag of {lag}: {OBSERVE_LONGER}")
        }
        (Code::TooShort, Some(fault), _) => format!(
            "the observation ended before the probe's lag of {lag} had passed after {fault}; \
             {OBSERVE_LONGER}"
        ),
        (_, Some(fault), _) => {
            format!("resolution {resolution}, which can miss an outage by {fault}; {sample_more}")
        }
        _ if share.inside.is_empty() => format!("no sample{phase}: {OBSERVE_LONGER}"),
        (Code::ProbeWithoutData, _, Some(first)) => format!(
            "{} of {samples}{phase} have no result, the first at {}: {}; required {required}",
            unknown.count() + 1,
            clock.at(first.at),
            value(spec, first)
        ),
        (code, ..) => {
            let measured = match (share.worst, share.range) {
                (Some(worst), _) => {
                    let place = describe::place(record, worst.at);
                    format!("{} at {}, {place}", value(spec, &worst), clock.at(worst.at))
                }
                (None, Some((low, high))) if low == high => {
                    format!("{} in {samples}{phase}", figure(spec, low))
                }
                (None, Some((low, high))) => {
                    format!("{} to {} in {samples}{phase}", figure(spec, low), figure(spec, high))
                }
                (None, None) => format!("held in {samples}{phase}"),
            };
            let held = Ratio::new(share.good).rounded();
            let held = spec.holds.map(|_| format!("; held for {held} of the time"));
            let remark = match code {
                Code::TooUncertain => format!(", which is within the resolution: {sample_more}"),
                Code::Aborted => ", but the drill ended early".into(),
                _ => String::new(),
            };
            let held = held.unwrap_or_default();
            let lag = lag_remark(readings);
            let resolution = if share.resolution.is_zero() {
                String::new()
            } else {
                format!(", resolution {resolution}")
            };
            format!("{measured}{held}{resolution}{lag}; required {required}{remark}")
        }
    }
}

fn lag_remark(readings: &Readings) -> String {
    if readings.timing.lag.is_zero() {
        String::new()
    } else {
        format!(", lag {}", ms(readings.timing.lag))
    }
}

/// Describes the time until the probe returned to its limits.
pub fn recoveries(
    clock: LoadClock,
    spec: &Probe,
    readings: &Readings,
    recoveries: &Recoveries,
) -> Measurement {
    if recoveries.0.is_empty() {
        return Measurement::new(Code::NoFault, "no fault in the plan: nothing to return from");
    }
    let name = &spec.name;
    let within = spec.within.unwrap_or_default();
    let since = match spec.from.unwrap_or_default() {
        Since::Injection => "injection",
        Since::Heal => "heal",
    };
    let limits = match spec.at_least.or(spec.at_most) {
        Some(_) => format!("{} ", requirement(spec)),
        None => String::new(),
    };
    let (evaluation, deciding) =
        crate::claims::claim::combine(&recoveries.0, |recovery| recovery.evaluation);
    let has_left = |recovery: &Recovery| matches!(recovery.outcome, Outcome::Back(..));
    let measured = match (deciding, recoveries.longest()) {
        (Some(deciding), _) => after_fault(clock, spec, deciding),
        (None, Some((elapsed, resolution))) if recoveries.0.iter().any(has_left) => {
            format!("{name}: back after {}", describe::range(elapsed, resolution))
        }
        (None, _) if spec.from == Some(Since::Heal) => {
            format!("{name}: within its limits after each heal")
        }
        (None, _) => format!("{name}: always within its limits"),
    };
    let lag = lag_remark(readings);
    let remedy = match deciding.map(|recovery| (recovery.evaluation.code(), &recovery.outcome)) {
        Some((Code::TooShort, Outcome::NotBack(..))) if !lag.is_empty() && since == "injection" => {
            "; let the fault last longer than `within` and the lag together"
        }
        _ => "",
    };
    let summary =
        format!("{measured}{lag}; required {limits}within {within} of the {since}{remedy}");
    Measurement::new(evaluation, summary)
        .during(deciding.map(|recovery| recovery.fault))
        .with_evidence(recoveries.0.iter().map(|recovery| after_fault(clock, spec, recovery)))
}

fn after_fault(clock: LoadClock, spec: &Probe, recovery: &Recovery) -> String {
    format!(
        "{}: {} {}",
        describe::fault(recovery.fault),
        spec.name,
        outcome(clock, spec, &recovery.outcome)
    )
}

fn outcome(clock: LoadClock, spec: &Probe, found: &Outcome) -> String {
    match found {
        Outcome::AfterHeal(found) => {
            format!("was back in time, but after the heal {}", outcome(clock, spec, found))
        }
        Outcome::NoStart(reason) => reason.to_string(),
        Outcome::NoData(None) => "no sample: take samples more often (`every`)".into(),
        Outcome::NoData(Some(reading)) => {
            format!("no result at {}: {}", clock.at(reading.at), value(spec, reading))
        }
        Outcome::Stale(observed) => format!(
            "was observed for {}, so its samples may still show the time before",
            ms(*observed)
        ),
        Outcome::Coarse(resolution) => format!(
            "can miss an outage of {}: lower `every`, `timeout` or the scrape interval",
            ms(*resolution)
        ),
        Outcome::Unanswered => "answered only after the fault: lower its `timeout`".into(),
        Outcome::Never if spec.from == Some(Since::Heal) => {
            "within its limits after the heal".into()
        }
        Outcome::Never => "always within its limits".into(),
        Outcome::Back(elapsed, resolution, last) => format!(
            "back after {}; the last bad sample was {} at {}",
            describe::range(*elapsed, *resolution),
            value(spec, last),
            clock.at(last.at)
        ),
        Outcome::NotBack(waited, last) => {
            format!(
                "not back after {}: {} at {}",
                ms(*waited),
                value(spec, last),
                clock.at(last.at)
            )
        }
    }
}

fn requirement(spec: &Probe) -> String {
    let limits = [("at least", spec.at_least), ("at most", spec.at_most)];
    let limits = limits.into_iter().filter_map(|(word, limit)| Some(format!("{word} {}", limit?)));
    let limits: Vec<String> = limits.collect();
    match (limits.is_empty(), spec.holds) {
        (true, None) => "that it always holds".into(),
        (true, Some(holds)) => format!("that it holds in {holds}"),
        (false, None) => limits.join(" and "),
        (false, Some(holds)) => format!("{} in {holds}", limits.join(" and ")),
    }
}

/// Describes the value of a reading in the unit of the limit.
fn value(spec: &Probe, reading: &Reading) -> String {
    match reading.value {
        SampleValue::Number(number) if reading.samples.len() > 1 => {
            format!("{} in one of its series", figure(spec, *number))
        }
        SampleValue::Number(number) => figure(spec, *number),
        SampleValue::Holds => "it holds, but has no figure".into(),
        SampleValue::Fails(reason) | SampleValue::Unknown(reason) => reason.clone(),
    }
}

fn figure(spec: &Probe, figure: f64) -> String {
    spec.at_most.or(spec.at_least).unwrap_or(Level::Number(0.0)).show(figure)
}

fn ms(span: Duration) -> String {
    describe::millis(span.as_secs_f64() * 1e3)
}
