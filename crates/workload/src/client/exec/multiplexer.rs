//! Version 2 of the exec protocol: all workers share one child, which answers their requests in any order.
//!
//! Invariant: an ID is used once for the life of the driver, and a caller gets only the answer with its ID. A request
//! is either queued or sent. Only a queued one can be withdrawn, and so never takes effect.
//!
//! One task owns the child. It reads all the time, so the child never blocks on its output. If the child stops reading,
//! requests stay in the queue until their callers give up. If it ends, hangs or violates the protocol, the task fails
//! the requests and starts another child.
//!
//! The latency of calls cannot tell a slow child from a slow system. So the task sends pings, which the child answers
//! without asking the system, and the engine records their delay.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::codec::{FramedRead, LinesCodec};

use super::GRACE;
use super::child::{AddressUpdates, Child, NoResponse};
use super::protocol::UserRegion;
use super::protocol::{Context, Envelope, Event, Request, Response};
use crate::error::ExecError;
use firedrill_core::runtime;
use firedrill_record::history::Process;
use firedrill_record::inventory::Region;

const PING: Request = Request::Ping { ping: true };

/// The delay between the answer to a ping and the next ping.
const PING_INTERVAL: Duration = Duration::from_millis(50);

/// A child hangs if a ping takes this long, and also longer than the workload's timeout.
const HANG_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a replacement may take to answer its first ping.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The delay before a replacement starts, so that a child that always fails does not keep the machine busy.
const RESTART_DELAY: Duration = Duration::from_millis(250);

/// How often a call may wait for the child as long as a ping does: to be read, to connect, to send and to receive.
const WAITS_PER_CALL: u32 = 4;

/// Shorter delays of pings are not reported.
const MIN_DELAY: Duration = Duration::from_millis(10);

/// The bytes after which a write takes no more requests from the queue.
const BATCH_SIZE: usize = 4096;

type Caller = oneshot::Sender<Result<Envelope, NoResponse>>;

#[derive(Debug, Default)]
struct State {
    last_id: u64,
    /// The requests that the child cannot have read, as lines.
    queued: BTreeMap<u64, (String, Caller)>,
    /// The requests that the child has not answered, including those whose callers have given up.
    sent: HashMap<u64, Caller>,
    /// The receivers of the events of open requests.
    streams: HashMap<u64, mpsc::UnboundedSender<Event>>,
    /// The open requests that the child has to end.
    cancelled: Vec<u64>,
    /// When the unanswered ping was queued.
    pinged_at: Option<Instant>,
    /// The longest delay of a ping since the last report.
    ping_delay: Duration,
    /// Whether the child has failed, and its replacement has not answered yet.
    is_down: bool,
    /// Whether the child may have lost a call since the last report.
    has_failed: bool,
}

impl State {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Fails all requests, because the child cannot answer them.
    fn fail_all(&mut self, error: &ExecError) {
        let queued = std::mem::take(&mut self.queued).into_values();
        let queued = queued.map(|(_, caller)| (caller, false));
        for (caller, was_sent) in self.sent.drain().map(|(_, caller)| (caller, true)).chain(queued)
        {
            let _ = caller.send(Err(NoResponse { error: error.clone(), was_sent }));
        }
        self.streams.clear();
        self.cancelled.clear();
        self.pinged_at = None;
        self.is_down = true;
        self.has_failed = true;
    }
}

/// The requests that callers share with the task that owns the child.
#[derive(Debug)]
struct Requests {
    state: Mutex<State>,
    /// Wakes the writer.
    has_queued: Notify,
    /// The workload's timeout.
    timeout: Duration,
}

/// A child that answers many requests at a time, and its replacements. Dropping this value kills it.
#[derive(Debug)]
pub(super) struct Multiplexer {
    pub regions: Vec<Region>,
    requests: Arc<Requests>,
    task: JoinHandle<Infallible>,
}

/// A request that has events until its answer. Dropping this value cancels it.
pub(super) struct Stream {
    requests: Arc<Requests>,
    id: u64,
    /// Closed when the request has its answer, or the child has failed.
    pub(super) events: mpsc::UnboundedReceiver<Event>,
    answer: oneshot::Receiver<Result<Envelope, NoResponse>>,
    is_cancelled: bool,
}

impl Stream {
    /// Asks the child to end the request. Its events still arrive until it has.
    pub(super) fn cancel(&mut self) {
        let mut state = self.requests.state.lock();
        if state.sent.contains_key(&self.id) && !std::mem::replace(&mut self.is_cancelled, true) {
            state.cancelled.push(self.id);
            self.requests.has_queued.notify_one();
        }
    }

    /// Returns the answer, after the last event.
    pub(super) async fn end(&mut self, request: &Request<'_>) -> Result<Response, ExecError> {
        let answer = (&mut self.answer).await.map_err(|_| ExecError::Ended)?;
        answer.map_err(|failure| failure.error)?.into_response(request)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        // First, so that the request is not sent after the check of `cancel`.
        self.answer.close();
        self.requests.state.lock().streams.remove(&self.id);
        self.cancel();
    }
}

impl Multiplexer {
    /// Takes over a child that has no unanswered request. `restart` starts a replacement.
    pub(super) fn new(
        child: Child,
        options: &super::Options,
        restart: impl Fn() -> Result<Child, ExecError> + Send + Sync + 'static,
    ) -> Multiplexer {
        let state = Mutex::new(State { last_id: child.last_id, ..State::default() });
        let requests =
            Arc::new(Requests { state, has_queued: Notify::new(), timeout: options.timeout });
        let task = runtime::spawn(Arc::clone(&requests).supervise(child, restart));
        Multiplexer { requests, task, regions: options.book.regions().into() }
    }

    /// Sends a request, and waits for at most `limit`. Cancel-safe.
    pub(super) async fn send(
        &self,
        request: &Request<'_>,
        process: Option<Process>,
        limit: Duration,
    ) -> Result<Response, NoResponse> {
        let deadline = SystemTime::now() + limit.saturating_sub(GRACE);
        let deadline_ms = deadline.duration_since(SystemTime::UNIX_EPOCH).ok();
        let deadline_ms = deadline_ms.map(|since_epoch| since_epoch.as_millis() as u64);
        let region = UserRegion::of(&self.regions, process);
        let context = Context { process, deadline_ms, region, endpoints: None };
        self.requests.send(request, context, limit).await
    }

    /// Sends a request that has events.
    pub(super) fn open(&self, request: &Request<'_>) -> Stream {
        let (caller, answer) = oneshot::channel();
        let (sender, events) = mpsc::unbounded_channel();
        let mut state = self.requests.state.lock();
        let id = state.next_id();
        state.queued.insert(id, (request.line(id, None), caller));
        state.streams.insert(id, sender);
        self.requests.has_queued.notify_one();
        Stream { requests: Arc::clone(&self.requests), id, events, answer, is_cancelled: false }
    }

    /// Returns the delay that the child may have added to calls since the last call of this method.
    pub(super) fn take_delay(&self) -> Option<Duration> {
        let mut state = self.requests.state.lock();
        let unanswered = state.pinged_at.map(|at| at.elapsed()).unwrap_or_default();
        let delay = std::mem::take(&mut state.ping_delay).max(unanswered);
        if std::mem::take(&mut state.has_failed) || state.is_down {
            Some(self.requests.timeout)
        } else {
            (delay >= MIN_DELAY).then(|| delay * WAITS_PER_CALL)
        }
    }
}

impl Drop for Multiplexer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Requests {
    async fn send(
        &self,
        request: &Request<'_>,
        context: Context<'_>,
        limit: Duration,
    ) -> Result<Response, NoResponse> {
        let (caller, answer) = oneshot::channel();
        let id = self.state.lock().next_id();
        let line = request.line_with(id, context);
        self.state.lock().queued.insert(id, (line, caller));
        self.has_queued.notify_one();
        let Ok(Ok(answer)) = timeout(limit, answer).await else {
            let was_sent = self.state.lock().queued.remove(&id).is_none();
            let error =
                if was_sent { ExecError::Timeout(limit) } else { ExecError::NotRead(limit) };
            return Err(NoResponse { error, was_sent });
        };
        answer?.into_response(request).map_err(|error| {
            self.state.lock().has_failed |=
                matches!(request, Request::Call { .. } | Request::Publish { .. });
            NoResponse { error, was_sent: true }
        })
    }

    async fn supervise(
        self: Arc<Self>,
        first: Child,
        restart: impl Fn() -> Result<Child, ExecError>,
    ) -> Infallible {
        let mut error = self.serve(first).await;
        loop {
            tracing::warn!("starting the exec client again: {error}");
            self.state.lock().fail_all(&error);
            sleep(RESTART_DELAY).await;
            error = match restart() {
                // Calls stay in the queue until the child runs, so that it gets none that has timed out.
                Ok(mut child) => match child.send(&PING, START_TIMEOUT).await {
                    Ok(_) => self.serve(child).await,
                    Err(failure) => failure.error,
                },
                Err(error) => error,
            };
        }
    }

    /// Exchanges messages with a child until it fails. Then kills it, and returns the reason.
    async fn serve(&self, mut child: Child) -> ExecError {
        self.state.lock().is_down = false;
        let error = tokio::select! {
            biased;
            error = self.read(&mut child.output) => error,
            () = self.write(&mut child.input, &mut child.updates) => None,
            error = self.ping() => Some(error),
        };
        match error {
            Some(error) => error,
            None => child.exit_reason().await,
        }
    }

    /// Passes each answer to its caller. `None`: the child has closed its output.
    async fn read(&self, output: &mut FramedRead<ChildStdout, LinesCodec>) -> Option<ExecError> {
        loop {
            let line = output.next().await?.map_err(|e| ExecError::Read(e.to_string()));
            if let Err(error) = line.and_then(|line| self.dispatch(&line)) {
                return Some(error);
            }
        }
    }

    /// Passes a line to its caller. It is late if the caller has given up.
    fn dispatch(&self, line: &str) -> Result<(), ExecError> {
        let answer = match Envelope::parse(line) {
            Ok(answer) => answer,
            Err(error) => {
                let (id, event) = Event::parse(line).ok_or(error)??;
                let state = self.state.lock();
                state.sent.get(&id).ok_or(ExecError::UnexpectedId(id))?;
                let _ = state.streams.get(&id).map(|stream| stream.send(event));
                return Ok(());
            }
        };
        let mut state = self.state.lock();
        let caller = state.sent.remove(&answer.id()).ok_or(ExecError::UnexpectedId(answer.id()))?;
        state.streams.remove(&answer.id());
        let _ = caller.send(Ok(answer));
        Ok(())
    }

    /// Writes the queued requests in order. Returns when the child has closed its input.
    async fn write(&self, input: &mut ChildStdin, updates: &mut AddressUpdates) {
        loop {
            let batch = self.take_batch(updates);
            if batch.is_empty() {
                self.has_queued.notified().await;
            } else if input.write_all(batch.as_bytes()).await.is_err() {
                return;
            }
        }
    }

    /// Marks the oldest requests as sent, and returns their lines. New addresses come first, with a ping.
    fn take_batch(&self, updates: &mut AddressUpdates) -> String {
        let mut state = self.state.lock();
        let mut batch = String::new();
        if updates.book.edition() != updates.sent_edition {
            let id = state.next_id();
            batch = updates.encode(&PING, id);
            state.sent.insert(id, oneshot::channel().0);
        }
        while let Some(cancel) = state.cancelled.pop() {
            let id = state.next_id();
            batch += &Request::Cancel { cancel }.line(id, None);
            state.sent.insert(id, oneshot::channel().0);
        }
        while batch.len() < BATCH_SIZE
            && let Some((id, (line, caller))) = state.queued.pop_first()
        {
            if !caller.is_closed() {
                batch += &line;
                state.sent.insert(id, caller);
            }
        }
        batch
    }

    /// Measures the child's own delay. Returns when the child hangs.
    async fn ping(&self) -> ExecError {
        let limit = HANG_TIMEOUT.max(self.timeout + GRACE);
        loop {
            sleep(PING_INTERVAL).await;
            let pinged_at = Instant::now();
            self.state.lock().pinged_at = Some(pinged_at);
            match self.send(&PING, Context::default(), limit).await.map_err(|e| e.error) {
                Ok(_) => {}
                Err(ExecError::Timeout(_) | ExecError::NotRead(_)) => {
                    return ExecError::Hung(limit);
                }
                Err(error) => return error,
            }
            let mut state = self.state.lock();
            state.pinged_at = None;
            state.ping_delay = state.ping_delay.max(pinged_at.elapsed());
        }
    }
}
