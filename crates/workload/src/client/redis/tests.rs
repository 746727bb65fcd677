//! Tests how the leader is determined, and which errors are definite. Tests that need a real Redis are in
//! `tests/clients/redis.rs`.

use ::redis::{ErrorKind, RedisError};

use super::connect::Role;
use super::directory::{majority, primary_with_most_replicas};
use super::objects::is_refusal;
use super::*;
use firedrill_record::inventory::{Inventory, Node};

fn names(named: &[&str]) -> Vec<String> {
    named.iter().map(ToString::to_string).collect()
}

#[test]
fn most_sentinels_determine_the_primary() {
    assert_eq!(majority(&names(&["a", "b", "b"])), Some("b"));
    assert_eq!(majority(&names(&["a"])), Some("a"));
    assert_eq!(majority(&names(&["a", "b"])), None);
    assert_eq!(majority(&[]), None);
}

#[test]
fn primary_with_the_most_replicas_leads() {
    let primary = |name: &str, replicas| (NodeId::new(name), Role::Primary(replicas));
    let replica = (NodeId::new("n3"), Role::Replica);
    let leader = |roles: &[_]| primary_with_most_replicas(roles).map(|node| node.to_string());
    assert_eq!(leader(&[primary("n1", 0), primary("n2", 1), replica.clone()]), Some("n2".into()));
    assert_eq!(leader(&[primary("n1", 0), replica.clone()]), Some("n1".into()));
    assert_eq!(leader(&[primary("n1", 1), primary("n2", 1)]), None);
    assert_eq!(leader(&[replica]), None);
}

#[test]
fn only_refusals_before_execution_are_definite() {
    let error = |code: &str| ::redis::make_extension_error(code.into(), Some("why".into()));
    for code in ["READONLY", "LOADING", "NOREPLICAS", "MASTERDOWN", "OOM"] {
        assert!(is_refusal(&error(code)), "{code}");
    }
    for code in ["ERR", "UNBLOCKED", "PROXYERR"] {
        assert!(!is_refusal(&error(code)), "{code}");
    }
    assert!(!is_refusal(&RedisError::from((ErrorKind::Io, "broken pipe"))));
}

#[test]
fn missing_redis_endpoint_is_reported() {
    let node = |endpoint: &str| Node {
        id: "n1".into(),
        zone: "a".into(),
        endpoints: [(endpoint.to_string(), "127.0.0.1:1".to_string())].into(),
    };
    let mut options = Options::default();
    let error_with = |options: &Options, endpoint| {
        let inventory = Inventory::new(vec![node(endpoint)]);
        let result =
            Redis::new(&(&inventory).into(), options.clone(), Duration::from_secs(1), "run");
        result.err().map(|e| e.to_string()).unwrap_or_default()
    };
    let creation_error = |endpoint| error_with(&Options::default(), endpoint);
    let expected = "client `redis`: node n1 has no endpoint `client` or `sentinel` (it has: peer)";
    assert_eq!(creation_error("peer"), expected);
    let expected = "client `redis`: no node has an endpoint `client`";
    assert_eq!(creation_error("sentinel"), expected);
    assert_eq!(creation_error("client"), "");
    options.sentinel.username = Some("sentry".into());
    let expected = "`sentinel` has a login, but no node has an endpoint `sentinel`";
    assert_eq!(error_with(&options, "client"), format!("client `redis`: {expected}"));
}
