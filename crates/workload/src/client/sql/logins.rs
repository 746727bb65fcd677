//! Keeps the logins of many processes from overloading a server, or firedrill. Each costs PostgreSQL a process, and
//! both sides thousands of hashes.
//!
//! During a failover, each operation asks each standby. So a standby's refusal counts for all processes for a moment.
//!
//! A busy server works on logins in their order, also on abandoned ones. If each process only started again, none
//! would ever succeed. So a slow login continues. But a lost one would notice a heal late, so the processes take turns
//! with new logins, and all start again as soon as one of these is answered in time.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::client::failure::Failure;
use crate::error::{Error, SqlError};

/// How long a login may continue after its timeout.
const EXTRA_TIME: Duration = Duration::from_secs(30);
/// The time between the turns at one server.
const TURN: Duration = Duration::from_millis(250);
/// A standby's refusal counts for this many times its own duration, and at most for a [`TURN`].
const REFUSAL_FACTOR: u32 = 3;

/// A login that has begun.
pub(super) struct Login<S> {
    began: Instant,
    result: BoxFuture<'static, Result<S, Failure>>,
}

/// Paces the logins of all processes at one server.
#[derive(Debug)]
pub(super) struct Logins {
    /// The start of the latest login that was accepted or refused in time.
    answered: watch::Sender<Instant>,
    next_turn: Mutex<Instant>,
    /// Until when the server counts as read-only, if that was its latest answer.
    read_only_until: Mutex<Option<Instant>>,
}

impl Logins {
    pub(super) fn new() -> Logins {
        let now = Instant::now();
        let answered = watch::Sender::new(now);
        let next_turn = Mutex::new(now);
        Logins { answered, next_turn, read_only_until: Mutex::default() }
    }

    /// Waits at most `limit` for the process's `slow` login, or for a new one by `connect`. After a timeout, `slow` has
    /// the login that continues.
    pub(super) async fn attempt<S: Send + 'static>(
        &self,
        slow: &mut Option<Login<S>>,
        connect: BoxFuture<'static, Result<S, Failure>>,
        limit: Duration,
    ) -> Result<S, Failure> {
        let mut earlier = slow.take();
        let mut new = None;
        let slow_since = earlier.as_ref().map(|login| login.began);
        let either = async {
            let resumed = async {
                let result = earlier.as_mut()?.result.as_mut().await;
                earlier = None;
                result.ok()
            };
            let mut resumed = std::pin::pin!(resumed.fuse());
            // Only at the start, so that the login of a turn has the whole timeout.
            if let Some(began) = slow_since
                && !self.take_turn()
            {
                tokio::select! {
                    biased;
                    session = &mut resumed => if let Some(session) = session { return Ok(session) },
                    () = self.wait_until_overtaken(began) => {}
                }
            }
            if self.counts_as_read_only() {
                return Err(SqlError::ReadOnly.into());
            }
            let result = timeout(limit + EXTRA_TIME, connect)
                .map(|result| result.unwrap_or_else(|_| Err(Error::ConnectTimeout.into())));
            let Login { began, result } =
                new.insert(Login { began: Instant::now(), result: result.boxed() });
            tokio::select! {
                biased;
                Some(session) = resumed => Ok(session),
                result = result => {
                    self.note_answer(*began, result.as_ref().err());
                    result
                }
            }
        };
        let result = timeout(limit, either).await;
        result.unwrap_or_else(|_| {
            let is_lost = slow_since < Some(*self.answered.borrow());
            *slow = if is_lost { new.or(earlier) } else { earlier.or(new) };
            Err(Error::ConnectTimeout.into())
        })
    }

    /// Whether a recent refusal still counts. An expired refusal counts again while the caller asks the server.
    fn counts_as_read_only(&self) -> bool {
        let mut until = self.read_only_until.lock();
        let now = Instant::now();
        let counts = until.is_some_and(|until| now < until);
        if !counts && until.is_some() {
            *until = Some(now + TURN);
        }
        counts
    }

    fn note_answer(&self, began: Instant, failure: Option<&Failure>) {
        self.answered.send_modify(|latest| *latest = (*latest).max(began));
        let is_read_only =
            failure.is_some_and(|f| matches!(f.error, Error::Sql(SqlError::ReadOnly)));
        let until = Instant::now() + TURN.min(began.elapsed() * REFUSAL_FACTOR);
        *self.read_only_until.lock() = is_read_only.then_some(until);
    }

    /// Whether a process may add a new login to its slow one.
    fn take_turn(&self) -> bool {
        let mut next_turn = self.next_turn.lock();
        let now = Instant::now();
        let is_due = *next_turn <= now;
        if is_due {
            *next_turn = now + TURN;
        }
        is_due
    }

    /// Returns when the server has answered a later login than one that began at this time.
    async fn wait_until_overtaken(&self, began: Instant) {
        drop(self.answered.subscribe().wait_for(|latest| *latest > began).await);
    }
}
