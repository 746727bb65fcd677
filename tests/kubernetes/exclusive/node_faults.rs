//! Faults on Kubernetes nodes and controllers in a real cluster: cordon, taint, drain, zone loss, power-off, eviction,
//! scaling and rolling restart. Each test also checks that the original state is restored.

use firedrill_testkit::eventually;
use firedrill_testkit::lab;
use firedrill_testkit::lab::{Members, at, cluster, items, so};
use rustix::process::Signal;

/// Selects the nodes by their StatefulSet, because faults on a controller need its name.
fn prepared(members: &Members, faults: &str) {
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
    let (machines, set) = (members.cluster.get("nodes"), members.get("statefulsets/etcd"));
    let all = items(&machines).iter().chain([&set]);
    all.map(|object| places.map(|place| at(object, place)).join("|") + "\n").collect()
}

fn uid(members: &Members, pod: &str) -> String {
    members.pod(pod).0
}

/// Waits until the controller has replaced the pod and the new one is pending. It cannot be scheduled, because its
/// own Kubernetes node is cordoned and the pod's data is there.
fn assert_waits_anew(members: &Members, pod: &str, before: &str) {
    eventually("it is made anew, and waits", || {
        let now = members.try_get(&format!("pods/{pod}"))?;
        let (uid, phase) = (at(&now, "/metadata/uid"), at(&now, "/status/phase"));
        so(uid != before && phase == "Pending", || format!("{uid} after {before}, {phase}"))
    });
}

fn is_closed(members: &Members, machine: &str) -> bool {
    members.cluster.get(&format!("nodes/{machine}"))["spec"]["unschedulable"] == true
}

#[test]
fn cordon_drain_and_taint_are_reverted() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    let before = settings(&members);
    prepared(
        &members,
        "  - {at: 1s, for: 6s, inject: {cordon: {nodes: etcd-0}}}\n  - {at: 1s, for: 6s, inject: {taint: {nodes: \
         etcd-0, key: maintenance, value: drill}}}\n  - {at: 1s, for: 8s, inject: {drain: {nodes: etcd-1}}}\n",
    );
    let before_it = uid(&members, "etcd-1");
    let first = members.machine_of("etcd-0");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    drill.wait_for("fault 2: injected");
    assert!(is_closed(&members, &first) && settings(&members).contains("maintenance"));
    drill.wait_for("fault 3: injected");
    assert_waits_anew(&members, "etcd-1", &before_it);
    let tainted = format!("Kubernetes node {first} is cordoned");
    drill.end().expect(0, &[&tainted, "maintenance=drill:NoSchedule", "as it was", "PASS  pods"]);
    assert_eq!(settings(&members), before);

    // A taint that evicts: a pod without a toleration is deleted and replaced.
    prepared(
        &members,
        "  - {at: 1s, for: 6s, inject: {taint: {nodes: etcd-2, key: broken, effect: NoExecute}}}\n",
    );
    let before_it = uid(&members, "etcd-2");
    let said = ["its pod is driven out", "broken:NoExecute", "fault 1 taint: healed"];
    members.home.conclusive(|| members.command("run s.yaml -v")).expect(0, &said);
    assert_ne!(uid(&members, "etcd-2"), before_it);
    assert_eq!(settings(&members), before);

    a_zone_is_lost_with_its_machines(&members, &before);
    what_a_dead_runner_closed_is_given_back(&members, &before);
}

fn a_zone_is_lost_with_its_machines(members: &Members, before: &str) {
    let machine = members.machine_of("etcd-0");
    let own = members.cluster.get(&format!("nodes/{machine}"));
    let zone = own["metadata"]["labels"]["topology.kubernetes.io/zone"].as_str().unwrap();
    prepared(
        members,
        &format!(
            "  - {{at: 1s, for: 6s, inject: {{datacenter-loss: {{zone: {zone}, how: nodes}}}}}}\n"
        ),
    );
    let before_it = uid(members, "etcd-0");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    assert!(is_closed(members, &machine));
    assert_waits_anew(members, "etcd-0", &before_it);
    drill.end().expect(0, &["is cordoned", "PASS  pods"]);
    assert_eq!(settings(members), before);

    // The fault also cordons Kubernetes nodes without nodes, even if the scenario uses its own names for the zones.
    let label = "topology.kubernetes.io/zone";
    let spare = format!(
        "apiVersion: v1\nkind: Node\nmetadata: {{name: spare, labels: {{{label}: {zone}}}}}\n"
    );
    let file = members.home.write("spare.yaml", &spare);
    members.cluster.kubectl(&format!("apply -f {}", file.display()));
    prepared(
        members,
        "  - {at: 1s, for: 6s, inject: {datacenter-loss: {zone: paris, how: nodes}}}\n",
    );
    let zones = "zones: {etcd-0: paris, etcd-1: rome, etcd-2: oslo}, statefulset: etcd";
    let text = members.home.read("s.yaml").replace("statefulset: etcd", zones);
    members.home.write("s.yaml", &text);
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    let closed = [machine.as_str(), "spare"].map(|machine| is_closed(members, machine));
    let ran = drill.end();
    let open = !is_closed(members, "spare");
    members.cluster.kubectl("delete node spare");
    ran.expect(0, &["Kubernetes node spare is cordoned", "PASS  pods"]);
    assert_eq!((closed, open), ([true, true], true));
    assert_eq!(settings(members), before);
}

fn what_a_dead_runner_closed_is_given_back(members: &Members, before: &str) {
    // The watchdog restores the Kubernetes node. If it is dead as well, `heal` does, even without the run's folder.
    for (watchdog, heal, fault) in [
        (true, "", "drain"),
        (false, "heal", "cordon"),
        (false, "heal --cluster-of s.yaml --force", "cordon"),
    ] {
        let fault = format!("  - {{at: 1s, for: 10m, inject: {{{fault}: {{nodes: etcd-1}}}}}}\n");
        prepared(members, &fault);
        let machine = members.machine_of("etcd-1");
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        assert!(is_closed(members, &machine));
        if !watchdog {
            let pid = members.home.process("watchdog");
            rustix::process::kill_process(pid, Signal::KILL).unwrap();
        }
        drill.signal(Signal::KILL);
        drill.end();
        if !watchdog {
            assert!(is_closed(members, &machine), "nobody gave it back yet");
            if heal.contains("cluster") {
                std::fs::remove_dir_all(members.home.path("reports")).unwrap();
            }
            let out = members.command(heal).output().unwrap();
            let said = String::from_utf8_lossy(&out.stdout).to_string();
            assert!(
                out.status.success()
                    && said.contains(&format!("gave Kubernetes node {machine} back")),
                "{out:?}"
            );
        }
        eventually("the Kubernetes node is given back", || {
            let now = settings(members);
            so(now == before, || now.clone())
        });
        eventually("its pod is back", || {
            let status = &members.try_get("pods/etcd-1")?["status"];
            so(status["containerStatuses"][0]["ready"] == true, || status.to_string())
        });
    }
}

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
            so(known, || status.to_string())
        });
    };
    let before_it = uid(&members, "etcd-1");
    budget(3);
    // firedrill retries the eviction until the ready timeout.
    let impatient = |faults: &str| {
        prepared(&members, faults);
        let text = members.home.read("s.yaml");
        let text = text.replace("statefulset: etcd", "statefulset: etcd, ready: {timeout: 6s}");
        members.home.write("s.yaml", &text);
    };
    impatient("  - {at: 1s, for: 1s, inject: {evict: {nodes: etcd-1}}}\n");
    let run = || members.home.start_command(members.command("run s.yaml -v")).end();
    let said =
        ["was not evicted: the cluster refused 2 times", "disruption budget", "INCONCLUSIVE"];
    run().expect(3, &said);
    impatient("  - {at: 1s, for: 1s, inject: {evict: {nodes: etcd-1, expect_refusal: true}}}\n");
    let said = ["its eviction is refused, as expected", "disruption budget", "PASS  pods"];
    members.home.conclusive(|| members.command("run s.yaml -v")).expect(0, &said);
    assert_eq!(uid(&members, "etcd-1"), before_it);
    // A retried eviction succeeds once the budget allows it.
    prepared(&members, "  - {at: 1s, for: 10m, inject: {evict: {nodes: etcd-1}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("its eviction is refused");
    budget(2);
    drill.wait_for("fault 1: injected");
    eventually("it is evicted", || {
        // The pod does not exist for a moment.
        let pods = members.get("pods");
        so(items(&pods).iter().all(|pod| pod["metadata"]["uid"] != *before_it), || "not yet".into())
    });
    drill.enough().expect(3, &["fault 1 evict: healed"]);
}

#[test]
fn controller_is_scaled_restored_and_restarted() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    let before = settings(&members);
    prepared(&members, "  - {at: 1s, for: 8s, inject: {scale: {to: 2}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    let pods = members.get("pods");
    let there: Vec<String> = items(&pods).iter().map(|pod| at(pod, "/metadata/name")).collect();
    assert_eq!(there, ["etcd-0", "etcd-1"]);
    drill.end().expect(0, &["scale to 2, without etcd-2", "etcd keeps 2 pods", "PASS  pods"]);
    assert_eq!(settings(&members), before);

    // A fault that changes nothing does not count as injected.
    prepared(&members, "  - {at: 1s, for: 1s, inject: {scale: {to: 3}}}\n");
    let ran = members.home.start_command(members.command("run s.yaml")).end();
    ran.expect(3, &["it already has 3 replicas, so the fault has no effect"]);

    // The watchdog restores the replicas after the runner was killed.
    prepared(&members, "  - {at: 1s, for: 60s, inject: {scale: {to: 2}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    drill.signal(Signal::KILL);
    drill.end();
    eventually("it is scaled back", || {
        let now = settings(&members);
        so(now == before, || now.clone())
    });

    members.kubectl("rollout status statefulset etcd --timeout 180s");
    let uids = ["etcd-0", "etcd-1", "etcd-2"].map(|pod| uid(&members, pod));
    prepared(&members, "  - {at: 1s, for: 1s, inject: {rollout-restart: {}}}\n");
    // A rollout that would not restart any pod until someone deletes them is refused.
    let by = |hand: &str| {
        let patch =
            format!(r#"{{"spec":{{"updateStrategy":{{"type":"{hand}","rollingUpdate":null}}}}}}"#);
        members.kubectl(&format!("patch statefulset etcd --type merge -p {patch}"));
    };
    by("OnDelete");
    let said = ["once they are deleted (OnDelete)"];
    members.home.start_command(members.command("plan s.yaml")).end().expect(2, &said);
    by("RollingUpdate");
    let said = ["its pods anew", "fault 1 rollout-restart: healed", "PASS  pods"];
    members.home.conclusive(|| members.command("run s.yaml -v")).expect(0, &said);
    let after = ["etcd-0", "etcd-1", "etcd-2"].map(|pod| uid(&members, pod));
    assert!(uids.iter().zip(&after).all(|(before, after)| before != after), "{uids:?} {after:?}");
}

#[test]
fn user_commands_power_machines_off_and_on() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        println!("skipped: Kubernetes nodes can be switched off in the lab only");
        return;
    };
    let members = cluster.members();
    prepared(&members, "  - {at: 1s, for: 2s, inject: {machine-off: {nodes: etcd-2}}}\n");
    // This fault needs a command.
    let said = ["s.yaml:9:31: machine-off", "node_commands", "`kill` and `start`"];
    members.home.start_command(members.command("plan s.yaml")).end().expect(2, &said);
    // The lab's Kubernetes nodes are called n1 to n3, and its script takes the number.
    let script = lab::scripts().join("node");
    // The test ends all processes with its TMPDIR, but the Kubernetes node must continue.
    let power = format!(
        "unset TMPDIR FIREDRILL_LAB_NUMBER; FIREDRILL_LAB={} exec {} $1 $(echo $2 | tr -d n)",
        lab::folder().display(),
        script.display()
    );
    let argv = |verb: &str| format!("[sh, -c, '{power}', power, {verb}, '{{machine}}']");
    let [kill, start, cut, join] = ["kill", "start", "cut", "join"].map(argv);
    let commands = format!(
        "node_commands: {{kill: {kill}, start: {start}, cut: {cut}, join: {join}}}, statefulset: etcd"
    );
    // Another Kubernetes node is disconnected at the same time. The whole system is unavailable, and recovers after the
    // faults.
    prepared(
        &members,
        "  - {at: 1s, for: 2s, inject: {machine-off: {nodes: etcd-2}}}\n  - {at: 1s, for: 2s, inject: {machine-cut: \
         {nodes: etcd-1}}}\nblast_radius: {nodes: 2, zones: 2}\n",
    );
    let text = members.home.read("s.yaml").replace("statefulset: etcd", &commands);
    members.home.write("s.yaml", &text);
    let machines = ["etcd-2", "etcd-1"].map(|pod| members.machine_of(pod));
    let lost = machines.each_ref().map(|machine| format!("Kubernetes node {machine} is not ready"));
    let healed = ["fault 1 machine-off: healed", "fault 2 machine-cut: healed", "PASS  pods"];
    let said: Vec<&str> = lost.iter().map(String::as_str).chain(healed).collect();
    members.home.conclusive(|| members.command("run s.yaml -v")).expect(0, &said);
    for machine in machines {
        let now = cluster.get(&format!("nodes/{machine}"));
        let conditions = now["status"]["conditions"].as_array().unwrap();
        let ready = conditions.iter().any(|it| it["type"] == "Ready" && it["status"] == "True");
        assert!(ready, "{machine}: {conditions:?}");
    }
}
