//! Sends the requests to one receiver, with retries and the pauses that it asks for.

use std::sync::Arc;
use std::time::Duration;

use backon::Retryable;
use jiff::Timestamp;
use parking_lot::Mutex;
use reqwest::header::{CONTENT_TYPE, LOCATION, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, Response, Url};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{Method, Receiver, Request};
use crate::Link;
use crate::error::DeliveryError;
use firedrill_core::secret::{Secret, scrub};
use firedrill_http::client::{self, Access};
use firedrill_text::shorten;

/// How long a request may take.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses between the attempts to deliver a request.
const PAUSES: [Duration; 4] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
];
/// The longest `Retry-After` that a notification waits for.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// The type of an upload. An HTML page cannot contain this boundary, because pages have no carriage return.
const MULTIPART: &str = "multipart/form-data; boundary=firedrill-attachment";
/// The maximum number of redirects of a request.
const REDIRECTS_MAX: usize = 10;
/// How many bytes of a refusal are read, and how many of its characters are quoted.
const BODY_MAX: usize = 16 << 10;
const QUOTE_MAX: usize = 200;

/// A receiver, and how to reach it.
#[derive(Debug)]
pub struct Delivery {
    pub(super) name: String,
    client: Client,
    url: Secret,
    pub(super) receiver: Receiver,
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

/// The state of the deliveries to one receiver.
pub(super) struct Session {
    pub delivery: Delivery,
    resume_at: watch::Sender<Instant>,
    published: Arc<Mutex<Vec<Link>>>,
}

impl Session {
    pub fn new(
        delivery: Delivery,
        resume_at: watch::Sender<Instant>,
        published: Arc<Mutex<Vec<Link>>>,
    ) -> Session {
        Session { delivery, resume_at, published }
    }

    /// `may_repeat`: whether it is harmless if the request takes effect twice.
    pub async fn send(
        &self,
        request: &Request,
        may_repeat: bool,
    ) -> Result<Response, DeliveryError> {
        send_with_retries(|| attempt(&self.delivery, request), &self.resume_at, may_repeat).await
    }

    /// Sends a request to a JSON API. `step` names it in errors.
    pub async fn call(
        &self,
        step: &str,
        request: Request,
        may_repeat: bool,
    ) -> Result<Value, DeliveryError> {
        let answer = async {
            let body = client::body(self.send(&request, may_repeat).await?).await;
            let body =
                body.map_err(|e| DeliveryError::Connection(firedrill_http::root_cause(&e)))?;
            match body.as_deref() {
                Some([]) => Ok(Value::Null),
                body => serde_json::from_slice(body.unwrap_or_default())
                    .map_err(|_| DeliveryError::UnexpectedAnswer),
            }
        };
        answer.await.map_err(|cause| {
            let remedy = match cause.status() {
                Some(401) => Some("check `user` and `token`; Data Center takes `token` alone"),
                Some(403) => Some("check the login and the account's permissions"),
                Some(404) => Some("check `url`, and that the account may see the project or space"),
                _ => None,
            };
            DeliveryError::Step { step: step.into(), cause: Box::new(cause), remedy }
        })
    }

    /// Reads from a JSON API.
    pub async fn get(&self, step: &str, path: String) -> Result<Value, DeliveryError> {
        let request = Request { method: Method::Get, ..Request::json(path, String::new()) };
        self.call(step, request, true).await
    }

    /// Uploads a page. `name` must need no quoting.
    pub async fn attach(
        &self,
        (method, path): (Method, String),
        name: &str,
        page: &str,
    ) -> Result<(), DeliveryError> {
        let body = format!(
            "--firedrill-attachment\r\nContent-Disposition: form-data; name=\"file\"; \
             filename=\"{name}\"\r\nContent-Type: text/html\r\n\r\n{}\r\n\
             --firedrill-attachment--\r\n",
            page.replace('\r', "")
        );
        let request = Request { method, path, content_type: MULTIPART, body };
        self.call("attach the report", request, false).await.map(drop)
    }

    /// The address for links, without credentials. `base`: the site's own statement of it, because with a scoped
    /// token the API is at another host than the pages.
    pub fn site(&self, base: &Value) -> String {
        let stated = base.as_str().and_then(|base| Url::parse(base).ok());
        let stated = stated.filter(|url| matches!(url.scheme(), "http" | "https"));
        let url =
            stated.or_else(|| Url::parse(self.delivery.url.reveal().unwrap_or_default()).ok());
        let site = url.map(|url| format!("{}{}", url.origin().ascii_serialization(), url.path()));
        site.unwrap_or_default().trim_end_matches('/').into()
    }

    /// Adds an issue or a page to the report.
    pub fn link(&self, url: String, subject: String) {
        self.published.lock().push(Link { receiver: self.delivery.name.clone(), url, subject });
    }
}

/// Repeats an attempt after transient errors. Sends nothing before `resume_at`, which a `Retry-After` postpones.
async fn send_with_retries<T, F: Future<Output = Result<T, DeliveryError>>>(
    attempt: impl Fn() -> F,
    resume_at: &watch::Sender<Instant>,
    may_repeat: bool,
) -> Result<T, DeliveryError> {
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
    // After any other error, the request may have taken effect.
    let is_safe = |error: &DeliveryError| may_repeat || matches!(error.status(), Some(429 | 503));
    attempt_after_pause.retry(PAUSES.into_iter()).when(|e| e.is_transient() && is_safe(e)).await
}

async fn attempt(delivery: &Delivery, request: &Request) -> Result<Response, DeliveryError> {
    let url = Url::parse(delivery.url.reveal().unwrap_or_default());
    let mut url = url.map_err(|e| DeliveryError::InvalidUrl(e.to_string()))?;
    let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
    if !path.is_empty() {
        url.set_path(&format!("{}{path}", url.path().trim_end_matches('/')));
    }
    if !query.is_empty() {
        url.set_query(Some(query));
    }
    let with_body = |builder: RequestBuilder| {
        builder.header(CONTENT_TYPE, request.content_type).body(request.body.clone())
    };
    let builder = match request.method {
        Method::Get => delivery.client.get(url),
        Method::Post => with_body(delivery.client.post(url)),
        Method::Put => with_body(delivery.client.put(url)),
    };
    let response = builder.send().await.map_err(|error| {
        if error.is_timeout() {
            DeliveryError::Timeout
        } else {
            DeliveryError::Connection(firedrill_http::root_cause(&error))
        }
    })?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    if status.is_redirection()
        && let Some(location) = header(LOCATION)
    {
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
    shorten::text(&scrub(text.trim()), QUOTE_MAX)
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
        let start = Instant::now();
        let attempts = RefCell::new(vec![]);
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
            send_with_retries(attempt, &resume_at, true).await,
            send_with_retries(attempt, &resume_at, true).await,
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
            let start = Instant::now();
            let attempts = RefCell::new(vec![]);
            let attempt = || {
                attempts.borrow_mut().push(start.elapsed().as_millis());
                std::future::ready(Err(DeliveryError::Status {
                    status,
                    body: "no".into(),
                    retry_after: None,
                }))
            };
            let error = send_with_retries::<(), _>(attempt, &watch::channel(start).0, true)
                .await
                .unwrap_err();
            assert_eq!(error.to_string(), format!("status {status}: no"));
            assert_eq!(attempts.take(), expected);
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
