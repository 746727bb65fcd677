//! Tests of the check `probe`, with a fault from 3 s to 5 s and a sample each 100 ms until 9 s.

use std::time::Duration;

use super::*;
use crate::Code;
use crate::spec::{Since, When};
use firedrill_record::history::{Detail, Sample, SampleValue, Time, Timing};
use firedrill_testkit::records::{kill, ms, record};
use firedrill_text::quantity::{Level, Ratio, Span};

/// A drill in which the probe `p` has these values, by the time in ms.
fn drill(value: impl Fn(u64) -> SampleValue) -> Record {
    let mut record = record("register");
    record.faults.push(kill(0, ms(3000.0), ms(5000.0)));
    for at in (0..9000u64).step_by(100) {
        let (at, value) = (at as f64, value(at));
        record.samples.push(Sample {
            probe: "p".into(),
            at: ms(at),
            returned: ms(at + 10.0),
            value,
        });
    }
    record
}

/// The figure is 0.3 from `from` to `to`, else 0.01.
fn raised(from: u64, to: u64) -> Record {
    drill(|at| SampleValue::Number(if (from..to).contains(&at) { 0.3 } else { 0.01 }))
}

fn below() -> spec::Probe {
    let at_most = Some(Level::Fraction(0.1));
    spec::Probe { name: "p".into(), at_most, ..spec::Probe::default() }
}

fn code(spec: spec::Probe, record: &Record) -> Code {
    let finding = Probe(spec).measure(&crate::Analysis::new(record)).into_finding();
    assert_eq!(finding.verdict, finding.code.verdict(), "{finding:?}");
    finding.code
}

fn within(seconds: u64, from: Since) -> spec::Probe {
    spec::Probe { within: Some(Span::secs(seconds)), from: Some(from), ..below() }
}

#[test]
fn each_sample_of_the_phase_must_meet_the_limit() {
    let record = raised(3500, 4500);
    let variant = |when| spec::Probe { when: Some(when), ..below() };
    assert_eq!(code(below(), &record), Code::ProbeFailed);
    assert_eq!(code(variant(When::Faulted), &record), Code::ProbeFailed);
    assert_eq!(code(variant(When::Recovered), &record), Code::Ok);
    assert_eq!(code(variant(When::Steady), &record), Code::Ok);
    let finding = Probe(below()).measure(&crate::Analysis::new(&record)).into_finding();
    assert_eq!((finding.fault, finding.figures["probe_max"]), (Some(0), 0.3));
}

#[test]
fn some_samples_may_miss_the_limit_if_allowed() {
    let variant = |share| spec::Probe { holds: Some(Ratio::new(share)), ..below() };
    // 10 of 90 samples are bad.
    assert_eq!(code(variant(0.85), &raised(3500, 4500)), Code::Ok);
    assert_eq!(code(variant(0.95), &raised(3500, 4500)), Code::ProbeFailed);
}

#[test]
fn missing_data_is_never_a_pass() {
    let none = |_| SampleValue::Unknown("no data".into());
    assert_eq!(code(below(), &drill(none)), Code::ProbeWithoutData);
    assert_eq!(code(below(), &drill(|_| SampleValue::number(f64::NAN))), Code::ProbeWithoutData);
    let other = spec::Probe { name: "other".into(), ..below() };
    assert_eq!(code(other, &raised(0, 0)), Code::ProbeWithoutData);
    let gap = |at| if at < 8900 { SampleValue::Number(0.0) } else { none(at) };
    assert_eq!(code(below(), &drill(gap)), Code::ProbeWithoutData);
    let most = spec::Probe { holds: Some(Ratio::new(0.9)), ..below() };
    assert_eq!(code(most, &drill(gap)), Code::Ok, "the verdict does not depend on the gap");
    assert_eq!(code(within(1, Since::Injection), &drill(none)), Code::ProbeWithoutData);
    // A condition has no figure to compare with a limit.
    assert_eq!(code(below(), &drill(|_| SampleValue::Holds)), Code::ProbeWithoutData);
}

#[test]
fn condition_must_hold() {
    let spec = || spec::Probe { name: "p".into(), ..spec::Probe::default() };
    let down = |at| {
        if (3000..3300).contains(&at) {
            SampleValue::Fails("status 502".into())
        } else {
            SampleValue::Holds
        }
    };
    assert_eq!(code(spec(), &drill(|_| SampleValue::Holds)), Code::Ok);
    assert_eq!(code(spec(), &drill(down)), Code::ProbeFailed);
    assert!(
        Probe(spec())
            .measure(&crate::Analysis::new(&drill(down)))
            .into_finding()
            .summary
            .contains("status 502")
    );
}

#[test]
fn return_after_a_fault_is_compared_with_the_limit() {
    use Since::{Heal, Injection};
    assert_eq!(code(within(1, Injection), &raised(0, 0)), Code::Ok);
    assert_eq!(code(within(1, Injection), &raised(3200, 3800)), Code::Ok);
    assert_eq!(code(within(1, Injection), &raised(3200, 4500)), Code::ProbeTooSlow);
    assert_eq!(code(within(1, Injection), &raised(3200, 9000)), Code::ProbeTooSlow);
    // Back between 900 and 1010 ms after the injection.
    assert_eq!(code(within(1, Injection), &raised(3200, 4000)), Code::TooUncertain);
    // The fault lasts 2 s.
    assert_eq!(code(within(3, Injection), &raised(3200, 5500)), Code::TooShort);
    assert_eq!(code(within(3, Injection), &raised(3200, 9000)), Code::ProbeTooSlow);
    assert_eq!(
        code(within(2, Injection), &raised(3200, 5000)),
        Code::TooShort,
        "it may have been back between its last sample and the limit"
    );
    assert_eq!(code(within(2, Heal), &raised(3200, 6500)), Code::Ok);
    assert_eq!(code(within(1, Heal), &raised(3200, 6500)), Code::ProbeTooSlow);
    assert_eq!(code(within(2, Heal), &raised(3200, 9000)), Code::ProbeTooSlow);
    let finding =
        Probe(within(2, Heal)).measure(&crate::Analysis::new(&raised(3200, 6500))).into_finding();
    assert_eq!(finding.figures["probe_return_ms"], 1510.0);
}

#[test]
fn fields_that_do_not_fit_together_are_named() {
    let spec = within(1, Since::Heal);
    assert_eq!(spec.conflict(), None);
    let both = spec::Probe { when: Some(When::Faulted), ..spec };
    assert!(both.conflict().unwrap().contains("`when`"));
    assert!(spec::Probe { from: Some(Since::Heal), ..below() }.conflict().is_some());
}

#[test]
fn number_needs_a_limit() {
    let bare = spec::Probe { name: "p".into(), ..spec::Probe::default() };
    assert_eq!(code(bare, &raised(0, 0)), Code::NoLimit);
}

#[test]
fn each_series_must_meet_the_limit() {
    let with = |value: SampleValue| {
        let mut record = raised(0, 0);
        let second = Sample { value, ..record.samples[40].clone() };
        record.samples.insert(41, second);
        code(below(), &record)
    };
    assert_eq!(with(SampleValue::Number(0.05)), Code::Ok);
    assert_eq!(with(SampleValue::number(f64::INFINITY)), Code::ProbeFailed);
    assert_eq!(with(SampleValue::number(f64::NAN)), Code::ProbeWithoutData);
}

fn holds(share: f64) -> spec::Probe {
    spec::Probe { holds: Some(Ratio::new(share)), ..below() }
}

/// Keeps every `nth` sample.
fn sparse(mut record: Record, nth: u64) -> Record {
    record.samples.retain(|sample| sample.at.0 / 100_000_000 % nth == 0);
    record
}

#[test]
fn hanging_sample_counts_for_its_whole_time() {
    let mut record = raised(0, 0);
    record.samples.drain(31..60);
    record.samples[30].returned = ms(6000.0);
    record.samples[30].value = SampleValue::Fails("time-out".into());
    assert_eq!(
        code(holds(0.9), &record),
        Code::ProbeFailed,
        "1 of 61 samples, but a third of the time"
    );
    assert_eq!(code(holds(0.6), &record), Code::Ok);
}

#[test]
fn sample_that_overlaps_the_fault_is_not_steady() {
    let mut record = raised(2900, 3000);
    record.samples[29].returned = ms(3050.0);
    assert_eq!(code(spec::Probe { when: Some(When::Steady), ..below() }, &record), Code::Ok);
    assert_eq!(code(below(), &record), Code::ProbeFailed);
}

#[test]
fn limit_within_the_resolution_is_inconclusive() {
    let record = sparse(raised(4100, 7900), 40);
    assert_eq!(code(holds(0.9), &record), Code::TooUncertain);
    assert_eq!(code(below(), &record), Code::TooUncertain, "the gaps are longer than the fault");
    assert_eq!(code(within(1, Since::Injection), &record), Code::TooUncertain);
    assert_eq!(
        Probe(holds(0.9)).measure(&crate::Analysis::new(&record)).into_finding().figures["probe_resolution_ms"],
        3990.0
    );
    let mut unsampled = raised(0, 0);
    unsampled.faults[0] = kill(0, ms(3020.0), ms(3080.0));
    assert_eq!(code(below(), &unsampled), Code::TooUncertain);
}

#[test]
fn interrupted_drill_does_not_fail_a_share_of_the_time() {
    let mut record = raised(3000, 5000);
    firedrill_testkit::records::whole(&mut record, 9000.0);
    assert_eq!(code(holds(0.9), &record), Code::ProbeFailed);
    record.end.as_mut().unwrap().aborted = Some("interrupted".into());
    assert_eq!(code(holds(0.9), &record), Code::Aborted);
    assert_eq!(code(below(), &record), Code::ProbeFailed, "one bad sample is enough");
}

#[test]
fn missing_data_after_a_return_is_no_pass() {
    let without_data = |at| {
        if at < 5500 { SampleValue::Number(0.0) } else { SampleValue::Unknown("no data".into()) }
    };
    assert_eq!(code(within(2, Since::Heal), &drill(without_data)), Code::ProbeWithoutData);
}

/// Sets the lag, its minimum and the scrape interval, in ms.
fn lagging(mut record: Record, times: [u64; 3]) -> Record {
    let [lag, min_lag, refresh] = times.map(Duration::from_millis);
    record.extend(Timing::new(lag, min_lag, refresh).facts("p", Time::ZERO));
    record
}

#[test]
fn phases_are_judged_with_the_lag() {
    let variant = |when, from, to, lag| {
        code(spec::Probe { when: Some(when), ..below() }, &lagging(raised(from, to), [lag, 0, 0]))
    };
    assert_eq!(variant(When::Recovered, 3500, 6900, 2000), Code::Ok);
    assert_eq!(variant(When::Recovered, 3500, 7500, 2000), Code::ProbeFailed);
    assert_eq!(
        variant(When::Faulted, 5500, 6500, 2000),
        Code::ProbeFailed,
        "the fault shows after its heal"
    );
    for when in [When::Faulted, When::Recovered, When::All] {
        assert_eq!(variant(when, 0, 0, 5000), Code::TooShort, "{when:?}");
    }
}

#[test]
fn return_is_judged_with_the_lag() {
    let average = |from, to| lagging(raised(from, to), [2200, 1800, 200]);
    assert_eq!(code(within(1, Since::Heal), &average(3200, 7000)), Code::Ok);
    assert_eq!(code(within(1, Since::Heal), &average(3200, 8100)), Code::TooUncertain);
    assert_eq!(code(within(1, Since::Heal), &average(3200, 8500)), Code::ProbeTooSlow);
    assert_eq!(code(within(1, Since::Injection), &average(0, 0)), Code::Ok);
    assert_eq!(code(within(1, Since::Injection), &average(5100, 7000)), Code::TooShort);
    assert_eq!(code(within(1, Since::Heal), &lagging(raised(0, 0), [5000, 0, 0])), Code::TooShort);
    // The average is below its limit after 2 s, but the outage leaves its range only after 3.5 s.
    let fading = drill(|at| {
        SampleValue::Number(match at {
            3200..7000 => 0.3,
            7000..8500 => 0.09,
            _ => 0.01,
        })
    });
    assert_eq!(
        code(within(1, Since::Heal), &lagging(fading, [2200, 1800, 200])),
        Code::TooUncertain
    );
    // A throughput reaches a low minimum long before its range contains only good seconds.
    let throughput =
        drill(|at| SampleValue::Number(if (3200..7000).contains(&at) { 0.0 } else { 50.0 }));
    let minimum =
        spec::Probe { at_most: None, at_least: Some(Level::Number(1.0)), ..within(1, Since::Heal) };
    assert_eq!(code(minimum, &lagging(throughput, [2200, 1800, 200])), Code::TooUncertain);
}

#[test]
fn return_is_not_charged_with_another_fault() {
    let with_fault = |mut record: Record, from, to| {
        record.faults.push(kill(1, ms(from), ms(to)));
        record
    };
    let overlapped = |back| with_fault(raised(3000, back), 4000.0, 7000.0);
    assert_eq!(code(within(1, Since::Heal), &overlapped(7500)), Code::CauseUnknown);
    let later = with_fault(raised(4500, 7500), 4400.0, 7000.0);
    assert_eq!(code(within(1, Since::Heal), &later), Code::Ok, "it began with the second fault");
    assert_eq!(code(within(1, Since::Heal), &overlapped(8500)), Code::ProbeTooSlow);
    let followed = with_fault(raised(3000, 3700), 3300.0, 7000.0);
    assert_eq!(code(within(1, Since::Injection), &followed), Code::Ok);
}

#[test]
fn probe_that_goes_blind_at_the_heal_is_no_pass() {
    let blind_until = |end| {
        drill(move |at| {
            if (5000..end).contains(&at) {
                SampleValue::Unknown("no data".into())
            } else {
                SampleValue::Number(0.01)
            }
        })
    };
    let codes = [5500, 7000, 9000].map(|end| code(within(1, Since::Injection), &blind_until(end)));
    assert_eq!(codes, [Code::Ok, Code::ProbeWithoutData, Code::ProbeWithoutData]);
}

#[test]
fn stall_prevents_a_pass_if_it_covers_much_of_a_fault() {
    let code = |spec, at, refresh| {
        let mut record = raised(0, 0);
        let stall = Duration::from_millis(600);
        record.add_fact(Detail::Stall.fact("p", ms(at), stall));
        let timing = Timing::new(Duration::ZERO, Duration::ZERO, Duration::from_millis(refresh));
        record.extend(timing.facts("p", Time::ZERO));
        let checks = [(crate::Spec::Probe(spec), None)];
        crate::judgement::judge_tests::judge(&record, &checks).cases.pop().unwrap().finding.code
    };
    let faulted = || spec::Probe { when: Some(When::Faulted), ..below() };
    let share = |share| spec::Probe { holds: Some(Ratio::new(share)), ..below() };
    assert_eq!([7000.0, 4000.0].map(|at| code(below(), at, 0)), [Code::Ok, Code::RunnerBusy]);
    assert_eq!(code(below(), 4000.0, 1000), Code::Ok, "the source measures less often");
    assert_eq!([1000.0, 4000.0].map(|at| code(faulted(), at, 0)), [Code::Ok, Code::RunnerBusy]);
    let back = |at| code(within(1, Since::Heal), at, 0);
    assert_eq!([1000.0, 4000.0].map(back), [Code::Ok, Code::RunnerBusy]);
    assert_eq!([0.9, 0.97].map(|s| code(share(s), 7000.0, 0)), [Code::Ok, Code::RunnerBusy]);
}

#[test]
fn bad_time_in_a_stall_does_not_fail_a_share() {
    let mut record = raised(3000, 6000);
    record.samples.retain(|sample| !(ms(3300.0)..ms(5800.0)).contains(&sample.at));
    let share = || spec::Probe { holds: Some(Ratio::new(0.8)), ..below() };
    assert_eq!(code(share(), &record), Code::ProbeFailed);
    let stall = Duration::from_millis(2500);
    record.add_fact(Detail::Stall.fact("p", ms(3300.0), stall));
    assert_eq!(code(share(), &record), Code::TooUncertain);
}

#[test]
fn empty_samples_count_only_from_the_steady_state_on() {
    let code = |empty: std::ops::Range<u64>| {
        let value = |at| {
            if empty.contains(&at) {
                SampleValue::Unknown("no result".into())
            } else {
                SampleValue::Number(0.0)
            }
        };
        let mut record = drill(value);
        firedrill_testkit::records::whole(&mut record, 9000.0);
        record.steady.as_mut().unwrap().from = ms(1000.0);
        code(below(), &record).verdict()
    };
    assert_eq!(
        [code(0..500), code(3500..4000)],
        [crate::Verdict::Pass, crate::Verdict::Inconclusive]
    );
}

#[test]
fn stall_of_local_proxies_fails_no_probe() {
    let code = |target: &str, bad: u64| {
        let mut record = raised(bad, bad + 300);
        record.header.target = target.into();
        record.add_fact(Detail::Stall.fact("p", ms(7000.0), Duration::from_millis(400)));
        let checks = [(crate::Spec::Probe(below()), None)];
        crate::judgement::judge_tests::judge(&record, &checks).cases.pop().unwrap().finding.code
    };
    assert_eq!(code("local", 7400), Code::RunnerBusy);
    assert_eq!([code("docker", 7400), code("local", 4000)], [Code::ProbeFailed; 2]);
}
