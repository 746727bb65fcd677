//! Events on the pods, Kubernetes nodes and controllers that a drill affects, so that an on-call engineer sees the
//! drill in `kubectl describe`.
//!
//! Invariant: the drill never waits for an Event. One that cannot be written in time, or is forbidden, is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kube::Api;
use kube::api::PostParams;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::api::cluster::Cluster;
use crate::changes::controller;
use crate::error::ApiError;
use crate::objects::Event;
use crate::objects::namespace::{ControllerId, NamespaceId};
use firedrill_core::runtime;
use firedrill_record::history::FaultSpan;

/// The maximum number of Events in the queue. More are dropped.
const QUEUE_CAPACITY: usize = 256;
/// How long the API server may take to write one Event.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the last Events may take at the end of a drill.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum length of a message in bytes, set by the API.
const MESSAGE_MAX: usize = 1024;

/// An object that a fault affects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    /// A pod, with its name and its uid.
    Pod(NamespaceId, String, String),
    /// A Kubernetes node.
    Machine(String),
    /// The controller of the nodes' pods.
    Controller(ControllerId),
}

/// An Event in the queue.
#[derive(Debug)]
struct QueuedEvent {
    object: Object,
    healed: bool,
    message: String,
}

/// The queue of Events.
#[derive(Debug)]
pub(crate) struct EventQueue {
    sender: mpsc::Sender<QueuedEvent>,
    writer: JoinHandle<()>,
    run: String,
    /// The objects other than pods that each active fault affects.
    objects_by_fault: Mutex<BTreeMap<u32, BTreeSet<Object>>>,
}

impl EventQueue {
    /// Starts to write queued Events. `run` is the drill's id.
    pub fn start(cluster: Cluster, run: String) -> EventQueue {
        let (sender, mut receiver) = mpsc::channel::<QueuedEvent>(QUEUE_CAPACITY);
        let run_id = run.clone();
        let writer = runtime::spawn(async move {
            let mut logged_kinds = BTreeSet::new();
            while let Some(item) = receiver.recv().await {
                let written = timeout(WRITE_TIMEOUT, write(&cluster, &item, &run_id)).await;
                let error = match written {
                    Ok(Ok(())) => continue,
                    Ok(Err(e)) => ApiError::from(e),
                    Err(_) => ApiError::Timeout(WRITE_TIMEOUT),
                };
                let kind = match &item.object {
                    Object::Pod(..) => "the pods",
                    Object::Machine(_) => "the Kubernetes nodes",
                    Object::Controller(..) => "what keeps the pods",
                };
                if logged_kinds.insert(kind) {
                    tracing::info!("no Events on {kind}: {error}"); // log it only once
                }
            }
        });
        EventQueue { sender, writer, run, objects_by_fault: Mutex::default() }
    }

    /// Queues an Event on each of these pods, and on the other objects that the fault affects. After the heal, these
    /// are the same as when the fault started. Never waits.
    pub fn push(
        &self,
        span: &FaultSpan,
        pods: Vec<Object>,
        others: impl FnOnce() -> BTreeSet<Object>,
    ) {
        let FaultSpan { id: fault, what, .. } = span;
        let healed = span.healed.is_some();
        let mut all = self.objects_by_fault.lock();
        let others = if healed {
            all.remove(fault).unwrap_or_default()
        } else {
            let others = others();
            all.insert(*fault, others.clone());
            others
        };
        let suffix = if healed { " is healed" } else { "" };
        let message = format!("firedrill, drill {}, fault {}{suffix}: {what}", self.run, fault + 1);
        for object in pods.into_iter().chain(others) {
            // The queue is full if the API server is unreachable, or if there are more Events than a reader needs.
            // Drop this one.
            let _ = self.sender.try_send(QueuedEvent { object, healed, message: message.clone() });
        }
    }

    /// Waits a short time for the queued Events.
    pub async fn flush(event_queue: Arc<EventQueue>) {
        let Ok(EventQueue { sender, mut writer, .. }) = Arc::try_unwrap(event_queue) else {
            return;
        };
        drop(sender);
        if timeout(FLUSH_TIMEOUT, &mut writer).await.is_err() {
            writer.abort();
        }
    }
}

async fn write(cluster: &Cluster, queued: &QueuedEvent, run: &str) -> Result<(), kube::Error> {
    let (version, kind, namespace, name, uid) = match &queued.object {
        // The node had no pod.
        Object::Pod(_, _, uid) if uid.is_empty() => return Ok(()),
        Object::Pod(namespace, name, uid) => {
            ("v1", "Pod", Some(namespace.name.as_str()), name, uid.clone())
        }
        // Kubelets use the node's name as its uid in Events. This needs no permission to read the node.
        Object::Machine(name) => ("v1", "Node", None, name, name.clone()),
        Object::Controller(ControllerId { namespace, kind, name }) => {
            let status = controller::read_status(&cluster.at(namespace), *kind, name).await?;
            ("apps/v1", kind.name(), Some(namespace.name.as_str()), name, status.uid().to_string())
        }
    };
    let reference = json!({
        "apiVersion": version, "kind": kind, "namespace": namespace, "name": name, "uid": uid,
    });
    let Some(event) = event(&reference, queued, run, SystemTime::now()) else { return Ok(()) };
    // Events on cluster-wide objects belong to the default namespace.
    let event_namespace = namespace.unwrap_or("default");
    let events: Api<Event> = Api::namespaced(cluster.events().into_client(), event_namespace);
    events.create(&PostParams::default(), &event).await.map(drop)
}

fn event(reference: &Value, queued: &QueuedEvent, run: &str, now: SystemTime) -> Option<Event> {
    let (reason, kind) =
        if queued.healed { ("FaultHealed", "Normal") } else { ("FaultInjected", "Warning") };
    let message = &queued.message[..queued.message.floor_char_boundary(MESSAGE_MAX)];
    let timestamp = humantime::format_rfc3339_seconds(now).to_string();
    let name = reference["name"].as_str().unwrap_or_default();
    let event = json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": format!("{name}.firedrill-")},
        "involvedObject": reference,
        "type": kind,
        "reason": reason,
        "message": message,
        "action": "Drill",
        "count": 1,
        "firstTimestamp": timestamp,
        "lastTimestamp": timestamp,
        "eventTime": humantime::format_rfc3339_micros(now).to_string(),
        "source": {"component": "firedrill"},
        "reportingComponent": "firedrill",
        "reportingInstance": run.get(..run.len().min(128)).unwrap_or_default(),
    });
    serde_json::from_value(event).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_refers_to_its_object() {
        let reference = json!({"kind": "Pod", "name": "etcd-1", "uid": "u", "namespace": "db"});
        let object = Object::Machine("n1".into());
        let queued = QueuedEvent { object, healed: false, message: "x".repeat(3000) };
        let event = super::event(&reference, &queued, "drill-1", SystemTime::UNIX_EPOCH).unwrap();
        let involved = &event.involved_object;
        let ids = [&involved.kind, &involved.name, &involved.uid, &involved.namespace]
            .map(|id| id.clone().unwrap());
        assert_eq!(ids, ["Pod", "etcd-1", "u", "db"]);
        assert_eq!(event.message.unwrap().len(), MESSAGE_MAX);
        assert_eq!(
            (event.reason.as_deref(), event.type_.as_deref()),
            (Some("FaultInjected"), Some("Warning"))
        );
    }
}
