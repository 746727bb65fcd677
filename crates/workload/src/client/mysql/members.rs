//! Derives the primary, the members and their states from the servers' reports.
//!
//! A primary accepts writes and replicates from no other server. MySQL has no term or timeline that would order two
//! primaries, so the one with more replicas leads. In Galera, all synced members are primaries of one cluster.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::position::Position;
use super::status::{Fields, Status};
use crate::client::addresses::{node_at, server_behind};
use crate::client::membership::{Identity, members};
use crate::error::{Error, MysqlError};
use firedrill_core::address_book::AddressBook;
use firedrill_record::history::{MemberStatus, Members};
use firedrill_record::inventory::NodeId;

/// What answered at a node's port `client`.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) node: NodeId,
    /// Whether this is the node's server, or another one behind a proxy.
    pub(super) identity: Identity,
    pub(super) status: Result<Status, Error>,
}

impl Report {
    pub(super) fn new(book: &AddressBook, node: &NodeId, status: Result<Status, Error>) -> Report {
        let server = status.as_ref().map(|status| Identity::Server(server_of(book, node, status)));
        Report { node: node.clone(), identity: server.unwrap_or(Identity::Unknown), status }
    }

    /// Whether the node's own server answered.
    pub(super) fn is_direct(&self) -> bool {
        self.identity == Identity::Server(Some(self.node.clone()))
    }
}

/// Returns the node of the server that answered at `node`. `None`: no node is known to run it. A server that listens on
/// all addresses reports none of them, but its host name, its port, and the host from which the connection came.
fn server_of(book: &AddressBook, node: &NodeId, status: &Status) -> Option<NodeId> {
    let variables = &status.role.variables;
    let has_own_hosts = book.locations().values().any(|location| !location.hosts.is_empty());
    if has_own_hosts {
        // Docker resolves the address of a container to a name such as `shop-proxy-1.shop_default`.
        let words = |name: &str| format!("-{}-", name.replace(['.', '_'], "-"));
        let is_proxy = node_at(book, &status.peer).as_ref() == Some(node)
            || words(&status.peer).contains(&words(node.as_str()));
        return node_at(book, variables.get("hostname")).or((!is_proxy).then(|| node.clone()));
    }
    let host = variables.get("bind_address").parse::<IpAddr>().ok();
    let host = host.filter(|host| !host.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
    let port = variables.get("port").parse().ok();
    server_behind(book, node, port.map(|port| SocketAddr::new(host, port)))
}

/// The reports of all nodes with a port `client`.
#[derive(Debug)]
pub(super) struct Topology {
    pub(super) reports: Vec<Report>,
    /// The node to which the clients write.
    in_use: Option<NodeId>,
}

impl Topology {
    pub(super) fn new(mut reports: Vec<Report>, in_use: Option<NodeId>) -> Topology {
        // If one server seems to be that of two nodes, one of them is a proxy that was not recognized.
        let is_ambiguous = |report: &Report| {
            let identity = |report: &Report| {
                if !report.is_direct() {
                    return None;
                }
                let status = report.status.as_ref().ok()?;
                Some(status.role.identity().map(String::from))
            };
            let own = identity(report);
            own.is_some() && reports.iter().filter(|other| identity(other) == own).count() > 1
        };
        let ambiguous: Vec<bool> = reports.iter().map(is_ambiguous).collect();
        for (report, _) in reports.iter_mut().zip(ambiguous).filter(|(_, ambiguous)| *ambiguous) {
            report.identity = Identity::Unknown;
        }
        Topology { reports, in_use }
    }

    /// Returns each server that answered once, with the report that says most about its node.
    fn servers(&self) -> Vec<(&Report, &Status)> {
        let answered = self.reports.iter().filter_map(|r| Some((r, r.status.as_ref().ok()?)));
        let mut answered: Vec<_> = answered.collect();
        answered.sort_by_key(|(report, _)| !matches!(report.identity, Identity::Server(Some(_))));
        let mut servers: Vec<(&Report, &Status)> = vec![];
        for (report, status) in answered {
            if servers.iter().all(|(_, known)| known.role.identity() != status.role.identity()) {
                servers.push((report, status));
            }
        }
        servers
    }

    /// Returns the servers that accept writes, with one for each Galera cluster: the one in use, or else the first.
    fn primaries(&self) -> Vec<(&Report, &Status)> {
        let mut writable = self.servers();
        writable.retain(|(_, status)| status.role.check_writable(self.reports.len() > 1).is_ok());
        writable.sort_by_key(|(report, _)| Some(&report.node) != self.in_use.as_ref());
        let mut primaries: Vec<(&Report, &Status)> = vec![];
        for (report, status) in writable {
            if !primaries.iter().any(|(_, known)| is_same_cluster(known, status)) {
                primaries.push((report, status));
            }
        }
        primaries
    }

    /// Returns the primary that most servers follow. `None`: there is none, or two have as many.
    fn primary(&self) -> Option<(&Report, &Status)> {
        let servers = self.servers();
        let followers = |primary: &Status| {
            let follows = |status: &Status| {
                let mut channels = status.role.channels.iter().flatten();
                is_same_cluster(primary, status)
                    || channels.any(|c| stopped_thread(c).is_none() && is_source(primary, c))
            };
            servers.iter().filter(|(_, status)| follows(status)).count()
        };
        let mut primaries = self.primaries();
        primaries.sort_by_key(|(_, status)| followers(status));
        let best = primaries.pop()?;
        primaries.last().is_none_or(|(_, next)| followers(next) < followers(best.1)).then_some(best)
    }

    /// Returns a node for each server or cluster that accepts writes.
    pub(super) fn primary_nodes(&self) -> Vec<NodeId> {
        self.primaries().into_iter().map(|(report, _)| report.node.clone()).collect()
    }

    /// Returns the node of the primary.
    pub(super) fn leader(&self) -> Option<NodeId> {
        match &self.primary()?.0.identity {
            Identity::Server(server) => server.clone(),
            Identity::Unknown => None,
        }
    }

    /// Fails if clients could not tell the primary from the other servers.
    pub(super) fn check_single_primary(&self) -> Result<(), Error> {
        for (report, status) in self.servers() {
            let writable = status.role.check_writable(self.reports.len() > 1);
            if let Err(hidden @ Error::Mysql(MysqlError::HiddenReplication(_))) = writable {
                return Err(hidden.at_server(&report.node));
            }
        }
        match self.primaries().as_slice() {
            [(first, _), (second, _), ..] => {
                Err(MysqlError::SeveralPrimaries(first.node.clone(), second.node.clone()).into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the membership of the nodes.
    pub(super) fn members(&self, book: &AddressBook) -> Members {
        let size = self.primary().filter(|(_, primary)| !is_in_group(primary));
        let size = size.and_then(|(_, primary)| {
            let galera = primary.role.galera.as_ref();
            let primaries = galera.map_or(Some(1), |galera| galera.number("wsrep_cluster_size"))?;
            let replicas = self.servers().into_iter().map(|(_, status)| status.replicas);
            Some(primaries + replicas.sum::<Option<usize>>()?)
        });
        let identities = self.reports.iter().map(|r| (r.node.clone(), r.identity.clone()));
        members(book, &identities.collect::<Vec<_>>(), size)
    }

    /// Returns how far a node is behind the primary, with the unit, or its state if it has another problem.
    pub(super) fn lag(&self, report: &Report) -> Result<(u64, &'static str), MemberStatus> {
        let status = report.status.as_ref().map_err(|error| match error {
            Error::Mysql(MysqlError::LoginRefused(_) | MysqlError::UnsupportedPlugin(_))
            | Error::TlsMismatch(_) => MemberStatus::Unknown(error.to_string()),
            _ => MemberStatus::Absent(error.to_string()),
        })?;
        let unknown = |reason: &str| Err(MemberStatus::Unknown(reason.into()));
        if report.identity == Identity::Unknown {
            return unknown("two nodes reach this server; give the port `client` only to servers");
        }
        if report.identity == Identity::Server(None) {
            return unknown("another server answers; without a proxy, name its host like the node");
        }
        if !report.is_direct() {
            return unknown("another server answers at its port `client`");
        }
        if is_in_group(status) {
            return unknown("the client `mysql` cannot judge the members of Group Replication");
        }
        if status.role.galera.is_none() && status.role.channels.is_none() {
            return unknown(&status.role.hidden_replication().to_string());
        }
        status.role.check_galera().map_err(|error| MemberStatus::Behind(error.to_string()))?;
        if let Err(hidden @ Error::AtServer { .. }) = self.check_single_primary() {
            return unknown(&hidden.to_string());
        }
        let Some((leader, primary)) = self.primary() else {
            return behind("there is no single primary".into());
        };
        let is_primary = status.role.identity() == primary.role.identity();
        if is_primary && status.has_fallen_back {
            return behind("semi-synchronous replication has fallen back to asynchronous".into());
        }
        let positions = match &status.role.galera {
            Some(galera) => {
                self.check_galera_member(status, galera, primary, &leader.node)?;
                status.galera_position().zip(primary.galera_position())
            }
            None if is_primary => return Ok((0, "")),
            None => {
                let source = self.check_replica(status, primary, &leader.node)?;
                status.position.clone().zip(source.position.clone())
            }
        };
        match positions.and_then(|(own, goal)| Some((own.lag(&goal)?, own.unit()))) {
            Some(lag) => Ok(lag),
            None => {
                unknown("its position cannot be compared with the primary's; use GTIDs on both")
            }
        }
    }

    fn check_galera_member(
        &self,
        status: &Status,
        galera: &Fields,
        primary: &Status,
        leader: &NodeId,
    ) -> Result<(), MemberStatus> {
        let state = galera.get("wsrep_local_state_comment");
        let servers = self.servers().into_iter();
        let members = servers.filter(|(_, other)| is_same_cluster(status, other)).count();
        if !is_same_cluster(status, primary) {
            behind(format!("it is not in the Galera cluster of {leader}"))
        } else if galera.number("wsrep_cluster_size").is_none_or(|size| size < members) {
            behind("the Galera cluster has several primary components".into())
        } else if state != "Synced" {
            behind(format!("its state in Galera is {state}"))
        } else {
            Ok(())
        }
    }

    /// Returns the server with which to compare a replica: the primary or the member of Galera that it follows, also
    /// through other replicas.
    fn check_replica<'a>(
        &'a self,
        status: &Status,
        primary: &Status,
        leader: &NodeId,
    ) -> Result<&'a Status, MemberStatus> {
        let channels = status.role.channels.as_deref().unwrap_or_default();
        if status.role.check_writable(true).is_ok() {
            return behind(format!(
                "it accepts writes like a primary, but the primary is {leader}"
            ));
        }
        if let Some(reason) = channels.iter().find_map(stopped_thread) {
            return behind(reason);
        }
        let servers = self.servers();
        let source_of = |replica: &Status| {
            let channels = replica.role.channels.as_deref().unwrap_or_default();
            let mut all = servers.iter().map(|(_, status)| *status);
            all.find(|source| channels.iter().any(|channel| is_source(source, channel)))
        };
        let chain = std::iter::successors(source_of(status), |source| source_of(source));
        let is_root = |source: &Status| {
            source.role.identity() == primary.role.identity() || is_same_cluster(source, primary)
        };
        let mut chain = chain.take(servers.len()).enumerate();
        let Some((relays, root)) = chain.find(|(_, source)| is_root(source)) else {
            return behind(format!("it does not replicate from the primary {leader}"));
        };
        let (Some(own), Some(goal)) = (&status.position, &root.position) else { return Ok(root) };
        if relays > 0 && matches!(own, Position::File(..)) {
            let reason = "it follows another replica, which needs `gtid_mode=ON` to be judged";
            return Err(MemberStatus::Unknown(reason.into()));
        }
        // The transactions of the other members of Galera may arrive here before the root reports them.
        if root.role.galera.is_some() {
            return Ok(root);
        }
        match own.errant_origin(goal, root.role.origin()) {
            Some(origin) => behind(format!(
                "it has errant transactions of server {origin}, which the primary {leader} lacks"
            )),
            None => Ok(root),
        }
    }
}

fn behind<T>(reason: String) -> Result<T, MemberStatus> {
    Err(MemberStatus::Behind(reason))
}

fn is_in_group(status: &Status) -> bool {
    !status.role.variables.get("group_replication_group_name").is_empty()
}

/// Whether both servers are in a primary component of the same Galera cluster.
fn is_same_cluster(a: &Status, b: &Status) -> bool {
    fn cluster(status: &Status) -> Option<&str> {
        let galera = status.role.galera.as_ref()?;
        status.role.check_galera().ok()?;
        Some(galera.get("wsrep_cluster_state_uuid"))
    }
    cluster(a).is_some() && cluster(a) == cluster(b)
}

fn is_source(server: &Status, channel: &Fields) -> bool {
    channel.get("source_server_id") == server.role.variables.get("server_id")
}

/// Describes the thread of a replica that does not run.
fn stopped_thread(channel: &Fields) -> Option<String> {
    let threads = [
        ("I/O", "replica_io_running", "last_io_error"),
        ("SQL", "replica_sql_running", "last_sql_error"),
    ];
    let (name, state, error) =
        threads.into_iter().find(|(_, state, _)| channel.get(state) != "Yes")?;
    let state = if channel.get(state) == "No" { "has stopped" } else { "is not connected" };
    Some(match channel.get(error) {
        "" => format!("its {name} thread {state}"),
        error => format!("its {name} thread {state}: {error}"),
    })
}
