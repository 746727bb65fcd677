//! The contract of network faults in a cluster: a caller that a fault names feels it once, by the ClusterIP and by the
//! pod's address that a headless Service gives, as a node and as an outsider. Other callers feel nothing.

use std::thread;

use Feels::{Delay, Failure, Nothing};
use firedrill_testkit::lab::{Members, cluster, ensure, text_at};
use firedrill_testkit::{RunningProcess, eventually};

/// The three Deployments have one pod each. `server` and `caller` are the nodes.
fn system() -> Option<Members> {
    let cluster = cluster().filter(|cluster| cluster.is_lab())?;
    let image = cluster.load_busybox();
    let deployment = |(name, machine)| {
        format!(
            "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{replicas: 1, selector: {{matchLabels: {{app: {name}}}}}, \
             template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{nodeName: {machine}, terminationGracePeriodSeconds: 0, containers: [{{name: app, image: '{image}', \
             command: [/busybox, httpd, -f, -p, '8080', -h, /etc], readinessProbe: {{tcpSocket: {{port: 8080}}, periodSeconds: 1}}}}]}}}}}}}}"
        )
    };
    let service = |name, address| {
        format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{{address} selector: {{app: server}}, ports: [{{port: 80, targetPort: 8080}}]}}}}"
        )
    };
    let mut all = vec![service("server", ""), service("headless", "clusterIP: None,")];
    all.extend([("server", "n1"), ("caller", "n2"), ("outsider", "n1")].map(deployment));
    let members = cluster.system(&all.join("\n---\n"), "deployments/server");
    ["caller", "outsider"]
        .iter()
        .for_each(|name| members.await_ready(&format!("deployments/{name}")));
    assert_callers(&members, "no fault", [Feels::Nothing; 2]);
    Some(members)
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Feels {
    Nothing,
    /// A latency of 1 s in one direction delays the handshake and the request: by 2 s, and by 4 s if it applied twice.
    Delay,
    Failure,
}

fn pod(members: &Members, app: &str) -> serde_json::Value {
    members.get(&format!("pods?labelSelector=app={app}"))["items"][0].clone()
}

/// Sends one request from a pod. Returns its duration in seconds if it succeeded.
fn request(members: &Members, from: &str, address: &str) -> Option<f64> {
    let wget = format!(
        "/busybox time -p /busybox timeout 4 /busybox wget -q -O /dev/null http://{address}/hostname"
    );
    let exec = format!("--namespace {} exec {from} -c app -- {wget}", members.namespace);
    let output = members.cluster.try_kubectl(&exec);
    let text = String::from_utf8_lossy(&output.stderr);
    let seconds: Option<f64> =
        text.lines().find_map(|line| line.strip_prefix("real ")?.parse().ok());
    assert!(seconds.is_some(), "{text}");
    if output.status.success() { seconds } else { None }
}

/// Checks what the node `caller` and the outsider feel. A busy machine can only slow a request down, so one that is
/// too fast fails the test, and one that is too slow is repeated.
fn assert_callers(members: &Members, fault: &str, expected: [Feels; 2]) {
    let service = text_at(&members.get("services/server"), "/spec/clusterIP");
    let direct = text_at(&pod(members, "server"), "/status/podIP") + ":8080";
    let callers = ["caller", "outsider"].map(|app| text_at(&pod(members, app), "/metadata/name"));
    let check = |from: &str, address: &str, feels: Feels| {
        let what = format!("{fault}: {from} feels {feels:?} at {address}");
        eventually(&what, || {
            let took = request(members, from, address);
            let (min, max) = match feels {
                Feels::Nothing => (0.0, 0.9),
                Feels::Delay => (1.9, 2.9),
                Feels::Failure => (f64::MAX, f64::MAX),
            };
            assert!(took.is_none_or(|took| took >= min), "{what}, but it took {took:?}");
            ensure(took.unwrap_or(f64::MAX) <= max, || format!("{took:?}"))
        });
    };
    thread::scope(|scope| {
        for (from, feels) in callers.iter().zip(expected) {
            for address in [&service, &direct] {
                scope.spawn(move || check(from, address, feels));
            }
        }
    });
}

fn start(members: &Members, fault: &str) -> RunningProcess {
    let namespace = &members.namespace;
    let image = &members.cluster.image;
    let scenario = format!(
        "name: callers
target:
  kubernetes:
    {{namespace: {namespace}, agent_image: '{image}', ports: {{client: {{server: 8080}}}},
     groups: {{server: {{deployment: server}}, caller: {{deployment: caller, container: app}}}}}}
workload: {{client: {{http: {{requests: [{{get: /hostname}}]}}}}, model: requests, rate: 10/s, timeout: 5s}}
steady_state: {{window: 1s, success: 60%, rate: 30%}}
faults: [{{at: 1s, for: 10m, inject: {{{fault}}}}}]
checks: [{{availability: {{at_least: 1%}}}}]
"
    );
    members.home.write("s.yaml", &scenario);
    members.home.start_command(members.command("run s.yaml"))
}

fn assert_faults(table: &[(&str, [Feels; 2])]) {
    let Some(members) = system() else { return };
    for (fault, expected) in table {
        let mut drill = start(&members, fault);
        drill.wait_for("fault 1: injected");
        assert!(!drill.stderr().contains("NOT PROVEN"), "{}", drill.stderr());
        assert_callers(&members, fault, *expected);
        let status = pod(&members, "server")["status"].clone();
        assert_eq!(status["containerStatuses"][0]["ready"], true, "{fault} spares the kubelet");
        let output = drill.interrupt().expect(3, &["fault 1: healed"]);
        assert!(!output.err.contains("NOT PROVEN"), "{fault}: {}", output.err);
    }
    assert_callers(&members, "all healed", [Feels::Nothing; 2]);
}

#[test]
fn faults_affect_the_callers_that_they_name() {
    assert_faults(&[
        ("latency: {between: [caller/all, server/all], latency: 1s}", [Delay, Nothing]),
        ("reject: {nodes: server/all}", [Failure, Failure]),
        ("latency: {nodes: server/all, ports: [8080], latency: 1s}", [Delay, Delay]),
        ("reject: {nodes: server/all, ports: [9090]}", [Nothing, Nothing]),
        ("dependency: {to: 'server:8080', path: /hostname, status: 503}", [Failure, Nothing]),
        ("dependency: {to: 'server:8080', latency: 2s}", [Delay, Nothing]),
    ]);
}

mod long {
    use super::*;
    use firedrill_testkit::repository;

    #[test]
    fn delays_apply_once_on_each_path() {
        assert_faults(&[
            ("latency: {between: [server/all, caller/all], latency: 1s}", [Delay, Nothing]),
            ("latency: {nodes: server/all, latency: 1s}", [Delay, Delay]),
            ("latency: {nodes: server/all, latency: 1s, direction: from}", [Delay, Delay]),
            ("latency: {nodes: caller/all, latency: 1s}", [Delay, Nothing]),
            ("latency: {nodes: caller/all, latency: 1s, direction: from}", [Delay, Nothing]),
            ("latency: {nodes: caller/all, ports: [8080], latency: 1s}", [Delay, Nothing]),
            ("latency: {nodes: server/all, ports: [9090], latency: 1s}", [Nothing, Nothing]),
        ]);
    }

    #[test]
    fn losses_and_cuts_apply_on_each_path() {
        assert_faults(&[
            ("loss: {between: [caller/all, server/all], loss: 100%}", [Failure, Nothing]),
            ("loss: {nodes: server/all, loss: 100%}", [Failure, Failure]),
            ("reset: {nodes: server/all}", [Failure, Failure]),
            ("reject: {nodes: caller/all}", [Failure, Nothing]),
            ("reject: {nodes: server/all, ports: [client]}", [Failure, Failure]),
            ("reject: {nodes: server/all, clients: only}", [Nothing, Nothing]),
            ("partition: {isolate: server/all}", [Failure, Nothing]),
        ]);
    }

    #[test]
    fn fault_is_not_proven_if_the_service_masquerades_its_callers() {
        let Some(members) = system() else { return };
        let service = text_at(&members.get("services/server"), "/spec/clusterIP");
        let table = format!("ip {}", members.namespace);
        let chain = "type nat hook postrouting priority 99";
        let rule = format!("ct original ip daddr {service} masquerade");
        members
            .inside("n2", &format!("nft 'table {table} {{ chain out {{ {chain}; {rule}; }}; }}'"));
        let mut drill = start(&members, "partition: {isolate: server/all}");
        drill.wait_for("Service server masquerades its callers");
        members.inside("n2", &format!("nft delete table {table}"));
        drill.interrupt().expect(3, &[]);
    }

    #[test]
    fn calls_of_pods_are_decrypted_with_a_test_authority() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
        cluster.load_from_docker("firedrill/patroni");
        let files = cluster.kubectl(
            "create configmap programs --from-file scenarios/https --from-file scenarios/chat-api/provider.py --dry-run=client --output yaml",
        );
        let deployment = |name: &str, port: u16, arguments: &str| {
            format!(
                "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{selector: {{matchLabels: {{app: {name}}}}}, \
                 template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{terminationGracePeriodSeconds: 0, volumes: [{{name: files, configMap: {{name: programs}}}}], \
                 hostAliases: [{{ip: PROVIDER, hostnames: [push.example.com]}}], containers: [{{name: app, image: firedrill/patroni, imagePullPolicy: Never, \
                 command: [python3, /files/{name}.py, '0.0.0.0:{port}', {arguments}], env: [{{name: SSL_CERT_FILE, value: /files/provider.pem}}], \
                 volumeMounts: [{{name: files, mountPath: /files}}], readinessProbe: {{tcpSocket: {{port: {port}}}, periodSeconds: 1}}}}]}}}}}}}}"
            )
        };
        let provider =
            deployment("provider", 8443, "/files/provider.pem").replace("PROVIDER", "127.0.0.1");
        let members = cluster.system(&format!("{files}\n---\n{provider}"), "deployments/provider");
        let address = text_at(&pod(&members, "provider"), "/status/podIP");
        let api = deployment("api", 8080, "'https://push.example.com:8443/v1/send'");
        members.apply(&api.replace("PROVIDER", &address));
        members.await_ready("deployments/api");

        // The provider's certificate is its own authority.
        let folder = repository().join("scenarios/https");
        let namespace = &members.namespace;
        let image = &cluster.image;
        let authority = folder.join("provider.pem");
        let scenario = std::fs::read_to_string(folder.join("push-provider.yaml")).unwrap();
        let scenario = scenario
            .replace(
                "docker: {compose: compose.yaml, ports: {client: {api: 8080}}}",
                &format!("kubernetes: {{namespace: {namespace}, deployment: api, ports: {{client: 8080}}, agent_image: '{image}'}}"),
            )
            .replace(
                "443, decrypt: true, ca: provider.pem",
                &format!("8443, decrypt: {{cert: {0}, key: {0}}}", authority.display()),
            );
        members.home.write("s.yaml", &scenario);
        members.run("run s.yaml").expect(0, &["had one accepted call", "all after the wait"]);
        assert!(!pod(&members, "api").to_string().contains("PRIVATE KEY"));

        let job = members
            .run("manifests cronjob s.yaml --schedule @daily")
            .expect(0, &["authority-1.pem"]);
        assert!(!job.out.contains("PRIVATE KEY"), "{}", job.out);
        members.apply(&members.run("manifests rbac s.yaml").expect(0, &[]).out);
        members.run("run s.yaml --in-cluster").expect(0, &["had one accepted call"]);
    }

    #[test]
    fn calls_behind_the_sidecar_of_a_mesh_are_refused() {
        let Some(members) = system() else { return };
        let sidecar = format!(
            r#"{{"name":"istio-proxy","image":"{}","command":["/busybox","sleep","999"]}}"#,
            members.cluster.load_busybox()
        );
        members.kubectl(&format!(r#"patch deployment caller --patch {{"spec":{{"template":{{"spec":{{"containers":[{sidecar}]}}}}}}}}"#));
        members.kubectl("rollout status deployment/caller");
        let fault = "dependency: {to: 'server:8080', hang: true}";
        eventually("only the new pod is left", || {
            let pods =
                members.get("pods?labelSelector=app=caller")["items"].as_array().unwrap().len();
            ensure(pods == 1, String::new)
        });
        start(&members, fault).end().expect(2, &["the sidecar `istio-proxy` of a service mesh"]);
    }
}
