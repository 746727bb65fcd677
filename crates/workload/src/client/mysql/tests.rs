//! Tests how the primary, the members and their states follow from the servers' reports, and what a lost connection
//! means. Tests that need real servers are in `tests/clients/mysql`.

use tokio::io::{AsyncWriteExt, duplex};

use super::position::Position;
use super::protocol::{Packets, Session};
use super::status::{Fields, Role};
use super::*;
use firedrill_core::address_book::Location;

/// A writable MariaDB server with this `server_id`, and further variables.
fn server(id: &str, more: &[(&str, &str)]) -> Status {
    let variables = [("server_id", id), ("version", "10.11.6-MariaDB"), ("hostname", id)];
    let variables = Fields::new(variables.into_iter().chain(more.iter().copied()));
    let role = Role { variables, galera: None, channels: Some(vec![]) };
    let position = Position::mariadb("0-1-10", "");
    Status { role, position, replicas: Some(0), ..Status::default() }
}

/// A replica without `read_only`, which lacks one transaction.
fn replica(id: &str, source: &str, more: &[(&str, &str)]) -> Status {
    let running = [("Slave_IO_Running", "Yes"), ("Slave_SQL_Running", "Yes")];
    let channel = running.into_iter().chain([("Master_Server_Id", source)]);
    let mut status = server(id, &[]);
    status.role.channels = Some(vec![Fields::new(channel.chain(more.iter().copied()))]);
    Status { position: Position::mariadb("", "0-1-9"), ..status }
}

fn galera(id: &str, more: &[(&str, &str)]) -> Status {
    let synced = [
        ("wsrep_cluster_status", "Primary"),
        ("wsrep_local_state_comment", "Synced"),
        ("wsrep_ready", "ON"),
        ("wsrep_cluster_state_uuid", "a"),
        ("wsrep_cluster_size", "2"),
        ("wsrep_last_committed", "7"),
    ];
    let mut status = server(id, &[]);
    status.role.galera = Some(Fields::new(synced.into_iter().chain(more.iter().copied())));
    status.role.channels = None;
    status
}

/// Containers n1 to n4. The first ones answer with these reports.
fn topology(statuses: &[Status], in_use: Option<&str>) -> (Topology, AddressBook) {
    let book = AddressBook::default();
    for number in 1..=4 {
        let node = NodeId::new(format!("n{number}"));
        book.write(&node, Default::default());
        let hosts = [[198, 51, 100, number].into()].into();
        book.write_location(&node, Location::new(hosts, Default::default(), Default::default()));
    }
    let nodes = book.nodes().into_iter().zip(statuses);
    let reports = nodes.map(|(node, status)| Report::new(&book, &node, Ok(status.clone())));
    (Topology::new(reports.collect(), in_use.map(NodeId::new)), book)
}

/// Asserts the leader, and the start of each node's lag or state.
#[track_caller]
fn assert_states(statuses: &[Status], leader: Option<&str>, expected: &[&str]) {
    let (topology, _) = topology(statuses, None);
    assert_eq!(topology.leader(), leader.map(NodeId::new));
    for (report, expected) in topology.reports.iter().zip(expected) {
        let state = topology.lag(report).map_or_else(|s| s.describe(), |lag| lag.0.to_string());
        assert!(state.starts_with(expected), "{}: {state}", report.node);
    }
}

#[test]
fn replica_is_never_the_primary() {
    let chain = [replica("2", "1", &[]), server("1", &[]), replica("3", "2", &[])];
    assert_states(&chain, Some("n2"), &["1", "0", "1"]);
    let stopped = replica("2", "1", &[("Slave_IO_Running", "No"), ("Slave_SQL_Running", "No")]);
    let read_only = server("3", &[("read_only", "NO_LOCK")]);
    assert_states(&[stopped, read_only], None, &["behind: there is no single primary"; 2]);
}

#[test]
fn problem_of_a_replica_is_reported() {
    let connecting = [("Slave_IO_Running", "Connecting"), ("Last_IO_Error", "refused")];
    let errant =
        Status { position: Position::mariadb("0-2-11", "0-1-10"), ..replica("2", "1", &[]) };
    let incomparable = Status { position: None, ..replica("2", "1", &[]) };
    for (replica, expected) in [
        (replica("2", "1", &connecting), "behind: its I/O thread is not connected: refused"),
        (replica("2", "1", &[("Slave_SQL_Running", "No")]), "behind: its SQL thread has stopped"),
        (replica("2", "9", &[]), "behind: it does not replicate from the primary n1"),
        (replica("2", "2", &[]), "behind: it does not replicate from the primary n1"),
        (server("2", &[("read_only", "ON")]), "behind: it does not replicate from the primary n1"),
        (errant, "behind: it has errant transactions of server 2"),
        (incomparable, "unknown: its position cannot be compared"),
        (server("2", &[("read_only", "ON"), ("group_replication_group_name", "g")]), "unknown"),
    ] {
        assert_states(&[server("1", &[]), replica], Some("n1"), &["0", expected]);
    }
    let alone = Status { has_fallen_back: true, ..server("1", &[]) };
    assert_states(&[alone], Some("n1"), &["behind: semi-synchronous replication has fallen back"]);
}

#[test]
fn primary_with_more_replicas_leads() {
    let two = [server("1", &[]), server("2", &[])];
    assert_states(&two, None, &["behind: there is no single primary"; 2]);
    let error = topology(&two, None).0.check_single_primary().unwrap_err().to_string();
    assert!(error.starts_with("both n1 and n2 accept writes"), "{error}");
    let second = "behind: it accepts writes like a primary, but the primary is n2";
    let three = [server("1", &[]), server("2", &[]), replica("3", "2", &[])];
    assert_states(&three, Some("n2"), &[second, "0", "1"]);
}

#[test]
fn missing_privilege_is_unknown() {
    let mut hidden = server("1", &[]);
    hidden.role.channels = None;
    let remedy = "`user` may not see whether the server is a replica; run `GRANT REPLICA MONITOR";
    let own = format!("unknown: {remedy}");
    let other = format!("unknown: n1: {remedy}");
    assert_states(&[hidden.clone(), replica("2", "1", &[])], None, &[&own, &other]);
    assert_states(&[hidden], Some("n1"), &[&own]);
}

#[test]
fn members_of_galera_must_be_synced_in_one_component() {
    let both = [galera("1", &[]), galera("2", &[("wsrep_last_committed", "5")])];
    assert_states(&both, Some("n1"), &["0", "2"]);
    assert_eq!(topology(&both, Some("n2")).0.leader(), Some("n2".into()));
    assert!(topology(&both, None).0.check_single_primary().is_ok());
    let state = "wsrep_local_state_comment";
    let not_synced = "behind: it is not a synced member";
    for (field, leader, expected) in [
        (("wsrep_cluster_status", "non-Primary"), Some("n2"), not_synced),
        ((state, "Joined"), Some("n2"), not_synced),
        ((state, "Donor/Desynced"), Some("n1"), "behind: its state in Galera is Donor"),
        (("wsrep_cluster_size", "1"), Some("n1"), "behind: the Galera cluster has several"),
        (("wsrep_cluster_state_uuid", "b"), None, "behind: there is no single primary"),
    ] {
        assert_states(&[galera("1", &[field]), galera("2", &[])], leader, &[expected]);
    }
    let with_replica = [galera("1", &[]), galera("2", &[]), replica("3", "2", &[])];
    assert_states(&with_replica, Some("n1"), &["0", "0", "1"]);
}

#[test]
fn proxy_is_not_a_member() {
    let members = |statuses: &[Status]| {
        let (topology, book) = topology(statuses, None);
        let members = topology.members(&book).into_iter();
        members.map(|(node, kind)| format!("{node} {kind:?}")).collect::<Vec<_>>().join(", ")
    };
    let proxy = "unknown: another server answers";
    for peer in ["198.51.100.1", "shop-n1-1.shop_default"] {
        let statuses = [Status { peer: peer.into(), ..server("1", &[]) }, server("1", &[])];
        assert_states(&statuses, Some("n2"), &[proxy, "0"]);
        assert_eq!(members(&statuses), "n1 Outsider, n2 Replica, n3 Outsider, n4 Outsider");
        assert_states(&statuses[..1], None, &[proxy]);
    }
    assert_states(&[server("1", &[("hostname", "n3")])], Some("n3"), &[proxy]);
    assert_states(&[server("1", &[]), server("1", &[])], None, &["unknown: two nodes reach"; 2]);
    // A node without the port may be the replica that the primary reports, or may hide.
    for replicas in [Some(1), None] {
        assert_eq!(members(&[Status { replicas, ..server("1", &[]) }]), "n1 Replica");
    }
}

/// Carries out a call with a server that fails at the first statement that begins with `last`: with this error, or else
/// by closing the connection.
async fn outcome(call: &Call, last: &'static str, error: Option<u16>, is_galera: bool) -> Outcome {
    let (client, stream) = duplex(4096);
    tokio::spawn(async move {
        let mut server = Packets { stream, sequence: 0 };
        while let Ok(query) = server.read().await {
            if query[1..].starts_with(last.as_bytes()) {
                let Some(code) = error else { return };
                server
                    .write(&[&[0xff], &code.to_le_bytes()[..], b"#HY000no"].concat())
                    .await
                    .unwrap();
                return server.stream.shutdown().await.unwrap();
            }
            let answer: &[&[u8]] = if query[1..].starts_with(b"SELECT") {
                &[&[1], &[0; 5], &[0xfe], b"\x010", &[0xfe]]
            } else {
                &[&[0, 1]]
            };
            for packet in answer {
                server.write(packet).await.unwrap();
            }
            server.sequence = 0;
        }
    });
    let mut session = Session::new(Box::new(client));
    session.is_galera = is_galera;
    let deadline = Instant::now() + Duration::from_secs(1);
    Objects::new("db", "run").execute_call(session, call, deadline, || ()).await.0
}

#[tokio::test(start_paused = true)]
async fn outcome_is_unknown_only_after_the_statement_that_commits() {
    let write = Call::Write { key: 0, value: 1 };
    let transfer = Call::Transfer { from: 0, to: 1, amount: 1 };
    for (call, last, error, is_galera, is_unknown) in [
        (&write, "SELECT", None, false, false),
        (&write, "INSERT", None, false, true),
        (&write, "INSERT", Some(1290), false, false),
        (&write, "INSERT", Some(1317), false, true),
        (&transfer, "UPDATE", None, false, false),
        (&transfer, "UPDATE", Some(1213), true, false),
        (&transfer, "COMMIT", None, false, true),
        (&transfer, "COMMIT", Some(1180), false, true),
        (&transfer, "COMMIT", Some(1213), true, true),
        (&Call::Read { key: 0 }, "SELECT", None, false, false),
    ] {
        let outcome = outcome(call, last, error, is_galera).await;
        assert!(!outcome.is_ok(), "{last} {error:?}");
        assert_eq!(matches!(outcome, Outcome::Unknown(_)), is_unknown, "{last}: {outcome:?}");
    }
}
