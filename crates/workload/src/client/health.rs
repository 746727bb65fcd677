//! Tracks which nodes answer. All clients of a drill share this information.
//!
//! Without it, each client would wait for its own timeout at a dead node. The time until all clients have switched
//! would then depend on their number and their timeout, not on the system. A load balancer tracks its servers in the
//! same way.
//!
//! Clients avoid a node after an error, and after it has answered no client for [`SILENCE`] although one was waiting.
//! The node is then probed until it answers again. If no node answers, each client stays with its own node.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use firedrill_core::runtime;

/// How long a node may answer no client before the others avoid it. For a slow service, the limit is twice its usual
/// latency.
const SILENCE: Duration = Duration::from_millis(250);
/// The delay between two probes of an avoided node.
const PAUSE: Duration = Duration::from_millis(50);
/// The timeout of a probe. The next probe uses a new connection.
const PROBE: Duration = Duration::from_secs(1);

/// Sends a request that changes nothing to the node at this index, over a new connection. Returns whether the node
/// answered.
pub(super) type Probe = Box<dyn Fn(usize) -> BoxFuture<'static, bool> + Send + Sync>;

/// The state of the nodes, by index.
pub(super) struct Health {
    began: Instant,
    nodes: Vec<Node>,
    /// The average latency of recent answers, in microseconds.
    usual: AtomicU64,
    probe: Probe,
}

impl std::fmt::Debug for Health {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Health").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Node {
    avoided: AtomicBool,
    /// When it last answered, in microseconds after `began`.
    answered: AtomicU64,
}

impl Health {
    pub(super) fn new(nodes: usize, probe: Probe) -> Arc<Health> {
        let nodes = (0..nodes).map(|_| Node::default()).collect();
        Arc::new(Health { began: Instant::now(), nodes, usual: AtomicU64::new(0), probe })
    }

    /// The place of the node to ask: the client's own, or the next one that is not avoided. `is_open`: whether clients
    /// are sent to a node at all.
    pub(super) fn choose(&self, own: usize, is_open: impl Fn(usize) -> bool) -> usize {
        let places = (own..own + self.nodes.len()).map(|place| place % self.nodes.len());
        let open = || places.clone().filter(|&place| is_open(place));
        let good = open().find(|&place| !self.nodes[place].avoided.load(Ordering::Relaxed));
        good.or_else(|| open().next()).unwrap_or(own)
    }

    /// Awaits a request to a node, and updates the node's state. `is_ok` distinguishes a useful answer from an error.
    pub(super) async fn observe<T>(
        self: &Arc<Self>,
        place: usize,
        request: impl Future<Output = T>,
        is_ok: impl Fn(&T) -> bool,
    ) -> T {
        let began = self.now();
        let mut request = std::pin::pin!(request);
        let usual = Duration::from_micros(self.usual.load(Ordering::Relaxed));
        let answer = match timeout(SILENCE.max(usual * 2), &mut request).await {
            Ok(answer) => answer,
            Err(_) => {
                if self.nodes[place].answered.load(Ordering::Relaxed) <= began {
                    self.avoid(place);
                }
                request.await
            }
        };
        if is_ok(&answer) {
            let now = self.now();
            self.nodes[place].answered.store(now, Ordering::Relaxed);
            let usual = self.usual.load(Ordering::Relaxed);
            self.usual.store((usual * 7 + (now - began)) / 8, Ordering::Relaxed);
        } else {
            self.avoid(place);
        }
        answer
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    fn avoid(self: &Arc<Self>, place: usize) {
        // With a single node, clients have no alternative, so a probe is not needed.
        if self.nodes.len() > 1 && !self.nodes[place].avoided.swap(true, Ordering::Relaxed) {
            runtime::spawn(probe(Arc::downgrade(self), place));
        }
    }
}

/// Probes a node until it answers or the drill ends.
async fn probe(health: Weak<Health>, place: usize) {
    loop {
        sleep(PAUSE).await;
        let Some(health) = health.upgrade() else { return };
        let answer = (health.probe)(place);
        let node = &health.nodes[place];
        if timeout(PROBE, answer).await == Ok(true) {
            node.answered.store(health.now(), Ordering::Relaxed);
            node.avoided.store(false, Ordering::Relaxed);
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two nodes, whose probes succeed while `up` is true.
    fn nodes(up: &Arc<AtomicBool>) -> Arc<Health> {
        let up = Arc::clone(up);
        let probe = move |_| -> BoxFuture<'static, bool> {
            let up = up.load(Ordering::Relaxed);
            Box::pin(async move { up })
        };
        Health::new(2, Box::new(probe))
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_avoided_until_a_probe_succeeds() {
        let up = Arc::new(AtomicBool::new(false));
        let health = nodes(&up);
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [0, 1]);
        health.observe(0, async { false }, |ok| *ok).await;
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [1, 1]);
        up.store(true, Ordering::Relaxed);
        sleep(PAUSE * 2).await;
        assert_eq!(health.choose(0, |_| true), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_node_is_avoided_before_clients_time_out() {
        let health = nodes(&Arc::default());
        let waiting = Arc::clone(&health);
        let hung =
            async move { waiting.observe(0, sleep(Duration::from_secs(10)), |()| false).await };
        let hung = tokio::spawn(hung);
        sleep(SILENCE * 2).await;
        assert_eq!(health.choose(0, |_| true), 1);
        hung.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn clients_keep_their_node_if_none_answers() {
        let health = nodes(&Arc::default());
        for place in [0, 1] {
            health.observe(place, async { false }, |ok| *ok).await;
        }
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [0, 1]);
    }
}
