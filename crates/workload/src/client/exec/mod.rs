//! The `exec` client: client programs in any language. Each runs as a child process and exchanges JSON lines with
//! firedrill on its standard input and output. `docs/exec-client.md` describes the protocol, and
//! `scenarios/exec/client.py` is an example.
//!
//! If a child fails in any way (it ends, hangs or writes an invalid answer), the outcome of the current call is
//! unknown. A child is never restarted with the same process number: the next process gets a new one.

mod child;
mod protocol;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::Mutex;

use super::{Client, ClientError, Driver};
use crate::Model;
use child::{Child, Lost, News};
use firedrill_check::history::{Call, Members, Membership, Outcome, Process, Reply, Standing};
use firedrill_check::inventory::{AddressBook, NodeId};
use firedrill_core::secret::Secret;
use protocol::{Answer, Hello, Prepared, Question};

const NAME: &str = "exec";

/// How long a child may take to prepare the system.
const PREPARE: Duration = Duration::from_secs(30);

/// The timeout for a child to report the state of all members.
const SURVEY: Duration = Duration::from_millis(2_500);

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
    env: BTreeMap<String, Secret>,
    /// The child that answers questions about the system. It is started when it is first needed.
    desk: Mutex<Option<Child>>,
    knows_no_leader: AtomicBool,
    /// A separate child that reports the state of the members. Unreachable members make it wait, which must not delay
    /// other questions.
    survey: Mutex<Option<Child>>,
    knows_no_standings: AtomicBool,
    prepared: OnceLock<Prepared>,
}

fn error(why: String) -> ClientError {
    ClientError { client: NAME, why }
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
            env: BTreeMap::new(),
            desk: Mutex::default(),
            knows_no_leader: AtomicBool::default(),
            survey: Mutex::default(),
            knows_no_standings: AtomicBool::default(),
            prepared: OnceLock::new(),
        }
    }

    /// Sets additional environment variables for the child processes.
    #[must_use]
    pub fn with_env(self, env: BTreeMap<String, Secret>) -> Exec {
        Exec { env, ..self }
    }

    fn start(&self, process: Option<Process>) -> Result<Child, String> {
        let Options { command, book, model, keys, timeout, run } = &*self.options;
        let (edition, endpoints) = book.read();
        let hello = Hello::line(process, &endpoints, *timeout, *model, *keys);
        let news = News { book: book.clone(), told: edition };
        let label = process.map_or_else(|| "exec".to_string(), |p| format!("exec {p}"));
        Child::start(command, &self.env, hello, news, run, &label)
    }

    async fn ask(&self, question: &Question<'_>, patience: Duration) -> Result<Answer, Lost> {
        self.ask_at(&self.desk, question, patience).await
    }

    /// Asks the child in `desk`. Replaces a broken child first.
    async fn ask_at(
        &self,
        desk: &Mutex<Option<Child>>,
        question: &Question<'_>,
        patience: Duration,
    ) -> Result<Answer, Lost> {
        let mut desk = desk.lock().await;
        let child = match desk.take().filter(|child| !child.is_broken()) {
            Some(child) => desk.insert(child),
            None => desk.insert(self.start(None).map_err(|why| Lost { why, asked: false })?),
        };
        // A caller that gives up during the start leaves the child intact for the next one.
        let _ = tokio::time::timeout(PREPARE, child.started()).await;
        child.ask(question, patience).await
    }
}

impl Driver for Exec {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let child = self.start(Some(process)).map_err(error)?;
        Ok(Box::new(Worker { child, patience: self.options.timeout + GRACE }))
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            let command = self.options.command.join(" ");
            match self.ask(&Question::Prepare { prepare: true }, PREPARE).await {
                Ok(Answer::Unsupported | Answer::Outcome(Outcome::Ok(Reply::Done))) => Ok(()),
                Ok(Answer::Prepared(prepared)) => {
                    let nodes = self.options.book.nodes();
                    match prepared.members.iter().flatten().find(|node| !nodes.contains(node)) {
                        Some(name) => Err(error(format!(
                            "`{command}` names `{name}` in `members`; expected names of `endpoints`"
                        ))),
                        None => {
                            self.prepared.get_or_init(|| prepared);
                            Ok(())
                        }
                    }
                }
                Ok(other) => Err(error(format!(
                    "unexpected response of `{command}` to `prepare`: {other:?}"
                ))),
                Err(lost) if lost.asked => {
                    let why = lost.why;
                    Err(error(format!("`{command}` failed to prepare: {why} (see its log)")))
                }
                Err(lost) => Err(error(lost.why)),
            }
        })
    }

    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async {
            if self.knows_no_leader.load(Ordering::Relaxed) {
                return None;
            }
            let question = Question::Leader { leader: true };
            match self.ask(&question, self.options.timeout + GRACE).await.ok()? {
                Answer::Leader(leader) => leader,
                Answer::Unsupported => {
                    self.knows_no_leader.store(true, Ordering::Relaxed);
                    None
                }
                Answer::Outcome(_) | Answer::Standings(_) | Answer::Prepared(_) => None,
            }
        })
    }

    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async {
            let members = self.prepared.get()?.members.as_ref()?;
            let membership = |node: NodeId| match members.contains(&node) {
                true => (node, Membership::Replica),
                false => (node, Membership::Outsider),
            };
            Some(self.options.book.nodes().into_iter().map(membership).collect())
        })
    }

    fn data(&self) -> Option<String> {
        self.prepared.get()?.cleanup.then(|| format!("the data of the run {}", self.options.run))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            match self
                .ask(&Question::Cleanup { cleanup: true }, PREPARE)
                .await
                .map_err(|e| e.why)?
            {
                Answer::Outcome(Outcome::Ok(_)) => Ok(()),
                Answer::Outcome(Outcome::Fail(why) | Outcome::Unknown(why)) => Err(why.to_string()),
                other => Err(format!("unexpected response to `cleanup`: {other:?}")),
            }
        })
    }

    fn knows_leader(&self) -> bool {
        !self.knows_no_leader.load(Ordering::Relaxed)
    }

    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let question = Question::Replica { replica: node, call };
            match self.ask(&question, self.options.timeout + GRACE).await {
                Ok(Answer::Outcome(outcome)) => Some(outcome),
                Ok(_) => None,
                Err(lost) => Some(Outcome::Fail(lost.why.into())), // reads have no effect
            }
        })
    }

    fn standings(&self) -> BoxFuture<'_, Option<Vec<(NodeId, Standing)>>> {
        Box::pin(async {
            if self.knows_no_standings.load(Ordering::Relaxed) {
                return None;
            }
            let question = Question::Standings { standings: true };
            let asked = self.ask_at(&self.survey, &question, SURVEY).await;
            let nodes = self.options.book.nodes();
            match asked {
                Ok(Answer::Standings(mut said)) => {
                    let silent = || Standing::Unknown("the client did not report its state".into());
                    let mut one = |node: &NodeId| said.remove(node).unwrap_or_else(silent);
                    Some(nodes.into_iter().map(|node| (node.clone(), one(&node))).collect())
                }
                Ok(_) => {
                    self.knows_no_standings.store(true, Ordering::Relaxed);
                    None
                }
                Err(lost) => {
                    let unknown = || {
                        Standing::Unknown(format!("cannot read the members' states: {}", lost.why))
                    };
                    Some(nodes.into_iter().map(|node| (node.clone(), unknown())).collect())
                }
            }
        })
    }
}

/// The client of one process.
struct Worker {
    child: Child,
    patience: Duration,
}

impl Client for Worker {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            match self.child.ask(&Question::Call { call }, self.patience).await {
                Ok(Answer::Outcome(outcome)) => outcome,
                Ok(other) => {
                    Outcome::Unknown(format!("expected an outcome, found {other:?}").into())
                }
                Err(Lost { why, asked: true }) => Outcome::Unknown(why.into()),
                Err(Lost { why, asked: false }) => Outcome::Fail(why.into()),
            }
        })
    }
    fn starting(&self) -> Duration {
        self.child.starting()
    }
    fn started(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.child.started())
    }
    /// Unknown, because a child does not report which node it uses.
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}
