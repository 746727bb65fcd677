//! Connects generators to a runner, and merges their batches.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::merge::Merge;
use super::protocol::{Batch, Event};
use super::*;
use crate::client::Driver;
use crate::client::none::NoClients;
use crate::{Clock, Sink};
use firedrill_core::address_book::AddressBook;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Call, Outcome, Reply, Time};

fn factory(run: &str, _: &AddressBook) -> Result<Arc<dyn Driver>, String> {
    Err(format!("no driver for {run}"))
}

#[tokio::test]
async fn only_the_token_admits_a_generator_and_its_errors_reach_the_runner() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let generators = async {
        let refused = serve(&address, "guess", "stranger", &factory).await;
        assert!(matches!(refused, Err(GeneratorError::Handshake(_))), "{refused:?}");
        // A connection without TLS gets at most an alert.
        let mut plain = TcpStream::connect(&address).await.unwrap();
        let mut answer = vec![];
        plain.write_all(b"{\"token\": \"token\"}\n").await.unwrap();
        let _ = plain.read_to_end(&mut answer).await;
        assert!(answer.len() <= 7, "{answer:?}");
        serve(&address, "token", "own", &factory).await.unwrap();
    };
    let runner = async {
        let all = Arc::new(Generators::accept(listener, 1, "token").await.unwrap());
        let driver = Arc::new(NoClients);
        let book = AddressBook::default();
        RemoteLoad::start(all, driver, book, "r1", Clock::start()).await.unwrap_err()
    };
    // The generator ends because the runner's pool is dropped.
    let ((), error) = tokio::join!(generators, runner);
    assert_eq!(error.to_string(), "generator own cannot start its clients: no driver for r1");
}

#[derive(Default)]
struct Lines(Mutex<Vec<String>>);

impl Sink for Lines {
    fn invoked(&self, start: Invocation) -> u64 {
        self.0.lock().push(format!("{} starts", start.process));
        start.process.into()
    }
    fn returned(&self, id: u64, _: Time, at: Time, outcome: Outcome) {
        self.0.lock().push(format!("{id} at {}: {outcome:?}", at.0));
    }
    fn dropped(&self, _: Time) {}
}

/// Process 0 of the first generator reads a value. Its clock is 5 s ahead, and its batch takes 1,000 ns.
fn merge_with_read() -> (Merge, Arc<Lines>) {
    let lines = Arc::new(Lines::default());
    let ahead = 5_000_000_000;
    let mut merge = Merge::new(lines.clone(), 2);
    let events = vec![
        Event::Invoked(0, None, Time(100), Time(100), Call::Read { key: 0 }),
        Event::Returned(0, Time(ahead + 1_000), Outcome::Ok(Reply::Value(Some(7)))),
        Event::Invoked(0, None, Time(1_100), Time(1_100), Call::Read { key: 0 }),
    ];
    let batch =
        Batch { sent_at: Time(ahead + 2_000), earliest: Time(1_900), events, ..Batch::default() };
    merge.add(0, batch, Time(3_000));
    merge.add(0, Batch { earliest: Time(9_000), ..Batch::default() }, Time(9_500));
    (merge, lines)
}

#[test]
fn answer_waits_for_the_writes_that_it_may_have_seen() {
    let (mut merge, lines) = merge_with_read();
    merge.add(1, Batch { earliest: Time(500), ..Batch::default() }, Time(9_600));
    assert_eq!(*lines.0.lock(), ["0 starts"]);
    let events =
        vec![Event::Invoked(9, None, Time(600), Time(600), Call::Write { key: 0, value: 7 })];
    merge.add(1, Batch { earliest: Time(8_000), events, ..Batch::default() }, Time(9_700));
    assert_eq!(
        *lines.0.lock(),
        ["0 starts", "9 starts", "0 at 2001: Ok(Value(Some(7)))", "0 starts"]
    );
}

#[test]
fn answer_that_may_show_a_lost_generators_write_is_unknown() {
    let (mut merge, lines) = merge_with_read();
    merge.finish(Some("lost".into()), Time(9_999));
    let expected =
        ["0 starts", "0 at 2001: Unknown(\"lost\")", "0 starts", "0 at 9999: Unknown(\"lost\")"];
    assert_eq!(*lines.0.lock(), expected);
}

#[tokio::test]
async fn distant_generator_is_refused() {
    let [runner, relay] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0"));
    let runner = runner.await.unwrap();
    let relay = relay.await.unwrap();
    let [to, address] = [&runner, &relay].map(|one| one.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        let mut a = relay.accept().await?.0;
        let mut b = TcpStream::connect(to).await?;
        let (mut from_a, mut to_a) = a.split();
        let (mut from_b, mut to_b) = b.split();
        let slowly = async {
            let mut bytes = vec![];
            while from_a.read_buf(&mut bytes).await? > 0 {
                tokio::time::sleep(std::time::Duration::from_millis(60)).await;
                to_b.write_all(&std::mem::take(&mut bytes)).await?;
            }
            std::io::Result::Ok(())
        };
        tokio::try_join!(slowly, tokio::io::copy(&mut from_b, &mut to_a))
    });
    tokio::spawn(async move { serve(&address, "token", "far", &factory).await });
    let all = Generators::accept(runner, 1, "token").await.unwrap();
    assert!(matches!(all.require_near().await, Err(GeneratorError::TooFar { .. })));
}
