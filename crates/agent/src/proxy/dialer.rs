//! Identifies the client of an accepted connection: the node whose process holds the other end.
//!
//! The steps: from the connection's addresses to the inode of the socket ([`super::socket`]), to the process that has
//! it open (`/proc/PID/fd`), to the node (the roster). All must be in one network namespace. If the process belongs
//! to no node, it is a workload client.
//!
//! A prober inside the runner belongs to no node, so it claims its socket for a node in advance.

use std::collections::HashMap;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::Pid;

use super::socket::inode;
use crate::process::{Member, Roster, stat};
use firedrill_core::condition::Peer;

/// Assigns one of the runner's sockets to a peer.
#[derive(Debug, Clone)]
pub struct Claim {
    /// The peer that the socket represents.
    pub peer: Peer,
    /// Where to connect, instead of the node behind the front.
    pub backend: SocketAddr,
}

/// Identifies the clients of connections.
#[derive(Debug)]
pub struct Dialers {
    roster: Arc<Roster>,
    claims: Mutex<HashMap<SocketAddr, Claim>>,
    /// Recently identified processes: most clients connect repeatedly.
    recent: Mutex<Vec<Member>>,
}

/// A claim that is valid until this value is dropped.
#[derive(Debug)]
pub struct Claimed {
    dialers: Arc<Dialers>,
    socket: SocketAddr,
}

impl Drop for Claimed {
    fn drop(&mut self) {
        let mut claims = self.dialers.claims.lock();
        claims.remove(&self.socket);
    }
}

impl Dialers {
    /// Creates the lookup for the processes of this roster.
    pub fn new(roster: Arc<Roster>) -> Dialers {
        Dialers { roster, claims: Mutex::default(), recent: Mutex::default() }
    }

    /// Assigns the connections from this socket to the peer in `claim`.
    pub fn claim(self: &Arc<Self>, socket: SocketAddr, claim: Claim) -> Claimed {
        self.claims.lock().insert(socket, claim);
        Claimed { dialers: self.clone(), socket }
    }

    pub(super) fn claimed(&self, dialer: SocketAddr) -> Option<Claim> {
        self.claims.lock().get(&dialer).cloned()
    }

    /// Returns the peer that holds the socket `dialer`, which is connected to `front`. Blocks for less than a
    /// millisecond if the process connected before, and for a few milliseconds if all processes must be searched.
    pub(super) fn identify(&self, dialer: SocketAddr, front: SocketAddr) -> Peer {
        match inode(dialer, front).and_then(|inode| self.holder(inode)) {
            Some(member) => Peer::Node(member.node),
            None => Peer::Clients,
        }
    }

    fn holder(&self, inode: u64) -> Option<Member> {
        let link = format!("socket:[{inode}]");
        let recent = self.recent.lock().clone();
        let same = |m: &Member| stat(m.pid).is_some_and(|s| s.started == m.started);
        if let Some(member) = recent.iter().find(|m| has_open(m.pid, &link) && same(m)) {
            return Some(member.clone());
        }
        let members = self.roster.members();
        let mut fresh = members.iter().filter(|m| !recent.contains(m));
        let holder = fresh.find(|m| has_open(m.pid, &link)).cloned();
        *self.recent.lock() = members;
        holder
    }
}

pub(super) fn has_open(pid: Pid, link: &str) -> bool {
    let entries = fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero()));
    let mut open = entries.into_iter().flatten().flatten();
    open.any(|fd| fs::read_link(fd.path()).is_ok_and(|to| to.as_os_str() == link))
}
