//! Records when the cluster notices a fault: readiness and scheduling from the watch of the pods, endpoints and
//! Kubernetes nodes from their own watches if the permissions allow it.
//!
//! Invariant: only observed changes are recorded. Changes that cannot be watched are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::select_all;
use kube::Api;
use kube::runtime::{WatchStreamExt, watcher};

use crate::api::cluster::{WatchBackoff, is_forbidden};
use crate::changes::machines::ready_status;
use crate::clients::routing::Slice;
use crate::drill::running_target::RunningTarget;
use crate::error::describe_watch_error;
use crate::nodes::member::Member;
use crate::objects::Node;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod::PodState;
use firedrill_record::history::{NodeEventKind, Noticed};

/// The changes between two states of a node's pod.
pub(crate) fn changes_between(before: &PodState, current: &PodState) -> Vec<Noticed> {
    let same = before.uid == current.uid;
    let has_pod = !current.uid.is_empty();
    let placed = has_pod && !current.machine.is_empty() && (!same || before.machine.is_empty());
    let placed = placed.then(|| Noticed::Placed(current.machine.clone()));
    let was_serving = before.ready && !before.terminating;
    let is_serving = has_pod && current.ready && !current.terminating;
    let readiness = match (was_serving, is_serving) {
        (true, false) => Some(Noticed::NotReady),
        (false, true) => Some(Noticed::Ready),
        (true, true) | (false, false) => None,
    };
    match readiness {
        Some(Noticed::Ready) => placed.into_iter().chain(readiness).collect(),
        _ => readiness.into_iter().chain(placed).collect(),
    }
}

fn record(target: &RunningTarget, member: &Member, noticed: Noticed) {
    member.notice(&target.context, NodeEventKind::Noticed(noticed));
}

/// Whether to give up a watch, because it is forbidden. Other errors are temporary.
fn is_watch_forbidden(what: &str, error: &watcher::Error) -> bool {
    let forbidden = match error {
        watcher::Error::InitialListFailed(e)
        | watcher::Error::WatchStartFailed(e)
        | watcher::Error::WatchFailed(e) => is_forbidden(e),
        _ => false,
    };
    if forbidden {
        tracing::info!("{what} are not watched: {}", describe_watch_error(error));
    }
    forbidden
}

/// Records when Services remove nodes from their ready endpoints, and when they add them again.
pub(crate) async fn watch_endpoints(target: Arc<RunningTarget>) {
    let cluster = &target.context.cluster;
    let namespaces = target.context.options.pods.namespaces();
    let mut events = select_all(namespaces.iter().map(|&namespace| {
        let events =
            watcher::watcher(cluster.at(namespace).endpoint_slices(), watcher::Config::default());
        events.backoff(WatchBackoff::default()).map(move |event| (namespace, event)).boxed()
    }));
    let mut listed: BTreeMap<(&NamespaceId, Option<String>), Slice> = BTreeMap::new();
    let mut services_by_node: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut incomplete = namespaces.clone();
    while let Some((namespace, event)) = events.next().await {
        match event {
            Ok(watcher::Event::Init) => {
                // Clients keep the last endpoints until the new list is complete.
                incomplete.insert(namespace);
                listed.retain(|(other, _), _| *other != namespace);
            }
            Ok(watcher::Event::InitApply(slice) | watcher::Event::Apply(slice)) => {
                let mut read = Slice::new(&slice);
                read.service = namespace.qualify(&read.service, &cluster.namespace_id());
                listed.insert((namespace, slice.metadata.name), read);
            }
            Ok(watcher::Event::Delete(slice)) => {
                drop(listed.remove(&(namespace, slice.metadata.name)))
            }
            Ok(watcher::Event::InitDone) => drop(incomplete.remove(namespace)),
            Err(error) if is_watch_forbidden("endpoints", &error) => break,
            Err(_) => {}
        }
        if !incomplete.is_empty() {
            continue;
        }
        target.backends.routing.update(listed.values(), &target.context.options.ports.routed());
        for member in target.context.members.values() {
            let uid = member.current.borrow().uid.clone();
            target.backends.publish(member);
            let ready_slices = listed.values().filter(|slice| slice.has_ready(&uid));
            let current: BTreeSet<String> =
                ready_slices.map(|slice| slice.service.clone()).collect();
            let Some(before) = services_by_node.insert(member.id.to_string(), current.clone())
            else {
                continue;
            };
            for removed in before.difference(&current) {
                record(&target, member, Noticed::Unlisted(removed.clone()));
            }
            for added in current.difference(&before) {
                record(&target, member, Noticed::Listed(added.clone()));
            }
        }
        target.backends.publish_backends();
    }
    target.backends.routing.forget();
    target.context.members.values().for_each(|member| target.backends.publish(member));
    target.backends.publish_backends();
}

/// Records when the cluster reports the nodes' Kubernetes nodes as not ready, and as ready again.
pub(crate) async fn watch_machines(target: Arc<RunningTarget>, machines: Api<Node>) {
    let events =
        watcher::watcher(machines, watcher::Config::default()).backoff(WatchBackoff::default());
    let mut events = std::pin::pin!(events);
    let mut ready: BTreeMap<String, bool> = BTreeMap::new();
    while let Some(event) = events.next().await {
        let machine = match event {
            Ok(watcher::Event::InitApply(machine) | watcher::Event::Apply(machine)) => machine,
            Ok(_) => continue,
            Err(error) if is_watch_forbidden("Kubernetes nodes", &error) => break,
            Err(_) => continue,
        };
        let is_ready = ready_status(&machine) == "True";
        let name = machine.metadata.name.unwrap_or_default();
        let was_ready = ready.insert(name.clone(), is_ready).unwrap_or(is_ready);
        if was_ready == is_ready {
            continue;
        }
        for member in
            target.context.members.values().filter(|member| member.current.borrow().machine == name)
        {
            record(
                &target,
                member,
                if is_ready {
                    Noticed::MachineBack(name.clone())
                } else {
                    Noticed::MachineLost(name.clone())
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(uid: &str, machine: &str, ready: bool) -> PodState {
        let uid = uid.to_string();
        let machine = machine.to_string();
        PodState { uid, machine, ready, ..PodState::default() }
    }

    #[test]
    fn between_reports_only_changes() {
        let old = state("a", "n1", true);
        let none = PodState::default();
        assert_eq!(changes_between(&old, &old), []);
        assert_eq!(changes_between(&old, &none), [Noticed::NotReady]);
        assert_eq!(changes_between(&none, &state("b", "", false)), []);
        let placed = state("b", "n2", false);
        assert_eq!(
            changes_between(&state("b", "", false), &placed),
            [Noticed::Placed("n2".into())]
        );
        assert_eq!(changes_between(&placed, &state("b", "n2", true)), [Noticed::Ready]);
        let terminating = PodState { terminating: true, ..old.clone() };
        assert_eq!(changes_between(&old, &terminating), [Noticed::NotReady]);
        assert_eq!(changes_between(&terminating, &none), []);
    }
}
