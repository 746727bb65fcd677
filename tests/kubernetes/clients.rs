//! How clients reach the pods of a real cluster: directly, or through the API server.

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Members, cluster, ensure, items, text_at};
use rustix::process::Signal;

fn prepare(members: &Members, faults: &str) {
    members.scenario(faults);
    let text = members.home.read("s.yaml");
    let text = text.replace("selector: app=etcd", "selector: app=etcd, clients: port-forward");
    // Each connection needs a TLS handshake with the API server, which takes time on a busy machine.
    let text = text.replace("rate: 30/s", "rate: 10/s").replace("timeout: 2s", "timeout: 3s");
    assert!(text.contains("rate: 10/s") && text.contains("timeout: 3s"));
    members.home.write("s.yaml", &text);
}

#[test]
fn port_forwarding_follows_replacement_pods() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    prepare(
        &members,
        "  - {at: 1s, for: 3s, inject: {kill: {nodes: etcd-1}}}\n  - {at: 6s, for: 3s, inject: {partition: {isolate: \
         etcd-2}}}\n",
    );
    let text = members.home.read("s.yaml");
    let text = text.replace("checks: [", "checks: [{redundancy: {within: 30s}}, ");
    members.home.write("s.yaml", &text);
    let warned = ["over the API server (port-forward)", "pods/portforward"];
    members.run("plan s.yaml").expect(0, &warned);
    let expected = ["over the API server (port-forward)", "fault 1 kill: healed", "PASS  pods"];
    members.run("run s.yaml -v").expect(0, &expected);
    members.assert_no_agents();
    members.home.assert_nothing_left();
    let history = members.home.run_folder().join("history.jsonl.zst");
    let record = firedrill_record::history::file::read(&history).unwrap();
    let healed = record.faults[0].healed.as_ref().unwrap().issued;
    let served = record.operations.iter().any(|operation| {
        let by_successor = operation.node.as_ref().is_some_and(|node| node.as_str() == "etcd-1");
        by_successor && operation.invoked > healed && operation.outcome.is_ok()
    });
    assert!(served, "nobody was served by the pod that took the place of the first");
    // The plan has only the local ports of the port-forwarding, and no pod addresses.
    let pods = members.get("pods");
    let log = members.home.run_folder().join("plan.json");
    let plan = std::fs::read_to_string(log).unwrap();
    let addresses: Vec<String> =
        items(&pods).iter().map(|pod| text_at(pod, "/status/podIP")).collect();
    assert_eq!(addresses.len(), 3);
    assert!(addresses.iter().all(|address| !plan.contains(address)), "{plan}");
}

/// Waits until all objects of a drill in the cluster are gone.
fn assert_nothing_made(members: &Members) {
    eventually("nothing of it is left in the cluster", || {
        let lists = ["jobs", "pods", "configmaps"].map(|kind| members.get(kind));
        let all = lists.iter().flat_map(items);
        let left: Vec<String> = all.map(|object| text_at(object, "/metadata/name")).collect();
        ensure(left == ["etcd-0", "etcd-1", "etcd-2", "kube-root-ca.crt"], || left.join(" "))
    });
}

#[test]
fn drill_in_cluster_returns_record_and_exit_code() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members
        .scenario("  - {at: 1s, for: 3s, inject: {partition: {isolate: etcd-1, clients: true}}}\n");
    let run = "run s.yaml --in-cluster --junit junit.xml --json report.json --metrics drill.prom";
    // The drill's service account does not exist yet.
    let expected = ["s.yaml:3:", "no service account firedrill-pods", "manifests rbac"];
    members.run(run).expect(2, &expected);
    members.grant_permissions();
    let expected = ["fault 1: injected", "fault 1: healed", "PASS  pods"];
    let out = members.run(run).expect(0, &expected);
    assert!(
        out.out.contains("PASS  pods") && !out.err.contains("PASS  pods"),
        "each to its stream"
    );
    let history = members.home.run_folder().join("history.jsonl.zst");
    assert!(firedrill_record::history::file::read(&history).unwrap().operations.len() > 100);
    assert!(members.home.read("junit.xml").contains("name=\"pods\""));
    let report: serde_json::Value =
        serde_json::from_str(&members.home.read("report.json")).unwrap();
    assert_eq!(report["runs"][0]["verdict"], "pass", "{report}");
    let verdict = |verdict: &str| {
        format!("scenario=\"pods\",target=\"kubernetes\",verdict=\"{verdict}\"}} 1\n")
    };
    assert!(members.home.read("drill.prom").contains(&verdict("pass")));
    // The record can be checked again on this machine.
    let again = format!("check {}", members.home.run_folder().display());
    members.run(&again).expect(0, &["PASS  pods"]);
    assert_nothing_made(&members);

    // The exit code reports a failed drill.
    members.grant_permissions();
    let text = members.home.read("s.yaml");
    members
        .home
        .write("s.yaml", &text.replace("checks: [", "checks: [{availability: {at_least: 100%}}, "));
    std::fs::remove_dir_all(members.home.path("reports")).unwrap();
    members.run(run).expect(1, &["FAIL  pods"]);
    assert!(members.home.read("junit.xml").contains("<failure"));
    assert!(members.home.read("drill.prom").contains(&verdict("fail")));
    assert_nothing_made(&members);
    members.assert_no_agents();
}

#[test]
fn ctrl_c_heals_and_removes_drill_in_cluster() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario("  - {at: 1s, for: 60s, inject: {partition: {isolate: etcd-1}}}\n");
    members.grant_permissions();
    let before = members.networks();
    let mut drill = members.home.start_command(members.command("run s.yaml --in-cluster"));
    drill.wait_for("fault 1: injected");
    assert_ne!(members.networks(), before);
    drill.signal(Signal::INT);
    let expected = ["healing all faults, then reporting", "interrupted", "INCONCLUSIVE  pods"];
    drill.end().expect(3, &expected);
    members.assert_no_agents();
    assert_eq!(members.networks(), before);
    assert!(members.home.run_folder().join("history.jsonl.zst").exists());
    assert_nothing_made(&members);
}

mod long {
    use super::*;

    #[test]
    fn plan_refuses_to_partition_forwarded_clients() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        prepare(
            &members,
            "  - {at: 1s, for: 2s, inject: {partition: {isolate: etcd-1, clients: true}}}\n",
        );
        let expected = ["s.yaml:3:", "etcd-1", "cannot be cut off from it"];
        for command in ["plan s.yaml", "run s.yaml"] {
            members.run(command).expect(2, &expected);
        }
        // Direct clients can be partitioned from the pods.
        let text = members.home.read("s.yaml").replace("clients: port-forward", "clients: auto");
        members.home.write("s.yaml", &text);
        members.run("plan s.yaml").expect(0, &["isolate etcd-1"]);
    }

    #[test]
    fn drill_in_cluster_on_real_traffic_gets_its_configuration() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        members.scenario("  - {at: 1s, for: 3s, inject: {partition: {isolate: etcd-1}}}\n");
        let text = members.home.read("s.yaml");
        let of_clients = ["workload: ", "steady_state: ", "checks: "];
        let is_kept = |line: &&str| !of_clients.iter().any(|field| line.starts_with(field));
        let kept = text.lines().filter(is_kept).map(|line| format!("{line}\n")).collect::<String>();
        let health = "steady_state: {probes: [{probe: health}], wait: 5m}
checks: [{probe: {name: health, within: 30s, from: heal}}]
";
        members.home.write("s.yaml", &(kept + health));
        let pods = members.get("pods");
        let address = text_at(&items(&pods)[0], "/status/podIP");
        let probe = format!(
            "probes: [{{name: health, http: {{url: 'http://{address}:2379/health', auth: {{token: {{file: token}}}}}}}}]\n"
        );
        members.home.write("shared/firedrill.yaml", &probe);
        members.home.write("shared/token", "Open5esame\n");
        let option = "--config shared/firedrill.yaml";
        let rights = members.as_admin(&format!("manifests rbac s.yaml {option}")).output().unwrap();
        let rights = String::from_utf8(rights.stdout).unwrap();
        let rights = members.home.write("rbac.yaml", &rights);
        members.kubectl(&format!("apply -f {}", rights.display()));
        let run = format!("run s.yaml --in-cluster {option}");
        let expected =
            ["observation begins", "PASS  pods", "run s.yaml --config shared/firedrill.yaml"];
        members.run(&run).expect(0, &expected);
        std::fs::remove_dir_all(members.home.path("shared")).unwrap();
        let copy =
            std::fs::read_to_string(members.home.run_folder().join("firedrill.yaml")).unwrap();
        assert!(copy.contains("name: health") && !copy.contains("Open5esame"), "{copy}");
        let again = format!("check {}", members.home.run_folder().display());
        members.run(&again).expect(0, &["PASS  pods"]);
        assert_nothing_made(&members);
    }

    /// Without the process that monitors it, the drill heals its fault and ends.
    #[test]
    fn drill_in_cluster_heals_after_its_monitor_dies() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        members.scenario("  - {at: 1s, for: 10m, inject: {partition: {isolate: etcd-1}}}\n");
        members.grant_permissions();
        let before = members.networks();
        let mut drill = members.home.start_command(members.command("run s.yaml --in-cluster"));
        drill.wait_for("fault 1: injected");
        drill.signal(Signal::KILL);
        drill.end();
        let pod = members.kubectl("get pods -l batch.kubernetes.io/job-name -o name");
        eventually("the drill has stopped", || {
            let output = members.kubectl(&format!("logs {pod}"));
            ensure(output.contains("fault 1: healed") && output.contains("ended with 3"), || {
                output.clone()
            })
        });
        members.assert_no_agents();
        assert_eq!(members.networks(), before);
        // The cluster deletes the Job some time after its end.
        assert_eq!(members.get("jobs")["items"][0]["spec"]["ttlSecondsAfterFinished"], 600);
    }

    #[test]
    fn missing_image_is_reported_and_job_removed() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        members.scenario("  - {at: 1s, for: 1s, inject: {kill: {nodes: etcd-1}}}\n");
        members.grant_permissions();
        let run = "run s.yaml --in-cluster --image lab.local/nothing:1 --set target.kubernetes.image_pull_policy=Never";
        let expected = ["s.yaml:3:", "does not start", "lab.local/nothing:1"];
        members.run(run).expect(2, &expected);
        assert_nothing_made(&members);
    }
}
