//! Tests the client against scripted nodes.

use super::*;
use firedrill_record::history::Reply;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

fn status(name: &str, leader: Option<&str>, term: u64) -> Status {
    let leader = leader.map(str::to_owned);
    let role = "follower".to_owned();
    Status { name: name.into(), role, leader, term, applied: None, last_log: None }
}

#[test]
fn leader_of_the_highest_term_is_chosen() {
    let cut_off = status("n1", Some("n1"), 3);
    let others = [status("n2", Some("n2"), 4), status("n3", Some("n2"), 4)];
    let all = [&others[..], &[cut_off.clone(), cut_off]].concat();
    assert_eq!(elected_leader(&all), Some("n2".into()));
}

#[test]
fn candidate_of_a_higher_term_does_not_hide_the_leader() {
    let statuses = [status("n1", Some("n1"), 3), status("n2", None, 9)];
    assert_eq!(elected_leader(&statuses), Some("n1".into()));
    assert_eq!(elected_leader(&[status("n1", None, 1)]), None);
}

/// A node that answers requests according to `script`, and returns the requests that it received. `None`: the
/// connection stays open without an answer.
async fn node(script: Vec<Option<&'static str>>) -> (String, tokio::task::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tokio::spawn(async move {
        let mut requests = vec![];
        let mut script = script.into_iter();
        let mut open_streams = vec![];
        while script.len() > 0 {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            while stream.read_line(&mut line).await.unwrap_or(0) > 0 {
                requests.push(std::mem::take(&mut line));
                match script.next().flatten() {
                    Some(response) => {
                        let response = format!("{response}\n");
                        stream.get_mut().write_all(response.as_bytes()).await.unwrap();
                    }
                    None => break,
                }
                if script.len() == 0 {
                    break;
                }
            }
            open_streams.push(stream); // keeps the connection open, without an answer
        }
        requests
    });
    (address, server)
}

fn driver(addresses: &[String], timeout: u64) -> StoreDriver {
    let names = addresses.iter().zip(1..).map(|(a, n)| (NodeId::new(format!("n{n}")), a.clone()));
    StoreDriver::new(&names.collect(), Duration::from_millis(timeout), 7, None)
}

const WRITE: Call = Call::Write { key: 1, value: 1 };

#[tokio::test]
async fn unanswered_request_is_repeated_elsewhere_with_its_sequence() {
    let (silent, first) = node(vec![None]).await;
    let (responsive, second) = node(vec![Some(r#"{"ok":"done"}"#)]).await;
    let mut client = driver(&[silent, responsive], 6000).client(0).unwrap();
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    let (first, second) = (first.await.unwrap(), second.await.unwrap());
    assert_eq!(first, second);
    assert!(first[0].contains(r#""client":30064771072,"seq":1"#), "{first:?}");
    assert_eq!(client.node(&WRITE), Some("n2".into()), "it stays where it was answered");
}

#[tokio::test]
async fn redirect_is_followed_and_remembered() {
    let (follower, _) = node(vec![Some(r#"{"not-leader":{"leader":"n2"}}"#)]).await;
    let (leader, requests) = node(vec![Some(r#"{"ok":"done"}"#), Some(r#"{"ok":"done"}"#)]).await;
    let mut client = driver(&[follower, leader], 6000).client(0).unwrap();
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    assert_eq!(requests.await.unwrap().len(), 2);
}

#[tokio::test]
async fn redirected_writes_do_not_move_the_reads() {
    let redirect = r#"{"not-leader":{"leader":"n2"}}"#;
    let (home, requests) = node(vec![Some(redirect), Some(r#"{"ok":{"value":7}}"#)]).await;
    let (leader, _) = node(vec![Some(r#"{"ok":"done"}"#)]).await;
    let mut client = driver(&[home, leader], 6000).client(0).unwrap();
    let read = Call::Read { key: 1 };
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    assert_eq!(client.invoke(&read).await, Outcome::Ok(Reply::Value(Some(7))));
    let at = [&WRITE, &read].map(|call| client.node(call).unwrap().to_string());
    assert_eq!(at, ["n2", "n1"]);
    assert_eq!(requests.await.unwrap().len(), 2);
}

#[tokio::test]
async fn sent_request_without_an_answer_is_unknown() {
    let (silent, _) = node(vec![None]).await;
    let mut client = driver(&[silent], 300).client(0).unwrap();
    let Outcome::Unknown(reason) = client.invoke(&WRITE).await else { panic!("it was sent") };
    assert!(reason.starts_with("time-out after 300ms; sent to n1"), "{reason}");
}

#[tokio::test]
async fn unsent_request_has_failed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed_port = listener.local_addr().unwrap().to_string();
    drop(listener);
    let mut client = driver(&[closed_port], 200).client(5).unwrap();
    let Outcome::Fail(reason) = client.invoke(&WRITE).await else { panic!("it was never sent") };
    assert!(reason.starts_with("never sent within 200ms: n1: "), "{reason}");
}

#[tokio::test]
async fn refusal_by_the_store_is_a_failure() {
    let (node, _) = node(vec![Some(r#"{"fail":"account 0 has 1, less than 2"}"#)]).await;
    let outcome = driver(&[node], 6000).client(0).unwrap().invoke(&WRITE).await;
    assert_eq!(outcome, Outcome::Fail("account 0 has 1, less than 2".into()));
}

const OVERLOADED: &str = r#"{"overloaded":"too many requests wait"}"#;

#[tokio::test]
async fn request_refused_for_overload_has_failed() {
    let (node, _) = node(vec![Some(OVERLOADED); 100]).await;
    let outcome = driver(&[node], 600).client(0).unwrap().invoke(&WRITE).await;
    assert_eq!(outcome, Outcome::Fail("n1: too many requests wait".into()));
}

#[tokio::test]
async fn lost_request_does_not_fail_on_overload() {
    let (silent, _) = node(vec![None]).await;
    let (busy, requests) = node(vec![Some(OVERLOADED), Some(r#"{"ok":"done"}"#)]).await;
    let mut client = driver(&[silent, busy], 3000).client(0).unwrap();
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    let requests = requests.await.unwrap();
    assert_eq!(requests.len(), 2);
    assert!(requests[0].contains(r#""timeout_ms":1000"#), "a third of the time-out: {requests:?}");
}

#[tokio::test]
async fn clients_share_connections_and_drop_closed_ones() {
    let done = Some(r#"{"ok":"done"}"#);
    let (address, requests) = node(vec![done; 3]).await;
    let driver = driver(&[address], 3000);
    // The scripted node serves one connection at a time, and would not answer on a second one.
    for process in 0..3 {
        assert_eq!(driver.client(process).unwrap().invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    }
    assert_eq!(requests.await.unwrap().len(), 3);
    tokio::time::sleep(Duration::from_millis(20)).await; // the client notices the closed connection
    let outcome = driver.client(3).unwrap().invoke(&WRITE).await;
    assert!(
        matches!(&outcome, Outcome::Fail(reason) if reason.starts_with("never sent")),
        "{outcome:?}"
    );
}

#[test]
fn driver_without_nodes_is_refused() {
    assert!(driver(&[], 100).client(0).is_err());
}

#[tokio::test]
async fn moved_node_is_found_at_its_new_address() {
    let done = Some(r#"{"ok":"done"}"#);
    let (first, requests) = node(vec![done]).await;
    let book: AddressBook = [("n1".into(), first)].into_iter().collect();
    let driver = StoreDriver::new(&book, Duration::from_secs(6), 7, None);
    let mut client = driver.client(0).unwrap();
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    requests.await.unwrap(); // the first node has stopped
    let local = Some(r#"{"ok":{"value":7}}"#);
    let (second, requests) = node(vec![done, local]).await;
    book.write(&"n1".into(), [("client".to_string(), second)].into());
    assert_eq!(client.invoke(&WRITE).await, Outcome::Ok(Reply::Done));
    drop((client, driver)); // closes the connection, because the scripted node serves only one
    let driver = StoreDriver::new(&book, Duration::from_secs(6), 7, None);
    let replica = driver.read_replica(&"n1".into(), &Call::Read { key: 1 }).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
    assert_eq!(requests.await.unwrap().len(), 2);
}

#[tokio::test]
async fn address_that_belongs_to_another_node_is_not_used() {
    let (address, _) = node(vec![Some(r#"{"ok":"done"}"#)]).await;
    let book: AddressBook = [("n1".into(), address.clone())].into_iter().collect();
    let driver = StoreDriver::new(&book, Duration::from_millis(100), 7, None);
    book.write(&"n2".into(), [("client".to_string(), address)].into());
    let outcome = driver.client(0).unwrap().invoke(&WRITE).await;
    assert!(
        matches!(&outcome, Outcome::Fail(reason) if reason.contains("its address is unknown")),
        "{outcome:?}"
    );
}
