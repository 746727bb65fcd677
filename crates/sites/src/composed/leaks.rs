//! Finds out whether an address leads to a node, through any NAT or TCP proxy: a caller holds a few connections to it,
//! and they appear at that node for just that time.
//!
//! Rejected: comparing the amounts of traffic at both ends, because clients and other callers add to them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep_until, timeout};

use firedrill_agent::control::Agent;
use firedrill_agent::network::protocol::{Done, Order};
use firedrill_record::inventory::NodeId;

/// How many connections the caller holds, and for how long.
const CONNECTIONS: usize = 4;
const HOLD: Duration = Duration::from_millis(700);
/// How long they may take to appear at the node, and to disappear.
const TRAVEL: Duration = Duration::from_millis(350);

/// A port at which a node may listen.
pub(super) struct Listener {
    pub site: usize,
    pub node: NodeId,
    pub agent: Arc<Agent>,
    pub port: u16,
}

/// Opens the connections.
pub(super) enum Caller {
    Node(Arc<Agent>),
    Clients,
}

impl Caller {
    async fn call(&self, to: SocketAddr) {
        let end = Instant::now() + HOLD;
        match self {
            Caller::Node(agent) => drop(agent.request(Order::Call { to, wait: HOLD }).await),
            Caller::Clients => {
                let _connection = timeout(HOLD, TcpStream::connect(to)).await;
                sleep_until(end).await;
            }
        }
    }
}

/// Returns a listener to which an address leads. Other callers may come and go in the same way, so it must happen
/// twice, and not without the caller. All traces of a drill share `turns`, because their connections look alike.
pub(super) async fn trace<'a>(
    caller: &Caller,
    to: SocketAddr,
    listeners: &'a [Listener],
    turns: &RwLock<()>,
) -> Option<&'a Listener> {
    // Most addresses lead to no node, and they can find that out at the same time.
    let together = turns.read().await;
    let mut found = observe(Some((caller, to)), listeners).await;
    drop(together);
    found.first_key_value()?;
    let _alone = turns.write().await;
    for caller in [Some((caller, to)), None, Some((caller, to))] {
        found.first_key_value()?;
        let next = observe(caller, listeners).await;
        found.retain(|source, _| next.contains_key(source) == caller.is_some());
    }
    listeners.get(*found.first_key_value()?.1)
}

/// The sites and the source addresses that had enough connections during the call, each with one of its listeners.
async fn observe(
    call: Option<(&Caller, SocketAddr)>,
    listeners: &[Listener],
) -> BTreeMap<(usize, IpAddr), usize> {
    let before = connections(listeners).await;
    let start = Instant::now();
    let calls = call.iter().flat_map(|(caller, to)| (0..CONNECTIONS).map(|_| caller.call(*to)));
    let during = async {
        sleep_until(start + TRAVEL).await;
        connections(listeners).await
    };
    let (_, during) = tokio::join!(join_all(calls), during);
    sleep_until(start + HOLD + TRAVEL).await;
    let mut sources = BTreeMap::<_, Vec<usize>>::new();
    for (at, source) in &(&during - &before) - &connections(listeners).await {
        sources.entry((listeners[at].site, source.ip())).or_default().push(at);
    }
    let enough = if call.is_some() { CONNECTIONS } else { CONNECTIONS / 2 };
    sources
        .into_iter()
        .filter(|(_, all)| all.len() >= enough)
        .map(|(source, all)| (source, all[0]))
        .collect()
}

/// The source of each connection, with the position of its listener.
async fn connections(listeners: &[Listener]) -> BTreeSet<(usize, SocketAddr)> {
    let callers =
        listeners.iter().enumerate().map(async |(at, Listener { agent, port, .. })| match timeout(
            HOLD,
            agent.request(Order::Callers { port: *port }),
        )
        .await
        {
            Ok(Ok(Done::Callers(all))) => all.into_iter().map(|source| (at, source)).collect(),
            _ => vec![],
        });
    join_all(callers).await.into_iter().flatten().collect()
}
