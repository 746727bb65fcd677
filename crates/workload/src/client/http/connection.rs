//! Sends requests over one connection at a time, and logs in when that is necessary.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use memchr::memmem;
use parking_lot::Mutex;
use reqwest::header::LOCATION;
use reqwest::redirect::Policy;
use reqwest::{Response, Url};

use super::alias::Alias;
use super::answer::Answer;
use super::exchange::{Exchange, without_values};
use super::next_page::Page;
use super::reach::without_query;
use super::request::{Purpose, Request, TIMEOUTS};
use super::session::Session;
use super::template::Placeholders;
use super::{Service, root_cause};
use crate::client::addresses::leaves_nodes;
use crate::error::{AnswerError, Error, HttpError};
use firedrill_record::inventory::AddressBook;

/// The maximum number of consecutive redirects.
const MAX_REDIRECTS: usize = 5;
/// The status with which a service rejects a session.
const UNAUTHORIZED: u16 = 401;

/// The connection of one user.
pub(super) struct Connection {
    http: reqwest::Client,
    /// The server that `http` uses under the name of the service.
    alias: Option<Alias>,
    pub(super) session: Arc<Session>,
    service: Arc<Service>,
    redirects: Arc<Mutex<Redirection>>,
    /// Whether the last request was the login, so that the operation itself was not sent.
    pub(super) is_logging_in: bool,
    /// Whether the server closed the connection with its last answer.
    pub(super) is_closed: bool,
    /// The interval at which TCP tests an idle connection. `None`: the library's default.
    keepalive: Option<Duration>,
}

/// The redirects of the current request.
struct Redirection {
    allowed: Redirects,
    /// The status and the location of the last one that it has followed.
    last: Option<(u16, String)>,
}

/// Which redirects a request follows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Redirects {
    None,
    SameOrigin,
    All,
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
    pub(super) fn new(service: &Arc<Service>, session: Arc<Session>) -> Result<Connection, Error> {
        let redirects = Arc::new(Mutex::new(Redirection { allowed: Redirects::All, last: None }));
        let http = client(service, &session, &redirects, None, None)?;
        let (service, alias) = (Arc::clone(service), None);
        let (is_logging_in, is_closed, keepalive) = (false, false, None);
        Ok(Connection {
            http,
            alias,
            session,
            service,
            redirects,
            is_logging_in,
            is_closed,
            keepalive,
        })
    }

    /// Adds the user and the captured values of the session.
    pub(super) fn own<'a>(&'a self, placeholders: Placeholders<'a>) -> Placeholders<'a> {
        let user = self.service.users.map(|users| self.session.user % users.max(1));
        Placeholders { user, session: Some(&self.session.values), ..placeholders }
    }

    /// Makes the next request log in again.
    pub(super) fn end_session(&self) {
        self.session.is_logged_in.store(false, Ordering::Relaxed);
    }

    /// The error for an answer, which may quote a token.
    fn reject(&self, mut answer: Answer, error: impl Into<Error>) -> RequestError {
        let error = error.into();
        answer.show(|| format!("no success: {error}"));
        answer.body = self.session.redact(&String::from_utf8_lossy(&answer.body)).into();
        RequestError::rejected(answer, error)
    }

    fn new_client(&self, alias: Option<Alias>) -> Result<reqwest::Client, Error> {
        client(&self.service, &self.session, &self.redirects, alias, self.keepalive)
    }

    /// Closes the connection. The next ones are tested at this interval.
    pub(super) fn restart_with_keepalive(&mut self, interval: Duration) {
        // Linux counts in whole seconds.
        self.keepalive = Some(interval.max(Duration::from_secs(1)));
        self.close();
    }

    /// Closes the connection, so that the next request opens a new one.
    pub(super) fn close(&mut self) {
        // The same settings have worked before.
        if let Ok(http) = self.new_client(self.alias.clone()) {
            self.http = http;
        }
    }

    /// If only the address of the server is known, returns the URL with the name that its certificate should have, and
    /// connects to the server under this name.
    fn use_name(&mut self, url: Url) -> Result<Url, Error> {
        let is_address = self.service.is_at_nodes() || url.domain().is_none();
        let name = self.service.name.as_ref().filter(|_| is_address && url.scheme() == "https");
        let Some((alias, named)) = name.and_then(|name| Alias::new(name, &url)) else {
            return Ok(url);
        };
        if self.alias.as_ref() != Some(&alias) {
            self.http = self.new_client(Some(alias.clone()))?;
            self.alias = Some(alias);
        }
        Ok(named)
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
        match self.send(server, request, placeholders, page).await {
            Err(failure) if failure.status() == Some(UNAUTHORIZED) => {
                self.end_session();
                let may_repeat = !request.may_change() || request.has_failed(UNAUTHORIZED);
                if !was_logged_in || !may_repeat || self.service.login.is_none() {
                    return Err(failure);
                }
                self.log_in(server, placeholders).await?;
                self.send(server, request, placeholders, page).await
            }
            response => response,
        }
    }

    async fn log_in(
        &mut self,
        server: Option<&str>,
        placeholders: Placeholders<'_>,
    ) -> Result<(), RequestError> {
        let service = Arc::clone(&self.service);
        if let Some(login) = &service.login {
            // An expired token must not be sent with the login.
            service
                .login_captures
                .iter()
                .for_each(|capture| self.session.values.remove(&capture.name));
            let mut answer = self.send(server, login, placeholders, None).await?;
            for capture in &service.login_captures {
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
            let (response, url, exchange) =
                self.begin(server, request, placeholders, page, headers).await?;
            let is_login_page = response.url().path() != url.path()
                && self.service.is_login_page(response.url(), server, self.own(placeholders));
            let status = if is_login_page { UNAUTHORIZED } else { response.status().as_u16() };
            if request.accepts(status) {
                exchange.into_iter().for_each(|exchange| exchange.open(status, response.headers()));
                return Ok(response);
            }
            // Servers often refuse a WebSocket with 400 or 403.
            let is_refused = matches!(status, 400 | UNAUTHORIZED | 403);
            if is_refused {
                self.end_session();
            }
            let answer = self.read(response, true, exchange).await?;
            if !is_refused || !was_logged_in || self.service.login.is_none() {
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
    ) -> Result<(Response, Url, Option<Exchange>), RequestError> {
        self.is_logging_in =
            self.service.login.as_ref().is_some_and(|login| std::ptr::eq(login, request));
        let allowed = match request.purpose {
            _ if request.accepts_redirects() => Redirects::None,
            Purpose::Write => Redirects::None,
            Purpose::Read => Redirects::SameOrigin,
            Purpose::Page => Redirects::All,
        };
        *self.redirects.lock() = Redirection { allowed, last: None };
        let own = self.own(placeholders);
        let url = self.service.url(server, request, own).map_err(RequestError::unsent)?;
        let mut url = Url::parse(&url)
            .map_err(|e| RequestError::unsent(HttpError::InvalidUrl(e.to_string())))?;
        let mut body = request.body.as_ref().map(|body| body.fill(own));
        if let Some(page) = page {
            page.apply(&mut url, &mut body);
        }
        let url = self.use_name(url).map_err(RequestError::unsent)?;
        if self.service.is_at_nodes() {
            self.session.add_node(&url);
        }
        let mut builder = self.http.request(request.method.clone(), url.clone());
        // A header with a token is left out until the token is captured.
        let own = self.own(placeholders);
        for (name, value) in request.headers.iter().filter(|h| h.1.is_complete(own)) {
            builder = builder.header(name, value.fill(own));
        }
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        if let Some(body) = body {
            builder = builder.body(body);
        }
        let sent = builder.build().map_err(|e| RequestError::unsent(Error::from_request(&e)))?;
        let mut exchange = Exchange::new(request, &sent, &self.session, page.is_some());
        let response = self.http.execute(sent).await.map_err(|e| {
            let is_lost = !(e.is_connect() || e.is_builder() || e.is_redirect());
            let mut error = Error::from_request(&e);
            let followed = self.redirects.lock().last.take().filter(|_| !e.is_redirect());
            if let Some((status, location)) = followed {
                error = HttpError::AfterRedirect { status, location, error: error.into() }.into();
            }
            exchange.take().into_iter().for_each(|exchange| exchange.fail(&error));
            RequestError { is_lost, ..RequestError::unsent(error) }
        })?;
        Ok((response, url, exchange))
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

    /// Sends a request without a login.
    pub(super) async fn send(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
    ) -> Result<Answer, RequestError> {
        let (response, url, exchange) =
            self.begin(server, request, placeholders, page, &[]).await?;
        self.is_closed = closes_connection(response.version(), response.headers());
        let keeps_body =
            request.purpose != Purpose::Page || request.contains.is_some() || self.is_logging_in;
        let placeholders = self.own(placeholders);
        let mut answer = self.read(response, keeps_body, exchange).await?;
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
        let location = answer.headers.get(LOCATION).filter(|_| request.purpose == Purpose::Write);
        if location
            .and_then(|to| url.join(to.to_str().ok()?).ok())
            .is_some_and(|to| is_login_page(&to))
        {
            // Not proof that nothing was stored, so the write is not sent again.
            self.end_session();
            return Err(RequestError::rejected(answer, HttpError::RedirectToLogin));
        }
        if !request.accepts(status) {
            return Err(self.reject(answer, HttpError::Status(status)));
        }
        let text = request.contains.as_ref().map(|text| text.fill(placeholders));
        match text.filter(|text| memmem::find(&answer.body, text.as_bytes()).is_none()) {
            Some(text) => {
                Err(self.reject(answer, HttpError::MissingText(self.session.redact(&text))))
            }
            None if answer.has_only_errors() => Err(self.reject(answer, AnswerError::Reported)),
            None => Ok(answer),
        }
    }
}

/// Whether an answer ends its connection (RFC 9112, section 9.3).
fn closes_connection(version: reqwest::Version, headers: &reqwest::header::HeaderMap) -> bool {
    let values = headers.get_all(reqwest::header::CONNECTION).into_iter();
    let options: Vec<&str> =
        values.filter_map(|v| v.to_str().ok()).flat_map(|v| v.split(',')).collect();
    let has = |name| options.iter().any(|option| option.trim().eq_ignore_ascii_case(name));
    has("close") || version < reqwest::Version::HTTP_11 && !has("keep-alive")
}

fn client(
    service: &Service,
    session: &Arc<Session>,
    redirects: &Arc<Mutex<Redirection>>,
    alias: Option<Alias>,
    keepalive: Option<Duration>,
) -> Result<reqwest::Client, Error> {
    let http = reqwest::Client::builder()
        .no_proxy() // a proxy from the environment could answer instead of the service
        .redirect(policy(Arc::clone(redirects), service.book.clone()))
        .retry(reqwest::retry::never()) // it would repeat writes after some errors of HTTP/2
        .cookie_provider(Arc::clone(session))
        .pool_max_idle_per_host(1)
        .connect_timeout(service.timeout)
        .tls_backend_preconfigured(service.tls.clone());
    let http = if service.is_always_http2 { http.http2_prior_knowledge() } else { http };
    let http = match keepalive {
        Some(time) => {
            http.tcp_keepalive(time).tcp_keepalive_interval(time).tcp_user_timeout(time * 2)
        }
        None => http,
    };
    let http = match alias {
        Some(alias) => http.dns_resolver(alias),
        None => http,
    };
    http.build().map_err(|e| Error::CreateHttpClient(root_cause(&e)))
}

/// The address in a URL, unless it takes a lookup to find it.
fn socket_address(url: &Url) -> Option<SocketAddr> {
    let host = match url.host_str()? {
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.trim_matches(['[', ']']).parse().ok()?,
    };
    Some(SocketAddr::new(host, url.port_or_known_default()?))
}

fn policy(redirects: Arc<Mutex<Redirection>>, book: AddressBook) -> Policy {
    Policy::custom(move |attempt| {
        let is_same_origin =
            attempt.previous().first().is_some_and(|url| url.origin() == attempt.url().origin());
        let allowed = redirects.lock().allowed;
        if allowed == Redirects::None || allowed == Redirects::SameOrigin && !is_same_origin {
            return attempt.stop();
        }
        if attempt.previous().len() > MAX_REDIRECTS {
            return attempt.error(HttpError::TooManyRedirects(MAX_REDIRECTS));
        }
        let from = attempt.previous().last().and_then(socket_address);
        if let Some((from, to)) = from.zip(socket_address(attempt.url()))
            && from != to
            && leaves_nodes(&book, from, to)
        {
            return attempt.error(HttpError::RedirectLeavesNodes(to));
        }
        redirects.lock().last =
            Some((attempt.status().as_u16(), without_query(attempt.url().as_str())));
        attempt.follow()
    })
}

#[cfg(test)]
mod tests {
    use reqwest::Version;
    use reqwest::header::{CONNECTION, HeaderValue};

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
