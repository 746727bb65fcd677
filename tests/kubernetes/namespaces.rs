//! Drills across namespaces: equal names, leaders by label and by Lease, locks, switches, and the heal of a dead drill.

use firedrill_testkit::lab::{Members, cluster, items, text_at, web_server};
use firedrill_testkit::{Home, eventually};

/// Two namespaces, each with a Deployment `web`.
fn namespaces() -> Option<[Members; 2]> {
    let cluster = cluster().filter(|cluster| cluster.is_lab())?;
    cluster.load_busybox();
    let both = [(); 2].map(|()| cluster.deploy(&web_server("Deployment", "web", "", "")));
    both.iter().for_each(|members| members.await_ready("deployments/web"));
    Some(both)
}

/// Writes a scenario with the groups `a` and `b`. Each fault is the text of `inject`.
fn write_scenario([own, other]: &[Members; 2], rest: &str, length: &str, faults: &[&str]) {
    let faults =
        faults.iter().map(|fault| format!("  - {{at: 0s, for: {length}, inject: {{{fault}}}}}\n"));
    let text = format!(
        "name: web
target:
  kubernetes:
    namespace: {}
    groups: {{a: {{deployment: web}}, b: {{namespace: {}, deployment: web}}}}
    agent_image: '{}'
inject_only: true
recover: 0s
{rest}
faults:
{}",
        own.namespace,
        other.namespace,
        own.cluster.image,
        faults.into_iter().collect::<String>()
    );
    own.home.write("s.yaml", &text);
}

fn pods(members: &Members) -> Vec<String> {
    let all = members.get("pods?labelSelector=app=web");
    items(&all).iter().map(|pod| text_at(pod, "/metadata/name")).collect()
}

#[test]
fn leaders_are_found_by_label_and_lease_in_their_own_namespaces() {
    let Some(both) = namespaces() else { return };
    let [own, other] = &both;
    let [of_own, of_other] = both.each_ref().map(pods);
    own.kubectl(&format!("label pod {} role=primary", of_own[1]));
    other.apply(&format!(
        "{{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {{name: leader}}, \
         spec: {{holderIdentity: {}_4f1c}}}}",
        of_other[0]
    ));
    let groups = "groups: {a: {leader: {label: role=primary}}, b: {leader: {lease: leader}}}";
    write_scenario(&both, groups, "1s", &["kill: {nodes: [a/leader, b/leader]}"]);
    let killed = format!("kill web-1.{}, web-2", other.namespace);
    own.run("run s.yaml").expect(3, &[&killed, "nothing was checked"]);
    let kept = |members, before: &[String]| {
        before.iter().map(|pod| pods(members).contains(pod)).collect::<Vec<_>>()
    };
    assert_eq!([kept(own, &of_own), kept(other, &of_other)], [[true, false], [false, true]]);

    // A fault may name a pod, and its namespace is then the only one in which the role may delete.
    write_scenario(&both, "", "1s", &[&format!("stop: {{nodes: {}}}", of_other[1])]);
    let roles = own.home.run_command(own.as_admin("manifests rbac s.yaml")).out;
    assert_eq!(
        roles.matches("resources: [pods], verbs: [list, watch, delete]").count(),
        1,
        "{roles}"
    );
    own.run("run s.yaml").expect(3, &["nothing was checked"]);
    assert!(!pods(other).contains(&of_other[1]));
}

#[test]
fn each_namespace_has_a_lock_and_a_switch_and_leads_to_the_others() {
    let Some(both) = namespaces() else { return };
    let [own, other] = &both;
    let in_other = |arguments: &str| {
        let home = Home::new();
        let mut command = home.command("");
        command.args(arguments.split('|')).args(["--namespace", &other.namespace]);
        command.env("KUBECONFIG", own.cluster.kubeconfig());
        home.run_command(command)
    };
    write_scenario(&both, "", "10m", &["scale: {group: a, to: 1}", "scale: {group: b, to: 3}"]);
    in_other("halt|--reason=release").expect(0, &[]);
    own.run("run s.yaml").expect(3, &["halted", &other.namespace]);
    assert_eq!(own.kubectl("get leases --output name"), "");
    in_other("resume").expect(0, &[]);

    let mut drill = own.home.start_command(own.command("run s.yaml"));
    drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
    in_other("inject|stop: {nodes: one}|--deployment=web|--for=1s|--yes")
        .expect(3, &["another drill holds deployments/web"]);
    own.home.cancel_job(drill);
    let replicas = || {
        both.each_ref().map(|members| text_at(&members.get("deployments/web"), "/spec/replicas"))
    };
    assert_eq!(replicas(), ["1", "3"]);
    in_other("heal").expect(0, &["scaled web back"]);
    assert_eq!(replicas(), ["2", "2"]);
    for members in &both {
        assert_eq!(members.kubectl("get leases --output name"), "");
        assert!(!members.get("deployments/web").to_string().contains("firedrill.held"));
    }
}

#[test]
fn admin_of_a_namespace_needs_the_cluster_only_for_zones() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_busybox();
    let members = cluster.system(&web_server("DaemonSet", "web", "", ""), "daemonsets/web");
    let namespace = &members.namespace;
    members.kubectl("create serviceaccount team");
    members.kubectl(&format!(
        "create rolebinding team --clusterrole admin --serviceaccount {namespace}:team"
    ));
    let as_team =
        format!("-n {namespace} auth can-i list pods --as system:serviceaccount:{namespace}:team");
    eventually("the role applies", || {
        cluster.try_kubectl(&as_team).status.success().then_some(()).ok_or_else(String::new)
    });
    let inject = |fault: &str| {
        let mut command = members.home.command("inject --daemonset web --for 1s");
        command
            .args([fault, "--namespace", namespace])
            .env("KUBECONFIG", members.write_kubeconfig("team"));
        members.home.run_command(command)
    };
    let before = pods(&members);
    inject("kill: {nodes: web-2}").expect(0, &["fault 1: healed"]);
    assert_eq!(pods(&members).iter().filter(|pod| before.contains(pod)).count(), 2);
    inject("kill: {nodes: {zone: one}}").expect(2, &["the zones of Kubernetes nodes"]);
    inject("scale: {to: 1}").expect(2, &["cannot be scaled"]);
    inject("rollout-restart: {}").expect(0, &["fault 1: healed"]);
    assert!(pods(&members).iter().all(|pod| !before.contains(pod)));
}

#[test]
fn scenario_is_written_for_several_namespaces_with_the_label_of_the_leader() {
    let Some([own, other]) = namespaces() else { return };
    other.kubectl("patch service web -p {\"spec\":{\"selector\":{\"role\":\"primary\"}}}");
    for (source, selection) in
        [("deployment", "deployment: web"), ("service", "selector: \"app=web\"")]
    {
        let name = format!("{source}.yaml");
        let namespace = &other.namespace;
        let from =
            format!("--from {}/deployment/web --from {namespace}/{source}/web", own.namespace);
        own.run(&format!("new {name} {from}")).expect(0, &[]);
        let text = own.home.read(&name);
        assert!(
            text.contains(&format!("web-{namespace}: {{namespace: {namespace}, {selection}}}")),
            "{text}"
        );
        assert!(
            text.contains(&format!("web-{namespace}: {{leader: {{label: \"role=primary\"}}}}")),
            "{text}"
        );
        own.run(&format!("plan {name}"))
            .expect(0, &[&format!("kill the leader of web-{namespace}")]);
    }
}
