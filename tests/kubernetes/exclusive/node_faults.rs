//! Faults on Kubernetes nodes and controllers in a real cluster: cordon, taint, drain, zone loss, power-off, eviction,
//! scaling and rolling restart. Each test also checks that the original state is restored.

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Members, cluster, ensure, items, text_at};
use rustix::process::Signal;

/// Selects the nodes by their StatefulSet, because faults on a controller need its name.
fn prepare(members: &Members, faults: &str) {
    members.scenario(faults);
    let text = members.home.read("s.yaml").replace("selector: app=etcd", "statefulset: etcd");
    members.home.write("s.yaml", &text);
}

/// The settings that firedrill changes on Kubernetes nodes and on the controller, and the marks that it writes there.
fn settings(members: &Members) -> String {
    let places = [
        "/metadata/name",
        "/spec/unschedulable",
        "/spec/taints",
        "/spec/replicas",
        "/metadata/annotations/firedrill.held",
        "/metadata/labels/firedrill.run",
    ];
    let kube_nodes = members.cluster.get("nodes");
    let set = members.get("statefulsets/etcd");
    let all = items(&kube_nodes).iter().chain([&set]);
    all.map(|object| places.map(|place| text_at(object, place)).join("|") + "\n").collect()
}

fn uid(members: &Members, pod: &str) -> String {
    members.pod(pod).0
}

/// Waits until the controller has replaced the pod and the new one is pending. It cannot be scheduled, because its
/// own Kubernetes node is closed and the pod's data is there.
fn await_pending_replacement(members: &Members, pod: &str, before: &str) {
    eventually("it is made anew, and waits", || {
        let now = members.try_get(&format!("pods/{pod}"))?;
        let uid = text_at(&now, "/metadata/uid");
        let phase = text_at(&now, "/status/phase");
        ensure(uid != before && phase == "Pending", || format!("{uid} after {before}, {phase}"))
    });
}

fn is_cordoned(members: &Members, kube_node: &str) -> bool {
    members.cluster.get(&format!("nodes/{kube_node}"))["spec"]["unschedulable"] == true
}

/// Whether the Kubernetes node has the taint of a lost zone. It must never be cordoned for that.
fn is_in_lost_zone(members: &Members, kube_node: &str) -> bool {
    assert!(!is_cordoned(members, kube_node));
    let taints = members.cluster.get(&format!("nodes/{kube_node}"))["spec"]["taints"].to_string();
    taints.contains(firedrill_testkit::lab::LOST_ZONE_TAINT)
}

#[test]
fn cordon_drain_and_taint_are_reverted() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    let before = settings(&members);
    prepare(
        &members,
        "  - {at: 1s, for: 6s, inject: {cordon: {nodes: etcd-0}}}\n  - {at: 1s, for: 6s, inject: {taint: {nodes: \
         etcd-0, key: maintenance, value: drill}}}\n  - {at: 1s, for: 8s, inject: {drain: {nodes: etcd-1}}}\n",
    );
    let old_uid = uid(&members, "etcd-1");
    let first = members.node_of("etcd-0");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    drill.wait_for("fault 2: injected");
    assert!(is_cordoned(&members, &first) && settings(&members).contains("maintenance"));
    drill.wait_for("fault 3: injected");
    await_pending_replacement(&members, "etcd-1", &old_uid);
    let tainted = format!("Kubernetes node {first} is cordoned");
    drill.end().expect(
        0,
        &[
            &tainted,
            "`drain` (line",
            "operators may move",
            "maintenance=drill:NoSchedule",
            "as it was",
            "PASS  pods",
        ],
    );
    assert_eq!(settings(&members), before);

    // A taint that evicts: a pod without a toleration is deleted and replaced.
    prepare(
        &members,
        "  - {at: 1s, for: 6s, inject: {taint: {nodes: etcd-2, key: broken, effect: NoExecute}}}\n",
    );
    let old_uid = uid(&members, "etcd-2");
    let expected = ["its pod is driven out", "broken:NoExecute", "fault 1 taint: healed"];
    members.run("run s.yaml -v").expect(0, &expected);
    assert_ne!(uid(&members, "etcd-2"), old_uid);
    assert_eq!(settings(&members), before);

    assert_zone_loss_is_reverted(&members, &before);
    assert_uncordoned_after_sigkill(&members, &before);
}

fn assert_zone_loss_is_reverted(members: &Members, before: &str) {
    let kube_node = members.node_of("etcd-0");
    let node_object = members.cluster.get(&format!("nodes/{kube_node}"));
    let zone = node_object["metadata"]["labels"]["topology.kubernetes.io/zone"].as_str().unwrap();
    prepare(
        members,
        &format!(
            "  - {{at: 1s, for: 6s, inject: {{datacenter-loss: {{zone: {zone}, how: nodes}}}}}}\n"
        ),
    );
    let old_uid = uid(members, "etcd-0");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    assert!(is_in_lost_zone(members, &kube_node));
    await_pending_replacement(members, "etcd-0", &old_uid);
    let announced = format!("taints all Kubernetes nodes of {zone}");
    drill.end().expect(0, &[&announced, "is tainted", "PASS  pods"]);
    assert_eq!(settings(members), before);

    // The fault also taints Kubernetes nodes without members, even if the scenario uses its own names for the zones.
    let label = "topology.kubernetes.io/zone";
    let spare = format!(
        "apiVersion: v1\nkind: Node\nmetadata: {{name: spare, labels: {{{label}: {zone}}}}}\n"
    );
    let file = members.home.write("spare.yaml", &spare);
    members.cluster.kubectl(&format!("apply -f {}", file.display()));
    prepare(
        members,
        "  - {at: 1s, for: 6s, inject: {datacenter-loss: {zone: paris, how: nodes}}}\n",
    );
    let zones = "zones: {etcd-0: paris, etcd-1: rome, etcd-2: oslo}, statefulset: etcd";
    let text = members.home.read("s.yaml").replace("statefulset: etcd", zones);
    members.home.write("s.yaml", &text);
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    let closed = [kube_node.as_str(), "spare"].map(|kube_node| is_in_lost_zone(members, kube_node));
    let output = drill.end();
    let open = !is_in_lost_zone(members, "spare");
    members.cluster.kubectl("delete node spare");
    output.expect(0, &["Kubernetes node spare is tainted", "PASS  pods"]);
    assert_eq!((closed, open), ([true, true], true));
    assert_eq!(settings(members), before);
}

fn assert_uncordoned_after_sigkill(members: &Members, before: &str) {
    // The watchdog restores the Kubernetes node. If it is dead as well, `heal` does, even without the run's folder.
    for (watchdog, heal, fault) in [
        (true, "", "drain"),
        (false, "heal --machine", "cordon"),
        (false, "heal --machine --cluster-of s.yaml --force", "cordon"),
    ] {
        let fault = format!("  - {{at: 1s, for: 10m, inject: {{{fault}: {{nodes: etcd-1}}}}}}\n");
        prepare(members, &fault);
        let kube_node = members.node_of("etcd-1");
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        assert!(is_cordoned(members, &kube_node));
        if !watchdog {
            let pid = members.home.process("watchdog");
            rustix::process::kill_process(pid, Signal::KILL).unwrap();
        }
        drill.signal(Signal::KILL);
        drill.end();
        if !watchdog {
            assert!(is_cordoned(members, &kube_node), "nobody gave it back yet");
            if heal.contains("cluster") {
                std::fs::remove_dir_all(members.home.path("reports")).unwrap();
            }
            let out = members.command(heal).output().unwrap();
            let output = String::from_utf8_lossy(&out.stdout).to_string();
            assert!(
                out.status.success()
                    && output.contains(&format!("gave Kubernetes node {kube_node} back")),
                "{out:?}"
            );
        }
        eventually("the Kubernetes node is given back", || {
            let now = settings(members);
            ensure(now == before, || now.clone())
        });
        eventually("its pod is back", || {
            let status = &members.try_get("pods/etcd-1")?["status"];
            ensure(status["containerStatuses"][0]["ready"] == true, || status.to_string())
        });
    }
}

#[test]
fn controller_is_scaled_restored_and_restarted() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    let before = settings(&members);
    prepare(&members, "  - {at: 1s, for: 8s, inject: {scale: {to: 2}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    let pods = members.get("pods");
    let names: Vec<String> =
        items(&pods).iter().map(|pod| text_at(pod, "/metadata/name")).collect();
    assert_eq!(names, ["etcd-0", "etcd-1"]);
    drill.end().expect(0, &["scale to 2, without etcd-2", "etcd keeps 2 pods", "PASS  pods"]);
    assert_eq!(settings(&members), before);

    // A fault that changes nothing does not count as injected.
    prepare(&members, "  - {at: 1s, for: 1s, inject: {scale: {to: 3}}}\n");
    let output = members.run("run s.yaml");
    output.expect(3, &["it already has 3 replicas, so the fault has no effect"]);

    // The watchdog restores the replicas after the runner was killed.
    prepare(&members, "  - {at: 1s, for: 60s, inject: {scale: {to: 2}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    drill.signal(Signal::KILL);
    drill.end();
    eventually("it is scaled back", || {
        let now = settings(&members);
        ensure(now == before, || now.clone())
    });

    members.kubectl("rollout status statefulset etcd --timeout 180s");
    let uids = ["etcd-0", "etcd-1", "etcd-2"].map(|pod| uid(&members, pod));
    prepare(&members, "  - {at: 1s, for: 1s, inject: {rollout-restart: {}}}\n");
    // A rollout that would not restart any pod until someone deletes them is refused.
    let set_strategy = |strategy: &str| {
        let patch = format!(
            r#"{{"spec":{{"updateStrategy":{{"type":"{strategy}","rollingUpdate":null}}}}}}"#
        );
        members.kubectl(&format!("patch statefulset etcd --type merge -p {patch}"));
    };
    set_strategy("OnDelete");
    let expected = ["after they are deleted (OnDelete)"];
    members.run("plan s.yaml").expect(2, &expected);
    set_strategy("RollingUpdate");
    let expected = ["its pods anew", "fault 1 rollout-restart: healed", "PASS  pods"];
    members.run("run s.yaml -v").expect(0, &expected);
    let after = ["etcd-0", "etcd-1", "etcd-2"].map(|pod| uid(&members, pod));
    assert!(uids.iter().zip(&after).all(|(before, after)| before != after), "{uids:?} {after:?}");
}

mod long {
    use super::*;

    #[test]
    fn refused_eviction_is_inconclusive_unless_expected() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        let budget = |least: u32| {
            let text = format!(
                "apiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {{name: etcd}}\nspec: {{minAvailable: \
                 {least}, selector: {{matchLabels: {{app: etcd}}}}}}\n"
            );
            let file = members.home.write("budget.yaml", &text);
            members.kubectl(&format!("apply -f {}", file.display()));
            eventually("the budget is known", || {
                let status = &members.get("poddisruptionbudgets/etcd")["status"];
                let known = status["currentHealthy"] == 3 && status["desiredHealthy"] == least;
                ensure(known, || status.to_string())
            });
        };
        let old_uid = uid(&members, "etcd-1");
        budget(3);
        // firedrill retries the eviction until the ready timeout.
        let impatient = |faults: &str| {
            prepare(&members, faults);
            let text = members.home.read("s.yaml");
            let text = text.replace("statefulset: etcd", "statefulset: etcd, ready: {timeout: 6s}");
            members.home.write("s.yaml", &text);
        };
        impatient("  - {at: 1s, for: 1s, inject: {evict: {nodes: etcd-1}}}\n");
        let run = || members.run("run s.yaml -v");
        let expected =
            ["was not evicted: the cluster refused 2 times", "disruption budget", "INCONCLUSIVE"];
        run().expect(3, &expected);
        impatient(
            "  - {at: 1s, for: 1s, inject: {evict: {nodes: etcd-1, expect_refusal: true}}}\n",
        );
        let expected = ["its eviction is refused, as expected", "disruption budget", "PASS  pods"];
        members.run("run s.yaml -v").expect(0, &expected);
        assert_eq!(uid(&members, "etcd-1"), old_uid);
        // A retried eviction succeeds once the budget allows it.
        prepare(&members, "  - {at: 1s, for: 10m, inject: {evict: {nodes: etcd-1}}}\n");
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("its eviction is refused");
        budget(2);
        drill.wait_for("fault 1: injected");
        eventually("it is evicted", || {
            // The pod does not exist for a moment.
            let pods = members.get("pods");
            ensure(items(&pods).iter().all(|pod| pod["metadata"]["uid"] != *old_uid), || {
                "not yet".into()
            })
        });
        drill.interrupt().expect(3, &["fault 1 evict: healed"]);
    }

    #[test]
    fn user_commands_power_nodes_off_and_on() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
            println!("skipped: Kubernetes nodes can be switched off in the lab only");
            return;
        };
        let members = cluster.members();
        prepare(&members, "  - {at: 1s, for: 2s, inject: {machine-off: {nodes: etcd-2}}}\n");
        // This fault needs a command.
        let expected = ["s.yaml:9:31: machine-off", "node_commands", "`kill` and `start`"];
        members.run("plan s.yaml").expect(2, &expected);
        let commands = format!("{}, statefulset: etcd", crate::exclusive::node_commands());
        // Another Kubernetes node is disconnected at the same time. The whole system is unavailable, and recovers after
        // the faults.
        prepare(
            &members,
            "  - {at: 1s, for: 2s, inject: {machine-off: {nodes: etcd-2}}}\n  - {at: 1s, for: 2s, inject: {machine-cut: \
             {nodes: etcd-1}}}\nblast_radius: {nodes: 2, zones: 2}\n",
        );
        let text = members.home.read("s.yaml").replace("statefulset: etcd", &commands);
        members.home.write("s.yaml", &text);
        let kube_nodes = ["etcd-2", "etcd-1"].map(|pod| members.node_of(pod));
        let lost = kube_nodes
            .each_ref()
            .map(|kube_node| format!("Kubernetes node {kube_node} is not ready"));
        let healed = ["fault 1 machine-off: healed", "fault 2 machine-cut: healed", "PASS  pods"];
        let expected: Vec<&str> = lost.iter().map(String::as_str).chain(healed).collect();
        members.run("run s.yaml -v").expect(0, &expected);
        for kube_node in kube_nodes {
            let now = cluster.get(&format!("nodes/{kube_node}"));
            let conditions = now["status"]["conditions"].as_array().unwrap();
            let ready =
                conditions.iter().any(|item| item["type"] == "Ready" && item["status"] == "True");
            assert!(ready, "{kube_node}: {conditions:?}");
        }
    }
}
