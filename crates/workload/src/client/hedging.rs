//! Sends requests to several servers. Any of them may have the answer that a client needs, and some may not respond.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

/// How long one server may delay the attempts at the others. It is independent of the client's timeout, because that
/// would otherwise determine how fast a client fails over from a dead server.
pub(super) const HEAD_START: Duration = Duration::from_millis(250);

/// Returns the first success. The next attempt begins when the previous one has failed or has taken [`HEAD_START`],
/// and earlier attempts continue. Fails with the last error, or with `no_attempts` if there are no attempts.
pub(super) async fn first_success<T, E>(
    attempts: impl Iterator<Item = impl Future<Output = Result<T, E>>>,
    no_attempts: E,
) -> Result<T, E> {
    let mut attempts = attempts.fuse();
    let mut error = no_attempts;
    let mut running = FuturesUnordered::new();
    let mut next = attempts.next();
    loop {
        if let Some(attempt) = next.take() {
            running.push(attempt);
        }
        tokio::select! {
            biased;
            result = running.next() => match result {
                Some(Ok(success)) => return Ok(success),
                Some(Err(e)) => error = e,
                None => return Err(error),
            },
            () = sleep_until(Instant::now() + HEAD_START) => {}
        }
        next = attempts.next();
    }
}

/// Returns all responses in the order of the requests. Stops waiting [`HEAD_START`] after the first response for which
/// `is_sufficient` holds. Missing responses are `None`.
pub(super) async fn collect_responses<T>(
    requests: impl Iterator<Item = impl Future<Output = T>>,
    is_sufficient: impl Fn(&T) -> bool,
) -> Vec<Option<T>> {
    let mut responses = Vec::new();
    let mut running = FuturesUnordered::new();
    for (index, request) in requests.enumerate() {
        responses.push(None);
        running.push(async move { (index, request.await) });
    }
    let mut deadline = None;
    loop {
        let expired = async {
            match deadline {
                Some(deadline) => sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            response = running.next() => {
                let Some((index, response)) = response else { return responses };
                if deadline.is_none() && is_sufficient(&response) {
                    deadline = Some(Instant::now() + HEAD_START);
                }
                responses[index] = Some(response);
            }
            () = expired => return responses,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn respond_after(ms: u64, response: Result<u64, u64>) -> Result<u64, u64> {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        response
    }

    #[tokio::test(start_paused = true)]
    async fn silent_server_delays_the_next_by_the_head_start() {
        let started_at = Instant::now();
        let attempts = [respond_after(60_000, Ok(1)), respond_after(10, Ok(2))];
        assert_eq!(first_success(attempts.into_iter(), 0).await, Ok(2));
        assert_eq!(started_at.elapsed(), HEAD_START + Duration::from_millis(10));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_server_wins_if_the_others_fail() {
        let attempts =
            [respond_after(400, Ok(1)), respond_after(1, Err(2)), respond_after(1, Err(3))];
        assert_eq!(first_success(attempts.into_iter(), 0).await, Ok(1));
        assert_eq!(first_success([respond_after(1, Err(2))].into_iter(), 0).await, Err(2));
        assert_eq!(
            first_success(std::iter::empty::<std::future::Ready<_>>(), 7).await,
            Err::<u64, _>(7)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn responses_are_awaited_briefly_after_the_first_good_one() {
        let requests =
            [respond_after(60_000, Ok(1)), respond_after(100, Ok(2)), respond_after(300, Ok(3))];
        let responses = collect_responses(requests.into_iter(), Result::is_ok).await;
        assert_eq!(responses, [None, Some(Ok(2)), Some(Ok(3))]);
        let requests = [respond_after(400, Err(1)), respond_after(100, Err(2))];
        let responses = collect_responses(requests.into_iter(), Result::is_ok).await;
        assert_eq!(responses, [Some(Err(1)), Some(Err(2))]);
    }
}
