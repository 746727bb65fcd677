//! Test helpers: an API server that stores one Kubernetes node in memory, and a running target without agents.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::{Method, Request, Response};
use kube::Client;
use kube::client::Body;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::Options;
use super::cluster::{Cluster, Which};
use super::discover::FoundNode;
use super::lifecycle::Context;
use super::machines::{Commands, MachineFaults};
use super::member::Member;
use super::objects::Node;
use super::pod::PodState;
use super::running_target::RunningTarget;
use super::selection::{PodSelection, PodSelector};
use firedrill_agent::network::probe::Prober;

/// The server's only Kubernetes node, and whether the server rejects changes.
#[derive(Debug, Default)]
pub(super) struct Server {
    machine: Mutex<Value>,
    pub rejects_changes: AtomicBool,
}

/// Applies a merge patch, as the API server does.
pub(super) fn merge(into: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else { return *into = patch.clone() };
    if !into.is_object() {
        *into = json!({});
    }
    for (key, value) in patch {
        match value {
            Value::Null => drop(into.as_object_mut().unwrap().remove(key)),
            value => merge(&mut into[key], value),
        }
    }
}

impl Server {
    pub fn new() -> Arc<Server> {
        let server = Arc::new(Server::default());
        server.change(json!({"metadata": {"name": "n1"}, "spec": {}}));
        server.set_ready(true);
        server
    }

    pub fn change(&self, patch: Value) {
        merge(&mut self.machine.lock(), &patch);
    }

    pub fn set_ready(&self, ready: bool) {
        let status = if ready { "True" } else { "False" };
        self.change(json!({"status": {"conditions": [{"type": "Ready", "status": status}]}}));
    }

    pub fn machine(&self) -> Node {
        serde_json::from_value(self.machine.lock().clone()).unwrap()
    }

    pub fn cluster(self: &Arc<Server>) -> Cluster {
        let server = self.clone();
        let service = move |request: Request<Body>| server.clone().respond(request);
        Cluster::from_client(Client::new(tower::service_fn(service), "db"))
    }

    async fn respond(
        self: Arc<Server>,
        request: Request<Body>,
    ) -> Result<Response<Body>, kube::Error> {
        let changes = request.method() != Method::GET;
        let exists = request.uri().path() == "/api/v1/nodes/n1";
        let body = request.into_body().collect().await?.to_bytes();
        let code = match (exists, changes && self.rejects_changes.load(Ordering::Relaxed)) {
            (false, _) => 404,
            (true, true) => 500,
            (true, false) => 200,
        };
        if code == 200 && changes {
            self.change(serde_json::from_slice(&body).unwrap());
        }
        let response = match code {
            200 => self.machine.lock().clone(),
            code => json!({"status": "Failure", "message": "not now", "reason": "", "code": code}),
        };
        let body = Body::from(response.to_string().into_bytes());
        Ok(Response::builder().status(code).body(body).unwrap())
    }
}

/// A running target with these nodes, whose shutdown has begun, so that it starts no agents.
pub(super) fn running_target(
    server: &Arc<Server>,
    nodes: &[(&str, PodState)],
) -> Arc<RunningTarget> {
    let cluster = server.cluster();
    let found = nodes.iter().map(|(name, state)| {
        let (node, zone) = ((*name).into(), "dc1".to_string());
        FoundNode {
            node,
            zone,
            has_generated_name: false,
            pending_reason: None,
            state: state.clone(),
            origin: Default::default(),
        }
    });
    let member = |f: FoundNode| (f.node.clone(), Member::new(f.node, f.zone, f.state));
    let options = Options {
        run: "drill-1".into(),
        folder: "/nowhere".into(),
        cluster: Which::default(),
        pods: PodSelection {
            sources: vec![PodSelector::Names(vec![]).into()],
            zone_label: "zone".into(),
            zones: Default::default(),
        },
        nodes: vec![],
        forwarded: false,
        ports: Default::default(),
        entry_point: None,
        ready_timeout: Duration::from_millis(100),
        lease: Duration::from_secs(1),
        agent_image: String::new(),
        pull_policy: String::new(),
        upcoming: vec![],
        commands: Commands::default(),
        guard: None,
        scaled_groups: vec![],
        other_clients: vec![],
        client_timeout: Duration::ZERO,
    };
    let shutdown = CancellationToken::new();
    shutdown.cancel();
    Arc::new(RunningTarget {
        traffic: Default::default(),
        calls: Default::default(),
        started_at: tokio::time::Instant::now(),
        event_queue: Mutex::default(),
        members: found.map(member).collect(),
        origins: Default::default(),
        addresses: Default::default(),
        forwards: Default::default(),
        routing: Default::default(),
        pod_counts: Default::default(),
        book: Default::default(),
        pinned: Which::default(),
        machine_zones: Default::default(),
        machine_faults: MachineFaults::new(None, options.ready_timeout),
        controller_changes: Default::default(),
        label_selector: String::new(),
        network_agents_needed: AtomicBool::new(false),
        shutdown,
        watch_token: CancellationToken::new(),
        watch_interrupted: Default::default(),
        runner: Default::default(),
        stop_requested: AtomicBool::new(false),
        prober: Prober::bind().unwrap(),
        context: Context {
            pods: cluster.pods(),
            evictions: cluster.evictions(),
            events: cluster.events(),
            options,
            notices: mpsc::unbounded_channel().0,
            agents: mpsc::unbounded_channel().0,
            added_pods: Default::default(),
        },
        cluster,
    })
}
