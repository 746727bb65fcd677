//! A worker's process number and client, and how both are replaced after an unknown outcome.
//!
//! Invariant: each call has exactly one outcome, even if the client hangs, panics or cannot be created. After an
//! unknown outcome, the process number is retired. That operation may still take effect, so no other operation may
//! use the same number.
//!
//! Only builds that unwind turn a client's panic into an unknown outcome. With `panic = "abort"`, it ends the process,
//! and the watchdog heals the faults.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use parking_lot::{Mutex, MutexGuard};

use super::Share;
use super::client::{Client, Driver};
use firedrill_record::history::{Call, Outcome, Process};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

/// How much longer than its time-out a client may take before it counts as hung.
pub(super) const HANG_GRACE: Duration = Duration::from_millis(250);

/// How long a client may take to start. A busy machine may be starting many of them.
const START_LIMIT: Duration = Duration::from_secs(60);

/// A client, or why it could not be created.
type ClientSlot = Result<Box<dyn Client>, Arc<str>>;

/// The state that all sessions share: the driver, the process numbers, and the error counts.
pub(super) struct Sessions {
    driver: Arc<dyn Driver>,
    timeout: Duration,
    share: Share,
    /// The nth process number of the share.
    numbering: fn(Share, u32) -> Process,
    next: AtomicU32,
    panics: AtomicU64,
    creation_failures: AtomicU64,
    /// Clients that were started in advance, oldest first. They replace those that are retired.
    spares: Mutex<VecDeque<(Process, ClientSlot)>>,
}

impl Sessions {
    /// Returns the shared state of sessions whose process numbers begin with `first`.
    pub(super) fn new(driver: Arc<dyn Driver>, timeout: Duration, first: Process) -> Sessions {
        Sessions {
            driver,
            timeout,
            share: Share::default(),
            numbering: Share::process,
            next: AtomicU32::new(first),
            panics: AtomicU64::new(0),
            creation_failures: AtomicU64::new(0),
            spares: Mutex::default(),
        }
    }
    /// Uses only the process numbers of a share.
    pub(super) fn with_share(self, share: Share) -> Sessions {
        Sessions { share, ..self }
    }

    /// Uses only those of a region.
    pub(super) fn in_region(self, share: Share) -> Sessions {
        Sessions { share, numbering: |share, n| share.nth(n.into()) as Process, ..self }
    }

    /// A process number above all that are used.
    pub(super) fn next_process(&self) -> Process {
        (self.numbering)(self.share, self.next.load(Ordering::Relaxed))
    }

    fn take_process(&self) -> Process {
        (self.numbering)(self.share, self.next.fetch_add(1, Ordering::Relaxed))
    }
    /// The number of times that a client panicked.
    pub(super) fn panics(&self) -> u64 {
        self.panics.load(Ordering::Relaxed)
    }
    /// The number of times that a client could not be created.
    pub(super) fn creation_failures(&self) -> u64 {
        self.creation_failures.load(Ordering::Relaxed)
    }
    pub(super) fn driver(&self) -> &dyn Driver {
        &*self.driver
    }

    /// Awaits a response for the timeout, [`HANG_GRACE`] and `allowance` in total. If the client hangs or panics, the
    /// outcome is unknown.
    pub(super) async fn guard_call<T>(
        &self,
        response: impl Future<Output = T>,
        allowance: Duration,
        on_unknown: impl FnOnce(Outcome) -> T,
    ) -> T {
        let guarded = AssertUnwindSafe(response).catch_unwind();
        match tokio::time::timeout(self.timeout + allowance + HANG_GRACE, guarded).await {
            Ok(Ok(response)) => response,
            Ok(Err(panic)) => {
                self.panics.fetch_add(1, Ordering::Relaxed);
                let text = panic_text(&*panic);
                tracing::error!("a client panicked: {text}");
                on_unknown(Outcome::Unknown(format!("the client panicked: {text}").into()))
            }
            Err(_) => on_unknown(Outcome::Unknown(
                format!("time-out after {}", Span(self.timeout)).into(),
            )),
        }
    }

    /// Keeps the client of this session as a spare.
    pub(super) fn keep_spare(&self, session: Session) {
        self.spares().push_back((session.process, session.client));
    }

    fn spares(&self) -> MutexGuard<'_, VecDeque<(Process, ClientSlot)>> {
        self.spares.lock()
    }

    fn create_client(&self, process: Process) -> ClientSlot {
        let result = std::panic::catch_unwind(AssertUnwindSafe(|| self.driver.client(process)));
        let reason = match result {
            Ok(Ok(client)) => return Ok(client),
            Ok(Err(error)) => error.to_string(),
            Err(panic) => {
                self.panics.fetch_add(1, Ordering::Relaxed);
                format!("creating a client panicked: {}", panic_text(&*panic))
            }
        };
        self.creation_failures.fetch_add(1, Ordering::Relaxed);
        tracing::error!("cannot create a client for process {process}: {reason}");
        Err(reason.into())
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

/// One worker's process number and client.
pub(super) struct Session {
    sessions: Arc<Sessions>,
    process: Process,
    client: ClientSlot,
}

impl Session {
    /// Becomes a user of the next region. `regions` is their number.
    pub(super) fn move_to_next_region(&mut self, regions: u32) {
        let next = (self.process + 1) % regions;
        while self.process % regions != next {
            self.process = self.sessions.take_process();
        }
        self.client = self.sessions.create_client(self.process);
    }

    /// Creates a client with a new process number. If there are spares, it becomes one, and the oldest is used instead.
    pub(super) fn open(sessions: &Arc<Sessions>) -> Session {
        let process = sessions.take_process();
        let mut next = (process, sessions.create_client(process));
        let mut spares = sessions.spares();
        if let Some(oldest) = spares.pop_front() {
            spares.push_back(std::mem::replace(&mut next, oldest));
        }
        let (process, client) = next;
        Session { sessions: Arc::clone(sessions), process, client }
    }
    /// Takes only a process number, for operations that the driver carries out itself.
    pub(super) fn without_client(sessions: &Arc<Sessions>) -> Session {
        let process = sessions.take_process();
        Session {
            sessions: Arc::clone(sessions),
            process,
            client: Err("there is no client".into()),
        }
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

    /// See [`Client::arrive`].
    pub(super) fn arrive(&mut self) -> bool {
        self.client.as_mut().is_ok_and(|client| client.arrive())
    }

    /// See [`Client::close_idle_connection`].
    pub(super) fn close_idle_connection(&mut self) {
        if let Ok(client) = &mut self.client {
            client.close_idle_connection();
        }
    }

    /// Whether the client needs time to start, and has not been used yet.
    pub(super) fn is_starting(&self) -> bool {
        self.client.as_ref().is_ok_and(|client| !client.startup_allowance().is_zero())
    }

    /// Returns when the client has started.
    pub(super) async fn wait_until_started(&mut self) {
        if let Ok(client) = &mut self.client {
            self.sessions
                .guard_call(async { client.wait_until_started().await }, START_LIMIT, |_| ())
                .await;
        }
    }

    /// Carries out a call. A call without a client fails, because it was never sent.
    pub(super) async fn invoke(&mut self, call: &Call) -> Outcome {
        match &mut self.client {
            Ok(client) => {
                let allowance = client.startup_allowance() + client.paging_allowance(call);
                let response = async { client.invoke(call).await };
                self.sessions.guard_call(response, allowance, |on_unknown| on_unknown).await
            }
            Err(reason) => Outcome::Fail(Arc::clone(reason)),
        }
    }

    /// Prepares for another attempt of the last call.
    pub(super) fn prepare_resend(&mut self, last: &Outcome) {
        if !self.client.as_mut().is_ok_and(|client| client.prepare_resend()) {
            self.renew(last);
        }
    }

    /// Prepares for the next call. After an unknown outcome, switches to a new process number and a new client. If
    /// there was no client, tries to create one again. Returns whether the process number was retired.
    pub(super) fn renew(&mut self, last: &Outcome) -> bool {
        let retire = matches!(last, Outcome::Unknown(_));
        if retire {
            self.client = Err("being replaced".into()); // close the old client first
            *self = Session::open(&self.sessions);
        } else if self.client.is_err() {
            self.client = self.sessions.create_client(self.process);
        }
        retire
    }
}
