//! Sends requests to several servers. Any of them may have the answer that a client needs, and some may not respond.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

/// How long one server may delay the attempts at the others. It is independent of the client's timeout, because that
/// would otherwise determine how fast a client fails over from a dead server.
pub(super) const HEAD_START: Duration = Duration::from_millis(250);

/// Returns the first success. The next attempt begins when the previous one has failed or has taken [`HEAD_START`],
/// and earlier attempts continue. Fails with the last error, or with `none` if there are no attempts.
pub(super) async fn first_success<T, E>(
    attempts: impl Iterator<Item = impl Future<Output = Result<T, E>>>,
    none: E,
) -> Result<T, E> {
    let (mut attempts, mut error) = (attempts.fuse(), none);
    let mut running = FuturesUnordered::new();
    let mut next = attempts.next();
    loop {
        if let Some(attempt) = next.take() {
            running.push(attempt);
        }
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some(Ok(success)) => return Ok(success),
                Some(Err(e)) => error = e,
                None => return Err(error),
            },
            () = sleep_until(Instant::now() + HEAD_START) => {}
        }
        next = attempts.next();
    }
}

/// Returns all answers in the order of the questions. Stops waiting [`HEAD_START`] after the first answer that is
/// `enough`. Missing answers are `None`.
pub(super) async fn all_answers<T>(
    questions: impl Iterator<Item = impl Future<Output = T>>,
    enough: impl Fn(&T) -> bool,
) -> Vec<Option<T>> {
    let mut answers = Vec::new();
    let mut running = FuturesUnordered::new();
    for (place, question) in questions.enumerate() {
        answers.push(None);
        running.push(async move { (place, question.await) });
    }
    let mut until = None;
    loop {
        let late = async {
            match until {
                Some(until) => sleep_until(until).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            answer = running.next() => {
                let Some((place, answer)) = answer else { return answers };
                if until.is_none() && enough(&answer) {
                    until = Some(Instant::now() + HEAD_START);
                }
                answers[place] = Some(answer);
            }
            () = late => return answers,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn after(ms: u64, answer: Result<u64, u64>) -> Result<u64, u64> {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        answer
    }

    #[tokio::test(start_paused = true)]
    async fn silent_server_delays_the_next_by_the_head_start() {
        let began = Instant::now();
        let attempts = [after(60_000, Ok(1)), after(10, Ok(2))];
        assert_eq!(first_success(attempts.into_iter(), 0).await, Ok(2));
        assert_eq!(began.elapsed(), HEAD_START + Duration::from_millis(10));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_server_wins_if_the_others_fail() {
        let attempts = [after(400, Ok(1)), after(1, Err(2)), after(1, Err(3))];
        assert_eq!(first_success(attempts.into_iter(), 0).await, Ok(1));
        assert_eq!(first_success([after(1, Err(2))].into_iter(), 0).await, Err(2));
        assert_eq!(
            first_success(std::iter::empty::<std::future::Ready<_>>(), 7).await,
            Err::<u64, _>(7)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn answers_are_awaited_briefly_after_the_first_good_one() {
        let questions = [after(60_000, Ok(1)), after(100, Ok(2)), after(300, Ok(3))];
        let answers = all_answers(questions.into_iter(), Result::is_ok).await;
        assert_eq!(answers, [None, Some(Ok(2)), Some(Ok(3))]);
        let questions = [after(400, Err(1)), after(100, Err(2))];
        let answers = all_answers(questions.into_iter(), Result::is_ok).await;
        assert_eq!(answers, [Some(Err(1)), Some(Err(2))]);
    }
}
