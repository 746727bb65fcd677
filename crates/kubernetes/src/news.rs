//! Events on the pods, machines and controllers that a drill affects, so that an on-call engineer sees the drill in
//! `kubectl describe`.
//!
//! Invariant: the drill never waits for an Event. One that cannot be written in time, or is forbidden, is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::cluster::{Cluster, words};
use super::controller::{self, Kind};
use super::objects::Event;
use firedrill_core::runtime;
use firedrill_target::News;

/// The maximum number of Events in the queue. More are dropped.
const WAITING_MAX: usize = 256;
/// How long the API server may take to write one Event.
const WRITING: Duration = Duration::from_secs(5);
/// How long the last Events may take at the end of a drill.
const LAST: Duration = Duration::from_secs(3);
/// The maximum length of a message in bytes, set by the API.
const MESSAGE_MAX: usize = 1024;

/// An object that a fault affects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Object {
    /// A pod, with its uid.
    Pod(String, String),
    /// A machine.
    Machine(String),
    /// The controller of the nodes' pods.
    Controller(Kind, String),
}

/// An Event in the queue.
#[derive(Debug)]
struct Told {
    on: Object,
    healed: bool,
    message: String,
}

/// The queue of Events.
#[derive(Debug)]
pub(super) struct Board {
    items: mpsc::Sender<Told>,
    writer: JoinHandle<()>,
    run: String,
    /// The objects other than pods that each active fault affects.
    concerned: Mutex<BTreeMap<u32, BTreeSet<Object>>>,
}

impl Board {
    /// Starts to write queued Events. `run` is the drill's id.
    pub fn begin(cluster: Cluster, run: String) -> Board {
        let (items, mut handed_in) = mpsc::channel::<Told>(WAITING_MAX);
        let of = run.clone();
        let writer = runtime::spawn(async move {
            let mut told = BTreeSet::new();
            while let Some(item) = handed_in.recv().await {
                let written = timeout(WRITING, write(&cluster, &item, &of)).await;
                let why = match written {
                    Ok(Ok(())) => continue,
                    Ok(Err(e)) => words(&e),
                    Err(_) => format!("the API server does not answer within {WRITING:?}"),
                };
                let kind = match &item.on {
                    Object::Pod(..) => "the pods",
                    Object::Machine(_) => "the machines",
                    Object::Controller(..) => "what keeps the pods",
                };
                if told.insert(kind) {
                    tracing::info!("no Events on {kind}: {why}"); // log it only once
                }
            }
        });
        Board { items, writer, run, concerned: Mutex::default() }
    }

    /// Queues an Event on each of these pods, and on the other objects that the fault affects. After the heal, these
    /// are the same as when the fault started. Never waits.
    pub fn tell(&self, news: &News, pods: Vec<Object>, others: impl FnOnce() -> BTreeSet<Object>) {
        let News { fault, what, healed, .. } = news;
        let mut all = self.concerned.lock().unwrap_or_else(PoisonError::into_inner);
        let others = match healed {
            true => all.remove(fault).unwrap_or_default(),
            false => {
                let others = others();
                all.insert(*fault, others.clone());
                others
            }
        };
        let is = if *healed { " is healed" } else { "" };
        let message = format!("firedrill, drill {}, fault {}{is}: {what}", self.run, fault + 1);
        for on in pods.into_iter().chain(others) {
            // The queue is full if the API server is unreachable, or if there are more Events than a reader needs.
            // Drop this one.
            let _ = self.items.try_send(Told { on, healed: *healed, message: message.clone() });
        }
    }

    /// Waits a short time for the queued Events.
    pub async fn end(board: Arc<Board>) {
        let Ok(Board { items, mut writer, .. }) = Arc::try_unwrap(board) else { return };
        drop(items);
        if timeout(LAST, &mut writer).await.is_err() {
            writer.abort();
        }
    }
}

async fn write(cluster: &Cluster, told: &Told, run: &str) -> Result<(), kube::Error> {
    let own = Some(cluster.namespace());
    let (version, kind, namespace, name, uid) = match &told.on {
        // The node had no pod.
        Object::Pod(_, uid) if uid.is_empty() => return Ok(()),
        Object::Pod(name, uid) => ("v1", "Pod", own, name, uid.clone()),
        // Kubelets use the node's name as its uid in Events. This needs no right to read the node.
        Object::Machine(name) => ("v1", "Node", None, name, name.clone()),
        Object::Controller(kind, name) => {
            let standing = controller::standing(cluster, *kind, name).await?;
            ("apps/v1", kind.name(), own, name, standing.uid().to_string())
        }
    };
    let object = json!({
        "apiVersion": version, "kind": kind, "namespace": namespace, "name": name, "uid": uid,
    });
    let Some(event) = event(&object, told, run, SystemTime::now()) else { return Ok(()) };
    // Events on cluster-wide objects belong to the default namespace.
    let place = namespace.unwrap_or("default");
    let events: Api<Event> = Api::namespaced(cluster.events().into_client(), place);
    events.create(&PostParams::default(), &event).await.map(drop)
}

fn event(object: &Value, told: &Told, run: &str, now: SystemTime) -> Option<Event> {
    let (reason, kind) = match told.healed {
        false => ("FaultInjected", "Warning"),
        true => ("FaultHealed", "Normal"),
    };
    let mut message = told.message.clone();
    if let Some(end) =
        (0..=MESSAGE_MAX.min(message.len())).rev().find(|at| message.is_char_boundary(*at))
    {
        message.truncate(end);
    }
    let second = humantime::format_rfc3339_seconds(now).to_string();
    let name = object["name"].as_str().unwrap_or_default();
    let event = json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": format!("{name}.firedrill-")},
        "involvedObject": object,
        "type": kind,
        "reason": reason,
        "message": message,
        "action": "Drill",
        "count": 1,
        "firstTimestamp": second,
        "lastTimestamp": second,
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
        let object = json!({"kind": "Pod", "name": "etcd-1", "uid": "u", "namespace": "db"});
        let on = Object::Machine("n1".into());
        let told = Told { on, healed: false, message: "x".repeat(3000) };
        let event = super::event(&object, &told, "drill-1", SystemTime::UNIX_EPOCH).unwrap();
        let of = &event.involved_object;
        let ids = [&of.kind, &of.name, &of.uid, &of.namespace].map(|id| id.clone().unwrap());
        assert_eq!(ids, ["Pod", "etcd-1", "u", "db"]);
        assert_eq!(event.message.unwrap().len(), MESSAGE_MAX);
        assert_eq!(
            (event.reason.as_deref(), event.type_.as_deref()),
            (Some("FaultInjected"), Some("Warning"))
        );
    }
}
