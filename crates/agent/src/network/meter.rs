//! Turns the kernel's packet counters into the node's traffic since the previous reading.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;

use super::dns;
use super::netfilter::Netfilter;
use super::netfilter::traffic::{ACK, COUNTERS_MAX, Key, PSH, SYN};
use super::protocol::{EPHEMERAL, NodeFlow, NodeTraffic, Transport};
use firedrill_host::sockets;
use firedrill_record::history::traffic::{Quiet, Volume};

/// Limits the size of a reading. The users of a node that listens on a high port look like servers.
const QUIET_SERVERS_MAX: usize = 100;

/// Counts from its first reading until the agent exits.
#[derive(Debug, Default)]
pub(super) struct Meter {
    /// The packets and bytes at the previous reading. `None`: there was none.
    totals: Option<HashMap<Key, [u64; 2]>>,
}

impl Meter {
    /// `probes`: the agent's own ports, whose traffic does not count.
    pub(super) fn read(
        &mut self,
        filter: &mut Netfilter,
        probes: [(Transport, u16); 2],
    ) -> io::Result<NodeTraffic> {
        let failed_queries = dns::take_failed_queries();
        let Some(totals) = &mut self.totals else {
            let listeners = sockets::listeners()?.into_iter().map(|socket| socket.local.port());
            filter.start_counting(&listeners.collect(), probes)?;
            self.totals = Some(HashMap::new());
            return Ok(NodeTraffic { failed_queries, ..NodeTraffic::default() });
        };
        let counters = filter.traffic()?;
        let is_complete = counters.len() < COUNTERS_MAX as usize;
        let mut flows = BTreeMap::<_, Volume>::new();
        for (key, [packets, bytes]) in counters {
            let before = totals.insert(key, [packets, bytes]).unwrap_or_default();
            let [packets, bytes] =
                [packets.saturating_sub(before[0]), bytes.saturating_sub(before[1])];
            if packets > 0 {
                *flows.entry((key.peer, key.port, key.is_server)).or_default() +=
                    volume(key, packets, bytes);
            }
        }
        // A public server meets ever new peers.
        if totals.len() > COUNTERS_MAX as usize / 2 {
            filter.reset_traffic()?;
            totals.clear();
        }
        let flow = |((peer, port, is_server), volume)| NodeFlow { peer, port, is_server, volume };
        Ok(NodeTraffic {
            flows: flows.into_iter().map(flow).collect(),
            failed_queries,
            is_complete,
            quiet: quiet_connections(),
        })
    }
}

fn quiet_connections() -> Vec<(SocketAddr, Quiet)> {
    let mut by_server = BTreeMap::<_, Quiet>::new();
    // They only explain a failure, so an error must not cost the other counts.
    for socket in sockets::established_from(EPHEMERAL).unwrap_or_default() {
        if socket.is_quiet() && !socket.remote.ip().is_loopback() {
            by_server.entry(socket.remote).or_default().add(socket.quiet_for);
        }
    }
    by_server.into_iter().take(QUIET_SERVERS_MAX).collect()
}

fn volume(key: Key, packets: u64, bytes: u64) -> Volume {
    let only_if = |condition, count| if condition { count } else { 0 };
    let is_from_caller = key.is_incoming == key.is_server;
    Volume::new(
        only_if(key.flags & (SYN | ACK) == SYN, packets),
        only_if(key.flags & PSH != 0, packets),
        only_if(is_from_caller, bytes),
        only_if(!is_from_caller, bytes),
    )
}
