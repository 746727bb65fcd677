//! Compares what the sockets of pods feel under faults with the real events, at a pod's address and through a Service.

use firedrill_testkit::api::Api;
use firedrill_testkit::lab::{self, cluster, text_at};
use firedrill_testkit::wire::{self, MAIN_ROWS, Row};

fn stateful_set(name: &str, zone: &str) -> String {
    format!(
        "---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: {name}}}
spec:
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      nodeSelector: {{topology.kubernetes.io/zone: {zone}}}
      volumes: [{{name: wire, configMap: {{name: wire}}}}]
      containers:
      - {{name: wire, image: firedrill/patroni, imagePullPolicy: Never, command: [python3, /wire/wire.py, serve], volumeMounts: [{{name: wire, mountPath: /wire}}]}}
"
    )
}

fn compare(rows: &[Row]) {
    let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else { return };
    cluster.load_from_docker("firedrill/patroni");
    let members = cluster.deploy("{apiVersion: v1, kind: Service, metadata: {name: server}, spec: {selector: {app: server}, ports: [{name: tcp, port: 5000}, {name: udp, port: 5000, protocol: UDP}]}}");
    members.kubectl(&format!("create configmap wire --from-file={}", wire::program().display()));
    for (name, zone) in [("server", "dc1"), ("caller", "dc2")] {
        members.apply(&stateful_set(name, zone));
        members.kubectl(&format!("rollout status statefulset/{name} --timeout=120s"));
    }
    let namespace = &members.namespace;
    let groups = "{server: {statefulset: server}, caller: {statefulset: caller}}";
    let target = format!(
        "{{namespace: {namespace}, groups: {groups}, ports: {{client: 5000}}, agent_image: '{}', node_monitor_grace_period: 14s}}",
        cluster.image
    );
    let cordon = "on_demand: [{name: dark, inject: {datacenter-loss: {zone: dc1, how: dark}}}]";
    members
        .home
        .write("s.yaml", &format!("name: wire\ntarget: {{kubernetes: {target}}}\n{cordon}"));
    let mut drill = members.home.start_command(members.as_admin("serve --scenario s.yaml --yes"));
    let api = Api::of(&mut drill, "control");
    let kubectl = format!(
        "'{}/bin/kubectl' --kubeconfig '{}' --namespace {namespace}",
        lab::folder().display(),
        cluster.kubeconfig().display()
    );
    wire::assert_like_real_events(&api, rows, |_| {
        let address = text_at(&members.get("pods/server-0"), "/status/podIP");
        let observe = |host| {
            format!(
                "{kubectl} exec -i caller-0 -c wire -- python3 /wire/wire.py observe {host} server"
            )
        };
        vec![observe(address.as_str()), observe("server")]
    });
    drill.interrupt();
}

#[test]
fn faults_feel_like_the_real_events() {
    compare(MAIN_ROWS);
}

mod long {
    #[test]
    fn other_faults_feel_like_the_real_events() {
        super::compare(super::wire::LONG_ROWS);
    }
}
