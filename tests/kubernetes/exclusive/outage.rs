//! Failures of the cluster itself during a drill: of its API server, a kubelet, a Kubernetes node, or the drill's own
//! container. Traffic recovers within the lease, and no operation is lost. The runner continues, reports what it
//! could not measure, and leaves no changes.

use firedrill_record::history::file;
use firedrill_testkit::lab;
use firedrill_testkit::lab::{Cluster, Members, cluster, ensure, items, text_at};
use firedrill_testkit::parallel::map_parallel;
use firedrill_testkit::{RunOutput, RunningProcess, eventually};
use rustix::process::Signal;
use serde_json::json;

fn lab_cluster() -> Option<&'static Cluster> {
    let lab = cluster().filter(|cluster| cluster.is_lab());
    if lab.is_none() {
        println!("skipped: only the lab can be broken");
    }
    lab
}

/// Ends an outage even if the test fails during it.
struct Outage(Box<dyn Fn()>);

impl Drop for Outage {
    fn drop(&mut self) {
        self.0();
    }
}

fn signal_api_server(signal: &str) {
    let program = lab::folder().join("bin/kube-apiserver");
    let sent = std::process::Command::new("pkill")
        .args([signal, "-f", &format!("^{}", program.display())])
        .status();
    assert!(sent.unwrap().success(), "no API server gets {signal}");
}

/// Kills the API server and all its connections, and starts another one after this many seconds.
fn replace_api_server(seconds: u32) {
    let program = lab::folder().join("bin/kube-apiserver");
    let script = r#"set -e
        pid=$(pgrep -f "^$0 ")
        mapfile -d '' -t command <"/proc/$pid/cmdline"
        network=$(ip netns identify "$pid")
        kill -KILL "$pid"
        sleep "$1"
        nsenter --net="/run/netns/$network" setsid tests/lab/tune-go-runtime "${command[@]}" >/dev/null 2>&1 </dev/null &"#;
    let mut command = std::process::Command::new("bash");
    command.args(["-c", script]).arg(program).arg(seconds.to_string());
    assert!(command.status().unwrap().success(), "no API server to replace");
}

/// Starts a drill that partitions etcd-1 until the test interrupts it.
fn cut_off(members: &Members) -> RunningProcess {
    members.scenario(
        "  - {at: 1s, for: 10m, inject: {partition: {isolate: etcd-1, clients: true}}}\n",
    );
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    assert!(is_cut(members));
    drill
}

/// Checks that the clients continued during the fault, and that their operations are recorded.
fn assert_nothing_lost(members: &Members, output: &RunOutput) {
    let path = members.home.run_folder().join("history.jsonl.zst");
    let record = file::read(&path).unwrap();
    let fault = &record.faults[0];
    let [begins, ends] = [&fault.injected, &fault.healed]
        .map(|change| change.as_ref().unwrap().issued.as_secs_f64() as usize);
    let mut ended = vec![0; ends - begins];
    for returned in record.operations.iter().filter_map(|operation| operation.returned) {
        let second = (returned.as_secs_f64() as usize).checked_sub(begins);
        if let Some(count) = second.and_then(|second| ended.get_mut(second)) {
            *count += 1;
        }
    }
    let idle = ended.iter().filter(|ended| **ended == 0).count();
    assert!(idle <= 3, "{idle} seconds without an operation: {ended:?}\n{}", output.err);
}

/// Whether a Kubernetes node is cordoned or has a firedrill mark.
fn is_held(cluster: &Cluster, kube_node: &str) -> bool {
    let now = cluster.get(&format!("nodes/{kube_node}")).to_string();
    now.contains("firedrill.held") || now.contains("\"unschedulable\"")
}

fn is_cut(members: &Members) -> bool {
    members.network("etcd-1").contains("drop")
}

/// Waits until the current pod of etcd-1 is partitioned. It may not exist or not be scheduled yet.
fn await_cut(members: &Members) {
    eventually("its member is cut off again", || {
        let pod = members.try_get("pods/etcd-1")?;
        let kube_node = text_at(&pod, "/spec/nodeName");
        let address = text_at(&pod, "/status/podIP");
        let is_scheduled = !kube_node.is_empty() && !address.is_empty();
        let cut = is_scheduled && members.network_at(&kube_node, &address).contains("drop");
        ensure(cut, || format!("{kube_node} {address}"))
    });
}

/// Lets the cluster evict the current pod of etcd-1 one second after its Kubernetes node is marked as lost.
fn allow_eviction(members: &Members) {
    let changes = [0, 1].map(|toleration| {
        let path = format!("/spec/tolerations/{toleration}/tolerationSeconds");
        json!({"op": "replace", "path": path, "value": 1})
    });
    members.kubectl(&format!("patch pod etcd-1 --type json --patch {}", json!(changes)));
}

/// Waits until the cluster considers a Kubernetes node lost, and deletes etcd-1 from it.
fn await_eviction(members: &Members) {
    eventually("the cluster gives its pod up", || {
        let pod = members.try_get("pods/etcd-1")?;
        ensure(pod["metadata"]["deletionTimestamp"].is_string(), || pod["status"].to_string())
    });
}

/// If a container's first process dies, all its other processes die, including the watchdog. So a sidecar has to
/// restore the Kubernetes node.
#[test]
fn sidecar_uncordons_after_a_killed_scheduled_drill() {
    let Some(cluster) = lab_cluster() else { return };
    let members = cluster.members_without_eviction();
    members.scenario("  - {at: 1s, for: 10m, inject: {cordon: {nodes: etcd-1}}}\n");
    members.grant_permissions();
    let printed = members.as_admin("manifests cronjob s.yaml").output().unwrap();
    let file = members.home.write("job.yaml", &String::from_utf8(printed.stdout).unwrap());
    members.kubectl(&format!("apply -f {}", file.display()));
    members.kubectl("create job now --from cronjob/firedrill-pods");
    let kube_node = members.node_of("etcd-1");
    let closed = || {
        let kube_node = cluster.get(&format!("nodes/{kube_node}"));
        text_at(&kube_node, "/spec/unschedulable")
            + &text_at(&kube_node, "/metadata/annotations/firedrill.held")
    };
    eventually("its Kubernetes node is closed", || ensure(closed().starts_with("true"), closed));
    let pods = members.get("pods?labelSelector=batch.kubernetes.io/job-name=now");
    let pod = text_at(&pods, "/items/0/metadata/name");
    let runner_node = text_at(&pods, "/items/0/spec/nodeName");
    let kill = format!(
        "for p in /proc/[0-9]*; do if grep -qz '^HOSTNAME={pod}$' $p/environ && grep -qzx run $p/cmdline; \
         then kill -KILL ${{p#/proc/}}; fi; done"
    );
    members.inside(&runner_node, &kill);
    eventually("its Kubernetes node is open", || ensure(closed().is_empty(), closed));
    let cleanup = format!("logs {pod} --container cleanup");
    eventually("who did it says so", || {
        let output = members.kubectl(&cleanup);
        ensure(output.contains(&format!("gave Kubernetes node {kube_node} back")), || {
            output.clone()
        })
    });
}

mod long {
    use super::*;

    /// The monitoring process loses its connection while the drill ends, and still gets the record.
    #[test]
    fn monitoring_resumes_after_an_api_server_outage() {
        let Some(cluster) = lab_cluster() else { return };
        let members = cluster.members_without_eviction();
        members.scenario("  - {at: 1s, for: 3s, inject: {kill: {nodes: etcd-1}}}\n");
        members.grant_permissions();
        let mut drill = members.home.start_command(members.command("run s.yaml --in-cluster"));
        drill.wait_for("fault 1: healed");
        replace_api_server(20);
        drill.end().expect(0, &["asked again until it is known", "PASS  pods"]);
        assert!(members.home.run_folder().join("history.jsonl.zst").exists());
        eventually("nothing of it is left in the cluster", || {
            let left = members.get("jobs");
            ensure(items(&left).is_empty(), || left.to_string())
        });
    }

    /// Three drills with their own members: one with a partition, one that has to uncordon a Kubernetes node during the
    /// outage, and one that cordons another Kubernetes node and whose runner is killed.
    #[test]
    fn drills_survive_an_api_server_outage() {
        let Some(cluster) = lab_cluster() else { return };
        let [cut, closed, left] =
            &map_parallel(3, &[(); 3], |()| cluster.members_without_eviction())
                .try_into()
                .expect("three sets of members");
        let pod = cut.get("pods/etcd-1");
        let kube_node = text_at(&pod, "/spec/nodeName");
        let address = text_at(&pod, "/status/podIP");
        let before = cut.networks();
        let partition = cut_off(cut);
        let closed_machine = closed.node_of("etcd-1");
        let elsewhere = |pod: &&str| left.node_of(pod) != closed_machine;
        let other = ["etcd-0", "etcd-1"].into_iter().find(elsewhere).unwrap();
        let left_machine = left.node_of(other);
        left.scenario(&format!(
            "  - {{at: 1s, for: 10m, inject: {{cordon: {{nodes: {other}}}}}}}\n"
        ));
        let mut abandoned = left.home.start_command(left.command("run s.yaml -v"));
        abandoned.wait_for("fault 1: injected");
        // The uncordon fails after 30 s: first the change times out, then the measurement.
        closed.scenario(
            "  - {at: 1s, for: 5s, inject: {cordon: {nodes: etcd-1}}}\n  - {at: 50s, for: 2s, inject: {kill: {nodes: \
             etcd-1}}}\n",
        );
        let mut closing = closed.home.start_command(closed.command("run s.yaml -v"));
        closing.wait_for("fault 1: injected");

        signal_api_server("-STOP");
        let outage = Outage(Box::new(|| signal_api_server("-CONT")));
        abandoned.signal(Signal::KILL);
        abandoned.end();
        // The agents' lease (2 s) expires, and the kernel removes the partition.
        eventually("traffic is back", || {
            let network = cut.network_at(&kube_node, &address);
            ensure(!network.contains("drop"), || network.clone())
        });
        eventually("the watchdog tried in vain", || {
            let text = left.home.run_folder().join("watchdog.log");
            let text = std::fs::read_to_string(text).unwrap();
            ensure(text.contains("not restored yet"), || text.clone())
        });
        closing.wait_for("fault 1: healed, NOT PROVEN");
        drop(outage);

        assert!(is_held(cluster, &closed_machine), "nothing was tried again yet");
        await_cut(cut);
        let output = partition
            .interrupt()
            .expect(3, &["fault 1 partition", "until a new agent applied the faults"]);
        assert_nothing_lost(cut, &output);
        cut.assert_no_agents();
        assert_eq!(cut.networks(), before);
        cut.home.assert_nothing_left();
        eventually("the dead runner's Kubernetes node is given back", || {
            ensure(!is_held(cluster, &left_machine), || "it is held".into())
        });
        left.home.assert_nothing_left();
        // The next change retries the failed uncordon.
        closing.wait_for("fault 2: injected");
        assert!(!is_held(cluster, &closed_machine));
        closing.end().expect(3, &["the API server does not answer within", "fault 2 kill: healed"]);
    }

    #[test]
    fn drill_survives_a_kubelet_outage() {
        let Some(cluster) = lab_cluster() else { return };
        let members = cluster.members_without_eviction();
        let kube_node = members.node_of("etcd-1");
        let drill = cut_off(&members);
        allow_eviction(&members);
        let signal = |signal: &str, members: &Members| {
            members.inside(&kube_node, &format!("pkill {signal} -f '[b]in/kubelet'"));
        };
        signal("-STOP", &members);
        eventually("traffic is back", || ensure(!is_cut(&members), || "not yet".into()));
        await_eviction(&members);
        signal("-CONT", &members);
        await_cut(&members);
        let died = "etcd-1 died unexpectedly";
        let output = drill
            .interrupt()
            .expect(3, &[died, "recovered before the heal: no contact with its agent"]);
        assert_nothing_lost(&members, &output);
        members.assert_no_agents();
        assert!(!members.networks().iter().any(|network| network.contains("drop")));
    }

    #[test]
    fn rebooted_node_has_no_faults_left() {
        let Some(cluster) = lab_cluster() else { return };
        let members = cluster.members_without_eviction();
        let kube_node = members.node_of("etcd-1");
        let drill = cut_off(&members);
        allow_eviction(&members);
        cluster.node("kill", kube_node.trim_start_matches('n'));
        await_eviction(&members);
        cluster.node("start", kube_node.trim_start_matches('n'));
        await_cut(&members);
        let output = drill.interrupt().expect(3, &["etcd-1 died unexpectedly"]);
        assert_nothing_lost(&members, &output);
        members.assert_no_agents();
        assert!(!members.networks().iter().any(|network| network.contains("drop")));
        members.home.assert_nothing_left();
    }
}
