//! The `http` client: sends requests to any HTTP service, and records whether each succeeds.
//!
//! A request succeeds if its response arrives in time, has an expected status, and contains the expected text.
//! Otherwise it fails. If a request that may change something gets no answer, its outcome is unknown. Redirects are
//! followed, because a server that redirects may have no working service behind it.
//!
//! Each worker is a user with its own cookies and its own login. The client does not know about members, leaders or
//! replicas.

mod alias;
mod balancer;
mod connection;
mod request;
mod session;

use std::num::NonZeroU64;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use reqwest::{Method, Url};
use rustls::ClientConfig;
use tokio::time::timeout;

use super::failure::{Failure, retry};
use super::tls::{self, Tls};
use super::{Client, ClientError, Driver, root_cause};
use crate::error::{Error, HttpError, Unready};
use balancer::{Balancer, Position, Server};
use connection::{Connection, RequestError};
use firedrill_check::history::{Call, Outcome, Process, Reply};
use firedrill_check::inventory::{AddressBook, Endpoints, NodeId};
use firedrill_core::secret::Secret;
use request::{Placeholders, Requests};
use session::Session;

pub use request::{Request, Template};

const NAME: &str = "http";
/// How long the service may take to start.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Environment variables that set a proxy for other programs.
const PROXIES: &[&str] =
    &["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];

/// Where to send requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Routing {
    /// To this URL, whichever server answers: `http://web.shop/cart/{key}`.
    Url(Secret),
    /// To the nodes themselves. The clients are distributed over the platform's backends, or else over the nodes that
    /// answer.
    Nodes {
        /// The name of the port. `None`: the port `client`, or else the first port by name.
        port: Option<String>,
        /// Whether to use TLS. A URL says it itself.
        is_https: bool,
    },
}

/// What to send, and where.
#[derive(Debug, Clone)]
pub struct Options {
    /// Where the service is.
    pub routing: Routing,
    /// The requests, at least one.
    pub requests: Vec<Request>,
    /// The request with which each user logs in.
    pub login: Option<Request>,
    /// The time limit of an operation, including a login.
    pub timeout: Duration,
    /// How to verify the service. `None`: no request uses TLS.
    pub tls: Option<Tls>,
}

/// The driver for one service.
#[derive(Debug)]
pub struct Http {
    service: Arc<Service>,
    /// Created with the first client.
    balancer: OnceLock<Arc<Balancer>>,
    renewal: Option<NonZeroU64>,
    /// The sessions whose client was replaced, for the next client.
    idle: Arc<Mutex<Vec<Arc<Session>>>>,
}

/// How to send requests to a service.
#[derive(Debug)]
struct Service {
    book: AddressBook,
    nodes: Vec<NodeId>,
    routing: Routing,
    requests: Requests,
    login: Option<Request>,
    /// The health check of an avoided node: the first request that changes nothing, without a login. If all requests
    /// may change something, it is an OPTIONS request, for which services run no handler of their own.
    probe: Request,
    /// Whether a node is unhealthy if it answers with an unexpected status, and not only after a status from 500. This
    /// is so if clients send only the probe.
    is_strict: bool,
    timeout: Duration,
    tls: ClientConfig,
    /// The host name that certificates should have.
    name: Option<String>,
}

impl Http {
    /// Returns a driver for a service on these nodes. Fails if no node has the port.
    pub fn new(book: &AddressBook, options: Options) -> Result<Http, ClientError> {
        let Options { routing, requests, login, timeout, tls } = options;
        let port = match &routing {
            Routing::Nodes { port: Some(port), .. } => port,
            _ => "client",
        };
        let nodes = book.serving(port);
        if let Routing::Nodes { port: Some(port), .. } = &routing {
            let lacks_port = |node: &&NodeId| !book.endpoints(node).contains_key(port);
            if let Some(node) = nodes.iter().find(lacks_port) {
                let (node, port) = (node.clone(), port.clone());
                return Err(client_error(HttpError::MissingPort { node, port }));
            }
        }
        if nodes.is_empty() {
            return Err(client_error(Error::NoNodes));
        }
        let first = requests.iter().find(|request| request.is_safe()).or(requests.first());
        let first = first.ok_or_else(|| client_error(HttpError::NoRequests))?;
        let is_strict = requests.len() == 1 && first.is_safe() && login.is_none();
        let probe = match is_strict {
            true => first.clone(),
            false => Request {
                name: first.name.as_ref().map(|_| "probe".into()),
                method: if first.is_safe() { first.method.clone() } else { Method::OPTIONS },
                headers: first.headers.clone(),
                path: first.path.clone(),
                // 501: the server does not know the method.
                status: vec![100..=499, 501..=501],
                ..Request::get("")
            },
        };
        let name = tls.as_ref().and_then(|tls| tls.server_name.clone());
        let name = name.filter(|name| name.parse::<std::net::IpAddr>().is_err());
        let tls = tls.map_or_else(tls::plain, |tls| tls.config()).map_err(client_error)?;
        let (book, requests) = (book.clone(), Requests::new(requests));
        let service =
            Service { book, nodes, routing, requests, login, probe, is_strict, timeout, tls, name };
        let (service, balancer) = (Arc::new(service), OnceLock::new());
        Ok(Http { service, balancer, renewal: None, idle: Arc::default() })
    }

    /// Makes every n-th operation of all clients close its connection. With `None`, which is the default, clients keep
    /// a connection until it breaks.
    #[must_use]
    pub fn with_renewal(self, renewal: Option<NonZeroU64>) -> Http {
        Http { renewal, ..self }
    }

    fn new_user(&self, process: Process) -> Result<User, ClientError> {
        let service = &self.service;
        let home = usize::try_from(process).unwrap_or(0) % service.nodes.len();
        let balancer = self.balancer.get_or_init(|| Arc::new(Balancer::new(service, self.renewal)));
        let idle = self.idle.lock().pop();
        let session = idle.unwrap_or_else(|| Arc::new(Session::new(home)));
        Ok(User {
            connection: Connection::new(service, session)?,
            next_request: None,
            service: Arc::clone(service),
            position: balancer.next_position(),
            balancer: Arc::clone(balancer),
            idle: Arc::clone(&self.idle),
        })
    }
}

impl Service {
    fn is_at_nodes(&self) -> bool {
        matches!(self.routing, Routing::Nodes { .. })
    }

    /// Where a node is, if clients are sent there.
    fn node_address(&self, node: usize) -> Option<String> {
        self.address(&self.book.endpoints(&self.nodes[node]))
    }

    /// The address of the service among those of a server.
    fn address(&self, endpoints: &Endpoints) -> Option<String> {
        let Routing::Nodes { port, .. } = &self.routing else { return None };
        let named = endpoints.get(port.as_deref().unwrap_or("client"));
        named.or_else(|| endpoints.values().next().filter(|_| port.is_none())).cloned()
    }

    fn url(
        &self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders,
    ) -> Result<String, Error> {
        let path = request.path.fill(placeholders);
        match &self.routing {
            Routing::Url(url) => {
                let url = url.reveal().ok_or(HttpError::UnknownUrl)?;
                Ok(Template::from(url).fill(placeholders) + &path)
            }
            Routing::Nodes { is_https, .. } => {
                let address = server.ok_or_else(|| match self.book.backends() {
                    Some(_) => HttpError::NoReadyEndpoint.into(),
                    None => Error::UnknownAddress,
                })?;
                let scheme = if *is_https { "https" } else { "http" };
                Ok(format!("{scheme}://{address}{path}"))
            }
        }
    }

    /// Finds out why no request has succeeded, and whether another attempt is worthwhile.
    async fn explain(&self, server: &Server, error: Error) -> Failure {
        let is_guest = server.guest.is_some();
        let may_be_wrong_scheme = match error.without_context() {
            Error::CertificateRejected(_) => return Failure::tls(error),
            Error::Http(HttpError::Status(401)) if !is_guest => {
                return Failure::settings(HttpError::Unauthorized(error.into()));
            }
            // Servers with TLS answer other requests with status 400, or not at all.
            Error::Http(HttpError::Status(status)) => *status == 400 && !is_guest,
            Error::Timeout => is_guest,
            _ => true,
        };
        if may_be_wrong_scheme {
            let url = self
                .url(server.address.as_deref(), &self.probe, self.requests.placeholders(0))
                .ok();
            if let Some(mismatch) = tls::wrong_scheme(url.as_deref()).await {
                let failure = Failure::tls(Error::TlsMismatch(mismatch.into()));
                return match &server.node {
                    None => failure,
                    Some(node) => failure.at_server(node),
                };
            }
        }
        match ignored_proxy(&self.routing) {
            Some(variable) => HttpError::ProxyIgnored { variable, error: error.into() }.into(),
            None => error.into(),
        }
    }

    /// Whether this URL is that of the login. Many services redirect to it when a session has ended.
    fn is_login_page(&self, url: &Url, server: Option<&str>, placeholders: Placeholders) -> bool {
        let login =
            self.login.as_ref().and_then(|login| self.url(server, login, placeholders).ok());
        login
            .and_then(|login| Url::parse(&login).ok())
            .is_some_and(|login| login.path() == url.path())
    }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

/// The client of one process.
struct User {
    connection: Connection,
    /// The index of the request for the next call.
    next_request: Option<usize>,
    service: Arc<Service>,
    balancer: Arc<Balancer>,
    position: Position,
    idle: Arc<Mutex<Vec<Arc<Session>>>>,
}

impl User {
    /// Returns the server for the next request.
    fn server(&self) -> Server {
        self.balancer.choose(self.connection.session.home, &self.position)
    }

    /// Sends a request, and returns its status. An error names the server and the request.
    async fn send(&mut self, request: &Request, key: u32) -> Result<u16, RequestError> {
        let (service, placeholders) =
            (Arc::clone(&self.service), self.service.requests.placeholders(key));
        let server = self.server();
        let exchange = self.connection.perform(server.address.as_deref(), request, placeholders);
        let exchange = timeout(service.timeout, exchange);
        let exchange =
            async { exchange.await.unwrap_or_else(|_| Err(RequestError::lost(Error::Timeout))) };
        let is_healthy = |result: &Result<u16, RequestError>| match result {
            Ok(_) => true,
            Err(failure) => !service.is_strict && failure.status.is_some_and(|code| code < 500),
        };
        let result = match server.index {
            Some(index) => self.balancer.health.observe(index, exchange, is_healthy).await,
            None => exchange.await,
        };
        let has_response = !matches!(result, Err(RequestError { status: None, .. }));
        let is_open = has_response && !self.connection.is_closed;
        if self.balancer.finish(&mut self.position, &server, is_open) {
            self.connection.close();
        }
        result.map_err(|failure| {
            let mut error = failure.error;
            if let Some(name) = self.connection.current.clone() {
                error = HttpError::InRequest { request: name, error: error.into() }.into();
            }
            if let Some(node) = server.node {
                error = error.at_server(node);
            }
            if let Some(guest) = server.guest {
                error = HttpError::AtGuest { guest, error: error.into() }.into();
            }
            RequestError { error, ..failure }
        })
    }
}

/// The next client continues the session, because a user does not log in again after a time-out.
impl Drop for User {
    fn drop(&mut self) {
        let session = Arc::clone(&self.connection.session);
        self.idle.lock().push(session);
    }
}

impl Client for User {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let service = Arc::clone(&self.service);
            let index = self.next_request.take().unwrap_or_else(|| service.requests.next());
            match (call, service.requests.all().get(index)) {
                (Call::Read { key }, Some(request)) => match self.send(request, *key).await {
                    Ok(status) => Outcome::Ok(Reply::Value(Some(status.into()))),
                    Err(failure) if failure.is_lost && self.connection.may_change => {
                        Outcome::Unknown(failure.error.into())
                    }
                    Err(failure) => Outcome::Fail(failure.error.into()),
                },
                (other, _) => {
                    Outcome::Fail(format!("not supported for a web page: {other:?}").into())
                }
            }
        })
    }
    fn choose_request(&mut self) -> u32 {
        let index = *self.next_request.insert(self.service.requests.next());
        u32::try_from(index).unwrap_or(u32::MAX)
    }
    fn node(&self, _: &Call) -> Option<NodeId> {
        self.server().node
    }
}

/// Returns the environment variable that sets a proxy, which other programs use and this client does not.
fn ignored_proxy(routing: &Routing) -> Option<&'static str> {
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    PROXIES.iter().copied().find(is_set).filter(|_| matches!(routing, Routing::Url(_)))
}

impl Driver for Http {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.new_user(process)?))
    }

    /// Waits until one of the requests that change nothing succeeds.
    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            let all = self.service.requests.all();
            let mut safe: Vec<&Request> = all.iter().filter(|request| request.is_safe()).collect();
            if safe.is_empty() {
                safe.push(&self.service.probe);
            }
            let next = AtomicUsize::new(0);
            let attempt = || async {
                let request = safe[next.fetch_add(1, Ordering::Relaxed) % safe.len()];
                let mut user = self.new_user(0).map_err(|e| e.error)?;
                let server = user.server();
                match user.send(request, 0).await {
                    Ok(_) => Ok(()),
                    Err(failure) => Err(self.service.explain(&server, failure.error).await),
                }
            };
            retry(READY_TIMEOUT, Unready::Http, attempt).await.map_err(client_error)
        })
    }

    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { None })
    }

    fn knows_leader(&self) -> bool {
        false
    }

    fn read_replica<'a>(&'a self, _: &'a NodeId, _: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async { None })
    }
}
