//! Drills with scripted probes, in virtual time: guards, the wait before faults, and the observation after the plan.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use firedrill::check::{self, Code, Finding, spec};
use firedrill::drill::Options;
use firedrill::drill::guard::Guard;
use firedrill::drill::observation::Awaited;
use firedrill::drill::probe_guard::ProbeGuard;
use firedrill::drill::probing::Probing;
use firedrill::plan::PlannedFault;
use firedrill::probe::{Probe, Reading};
use firedrill_record::history::{End, Record, SampleValue, Timing};
use firedrill_text::quantity::{Level, Ratio, Span};
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::scripted::{FailureMode, Script, System};
use super::{Load, drill_with, kill, spec as check_of};

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// A figure by the seconds since the drill began. The fault lasts from 3 s to 5.5 s, and the plan ends at 9 s.
struct Scripted {
    figure: fn(f64) -> f64,
    timing: Timing,
    started_at: OnceLock<Instant>,
}

impl fmt::Debug for Scripted {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("scripted")
    }
}

impl Probe for Scripted {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, firedrill::probe::Error>> {
        let elapsed = self.started_at.get_or_init(Instant::now).elapsed().as_secs_f64();
        Box::pin(async move { Ok(SampleValue::number((self.figure)(elapsed)).into()) })
    }

    fn estimated_timing(&self) -> Timing {
        self.timing
    }
}

fn probe(figure: fn(f64) -> f64, timing: Timing) -> Vec<Probing> {
    let probe = Arc::new(Scripted { figure, timing, started_at: OnceLock::new() });
    vec![Probing { name: "errors".into(), every: seconds(1), lag: None, probe }]
}

fn limits() -> spec::Probe {
    spec::Probe {
        name: "errors".into(),
        at_most: Some(Level::Fraction(0.01)),
        ..spec::Probe::default()
    }
}

/// Drills a system that is down for `outage` after each injection.
fn drill(outage: Duration, change: impl FnOnce(&mut Options)) -> (End, Record) {
    let system = System::new(Script::once(FailureMode::FailFast, outage), 0);
    drill_with(&system, Load { seed: 1, rate: 50.0, timeout: seconds(1) }, change)
}

fn guarded(figure: fn(f64) -> f64, ignores_no_data: bool) -> (End, Record) {
    drill(Duration::ZERO, |options| {
        options.probes.all = probe(figure, Timing::default());
        options.readiness.probe_guards =
            vec![ProbeGuard { limits: limits(), length: seconds(2), ignores_no_data }];
    })
}

fn injected_at(record: &Record, fault: usize) -> Option<f64> {
    record.faults[fault].injected.as_ref().map(|change| change.issued.as_secs_f64())
}

fn finding(record: &Record, name: &str, checks: &[check::Spec]) -> Finding {
    let checks: Vec<_> = checks.iter().map(|check| check.clone().into()).collect();
    check::judge(record, &checks, check::Budget::default())
        .cases
        .into_iter()
        .find(|case| case.name == name)
        .unwrap()
        .finding
}

#[test]
fn first_fault_waits_for_a_result_of_each_guard() {
    let (ended, record) = guarded(|at| if at < 10.0 { f64::NAN } else { 0.0 }, false);
    assert!(ended.aborted.is_none() && injected_at(&record, 0).unwrap() > 10.0, "{ended:?}");
    let (ended, record) = guarded(|_| f64::NAN, false);
    assert!(ended.aborted.unwrap().contains("had no result") && injected_at(&record, 0).is_none());
}

#[test]
fn guard_without_data_aborts_or_is_reported() {
    let blind = |at| if at < 2.5 { 0.0 } else { f64::NAN };
    let (ended, record) = guarded(blind, false);
    assert!(
        ended.aborted.unwrap().contains("had no result for 2s")
            && record.faults[0].healed.is_some()
    );
    let (ended, record) = guarded(blind, true);
    assert_eq!(ended.aborted, None);
    let unguarded = finding(&record, "guards", &[]).figures["unguarded_ms"];
    assert!((5900.0..6200.0).contains(&unguarded), "{unguarded}");
}

#[test]
fn number_without_a_limit_is_no_steady_state() {
    let (ended, record) = drill(Duration::ZERO, |options| {
        options.probes.all = probe(|_| 1.0, Timing::default());
        options.readiness.steady_probes = vec![spec::Probe { at_most: None, ..limits() }];
    });
    assert!(ended.aborted.unwrap().contains("needs a limit") && injected_at(&record, 0).is_none());
}

/// Adds a fault at 7 s.
fn add_fault(options: &mut Options) {
    options.plan.faults.push(PlannedFault { id: 1, ..kill("n2", seconds(7), seconds(1)) });
}

#[test]
fn later_fault_waits_while_the_condition_of_a_guard_holds() {
    let (_, record) = drill(seconds(10), |options| {
        add_fault(options);
        options.readiness.guards =
            vec![Guard { availability: Ratio::new(0.5), window: seconds(60) }];
    });
    assert!((13.0..14.5).contains(&injected_at(&record, 1).unwrap()), "{:?}", record.faults);
    let (_, record) = drill(Duration::ZERO, |options| {
        add_fault(options);
        options.probes.all =
            probe(|at| if (4.0..12.0).contains(&at) { 1.0 } else { 0.0 }, Timing::default());
        options.readiness.probe_guards =
            vec![ProbeGuard { limits: limits(), length: seconds(60), ignores_no_data: false }];
    });
    assert!((12.0..13.5).contains(&injected_at(&record, 1).unwrap()), "{:?}", record.faults);
    assert_eq!(record.load.unwrap().began.as_secs_f64(), 0.0, "the first outage still counts");
}

#[test]
fn each_fault_waits_for_the_steady_state_and_a_missed_recovery_fails() {
    let each = |outage| {
        drill(outage, |options| {
            add_fault(options);
            options.readiness.steady.before_each = true;
            options.readiness.recovery = vec![spec::Recovery::within(Span::secs(60))];
        })
    };
    let (ended, record) = each(seconds(10));
    assert!(
        ended.aborted.is_none() && injected_at(&record, 1).unwrap() > 14.9,
        "{:?}",
        record.faults
    );
    let (ended, record) = each(seconds(1000));
    assert!(
        ended.aborted.unwrap().contains("fault 2 was not injected")
            && injected_at(&record, 1).is_none()
    );
    let recovery = check_of(r#"{"recovery": {"within": "60s"}}"#);
    assert_eq!(finding(&record, "recovery", &[recovery]).code, Code::NotRecovered);
}

/// Judges a rate over a minute, which is scraped every 15 s.
fn rate(spec: spec::Probe, figure: fn(f64) -> f64) -> (Code, Record) {
    let (_, record) = drill(seconds(2), |options| {
        options.probes.all = probe(figure, Timing::new(seconds(75), seconds(45), seconds(15)));
        options.probes.awaited = vec![Awaited::Probe(spec.clone())];
    });
    (finding(&record, "probe", &[check::Spec::Probe(spec)]).code, record)
}

#[test]
fn lagging_probe_is_observed_until_it_shows_the_healed_system() {
    let tolerance =
        || spec::Probe { within: Some(Span::secs(60)), from: Some(spec::Since::Heal), ..limits() };
    let recovered = || spec::Probe { when: Some(spec::When::Recovered), ..limits() };
    let broken = |at| if at < 18.0 { 0.0 } else { 1.0 };
    let healed = |at| if (18.0..66.0).contains(&at) { 0.03 } else { 0.0 };
    assert_eq!(rate(tolerance(), broken).0, Code::ProbeTooSlow);
    assert_eq!(rate(recovered(), broken).0, Code::ProbeFailed);
    assert_eq!(rate(limits(), healed).0, Code::ProbeFailed);
    assert_eq!(rate(recovered(), healed).0, Code::Ok);
    let (code, record) = rate(tolerance(), healed);
    assert_eq!(code, Code::Ok);
    // The outage is 2 s of the planned 9 s, however long the observation continues.
    let availability = check_of(r#"{"availability": {"at_least": "90%"}}"#);
    assert_eq!(finding(&record, "availability", &[availability]).code, Code::AvailabilityTooLow);
}
