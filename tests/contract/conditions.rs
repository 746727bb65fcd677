//! The contract between a target and a drill, as a table of conditions. The target applies and confirms each
//! condition, also when it is applied twice. Conditions can be combined and healed. If something else reverts a
//! condition, the target reports it as no longer confirmed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use firedrill::condition::{Condition, Dns, Life, Link, Links, NamePattern, Peer, Resolution};
use firedrill::inventory::NodeId;
use firedrill::target::Proof;
use firedrill_text::quantity::Span;
use futures::future::{join_all, try_join_all};

use crate::targets::TestTarget;
use firedrill_testkit::WAIT_TIMEOUT;

/// The conditions of the nodes, and whether the target replaces their processes.
struct Row {
    name: &'static str,
    conditions: fn(&[NodeId; 3]) -> Conditions,
    is_replaced: bool,
    /// If false, the row does not apply to local processes, which share the machine's resolvers.
    local: bool,
}

/// Nodes without an entry are healthy.
type Conditions = BTreeMap<NodeId, Condition>;

const TABLE: [Row; 9] = [
    Row { name: "running", conditions: |_| Conditions::new(), is_replaced: false, local: true },
    Row { name: "cut", conditions: |nodes| cut(nodes, true), is_replaced: false, local: true },
    Row { name: "one way", conditions: |nodes| cut(nodes, false), is_replaced: false, local: true },
    Row { name: "late", conditions: delayed, is_replaced: false, local: true },
    Row { name: "without names", conditions: dns_failure, is_replaced: false, local: false },
    Row {
        name: "paused",
        conditions: |nodes| life_state(nodes, Life::Paused),
        is_replaced: false,
        local: true,
    },
    Row {
        name: "crashed",
        conditions: |nodes| life_state(nodes, Life::Crashed),
        is_replaced: true,
        local: true,
    },
    Row {
        name: "stopped",
        conditions: |nodes| life_state(nodes, Life::Stopped),
        is_replaced: true,
        local: true,
    },
    Row {
        name: "killed",
        conditions: |nodes| life_state(nodes, Life::Killed),
        is_replaced: true,
        local: true,
    },
];

/// Isolates the last node from the others. With `both` set to false, only the traffic from the last node is cut.
fn cut([one, two, victim]: &[NodeId; 3], both: bool) -> Conditions {
    let toward = |peers: [&NodeId; 1]| -> BTreeMap<Peer, Link> {
        peers.map(|peer| (Peer::Node(peer.clone()), Link::CUT)).into()
    };
    let victim_links = [one, two].map(|peer| (Peer::Node(peer.clone()), Link::CUT));
    let with = |links: Links| Condition { links, ..Condition::default() };
    let others = |links: &Links| [one, two].map(|node| (node.clone(), with(links.clone())));
    let mut at_victim = Links { to: victim_links.clone().into(), ..Links::default() };
    let mut at_others = Links { from: toward([victim]), ..Links::default() };
    if both {
        at_victim.from = victim_links.into();
        at_others.to = toward([victim]);
    }
    others(&at_others).into_iter().chain([(victim.clone(), with(at_victim))]).collect()
}

/// Delays the packets from the last node to the others.
fn delayed([one, two, victim]: &[NodeId; 3]) -> Conditions {
    let link = Link { latency: Span::millis(80), ..Link::default() };
    let to = [one, two].map(|peer| (Peer::Node(peer.clone()), link)).into();
    let links = Links { to, ..Links::default() };
    [(victim.clone(), Condition { links, ..Condition::default() })].into()
}

fn dns_failure([.., victim]: &[NodeId; 3]) -> Conditions {
    let dns = Dns { names: [(NamePattern::all(), Resolution::Silence)].into() };
    [(victim.clone(), Condition { dns, ..Condition::default() })].into()
}

fn life_state([.., victim]: &[NodeId; 3], life: Life) -> Conditions {
    [(victim.clone(), Condition { life, ..Condition::default() })].into()
}

fn joined(mut one: Conditions, other: Conditions) -> Conditions {
    for (node, condition) in other {
        let known = one.remove(&node).unwrap_or_default();
        one.insert(node, known.join(condition));
    }
    one
}

impl TestTarget {
    /// Applies the complete condition of each node.
    async fn apply(&self, conditions: &Conditions, what: &str) {
        let healthy = Condition::default();
        let all = self.nodes.iter().map(|node| {
            let condition = conditions.get(node).unwrap_or(&healthy);
            self.target.apply(node, condition)
        });
        try_join_all(all).await.unwrap_or_else(|e| panic!("{}, {what}: {e}", self.name));
    }

    async fn proofs(&self) -> Vec<Proof> {
        join_all(self.nodes.iter().map(|node| self.target.prove(node))).await
    }

    async fn proven(&self, what: &str) {
        let proofs = self.proofs().await;
        for (node, proof) in self.nodes.iter().zip(&proofs) {
            let Proof { measured, unproven, lapses } = proof;
            let is_ok = unproven.is_none() && lapses.is_empty();
            assert!(is_ok, "{}, {what}: {node} is not as asked: {proof:?}", self.name);
            assert!(!measured.is_empty(), "{}, {what}: {node}: nothing was measured", self.name);
        }
    }

    /// Waits until the target reports that a condition is unconfirmed or has lapsed.
    async fn assert_detected(&self, what: &str) {
        let started_at = Instant::now();
        loop {
            let proofs = self.proofs().await;
            if proofs.iter().any(|proof| proof.unproven.is_some() || !proof.lapses.is_empty()) {
                return;
            }
            let is_late = started_at.elapsed() > WAIT_TIMEOUT;
            assert!(!is_late, "{}, {what}: still believed: {proofs:?}", self.name);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn healed(&self, what: &str) {
        self.apply(&Conditions::new(), what).await;
        self.proven(&format!("{what}, healed")).await;
    }

    async fn applies_row(&self, row: &Row) {
        let conditions = (row.conditions)(&self.nodes);
        let before = (self.which)(&self.nodes[2]);
        self.apply(&conditions, row.name).await;
        self.proven(row.name).await;
        self.apply(&conditions, row.name).await;
        self.proven(&format!("{}, applied again", row.name)).await;
        self.healed(row.name).await;
        let after = (self.which)(&self.nodes[2]);
        let is_as_declared = (before != after) == row.is_replaced;
        assert!(is_as_declared, "{}, {}: {before} became {after}", self.name, row.name);
    }

    /// When one of two overlapping conditions ends, the other one stays active.
    async fn combines_conditions(&self) {
        let cut = cut(&self.nodes, true);
        let paused = life_state(&self.nodes, Life::Paused);
        self.apply(&joined(cut.clone(), paused.clone()), "cut and paused").await;
        self.proven("cut and paused").await;
        self.apply(&cut, "cut, not paused any more").await;
        self.proven("cut, not paused any more").await;
        self.apply(&paused, "paused, not cut any more").await;
        self.proven("paused, not cut any more").await;
        self.healed("joined").await;
    }

    /// Another process reverts a condition.
    async fn detects_outside_changes(&self) {
        for (what, conditions, undo) in [
            ("goes on", life_state(&self.nodes, Life::Paused), &self.resume),
            ("is joined", cut(&self.nodes, true), &self.reconnect),
        ] {
            let Some(undo) = undo else { continue };
            self.apply(&conditions, what).await;
            self.proven(what).await;
            undo(&self.nodes[2]);
            self.assert_detected(what).await;
            self.apply(&Conditions::new(), what).await;
            // The target may report the same lapse a second time, but not more often.
            self.proofs().await;
            self.proven(&format!("{what}, healed")).await;
        }
    }
}

/// Checks a target against the whole table.
pub async fn assert_contract(test_target: TestTarget, is_local: bool) {
    let rows = || TABLE.iter().filter(|row| row.local || !is_local);
    let inventory =
        test_target.target.start().await.unwrap_or_else(|e| panic!("{}: {e}", test_target.name));
    assert_eq!(inventory.ids().collect::<Vec<_>>(), test_target.nodes.iter().collect::<Vec<_>>());
    let upcoming = rows().map(|row| (row.conditions)(&test_target.nodes)).reduce(joined).unwrap();
    test_target
        .target
        .prepare(upcoming)
        .await
        .unwrap_or_else(|e| panic!("{}: {e}", test_target.name));
    for row in rows() {
        test_target.applies_row(row).await;
    }
    test_target.combines_conditions().await;
    test_target.detects_outside_changes().await;
    let left = test_target.target.stop().await;
    assert!(left.is_empty(), "{}: {left:?}", test_target.name);
    (test_target.nothing_left)();
}
