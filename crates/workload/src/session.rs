//! A worker's process number and client, and how both are replaced after an unknown outcome.
//!
//! Invariant: each call has exactly one outcome, even if the client hangs, panics or cannot be created. After an
//! unknown outcome, the process number is retired. That operation may still take effect, so no other operation may
//! use the same number.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;

use super::client::{Client, ClientError, Driver};
use firedrill_check::history::{Call, Outcome, Process};
use firedrill_check::inventory::NodeId;
use firedrill_check::quantity::Span;

/// How much longer than its time-out a client may take before it counts as hung.
pub(super) const PATIENCE: Duration = Duration::from_millis(250);

/// How long a client may take to start. A busy machine may be starting many of them.
const START_LIMIT: Duration = Duration::from_secs(60);

/// A client, or why it could not be created.
type Made = Result<Box<dyn Client>, Arc<str>>;

/// The state that all sessions share: the driver, the process numbers, and the error counts.
pub(super) struct Sessions {
    driver: Arc<dyn Driver>,
    timeout: Duration,
    next: AtomicU32,
    panics: AtomicU64,
    not_made: AtomicU64,
    /// Clients that were started in advance, oldest first. They replace those that are retired.
    spares: Mutex<VecDeque<(Process, Made)>>,
}

impl Sessions {
    /// Returns the shared state of sessions whose process numbers begin with `first`.
    pub(super) fn new(driver: Arc<dyn Driver>, timeout: Duration, first: Process) -> Sessions {
        Sessions {
            driver,
            timeout,
            next: AtomicU32::new(first),
            panics: AtomicU64::new(0),
            not_made: AtomicU64::new(0),
            spares: Mutex::default(),
        }
    }
    /// The first unused process number.
    pub(super) fn next_process(&self) -> Process {
        self.next.load(Ordering::Relaxed)
    }
    /// The number of times that a client panicked.
    pub(super) fn panics(&self) -> u64 {
        self.panics.load(Ordering::Relaxed)
    }
    /// The number of times that a client could not be created.
    pub(super) fn not_made(&self) -> u64 {
        self.not_made.load(Ordering::Relaxed)
    }
    pub(super) fn driver(&self) -> &dyn Driver {
        &*self.driver
    }

    /// Awaits an answer for the timeout, [`PATIENCE`] and `more` in total. If the client hangs or panics, the outcome
    /// is unknown.
    pub(super) async fn patiently<T>(
        &self,
        answer: impl Future<Output = T>,
        more: Duration,
        unknown: impl FnOnce(Outcome) -> T,
    ) -> T {
        let guarded = AssertUnwindSafe(answer).catch_unwind();
        match tokio::time::timeout(self.timeout + more + PATIENCE, guarded).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(panic)) => {
                self.panics.fetch_add(1, Ordering::Relaxed);
                let text = panic_text(&*panic);
                tracing::error!("a client panicked: {text}");
                unknown(Outcome::Unknown(format!("the client panicked: {text}").into()))
            }
            Err(_) => {
                unknown(Outcome::Unknown(format!("time-out after {}", Span(self.timeout)).into()))
            }
        }
    }

    /// Keeps the client of this session as a spare.
    pub(super) fn keep_spare(&self, session: Session) {
        self.spares().push_back((session.process, session.client));
    }

    fn spares(&self) -> MutexGuard<'_, VecDeque<(Process, Made)>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn make(&self, process: Process) -> Made {
        let made = std::panic::catch_unwind(AssertUnwindSafe(|| self.driver.client(process)));
        let why = match made {
            Ok(Ok(client)) => return Ok(client),
            Ok(Err(ClientError { client, why })) => format!("client `{client}`: {why}"),
            Err(panic) => {
                self.panics.fetch_add(1, Ordering::Relaxed);
                format!("creating a client panicked: {}", panic_text(&*panic))
            }
        };
        self.not_made.fetch_add(1, Ordering::Relaxed);
        tracing::error!("cannot create a client for process {process}: {why}");
        Err(why.into())
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

/// One worker's process number and client.
pub(super) struct Session {
    all: Arc<Sessions>,
    process: Process,
    client: Made,
}

impl Session {
    /// Creates a client with a new process number. If there are spares, it becomes one, and the oldest is used instead.
    pub(super) fn open(all: &Arc<Sessions>) -> Session {
        let process = all.next.fetch_add(1, Ordering::Relaxed);
        let mut next = (process, all.make(process));
        let mut spares = all.spares();
        if let Some(oldest) = spares.pop_front() {
            spares.push_back(std::mem::replace(&mut next, oldest));
        }
        let (process, client) = next;
        Session { all: Arc::clone(all), process, client }
    }
    /// Takes only a process number, for operations that the driver carries out itself.
    pub(super) fn without_client(all: &Arc<Sessions>) -> Session {
        let process = all.next.fetch_add(1, Ordering::Relaxed);
        Session { all: Arc::clone(all), process, client: Err("there is no client".into()) }
    }
    pub(super) fn process(&self) -> Process {
        self.process
    }
    pub(super) fn node(&self, call: &Call) -> Option<NodeId> {
        let client = self.client.as_ref().ok()?;
        std::panic::catch_unwind(AssertUnwindSafe(|| client.node(call))).ok().flatten()
    }

    /// Returns the call to record, which says which request of a mix the client will send for `call`.
    pub(super) fn choose_request(&mut self, call: &Call) -> Call {
        call.for_request(self.client.as_mut().map_or(0, |client| client.choose_request()))
    }

    /// Whether the client needs time to start, and has not been used yet.
    pub(super) fn is_starting(&self) -> bool {
        self.client.as_ref().is_ok_and(|client| !client.starting().is_zero())
    }

    /// Returns when the client has started.
    pub(super) async fn started(&mut self) {
        if let Ok(client) = &mut self.client {
            self.all.patiently(async { client.started().await }, START_LIMIT, |_| ()).await;
        }
    }

    /// Carries out a call. A call without a client fails, because it was never sent.
    pub(super) async fn invoke(&mut self, call: &Call) -> Outcome {
        match &mut self.client {
            Ok(client) => {
                let starting = client.starting();
                let answer = async { client.invoke(call).await };
                self.all.patiently(answer, starting, |unknown| unknown).await
            }
            Err(why) => Outcome::Fail(Arc::clone(why)),
        }
    }

    /// Prepares for the next call. After an unknown outcome, switches to a new process number and a new client. If
    /// there was no client, tries to create one again. Returns whether the process number was retired.
    pub(super) fn renew(&mut self, last: &Outcome) -> bool {
        let retire = matches!(last, Outcome::Unknown(_));
        if retire {
            self.client = Err("being replaced".into()); // close the old client first
            *self = Session::open(&self.all);
        } else if self.client.is_err() {
            self.client = self.all.make(self.process);
        }
        retire
    }
}
