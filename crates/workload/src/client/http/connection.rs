//! Sends requests over one connection at a time, and logs in when that is necessary.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hyper::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue, LOCATION};
use memchr::memmem;
use reqwest::Url;
use tokio::time::Instant;

use super::alias::Alias;
use super::answer::{Answer, excerpt};
use super::destination::{Destination, invalid};
use super::exchange::{Exchange, without_values};
use super::frames::{Frame, Matcher};
use super::next_page::Page;
use super::request::{Purpose, REDIRECTS, Request, Route, TIMEOUTS};
use super::session::Session;
use super::template::Placeholders;
use super::transport::{Outgoing, Response, SendError, Transport};
use super::{Service, redirect, trace};
use crate::client::health;
use crate::error::{AnswerError, Error, HttpError};
use firedrill_core::exchange as operation;
use firedrill_record::inventory::EntryPoint;
use reqwest::cookie::CookieStore;

/// The status with which a service rejects a session.
const UNAUTHORIZED: u16 = 401;
const FORBIDDEN: u16 = 403;

/// The connection of one user.
pub(super) struct Connection {
    pub(super) transport: Transport,
    /// The text of the latest URL, and its parsed form.
    latest: Option<(String, Arc<Destination>)>,
    pub(super) session: Arc<Session>,
    pub(super) service: Arc<Service>,
    /// Whether the last request was the login, so that the operation itself was not sent.
    pub(super) is_logging_in: bool,
    /// The index of the login's last request.
    pub(super) login_step: usize,
    /// Whether the server closed the connection with its last answer.
    pub(super) is_closed: bool,
}

/// Why a request did not succeed.
#[derive(Debug)]
pub(super) struct RequestError {
    pub(super) error: Error,
    pub(super) answer: Option<Box<Answer>>,
    /// Whether the service may have received the request, although no answer arrived.
    pub(super) is_lost: bool,
}

impl RequestError {
    pub(super) fn unsent(error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), answer: None, is_lost: false }
    }
    pub(super) fn lost(error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), answer: None, is_lost: true }
    }
    pub(super) fn rejected(answer: Answer, error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), answer: Some(answer.into()), is_lost: false }
    }
    /// The status, if there was an answer.
    pub(super) fn status(&self) -> Option<u16> {
        self.answer.as_ref().map(|answer| answer.status)
    }
    /// Whether the answer has nothing where the scenario expects a value.
    pub(super) fn is_without_match(&self) -> bool {
        matches!(
            self.error.without_context(),
            Error::Http(HttpError::Answer(crate::error::AnswerError::NoMatch { .. }))
        )
    }
    /// What it shows about its server. `is_strict`: any unexpected status counts as the server's error.
    pub(super) fn response(&self, is_strict: bool) -> health::Response {
        match self.status() {
            Some(..500) if !is_strict => health::Response::Served,
            Some(429 | 503) => health::Response::Refused,
            Some(_) => health::Response::Error,
            None => health::Response::Failed,
        }
    }

    /// Whether the server has refused, reset or timed out.
    pub(super) fn is_unreachable(&self) -> bool {
        self.answer.is_none() && !matches!(self.error, Error::Http(_))
    }

    /// Whether the answer matches the request's `refused`.
    pub(super) fn is_refused(&self) -> bool {
        matches!(self.error.without_context(), Error::Http(HttpError::Refused(_)))
    }
    /// Whether the answer is one with which some services say that a session has ended.
    fn may_lack_session(&self) -> bool {
        let Error::Http(HttpError::Refused(text)) = self.error.without_context() else {
            return self.status() == Some(FORBIDDEN);
        };
        let text = text.to_lowercase();
        ["expired", "unauthorized", "invalid token", "log in", "login", "logged"]
            .iter()
            .any(|word| text.contains(word))
    }
    /// Whether the client or the server has given up waiting.
    pub(super) fn is_timeout(&self) -> bool {
        matches!(self.error.without_context(), Error::Timeout)
            || self.status().is_some_and(|status| TIMEOUTS.contains(&status))
    }
    /// Adds the name of the request, if it has one.
    pub(super) fn in_request(mut self, request: &Request) -> RequestError {
        if let Some(request) = request.name.clone() {
            self.error = HttpError::InRequest { request, error: self.error.into() }.into();
        }
        self
    }
}

impl Connection {
    pub(super) fn new(service: &Arc<Service>, session: Arc<Session>) -> Connection {
        let transport = Transport::new();
        let service = Arc::clone(service);
        let latest = None;
        let is_logging_in = false;
        let is_closed = false;
        Connection { transport, latest, session, service, is_logging_in, login_step: 0, is_closed }
    }

    /// Adds the user and the captured values of the session.
    pub(super) fn own<'a>(&'a self, placeholders: Placeholders<'a>) -> Placeholders<'a> {
        let user = self.service.users.map(|_| self.session.user);
        Placeholders { user, session: Some(&self.session.values), ..placeholders }
    }

    /// Makes the next request log in again.
    pub(super) fn end_session(&self) {
        self.session.is_logged_in.store(false, Ordering::Relaxed);
    }

    /// The time since the session's login. `None`: it has no valid one.
    fn session_age(&self) -> Option<Duration> {
        self.session.login_time.lock().map(|at| at.elapsed())
    }

    /// Notes that the service has accepted the session, which had this age before the request.
    fn note_acceptance(&self, request: &Request, age: Option<Duration>) {
        if let Some(age) = age {
            self.service.logins.lock().add_acceptance(request, age);
        }
    }

    /// Ends the session, because the service has rejected it for this request.
    fn end_rejected_session(&self, request: &Request) {
        self.end_session();
        if let Some(login_time) = self.session.login_time.lock().take() {
            self.service.logins.lock().add_rejection(request, login_time.elapsed());
        }
    }

    /// The error for an answer, which may quote a token.
    fn reject(&self, mut answer: Answer, error: impl Into<Error>) -> RequestError {
        let error = error.into();
        answer.show(|| format!("no success: {error}"));
        answer.body = self.session.redact(&String::from_utf8_lossy(&answer.body)).into();
        RequestError::rejected(answer, error)
    }

    /// Closes the connection. The next ones are tested at this interval.
    pub(super) fn restart_with_keepalive(&mut self, interval: Duration) {
        // Linux counts in whole seconds.
        self.transport.keepalive = interval.max(Duration::from_secs(1));
        self.close();
    }

    /// Closes the connection, so that the next request opens a new one.
    pub(super) fn close(&mut self) {
        self.transport.close();
    }

    /// If only the address of the server is known, returns the URL with the name that its certificate should have, and
    /// connects to the server under this name.
    fn use_name(&mut self, url: Url, is_entry_url: bool) -> Url {
        let is_address = self.service.is_at_nodes() && !is_entry_url || url.domain().is_none();
        if !is_address || url.scheme() != "https" {
            return url;
        }
        let name = self.service.name.as_ref();
        let Some((alias, named)) = name.and_then(|name| Alias::new(name, &url)) else {
            return url;
        };
        if self.transport.alias.as_ref() != Some(&alias) {
            self.transport.alias = Some(alias);
            self.close();
        }
        named
    }

    /// Fills the placeholders of a request.
    fn fill(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
        further_headers: &[(&str, &str)],
    ) -> Result<Outgoing, Error> {
        let own = self.own(placeholders);
        let text = self.service.url(server, request, own)?;
        let mut body = request.body.as_ref().map(|body| body.fill(own));

        // Most requests have the URL of the one before, so its parsed form is kept. A page changes the URL.
        let to = match self.latest.take() {
            Some((latest, to)) if page.is_none() && latest == text => to,
            _ => {
                let mut url = Url::parse(&text).map_err(invalid)?;
                if let Some(page) = page {
                    page.apply(&mut url, &mut body);
                }
                self.new_destination(url, server, request)?
            }
        };
        if page.is_none() {
            self.latest = Some((text, Arc::clone(&to)));
        }

        let headers = self.fill_headers(&to, request, placeholders, further_headers)?;
        Ok(Outgoing {
            method: request.method.clone(),
            to,
            headers,
            body: body.unwrap_or_default().into(),
            is_safe: request.is_safe(),
        })
    }

    /// The destination of a URL. Unless the request has a URL of its own, this prepares the connection and the session
    /// for the server.
    fn new_destination(
        &mut self,
        mut url: Url,
        server: Option<&str>,
        request: &Request,
    ) -> Result<Arc<Destination>, Error> {
        let has_own_url = matches!(request.route, Some(Route::Url(_)));
        if !has_own_url {
            url = self.use_name(url, server.is_some_and(EntryPoint::is_url));
            if self.service.is_at_nodes() {
                self.session.add_node(&url);
            }
        }
        Ok(Arc::new(Destination::new(url)?))
    }

    /// All headers of a request: the login of its URL, its own, the further ones, and those of a trace.
    fn fill_headers(
        &self,
        to: &Destination,
        request: &Request,
        placeholders: Placeholders<'_>,
        further_headers: &[(&str, &str)],
    ) -> Result<HeaderMap, Error> {
        let mut headers = HeaderMap::new();
        if let Some(login) = &to.login {
            headers.insert(AUTHORIZATION, login.clone());
        }
        // A header with a token is left out until the token is captured.
        let own = self.own(placeholders);
        let filled = request
            .headers
            .iter()
            .filter(|(_, value)| value.is_complete(own))
            .map(|(name, value)| (name.as_str(), value.fill(own)));
        let further = further_headers.iter().map(|(name, value)| (*name, value.to_string()));
        for (name, value) in filled.chain(further) {
            let name = HeaderName::try_from(name).map_err(Error::external)?;
            headers.append(name, HeaderValue::try_from(value).map_err(Error::external)?);
        }
        if self.service.has_traces {
            trace::add(&mut headers);
        }
        Ok(headers)
    }

    /// Sends a request, after a login if there is no session. If the service rejects an old session, logs in and sends
    /// the request once more.
    pub(super) async fn perform(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
    ) -> Result<Answer, RequestError> {
        let was_logged_in = self.session.is_logged_in.load(Ordering::Relaxed);
        if !was_logged_in {
            self.log_in(server, placeholders).await?;
        }
        let age = self.session_age();
        match self.send_routed(server, request, placeholders, page).await {
            Err(failure) if failure.status() == Some(UNAUTHORIZED) => {
                self.end_rejected_session(request);
                let may_repeat = !request.may_change() || request.has_failed(UNAUTHORIZED);
                if !was_logged_in || !may_repeat || self.service.login.is_empty() {
                    return Err(failure);
                }
                self.log_in(server, placeholders).await?;
                self.send_routed(server, request, placeholders, page).await
            }
            // The request may have failed for another reason, so only the next one has a new session.
            Err(failure) if failure.may_lack_session() && !self.service.login.is_empty() => {
                self.end_rejected_session(request);
                Err(failure)
            }
            Err(failure) => Err(failure),
            Ok(answer) => {
                self.note_acceptance(request, age);
                Ok(answer)
            }
        }
    }

    async fn log_in(
        &mut self,
        server: Option<&str>,
        placeholders: Placeholders<'_>,
    ) -> Result<(), RequestError> {
        let service = Arc::clone(&self.service);
        let started_at = Instant::now();
        // An expired token must not be sent with the login.
        let captures = service.login.iter().flat_map(|step| &step.captures);
        captures.for_each(|capture| self.session.values.remove(&capture.name));
        for (index, step) in service.login.iter().enumerate() {
            self.login_step = index;
            let mut answer = self.send_routed(server, &step.request, placeholders, None).await?;
            for capture in &step.captures {
                match capture.find(&answer) {
                    Ok(value) => self.session.capture(&capture.name, value),
                    Err(error) => {
                        answer.body =
                            without_values(&String::from_utf8_lossy(&answer.body), "").into();
                        return Err(RequestError::rejected(answer, error));
                    }
                }
            }
        }
        self.session.is_logged_in.store(true, Ordering::Relaxed);
        if !service.login.is_empty() {
            *self.session.login_time.lock() = Some(started_at);
            service.logins.lock().add_login();
        }
        Ok(())
    }

    /// Sends a request with further headers, after a login if there is no session. Returns when an expected answer
    /// begins. If the service rejects an old session, logs in and sends the request once more.
    pub(super) async fn open_stream(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
        headers: &[(&str, &str)],
    ) -> Result<Response, RequestError> {
        loop {
            let was_logged_in = self.session.is_logged_in.load(Ordering::Relaxed);
            if !was_logged_in {
                self.log_in(server, placeholders).await?;
            }
            let age = self.session_age();
            let (response, to, exchange) =
                self.begin(server, request, placeholders, page, headers).await?;
            let is_login_page = response.from.url.path() != to.url.path()
                && self.service.is_login_page(&response.from.url, server, self.own(placeholders));
            let status = if is_login_page { UNAUTHORIZED } else { response.status() };
            if request.accepts(status) {
                self.note_acceptance(request, age);
                exchange.into_iter().for_each(|exchange| exchange.open(status, response.headers()));
                return Ok(response);
            }
            // Servers often refuse a WebSocket with 400 or 403.
            let is_refused = matches!(status, 400 | UNAUTHORIZED | FORBIDDEN);
            if is_refused {
                self.end_rejected_session(request);
            }
            let answer = self.read(response, true, exchange).await?;
            if !is_refused || !was_logged_in || self.service.login.is_empty() {
                return Err(self.reject(answer, HttpError::Status(status)));
            }
        }
    }

    /// Sends a request, and returns the beginning of its answer, and the URL before redirects.
    async fn begin(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
        headers: &[(&str, &str)],
    ) -> Result<(Response, Arc<Destination>, Option<Exchange>), RequestError> {
        self.is_logging_in =
            self.service.login.iter().any(|step| std::ptr::eq(&step.request, request));
        let sent = self.fill(server, request, placeholders, page, headers);
        let sent = sent.map_err(RequestError::unsent)?;
        let exchange = Exchange::new(request, &sent, &self.session, page.is_some());
        self.note_request(request, &sent);
        let to = Arc::clone(&sent.to);
        match redirect::follow(&self.transport, (request, sent), &self.service, &self.session).await
        {
            Ok(response) => Ok((response, to, exchange)),
            Err(SendError { error, is_lost }) => {
                exchange.into_iter().for_each(|exchange| exchange.fail(&error));
                Err(RequestError { error, answer: None, is_lost })
            }
        }
    }

    /// Whether this request or its answer may have credentials that no rule would recognize.
    fn has_credentials(&self, request: &Request) -> bool {
        self.is_logging_in || request.returns_secret || self.service.tests_credentials()
    }

    fn note_request(&self, request: &Request, Outgoing { method, to, body, .. }: &Outgoing) {
        operation::note(|exchange| {
            exchange.answer.clear();
            exchange.request = if self.has_credentials(request) {
                request.name.clone().unwrap_or_else(|| method.to_string())
            } else {
                let path = to.uri.path_and_query().map_or("/", |path| path.as_str());
                let head = format!("{method} {path}");
                operation::excerpt(&head, body, |text| self.session.redact(text))
            };
        });
    }

    fn note_answer(&self, request: &Request, answer: &Answer) {
        operation::note(|exchange| {
            let body = if self.has_credentials(request) { &[] } else { &answer.body[..] };
            let head = format!("status {}", answer.status);
            exchange.answer = operation::excerpt(&head, body, |text| self.session.redact(text));
        });
    }

    async fn read(
        &self,
        response: Response,
        keeps_body: bool,
        exchange: Option<Exchange>,
    ) -> Result<Answer, RequestError> {
        let mut answer = Answer::read(response, keeps_body || exchange.is_some()).await;
        match (exchange, &mut answer) {
            (Some(exchange), Ok(answer)) => exchange.answer(answer, &self.session),
            (Some(exchange), Err(error)) => exchange.fail(error),
            (None, _) => {}
        }
        answer.map_err(RequestError::lost)
    }

    /// Sends a request without a login. Fails if the answer is not one that the request expects.
    pub(super) async fn send(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
    ) -> Result<Answer, RequestError> {
        let (response, to, exchange) = self.begin(server, request, placeholders, page, &[]).await?;
        let url = &to.url;
        self.is_closed = closes_connection(response.message.version(), response.headers());
        let keeps_body = request.purpose != Purpose::Page
            || request.contains.is_some()
            || request.refused.is_some()
            || self.is_logging_in;
        let placeholders = self.own(placeholders);
        let mut answer = self.read(response, keeps_body, exchange).await?;
        self.note_answer(request, &answer);
        if request.returns_secret {
            answer.cookies = self.session.cookies(&answer.url);
        }

        // A redirect to the login means that the session has ended.
        let status = answer.status;
        let is_login_page = |to: &Url| {
            let is_moved = !self.is_logging_in && to.path() != url.path();
            is_moved && self.service.is_login_page(to, server, placeholders)
        };
        if is_login_page(&answer.url) {
            answer.status = UNAUTHORIZED;
            return Err(RequestError::rejected(answer, HttpError::RedirectToLogin));
        }
        if request.is_negative(status) {
            answer.show(|| {
                format!("status {status} is a result here: not found, not swapped, or denied")
            });
            return Ok(answer);
        }
        let location = answer.headers.get(LOCATION).and_then(|to| url.join(to.to_str().ok()?).ok());
        if request.purpose == Purpose::Write && location.as_ref().is_some_and(is_login_page) {
            // Not proof that nothing was stored, so the write is not sent again.
            self.end_rejected_session(request);
            return Err(RequestError::rejected(answer, HttpError::RedirectToLogin));
        }

        let refused = Matcher::optional(request.refused.as_ref(), placeholders);
        if let Some(refused) = refused.map_err(RequestError::lost)? {
            let text = String::from_utf8_lossy(&answer.body);
            if Frame::split(&text, None).any(|frame| refused.matches(&frame)) {
                let reason = excerpt(self.session.redact(&text).as_bytes(), request.returns_secret);
                return Err(self.reject(answer, HttpError::Refused(reason)));
            }
        }
        if !request.accepts(status) {
            return Err(self.reject(answer, HttpError::Status(status)));
        }

        // A redirect to an unusual place may lead to an error page with a good status.
        let landing = match &location {
            Some(location) if REDIRECTS.contains(&status) => location.path(),
            _ => answer.url.path(),
        };
        if landing.trim_end_matches('/') != url.path().trim_end_matches('/')
            && request.contains.is_none()
            && !self.service.may_land(request, landing)
        {
            let error = HttpError::UnusualRedirect(self.session.redact(landing));
            return Err(self.reject(answer, error));
        }

        if let Some(expected) = &request.contains {
            let text = expected.fill(placeholders);
            if memmem::find(&answer.body, text.as_bytes()).is_none() {
                return Err(self.reject(answer, HttpError::MissingText(self.session.redact(&text))));
            }
        }
        if answer.has_only_errors() {
            return Err(self.reject(answer, AnswerError::Reported));
        }
        Ok(answer)
    }
}

/// Whether an answer ends its connection (RFC 9112, section 9.3).
fn closes_connection(version: hyper::Version, headers: &HeaderMap) -> bool {
    let values = headers.get_all(hyper::header::CONNECTION).into_iter();
    let options: Vec<&str> =
        values.filter_map(|v| v.to_str().ok()).flat_map(|v| v.split(',')).collect();
    let has = |name| options.iter().any(|option| option.trim().eq_ignore_ascii_case(name));
    has("close") || version < hyper::Version::HTTP_11 && !has("keep-alive")
}

#[cfg(test)]
mod tests {
    use hyper::Version;
    use hyper::header::{CONNECTION, HeaderValue};

    #[test]
    fn server_can_close_the_connection() {
        let closes_connection = |version, value: Option<&'static str>| {
            let headers = value.map(|value| (CONNECTION, HeaderValue::from_static(value)));
            super::closes_connection(version, &headers.into_iter().collect())
        };
        assert!(
            closes_connection(Version::HTTP_11, Some("Close"))
                && closes_connection(Version::HTTP_10, None)
        );
        assert!(
            !closes_connection(Version::HTTP_11, None)
                && !closes_connection(Version::HTTP_10, Some("Keep-Alive"))
        );
    }
}
