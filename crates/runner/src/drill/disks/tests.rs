//! Tests of the faults of disks, with a scripted target.

use serde_json::{Value, json};

use super::*;
use crate::drill::fixture::{Fixture, effect};

/// Injects a fault of node `a` that adds `change` to its condition, and heals it. Returns the injection, and the facts.
async fn drill(
    fixture: &Fixture,
    spec: Value,
    change: impl Fn(&mut Condition),
) -> (Change, Vec<DiskFact>) {
    let reconciler = fixture.reconciler();
    let workload = WorkloadFacts::none();
    let monitor = &fixture.monitor;
    let marks = Marks::default();
    let writes = Writes { monitor, workload: &workload, exist: false, marks };
    let faults = DiskFaults::new(&fixture.context, &*fixture.target, &reconciler, writes);
    let spec = serde_json::from_value(spec).unwrap();
    let injected = faults.inject((0, 1), &spec, effect(&["a"], change)).await;
    assert_eq!(faults.heal(0).await.is_some(), injected.unproven.is_none());
    let fact = |event| if let EventKind::Disk(disk) = event { Some(disk.fact) } else { None };
    (injected, fixture.events().into_iter().filter_map(fact).collect())
}

fn power_loss() -> Value {
    json!({"power-loss": {"nodes": "a"}})
}

#[tokio::test(start_paused = true)]
async fn power_loss_is_tried_again_while_the_kernel_writes() {
    let fixture = Fixture::new();
    fixture.target.state().disturbed_cuts = CUTS_MAX - 1;
    let (injected, facts) = drill(&fixture, power_loss(), |c| c.life = Life::Killed).await;
    assert_eq!(injected.unproven, None);
    assert_eq!(facts, [DiskFact::Lost { files: vec![], follows_write: false }]);
    assert_eq!(fixture.target.lives("a"), [Life::Killed, Life::Running]);
}

#[tokio::test(start_paused = true)]
async fn power_loss_without_a_clean_copy_kills_no_node() {
    let fixture = Fixture::new();
    fixture.target.state().disturbed_cuts = CUTS_MAX;
    let (injected, facts) = drill(&fixture, power_loss(), |c| c.life = Life::Killed).await;
    assert_eq!(injected.unproven, Some(DiskError::Disturbed(CUTS_MAX).to_string()));
    assert_eq!((facts, fixture.target.lives("a")), (vec![], vec![]));
}
