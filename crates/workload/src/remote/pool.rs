//! The generators of a runner, and the driver whose clients run in them.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::GeneratorError;
use super::link::Link;
use super::protocol::{self, Answer, Hello, Order};
use crate::client::{Client, ClientError, Driver};
use firedrill_core::runtime;
use firedrill_record::history::{Call, Outcome, Process};
use firedrill_record::inventory::{AddressBook, NodeId};

/// How long the generators may take to connect.
const CONNECT_LIMIT: Duration = Duration::from_secs(180);
/// The longest first message.
const HELLO_MAX: usize = 4096;
/// How often the addresses are checked for changes.
const ADDRESS_PERIOD: Duration = Duration::from_millis(10);
/// The generator ends each call in time, and its loss ends the call, too. So the engine need not.
const CALL_ALLOWANCE: Duration = Duration::from_secs(3600);

/// The connected generators. They serve one drill after the other, and end when this is dropped.
pub struct Generators(Vec<(Arc<Link>, AbortOnDropHandle<()>)>);

impl std::fmt::Debug for Generators {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_list().entries(self.addresses()).finish()
    }
}

impl Generators {
    /// Waits for this number of generators. Ignores connections without the token.
    pub async fn accept(
        listener: TcpListener,
        expected: usize,
        token: &str,
    ) -> Result<Generators, GeneratorError> {
        let (mut links, mut greetings) = (vec![], FuturesUnordered::new());
        let mut limit = std::pin::pin!(sleep(CONNECT_LIMIT));
        while links.len() < expected {
            tokio::select! {
                Ok((stream, peer)) = listener.accept() => {
                    greetings.push(greet(stream, peer.ip().to_canonical(), token));
                }
                Some(link) = greetings.next() => links.extend(link),
                () = &mut limit => {
                    let port = listener.local_addr().map_or(0, |address| address.port());
                    let (connected, limit) = (links.len(), CONNECT_LIMIT);
                    return Err(GeneratorError::TooFew { connected, expected, limit, port });
                }
            }
        }
        links.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        Ok(Generators(links))
    }

    fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
        self.0.iter().map(|(link, _)| link)
    }

    /// The addresses from which their clients connect.
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.links().map(|link| link.address).collect()
    }

    /// Fails if one is lost.
    pub fn check(&self) -> Result<(), GeneratorError> {
        self.links().find_map(|link| link.loss()).map_or(Ok(()), Err)
    }

    /// Lets them continue from a driver that has prepared the system, and keeps their copies of its book up to date.
    pub async fn start(
        self: &Arc<Self>,
        local: Arc<dyn Driver>,
        book: AddressBook,
        run: &str,
        timeout: Duration,
    ) -> Result<Arc<RemoteDriver>, GeneratorError> {
        let (mut known, state) = (book.snapshot(), local.state());
        let order = |id| Order::Start {
            id,
            run: run.into(),
            book: known.clone(),
            state: state.clone(),
            timeout,
        };
        for (link, answer) in
            self.links().zip(join_all(self.links().map(|link| link.ask(order))).await)
        {
            if let Ok(Answer::Failed(cause)) = answer {
                return Err(GeneratorError::Start { name: link.name.clone(), cause });
            }
        }
        self.check()?;
        let generators = self.clone();
        let updates = runtime::spawn(async move {
            loop {
                sleep(ADDRESS_PERIOD).await;
                let current = book.snapshot();
                if current != known {
                    generators
                        .links()
                        .for_each(|link| link.sender.send(&Order::Addresses(current.clone())));
                    known = current;
                }
            }
        });
        let sample = local.client(0).ok();
        let starts_slowly =
            sample.as_ref().is_some_and(|client| !client.startup_allowance().is_zero());
        Ok(Arc::new(RemoteDriver {
            generators: self.clone(),
            local,
            chooser: Arc::new(Mutex::new(sample.filter(|_| !starts_slowly))),
            starts_slowly,
            timeout,
            delays: Mutex::default(),
            _updates: AbortOnDropHandle::new(updates),
        }))
    }
}

async fn greet(
    stream: TcpStream,
    address: IpAddr,
    token: &str,
) -> Option<(Arc<Link>, AbortOnDropHandle<()>)> {
    let (mut receiver, sender) = protocol::split(stream);
    receiver.set_limit(HELLO_MAX);
    let hello: Hello = receiver.next().await.ok()?;
    receiver.set_limit(usize::MAX);
    // Compares hashes, so that the time of the comparison says nothing about the token.
    (Sha256::digest(&hello.token) == Sha256::digest(token))
        .then(|| Link::start(hello.name, address, (receiver, sender)))
}

/// A driver only for the load. All other requests belong to the runner's own driver.
pub struct RemoteDriver {
    generators: Arc<Generators>,
    local: Arc<dyn Driver>,
    /// A local client that chooses the requests of a mix.
    chooser: Arc<Mutex<Option<Box<dyn Client>>>>,
    starts_slowly: bool,
    timeout: Duration,
    /// The longest delay of each interval.
    delays: Mutex<Vec<Duration>>,
    _updates: AbortOnDropHandle<()>,
}

impl std::fmt::Debug for RemoteDriver {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("RemoteDriver").field("generators", &self.generators).finish_non_exhaustive()
    }
}

impl RemoteDriver {
    /// Passes what the generators have learned to the runner's own driver. Returns a note on the uncertainty.
    pub async fn finish(&self) -> String {
        let links = || self.generators.links();
        for answer in join_all(links().map(|link| link.ask(|id| Order::State { id }))).await {
            if let Ok(Answer::State(state)) = answer {
                self.local.merge(state);
            }
        }
        let mut delays = self.delays.lock();
        delays.sort_unstable();
        let ms = |delay: Option<&Duration>| delay.map_or(0.0, |delay| delay.as_secs_f64() * 1e3);
        let (usual, longest) = (ms(delays.get(delays.len() / 2)), ms(delays.last()));
        let offsets = links().filter_map(|link| {
            let (offset, error) = link.clock_offset()?;
            Some(format!("{} {:+.1} ms ± {:.1}", link.name, offset * 1e3, ms(Some(&error))))
        });
        format!(
            "generators ran the clients, which widens each operation's interval and the figures' \
             resolution by usually {usual:.1} ms, and at most {longest:.1} ms; shorter violations \
             cannot be seen. All times are the runner's; the generators' clocks differ from it: {}",
            offsets.collect::<Vec<_>>().join(", ")
        )
    }
}

impl Driver for RemoteDriver {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let links = &self.generators.0;
        let link = links[process as usize % links.len()].0.clone();
        let opened =
            Some(link.ask(|id| Order::Open { id, process })).filter(|_| self.starts_slowly);
        Ok(Box::new(RemoteClient {
            link,
            process,
            opened,
            chooser: self.chooser.clone(),
            request: 0,
        }))
    }

    fn take_client_delay(&self) -> Option<Duration> {
        let delays: Vec<_> = self.generators.links().map(|link| link.take_delay()).collect();
        self.delays.lock().extend(delays.iter().flatten().max());
        delays.into_iter().map(|delay| delay.unwrap_or(self.timeout)).max()
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        self.local.prepare()
    }

    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        self.local.leader()
    }

    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        self.local.read_replica(node, call)
    }
}

struct RemoteClient {
    link: Arc<Link>,
    process: Process,
    /// Present until a client that starts slowly has started.
    opened: Option<oneshot::Receiver<Answer>>,
    chooser: Arc<Mutex<Option<Box<dyn Client>>>>,
    request: u32,
}

impl Client for RemoteClient {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            if let Some(loss) = self.link.loss() {
                return Outcome::Fail(loss.to_string().into());
            }
            let (process, request, started_at) = (self.process, self.request, Instant::now());
            match self.link.ask(|id| Order::Call { id, process, request, call: call.clone() }).await
            {
                Ok(Answer::Returned(outcome, micros)) => {
                    self.link.add_delay(
                        started_at.elapsed().saturating_sub(Duration::from_micros(micros)),
                    );
                    outcome
                }
                _ => Outcome::Unknown(
                    self.link.loss().unwrap_or(GeneratorError::Closed).to_string().into(),
                ),
            }
        })
    }

    /// Only the generator knows it.
    fn node(&self, _: &Call) -> Option<NodeId> {
        None
    }

    fn choose_request(&mut self) -> u32 {
        self.request = self.chooser.lock().as_mut().map_or(0, |client| client.choose_request());
        self.request
    }

    fn startup_allowance(&self) -> Duration {
        if self.opened.is_some() { CALL_ALLOWANCE } else { Duration::ZERO }
    }

    fn paging_allowance(&self, _: &Call) -> Duration {
        CALL_ALLOWANCE
    }

    fn wait_until_started(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(futures::future::OptionFuture::from(self.opened.take()).await) })
    }
}

impl Drop for RemoteClient {
    fn drop(&mut self) {
        self.link.sender.send(&Order::Close(self.process));
    }
}
