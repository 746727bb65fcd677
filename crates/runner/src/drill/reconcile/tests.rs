//! Tests of the reconciler, with a scripted target.

use futures::future::{BoxFuture, FutureExt};
use tokio::sync::mpsc;

use super::*;
use firedrill_core::condition::{Closed, Life};
use firedrill_record::inventory::Node;
use firedrill_target::{Notice, TargetError};

/// A target that injects only a part of a pause, and reports an error.
#[derive(Default)]
struct Partial {
    /// The node's life in each change.
    applied: Mutex<Vec<Life>>,
}

fn inventory() -> Inventory {
    Inventory::new(vec![Node { id: "a".into(), zone: "z".into(), endpoints: BTreeMap::new() }])
}

impl Target for Partial {
    fn inventory(&self) -> Inventory {
        inventory()
    }
    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        async { Ok(inventory()) }.boxed()
    }
    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        mpsc::unbounded_channel().1
    }
    fn apply<'a>(
        &'a self,
        _: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        self.applied.lock().push(condition.life);
        let failed = || Err(TargetError::platform(std::io::Error::other("the second half failed")));
        let done = if condition.life == Life::Running { Ok(()) } else { failed() };
        async move { done }.boxed()
    }
    fn prove<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Proof> {
        async { Proof { measured: vec![], unproven: None, lapses: vec![] } }.boxed()
    }
    fn absent_nodes(&self) -> Vec<NodeId> {
        vec!["b".into()]
    }
    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        async { vec![] }.boxed()
    }
}

fn new_reconciler() -> (Arc<Partial>, Reconciler) {
    let (target, clock) = (Arc::new(Partial::default()), Clock::start());
    (target.clone(), Reconciler::new(target, &inventory(), clock, None, "r".into(), None))
}

fn effect(change: impl FnOnce(&mut Condition)) -> Effect {
    let mut condition = Condition::default();
    change(&mut condition);
    let conditions = BTreeMap::from([("a".into(), condition)]);
    Effect { what: "fault".into(), victims: vec!["a".into()], conditions }
}

#[tokio::test]
async fn partly_injected_fault_is_healed() {
    let (target, reconciler) = new_reconciler();
    let injected = reconciler.inject(0, effect(|c| c.life = Life::Paused)).await;
    assert_eq!(injected.unproven.unwrap(), "the second half failed");
    assert_eq!(reconciler.heal(0).await.unproven, None);
    assert_eq!(*target.applied.lock(), [Life::Paused, Life::Running]);
}

#[tokio::test]
async fn heal_of_another_fault_does_not_apply_a_refused_one() {
    let (target, reconciler) = new_reconciler();
    reconciler.inject(0, effect(|c| c.machine.closed = Closed::Machine)).await;
    assert!(reconciler.inject(1, effect(|c| c.life = Life::Paused)).await.unproven.is_some());
    assert_eq!(reconciler.heal(0).await.unproven, None);
    assert_eq!(*target.applied.lock(), [Life::Running, Life::Paused, Life::Running]);
}

#[tokio::test]
async fn custom_fault_that_ends_before_its_heal_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("fault");
    let argv = |line: &str| -> Vec<String> {
        line.split(' ').map(String::from).chain([file.display().to_string()]).collect()
    };
    let command =
        UserCommand { inject: argv("touch"), prove: argv("test -e"), heal: argv("rm -f") };
    let effect = effect(|c| c.commands = [command].into());
    let (_, reconciler) = new_reconciler();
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
    let (_, reconciler) = new_reconciler();
    let mut scale = effect(|c| c.controller.replicas = Some(1));
    assert_eq!(reconciler.observed(scale.clone()).victims, [], "b has another controller");
    scale.conditions.insert("b".into(), scale.conditions["a"].clone());
    let scaled = reconciler.observed(scale);
    assert_eq!((scaled.what.as_str(), scaled.victims), ("fault, without b", vec!["b".into()]));
    assert_eq!(reconciler.observed(effect(|c| c.life = Life::Paused)).what, "fault");
}
