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

use crate::Options;
use crate::api::cluster::{Cluster, Which};
use crate::changes::machines::Commands;
use crate::drill::running_target::RunningTarget;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::Node;
use crate::objects::pod::PodState;
use crate::objects::selection::{PodSelection, PodSelector};

/// The server's only Kubernetes node, and whether the server rejects changes.
#[derive(Debug, Default)]
pub(crate) struct Server {
    machine: Mutex<Value>,
    pub rejects_changes: AtomicBool,
}

/// Applies a merge patch, as the API server does.
pub(crate) fn merge(into: &mut Value, patch: &Value) {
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
pub(crate) fn running_target(
    server: &Arc<Server>,
    nodes: &[(&str, PodState)],
) -> Arc<RunningTarget> {
    target_of(server, nodes, |_| {})
}

/// The same with a new server, and with a change of its settings.
pub(crate) fn changed_target(
    nodes: &[(&str, PodState)],
    change: impl FnOnce(&mut Context),
) -> Arc<RunningTarget> {
    target_of(&Server::new(), nodes, change)
}

fn target_of(
    server: &Arc<Server>,
    nodes: &[(&str, PodState)],
    change: impl FnOnce(&mut Context),
) -> Arc<RunningTarget> {
    let cluster = server.cluster();
    let member = |(name, state): &(&str, PodState)| {
        let mut member = Member::new((*name).into(), "dc1".into(), state.clone());
        member.origin.workload = Some(("Deployment".into(), "web".into()));
        ((*name).into(), member)
    };
    let options = Options {
        run: "drill-1".into(),
        log_folder: None,
        quotes_logs: true,
        cluster: Which::default(),
        pods: PodSelection {
            may_scale_to_zero: false,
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
        loses_zones: false,
        grace_period: Duration::from_secs(50),
        fenced: [].into(),
        needs_traffic: false,
        commands: Commands::default(),
        guard: None,
        scaled_groups: vec![],
        other_clients: vec![],
        client_timeout: Duration::ZERO,
    };
    let mut context = Context {
        cluster,
        options,
        members: nodes.iter().map(member).collect(),
        added_pods: Default::default(),
        agents: firedrill_platform::agents::Agents::new().unwrap().0,
        notices: mpsc::unbounded_channel().0,
        machine_zones: Default::default(),
        label_selector: String::new(),
        watch_token: CancellationToken::new(),
        watch_interrupted: Default::default(),
        silence: Default::default(),
    };
    context.agents.close();
    change(&mut context);
    Arc::new(RunningTarget::new(context, Default::default(), Default::default()))
}
