//! Tracks which nodes answer. All clients of a drill share this information.
//!
//! Without it, each client would wait for its own timeout at a dead node. The time until all clients have switched
//! would then depend on their number and their timeout, not on the system. A load balancer tracks its servers in the
//! same way.
//!
//! Clients avoid a node after an error, and after it has answered no client for [`SILENCE_LIMIT`] although one was
//! waiting. The node is then probed until it answers again. If all nodes are avoided, clients use one that is only
//! slow, then one that answers with errors, or else their own.
//!
//! A node that sheds load refuses some requests and serves others. It is not avoided, because each probe would take
//! the place of a client's request.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use firedrill_core::runtime;

/// How long a node may answer no client before the others avoid it. For a slow service, the limit is twice its usual
/// latency.
const SILENCE_LIMIT: Duration = Duration::from_millis(250);
/// The delay between two probes of an avoided node.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of a probe. The next probe uses a new connection.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// When a common database fails or returns, its callers notice that up to this many probes apart.
#[cfg(feature = "http")]
const HIDDEN_ERRORS_MIN: u64 = 10;
/// A node sheds load if it has both served and refused a client within this time before a refusal.
const SHEDDING_WINDOW: Duration = Duration::from_secs(2);

/// A node counts as failing only if a request or a probe has failed within this time.
#[cfg(feature = "http")]
const RECENT_FAILURE: Duration = Duration::from_secs(3);

/// What the result of a request shows about its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    Served,
    /// The node has answered that it cannot take the request now.
    #[cfg_attr(not(feature = "http"), allow(dead_code))]
    Refused,
    /// It has answered with another error.
    #[cfg_attr(not(feature = "http"), allow(dead_code))]
    Error,
    Failed,
}

impl From<bool> for Response {
    fn from(is_ok: bool) -> Response {
        if is_ok { Response::Served } else { Response::Failed }
    }
}

/// Sends a request that changes nothing to the node at this index, over a new connection. Returns whether the node
/// answered.
pub(super) type Probe = Box<dyn Fn(usize) -> BoxFuture<'static, bool> + Send + Sync>;

/// The state of the nodes, by index.
pub(super) struct Health {
    started_at: Instant,
    nodes: Vec<Node>,
    /// The average latency of recent answers, in microseconds.
    usual_latency: AtomicU64,
    probe: Probe,
}

impl std::fmt::Debug for Health {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Health").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Node {
    is_avoided: AtomicBool,
    /// Whether its last request has failed.
    has_failed: AtomicBool,
    /// Whether that request got an error as its answer.
    has_error: AtomicBool,
    /// How many probes it has failed after such an answer, while another node took its clients.
    hidden_errors: AtomicU64,
    /// When it last answered, in microseconds after `started_at`.
    last_response_at: AtomicU64,
    /// Until when a client's last success and last refusal count as recent, in the same unit.
    served_until: AtomicU64,
    refused_until: AtomicU64,
    /// When a client's request first and last failed since the node last served one, in the same unit. Failed probes
    /// move the second time. 0: it has served the last request.
    failing_since: AtomicU64,
    last_failure_at: AtomicU64,
    /// Whether it has served a client before the first fault.
    #[cfg(feature = "http")]
    is_regular: AtomicBool,
}

impl Node {
    /// Whether it has served the last request of a client.
    #[cfg(feature = "http")]
    fn is_serving(&self) -> bool {
        self.served_until.load(Ordering::Relaxed) > 0
            && self.failing_since.load(Ordering::Relaxed) == 0
    }
}

impl Health {
    pub(super) fn new(nodes: usize, probe: Probe) -> Arc<Health> {
        let nodes = (0..nodes).map(|_| Node::default()).collect();
        Arc::new(Health {
            started_at: Instant::now(),
            nodes,
            usual_latency: AtomicU64::new(0),
            probe,
        })
    }

    /// The index of the node to use: the client's own, or the next one that is not avoided. `is_open`: whether clients
    /// are sent to a node at all.
    pub(super) fn choose(&self, home: usize, is_open: impl Fn(usize) -> bool) -> usize {
        let indexes = (home..home + self.nodes.len()).map(|index| index % self.nodes.len());
        let open = || indexes.clone().filter(|&index| is_open(index));
        let good = open().find(|&index| !self.nodes[index].is_avoided.load(Ordering::Relaxed));
        let slow = || open().find(|&index| !self.nodes[index].has_failed.load(Ordering::Relaxed));
        let alive = || open().find(|&index| self.nodes[index].has_error.load(Ordering::Relaxed));
        good.or_else(slow).or_else(alive).or_else(|| open().next()).unwrap_or(home)
    }

    /// Awaits a request to a node, and updates the node's state.
    pub(super) async fn observe<T, R: Into<Response>>(
        self: &Arc<Self>,
        index: usize,
        request: impl Future<Output = T>,
        classify: impl Fn(&T) -> R,
    ) -> T {
        let started_at = self.now();
        let mut request = std::pin::pin!(request);
        let usual_latency = Duration::from_micros(self.usual_latency.load(Ordering::Relaxed));
        let response = match timeout(SILENCE_LIMIT.max(usual_latency * 2), &mut request).await {
            Ok(response) => response,
            Err(_) => {
                if self.nodes[index].last_response_at.load(Ordering::Relaxed) <= started_at {
                    self.avoid(index);
                }
                request.await
            }
        };
        let node = &self.nodes[index];
        let now = self.now();
        let until = now + SHEDDING_WINDOW.as_micros() as u64;
        let result = classify(&response).into();
        node.has_failed.store(result != Response::Served, Ordering::Relaxed);
        node.has_error
            .store(matches!(result, Response::Refused | Response::Error), Ordering::Relaxed);
        if result != Response::Served {
            let _ =
                node.failing_since.compare_exchange(0, now, Ordering::Relaxed, Ordering::Relaxed);
            node.last_failure_at.store(now, Ordering::Relaxed);
        }
        match result {
            Response::Served => {
                node.failing_since.store(0, Ordering::Relaxed);
                node.last_response_at.store(now, Ordering::Relaxed);
                node.served_until.store(until, Ordering::Relaxed);
                let usual_latency = self.usual_latency.load(Ordering::Relaxed);
                self.usual_latency
                    .store((usual_latency * 7 + (now - started_at)) / 8, Ordering::Relaxed);
            }
            Response::Refused => {
                let refused_until = node.refused_until.swap(until, Ordering::Relaxed);
                if refused_until.min(node.served_until.load(Ordering::Relaxed)) <= now {
                    self.avoid(index);
                }
            }
            Response::Error | Response::Failed => self.avoid(index),
        }
        response
    }

    /// The nodes that were avoided for more than a moment, because they answered with errors.
    #[cfg(feature = "http")]
    pub(super) fn avoided_for_errors(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len())
            .filter(|at| self.nodes[*at].hidden_errors.load(Ordering::Relaxed) >= HIDDEN_ERRORS_MIN)
    }

    /// Notes which nodes have served before the first fault.
    #[cfg(feature = "http")]
    pub(super) fn end_steady_state(&self) {
        for node in &self.nodes {
            node.is_regular.store(node.is_serving(), Ordering::Relaxed);
        }
    }

    /// The nodes that served before the first fault and now only fail, each with the length of that time. There are
    /// none if no node serves, or if a standby has taken over.
    #[cfg(feature = "http")]
    pub(super) fn failing(&self) -> Vec<(usize, Duration)> {
        let mut serving = self.nodes.iter().filter(|node| node.is_serving()).peekable();
        if serving.peek().is_none() || serving.any(|node| !node.is_regular.load(Ordering::Relaxed))
        {
            return vec![];
        }
        let age = |time: &AtomicU64| {
            Duration::from_micros(self.now().saturating_sub(time.load(Ordering::Relaxed)))
        };
        let regular = self.nodes.iter().enumerate().filter(|(_, node)| {
            node.is_regular.load(Ordering::Relaxed)
                && !node.is_serving()
                && age(&node.last_failure_at) <= RECENT_FAILURE
        });
        regular.map(|(index, node)| (index, age(&node.failing_since))).collect()
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    fn avoid(self: &Arc<Self>, index: usize) {
        // With a single node, clients have no alternative, so a probe is not needed.
        if self.nodes.len() > 1 && !self.nodes[index].is_avoided.swap(true, Ordering::Relaxed) {
            runtime::spawn(probe(Arc::downgrade(self), index));
        }
    }
}

/// Probes a node until it answers or the drill ends.
async fn probe(health: Weak<Health>, index: usize) {
    loop {
        sleep(PROBE_INTERVAL).await;
        let Some(health) = health.upgrade() else { return };
        let response = (health.probe)(index);
        let node = &health.nodes[index];
        if timeout(PROBE_TIMEOUT, response).await == Ok(true) {
            node.last_response_at.store(health.now(), Ordering::Relaxed);
            node.has_failed.store(false, Ordering::Relaxed);
            node.is_avoided.store(false, Ordering::Relaxed);
            return;
        }
        node.last_failure_at.store(health.now(), Ordering::Relaxed);
        let is_hidden = health.nodes.iter().any(|other| !other.is_avoided.load(Ordering::Relaxed));
        node.hidden_errors.fetch_add(
            (is_hidden && node.has_error.load(Ordering::Relaxed)).into(),
            Ordering::Relaxed,
        );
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
    async fn one_error_sends_no_client_to_a_dead_node() {
        let health = nodes(&Arc::default());
        health.observe(0, async {}, |()| Response::Failed).await;
        health.observe(1, async {}, |()| Response::Error).await;
        assert_eq!([0, 1].map(|home| health.choose(home, |_| true)), [1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn node_is_avoided_until_a_probe_succeeds() {
        let up = Arc::new(AtomicBool::new(false));
        let health = nodes(&up);
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [0, 1]);
        health.observe(0, async { false }, |ok| *ok).await;
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [1, 1]);
        up.store(true, Ordering::Relaxed);
        sleep(PROBE_INTERVAL * 2).await;
        assert_eq!(health.choose(0, |_| true), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn node_that_sheds_load_is_probed_only_once() {
        let health = nodes(&Arc::new(true.into()));
        let respond = async |response: Response| {
            sleep(PROBE_INTERVAL * 2).await;
            health.observe(0, async {}, |()| response).await;
            health.choose(0, |_| true)
        };
        assert_eq!([respond(Response::Served).await, respond(Response::Refused).await], [0, 1]);
        for response in [Response::Refused, Response::Served].repeat(50) {
            assert_eq!(respond(response).await, 0);
        }
        // It serves no client any more.
        for _ in 0..20 {
            respond(Response::Refused).await;
        }
        assert_eq!(respond(Response::Refused).await, 1);
    }

    #[cfg(feature = "http")]
    #[tokio::test(start_paused = true)]
    async fn node_that_served_is_failing_unless_a_standby_has_taken_over() {
        for (regulars, expected) in [(2, vec![(0, Duration::from_secs(5))]), (1, vec![])] {
            let health = nodes(&Arc::new(AtomicBool::new(false)));
            let send =
                async |node, is_ok: bool| health.observe(node, async { is_ok }, |ok| *ok).await;
            sleep(PROBE_INTERVAL).await;
            for node in 0..regulars {
                send(node, true).await;
            }
            health.end_steady_state();
            send(0, false).await;
            send(1, true).await;
            sleep(Duration::from_secs(5)).await;
            assert_eq!(health.failing(), expected);
            send(0, true).await;
            assert_eq!(health.failing(), []);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silent_node_is_avoided_before_clients_time_out() {
        let health = nodes(&Arc::default());
        let waiting = Arc::clone(&health);
        let hung =
            async move { waiting.observe(0, sleep(Duration::from_secs(10)), |()| false).await };
        let hung = tokio::spawn(hung);
        sleep(SILENCE_LIMIT * 2).await;
        assert_eq!(health.choose(0, |_| true), 1);
        hung.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn slow_node_is_better_than_a_dead_one() {
        let health = nodes(&Arc::default());
        health.observe(0, async { false }, |ok| *ok).await;
        health.observe(1, sleep(SILENCE_LIMIT * 6), |()| true).await;
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn clients_keep_their_node_if_none_answers() {
        let health = nodes(&Arc::default());
        for index in [0, 1] {
            health.observe(index, async { false }, |ok| *ok).await;
        }
        assert_eq!([health.choose(0, |_| true), health.choose(1, |_| true)], [0, 1]);
    }
}
