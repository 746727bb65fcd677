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
use super::template::{Variables, text_of};
use super::{Http, User};
use crate::client::failure::{Cause, Failure, SETUP_GRACE};
use crate::error::{Error, HttpError, Unready};
use firedrill_core::wait::ReadyWait;
use firedrill_core::{secret, wait};
use firedrill_record::history::Key;

/// How long a request is repeated while the service is not ready. Applications migrate their database at the start.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A request of `prepare`, `login` or `cleanup`.
#[derive(Debug, Clone)]
pub struct Step {
    /// The request.
    pub request: Request,
    /// Whether it is sent for each key, and not once.
    pub is_for_each_key: bool,
    /// Whether it is sent for each user, and not only for user 0.
    pub is_for_each_user: bool,
    /// The values to keep.
    pub captures: Vec<Capture>,
}

impl From<Request> for Step {
    fn from(request: Request) -> Step {
        Step { request, is_for_each_key: false, is_for_each_user: false, captures: vec![] }
    }
}

/// The steps before and after a drill, and how far they got.
#[derive(Debug)]
pub(super) struct Steps {
    pub(super) prepare: Vec<Step>,
    pub(super) cleanup: Vec<Step>,
    /// The steps of a user have the same cookies.
    sessions: Vec<Arc<Session>>,
    /// Whether the service has accepted a request that may have created something.
    pub(super) has_begun: AtomicBool,
    /// The steps of `cleanup` that have succeeded, by index, user and key.
    cleaned: Mutex<HashSet<(usize, u32, Key)>>,
}

impl Steps {
    pub(super) fn new(prepare: Vec<Step>, cleanup: Vec<Step>, users: Option<u32>) -> Steps {
        let session = |user| {
            let session = Session::default().of_user(user);
            // The user may not exist yet, so the steps log in only when the service asks for it.
            session.is_logged_in.store(true, Ordering::Relaxed);
            Arc::new(session)
        };
        let sessions = (0..users.unwrap_or(1).max(1)).map(session).collect();
        let cleaned = Mutex::default();
        Steps { prepare, cleanup, sessions, has_begun: false.into(), cleaned }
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

    /// Waits for the next attempt, or returns the error if no attempt follows.
    pub(super) async fn pause(
        &mut self,
        user: &User,
        failure: RequestError,
        ready_wait: ReadyWait,
    ) -> Result<(), Error> {
        let status = failure.status();
        let Failure { error, cause } = match status {
            None | Some(400) => user.service.explain(&user.server(), failure.error).await,
            Some(_) => failure.error.into(),
        };
        let error = self.error(error, failure.answer.as_deref());
        // A proxy may reject requests until its backend has started.
        let is_rejected = matches!(status, Some(400..=499)) && status != Some(429);
        if is_rejected {
            self.rejected_since.get_or_insert_with(Instant::now);
        } else {
            self.rejected_since = None;
        }
        if cause == Cause::Tls
            || status.is_some_and(|status| status < 400)
            || self.rejected_since.is_some_and(|since| since.elapsed() >= SETUP_GRACE)
        {
            return Err(error);
        }
        let state = Unready::Http;
        let limit = ready_wait.limit(READY_TIMEOUT);
        if self.started_at.elapsed() >= limit {
            return Err(Error::NotReady { state, limit, last: error.into() });
        }
        wait::report(error);
        sleep(RETRY_PAUSE).await;
        Ok(())
    }
}

impl Http {
    /// Each step with its index, for each of its users and keys.
    fn expand<'a>(
        &self,
        steps: &'a [Step],
    ) -> impl Iterator<Item = (usize, &'a Step, u32, Key)> + use<'a> {
        let users = self.steps.sessions.len() as u32;
        let keys = self.keys;
        steps.iter().enumerate().flat_map(move |(index, step)| {
            let users = if step.is_for_each_user { users } else { 1 };
            let keys = if step.is_for_each_key { keys } else { 1 };
            (0..users).flat_map(move |user| (0..keys).map(move |key| (index, step, user, key)))
        })
    }

    /// Makes `user` send the steps of the user with this number.
    fn switch_to(&self, user: &mut User, number: u32) {
        if user.connection.session.user != number {
            *user = self.user_of(Arc::clone(&self.steps.sessions[number as usize]), false);
        }
    }

    pub(super) async fn run_prepare(&self, ready_wait: ReadyWait) -> Result<(), Error> {
        let mut user = self.user_of(Arc::clone(&self.steps.sessions[0]), false);
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        for (index, step, number, key) in self.expand(&self.steps.prepare).collect::<Vec<_>>() {
            self.switch_to(&mut user, number);
            let has_credentials = step.captures.iter().any(|capture| capture.is_secret);
            let attempts = Attempts::new(format!("prepare.{index}"));
            let mut attempts = Attempts { has_credentials, ..attempts };
            let placeholders = self.service.placeholders(key);
            let answer = loop {
                match user.send(&step.request, placeholders, None, limit).await {
                    Ok(answer) => break answer,
                    Err(failure) if step.request.may_change() && failure.is_timeout() => {
                        return Err(
                            attempts.error(HttpError::NotRepeated(failure.error.into()), None)
                        );
                    }
                    Err(failure) => attempts.pause(&user, failure, ready_wait).await?,
                }
            };
            self.steps.has_begun.store(true, Ordering::Relaxed);
            // All of them, so that the error does not show a secret, and `cleanup` has what it needs.
            let user = step.is_for_each_user.then_some(number);
            let key = step.is_for_each_key.then_some(key);
            let keep = |capture| self.capture(capture, &answer, user, key);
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
        user: Option<u32>,
        key: Option<Key>,
    ) -> Result<(), HttpError> {
        let value = capture.find(answer)?;
        let name = &capture.name;
        if capture.is_secret {
            secret::remember(&text_of(&value));
        }
        let name = user.map_or_else(|| name.clone(), |user| Variables::name_for_user(name, user));
        self.service.variables.set(&name, key, value);
        Ok(())
    }

    /// Sends all requests that have not succeeded yet, and returns the first error. A request cannot be sent if it
    /// needs a value that was never captured.
    pub(super) async fn run_cleanup(&self) -> Result<(), Error> {
        let mut user = self.user_of(Arc::clone(&self.steps.sessions[0]), false);
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        let mut result = Ok(());
        for (index, Step { request, .. }, number, key) in
            self.expand(&self.steps.cleanup).collect::<Vec<_>>()
        {
            self.switch_to(&mut user, number);
            let placeholders = self.service.placeholders(key);
            let is_done = self.steps.cleaned.lock().contains(&(index, number, key));
            let attempts = Attempts::new(format!("cleanup.{index}"));
            if is_done {
                continue;
            } else if !request.is_complete(user.connection.own(placeholders)) {
                result = result.and(Err(attempts.error(HttpError::NotCaptured, None)));
                continue;
            }
            match user.send(request, placeholders, None, limit).await {
                Ok(_) => _ = self.steps.cleaned.lock().insert((index, number, key)),
                Err(RequestError { error, answer, .. }) => {
                    result = result.and(Err(attempts.error(error, answer.as_deref())));
                }
            }
        }
        result
    }
}
