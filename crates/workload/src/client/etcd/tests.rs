//! Tests how the leader is determined from the members' answers, and logins. Tests that need a real etcd are in
//! `tests/clients/etcd.rs`.

use serde_json::json;

use super::*;
use firedrill_record::inventory::{Inventory, Node};
use firedrill_testkit::mock::{MockServer, Response};

/// Returns the leader. Each word of `votes` is the ID of a member, followed by that of its leader if it has one.
fn elect(votes: &str) -> Option<&str> {
    let votes = votes.split_whitespace().map(|vote| vote.split_at(1));
    identity::elect(
        votes.map(|(member, leader)| (member, Some(leader).filter(|id| !id.is_empty()))),
    )
}

#[test]
fn leader_is_followed_by_most_answering_members() {
    assert_eq!(elect("ab bb cb"), Some("b"));
    assert_eq!(elect("bc cc"), Some("c"));
}

#[test]
fn deposed_leader_is_ignored() {
    assert_eq!(elect("aa bb cb"), Some("b"));
    assert_eq!(elect("aa aa aa bb cb"), Some("b"), "proxies have no votes");
}

#[test]
fn no_leader_without_majority_or_answers() {
    assert_eq!(elect(""), None);
    assert_eq!(elect("a b cc"), None);
    assert_eq!(elect("ac bc"), None, "the leader is unreachable");
}

#[test]
fn members_are_found_by_their_urls_and_names() {
    let book = ["n1", "n2", "proxy"].map(|node| (node.into(), format!("{node}:1")));
    let listed = [("1", "one", "n1.etcd"), ("2", "n2", "localhost"), ("3", "three", "other")];
    let listed = listed.map(|(id, name, host)| {
        let peer = format!("http://{host}:2380");
        json!({"ID": id, "name": name, "peerURLs": [peer], "clientURLs": ["http://proxy:2379"]})
    });
    let nodes = identity::nodes_of(&book.into_iter().collect(), &listed);
    assert_eq!(
        nodes.into_values().collect::<Vec<_>>(),
        [Some("n1".into()), Some("n2".into()), None]
    );
}

#[test]
fn missing_client_endpoint_is_reported() {
    let node = Node {
        id: "n1".into(),
        zone: "a".into(),
        endpoints: [("peer".to_string(), "127.0.0.1:1".to_string())].into(),
    };
    let inventory = Inventory::new(vec![node]);
    let result = Etcd::new(&(&inventory).into(), Model::Register, 1, Duration::from_secs(1), "run");
    let message = result.err().map(|e| e.to_string());
    let expected = "client `etcd`: node n1 has no endpoint `client` (it has: peer)";
    assert_eq!(message.as_deref(), Some(expected));
}

/// A member that checks a password for several times as long as an operation may take, one after the other.
fn slow_member() -> MockServer {
    let processor = parking_lot::Mutex::new(());
    MockServer::start(move |request| {
        if request.path != LOGIN_PATH {
            return Response::json(json!({"header": {}}));
        }
        let _busy = processor.lock();
        std::thread::sleep(5 * OPERATION_TIMEOUT);
        Response::json(json!({"token": "t.1"}))
    })
}

const LOGIN_PATH: &str = "/v3/auth/authenticate";

const OPERATION_TIMEOUT: Duration = Duration::from_millis(100);

#[tokio::test]
async fn login_that_takes_longer_than_an_operation_succeeds() {
    let member = slow_member();
    let endpoints = [("client".to_string(), member.address().to_string())].into();
    let inventory = Inventory::new(vec![Node { id: "n1".into(), zone: "a".into(), endpoints }]);
    let etcd =
        Etcd::new(&(&inventory).into(), Model::Register, 1, OPERATION_TIMEOUT, "run").unwrap();
    let etcd = etcd.with_access(Some(("root".into(), Secret::literal("secret"))), None).unwrap();
    let clients = (0..10).map(|process| {
        let mut gateway = etcd.gateway(process).unwrap();
        async move {
            let mut attempts = 1;
            while gateway
                .post("kv/range", &json!({}), Instant::now() + OPERATION_TIMEOUT)
                .await
                .is_err()
            {
                attempts += 1;
            }
            attempts
        }
    });
    let all = tokio::time::timeout(Duration::from_secs(60), join_all(clients)).await.unwrap();
    assert!(all.iter().all(|attempts| *attempts > 1), "{all:?}");
    assert_eq!(member.requests_to(LOGIN_PATH).len(), 1);
}
