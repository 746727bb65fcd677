//! Tests of the reconciler, with a scripted target.

use super::*;
use crate::drill::fixture::{Fixture, effect};
use firedrill_core::condition::{Closed, Life};

/// Its target applies only a part of a pause, and reports an error.
fn new_reconciler() -> (Fixture, Reconciler) {
    let fixture = Fixture::new();
    fixture.target.state().refuses = Some(Life::Paused);
    let reconciler = fixture.reconciler();
    (fixture, reconciler)
}

#[tokio::test]
async fn partly_injected_fault_is_healed() {
    let (fixture, reconciler) = new_reconciler();
    let injected = reconciler.inject(0, effect(&["a"], |c| c.life = Life::Paused)).await;
    assert_eq!(injected.unproven.unwrap(), "node a: the second half failed");
    assert_eq!(reconciler.heal(0).await.unproven, None);
    assert_eq!(fixture.target.lives("a"), [Life::Paused, Life::Running]);
}

#[tokio::test]
async fn heal_of_another_fault_does_not_apply_a_refused_one() {
    let (fixture, reconciler) = new_reconciler();
    reconciler.inject(0, effect(&["a"], |c| c.machine.closed = Closed::Machine)).await;
    assert!(
        reconciler.inject(1, effect(&["a"], |c| c.life = Life::Paused)).await.unproven.is_some()
    );
    assert_eq!(reconciler.heal(0).await.unproven, None);
    assert_eq!(fixture.target.lives("a"), [Life::Running, Life::Paused, Life::Running]);
}

#[tokio::test]
async fn custom_fault_that_ends_before_its_heal_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("fault");
    let argv = |line: &str| -> Vec<String> {
        line.split(' ').map(String::from).chain([file.display().to_string()]).collect()
    };
    let command = UserCommand {
        inside: None,
        inject: argv("touch"),
        prove: argv("test -e"),
        heal: argv("rm -f"),
        timeout: None,
    };
    let effect = effect(&["a"], |c| c.commands = [command].into());
    let (_fixture, reconciler) = new_reconciler();
    reconciler.inject(0, effect.clone()).await;
    assert_eq!(reconciler.heal(0).await.unproven, None);
    assert_eq!(reconciler.inject(1, effect).await.unproven, None);
    std::fs::remove_file(&file).unwrap();
    let healed = reconciler.heal(1).await;
    assert!(
        healed.evidence.iter().any(|line| line.measured.contains("the fault ended early")),
        "{healed:?}"
    );
    assert_eq!(healed.unproven, None);
}

#[tokio::test]
async fn scale_names_the_nodes_that_the_controller_removed() {
    let (fixture, reconciler) = new_reconciler();
    fixture.target.state().has_controller = true;
    let mut scale = effect(&["a"], |c| c.controller.replicas = Some(1));
    assert_eq!(reconciler.observed(scale.clone()).victims, [], "b has another controller");
    scale.conditions.insert("b".into(), scale.conditions["a"].clone());
    let scaled = reconciler.observed(scale);
    assert_eq!((scaled.what.as_str(), scaled.victims), ("fault, without b", vec!["b".into()]));
    assert_eq!(reconciler.observed(effect(&["a"], |c| c.life = Life::Paused)).what, "fault");
}
