//! How the history's file stores a [`Fact`]: as a sample with a fixed name, because that file gets no new kinds of
//! lines. `docs/history.md` lists the names, which never change.

use std::time::Duration;

use crate::history::{DelaySource, Detail, Fact, FaultMark, Sample, SampleValue};

const END_OF_PLAN: &str = "end of the plan";
const OUTAGE_WATCH: &str = "watch for further outages";
const RATE_CORNER: &str = "firedrill: planned rate";
const RATE_FACTOR: &str = "firedrill: rate factor";
const NEW_USER: &str = "operation of a new user";
const DELAYS: [(DelaySource, &str); 3] = [
    (DelaySource::Runner, "firedrill: saturated"),
    (DelaySource::Client, "firedrill: client delay"),
    (DelaySource::OtherPrograms, "nodes starved by other programs"),
];
/// The value of these samples is the fault's position in the plan.
const MARKS: [(FaultMark, &str); 3] = [
    (FaultMark::KeepsPodsDown, "pods kept down by fault"),
    (FaultMark::FillsMemory, "memory filled by fault"),
    (FaultMark::Repaired, "repair by the team of fault"),
];
/// The name of the probe follows these.
const DETAILS: [(Detail, &str); 6] = [
    (Detail::Lag, "lag of "),
    (Detail::MinLag, "minimum lag of "),
    (Detail::Refresh, "refresh interval of "),
    (Detail::Age, "age of "),
    (Detail::Unguarded, "time without a result for the guard of "),
    (Detail::Stall, "stall of "),
];

fn name_in<T: PartialEq>(table: &[(T, &'static str)], value: T) -> &'static str {
    table.iter().find(|(other, _)| *other == value).map_or("", |(_, name)| name)
}

fn value_in<T: Copy>(table: &[(T, &str)], name: &str) -> Option<T> {
    table.iter().find(|(_, other)| *other == name).map(|(value, _)| *value)
}

pub(super) fn encode(fact: &Fact) -> Sample {
    let sample = |name: &str, at, value| Sample { probe: name.into(), at, returned: at, value };
    let number = |name: &str, at, value| sample(name, at, SampleValue::Number(value));
    match *fact {
        Fact::EndOfPlan(at) => sample(END_OF_PLAN, at, SampleValue::Holds),
        Fact::OutageWatch(at) => sample(OUTAGE_WATCH, at, SampleValue::Holds),
        Fact::RateCorner(at, rate) => number(RATE_CORNER, at, rate),
        Fact::RateFactor(at, factor) => number(RATE_FACTOR, at, factor),
        Fact::NewUser(operation, at) => number(NEW_USER, at, operation as f64),
        Fact::Fault(fault, mark, at) => number(name_in(&MARKS, mark), at, fault.into()),
        Fact::Delay(delay) => {
            let name = name_in(&DELAYS, delay.source);
            Sample { returned: delay.to, ..number(name, delay.from, delay.length.as_secs_f64()) }
        }
        Fact::Probe(ref detail) => {
            let name = format!("{}{}", name_in(&DETAILS, detail.kind), detail.probe);
            let seconds = detail.length.as_secs_f64();
            Sample { returned: detail.returned, ..number(&name, detail.at, seconds) }
        }
    }
}

/// Returns the fact that a sample stores. `None`: it is the sample of a probe.
pub(super) fn decode(sample: &Sample) -> Option<Fact> {
    let Sample { ref probe, at, returned, .. } = *sample;
    match (probe.as_str(), &sample.value) {
        (END_OF_PLAN, _) => Some(Fact::EndOfPlan(at)),
        (OUTAGE_WATCH, _) => Some(Fact::OutageWatch(at)),
        (RATE_CORNER, &SampleValue::Number(rate)) => Some(Fact::RateCorner(at, rate)),
        (RATE_FACTOR, &SampleValue::Number(factor)) => Some(Fact::RateFactor(at, factor)),
        (NEW_USER, &SampleValue::Number(id)) => Some(Fact::NewUser(id as u64, at)),
        (name, &SampleValue::Number(number)) => {
            if let Some(mark) = value_in(&MARKS, name) {
                return Some(Fact::Fault(number as u32, mark, at));
            }
            // The limit keeps sums of these durations from overflowing.
            let length = Duration::try_from_secs_f64(number.clamp(0.0, 1e12)).ok()?;
            if let Some(source) = value_in(&DELAYS, name) {
                return Some(source.fact(at, returned, length));
            }
            DETAILS.iter().find_map(|(kind, prefix)| {
                Some(kind.fact_of_sample(name.strip_prefix(prefix)?, at, returned, length))
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Time;

    #[test]
    fn facts_keep_their_released_names_and_values() {
        let (at, second) = (Time(5), Duration::from_secs(1));
        let cases = [
            (Fact::Fault(2, FaultMark::FillsMemory, at), "memory filled by fault", 2.0),
            (Fact::NewUser(7, at), "operation of a new user", 7.0),
            (Fact::RateFactor(at, 0.5), "firedrill: rate factor", 0.5),
            (DelaySource::Client.fact(at, Time(9), second), "firedrill: client delay", 1.0),
            (Detail::MinLag.fact("errors", at, second), "minimum lag of errors", 1.0),
        ];
        for (fact, name, value) in cases {
            let sample = encode(&fact);
            assert_eq!((sample.probe.as_str(), &sample.value), (name, &SampleValue::Number(value)));
            assert_eq!(decode(&sample), Some(fact));
        }
        let of_probe = Sample { probe: "errors".into(), ..encode(&Fact::RateCorner(at, 1.0)) };
        assert_eq!(decode(&of_probe), None);
    }
}
