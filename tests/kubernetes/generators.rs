//! Load generators in the pods of an Indexed Job.

use std::collections::BTreeSet;

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{cluster, ensure, items, text_at};

#[test]
fn generators_are_spread_feel_faults_and_are_removed() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario("  - {at: 2s, for: 4s, inject: {reject: {nodes: all}}}\n");
    members.grant_permissions();
    let mut drill = members.home.start_command(
        members.as_admin("run s.yaml --in-cluster --generators 3 --spread-zones -v"),
    );
    drill.wait_for("fault 1: injected");
    let pods = members.get("pods?labelSelector=batch.kubernetes.io/job-completion-index");
    let machines: BTreeSet<String> =
        items(&pods).iter().map(|pod| text_at(pod, "/spec/nodeName")).collect();
    assert_eq!(machines.len(), 3, "{pods}");
    let out = drill.end();
    assert!(
        out.out.contains("generators ran the clients") && out.out.contains("ok    linearizable"),
        "{}\n{}",
        out.out,
        out.err
    );
    let record =
        firedrill_record::history::file::read(&members.home.run_folder().join("history.jsonl.zst"))
            .unwrap();
    let from = record.faults[0].injected.as_ref().unwrap().measured;
    let to = record.faults[0].healed.as_ref().unwrap().issued;
    let cut = || record.operations.iter().filter(|o| o.invoked > from && o.returned < Some(to));
    assert!(cut().count() > 0 && cut().all(|o| !o.outcome.is_ok()));
    eventually("nothing of the drill is left", || {
        let lists = ["jobs", "pods", "secrets"].map(|kind| members.get(kind));
        let left: Vec<String> =
            lists.iter().flat_map(items).map(|object| text_at(object, "/metadata/name")).collect();
        ensure(left == ["etcd-0", "etcd-1", "etcd-2"], || left.join(" "))
    });
}
