//! Tests `redundancy` with constructed records in which members leave and may return.

use crate::spec::Redundancy;
use crate::{Code, Finding, Spec, Verdict};
use firedrill_record::history::{MemberStatus, Membership, NodeEvent, NodeEventKind, Record};
use firedrill_testkit::records::{kill, ms, record, whole};
use firedrill_text::quantity::Span;

pub(crate) fn check(record: &Record) -> Finding {
    Spec::Redundancy(Redundancy { within: Span::secs(5), group: None }).check(record)
}

pub(crate) fn absent() -> MemberStatus {
    MemberStatus::Absent("no connection: Connection refused".into())
}

/// Records the state found by a poll; the previous poll was 600 ms earlier.
pub(crate) fn add_poll(record: &mut Record, at: f64, node: &str, status: MemberStatus) {
    let after = ms((at - 600.0).max(0.0));
    let kind = NodeEventKind::Stands { standing: status, after };
    record.nodes.push(NodeEvent { at: ms(at), node: node.into(), kind });
}

fn add_event(record: &mut Record, at: f64, node: &str, kind: NodeEventKind) {
    record.nodes.push(NodeEvent { at: ms(at), node: node.into(), kind });
}

/// n1 is killed at 4 s and restarted at 8 s. `changes` lists its states; the other nodes are caught up. Polls end at
/// `end`.
pub(crate) fn drill(changes: &[(f64, MemberStatus)], end: f64) -> Record {
    let mut record = record("register");
    whole(&mut record, 12_000.0);
    record.faults = vec![kill(0, ms(4000.0), ms(8000.0))];
    for node in ["n1", "n2", "n3"] {
        add_poll(&mut record, 100.0, node, MemberStatus::Full);
    }
    for (at, status) in changes {
        add_poll(&mut record, *at, "n1", status.clone());
    }
    let last = changes.last().map_or(MemberStatus::Full, |(_, status)| status.clone());
    for (node, status) in [("n1", last), ("n2", MemberStatus::Full), ("n3", MemberStatus::Full)] {
        add_poll(&mut record, end, node, status);
    }
    record
}

#[test]
fn member_that_returns_in_time_passes() {
    let behind = MemberStatus::Behind("12 entries of the log short".into());
    let changes = [(4500.0, absent()), (8300.0, behind), (9500.0, MemberStatus::Full)];
    let finding = check(&drill(&changes, 12_000.0));
    assert_eq!((finding.code, finding.fault), (Code::Ok, None), "{finding:?}");
    assert_eq!(finding.figures["redundancy_ms"], 1500.0);
    assert_eq!(finding.figures["fault1_redundancy_resolution_ms"], 600.0);
}

#[test]
fn time_in_which_the_heal_waits_for_a_member_counts() {
    let mut record = drill(&[(4500.0, absent()), (16_000.0, MemberStatus::Full)], 20_000.0);
    let heal = record.faults[0].healed.as_mut().unwrap();
    heal.effective = ms(16_200.0);
    heal.measured = ms(16_300.0);
    let finding = check(&record);
    assert_eq!((finding.code, finding.figures["redundancy_ms"]), (Code::RedundancyTooSlow, 8000.0));

    // A rollback is a part of its fault.
    record.faults[0].fault = "deploy".into();
    let finding = check(&record);
    assert_eq!((finding.code, finding.figures["redundancy_ms"]), (Code::Ok, 0.0));
}

#[test]
fn witness_must_return_and_outsider_need_not() {
    for (membership, code) in
        [(Membership::Witness, Code::MemberNotRestored), (Membership::Outsider, Code::Ok)]
    {
        let mut record = failed_restart();
        add_event(&mut record, 14_000.0, "n1", membership.event(ms(14_000.0)).unwrap());
        assert_eq!(check(&record).code, code, "{membership:?}");
    }
}

/// n1 is started again and dies at once.
pub(crate) fn failed_restart() -> Record {
    let mut record = drill(&[(4500.0, absent())], 13_500.0);
    add_event(&mut record, 8100.0, "n1", NodeEventKind::Started);
    add_event(&mut record, 8400.0, "n1", NodeEventKind::Died("exit code 1".into()));
    record.nodes.sort_by_key(|event| event.at);
    record
}

#[test]
fn member_that_never_returns_fails() {
    let finding = check(&failed_restart());
    assert_eq!((finding.code, finding.fault), (Code::MemberNotRestored, Some(0)), "{finding:?}");
    assert!(!finding.figures.contains_key("redundancy_ms"), "{finding:?}");
}

#[test]
fn member_that_returns_too_late_fails() {
    let back = |at| check(&drill(&[(4500.0, absent()), (at, MemberStatus::Full)], 14_000.0));
    assert_eq!(
        [13_100.0, 13_700.0].map(|at| back(at).code),
        [Code::TooUncertain, Code::RedundancyTooSlow]
    );
    assert_eq!(back(13_700.0).figures["redundancy_ms"], 5700.0);
}

#[test]
fn flapping_member_is_back_when_it_stays() {
    let flap = |last: f64| {
        let full = MemberStatus::Full;
        let changes =
            [(4500.0, absent()), (8500.0, full.clone()), (9000.0, absent()), (last, full)];
        check(&drill(&changes, 14_000.0))
    };
    assert_eq!(flap(9500.0).figures["redundancy_ms"], 1500.0);
    assert_eq!(flap(13_700.0).verdict, Verdict::Fail);
}

#[test]
fn member_never_seen_missing_counts_as_caught_up() {
    let finding = check(&drill(&[], 12_000.0));
    assert_eq!(finding.code, Code::Ok);
    assert_eq!(
        ["redundancy_ms", "redundancy_resolution_ms"].map(|f| finding.figures[f]),
        [0.0, 600.0]
    );
}

#[test]
fn unknown_member_state_is_inconclusive() {
    let mut record = drill(&[], 12_000.0);
    record.nodes.clear();
    let finding = check(&record);
    assert_eq!(finding.code, Code::MembersNotPolled);

    let unknown = || MemberStatus::Unknown("the client asks members nothing".into());
    for node in ["n1", "n2", "n3"] {
        add_poll(&mut record, 100.0, node, unknown());
    }
    let finding = check(&record);
    assert_eq!(finding.code, Code::MemberStateUnknown);
    // A member that is certainly lost fails the check even if the state of another one is unknown.
    let mut record = drill(&[(4500.0, absent())], 13_500.0);
    add_poll(&mut record, 13_600.0, "n2", unknown());
    assert_eq!(check(&record).verdict, Verdict::Fail);
}

#[test]
fn member_not_caught_up_before_the_first_fault_is_inconclusive() {
    let mut record = drill(&[(4500.0, absent())], 13_500.0);
    record.nodes.retain(|e| e.node.as_str() != "n1" || e.at > ms(4000.0));
    let finding = check(&record);
    assert_eq!(finding.code, Code::AlreadyDegraded, "{finding:?}");
}

#[test]
fn unproven_heal_fails_only_for_restarted_members() {
    let mut record = drill(&[(4500.0, absent())], 13_500.0);
    record.faults[0].healed.as_mut().unwrap().unproven = Some("n1: not ready".into());
    let finding = check(&record);
    assert_eq!(finding.code, Code::FaultNotProven, "{finding:?}");
    add_event(&mut record, 8100.0, "n1", NodeEventKind::Started);
    let finding = check(&record);
    assert_eq!(finding.code, Code::MemberNotRestored);
}

#[test]
fn too_little_time_after_the_heal_is_inconclusive() {
    let finding = check(&drill(&[(4500.0, absent())], 10_000.0));
    assert_eq!(finding.code, Code::TooShort, "{finding:?}");
    // There was no poll after the heal, so the earlier state proves nothing.
    assert_eq!(check(&drill(&[], 8300.0)).verdict, Verdict::Inconclusive);
}

#[test]
fn next_fault_makes_the_time_an_upper_bound() {
    let second = |from: f64, to: f64, back: f64| {
        let mut record = drill(&[(4500.0, absent()), (back, MemberStatus::Full)], 30_000.0);
        record.faults.push(kill(1, ms(from), ms(to)));
        check(&record)
    };
    let finding = second(9000.0, 10_000.0, 11_000.0);
    assert_eq!(finding.verdict, Verdict::Pass, "{finding:?}");
    assert!(!finding.figures.contains_key("fault1_redundancy_ms"), "{finding:?}");
    assert_eq!(finding.figures["fault2_redundancy_ms"], 1000.0);
    let finding = second(9000.0, 10_000.0, 14_000.0);
    assert_eq!(finding.code, Code::TooShort, "{finding:?}");
    // Overlapping faults: the time starts at the last heal.
    let finding = second(6000.0, 12_000.0, 13_000.0);
    assert_eq!(finding.verdict, Verdict::Pass, "{finding:?}");
    assert_eq!(finding.figures["fault1_redundancy_ms"], 1000.0);
}

#[test]
fn fault_without_injection_or_heal_is_inconclusive() {
    let mut record = drill(&[], 12_000.0);
    record.faults[0].healed = None;
    assert_eq!(check(&record).code, Code::FaultNotHealed);
    record.faults[0].injected = None;
    assert_eq!(check(&record).code, Code::FaultNotInjected);
    record.faults.clear();
    assert_eq!(check(&record).code, Code::NoFault);
}
