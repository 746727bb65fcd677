//! Tests which traffic shows that the system felt a fault, and what a pass lists as not tested.

use super::*;
use crate::judgement::judge_tests::passing_record;
use crate::judgement::not_tested;
use crate::judgement::not_tested::caches::{SparedReads, cached_reads};
use crate::{Budget, RunCheck, Scope, Spec, spec};
use firedrill_record::history::run::{NodeChange, NodeState};
use firedrill_record::history::traffic::TrafficObservation::{Background, Idle};
use firedrill_record::history::traffic::{FaultedLink, Quiet, Reading, TrafficSample};
use firedrill_record::history::{NodeEvent, NodeEventKind, Outcome, Record};
use firedrill_testkit::records::ms;
use firedrill_text::quantity::{Ratio, Span};

fn party(name: &str) -> Party {
    match name {
        "clients" => Party::Clients,
        _ if name.starts_with('n') => Party::Node(name.into()),
        _ => Party::Outside(name.into()),
    }
}

fn route(caller: &str, server: &str) -> Route {
    Route::new(party(caller), party(server), 80)
}

fn leads(node: &str) -> NodeEvent {
    NodeEvent { at: ms(0.0), node: node.into(), kind: NodeEventKind::Leads }
}

/// A sample in which each route has this many messages.
fn sample(second: u32, flows: &[(Route, u64)]) -> TrafficSample {
    let mut reading = Reading::default();
    reading.flows.extend(flows.iter().map(|(r, count)| (r.clone(), Volume::new(1, *count, 9, 9))));
    let at = f64::from(second) * 1e3;
    TrafficSample::new(ms(at), ms(at + 1e3), reading)
}

/// A drill at 100 operations/s, whose fault cuts n1 off from these peers. The groups are n1, and the other nodes.
fn run(peers: &[&str], flows: &[(Route, u64)]) -> Record {
    let mut run = passing_record();
    run.traffic.samples = (0..10).map(|second| sample(second, flows)).collect();
    let mut scope = FaultScope::default();
    let link = |peer: &&str| FaultedLink::new("n1".into(), Some(party(peer)), BTreeSet::new());
    scope.links = peers.iter().map(link).collect();
    run.traffic.faults.push(scope);
    run.changes.push(NodeChange::new(0, "n1".into(), Some(NodeState::CutOff), String::new()));
    for (name, nodes) in [("a", &["n1"][..]), ("b", &["n2", "n3"])] {
        let nodes = nodes.iter().map(|node| (*node).into()).collect();
        run.groups.push(GroupRecord::new(name.into(), nodes, None));
    }
    run
}

/// The code of the case `traffic` with its summary if it did not pass, and otherwise the entries of `not_tested`.
fn outcome(record: &Record) -> String {
    let rule = spec::Availability {
        at_least: Ratio::new(0.5),
        when: spec::When::All,
        of: None,
        region: None,
    };
    let checks = [RunCheck::from(Spec::Availability(rule))];
    let judgement = crate::judge(record, &checks, Budget::default());
    let finding = &judgement.cases.iter().find(|case| case.name == "traffic").unwrap().finding;
    if finding.code != Code::Ok {
        return format!("{}: {}", finding.code, finding.summary);
    }
    let entries =
        not_tested::list(record, &crate::Analysis::new(record), &checks, &judgement).into_iter();
    entries.map(|entry| format!("{}: {}", entry.code.name(), entry.summary)).collect()
}

#[track_caller]
fn assert_outcome(record: &Record, code: &str, part: &str) {
    let outcome = outcome(record);
    assert!(outcome.starts_with(code) && outcome.contains(part), "{outcome}");
}

#[test]
fn fault_needs_traffic_on_its_links() {
    let both = ["n2", "n3"];
    let load = (route("clients", "n1"), 200);
    assert_eq!(outcome(&run(&both, &[load.clone(), (route("n1", "n2"), 50)])), "");
    let direct = [(route("n1", "n2"), 50), (route("n3", "n1").bypassing(), 1)];
    assert_outcome(&run(&both, &direct), "fault-bypassed", "n3 reached n1 directly");
    let elsewhere = [load, (route("n1", "10.0.0.9"), 5), (route("n2", "n3"), 5)];
    let mut silent = run(&both, &elsewhere);
    assert_outcome(&silent, "no-traffic", "the group b had no traffic with others");
    silent.groups.pop();
    assert_outcome(&silent, "idle-link", "no traffic on the links of fault 1");
    let mut partial = run(&["n3"], &elsewhere);
    partial.groups.push(GroupRecord::new("n3".into(), vec!["n3".into()], None));
    assert_outcome(&partial, "idle-link", "");
    let mut ended = run(&both, &elsewhere);
    ended.traffic.samples.iter_mut().for_each(|s| s.reading.stopped = ["n1".into()].into());
    assert_outcome(&ended, "idle-link", "");
}

#[test]
fn load_must_reach_a_required_group_that_has_a_fault() {
    let drill = |flows: &[(Route, u64)]| {
        let mut run = run(&[], flows);
        run.operations.iter_mut().for_each(|operation| operation.node = None);
        run.changes.push(NodeChange::new(0, "n2".into(), Some(NodeState::Degraded), String::new()));
        run.groups[1].client = Some("postgres".into());
        run.traffic.required.names.push("b".into());
        run.traffic.required.place = "s.yaml:7".into();
        run
    };
    let used = drill(&[(route("n1", "n3"), 200)]);
    assert_eq!((outcome(&used), unreached_warnings(&used)), (String::new(), vec![]));
    // A health check, replication, and the queries for the leader.
    let mut unused =
        drill(&[(route("n1", "n2"), 2), (route("n3", "n2"), 200), (route("clients", "n2"), 200)]);
    assert_outcome(&unused, "load-missed-group", "change the request at s.yaml:7");
    assert_eq!(unreached_warnings(&unused).len(), 1);
    let mut unmeasured = unused.clone();
    unused.changes.pop();
    assert_eq!(outcome(&unused), "");
    unmeasured.traffic.samples.clear();
    let operations = &mut unmeasured.operations;
    operations.retain(|operation| operation.outcome.is_ok());
    assert_outcome(&unmeasured, "load-missed-group", "is not measured");
    let injected = unmeasured.faults[0].injected.as_ref().unwrap().effective;
    let met = unmeasured.operations.iter_mut().find(|o| o.invoked > injected).unwrap();
    met.outcome = Outcome::Fail("status 500".into());
    assert_eq!(groups::doubt(&unmeasured, &crate::Analysis::new(&unmeasured)), None);
}

#[test]
fn silent_group_is_only_untested_in_a_search_or_without_counters() {
    let mut searched = run(&["n2", "n3"], &[(route("clients", "n1"), 200)]);
    let mut unmeasured = searched.clone();
    searched.traffic.faults[0].is_from_search = true;
    assert_outcome(&searched, "idle-link", "");
    for sample in &mut unmeasured.traffic.samples {
        sample.reading.unmeasured.insert("n1".into());
    }
    assert_outcome(&unmeasured, "unmeasured-traffic", "the traffic of n1 was not measured");
}

#[test]
fn caller_that_is_no_node_must_not_carry_the_load_past_a_fault() {
    let with = |messages| {
        run(&["clients", "n2"], &[(route("10.0.0.9", "n1"), messages), (route("n1", "n2"), 50)])
    };
    assert_outcome(&with(200), "fault-bypassed", "n1 was busy with calls of 10.0.0.9");
    assert_outcome(&with(30), "fault-bypassed", "");
    assert_eq!(outcome(&with(2)), "");
}

#[test]
fn health_check_on_a_link_is_no_witness() {
    assert_outcome(&run(&["n2"], &[(route("n1", "n2"), 2)]), "idle-link", "");
    let relayed = |direct| {
        let relay = [(route("n1", "10.0.0.9"), 200), (route("10.0.0.9", "n2"), 200)];
        run(&["n2"], &[&relay[..], &[(route("n1", "n2"), direct)]].concat())
    };
    for direct in [2, 20] {
        assert_outcome(&relayed(direct), "fault-bypassed", "n2 was busy with calls of 10.0.0.9");
    }
    assert_outcome(&relayed(200), "fault-bypassed", "");
}

#[test]
fn link_is_in_use_only_if_the_load_adds_to_its_traffic() {
    let with = |idle: u64, messages: u64, bytes: u64| {
        let mut run = run(&["n2"], &[(route("n1", "n2"), messages)]);
        run.traffic.add(Background(sample(0, &[(route("n1", "n2"), idle)])));
        run.traffic.samples.iter_mut().for_each(|s| s.reading.flows[0].1.sent = bytes);
        outcome(&run)
    };
    for [idle, messages] in [[12, 15], [40, 44], [0, 2]] {
        assert!(with(idle, messages, 9).starts_with("idle-link"), "{idle} {messages}");
    }
    assert_eq!([with(0, 4, 9), with(10, 20, 9), with(40, 40, 90), with(900, 900, 9)], [""; 4]);
}

#[test]
fn load_must_add_traffic_to_that_of_an_idle_system() {
    let with = |idle: u64, polls: u64, others: u64| {
        let flows = [(route("clients", "n2"), polls), (route("10.0.0.9", "n3"), others)];
        let mut run = run(&["n2"], &[&flows[..], &[(route("n1", "n2"), 900)]].concat());
        run.traffic.add(Idle(sample(0, &[(route("clients", "n2"), idle)])));
        outcome(&run)
    };
    assert!(with(60, 80, 2).starts_with("load-missed-nodes"));
    assert_eq!([with(60, 260, 0), with(60, 60, 20)], ["", ""]);
    let mut scraped = run(&["n2"], &[]);
    scraped.traffic.add(Idle(sample(0, &[])));
    scraped.traffic.samples[1] = sample(1, &[(route("10.0.0.9", "n3"), 60)]);
    assert_outcome(&scraped, "load-missed-nodes", "");
}

#[test]
fn load_that_hangs_with_a_fault_has_reached_the_nodes() {
    let with_hang = |time: std::ops::Range<f64>| {
        let mut run = run(&["n2"], &[(route("clients", "n2"), 80), (route("n1", "n2"), 900)]);
        run.traffic.add(Idle(sample(0, &[(route("clients", "n2"), 113)])));
        for operation in &mut run.operations {
            if (ms(time.start)..ms(time.end)).contains(&operation.invoked) {
                operation.returned = Some(operation.invoked + Duration::from_secs(2));
            }
        }
        reach(&run, &crate::Analysis::new(&run))
    };
    assert_eq!(with_hang(3e3..4e3), Reach::Reached);
    assert_eq!([with_hang(0.0..4e3), with_hang(6e3..7e3)], [Reach::Missed; 2]);
}

#[test]
fn dns_fault_without_queries_is_not_tested() {
    let mut run = run(&[], &[(route("clients", "n1"), 200)]);
    run.traffic.faults[0].dns.insert("n1".into());
    assert_outcome(&run, "no-dns-queries", "");
    run.traffic
        .samples
        .iter_mut()
        .for_each(|s| s.reading.failed_queries = [("n1".into(), 1)].into());
    assert_eq!(outcome(&run), "");
}

#[test]
fn node_that_gets_no_request_after_its_return_is_not_tested() {
    // A replica calls its primary.
    for route in [route("n2", "n1"), route("n1", "n2")] {
        let mut run = run(&[], &[(route, 200)]);
        run.changes[0].state = Some(NodeState::Down);
        assert_eq!(outcome(&run), "");
        let killed_at = run.faults[0].injected.as_ref().unwrap().issued;
        let later = run.traffic.samples.iter_mut().filter(|sample| sample.from > killed_at);
        later.for_each(|sample| sample.reading.flows.clear());
        assert_outcome(&run, "unused-node", "a node after the fault: n1");
    }
}

#[test]
fn outage_that_begins_with_a_fault_shows_that_the_load_reached_the_nodes() {
    let mut run = run(&[], &[(route("clients", "n1"), 100)]);
    run.traffic.add(Idle(sample(0, &[(route("clients", "n1"), 300)])));
    assert_eq!(reach(&run, &crate::Analysis::new(&run)), Reach::Missed);
    let during =
        run.operations.iter_mut().filter(|o| (ms(3000.0)..ms(4500.0)).contains(&o.invoked));
    during.for_each(|operation| operation.outcome = Outcome::Fail("refused".into()));
    assert_eq!(reach(&run, &crate::Analysis::new(&run)), Reach::Reached);
}

/// The balancer n1 calls n2 and n3, but not n3 in these seconds. The fault is healed at 5 s.
fn balanced(without_n3: std::ops::Range<u32>) -> Record {
    let mut run = run(&[], &[]);
    let flows = |second| {
        let load = if without_n3.contains(&second) { 0 } else { 100 };
        let mut sample =
            sample(second, &[(route("n1", "n2"), 200 - load), (route("n1", "n3"), load + 1)]);
        // The answer to a failed health check is longer.
        sample.reading.flows[1].1.received = 90;
        sample
    };
    run.traffic.samples = (0..20).map(flows).collect();
    run.traffic.add(Background(sample(0, &[(route("n1", "n3"), 1)])));
    run.header.workload.client = "http".into();
    // The last sample has no load, and the end of the drill stops each node.
    run.load.as_mut().unwrap().ended = Some(ms(20e3));
    run.traffic.samples.push(sample(20, &[]));
    let kind = NodeEventKind::Ended("signal 15".into());
    run.nodes.push(NodeEvent { at: ms(22e3), node: "n3".into(), kind });
    run
}

#[test]
fn server_that_drops_out_of_the_balancer_is_not_tested() {
    assert_eq!(outcome(&balanced(3..6)), "");
    assert_outcome(
        &balanced(3..20),
        "unused-node",
        "n3 got little or none of the load after the heal",
    );
}

#[test]
fn standby_that_was_only_asked_for_the_primary_needs_no_load() {
    assert_eq!(outcome(&balanced(1..20)), "");
}

#[test]
fn member_of_a_group_with_a_leader_needs_no_load_after_a_fault() {
    let with_leader = |node: &str| {
        let mut run = balanced(3..20);
        run.groups[usize::from(node != "n1")].events.push(leads(node));
        run
    };
    assert_eq!(outcome(&with_leader("n2")), "");
    assert_outcome(&with_leader("n1"), "unused-node", "n3 got little or none");
    let mut direct = balanced(3..20);
    direct.nodes.push(leads("n1"));
    assert_outcome(&direct, "unused-node", "n3 got little or none");
    direct.header.workload.client = "postgres".into();
    assert_eq!(outcome(&direct), "");
}

#[test]
fn old_primary_needs_no_load_if_it_follows_the_new_one() {
    let returned = |replication: u64| {
        let mut run = run(&[], &[]);
        run.traffic.faults.clear();
        run.groups.clear();
        run.changes[0].state = Some(NodeState::Down);
        run.header.workload.client = "postgres".into();
        run.nodes.push(leads("n1"));
        run.operations.iter_mut().for_each(|operation| operation.node = None);
        let flows = |second| match second {
            ..3 => sample(second, &[(route("clients", "n1"), 100), (route("n2", "n1"), 100)]),
            _ => sample(second, &[(route("clients", "n2"), 100), (route("n1", "n2"), replication)]),
        };
        run.traffic.samples = (0..10).map(flows).collect();
        run
    };
    assert_eq!(outcome(&returned(100)), "");
    assert_outcome(&returned(0), "unused-node", "n1 got little or none");
}

#[test]
fn link_is_not_idle_if_operations_failed_during_its_fault() {
    let mut run = run(&["n3"], &[(route("clients", "n1"), 200), (route("n1", "n2"), 50)]);
    assert_outcome(&run, "idle-link", "");
    run.faults[0].healed.iter_mut().for_each(|heal| {
        heal.issued = ms(8000.0);
        heal.effective = ms(8001.0);
    });
    for time in [ms(3000.0)..ms(4500.0), ms(5500.0)..ms(7000.0)] {
        let mut run = run.clone();
        let during = run.operations.iter_mut().filter(|o| time.contains(&o.invoked));
        during.for_each(|operation| operation.outcome = Outcome::Fail("refused".into()));
        assert_eq!(outcome(&run), "", "{time:?}");
    }
}

#[test]
fn group_without_a_client_is_complete_when_each_node_carries_load() {
    let code = |without_n3| {
        let check = Spec::Redundancy(spec::Redundancy { within: Span::secs(5), group: None });
        let check = RunCheck { scope: Scope::Group("b".into()), ..RunCheck::from(check) };
        let judgement = crate::judge(&balanced(without_n3), &[check], Budget::default());
        judgement.cases.last().unwrap().finding.code
    };
    assert_eq!(
        [3..7, 3..14, 3..20].map(code),
        [Code::Ok, Code::RedundancyTooSlow, Code::MemberNotRestored]
    );
}

#[test]
fn reads_during_the_loss_of_a_whole_group_may_come_from_a_cache() {
    let entries = |reads_go_on: bool, leader: Option<NodeEvent>| {
        let mut run = run(&[], &[(route("clients", "n2"), 200), (route("n2", "n1"), 200)]);
        run.changes[0].state = Some(NodeState::Down);
        let during =
            run.operations.iter_mut().filter(|o| (ms(3000.0)..ms(5000.0)).contains(&o.invoked));
        let failed = during.filter(|operation| !(reads_go_on && operation.call.is_read()));
        failed.for_each(|operation| operation.outcome = Outcome::Fail("status 503".into()));
        run.nodes.extend(leader);
        cached_reads(&run, &crate::Analysis::new(&run), SparedReads::All)
    };
    assert!(entries(true, None).unwrap().ends_with("add a `restart` of b after that fault"));
    assert_eq!(entries(false, None), None);
    assert_eq!(entries(true, Some(leads("n1"))), None, "a client of the database has no cache");
}

#[test]
fn cache_that_misses_reads_does_not_hide_the_group() {
    let mut run = run(&[], &[(route("clients", "n2"), 200), (route("n2", "n1"), 200)]);
    run.changes[0].state = Some(NodeState::Down);
    for operation in &mut run.operations {
        let is_cached = operation.call.is_read() && operation.invoked < ms(3500.0);
        if (ms(3000.0)..ms(5000.0)).contains(&operation.invoked) && !is_cached {
            operation.outcome = Outcome::Fail("status 503".into());
        }
    }
    let is_found = |spared| cached_reads(&run, &crate::Analysis::new(&run), spared).is_some();
    assert_eq!([SparedReads::Some, SparedReads::All].map(is_found), [true, false]);
}

/// One finding of each kind.
pub(crate) fn all() -> Vec<Finding> {
    let mut missed = run(&["n2"], &[(route("n1", "n2"), 50)]);
    missed.traffic.add(Idle(sample(0, &[])));
    let elsewhere =
        [(route("n1", "10.0.0.9"), 5), (route("clients", "n2"), 5), (route("n2", "n3"), 5)];
    let mut unused = run(&[], &[]);
    unused.operations.iter_mut().for_each(|operation| operation.node = None);
    unused.traffic.required.names.push("a".into());
    unused.traffic.required.place = "s.yaml:7".into();
    let runs = [
        run(&["n2"], &[(route("n1", "n2"), 50)]),
        run(&["n2"], &[(route("n1", "n2").bypassing(), 5)]),
        run(&["n2", "n3"], &elsewhere),
        missed,
        unused,
    ];
    runs.iter().map(|run| judge(run, &crate::Analysis::new(run), true).unwrap()).collect()
}

#[test]
fn findings_are_described() {
    let lines = all().into_iter().map(|finding| format!("{}: {}\n", finding.code, finding.summary));
    insta::assert_snapshot!(lines.collect::<String>(), @r"
    ok: the nodes had 180 bytes and 10 new connections; fault 1 matched 36 bytes and 2 new connections
    fault-bypassed: fault 1: kill n1: n1 reached n2 directly at its port 80, and not through the proxy that has the fault; give n1 the address `{nodes.n2.PORT}`, or let n2 announce `{address.PORT}`
    no-traffic: fault 1: kill n1: the group a never used these links, and talked only with 10.0.0.9:80; cut a link that is in use, or, if its traffic passes another process or container, make that a node
    load-missed-nodes: the load caused no traffic at any node, so it went to another system; correct `url`, or remove it
    load-missed-group: the load does not use a, so the drill cannot pass; change the request at s.yaml:7 to one that needs a, or remove a from `reaches`
    ");
}

#[test]
fn connections_count_as_kept_if_they_are_as_old_as_the_silence() {
    let kept = |caller: &str, server: &str, seconds| {
        let mut run = run(&["n2"], &[(route("n2", "n1"), 5)]);
        let mut quiet = Quiet::default();
        quiet.add(Duration::from_secs(seconds));
        quiet.add(Quiet::AFTER);
        run.traffic.samples[9].reading.quiet.push((route(caller, server), quiet));
        let fault = FaultSpan { healed: None, ..run.faults[0].clone() };
        let all = kept_connections(&run, &fault, ms(11e3));
        all.iter()
            .map(|one| format!("{} {} {}", one.caller, one.server, one.count))
            .collect::<String>()
    };
    assert_eq!(kept("n2", "n1", 9), "n2 n1 2");
    assert_eq!(kept("n2", "service", 9), "n2 n1 2");
    assert_eq!(kept("n2", "n1", 2), "", "it has connected again");
    assert_eq!(kept("n3", "n1", 9), "", "its link is only idle");
}

#[test]
fn caller_on_either_side_of_a_cut_keeps_its_connections() {
    for (caller, server) in [("n1", "n2"), ("n2", "n1")] {
        let mut run = run(&["n2"], &[(route(caller, server), 5)]);
        run.changes[0].state = Some(NodeState::CutOff);
        let mut scope = FaultScope::default();
        scope.links.insert(FaultedLink::new(
            "n1".into(),
            Some(Party::Node("n2".into())),
            [].into(),
        ));
        run.traffic.faults = vec![scope];
        let mut quiet = Quiet::default();
        quiet.add(Duration::from_secs(9));
        run.traffic.samples[9].reading.quiet.push((route(caller, server), quiet));
        let fault = FaultSpan { healed: None, ..run.faults[0].clone() };
        assert_eq!(kept_connections(&run, &fault, ms(11e3)).len(), 1, "{caller}");
    }
}

#[test]
fn baseline_tells_a_silent_fault_from_a_plain_one() {
    let mut run = run(&[], &[]);
    let figures = |run: &Record| crate::claims::figures::KeyFigures::of_run(run, &[], &[]);
    let plain = figures(&run);
    run.changes[0].is_silent = true;
    let silent = figures(&run);
    let [[name, here, there]] = silent.differences(&plain)[..] else { panic!() };
    assert_eq!((name, here.strip_prefix("silent ")), ("faults", Some(there)));
}

/// Whether a gap prevents the pass of a run.
fn has_objection(record: &Record) -> bool {
    let rule = spec::Availability {
        at_least: Ratio::new(0.5),
        when: spec::When::All,
        of: None,
        region: None,
    };
    let checks = [RunCheck::from(Spec::Availability(rule))];
    let judgement = crate::judge(record, &checks, Budget::default());
    assert_eq!(judgement.verdict, crate::Verdict::Pass);
    let gaps = not_tested::list(record, &crate::Analysis::new(record), &checks, &judgement);
    gaps.iter().any(|gap| gap.objection.is_some())
}

#[test]
fn kill_of_an_unused_node_is_no_pass_unless_it_is_a_standby_or_has_own_traffic() {
    let killed = |flows: &[(Route, u64)]| {
        let mut run = run(&[], flows);
        run.traffic.faults.clear();
        run.changes[0].state = Some(NodeState::Down);
        run
    };
    let load = (route("clients", "n2"), 200);
    let mut unused = killed(std::slice::from_ref(&load));
    assert!(has_objection(&unused));
    assert!(!has_objection(&killed(&[load, (route("n1", "n3"), 1)])));
    unused.groups[1].nodes.push("n1".into());
    assert!(!has_objection(&unused));
}
