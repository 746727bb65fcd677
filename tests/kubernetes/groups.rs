//! Drills of an application with several workloads: a web server, and the embedded store as its database.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::{fs, thread};

use firedrill_record::history::Record;
use firedrill_testkit::lab::{Cluster, Members, cluster, items, text_at};
use serde_json::json;

fn manifest(cluster: &Cluster, name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/kubernetes/manifests");
    let text = fs::read_to_string(folder.join(name)).unwrap();
    let text = text.replace("firedrill/agent:0.2.0", &cluster.image);
    text.replace("terminationGracePeriodSeconds: 5", "terminationGracePeriodSeconds: 1")
}

/// Starts Deployment `web` and StatefulSet `store`, each with a Service of its name.
fn application() -> Option<Members> {
    let cluster = cluster().filter(|cluster| cluster.is_lab())?;
    cluster.load_busybox();
    let both = ["web.yaml", "store.yaml"].map(|name| manifest(cluster, name)).join("---\n");
    let members = cluster.system(&both, "deployments/web");
    members.await_ready("statefulsets/store");
    Some(members)
}

fn write_scenario(members: &Members, target: &str, rest: &str) {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    let text = format!(
        "name: app
target:
  kubernetes: {{namespace: {namespace}, agent_image: '{image}', {target}}}
groups: {{db: {{port: 7000, client: store}}}}
workload: {{client: http, model: requests, rate: 10/s, workers: 10, timeout: 5s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
recover: 2s
checks: [{{availability: {{at_least: 1%}}}}, {{redundancy: {{group: db, within: 90s}}}}]
{rest}"
    );
    members.home.write("s.yaml", &text);
}

fn uids(members: &Members, app: &str) -> Vec<String> {
    let pods = members.get(&format!("pods?labelSelector=app={app}"));
    items(&pods).iter().map(|pod| text_at(pod, "/metadata/uid")).collect()
}

fn record(members: &Members) -> Record {
    firedrill_record::history::file::read(&members.home.run_folder().join("history.jsonl.zst"))
        .unwrap()
}

/// Starts a server that answers with 200 only for this host. Returns its port.
fn virtual_host(host: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let status = if head.contains(&format!("host: {host}")) { 200 } else { 404 };
            let _ = write!(stream, "HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n");
        }
    });
    port
}

/// The lab has no ingress controller, so the test writes the status and serves the requests.
#[test]
fn clients_use_the_address_and_host_of_an_ingress() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.system(&manifest(cluster, "store.yaml"), "statefulsets/store");
    let port = virtual_host("chat.test");
    members.kubectl("create ingress chat --rule=chat.test/*=web:80");
    let target = format!("groups: {{db: {{statefulset: store}}}}, ingress: 'chat:{port}'");
    write_scenario(
        &members,
        &target,
        "faults: [{at: 1s, for: 2s, inject: {stop: {nodes: db/one}}}]",
    );
    let plan = members.home.start_command(members.command("plan s.yaml"));
    plan.end().expect(2, &["Ingress chat has no address"]);
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}});
    members.kubectl(&format!("patch ingress chat --subresource=status --type=merge -p {status}"));
    members.run("run s.yaml").expect(0, &["PASS  app"]);
}

mod long {
    use super::*;

    #[test]
    fn each_group_has_its_own_controller_and_ports() {
        let Some(members) = application() else { return };
        write_scenario(
            &members,
            "ports: {client: {api: 8080}}, \
             groups: {api: {deployment: web}, db: [{statefulset: store}, {selector: app in (store)}], \
             set: {statefulset: store, container: store}}",
            "initialize: [{run: [/busybox, test, -e, /www/index.html], in: api/all}]
faults:
  - {at: 1s, for: 3s, inject: {scale: {to: 2, group: api}}}
  - {at: 6s, for: 2s, inject: {kill: {nodes: db/leader}}}
  - {at: 10s, for: 1s, inject: {rollout-restart: {group: api}}}
",
        );
        let web = uids(&members, "web");
        let store = uids(&members, "store");
        let roles = members.as_admin("manifests rbac s.yaml").output().unwrap().stdout;
        let roles = String::from_utf8(roles).unwrap();
        assert!(roles.contains("[statefulsets], resourceNames: [store], verbs: [get]}"), "{roles}");
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("fault 1: injected");
        // Like the standbys of a database, the store's pods are no longer ready endpoints.
        let addresses = ["10.244.0.9"];
        let conditions = json!({"ready": false});
        let endpoint = |uid| json!({"addresses": addresses, "conditions": conditions, "targetRef": {"uid": uid}});
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": "primary", "labels": {"kubernetes.io/service-name": "primary"}},
            "endpoints": store.iter().map(endpoint).collect::<Vec<_>>(),
        });
        members.apply(&slice.to_string());
        drill.end().expect(0, &["scale api to 2, without web-", "kill store-", "PASS  app"]);
        let kept = |before: &[String], app| {
            uids(&members, app).iter().filter(|uid| before.contains(uid)).count()
        };
        assert_eq!((kept(&web, "web"), kept(&store, "store")), (0, 2));
        let record = record(&members);
        let mut nodes = record.operations.iter().filter_map(|operation| operation.node.as_ref());
        assert!(nodes.all(|node| node.as_str().starts_with("web-")));

        let failing =
            members.home.read("s.yaml").replace("test, -e, /www/index.html", "ls, /missing");
        members.home.write("s.yaml", &failing);
        let expected = ["web-1", "exit code 1", "/missing: No such file"];
        members.run("run s.yaml").expect(3, &expected);
    }

    #[test]
    fn clients_use_a_service_whose_pods_are_not_nodes() {
        let Some(members) = application() else { return };
        let home = &members.home;
        let web = uids(&members, "web");
        let write = |target: &str| {
            let target = format!("groups: {{db: {{statefulset: store}}}}, {target}");
            let faults = "faults: [{at: 1s, for: 2s, inject: {kill: {nodes: db/leader}}}]";
            write_scenario(&members, &target, faults);
        };
        for (target, expected) in [
            ("service: api", "Service api: services \"api\" not found"),
            ("service: 'web:8080'", "Service web has no port `8080`, only 80 (http)"),
            ("service: store", "has several ports: 7000 (client), 7001 (peer)"),
        ] {
            write(target);
            home.run_command(members.command("plan s.yaml")).expect(2, &[expected]);
        }
        write("service: web, clients: port-forward");
        home.run_command(members.command("run s.yaml")).expect(0, &["PASS  app"]);
        write("service: 'web:80'");
        members.grant_permissions();
        home.run_command(members.command("run s.yaml --in-cluster")).expect(0, &["PASS  app"]);
        assert_eq!(uids(&members, "web"), web);
        assert!(!members.get("pods?labelSelector=app=web").to_string().contains("ephemeralCont"));
    }

    #[test]
    fn subscribers_move_to_other_pods() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.system(&manifest(cluster, "store.yaml"), "statefulsets/store");
        let namespace = &members.namespace;
        let image = &cluster.image;
        let scenario = format!(
            "name: messages
target:
  kubernetes:
    {{namespace: {namespace}, agent_image: '{image}', statefulset: store, ports: {{client: 7000}}}}
workload: {{client: store, model: messages, rate: 20/s, keys: 2, subscribers: 3, timeout: 3s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
faults: [{{at: 1s, for: 2s, inject: {{kill: {{nodes: follower}}}}}}]
recover: 2s
checks: [{{delivery: {{guarantee: exactly-once}}}}, {{reconnect: {{within: 60s}}}}]
"
        );
        members.home.write("s.yaml", &scenario);
        let output = members.run("run s.yaml");
        output.expect(0, &["delivered to 6 subscribers exactly once", "received again"]);
    }
}
