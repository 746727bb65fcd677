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
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use reqwest::{Method, Url};
use rustls::ClientConfig;
use tokio::time::timeout;

use super::failure::{Failure as Unready, retry};
use super::tls::{self, Tls};
use super::{Client, ClientError, Driver, root_cause};
use balancer::{Balancer, Position, Server};
use connection::{Connection, Failure};
use firedrill_check::history::{Call, Outcome, Process, Reply};
use firedrill_check::inventory::{AddressBook, Endpoints, NodeId};
use firedrill_core::secret::Secret;
use request::{Numbers, Requests};
use session::Session;

pub use request::{Request, Template};

const NAME: &str = "http";
/// How long the service may take to start.
const READY: Duration = Duration::from_secs(30);
/// Environment variables that set a proxy for other programs.
const PROXIES: &[&str] =
    &["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];

/// Where to send requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Where {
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
    pub place: Where,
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
    place: Where,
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
        let Options { place, requests, login, timeout, tls } = options;
        let port = match &place {
            Where::Nodes { port: Some(port), .. } => port,
            _ => "client",
        };
        let nodes = book.serving(port);
        if let Where::Nodes { port: Some(port), .. } = &place {
            let lacks = |node: &&NodeId| !book.endpoints(node).contains_key(port);
            if let Some(node) = nodes.iter().find(lacks) {
                return Err(error(format!("node {node} has no port `{port}`")));
            }
        }
        if nodes.is_empty() {
            return Err(error("no node to connect to".into()));
        }
        let first = requests.iter().find(|own| own.is_safe()).or(requests.first());
        let first = first.ok_or_else(|| error("no request to send".into()))?;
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
        let tls =
            tls.map_or_else(tls::plain, |tls| tls.config()).map_err(|e| error(e.to_string()))?;
        let (book, requests) = (book.clone(), Requests::new(requests));
        let service =
            Service { book, nodes, place, requests, login, probe, is_strict, timeout, tls, name };
        let (service, balancer) = (Arc::new(service), OnceLock::new());
        Ok(Http { service, balancer, renewal: None, idle: Arc::default() })
    }

    /// Makes every n-th operation of all clients close its connection. With `None`, which is the default, clients keep
    /// a connection until it breaks.
    #[must_use]
    pub fn with_renewal(self, renewal: Option<NonZeroU64>) -> Http {
        Http { renewal, ..self }
    }

    fn visitor(&self, process: Process) -> Result<Visitor, ClientError> {
        let service = &self.service;
        let home = usize::try_from(process).unwrap_or(0) % service.nodes.len();
        let balancer = self.balancer.get_or_init(|| Arc::new(Balancer::new(service, self.renewal)));
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let session = idle.unwrap_or_else(|| Arc::new(Session::at(home)));
        Ok(Visitor {
            connection: Connection::new(service, session)?,
            chosen: None,
            service: Arc::clone(service),
            position: balancer.next_position(),
            balancer: Arc::clone(balancer),
            idle: Arc::clone(&self.idle),
        })
    }
}

impl Service {
    fn is_at_nodes(&self) -> bool {
        matches!(self.place, Where::Nodes { .. })
    }

    /// Where a node is, if clients are sent there.
    fn node_address(&self, node: usize) -> Option<String> {
        self.address(&self.book.endpoints(&self.nodes[node]))
    }

    /// The address of the service among those of a server.
    fn address(&self, endpoints: &Endpoints) -> Option<String> {
        let Where::Nodes { port, .. } = &self.place else { return None };
        let named = endpoints.get(port.as_deref().unwrap_or("client"));
        named.or_else(|| endpoints.values().next().filter(|_| port.is_none())).cloned()
    }

    fn url(
        &self,
        server: Option<&str>,
        request: &Request,
        numbers: Numbers,
    ) -> Result<String, String> {
        let path = request.path.fill(numbers);
        match &self.place {
            Where::Url(url) => {
                let url = url.reveal().ok_or("the URL is unknown")?;
                Ok(Template::from(url).fill(numbers) + &path)
            }
            Where::Nodes { is_https, .. } => {
                let address = server.ok_or_else(|| match self.book.backends() {
                    Some(_) => "no ready endpoint",
                    None => "its address is unknown",
                })?;
                let scheme = if *is_https { "https" } else { "http" };
                Ok(format!("{scheme}://{address}{path}"))
            }
        }
    }

    /// Finds out why no request has succeeded, and whether another attempt is worthwhile.
    async fn explain(&self, server: &Server, why: &str) -> Unready {
        if why.contains(tls::REJECTED) {
            return Unready::tls(why.into());
        }
        if why.ends_with("status 401") {
            return Unready::settings(format!("{why}; `headers` or `login` identifies the client"));
        }
        // Servers with TLS answer other requests with status 400, or not at all.
        let is_clear = why.ends_with("time-out") || why.contains("status ");
        if !is_clear || why.ends_with("status 400") {
            let url =
                self.url(server.address.as_deref(), &self.probe, self.requests.numbers(0)).ok();
            if let Some(wrong) = tls::wrong_scheme(url.as_deref()).await {
                return match &server.node {
                    None => Unready::tls(wrong.into()),
                    Some(node) => Unready::tls(wrong.into()).at(node),
                };
            }
        }
        format!("{why}{}", proxy_hint(&self.place)).into()
    }

    /// Whether this URL is that of the login. Many services redirect to it when a session has ended.
    fn is_login_page(&self, url: &Url, server: Option<&str>, numbers: Numbers) -> bool {
        let login = self.login.as_ref().and_then(|login| self.url(server, login, numbers).ok());
        login.and_then(|login| Url::parse(&login).ok()).is_some_and(|own| own.path() == url.path())
    }
}

fn error(why: String) -> ClientError {
    ClientError { client: NAME, why }
}

/// The client of one process.
struct Visitor {
    connection: Connection,
    /// The index of the request for the next call.
    chosen: Option<usize>,
    service: Arc<Service>,
    balancer: Arc<Balancer>,
    position: Position,
    idle: Arc<Mutex<Vec<Arc<Session>>>>,
}

impl Visitor {
    /// The server that it asks next.
    fn server(&self) -> Server {
        self.balancer.choose(self.connection.session.home, &self.position)
    }

    async fn ask(&mut self, request: &Request, key: u32) -> Outcome {
        let (service, numbers) = (Arc::clone(&self.service), self.service.requests.numbers(key));
        let server = self.server();
        let asked = self.connection.perform(server.address.as_deref(), request, numbers);
        let asked = timeout(service.timeout, asked);
        let asked = async { asked.await.unwrap_or_else(|_| Err(Failure::lost("time-out".into()))) };
        let is_healthy = |asked: &Result<u16, Failure>| match asked {
            Ok(_) => true,
            Err(failure) => !service.is_strict && failure.status.is_some_and(|code| code < 500),
        };
        let asked = match server.index {
            Some(index) => self.balancer.health.observe(index, asked, is_healthy).await,
            None => asked.await,
        };
        let answered = !matches!(asked, Err(Failure { status: None, .. }));
        let is_open = answered && !self.connection.is_closed;
        if self.balancer.finish(&mut self.position, &server, is_open) {
            self.connection.close();
        }
        let failure = match asked {
            Ok(status) => return Outcome::Ok(Reply::Value(Some(status.into()))),
            Err(failure) => failure,
        };
        let parts = [server.node.map(|node| node.to_string()), self.connection.current.clone()];
        let parts = parts.into_iter().flatten().chain([failure.why]);
        let guest = server.guest.map(|name| format!("; at {name}")).unwrap_or_default();
        let why = (parts.collect::<Vec<_>>().join(": ") + &guest).into();
        match failure.is_lost && self.connection.may_change {
            true => Outcome::Unknown(why),
            false => Outcome::Fail(why),
        }
    }
}

/// The next client continues the session, because a user does not log in again after a time-out.
impl Drop for Visitor {
    fn drop(&mut self) {
        let session = Arc::clone(&self.connection.session);
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(session);
    }
}

impl Client for Visitor {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let service = Arc::clone(&self.service);
            let index = self.chosen.take().unwrap_or_else(|| service.requests.next());
            match (call, service.requests.all().get(index)) {
                (Call::Read { key }, Some(request)) => self.ask(request, *key).await,
                (other, _) => {
                    Outcome::Fail(format!("not supported for a web page: {other:?}").into())
                }
            }
        })
    }
    fn choose_request(&mut self) -> u32 {
        let index = *self.chosen.insert(self.service.requests.next());
        u32::try_from(index).unwrap_or(u32::MAX)
    }
    fn node(&self, _: &Call) -> Option<NodeId> {
        self.server().node
    }
}

/// The remedy if the environment sets a proxy, which other programs use and this client does not.
fn proxy_hint(place: &Where) -> String {
    let is_set = |name: &&&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    match (place, PROXIES.iter().find(is_set)) {
        (Where::Url(_), Some(name)) => {
            format!("; clients connect directly, and not through the proxy in {name}")
        }
        _ => String::new(),
    }
}

impl Driver for Http {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.visitor(process)?))
    }

    /// Waits until one of the requests that change nothing succeeds.
    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            let all = self.service.requests.all();
            let mut safe: Vec<&Request> = all.iter().filter(|own| own.is_safe()).collect();
            if safe.is_empty() {
                safe.push(&self.service.probe);
            }
            let next = AtomicUsize::new(0);
            let attempt = || async {
                let request = safe[next.fetch_add(1, Ordering::Relaxed) % safe.len()];
                let mut visitor = self.visitor(0).map_err(|e| e.why)?;
                let server = visitor.server();
                match visitor.ask(request, 0).await {
                    Outcome::Ok(_) => Ok(()),
                    Outcome::Fail(why) | Outcome::Unknown(why) => {
                        Err(self.service.explain(&server, &why).await)
                    }
                }
            };
            retry(READY, "no success", attempt).await.map_err(error)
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
