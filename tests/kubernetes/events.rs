//! How a drill appears in a real cluster, and how the cluster reacts to it: Events on the affected pods, and the
//! times at which the cluster noticed the faults.

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Members, cluster, ensure, items};
use serde_json::Value;

/// Adds a Service that routes clients only to ready members.
fn prepare(members: &Members, faults: &str) {
    let service = "apiVersion: v1\nkind: Service\nmetadata: {name: ready}\nspec: {selector: {app: etcd}, ports: \
                   [{port: 2379}]}\n";
    let file = members.home.write("service.yaml", service);
    members.kubectl(&format!("apply -f {}", file.display()));
    eventually("the service has endpoints", || {
        let slices = members.get("endpointslices?labelSelector=kubernetes.io/service-name=ready");
        let slices = items(&slices).iter();
        let all = slices.filter_map(|slice| slice["endpoints"].as_array()).flatten();
        let ready = all.filter(|endpoint| endpoint["conditions"]["ready"] == true).count();
        ensure(ready == 3, || format!("{ready} are ready"))
    });
    members.scenario(faults);
}

/// The cluster's reactions to each fault, from the report.
fn reactions(members: &Members) -> Vec<Vec<String>> {
    let report: Value = serde_json::from_str(&members.home.read("report.json")).unwrap();
    let faults = report["runs"][0]["faults"].as_array().unwrap().clone();
    let lines = |fault: &Value| {
        let lines = fault["noticed"].as_array().cloned().unwrap_or_default();
        lines.iter().map(|line| line.as_str().unwrap().to_string()).collect()
    };
    faults.iter().map(lines).collect()
}

/// The time at the end of the line that starts with `begins`: whether it counts from the heal, and the seconds.
fn after(lines: &[String], begins: &str) -> (bool, f64) {
    let line = lines.iter().find(|line| line.starts_with(begins));
    let line = line.unwrap_or_else(|| panic!("no `{begins}`: {lines:#?}"));
    let seconds = line.split_whitespace().rev().skip_while(|word| *word != "s").nth(1).unwrap();
    (line.ends_with("after the heal"), seconds.parse().unwrap())
}

#[test]
fn pods_have_events_and_report_has_reactions() {
    let Some(cluster) = cluster() else { return };
    let mut members = cluster.members();
    members.has_optional_permissions = true;
    prepare(
        &members,
        "  - {at: 1s, for: 5s, inject: {pause: {nodes: etcd-0}}}\n  - {at: 8s, for: 3s, inject: {kill: {nodes: etcd-1}}}\n",
    );
    let victim = members.pod("etcd-1").0;
    let expected = ["detected by the cluster", "left the endpoints of ready", "PASS  pods"];
    members.run("run s.yaml -v --json report.json").expect(0, &expected);
    let faults = reactions(&members);
    // The pause is longer than the readiness probe allows, which runs every second and fails after three attempts.
    let paused = &faults[0];
    // Pods and endpoints have separate watches, so either event may arrive first.
    for noticed in ["is not ready for the cluster", "left the endpoints of ready"] {
        assert!(after(paused, &format!("etcd-0 {noticed}")).1 > 0.0, "{paused:#?}");
    }
    assert!(after(paused, "etcd-0 is ready for the cluster").1 > 0.0);
    let killed = &faults[1];
    let placed = after(killed, "etcd-1 is placed onto");
    assert!(after(killed, "etcd-1 is ready for the cluster") > placed, "{killed:#?}");
    assert!(
        !killed.iter().any(|line| line.starts_with("etcd-0")),
        "whom it did not strike: {killed:#?}"
    );
    eventually("each fault is told on its pod, as it was, and its heal", || {
        let events = members.get("events?fieldSelector=reportingComponent=firedrill");
        let find_event = |reason: &str, pod: &str| {
            let mut all = events["items"].as_array().unwrap().iter();
            all.any(|e| e["reason"] == reason && e["involvedObject"]["name"] == pod)
        };
        let of_old = events["items"].as_array().unwrap().iter().any(|event| {
            event["involvedObject"]["uid"] == victim.as_str() && event["reason"] == "FaultInjected"
        });
        let all = ["etcd-0", "etcd-1"]
            .iter()
            .all(|pod| find_event("FaultInjected", pod) && find_event("FaultHealed", pod));
        ensure(all && of_old, || events.to_string())
    });
    let described = members.kubectl("describe pod etcd-0");
    assert!(
        described.contains("FaultInjected") && described.contains("fault 1: pause etcd-0"),
        "{described}"
    );
}

mod exclusive {
    use super::*;

    /// These faults affect no pod directly, but the Events explain why a Kubernetes node is cordoned or a pod is
    /// missing.
    #[test]
    fn nodes_and_controllers_have_events() {
        let Some(cluster) = cluster() else { return };
        let mut members = cluster.members();
        members.has_optional_permissions = true;
        members.scenario(
        "  - {at: 1s, for: 1s, inject: {cordon: {nodes: etcd-0}}}\n  - {at: 3s, for: 1s, inject: {scale: {to: 2}}}\n",
    );
        let text = members.home.read("s.yaml").replace("selector: app=etcd", "statefulset: etcd");
        members.home.write("s.yaml", &text);
        let kube_node = members.node_of("etcd-0");
        let expected = ["fault 1 cordon: healed", "fault 2 scale: healed"];
        members.run("run s.yaml -v").expect(0, &expected);
        let run = members.home.run_folder().file_name().unwrap().to_string_lossy().to_string();
        for (describe, fault) in
            [(format!("node {kube_node}"), "fault 1"), ("statefulset etcd".to_string(), "fault 2")]
        {
            let described = members.kubectl(&format!("describe {describe}"));
            for expected in
                [format!("drill {run}, {fault}: "), format!("drill {run}, {fault} is healed")]
            {
                assert!(described.contains(&expected), "no `{expected}`: {described}");
            }
        }
    }
}

mod long {
    use super::*;

    #[test]
    fn liveness_restart_is_not_an_unexpected_death() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.probed_members();
        // The cluster restarts the first one during its pause. The second one gets SIGTERM during the pause, and ends
        // after it.
        members.scenario(
            "  - {at: 1s, for: 12s, inject: {pause: {nodes: etcd-0}}}\n  - {at: 20s, for: 5s, inject: {pause: {nodes: \
             etcd-1}}}\n",
        );
        let restarts = || ["etcd-0", "etcd-1"].map(|pod| members.pod(pod).1);
        let before = restarts();
        let expected =
            ["etcd-0 did not answer, and is restarted", "etcd-1 did not answer", "PASS  pods"];
        members.run("run s.yaml -v").expect(0, &expected);
        assert!(restarts().iter().zip(before).all(|(now, before)| *now > before));
    }
}
