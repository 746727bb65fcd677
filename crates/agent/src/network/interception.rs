//! Leads the node's connections to its dependencies through the agent's proxy.
//!
//! The kernel redirects only new connections, so those that are open at the start are reset. After the heal, new
//! connections take their normal way, and those in the proxy stay there until they end.
//!
//! A container calls as soon as it starts, before it has an agent. So a dependency that is a node has a proxy, too
//! ([`Reception`]). It takes only the connections that come from a caller, but not from that caller's proxy.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::sleep;

use super::conntrack::{may_have_called, opened_connections};
use super::netfilter::traffic::{PROBE_MARK, PROXY_MARK};
use super::netfilter::{Netfilter, PROXY_HOP_LIMIT};
use super::reset;
use crate::calls::{Batch, Interceptor, Route, Rules};
use crate::error::NetworkError;
use firedrill_core::runtime;

const BACKLOG: u32 = 4096;
/// Delay before the next `accept` after an error.
const ERROR_BACKOFF: Duration = Duration::from_millis(10);
/// An address that no host has (RFC 5737), and how long a redirection within the namespace takes at most.
const UNUSED_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const REDIRECTION_TIME: Duration = Duration::from_millis(5);

/// The proxy, which listens from the first rules until the agent exits.
#[derive(Debug, Default)]
pub(super) struct Interception {
    interceptor: Arc<Interceptor>,
    /// Its address for each IP version.
    listeners: Vec<SocketAddr>,
    /// Whether the kernel cannot destroy sockets, as that of Docker Desktop.
    lacks_destroy: bool,
    /// The connections that the packet filter then resets.
    filtered: BTreeSet<(u16, SocketAddr)>,
    /// The dependency of each route, with the refused connections to it that are recorded.
    refused: Vec<(String, u64)>,
    /// Whether a link fault may have refused further ones.
    may_have_refused: bool,
}

impl Interception {
    /// With `lacks_destroy`, it does not try to destroy sockets.
    pub(super) fn new(lacks_destroy: bool) -> Interception {
        Interception { lacks_destroy, ..Interception::default() }
    }

    /// Replaces the rules. Idempotent.
    pub(super) fn set(&mut self, rules: Rules, filter: &mut Netfilter) -> Result<(), NetworkError> {
        let routes = rules.routes.clone();
        let unseen: Vec<_> = routes.iter().filter(|route| !route.is_received).cloned().collect();
        let has_called = || {
            !unseen.is_empty()
                && may_have_called(|to| {
                    to.ip() != UNUSED_ADDRESS && unseen.iter().any(|route| route.may_have(to))
                })
        };
        let mut is_late = false;
        let mut opened = None;
        if self.listeners.is_empty() {
            let before = opened_connections();
            is_late = has_called();
            opened = before.zip(Some(refuse_mesh(&routes)?)).map(|(before, own)| before + own);
            self.listeners = listen(&self.interceptor, Ipv4Addr::LOCALHOST, Ipv6Addr::LOCALHOST)?;
        }
        self.record_refused(filter, self.may_have_refused);
        self.interceptor.set(rules);
        filter.intercept(&routes, &self.listeners).map_err(NetworkError::Intercept)?;
        self.refused = routes.iter().map(|route| (route.name.clone(), 0)).collect();
        // A call may also have passed since the first look.
        is_late |= opened.is_some() && opened != opened_connections() && has_called();
        self.reset_others(&unseen, filter).map_err(NetworkError::ResetConnections)?;
        if is_late {
            self.interceptor.note_gap();
        }
        Ok(())
    }

    /// Records the connections that link faults have kept from the proxy. `is_refusing`: they still do.
    pub(super) fn record_refused(&mut self, filter: &mut Netfilter, is_refusing: bool) {
        let was_refusing = std::mem::replace(&mut self.may_have_refused, is_refusing);
        if self.refused.is_empty() || !was_refusing && !is_refusing {
            return;
        }
        let Ok(counts) = filter.refused_calls(self.refused.len()) else {
            return self.interceptor.note_gap();
        };
        for ((name, recorded), count) in self.refused.iter_mut().zip(counts) {
            self.interceptor.note_refused(name, count.saturating_sub(*recorded));
            *recorded = count;
        }
    }

    /// See [`Interceptor::take`].
    pub(super) fn take(&self, is_last: bool) -> Batch {
        self.interceptor.take(is_last)
    }

    /// Resets the node's connections to these dependencies that do not pass the proxy.
    fn reset_others(&mut self, routes: &[Route], filter: &mut Netfilter) -> io::Result<()> {
        let before = std::mem::take(&mut self.filtered);
        for route in routes {
            let open = self.find_others(|to| route.addresses.contains(&to))?;
            let unsupported = || Err(rustix::io::Errno::OPNOTSUPP.into());
            let count = match if self.lacks_destroy { unsupported() } else { reset::destroy(&open) }
            {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    let all = open.iter().map(|one| (one.local.port(), one.remote));
                    self.filtered.extend(all.clone());
                    all.filter(|one| !before.contains(one)).count() as u32
                }
                count => count?,
            };
            self.interceptor.note_resets(&route.name, count);
        }
        if self.filtered == before { Ok(()) } else { filter.reset(&self.filtered) }
    }

    fn find_others(
        &self,
        matches: impl Fn(SocketAddr) -> bool,
    ) -> io::Result<Vec<reset::Connection>> {
        let mut open = reset::connections()?;
        let is_own = |mark| [PROBE_MARK, PROXY_MARK].contains(&mark);
        open.retain(|one| {
            matches(one.remote)
                && one.local.ip() != one.remote.ip()
                && one.is_held
                && !is_own(one.mark)
        });
        // A second listing has the proxy's ends of all connections in the first one.
        let accepted =
            reset::connections()?.into_iter().filter(|end| self.listeners.contains(&end.local));
        let redirected: std::collections::HashSet<_> = accepted.map(|end| end.remote).collect();
        open.retain(|one| !redirected.contains(&one.local));
        Ok(open)
    }
}

/// The proxy in front of a node that is a dependency. It only records.
#[derive(Debug, Default)]
pub(super) struct Reception {
    interceptor: Arc<Interceptor>,
    listeners: Vec<SocketAddr>,
    callers: BTreeSet<IpAddr>,
}

impl Reception {
    /// Replaces the rules. Idempotent.
    pub(super) fn set(
        &mut self,
        rules: Rules,
        callers: BTreeSet<IpAddr>,
        filter: &mut Netfilter,
    ) -> Result<(), NetworkError> {
        if self.listeners.is_empty() {
            refuse_mesh(&rules.routes)?;
            // The kernel redirects to the address of the interface.
            self.listeners =
                listen(&self.interceptor, Ipv4Addr::UNSPECIFIED, Ipv6Addr::UNSPECIFIED)?;
        }
        if self.callers != callers || self.interceptor.rules() != rules {
            filter
                .receive(&rules.routes, &callers, &self.listeners)
                .map_err(NetworkError::Intercept)?;
            self.interceptor.set(rules);
            self.callers = callers;
        }
        Ok(())
    }

    /// See [`Interceptor::take`].
    pub(super) fn take(&self, is_last: bool) -> Batch {
        self.interceptor.take(is_last)
    }
}

/// Serves redirected connections at these addresses, and returns them with their ports.
fn listen(
    interceptor: &Arc<Interceptor>,
    v4: Ipv4Addr,
    v6: Ipv6Addr,
) -> Result<Vec<SocketAddr>, NetworkError> {
    let serve = |address: IpAddr| {
        let socket = new_socket(address)?;
        if address.is_ipv6() {
            SockRef::from(&socket).set_only_v6(true)?;
        }
        socket.bind((address, 0).into())?;
        let address = socket.local_addr()?;
        runtime::spawn(accept(socket.listen(BACKLOG)?, interceptor.clone()));
        io::Result::Ok(address)
    };
    // A namespace without IPv6 has no such calls either.
    Ok([serve(v4.into()).map_err(NetworkError::Intercept)?]
        .into_iter()
        .chain(serve(v6.into()))
        .collect())
}

/// Fails if a mesh redirects the ports of these routes. Returns how many connections it has tried.
fn refuse_mesh(routes: &[Route]) -> Result<u64, NetworkError> {
    let ports = || routes.iter().flat_map(Route::ports);
    if ports().any(is_redirected) {
        Err(NetworkError::RedirectedByMesh)
    } else {
        Ok(ports().count() as u64)
    }
}

fn new_socket(address: IpAddr) -> io::Result<TcpSocket> {
    if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
}

/// Whether another proxy in the namespace takes the connections to this port, as the sidecar of a mesh does. Each of
/// the two would then get the connections of the other. The attempt does not pass the first router.
fn is_redirected(port: u16) -> bool {
    let attempt = || {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_ttl_v4(1)?;
        socket.set_mark(PROBE_MARK)?;
        socket.connect_timeout(&SocketAddr::from((UNUSED_ADDRESS, port)).into(), REDIRECTION_TIME)
    };
    attempt().is_ok()
}

async fn accept(listener: TcpListener, interceptor: Arc<Interceptor>) {
    loop {
        let Ok((caller, _)) =
            listener.accept().await.inspect_err(|e| interceptor.note_if_exhausted(e))
        else {
            sleep(ERROR_BACKOFF).await;
            continue;
        };
        let Some(address) = destination(&caller) else { continue };
        let connect = async move {
            let socket = new_socket(address.ip())?;
            SockRef::from(&socket).set_mark(PROXY_MARK)?;
            if address.is_ipv4() {
                SockRef::from(&socket).set_ttl_v4(PROXY_HOP_LIMIT)?
            } else {
                SockRef::from(&socket).set_unicast_hops_v6(PROXY_HOP_LIMIT)?
            }
            socket.connect(address).await
        };
        let interceptor = interceptor.clone();
        runtime::spawn(async move { interceptor.serve(caller, address, connect.boxed()).await });
    }
}

/// The address to which a caller has connected. `None`: that of the proxy itself.
fn destination(caller: &TcpStream) -> Option<SocketAddr> {
    let socket = SockRef::from(caller);
    let own = caller.local_addr().ok()?;
    let original = if own.is_ipv4() { socket.original_dst_v4() } else { socket.original_dst_v6() };
    original.ok()?.as_socket().filter(|address| *address != own)
}
