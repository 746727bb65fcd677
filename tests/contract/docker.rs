//! Tests that containers fulfil the contract that every target has with a drill.

use firedrill::runner::Overrides;
use firedrill_testkit::containers::{Nodes, engine};

use crate::conditions::assert_contract;
use crate::targets::container;
use crate::unplanned::assert_unplanned_faults;

#[tokio::test(flavor = "multi_thread")]
async fn containers_meet_the_target_contract() {
    let Some(test_target) = container() else { return };
    assert_contract(test_target, false).await;
}

#[test]
fn unplanned_faults_affect_containers() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario("  []\n");
    let set = vec![("recover".into(), "8s".into())];
    let overrides = Overrides { set, ..Overrides::default() };
    assert_unplanned_faults(&nodes.home, "n2", &overrides, || nodes.snapshot("n2"));
    nodes.assert_no_run_containers();
}
