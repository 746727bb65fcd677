//! Tests of the times of faults, heals and the end.

use super::*;

fn second(at: u64) -> Time {
    Time(at * 1_000_000_000)
}

fn changed(at: u64) -> Change {
    let at = second(at);
    let evidence = vec![];
    Change { issued: at, effective: at, measured: at, evidence, unproven: None }
}

/// Two faults of 2 s each, with 3 s between the end of the first and the start of the second.
fn queued() -> Timeline {
    let plan = r#"{"scenario": "s", "seed": 1, "target": "local", "inventory": [], "load": {"secs": 20, "nanos": 0},
            "faults": [
                {"id": 0, "fault": "kill", "line": 1, "at": {"secs": 5, "nanos": 0}, "length": {"secs": 2, "nanos": 0},
                    "effect": {"known": {"what": "", "victims": [], "conditions": {}}}},
                {"id": 1, "fault": "kill", "line": 1, "at": {"secs": 10, "nanos": 0}, "length": {"secs": 2, "nanos": 0},
                    "effect": {"known": {"what": "", "victims": [], "conditions": {}}}, "after": 0}
            ]}"#;
    let plan: Plan = serde_json::from_str(plan).unwrap();
    Timeline::new(&plan, second(100))
}

/// The first fault is injected at this time.
fn timeline(injected: u64) -> Timeline {
    let mut timeline = queued();
    let effect = Effect { what: String::new(), victims: vec![], conditions: BTreeMap::new() };
    timeline.begin_injection(0).unwrap();
    timeline.end_injection(0, changed(injected), &effect, Duration::ZERO, false).unwrap();
    timeline
}

fn heal(timeline: &mut Timeline, at: u64) {
    timeline.begin_heal(0).unwrap();
    timeline.end_heal(0, changed(at)).unwrap();
}

fn next_turn(timeline: &Timeline) -> Option<Time> {
    timeline.turn(timeline.next_fault().unwrap().1)
}

#[test]
fn dependent_fault_waits_for_heal_and_planned_pause() {
    let mut timeline = timeline(105);
    assert_eq!(next_turn(&timeline), None);
    timeline.reschedule(1);
    assert!(timeline.next_fault().is_none() && timeline.queued().count() == 1);
    heal(&mut timeline, 130);
    assert_eq!(timeline.next(), Some(second(133)));
    // Once rescheduled, the fault is not postponed again.
    assert_eq!(next_turn(&timeline), Some(second(133)));
}

#[test]
fn fault_with_a_late_heal_counts_as_active() {
    let mut timeline = timeline(106);
    let times = |timeline: &Timeline, now| -> Vec<(u128, u128)> {
        let faults = timeline.remaining(second(now));
        faults.iter().map(|fault| (fault.at.as_nanos(), fault.end().as_nanos())).collect()
    };
    let s = 1_000_000_000;
    assert_eq!(times(&timeline, 107), [(7 * s, 8 * s), (10 * s, 12 * s)]);
    assert_eq!(times(&timeline, 111), [(11 * s, 11 * s + 1), (11 * s, 13 * s)]);
    heal(&mut timeline, 111);
    assert_eq!(times(&timeline, 111), [(11 * s, 13 * s)]);
}

#[test]
fn unplanned_fault_holds_later_ones_back_and_extends_the_load() {
    let mut timeline = timeline(105);
    let unplanned =
        |id, at| PlannedFault { id, at: Duration::from_secs(at), ..timeline.planned[0].clone() };
    let early = unplanned(2, 7);
    let late = unplanned(3, 19);
    timeline.add_unplanned(early, second(107));
    assert_eq!((timeline.next_fault().unwrap().1.id, timeline.end), (2, second(120)));
    timeline.begin_injection(2);
    assert!(timeline.waits_for_unplanned(&timeline.planned[1]));
    timeline.abandon_injection(2, changed(107));
    assert!(!timeline.waits_for_unplanned(&timeline.planned[1]));
    timeline.add_unplanned(late, second(119));
    assert_eq!(timeline.end, second(129));
}

#[test]
fn hold_moves_the_plan_but_keeps_no_fault_beyond_its_limit() {
    let held = |until: u64| {
        let mut timeline = timeline(105);

        timeline.max_hold = Duration::from_secs(60);
        timeline.held_since = Some(second(106));
        assert_eq!((timeline.next(), timeline.next_fault()), (Some(second(167)), None));
        timeline.resume(second(until));
        [timeline.next().unwrap(), timeline.next_fault().unwrap().0, timeline.end]
    };
    assert_eq!(held(116), [117, 120, 130].map(second));
    assert_eq!(held(206), [167, 210, 220].map(second));
}

#[test]
fn requested_fault_starts_during_a_hold() {
    let mut timeline = queued();
    timeline.hold(second(106));
    timeline.add_unplanned(PlannedFault { id: 2, ..timeline.planned[0].clone() }, second(150));
    assert_eq!((timeline.next(), timeline.end), (Some(second(150)), second(120)));
}

#[test]
fn skipped_fault_releases_its_successor() {
    let mut timeline = queued();
    timeline.skip(0);
    assert_eq!(next_turn(&timeline), Some(second(110)));
    assert_eq!(timeline.active().count(), 0);
}

#[test]
fn late_heal_extends_recovery_time() {
    let ends = |healed: u64| {
        let mut timeline = timeline(105);
        heal(&mut timeline, healed);
        timeline.end
    };
    assert_eq!([ends(112), ends(114), ends(140)], [second(120), second(122), second(148)]);
}
