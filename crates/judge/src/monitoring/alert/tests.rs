//! Tests of the check `alert`, with a fault from 3 s to 5 s, and the alert's state each 100 ms until 9 s.

use super::*;
use firedrill_record::history::{Call, Detail, LoadSpan, NodeEvent, NodeEventKind};
use firedrill_testkit::records::{add, done, kill, ms, record, unknown, whole};
use firedrill_text::quantity::Span;

/// The alert fires from `from` to `to`, in ms.
fn drill(from: u64, to: u64) -> Record {
    let mut record = record("register");
    record.faults.push(kill(0, ms(3000.0), ms(5000.0)));
    for at in (0..9000u64).step_by(100) {
        let firing = f64::from(u8::from((from..to).contains(&at)));
        push(&mut record, 0, at, 10, SampleValue::Number(firing));
        push(&mut record, 1, at, 10, SampleValue::Holds);
    }
    record
}

fn push(record: &mut Record, stream: usize, at: u64, elapsed: u64, value: SampleValue) {
    let probe = alert().samples()[stream].clone();
    let returned = ms((at + elapsed) as f64);
    record.samples.push(Sample { probe, at: ms(at as f64), returned, value });
}

fn alert() -> spec::Alert {
    spec::Alert {
        name: "Down".into(),
        prometheus: Some("http://p".into()),
        until: AlertUntil::Any,
        ..Default::default()
    }
}

fn code(fires: u64, resolves: u64, record: &Record) -> Code {
    let fires = Some(Span::millis(fires));
    let resolves = Some(Span::millis(resolves));
    let finding = Alert(spec::Alert { fires, resolves, ..alert() })
        .measure(&Analysis::new(record))
        .into_finding();
    assert_eq!(finding.verdict, finding.code.verdict(), "{finding:?}");
    finding.code
}

#[test]
fn alert_must_fire_and_be_resolved_in_time() {
    assert_eq!(code(1000, 1000, &drill(3500, 5500)), Code::Ok);
    assert_eq!(code(400, 1000, &drill(3600, 5500)), Code::AlertTooSlow);
    assert_eq!(code(1000, 400, &drill(3500, 5600)), Code::AlertTooSlow);
    assert_eq!(code(1000, 1000, &drill(0, 0)), Code::AlertMissing);
    assert_eq!(code(1000, 1000, &drill(3500, 9000)), Code::AlertMissing);
    assert_eq!(code(1000, 1000, &drill(2000, 5500)), Code::AlertAlreadyFiring);
    // The fault lasts 2 s, the load 4 s longer.
    assert_eq!(code(3000, 1000, &drill(0, 0)), Code::TooShort);
    assert_eq!(code(1000, 5000, &drill(3500, 9000)), Code::TooShort);
    // It fired between 400 and 510 ms after the injection.
    assert_eq!(code(450, 1000, &drill(3500, 5500)), Code::TooUncertain);
}

#[test]
fn unknown_state_is_never_a_pass() {
    let mut record = drill(3500, 5500);
    for sample in &mut record.samples {
        sample.value = SampleValue::Unknown("no connection".into());
    }
    assert_eq!(code(1000, 1000, &record), Code::AlertUnknown);
    record.samples.clear();
    assert_eq!(code(1000, 1000, &record), Code::AlertUnknown);
    record.faults.clear();
    assert_eq!(code(1000, 1000, &record), Code::NoFault);
}

#[test]
fn other_alerts_are_errors_only_if_they_are_new() {
    let only = || Alert(spec::Alert { no_other_alerts: true, ..alert() });
    let code_with = |names: fn(u64) -> &'static str| {
        let mut record = drill(3500, 5500);
        let at = |s: &Sample| s.at.0 / 1_000_000;
        for sample in record.samples.iter_mut().filter(|s| s.value == SampleValue::Holds) {
            sample.value = SampleValue::Fails(names(at(sample)).into());
        }
        only().measure(&Analysis::new(&record)).evaluation.code()
    };
    assert_eq!(only().measure(&Analysis::new(&drill(3500, 5500))).evaluation.code(), Code::Ok);
    assert_eq!(code_with(|_| "Watchdog"), Code::Ok, "it fires all the time");
    assert_eq!(
        code_with(|at| if at < 4000 { "Watchdog" } else { "DiskFull, Watchdog" }),
        Code::OtherAlert
    );
}

#[test]
fn notification_must_arrive_in_time() {
    let delivered = |at: Option<u64>, limit| {
        let mut record = drill(0, 0);
        record.load = Some(LoadSpan { began: ms(0.0), ended: Some(ms(9000.0)) });
        if let Some(at) = at {
            push(&mut record, 2, at, 0, SampleValue::Number(1.0));
        }
        let prometheus = None;
        let receiver = Some("0.0.0.0:9099".into());
        let spec =
            spec::Alert { delivered: Some(Span::millis(limit)), prometheus, receiver, ..alert() };
        assert_eq!(spec.conflict(), None);
        Alert(spec).measure(&Analysis::new(&record)).evaluation.code()
    };
    assert_eq!(delivered(Some(3700), 800), Code::Ok);
    assert_eq!(delivered(Some(3700), 600), Code::AlertTooSlow);
    assert_eq!(delivered(None, 1000), Code::AlertMissing);
    assert_eq!(delivered(Some(2000), 1000), Code::AlertAlreadyFiring);
}

/// Records that the alert in the firing samples of a stream has been active since this time.
fn active_since(record: &mut Record, stream: usize, since: u64) {
    let name = alert().samples()[stream].clone();
    let firing =
        record.samples.iter().filter(|s| s.probe == name && s.value == SampleValue::Number(1.0));
    let age = |s: &Sample| {
        Detail::Age.fact_of_sample(&name, s.at, s.returned, s.returned.since(ms(since as f64)))
    };
    let ages: Vec<_> = firing.map(age).collect();
    record.extend(ages);
}

#[test]
fn alert_that_was_pending_before_the_fault_is_no_pass() {
    for (since, expected) in [(3100, Code::Ok), (2900, Code::AlertAlreadyFiring)] {
        let mut record = drill(3500, 5500);
        active_since(&mut record, 0, since);
        assert_eq!(code(1000, 1000, &record), expected);
    }
}

#[test]
fn notification_of_an_earlier_alert_is_no_pass() {
    let delivered = |pending_since, firing_since| {
        let mut record = drill(3500, 5500);
        push(&mut record, 2, 3700, 0, SampleValue::Number(1.0));
        active_since(&mut record, 0, pending_since);
        active_since(&mut record, 2, firing_since);
        let delivered = Some(Span::secs(1));
        let receiver = Some("0.0.0.0:9099".into());
        Alert(spec::Alert { delivered, receiver, prometheus: None, ..alert() })
            .measure(&Analysis::new(&record))
            .evaluation
            .code()
    };
    assert_eq!(delivered(3100, 3500), Code::Ok);
    assert_eq!(delivered(3100, 1000), Code::AlertAlreadyFiring, "it was repeated");
    assert_eq!(delivered(2000, 3500), Code::AlertAlreadyFiring, "it was pending");
}

#[test]
fn prometheus_that_is_down_does_not_fail_or_resolve_the_alert() {
    let down = |mut record: Record, from: f64, to: f64| {
        for sample in record.samples.iter_mut().filter(|s| (ms(from)..ms(to)).contains(&s.at)) {
            sample.value = SampleValue::Unknown("no connection".into());
        }
        record
    };
    assert_eq!(code(1000, 1000, &down(drill(0, 0), 3200.0, 9000.0)), Code::AlertUnknown);
    assert_eq!(code(1000, 1000, &down(drill(3500, 5500), 5200.0, 5600.0)), Code::AlertUnknown);
    let only = Alert(spec::Alert { no_other_alerts: true, ..alert() });
    assert_eq!(
        only.measure(&Analysis::new(&down(drill(0, 0), 3200.0, 9000.0))).evaluation,
        Code::AlertUnknown
    );
}

#[test]
fn alert_that_never_fired_is_not_resolved() {
    let resolves = Alert(spec::Alert { resolves: Some(Span::secs(1)), ..alert() });
    assert_eq!(
        resolves.measure(&Analysis::new(&drill(0, 0))).evaluation.code(),
        Code::AlertUnknown
    );
    assert_eq!(resolves.measure(&Analysis::new(&drill(3500, 4500))).evaluation.code(), Code::Ok);
}

#[test]
fn alert_is_too_slow_only_after_the_last_of_overlapping_faults() {
    let code = |resolved| {
        let mut record = drill(3500, resolved);
        record.faults.push(kill(1, ms(4000.0), ms(7000.0)));
        Alert(spec::Alert { resolves: Some(Span::secs(1)), ..alert() })
            .measure(&Analysis::new(&record))
            .evaluation
            .code()
    };
    assert_eq!([5500, 7500, 8500].map(code), [Code::Ok, Code::CauseUnknown, Code::AlertTooSlow]);
}

#[test]
fn all_clear_during_the_fault_fails_unless_the_clients_have_recovered() {
    let alert = Alert(spec::Alert { fires: Some(Span::secs(1)), ..alert() });
    let codes = |record: &Record| {
        [AlertUntil::Recovery, AlertUntil::Heal, AlertUntil::Any].map(|until| {
            Alert(spec::Alert { until, ..alert.0.clone() })
                .measure(&Analysis::new(record))
                .evaluation
                .code()
        })
    };
    let too_early = [Code::AlertClearedEarly, Code::AlertClearedEarly, Code::Ok];
    let mut early = drill(3500, 4000);
    assert_eq!(codes(&drill(3500, 5500)), [Code::Ok; 3]);
    assert_eq!(codes(&early), too_early);

    let with_outage = |until: u32| {
        let mut record = early.clone();
        whole(&mut record, 9e3);
        for at in (0..9000).step_by(10) {
            let outcome = if (3000..until).contains(&at) { unknown() } else { done() };
            let at = f64::from(at);
            add(&mut record, 0, Call::Write { key: 0, value: 1 }, ms(at), ms(at + 1.0), outcome);
        }
        record
    };
    assert_eq!(codes(&with_outage(3800)), [Code::Ok, Code::AlertClearedEarly, Code::Ok]);
    assert_eq!(codes(&with_outage(5000)), too_early);

    let node = early.faults[0].nodes[0].clone();
    early.nodes.push(NodeEvent { at: ms(3900.0), node, kind: NodeEventKind::Started });
    assert_eq!(codes(&early), [Code::Ok; 3], "the platform has brought the node back");
}
