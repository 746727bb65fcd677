//! Identifies the client of an accepted connection: the node whose process holds the other end.
//!
//! The steps: from the connection's addresses to the inode of the socket ([`super::socket`]), to the process that has
//! it open (`/proc/PID/fd`), to the node (the roster). All must be in one network namespace. If the process belongs
//! to no node, it is a workload client.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::socket::Lookup;
use firedrill_core::condition::Peer;
use firedrill_host::process::{Member, Roster};
use firedrill_host::sockets::held_by;
use firedrill_record::inventory::NodeId;

/// Identifies the clients of connections, one at a time, so that one reading of a process serves a whole burst.
#[derive(Debug)]
pub(super) struct Dialers(Arc<Mutex<Search>>);

#[derive(Debug)]
struct Search {
    roster: Arc<Roster>,
    lookup: Lookup,
    /// The processes with the sockets that they had at their last reading. The latest caller is the first.
    processes: Vec<(Member, HashSet<u64>)>,
}

impl Dialers {
    pub fn new(roster: Arc<Roster>) -> Dialers {
        Dialers(Arc::new(Search { roster, lookup: Lookup::new(), processes: vec![] }.into()))
    }

    /// Returns the peer that holds the socket `dialer`, which is connected to `front`.
    pub async fn identify(&self, dialer: SocketAddr, front: SocketAddr) -> Peer {
        let mut search = self.0.clone().lock_owned().await;
        let holder = tokio::task::spawn_blocking(move || search.holder(dialer, front)).await;
        // Client programs and commands belong to the run, but to no node.
        let node = holder.ok().flatten().filter(|node| !node.as_str().is_empty());
        node.map_or(Peer::Clients, Peer::Node)
    }
}

impl Search {
    fn holder(&mut self, dialer: SocketAddr, front: SocketAddr) -> Option<NodeId> {
        let inode = self.lookup.inode(dialer, front)?;
        let known = self.processes.iter().position(|(_, sockets)| sockets.contains(&inode));
        let index = known.or_else(|| self.read(0, inode)).or_else(|| {
            let mut members = self.roster.members();
            self.processes.retain(|(member, _)| members.contains(member));
            members.retain(|member| self.processes.iter().all(|(known, _)| known != member));
            let first_new = self.processes.len();
            self.processes.extend(members.into_iter().rev().map(|new| (new, HashSet::new())));
            self.read(first_new, inode)
        })?;
        self.processes[..=index].rotate_right(1);
        Some(self.processes[0].0.node.clone())
    }

    /// Reads the processes after the first `skipped` ones, until one has this socket. Returns its index.
    fn read(&mut self, skipped: usize, inode: u64) -> Option<usize> {
        (skipped..self.processes.len()).find(|index| {
            let (member, sockets) = &mut self.processes[*index];
            *sockets = held_by(member.pid.as_raw_pid()).collect();
            sockets.contains(&inode) && member.exists()
        })
    }
}
