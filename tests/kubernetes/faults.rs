//! Drills of real pods in a real cluster: firedrill measures each fault, and reverts it however the drill ends.

use firedrill_record::history::{NodeEvent, NodeEventKind, file};
use firedrill_testkit::eventually;
use firedrill_testkit::lab::{cluster, ensure, text_at};
use rustix::process::Signal;

#[test]
fn partition_heals_after_sigkill() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    let before = members.networks();
    members.scenario("  - {at: 1s, for: 20s, inject: {partition: {isolate: etcd-2}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    assert_ne!(members.networks(), before);
    drill.signal(Signal::KILL);
    drill.end();
    eventually("what it held is gone", || {
        ensure(members.networks() == before, || "not yet".into())
    });
    members.assert_no_agents();
}

#[test]
fn links_outlast_a_pod_and_end_with_the_drill() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    let before = members.network("etcd-0");
    members.scenario(
        "  - {at: 1s, for: 2s, inject: {kill: {nodes: etcd-2}}}
links: [{between: [dc1, dc2], latency: 5ms}, {between: [dc1, dc3], latency: 5ms}]\n",
    );
    let mut drill =
        members.home.start_command(members.command("run s.yaml -v --set checks=[linearizable]"));
    drill.wait_for("load begins");
    assert_ne!(members.network("etcd-0"), before);
    drill.end().expect(0, &["links: applied", "links: removed"]);
    assert_eq!(members.network("etcd-0"), before);
}

#[test]
fn second_drill_of_the_same_pods_is_refused() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario("  - {at: 1s, for: 20s, inject: {partition: {isolate: etcd-1}}}\n");
    let mut first = members.home.start_command(members.command("run s.yaml"));
    first.wait_for("fault 1: injected");
    let second = members.run("run s.yaml");
    let second = second.expect(3, &["not run: another drill holds etcd-0"]);
    assert!(!second.out.contains("NOT RESTORED"), "{}", second.out);
    assert!(members.network("etcd-1").contains("drop"), "the first drill's fault holds");
    first.interrupt().expect(3, &["fault 1: healed"]);
    members.assert_no_agents();
}

#[test]
fn replacement_pod_is_partitioned() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario("  - {at: 1s, for: 2m, inject: {partition: {isolate: etcd-1}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    let (uid, _) = members.pod("etcd-1");
    members.kubectl("delete pod etcd-1 --grace-period=0 --force --wait=false");
    eventually("another pod of its name is cut off", || {
        let now = members.try_get("pods/etcd-1")?;
        let address = text_at(&now, "/status/podIP");
        let another = !address.is_empty() && now["metadata"]["uid"] != *uid;
        ensure(another && members.network("etcd-1").contains("drop"), || address)
    });
    // The drill is inconclusive, because someone else ended a node.
    drill.interrupt().expect(3, &["etcd-1 died unexpectedly", "fault 1 partition: healed"]);
    assert!(!members.networks().iter().any(|network| network.contains("drop")));
}

#[test]
fn impossible_drills_are_refused_before_any_change() {
    let Some(cluster) = cluster() else { return };
    let mut members = cluster.members();
    members.has_optional_permissions = true; // only events report immediately that an image cannot be pulled
    let partition = "  - {at: 1s, for: 2s, inject: {partition: {isolate: etcd-1}}}\n";
    members.scenario(partition);
    let assert_output = |arguments: &str, code, expected: &[&str]| {
        members.run(arguments).expect(code, expected);
    };
    let image = "--set target.kubernetes.agent_image=";
    assert_output(
        &format!("run s.yaml {image}lab.local/nobody:1"),
        3,
        &["lab.local/nobody:1", "firedrill image"],
    );
    let unknown = "--set target.kubernetes.zones.etcd-9=x";
    assert_output(
        &format!("plan s.yaml {unknown}"),
        2,
        &["etcd-9 is none of the nodes: etcd-0, etcd-1"],
    );
    assert_output(
        "plan s.yaml --set target.kubernetes.selector=app=nobody",
        2,
        &["no pod", "app=nobody"],
    );
    assert_output("plan s.yaml --set target.kubernetes.namespace=kube-system", 2, &["kube-system"]);
    assert_output(
        "plan s.yaml --set target.kubernetes.context=nobody",
        2,
        &["nobody", "`context`"],
    );
    let without = members.home.read("s.yaml").replace(", agent_image: ", ", context: ");
    members.home.write("without.yaml", &without.replace(&cluster.image, "lab"));
    assert_output("plan without.yaml", 2, &["without.yaml:", "agent_image", "firedrill image"]);
    members.scenario("  - {at: 1s, for: 2s, inject: {latency: {nodes: etcd-1, latency: 9ms}}}\n");
    let impossible = ["s.yaml:", "lab.local/nobody:1", "firedrill image"];
    assert_output(&format!("plan s.yaml {image}lab.local/nobody:1"), 2, &impossible);
    let memory = "  - {at: 1s, for: 2s, inject: {memory-limit: {nodes: etcd-1, limit: 10MiB}}}\n";
    members.scenario(memory);
    assert_output("plan s.yaml", 2, &["s.yaml:", "memory-limit", "or target docker"]);
    // Without a controller, the cluster does not replace this pod.
    let pod = "run bare --image lab.local/pause:1 --labels app=bare --restart Never";
    members.kubectl(pod);
    members.kubectl("wait pod bare --for condition=Ready --timeout 30s");
    members.scenario("  - {at: 1s, for: 2s, inject: {kill: {nodes: bare}}}\n");
    let bare = "--set target.kubernetes.selector=app=bare --set target.kubernetes.ports={}";
    assert_output(
        &format!("run s.yaml {bare} --set workload.client=store"),
        2,
        &["bare", "no controller"],
    );
    members.assert_no_agents();
}

mod long {
    use super::*;

    #[test]
    fn partition_leaves_no_rules_in_pods() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        let before = members.networks();
        assert!(before[0].contains("eth0"), "it is looked into the pods: {before:?}");
        members.scenario(
            "  - {at: 1s, for: 6s, inject: {partition: {isolate: etcd-1, clients: true}}}\n",
        );
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("fault 1: injected");
        assert!(members.network("etcd-1").contains("drop"), "{}", members.network("etcd-1"));
        drill.end().expect(0, &["etcd-0 -> etcd-1: none of 3", "etcd-0 -> etcd-1: 3 of 3"]);
        assert_eq!(members.networks(), before);
        members.assert_no_agents();
        members.home.assert_nothing_left();
    }

    #[test]
    fn members_recover_from_kill_crash_and_pause() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        let (killed, _) = members.pod("etcd-0");
        let (crashed, restarts) = members.pod("etcd-1");
        members.scenario(
            "  - {at: 1s, for: 3s, inject: {kill: {nodes: etcd-0}}}\n  - {at: 12s, for: 3s, inject: {crash: {nodes: \
             etcd-1}}}\n  - {at: 20s, for: 2s, inject: {pause: {nodes: etcd-2}}}\n",
        );
        let expected = ["is gone", "ended by signal 9", "threads stand still"];
        members.run("run s.yaml -v").expect(0, &expected);
        assert_ne!(members.pod("etcd-0").0, killed, "another pod took its place");
        let (same, more) = members.pod("etcd-1");
        assert!(
            same == crashed && more > restarts,
            "the same pod, another process: {more} restarts"
        );
        // The crash counts from the signal. The cluster reports it later.
        let record = file::read(&members.home.run_folder().join("history.jsonl.zst")).unwrap();
        let crash = record.faults[1].injected.as_ref().unwrap();
        let of_it = |event: &&NodeEvent| event.node.as_str() == "etcd-1" && event.at > crash.issued;
        let reported = record.nodes.iter().filter(of_it);
        let ended = reported.clone().find(|event| matches!(event.kind, NodeEventKind::Ended(_)));
        assert!(
            crash.effective < ended.unwrap().at,
            "{crash:?}: {:#?}",
            reported.collect::<Vec<_>>()
        );
        members.assert_no_agents();
    }
}
