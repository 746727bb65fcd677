//! Sends the requests of `prepare` and `cleanup`, and keeps the values that they capture.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::answer::{Answer, Capture};
use super::connection::RequestError;
use super::operations::SLOW_REQUEST_LIMIT;
use super::request::Request;
use super::session::Session;
use super::template::text_of;
use super::{Http, User};
use crate::client::failure::{Cause, Failure, SETUP_GRACE};
use crate::error::{AnswerError, Error, HttpError, Unready};
use firedrill_core::secret;
use firedrill_record::history::Key;

/// How long a request is repeated while the service is not ready. Applications migrate their database at the start.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A request of `prepare` or `cleanup`.
#[derive(Debug, Clone)]
pub struct Step {
    /// The request.
    pub request: Request,
    /// Whether it is sent for each key, and not once.
    pub is_for_each_key: bool,
    /// The values to keep.
    pub captures: Vec<Capture>,
}

/// The steps before and after a drill, and how far they got.
#[derive(Debug)]
pub(super) struct Steps {
    pub(super) prepare: Vec<Step>,
    pub(super) cleanup: Vec<Step>,
    /// All steps have the same cookies.
    session: Arc<Session>,
    /// Whether the service has accepted a request that may have created something.
    pub(super) has_begun: AtomicBool,
    /// The steps of `cleanup` that have succeeded, by index and key.
    cleaned: Mutex<HashSet<(usize, Key)>>,
}

impl Steps {
    pub(super) fn new(prepare: Vec<Step>, cleanup: Vec<Step>) -> Steps {
        let session = Session::default();
        // The user may not exist yet, so the steps log in only when the service asks for it.
        session.is_logged_in.store(true, Ordering::Relaxed);
        let (session, cleaned) = (Arc::new(session), Mutex::default());
        Steps { prepare, cleanup, session, has_begun: false.into(), cleaned }
    }
}

/// Decides whether a request before the load is worth another attempt.
pub(super) struct Attempts {
    /// The request's place in the scenario, such as `prepare.0`.
    place: String,
    has_credentials: bool,
    started_at: Instant,
    rejected_since: Option<Instant>,
}

impl Attempts {
    pub(super) fn new(place: String) -> Attempts {
        Attempts { place, has_credentials: false, started_at: Instant::now(), rejected_since: None }
    }

    /// Names the request, and shows the answer.
    pub(super) fn error(&self, error: impl Into<Error>, answer: Option<&Answer>) -> Error {
        let answer = answer.map(|answer| (answer.status, answer.excerpt(self.has_credentials)));
        HttpError::InMapping { place: self.place.clone(), error: error.into().into(), answer }
            .into()
    }

    /// Waits for the next attempt, or returns the error if there is none.
    pub(super) async fn pause(&mut self, user: &User, failure: RequestError) -> Result<(), Error> {
        let status = failure.status();
        let Failure { error, cause } = match status {
            None | Some(400) => user.service.explain(&user.server(), failure.error).await,
            Some(_) => failure.error.into(),
        };
        let error = self.error(error, failure.answer.as_deref());
        // A proxy may reject requests until its backend has started.
        let is_rejected = matches!(status, Some(400..=499)) && status != Some(429);
        self.rejected_since = self.rejected_since.or(Some(Instant::now())).filter(|_| is_rejected);
        if cause == Cause::Tls
            || status.is_some_and(|status| status < 400)
            || self.rejected_since.is_some_and(|since| since.elapsed() >= SETUP_GRACE)
        {
            return Err(error);
        }
        if self.started_at.elapsed() >= READY_TIMEOUT {
            let (state, limit) = (Unready::Http, READY_TIMEOUT);
            return Err(Error::NotReady { state, limit, last: error.into() });
        }
        sleep(RETRY_PAUSE).await;
        Ok(())
    }
}

impl Http {
    /// Each step with its index, for each of its keys.
    fn expand<'a>(&self, steps: &'a [Step]) -> Vec<(usize, &'a Step, Key)> {
        let keys = |step: &Step| 0..if step.is_for_each_key { self.keys } else { 1 };
        let steps = steps.iter().enumerate();
        steps.flat_map(|(i, step)| keys(step).map(move |key| (i, step, key))).collect()
    }

    pub(super) async fn run_prepare(&self) -> Result<(), Error> {
        let mut user = self.user_of(Arc::clone(&self.steps.session), false)?;
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        for (index, step, key) in self.expand(&self.steps.prepare) {
            let has_credentials = step.captures.iter().any(|capture| capture.is_secret);
            let attempts = Attempts::new(format!("prepare.{index}"));
            let mut attempts = Attempts { has_credentials, ..attempts };
            let placeholders = self.service.placeholders(key);
            let answer = loop {
                match user.send(&step.request, placeholders, None, limit).await {
                    Ok(answer) => break answer,
                    Err(RequestError { error, .. })
                        if step.request.may_change()
                            && matches!(error.without_context(), Error::Timeout) =>
                    {
                        return Err(attempts.error(HttpError::NotRepeated(error.into()), None));
                    }
                    Err(failure) => attempts.pause(&user, failure).await?,
                }
            };
            self.steps.has_begun.store(true, Ordering::Relaxed);
            // All of them, so that the error does not show a secret, and `cleanup` has what it needs.
            let keep =
                |capture| self.capture(capture, &answer, step.is_for_each_key.then_some(key));
            let results: Vec<_> = step.captures.iter().map(keep).collect();
            let captured: Result<(), _> = results.into_iter().collect();
            captured.map_err(|error| attempts.error(error, Some(&answer)))?;
        }
        Ok(())
    }

    fn capture(
        &self,
        capture: &Capture,
        answer: &Answer,
        key: Option<Key>,
    ) -> Result<(), HttpError> {
        let Capture { name, selector, is_secret } = capture;
        let value = selector.one(answer).and_then(|value| match value.is_object() || value == "" {
            true => Err(selector.not("a number, or a text with content")),
            false => Ok(value),
        });
        let value = value.map_err(|error: AnswerError| HttpError::Capture(name.clone(), error))?;
        if *is_secret {
            secret::remember(&text_of(&value));
        }
        self.service.variables.set(name, key, value);
        Ok(())
    }

    /// Sends all requests that have not succeeded yet, and returns the first error. A request cannot be sent if it
    /// needs a value that was never captured.
    pub(super) async fn run_cleanup(&self) -> Result<(), Error> {
        let mut user = self.user_of(Arc::clone(&self.steps.session), false)?;
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        let mut result = Ok(());
        for (index, Step { request, .. }, key) in self.expand(&self.steps.cleanup) {
            let placeholders = self.service.placeholders(key);
            let is_done = self.steps.cleaned.lock().contains(&(index, key));
            let attempts = Attempts::new(format!("cleanup.{index}"));
            if is_done {
                continue;
            } else if !request.is_complete(placeholders) {
                result = result.and(Err(attempts.error(HttpError::NotCaptured, None)));
                continue;
            }
            match user.send(request, placeholders, None, limit).await {
                Ok(_) => _ = self.steps.cleaned.lock().insert((index, key)),
                Err(RequestError { error, answer, .. }) => {
                    result = result.and(Err(attempts.error(error, answer.as_deref())));
                }
            }
        }
        result
    }
}
