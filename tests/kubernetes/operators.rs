//! Finds the operators of the nodes by owners and roles. No test here injects a fault.

use firedrill_testkit::lab::{Members, cluster, web_server};

/// Plans the loss of a zone, and returns the warnings.
fn plan(members: &Members, zone: &str) -> String {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    let text = format!(
        "target: {{kubernetes: {{namespace: {namespace}, daemonset: db, ports: {{client: 8080}}, agent_image: '{image}'}}}}
workload: {{client: http, model: requests, rate: 10/s}}
faults: [{{at: 5s, for: 6s, inject: {{datacenter-loss: {{zone: {zone}, how: dark}}}}}}]
checks: [{{availability: {{at_least: 30%}}}}]
"
    );
    members.home.write("s.yaml", &text);
    let warnings = members.run("plan s.yaml").expect(0, &[]).err;
    warnings.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn operator_in_the_lost_zone_is_named_with_its_group() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_busybox();
    let operator =
        cluster.system(&web_server("Deployment", "op", "nodeName: n1", ""), "deployments/op");
    let members = cluster.system(&web_server("DaemonSet", "db", "", ""), "daemonsets/db");
    let group = format!("op: {{namespace: {}, deployment: op}}", operator.namespace);
    let bind = |role: &str| {
        let account = format!("{}:default", operator.namespace);
        members.kubectl(&format!(
            "create rolebinding {role} --role {role} --serviceaccount {account}"
        ));
    };
    assert!(!plan(&members, "dc1").contains("operator"));

    // The garbage collector leaves an object alone while it does not know the kind of its owner.
    let owner = r#"{"apiVersion":"db.example/v1","kind":"Database","name":"chat","uid":"1"}"#;
    let patch = members
        .home
        .write("patch.json", &format!(r#"{{"metadata":{{"ownerReferences":[{owner}]}}}}"#));
    members.kubectl(&format!("patch daemonset db --patch-file {}", patch.display()));
    let warnings = plan(&members, "dc2");
    assert!(warnings.contains("Database chat, whose pods firedrill could not find"), "{warnings}");
    assert!(warnings.contains("may remember that image"), "{warnings}");

    members.apply(
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: owner}, rules: [
          {apiGroups: [db.example], resources: [databases], verbs: [watch]},
          {apiGroups: [apps], resources: [daemonsets], verbs: [create]}]}",
    );
    bind("owner");
    assert!(plan(&members, "dc1").contains(&group));
    assert!(!plan(&members, "dc2").contains("ends only nodes"));

    // Without an owner, the permission to patch the pods is enough.
    let patch = members.home.write("patch.json", r#"{"metadata":{"ownerReferences":null}}"#);
    members.kubectl(&format!("patch daemonset db --patch-file {}", patch.display()));
    assert!(!plan(&members, "dc1").contains("operator"));
    members.kubectl("create role patcher --verb patch --resource pods");
    bind("patcher");
    assert!(plan(&members, "dc1").contains(&group));

    members
        .run(&format!("new first.yaml --from {}/daemonset/db", members.namespace))
        .expect(0, &[]);
    assert!(members.home.read("first.yaml").contains(&format!("# {group}")));
}
