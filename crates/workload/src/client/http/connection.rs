//! Sends requests over one connection at a time, and logs in when that is necessary.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use memchr::memmem;
use reqwest::Url;
use reqwest::redirect::Policy;

use super::alias::Alias;
use super::request::{Numbers, Request};
use super::session::Session;
use super::{Service, error, root_cause, tls};
use crate::client::ClientError;
use crate::client::addresses::leaves_nodes;
use firedrill_check::inventory::AddressBook;

/// The maximum number of consecutive redirects.
const REDIRECTS: usize = 5;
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
    follows: Arc<AtomicBool>,
    /// The name of the current request, for errors.
    pub(super) current: Option<String>,
    /// Whether the current request may change the state of the service.
    pub(super) may_change: bool,
    /// Whether the server closed the connection with its last answer.
    pub(super) is_closed: bool,
}

/// Why a request did not succeed.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) why: String,
    /// The status, if there was an answer.
    pub(super) status: Option<u16>,
    /// Whether the service may have received the request, although no answer arrived.
    pub(super) is_lost: bool,
}

impl Failure {
    fn unsent(why: String) -> Failure {
        Failure { why, status: None, is_lost: false }
    }
    pub(super) fn lost(why: String) -> Failure {
        Failure { why, status: None, is_lost: true }
    }
    fn answered(status: u16, why: String) -> Failure {
        Failure { why, status: Some(status), is_lost: false }
    }
}

impl Connection {
    pub(super) fn new(
        service: &Arc<Service>,
        session: Arc<Session>,
    ) -> Result<Connection, ClientError> {
        let follows = Arc::new(AtomicBool::new(true));
        let http = client(service, &session, &follows, None).map_err(error)?;
        let (service, alias) = (Arc::clone(service), None);
        Ok(Connection {
            http,
            alias,
            session,
            service,
            follows,
            current: None,
            may_change: false,
            is_closed: false,
        })
    }

    /// Closes the connection, so that the next request opens a new one.
    pub(super) fn close(&mut self) {
        // The same settings have worked before.
        if let Ok(http) = client(&self.service, &self.session, &self.follows, self.alias.clone()) {
            self.http = http;
        }
    }

    /// If only the address of the server is known, returns the URL with the name that its certificate should have, and
    /// connects to the server under this name.
    fn use_name(&mut self, url: Url) -> Result<Url, String> {
        let is_address = self.service.is_at_nodes() || url.domain().is_none();
        let name = self.service.name.as_ref().filter(|_| is_address && url.scheme() == "https");
        let Some((alias, named)) = name.and_then(|name| Alias::new(name, &url)) else {
            return Ok(url);
        };
        if self.alias.as_ref() != Some(&alias) {
            self.http = client(&self.service, &self.session, &self.follows, Some(alias.clone()))?;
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
        numbers: Numbers,
    ) -> Result<u16, Failure> {
        let was_logged_in = self.session.is_logged_in.load(Ordering::Relaxed);
        if !was_logged_in {
            self.log_in(server, numbers).await?;
        }
        match self.send(server, request, numbers).await {
            Err(failure) if failure.status == Some(UNAUTHORIZED) => {
                self.session.is_logged_in.store(false, Ordering::Relaxed);
                if !was_logged_in || self.service.login.is_none() {
                    return Err(failure);
                }
                self.log_in(server, numbers).await?;
                self.send(server, request, numbers).await
            }
            answer => answer,
        }
    }

    async fn log_in(&mut self, server: Option<&str>, numbers: Numbers) -> Result<(), Failure> {
        let service = Arc::clone(&self.service);
        if let Some(login) = &service.login {
            self.send(server, login, numbers).await?;
        }
        self.session.is_logged_in.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Sends a request without a login.
    pub(super) async fn send(
        &mut self,
        server: Option<&str>,
        request: &Request,
        numbers: Numbers,
    ) -> Result<u16, Failure> {
        self.current.clone_from(&request.name);
        self.may_change = false;
        self.follows.store(!request.accepts_redirects(), Ordering::Relaxed);
        let url = self.service.url(server, request, numbers).map_err(Failure::unsent)?;
        let url = Url::parse(&url).map_err(|e| Failure::unsent(format!("invalid URL: {e}")))?;
        let url = self.use_name(url).map_err(Failure::unsent)?;
        if self.service.is_at_nodes() {
            self.session.visit_node(&url);
        }
        let mut sent = self.http.request(request.method.clone(), url.clone());
        for (name, value) in &request.headers {
            sent = sent.header(name, value.fill(numbers));
        }
        if let Some(body) = &request.body {
            sent = sent.body(body.fill(numbers));
        }
        // If a login has no answer, the operation itself was never sent.
        let is_login = self.service.login.as_ref().is_some_and(|own| std::ptr::eq(own, request));
        self.may_change = !is_login && !request.is_safe();
        let answer = sent.send().await.map_err(|e| {
            let is_lost = !(e.is_connect() || e.is_builder() || e.is_redirect());
            Failure { is_lost, ..Failure::unsent(tls::describe(&e)) }
        })?;
        let (status, last) = (answer.status().as_u16(), answer.url().clone());
        self.is_closed = closes(answer.version(), answer.headers());
        // A request is complete when the whole body has arrived.
        let content = answer.bytes().await.map_err(|e| Failure::lost(root_cause(&e)))?;
        let is_moved = !is_login && last.path() != url.path();
        if is_moved && self.service.is_login_page(&last, server, numbers) {
            return Err(Failure::answered(UNAUTHORIZED, "redirect to the login".into()));
        }
        if !request.accepts(status) {
            return Err(Failure::answered(status, format!("status {status}")));
        }
        let text = request.contains.as_ref().map(|text| text.fill(numbers));
        match text.filter(|text| memmem::find(&content, text.as_bytes()).is_none()) {
            Some(text) => {
                Err(Failure::answered(status, format!("no {} in the answer", quoted(&text))))
            }
            None => Ok(status),
        }
    }
}

/// Whether an answer ends its connection (RFC 9112, section 9.3).
fn closes(version: reqwest::Version, headers: &reqwest::header::HeaderMap) -> bool {
    let values = headers.get_all(reqwest::header::CONNECTION).into_iter();
    let options: Vec<&str> =
        values.filter_map(|v| v.to_str().ok()).flat_map(|v| v.split(',')).collect();
    let has = |name| options.iter().any(|option| option.trim().eq_ignore_ascii_case(name));
    has("close") || version < reqwest::Version::HTTP_11 && !has("keep-alive")
}

fn client(
    service: &Service,
    session: &Arc<Session>,
    follows: &Arc<AtomicBool>,
    alias: Option<Alias>,
) -> Result<reqwest::Client, String> {
    let http = reqwest::Client::builder()
        .no_proxy() // a proxy from the environment could answer instead of the service
        .redirect(redirects(Arc::clone(follows), service.book.clone()))
        .cookie_provider(Arc::clone(session))
        .pool_max_idle_per_host(1)
        .connect_timeout(service.timeout)
        .tls_backend_preconfigured(service.tls.clone());
    let http = match alias {
        Some(alias) => http.dns_resolver(alias),
        None => http,
    };
    http.build().map_err(|e| format!("cannot create the HTTP client: {}", root_cause(&e)))
}

/// Puts a text in quotes, unless it already is.
fn quoted(text: &str) -> String {
    match text.len() > 1 && text.starts_with('"') && text.ends_with('"') {
        true => text.into(),
        false => format!("\"{text}\""),
    }
}

/// The address in a URL, unless it takes a lookup to find it.
fn socket_address(url: &Url) -> Option<SocketAddr> {
    let host = match url.host_str()? {
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.trim_matches(['[', ']']).parse().ok()?,
    };
    Some(SocketAddr::new(host, url.port_or_known_default()?))
}

fn redirects(follows: Arc<AtomicBool>, book: AddressBook) -> Policy {
    Policy::custom(move |attempt| {
        if !follows.load(Ordering::Relaxed) {
            return attempt.stop();
        }
        if attempt.previous().len() > REDIRECTS {
            return attempt.error(format!("more than {REDIRECTS} redirects"));
        }
        let from = attempt.previous().last().and_then(socket_address);
        if let Some((from, to)) = from.zip(socket_address(attempt.url()))
            && from != to
            && leaves_nodes(&book, from, to)
        {
            return attempt.error(format!(
                "redirect to {to}, which is neither an address nor a published port of a node, so \
                 firedrill sends nothing to it"
            ));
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
        let closes = |version, value: Option<&'static str>| {
            let headers = value.map(|value| (CONNECTION, HeaderValue::from_static(value)));
            super::closes(version, &headers.into_iter().collect())
        };
        assert!(closes(Version::HTTP_11, Some("Close")) && closes(Version::HTTP_10, None));
        assert!(!closes(Version::HTTP_11, None) && !closes(Version::HTTP_10, Some("Keep-Alive")));
    }
}
