//! Tests the recovery of kinds of operations, and the figures of outages.

use std::ops::Range;

use crate::blame::{Blame, Relation};
use crate::service_levels::recovery::Context;
use crate::spec::{Recovery, Since};
use crate::{Analysis, Code, Finding, RunCheck, Spec, key_figures};
use firedrill_record::history::FaultSpan;
use firedrill_record::history::run::{NodeChange, NodeState};
use firedrill_record::history::traffic::{FaultScope, FaultedLink, Party};
use firedrill_record::history::{Call, NodeEvent, NodeEventKind, Outcome, Record};
use firedrill_testkit::records::{add, done, kill, ms, record, whole};
use firedrill_text::quantity::{Rate, Span};

/// Returns a load of 30 s at 200/s, with a fault from 6 s to 16 s. One operation in `every` is `rare`. Those fail
/// during `down`, in ms.
pub(super) fn drill(model: &str, rare: &Call, every: u32, down: Range<f64>) -> Record {
    let mut record = record(model);
    whole(&mut record, 30_000.0);
    record.header.workload.rate = Rate::per_second_of(200.0).unwrap();
    record.faults.push(kill(0, ms(6000.0), ms(16_000.0)));
    for i in 0..6000 {
        let at = f64::from(i) * 5.0;
        let is_rare = i % every == 1;
        let call = if is_rare { rare.clone() } else { Call::Read { key: 0 } };
        let fails = is_rare && down.contains(&at);
        let outcome = if fails { Outcome::Fail("status 503".into()) } else { done() };
        add(&mut record, i, call, ms(at), ms(at + 2.0), outcome);
    }
    record
}

fn mix(every: u32, down: Range<f64>) -> Record {
    drill("requests", &Call::Read { key: 3 }.for_request(1), every, down)
}

pub(super) fn judge(record: &Record, seconds: u64) -> Finding {
    Spec::Recovery(Recovery::within(Span::secs(seconds))).check(record)
}

#[test]
fn service_is_back_when_its_rare_request_is() {
    let record = mix(200, 6000.0..16_000.0);
    insta::assert_snapshot!(judge(&record, 5).summary, @r"
    fault 1: kill n1: still down after 10.00 s for request 2 of the mix (1% of the operations failed), when firedrill restarted n1; back 5.0 ms later, allowed 5s
    ");
    let record = mix(200, 6000.0..14_000.0);
    let codes = [5, 8, 10].map(|limit| judge(&record, limit).code);
    assert_eq!(codes, [Code::RecoveryTooSlow, Code::TooUncertain, Code::Ok]);
}

/// A load without errors, whose clients wait longer than its fault lasts.
fn with_long_timeout() -> Record {
    let mut record = mix(2, 0.0..0.0);
    record.header.workload.timeout = Span::secs(20);
    record
}

#[test]
fn pause_before_slow_answers_is_uncertain_by_twice_their_latency() {
    // The first answer comes 11 s after the injection, and each operation then takes 1 s.
    let mut record = with_long_timeout();
    for operation in &mut record.operations {
        if (ms(6000.0)..ms(19_000.0)).contains(&operation.invoked) {
            let late = operation.invoked + Span::secs(1).0;
            operation.returned = Some(late.max(ms(17_000.0)));
        }
    }
    let codes = [8, 10].map(|limit| judge(&record, limit).code);
    assert_eq!(codes, [Code::NotRecovered, Code::EndedByHeal]);
}

#[test]
fn backlog_that_drains_does_not_shorten_its_pause() {
    // The first answer comes 11 s after the injection, and the backlog is gone 3 s later.
    let mut record = with_long_timeout();
    for operation in &mut record.operations {
        let sent = operation.invoked.as_secs_f64() * 1e3;
        if (6000.0..20_000.0).contains(&sent) {
            operation.returned = Some(ms(17_002.0 + (sent - 6000.0) * 3.0 / 14.0));
        }
    }
    let finding = judge(&record, 10);
    assert_eq!(finding.code, Code::NotRecovered, "{finding:?}");
    assert!((finding.figures["longest_outage_ms"] - 11_000.0).abs() < 50.0, "{finding:?}");
}

#[test]
fn stall_at_the_end_of_a_pause_does_not_explain_it() {
    // The runner stalls from 15.8 s to 15.95 s, and all operations since the injection are answered at 16.1 s.
    let mut record = with_long_timeout();
    for operation in &mut record.operations {
        if (ms(15_800.0)..ms(15_950.0)).contains(&operation.invoked) {
            operation.invoked = ms(15_950.0);
        }
        if (ms(6000.0)..ms(16_100.0)).contains(&operation.invoked) {
            operation.returned = Some(ms(16_102.0));
        }
    }
    let finding = judge(&record, 9);
    assert_eq!(finding.code, Code::NotRecovered, "{finding:?}");
}

/// Lets the runner stand still in this time, in ms: it sends and reads everything of that time at its end.
fn with_stall(mut record: Record, stall: Range<f64>) -> Record {
    let stall = ms(stall.start)..ms(stall.end);
    let delayed = |at| if stall.contains(&at) { stall.end } else { at };
    for operation in &mut record.operations {
        operation.invoked = delayed(operation.invoked);
        operation.returned = operation.returned.map(|at| delayed(at).max(operation.invoked));
    }
    record
}

/// A hang from 8 s until `end`, whose backlog then takes `drain`. Both are in ms.
fn hang(end: f64, drain: f64) -> Record {
    let mut record = with_long_timeout();
    for operation in &mut record.operations {
        let sent = operation.invoked.as_secs_f64() * 1e3;
        if (8000.0..end + drain).contains(&sent) {
            let share = (sent - 8000.0) / (end + drain - 8000.0);
            operation.returned = Some(ms(end + 2.0 + share * drain));
        }
    }
    record
}

#[test]
fn stall_neither_hides_a_hang_nor_fails_a_shorter_one() {
    let code = |record: Record, stall| {
        let check = RunCheck::from(Spec::Recovery(Recovery::within(Span::secs(3))));
        let judgement =
            crate::judge(&with_stall(record, stall), &[check], crate::Budget::default());
        let case = judgement.cases.iter().find(|case| case.name == "recovery").unwrap();
        case.finding.code
    };
    // At the end of a hang with a backlog, and in the middle of a hang.
    assert_eq!(code(hang(12_000.0, 5000.0), 11_970.0..12_120.0), Code::RecoveryTooSlow);
    assert_eq!(code(hang(13_000.0, 0.0), 9000.0..9500.0), Code::RecoveryTooSlow);
    // At the start of a hang of 3.7 s, and at the end of one of 2.92 s.
    assert_eq!(code(hang(11_700.0, 0.0), 7901.0..8800.0), Code::RunnerBusy);
    assert_eq!(code(hang(10_920.0, 0.0), 10_900.0..11_060.0), Code::RunnerBusy);
}

#[test]
fn rare_writes_that_never_return_fail() {
    let record = drill("register", &Call::Write { key: 0, value: 1 }, 200, 6000.0..30_000.0);
    let finding = judge(&record, 5);
    assert_eq!(finding.code, Code::NotRecovered);
    assert!(finding.summary.contains("not back after 24.00 s for writes"), "{}", finding.summary);
}

#[test]
fn kind_with_few_samples_widens_the_resolution() {
    // Requests at 0, 10 and 20 s. They miss the outage, or one of them fails.
    for down in [0.0..0.0, 6000.0..16_000.0] {
        let finding = judge(&mix(2000, down), 5);
        assert_eq!(finding.code, Code::TooUncertain, "{finding:?}");
        assert!(finding.figures["recovery_resolution_ms"] >= 10_000.0, "{finding:?}");
    }
    assert_eq!(judge(&mix(2000, 0.0..0.0), 20).code, Code::Ok);
}

#[test]
fn kind_without_a_success_after_the_fault_never_passes() {
    assert_eq!(judge(&mix(6000, 0.0..0.0), 600).code, Code::TooUncertain);
    assert_eq!(judge(&mix(200, 0.0..30_000.0), 600).code, Code::TooUncertain);
}

#[test]
fn single_late_failure_of_a_rare_kind_counts_for_the_time_between_its_neighbors() {
    for at in [12_000.0, 24_000.0] {
        let codes = [200, 600].map(|every| judge(&mix(every, at..at + 500.0), 5).code);
        assert_eq!(codes, [Code::Ok, Code::TooUncertain], "{at}");
    }
}

#[test]
fn heal_may_break_a_rare_kind() {
    assert_eq!(judge(&mix(200, 16_000.0..25_000.0), 5).code, Code::RecoveryTooSlow);
    assert_eq!(judge(&mix(200, 16_000.0..18_000.0), 5).code, Code::Ok);
}

#[test]
fn frequent_kinds_keep_a_fine_resolution() {
    for (every, down) in [(2, 6000.0..7000.0), (10, 0.0..0.0), (10, 13_000.0..13_010.0)] {
        let finding = judge(&mix(every, down), 2);
        assert_eq!(finding.code, Code::Ok, "{finding:?}");
        assert!(finding.figures["recovery_resolution_ms"] < 15.0, "{finding:?}");
    }
}

/// Lets all operations fail during these times, in ms.
fn with_outages(mut record: Record, outages: &[Range<f64>]) -> Record {
    for o in &mut record.operations {
        if outages.iter().any(|range| (ms(range.start)..ms(range.end)).contains(&o.invoked)) {
            o.outcome = Outcome::Fail("refused".into());
        }
    }
    record
}

#[test]
fn rare_kind_does_not_excuse_a_long_outage() {
    let record = with_outages(mix(2000, 0.0..0.0), &[6000.0..8000.0, 8000.0..9000.0]);
    assert_eq!(judge(&record, 1).code, Code::RecoveryTooSlow);
}

#[test]
fn longest_outage_counts_from_each_injection() {
    let outages = [6000.0..10_500.0, 20_000.0..23_000.0, 24_000.0..27_000.0];
    let mut record = with_outages(mix(2, 0.0..0.0), &outages);
    record.faults.push(kill(1, ms(20_000.0), ms(27_000.0)));
    let spec = Recovery { from: Since::Heal, ..Recovery::within(Span::secs(1)) };
    let finding = Spec::Recovery(spec).check(&record);
    let seconds = |name: &str| (finding.figures[name] / 100.0).round() / 10.0;
    assert_eq!(["recovery_ms", "longest_outage_ms", "outage_ms"].map(seconds), [0.0, 4.5, 6.0]);
}

#[test]
fn outage_during_a_slow_heal_counts() {
    let mut record = drill("register", &Call::Write { key: 0, value: 1 }, 2, 16_500.0..22_000.0);
    record.faults[0].healed.as_mut().unwrap().effective = ms(22_000.0);
    assert_eq!(judge(&record, 2).code, Code::RecoveryTooSlow);
    let summary = judge(&record, 8).summary;
    assert!(summary.contains("after the heal 5."), "{summary}");
}

#[test]
fn late_outage_after_a_heal_fails_only_beyond_the_limit() {
    // The load ends at 30 s. All operations fail in these times, or a tenth of them.
    let codes = |[from, to]: [f64; 2]| {
        let full = with_outages(mix(2, 0.0..0.0), std::slice::from_ref(&(from..to)));
        let partial = drill("register", &Call::Read { key: 0 }, 10, from..to);
        [full, partial].map(|record| judge(&record, 5).code)
    };
    assert_eq!(codes([26_000.0, 27_000.0]), [Code::Ok; 2]);
    assert_eq!(codes([28_300.0, 29_200.0]), [Code::TooShort; 2]);
    assert_eq!(codes([28_300.0, 30_000.0]), [Code::TooShort; 2]);
    assert_eq!(codes([29_500.0, 30_000.0]), [Code::TooShort; 2]);
    assert_eq!(codes([23_000.0, 29_200.0]), [Code::NotRecovered; 2]);
    insta::assert_snapshot!(judge(&mix(2, 28_000.0..30_000.0), 5).summary, @r"
    fault 1: kill n1: after the heal, from 28.01 s: not back after 2.00 s for request 2 of the mix (half of the operations failed), when the load ended, allowed 5s; that is too short for a verdict
    ");
}

#[test]
fn later_outages_are_added_to_a_recovery_after_the_heal() {
    // The fault is healed at 16 s, and service is back at 17 s.
    let code = |later: &[[f64; 2]]| {
        let all = [[6000.0, 17_000.0]].iter().chain(later).map(|[from, to]| *from..*to);
        let record = with_outages(mix(2, 0.0..0.0), &all.into_iter().collect::<Vec<_>>());
        let spec = Recovery { from: Since::Heal, ..Recovery::within(Span::secs(2)) };
        Spec::Recovery(spec).check(&record).code
    };
    assert_eq!(code(&[[23_000.0, 23_500.0]]), Code::Ok);
    assert_eq!(code(&[[23_000.0, 26_000.0]]), Code::RecoveryTooSlow);
    assert_eq!(code(&[[18_500.0, 19_000.0]]), Code::RecoveryTooSlow, "not back for long");
    assert_eq!(code(&[[21_000.0, 21_400.0], [26_000.0, 26_400.0]]), Code::Ok);
    assert_eq!(code(&[[21_000.0, 21_600.0], [26_000.0, 26_600.0]]), Code::RecoveryTooSlow);
    assert_eq!(code(&[[29_300.0, 30_000.0]]), Code::TooShort);
}

#[test]
fn blame_has_the_outages_that_missed_the_limit() {
    let outages = [6000.0..17_000.0, 23_000.0..26_000.0];
    let run = with_outages(mix(2, 0.0..0.0), &outages);
    let spec: Spec = serde_yaml::from_str("recovery: {within: 2s, from: heal}").unwrap();
    let check = RunCheck::from(spec);
    let blame = Blame::of(&run, &crate::Analysis::new(&run), Some(&check), &check.spec.check(&run));
    assert_eq!(blame.periods.last(), Some(&[ms(23_000.0), ms(26_000.0)]));
    assert_eq!(blame.faults[0].1, Relation::Injected);
}

#[test]
fn outage_that_only_the_heal_ends_has_no_upper_bound() {
    let all_kinds = with_outages(mix(2, 0.0..0.0), std::slice::from_ref(&(6000.0..16_000.0)));
    for mut record in [all_kinds, mix(2, 6000.0..16_000.0), mix(200, 6000.0..16_000.0)] {
        let codes = [5, 15].map(|limit| judge(&record, limit).code);
        assert_eq!(codes, [Code::NotRecovered, Code::EndedByHeal]);
        record.faults[0].fault = "restart".into();
        assert_eq!(judge(&record, 15).code, Code::Ok);
    }
}

#[test]
fn service_that_returns_just_before_the_heal_passes() {
    assert_eq!(judge(&mix(2, 6000.0..15_900.0), 15).code, Code::Ok);
}

#[test]
fn crash_is_exempt_only_if_the_platform_restarts_the_node() {
    let mut record = mix(2, 6000.0..16_500.0);
    record.faults[0].fault = "crash".into();
    assert_eq!(judge(&record, 15).code, Code::EndedByHeal);
    let node = record.faults[0].nodes[0].clone();
    record.nodes.push(NodeEvent { at: ms(15_000.0), node, kind: NodeEventKind::Started });
    assert_eq!(judge(&record, 15).code, Code::Ok);
}

#[test]
fn heal_of_an_overlapping_fault_may_end_the_outage() {
    let mut record = mix(2, 14_000.0..16_000.0);
    record.faults.push(kill(1, ms(14_000.0), ms(25_000.0)));
    let finding = judge(&record, 5);
    assert_eq!((finding.code, finding.fault), (Code::EndedByHeal, Some(1)), "{finding:?}");
}

/// n1 is cut off from n2 from 6 s to 12 s. Another fault stops a node from 10 s to 25 s. Service is back after 18 s.
fn cut_off_and_stopped(node: &str, state: NodeState) -> Record {
    let mut run = mix(2, 6000.0..18_000.0);
    let cut = FaultSpan { fault: "partition".into(), ..kill(0, ms(6000.0), ms(12_000.0)) };
    run.faults = vec![cut, kill(1, ms(10_000.0), ms(25_000.0))];
    let mut scope = FaultScope::default();
    scope.links.insert(FaultedLink::new("n1".into(), Some(Party::Node("n2".into())), [].into()));
    run.traffic.faults.push(scope);
    run.changes.push(NodeChange::new(1, node.into(), Some(state), String::new()));
    let kind = NodeEventKind::Ended("signal 9".into());
    let end = NodeEvent { at: ms(10_000.0), node: node.into(), kind };
    run.nodes.extend((state == NodeState::Down).then_some(end));
    run
}

fn judge_run(record: &Record) -> Code {
    let check = super::Recovery(Recovery::within(Span::secs(14)));
    check.measure(&Analysis::new(record), &Context::of(record)).evaluation.code()
}

#[test]
fn healed_link_of_a_dead_or_paused_node_ends_no_outage() {
    for state in [NodeState::Down, NodeState::Paused] {
        let codes = ["n1", "n2", "n3"].map(|node| judge_run(&cut_off_and_stopped(node, state)));
        assert_eq!(codes, [Code::Ok, Code::Ok, Code::EndedByHeal], "{state:?}");
    }
    let mut run = cut_off_and_stopped("n1", NodeState::Down);
    let between_others = FaultedLink::new("n2".into(), Some(Party::Clients), [].into());
    run.traffic.faults[0].links.insert(between_others);
    assert_eq!(judge_run(&run), Code::EndedByHeal);
}

#[test]
fn healed_link_counts_when_the_replacement_runs() {
    let codes = [11_000.0, 15_000.0, 20_000.0].map(|at| {
        let mut run = cut_off_and_stopped("n1", NodeState::Down);
        run.header.target = "kubernetes".into();
        let start = NodeEvent { at: ms(at), node: "n1".into(), kind: NodeEventKind::Started };
        run.nodes.push(start);
        judge_run(&run)
    });
    assert_eq!(codes, [Code::EndedByHeal, Code::EndedByHeal, Code::Ok]);
}

#[test]
fn outage_of_a_later_fault_is_not_charged_to_an_earlier_heal() {
    let spec = Recovery { from: Since::Heal, ..Recovery::within(Span::secs(2)) };
    let codes = [21_000.0, 24_000.0].map(|end| {
        let mut record = mix(2, 14_000.0..end);
        record.faults.push(kill(1, ms(14_000.0), ms(20_000.0)));
        Spec::Recovery(spec.clone()).check(&record).code
    });
    assert_eq!(codes, [Code::Ok, Code::RecoveryTooSlow]);
}

#[test]
fn next_fault_one_window_after_a_harmless_heal_is_no_outage() {
    let mut record = mix(2, 0.0..0.0);
    record.faults = vec![kill(0, ms(6000.0), ms(16_001.0)), kill(1, ms(17_002.0), ms(25_000.0))];
    assert_eq!(judge(&record, 2).code, Code::Ok);
}

#[test]
fn fault_between_two_operations_has_no_witness() {
    let mut record = mix(2, 0.0..0.0);
    record.faults = vec![kill(0, ms(6001.0), ms(6004.0))];
    for check in ["recovery: {within: 5s}", "availability: {at_least: 99%}", "latency: {max: 1s}"] {
        let spec: Spec = serde_yaml::from_str(check).unwrap();
        assert_eq!(spec.check(&record).code, Code::NoWitness, "{check}");
    }
}

#[test]
fn partial_outage_needs_enough_successes_before_the_heal() {
    // The fault is healed at 16 s. One read in ten fails.
    let code = |end| judge(&drill("register", &Call::Read { key: 0 }, 10, 6000.0..end), 20).code;
    assert_eq!([12_000.0, 15_900.0].map(code), [Code::Ok, Code::EndedByHeal]);
}

#[test]
fn operations_that_hang_until_the_heal_show_no_service() {
    // Every other read hangs until `end`, or until its time-out of 8 s. The fault is healed at 16 s.
    let code = |end: f64| {
        let mut record = drill("register", &Call::Read { key: 0 }, 2, 0.0..0.0);
        record.header.workload.timeout = Span::secs(8);
        let every_other = record.operations.iter_mut().step_by(2);
        for read in every_other.filter(|o| (ms(6000.0)..ms(end)).contains(&o.invoked)) {
            let limit = read.invoked + Span::secs(8).0;
            read.returned = Some(limit.min(ms(end + 2.0)));
            if limit <= ms(end) {
                read.outcome = Outcome::Fail("time-out".into());
            }
        }
        judge(&record, 9).code
    };
    assert_eq!([14_500.0, 16_000.0].map(code), [Code::Ok, Code::NotRecovered]);
}

#[test]
fn operation_that_an_injection_breaks_belongs_to_the_faulted_phase() {
    let mut record = drill("register", &Call::Read { key: 0 }, 2, 5500.0..6000.0);
    let failed = record.operations.iter_mut().filter(|o| !o.outcome.is_ok());
    failed.for_each(|read| read.returned = Some(ms(6010.0)));
    let code = |when| {
        let json = format!(r#"{{"availability": {{"at_least": "99%", "when": "{when}"}}}}"#);
        serde_json::from_str::<Spec>(&json).unwrap().check(&record).code
    };
    assert_eq!(["steady", "faulted"].map(code), [Code::Ok, Code::AvailabilityTooLow]);
}

#[test]
fn phases_of_a_full_and_of_a_lasting_outage_do_not_pass() {
    let code = |check, every, down| {
        let record = drill("register", &Call::Read { key: 0 }, every, down);
        serde_yaml::from_str::<Spec>(check).unwrap().check(&record).code
    };
    let recovered = "availability: {at_least: 99%, when: recovered}";
    assert_eq!(code(recovered, 10, 6000.0..20_000.0), Code::Ok);
    assert_eq!(code(recovered, 10, 6000.0..29_900.0), Code::TooShort);
    let mut record = drill("register", &Call::Read { key: 0 }, 2, 6000.0..23_000.0);
    record.faults.push(kill(1, ms(22_000.0), ms(23_000.0)));
    let spec: Spec = serde_yaml::from_str(recovered).unwrap();
    assert_eq!(spec.check(&record).code, Code::TooShort, "not back between two faults");

    let mut record = mix(2, 0.0..0.0);
    let is_faulted = |at| (ms(6000.0)..ms(16_000.0)).contains(&at);
    for operation in record.operations.iter_mut().filter(|o| is_faulted(o.invoked)) {
        operation.outcome = Outcome::Fail("status 503".into());
    }
    let spec: Spec = serde_yaml::from_str("latency: {p99: 1s, when: faulted}").unwrap();
    assert_eq!(spec.check(&record).code, Code::NoSuccess);

    // Errors after the heal must not dilute the faulted phase.
    for operation in record.operations.iter_mut().skip(3200).step_by(25) {
        operation.outcome = Outcome::Fail("status 503".into());
    }
    let spec: Spec = serde_yaml::from_str("availability: {at_least: 50%, when: faulted}").unwrap();
    assert_eq!(spec.check(&record).code, Code::AvailabilityTooLow);
}

#[test]
fn reads_of_a_cache_do_not_hide_that_writes_wait() {
    let mut record = drill("register", &Call::Write { key: 0, value: 1 }, 2, 0.0..0.0);
    let waiting = record.operations.iter_mut().filter(|o| !o.call.is_read());
    for write in waiting.filter(|o| (ms(6000.0)..ms(8000.0)).contains(&o.invoked)) {
        write.returned = Some(ms(8000.0));
    }
    assert_eq!((judge(&record, 5).figures["recovery_ms"] / 100.0).round(), 20.0);
    let finding = judge(&record, 1);
    assert_eq!(finding.code, Code::RecoveryTooSlow);
    assert!(finding.summary.contains("for writes"), "{}", finding.summary);
}

/// A load of 50 s at 20/s, with a fault from 5 s to 35 s. `answer` gets the time since the injection in ms, and returns
/// the wait for a success.
pub(super) fn pattern(answer: impl Fn(u32) -> Option<u32>) -> Record {
    let mut record = record("register");
    whole(&mut record, 50_000.0);
    record.header.workload.rate = Rate::per_second_of(20.0).unwrap();
    record.faults.push(kill(0, ms(5000.0), ms(35_000.0)));
    for at in (0..50_000_u32).step_by(50) {
        let wait = at.checked_sub(5000).map_or(Some(0), &answer);
        let outcome = wait.map_or(Outcome::Fail("status 503".into()), |_| done());
        let returned = ms(f64::from(at + wait.unwrap_or(0) + 2));
        add(&mut record, at, Call::Read { key: 0 }, ms(f64::from(at)), returned, outcome);
    }
    record
}

pub(super) fn failing(fails: impl Fn(u32) -> bool) -> Record {
    pattern(|at| if fails(at) { None } else { Some(0) })
}

#[test]
fn rows_of_the_manual_have_their_figures() {
    let records = [
        failing(|at| at < 2000 || [18_000, 18_300, 25_000].contains(&at)),
        failing(|at| at < 2000 || at < 20_000 && (9000..9500).contains(&(at % 10_000))),
        failing(|at| at < 30_000 && at % 16_000 < 7000),
        failing(|at| at < 2000 || (8000..22_000).contains(&at)),
        failing(|at| at < 2000 || at < 30_000 && (1500..2000).contains(&(at % 4000))),
        failing(|at| at < 30_000 && at % 1000 == 0),
        failing(|at| at % 10_000 == 4000),
        pattern(|at| Some(if at < 30_000 { 1500 - at % 1500 } else { 0 })),
        pattern(|at| Some(12_000_u32.saturating_sub(at))),
        pattern(|_| Some(8000)),
        failing(|at| at < 30_000 && at % 150 == 0),
        failing(|at| at < 32_400),
        failing(|at| !(2000..43_300).contains(&at)),
    ];
    let findings = records.map(|record| judge(&record, 10));
    let lines = findings.map(|finding| format!("{}: {}", finding.code, finding.summary));
    insta::assert_snapshot!(lines.join("\n"), @r"
ok: outage 2.00 s (1.95 s to 2.00 s), allowed 10s
ok: down for 3.00 s in 3 outages (2.85 s to 3.10 s), allowed 10s
recovery-too-slow: fault 1: kill n1: down for 14.00 s in 2 outages (13.90 s to 14.05 s), allowed 10s
recovery-too-slow: fault 1: kill n1: down for 16.00 s in 2 outages (15.90 s to 16.05 s), allowed 10s
not-recovered: fault 1: kill n1: not stable: 8 outages in 30.00 s (19% of the operations failed), allowed 10s
not-recovered: fault 1: kill n1: still down after 30.00 s (6% of the operations failed), when firedrill restarted n1; back 0 ms later, allowed 10s
ok: outage 0 ms (0 ms to 2.0 ms), allowed 10s
ok: no errors; the longest wait was 1.50 s, allowed 10s
recovery-too-slow: fault 1: kill n1: outage 12.00 s (11.95 s to 12.00 s), allowed 10s
ok: no errors; the longest wait was 8.00 s, allowed 10s
not-recovered: fault 1: kill n1: still down after 30.00 s (a third of the operations failed), when firedrill restarted n1; back 0 ms later, allowed 10s
not-recovered: fault 1: kill n1: still down after 30.00 s, when firedrill restarted n1; back 2.40 s later, allowed 10s
too-short: fault 1: kill n1: after the heal, from 48.30 s: not back after 1.70 s, when the load ended, allowed 10s; that is too short for a verdict
");
}

#[test]
fn check_key_figure_list_and_blame_have_the_same_outages() {
    let run = failing(|at| at < 2000 || (8000..22_000).contains(&at));
    let rule = Recovery::within(Span::secs(10));
    let finding = judge(&run, 10);
    let all = key_figures::recoveries(&run, &rule);
    assert_eq!(finding.figures["recovery_ms"], 16_000.0);
    assert_eq!(key_figures::longest(&all.times).unwrap().value, 16_000.0);
    let periods: Vec<_> = all.outages.iter().map(|outage| outage.period()).collect();
    assert_eq!(periods, [(ms(5000.0), ms(7000.0)), (ms(13_000.0), ms(27_000.0))]);
    let check = RunCheck::from(Spec::Recovery(rule));
    assert_eq!(
        Blame::of(&run, &crate::Analysis::new(&run), Some(&check), &finding).periods,
        [[ms(5000.0), ms(7000.0)], [ms(13_000.0), ms(27_000.0)]]
    );
}

#[test]
fn further_outage_that_lasts_until_the_heal_never_passes() {
    let code = |from| judge(&failing(|at| (from..30_500).contains(&at)), 10).code;
    assert_eq!([25_000, 15_000].map(code), [Code::EndedByHeal, Code::NotRecovered]);
}

#[test]
fn clients_that_slow_down_are_not_served() {
    let mut record = drill("register", &Call::Read { key: 0 }, 2, 0.0..0.0);
    let slow = ms(6000.0)..ms(14_000.0);
    record.operations.retain(|o| !slow.contains(&o.invoked) || o.process % 2 == 0);
    assert_eq!([5, 10].map(|limit| judge(&record, limit).code), [Code::RecoveryTooSlow, Code::Ok]);
}

#[test]
fn operations_that_wait_next_to_served_ones_count() {
    // Every second operation goes to a bad server until this time, and then takes this long.
    let half = |until: u32, time: fn(u32) -> u32| {
        pattern(|at| Some(if at < until && at % 100 == 0 { time(at) } else { 0 }))
    };
    let records =
        [half(30_000, |at| 30_000 - at), half(2000, |at| 30_000 - at), half(30_000, |_| 2000)];
    let findings = records.map(|record| judge(&record, 10));
    assert_eq!(findings.each_ref().map(|one| one.code), [Code::NotRecovered, Code::Ok, Code::Ok]);
    assert_eq!(findings.map(|one| (one.figures["recovery_ms"] / 1e3).round()), [30.0, 2.0, 2.0]);
    let retried_late = half(30_000, |at| (30_000 - at).min(12_000));
    assert_eq!(judge(&retried_late, 10).code, Code::RecoveryTooSlow);
}

#[test]
fn range_of_a_partial_outage_follows_the_distance_of_its_errors() {
    let finding = |until| judge(&failing(|at| at < until && at % 400 == 0), 10);
    assert_eq!(finding(30_000).code, Code::NotRecovered);
    assert_eq!(finding(4000).code, Code::Ok);
    assert!((400.0..2000.0).contains(&finding(4000).figures["recovery_resolution_ms"]));
}

/// A drain takes from 5 s to 20.5 s, under a load of 20/s with two reads a second. All operations fail during
/// `outages`, in ms.
fn slow_drain(outages: &[Range<f64>]) -> Record {
    let mut record = record("register");
    whole(&mut record, 40_000.0);
    record.header.workload.rate = Rate::per_second_of(20.0).unwrap();
    let mut drain = kill(0, ms(5000.0), ms(34_000.0));
    drain.fault = "drain".into();
    drain.injected.as_mut().unwrap().effective = ms(20_500.0);
    record.faults.push(drain);
    for i in 0..800 {
        let at = f64::from(i) * 50.0;
        let call =
            if i % 11 == 1 { Call::Read { key: 0 } } else { Call::Write { key: 0, value: 1 } };
        let fails = outages.iter().any(|outage| outage.contains(&at));
        let outcome = if fails { Outcome::Fail("status 503".into()) } else { done() };
        add(&mut record, i, call, ms(at), ms(at + 2.0), outcome);
    }
    record
}

#[test]
fn outages_of_a_slow_drain_count_by_their_own_length() {
    let early = 5300.0..7700.0;
    let cases = [
        (vec![early.clone()], 2400.0, Code::Ok),
        (vec![early.clone(), 15_000.0..17_000.0], 4400.0, Code::Ok),
        (vec![early.clone(), 20_000.0..22_000.0], 4400.0, Code::Ok),
        (vec![early.clone(), 21_000.0..23_000.0], 4900.0, Code::Ok),
        (vec![early, 12_000.0..21_000.0], 11_400.0, Code::RecoveryTooSlow),
        (std::iter::once(5300.0..17_300.0).collect(), 12_000.0, Code::RecoveryTooSlow),
        (std::iter::once(12_000.0..24_000.0).collect(), 12_000.0, Code::RecoveryTooSlow),
    ];
    for (outages, length, code) in cases {
        let finding = judge(&slow_drain(&outages), 10);
        assert_eq!(finding.code, code, "{outages:?}: {finding:?}");
        assert!((finding.figures["recovery_ms"] - length).abs() <= 100.0, "{finding:?}");
        assert!(finding.figures["recovery_resolution_ms"] < 1500.0, "{finding:?}");
    }
}
