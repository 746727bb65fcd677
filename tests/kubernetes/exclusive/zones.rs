//! The loss of a zone: what it keeps out, what it spares, and whether its verdict is that of a real loss.

use firedrill_testkit::lab::{Members, cluster, items, text_at, web_server};

fn write_scenario(members: &Members, target: &str) {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    let text = format!(
        "name: zone
target: {{kubernetes: {{namespace: {namespace}, daemonset: web, ports: {{client: {{web-2: 8080}}}}, agent_image: '{image}', {target}}}}}
workload: {{client: http, model: requests, rate: 10/s, timeout: 5s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
faults: [{{at: 3s, for: 6s, inject: {{datacenter-loss: {{zone: dc1, how: kill}}}}}}]
checks: [{{availability: {{at_least: 30%}}}}]
recover: 1s
"
    );
    members.home.write("s.yaml", &text);
}

fn pods_on_first_machine(members: &Members) -> Vec<String> {
    let all = members.get("pods?fieldSelector=spec.nodeName=n1");
    items(&all).iter().map(|pod| text_at(pod, "/metadata/uid")).collect()
}

#[test]
fn daemon_set_stays_out_of_the_zone_and_spared_pods_are_listed() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_busybox();
    let data =
        cluster.system(&web_server("Deployment", "db", "nodeName: n1", ""), "deployments/db");
    // The nodes name the database. They call the cache, whose name only a Secret has.
    let variables = format!(
        "env: [{{name: DB, value: 'http://db.{}'}}], envFrom: [{{secretRef: {{name: web}}}}]",
        data.namespace
    );
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {CACHE: 'http://cache:8080'}}\n";
    let web = web_server("DaemonSet", "web", "", &variables)
        .replace("echo ok", "while /busybox sleep 1; do /busybox wget -qO- $CACHE; done & echo ok");
    let members = cluster.system(
        &format!("{secret}{web}{}", web_server("DaemonSet", "cache", "", "")),
        "daemonsets/web",
    );
    members.await_ready("daemonsets/cache");
    write_scenario(&members, "");
    let dark = "plan s.yaml --set faults.0.inject.datacenter-loss.how=null";
    let as_admin = |arguments: &str| members.home.run_command(members.as_admin(arguments));
    as_admin(dark).expect(2, &["raise `for` above", "`how: kill`"]);
    let without_agent = format!("{dark} --set target.kubernetes.agent_image=null");
    as_admin(&without_agent).expect(2, &["`agent_image` is not set", "`how: kill`"]);
    let line = format!("add `db: {{namespace: {}, deployment: db}}`", data.namespace);
    members.run("plan s.yaml").expect(0, &["ends only nodes", &line]);

    let of_data = pods_on_first_machine(&data);
    let before = pods_on_first_machine(&members);
    let mut drill = members.home.start_command(members.command("run s.yaml"));
    drill.wait_for("fault 1: injected");
    std::thread::sleep(std::time::Duration::from_secs(2));
    let during = pods_on_first_machine(&members);
    assert!(during.len() == 1 && before.contains(&during[0]), "{before:?}, then {during:?}");
    drill.end().expect(
        0,
        &["spared-dependency", "Service db of namespace", "DaemonSet cache of namespace"],
    );
    assert_eq!(pods_on_first_machine(&data), of_data);
    let machine = cluster.get("nodes/n1");
    let marks = format!("{} {}", machine["spec"], machine["metadata"]["annotations"]);
    assert!(!marks.contains("firedrill"), "{marks}");
}

#[test]
fn zone_in_which_a_replacement_starts_is_not_lost() {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_busybox();
    let web = web_server("DaemonSet", "web", "tolerations: [{operator: Exists}]", "");
    let members = cluster.system(&web, "daemonsets/web");
    write_scenario(&members, "");
    members.run("run s.yaml").expect(3, &["tolerate each taint", "on n1"]);
}

mod long {
    use std::time::{Duration, Instant};
    use std::{fs, thread};

    use firedrill_testkit::lab::Cluster;
    use firedrill_testkit::repository;

    use super::*;

    /// Writes a message every 200 ms, and prints for each whether it was stored.
    const CLIENT: &str = "while sleep 0.2; do curl -s -m 2 -o /dev/null -w '%{http_code}\\n' \
        -d '{\"text\": \"a\"}' $0/rooms/observer/messages; done";

    /// Starts the shipped application in new namespaces, and writes its scenario into the folder of the second.
    fn chat(cluster: &'static Cluster, edit: impl Fn(String) -> String) -> [Members; 3] {
        cluster.load_from_docker("firedrill/patroni");
        let programs =
            "create configmap chat --from-file scenarios/chat-api --dry-run=client --output yaml";
        let all = [(); 3].map(|()| cluster.deploy(&cluster.kubectl(programs)));
        let read = |name: &str| {
            let text =
                fs::read_to_string(repository().join("scenarios/chat-api").join(name)).unwrap();
            let names = ["chat-ingress", "chat-app", "chat-data"].into_iter().zip(&all);
            let text =
                names.fold(text, |text, (name, members)| text.replace(name, &members.namespace));
            text.replace("firedrill/agent:0.2.0", &cluster.image)
        };
        all[1].apply(&edit(read("namespaces.yaml")));
        let service = "    service:";
        let grace_period = format!("    node_monitor_grace_period: 14s\n{service}");
        all[1].home.write("s.yaml", &read("chat-zone-lost.yaml").replace(service, &grace_period));
        await_chat(&all);
        all
    }

    fn await_chat([ingress, app, data]: &[Members; 3]) {
        data.await_ready("statefulsets/pg");
        app.await_ready("deployments/api");
        ingress.await_ready("daemonsets/proxy");
        firedrill_testkit::wait_up_to(Duration::from_secs(90), "a standby is synchronous", || {
            let state = data.try_get("configmaps/chat-sync")?;
            firedrill_testkit::lab::ensure(
                !text_at(&state, "/metadata/annotations/sync_standby").is_empty(),
                || state.to_string(),
            )
        });
    }

    /// Kills the machine of the primary. Returns whether a client in the cluster then gets 20 answers in a row.
    fn survives_real_loss([ingress, app, data]: &[Members; 3]) -> bool {
        let primary = data.get("pods?labelSelector=role=master");
        let machine = text_at(&primary, "/items/0/spec/nodeName");
        let container = serde_json::json!({
            "name": "client", "image": "firedrill/patroni", "imagePullPolicy": "Never",
            "command": ["sh", "-c", CLIENT, format!("proxy.{}", ingress.namespace)],
        });
        let spec = serde_json::json!({"nodeName": if machine == "n1" { "n2" } else { "n1" }, "containers": [container]});
        app.apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: client}}, spec: {spec}}}"
        ));
        app.kubectl("wait --for=condition=Ready pod/client --timeout=120s");
        let is_served = |limit| {
            let started_at = Instant::now();
            while app.kubectl("logs client --tail 20").matches("201").count() < 20 {
                if started_at.elapsed() > Duration::from_secs(limit) {
                    return false;
                }
                thread::sleep(Duration::from_millis(500));
            }
            true
        };
        assert!(is_served(60), "the application does not work before the loss");
        let number = machine.trim_start_matches('n');
        app.cluster.power_off(number);
        let killed_at = Instant::now();
        thread::sleep(Duration::from_secs(4));
        let survives = is_served(60);
        println!("served again: {survives}, after {:?}", killed_at.elapsed());
        app.cluster.power_on(number);
        app.cluster.kubectl(&format!("wait --for=condition=Ready node/{machine} --timeout=120s"));
        survives
    }

    #[test]
    fn chat_in_three_zones_passes_and_survives_a_real_loss() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
        let all = chat(cluster, |manifest| manifest);
        let output = all[1].run("run s.yaml").expect(0, &["PASS  chat-zone-lost"]);
        assert!(!output.out.contains("spared-dependency"), "{}", output.out);
        await_chat(&all);
        assert!(survives_real_loss(&all));
    }

    #[test]
    fn chat_with_its_database_in_one_zone_fails_and_does_not_survive_a_real_loss() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
        let account = "      serviceAccountName: patroni\n";
        let in_one_zone = |manifest: String| {
            manifest.replace(
                account,
                &format!("{account}      nodeSelector: {{topology.kubernetes.io/zone: dc3}}\n"),
            )
        };
        chat(cluster, in_one_zone)[1].run("run s.yaml").expect(1, &["not-recovered"]);
        assert!(!survives_real_loss(&chat(cluster, in_one_zone)));
    }
}
