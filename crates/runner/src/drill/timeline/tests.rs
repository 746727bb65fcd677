//! Tests of the times of faults, heals and the end.

use super::*;
use firedrill_record::history::Change;

fn second(at: u64) -> Time {
    Time(at * 1_000_000_000)
}

fn changed(at: u64) -> Change {
    let (at, evidence) = (second(at), vec![]);
    Change { issued: at, effective: at, measured: at, evidence, unproven: None }
}

/// Two faults of 2 s each, with 3 s between the end of the first and the start of the second.
fn timeline() -> Timeline {
    let plan = r#"{"scenario": "s", "seed": 1, "target": "local", "inventory": [], "load": {"secs": 20, "nanos": 0},
            "faults": [
                {"id": 0, "fault": "kill", "line": 1, "at": {"secs": 5, "nanos": 0}, "length": {"secs": 2, "nanos": 0},
                    "effect": {"known": {"what": "", "victims": [], "conditions": {}}}},
                {"id": 1, "fault": "kill", "line": 1, "at": {"secs": 10, "nanos": 0}, "length": {"secs": 2, "nanos": 0},
                    "effect": {"known": {"what": "", "victims": [], "conditions": {}}}, "after": 0}
            ]}"#;
    let plan: Plan = serde_json::from_str(plan).unwrap();
    let mut timeline = Timeline::new(&plan, second(100));
    timeline.pending.pop_front();
    timeline
}

#[test]
fn dependent_fault_waits_for_heal_and_planned_pause() {
    let mut timeline = timeline();
    let fault = timeline.pending.pop_front().unwrap();
    assert_eq!(timeline.turn(&fault), None);
    timeline.reschedule(fault);
    assert!(timeline.next().is_none() && timeline.waiting.len() == 1);
    timeline.spans.get_mut(&0).unwrap().healed = Some(changed(130));
    timeline.release_dependents(0);
    assert_eq!((timeline.next(), timeline.waiting.len()), (Some(second(133)), 0));
    // Once rescheduled, the fault is not postponed again.
    let fault = timeline.pending.pop_front().unwrap();
    assert_eq!(timeline.turn(&fault), Some(second(133)));
}

#[test]
fn fault_with_a_late_heal_counts_as_active() {
    let mut timeline = timeline();
    timeline.spans.get_mut(&0).unwrap().injected = Some(changed(106));
    let times = |timeline: &Timeline, now| -> Vec<(u128, u128)> {
        let faults = timeline.remaining(second(now));
        faults.iter().map(|fault| (fault.at.as_nanos(), fault.end().as_nanos())).collect()
    };
    let s = 1_000_000_000;
    assert_eq!(times(&timeline, 107), [(7 * s, 8 * s), (10 * s, 12 * s)]);
    assert_eq!(times(&timeline, 111), [(11 * s, 11 * s + 1), (11 * s, 13 * s)]);
    timeline.finished.insert(0);
    assert_eq!(times(&timeline, 111), [(11 * s, 13 * s)]);
}

#[test]
fn unplanned_fault_holds_later_ones_back_and_extends_the_load() {
    let mut timeline = timeline();
    let unplanned =
        |id, at| PlannedFault { id, at: Duration::from_secs(at), ..timeline.faults[0].clone() };
    let (early, late) = (unplanned(2, 7), unplanned(3, 19));
    timeline.add_unplanned(early, second(107));
    assert_eq!((timeline.pending.pop_front().unwrap().id, timeline.end), (2, second(120)));
    assert!(timeline.waits_for_unplanned(&timeline.pending[0]));
    timeline.finished.insert(2);
    assert!(!timeline.waits_for_unplanned(&timeline.pending[0]));
    timeline.add_unplanned(late, second(119));
    assert_eq!(timeline.end, second(129));
}

#[test]
fn hold_moves_the_plan_but_keeps_no_fault_beyond_its_limit() {
    let held = |until: u64| {
        let mut timeline = timeline();
        timeline.spans.get_mut(&0).unwrap().injected = Some(changed(105));
        timeline.heals.insert((second(107), 0));
        (timeline.max_hold, timeline.held_since) = (Duration::from_secs(60), Some(second(106)));
        assert_eq!((timeline.next(), timeline.next_fault()), (Some(second(167)), None));
        timeline.resume(second(until));
        [timeline.next().unwrap(), timeline.next_fault().unwrap().0, timeline.end]
    };
    assert_eq!(held(116), [117, 120, 130].map(second));
    assert_eq!(held(206), [167, 210, 220].map(second));
}

#[test]
fn requested_fault_starts_during_a_hold() {
    let mut timeline = timeline();
    (timeline.held_since, timeline.is_steered) = (Some(second(106)), true);
    timeline.add_unplanned(PlannedFault { id: 2, ..timeline.faults[0].clone() }, second(150));
    assert_eq!((timeline.next(), timeline.end), (Some(second(150)), second(120)));
}

#[test]
fn skipped_fault_releases_its_successor() {
    let mut timeline = timeline();
    timeline.pending.push_front(timeline.faults[0].clone());
    timeline.skip(0);
    assert_eq!(timeline.turn(&timeline.pending[0]), Some(second(110)));
    assert_eq!(timeline.active().count(), 0);
}

#[test]
fn late_heal_extends_recovery_time() {
    let ends = |healed: u64| {
        let mut timeline = timeline();
        timeline.extend_recovery(0, second(healed));
        timeline.end
    };
    assert_eq!([ends(112), ends(114), ends(140)], [second(120), second(122), second(148)]);
}
