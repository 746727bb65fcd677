//! Tests of the watch of the pods.

use serde_json::json;

use tokio::sync::mpsc;
use tokio::time::Duration;

use super::*;
use crate::drill::fake;
use crate::objects::pod::read_state;
use crate::objects::selection::{PodSelector, PodSource};
use firedrill_record::history::Noticed;

fn pod(number: usize) -> Pod {
    serde_json::from_value(json!({
        "metadata": {
            "name": format!("web-7d9f-{number}"), "uid": format!("u{number}"),
            "labels": {"pod-template-hash": "7d9f"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-7d9f", "uid": "r", "controller": true}],
        },
        "spec": {"nodeName": "n1", "containers": [{"name": "web"}]},
    }))
    .unwrap()
}

#[tokio::test]
async fn evicted_node_gets_a_running_replacement() {
    let target =
        fake::running_target(&fake::Server::new(), &[("web-1", read_state(&pod(0), None))]);
    let mut pod_watch = PodWatch::new(target.clone(), &NamespaceId::default());
    let with_phase = |number, phase: &str| -> Pod {
        let mut pod = serde_json::to_value(pod(number)).unwrap();
        pod["status"] = json!({"phase": phase, "podIPs": [{"ip": "10.0.0.9"}]});
        serde_json::from_value(pod).unwrap()
    };
    let node = || target.member(&"web-1".into()).unwrap().current.borrow().uid.clone();
    target.network.needs_agents.store(true, Ordering::Release);
    pod_watch.handle(watcher::Event::Apply(with_phase(1, "Succeeded")));
    assert!(target.context.added_pods.all().is_empty(), "no agent is brought to it");
    // An evicted pod stays in the list, and its controller creates another one.
    pod_watch.handle(watcher::Event::Apply(with_phase(0, "Failed")));
    assert_eq!(node(), "u0", "pod 1 has ended, too");
    pod_watch.handle(watcher::Event::Apply(with_phase(2, "Running")));
    assert_eq!(node(), "u2");
}

#[tokio::test]
async fn new_address_is_known_while_a_heal_waits_for_the_node() {
    let target =
        fake::running_target(&fake::Server::new(), &[("web-1", read_state(&pod(0), None))]);
    let mut pod_watch = PodWatch::new(target.clone(), &NamespaceId::default());
    let _heal = target.member(&"web-1".into()).unwrap().state.lock().await;
    let mut next = serde_json::to_value(pod(1)).unwrap();
    next["status"] = json!({"podIPs": [{"ip": "10.0.0.9"}]});
    pod_watch.handle(watcher::Event::Delete(pod(0)));
    pod_watch.handle(watcher::Event::Apply(serde_json::from_value(next).unwrap()));
    assert_eq!(target.context.agents.addresses.listed(), [[10, 0, 0, 9].into()].into());
}

#[tokio::test]
async fn only_a_selected_pod_of_its_workload_replaces_a_node() {
    let changed = |number, metadata| -> Pod {
        let mut pod = serde_json::to_value(pod(number)).unwrap();
        fake::merge(&mut pod, &json!({"metadata": metadata}));
        serde_json::from_value(pod).unwrap()
    };
    let stable = |number| changed(number, json!({"labels": {"track": "stable"}}));
    let selectors =
        [PodSelector::Labels("track=stable".into()), PodSelector::StatefulSet("web".into())];
    let target = fake::changed_target(&[("web-1", read_state(&stable(0), None))], |context| {
        context.options.pods.sources = selectors.map(Into::into).into();
        context.members.get_mut("web-1").unwrap().origin = context.options.pods.origin(&stable(0));
    });
    let mut pod_watch = PodWatch::new(target.clone(), &NamespaceId::default());
    let node = || target.member(&"web-1".into()).unwrap().current.borrow().uid.clone();
    pod_watch.handle(watcher::Event::Delete(stable(0)));
    let owner = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": "s",
        "controller": true,
    });
    for other in [pod(1), changed(2, json!({"name": "web-1", "ownerReferences": [owner]}))] {
        pod_watch.handle(watcher::Event::Apply(other));
        assert_eq!(node(), "");
    }
    pod_watch.handle(watcher::Event::Apply(stable(3)));
    assert_eq!(node(), "u3");
}

#[tokio::test]
async fn other_owners_may_replace_a_pod_under_a_new_name_in_its_namespace() {
    for (kind, expected) in [("DaemonSet", "data/c"), ("Cluster", "data/c"), ("StatefulSet", "")] {
        let owned = |namespace: &str, name: &str| -> Pod {
            let owner = json!({"apiVersion": "a/v1", "kind": kind, "name": "pg", "uid": "o", "controller": true});
            let metadata = json!({"namespace": namespace, "name": name, "uid": format!("{namespace}/{name}"), "ownerReferences": [owner]});
            serde_json::from_value(json!({"metadata": metadata, "spec": {"nodeName": "n1"}}))
                .unwrap()
        };
        let target =
            fake::changed_target(&[("a", read_state(&owned("data", "a"), None))], |context| {
                context.options.pods.sources =
                    vec![PodSource::new("data", PodSelector::Labels("a".into()))];
                context.members.get_mut("a").unwrap().origin =
                    context.options.pods.origin(&owned("data", "a"));
            });
        let mut pod_watch = PodWatch::new(target.clone(), &NamespaceId::new("data"));
        pod_watch.handle(watcher::Event::Delete(owned("data", "a")));
        for pod in [owned("other", "a"), owned("data", "c")] {
            pod_watch.handle(watcher::Event::Apply(pod));
        }
        assert_eq!(target.member(&"a".into()).unwrap().current.borrow().uid, expected, "{kind}");
    }
}

#[tokio::test]
async fn spare_pods_are_checked_only_for_vacant_nodes() {
    let first = read_state(&pod(0), None);
    let target = fake::running_target(&fake::Server::new(), &[("web-1", first)]);
    let mut pod_watch = PodWatch::new(target.clone(), &NamespaceId::default());
    let started_at = Instant::now();
    for number in 1..20_000 {
        pod_watch.handle(watcher::Event::Apply(pod(number)));
    }
    // Checking all surge pods after each event would take many minutes.
    assert!(started_at.elapsed().as_secs() < 60, "{:?}", started_at.elapsed());
    pod_watch.handle(watcher::Event::Delete(pod(0)));
    let current = target.member(&"web-1".into()).unwrap().current.borrow().uid.clone();
    assert!(current.starts_with('u') && current != "u0", "{current}");
    assert_eq!(pod_watch.surge_pods.len(), 19_998);
}

#[tokio::test(start_paused = true)]
async fn events_of_a_rollout_have_their_own_times() {
    let at_step = |number: usize, step: usize| -> Pod {
        let mut pod = serde_json::to_value(pod(number)).unwrap();
        let runs =
            json!({"name": "web", "containerID": number.to_string(), "state": {"running": {}}});
        let steps = [
            json!({"status": {"containerStatuses": [runs]}}),
            json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}),
            json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
        ];
        steps.iter().take(step).for_each(|patch| fake::merge(&mut pod, patch));
        serde_json::from_value(pod).unwrap()
    };
    let (notices, mut received) = mpsc::unbounded_channel();
    let target = fake::changed_target(&[("web-1", read_state(&at_step(0, 2), None))], |context| {
        context.notices = notices;
        context.options.pods.sources = vec![PodSelector::Deployment("web".into()).into()];
    });
    target.member(&"web-1".into()).unwrap().expects_termination.store(true, Ordering::Release);
    let mut pod_watch = PodWatch::new(target, &NamespaceId::default());
    let started_at = Instant::now();
    for pod in [at_step(1, 0), at_step(1, 1), at_step(1, 2), at_step(0, 3)] {
        sleep(Duration::from_secs(1)).await;
        pod_watch.handle(watcher::Event::Apply(pod));
    }
    let events = std::iter::from_fn(|| received.try_recv().ok());
    let events: Vec<_> = events.map(|e| ((e.at - started_at).as_secs(), e.kind)).collect();
    let expected = [
        (1, NodeEventKind::Noticed(Noticed::Placed("n1".into()))),
        (2, NodeEventKind::Started),
        (3, NodeEventKind::Noticed(Noticed::Ready)),
        (4, NodeEventKind::Ended("pod web-7d9f-0 is gone".into())),
    ];
    assert_eq!(events, expected);
}
