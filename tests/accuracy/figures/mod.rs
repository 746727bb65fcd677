//! Tests that reported figures are correct. Drills a simulated system whose outage is known exactly, many times,
//! with the same code that drills real systems but in virtual time. Each reported figure must match the known value
//! within its stated resolution.

pub mod nightly;
mod probes;
mod rates;
mod scripted;
mod unplanned;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use firedrill::check::{self, Case, CaseKind, Spec, Verdict};
use firedrill::condition::{Condition, Life};
use firedrill::drill::{self, Safety, SteadyState};
use firedrill::fault::Effect;
use firedrill::inventory::NodeId;
use firedrill::plan::{Binding, Plan, PlannedFault};
use firedrill::runner::{self, Controller};
use firedrill::workload::generate::Mix;
use firedrill::workload::{Model, engine};
use firedrill_record::history::{End, Header, Record, WorkloadFacts, file};
use firedrill_text::quantity::{Rate, Ratio, Span};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use scripted::{FailureMode, Script, ScriptedDriver, ScriptedTarget, System, inventory};

const LOAD: Duration = Duration::from_secs(9);
const OUTAGE: Duration = Duration::from_millis(1234);

/// The offered load, which differs from drill to drill.
#[derive(Debug, Clone, Copy)]
struct Load {
    seed: u64,
    rate: f64,
    timeout: Duration,
}

impl Load {
    fn from_seed(seed: u64) -> Load {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let rate = rng.random_range(50.0..400.0);
        Load { seed, rate, timeout: Duration::from_millis(rng.random_range(300..1500)) }
    }
}

fn kill(node: &str, at: Duration, length: Duration) -> PlannedFault {
    let condition = Condition { life: Life::Killed, ..Condition::default() };
    let node = NodeId::new(node);
    let effect = Effect {
        what: format!("kill {node}"),
        victims: vec![node.clone()],
        conditions: BTreeMap::from([(node, condition)]),
    };
    let effect = Binding::Known(effect);
    let fault = "kill".into();
    let written = None;
    let after = None;
    PlannedFault {
        allows_repair: false,
        heals_when_recovered: false,
        text: None,
        by_runner: None,
        has_default_how: false,
        series: None,
        runbook: Default::default(),
        gate: None,
        expect: None,
        id: 0,
        fault,
        line: 1,
        at,
        length,
        draw: 0,
        effect,
        written,
        after,
    }
}

/// Runs one drill, from the steady state to the final reads.
fn drill(system: &Arc<System>, load: Load) -> (End, Record) {
    drill_with(system, load, |_| {})
}

fn drill_with(
    system: &Arc<System>,
    load: Load,
    change: impl FnOnce(&mut drill::Options),
) -> (End, Record) {
    drill_controlled(system, load, change, async |_| {})
}

/// `control` sends commands while the drill runs.
fn drill_controlled(
    system: &Arc<System>,
    load: Load,
    change: impl FnOnce(&mut drill::Options),
    control: impl AsyncFnOnce(Controller),
) -> (End, Record) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    let folder = tempfile::tempdir().unwrap();
    let rate = Rate::per_second_of(load.rate).unwrap();
    let workload = engine::Options {
        regular_workers: None,
        model: Model::Set,
        mix: Mix::for_model(Model::Set),
        keys: 5,
        seed: load.seed,
        rate,
        workers: 1000, // enough for all operations in flight, so that none is dropped
        timeout: load.timeout,
        from: Default::default(),
        until: Default::default(),
    };
    let plan = Plan {
        open_end: None,
        links: vec![],
        scenario: "scripted".into(),
        seed: load.seed,
        target: "local".into(),
        inventory: inventory(),
        load: LOAD,
        omitted: vec![],
        watched: Default::default(),
        faults: vec![kill("n1", Duration::from_secs(3), Duration::from_millis(2500))],
    };
    let header = Header {
        run: "scripted".into(),
        scenario: "scripted".into(),
        file: "scripted.yaml".into(),
        config: None,
        labels: BTreeMap::new(),
        seed: load.seed,
        plan_digest: plan.digest(),
        target: "local".into(),
        version: "test".into(),
        began: "2026-11-23T00:00:00Z".into(),
        inventory: inventory(),
        workload: WorkloadFacts {
            client: "scripted".into(),
            model: "set".into(),
            workers: workload.workers,
            rate,
            keys: workload.keys,
            timeout: Span(load.timeout),
        },
    };
    let mut options = drill::Options {
        record: drill::RecordOptions {
            folder: folder.path().to_path_buf(),
            header,
            notes: vec![],
            requests: vec![],
            tolerated_stall: None,
            exchanges: Default::default(),
        },
        plan,
        admission: None,
        protection: None,
        book: Default::default(),
        hooks: Default::default(),
        groups: Default::default(),
        load: drill::load::Options { workload: Some(workload), ..Default::default() },
        readiness: drill::readiness::Options::new(SteadyState {
            window: Duration::from_secs(2),
            success: Ratio::new(0.99),
            rate: Ratio::new(0.9),
            wait: Duration::from_secs(30),
            before_each: false,
        }),
        probes: Default::default(),
        scaling: Default::default(),
        traffic: Default::default(),
        final_reads: drill::final_reads::Options {
            settle: Duration::from_millis(100),
            ..Default::default()
        },
    };
    change(&mut options);
    let ended = runtime.block_on(async {
        let (controller, mut commands) = runner::channel();
        let target = Arc::new(ScriptedTarget(system.clone()));
        let driver = Arc::new(ScriptedDriver { system: system.clone(), timeout: load.timeout });
        let make = Box::new(move |_: &_| Ok(driver.clone() as Arc<_>));
        let drill = async move {
            drill::run(options, target, make, Safety::default(), &mut commands, vec![]).await
        };
        tokio::join!(drill, control(controller)).0
    });
    let record = file::read(&folder.path().join(drill::HISTORY_FILE)).unwrap();
    (ended.unwrap(), record)
}

fn spec(yaml: &str) -> Spec {
    serde_json::from_str(yaml).unwrap()
}

fn judge(record: &Record, checks: &[&str]) -> Vec<Case> {
    let specs: Vec<_> = checks.iter().map(|check| spec(check).into()).collect();
    let judgement = check::judge(record, &specs, check::Budget::default());
    let cases = judgement.cases.into_iter();
    let (checks, drill): (Vec<_>, Vec<_>) = cases.partition(|c| c.kind == CaseKind::Check);
    assert!(drill.iter().all(|c| c.finding.verdict == Verdict::Pass), "{drill:#?}");
    assert_eq!(drill.iter().filter(|c| c.kind == CaseKind::Injection).count(), 1, "{drill:#?}");
    assert_eq!(drill.iter().filter(|c| c.kind == CaseKind::Heal).count(), 1, "{drill:#?}");
    checks
}

/// Runs a drill for each seed, and passes the results of the checks to `assert_cases`.
fn drill_each(
    seeds: &[u64],
    script: impl Fn(&Load) -> Script,
    checks: &[&str],
    assert_cases: impl Fn(&Load, &[Case]),
) {
    for &seed in seeds {
        let load = Load::from_seed(seed);
        let (ended, record) = drill(&System::new(script(&load), 0), load);
        assert_eq!((ended.aborted, ended.left_behind), (None, vec![]), "{load:?}");
        assert_cases(&load, &judge(&record, checks));
    }
}

fn figure(case: &Case, name: &str) -> f64 {
    let figures = &case.finding.figures;
    *figures.get(name).unwrap_or_else(|| panic!("no figure {name} in {case:#?}"))
}

/// Asserts that a figure matches the known value within its stated resolution. `unit` is the interval between
/// operations, in the figure's unit. The resolution must not be much wider, because a very wide one would accept any
/// value.
fn assert_within(load: &Load, case: &Case, name: &str, resolution: &str, known: f64, unit: f64) {
    let reported = figure(case, name);
    let tolerance = figure(case, resolution);
    assert!(tolerance <= 10.0 * unit, "{load:?}: {resolution} {tolerance} is none: {case:#?}");
    let off = (reported - known).abs();
    assert!(off <= tolerance, "{load:?}: {name} is {reported}, known {known}: {case:#?}");
}

const RECOVERY: &str = r#"{"recovery": {"within": "5s"}}"#;
const AVAILABILITY: &str = r#"{"availability": {"at_least": "1%"}}"#;

/// The interval between two operations plus the delay of the runner's timers and of the injection, in ms.
fn gap_ms(load: &Load) -> f64 {
    1_000.0 / load.rate + 5.0
}

fn assert_recovery(load: &Load, case: &Case, recovery_ms: f64, outage_ms: f64, slow: Duration) {
    let fault = "fault1_recovery_resolution_ms";
    let gap = gap_ms(load) + slow.as_secs_f64() * 1e3;
    assert_within(load, case, "fault1_recovery_ms", fault, recovery_ms, gap);
    let fault = "fault1_outage_resolution_ms";
    assert_within(load, case, "fault1_longest_outage_ms", fault, outage_ms, gap);
}

/// Asserts that the availability matches an outage of length `out` in `pieces` parts: within the stated resolution,
/// and within one operation at each edge of an outage.
fn assert_availability(load: &Load, case: &Case, out: Duration, pieces: u32) {
    let known = 100.0 * (1.0 - out.as_secs_f64() / LOAD.as_secs_f64());
    let off = (figure(case, "availability_percent") - known).abs();
    let one = 100.0 / (load.rate * LOAD.as_secs_f64());
    let tolerance = figure(case, "availability_resolution_percent");
    let edges = one * f64::from(2 * pieces + 1);
    assert!(off <= tolerance && off <= edges, "{load:?}: known {known}, {edges}: {case:#?}");
}

fn silent_outage_of_1234_ms_is_measured_correctly(seeds: &[u64]) {
    let script = |_: &Load| Script::once(FailureMode::Silent, OUTAGE);
    drill_each(seeds, script, &[RECOVERY, AVAILABILITY], |load, cases| {
        assert_recovery(load, &cases[0], 1234.0, 1234.0, Duration::ZERO);
        assert_availability(load, &cases[1], OUTAGE, 1);
    });
}

fn failing_fast_for_1234_ms_is_measured_correctly(seeds: &[u64]) {
    let script = |_: &Load| Script::once(FailureMode::FailFast, OUTAGE);
    drill_each(seeds, script, &[RECOVERY, AVAILABILITY], |load, cases| {
        assert_recovery(load, &cases[0], 1234.0, 1234.0, Duration::ZERO);
        assert_availability(load, &cases[1], OUTAGE, 1);
    });
}

/// The system needs longer to get ready than the time before the fault in the plan. The fault must be postponed, and
/// the time before it must not count.
fn fault_waits_for_a_slow_start_which_does_not_count(seeds: &[u64]) {
    let script = |load: &Load| Script {
        cold: Duration::from_millis(2000 + 40 * load.seed),
        ..Script::once(FailureMode::FailFast, OUTAGE)
    };
    drill_each(seeds, script, &[RECOVERY, AVAILABILITY], |load, cases| {
        assert_recovery(load, &cases[0], 1234.0, 1234.0, Duration::ZERO);
        assert_availability(load, &cases[1], OUTAGE, 1);
    });
}

fn flapping_system_has_recovered_when_it_stays_up(seeds: &[u64]) {
    let ms = Duration::from_millis;
    let script = |_: &Load| Script {
        out: vec![(ms(0), ms(300)), (ms(500), ms(900)), (ms(1000), OUTAGE)],
        failure_mode: FailureMode::FailFast,
        service: ms(2),
        cold: Duration::ZERO,
    };
    drill_each(seeds, script, &[RECOVERY, AVAILABILITY], |load, cases| {
        assert_recovery(load, &cases[0], 1234.0, 400.0, Duration::ZERO);
        assert_availability(load, &cases[1], ms(300 + 400 + 234), 3);
    });
}

/// Slow is not down: all operations succeed. The check `latency` covers their delay. Here it only widens the
/// resolution by the duration of an answer.
fn slow_system_is_not_reported_as_down(seeds: &[u64]) {
    let slow = Duration::from_millis(250); // shorter than every random timeout
    let script = |_: &Load| Script::once(FailureMode::Slow(slow), OUTAGE);
    drill_each(seeds, script, &[RECOVERY, AVAILABILITY], |load, cases| {
        assert_recovery(load, &cases[0], 0.0, 0.0, slow);
        assert_eq!(figure(&cases[1], "availability_percent"), 100.0, "{load:?}");
    });
}

fn three_lost_writes_are_reported_as_three(seeds: &[u64]) {
    for &seed in seeds {
        let load = Load::from_seed(seed);
        let script = Script::once(FailureMode::FailFast, Duration::from_millis(100));
        let (_, record) = drill(&System::new(script.clone(), 3), load);
        let lost = &judge(&record, &[r#"{"lost-writes": {"max": 2}}"#])[0];
        assert_eq!(figure(lost, "lost_writes"), 3.0, "{load:?}: {lost:#?}");
        assert_eq!(lost.finding.verdict, Verdict::Fail);
        let (_, record) = drill(&System::new(script, 0), load);
        let none = &judge(&record, &[r#"{"lost-writes": {"max": 0}}"#])[0];
        assert_eq!(figure(none, "lost_writes"), 0.0, "{load:?}: {none:#?}");
        assert_eq!(none.finding.verdict, Verdict::Pass);
    }
}

/// Makes a test of each function, with every `$step`th of a hundred seeds.
macro_rules! tests_with_seeds {
    ($step:expr) => {
        tests_with_seeds!($step;
            silent_outage_of_1234_ms_is_measured_correctly
            failing_fast_for_1234_ms_is_measured_correctly
            fault_waits_for_a_slow_start_which_does_not_count
            flapping_system_has_recovered_when_it_stays_up
            slow_system_is_not_reported_as_down
            three_lost_writes_are_reported_as_three
        );
    };
    ($step:expr; $($name:ident)*) => {$(
        #[test]
        fn $name() {
            super::$name(&(0..100).step_by($step).collect::<Vec<_>>());
        }
    )*};
}

mod sample {
    tests_with_seeds!(7);
}

mod long {
    tests_with_seeds!(1);
}
