//! Classifies failed connections, so that a drill ends at once if no later attempt can succeed.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::{Error, Unready};
use firedrill_core::wait;
use firedrill_core::wait::ReadyWait;

/// How long a server may reject the client's settings. Some systems create their users after they start.
pub(super) const SETUP_GRACE: Duration = Duration::from_secs(5);

/// Why a client cannot use a server.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) error: Error,
    pub(super) cause: Cause,
}

/// Decides how long another attempt is worthwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// The server is not ready, or not reachable.
    Server,
    /// The server does not know the path. Some answer so until their application has started.
    Path,
    /// The server rejected the login or another setting, or the user lacks a permission.
    Settings,
    /// The client's TLS options do not fit the server.
    Tls,
    /// The client itself is broken.
    Client,
}

impl Failure {
    pub(super) fn settings(error: impl Into<Error>) -> Failure {
        Failure { error: error.into(), cause: Cause::Settings }
    }
    pub(super) fn tls(error: impl Into<Error>) -> Failure {
        Failure { error: error.into(), cause: Cause::Tls }
    }
    pub(super) fn permanent(error: impl Into<Error>) -> Failure {
        Failure { error: error.into(), cause: Cause::Client }
    }
    /// Adds the name of the server.
    pub(super) fn at_server(self, server: impl ToString) -> Failure {
        Failure { error: self.error.at_server(server), ..self }
    }
}

impl<E: Into<Error>> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure { error: error.into(), cause: Cause::Server }
    }
}

/// Repeats an attempt until it succeeds, at most for `limit` or a longer `ready.timeout`. After that time, the error
/// reports `state`.
pub(super) async fn retry<F: Future<Output = Result<(), Failure>>>(
    ready_wait: ReadyWait,
    limit: Duration,
    state: Unready,
    attempt: impl Fn() -> F,
) -> Result<(), Error> {
    let started_at = Instant::now();
    let limit = ready_wait.limit(limit);
    let mut rejected_since: Option<Instant> = None;
    loop {
        let Err(Failure { error, cause }) = attempt().await else { return Ok(()) };
        let is_late = started_at.elapsed() >= limit;
        if cause == Cause::Settings || cause == Cause::Path && ready_wait.is_tryout {
            rejected_since.get_or_insert_with(Instant::now);
        } else {
            rejected_since = None;
        }
        if cause >= Cause::Tls || rejected_since.is_some_and(|since| since.elapsed() >= SETUP_GRACE)
        {
            return Err(error);
        }
        if is_late && cause == Cause::Path {
            return Err(error);
        }
        if is_late {
            return Err(Error::NotReady { state, limit, last: error.into() });
        }
        wait::report(error);
        sleep(Duration::from_millis(100)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::wait::ReadyWait;

    async fn retry_with(causes: &[Cause]) -> (Result<(), String>, Duration) {
        retry_as(ReadyWait::default(), causes).await
    }

    async fn retry_as(ready_wait: ReadyWait, causes: &[Cause]) -> (Result<(), String>, Duration) {
        let started_at = Instant::now();
        let count = std::cell::Cell::new(0);
        let attempt = || {
            let cause = causes.get(count.replace(count.get() + 1)).or(causes.last());
            let failure =
                |cause: &Cause| Err(Failure { error: Error::external("no"), cause: *cause });
            std::future::ready(cause.map_or(Ok(()), failure))
        };
        let result = retry(ready_wait, Duration::from_secs(30), Unready::Etcd, attempt).await;
        (result.map_err(|e| e.to_string()), started_at.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn hopeless_attempts_are_not_repeated() {
        assert_eq!(retry_with(&[]).await, (Ok(()), Duration::ZERO));
        assert_eq!(retry_with(&[Cause::Tls]).await, (Err("no".into()), Duration::ZERO));
        assert_eq!(retry_with(&[Cause::Settings]).await, (Err("no".into()), SETUP_GRACE));
        let late = Err("etcd was not ready within 30s: no; if it only needs more time, set the target's `ready.timeout` above 30s".to_string());
        assert_eq!(retry_with(&[Cause::Server]).await, (late, Duration::from_secs(30)));
        let wrong_path =
            |is_tryout| retry_as(ReadyWait { is_tryout, ..ReadyWait::default() }, &[Cause::Path]);
        assert_eq!(wrong_path(true).await, (Err("no".into()), SETUP_GRACE));
        assert_eq!(wrong_path(false).await, (Err("no".into()), Duration::from_secs(30)));
        let longer = ReadyWait { timeout: Duration::from_secs(90), is_tryout: false };
        assert_eq!(retry_as(longer, &[Cause::Server]).await.1, longer.timeout);
        let (_, elapsed) = retry_with(&[Cause::Settings, Cause::Server, Cause::Settings]).await;
        assert_eq!(elapsed, SETUP_GRACE + Duration::from_millis(200));
    }
}
