//! The live state of all directed links, combined from the conditions of both ends.
//!
//! Invariant: the link from `a` to `b` combines `a`'s condition for traffic to `b` with `b`'s condition for traffic
//! from `a`. A node's link to itself is always healthy.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::callers::Callers;
use super::delay::Bucket;
use super::meter::Meter;
use crate::plaintext::Tap;
use firedrill_core::condition::{Link, Links, Peer, Port};
use firedrill_record::inventory::NodeId;

/// All directed links between the nodes of a run, and between each node and the clients.
#[derive(Debug)]
pub struct Switchboard {
    requested: Mutex<BTreeMap<NodeId, Links>>,
    live: HashMap<(Peer, Peer), LinkState>,
    /// Searches the traffic between nodes.
    pub tap: Arc<Tap>,
    /// Counts all traffic.
    pub meter: Arc<Meter>,
    /// Has the rules for the calls to dependencies.
    pub callers: Callers,
}

#[derive(Debug, Default)]
struct LinkState {
    /// The state for each port that was used. `None`: for traffic without a port of a node.
    by_port: Mutex<HashMap<Option<Port>, watch::Sender<Link>>>,
    power_loss: watch::Sender<()>,
    bucket: Arc<Mutex<Bucket>>,
}

impl LinkState {
    /// `link`: the state of the port, if it was not used before.
    fn subscribe(&self, port: Option<&Port>, link: Link) -> watch::Receiver<Link> {
        let mut by_port = self.by_port.lock();
        by_port.entry(port.cloned()).or_insert_with(|| watch::Sender::new(link)).subscribe()
    }
}

/// A directed link, as its connections see it.
#[derive(Debug, Clone)]
pub(super) struct LiveLink {
    /// Current state.
    pub link: watch::Receiver<Link>,
    /// Changes when the sender loses power.
    pub power_loss: watch::Receiver<()>,
    /// The bandwidth that all connections share.
    pub bucket: Arc<Mutex<Bucket>>,
    /// For a link between two nodes: what searches its traffic, and its name.
    pub tap: Option<(Arc<Tap>, Arc<str>)>,
}

impl Switchboard {
    /// Creates healthy links between these nodes and the clients.
    pub fn new(nodes: &[NodeId]) -> Switchboard {
        let peers: Vec<Peer> =
            nodes.iter().cloned().map(Peer::Node).chain([Peer::Clients]).collect();
        let live = peers
            .iter()
            .flat_map(|a| peers.iter().map(move |b| (a.clone(), b.clone())))
            .map(|pair| (pair, LinkState::default()))
            .collect();
        Switchboard {
            requested: Mutex::default(),
            live,
            tap: Arc::default(),
            meter: Arc::default(),
            callers: Callers::new(nodes),
        }
    }

    /// Sets the links in one node's condition. The change is in effect when this returns, also for open connections.
    /// Idempotent. Entries for peers outside this run are ignored. Returns the node's previous links.
    pub fn set(&self, node: &NodeId, links: &Links) -> Links {
        let mut requested = self.requested.lock();
        let previous = requested.insert(node.clone(), links.clone());
        let changed = Peer::Node(node.clone());
        for ((from, to), live) in &self.live {
            if from != to && (*from == changed || *to == changed) {
                for (port, state) in &*live.by_port.lock() {
                    let link = effective(&requested, from, to, port.as_ref());
                    state.send_if_modified(|old| std::mem::replace(old, link) != link);
                }
            }
        }
        previous.unwrap_or_default()
    }

    /// Makes a node forget its open connections, without telling their other ends. Its links must be cut.
    pub fn cut_power(&self, node: &Peer) {
        let own = self.live.iter().filter(|((from, to), _)| from == node && to != node);
        own.for_each(|(_, live)| live.power_loss.send_replace(()));
    }

    /// Heals all links.
    pub fn heal(&self) {
        self.requested.lock().clear();
        for live in self.live.values() {
            for state in live.by_port.lock().values() {
                state.send_if_modified(|old| std::mem::take(old) != Link::default());
            }
        }
    }

    /// Returns the state of a link that the conditions require, for the traffic of one port or for all traffic.
    pub fn requested(&self, from: &Peer, to: &Peer, port: Option<&Port>) -> Link {
        effective(&self.requested.lock(), from, to, port)
    }

    /// The ports that have faults of their own at any node.
    pub fn faulted_ports(&self) -> BTreeSet<Port> {
        self.requested.lock().values().flat_map(Links::ports).cloned().collect()
    }

    /// Returns a live link. Peers outside this run have a link that is always healthy.
    pub(super) fn live_link(&self, from: &Peer, to: &Peer, port: Option<&Port>) -> LiveLink {
        let healthy = || self.live.get(&(Peer::Clients, Peer::Clients));
        let live = self.live.get(&(from.clone(), to.clone()));
        // While this lock is held, `set` cannot miss the state of a new port.
        let requested = self.requested.lock();
        let link = live.map_or_else(Link::default, |_| effective(&requested, from, to, port));
        let live = live.or_else(healthy);
        let live_link = |live: &LinkState| LiveLink {
            link: live.subscribe(port, link),
            power_loss: live.power_loss.subscribe(),
            bucket: live.bucket.clone(),
            tap: matches!((from, to), (Peer::Node(a), Peer::Node(b)) if a != b)
                .then(|| (self.tap.clone(), format!("{from} to {to}").into())),
        };
        live.map_or_else(|| live_link(&LinkState::default()), live_link)
    }

    /// Sets a link's live state to something other than the conditions require, to simulate a broken proxy.
    #[doc(hidden)]
    pub fn sabotage(&self, from: &Peer, to: &Peer, link: Link) {
        let mut by_port = self.live[&(from.clone(), to.clone())].by_port.lock();
        by_port.entry(None).or_default().send_replace(link);
    }
}

fn effective(
    requested: &BTreeMap<NodeId, Links>,
    from: &Peer,
    to: &Peer,
    port: Option<&Port>,
) -> Link {
    let links_of = |peer: &Peer| {
        let Peer::Node(id) = peer else { return None };
        let links = requested.get(id)?;
        match port {
            Some(port) if links.ports().contains(port) => Some(Cow::Owned(links.on_port(port))),
            _ => Some(Cow::Borrowed(links)),
        }
    };
    let sent = links_of(from).and_then(|links| links.to.get(to).copied()).unwrap_or_default();
    let arrives = links_of(to).and_then(|links| links.from.get(from).copied()).unwrap_or_default();
    if from == to { Link::default() } else { sent.join(arrives) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    fn node(name: &str) -> Peer {
        Peer::Node(name.into())
    }

    #[test]
    fn link_combines_conditions_of_both_ends() {
        let board = Switchboard::new(&["a".into(), "b".into()]);
        let delayed = Link { latency: Span::millis(5), ..Link::default() };
        let to_b = Links { to: [(node("b"), delayed)].into(), ..Links::default() };
        let from_a = Links { from: [(node("a"), Link::CUT)].into(), ..Links::default() };
        board.set(&"a".into(), &to_b);
        board.set(&"b".into(), &from_a);
        let both = delayed.join(Link::CUT);
        assert_eq!(*board.live_link(&node("a"), &node("b"), None).link.borrow(), both);
        assert_eq!(*board.live_link(&node("b"), &node("a"), None).link.borrow(), Link::default());
        board.set(&"b".into(), &Links::default());
        assert_eq!(*board.live_link(&node("a"), &node("b"), None).link.borrow(), delayed);
        board.heal();
        assert_eq!(*board.live_link(&node("a"), &node("b"), None).link.borrow(), Link::default());
    }

    #[test]
    fn client_links_follow_the_node_condition() {
        let board = Switchboard::new(&["a".into()]);
        let cut = Links { from: [(Peer::Clients, Link::CUT)].into(), ..Links::default() };
        board.set(&"a".into(), &cut);
        assert_eq!(*board.live_link(&Peer::Clients, &node("a"), None).link.borrow(), Link::CUT);
        assert_eq!(
            *board.live_link(&node("a"), &Peer::Clients, None).link.borrow(),
            Link::default()
        );
    }

    #[test]
    fn fault_of_a_port_spares_the_other_ports() {
        let board = Switchboard::new(&["a".into()]);
        let [client, admin] = ["client", "admin"].map(|name| Port::Name(name.into()));
        let live = |port| board.live_link(&Peer::Clients, &node("a"), Some(port)).link;
        let open_before = live(&client);
        let cut = Links::cut([Peer::Clients].into_iter());
        board.set(&"a".into(), &cut.only_on(&[client.clone()].into()));
        assert_eq!(*open_before.borrow(), Link::CUT);
        assert_eq!(*live(&admin).borrow(), Link::default());
        board.heal();
        assert_eq!(*open_before.borrow(), Link::default());
    }

    #[test]
    fn node_reaches_itself_during_isolation() {
        let board = Switchboard::new(&["a".into()]);
        let cut = Links { from: [(node("a"), Link::CUT)].into(), ..Links::default() };
        board.set(&"a".into(), &cut);
        assert_eq!(*board.live_link(&node("a"), &node("a"), None).link.borrow(), Link::default());
    }
}
