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
//!
//! Rules before connection tracking redirect each packet for port 53 of a resolver to the proxy's port on loopback, and
//! its answers back. The proxy's own queries have a mark, which exempts them.
//!
//! Rejected alternatives:
//! - NAT: its connection entries outlive the rules, so a process that keeps one socket would query a dead agent
//!   forever.
//! - Dropping the packets: the sender would see EPERM.

mod faulted_queries;
mod look_up;
mod query;
mod resolv_conf;
mod tcp;
mod udp;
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
pub(super) use query::take_failed_queries;

const PORT: u16 = 53;
/// Attempts to find a port that is free for both UDP and TCP.
const PORT_TRIES: u32 = 16;
/// Interval between checks for unanswered queries after a heal.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time the proxy stays up after a heal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// What a server task needs to act as a resolver.
#[derive(Clone)]
struct ProxyContext {
    /// The real resolver.
    resolver: SocketAddr,
    /// The DNS faults that are active now.
    faults: watch::Receiver<Arc<Dns>>,
    in_flight: TaskTracker,
}

/// The resolvers that the agent replaces.
#[derive(Debug, Default)]
pub(super) struct Resolvers {
    proxies: BTreeMap<IpAddr, Proxy>,
    sweep: Option<Instant>,
}

/// The proxy for one resolver.
#[derive(Debug)]
struct Proxy {
    agent: SocketAddr,
    faults: watch::Sender<Arc<Dns>>,
    /// When the last DNS fault for this resolver ended.
    healed_at: Option<Instant>,
    /// Queries without an answer yet.
    in_flight: TaskTracker,
    _serving: [AbortOnDropHandle<()>; 2],
}

impl Resolvers {
    /// Replaces the active DNS faults with `dns`. On an error the previous faults stay active.
    pub(super) fn set_faults(&mut self, dns: Dns, filter: &mut Netfilter) -> Result<(), DnsError> {
        let (dns, resolvers) = if dns.is_healthy() {
            (dns, vec![])
        } else {
            let conf = ResolvConf::read()?;
            (conf.with_search_domains(dns), conf.nameservers)
        };
        let result =
            self.start_proxies(&resolvers).and_then(|()| self.redirect(dns, &resolvers, filter));
        // Also after an error: a proxy that was started in vain must be removed.
        self.schedule_sweep();
        result
    }

    /// Starts a proxy for each of these resolvers, unless it has one.
    fn start_proxies(&mut self, resolvers: &[IpAddr]) -> Result<(), DnsError> {
        let mut unreachable = None;
        for resolver in resolvers {
            if self.proxies.contains_key(resolver) {
                continue;
            }
            match Proxy::start(*resolver) {
                Ok(proxy) => drop(self.proxies.insert(*resolver, proxy)),
                // Without this address family, no process can reach the resolver anyway.
                Err(cause) if is_family_unavailable(&cause) => {
                    unreachable = Some((resolver, cause))
                }
                Err(cause) => return Err(DnsError::StartProxy { resolver: *resolver, cause }),
            }
        }
        match unreachable {
            Some((resolver, cause))
                if !resolvers.iter().any(|one| self.proxies.contains_key(one)) =>
            {
                Err(DnsError::NoProxy { resolver: *resolver, cause })
            }
            _ => Ok(()),
        }
    }

    fn redirect(
        &mut self,
        dns: Dns,
        resolvers: &[IpAddr],
        filter: &mut Netfilter,
    ) -> Result<(), DnsError> {
        let before: Vec<_> = self.proxies.values().map(Proxy::state).collect();
        let dns = Arc::new(dns);
        for (resolver, proxy) in &mut self.proxies {
            // Set the faults before the redirection, so that they apply to the first query.
            if resolvers.contains(resolver) {
                proxy.set((dns.clone(), None))
            } else {
                proxy.release()
            }
        }
        filter.redirect(&self.redirections(|_| true)).map_err(|cause| {
            self.proxies.values_mut().zip(before).for_each(|(proxy, before)| proxy.set(before));
            DnsError::RedirectRejected(cause)
        })
    }

    /// Returns when [`Resolvers::sweep`] is due.
    pub(super) fn sweep_at(&self) -> Option<Instant> {
        self.sweep
    }

    /// Removes the proxies that have neither a fault nor an unanswered query, and their rules.
    pub(super) fn sweep(&mut self, filter: &mut Netfilter) {
        let retained: BTreeSet<IpAddr> = self
            .proxies
            .iter()
            .filter(|(_, proxy)| !proxy.is_done())
            .map(|(resolver, _)| *resolver)
            .collect();
        let left = self.redirections(|resolver| retained.contains(resolver));
        // If the kernel rejects the change, the rules remain, and so must the proxies that they redirect to.
        if left.len() < self.proxies.len() && filter.redirect(&left).is_ok() {
            self.proxies.retain(|resolver, _| retained.contains(resolver));
        }
        self.schedule_sweep();
    }

    fn schedule_sweep(&mut self) {
        let has_healed = self.proxies.values().any(|proxy| proxy.healed_at.is_some());
        self.sweep = has_healed.then(|| Instant::now() + SWEEP_INTERVAL);
    }

    fn redirections(&self, is_included: impl Fn(&IpAddr) -> bool) -> Vec<Redirection> {
        let proxies = self.proxies.iter().filter(|(resolver, _)| is_included(resolver));
        let redirection = |(resolver, proxy): (&IpAddr, &Proxy)| Redirection {
            resolver: *resolver,
            agent: proxy.agent,
            is_active: proxy.healed_at.is_none(),
        };
        proxies.map(redirection).collect()
    }
}

impl Proxy {
    /// Starts the proxy for a resolver. No queries are redirected to it yet.
    fn start(resolver: IpAddr) -> io::Result<Proxy> {
        let (datagrams, listener) = listen(resolver)?;
        let agent = datagrams.local_addr()?;
        let (sender, faults) = watch::channel(Arc::new(Dns::default()));
        let in_flight = TaskTracker::new();
        let resolver = SocketAddr::new(resolver, PORT);
        let context = ProxyContext { resolver, faults, in_flight: in_flight.clone() };
        let serving = [
            runtime::spawn(udp::serve(datagrams, context.clone())),
            runtime::spawn(tcp::serve(listener, context)),
        ];
        let _serving = serving.map(AbortOnDropHandle::new);
        Ok(Proxy { agent, faults: sender, healed_at: Some(Instant::now()), in_flight, _serving })
    }

    fn state(&self) -> (Arc<Dns>, Option<Instant>) {
        (self.faults.borrow().clone(), self.healed_at)
    }

    fn set(&mut self, (faults, healed_at): (Arc<Dns>, Option<Instant>)) {
        self.faults.send_replace(faults);
        self.healed_at = healed_at;
    }

    fn release(&mut self) {
        let since = self.healed_at.unwrap_or_else(Instant::now);
        self.set((Arc::default(), Some(since)));
    }

    /// Returns true if the fault has ended and either all queries are answered or the time limit has passed.
    fn is_done(&self) -> bool {
        self.healed_at.is_some_and(|since| {
            let elapsed = since.elapsed();
            elapsed >= DRAIN_TIMEOUT || (self.in_flight.is_empty() && elapsed >= SWEEP_INTERVAL)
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
            Err(cause) if tries < PORT_TRIES && cause.kind() == io::ErrorKind::AddrInUse => {}
            listener => {
                let listener = listener?;
                datagrams.set_nonblocking(true)?;
                listener.set_nonblocking(true)?;
                return Ok((UdpSocket::from_std(datagrams)?, TcpListener::from_std(listener)?));
            }
        }
    }
}

fn is_family_unavailable(cause: &io::Error) -> bool {
    let unsupported =
        rustix::io::Errno::from_io_error(cause) == Some(rustix::io::Errno::AFNOSUPPORT);
    unsupported || cause.kind() == io::ErrorKind::AddrNotAvailable
}
