//! Checks whether a member keeps up with its leader. Within [`MAX_LAG`], the member must have everything that the
//! leader had when it was asked.
//!
//! The limit is a time and not a number of entries, so it means the same for a log that grows by 10 entries per
//! second and for one that grows by 10,000.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use firedrill_record::history::MemberStatus;

/// How far behind a member may be and still count as caught up. A healthy replica may learn only from the next
/// heartbeat which entries are committed.
pub const MAX_LAG: Duration = Duration::from_millis(500);

/// The delay between two requests to a member that is behind.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the state of a member that was at position `first` of the log after its leader was at `leader_position`.
/// `fetch_position` returns the member's current position, or its state if it has another problem.
pub(super) async fn await_catch_up<'a>(
    leader_position: u64,
    first: u64,
    unit: &str,
    mut fetch_position: impl FnMut() -> BoxFuture<'a, Result<u64, MemberStatus>>,
) -> MemberStatus {
    let deadline = Instant::now() + MAX_LAG;
    let mut position = first;
    while position < leader_position {
        if Instant::now() >= deadline {
            let missing = leader_position - position;
            let lag = MAX_LAG.as_secs_f64();
            return MemberStatus::Behind(format!(
                "{missing} {unit} behind the leader's position of {lag} s ago"
            ));
        }
        sleep(POLL_INTERVAL).await;
        position = match fetch_position().await {
            Ok(position) => position,
            Err(member_status) => return member_status,
        };
    }
    MemberStatus::Full
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member whose position grows by `step` with each request.
    async fn member(first: u64, step: u64) -> MemberStatus {
        let mut position = first;
        let fetch_position = || -> BoxFuture<'static, Result<u64, MemberStatus>> {
            position += step;
            let now = position;
            Box::pin(async move { Ok(now) })
        };
        await_catch_up(100, first, "entries", fetch_position).await
    }

    #[tokio::test(start_paused = true)]
    async fn member_must_catch_up_in_time() {
        assert_eq!(member(100, 0).await, MemberStatus::Full);
        assert_eq!(member(97, 1).await, MemberStatus::Full);
        let reason = "100 entries behind the leader's position of 0.5 s ago";
        assert_eq!(member(0, 0).await, MemberStatus::Behind(reason.into()));
    }

    #[tokio::test(start_paused = true)]
    async fn problem_while_catching_up_is_reported() {
        let absent = MemberStatus::Absent("no connection".into());
        let reported = absent.clone();
        let fetch_position = move || -> BoxFuture<'static, Result<u64, MemberStatus>> {
            let reported = reported.clone();
            Box::pin(async { Err(reported) })
        };
        assert_eq!(await_catch_up(2, 1, "entries", fetch_position).await, absent);
    }
}
