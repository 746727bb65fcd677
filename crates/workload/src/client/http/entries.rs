//! Leads the users of each region to the first of its entries that can be reached. An error that an entry answers moves
//! no user, because DNS and anycast do not see it.
//!
//! Each server has a circuit breaker. It opens when the server refuses, resets or times out, and closes when a probe
//! gets any answer. A server may answer probes while real requests hang, so after a time-out one user tries it first.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::Service;
use super::connection::{Connection, RequestError};
use super::session::Session;
use crate::Error;
use firedrill_core::runtime;
use firedrill_record::inventory::EntryPoint;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a user's trial has timed out. Each trial costs an operation, and `recovery` allows one in a second.
const TRIAL_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Closed,
    Open,
    /// A probe got an answer. Has the user who tries the server, and since when.
    HalfOpen(Option<(u32, Instant)>),
}

#[derive(Debug, Default)]
struct Breaker {
    state: State,
    /// Set if a request has timed out: whether it was a write. Reads may work without the other datacenter.
    hung: Option<bool>,
}

#[derive(Debug)]
pub(super) struct Entries {
    service: Arc<Service>,
    /// For each region and each of its entries: the positions of the servers in [`Service::nodes`].
    regions: Vec<Vec<Vec<usize>>>,
    breakers: Vec<Mutex<Breaker>>,
}

impl Entries {
    /// `None`: there are no regions.
    pub fn new(service: &Arc<Service>) -> Option<Arc<Entries>> {
        service.book.regions().first()?;
        let regions = service.book.regions().iter();
        Some(Arc::new(Entries {
            regions: regions
                .map(|region| region.entries.iter().map(|one| service.servers_of(one)).collect())
                .collect(),
            breakers: service.nodes.iter().map(|_| Mutex::default()).collect(),
            service: Arc::clone(service),
        }))
    }

    /// The servers for a user's next request, all of one entry. `tried`: those that this request has not reached.
    /// The final reads may use all entries, so that the balancer avoids one that is fenced.
    pub fn choose(&self, user: u32, tried: &[usize]) -> Vec<usize> {
        // If no breaker admits the user, a half-open one is better than an open one, and any server better than none.
        self.usable_servers(user, tried, |state| self.admit(user, state))
            .or_else(|| self.usable_servers(user, tried, |state| *state != State::Open))
            .or_else(|| self.usable_servers(user, tried, |_| true))
            .unwrap_or_default()
    }

    /// The usable servers of the user's first entry that has any; for the final reads, those of all entries. A server
    /// is usable if it is not in `tried`, has an address, and its breaker has a state for which `accepts` holds.
    fn usable_servers(
        &self,
        user: u32,
        tried: &[usize],
        accepts: impl Fn(&mut State) -> bool,
    ) -> Option<Vec<usize>> {
        let is_usable = |server: &usize| {
            !tried.contains(server)
                && self.service.node_address(*server).is_some()
                && accepts(&mut self.breakers[*server].lock().state)
        };
        if self.service.resolver.is_bypassed.load(Relaxed) {
            let servers: Vec<usize> = (0..self.breakers.len()).filter(is_usable).collect();
            return if servers.is_empty() { None } else { Some(servers) };
        }
        for entry in &self.regions[user as usize % self.regions.len()] {
            let servers: Vec<usize> = entry.iter().copied().filter(is_usable).collect();
            if !servers.is_empty() {
                return Some(servers);
            }
        }
        None
    }

    /// Returns whether a breaker lets this user pass. A half-open breaker gives its trial to the first user who asks,
    /// and to the next one if that trial has no result after twice the timeout.
    fn admit(&self, user: u32, state: &mut State) -> bool {
        match state {
            State::Closed => true,
            State::Open => false,
            State::HalfOpen(trial) => {
                if trial.is_some_and(|(_, since)| since.elapsed() > self.service.timeout * 2) {
                    *trial = None;
                }
                let (trial_user, _) = *trial.get_or_insert((user, Instant::now()));
                trial_user == user
            }
        }
    }

    /// Learns the result of a user's request. `failure`: set if the server was not reached.
    pub fn observe(
        self: &Arc<Self>,
        user: u32,
        server: usize,
        is_write: bool,
        failure: Option<&RequestError>,
    ) {
        let mut breaker = self.breakers[server].lock();
        let is_trial = matches!(breaker.state, State::HalfOpen(Some((own, _))) if own == user);
        match (failure, breaker.state) {
            (None, State::HalfOpen(_)) if Some(is_write) >= breaker.hung => {
                *breaker = Breaker::default()
            }
            (None, _) if is_trial => breaker.state = State::HalfOpen(None),
            (None, _) => {}
            (Some(failure), state) => {
                breaker.hung = breaker.hung.max(failure.is_timeout().then_some(is_write));
                if state == State::Closed || is_trial {
                    breaker.state = State::Open;
                    let pause = if is_trial { TRIAL_PAUSE } else { PROBE_INTERVAL };
                    runtime::spawn(probe(Arc::downgrade(self), server, pause));
                }
            }
        }
    }
}

/// Probes a server until it answers or the drill ends.
async fn probe(entries: Weak<Entries>, server: usize, mut pause: Duration) {
    loop {
        sleep(std::mem::replace(&mut pause, PROBE_INTERVAL)).await;
        let Some(entries) = entries.upgrade() else { return };
        if entries.service.reach_server(server).await.is_ok() {
            let mut breaker = entries.breakers[server].lock();
            breaker.state =
                if breaker.hung.is_some() { State::HalfOpen(None) } else { State::Closed };
            return;
        }
    }
}

impl Service {
    /// The positions of an entry's servers in [`Service::nodes`].
    pub(super) fn servers_of(&self, entry: &EntryPoint) -> Vec<usize> {
        (0..self.nodes.len()).filter(|at| entry.servers.contains(&self.nodes[*at])).collect()
    }

    /// Fails unless a server gives any answer.
    pub(super) async fn reach_server(self: &Arc<Self>, server: usize) -> Result<(), Error> {
        let mut connection = Connection::new(self, Arc::new(Session::new(server)));
        let address = self.node_address(server);
        match timeout(
            self.timeout,
            connection.send(address.as_deref(), &self.probe, self.placeholders(0), None),
        )
        .await
        {
            Ok(Err(failure)) if failure.is_unreachable() => Err(failure.error),
            Ok(_) => Ok(()),
            Err(_) => Err(Error::Timeout),
        }
    }
}
