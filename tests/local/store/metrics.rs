//! Tests the metrics that a node returns on its port for clients.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use firedrill_record::history::Call;

use super::cluster::{Cluster, persist, until};

/// Sends an HTTP request, and returns the status line and the body.
fn get(cluster: &Cluster, node: usize, path: &str) -> Option<(String, String)> {
    let mut stream = TcpStream::connect(cluster.client_address(node)).ok()?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: n\r\nAccept: */*\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.lines().next()?.into(), body.into()))
}

/// The sum of all series of a metric with this text in their labels. `None`: the node does not answer.
fn value(cluster: &Cluster, node: usize, metric: &str, labels: &str) -> Option<f64> {
    let (_, body) = get(cluster, node, "/metrics")?;
    let lines = body.lines().filter(|line| {
        let rest = line.strip_prefix(metric);
        rest.is_some_and(|rest| rest.starts_with([' ', '{'])) && line.contains(labels)
    });
    Some(lines.map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum())
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_show_requests_and_reachable_members() {
    let cluster = Cluster::start(3, &[]).await;
    let mut client = cluster.client(1);
    for value in 0..5 {
        persist(&mut *client, Call::Write { key: 1, value }).await;
    }
    let total = |metric: &str, labels: &str| -> f64 {
        cluster.all().iter().filter_map(|node| value(&cluster, *node, metric, labels)).sum()
    };
    let written = "request=\"write\",result=\"ok\"";
    assert!(total("firedrill_store_requests_total", written) >= 5.0);
    let measured = total("firedrill_store_request_duration_seconds_count", "write");
    assert!(measured >= 5.0, "{measured}");
    until("one member leads and hears three", || {
        total("firedrill_store_is_leader", "") == 1.0
            && total("firedrill_store_heard_members", "") == 3.0
    })
    .await;
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];
    cluster.kill(follower);
    until("the leader hears two", || total("firedrill_store_heard_members", "") == 2.0).await;
    assert!(total("firedrill_store_term", "") >= 1.0);
    assert!(value(&cluster, leader, "firedrill_store_commit_index", "").unwrap() >= 1.0);
    let (status, _) = get(&cluster, leader, "/").unwrap();
    assert_eq!(status, "HTTP/1.1 404 Not Found");
}

#[tokio::test(flavor = "multi_thread")]
async fn promtool_accepts_the_metrics() {
    let mut promtool = Command::new("promtool");
    promtool.args(["check", "metrics"]).stdin(Stdio::piped()).stderr(Stdio::piped());
    let Ok(mut promtool) = promtool.stdout(Stdio::piped()).spawn() else {
        println!("skipped: promtool is not installed (Debian: prometheus)");
        return;
    };
    let cluster = Cluster::start(1, &[]).await;
    let (status, metrics) = get(&cluster, 0, "/metrics").unwrap();
    assert_eq!(status, "HTTP/1.1 200 OK");
    promtool.stdin.take().unwrap().write_all(metrics.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && text.is_empty(), "{text}\n{metrics}");
}
