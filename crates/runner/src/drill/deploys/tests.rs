//! Tests of deploys, with a scripted target.

use serde_json::json;

use super::*;
use crate::drill::fixture::{Fixture, effect};

/// Deploys a version on all nodes, and heals the fault. Returns each step with its second, and why the deploy is not
/// proven.
async fn deploy(fixture: &Fixture, at_once: bool) -> (Vec<String>, Option<String>) {
    let systems = fixture.systems(&Default::default());
    let reconciler = fixture.reconciler();
    let commands = fixture.commands(&systems);
    let traffic = fixture.traffic();
    let audience = Audience::new(&fixture.context, None);
    let deploys = Deploys::new(&commands, &reconciler, &traffic, &audience);
    let spec = json!({"image": "new", "pause": "2s", "at_once": at_once});
    let all = effect(&["a", "b", "c"], |_| {});
    let change = deploys.inject(0, serde_json::from_value(spec).unwrap(), all).await;
    assert_eq!(deploys.has_stopped(0), change.unproven.is_some());
    assert!(deploys.heal(1).await.is_none(), "that is another fault");
    assert_eq!(deploys.heal(0).await.unwrap().unproven, None);
    let steps = fixture.events().into_iter().filter_map(|event| {
        let EventKind::Deploy(DeployStep { from, fact, .. }) = event else { return None };
        let second = from.since(Time::ZERO).as_secs();
        match fact {
            DeployFact::Replaced { node, after, .. } => Some(format!("{second} {node} {after}")),
            DeployFact::NotReady { node, .. } => Some(format!("{second} {node} failed")),
            _ => None,
        }
    });
    (steps.collect(), change.unproven)
}

#[tokio::test(start_paused = true)]
async fn nodes_are_replaced_one_after_the_other_or_at_once() {
    let (steps, unproven) = deploy(&Fixture::new(), false).await;
    assert_eq!(steps.join(", "), "0 a new, 2 b new, 4 c new, 6 a old, 8 b old, 10 c old");
    assert_eq!(unproven, None);
    let (steps, _) = deploy(&Fixture::new(), true).await;
    assert_eq!(steps.join(", "), "0 a new, 0 b new, 0 c new, 2 a old, 2 b old, 2 c old");
}

#[tokio::test(start_paused = true)]
async fn node_that_does_not_start_stops_the_rollout_and_returns_first() {
    let fixture = Fixture::new();
    fixture.target.state().rejects_new_version = Some("b".into());
    let (steps, unproven) = deploy(&fixture, false).await;
    assert_eq!(steps.join(", "), "0 a new, 2 b failed, 2 b old, 2 a old");
    assert_eq!(unproven.unwrap(), "b did not become ready");
}
