//! Resource faults in a real cluster: CPU, memory, disk space and clock skew. Each is measured, survives a restart of
//! the container and the death of its agent, and is reverted at the end.

use rustix::process::Signal;

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Members, cluster, ensure, text_at};

/// Faults on etcd-2, and the message that confirms each.
const RESOURCE_FAULTS: [(&str, &str); 4] = [
    ("cpu-stress: {nodes: etcd-2, workers: 2, load: 50%}", "the stress process uses"),
    ("memory-stress: {nodes: etcd-2, size: 32MiB}", "expected 32MiB"),
    ("disk-full: {nodes: etcd-2, path: /full}", "/full is full"),
    ("clock-skew: {nodes: etcd-2, offset: -10m}", "the clock of a process is off by -"),
];

fn one_after_the_other(faults: &[&str]) -> String {
    let line = |(i, inject): (usize, &&str)| {
        format!("  - {{at: {}ms, for: 1s, inject: {{{inject}}}}}\n", 1000 + 2500 * i)
    };
    faults.iter().enumerate().map(line).collect()
}

/// The processes on a pod's Kubernetes node whose command line contains `pattern`, from the last drill of these
/// members.
fn processes(members: &Members, pod: &str, pattern: &str) -> Vec<String> {
    let kube_node = members.node_of(pod);
    let runs = members.home.runs();
    let run = runs.last().unwrap().file_name().unwrap().display();
    let script = format!(
        "for p in $(pgrep -f '[/]firedrill {pattern}'); do if tr '\\0' '\\n' </proc/$p/environ | grep -q '={run}'; then \
         echo $p; fi; done"
    );
    let found = members.inside(&kube_node, &script);
    found.lines().map(String::from).collect()
}

#[test]
fn resource_faults_are_measured_and_reverted() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members_with_disks();
    members.scenario(&one_after_the_other(&RESOURCE_FAULTS.map(|(inject, _)| inject)));
    let mut output: Vec<&str> = RESOURCE_FAULTS.iter().map(|(_, proof)| *proof).collect();
    output.extend(["the stress process has ended", "/full has room", "by -10m: healed"]);
    let out = members.run("run s.yaml -v").expect(0, &output);
    // All faults of a drill share one agent per pod.
    let pod = members.get("pods/etcd-2");
    let agents = pod["spec"]["ephemeralContainers"].as_array().unwrap();
    assert_eq!(agents.len(), 1, "{}", out.err);
    members.assert_no_agents();
    for (inject, refusal) in [
        ("memory-limit: {nodes: etcd-2, limit: 1GiB}", "target docker"),
        ("cpu-limit: {nodes: etcd-2, cpus: 0.5}", "has no CPU limit"),
        ("memory-stress: {nodes: etcd-2, oom: true}", "has no memory limit"),
    ] {
        members.scenario(&one_after_the_other(&[inject]));
        members.run("plan s.yaml").expect(2, &[refusal]);
    }
}

#[test]
fn running_pod_has_a_slow_disk_and_runs_out_of_memory() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members_with_limits();
    members.scenario(
        "  - {at: 1s, for: 3s, inject: {disk-stall: {nodes: etcd-2, latency: 100ms}}}\n  - {after: \
         previous, for: 1s, inject: {memory-stress: {nodes: etcd-2, oom: true}}}\n",
    );
    let (uid, restarts) = members.pod("etcd-2");
    members.run("run s.yaml -v").expect(0, &["the fault met", "the cluster reports OOMKilled"]);
    assert_eq!(members.pod("etcd-2"), (uid, restarts + 1));
    let last_exit = "/status/containerStatuses/0/lastState/terminated/reason";
    assert_eq!(text_at(&members.get("pods/etcd-2"), last_exit), "OOMKilled");
    members.assert_no_agents();
}

/// The limit is below the container's request, so that changes, too. The LimitRange refuses the original limit with the
/// lowered request.
#[test]
fn cpu_limit_returns_after_sigkill() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members_with_limits();
    let cpus = || {
        let pod = members.get("pods/etcd-2");
        let applied =
            |kind| text_at(&pod, &format!("/status/containerStatuses/0/resources/{kind}/cpu"));
        let is_marked = pod["metadata"]["annotations"].get("firedrill.cpu-limit").is_some();
        (applied("limits"), applied("requests"), is_marked)
    };
    members.apply(
        "{apiVersion: v1, kind: LimitRange, metadata: {name: ratio}, spec: {limits: [{type: \
         Container, maxLimitRequestRatio: {cpu: '20'}}]}}",
    );
    let before = members.pod("etcd-2");
    members.scenario("  - {at: 1s, for: 5m, inject: {cpu-limit: {nodes: etcd-2, cpus: 0.04}}}\n");
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    assert_eq!(cpus(), ("40m".into(), "39m".into(), true));
    drill.signal(Signal::KILL);
    drill.end();
    eventually("the limit is back", || {
        let now = cpus();
        ensure(now == ("1".into(), "50m".into(), false), || format!("{now:?}"))
    });
    assert_eq!(members.pod("etcd-2"), before);
}

mod long {
    use super::*;

    #[test]
    fn folder_that_does_not_exist_leaves_nothing_to_heal() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members_with_disks();
        members.scenario(&one_after_the_other(&["disk-full: {nodes: etcd-2, path: /typo}"]));
        let ended = members.run("run s.yaml -v");
        ended.expect(3, &["cannot fill /typo: no such folder", "ok    fault 1 disk-full: healed"]);
    }

    #[test]
    fn restarted_container_gets_the_same_faults() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
            println!("skipped: only the lab's Kubernetes nodes can be inspected");
            return;
        };
        let members = cluster.members_with_disks();
        members.scenario(
            "  - {at: 1s, for: 20s, inject: {cpu-stress: {nodes: etcd-0, workers: 1, load: 20%}}}\n  - {at: 1s, for: 20s, \
             inject: {disk-full: {nodes: etcd-0, path: /full}}}\n  - {at: 5s, for: 1s, inject: {crash: {nodes: etcd-0}}}\n",
        );
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
        let before = processes(&members, "etcd-0", "agent-stress");
        assert_eq!(before.len(), 1);
        drill.wait_for("fault 3: healed");
        eventually("another stress beside another process", || {
            let now = processes(&members, "etcd-0", "agent-stress");
            ensure(now.len() == 1 && now != before, || format!("{now:?}"))
        });
        drill.end().expect(0, &["/full has room", "the stress process has ended", "PASS  pods"]);
        assert!(processes(&members, "etcd-0", "agent").is_empty());
    }

    #[test]
    fn killed_agent_is_replaced_and_gap_reported() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
            println!("skipped: only the lab's Kubernetes nodes can be inspected");
            return;
        };
        let members = cluster.members();
        let faults = [
            ("pause: {nodes: etcd-1}", "its processes went on until a new agent came"),
            (
                "cpu-stress: {nodes: etcd-1, workers: 1}",
                "nothing was taken from it until a new agent came",
            ),
        ];
        for (inject, expected) in faults {
            members.scenario(&format!("  - {{at: 1s, for: 60s, inject: {{{inject}}}}}\n"));
            let mut drill = members.home.start_command(members.command("run s.yaml -v"));
            drill.wait_for("fault 1: injected");
            let agents = processes(&members, "etcd-1", "agent-within");
            let kube_node = members.node_of("etcd-1");
            members.inside(&kube_node, &format!("kill -KILL {}", agents.join(" ")));
            eventually("another agent is there", || {
                let now = processes(&members, "etcd-1", "agent-within");
                ensure(!now.is_empty() && now != agents, || format!("{now:?}"))
            });
            drill.interrupt().expect(3, &[expected]);
            assert!(processes(&members, "etcd-1", "agent").is_empty());
        }
    }
}
