//! A drill in a real cluster changes only pods that are nodes.

use std::collections::BTreeSet;

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Members, cluster, ensure, items, text_at};
use rustix::process::Signal;

/// A finished job, whose pod the members' selector matches too.
const JOB: &str = r#"
apiVersion: batch/v1
kind: Job
metadata: {name: backup}
spec:
  template:
    metadata: {labels: {app: etcd}}
    spec:
      restartPolicy: Never
      containers:
      - {name: backup, image: lab.local/etcd:3.6, imagePullPolicy: IfNotPresent, command: [/etcd, --version]}
"#;

/// Every object of the members' namespace but events, and what a drill could change of the cluster's Kubernetes nodes.
fn objects(members: &Members) -> BTreeSet<String> {
    let kinds = members.kubectl("api-resources --namespaced --verbs=list --output=name");
    let kinds: Vec<&str> = kinds.lines().filter(|kind| !kind.starts_with("events")).collect();
    let names = members.kubectl(&format!("get {} --output=name", kinds.join(",")));
    let mut all: BTreeSet<String> = names.lines().map(String::from).collect();
    for kube_node in items(&members.cluster.get("nodes")) {
        let labels = &kube_node["metadata"]["labels"];
        let spec = &kube_node["spec"];
        all.insert(format!("{} {labels} {spec}", text_at(kube_node, "/metadata/name")));
    }
    all
}

mod exclusive {
    use super::*;

    #[test]
    fn drills_and_heal_leave_every_object_unchanged() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        let before = objects(&members);
        assert!(before.contains("pod/etcd-1"), "{before:#?}");
        for (ending, length) in [("passed", "2s"), ("interrupted", "60s"), ("killed", "60s")] {
            members.scenario(&format!(
            "  - {{at: 1s, for: {length}, inject: {{partition: {{isolate: etcd-1}}}}}}\n  - {{at: 1s, for: {length}, \
                 inject: {{cordon: {{nodes: etcd-2}}}}}}\n"
        ));
            let mut drill = members.home.start_command(members.as_admin("run s.yaml"));
            match ending {
                "interrupted" => drop(drill.wait_for("fault 2: injected").signal(Signal::INT)),
                "killed" => drop(drill.wait_for("fault 2: injected").signal(Signal::KILL)),
                _ => {}
            }
            drill.end();
            eventually("the watchdog has healed", || match members.home.processes() {
                none if none.is_empty() => Ok(()),
                some => Err(format!("{some:?}")),
            });
            members.home.run_command(members.as_admin("heal --machine")).expect(0, &[]);
            eventually(&format!("{ending}: every object is as it was"), || {
                let now = objects(&members);
                let changed: Vec<_> = now.symmetric_difference(&before).collect();
                ensure(changed.is_empty(), || format!("{changed:#?}"))
            });
            members.assert_no_agents();
        }
    }
}

mod long {
    use super::*;

    #[test]
    fn pod_of_a_finished_job_gets_no_agent() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
            println!("skipped: the job's image is the lab's");
            return;
        };
        let members = cluster.members();
        let manifest = members.home.write("job.yaml", JOB);
        members.kubectl(&format!("apply -f {}", manifest.display()));
        let finished = || {
            let all = members.get("pods?labelSelector=job-name=backup");
            items(&all).first().cloned().unwrap_or_default()
        };
        eventually("the job is finished", || {
            let phase = text_at(&finished(), "/status/phase");
            ensure(phase == "Succeeded", || phase.clone())
        });
        let before = finished();
        let name = text_at(&finished(), "/metadata/name");
        members.scenario("  - {at: 1s, for: 3s, inject: {partition: {isolate: etcd-1}}}\n");
        let out = members.run("run s.yaml -v");
        out.expect(0, &["fault 1 partition: healed"]);
        assert_eq!(finished()["spec"], before["spec"], "no agent was added");
        members.assert_no_agents();
        let plan = members.home.run_command(members.as_admin("plan s.yaml"));
        let plan = plan.expect(0, &["not drilled, because these pods have ended", &name]);
        assert!(plan.out.contains("etcd-0 (") && !plan.out.contains(&format!("{name} (")));
    }
}
