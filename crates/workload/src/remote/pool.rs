//! The generators of a runner.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::link::Link;
use super::protocol::{self, Answer, Order, SILENCE_LIMIT};
use super::{GeneratorError, encryption};

/// How long the generators may take to connect.
const CONNECT_LIMIT: Duration = Duration::from_secs(180);
/// The limit of the shortest round trip to a generator, and for how long that is measured.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(50);
const MEASURING_TIME: Duration = Duration::from_secs(10);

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
        let mut links = vec![];
        let mut greetings = FuturesUnordered::new();
        let mut limit = std::pin::pin!(sleep(CONNECT_LIMIT));
        while links.len() < expected {
            tokio::select! {
                Ok((stream, peer)) = listener.accept() => {
                    greetings.push(greet(stream, peer.ip().to_canonical(), token));
                }
                Some(link) = greetings.next() => links.extend(link),
                () = &mut limit => {
                    let port = listener.local_addr().map_or(0, |address| address.port());
                    let connected = links.len();
                    let limit = CONNECT_LIMIT;
                    return Err(GeneratorError::TooFew { connected, expected, limit, port });
                }
            }
        }
        links.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        Ok(Generators(links))
    }

    pub(super) fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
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

    /// Fails if the way to one is so long that it would hide violations.
    pub(super) async fn require_near(&self) -> Result<(), GeneratorError> {
        let started_at = Instant::now();
        loop {
            self.check()?;
            let all = self.links().map(|link| (link.round_trip(), &link.name));
            match all.max() {
                Some((round_trip, name)) if round_trip > ROUND_TRIP_MAX => {
                    if started_at.elapsed() > MEASURING_TIME && round_trip < Duration::MAX {
                        let name = name.clone();
                        let limit = ROUND_TRIP_MAX;
                        return Err(GeneratorError::TooFar { name, round_trip, limit });
                    }
                    sleep(ROUND_TRIP_MAX).await;
                }
                _ => return Ok(()),
            }
        }
    }

    pub(super) fn send(&self, order: &Order) {
        self.links().for_each(|link| link.sender.send(order));
    }

    /// Sends an order to each, which gets its index and an ID. Fails unless all have carried it out.
    pub(super) async fn require(
        &self,
        order: impl Fn(u32, u64) -> Order,
    ) -> Result<(), GeneratorError> {
        let asked = (0..).zip(self.links()).map(|(index, link)| link.ask(|id| order(index, id)));
        let answers = join_all(asked.into_iter().collect::<Vec<_>>()).await;
        for (link, answer) in self.links().zip(answers) {
            if let Ok(Answer::Failed(cause)) = answer {
                return Err(GeneratorError::Start { name: link.name.clone(), cause });
            }
        }
        self.check()
    }
}

async fn greet(
    stream: TcpStream,
    address: IpAddr,
    token: &str,
) -> Option<(Arc<Link>, AbortOnDropHandle<()>)> {
    let stream = timeout(SILENCE_LIMIT, encryption::accept(stream, token)).await.ok()?;
    let refuse = |error: &_| {
        tracing::warn!("refused {address} as a generator; does it have the token? {error}")
    };
    let stream = stream.inspect_err(refuse).ok()?;
    let (mut receiver, sender) = protocol::split(stream);
    Some(Link::start(receiver.next().await.ok()?, address, (receiver, sender)))
}
