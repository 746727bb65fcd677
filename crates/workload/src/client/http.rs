//! The `http` client: sends requests to any HTTP service, and records whether each succeeds.
//!
//! A request succeeds if its response arrives in time, has an expected status, and contains the expected text.
//! Otherwise it fails. If a request that may change something gets no answer, its outcome is unknown. Redirects are
//! followed, because a server that redirects may have no working service behind it.
//!
//! With `operations`, the requests are the calls of a data model, and their answers are recorded for the checks. With
//! the model `messages`, the client publishes and subscribes, also over WebSocket (`messages`).
//!
//! Each worker is a user with its own cookies and its own login. The client does not know about members, leaders or
//! replicas.
//!
//! It turns each answer back into numbers, so the checks know no HTTP. It tries its mapping before the load (`trial`),
//! and each worker owns its connections (`transport`).

mod alias;
mod answer;
mod balancer;
mod base64_text;
mod connection;
mod credentials;
mod destination;
mod entries;
mod events;
mod exchange;
mod first_message;
mod frames;
mod history;
mod interruptions;
mod landing;
mod lines;
mod logins;
mod lookup;
mod messages;
mod next_page;
mod operations;
mod options;
mod pages;
mod paths;
mod prepare;
mod reach;
mod readiness;
mod redirect;
mod request;
mod resolver;
mod route;
mod session;
mod state;
mod template;
mod trace;
mod transport;
mod trial;
mod user;
mod values;
#[cfg(feature = "websocket")]
mod websocket;

use std::collections::{BTreeSet, HashSet};
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use reqwest::{Method, Url};
use rustls::ClientConfig;
use rustls::client::Resumption;
use sha2::{Digest, Sha256};

use super::subscriber::{History, Server, Subscriber, Texts};
use super::tls;
use super::{Client, ClientError, Driver, root_cause};
use crate::client::{RunState, Subscriptions, Users};
use crate::error::{Error, HttpError, MessagingError};
use balancer::Balancer;
use connection::Connection;
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::logins::Logins;
use firedrill_record::history::{Key, Message, Process, Time};
use firedrill_record::inventory::{Endpoints, NodeId};
use firedrill_record::inventory::{EntryPoint, Region};
use operations::Data;
use prepare::Steps;
use reach::Reach;
use request::Requests;
use session::Session;
use template::{Placeholders, Variables};
use user::User;

pub use answer::{Capture, Selector};
pub use frames::{Condition, Receive};
pub use messages::{FrameReply, Frames, Messaging, Publish};
pub use next_page::NextPage;
pub use operations::{Operation, Operations};
pub use options::{Api, Options};
pub use prepare::Step;
pub use request::{Group, Purpose, Request, Route, TIMEOUTS};
pub use template::{Encode, Template};

const NAME: &str = "http";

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

/// The driver for one service.
#[derive(Debug)]
pub struct Http {
    service: Arc<Service>,
    /// Created with the first client.
    balancer: OnceLock<Arc<Balancer>>,
    renewal: Option<NonZeroU64>,
    keys: u32,
    /// The number of sessions that workers have got.
    sessions: AtomicU32,
    steps: Steps,
    /// The sessions whose client was replaced, for the next client.
    idle: Arc<Mutex<Vec<Arc<Session>>>>,
    /// For each node, the session of the clients that ask only this node.
    pinned: Vec<Arc<Session>>,
    /// See [`Driver::avoided_nodes`]: those of the load generators.
    avoided: Mutex<BTreeSet<NodeId>>,
    /// For the driver of a copy.
    settings: (Options, Api),
}

/// How to send requests to a service.
#[derive(Debug)]
struct Service {
    book: AddressBook,
    /// The servers. With regions, they are those of the entries, and may be URLs.
    nodes: Vec<NodeId>,
    resolver: resolver::Resolver,
    routing: Routing,
    requests: Requests,
    groups: route::GroupHealth,
    /// How far the requests of the load have got.
    reach: Mutex<Reach>,
    landings: landing::Landings,
    has_had_fault: AtomicBool,
    /// Whether an answer has had a cookie.
    has_set_cookie: AtomicBool,
    /// How many requests the transport has sent again.
    repeated: AtomicU64,
    data: Option<Data>,
    messaging: Option<Arc<Messaging>>,
    /// The name of the run, and the texts of its messages.
    texts: Texts,
    variables: Variables,
    is_always_http2: bool,
    login: Vec<Step>,
    logins: Mutex<logins::LoginLog>,
    users: Option<Users>,
    has_traces: bool,
    has_new_users: bool,
    /// When the next new user may log in. `None`: new users have the logins of their workers.
    next_login: Option<Mutex<tokio::time::Instant>>,
    /// Whether some request uses TLS.
    uses_tls: bool,
    /// See [`Subscriptions::acknowledged`].
    acknowledged: Mutex<HashSet<(Key, Message)>>,
    /// See [`Subscriptions::leaks`].
    leaks: Mutex<BTreeSet<(u32, Key, Message)>>,
    resends: bool,
    /// The health check of an avoided node: the first request that changes nothing, without a login. If all requests
    /// may change something, it is an OPTIONS request, for which services run no handler of their own.
    probe: Request,
    /// Whether a node is unhealthy if it answers with an unexpected status, and not only after a status from 500. This
    /// is so if clients send only the probe.
    is_strict: bool,
    timeout: Duration,
    tls: Arc<ClientConfig>,
    /// The same for new users, which resume no session.
    tls_without_sessions: Arc<ClientConfig>,
    /// The host name that certificates should have.
    name: Option<String>,
}

impl Http {
    /// Returns a driver for a service on these nodes. Fails if no node has the port.
    pub fn new(book: &AddressBook, options: Options) -> Result<Http, ClientError> {
        Http::with_api(book, options, Api::default())
    }

    /// Like [`Http::new`], for an application's API.
    pub fn with_api(book: &AddressBook, options: Options, api: Api) -> Result<Http, ClientError> {
        Http::with_texts(book, options, api, Texts::random(), Default::default())
    }

    fn with_texts(
        book: &AddressBook,
        options: Options,
        api: Api,
        texts: Texts,
        written: operations::Writes,
    ) -> Result<Http, ClientError> {
        let settings = (options.clone(), api.clone());
        let Options { routing, requests, login, timeout, tls } = options;
        let Api {
            keys,
            users,
            resends,
            has_labels,
            has_traces,
            prepare,
            cleanup,
            operations,
            messaging,
            http2,
            has_new_users,
            has_new_logins,
            dns_cache,
        } = api;
        let nodes = serving_nodes(book, &routing)?;

        // The health check is made from a request of the load, if possible one that changes nothing.
        let first = requests
            .iter()
            .find(|request| request.is_safe())
            .or(requests.first())
            .or(operations.as_ref().map(|all| &all.read.request))
            .or(messaging.as_ref().map(Messaging::probe))
            .ok_or_else(|| client_error(HttpError::NoRequests))?;
        let is_strict =
            requests.len() == 1 && first.is_safe() && first.route.is_none() && login.is_empty();
        let purpose = if operations.is_some() { Purpose::Read } else { Purpose::Page };
        let probe = if is_strict { first.clone() } else { lenient_probe(first, purpose) };

        let name = tls
            .as_ref()
            .and_then(|tls| tls.server_name.clone())
            .filter(|name| name.parse::<std::net::IpAddr>().is_err());
        let uses_tls = tls.is_some();
        let mut tls = tls.map_or_else(tls::plain, |tls| tls.config()).map_err(client_error)?;
        tls.alpn_protocols = match http2 {
            None => vec![b"h2".into(), b"http/1.1".into()],
            Some(true) => vec![b"h2".into()],
            Some(false) => vec![],
        };
        let mut tls_without_sessions = tls.clone();
        tls_without_sessions.resumption = Resumption::disabled();

        let variables = Variables::default();
        variables.set("run", None, texts.run().into());
        let service = Arc::new(Service {
            book: book.clone(),
            nodes,
            routing,
            requests: Requests::new(requests),
            resolver: resolver::Resolver::new(dns_cache),
            reach: Mutex::default(),
            groups: Default::default(),
            landings: Default::default(),
            has_had_fault: false.into(),
            has_set_cookie: false.into(),
            repeated: 0.into(),
            leaks: Mutex::default(),
            data: operations.map(|operations| {
                Data::new(operations, values::Values::new(texts.run(), has_labels), keys, written)
            }),
            messaging: messaging.map(Arc::new),
            texts,
            variables,
            is_always_http2: http2 == Some(true),
            login,
            logins: Mutex::default(),
            users,
            has_traces,
            next_login: has_new_logins.then(|| Mutex::new(tokio::time::Instant::now())),
            has_new_users,
            uses_tls,
            acknowledged: Mutex::default(),
            resends,
            probe,
            is_strict,
            timeout,
            tls: Arc::new(tls),
            tls_without_sessions: Arc::new(tls_without_sessions),
            name,
        });
        let steps = Steps::new(prepare, cleanup, users.map(|users| users.count));
        let pinned = (0..service.nodes.len()).map(|at| Arc::new(Session::pinned(at))).collect();
        Ok(Http {
            service,
            balancer: OnceLock::new(),
            renewal: None,
            keys,
            sessions: AtomicU32::new(0),
            steps,
            idle: Arc::default(),
            pinned,
            avoided: Mutex::default(),
            settings,
        })
    }

    /// Makes every n-th operation of all clients close its connection. With `None`, which is the default, clients keep
    /// a connection until it breaks.
    #[must_use]
    pub fn with_renewal(self, renewal: Option<NonZeroU64>) -> Http {
        Http { renewal, ..self }
    }

    fn new_user(&self, process: Process) -> User {
        let home = usize::try_from(process).unwrap_or(0) % self.service.nodes.len().max(1);
        let regions = self.service.book.regions().len().max(1) as u32;
        let idle = {
            let mut all = self.idle.lock();
            all.iter()
                .rposition(|one| one.number % regions == process % regions)
                .map(|at| all.remove(at))
        };
        let user = |users: Users| users.of_publisher(self.sessions.fetch_add(1, Ordering::Relaxed));
        let new =
            || Session::new(home).with_number(process).of_user(self.service.users.map_or(0, user));
        self.user_of(idle.unwrap_or_else(|| Arc::new(new())), true)
    }

    /// `is_reused`: whether a later client continues the session.
    fn user_of(&self, session: Arc<Session>, is_reused: bool) -> User {
        let service = &self.service;
        let balancer = self.balancer.get_or_init(|| Arc::new(Balancer::new(service, self.renewal)));
        User {
            connection: Connection::new(service, session),
            next_request: None,
            service: Arc::clone(service),
            position: balancer.next_position(),
            balancer: Arc::clone(balancer),
            own_session: None,
            idle: is_reused.then(|| Arc::clone(&self.idle)),
        }
    }
}

impl Service {
    fn client_name(&self) -> &'static str {
        if self.messaging.as_ref().is_some_and(|m| m.frames.is_some()) { "websocket" } else { NAME }
    }

    fn reads_by_id(&self) -> bool {
        self.data.as_ref().is_some_and(|data| data.operations.is_by_id)
    }

    /// The requests of the load.
    fn load_requests(&self) -> impl Iterator<Item = &Request> {
        let operations =
            self.data.iter().flat_map(|data| [&data.operations.write, &data.operations.read]);
        (self.requests.all().iter())
            .chain(operations.map(|operation| &operation.request))
            .chain(self.messaging.iter().map(|messaging| messaging.probe()))
    }

    fn tests_credentials(&self) -> bool {
        self.data.as_ref().is_some_and(|data| data.operations.model == crate::Model::Access)
    }

    /// The placeholders of a new operation.
    fn placeholders(&self, key: u32) -> Placeholders<'_> {
        let id = self.requests.next_id();
        let user = self.users.map(|_| 0);
        let variables = &self.variables;
        Placeholders { id, attempt: id, key, user, arguments: &[], variables, session: None }
    }

    /// The placeholders of a request or a frame with these arguments. If writes are sent again or looked up, all
    /// requests with a `value` have one ID, also in other processes.
    fn placeholders_with<'a>(
        &'a self,
        key: u32,
        arguments: &'a [(&'a str, serde_json::Value)],
    ) -> Placeholders<'a> {
        let mut placeholders = Placeholders { arguments, ..self.placeholders(key) };
        if (self.resends || self.reads_by_id())
            && let Some((_, value)) = arguments.iter().find(|(name, _)| *name == "value")
            && let Some(text) = value.as_str()
            && !text.is_empty()
        {
            placeholders.id = id_of_value(text);
        }
        placeholders
    }

    fn is_at_nodes(&self) -> bool {
        matches!(self.routing, Routing::Nodes { .. })
    }

    /// Where a node is, if clients are sent there.
    fn node_address(&self, node: usize) -> Option<String> {
        match &self.nodes[node] {
            url if self.is_entry_url(url.as_str()) => Some(url.to_string()),
            node => self.address(&self.book.endpoints(node)),
        }
    }

    fn is_entry_url(&self, server: &str) -> bool {
        !self.book.regions().is_empty() && EntryPoint::is_url(server)
    }

    /// The address of the service among the endpoints of a server.
    fn address(&self, endpoints: &Endpoints) -> Option<String> {
        let Routing::Nodes { port, .. } = &self.routing else { return None };
        match port.as_deref() {
            Some(port) => endpoints.get(port).cloned(),
            None => endpoints.get("client").or_else(|| endpoints.values().next()).cloned(),
        }
    }

    fn url(
        &self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders,
    ) -> Result<String, Error> {
        let path = request.path.fill(placeholders);
        match (&request.route, &self.routing) {
            (Some(Route::Group(group)), routing) => {
                let is_https = matches!(routing, Routing::Nodes { is_https: true, .. });
                let address =
                    server.ok_or_else(|| HttpError::NoMemberAddress(group.name.clone()))?;
                Ok(format!("{}://{address}{path}", if is_https { "https" } else { "http" }))
            }
            (Some(Route::Url(url)), _) | (None, Routing::Url(url)) => {
                let url = url.reveal().ok_or(HttpError::UnknownUrl)?;
                if !url.contains('{') {
                    return Ok([url, &path].concat());
                }
                Ok(Template::from(url).fill(placeholders) + &path)
            }
            (None, Routing::Nodes { is_https, .. }) => {
                let address = server.ok_or_else(|| match self.book.backends() {
                    Some(_) => HttpError::NoReadyEndpoint.into(),
                    None => Error::UnknownAddress,
                })?;
                if self.is_entry_url(address) {
                    let rest = address
                        .strip_prefix("ws")
                        .or(address.strip_prefix("http"))
                        .unwrap_or(address);
                    return Ok(format!("http{rest}{path}"));
                }
                let scheme = if *is_https { "https" } else { "http" };
                Ok(format!("{scheme}://{address}{path}"))
            }
        }
    }

    /// Whether a redirect to this path is a normal answer to a request.
    fn may_land(&self, request: &Request, path: &str) -> bool {
        let mut of_load = self.load_requests();
        let is_copy_of_first = self.is_strict && std::ptr::eq(request, &self.probe);
        let Some(number) = of_load.position(|one| is_copy_of_first || std::ptr::eq(one, request))
        else {
            return true;
        };
        if !self.has_had_fault.load(Ordering::Relaxed) {
            self.landings.add(number, path);
        }
        self.landings.contains(number, path)
    }

    /// Whether this URL is that of the login. Many services redirect to it when a session has ended.
    fn is_login_page(&self, url: &Url, server: Option<&str>, placeholders: Placeholders) -> bool {
        // A login of several requests may also load ordinary pages: the start page, and those after its last form.
        let last = self.login.iter().rposition(|step| !step.request.method.is_safe());
        let steps = self.login.iter().take(last.map_or(usize::MAX, |index| index + 1));
        let urls = steps.filter_map(|step| self.url(server, &step.request, placeholders).ok());
        (self.login.len() == 1 || url.path() != "/")
            && urls.filter_map(|login| Url::parse(&login).ok()).any(|one| one.path() == url.path())
    }
}

/// The servers for [`Service::nodes`]. Fails if one lacks the named port, or if requests have no receiver.
fn serving_nodes(book: &AddressBook, routing: &Routing) -> Result<Vec<NodeId>, ClientError> {
    let named_port = match routing {
        Routing::Nodes { port, .. } => port.as_deref(),
        Routing::Url(_) => None,
    };
    let nodes: Vec<NodeId> = match &Region::all_entries(book.regions())[..] {
        [] => book.serving(named_port.unwrap_or("client")),
        entries => entries.iter().flat_map(|entry| entry.servers.clone()).collect(),
    };
    // A platform's backends need not be nodes.
    if let Some(port) = named_port
        && book.backends().is_none()
    {
        for node in &nodes {
            if !EntryPoint::is_url(node.as_str()) && !book.endpoints(node).contains_key(port) {
                let error = HttpError::MissingPort { node: node.clone(), port: port.to_string() };
                return Err(client_error(error));
            }
        }
    }
    if nodes.is_empty() && !matches!(routing, Routing::Url(_)) {
        return Err(client_error(Error::NoNodes));
    }
    Ok(nodes)
}

/// A health check at the path of a request. It changes nothing, and fails only if the server has an error.
fn lenient_probe(request: &Request, purpose: Purpose) -> Request {
    Request {
        name: request.name.as_ref().map(|_| "probe".into()),
        method: if request.is_safe() { request.method.clone() } else { Method::OPTIONS },
        headers: request.headers.clone(),
        path: request.path.clone(),
        purpose,
        // 501: the server does not know the method.
        status: vec![100..=499, 501..=501],
        ..Request::get("")
    }
}

/// Derives a request ID from the hash of a value. It has 53 bits, the limit of JSON numbers in JavaScript.
fn id_of_value(text: &str) -> u64 {
    let hash = Sha256::digest(text);
    let first_56_bits = hash[..7].iter().fold(0_u64, |bits, byte| bits << 8 | u64::from(*byte));
    first_56_bits >> 3
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

impl Driver for Http {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        #[cfg(feature = "websocket")]
        if let Some(sender) = websocket::Sender::client(&self.service, process) {
            return Ok(sender);
        }
        Ok(Box::new(self.new_user(process)))
    }

    fn client_at(&self, node: &NodeId) -> Option<Box<dyn Client>> {
        Some(Box::new(self.user_at(node)?))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            self.reach_regions(ready_wait).await.map_err(client_error)?;
            self.run_prepare(ready_wait).await.map_err(client_error)?;
            let ready = match (&self.service.data, &self.service.messaging) {
                (Some(data), _) if data.operations.model == crate::Model::Access => {
                    self.wait_until_ready(ready_wait).await
                }
                (Some(data), _) => self.test_mapping(ready_wait, data).await,
                (None, Some(messaging)) => self.test_publishing(ready_wait, messaging).await,
                (None, None) => self.wait_until_ready(ready_wait).await,
            };
            ready.map_err(|error| ClientError { client: self.service.client_name(), error })
        })
    }

    fn is_partly_prepared(&self) -> bool {
        self.steps.has_begun.load(Ordering::Relaxed)
    }

    fn objection(&self) -> Option<Error> {
        self.service.reach.lock().objection()
    }

    fn has_no_cookies(&self) -> bool {
        !self.service.has_set_cookie.load(Ordering::Relaxed)
    }

    fn has_idle_timeouts(&self) -> bool {
        true
    }

    fn reads_by_id(&self) -> bool {
        self.service.reads_by_id()
    }

    fn note_fault(&self) {
        if let Some(data) = &self.service.data {
            data.interruptions.lock().note_fault();
        }
        if !self.service.has_had_fault.swap(true, Ordering::Relaxed)
            && let Some(balancer) = self.balancer.get()
        {
            balancer.health.end_steady_state();
        }
    }

    fn failing_nodes(&self) -> Vec<(NodeId, Duration)> {
        let failing = self.balancer.get().map(|balancer| balancer.health.failing());
        let failing = failing.into_iter().flatten();
        failing.map(|(index, time)| (self.service.nodes[index].clone(), time)).collect()
    }

    fn avoided_nodes(&self) -> Vec<NodeId> {
        let balancer = self.balancer.get().filter(|balancer| balancer.entries.is_none());
        let own = balancer.into_iter().flat_map(|balancer| balancer.health.avoided_for_errors());
        let mut all = self.avoided.lock().clone();
        all.extend(own.map(|at| self.service.nodes[at].clone()));
        all.into_iter().collect()
    }

    fn logins(&self, now: Time) -> Option<Logins> {
        if self.service.login.is_empty() {
            return None;
        }
        Some(self.service.logins.lock().for_record(now))
    }

    fn notes(&self) -> Vec<String> {
        let count = self.service.repeated.load(Ordering::Relaxed);
        let what = "requests sent again, after a closed idle connection or a refused stream";
        (count > 0).then(|| format!("{what}: {count}")).into_iter().collect()
    }

    fn prepare_final_reads(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            self.service.resolver.is_bypassed.store(true, Ordering::Relaxed);
            // A drill without faults has no steady state, and generators report only after the load.
            self.objection().map_or(Ok(()), |error| Err(client_error(error)))?;
            let Some(data) = &self.service.data else { return Ok(()) };
            data.is_measuring.store(false, Ordering::Relaxed);
            match data.flaw.get().cloned().or(self.find_limit(data).await) {
                Some(flaw) => Err(client_error(data.flaw.get_or_init(|| flaw).clone())),
                None => Ok(()),
            }
        })
    }

    fn mark(&self) -> Option<String> {
        let kind = if self.service.data.is_some() { 'v' } else { 'm' };
        Some(format!("{}{kind}", self.service.texts.run()))
    }

    fn data(&self) -> Option<String> {
        (!self.steps.cleanup.is_empty())
            .then(|| format!("the data of `cleanup` ({})", self.service.texts.run()))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.run_cleanup())
    }

    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        Some(self)
    }

    fn run_state(&self) -> Option<&dyn RunState> {
        Some(self)
    }
}

impl Subscriptions for Http {
    fn servers(&self) -> Vec<Server> {
        self.service.route(0).map(|route| route.servers()).unwrap_or_default()
    }

    fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        let messaging = self.service.messaging.as_ref().ok_or(MessagingError::Unsupported)?;
        let user = self.service.users.map(|users| users.of_subscriber(number, key));
        let mut member = messages::Member::new(
            &self.service,
            messaging,
            key,
            (number.to_string(), number),
            user,
        )?;
        if messaging.receive.gap.is_some() {
            member.history = self.history_of(Arc::clone(&member.connection.session));
        }
        let route = self.service.route(number);
        #[cfg(feature = "websocket")]
        if messaging.frames.is_some() {
            return Ok(Box::new(websocket::Listener { member, route }));
        }
        Ok(Box::new(events::Listener::new(member, route)))
    }

    fn history(&self) -> Option<Box<dyn History>> {
        self.history_of(Arc::default())
    }

    fn histories(&self) -> Vec<(NodeId, Box<dyn History>)> {
        let at = |node: &NodeId| Some((node.clone(), self.reader(self.user_at(node)?)?));
        self.service.nodes.iter().filter_map(at).collect()
    }

    fn leaks(&self) -> Vec<(u32, Key, Message)> {
        self.service.leaks.lock().iter().copied().collect()
    }

    fn acknowledged(&self) -> Vec<(Key, Message)> {
        self.service.acknowledged.lock().iter().copied().collect()
    }
}

impl RunState for Http {
    fn for_copy(&self, book: &AddressBook) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        Some(self.with_state(book, self.mapping()).map(|copy| Arc::new(copy) as _))
    }

    fn state(&self) -> serde_json::Value {
        serde_json::to_value(self.whole_state()).unwrap_or_default()
    }

    fn resume(&self, state: serde_json::Value) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        let resumed = self.with_state(&self.service.book, serde_json::from_value(state).ok()?);
        Some(resumed.map(|driver| Arc::new(driver.with_renewal(self.renewal)) as _))
    }

    fn merge(&self, state: serde_json::Value) {
        serde_json::from_value(state).into_iter().for_each(|state| self.add_findings(state));
    }
}
