//! Tests of checks that judge one kind of operation, or one group.

use super::*;
use crate::{Budget, Code, RunCheck, Spec};
use firedrill_record::history::{Call, NodeEvent, Outcome, Reply};
use firedrill_testkit::records::{done, kill, ms, record, whole};

/// 30 s at 100/s with a fault from 10 s to 12 s. About every tenth operation is a read, at irregular intervals.
/// Reads fail in this interval of milliseconds.
fn mixed_run(outage: std::ops::Range<u32>) -> Record {
    let mut record = record("set");
    let mut random = 1_u64;
    for at in (0..30_000).step_by(10) {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let is_read = (random >> 33).is_multiple_of(10);
        let (call, outcome) = if !is_read {
            (Call::Insert { key: 0, element: at.into() }, done())
        } else if outage.contains(&at) {
            (Call::Elements { key: 0 }, Outcome::Fail("down".into()))
        } else {
            (Call::Elements { key: 0 }, Outcome::Ok(Reply::Values(vec![])))
        };
        let invoked = ms(at.into());
        let returned = ms(f64::from(at) + 2.0);
        record.operations.push(Operation::new(0, call, invoked, Some(returned), outcome));
    }
    record.faults.push(kill(0, ms(10_000.0), ms(12_000.0)));
    whole(&mut record, 30_000.0);
    record
}

fn code(record: &Record, check: &str, scope: Scope) -> Code {
    let checks =
        [RunCheck { scope, ..RunCheck::from(serde_yaml::from_str::<Spec>(check).unwrap()) }];
    crate::judge(record, &checks, Budget::default()).cases.pop().unwrap().finding.code
}

fn of(name: &str) -> Scope {
    Scope::Operation(name.into())
}

#[test]
fn each_kind_of_operation_is_judged_alone() {
    let run = mixed_run(10_000..20_000);
    let availability = "availability: {at_least: 90%}";
    assert_eq!(code(&run, availability, Scope::All), Code::Ok);
    assert_eq!(code(&run, availability, of("elements")), Code::AvailabilityTooLow);
    assert_eq!(code(&run, "availability: {at_least: 100%}", of("insert")), Code::Ok);
    assert_eq!(code(&run, "recovery: {within: 5s}", of("elements")), Code::NotRecovered);
    assert_eq!(code(&run, "recovery: {within: 12s}", of("elements")), Code::EndedByHeal);
    assert_eq!(code(&run, "recovery: {within: 1s}", of("insert")), Code::Ok);
    for check in [availability, "latency: {p99: 1s}", "recovery: {within: 5s}"] {
        assert_eq!(code(&run, check, of("cas")), Code::NoOperations, "{check}");
    }
}

#[test]
fn pauses_between_operations_of_a_rare_kind_are_no_outage() {
    assert_eq!(code(&mixed_run(0..0), "recovery: {within: 2s}", of("elements")), Code::Ok);
}

#[test]
fn kind_that_was_not_sent_during_the_fault_is_not_judged() {
    let mut run = mixed_run(0..0);
    let is_sent =
        |o: &Operation| !o.call.is_read() || !(ms(9_000.0)..ms(15_000.0)).contains(&o.invoked);
    run.operations.retain(is_sent);
    let found = code(&run, "availability: {at_least: 99%, when: faulted}", of("elements"));
    assert_eq!(found, Code::NoOperations);
    let found = code(&run, "latency: {max: 1s, when: faulted}", of("elements"));
    assert_eq!(found, Code::NoSuccess);
}

#[test]
fn dropped_operations_count_for_each_kind() {
    let mut run = mixed_run(0..0);
    run.dropped.push(ms(11_000.0));
    for name in ["insert", "elements"] {
        let found = code(&run, "availability: {at_least: 100%}", of(name));
        assert_eq!(found, Code::AvailabilityTooLow);
    }
}

fn with_group(change: impl FnOnce(&mut GroupRecord)) -> Record {
    let mut run = mixed_run(0..0);
    let mut group = GroupRecord::new("db".into(), vec!["n1".into(), "n2".into()], Some("x".into()));
    change(&mut group);
    run.groups.push(group);
    run
}

#[test]
fn redundancy_of_a_group_needs_each_member_and_no_other_node() {
    let judge = |states: &[(&str, MemberStatus)]| {
        let run = with_group(|group| {
            for (at, before) in
                [(1_000.0, Some(MemberStatus::Full)), (10_500.0, None), (29_000.0, None)]
            {
                group.events.extend(states.iter().map(|(node, status)| {
                    let standing = before.clone().unwrap_or_else(|| status.clone());
                    let kind = NodeEventKind::Stands { standing, after: ms(at - 500.0) };
                    NodeEvent { at: ms(at), node: (*node).into(), kind }
                }));
            }
        });
        code(&run, "redundancy: {within: 5s}", Scope::Group("db".into())).verdict()
    };
    use crate::Verdict::{Fail, Inconclusive, Pass};
    let full = |node| (node, MemberStatus::Full);
    assert_eq!(judge(&[full("n1"), full("n2")]), Pass);
    assert_eq!(judge(&[full("n1"), ("n2", MemberStatus::Absent("down".into()))]), Fail);
    assert_eq!(judge(&[full("n1")]), Inconclusive);
    assert_eq!(judge(&[]), Inconclusive);
    let Some(NodeEventKind::Stands { standing, .. }) = Membership::Outsider.event(ms(0.0)) else {
        panic!()
    };
    assert_eq!(judge(&[full("n1"), ("n2", standing)]), Inconclusive);
}

#[test]
fn convergence_of_a_group_compares_each_replica() {
    let judge = |reads: &[(Option<&str>, &[i64])], name: &str| {
        let run = with_group(|group| {
            let marker = Call::Insert { key: 0, element: 2 };
            group.operations.push(GroupOperation::new(None, ms(30_500.0), marker, done()));
            group.operations.extend(reads.iter().map(|(node, values)| {
                let outcome = Outcome::Ok(Reply::Values(values.to_vec()));
                GroupOperation::new(
                    node.map(Into::into),
                    ms(31_000.0),
                    Call::Elements { key: 0 },
                    outcome,
                )
            }));
        });
        code(&run, "convergence: {}", Scope::Group(name.into()))
    };
    let same = [(None, &[1, 2][..]), (Some("n1"), &[2, 1]), (Some("n2"), &[1, 2])];
    assert_eq!(judge(&same, "db"), Code::Ok);
    assert_eq!(judge(&[same[0], same[1], (Some("n2"), &[1])], "db"), Code::ReplicasDiffer);
    assert_eq!(judge(&same[..2], "db"), Code::ReplicaNotRead);
    assert_eq!(judge(&[], "db"), Code::ReplicaNotRead);
    assert_eq!(judge(&same, "cache").verdict(), crate::Verdict::Inconclusive);
}
