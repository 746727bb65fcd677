//! Tests of the changes of Kubernetes nodes.

use std::sync::atomic::Ordering;

use serde_json::json;

use super::*;
use crate::drill::fake::Server;

fn requests_for(closed: bool, command: Option<&CommandPair>) -> BTreeMap<String, MachineRequest> {
    let settings = MachineSettings { closed, ..MachineSettings::default() };
    let request = MachineRequest { settings, command: command.cloned(), ..Default::default() };
    BTreeMap::from([("n1".to_string(), request)])
}

fn is_closed(server: &Server) -> bool {
    server.machine().spec.unwrap_or_default().unschedulable == Some(true)
}

#[tokio::test]
async fn next_change_retries_a_failed_uncordon() {
    let server = Server::new();
    let api = server.cluster().machines();
    let node = NodeId::from("a");
    let faults = MachineFaults::new(None, Duration::ZERO);
    faults.request(&api, "r", &node, requests_for(true, None)).await.unwrap();
    assert!(is_closed(&server) && faults.is_requested("n1"));
    server.rejects_changes.store(true, Ordering::Relaxed);
    let error = faults.request(&api, "r", &node, BTreeMap::new()).await.unwrap_err().to_string();
    assert!(error.contains("Kubernetes node n1: not now") && is_closed(&server), "{error}");
    server.rejects_changes.store(false, Ordering::Relaxed);
    faults.request(&api, "r", &node, BTreeMap::new()).await.unwrap();
    assert!(!is_closed(&server) && faults.requests_of(&node).is_empty());
}

#[tokio::test]
async fn late_machine_is_reported_until_ready() {
    let server = Server::new();
    let api = server.cluster().machines();
    let node = NodeId::from("a");
    let faults = MachineFaults::new(None, Duration::ZERO);
    let [inject, heal] = ["true", "echo"].map(|command| vec![command.to_string()]);
    let off = CommandPair { inject, heal };
    faults.request(&api, "r", &node, requests_for(true, Some(&off))).await.unwrap();
    server.set_ready(false);
    let error = faults.request(&api, "r", &node, BTreeMap::new()).await.unwrap_err().to_string();
    assert!(error.contains("Ready is False") && !is_closed(&server), "{error}");
    assert!(faults.unready_machines().await[0].contains("though `echo` ran"));
    server.set_ready(true);
    faults.request(&api, "r", &node, BTreeMap::new()).await.unwrap();
    assert!(faults.unready_machines().await.is_empty());
}

#[tokio::test]
async fn heal_does_not_apply_a_refused_cordon() {
    let server = Server::new();
    let api = server.cluster().machines();
    let nodes = ["a", "b"].map(NodeId::from);
    let faults = MachineFaults::new(None, Duration::ZERO);
    server.rejects_changes.store(true, Ordering::Relaxed);
    for node in &nodes {
        faults.request(&api, "r", node, requests_for(true, None)).await.unwrap_err();
    }
    server.rejects_changes.store(false, Ordering::Relaxed);
    for node in &nodes {
        faults.request(&api, "r", node, BTreeMap::new()).await.unwrap();
        assert!(!is_closed(&server));
    }
}

#[tokio::test]
async fn uncordon_by_a_user_is_reported_and_stays() {
    let server = Server::new();
    let api = server.cluster().machines();
    let nodes = ["a", "b"].map(NodeId::from);
    let faults = MachineFaults::new(None, Duration::ZERO);
    for node in &nodes {
        faults.request(&api, "r", node, requests_for(true, None)).await.unwrap();
    }
    server.change(json!({"spec": {"unschedulable": null}}));
    for node in &nodes {
        faults.request(&api, "r", node, BTreeMap::new()).await.unwrap();
        assert!(!is_closed(&server));
    }
    let lapses = faults.lapses.take();
    assert!(lapses.len() == 1 && lapses[0].ends_with("n1 is not cordoned any more"));
    assert!(!ownership::is_marked(&server.machine()));
}

#[tokio::test]
async fn machine_that_returns_before_its_heal_is_reported() {
    let server = Server::new();
    let api = server.cluster().machines();
    let node = NodeId::from("a");
    let faults = MachineFaults::new(None, Duration::ZERO);
    let off = CommandPair { inject: vec!["true".into()], heal: vec!["true".into()] };
    faults.request(&api, "r", &node, requests_for(false, Some(&off))).await.unwrap();
    faults.check(&api).await; // the cluster has not noticed the loss yet
    server.set_ready(false);
    faults.await_loss(&api, "n1").await.unwrap();
    server.set_ready(true);
    faults.request(&api, "r", &node, BTreeMap::new()).await.unwrap();
    let lapses = faults.lapses.take();
    assert!(lapses.len() == 1 && lapses[0].ends_with("n1 is ready again"), "{lapses:?}");
}

#[tokio::test]
async fn error_of_the_api_server_does_not_show_that_a_kubernetes_node_is_lost() {
    for (code, is_lost) in [(503, false), (403, false), (404, true)] {
        let respond = move |_| async move {
            let body = kube::client::Body::from(
                json!({"status": "Failure", "code": code}).to_string().into_bytes(),
            );
            hyper::Response::builder().status(code).body(body)
        };
        let api = Api::all(kube::Client::new(tower::service_fn(respond), "db"));
        assert_eq!(
            wait_for_readiness(&api, "n1", false, Duration::ZERO).await.is_ok(),
            is_lost,
            "{code}"
        );
    }
}
