//! Checks whether a member keeps up with its leader. Within [`LAG`], the member must have everything that the leader
//! had when it was asked.
//!
//! The limit is a time and not a number of entries, so it means the same for a log that grows by 10 entries per
//! second and for one that grows by 10,000.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use firedrill_check::history::Standing;

/// How far behind a member may be and still count as caught up. A healthy replica may learn only from the next
/// heartbeat which entries are committed.
pub(super) const LAG: Duration = Duration::from_millis(500);

/// The delay between two requests to a member that is behind.
const AGAIN: Duration = Duration::from_millis(50);

/// Returns the state of a member that was at position `first` of the log after its leader was at `goal`. `ask`
/// returns the member's current position, or its state if it has another problem.
pub(super) async fn keeps_up<'a>(
    goal: u64,
    first: u64,
    unit: &str,
    mut ask: impl FnMut() -> BoxFuture<'a, Result<u64, Standing>>,
) -> Standing {
    let (until, mut at) = (Instant::now() + LAG, first);
    while at < goal {
        if Instant::now() >= until {
            let missing = goal - at;
            let lag = LAG.as_secs_f64();
            return Standing::Behind(format!(
                "{missing} {unit} behind the leader's position of {lag} s ago"
            ));
        }
        sleep(AGAIN).await;
        at = match ask().await {
            Ok(at) => at,
            Err(standing) => return standing,
        };
    }
    Standing::Full
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member whose position grows by `step` with each request.
    async fn member(first: u64, step: u64) -> Standing {
        let mut at = first;
        let ask = || -> BoxFuture<'static, Result<u64, Standing>> {
            at += step;
            let now = at;
            Box::pin(async move { Ok(now) })
        };
        keeps_up(100, first, "entries", ask).await
    }

    #[tokio::test(start_paused = true)]
    async fn member_must_catch_up_in_time() {
        assert_eq!(member(100, 0).await, Standing::Full);
        assert_eq!(member(97, 1).await, Standing::Full);
        let why = "100 entries behind the leader's position of 0.5 s ago";
        assert_eq!(member(0, 0).await, Standing::Behind(why.into()));
    }

    #[tokio::test(start_paused = true)]
    async fn problem_while_catching_up_is_reported() {
        let gone = Standing::Absent("no connection".into());
        let said = gone.clone();
        let ask = move || -> BoxFuture<'static, Result<u64, Standing>> {
            let said = said.clone();
            Box::pin(async { Err(said) })
        };
        assert_eq!(keeps_up(2, 1, "entries", ask).await, gone);
    }
}
