//! Tests of the links between groups, with a fault from 5 s to 10 s.

use std::ops::Range;

use super::*;
use crate::drill::doubts::decide;
use crate::{Analysis, Finding, RunCheck, Spec};
use firedrill_record::history::DelaySource;
use firedrill_record::history::Record;
use firedrill_record::history::failing_node::FailingNode;
use firedrill_record::history::run::NodeChange;
use firedrill_record::history::traffic::{Party, Quiet, Reading, Route, TrafficSample, Volume};
use firedrill_record::inventory::{Inventory, Node};
use firedrill_testkit::records::{kill, ms, record, whole};

fn at(second: u32) -> Time {
    ms(f64::from(second) * 1e3)
}

fn route(caller: &str, server: &str) -> Route {
    Route::new(Party::Node(caller.into()), Party::Node(server.into()), 6379)
}

/// A run of 40 s in which each of these routes has data in its seconds.
fn run(routes: &[(&str, &str, Range<u32>)]) -> Record {
    let mut record = record("set");
    whole(&mut record, 40e3);
    let names = ["worker", "db-1", "db-2", "spare", "job-1", "job-2", "job-3"];
    let node =
        |name: &str| Node { id: name.into(), zone: "dc1".into(), endpoints: Default::default() };
    record.header.inventory = Inventory::new(names.map(node).into());
    let mut run = record;
    add_kill(&mut run, "db-1", 5..10);
    for second in 0..40 {
        let mut reading = Reading::default();
        for (caller, server, _) in routes.iter().filter(|(.., time)| time.contains(&second)) {
            reading.flows.push((route(caller, server), Volume::new(0, 4, 40, 40)));
        }
        run.traffic.samples.push(TrafficSample::new(at(second), at(second + 1), reading));
    }
    run
}

fn add_kill(record: &mut Record, node: &str, time: Range<u32>) {
    let id = record.faults.len() as u32;
    let fault = kill(id, at(time.start), at(time.end));
    record.faults.push(FaultSpan { nodes: vec![node.into()], ..fault });
    record.changes.push(NodeChange::new(id, node.into(), Some(NodeState::Down), String::new()));
}

fn judge(record: &Record, within: u64) -> Finding {
    let check = BackToNormalCheck::new(Span::secs(within));
    decide(
        &RunCheck::from(Spec::BackToNormal(check.clone())),
        Drill::of(record, &Analysis::new(record)),
    )
}

fn deaf() -> Record {
    run(&[("worker", "db-1", 0..5)])
}

pub(crate) fn all() -> Vec<Finding> {
    vec![judge(&deaf(), 20)]
}

#[test]
fn link_has_to_return_within_the_limit() {
    let late = run(&[("worker", "db-1", 0..5), ("worker", "db-1", 25..40)]);
    assert_eq!([14, 16].map(|within| judge(&late, within).code), [Code::NotBackToNormal, Code::Ok]);
    assert_eq!(
        judge(&deaf(), 20).summary,
        "worker and db exchanged data in each second before the faults, but not steadily in the 30 \
         s after the heal of fault 1: kill n1; limit 20s"
    );
    assert_eq!(judge(&deaf(), 60).code, Code::TooShort);
}

#[test]
fn link_may_move_to_another_member_or_to_a_spare() {
    for server in ["db-2", "spare"] {
        let moved = run(&[("worker", "db-1", 0..5), ("worker", server, 8..40)]);
        assert_eq!(judge(&moved, 5).code, Code::Ok, "{server}");
    }
    let other_link = run(&[("worker", "db-1", 0..5), ("worker", "spare", 0..40)]);
    assert_eq!(judge(&other_link, 5).code, Code::NotBackToNormal);
}

#[test]
fn heartbeats_and_a_brief_return_are_not_normal() {
    let mut routes = vec![("worker", "db-1", 0..5)];
    routes.extend((5..20).map(|beat| ("worker", "db-1", 2 * beat..2 * beat + 1)));
    assert_eq!(judge(&run(&routes), 20).code, Code::NotBackToNormal);
    let brief = run(&[("worker", "db-1", 0..5), ("worker", "db-1", 11..15)]);
    assert_eq!(judge(&brief, 20).code, Code::NotBackToNormal);
}

#[test]
fn heartbeats_that_filled_each_second_may_coincide_later() {
    let mut routes = vec![];
    for beat in 0..20 {
        let offset = u32::from(beat < 3);
        routes.push(("db-1", "spare", 2 * beat..2 * beat + 1));
        routes.push(("db-2", "spare", 2 * beat + offset..2 * beat + offset + 1));
    }
    assert_eq!(judge(&run(&routes), 20).code, Code::Ok);
}

#[test]
fn link_of_a_rare_request_need_not_fill_each_second_again() {
    let code = |steady_flows: usize| {
        let mut routes = vec![("spare", "worker", 0..40)];
        routes.extend(vec![("worker", "db-1", 0..5); steady_flows]);
        routes.extend((3..10).map(|turn| ("worker", "db-1", 4 * turn..4 * turn + 1)));
        judge(&run(&routes), 20).code
    };
    assert_eq!([1, 3, 4].map(code), [Code::Ok, Code::Ok, Code::NotBackToNormal]);
}

#[test]
fn later_restart_does_not_hide_a_deaf_worker() {
    let mut run = run(&[("worker", "db-1", 0..5), ("worker", "db-1", 32..40)]);
    add_kill(&mut run, "worker", 30..31);
    let finding = judge(&run, 15);
    assert_eq!((finding.code, finding.fault), (Code::NotBackToNormal, Some(0)));
    assert_eq!(judge(&run, 60).code, Code::Ok);
    assert!(not_tested(&run).unwrap().contains("still missing 20 s after fault 1"));
}

#[test]
fn only_a_regular_end_or_the_drill_excuses_a_group() {
    let code = |mut run: Record, kind| {
        run.nodes.push(NodeEvent { at: at(20), node: "worker".into(), kind });
        judge(&run, 15).code
    };
    let died = |cause: &str| NodeEventKind::Died(cause.into());
    let job = || run(&[("worker", "db-1", 0..5), ("worker", "db-1", 11..20)]);
    assert_eq!(code(deaf(), NodeEventKind::Ended("fenced".into())), Code::Ok);
    assert_eq!(code(job(), died("exit code 0")), Code::Ok);
    assert_eq!(code(deaf(), died("exit code 0")), Code::NotBackToNormal);
    assert_eq!(code(job(), died("exit code 1")), Code::NotBackToNormal);
}

#[test]
fn link_that_was_dying_down_is_only_named() {
    let mut run = deaf();
    for (sample, messages) in run.traffic.samples.iter_mut().zip([32, 22, 14, 10, 6]) {
        sample.reading.flows[0].1.messages = messages;
    }
    assert_eq!(judge(&run, 20).code, Code::Ok);
    assert_eq!(not_returned(&run, true).len(), 1);
}

#[test]
fn missing_and_unmeasured_links_are_not_tested() {
    let idle = run(&[("worker", "db-1", 0..2)]);
    assert_eq!(judge(&idle, 20).code, Code::Ok);
    assert_eq!(not_tested(&idle).unwrap(), text::NO_LINK);

    let mut blind = deaf();
    for sample in &mut blind.traffic.samples[10..] {
        sample.reading.unmeasured.insert("db-1".into());
    }
    assert_eq!(judge(&blind, 20).code, Code::Ok);
    assert!(not_tested(&blind).unwrap().contains("not measured after fault 1"));
    assert_eq!(not_tested(&run(&[("worker", "db-1", 0..40)])), None);
}

#[test]
fn pass_names_what_no_check_has_judged() {
    assert_eq!([false, true].map(|has_check| not_returned(&deaf(), has_check).len()), [1, 0]);

    let with_connection = |opened_at: u32| {
        let mut run = run(&[]);
        for (sample, second) in run.traffic.samples.iter_mut().zip(1..) {
            let mut quiet = Quiet::default();
            quiet.add(at(second).since(at(if second > opened_at { opened_at } else { 0 })));
            sample.reading.quiet.push((route("worker", "db-1"), quiet));
        }
        not_returned(&run, true)
    };
    assert_eq!(with_connection(12), [""; 0]);
    assert_eq!(
        with_connection(0),
        ["worker had an open connection to db before the faults, and has none"]
    );
}

#[test]
fn dead_node_fails_without_a_link() {
    let event = |second, kind| NodeEvent { at: at(second), node: "worker".into(), kind };
    let mut quiet = run(&[]);
    quiet.nodes.push(event(7, NodeEventKind::Died("exit code 1".into())));
    assert_eq!(
        judge(&quiet, 20).summary,
        "worker died, and was not back for 30 s after the heal of fault 1: kill n1; limit 20s"
    );
    quiet.nodes.push(event(12, NodeEventKind::Started));
    assert_eq!(judge(&quiet, 20).code, Code::Ok);
}

#[test]
fn short_starvation_does_not_explain_a_node_that_is_dead_until_the_next_fault() {
    let code_after_losing = |seconds| {
        let mut quiet = run(&[]);
        let kind = NodeEventKind::Died("exit code 1".into());
        quiet.nodes.push(NodeEvent { at: at(7), node: "worker".into(), kind });
        add_kill(&mut quiet, "spare", 31..35);
        let length = Duration::from_secs(seconds);
        quiet.add_fact(DelaySource::OtherPrograms.fact(at(12), at(22), length));
        let check = RunCheck::from(Spec::BackToNormal(BackToNormalCheck::new(Span::secs(20))));
        let cases = crate::judge(&quiet, &[check], crate::Budget::default()).cases;
        cases.into_iter().find(|case| case.name == "back-to-normal").unwrap().finding.code
    };
    assert_eq!([2, 8].map(code_after_losing), [Code::NotBackToNormal, Code::RunnerBusy]);
}

#[test]
fn only_a_restart_that_lasts_ends_the_time_of_a_dead_node() {
    let event = |second, kind| NodeEvent { at: at(second), node: "worker".into(), kind };
    let crash = |second| event(second, NodeEventKind::Died("exit code 1".into()));
    let code_with_restart_at = |second| {
        let mut quiet = run(&[]);
        quiet.nodes.extend([crash(11), event(second, NodeEventKind::Started), crash(30)]);
        judge(&quiet, 20).code
    };
    assert_eq!(code_with_restart_at(29), Code::NotBackToNormal);
    assert_eq!(code_with_restart_at(12), Code::Ok);
}

#[test]
fn default_fails_only_for_what_stays_missing_after_the_end_of_the_heal() {
    let check = BackToNormalCheck { is_lenient: true, ..BackToNormalCheck::new(Span::secs(10)) };
    let code = |run: &Record| {
        decide(
            &RunCheck::from(Spec::BackToNormal(check.clone())),
            Drill::of(run, &Analysis::new(run)),
        )
        .code
    };
    assert_eq!(code(&run(&[("worker", "db-1", 0..5), ("worker", "db-1", 25..40)])), Code::Ok);
    assert_eq!(code(&deaf()), Code::NotBackToNormal);
    let mut demoted = run(&[("worker", "spare", 0..5)]);
    for node in ["spare", "worker"] {
        assert_eq!(code(&demoted), Code::NotBackToNormal);
        let kind = NodeEventKind::Leads;
        demoted.nodes.push(NodeEvent { at: at(1), node: node.into(), kind });
    }
    assert_eq!(code(&demoted), Code::Ok);
    let mut moved = vec![("worker", "db-1", 0..5), ("spare", "db-1", 0..5)];
    moved.push(("worker", "spare", 8..40));
    assert_eq!(code(&run(&moved)), Code::Ok);
    let mut slow_heal = deaf();
    slow_heal.faults[0].healed.as_mut().unwrap().effective = at(35);
    assert_eq!(code(&slow_heal), Code::TooShort);
}

#[test]
fn node_has_to_serve_again_within_the_limit() {
    let mut run = run(&[("worker", "db-1", 0..40)]);
    run.failing_nodes.push(FailingNode::new("db-2".into(), at(6), at(40)));
    assert_eq!(
        [29, 31].map(|within| judge(&run, within).code),
        [Code::NotBackToNormal, Code::TooShort]
    );
    assert_eq!(judge(&run, 29).object.as_deref(), Some("db-2"));
}

/// `job-1` and `job-2` work until the fault, `job-2` also after it, and then there are these routes.
fn jobs(further: &[(&str, &str, Range<u32>)]) -> Record {
    let routes = [("job-1", "db-1", 0..5), ("job-2", "db-1", 0..5), ("job-2", "db-1", 10..40)];
    run(&[&routes, further].concat())
}

#[test]
fn each_worker_has_to_return() {
    let finding = judge(&jobs(&[]), 20);
    assert_eq!((finding.code, finding.object.as_deref()), (Code::NotBackToNormal, Some("job-1")));
    assert!(finding.summary.starts_with("job-1 and db exchanged data"), "{finding:?}");
    // It has only connected again, without asking for work.
    assert_eq!(judge(&jobs(&[("job-1", "db-1", 10..12)]), 20).code, Code::NotBackToNormal);

    let earlier =
        BackToNormalCheck { ignores_members: true, ..BackToNormalCheck::new(Span::secs(20)) };
    let run = jobs(&[]);
    assert_eq!(
        decide(
            &RunCheck::from(Spec::BackToNormal(earlier.clone())),
            Drill::of(&run, &Analysis::new(&run))
        )
        .code,
        Code::Ok
    );
}

#[test]
fn worker_may_be_idle_for_a_good_reason() {
    let heartbeats = [11, 21, 31].map(|second| ("job-1", "db-1", second..second + 1));
    let standby = [("job-3", "db-1", 12..40)];
    let gateways = [("worker", "job-1", 0..5), ("worker", "job-2", 0..40)];
    for further in [&heartbeats[..], &standby, &gateways] {
        assert_eq!(judge(&jobs(further), 20).code, Code::Ok, "{further:?}");
    }
    for kind in [NodeEventKind::Ended("scaled down".into()), NodeEventKind::Leads] {
        let mut run = jobs(&[]);
        run.nodes.push(NodeEvent { at: at(6), node: "job-1".into(), kind });
        assert_eq!(judge(&run, 20).code, Code::Ok);
    }
}

/// `worker` opens 10 connections in each second to `db-1` and to `db-2`, and these numbers after the fault.
fn balanced(later: [u64; 2]) -> Record {
    let mut run = run(&[("worker", "db-1", 0..40), ("worker", "db-2", 0..40)]);
    run.traffic.has_no_cookies = true;
    for (second, sample) in run.traffic.samples.iter_mut().enumerate() {
        for ((_, volume), later) in sample.reading.flows.iter_mut().zip(later) {
            volume.connections = if second < 5 { 10 } else { later };
        }
    }
    run
}

#[test]
fn balancer_has_to_choose_each_server_again() {
    let finding = judge(&balanced([1, 20]), 20);
    assert_eq!((finding.code, finding.object.as_deref()), (Code::NotBackToNormal, Some("db-1")));
    assert_eq!(judge(&balanced([7, 13]), 20).code, Code::Ok);
    // It keeps its connections, and only checks the health of its servers.
    assert_eq!(judge(&balanced([0, 1]), 20).code, Code::Ok);

    let mut sticky = balanced([1, 20]);
    sticky.traffic.has_no_cookies = false;
    assert_eq!(judge(&sticky, 20).code, Code::Ok);
}
