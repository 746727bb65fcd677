//! Tests how nodes start and stop: clear error messages, clean shutdowns, truncated and corrupt logs.

use std::io::Write;
use std::process::{Command, Stdio};

use firedrill_record::history::{Call, Outcome, Reply};

use super::cluster::Cluster;
use super::durability::{NOTHING, insert, missing};

/// Runs a node that must refuse to start. Returns its exit code and error message.
fn refused(command: &mut Command) -> (Option<i32>, String) {
    let output = command.stderr(Stdio::piped()).stdout(Stdio::piped()).output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_stops_a_node_without_data_loss() {
    let cluster = Cluster::start(3, &[]).await;
    let acknowledged = insert(&cluster, 1, 10).await;
    for node in 0..3 {
        assert_eq!(cluster.terminate(node).code(), Some(0));
    }
    (0..3).for_each(|node| cluster.spawn(node));
    cluster.ready().await;
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_last_log_entry_is_discarded() {
    let cluster = Cluster::start(1, &[]).await;
    let acknowledged = insert(&cluster, 1, 10).await;
    cluster.kill(0);
    let path = cluster.folder.path().join("n1/log");
    let before = std::fs::read(&path).unwrap();
    let mut file = std::fs::File::options().append(true).open(&path).unwrap();
    file.write_all(b"0badc0de {\"entry\":{\"log_id\"").unwrap();
    cluster.spawn(0);
    cluster.ready().await;
    assert_eq!(cluster.elements(1).await, acknowledged);
    let after = std::fs::read(&path).unwrap();
    assert!(after.starts_with(&before) && !String::from_utf8_lossy(&after).contains("0badc0de"));
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_log_is_reported_as_one_clear_error() {
    let cluster = Cluster::start(1, &[]).await;
    insert(&cluster, 1, 10).await;
    cluster.kill(0);
    let path = cluster.folder.path().join("n1/log");
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(&path, bytes).unwrap();
    let (code, output) = refused(&mut cluster.command(0));
    assert_eq!(code, Some(2));
    assert_eq!(output.lines().count(), 1, "{output}");
    assert!(output.contains(path.to_str().unwrap()) && output.contains("corrupt record at byte"));
}

#[tokio::test(flavor = "multi_thread")]
async fn used_port_used_folder_and_unknown_bug_are_reported() {
    let cluster = Cluster::start(1, &[]).await;
    let (code, output) = refused(&mut cluster.command(0));
    assert_eq!(code, Some(2));
    assert!(output.contains("cannot listen on") && output.contains("for clients"), "{output}");
    let elsewhere = ["--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"];
    let args = ["store", "--name", "n1", "--member", "n1=127.0.0.1:1"];
    let firedrill = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_firedrill"));
        command.args(args).args(elsewhere);
        command
    };
    let (code, output) = refused(firedrill().arg("--data").arg(cluster.folder.path().join("n1")));
    assert_eq!(code, Some(2));
    assert!(output.contains("in use by another process"), "{output}");
    let (code, output) = refused(firedrill().args(["--data", "/dev/null/x"]));
    assert_eq!(code, Some(2));
    assert!(output.contains("/dev/null/x"), "{output}");
    let (code, output) = refused(firedrill().args(["--data", "/dev/null/x", "--bug", "early-akc"]));
    assert_eq!(code, Some(2));
    assert!(output.contains("early-akc") && output.contains("early-ack"), "{output}");
    let (code, output) = refused(firedrill().args(["--data", "x", "--member", "n1=127.0.0.1:2"]));
    assert_eq!(code, Some(2));
    assert!(output.contains("a member is named twice"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unsent_operation_fails_and_sent_one_is_unknown() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let mut client = cluster.client(1);
    assert_eq!(client.invoke(&Call::Write { key: 1, value: 1 }).await, Outcome::Ok(Reply::Done));
    cluster.net.isolate(&[0, 1, 2]);
    let others = cluster.others(leader);
    others.iter().for_each(|other| cluster.kill(*other));
    let Outcome::Unknown(reason) = client.invoke(&Call::Write { key: 1, value: 2 }).await else {
        panic!("a leader without a majority cannot know");
    };
    assert!(reason.starts_with("time-out after 5s; sent to n"), "{reason}");
    cluster.kill(leader);
    let Outcome::Fail(reason) = cluster.client(2).invoke(&Call::Write { key: 1, value: 3 }).await
    else {
        panic!("nobody was there to send it to");
    };
    assert!(reason.contains("never sent within 5s"), "{reason}");
}
