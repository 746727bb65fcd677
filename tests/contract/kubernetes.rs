//! Runs the tests that every target must pass with pods.

use firedrill::runner::Overrides;
use firedrill_testkit::lab::cluster;

use crate::conditions::assert_contract;
use crate::targets::pod;
use crate::unplanned::assert_unplanned_faults;

#[tokio::test(flavor = "multi_thread")]
async fn pods_meet_the_target_contract() {
    let Some(test_target) = pod() else { return };
    assert_contract(test_target, false).await;
}

#[test]
fn unplanned_faults_affect_pods() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario("  []\n");
    let kubeconfig = cluster.kubeconfig().display().to_string();
    let set =
        vec![("target.kubernetes.kubeconfig".into(), kubeconfig), ("recover".into(), "8s".into())];
    let overrides = Overrides { set, ..Overrides::default() };
    assert_unplanned_faults(&members.home, "etcd-1", &overrides, || members.network("etcd-1"));
    members.assert_no_agents();
}
