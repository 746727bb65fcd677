//! A generator: carries out the orders of its runner.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::GeneratorError;
use super::protocol::{self, Answer, Hello, Order, SILENCE_LIMIT, Sender};
use crate::client::Driver;
use crate::session::{Session, Sessions};
use firedrill_core::runtime;
use firedrill_core::secret::scrub;
use firedrill_record::history::{Call, Outcome, Process};
use firedrill_record::inventory::AddressBook;

/// How long the runner may take to listen.
const CONNECT_LIMIT: Duration = Duration::from_secs(120);
const CONNECT_PAUSE: Duration = Duration::from_millis(250);
/// How often a call may wait for the runtime.
const WAITS_PER_CALL: u32 = 4;

/// Creates the driver for a run with this name.
pub type DriverFactory<'a> =
    &'a (dyn Fn(&str, &AddressBook) -> Result<Arc<dyn Driver>, String> + Sync);

/// The clients of one drill.
struct Clients {
    book: AddressBook,
    sessions: Arc<Sessions>,
    /// The calls for each client, with their IDs and requests.
    queues: HashMap<Process, mpsc::UnboundedSender<(u64, u32, Call)>>,
}

/// Runs clients for the runner at this address, until it closes the connection. Fails if it is silent.
pub async fn serve(
    address: &str,
    token: &str,
    name: &str,
    factory: DriverFactory<'_>,
) -> Result<(), GeneratorError> {
    let (mut orders, sender) = protocol::split(connect(address).await?);
    sender.send(&Hello { token: token.into(), name: name.into() });
    let mut clients: Option<Clients> = None;
    loop {
        let order = match orders.next().await {
            Err(GeneratorError::Closed) => return Ok(()),
            order => order?,
        };
        match (order, &mut clients) {
            (Order::Start { id, run, book, state, timeout }, _) => {
                let book = AddressBook::from(book);
                let driver = factory(&run, &book).and_then(|driver| {
                    driver
                        .resume(state)
                        .map_or(Ok(driver), |resumed| resumed.map_err(|e| e.to_string()))
                });
                sender.send(&(
                    id,
                    driver
                        .as_ref()
                        .map_or_else(|why| Answer::Failed(scrub(why).into()), |_| Answer::Done),
                ));
                let sessions =
                    driver.ok().map(|driver| Arc::new(Sessions::new(driver, timeout, 0)));
                clients =
                    sessions.map(|sessions| Clients { book, sessions, queues: HashMap::new() });
            }
            (Order::Ping { id }, clients) => {
                let delay =
                    clients.as_ref().and_then(|all| all.sessions.driver().take_client_delay());
                let (sender, received_at) = (sender.clone(), Instant::now());
                runtime::spawn(async move {
                    tokio::task::yield_now().await;
                    let delay = delay.unwrap_or_default() + received_at.elapsed() * WAITS_PER_CALL;
                    sender.send(&(id, Answer::Pong(SystemTime::now(), delay)));
                });
            }
            (Order::Addresses(snapshot), Some(all)) => all.book.load(snapshot),
            (Order::Open { id, process }, Some(all)) => {
                let (queue, calls) = mpsc::unbounded_channel();
                all.queues.insert(process, queue);
                runtime::spawn(work(
                    Session::of_process(&all.sessions, process),
                    id,
                    calls,
                    sender.clone(),
                ));
            }
            (Order::Call { id, process, request, call }, Some(all)) => {
                all.queues.get(&process).map(|queue| queue.send((id, request, call)));
            }
            (Order::Close(process), Some(all)) => drop(all.queues.remove(&process)),
            (Order::State { id }, Some(all)) => {
                sender.send(&(id, Answer::State(all.sessions.driver().state())))
            }
            (_, None) => {} // the runner knows that the start has failed
        }
    }
}

async fn connect(address: &str) -> Result<TcpStream, GeneratorError> {
    let started_at = Instant::now();
    loop {
        let cause = match timeout(SILENCE_LIMIT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        if started_at.elapsed() >= CONNECT_LIMIT {
            return Err(GeneratorError::NoRunner { address: address.into(), cause });
        }
        sleep(CONNECT_PAUSE).await;
    }
}

async fn work(
    mut session: Session,
    id: u64,
    mut calls: mpsc::UnboundedReceiver<(u64, u32, Call)>,
    sender: Sender,
) {
    if session.is_starting() {
        session.wait_until_started().await;
    }
    sender.send(&(id, Answer::Done));
    while let Some((id, request, call)) = calls.recv().await {
        let started_at = Instant::now();
        // The runner does not know the secrets that this process has learned from its logins.
        let outcome = match session.invoke_for_runner(&call, request).await {
            Outcome::Fail(reason) => Outcome::Fail(scrub(&reason).into()),
            Outcome::Unknown(reason) => Outcome::Unknown(scrub(&reason).into()),
            ok => ok,
        };
        sender.send(&(id, Answer::Returned(outcome, started_at.elapsed().as_micros() as u64)));
    }
}
