//! The proxy between a node and its dependencies. It applies the faults of calls, and records the calls. It runs in the
//! node's network agent, or for local nodes in the runner.
//!
//! | module | content |
//! |---|---|
//! | `rules` | which dependency and which faults a request has |
//! | `log`, `call`, `content` | the facts for the record, one call, and what is kept of its content |
//! | `connection`, `tls`, `ends` | find out the protocol of a connection, and hold its ends |
//! | `decrypt`, `tls_stream` | end TLS towards both sides, for the dependencies that ask for it |
//! | `http1`, `body` | HTTP/1. It forwards the bytes as they are |
//! | `http2` | HTTP/2 and gRPC. It forwards each frame |
//! | `stream`, `lost_answers` | all other protocols, and which of their answers a fault drops |
//!
//! Invariant: it decrypts only the hosts for which it has a certificate, and no content leaves it. No fault outlasts
//! its rule, except that a connection whose answer was dropped is reset.
//!
//! It is in place before the load: the kernel redirects connections to it (`network::interception`), or it is behind
//! the fronts of local nodes. It forwards HTTP/2 frame by frame, and records the errors that it causes itself, which
//! `judge::proxy_errors` keeps from failing a check.

mod body;
mod call;
mod connection;
mod content;
mod decrypt;
mod ends;
mod http1;
mod http2;
mod log;
mod lost_answers;
mod rules;
mod stream;
mod tls;
mod tls_stream;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

pub use ends::Connect;
use firedrill_record::history::calls::{CallFact, ProxyError};
use log::Log;
pub use log::{Batch, Report};
use rules::Table;
pub use rules::{Route, Rules};

/// The proxy of one node.
#[derive(Debug, Default)]
pub struct Interceptor {
    table: watch::Sender<Arc<Table>>,
    log: Log,
    /// What the node has shown of its trust in the certificate for each dependency.
    trust: Mutex<BTreeMap<String, decrypt::Trust>>,
    /// The addresses of the watched dependencies that have another protocol than HTTP.
    counted: Mutex<BTreeSet<SocketAddr>>,
    /// The dependencies for which the log has a similar host.
    with_similar_host: Mutex<BTreeSet<String>>,
}

impl Interceptor {
    /// Replaces the rules, also for open connections. Idempotent.
    pub fn set(&self, rules: Rules) {
        if self.table.borrow().rules != rules {
            self.table.send_replace(Arc::new(Table::new(rules)));
        }
    }

    /// Notes the first host that is similar to that of a dependency.
    fn note_host(&self, address: SocketAddr, name: Option<&str>) {
        let table = self.table.borrow().clone();
        for (host, to) in table.similar(address, name.unwrap_or_default()) {
            if self.with_similar_host.lock().insert(to.into()) {
                self.log.note(CallFact::SimilarHost { to: to.into(), host: host.into() });
            }
        }
    }

    /// The current rules.
    pub fn rules(&self) -> Rules {
        self.table.borrow().rules.clone()
    }

    /// The name of the dependency that has this address.
    pub fn dependency_at(&self, address: SocketAddr) -> Option<String> {
        self.table.borrow().dependencies(address, None).first().map(|name| name.to_string())
    }

    /// Waits until a dependency has this address, and returns its name.
    pub async fn await_dependency_at(&self, address: SocketAddr) -> String {
        let mut changes = self.table.subscribe();
        loop {
            if let Some(name) = self.dependency_at(address) {
                return name;
            }
            let _ = changes.changed().await; // the sender lives as long as `self`
        }
    }

    /// Whether a check counts the connections to this address, because it has no requests to count.
    pub fn counts_connections_to(&self, address: SocketAddr) -> bool {
        self.counted.lock().contains(&address) && self.dependency_at(address).is_some()
    }

    /// Records that calls before this time may be missing.
    pub fn note_gap(&self) {
        self.log.note_gap();
    }

    /// Records an error that the proxy has caused.
    pub fn note_error(&self, error: ProxyError) {
        self.log.note(CallFact::ProxyError { at: self.log.now(), error });
    }

    /// Records this error if it is a lack of files.
    pub fn note_if_exhausted(&self, error: &std::io::Error) {
        if firedrill_host::open_files::is_exhausted(error) {
            firedrill_host::open_files::note_shortage();
            self.note_error(ProxyError::NoFiles);
        }
    }

    /// Records connections to a dependency that were refused just now, before they reached the proxy.
    pub fn note_refused(&self, to: &str, count: u64) {
        if self.table.borrow().is_watched(to) {
            let at = self.log.now();
            for _ in 0..count {
                self.log.note(CallFact::Connection { to: to.into(), at, has_data: false });
            }
        }
    }

    /// Records that connections to a dependency were reset.
    pub fn note_resets(&self, to: &str, count: u32) {
        self.log.note_resets(to, count);
    }

    /// Returns the facts since the previous call. `is_last`: also those of the calls that have not ended.
    pub fn take(&self, is_last: bool) -> Batch {
        self.log.take(is_last)
    }
}
