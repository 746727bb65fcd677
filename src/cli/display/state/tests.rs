//! Tests of the state, and events for the tests of its views.

use super::super::event_text::{Severity, describe};
use super::*;
use firedrill_record::history::{Change, End, Header, LoadSpan, NodeEvent, Record};
use firedrill_record::inventory::{Inventory, Node as Member};
use firedrill_text::quantity::Ratio;

pub fn at(ms: u64, kind: EventKind) -> Event {
    Event { at: Time(ms * 1_000_000), kind }
}

pub fn started() -> EventKind {
    let member = |id: &str, zone: &str| Member {
        id: id.into(),
        zone: zone.into(),
        endpoints: BTreeMap::new(),
    };
    let nodes = [("n1", "dc1"), ("n2", "dc1"), ("n3", "dc2"), ("n4", "dc2"), ("n5", "dc3")];
    let header = Header {
        run: "r1".into(),
        scenario: "leader-datacenter-loss".into(),
        seed: 42,
        target: "local".into(),
        inventory: Inventory::new(nodes.map(|(id, zone)| member(id, zone)).to_vec()),
        ..Record::of_operations("register", vec![]).header
    };
    let faults = vec![span(0, "kill the zone of the leader", 10), span(1, "pause n5", 40)];
    let load = Duration::from_secs(60);
    EventKind::Started(Box::new(Start {
        ends_with_tests: false,
        header,
        load,
        faults,
        notes: vec![],
        groups: vec![],
        requests: vec![],
    }))
}

pub const LOAD: LoadSpan = LoadSpan { began: Time(1_000_000_000), ended: None };

fn span(id: u32, what: &str, second: u64) -> FaultSpan {
    FaultSpan {
        id,
        fault: "kill".into(),
        what: what.into(),
        line: 1,
        nodes: vec![],
        planned_at: Duration::from_secs(second),
        planned_for: Duration::from_secs(10),
        injected: None,
        healed: None,
    }
}

pub fn progress(ms: u64, rate: f64) -> Event {
    at(
        ms,
        EventKind::Progress(Progress {
            regions: vec![],
            elapsed: Duration::from_millis(ms.saturating_sub(1_000)),
            ok: ms / 2,
            failed: 3,
            unknown: 1,
            dropped: 7,
            in_flight: 4,
            rate,
            success: Some(Ratio::new(rate / 500.0)),
            p50: Some(Duration::from_micros(2_100)),
            p99: Some(Duration::from_millis(35)),
        }),
    )
}

pub fn injected(ms: u64, id: u32, what: &str, unproven: Option<&str>) -> Event {
    let effective = Time(12_000_000);
    let unproven = unproven.map(String::from);
    let change =
        Change { issued: Time(0), effective, measured: effective, evidence: vec![], unproven };
    let fault = Box::new(FaultSpan { injected: Some(change), ..span(id, what, 0) });
    at(ms, EventKind::Injected { fault, conditions: Some(BTreeMap::new()) })
}

pub fn node(ms: u64, id: &str, kind: NodeEventKind) -> Event {
    at(ms, EventKind::Node(NodeEvent { at: Time(ms * 1_000_000), node: id.into(), kind }))
}

/// A drill in progress: one active fault, a new leader, and a node that crashed by itself.
pub fn in_the_middle() -> Vec<Event> {
    let EventKind::Started(b) = started() else { panic!() };
    vec![
        at(0, EventKind::Started(b.clone())),
        at(900, EventKind::NodesReady(b.header.inventory)),
        node(950, "n1", NodeEventKind::Leads),
        at(1_000, EventKind::LoadStarted(LOAD)),
        progress(2_000, 500.0),
        at(11_000, EventKind::Injecting { id: 0, what: "kill n1, n2 (dc1)".into() }),
        injected(11_015, 0, "kill n1, n2 (dc1)", None),
        node(11_016, "n1", NodeEventKind::Ended("signal 9".into())),
        node(11_016, "n2", NodeEventKind::Ended("signal 9".into())),
        progress(12_000, 40.0),
        node(12_400, "n3", NodeEventKind::Leads),
        node(12_900, "n5", NodeEventKind::Died("signal 6".into())),
        progress(13_000, 450.0),
    ]
}

#[test]
fn state_tracks_faults_nodes_and_leader() {
    let mut state = State::default();
    in_the_middle().iter().for_each(|event| state.update(event));
    assert_eq!(state.faults[&0].state, FaultState::Active);
    assert_eq!(state.faults[&0].injected_at, Some(Time(11_015_000_000)));
    assert_eq!(state.faults[&1].state, FaultState::Planned);
    assert_eq!(state.active().count(), 1);
    let of = |id: &str| (state.processes[id], state.leaders.contains(id));
    let expected = [(Process::Ended, false), (Process::Up, true), (Process::Died, false)];
    assert_eq!([of("n1"), of("n3"), of("n5")], expected);
    assert_eq!(state.elapsed(), Duration::from_secs(12));
}

#[test]
fn problems_are_alarms() {
    let severity = |event: &EventKind| describe(event, false).unwrap().0;
    assert_eq!(severity(&EventKind::LoadStarted(LOAD)), Severity::Plain);
    assert_eq!(severity(&injected(1, 0, "x", None).kind), Severity::Change);
    assert_eq!(severity(&injected(1, 0, "x", Some("n1 still answers")).kind), Severity::Alarm);
    assert_eq!(
        severity(&EventKind::Ended(End {
            at: Time(0),
            aborted: None,
            left_behind: vec!["n1".into()]
        })),
        Severity::Alarm
    );
    assert!(describe(&progress(1, 1.0).kind, false).is_none());
}

#[test]
fn event_text_is_a_single_line() {
    let (_, text) = describe(&EventKind::Aborting("a\n\u{1b}[31m b\r".into()), false).unwrap();
    assert_eq!(text, "ABORTING: a b\u{fffd}");
}
