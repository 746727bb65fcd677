//! Delivers requests in order, one queue for each receiver.

use std::time::Duration;

use backon::Retryable;
use jiff::Timestamp;
use parking_lot::Mutex;
use reqwest::header::{CONTENT_TYPE, LOCATION, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, Url};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{Method, Notice, Receiver, Request};
use crate::error::DeliveryError;
use firedrill_core::runtime;
use firedrill_core::secret::{Secret, scrub};
use firedrill_http::client::Access;

/// How long a request may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the deliveries after a drill, unless a receiver asks for a pause.
const FINISH_TIMEOUT: Duration = Duration::from_secs(20);
/// The pauses between the attempts to deliver a request.
const PAUSES: [Duration; 4] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
];
/// The longest `Retry-After` that a notification waits for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// The maximum number of redirects of a request.
const REDIRECTS_MAX: usize = 10;
/// How many bytes of a refusal are read, and how many of its characters are quoted.
const BODY_MAX: usize = 16 << 10;
const QUOTE_MAX: usize = 200;

/// A receiver, and how to reach it.
#[derive(Debug)]
pub struct Delivery {
    name: String,
    client: Client,
    url: Secret,
    receiver: Receiver,
}

impl Delivery {
    /// `name`: the receiver's name in the report. `access`: the options to reach it and to log in.
    pub fn new(
        name: String,
        access: &Access,
        url: Secret,
        receiver: Receiver,
    ) -> Result<Delivery, firedrill_http::Error> {
        // Other redirects replace the request with a GET, which loses the notification.
        let redirects = Policy::custom(|attempt| match attempt.status().as_u16() {
            307 | 308 if attempt.previous().len() <= REDIRECTS_MAX => attempt.follow(),
            _ => attempt.stop(),
        });
        let client =
            access.client_with(&url, |builder| builder.redirect(redirects).timeout(TIMEOUT))?;
        Ok(Delivery { name, client, url, receiver })
    }
}

/// Sends notifications to all receivers in the background.
#[derive(Debug, Default)]
pub struct Outbox {
    /// `None` ends a queue.
    queues: Vec<(Receiver, UnboundedSender<Option<Request>>)>,
    tasks: Mutex<Vec<Task>>,
}

/// The task that works on one queue.
#[derive(Debug)]
struct Task {
    name: String,
    failures: JoinHandle<Vec<String>>,
    /// The end of the latest pause that the receiver has asked for.
    resume_at: watch::Receiver<Instant>,
}

impl Outbox {
    /// Starts a task for each receiver.
    pub fn start(deliveries: Vec<Delivery>) -> Outbox {
        let (mut queues, mut tasks) = (vec![], vec![]);
        for delivery in deliveries {
            let (sender, queue) = unbounded_channel();
            let (pause, resume_at) = watch::channel(Instant::now());
            queues.push((delivery.receiver.clone(), sender));
            let name = delivery.name.clone();
            let failures = runtime::spawn(deliver(delivery, queue, pause));
            tasks.push(Task { name, failures, resume_at });
        }
        Outbox { queues, tasks: Mutex::new(tasks) }
    }

    /// Sends a notification. Returns at once.
    pub fn send(&self, notice: &Notice) {
        for (receiver, queue) in &self.queues {
            for request in receiver.requests(notice) {
                let _ = queue.send(Some(request)); // fails only after `finish`
            }
        }
    }

    /// Waits a limited time until all notifications are delivered or given up, and returns the failed ones. After
    /// `interrupt`, a `Retry-After` no longer extends the limit.
    pub async fn finish(&self, interrupt: &CancellationToken) -> Vec<String> {
        for (_, queue) in &self.queues {
            let _ = queue.send(None); // fails only after an earlier `finish`
        }
        let tasks = std::mem::take(&mut *self.tasks.lock());
        let deadline = Instant::now() + FINISH_TIMEOUT;
        let mut failed = vec![];
        for Task { name, mut failures, resume_at } in tasks {
            tokio::select! {
                biased;
                ended = &mut failures => failed.extend(ended.unwrap_or_default()),
                () = wait_for_deadline(deadline, &resume_at, interrupt) => {
                    failures.abort();
                    failed.push(format!("{name}: {}", DeliveryError::DeadlineExceeded));
                }
            }
        }
        failed
    }
}

/// Returns at the deadline, or later if a receiver's pause leaves no time for another attempt.
async fn wait_for_deadline(
    deadline: Instant,
    resume_at: &watch::Receiver<Instant>,
    interrupt: &CancellationToken,
) {
    sleep_until(deadline).await;
    let extended = || (*resume_at.borrow() + TIMEOUT).min(deadline + RETRY_AFTER_MAX);
    while Instant::now() < extended() && !interrupt.is_cancelled() {
        interrupt.run_until_cancelled(sleep_until(extended())).await;
    }
}

async fn deliver(
    delivery: Delivery,
    mut queue: UnboundedReceiver<Option<Request>>,
    resume_at: watch::Sender<Instant>,
) -> Vec<String> {
    let mut failed = vec![];
    while let Some(Some(request)) = queue.recv().await {
        if let Err(error) = send_with_retries(|| attempt(&delivery, &request), &resume_at).await {
            tracing::warn!("notification to {}: {error}", delivery.name);
            failed.push(format!("{}: {error}", delivery.name));
        }
    }
    failed
}

/// Repeats an attempt after transient errors. Sends nothing before `resume_at`, which a `Retry-After` postpones.
async fn send_with_retries<F: Future<Output = Result<(), DeliveryError>>>(
    attempt: impl Fn() -> F,
    resume_at: &watch::Sender<Instant>,
) -> Result<(), DeliveryError> {
    let attempt_after_pause = || async {
        let pause = resume_at.borrow().saturating_duration_since(Instant::now());
        if pause > RETRY_AFTER_MAX {
            return Err(DeliveryError::PauseTooLong { pause, limit: RETRY_AFTER_MAX });
        }
        sleep(pause).await;
        // The pause also applies to the next request, if this was the last attempt.
        attempt().await.inspect_err(|error| {
            if let Some(pause) = error.retry_after() {
                resume_at.send_replace(Instant::now() + pause);
            }
        })
    };
    attempt_after_pause.retry(PAUSES.into_iter()).when(DeliveryError::is_transient).await
}

async fn attempt(delivery: &Delivery, request: &Request) -> Result<(), DeliveryError> {
    let url = Url::parse(delivery.url.reveal().unwrap_or_default());
    let mut url = url.map_err(|e| DeliveryError::InvalidUrl(e.to_string()))?;
    if !request.path.is_empty() {
        url.set_path(&format!("{}{}", url.path().trim_end_matches('/'), request.path));
    }
    let builder = match request.method {
        Method::Post => delivery.client.post(url),
        Method::Put => delivery.client.put(url),
    };
    let builder = builder.header(CONTENT_TYPE, request.content_type).body(request.body.clone());
    let response = builder.send().await.map_err(|error| match error.is_timeout() {
        true => DeliveryError::Timeout,
        false => DeliveryError::Connection(firedrill_http::root_cause(&error)),
    })?;
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    if let Some(location) = header(LOCATION).filter(|_| status.is_redirection()) {
        // The query of a login page repeats the original URL.
        let location = quoted(location.split('?').next().unwrap_or_default());
        return Err(DeliveryError::Redirect { status: status.as_u16(), location });
    }
    let retry_after = header(RETRY_AFTER).and_then(|value| retry_after(value, Timestamp::now()));
    let body = quoted(&read_body_prefix(response).await);
    Err(DeliveryError::Status { status: status.as_u16(), body, retry_after })
}

/// Reads the beginning of an answer's body.
async fn read_body_prefix(mut response: Response) -> String {
    let mut body = vec![];
    while body.len() < BODY_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend(chunk);
    }
    body.truncate(BODY_MAX);
    String::from_utf8_lossy(&body).into_owned()
}

/// Redacts before it shortens, because a part of a secret would not be recognised.
fn quoted(text: &str) -> String {
    scrub(text.trim()).chars().take(QUOTE_MAX).collect()
}

/// Parses `Retry-After`: seconds, or a date (RFC 9110, section 10.2.3).
fn retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    if let Ok(seconds) = value.parse::<u32>() {
        return Some(Duration::from_secs(seconds.into()));
    }
    let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(value).ok()?;
    date.duration_since(now).try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Delivers two requests to a receiver that first asks for this pause. Returns the seconds of the attempts, and
    /// whether each request was delivered.
    async fn after_a_pause_of(seconds: u64) -> (Vec<u64>, [bool; 2]) {
        let (start, attempts) = (Instant::now(), RefCell::new(vec![]));
        let (resume_at, _) = watch::channel(start);
        let attempt = || {
            attempts.borrow_mut().push(start.elapsed().as_secs());
            let retry_after = Some(Duration::from_secs(seconds));
            let is_first = attempts.borrow().len() == 1;
            let failure = is_first.then(|| DeliveryError::Status {
                status: 429,
                body: String::new(),
                retry_after,
            });
            std::future::ready(failure.map_or(Ok(()), Err))
        };
        let delivered = [
            send_with_retries(attempt, &resume_at).await,
            send_with_retries(attempt, &resume_at).await,
        ];
        (attempts.take(), delivered.map(|result| result.is_ok()))
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_sent_during_a_requested_pause() {
        assert_eq!(after_a_pause_of(30).await, (vec![0, 30, 30], [true, true]));
        assert_eq!(after_a_pause_of(3600).await, (vec![0], [false, false]));
    }

    #[tokio::test(start_paused = true)]
    async fn only_transient_errors_are_retried() {
        for (status, expected) in [(503, &[0, 500, 1_500, 3_500, 7_500][..]), (404, &[0])] {
            let (start, attempts) = (Instant::now(), RefCell::new(vec![]));
            let attempt = || {
                attempts.borrow_mut().push(start.elapsed().as_millis());
                std::future::ready(Err(DeliveryError::Status {
                    status,
                    body: "no".into(),
                    retry_after: None,
                }))
            };
            let error = send_with_retries(attempt, &watch::channel(start).0).await.unwrap_err();
            assert_eq!(error.to_string(), format!("status {status}: no"));
            assert_eq!(attempts.take(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requested_pause_extends_the_final_wait() {
        for (pause, is_interrupted, waited) in
            [(0, false, 20), (30, false, 40), (900, false, 80), (30, true, 20)]
        {
            let (start, interrupt) = (Instant::now(), CancellationToken::new());
            if is_interrupted {
                interrupt.cancel();
            }
            let (_, resume_at) = watch::channel(start + Duration::from_secs(pause));
            wait_for_deadline(start + FINISH_TIMEOUT, &resume_at, &interrupt).await;
            assert_eq!(start.elapsed().as_secs(), waited);
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = "2015-10-21T07:27:30Z".parse().unwrap();
        let seconds = |value| retry_after(value, now).map(|pause| pause.as_secs());
        assert_eq!(seconds("12"), Some(12));
        assert_eq!(seconds("Wed, 21 Oct 2015 07:28:00 GMT"), Some(30));
        assert_eq!(["Wed, 21 Oct 2015 07:00:00 GMT", "-1", "soon"].map(seconds), [None; 3]);
    }
}
