//! The caches of the users' resolvers.
//!
//! A real resolver serves many users, so it has a name also while one of them does not ask. Therefore a task follows
//! each name, and a user gets the addresses that the name had when that user's cache last expired.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::time::{Instant, sleep};

use firedrill_core::runtime;

/// The time between two lookups of a name. It is the resolution of the caches.
const PERIOD: Duration = Duration::from_millis(200);
/// The multiples of the golden ratio are spread evenly, however many there are.
const SPREAD: f64 = 0.618_033_988_749_895;

/// The addresses of a name, each with the time since which it has had them.
type Versions = Mutex<Vec<(Instant, Vec<SocketAddr>)>>;

#[derive(Debug, Default)]
pub(super) struct Resolver {
    lifetime: Duration,
    /// Whether the load is over. The final reads use the current addresses.
    pub is_bypassed: AtomicBool,
    names: Mutex<HashMap<String, Arc<Versions>>>,
}

impl Resolver {
    /// With a `lifetime` of zero, nothing is cached.
    pub fn new(lifetime: Duration) -> Resolver {
        Resolver { lifetime, ..Resolver::default() }
    }

    /// The addresses that the user with this number has for a host, with the port 0.
    pub async fn resolve(&self, host: &str, user: u32) -> io::Result<Vec<SocketAddr>> {
        if self.lifetime.is_zero()
            || self.is_bypassed.load(Relaxed)
            || host.parse::<IpAddr>().is_ok()
        {
            return Ok(lookup_host((host, 0)).await?.collect());
        }
        if let Some(versions) = self.names.lock().get(host) {
            return Ok(self.cached(versions, user));
        }
        let addresses: Vec<_> = lookup_host((host, 0)).await?.collect();
        self.names.lock().entry(host.into()).or_insert_with(|| {
            let versions = Arc::new(Mutex::new(vec![(Instant::now(), addresses.clone())]));
            runtime::spawn(follow(host.into(), Arc::downgrade(&versions)));
            versions
        });
        Ok(addresses)
    }

    fn cached(&self, versions: &Versions, user: u32) -> Vec<SocketAddr> {
        let all = versions.lock();
        let lifetimes =
            all[0].0.elapsed().div_duration_f64(self.lifetime) + f64::from(user) * SPREAD;
        let age = self.lifetime.mul_f64(lifetimes.fract());
        all.iter().rfind(|(since, _)| since.elapsed() >= age).unwrap_or(&all[0]).1.clone()
    }
}

async fn follow(host: String, versions: Weak<Versions>) {
    loop {
        sleep(PERIOD).await;
        let addresses: Vec<_> =
            lookup_host((host.as_str(), 0)).await.into_iter().flatten().collect();
        let Some(versions) = versions.upgrade() else { return };
        let mut all = versions.lock();
        // A resolver keeps its answer while the name's servers give none (RFC 8767).
        if !addresses.is_empty() && all.last().is_some_and(|(_, latest)| *latest != addresses) {
            all.push((Instant::now(), addresses));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn users_follow_a_name_evenly_within_the_lifetime() {
        let resolver = Resolver::new(Duration::from_secs(30));
        let [old, new] = [1, 2].map(|host| vec![SocketAddr::from(([10, 0, 0, host], 0))]);
        let versions = Mutex::new(vec![(Instant::now(), old)]);
        sleep(Duration::from_secs(7)).await;
        versions.lock().push((Instant::now(), new.clone()));
        for expected in [0..=0, 19..=21, 39..=41, 60..=60] {
            let moved = (0..60).filter(|user| resolver.cached(&versions, *user) == new).count();
            assert!(expected.contains(&moved), "{moved}");
            sleep(Duration::from_secs(10)).await;
        }
    }
}
