//! Counts the requests of clients, and renders the metrics of a node in Prometheus' text format.

use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::protocol::{Request, Response};

/// The values of the label `request`.
const KINDS: [&str; 2] = ["read", "write"];

/// The values of the label `result`. `abandoned`: the client disconnected before the answer.
const RESULTS: [&str; 6] = ["ok", "fail", "unknown", "overloaded", "not-leader", "abandoned"];
const ABANDONED: usize = 5;

/// The upper bounds of the buckets, in milliseconds.
const BUCKET_BOUNDS_MS: [u64; 12] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000];

/// The requests since the start of the process.
#[derive(Debug, Default)]
pub(crate) struct RequestMetrics([KindMetrics; KINDS.len()]);

#[derive(Debug, Default)]
struct KindMetrics {
    results: [AtomicU64; RESULTS.len()],
    /// The number of requests in each bucket, without those in lower buckets. The last bucket has no bound.
    buckets: [AtomicU64; BUCKET_BOUNDS_MS.len() + 1],
    micros: AtomicU64,
}

/// A request in progress. Counts it when dropped.
#[derive(Debug)]
pub(crate) struct RequestTimer<'a> {
    kind: &'a KindMetrics,
    started_at: Instant,
    result: usize,
}

impl RequestMetrics {
    /// Measures a request until the returned value is dropped.
    pub(crate) fn start(&self, request: &Request) -> RequestTimer<'_> {
        let is_read = matches!(request, Request::Operation { call, .. } if call.is_read());
        let kind = &self.0[usize::from(!is_read)];
        RequestTimer { kind, started_at: Instant::now(), result: ABANDONED }
    }
}

impl RequestTimer<'_> {
    /// Records the response.
    pub(crate) fn end(mut self, response: &Response) {
        self.result = match response {
            Response::Ok(_) => 0,
            Response::Fail(_) => 1,
            Response::Unknown(_) => 2,
            Response::Overloaded(_) => 3,
            Response::NotLeader(_) => 4,
        };
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        let elapsed = self.started_at.elapsed();
        let bucket =
            BUCKET_BOUNDS_MS.iter().position(|bound| elapsed <= Duration::from_millis(*bound));
        let add = |counter: &AtomicU64, value| counter.fetch_add(value, Ordering::Relaxed);
        add(&self.kind.results[self.result], 1);
        add(&self.kind.buckets[bucket.unwrap_or(BUCKET_BOUNDS_MS.len())], 1);
        add(&self.kind.micros, u64::try_from(elapsed.as_micros()).unwrap_or(0));
    }
}

/// The state of the consensus, as this node sees it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ConsensusMetrics {
    pub(crate) is_leader: bool,
    pub(crate) term: u64,
    /// The index of the last committed log entry.
    pub(crate) committed: u64,
    /// The number of members that this node hears as their leader, with itself.
    pub(crate) reachable: usize,
}

/// Renders all metrics.
pub(crate) fn render(requests: &RequestMetrics, consensus: ConsensusMetrics) -> String {
    let mut text = String::new();
    // Writing to a string never fails.
    let head = |text: &mut String, name: &str, kind: &str, help: &str| {
        let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n");
    };
    let value = |counter: &AtomicU64| counter.load(Ordering::Relaxed);

    let name = "firedrill_store_requests_total";
    head(&mut text, name, "counter", "Requests of clients by kind and result.");
    for (kind, entry) in KINDS.iter().zip(&requests.0) {
        for (result, count) in RESULTS.iter().zip(&entry.results) {
            let labels = format!("request=\"{kind}\",result=\"{result}\"");
            let _ = writeln!(text, "{name}{{{labels}}} {}", value(count));
        }
    }

    let name = "firedrill_store_request_duration_seconds";
    head(&mut text, name, "histogram", "Time from a request of a client to its response.");
    for (kind, entry) in KINDS.iter().zip(&requests.0) {
        let bounds = BUCKET_BOUNDS_MS.iter().map(|millis| (*millis as f64 / 1e3).to_string());
        let mut count = 0;
        for (bound, bucket) in bounds.chain(["+Inf".into()]).zip(&entry.buckets) {
            count += value(bucket);
            let labels = format!("request=\"{kind}\",le=\"{bound}\"");
            let _ = writeln!(text, "{name}_bucket{{{labels}}} {count}");
        }
        let seconds = value(&entry.micros) as f64 / 1e6;
        let _ = writeln!(text, "{name}_sum{{request=\"{kind}\"}} {seconds}");
        let _ = writeln!(text, "{name}_count{{request=\"{kind}\"}} {count}");
    }

    let gauges = [
        ("is_leader", "1 if this member is the leader.", u64::from(consensus.is_leader)),
        ("term", "Current term of the consensus.", consensus.term),
        ("commit_index", "Index of the last committed log entry.", consensus.committed),
        (
            "heard_members",
            "Members that this leader hears, with itself. 0 on other members.",
            consensus.reachable as u64,
        ),
    ];
    for (name, help, value) in gauges {
        let name = format!("firedrill_store_{name}");
        head(&mut text, &name, "gauge", help);
        let _ = writeln!(text, "{name} {value}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abandoned_request_is_counted_and_buckets_are_cumulative() {
        let requests = RequestMetrics::default();
        let read = Request::Status { status: true }; // counts as a write, because it is not a read
        requests.start(&read).end(&Response::Fail("no".into()));
        drop(requests.start(&read));
        let text = render(&requests, ConsensusMetrics::default());
        let has = |line: &str| assert!(text.lines().any(|entry| entry == line), "{line}: {text}");
        has("firedrill_store_requests_total{request=\"write\",result=\"fail\"} 1");
        has("firedrill_store_requests_total{request=\"write\",result=\"abandoned\"} 1");
        has("firedrill_store_request_duration_seconds_bucket{request=\"write\",le=\"+Inf\"} 2");
        has("firedrill_store_request_duration_seconds_bucket{request=\"write\",le=\"5\"} 2");
        has("firedrill_store_request_duration_seconds_count{request=\"write\"} 2");
    }
}
