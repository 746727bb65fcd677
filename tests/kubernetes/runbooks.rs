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
