//! Tests the judgement as a whole, and the check that runs a program.

use std::time::{Duration, Instant};

use crate::spec::{self, Availability, LostWrites, Recovery, When};
use crate::{Budget, CaseKind, Code, Finding, Judgement, RunCheck, Spec, Verdict};
use firedrill_record::history::{
    Call, DelaySource, NodeEvent, NodeEventKind, Outcome, Record, Time,
};
use firedrill_testkit::records::{add, done, kill, ms, record, unknown, value, whole};
use firedrill_text::quantity::{Ratio, Span};

pub(crate) fn judge(record: &Record, checks: &[(Spec, Option<u32>)]) -> Judgement {
    let entry = |(spec, line): &(Spec, _)| RunCheck { line: *line, ..spec.clone().into() };
    crate::judge(record, &checks.iter().map(entry).collect::<Vec<_>>(), Budget::default())
}

/// A requirement that is met.
pub(crate) fn met() -> crate::Measurement {
    crate::Measurement::new(crate::claims::claim::Claim::violations(0).judge(Code::Other), "")
}

pub(crate) fn passing_record() -> Record {
    let mut record = record("register");
    whole(&mut record, 10_000.0);
    for i in 0..1000 {
        let at = f64::from(i) * 10.0;
        let (call, outcome) = match i % 2 {
            0 => (Call::Write { key: 0, value: i64::from(i) }, done()),
            _ => (Call::Read { key: 0 }, value(Some(i64::from(i - 1)))),
        };
        add(&mut record, i as u32, call, ms(at), ms(at + 2.0), outcome);
    }
    record.faults.push(kill(0, ms(3000.0), ms(5000.0)));
    record
}

fn checks() -> Vec<(Spec, Option<u32>)> {
    let recovery = || Spec::Recovery(Recovery::within(Span::secs(5)));
    vec![(Spec::Linearizable, Some(20)), (recovery(), Some(21)), (recovery(), Some(22))]
}

fn verdict_of(judgement: &Judgement, name: &str) -> Verdict {
    let case = judgement.cases.iter().find(|c| c.name == name);
    case.unwrap_or_else(|| panic!("no case {name}: {judgement:#?}")).finding.verdict
}

#[test]
fn good_drill_passes_with_stable_case_names() {
    let judgement = judge(&passing_record(), &checks());
    let names: Vec<_> = judgement.cases.iter().map(|c| c.name.as_str()).collect();
    let drill = ["steady state", "drill ran to its end", "nodes", "enough work"];
    let rest = [
        "fault 1 kill: injected",
        "fault 1 kill: healed",
        "linearizable",
        "recovery",
        "recovery 2",
    ];
    assert_eq!(names, [&drill[..], &rest[..]].concat());
    assert_eq!(judgement.verdict, Verdict::Pass, "{judgement:#?}");
    assert_eq!(judgement.cases[6].line, Some(20));
    assert_eq!(judgement.cases[4].kind, CaseKind::Injection);
}

#[test]
fn bad_service_without_an_injected_fault_is_inconclusive() {
    let mut record = passing_record();
    record.operations.iter_mut().skip(300).for_each(|o| o.outcome = Outcome::Fail("no".into()));
    let spec = Availability { at_least: Ratio::new(0.9), when: When::All, of: None, region: None };
    let checks = [(Spec::Availability(spec), None)];
    assert_eq!(verdict_of(&judge(&record, &checks), "availability"), Verdict::Fail);
    record.faults[0].injected = None;
    let judgement = judge(&record, &checks);
    assert_eq!(verdict_of(&judgement, "availability"), Verdict::Inconclusive);
    assert_eq!(judgement.verdict, Verdict::Inconclusive);
}

#[test]
fn overloaded_runner_is_reported() {
    let mut record = passing_record();
    for (i, o) in record.operations.iter_mut().enumerate() {
        o.process = i as u32 % 10;
        if i % 2 == 0 {
            o.intended = Time(o.invoked.0.saturating_sub(150_000_000));
        }
    }
    assert_overloaded(&mut record);
}

#[test]
fn overloaded_demo_store_is_reported() {
    let mut record = passing_record();
    record.faults.clear();
    assert_overloaded(&mut record);
}

/// Drops the operations from 6 s to `until` (in ms), and returns the codes of `availability`, `recovery` and `enough
/// work`. `saturated`: the end of the runner's saturation, which starts at the same time.
fn codes_with_drops(until: f64, saturated: f64) -> [Code; 3] {
    let mut record = passing_record();
    let is_dropped = |at: &Time| (ms(6000.0)..ms(until)).contains(at);
    record.dropped = record.operations.iter().map(|o| o.invoked).filter(is_dropped).collect();
    record.operations.retain(|o| !is_dropped(&o.invoked));
    record.add_fact(DelaySource::Runner.fact(ms(6000.0), ms(saturated), Duration::from_millis(20)));
    service_codes(&record)
}

fn service_codes(record: &Record) -> [Code; 3] {
    let availability =
        Availability { at_least: Ratio::new(0.99), when: When::All, of: None, region: None };
    let recovery = Recovery::within(Span::secs(1));
    let checks = [Spec::Availability(availability), Spec::Recovery(recovery)];
    let cases = judge(record, &checks.map(|spec| (spec, None))).cases;
    let code = |name| cases.iter().find(|case| case.name == name).unwrap().finding.code;
    ["availability", "recovery", "enough work"].map(code)
}

#[test]
fn only_drops_of_a_saturated_runner_are_excused() {
    let failed = [Code::AvailabilityTooLow, Code::RecoveryTooSlow, Code::Ok];
    assert_eq!(codes_with_drops(8500.0, 6000.0), failed);
    assert_eq!(codes_with_drops(8500.0, 6300.0), failed, "the system caused most of them");
    assert_eq!(codes_with_drops(7000.0, 7000.0), [Code::RunnerBusy, Code::RunnerBusy, Code::Ok]);
    assert_eq!(codes_with_drops(8500.0, 8500.0), [Code::RunnerBusy; 3]);
}

/// Starts the operations from 6 s to `until` (in ms) only then.
fn codes_with_stall(until: f64) -> [Code; 3] {
    let mut record = passing_record();
    let stall = ms(6000.0)..ms(until);
    for operation in record.operations.iter_mut().filter(|o| stall.contains(&o.invoked)) {
        operation.invoked = stall.end;
        operation.returned = Some(ms(until + 2.0));
    }
    service_codes(&record)
}

#[test]
fn stall_of_the_runner_may_hide_an_outage() {
    assert_eq!([6200.0, 6900.0].map(codes_with_stall), [[Code::Ok; 3]; 2]);
    assert_eq!(codes_with_stall(7200.0), [Code::RunnerBusy, Code::RunnerBusy, Code::Ok]);
}

/// Generators start their operations in time, but the runner's proxy holds them.
#[test]
fn stall_leaves_checks_of_data_without_witnesses() {
    let code = |from: f64, until: f64, is_held: bool| {
        let mut record = passing_record();
        let stall = ms(from)..ms(until);
        for operation in
            record.operations.iter_mut().filter(|o| is_held && stall.contains(&o.invoked))
        {
            operation.returned = Some(stall.end);
        }
        record.add_fact(DelaySource::Runner.fact(
            stall.start,
            stall.end,
            stall.end.since(stall.start),
        ));
        judge(&record, &[(Spec::Linearizable, None)]).cases.pop().unwrap().finding.code
    };
    assert_eq!(code(3200.0, 4500.0, true), Code::RunnerBusy);
    assert_eq!(code(3200.0, 4500.0, false), Code::Ok, "the operations take another way");
    assert_eq!(code(3200.0, 3800.0, true), Code::RunnerBusy, "short");
    assert_eq!(code(3200.0, 3400.0, true), Code::Ok, "below the resolution");
    assert_eq!(code(300.0, 1500.0, true), Code::Ok, "long before the fault");
    assert_eq!(code(8000.0, 9300.0, true), Code::Ok, "long after the fault");
}

/// A record whose operations in `period` (in ms) time out after 1 s, and whose runner is stalled in `stall`.
fn with_timeouts(period: [f64; 2], stall: [f64; 2]) -> Record {
    let mut record = passing_record();
    let [from, until] = stall.map(ms);
    record.header.workload.timeout = Span::secs(1);
    for o in
        record.operations.iter_mut().filter(|o| (ms(period[0])..ms(period[1])).contains(&o.invoked))
    {
        o.outcome = Outcome::Unknown("time-out".into());
        o.returned = Some(o.invoked + Duration::from_secs(1));
    }
    record.add_fact(DelaySource::Runner.fact(from, until, until.since(from)));
    record
}

#[test]
fn only_timeouts_that_begin_or_end_in_a_stall_are_excused() {
    let availability = |stall| service_codes(&with_timeouts([6000.0, 6300.0], stall))[0];
    assert_eq!(availability([6300.0, 7500.0]), Code::RunnerBusy);
    assert_eq!(availability([6000.0, 6600.0]), Code::RunnerBusy);
    assert_eq!(availability([6300.0, 6600.0]), Code::AvailabilityTooLow);
}

#[test]
fn average_of_an_aborted_drill_does_not_pass() {
    let mut record = passing_record();
    assert_eq!(service_codes(&record)[0], Code::Ok);
    record.end.as_mut().unwrap().aborted = Some("guard".into());
    assert_eq!(service_codes(&record)[0], Code::TooShort);
}

#[test]
fn drops_just_after_a_stall_are_excused() {
    let code = |dropped: f64| {
        let mut record = with_timeouts([6000.0, 6300.0], [6000.0, 7500.0]);
        record.dropped = vec![ms(dropped); 5];
        // Otherwise the burst would excuse all later errors.
        let mut run = record;
        run.tolerated_stall = Duration::from_secs(2);
        let check = serde_json::from_str(r#"{"availability": {"at_least": "100%"}}"#).unwrap();
        let judged = crate::judge(&run, &[check], crate::Budget::default());
        judged.cases.last().unwrap().finding.code
    };
    assert_eq!([7550.0, 8600.0].map(code), [Code::RunnerBusy, Code::AvailabilityTooLow]);
}

#[test]
fn stall_cannot_move_errors_into_the_faulted_phase() {
    let healed = passing_record().faults[0].healed.as_ref().unwrap().effective;
    let healed = healed.since(Time::ZERO).as_secs_f64() * 1000.0;
    let mut record = with_timeouts([healed, healed + 1500.0], [healed + 900.0, healed + 2600.0]);
    let errors = ms(healed + 1500.0)..ms(healed + 2000.0);
    for operation in record.operations.iter_mut().filter(|o| errors.contains(&o.invoked)) {
        operation.outcome = Outcome::Fail("status 503".into());
    }
    let spec = Spec::Availability(Availability {
        at_least: Ratio::new(0.99),
        when: When::Recovered,
        of: None,
        region: None,
    });
    assert_eq!(spec.check(&record).code, Code::Ok);
    assert_eq!(judge(&record, &[(spec, None)]).cases.pop().unwrap().finding.code, Code::RunnerBusy);
}

/// Lets the operations in `outage` (in ms) time out, while the client program has a delay of `delay` seconds until
/// `slow_until`.
fn codes_with_slow_client(outage: [f64; 2], slow_until: f64, delay: f64) -> [Code; 3] {
    let mut record = passing_record();
    record.header.workload.timeout = Span::secs(1);
    let [from, until] = outage.map(ms);
    for operation in record.operations.iter_mut().filter(|o| (from..until).contains(&o.invoked)) {
        operation.outcome = Outcome::Unknown("no answer".into());
    }
    record.add_fact(DelaySource::Client.fact(from, ms(slow_until), Duration::from_secs_f64(delay)));
    service_codes(&record)
}

#[test]
fn only_timeouts_that_the_client_program_can_cause_are_excused() {
    let failed = [Code::AvailabilityTooLow, Code::RecoveryTooSlow, Code::Ok];
    let long = [6000.0, 8500.0];
    assert_eq!(codes_with_slow_client(long, 8500.0, 0.2), failed, "less than the timeout");
    assert_eq!(codes_with_slow_client(long, 6500.0, 1.0), failed, "the system caused most of them");
    assert_eq!(codes_with_slow_client(long, 8500.0, 1.0), [Code::RunnerBusy; 3]);
    let excused = [Code::RunnerBusy, Code::RunnerBusy, Code::Ok];
    assert_eq!(codes_with_slow_client([6000.0, 7000.0], 7000.0, 1.0), excused);
}

#[test]
fn fault_without_a_running_client_program_proves_nothing() {
    let fault = &passing_record().faults[0];
    let times = [fault.injected.as_ref().unwrap().issued, fault.healed.as_ref().unwrap().effective];
    let [from, until] = times.map(|time| time.since(Time::ZERO).as_secs_f64() * 1000.0);
    assert_ne!(codes_with_slow_client([from, until], until, 1.0)[2], Code::Ok);
}

#[test]
fn latency_excludes_the_warm_up() {
    let mut record = passing_record();
    record.operations[0].returned = Some(ms(900.0));
    let spec: Spec = serde_json::from_str(r#"{"latency": {"max": "100ms"}}"#).unwrap();
    assert_eq!(spec.check(&record).code, Code::LatencyTooHigh);
    record.load.as_mut().unwrap().began = ms(1000.0);
    assert_eq!(spec.check(&record).code, Code::Ok);
}

/// Asserts that neither missing answers nor few of them are blamed on the system.
fn assert_overloaded(record: &mut Record) {
    let spec = Availability { at_least: Ratio::new(0.99), when: When::All, of: None, region: None };
    for answered in [500, 2, 0] {
        let failed = || Outcome::Fail("no".into());
        record.operations.iter_mut().skip(answered).for_each(|o| o.outcome = failed());
        let judgement = judge(record, &[(Spec::Availability(spec.clone()), None)]);
        assert_eq!(judgement.verdict, Verdict::Inconclusive, "{answered}: {judgement:#?}");
        for case in judgement.cases.iter().filter(|c| c.finding.verdict != Verdict::Pass) {
            assert_eq!(case.finding.code, Code::RunnerBusy, "{answered}: {case:#?}");
        }
    }
}

#[test]
fn judgement_without_checks_is_inconclusive() {
    assert_eq!(judge(&passing_record(), &[]).verdict, Verdict::Inconclusive);
}

#[test]
fn unproven_drill_is_inconclusive() {
    type Mutation = (&'static str, fn(&mut Record));
    let mutate: [Mutation; 8] = [
        ("fault 1 kill: injected", |r| r.faults[0].injected = None),
        ("fault 1 kill: healed", |r| r.faults[0].healed = None),
        ("fault 1 kill: injected", |r| {
            r.faults[0].injected.as_mut().unwrap().unproven = Some("still answers".into());
        }),
        ("fault 1 kill: healed", |r| r.faults[0].healed.as_mut().unwrap().evidence.clear()),
        ("steady state", |r| r.steady.as_mut().unwrap().held = false),
        ("drill ran to its end", |r| r.end = None),
        ("drill ran to its end", |r| r.end.as_mut().unwrap().aborted = Some("SIGTERM".into())),
        ("drill ran to its end", |r| r.end.as_mut().unwrap().left_behind.push("n1".into())),
    ];
    for (name, mutate) in mutate {
        let mut record = passing_record();
        mutate(&mut record);
        let judgement = judge(&record, &checks());
        assert_eq!(verdict_of(&judgement, name), Verdict::Inconclusive, "{name}");
        assert!(judgement.verdict >= Verdict::Inconclusive);
    }
}

#[test]
fn unexpected_node_death_is_reported_with_time_cause_and_fault() {
    let mut record = passing_record();
    let kind = NodeEventKind::Died("signal 6".into());
    record.nodes.push(NodeEvent { at: ms(4000.0), node: "n2".into(), kind });
    let judgement = judge(&record, &checks());
    assert_eq!(verdict_of(&judgement, "nodes"), Verdict::Inconclusive);
    let summary = &judgement.cases[2].finding.summary;
    assert_eq!(summary, "node n2 died (signal 6) at 4.00 s, during fault 1: kill n1");
    let allowed = (Spec::NodeDeaths(spec::NodeDeaths { max: 1 }), None);
    assert_eq!(judge(&record, &[allowed]).verdict, Verdict::Pass);
}

#[test]
fn clients_without_enough_work_are_inconclusive() {
    for keep in [0.0..0.0, 0.0..3000.0, 0.0..5000.0, 3000.0..10_000.0] {
        let mut record = passing_record();
        record.operations.retain(|o| o.invoked >= ms(keep.start) && o.invoked < ms(keep.end));
        let judgement =
            judge(&record, &[(Spec::LostWrites(LostWrites { max: 0, wait: None }), None)]);
        assert_eq!(verdict_of(&judgement, "enough work"), Verdict::Inconclusive, "{keep:?}");
    }
    let mut record = passing_record();
    record.operations.iter_mut().for_each(|o| o.outcome = unknown());
    assert_eq!(verdict_of(&judge(&record, &checks()), "enough work"), Verdict::Inconclusive);
}

#[test]
fn drill_without_faults_is_reported_as_baseline() {
    let mut record = passing_record();
    record.faults.clear();
    // The steady state is measured when the first fault is due.
    record.steady = None;
    let judgement = judge(&record, &[(Spec::Linearizable, None)]);
    assert_eq!(judgement.verdict, Verdict::Pass, "{judgement:#?}");
    let baseline = judgement.cases.iter().find(|c| c.name == "faults").unwrap();
    assert_eq!(baseline.finding.code, Code::NotApplicable);
}

#[test]
fn fault_checks_do_not_apply_to_a_baseline() {
    let mut record = passing_record();
    record.faults.clear();
    record.steady = None;
    let judgement = judge(&record, &checks());
    assert_eq!(judgement.verdict, Verdict::Pass, "{judgement:#?}");
    let alone = judge(&record, &checks()[1..]);
    assert_eq!(alone.verdict, Verdict::Inconclusive, "nothing was checked");
}

#[test]
fn check_for_another_model_is_inconclusive() {
    let judgement = judge(&passing_record(), &[(Spec::Counter, None)]);
    assert_eq!(verdict_of(&judgement, "counter"), Verdict::Inconclusive);
}

#[test]
fn empty_record_is_inconclusive_for_every_check() {
    let all = firedrill_text::catalogue::entries::<Spec>();
    // The later checks need more than a history, and have their own tests.
    for entry in all.into_iter().take_while(|entry| entry.name != "delivery") {
        let spec = match entry.name.as_str() {
            "lost-writes" => r#"{"lost-writes": {"max": 0}}"#.to_string(),
            "recovery" => r#"{"recovery": {"within": "1s"}}"#.to_string(),
            "redundancy" => r#"{"redundancy": {"within": "1s"}}"#.to_string(),
            "availability" => r#"{"availability": {"at_least": "1%"}}"#.to_string(),
            "latency" => r#"{"latency": {"max": "1s"}}"#.to_string(),
            "exec" => r#"{"exec": {"command": []}}"#.to_string(),
            "sessions" => r#"{"sessions": {"guarantees": ["causal"]}}"#.to_string(),
            name @ ("queue" | "convergence") => format!(r#"{{"{name}": {{}}}}"#),
            "probe" => r#"{"probe": {"name": "p"}}"#.to_string(),
            "alert" => r#"{"alert": {"name": "a", "fires": "1s"}}"#.to_string(),
            "node-deaths" => continue,
            plain => format!("\"{plain}\""),
        };
        let spec: Spec = serde_json::from_str(&spec).unwrap();
        let finding = spec.check(&record("register"));
        assert_eq!(finding.verdict, Verdict::Inconclusive, "{}: {finding:?}", entry.name);
    }
}

fn exec(script: &str, timeout: Span) -> crate::Finding {
    let command = vec!["sh".into(), "-c".into(), script.into()];
    Spec::Exec(spec::Exec { command, timeout, name: None }).check(&passing_record())
}

#[test]
fn failing_check_program_is_inconclusive_and_shows_stderr() {
    let finding = exec("echo broken >&2; exit 3", Span::secs(20));
    assert_eq!(finding.code, Code::CheckProgramFailed);
    assert!(finding.summary.contains("exit status: 3"), "{}", finding.summary);
    assert_eq!(finding.evidence, ["stderr: broken"]);
    let finding = exec("cat >/dev/null; echo fine", Span::secs(20));
    assert!(finding.summary.contains("not a verdict"), "{}", finding.summary);
    let nothing = vec!["/nonexistent/check".to_string()];
    let spec = spec::Exec { command: nothing, timeout: Span::secs(20), name: None };
    let finding = Spec::Exec(spec).check(&passing_record());
    assert!(finding.summary.contains("cannot be started"), "{}", finding.summary);
}

#[test]
fn hanging_check_program_is_killed_with_its_children() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pid");
    let started_at = Instant::now();
    let script = format!("sleep 300 & echo $! > {}; wait", file.display());
    let finding = exec(&script, Span::millis(500));
    assert_eq!(finding.verdict, Verdict::Inconclusive);
    assert!(finding.summary.contains("no answer within 500ms, killed"), "{}", finding.summary);
    assert!(started_at.elapsed() < Duration::from_secs(60), "it did not wait for the sleep");
    let pid = std::fs::read_to_string(&file).unwrap();
    // The kernel may take a moment to end the process after the signal.
    let ended = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", pid.trim()));
        status.map_or(true, |s| s.contains("State:\tZ"))
    };
    let dead =
        (0..1000).any(|_| ended() || (std::thread::sleep(Duration::from_millis(10)), false).1);
    assert!(dead, "the grandchild lives");
}

/// Service is down from 4.6 s until the heal of the first fault. Another fault begins at 4.5 s, and is not judged.
pub(crate) fn outage_after_an_unjudged_fault() -> Finding {
    let mut record = passing_record();
    record.faults = vec![kill(0, ms(3000.0), ms(7000.0)), kill(1, ms(4500.0), ms(4600.0))];
    for o in record.operations.iter_mut().filter(|o| (ms(4600.0)..ms(7000.0)).contains(&o.invoked))
    {
        o.outcome = Outcome::Fail("refused".into());
    }
    let check = Recovery { fault: Some("1".into()), ..Recovery::within(Span::secs(1)) };
    judge(&record, &[(Spec::Recovery(check), None)]).cases.pop().unwrap().finding
}

#[test]
fn fault_that_is_not_judged_hides_no_outage() {
    let finding = outage_after_an_unjudged_fault();
    assert_eq!(finding.code, Code::CauseUnknown);
    assert!(finding.summary.ends_with("or heal them together"), "{}", finding.summary);
}
