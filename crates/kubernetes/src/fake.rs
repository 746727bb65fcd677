//! Test helpers: an API server that stores one machine in memory, and a running target without agents.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::{Method, Request, Response};
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::Options;
use super::chosen::{Chosen, Pods};
use super::cluster::{Cluster, Which};
use super::discover::Found;
use super::life::Context;
use super::machines::{Commands, Held};
use super::member::Member;
use super::objects::Node;
use super::pod::State;
use super::up::RunningTarget;
use firedrill_agent::network::probe::Prober;

/// The server's only machine, and whether the server rejects changes.
#[derive(Debug, Default)]
pub(super) struct Server {
    machine: Mutex<Value>,
    pub refuses: AtomicBool,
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
        server.is_ready(true);
        server
    }

    pub fn change(&self, patch: Value) {
        merge(&mut self.machine.lock().unwrap(), &patch);
    }

    pub fn is_ready(&self, ready: bool) {
        let status = if ready { "True" } else { "False" };
        self.change(json!({"status": {"conditions": [{"type": "Ready", "status": status}]}}));
    }

    pub fn machine(&self) -> Node {
        serde_json::from_value(self.machine.lock().unwrap().clone()).unwrap()
    }

    pub fn cluster(self: &Arc<Server>) -> Cluster {
        let server = self.clone();
        let answers = move |request: Request<Body>| server.clone().answer(request);
        Cluster::of(Client::new(tower::service_fn(answers), "db"))
    }

    async fn answer(
        self: Arc<Server>,
        request: Request<Body>,
    ) -> Result<Response<Body>, kube::Error> {
        let changes = request.method() != Method::GET;
        let there = request.uri().path() == "/api/v1/nodes/n1";
        let body = request.into_body().collect().await?.to_bytes();
        let code = match (there, changes && self.refuses.load(Ordering::Relaxed)) {
            (false, _) => 404,
            (true, true) => 500,
            (true, false) => 200,
        };
        if code == 200 && changes {
            self.change(serde_json::from_slice(&body).unwrap());
        }
        let said = match code {
            200 => self.machine.lock().unwrap().clone(),
            code => json!({"status": "Failure", "message": "not now", "reason": "", "code": code}),
        };
        let body = Body::from(said.to_string().into_bytes());
        Ok(Response::builder().status(code).body(body).unwrap())
    }
}

/// A running target with these nodes, whose shutdown has begun, so that it starts no agents.
pub(super) fn up(server: &Arc<Server>, nodes: &[(&str, State)]) -> Arc<RunningTarget> {
    let cluster = server.cluster();
    let found = nodes.iter().map(|(name, state)| {
        let (node, zone) = ((*name).into(), "dc1".to_string());
        Found { node, zone, passing: false, stuck: None, state: state.clone() }
    });
    let member = |f: Found| (f.node.clone(), Member::new(f.node, f.zone, f.state));
    let options = Options {
        run: "drill-1".into(),
        folder: "/nowhere".into(),
        cluster: Which::default(),
        pods: Pods {
            chosen: Chosen::Names(vec![]),
            container: None,
            ports: vec![],
            zone_label: "zone".into(),
            zones: Default::default(),
        },
        nodes: vec![],
        forwarded: false,
        ports: Default::default(),
        ready_port: None,
        ready_timeout: Duration::from_millis(100),
        lease: Duration::from_secs(1),
        agent_image: String::new(),
        pull_policy: String::new(),
        upcoming: vec![],
        commands: Commands::default(),
        guard: None,
    };
    let ending = CancellationToken::new();
    ending.cancel();
    Arc::new(RunningTarget {
        began: tokio::time::Instant::now(),
        board: Mutex::default(),
        members: found.map(member).collect(),
        addresses: Default::default(),
        forwards: Default::default(),
        reach: Default::default(),
        book: Default::default(),
        pinned: Which::default(),
        machines: Default::default(),
        held: Held::none(None, options.ready_timeout),
        steered: Default::default(),
        selector: String::new(),
        wired: AtomicBool::new(false),
        ending,
        watching: CancellationToken::new(),
        blind: Default::default(),
        runner: Default::default(),
        stop_requested: AtomicBool::new(false),
        prober: Prober::bind().unwrap(),
        with: Context {
            pods: cluster.pods(),
            evictions: cluster.evictions(),
            events: cluster.events(),
            options,
            notices: mpsc::unbounded_channel().0,
            agents: mpsc::unbounded_channel().0,
            guests: Default::default(),
        },
        cluster,
    })
}
