//! Simulates systems with an outage of exactly 1,234 ms. The figures must contain the known answer within the
//! resolution that they state, and the resolution must be small.

use proptest::prelude::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::spec::{Availability, Recovery, Since, When};
use crate::{Code, Finding, Spec, Verdict};
use firedrill_record::history::{Call, Change, Outcome, Record, Stage, Time};
use firedrill_testkit::records::{cases, done, kill, ms, put, record, unknown, whole};
use firedrill_text::quantity::{Rate, Ratio, Span};

const INJECTED_AT: f64 = 4000.0;
const OUTAGE: f64 = 1234.0;
const LOAD: f64 = 12_000.0;
const TIMEOUT: f64 = 1000.0;

/// The behaviour of the system during the 1,234 ms after the injection.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Mode {
    /// Never answers operations from this time.
    Silent,
    /// Answers all waiting operations at the end.
    Paused,
    /// Refuses operations immediately.
    FailingFast,
    /// Alternates between 200 ms of refusals and 100 ms of service, and refuses at the end.
    Flapping,
    /// Answers later by this number of milliseconds.
    Slow(f64),
    /// Refuses operations immediately, then needs this number of milliseconds more for its first answer.
    SlowStart(f64),
    /// Works normally.
    Unaffected,
}

impl Mode {
    /// Returns the intervals without service, relative to the injection.
    fn down(self) -> Vec<(f64, f64)> {
        match self {
            Mode::Silent | Mode::Paused | Mode::FailingFast | Mode::SlowStart(_) => {
                vec![(0.0, OUTAGE)]
            }
            Mode::Flapping => vec![(0.0, 200.0), (300.0, 500.0), (600.0, 800.0), (900.0, OUTAGE)],
            Mode::Slow(_) | Mode::Unaffected => vec![],
        }
    }

    /// Returns when an operation returns, and its outcome.
    fn serve(self, at: f64, latency: f64) -> (f64, Outcome) {
        let since = at + latency / 2.0 - INJECTED_AT;
        let down = self.down().iter().any(|(from, to)| since >= *from && since < *to);
        match self {
            Mode::Slow(margin) if (0.0..OUTAGE).contains(&since) => (at + latency + margin, done()),
            Mode::Silent if down => (at + TIMEOUT, unknown()),
            Mode::Paused if down && INJECTED_AT + OUTAGE + latency / 2.0 > at + TIMEOUT => {
                (at + TIMEOUT, unknown())
            }
            Mode::Paused if down => (INJECTED_AT + OUTAGE + latency / 2.0, done()),
            _ if down => (at + latency, Outcome::Fail("refused".into())),
            _ => (at + latency, done()),
        }
    }
}

#[derive(Debug, Clone)]
struct Script {
    mode: Mode,
    rate: f64,
    latency: f64,
    workers: usize,
    /// Random numbers between 0 and 1, used in order.
    random_values: Vec<f64>,
    /// The duration of the injection, in ms.
    width: f64,
}

fn script() -> impl Strategy<Value = Script> {
    let mode = prop_oneof![
        Just(Mode::Silent),
        Just(Mode::Paused),
        Just(Mode::FailingFast),
        Just(Mode::Flapping),
        (20.0..700.0).prop_map(Mode::Slow),
        Just(Mode::Unaffected),
    ];
    let random_values = proptest::collection::vec(0.0..1.0, 97);
    (mode, 50.0..1000.0, 0.2..12.0, random_values, 0.0..20.0).prop_map(
        |(mode, rate, latency, random_values, width)| Script {
            mode,
            rate,
            latency,
            workers: 5000,
            random_values,
            width,
        },
    )
}

impl Script {
    fn drill(&self) -> (Record, usize, usize) {
        let mut record = record("register");
        whole(&mut record, LOAD);
        record.header.workload.rate = Rate::per_second_of(self.rate).unwrap();
        let interval = 1000.0 / self.rate;
        let mut busy = vec![0.0f64; self.workers];
        let mut ok = 0;
        let mut all = 0;
        let mut at = 0.0;
        let mut warm = false;
        let mut random_values = self.random_values.iter().cycle();
        let mut random_values = || *random_values.next().unwrap();
        while at < LOAD {
            let start = at + interval * 0.4 * random_values();
            all += 1;
            match busy.iter().position(|b| *b <= start) {
                None => record.dropped.push(ms(start)),
                Some(free) => {
                    let latency = self.latency * (0.5 + random_values());
                    let (mut end, outcome) = self.mode.serve(start, latency);
                    if let Mode::SlowStart(margin) = self.mode
                        && start >= INJECTED_AT + OUTAGE
                        && !std::mem::replace(&mut warm, true)
                    {
                        end += margin;
                    }
                    busy[free] = end;
                    ok += usize::from(outcome.is_ok());
                    let call = Call::Write { key: 0, value: all as i64 };
                    let process = all as u32;
                    put(&mut record, process, Stage::Load, call, ms(start), Some(ms(end)), outcome);
                }
            }
            at += interval;
        }
        let mut fault = kill(0, ms(INJECTED_AT), ms(8000.0));
        let injected = Change { issued: ms(INJECTED_AT - self.width), ..fault.injected.unwrap() };
        fault.injected = Some(injected);
        record.faults.push(fault);
        (record, ok, all)
    }

    fn recovery(&self) -> Finding {
        let spec = Recovery::within(Span::secs(5));
        Spec::Recovery(spec).check(&self.drill().0)
    }
}

fn check_within_resolution(
    finding: &Finding,
    figure: &str,
    resolution: &str,
    expected: f64,
) -> Result<(), String> {
    let get = |name: &str| finding.figures.get(name).copied().ok_or(format!("no {name}"));
    let figure_ms = get(figure)?;
    let margin = get(resolution)?;
    if (figure_ms - expected).abs() <= margin + 1e-6 {
        Ok(())
    } else {
        Err(format!("{figure} {figure_ms} \u{b1} {margin} does not hold {expected}"))
    }
}

fn check_true_values(script: &Script, finding: &Finding) -> Result<(), String> {
    let down = script.mode.down();
    let back = down.last().map_or(0.0, |d| d.1);
    let lengths = down.iter().map(|d| d.1 - d.0);
    let sum = lengths.clone().sum::<f64>();
    let longest = lengths.fold(0.0, f64::max);
    check_within_resolution(finding, "recovery_ms", "recovery_resolution_ms", back)?;
    check_within_resolution(finding, "outage_ms", "outage_resolution_ms", sum)?;
    check_within_resolution(finding, "longest_outage_ms", "outage_resolution_ms", longest)
}

proptest! {
    #![proptest_config(cases(300))]

    #[test]
    fn recovery_and_outage_include_the_true_values(script in script()) {
        let finding = script.recovery();
        prop_assert_eq!(finding.verdict, Verdict::Pass, "{:?}", finding);
        prop_assert_eq!(check_true_values(&script, &finding), Ok(()), "{:?}", finding);
    }

    #[test]
    fn recovery_resolution_is_a_few_operations(script in script()) {
        let finding = script.recovery();
        let slow = if let Mode::Slow(margin) = script.mode { margin } else { 0.0 };
        let fine = 4000.0 / script.rate + 8.0 * script.latency + script.width + slow + 1.0;
        let stated = finding.figures["recovery_resolution_ms"];
        prop_assert!(stated <= fine, "{} allowed {}: {:?}", stated, fine, finding);
    }

    #[test]
    fn recovery_and_outage_are_true_if_all_workers_hang(script in script(), workers in 5usize..40) {
        prop_assume!(matches!(script.mode, Mode::Silent | Mode::Paused | Mode::FailingFast));
        let script = Script { workers, ..script };
        // Only if there are enough workers for the rate while the system works normally.
        prop_assume!(script.rate * script.latency * 1.5 / 1000.0 < workers as f64 * 0.5);
        let finding = script.recovery();
        prop_assert_eq!(check_true_values(&script, &finding), Ok(()), "{:?}", finding);
    }

    #[test]
    fn availability_counts_all_due_operations(script in script(), workers in 5usize..5000) {
        let script = Script { workers, ..script };
        let (record, ok, all) = script.drill();
        let spec = Availability { at_least: Ratio::new(0.5), when: When::All, of: None, region: None };
        let finding = Spec::Availability(spec).check(&record);
        let expected = ok as f64 / all as f64 * 100.0;
        prop_assert!((finding.figures["availability_percent"] - expected).abs() < 1e-9);
        let down: f64 = script.mode.down().iter().map(|d| d.1 - d.0).sum();
        let known = 100.0 * (1.0 - down / LOAD);
        if workers > 2000 && script.mode != Mode::Paused {
            let margin = finding.figures["availability_resolution_percent"];
            let figure = finding.figures["availability_percent"];
            let edges = 4.0 * 100.0 / all as f64; // two operations at each end of each outage
            prop_assert!((figure - known).abs() <= margin + edges, "{} {} {}", figure, known, margin);
        }
    }
}

proptest! {
    #![proptest_config(cases(300))]

    /// With few operations the resolution must be coarse enough, even if the first answer after an outage is slow.
    #[test]
    fn recovery_includes_the_true_value_at_low_rates(
        script in script(), rate in 1.0..50.0f64, margin in 1.0..60.0f64, errors: bool,
    ) {
        let mode = if errors { Mode::SlowStart(margin) } else { Mode::Silent };
        let finding = Script { mode, rate, ..script }.recovery();
        let held = check_within_resolution(&finding, "recovery_ms", "recovery_resolution_ms", OUTAGE);
        prop_assert_eq!(held, Ok(()), "{:?}", finding);
    }
}

/// Half of the operations fail at random, so there is always some service.
#[test]
fn random_failures_are_not_an_outage() {
    let (mut record, ..) = Script { mode: Mode::Unaffected, ..silent() }.drill();
    let mut random = ChaCha8Rng::seed_from_u64(7);
    for o in record.operations.iter_mut().filter(|o| o.invoked >= ms(INJECTED_AT)) {
        if random.random_bool(0.5) {
            o.outcome = Outcome::Fail("refused".into());
        }
    }
    let finding = Spec::Recovery(Recovery::within(Span::secs(5))).check(&record);
    assert_eq!(finding.figures["outage_ms"], 0.0, "{finding:?}");
}

fn silent() -> Script {
    let random_values = vec![0.5];
    Script {
        mode: Mode::Silent,
        rate: 200.0,
        latency: 2.0,
        workers: 5000,
        random_values,
        width: 0.0,
    }
}

/// After a pause, the system answers the newest waiting operation first.
#[test]
fn resolution_does_not_depend_on_the_order_of_answers_after_a_pause() {
    let script = Script { mode: Mode::Paused, ..silent() };
    let (mut record, ..) = script.drill();
    let waiting = record.operations.iter_mut().filter(|o| o.invoked < ms(INJECTED_AT + OUTAGE));
    waiting.last().unwrap().returned = Some(ms(INJECTED_AT + OUTAGE + 0.5));
    let finding = Spec::Recovery(Recovery::within(Span::secs(5))).check(&record);
    assert_eq!(check_true_values(&script, &finding), Ok(()));
    assert!(finding.figures["recovery_resolution_ms"] < 20.0, "{finding:?}");
}

#[test]
fn outage_longer_than_the_limit_fails() {
    let spec = Recovery::within(Span::secs(1));
    let finding = Spec::Recovery(spec).check(&silent().drill().0);
    assert_eq!((finding.code, finding.fault), (Code::RecoveryTooSlow, Some(0)));
    assert_eq!((finding.figures["recovery_ms"] / 10.0).floor(), 123.0, "{finding:?}");
}

#[test]
fn recovery_can_start_at_the_heal() {
    let spec = Recovery { from: Since::Heal, ..Recovery::within(Span::millis(100)) };
    let finding = Spec::Recovery(spec).check(&silent().drill().0);
    assert_eq!(finding.verdict, Verdict::Pass, "{finding:?}");
    assert!(finding.figures["recovery_ms"] < 10.0);
}

#[test]
fn no_operation_in_flight_is_inconclusive() {
    let (mut record, ..) = silent().drill();
    record.operations.retain(|o| o.invoked < ms(INJECTED_AT));
    let finding = Spec::Recovery(Recovery::within(Span::secs(5))).check(&record);
    assert_eq!(finding.verdict, Verdict::Inconclusive);
    assert!(!finding.figures.contains_key("recovery_ms"), "{finding:?}");
    assert_eq!(finding.code, Code::NoOperations);
}

#[test]
fn service_that_never_returns_fails() {
    let (mut record, ..) = silent().drill();
    for o in record.operations.iter_mut().filter(|o| o.invoked >= ms(INJECTED_AT)) {
        o.outcome = unknown();
    }
    let finding = Spec::Recovery(Recovery::within(Span::secs(5))).check(&record);
    assert_eq!(finding.code, Code::NotRecovered);
}

#[test]
fn unproven_injection_has_no_recovery() {
    let (mut record, ..) = silent().drill();
    record.faults[0].injected.as_mut().unwrap().unproven = Some("still answers".into());
    let finding = Spec::Recovery(Recovery::within(Span::secs(5))).check(&record);
    assert_eq!(finding.verdict, Verdict::Inconclusive);
}

#[test]
fn disturbance_by_the_heal_is_measured_from_the_heal() {
    let (mut record, ..) = silent().drill();
    let refused = || Outcome::Fail("refused".into());
    let during = |o: &&mut firedrill_record::history::Operation| {
        o.invoked >= ms(8000.0) && o.invoked < ms(8700.0)
    };
    record.operations.iter_mut().filter(during).for_each(|o| o.outcome = refused());
    let finding = Spec::Recovery(Recovery::within(Span::secs(5))).check(&record);
    assert_eq!(finding.verdict, Verdict::Pass, "{finding:?}");
    assert!((finding.figures["recovery_after_heal_ms"] - 700.0).abs() < 10.0, "{finding:?}");
    assert!((finding.figures["recovery_ms"] - OUTAGE).abs() < 10.0, "{finding:?}");
}

/// After the heal the runner gets no CPU time for the first 250 ms of each second. Operations due in that time are
/// invoked late and all at once, and are served. Answers to operations in flight are recorded late.
#[test]
fn stalled_runner_is_not_an_outage() {
    let (mut record, ..) = silent().drill();
    for o in record.operations.iter_mut().filter(|o| o.invoked >= ms(8000.0)) {
        let second = o.invoked.0 / 1_000_000_000 * 1_000_000_000;
        let awake = Time(second + 250_000_000);
        let returned = o.returned.unwrap();
        if returned.0 > second && o.invoked < awake {
            (o.invoked, o.returned) = (awake, Some(awake + returned.since(o.invoked)));
        }
    }
    let late = record.operations.iter().filter(|o| o.invoked > o.intended).count();
    assert_eq!(late, 4 * 50, "of the load's last four seconds");
    let finding = Spec::Recovery(Recovery::within(Span::secs(3))).check(&record);
    assert_eq!(finding.verdict, Verdict::Pass, "{finding:?}");
    assert!((finding.figures["outage_ms"] - OUTAGE).abs() < 10.0, "{finding:?}");
    assert!(finding.figures["recovery_after_heal_ms"] < 300.0, "{finding:?}");
}

/// Service returns after the outage and fails again from 10 s to 12 s.
#[test]
fn outage_after_recovery_counts_in_the_recovered_phase() {
    let (mut record, ..) = silent().drill();
    let again = |o: &&mut firedrill_record::history::Operation| {
        o.invoked >= ms(10_000.0) && o.invoked < ms(12_000.0)
    };
    record.operations.iter_mut().filter(again).for_each(|o| o.outcome = Outcome::Fail("no".into()));
    let spec =
        Availability { at_least: Ratio::new(0.99), when: When::Recovered, of: None, region: None };
    let finding = Spec::Availability(spec).check(&record);
    assert_eq!(finding.verdict, Verdict::Fail, "{finding:?}");
    assert!((finding.figures["availability_percent"] - 50.0).abs() < 2.0, "{finding:?}");
}

/// The restart takes 3 s, which count as recovery time.
#[test]
fn slow_restart_counts_from_the_start_of_the_heal() {
    let (mut record, ..) = silent().drill();
    let refused = |o: &&mut firedrill_record::history::Operation| {
        o.invoked >= ms(INJECTED_AT) && o.invoked < ms(8000.0)
    };
    record
        .operations
        .iter_mut()
        .filter(refused)
        .for_each(|o| o.outcome = Outcome::Fail("no".into()));
    let healed = record.faults[0].healed.as_mut().unwrap();
    healed.issued = ms(5000.0);
    let judge = |within| {
        let spec = Recovery { from: Since::Heal, ..Recovery::within(Span::secs(within)) };
        let finding = Spec::Recovery(spec).check(&record);
        let outage = finding.figures["outage_ms"];
        assert!((3_800.0..4_200.0).contains(&outage), "{finding:?}");
        finding.verdict
    };
    assert_eq!([judge(2), judge(4)], [Verdict::Fail, Verdict::Pass]);
}
