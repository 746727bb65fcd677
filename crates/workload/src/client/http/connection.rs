//! Sends requests over one connection at a time, and logs in when that is necessary.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use memchr::memmem;
use reqwest::Url;
use reqwest::redirect::Policy;

use super::alias::Alias;
use super::request::{Placeholders, Request};
use super::session::Session;
use super::{Service, client_error, root_cause};
use crate::client::ClientError;
use crate::client::addresses::leaves_nodes;
use crate::error::{Error, HttpError};
use firedrill_check::inventory::AddressBook;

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
    /// Whether to follow redirects of the current request.
    follows_redirects: Arc<AtomicBool>,
    /// The name of the current request, for errors.
    pub(super) current: Option<String>,
    /// Whether the current request may change the state of the service.
    pub(super) may_change: bool,
    /// Whether the server closed the connection with its last answer.
    pub(super) is_closed: bool,
}

/// Why a request did not succeed.
#[derive(Debug)]
pub(super) struct RequestError {
    pub(super) error: Error,
    /// The status, if there was an answer.
    pub(super) status: Option<u16>,
    /// Whether the service may have received the request, although no answer arrived.
    pub(super) is_lost: bool,
}

impl RequestError {
    fn unsent(error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), status: None, is_lost: false }
    }
    pub(super) fn lost(error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), status: None, is_lost: true }
    }
    fn rejected(status: u16, error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), status: Some(status), is_lost: false }
    }
}

impl Connection {
    pub(super) fn new(
        service: &Arc<Service>,
        session: Arc<Session>,
    ) -> Result<Connection, ClientError> {
        let follows_redirects = Arc::new(AtomicBool::new(true));
        let http = client(service, &session, &follows_redirects, None).map_err(client_error)?;
        let (service, alias) = (Arc::clone(service), None);
        Ok(Connection {
            http,
            alias,
            session,
            service,
            follows_redirects,
            current: None,
            may_change: false,
            is_closed: false,
        })
    }

    /// Closes the connection, so that the next request opens a new one.
    pub(super) fn close(&mut self) {
        // The same settings have worked before.
        if let Ok(http) =
            client(&self.service, &self.session, &self.follows_redirects, self.alias.clone())
        {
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
            self.http =
                client(&self.service, &self.session, &self.follows_redirects, Some(alias.clone()))?;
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
        placeholders: Placeholders,
    ) -> Result<u16, RequestError> {
        let was_logged_in = self.session.is_logged_in.load(Ordering::Relaxed);
        if !was_logged_in {
            self.log_in(server, placeholders).await?;
        }
        match self.send(server, request, placeholders).await {
            Err(failure) if failure.status == Some(UNAUTHORIZED) => {
                self.session.is_logged_in.store(false, Ordering::Relaxed);
                if !was_logged_in || self.service.login.is_none() {
                    return Err(failure);
                }
                self.log_in(server, placeholders).await?;
                self.send(server, request, placeholders).await
            }
            response => response,
        }
    }

    async fn log_in(
        &mut self,
        server: Option<&str>,
        placeholders: Placeholders,
    ) -> Result<(), RequestError> {
        let service = Arc::clone(&self.service);
        if let Some(login) = &service.login {
            self.send(server, login, placeholders).await?;
        }
        self.session.is_logged_in.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Sends a request without a login.
    pub(super) async fn send(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders,
    ) -> Result<u16, RequestError> {
        self.current.clone_from(&request.name);
        self.may_change = false;
        self.follows_redirects.store(!request.accepts_redirects(), Ordering::Relaxed);
        let url = self.service.url(server, request, placeholders).map_err(RequestError::unsent)?;
        let url = Url::parse(&url)
            .map_err(|e| RequestError::unsent(HttpError::InvalidUrl(e.to_string())))?;
        let url = self.use_name(url).map_err(RequestError::unsent)?;
        if self.service.is_at_nodes() {
            self.session.add_node(&url);
        }
        let mut builder = self.http.request(request.method.clone(), url.clone());
        for (name, value) in &request.headers {
            builder = builder.header(name, value.fill(placeholders));
        }
        if let Some(body) = &request.body {
            builder = builder.body(body.fill(placeholders));
        }
        // If a login has no answer, the operation itself was never sent.
        let is_login =
            self.service.login.as_ref().is_some_and(|login| std::ptr::eq(login, request));
        self.may_change = !is_login && !request.is_safe();
        let response = builder.send().await.map_err(|e| {
            let is_lost = !(e.is_connect() || e.is_builder() || e.is_redirect());
            RequestError { is_lost, ..RequestError::unsent(Error::from_request(&e)) }
        })?;
        let (status, final_url) = (response.status().as_u16(), response.url().clone());
        self.is_closed = closes_connection(response.version(), response.headers());
        // A request is complete when the whole body has arrived.
        let content = response
            .bytes()
            .await
            .map_err(|e| RequestError::lost(Error::External(root_cause(&e))))?;
        let is_moved = !is_login && final_url.path() != url.path();
        if is_moved && self.service.is_login_page(&final_url, server, placeholders) {
            return Err(RequestError::rejected(UNAUTHORIZED, HttpError::RedirectToLogin));
        }
        if !request.accepts(status) {
            return Err(RequestError::rejected(status, HttpError::Status(status)));
        }
        let text = request.contains.as_ref().map(|text| text.fill(placeholders));
        match text.filter(|text| memmem::find(&content, text.as_bytes()).is_none()) {
            Some(text) => Err(RequestError::rejected(status, HttpError::MissingText(text))),
            None => Ok(status),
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
    follows_redirects: &Arc<AtomicBool>,
    alias: Option<Alias>,
) -> Result<reqwest::Client, Error> {
    let http = reqwest::Client::builder()
        .no_proxy() // a proxy from the environment could answer instead of the service
        .redirect(redirects(Arc::clone(follows_redirects), service.book.clone()))
        .cookie_provider(Arc::clone(session))
        .pool_max_idle_per_host(1)
        .connect_timeout(service.timeout)
        .tls_backend_preconfigured(service.tls.clone());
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

fn redirects(follows_redirects: Arc<AtomicBool>, book: AddressBook) -> Policy {
    Policy::custom(move |attempt| {
        if !follows_redirects.load(Ordering::Relaxed) {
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
