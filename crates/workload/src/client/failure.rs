//! Classifies failed connections, so that a drill ends at once if no later attempt can succeed.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// How long a server may reject the client's settings. Some systems create their users after they start.
const SETUP: Duration = Duration::from_secs(5);

/// Why a client cannot use a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) why: String,
    pub(super) cause: Cause,
}

/// Decides how long another attempt is worthwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// The server is not ready, or not reachable.
    Server,
    /// The server rejected the login or another setting, or the user lacks a right.
    Settings,
    /// The client's TLS options do not fit the server.
    Tls,
}

impl Failure {
    pub(super) fn settings(why: String) -> Failure {
        Failure { why, cause: Cause::Settings }
    }
    pub(super) fn tls(why: String) -> Failure {
        Failure { why, cause: Cause::Tls }
    }
    /// Adds the name of the server.
    pub(super) fn at(self, server: impl std::fmt::Display) -> Failure {
        Failure { why: format!("{server}: {}", self.why), ..self }
    }
}

impl From<String> for Failure {
    fn from(why: String) -> Failure {
        Failure { why, cause: Cause::Server }
    }
}

impl From<&str> for Failure {
    fn from(why: &str) -> Failure {
        why.to_string().into()
    }
}

/// Repeats an attempt until it succeeds, at most for `limit`. `late` is the message after that time.
pub(super) async fn retry<F: Future<Output = Result<(), Failure>>>(
    limit: Duration,
    late: &str,
    attempt: impl Fn() -> F,
) -> Result<(), String> {
    let began = Instant::now();
    let mut rejected: Option<Instant> = None;
    loop {
        let Err(Failure { why, cause }) = attempt().await else { return Ok(()) };
        rejected = rejected.or(Some(Instant::now())).filter(|_| cause == Cause::Settings);
        if cause == Cause::Tls || rejected.is_some_and(|since| since.elapsed() >= SETUP) {
            return Err(why);
        }
        if began.elapsed() >= limit {
            return Err(format!("{late} within {}s: {why}", limit.as_secs()));
        }
        sleep(Duration::from_millis(100)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn after(causes: &[Cause]) -> (Result<(), String>, Duration) {
        let began = Instant::now();
        let count = std::cell::Cell::new(0);
        let attempt = || {
            let cause = causes.get(count.replace(count.get() + 1)).or(causes.last());
            let failure = |cause: &Cause| Err(Failure { why: "no".into(), cause: *cause });
            std::future::ready(cause.map_or(Ok(()), failure))
        };
        let ended = retry(Duration::from_secs(30), "not ready", attempt).await;
        (ended, began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn hopeless_attempts_are_not_repeated() {
        assert_eq!(after(&[]).await, (Ok(()), Duration::ZERO));
        assert_eq!(after(&[Cause::Tls]).await, (Err("no".into()), Duration::ZERO));
        assert_eq!(after(&[Cause::Settings]).await, (Err("no".into()), SETUP));
        let late = Err("not ready within 30s: no".to_string());
        assert_eq!(after(&[Cause::Server]).await, (late, Duration::from_secs(30)));
        let (_, took) = after(&[Cause::Settings, Cause::Server, Cause::Settings]).await;
        assert_eq!(took, SETUP + Duration::from_millis(200));
    }
}
