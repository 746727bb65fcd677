//! The programs of a cluster that react to the taint of a lost zone: autoscalers, deschedulers and admission policies.

use firedrill_testkit::lab::{
    Cluster, LOST_ZONE_TAINT, Members, cluster, ensure, items, text_at, web_server,
};
use firedrill_testkit::{WAIT_TIMEOUT, eventually, wait_up_to};
use rustix::process::Signal;

/// One pod on each of the three Kubernetes nodes. A replacement needs a further one.
fn deploy() -> Option<Members> {
    let cluster = cluster().filter(|cluster| cluster.is_lab())?;
    cluster.load_busybox();
    let apart = "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: \
        [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}}";
    let web = web_server("Deployment", "web", apart, "").replace("replicas: 2", "replicas: 3");
    Some(cluster.system(&web, "deployments/web"))
}

fn write_scenario(members: &Members, target: &str, fault: &str) {
    let text = format!(
        "name: zone
target: {{kubernetes: {{namespace: {}, deployment: web, ports: {{client: 8080}}, {target}}}}}
workload: {{client: http, model: requests, rate: 10/s, timeout: 5s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
faults: [{{at: 2s, {fault}}}]
checks: [{{availability: {{at_least: 30%}}}}]
recover: 1s
",
        members.namespace
    );
    members.home.write("s.yaml", &text);
}

fn zone_loss(length: &str) -> String {
    format!("for: {length}, inject: {{datacenter-loss: {{zone: dc1, how: kill}}}}")
}

/// The Kubernetes node n4, until it is dropped.
struct NewMachine(&'static Cluster);

impl NewMachine {
    /// Returns when the scheduler may use it.
    fn add(members: &Members, zone: &str) -> NewMachine {
        let cluster = members.cluster;
        cluster.run_script("node", &["add", "4", zone]);
        let machine = NewMachine(cluster);
        wait_up_to(2 * WAIT_TIMEOUT, "n4 is ready", || {
            let node = cluster.try_kubectl("get node n4 --output json");
            let node = String::from_utf8_lossy(&node.stdout);
            ensure(node.contains("KubeletReady") && !node.contains("not-ready"), || {
                node.to_string()
            })
        });
        let tar = members.home.path("busybox.tar");
        let busybox = cluster.load_busybox();
        cluster.run_script("image", &[tar.to_str().unwrap(), "/bin/busybox", busybox]);
        cluster.load("4", &tar);
        machine
    }

    fn is_closed(&self) -> bool {
        self.0.get("nodes/n4")["spec"].to_string().contains(LOST_ZONE_TAINT)
    }
}

impl Drop for NewMachine {
    fn drop(&mut self) {
        self.0.node("remove", "4");
    }
}

fn pods_on_new_machine(members: &Members) -> usize {
    items(&members.get("pods?fieldSelector=spec.nodeName=n4")).len()
}

#[test]
fn machine_that_joins_a_lost_zone_is_closed_until_the_watchdog_opens_it() {
    let Some(members) = deploy() else { return };
    write_scenario(&members, "", &zone_loss("10m"));
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    let machine = NewMachine::add(&members, "dc1");
    eventually("the scheduler has considered n4", || {
        let pending = members.get("pods?fieldSelector=status.phase=Pending").to_string();
        ensure(pending.contains("0/4 nodes"), || pending)
    });
    assert!(machine.is_closed() && pods_on_new_machine(&members) == 0);

    drill.signal(Signal::KILL);
    drill.end();
    eventually("no Kubernetes node is marked", || {
        let marked = members.cluster.get("nodes?labelSelector=firedrill.run");
        ensure(items(&marked).is_empty(), || marked.to_string())
    });
    assert!(!machine.is_closed());
}

#[test]
fn descheduler_and_refused_changes_end_the_plan() {
    let Some(members) = deploy() else { return };
    let namespace = &members.namespace;
    // It starts on no day.
    members.apply(
        "{apiVersion: batch/v1, kind: CronJob, metadata: {name: tidy}, spec: {schedule: '0 0 30 2 *',
          jobTemplate: {spec: {template: {spec: {restartPolicy: Never,
            volumes: [{name: policy, configMap: {name: policy}}],
            containers: [{name: c, image: 'lab.local/descheduler/descheduler:v0.36.0'}]}}}}}}",
    );
    let found = format!("the descheduler CronJob {namespace}/tidy");
    for fault in [&zone_loss("5s"), "for: 5s, inject: {cordon: {nodes: one}}"] {
        write_scenario(&members, "", fault);
        members.run("run s.yaml").expect(2, &[&found, "allow_descheduler"]);
    }
    write_scenario(&members, "allow_descheduler: true", &zone_loss("5s"));
    members.run("plan s.yaml").expect(0, &[]);
    write_scenario(&members, "", &zone_loss("5s"));
    members.kubectl("create configmap policy --from-literal policy=kind:DeschedulerPolicy");
    members.run("plan s.yaml").expect(0, &[]);
    members.kubectl("delete cronjob tidy");

    let policy = format!(
        "---
{{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy,
          metadata: {{name: {namespace}}}, spec: {{
            matchConstraints: {{resourceRules: [
              {{apiGroups: [''], apiVersions: [v1], operations: [UPDATE], resources: [nodes]}}]}},
            validations: [{{message: managed machines,
              expression: \"!request.userInfo.username.contains('{namespace}')\"}}]}}}}
---
{{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding,
 metadata: {{name: {namespace}}}, spec: {{policyName: {namespace}, validationActions: [Deny]}}}}"
    );
    let policy = members.home.write("policy.yaml", &policy).display().to_string();
    let account = members.account("s.yaml").unwrap();
    members.cluster.kubectl(&format!("apply --filename {policy}"));
    eventually("the plan is refused", || {
        let out = members.as_admin("plan s.yaml").env("KUBECONFIG", &account).output().unwrap();
        let error = String::from_utf8_lossy(&out.stderr);
        let is_refused = error.contains("change Kubernetes node n1") && error.contains("managed");
        ensure(out.status.code() == Some(2) && is_refused, || error.to_string())
    });
    members.cluster.kubectl(&format!("delete --filename {policy}"));
}

#[test]
fn drill_of_a_suite_is_planned_for_the_pods_that_the_one_before_has_moved() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_busybox();
    let first = "affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, \
        preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n1]}]}}]}}";
    let members = cluster.system(&web_server("Deployment", "web", first, ""), "deployments/web");
    write_scenario(&members, "", "for: 3s, inject: {drain: {nodes: web-1}}");
    let on_first_machine = || items(&members.get("pods?fieldSelector=spec.nodeName=n1")).len();
    assert_eq!(on_first_machine(), 2);
    members.home.write(
        "t.yaml",
        "extends: s.yaml\nname: next\nfaults: [{at: 2s, for: 1s, inject: {restart: {nodes: one}}}]",
    );
    let output = members.home.run_command(members.as_admin("run s.yaml t.yaml"));
    output.expect(0, &["PASS  zone", "PASS  next"]);
    assert!(on_first_machine() < 2);
}

#[test]
fn taint_of_an_earlier_version_is_healed() {
    let Some(members) = deploy() else { return };
    let cluster = members.cluster;
    let mark = r#"{"run":"old","taints":[{"key":"firedrill.zone-lost","value":"","effect":"NoSchedule"}]}"#;
    cluster.kubectl("label node n1 firedrill.run=old");
    cluster.kubectl(&format!("annotate node n1 firedrill.held={mark}"));
    cluster.kubectl("taint node n1 firedrill.zone-lost:NoSchedule");
    write_scenario(&members, "", &zone_loss("5s"));
    members.run("heal --cluster-of s.yaml --force").expect(0, &["gave Kubernetes node n1 back"]);
    assert!(!cluster.get("nodes/n1")["spec"].to_string().contains("firedrill"));
}

mod long {
    use super::*;

    #[test]
    fn new_machine_is_lost_with_its_zone_and_serves_in_another() {
        for (zone, pods) in [("dc1", 0), ("dc2", 1)] {
            let Some(members) = deploy() else { return };
            write_scenario(&members, "", &zone_loss("40s"));
            let mut drill = members.home.start_command(members.command("run s.yaml"));
            drill.wait_for("fault 1: injected");
            let machine = NewMachine::add(&members, zone);
            std::thread::sleep(std::time::Duration::from_secs(12));
            assert_eq!(pods_on_new_machine(&members), pods, "{zone}");
            drill.end().expect(0, &["PASS  zone"]);
            assert!(!machine.is_closed());
        }
    }

    #[test]
    fn pod_that_runs_on_a_new_machine_of_the_lost_zone_ends_the_fault() {
        let Some(members) = deploy() else { return };
        write_scenario(&members, "", &zone_loss("40s"));
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        let _machine = NewMachine::add(&members, "dc1");
        // As if the scheduler had been faster than the taint.
        let pending = members.get("pods?fieldSelector=status.phase=Pending");
        let pod = text_at(&pending, "/items/0/metadata/name");
        let binding = format!(
            "{{apiVersion: v1, kind: Binding, metadata: {{name: {pod}}}, target: {{name: n4}}}}"
        );
        let binding = members.home.write("binding.yaml", &format!("---\n{binding}"));
        members.kubectl(&format!("create --filename {}", binding.display()));
        drill.end().expect(3, &["has started on n4, in the lost zone"]);
    }
}
