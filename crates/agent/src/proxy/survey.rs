//! Finds the connections of local nodes that do not pass the proxies, in the kernel's list of sockets.
//!
//! The list keeps a closed connection for a minute, but without its owner and its bytes. So a short connection to a
//! node is seen, and further listings try to catch its caller with an open one. A short connection to another host is
//! missed.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::meter::Meter;
use firedrill_host::process::{Member, Roster};
use firedrill_host::sockets::{self, Socket};
use firedrill_record::history::traffic::{Party, Quiet, Reading, Route, Volume};
use firedrill_record::inventory::NodeId;

/// How long a reading may try to catch callers, and how many readings do that for one listener.
const CATCH_TIME: Duration = Duration::from_millis(100);
const CATCHES_MAX: u32 = 20;

/// The caller's address, and the server's.
type Ends = [SocketAddr; 2];

/// Measures the traffic of local nodes.
#[derive(Debug)]
pub struct Survey {
    meter: Arc<Meter>,
    roster: Arc<Roster>,
    nodes: BTreeSet<NodeId>,
    /// The addresses of the proxies, each with the server and the port behind it.
    fronts: HashMap<SocketAddr, (Party, u16)>,
    /// The listeners of the nodes, also those that have closed, by their addresses.
    listeners: BTreeMap<SocketAddr, Listener>,
    /// The connections of the previous listing, with the counts that were reported. `None`: there was no listing.
    known: Option<HashMap<Ends, [u64; 3]>>,
}

#[derive(Debug)]
struct Listener {
    node: NodeId,
    socket: Socket,
    /// The callers that were seen with an open connection to it.
    callers: BTreeSet<Party>,
    catches: u32,
}

impl Survey {
    /// Creates a survey of these nodes.
    pub fn new(
        meter: Arc<Meter>,
        roster: Arc<Roster>,
        nodes: BTreeSet<NodeId>,
        fronts: HashMap<SocketAddr, (Party, u16)>,
    ) -> Survey {
        Survey { meter, roster, nodes, fronts, listeners: BTreeMap::new(), known: None }
    }

    /// Returns all traffic since the previous call. Blocks for some milliseconds.
    pub fn read(&mut self) -> Reading {
        let mut reading = Reading::default();
        reading.flows = self.meter.take();
        let mut members = self.roster.members();
        // The roster also has the other processes of the drill, such as an `exec` client.
        members.retain(|member| self.nodes.contains(&member.node));
        add_unix_connections(&mut reading, &members);
        if let Err(error) = self.add_tcp_connections(&mut reading, &members) {
            tracing::debug!("cannot list the sockets: {error}");
            reading.unmeasured = self.nodes.clone();
        }
        reading
    }

    /// The connections of nodes to the proxies that receive no data.
    fn quiet_connections(
        &self,
        sockets: &[Socket],
        owners: &HashMap<u64, Party>,
    ) -> Vec<(Route, Quiet)> {
        let mut by_route = BTreeMap::<_, Quiet>::new();
        for socket in sockets.iter().filter(|socket| socket.is_quiet()) {
            if let Some(caller) = owners.get(&socket.inode)
                && let Some((server, port)) = self.fronts.get(&socket.remote)
            {
                let route = Route::new(caller.clone(), server.clone(), *port);
                by_route.entry(route).or_default().add(socket.quiet_for);
            }
        }
        by_route.into_iter().collect()
    }

    /// Adds the quiet connections to the proxies, and the TCP traffic past the proxies since the previous listing.
    fn add_tcp_connections(&mut self, reading: &mut Reading, members: &[Member]) -> io::Result<()> {
        let listed_at = Instant::now();
        // A paused node with a full backlog answers seconds later. The states are listed in the order in which a
        // connection passes them, so that none is missed.
        let pending = sockets::pending_connections()?;
        let pending: HashSet<Ends> = pending.iter().map(|end| [end.local, end.remote]).collect();
        let listeners = sockets::listeners()?;
        let mut sockets = sockets::open_connections()?;
        let mut owners = owners(members);
        reading.quiet = self.quiet_connections(&sockets, &owners);
        self.add_listeners(&listeners, &owners);
        sockets.extend(self.closed_connections()?);

        let all = self.connections(&sockets, &owners);
        self.meter.forget(listed_at, |ends| all.contains_key(ends) || pending.contains(ends));
        let all: Vec<_> = all.into_iter().filter(|(ends, _)| !self.meter.is_own(ends)).collect();
        // An open socket that no node holds may belong to a client.
        if all.iter().any(|(_, open)| open.inode != 0 && !owners.contains_key(&open.inode)) {
            owners.extend(own_sockets());
        }

        // A connection that has come and gone since the previous listing does not show its caller.
        let previous = self.known.take();
        let mut servers = HashSet::new();
        for (ends, connection) in &all {
            let is_new = previous.as_ref().is_some_and(|known| !known.contains_key(ends));
            if is_new && connection.inode == 0 {
                let [_, server] = *ends;
                servers.insert(server);
            }
        }
        self.catch_callers(servers, members)?;
        reading.flows.extend(self.measure_flows(all, previous.as_ref(), &owners));
        Ok(())
    }

    /// Remembers the listening sockets that nodes hold.
    fn add_listeners(&mut self, sockets: &[Socket], owners: &HashMap<u64, Party>) {
        for socket in sockets {
            if let Some(Party::Node(node)) = owners.get(&socket.inode).cloned() {
                let new = Listener { node, socket: *socket, callers: BTreeSet::new(), catches: 0 };
                self.listeners.entry(socket.local).or_insert(new);
            }
        }
    }

    /// Lists the closed connections in the range of the listeners' ports.
    fn closed_connections(&self) -> io::Result<Vec<Socket>> {
        let ports = || self.listeners.keys().map(SocketAddr::port);
        let (Some(low), Some(high)) = (ports().min(), ports().max()) else { return Ok(vec![]) };
        sockets::closed_connections(low, high)
    }

    /// Returns the traffic of each route since the `previous` listing, and remembers the counts for the next one. The
    /// first listing has no traffic.
    fn measure_flows(
        &mut self,
        connections: Vec<(Ends, Connection)>,
        previous: Option<&HashMap<Ends, [u64; 3]>>,
        owners: &HashMap<u64, Party>,
    ) -> BTreeMap<Route, Volume> {
        let mut flows = BTreeMap::<Route, Volume>::new();
        let mut known = HashMap::new();
        for (ends, Connection { inode, counts }) in connections {
            let earlier = previous.and_then(|previous| previous.get(&ends)).copied();
            // A connection that has come and gone had at least a request and its answer.
            let counts = counts.or(earlier).unwrap_or([0, 0, 2]);
            known.insert(ends, counts);
            // This also notes the caller at its listener, so the first listing needs it, too.
            let Some(route) = self.route(ends, inode, owners) else { continue };
            if previous.is_none() || route.caller == route.server {
                continue;
            }
            let is_new = earlier.is_none();
            let [sent, received, messages] =
                [0, 1, 2].map(|at| counts[at].saturating_sub(earlier.unwrap_or_default()[at]));
            let volume = Volume::new(u64::from(is_new), messages, sent, received);
            if volume != Volume::default() {
                *flows.entry(route).or_default() += volume;
            }
        }
        self.known = Some(known);
        flows
    }

    /// The listener of a node at the second address. `is_local`: that is certainly an address of this machine.
    fn listener(&self, [caller, server]: Ends, is_local: bool) -> Option<SocketAddr> {
        let is_local = is_local || server.ip().is_loopback() || server.ip() == caller.ip();
        let mut all = self.listeners.values().map(|listener| &listener.socket);
        all.find(|socket| is_local && socket.accepts(server)).map(|socket| socket.local)
    }

    /// The connections to the nodes' listeners, and those from nodes to other addresses than the proxies'.
    fn connections(
        &self,
        sockets: &[Socket],
        owners: &HashMap<u64, Party>,
    ) -> HashMap<Ends, Connection> {
        let mut all = HashMap::<_, Connection>::new();
        for &Socket { local, remote, inode, counts, .. } in sockets {
            if self.fronts.contains_key(&local) || self.fronts.contains_key(&remote) {
                continue;
            }
            if self.listener([remote, local], true).is_some() {
                let connection = all.entry([remote, local]).or_default();
                let counts = counts.map(|[sent, received, messages]| [received, sent, messages]);
                connection.counts = counts.or(connection.counts);
            } else if owners.contains_key(&inode) || self.listener([local, remote], false).is_some()
            {
                let connection = all.entry([local, remote]).or_default();
                connection.inode = inode;
                connection.counts = connection.counts.or(counts);
            }
        }
        all
    }

    fn route(&mut self, ends: Ends, inode: u64, owners: &HashMap<u64, Party>) -> Option<Route> {
        let [from, to] = ends;
        let owner = owners.get(&inode).cloned();
        let address = self.listener(ends, owner.is_none());
        let Some(listener) = address.and_then(|address| self.listeners.get_mut(&address)) else {
            return Some(Route::new(owner?, Party::Outside(to.ip().to_string()), to.port()));
        };
        let other = if from.ip().is_loopback() {
            Party::Outside(Party::OTHER_PROCESSES.into())
        } else {
            Party::Outside(from.ip().to_string())
        };
        let caller = match (inode, listener.callers.len()) {
            (0, 1) if from.ip().is_loopback() => listener.callers.first()?.clone(),
            (0, _) => other,
            _ => owner.unwrap_or(other),
        };
        listener.callers.extend((inode != 0).then(|| caller.clone()));
        Some(Route::new(caller, Party::Node(listener.node.clone()), to.port()).bypassing())
    }

    /// Lists the sockets again and again, to see which nodes have open connections to these servers.
    fn catch_callers(
        &mut self,
        servers: HashSet<SocketAddr>,
        members: &[Member],
    ) -> io::Result<()> {
        let is_wanted = |listener: &&mut Listener| {
            listener.catches < CATCHES_MAX && servers.iter().any(|to| listener.socket.accepts(*to))
        };
        let mut wanted: Vec<_> = self.listeners.values_mut().filter(is_wanted).collect();
        wanted.iter_mut().for_each(|listener| listener.catches += 1);
        let started_at = Instant::now();
        let mut seen = HashSet::new();
        while !wanted.is_empty() && started_at.elapsed() < CATCH_TIME {
            // Finding an owner reads all descriptors, so all new sockets of a listing share that work.
            let of_nodes = LazyCell::new(|| owners(members));
            let of_clients = LazyCell::new(|| own_sockets().collect::<HashMap<_, _>>());
            for Socket { local, remote, inode, .. } in sockets::open_connections()? {
                if let Some(listener) = wanted.iter_mut().find(|l| l.socket.accepts(remote))
                    && remote.ip().is_loopback()
                    && !self.meter.is_own(&[local, remote])
                    && seen.insert(inode)
                {
                    let owner = of_nodes.get(&inode).or_else(|| of_clients.get(&inode));
                    listener.callers.extend(owner.cloned());
                }
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }
}

/// A connection, from its caller's point of view.
#[derive(Debug, Default)]
struct Connection {
    /// The caller's socket. 0: it is closed, or on another machine.
    inode: u64,
    counts: Option<[u64; 3]>,
}

/// Adds the routes between nodes that use Unix sockets. Their traffic is unknown, so a node that has other callers
/// there is not measured.
fn add_unix_connections(reading: &mut Reading, members: &[Member]) {
    // A kernel may lack this listing.
    let all = sockets::unix_connections().unwrap_or_default();
    let owners = if all.is_empty() { HashMap::new() } else { owners(members) };
    let mut routes = BTreeSet::new();
    for ends in all {
        match ends.map(|inode| owners.get(&inode).cloned()) {
            [Some(caller), Some(server)] if caller != server => {
                routes.insert(Route::new(caller, server, Route::UNIX_SOCKET).bypassing());
            }
            // The inode 0 is a caller that has closed its end.
            [None, Some(Party::Node(server))] if ends[0] != 0 => {
                reading.unmeasured.insert(server);
            }
            _ => {}
        }
    }
    reading.flows.extend(routes.into_iter().map(|route| (route, Volume::default())));
}

/// The node of each socket that one holds.
fn owners(members: &[Member]) -> HashMap<u64, Party> {
    let all = members.iter().flat_map(|member| {
        let held = sockets::held_by(member.pid.as_raw_nonzero().get());
        held.map(|inode| (inode, Party::Node(member.node.clone())))
    });
    all.collect()
}

/// The sockets of this process, which runs the clients.
fn own_sockets() -> impl Iterator<Item = (u64, Party)> {
    sockets::held_by(std::process::id().cast_signed()).map(|inode| (inode, Party::Clients))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connection_that_waits_for_a_full_backlog_stays_known_as_own() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(0).unwrap();
        let server = listener.local_addr().unwrap();
        let meter = Arc::<Meter>::default();
        let roster = Arc::new(Roster::new("backlog", &[]));
        let mut survey = Survey::new(meter.clone(), roster, BTreeSet::new(), HashMap::new());
        let _first = meter.connect(server).await.unwrap();
        let read_and_accept = async {
            survey.read();
            listener.accept().await.unwrap()
        };
        let (second, _) = tokio::join!(biased; meter.connect(server), read_and_accept);
        assert!(meter.is_own(&[second.unwrap().local_addr().unwrap(), server]));
    }
}
