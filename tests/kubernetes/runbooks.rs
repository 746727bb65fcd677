//! Runbooks on pods, where steps or the team's own commands scale the controllers.

use firedrill_testkit::api::Api;
use firedrill_testkit::lab::{cluster, web_server};

#[test]
fn team_scales_one_deployment_to_zero_and_its_cold_standby_up() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        return println!("skipped: only the lab has the image");
    };
    cluster.load_busybox();
    let [web, old, cold] =
        ["web", "old", "cold"].map(|name| web_server("Deployment", name, "", ""));
    let members = cluster.system(
        &[web, old, cold.replace("replicas: 2", "replicas: 0")].concat(),
        "deployments/web",
    );
    members.await_ready("deployments/old");
    let scenario = format!(
        "name: standby
target:
  kubernetes:
    namespace: {}
    groups: {{web: {{deployment: web}}, old: {{deployment: old}}, cold: {{deployment: cold}}}}
    ports: {{client: 8080}}
workload: {{client: http, model: requests, group: web, rate: 10/s, timeout: 5s}}
recover: 3s
faults:
  - at: 4s
    for: 1s
    inject: {{stop: {{nodes: old/one}}}}
    failover: [{{ask: scale}}, {{in: web/all, run: [/busybox, touch, /switched]}}]
checks: [{{recovery: {{within: 20s}}}}]
",
        members.namespace
    );
    members.home.write("s.yaml", &scenario);
    let mut drill = members.home.start_command(members.command("run s.yaml --ui"));
    let api = Api::of(&mut drill, "control");
    drill.wait_for("waits for a person");
    members.kubectl("scale deployment old --replicas=0");
    members.kubectl("scale deployment cold --replicas=1");
    members.await_ready("deployments/cold");
    api.act("confirm", 1);
    drill.end().expect(0, &[]);
    members.kubectl("exec deployment/web -- /busybox test -e /switched");
    assert_eq!(members.get("deployments/old")["spec"]["replicas"], 0);
}

#[test]
fn stop_and_start_scale_whole_controllers_and_a_remaining_fence_is_named() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        return println!("skipped: only the lab has the image");
    };
    cluster.load_busybox();
    let all = ["web", "old", "back"].map(|name| web_server("Deployment", name, "", ""));
    let members = cluster.system(&all.concat(), "deployments/web");
    members.await_ready("deployments/old");
    members.await_ready("deployments/back");
    let namespace = &members.namespace;
    let scenario = format!(
        "name: fence
target:
  kubernetes:
    namespace: {namespace}
    groups: {{web: {{deployment: web}}, old: {{deployment: old}}, back: {{deployment: back}}}}
    ports: {{client: 8080}}
workload: {{client: http, model: requests, group: web, rate: 10/s, timeout: 5s}}
recover: 3s
faults:
  - at: 4s
    for: 1s
    inject: {{stop: {{nodes: old/one}}}}
    failover: [{{stop: [old/all, back/all]}}]
    failback: [{{start: back/all}}, {{in: back/all, run: [/busybox, 'true']}}]
checks: [{{recovery: {{within: 20s}}}}]
"
    );
    members.home.write("s.yaml", &scenario);
    let run = |arguments: &str| members.home.run_command(members.command(arguments));
    run("plan s.yaml --set faults.0.failover.0.stop=old/one").expect(2, &["only a part of"]);
    run("manifests rbac s.yaml").expect(0, &["deployments/scale"]);
    run("run s.yaml").expect(0, &["stays down"]);
    assert_eq!(members.get("deployments/old")["spec"]["replicas"], 0);
    assert_eq!(members.get("deployments/back")["status"]["readyReplicas"], 2);

    let fence = "still fenced: Deployment old (scaled from 2 to 0)";
    run(&format!("heal --namespace {namespace}")).expect(0, &[fence]);
    run("run s.yaml").expect(2, &[fence]);
    members.kubectl("scale deployment old --replicas=2");
    assert!(!run(&format!("status --namespace {namespace}")).out.contains("fenced"));
}

#[test]
fn scaling_and_fences_that_would_delete_volumes_are_refused() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
        return println!("skipped: only the lab has the image");
    };
    cluster.load_busybox();
    // The lab has no storage classes, so these claims get volumes of their own.
    let name = format!("volume-{:08x}", rand::random::<u32>());
    let storage = format!("accessModes: [ReadWriteOnce], storageClassName: {name}");
    let claims = format!(
        "replicas: 2
  persistentVolumeClaimRetentionPolicy: {{whenScaled: Delete}}
  volumeClaimTemplates: [{{metadata: {{name: data}}, spec: {{{storage}, resources: {{requests: {{storage: 1Mi}}}}}}}}]"
    );
    let db = web_server("StatefulSet", "db", "", "").replace("replicas: 2", &claims);
    let members = cluster.deploy(&db.replacen(
        "{name: db}",
        "{name: db, labels: {argocd.argoproj.io/instance: db}}",
        1,
    ));
    let volumes = [0, 1].map(|number| {
        format!(
            "---\n{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}-{number}}}, \
             spec: {{{storage}, capacity: {{storage: 1Mi}}, hostPath: {{path: /run/{name}-{number}}}}}}}\n"
        )
    });
    let file = members.home.write("volumes.yaml", &volumes.concat());
    cluster.kubectl(&format!("apply -f {}", file.display()));
    members.await_ready("statefulsets/db");

    let run = |command: &str, fault: &str| {
        let scenario = format!(
            "name: volumes
target: {{kubernetes: {{namespace: {}, groups: {{db: {{statefulset: db}}}}, ports: {{client: 8080}}}}}}
workload: {{client: http, model: requests, rate: 10/s}}
faults: [{{at: 4s, for: 1s, {fault}}}]
checks: [{{recovery: {{within: 20s, from: heal}}}}]
",
            members.namespace
        );
        members.home.write("s.yaml", &scenario);
        members.home.run_command(members.as_admin(command))
    };
    let fence = "inject: {stop: {nodes: db-0}}, failover: [{stop: db/all}]";
    run("run s.yaml", fence).expect(2, &["delete its volumes: data-db-0, data-db-1", "`Retain`"]);
    run("plan s.yaml", "inject: {scale: {to: 1}}")
        .expect(2, &["delete its volumes: data-db-1;", "`Retain`"]);
    let retain = r#"{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"Retain"}}}"#;
    members.kubectl(&format!("patch statefulset db -p {retain}"));
    run("plan s.yaml", fence)
        .expect(0, &["Argo CD manages StatefulSet db, and may undo the step `stop`"]);
    cluster.kubectl(&format!("delete --wait=false -f {}", file.display()));
}
