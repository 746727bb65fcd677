//! Tests of the map. The fault of the sample record lasts from second 10 to second 25.

use super::*;
use crate::fixtures;
use crate::html::{self, Page};
use firedrill_record::history::Record;
use firedrill_record::history::run::{GroupRecord, NodeChange, NodeState};
use firedrill_record::history::traffic::{
    FaultScope, FaultedLink, Party, Reading, Route, TrafficSample, Volume,
};
use firedrill_record::inventory::{Inventory, Node};

const SECOND: u64 = 1_000_000_000;

fn route(caller: &str, server: &str) -> Route {
    let party = |name: &str| match name {
        "clients" => Party::Clients,
        name if name.contains('.') => Party::Outside(name.into()),
        name => Party::Node(name.into()),
    };
    Route::new(party(caller), party(server), 5432)
}

/// A run with these groups in three zones, and these routes in each second.
fn measured(groups: &[(&str, usize)], routes: impl Fn(u64) -> Vec<Route>) -> Record {
    let mut run = fixtures::record();
    let mut nodes = vec![];
    for (name, size) in groups {
        let ids: Vec<_> = (1..=*size).map(|n| NodeId::new(format!("{name}{n}"))).collect();
        nodes.extend(ids.iter().enumerate().map(|(at, id)| Node {
            id: id.clone(),
            zone: format!("dc{}", at % 3 + 1),
            endpoints: Default::default(),
        }));
        run.groups.push(GroupRecord::new(name.to_string(), ids, None));
    }
    run.header.inventory = Inventory::new(nodes);
    for second in 2..62 {
        let mut reading = Reading::default();
        reading.flows =
            routes(second).into_iter().map(|r| (r, Volume::new(1, 2, 400, 900))).collect();
        let (from, to) = (Time(second * SECOND), Time((second + 1) * SECOND));
        run.traffic.samples.push(TrafficSample::new(from, to, reading));
    }
    run
}

fn cut(record: &mut Record, victim: &str, peers: &[String]) {
    let link = |peer: &String| {
        FaultedLink::new(victim.into(), Some(Party::Node(NodeId::new(peer))), BTreeSet::new())
    };
    let mut scope = FaultScope::default();
    scope.links = peers.iter().map(link).collect();
    record.traffic.faults.push(scope);
    record.changes.push(NodeChange::new(0, victim.into(), Some(NodeState::CutOff), String::new()));
}

/// The API moves from `db1` to `db2` when the fault cuts their link.
fn failover() -> Record {
    let primary = |second| if second < 12 { "db1" } else { "db2" };
    let routes = |second| vec![route("clients", "api1"), route("api1", primary(second))];
    let mut run = measured(&[("db", 2), ("api", 1)], routes);
    cut(&mut run, "db1", &["api1".into()]);
    run
}

/// 100 nodes and 200 outside hosts.
fn large() -> Record {
    let calls = |n: usize| {
        let web = format!("web{}", n % 30 + 1);
        let api = format!("api{}", n % 61 + 1);
        let db = format!("db{}", n % 9 + 1);
        let host = format!("10.0.0.{n}");
        [route("clients", &web), route(&web, &api), route(&api, &db), route(&api, &host)]
    };
    let routes: Vec<_> = (0..200).flat_map(calls).collect();
    let mut run = measured(&[("web", 30), ("api", 61), ("db", 9)], |_| routes.clone());
    let api: Vec<_> = (1..=61).map(|n| format!("api{n}")).collect();
    ["db1", "db4", "db7"].iter().for_each(|victim| cut(&mut run, victim, &api));
    run
}

fn render(record: &Record) -> String {
    let report = &fixtures::passed();
    html::page(Page { report, run: Some(record), thresholds: &[], diagnosis: None, warnings: &[] })
        .unwrap()
}

fn arrows(record: &Record, phase: usize) -> Vec<(Kind, String)> {
    let map = map(record, 500, false).unwrap();
    let route = |title: &str| title.split(" :").next().unwrap().to_string();
    map.scenes[0].pictures[phase].arrows.iter().map(|a| (a.kind, route(&a.title))).collect()
}

#[test]
fn arrows_show_the_cut_and_the_new_path() {
    let run = failover();
    let [entry, old, new] = ["clients → api1", "api1 → db1", "api1 → db2"].map(String::from);
    let entry = (Kind::Usual, entry);
    assert_eq!(arrows(&run, 0), [entry.clone(), (Kind::Usual, old.clone())]);
    let new = (Kind::Grown, new);
    assert_eq!(arrows(&run, 1), [entry.clone(), new.clone(), (Kind::Cut, old.clone())]);
    assert_eq!(arrows(&run, 2), [(Kind::Ended, old), entry, new]);
}

#[test]
fn bypasses_and_idle_cuts_are_drawn() {
    let mut run = measured(&[("db", 3)], |_| vec![route("db1", "db2").bypassing()]);
    let mut idle = run.clone();
    cut(&mut run, "db1", &["db2".into()]);
    assert_eq!(arrows(&run, 0), [(Kind::Usual, "db1 → db2".into())]);
    assert_eq!(arrows(&run, 1), [(Kind::Bypassed, "db1 → db2".into())]);
    cut(&mut idle, "db1", &["db3".into()]);
    assert_eq!(arrows(&idle, 1)[1], (Kind::Cut, "db1 and db3, 0 B/s".into()));
}

#[test]
fn servers_are_below_their_callers() {
    let boxes = map(&failover(), 500, false).unwrap().layout.boxes;
    let y = |name: &str| boxes.iter().find(|each| each.label == name).unwrap().y;
    assert!(y("clients") < y("api1") && y("api1") < y("db1") && y("db1") == y("db2"));
}

#[test]
fn boxes_never_overlap() {
    for size in 1..=25 {
        let ring = |n| route(&format!("n{n}"), &format!("n{}", n % size + 1));
        let run = measured(&[("n", size), ("idle", 2)], |_| (1..=size).map(ring).collect());
        let Layout { boxes, width, height, .. } = map(&run, 500, false).unwrap().layout;
        for (at, a) in boxes.iter().enumerate() {
            assert!(a.x >= 0 && a.x + a.width <= width && a.y + a.height <= height, "{a:?}");
            let is_apart = |b: &layout::Rectangle| {
                (a.y - b.y).abs() > a.height || a.x > b.x + b.width || b.x > a.x + a.width
            };
            assert!(boxes[..at].iter().all(is_apart), "{boxes:?}");
        }
    }
}

#[test]
fn table_has_requests_errors_and_gaps() {
    let mut run = failover();
    run.operations.iter_mut().for_each(|operation| operation.node = Some("api1".into()));
    for sample in &mut run.traffic.samples {
        sample.reading.unmeasured.insert("db2".into());
    }
    let map = map(&run, 500, false).unwrap();
    assert_eq!(map.nodes[1], ["api1", "dc1", "api", "3", "1", "2/s", "1.3 kB/s", "1.3 kB/s"]);
    assert_eq!(map.nodes[3][5], "not measured");
    assert_eq!(map.scenes[0].pictures[0].boxes.iter().filter(|b| !b.is_measured).count(), 1);
    assert!(traffic::text(&run).unwrap().contains("1 node not measured: "));
}

#[test]
fn large_system_shows_groups() {
    let mut run = large();
    let Map { layout, scenes, .. } = map(&run, 500, false).unwrap();
    assert_eq!(layout.frames.iter().map(|f| &f.label).collect::<Vec<_>>(), ["web", "api", "db"]);
    assert_eq!((layout.boxes.len(), layout.boxes[13].label.as_str()), (14, "197 hosts"));
    assert!(scenes[0].pictures[1].boxes.iter().any(|each| each.note == "3 cut off"));
    run.faults = vec![run.faults[0].clone(); 300];
    let map = map(&run, 500, false).unwrap();
    let size = html::render("map.html", &serde_json::json!({"map": map})).unwrap().len();
    assert!(map.omitted > 0 && size < 1_000_000, "{size}");
}

#[test]
fn names_stay_text() {
    let name = "<img src=x onerror=\"a\">";
    firedrill_core::secret::remember("a.very-long-secret-host-name");
    let node = format!("{name}1");
    let hosts = ["</svg><script>.", "a.very-long-secret-host-name"];
    let page = render(&measured(&[(name, 2)], |_| hosts.map(|host| route(&node, host)).into()));
    for forbidden in ["<img", "onerror=\"", "<script>", "a.very", "t-name"] {
        assert!(!page.contains(forbidden), "{forbidden}");
    }
    assert!(page.contains("<title>&lt;img"));
}

#[test]
fn no_map_without_traffic_or_for_blind_readers() {
    assert!(!render(&fixtures::record()).contains("id=\"traffic\""));
    let mut run = failover();
    assert!(render(&run).contains("id=\"traffic\""));
    run.header.inventory = Inventory::default();
    assert!(map(&run, 500, true).is_none());
}
