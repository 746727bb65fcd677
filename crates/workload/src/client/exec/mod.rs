//! The `exec` client: client programs in any language. Each runs as a child process and exchanges JSON lines with
//! firedrill on its standard input and output. `docs/exec-client.md` describes the protocol, and
//! `scenarios/exec/client.py` is an example.
//!
//! If a child fails in any way (it ends, hangs or writes an invalid answer), the outcome of its current calls is
//! unknown. In version 1 of the protocol, each process number has a child of its own.
//!
//! A child chooses version 2 in its answer to `prepare`, and the [`multiplexer`] then sends it all requests. The first
//! greeting cannot offer that version, because existing programs may check its number.

mod child;
mod entries;
mod multiplexer;
mod protocol;
mod subscriber;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use tokio::sync::Mutex;

use super::access::Credential;
use super::failure::{Failure, retry};
use super::subscriber::{History, Route, Server, Subscriber, Texts};
use super::{Client, ClientError, Driver};
use crate::Model;
use crate::client::{Leadership, Replicas, RunState, Subscriptions, Users};
use crate::error::{Error, ExecError, Unready};
use child::{AddressUpdates, Child, NoResponse};
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{
    Call, Key, MemberStatus, Members, Membership, Outcome, Process, Reply,
};
use firedrill_record::inventory::NodeId;
use multiplexer::Multiplexer;
use protocol::{Hello, MULTIPLEXED, Prepared, Request, Response, SEQUENTIAL};

const NAME: &str = "exec";

/// How long a child may take to prepare the system.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long `prepare` is repeated, as for the client `http`.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for a child to report the state of all members.
const STATUS_TIMEOUT: Duration = Duration::from_millis(2_500);

/// How much longer than the timeout an answer may take, so that the child can detect the timeout itself.
const GRACE: Duration = Duration::from_millis(100);

/// The settings for client programs.
#[derive(Debug, Clone)]
pub struct Options {
    /// The program and its arguments. The program is searched for in PATH unless it contains a slash.
    pub command: Vec<String>,
    /// The nodes and their addresses.
    pub book: AddressBook,
    /// The kind of object that the clients work on.
    pub model: Model,
    /// How many objects the clients work on at a time.
    pub keys: u32,
    /// How long a client waits for an answer from the system.
    pub timeout: Duration,
    /// The run's ID, which the child processes have as `FIREDRILL_RUN` in their environment.
    pub run: String,
}

/// The driver for client programs.
#[derive(Debug)]
pub struct Exec {
    options: Arc<Options>,
    settings: Settings,
    /// The child that answers requests about the system. It is started when it is first needed.
    control: Mutex<Option<Child>>,
    lacks_leader_support: AtomicBool,
    /// A separate child that reports the state of the members. Unreachable members make it wait, which must not delay
    /// other requests.
    status_reporter: Mutex<Option<Child>>,
    lacks_status_support: AtomicBool,
    prepared: OnceLock<Prepared>,
    /// The only child, if it has chosen version 2.
    multiplexer: OnceLock<Arc<Multiplexer>>,
    texts: Texts,
    readers: entries::Readers,
}

/// What each child gets in addition to the options.
#[derive(Debug, Clone, Default)]
struct Settings {
    env: BTreeMap<String, Secret>,
    users: Option<Users>,
}

impl Options {
    fn start_child(
        &self,
        Settings { env, users }: &Settings,
        version: u32,
        process: Option<Process>,
    ) -> Result<Child, ExecError> {
        let Options { command, book, model, keys, timeout, run } = self;
        let (edition, endpoints) = book.read();
        let users = users.map(|users| users.count);
        let region = protocol::UserRegion::of(book.regions(), process);
        let nodes = (&endpoints, super::addresses::named_hosts(book));
        let hello = Hello::line(version, process, nodes, *timeout, *model, (*keys, users), region);
        let updates = AddressUpdates { book: book.clone(), sent_edition: edition };
        let label = process.map_or_else(|| "exec".to_string(), |p| format!("exec {p}"));
        Child::start(command, env, hello, updates, run, &label)
    }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

impl Exec {
    /// The models that this client supports. The command decides, so all models are possible.
    pub const fn models() -> &'static [Model] {
        Model::all()
    }

    /// Returns a driver, without starting a process. [`Driver::prepare`] reports a missing command.
    pub fn new(options: Options) -> Exec {
        let options = Arc::new(options);
        Exec {
            options,
            settings: Settings::default(),
            control: Mutex::default(),
            lacks_leader_support: AtomicBool::default(),
            status_reporter: Mutex::default(),
            lacks_status_support: AtomicBool::default(),
            prepared: OnceLock::new(),
            multiplexer: OnceLock::new(),
            texts: Texts::random(),
            readers: Default::default(),
        }
    }

    /// Sets additional environment variables for the child processes.
    #[must_use]
    pub fn with_env(mut self, env: BTreeMap<String, Secret>) -> Exec {
        self.settings.env = env;
        self
    }

    /// Tells each publisher and subscriber which user it is.
    #[must_use]
    pub fn with_users(mut self, users: Option<Users>) -> Exec {
        self.settings.users = users;
        self
    }

    /// The program for the model `messages`.
    fn program(&self) -> Option<subscriber::Program> {
        Some(subscriber::Program {
            multiplexer: self.multiplexer.get()?.clone(),
            texts: self.texts.clone(),
            users: self.settings.users,
            has_history: self.prepared.get().is_some_and(|prepared| prepared.history),
        })
    }

    fn start(&self, process: Option<Process>) -> Result<Child, ExecError> {
        self.options.start_child(&self.settings, SEQUENTIAL, process)
    }

    /// A driver for a system that another one has prepared.
    fn copy(
        &self,
        book: &AddressBook,
        (is_multiplexed, texts, history): (bool, Texts, bool),
    ) -> Result<Arc<dyn Driver>, ClientError> {
        let mut copy = Exec::new(Options { book: book.clone(), ..(*self.options).clone() });
        copy.settings = self.settings.clone();
        copy.texts = texts;
        copy.prepared = Prepared { history, ..Prepared::default() }.into();
        if is_multiplexed {
            let options = Arc::clone(&copy.options);
            let settings = self.settings.clone();
            let start = move || options.start_child(&settings, MULTIPLEXED, None);
            let child = start().map_err(client_error)?;
            _ = copy.multiplexer.set(Arc::new(Multiplexer::new(child, &copy.options, start)));
        }
        Ok(Arc::new(copy))
    }

    /// Asks the child to prepare. Only if it answers with an error can another attempt succeed.
    async fn try_to_prepare(&self, ready_wait: ReadyWait) -> Result<(), Failure> {
        let command = self.options.command.join(" ");
        let request = Request::Prepare { prepare: true };
        let error = match self.send(&request, ready_wait.limit(PREPARE_TIMEOUT)).await {
            Ok(Response::Unsupported | Response::Outcome(Outcome::Ok(Reply::Done))) => {
                return Ok(());
            }
            Ok(Response::Prepared(prepared)) => {
                return self.accept(prepared).await.map_err(Failure::permanent);
            }
            Ok(Response::Outcome(Outcome::Fail(reason) | Outcome::Unknown(reason))) => {
                return Err(ExecError::NotPrepared { command, reason: reason.to_string() }.into());
            }
            Ok(other) => {
                ExecError::UnexpectedPrepareResponse { command, response: format!("{other:?}") }
            }
            Err(NoResponse { error, was_sent: true }) => {
                let child = self.control.lock().await.take();
                let output = OptionFuture::from(child.map(Child::last_error_line)).await.flatten();
                ExecError::Prepare { command, error: error.into(), output }
            }
            Err(failure) => failure.error,
        };
        Err(Failure::permanent(error))
    }

    /// Keeps the child's answer to `prepare`.
    async fn accept(&self, prepared: Prepared) -> Result<(), ExecError> {
        let nodes = self.options.book.nodes();
        if let Some(member) = prepared.members.iter().flatten().find(|node| !nodes.contains(node)) {
            let command = self.options.command.join(" ");
            return Err(ExecError::UnknownMember { command, member: member.clone() });
        }
        let version = self.prepared.get_or_init(|| prepared).version;
        self.use_version(version.unwrap_or(SEQUENTIAL)).await
    }

    /// Switches to the version that the child has chosen.
    async fn use_version(&self, version: u32) -> Result<(), ExecError> {
        if ![SEQUENTIAL, MULTIPLEXED].contains(&version) {
            let command = self.options.command.join(" ");
            return Err(ExecError::UnknownVersion { command, version });
        }
        if let Some(child) = self.control.lock().await.take_if(|_| version == MULTIPLEXED) {
            let options = Arc::clone(&self.options);
            let settings = self.settings.clone();
            let restart = move || options.start_child(&settings, MULTIPLEXED, None);
            let create = || Arc::new(Multiplexer::new(child, &self.options, restart));
            self.multiplexer.get_or_init(create);
        }
        Ok(())
    }

    async fn send(&self, request: &Request<'_>, limit: Duration) -> Result<Response, NoResponse> {
        self.send_to(&self.control, request, limit).await
    }

    /// Asks the child in `slot`, or the only child in version 2. Replaces a broken child first.
    async fn send_to(
        &self,
        slot: &Mutex<Option<Child>>,
        request: &Request<'_>,
        limit: Duration,
    ) -> Result<Response, NoResponse> {
        if let Some(multiplexer) = self.multiplexer.get() {
            return multiplexer.send(request, None, limit).await;
        }
        let mut slot = slot.lock().await;
        let child = match slot.take().filter(|child| !child.is_broken()) {
            Some(child) => slot.insert(child),
            None => slot
                .insert(self.start(None).map_err(|error| NoResponse { error, was_sent: false })?),
        };
        // A caller that gives up during the start leaves the child intact for the next one.
        let _ = tokio::time::timeout(PREPARE_TIMEOUT, child.wait_until_started()).await;
        child.send(request, limit).await
    }
}

impl Driver for Exec {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let limit = self.options.timeout + GRACE;
        if self.options.model == Model::Messages
            && let Some(program) = self.program()
        {
            return Ok(Box::new(subscriber::Publisher { program, limit }));
        }
        Ok(match self.multiplexer.get().cloned() {
            Some(multiplexer) => Box::new(MultiplexedWorker { multiplexer, process, limit }),
            None => {
                Box::new(Worker { child: self.start(Some(process)).map_err(client_error)?, limit })
            }
        })
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        let ready = retry(ready_wait, READY_TIMEOUT, Unready::Program, move || {
            self.try_to_prepare(ready_wait)
        });
        Box::pin(async move { ready.await.map_err(client_error) })
    }

    fn read_at<'a>(&'a self, server: &'a NodeId, call: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(self.readers.read(self, server, call))
    }

    fn take_client_delay(&self) -> Option<Duration> {
        self.multiplexer.get()?.take_delay()
    }

    fn data(&self) -> Option<String> {
        self.prepared.get()?.cleanup.then(|| format!("the data of the run {}", self.options.run))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            match self
                .send(&Request::Cleanup { cleanup: true }, PREPARE_TIMEOUT)
                .await
                .map_err(|e| e.error)?
            {
                Response::Outcome(Outcome::Ok(_)) => Ok(()),
                Response::Outcome(Outcome::Fail(reason) | Outcome::Unknown(reason)) => {
                    Err(Error::external(reason))
                }
                other => Err(Error::UnexpectedResponse {
                    request: "`cleanup`",
                    detail: format!("{other:?}"),
                }),
            }
        })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        (!self.lacks_leader_support.load(Ordering::Relaxed)).then_some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }

    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        Some(self)
    }

    fn run_state(&self) -> Option<&dyn RunState> {
        Some(self)
    }
}

impl Leadership for Exec {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async {
            if self.lacks_leader_support.load(Ordering::Relaxed) {
                return None;
            }
            let request = Request::Leader { leader: true };
            match self.send(&request, self.options.timeout + GRACE).await.ok()? {
                Response::Leader(leader) => leader,
                Response::Unsupported => {
                    self.lacks_leader_support.store(true, Ordering::Relaxed);
                    None
                }
                _ => None,
            }
        })
    }
}

impl Replicas for Exec {
    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async {
            let members = self.prepared.get()?.members.as_ref()?;
            let membership = |node: NodeId| {
                if members.contains(&node) {
                    (node, Membership::Replica)
                } else {
                    (node, Membership::Outsider)
                }
            };
            Some(self.options.book.nodes().into_iter().map(membership).collect())
        })
    }

    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let request = Request::Replica { replica: node, call };
            match self.send(&request, self.options.timeout + GRACE).await {
                Ok(Response::Outcome(outcome)) => Some(outcome),
                Ok(_) => None,
                // Reads have no effect.
                Err(failure) => Some(Outcome::Fail(failure.error.to_string().into())),
            }
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async {
            if self.lacks_status_support.load(Ordering::Relaxed) {
                return None;
            }
            let request = Request::Standings { standings: true };
            let result = self.send_to(&self.status_reporter, &request, STATUS_TIMEOUT).await;
            let nodes = self.options.book.nodes();
            match result {
                Ok(Response::Standings(mut reported)) => {
                    let unreported =
                        || MemberStatus::Unknown("the client did not report its state".into());
                    let mut status_of =
                        |node: &NodeId| reported.remove(node).unwrap_or_else(unreported);
                    Some(nodes.into_iter().map(|node| (node.clone(), status_of(&node))).collect())
                }
                Ok(_) => {
                    self.lacks_status_support.store(true, Ordering::Relaxed);
                    None
                }
                Err(failure) => {
                    let unknown = || {
                        MemberStatus::Unknown(format!(
                            "cannot read the members' states: {}",
                            failure.error
                        ))
                    };
                    Some(nodes.into_iter().map(|node| (node.clone(), unknown())).collect())
                }
            }
        })
    }
}

impl Subscriptions for Exec {
    fn servers(&self) -> Vec<Server> {
        Server::all(&self.options.book, None)
    }

    fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        let needs_version = || ExecError::NeedsVersion2(self.options.command.join(" "));
        Ok(Box::new(subscriber::Listener {
            program: self.program().ok_or_else(needs_version)?,
            route: Route::new(&self.options.book, None, number),
            number,
            key,
            cursor: serde_json::Value::Null,
        }))
    }

    fn history(&self) -> Option<Box<dyn History>> {
        self.program()?.history(None)
    }
}

impl RunState for Exec {
    fn for_copy(&self, book: &AddressBook) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        Some(self.copy(book, serde_json::from_value(self.state()).ok()?))
    }

    fn state(&self) -> serde_json::Value {
        let has_history = self.program().is_some_and(|program| program.has_history);
        serde_json::json!((self.multiplexer.get().is_some(), &self.texts, has_history))
    }

    fn resume(&self, state: serde_json::Value) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        Some(self.copy(&self.options.book, serde_json::from_value(state).ok()?))
    }
}

/// The call as the protocol has it, if it is a [removal](super::removal).
fn removal(call: &Call) -> Option<serde_json::Value> {
    let Call::Insert { key, element: negative @ ..0 } = call else { return None };
    Some(serde_json::json!({"f": "remove", "key": key, "element": -negative}))
}

fn access(call: AccessCall, user: Option<&Credential>) -> serde_json::Value {
    let (name, password) = user.map(|user| (&user.name, &user.password)).unzip();
    serde_json::json!({"f": call.name(), "name": name, "password": password})
}

/// Returns the outcome of a call.
fn outcome(response: Result<Response, NoResponse>) -> Outcome {
    match response {
        Ok(Response::Outcome(outcome)) => outcome,
        Ok(other) => Outcome::Unknown(format!("expected an outcome, found {other:?}").into()),
        Err(NoResponse { error, was_sent: true }) => Outcome::Unknown(error.to_string().into()),
        Err(NoResponse { error, was_sent: false }) => Outcome::Fail(error.to_string().into()),
    }
}

/// The client of one process in version 2.
struct MultiplexedWorker {
    multiplexer: Arc<Multiplexer>,
    process: Process,
    limit: Duration,
}

impl Client for MultiplexedWorker {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let removal = removal(call);
            let request =
                removal.as_ref().map_or(Request::Call { call }, |call| Request::Other { call });
            outcome(self.multiplexer.send(&request, Some(self.process), self.limit).await)
        })
    }

    fn access<'a>(
        &'a mut self,
        call: AccessCall,
        user: Option<&'a Credential>,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let request = Request::Other { call: &access(call, user) };
            outcome(self.multiplexer.send(&request, Some(self.process), self.limit).await)
        })
    }
    /// Unknown, because a child does not report which node it uses.
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}

/// The client of one process in version 1.
struct Worker {
    child: Child,
    limit: Duration,
}

impl Client for Worker {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let removal = removal(call);
            let request =
                removal.as_ref().map_or(Request::Call { call }, |call| Request::Other { call });
            outcome(self.child.send(&request, self.limit).await)
        })
    }

    fn access<'a>(
        &'a mut self,
        call: AccessCall,
        user: Option<&'a Credential>,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            outcome(
                self.child.send(&Request::Other { call: &access(call, user) }, self.limit).await,
            )
        })
    }
    fn startup_allowance(&self) -> Duration {
        self.child.startup_allowance()
    }
    fn wait_until_started(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.child.wait_until_started())
    }
    /// Unknown, because a child does not report which node it uses.
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}
