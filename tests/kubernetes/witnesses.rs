//! Compares what firedrill measures of a Deployment with what independent witnesses see (see `truth`). They send their
//! requests to the Service, from a Kubernetes node or a pod of the cluster.

use firedrill_testkit::eventually;
use firedrill_testkit::lab::nodes::first_process;
use firedrill_testkit::lab::{Cluster, Members, cluster, ensure, items, text_at};
use firedrill_testkit::witness::{Witness, figure};

fn lab() -> Option<&'static Cluster> {
    let cluster = cluster().filter(|cluster| cluster.is_lab());
    if cluster.is_none() {
        println!("skipped: only the lab's Kubernetes nodes can be entered");
    }
    cluster
}

#[test]
fn outage_of_a_single_replica_matches_the_witness() {
    let Some(cluster) = lab() else { return };
    let image = cluster.load_busybox();
    let members = cluster.system(
        &format!(
            "
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 8000}}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  replicas: 1
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      containers:
      - name: web
        image: {image}
        imagePullPolicy: Never
        command: [/busybox, sh, -c, '/busybox mkdir /www; echo fine >/www/index.html; exec /busybox httpd -f -p 8000 -h /www']
        readinessProbe: {{httpGet: {{path: /, port: 8000}}, initialDelaySeconds: 4, periodSeconds: 1}}
"
        ),
        "deployments/web",
    );
    let namespace = &members.namespace;
    let agent = &cluster.image;
    members.home.write(
        "s.yaml",
        &format!(
            "name: truth
target: {{kubernetes: {{namespace: {namespace}, deployment: web, ports: {{http: 8000}}, agent_image: '{agent}'}}}}
workload: {{client: http, model: requests, rate: 50/s, workers: 20}}
blast_radius: {{nodes: 1, zones: 1}}
faults: [{{at: 4s, for: 1s, inject: {{kill: {{nodes: one}}}}}}]
checks: [{{recovery: {{within: 90s}}}}]
recover: 12s
"
        ),
    );
    let service = format!("{}:8000", text_at(&members.get("services/web"), "/spec/clusterIP"));
    let mut drill = members.home.start_command(members.command("run s.yaml --json j.json"));
    drill.wait_for("load begins");
    let kube_node = first_process("n1");
    let witness = Witness::start(&["nsenter", "--target", &kube_node, "--net"], "http", &service);
    let output = drill.end();
    let observed = witness.end();
    assert!(observed.min_ms > 1_000.0, "the witness saw no outage: {observed:?}\n{}", output.out);
    let [outage, resolution] = ["longest_outage_ms", "outage_resolution_ms"]
        .map(|name| figure(&members.home, "recovery", name));
    // kube-proxy and firedrill learn of a change of the endpoints at different times.
    let close = (outage + resolution) * 2.0 >= observed.min_ms
        && outage - resolution <= observed.max_ms * 2.0;
    assert!(
        close,
        "{outage} \u{b1} {resolution}, and the witness saw {observed:?}\n{}",
        output.out
    );
}

/// A Service and a Deployment with a web server in each zone. `before` is the shell command that precedes the server.
fn servers(name: &str, image: &str, before: &str, probe: &str) -> String {
    format!(
        "
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec: {{selector: {{app: {name}}}, ports: [{{port: 8000}}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  replicas: 3
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
      - {{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {{matchLabels: {{app: {name}}}}}}}
      containers:
      - name: web
        image: {image}
        imagePullPolicy: Never
        command: [/busybox, sh, -c, '{before}; /busybox mkdir /www; echo $HOSTNAME >/www/index.html; exec /busybox httpd -f -p 8000 -h /www']
        {probe}
"
    )
}

fn scenario(members: &Members, deployment: &str, rest: &str) {
    let namespace = &members.namespace;
    let agent = &members.cluster.image;
    let target = format!(
        "{{namespace: {namespace}, deployment: {deployment}, ports: {{http: 8000}}, agent_image: '{agent}'}}"
    );
    members.home.write(
        "s.yaml",
        &format!(
            "name: truth
target: {{kubernetes: {target}}}
workload: {{client: http, model: requests, rate: 30/s}}
steady_state: {{window: 1s, wait: 5m}}
{rest}"
        ),
    );
}

/// The pods of `app` are not nodes of the drill.
#[test]
fn lost_datacenter_reaches_only_its_kubelet() {
    let Some(cluster) = lab() else { return };
    let image = cluster.load_busybox();
    let probe = "readinessProbe: {httpGet: {path: /, port: 8000}, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 1}";
    let manifest = servers("db", image, ":", probe) + "---" + &servers("app", image, ":", "");
    let members = cluster.system(&manifest, "deployments/db");
    members.await_ready("deployments/app");
    let rest = "faults: [{at: 1s, for: 10m, inject: {datacenter-loss: {zone: dc2, how: cut}}}]
checks: [{availability: {at_least: 1%}}]
";
    scenario(&members, "db", rest);
    let note = "readiness probes and the zone's other pods are not affected";
    members.run("plan s.yaml").expect(0, &[note]);
    // In the lab, each Kubernetes node is a zone with the same number.
    let pod = |app: &str, kube_node: &str| {
        let pods = members.get(&format!("pods?labelSelector=app={app}"));
        items(&pods).iter().find(|pod| text_at(pod, "/spec/nodeName") == kube_node).unwrap().clone()
    };
    let lost = pod("db", "n2");
    let other = pod("db", "n1");
    let near = pod("app", "n2");
    let far = pod("app", "n1");
    // This Service has only the pod that will be lost.
    let name = text_at(&lost, "/metadata/name");
    members.kubectl(&format!("label pod {name} role=primary"));
    members.apply(
        "{apiVersion: v1, kind: Service, metadata: {name: primary}, spec: {selector: {role: primary}, ports: [{port: 8000}]}}",
    );
    let service =
        |name: &str| text_at(&members.get(&format!("services/{name}")), "/spec/clusterIP");
    let address = |pod| text_at(pod, "/status/podIP");
    let reaches = |from, to: &str| {
        let namespace = &members.namespace;
        let from = text_at(from, "/metadata/name");
        let get = format!("/busybox timeout 2 /busybox wget -q -O - http://{to}:8000/");
        cluster
            .try_kubectl(&format!("--namespace {namespace} exec {from} -- {get}"))
            .status
            .success()
    };
    let paths = [
        (&far, address(&lost)),
        (&far, service("primary")),
        (&near, service("primary")),
        (&lost, service("app")),
    ];
    let open = || paths.each_ref().map(|(from, to)| reaches(from, to));
    let await_open = || {
        eventually("all paths are open", || {
            let open = open();
            ensure(open == [true; 4], || format!("{open:?}"))
        });
    };
    await_open();
    let mut drill = members.home.start_command(members.command("run s.yaml -v"));
    drill.wait_for("fault 1: injected");
    assert_eq!(open(), [false; 4]);
    eventually("the others reach each other", || {
        ensure(reaches(&near, &address(&other)) && reaches(&lost, &address(&lost)), String::new)
    });
    // The cut has lasted for longer than the timeout of a probe.
    let now = members.get(&format!("pods/{name}"));
    assert_eq!(now["status"]["containerStatuses"][0]["ready"], true, "{now}");
    drill.interrupt().expect(
        3,
        &["ok    fault 1 datacenter-loss: injected", "ok    fault 1 datacenter-loss: healed"],
    );
    await_open();
    members.assert_no_agents();
}

mod long {
    use super::*;

    /// The Service sends requests to the new pod for the 4 s in which its server starts.
    #[test]
    fn errors_without_a_readiness_probe_match_the_witness() {
        let Some(cluster) = lab() else { return };
        // The time counts from the first connection, because a busy kubelet reports the pod late.
        let start = "/busybox nc -l -p 8000 -e /busybox true; /busybox sleep 4";
        let manifest = servers("web", cluster.load_busybox(), start, "");
        let members = cluster.system(&manifest, "deployments/web");
        let rest = "faults: [{at: 2s, for: 1s, inject: {kill: {nodes: one}}}]
checks: [{recovery: {within: 90s}}, {availability: {at_least: 99%}}]
recover: 12s
";
        scenario(&members, "web", rest);
        let service = format!("{}:8000", text_at(&members.get("services/web"), "/spec/clusterIP"));
        let mut drill = members.home.start_command(members.command("run s.yaml"));
        drill.wait_for("fault 1: injected");
        let kube_node = first_process("n1");
        let witness =
            Witness::start(&["nsenter", "--target", &kube_node, "--net"], "http", &service);
        let output = drill.end();
        let observed = witness.end();
        assert!(
            observed.errors_for > 1_000.0,
            "the witness saw no errors: {observed:?}\n{}",
            output.out
        );
        // Not the recovery time, which has two parts if the new pod starts after the heal.
        let history = members.home.run_folder().join("history.jsonl.zst");
        let record = firedrill_record::history::file::read(&history).unwrap();
        let failed = record.operations.iter().filter(|operation| !operation.outcome.is_ok());
        let last = failed.map(|operation| operation.invoked).max().unwrap();
        let injected = record.faults[0].injected.as_ref().unwrap().effective;
        let errors_for = last.since(injected).as_secs_f64() * 1e3;
        println!("errors for {errors_for} ms, and the witness saw {observed:?}");
        // kube-proxy and firedrill learn of a change of the endpoints at different times.
        let close =
            errors_for * 2.0 >= observed.errors_for && errors_for <= observed.errors_for * 3.0;
        assert!(close, "{errors_for}, and the witness saw {observed:?}\n{}", output.out);
        output.expect(1, &["FAIL  availability", "firedrill acts as the load balancer"]);
    }
}
