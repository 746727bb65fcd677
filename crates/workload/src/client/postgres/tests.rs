//! Tests how the leader is determined, and which errors are definite. Tests that need a real PostgreSQL are in
//! `tests/clients/postgres.rs`.

use tokio_postgres::error::SqlState;

use super::connection::is_rolled_back;
use super::*;
use firedrill_record::inventory::{Inventory, Node};

#[test]
fn primary_with_the_newest_timeline_leads() {
    let leader = |all: &[(u32, &str)]| {
        newest_primary(all.iter().map(|(timeline, name)| (*timeline, NodeId::new(name))).collect())
    };
    assert_eq!(leader(&[(1, "n1"), (2, "n3")]), Some("n3".into()));
    assert_eq!(leader(&[(2, "n1"), (1, "n3")]), Some("n1".into()));
    assert_eq!(leader(&[(1, "n1")]), Some("n1".into()));
    assert_eq!(leader(&[(1, "n1"), (1, "n2")]), None);
    assert_eq!(leader(&[]), None);
}

#[test]
fn only_errors_with_a_rollback_are_definite() {
    for code in ["25006", "40001", "40P01", "23505", "42P01", "53100", "57014"] {
        assert!(is_rolled_back(&SqlState::from_code(code)), "{code}");
    }
    for code in ["57P01", "57P02", "57P03", "08006", "40003", "XX000", "58030"] {
        assert!(!is_rolled_back(&SqlState::from_code(code)), "{code}");
    }
}

#[test]
fn missing_or_invalid_client_endpoint_is_reported() {
    let creation_error = |name: &str, address: &str| {
        let endpoints = [(name.to_string(), address.to_string())].into();
        let node = Node { id: "n1".into(), zone: "a".into(), endpoints };
        let login = Login::default();
        let inventory = Inventory::new(vec![node]);
        let second = Duration::from_secs(1);
        let result = Postgres::new(&(&inventory).into(), login, Model::Register, 1, second, "run");
        result.err().map(|e| e.to_string()).unwrap_or_default()
    };
    let expected = "client `postgres`: node n1 has no endpoint `client` (it has: peer)";
    assert_eq!(creation_error("peer", "127.0.0.1:1"), expected);
    let expected = "client `postgres`: node n1: its endpoint `nonsense` is not host:port";
    assert_eq!(creation_error("client", "nonsense"), expected);
}
