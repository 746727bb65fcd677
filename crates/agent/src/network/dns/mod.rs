//! The agent's DNS proxy, which takes the place of the node's resolvers during a DNS fault. For affected names it
//! sends a forged answer or none; it forwards all other messages unchanged, in both directions.
//!
//! Invariants: queries reach the agent only while a DNS fault is active, and only through packet filter rules
//! ([`super::netfilter`]). The number and age of forwarded queries are bounded. Nothing here delays an order or the
//! lease.
//!
//! After a heal the proxy stays up briefly, with only the rules for its answers. Queries sent before the heal get the
//! real answer, and no client waits for a query that was lost in the switch.
//!
//! Not supported: a cache, and resolvers that are not listed in resolv.conf(5).

mod datagrams;
mod look_up;
mod question;
mod resolv_conf;
mod streams;
mod upstream;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use self::resolv_conf::ResolvConf;
use super::netfilter::{Netfilter, Redirection};
use crate::error::DnsError;
use firedrill_core::condition::Dns;
use firedrill_core::runtime;
pub(super) use look_up::look_up;

const PORT: u16 = 53;
/// Attempts to find a port that is free for both UDP and TCP.
const PORT_TRIES: u32 = 16;
/// Interval between checks for unanswered queries after a heal.
const SWEEP: Duration = Duration::from_millis(100);
/// Maximum time the proxy stays up after a heal.
const RELEASE: Duration = Duration::from_secs(15);

/// What a server task needs to act as a resolver.
#[derive(Clone)]
struct Post {
    /// The real resolver.
    resolver: SocketAddr,
    /// The DNS faults that are active now.
    told: watch::Receiver<Arc<Dns>>,
    under_way: TaskTracker,
}

/// The resolvers that the agent replaces.
#[derive(Debug, Default)]
pub(super) struct Resolvers {
    places: BTreeMap<IpAddr, Place>,
    sweep: Option<Instant>,
}

/// The proxy for one resolver.
#[derive(Debug)]
struct Place {
    agent: SocketAddr,
    suffers: watch::Sender<Arc<Dns>>,
    /// When the last DNS fault for this resolver ended.
    released: Option<Instant>,
    /// Queries without an answer yet.
    under_way: TaskTracker,
    _serving: [AbortOnDropHandle<()>; 2],
}

impl Resolvers {
    /// Replaces the active DNS faults with `dns`. On an error the previous faults stay active.
    pub(super) fn hold(&mut self, dns: Dns, filter: &mut Netfilter) -> Result<(), DnsError> {
        let (dns, asked) = match dns.is_healthy() {
            true => (dns, vec![]),
            false => {
                let conf = ResolvConf::read()?;
                (conf.searched(dns), conf.nameservers)
            }
        };
        let held = self.take(&asked).and_then(|()| self.redirect(dns, &asked, filter));
        // Also after an error: a proxy that was started in vain must be removed.
        self.plan_sweep();
        held
    }

    /// Starts a proxy for each of these resolvers, unless it has one.
    fn take(&mut self, asked: &[IpAddr]) -> Result<(), DnsError> {
        let mut unreachable = None;
        for resolver in asked {
            if self.places.contains_key(resolver) {
                continue;
            }
            match Place::take(*resolver) {
                Ok(place) => drop(self.places.insert(*resolver, place)),
                // Without this address family, no process can reach the resolver anyway.
                Err(why) if is_without_family(&why) => unreachable = Some((resolver, why)),
                Err(cause) => return Err(DnsError::StartProxy { resolver: *resolver, cause }),
            }
        }
        match unreachable {
            Some((resolver, cause)) if !asked.iter().any(|one| self.places.contains_key(one)) => {
                Err(DnsError::NoProxy { resolver: *resolver, cause })
            }
            _ => Ok(()),
        }
    }

    fn redirect(
        &mut self,
        dns: Dns,
        asked: &[IpAddr],
        filter: &mut Netfilter,
    ) -> Result<(), DnsError> {
        let before: Vec<_> = self.places.values().map(Place::state).collect();
        let dns = Arc::new(dns);
        for (resolver, place) in &mut self.places {
            // Set the faults before the redirection, so that they apply to the first query.
            match asked.contains(resolver) {
                true => place.set((dns.clone(), None)),
                false => place.release(),
            }
        }
        filter.redirect(&self.redirections(|_| true)).map_err(|why| {
            self.places.values_mut().zip(before).for_each(|(place, before)| place.set(before));
            DnsError::RedirectRejected(why)
        })
    }

    /// Returns when [`Resolvers::sweep`] is due.
    pub(super) fn sweep_at(&self) -> Option<Instant> {
        self.sweep
    }

    /// Removes the proxies that have neither a fault nor an unanswered query, and their rules.
    pub(super) fn sweep(&mut self, filter: &mut Netfilter) {
        let stays: BTreeSet<IpAddr> = self
            .places
            .iter()
            .filter(|(_, place)| !place.is_done())
            .map(|(resolver, _)| *resolver)
            .collect();
        let left = self.redirections(|resolver| stays.contains(resolver));
        // If the kernel rejects the change, the rules remain, and so must the proxies that they redirect to.
        if left.len() < self.places.len() && filter.redirect(&left).is_ok() {
            self.places.retain(|resolver, _| stays.contains(resolver));
        }
        self.plan_sweep();
    }

    fn plan_sweep(&mut self) {
        let released = self.places.values().any(|place| place.released.is_some());
        self.sweep = released.then(|| Instant::now() + SWEEP);
    }

    fn redirections(&self, of: impl Fn(&IpAddr) -> bool) -> Vec<Redirection> {
        let places = self.places.iter().filter(|(resolver, _)| of(resolver));
        let redirection = |(resolver, place): (&IpAddr, &Place)| Redirection {
            resolver: *resolver,
            agent: place.agent,
            asked: place.released.is_none(),
        };
        places.map(redirection).collect()
    }
}

impl Place {
    /// Starts the proxy for a resolver. No queries are redirected to it yet.
    fn take(resolver: IpAddr) -> io::Result<Place> {
        let (datagrams, listener) = listen(resolver)?;
        let agent = datagrams.local_addr()?;
        let (suffers, told) = watch::channel(Arc::new(Dns::default()));
        let under_way = TaskTracker::new();
        let resolver = SocketAddr::new(resolver, PORT);
        let post = Post { resolver, told, under_way: under_way.clone() };
        let serving = [
            runtime::spawn(datagrams::serve(datagrams, post.clone())),
            runtime::spawn(streams::serve(listener, post)),
        ];
        let _serving = serving.map(AbortOnDropHandle::new);
        Ok(Place { agent, suffers, released: Some(Instant::now()), under_way, _serving })
    }

    fn state(&self) -> (Arc<Dns>, Option<Instant>) {
        (self.suffers.borrow().clone(), self.released)
    }

    fn set(&mut self, (suffers, released): (Arc<Dns>, Option<Instant>)) {
        self.suffers.send_replace(suffers);
        self.released = released;
    }

    fn release(&mut self) {
        let since = self.released.unwrap_or_else(Instant::now);
        self.set((Arc::default(), Some(since)));
    }

    /// Returns true if the fault has ended and either all queries are answered or the time limit has passed.
    fn is_done(&self) -> bool {
        self.released.is_some_and(|since| {
            let past = since.elapsed();
            past >= RELEASE || (self.under_way.is_empty() && past >= SWEEP)
        })
    }
}

/// Binds a loopback port that is free for both UDP and TCP.
fn listen(resolver: IpAddr) -> io::Result<(UdpSocket, TcpListener)> {
    let at: IpAddr = match resolver {
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    let mut tries = 0;
    loop {
        tries += 1;
        let datagrams = std::net::UdpSocket::bind((at, 0))?;
        match std::net::TcpListener::bind(datagrams.local_addr()?) {
            Err(why) if tries < PORT_TRIES && why.kind() == io::ErrorKind::AddrInUse => {}
            listener => {
                let listener = listener?;
                datagrams.set_nonblocking(true)?;
                listener.set_nonblocking(true)?;
                return Ok((UdpSocket::from_std(datagrams)?, TcpListener::from_std(listener)?));
            }
        }
    }
}

fn is_without_family(why: &io::Error) -> bool {
    let unsupported = rustix::io::Errno::from_io_error(why) == Some(rustix::io::Errno::AFNOSUPPORT);
    unsupported || why.kind() == io::ErrorKind::AddrNotAvailable
}
