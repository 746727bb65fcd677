//! Finds the operators of the nodes by owners and roles, and the pods and the login of a custom resource. No test here
//! injects a fault.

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

#[test]
fn new_takes_a_custom_resource_and_the_login_of_its_application() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_busybox();
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: app},
        stringData: {host: db, username: me, dbname: rooms, password: not-in-any-file}}\n";
    let variables = "envFrom: [{prefix: DB_, secretRef: {name: app}}]";
    let owner = "{apiVersion: db.example/v1, kind: Database, name: chat, uid: '1'}";
    let db = web_server("StatefulSet", "db", "", "").replace("8080", "5432").replacen(
        "metadata: {name: db}",
        &format!("metadata: {{name: db, ownerReferences: [{owner}]}}"),
        1,
    );
    let api = web_server("Deployment", "api", "", variables);
    let members = cluster.system(&format!("{secret}{api}{db}"), "statefulsets/db");
    members.await_ready("deployments/api");

    let new = |object: &str| {
        let sources = format!("-n {} --from deployment/api --from {object}", members.namespace);
        members.run(&format!("new drills/ {sources}"))
    };
    new("databases.db.example/other").expect(2, &["or database.db.example/chat"]);
    new("databases.db.example/chat").expect(0, &["4 drills", "--agent-image"]);
    let base = members.home.read("drills/base.yaml");
    let client = "{postgres: {user: me, database: rooms, password: {kubernetes: app/password}}}";
    assert!(base.contains("db: {statefulset: db}") && base.contains(client), "{base}");
    assert!(!base.contains("not-in-any-file"), "{base}");

    // The printed role may read that Secret, and no other.
    let account = members.account("drills/api-replaced.yaml").unwrap();
    let plan = |password: &str| {
        let mut command = members.as_admin("plan drills/api-replaced.yaml --set");
        command.arg(format!("groups.db.client.postgres.password={{kubernetes: {password}}}"));
        command.env("KUBECONFIG", &account);
        members.home.run_command(command)
    };
    plan("app/password").expect(0, &["get secrets"]);
    plan("app/pasword").expect(2, &["its keys are dbname, host, password, username"]);
    plan("other/password").expect(2, &["Secret other", "forbidden"]);
    plan("default/app/password").expect(2, &["none of the target's namespaces"]);
}
