//! Leads the node's connections to its dependencies through the agent's proxy.
//!
//! The kernel redirects only new connections, so those that are open at the start are reset. After the heal, new
//! connections take their normal way, and those in the proxy stay there until they end.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::sleep;

use super::conntrack::may_have_called;
use super::netfilter::Netfilter;
use super::netfilter::traffic::{PROBE_MARK, PROXY_MARK};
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
}

impl Interception {
    /// With `lacks_destroy`, it does not try to destroy sockets.
    pub(super) fn new(lacks_destroy: bool) -> Interception {
        Interception { lacks_destroy, ..Interception::default() }
    }

    /// Replaces the rules. Idempotent.
    pub(super) fn set(&mut self, rules: Rules, filter: &mut Netfilter) -> Result<(), NetworkError> {
        let mut is_late = false;
        if self.listeners.is_empty() {
            let is_known = |to| rules.routes.iter().any(|route| route.may_have(to));
            is_late = may_have_called(is_known);
            if rules.routes.iter().flat_map(|route| route.ports()).any(is_redirected) {
                return Err(NetworkError::RedirectedByMesh);
            }
            self.listen().map_err(NetworkError::Intercept)?;
        }
        let routes = rules.routes.clone();
        self.interceptor.set(rules);
        filter.intercept(&routes, &self.listeners).map_err(NetworkError::Intercept)?;
        self.reset_others(&routes, filter).map_err(NetworkError::ResetConnections)?;
        if is_late {
            self.interceptor.note_gap();
        }
        Ok(())
    }

    /// See [`Interceptor::take`].
    pub(super) fn take(&self, is_last: bool) -> Batch {
        self.interceptor.take(is_last)
    }

    fn listen(&mut self) -> io::Result<()> {
        let bind = |address: IpAddr| {
            let socket = new_socket(address)?;
            socket.bind((address, 0).into())?;
            socket.listen(BACKLOG)
        };
        // A namespace without IPv6 has no such calls either.
        for listener in
            [bind(Ipv4Addr::LOCALHOST.into())?].into_iter().chain(bind(Ipv6Addr::LOCALHOST.into()))
        {
            self.listeners.push(listener.local_addr()?);
            runtime::spawn(accept(listener, self.interceptor.clone()));
        }
        Ok(())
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
        let redirected = std::collections::HashSet::<_>::from_iter(accepted.map(|end| end.remote));
        open.retain(|one| !redirected.contains(&one.local));
        Ok(open)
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
            socket.connect(address).await
        };
        let interceptor = interceptor.clone();
        runtime::spawn(async move { interceptor.serve(caller, address, connect.boxed()).await });
    }
}

/// The address to which a caller has connected. `None`: that of the proxy itself.
fn destination(caller: &TcpStream) -> Option<SocketAddr> {
    let (socket, own) = (SockRef::from(caller), caller.local_addr().ok()?);
    let original = if own.is_ipv4() { socket.original_dst_v4() } else { socket.original_dst_v6() };
    original.ok()?.as_socket().filter(|address| *address != own)
}
