//! Probes whether nodes require TLS, in a current version and with a valid certificate.
//!
//! A node that is down accepts no clear text. But only an active fault excuses its silence, and only after it has been
//! seen to meet the requirements.
//!
//! Invariant: the probe does not make MySQL block its address (see [`mysql`]). The test of old versions cannot complete
//! its handshake, so a login follows and resets the server's count. Without a login, that test runs once, and again
//! after each heal. After `BROKEN_HANDSHAKES_MAX` without a reset, the probe leaves the node alone.

mod chain;
mod connection;
mod options;
mod plaintext;
mod protocols;
mod rsa;
#[cfg(test)]
mod tests;
mod wire;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{BoxFuture, join, join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::error::{Error, TlsFlaw};
use crate::{Probe, Reading};
use connection::{NodeState, NodeTest};
use firedrill_core::runtime;
use firedrill_host::mysql;
use firedrill_record::history::SampleValue;
use firedrill_record::history::protection::TlsLimit;
use firedrill_record::inventory::NodeId;
use plaintext::Tested;

pub use options::{AtAddress, Login, Options, Protocol, Rules};
pub use tokio_rustls::rustls::client::Resumption;

/// The pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(200);
/// Well below MySQL's default of 100, because others at this address may add to the count.
const BROKEN_HANDSHAKES_MAX: i32 = 20;

/// The encryption of nodes.
pub struct Encryption {
    options: Options,
    /// In the order of `options.nodes`.
    states: Vec<Arc<NodeState>>,
    active_faults: AtomicU32,
}

impl std::fmt::Debug for Encryption {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_list().entries(&self.options.nodes).finish()
    }
}

impl NodeTest<'_> {
    /// Logs in to MySQL. The login continues if the caller gives up.
    async fn log_in(&self, login: &Login) -> Tested {
        let attempt = (login.attempt)((self.address.into(), self.options.refuses_plaintext));
        let state = self.state.clone();
        let attempt = runtime::spawn(timeout(mysql::RESUME_TIMEOUT, async move {
            attempt.await.inspect(|_| state.broken_handshakes.store(0, Relaxed))
        }));
        let result = attempt.await.map_err(io::Error::other)?.map_err(|_| TlsFlaw::Timeout)?;
        plaintext::of_access(result.map_err(io::Error::other)?, &login.user)
    }

    /// Returns a violation if there is one, and otherwise what is unknown.
    async fn run(&self) -> Tested {
        let broken_before = self.state.broken_handshakes.load(Relaxed);
        if broken_before >= BROKEN_HANDSHAKES_MAX {
            return Err(TlsFlaw::HandshakeLimit);
        }
        let has_greeted = || self.state.broken_handshakes.load(Relaxed) != broken_before;
        let handshakes =
            join(self.in_time(self.test_certificate()), self.test_old_versions_if_due());
        let (certificate, versions) = handshakes.await;
        let is_tested = self.options.refuses_plaintext;
        let (certificate, plaintext) = match (&self.options.protocol, certificate) {
            // The login comes last, to reset the count.
            (Protocol::Mysql(Some(login)), certificate) if has_greeted() => {
                let result = self.in_time(self.log_in(login)).await;
                (certificate, if is_tested { result } else { Ok(None) })
            }
            (Protocol::Direct, _) if has_greeted() => return Err(TlsFlaw::OtherProtocol("mysql")),
            (_, Err(flaw)) if flaw.is_violation() => return Err(flaw),
            (Protocol::Direct, Err(flaw))
                if !versions.as_ref().is_err_and(TlsFlaw::is_violation) =>
            {
                return self.explain(flaw).await;
            }
            (Protocol::Direct, Ok(())) if is_tested => (Ok(()), self.test_direct().await),
            (Protocol::Postgres(user, database, rules), certificate) if is_tested => {
                (certificate, self.in_time(self.test_postgres(user, database, rules)).await)
            }
            (Protocol::Mysql(_), Ok(())) if is_tested => (Ok(()), Err(TlsFlaw::UnexpectedAnswer)),
            (_, certificate) => (certificate, Ok(None)),
        };
        let limit = plaintext.as_ref().ok().cloned().flatten();
        let flaws =
            [certificate, versions, plaintext.map(drop)].into_iter().filter_map(Result::err);
        TlsFlaw::worst(flaws).map_or(Ok(limit), Err)
    }
}

impl Encryption {
    /// Creates a probe.
    pub fn new(options: Options) -> Encryption {
        let states = options.nodes.iter().map(|_| Arc::default()).collect();
        Encryption { options, states, active_faults: AtomicU32::new(0) }
    }

    async fn test(&self, node: &NodeId, state: &Arc<NodeState>) -> Tested {
        let address = &self.options.book.endpoint(node, "client").ok_or(TlsFlaw::NoAddress)?;
        NodeTest { options: &self.options, state, node: node.as_str(), address }.run().await
    }
}

impl Probe for Encryption {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let nodes = &self.options.nodes;
            let is_faulted = || self.active_faults.load(Relaxed) > 0;
            let was_faulted = is_faulted();
            let deadline = Instant::now() + self.options.timeout;
            // A node may accept connections shortly before it answers.
            let test = async |(node, state)| loop {
                match self.test(node, state).await {
                    Err(flaw)
                        if flaw.is_transient() && !is_faulted() && Instant::now() < deadline =>
                    {
                        sleep(PAUSE).await
                    }
                    result => return result,
                }
            };
            let results = join_all(nodes.iter().zip(&self.states).map(test)).await;
            let mut value = SampleValue::Holds;
            for ((node, state), result) in nodes.iter().zip(&self.states).zip(results) {
                let is_excused = state.is_verified.load(Relaxed) && (was_faulted || is_faulted());
                match result {
                    Ok(limit) => {
                        state.is_verified.store(true, Relaxed);
                        *state.limit.lock() = limit;
                    }
                    Err(flaw) if flaw.is_violation() => {
                        return Ok(SampleValue::Fails(format!("{node} {flaw}")).into());
                    }
                    Err(flaw @ (TlsFlaw::Handshake(_) | TlsFlaw::HandshakeLimit)) => {
                        value = SampleValue::Unknown(format!("{node} {flaw}"))
                    }
                    Err(_) if is_excused => {}
                    Err(flaw) => value = SampleValue::Unknown(format!("{node} {flaw}")),
                }
            }
            Ok(value.into())
        })
    }

    fn tls_limits(&self) -> Vec<(NodeId, TlsLimit)> {
        let all = self.options.nodes.iter().zip(&self.states);
        all.filter_map(|(node, state)| Some((node.clone(), state.limit.lock().clone()?))).collect()
    }

    fn mark_fault(&self, is_active: bool) {
        self.active_faults.fetch_add(if is_active { 1 } else { u32::MAX }, Relaxed);
        if is_active {
            return;
        }
        for state in self.states.iter() {
            state.refuses_old_versions.store(false, Relaxed);
        }
    }
}
