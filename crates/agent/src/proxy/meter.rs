//! Counts the traffic that passes the proxies, and knows the runner's own connections to the nodes' addresses.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with};
use tokio::net::TcpStream;

use firedrill_host::open_files::with_reserve;
use firedrill_record::history::traffic::{Route, Volume};

/// The traffic of a route since it was last taken.
pub(super) type Counter = Arc<Mutex<Volume>>;

/// The counters of all routes.
#[derive(Debug, Default)]
pub struct Meter {
    counters: Mutex<BTreeMap<Route, Counter>>,
    /// The two ends of each connection that the runner has opened, and when it did.
    own: Mutex<HashMap<[SocketAddr; 2], Instant>>,
}

impl Meter {
    /// Counts a new connection, and returns the counter for its data.
    pub(super) fn open(&self, route: Route) -> Counter {
        let counter = self.counters.lock().entry(route).or_default().clone();
        counter.lock().connections += 1;
        counter
    }

    /// Returns the traffic since the previous call.
    pub(super) fn take(&self) -> Vec<(Route, Volume)> {
        let counters = self.counters.lock();
        let all = counters.iter().map(|(route, all)| (route, std::mem::take(&mut *all.lock())));
        let used = all.filter(|(_, volume)| *volume != Volume::default());
        used.map(|(route, volume)| (route.clone(), volume)).collect()
    }

    /// Connects to a node's own address, so that the connection is not taken for one that bypasses the proxies.
    pub(super) async fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        self.connect_with(new_socket(to)?, to).await
    }

    /// The same for a proof, which must also work if the load has used up all files.
    pub async fn probe(&self, to: SocketAddr) -> io::Result<TcpStream> {
        self.connect_with(with_reserve(|| new_socket(to))?, to).await
    }

    async fn connect_with(
        &self,
        stream: std::net::TcpStream,
        to: SocketAddr,
    ) -> io::Result<TcpStream> {
        {
            // The connection must be known as soon as a listing of the sockets can have it.
            let mut own = self.own.lock();
            match connect(&stream, &to) {
                Ok(()) | Err(Errno::INPROGRESS) => {}
                Err(error) => return Err(error.into()),
            }
            own.insert([stream.local_addr()?, to], Instant::now());
        }
        let stream = TcpStream::from_std(stream)?;
        stream.writable().await?;
        stream.take_error()?.map_or(Ok(stream), Err)
    }

    /// Whether the runner has opened the connection from the first address to the second.
    pub(super) fn is_own(&self, ends: &[SocketAddr; 2]) -> bool {
        self.own.lock().contains_key(ends)
    }

    /// Forgets the connections that a listing which started at this time did not have.
    pub(super) fn forget(&self, listed_at: Instant, is_listed: impl Fn(&[SocketAddr; 2]) -> bool) {
        self.own.lock().retain(|ends, opened_at| *opened_at >= listed_at || is_listed(ends));
    }
}

fn new_socket(to: SocketAddr) -> io::Result<std::net::TcpStream> {
    let family = if to.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    Ok(socket_with(family, SocketType::STREAM, flags, None)?.into())
}
