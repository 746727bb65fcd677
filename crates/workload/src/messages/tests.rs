//! Tests subscribers and publishers in virtual time, against a scripted server.

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::*;
use crate::client::subscriber::{self, Inbox, Subscriber};
use crate::client::{Client, ClientError, Driver};
use crate::generate::{Generator, Mix};
use crate::{Clock, Error, Model, Sink};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::deliveries::{Entry, SubscriberEvent, Subscriptions};
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Call, Key, Message, Outcome, Process, Reply, Time};
use firedrill_record::inventory::NodeId;

const SECOND: Duration = Duration::from_secs(1);
const MESSAGE: Message = Message { sender: 0, sequence: 0 };

/// What the server does with a connection.
#[derive(Debug, Clone, Copy)]
enum Step {
    Refuse,
    Ignore,
    /// Delivers a message, and closes the connection after a second.
    Deliver,
    /// Confirms the subscription, and answers no ping.
    Hang,
}

/// Follows a script for each subscriber. After its end, connections stay open.
#[derive(Clone, Default)]
struct Server {
    script: Vec<Step>,
    record: Arc<Mutex<Subscriptions>>,
    clients: Arc<Mutex<Vec<Process>>>,
    nodes: Arc<Mutex<Vec<&'static str>>>,
}

impl Subscriber for Server {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        let step = (!self.script.is_empty()).then(|| self.script.remove(0));
        Box::pin(async move {
            match step {
                Some(Step::Refuse) => return Err(Error::external("refused")),
                Some(Step::Ignore) => {}
                Some(Step::Deliver) => {
                    inbox.deliver(0, MESSAGE);
                    sleep(SECOND).await;
                    return Err(Error::external("closed"));
                }
                Some(Step::Hang) => loop {
                    inbox.confirm();
                    inbox.next(std::future::pending::<Result<(), Error>>()).await?;
                },
                None => inbox.confirm(),
            }
            std::future::pending().await
        })
    }
}

impl Client for Server {
    fn invoke<'a>(&'a mut self, _: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async { Outcome::Ok(Reply::Done) })
    }
    fn node(&self, _: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for Server {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        self.clients.lock().push(process);
        Ok(Box::new(self.clone()))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn subscriptions(&self) -> Option<&dyn crate::client::Subscriptions> {
        Some(self)
    }
}

impl crate::client::Subscriptions for Server {
    fn subscriber(&self, _: u32, _: Key) -> Result<Box<dyn Subscriber>, Error> {
        Ok(Box::new(self.clone()))
    }

    fn servers(&self) -> Vec<subscriber::Server> {
        let server = |name: &&str| subscriber::Server {
            name: name.to_string(),
            node: Some(NodeId::new(*name)),
            address: name.to_string(),
        };
        self.nodes.lock().iter().map(server).collect()
    }
}

impl Sink for Server {
    fn invoked(&self, _: Invocation) -> u64 {
        0
    }
    fn returned(&self, _: u64, _: Time, _: Time, _: Outcome) {}
    fn dropped(&self, _: Time) {}
    fn observed(&self, entry: Entry) {
        self.record.lock().add(entry);
    }
}

impl Server {
    fn start(script: &[Step], each: u32, jitter: f64) -> (Server, Subscribers) {
        let server = Server { script: script.to_vec(), ..Server::default() };
        let options = Options {
            keys: 1,
            each,
            backoff: SECOND,
            max_backoff: 4 * SECOND,
            jitter: Ratio::new(jitter),
            timeout: 5 * SECOND,
            heartbeat: 3 * SECOND,
            seed: 1,
            offline: Offline::default(),
            is_direct: false,
        };
        let driver: Arc<dyn Driver> = Arc::new(server.clone());
        let sink = Arc::new(server.clone());
        (server, Subscribers::start(&options, &driver, sink, Clock::start()).unwrap())
    }

    /// The times of a subscriber's attempts, in tenths of a second.
    fn attempts(&self, subscriber: usize) -> Vec<u64> {
        let events = &self.record.lock().subscribers[subscriber].events;
        let attempts = events.iter().filter(|(_, event)| *event == SubscriberEvent::Connecting);
        attempts.map(|(at, _)| at.0 / 100_000_000).collect()
    }

    fn drained_after(&self) -> u64 {
        self.record.lock().drained.unwrap().0 / 1_000_000_000
    }
}

#[tokio::test(start_paused = true)]
async fn backoff_doubles_until_a_message_arrives() {
    use Step::{Deliver, Hang, Ignore, Refuse};
    let (server, _subscribers) =
        Server::start(&[Refuse, Refuse, Refuse, Refuse, Deliver, Ignore, Hang], 1, 0.0);
    sleep(60 * SECOND).await;
    // An ignored attempt takes the timeout, and a hanging connection two heartbeats.
    assert_eq!(server.attempts(0), [0, 10, 30, 70, 110, 130, 200, 300]);
}

#[tokio::test(start_paused = true)]
async fn jitter_spreads_the_attempts() {
    let (server, _subscribers) = Server::start(&[Step::Refuse], 100, 0.5);
    sleep(2 * SECOND).await;
    let second: std::collections::BTreeSet<_> = (0..100).map(|n| server.attempts(n)[1]).collect();
    assert!(
        second.is_superset(&[5, 6, 7, 8, 9].into()) && second.is_subset(&(5..=10).collect()),
        "{second:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn drain_lasts_for_the_limit_after_the_last_reconnection() {
    for (script, seconds) in [(&[][..], 5), (&[Step::Refuse; 2], 8), (&[Step::Refuse; 99], 20)] {
        let (server, subscribers) = Server::start(script, 1, 0.0);
        subscribers.listen(5 * SECOND, 5 * SECOND).await;
        subscribers.finish().await.unwrap();
        assert_eq!(server.drained_after(), seconds, "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn subscriber_is_back_only_with_a_new_message() {
    let (server, subscribers) = Server::start(&[Step::Refuse, Step::Deliver], 1, 0.0);
    sleep(SECOND / 2).await;
    assert!(subscribers.without_messages().unwrap().to_string().ends_with("channel 0: refused"));
    let mut worker = subscribers.publishers().client(7).unwrap();
    for message in [MESSAGE, Message { sender: 1, sequence: 0 }, Message { sequence: 1, ..MESSAGE }]
    {
        assert!(worker.invoke(&Call::Append { key: 0, message }).await.is_ok());
    }
    assert_eq!(*server.clients.lock(), [0, 1], "each publisher keeps its client");
    sleep(SECOND).await;
    assert!(subscribers.without_messages().is_none() && !subscribers.are_back(Time::ZERO));
    drop(subscribers);
    let record = server.record.lock();
    assert_eq!((record.subscribers[0].deliveries.len(), record.drained), (1, None));
}

#[tokio::test(start_paused = true)]
async fn newcomers_join_added_and_restored_servers_until_these_are_gone() {
    let (server, subscribers) = Server::start(&[Step::Refuse], 1, 0.0);
    for nodes in [&["a"][..], &["a", "b"], &["a", "b", "c"]] {
        *server.nodes.lock() = nodes.to_vec();
        sleep(2 * SECOND).await;
    }
    subscribers.test_restored(&["a".into(), "database".into()]);
    assert!(!subscribers.have_tested_nodes(SECOND));
    server.nodes.lock().pop();
    sleep(2 * SECOND).await;
    let record = server.record.lock();
    let states = record.additional.iter().map(|newcomer| {
        let last = newcomer.events.last().map(|(_, event)| event);
        (
            newcomer.server.as_deref().unwrap(),
            matches!(last, Some(SubscriberEvent::Subscribed { .. })),
        )
    });
    assert_eq!(states.into_iter().collect::<Vec<_>>(), [("b", true), ("c", false), ("a", true)]);
}

#[test]
fn publishers_send_in_bursts_and_retire_after_an_unknown_outcome() {
    let mut generator = Generator::new(Model::Messages, 4, 1, Mix::for_model(Model::Messages));
    let mut sent: Vec<(Key, Message)> = vec![];
    for index in 0..1000 {
        let call = generator.next(0);
        let Call::Append { key, message } = call else { panic!("{call:?}") };
        let earlier: Vec<_> =
            sent.iter().filter(|(_, other)| other.sender == message.sender).collect();
        assert!(
            earlier.len() == message.sequence as usize && earlier.iter().all(|(k, _)| *k == key)
        );
        assert!(index <= 500 || message.sender != sent[500].1.sender);
        sent.push((key, message));
        let outcome =
            if index == 500 { Outcome::Unknown("lost".into()) } else { Outcome::Ok(Reply::Done) };
        generator.observe(&call, &outcome);
    }
    let bursts = sent.windows(2).filter(|pair| pair[0].1.sender == pair[1].1.sender).count();
    assert!((400..600).contains(&bursts), "{bursts}");
    assert_eq!(sent.iter().map(|(_, message)| message.sender).max(), Some(16));
}
