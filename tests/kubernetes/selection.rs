//! Selecting nodes in a real cluster: a Deployment's nodes keep their names when their pods are replaced.

use std::collections::BTreeMap;

use firedrill_testkit::lab::{Cluster, Members, cluster, ensure, items, text_at};
use firedrill_testkit::{WAIT_TIMEOUT, eventually};
use serde_json::Value;

/// Three independent stores, one in each zone.
const WEB: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [pod-template-hash]}
      containers:
      - name: store
        image: lab.local/etcd:3.6
        imagePullPolicy: IfNotPresent
        args: ["--data-dir=/data", "--unsafe-no-fsync", "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://0.0.0.0:2379"]
        readinessProbe: {httpGet: {path: "/health?serializable=true", port: 2379}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, emptyDir: {}}]
"#;

/// The API path of the Deployment's pods.
const WEB_PODS: &str = "pods?labelSelector=app=web";

/// Starts the stores, and writes a scenario with this fault.
fn prepare(cluster: &'static Cluster, fault: &str) -> Members {
    let members = cluster.system(WEB, "deployments/web");
    members.scenario(fault);
    let text = members.home.read("s.yaml").replace("selector: app=etcd", "deployment: web");
    let (text, _) = text.split_once("checks:").unwrap();
    // The stores are independent, so only the effect on the pods is checked.
    let checks = "checks: [{availability: {at_least: 1%}}, {lost-writes: null}]";
    members.home.write("s.yaml", &format!("{text}{checks}\n"));
    members
}

/// The pods that are not being deleted, with their Kubernetes nodes.
fn pods(members: &Members) -> BTreeMap<String, String> {
    let all = members.get(WEB_PODS);
    let stays = |pod: &&Value| pod["metadata"]["deletionTimestamp"].is_null();
    let place = |pod| (text_at(pod, "/metadata/name"), text_at(pod, "/spec/nodeName"));
    items(&all).iter().filter(stays).map(place).collect()
}

/// Whether the pod with this Kubernetes node and address can connect to another address.
fn reaches(members: &Members, (kube_node, from): &(String, String), to: &str) -> bool {
    let script = format!(
        "for ns in /run/netns/*; do if nsenter --net=$ns ip -o addr show eth0 2>/dev/null | grep -qF ' {from}/'; then \
         nsenter --net=$ns timeout 1 bash -c 'exec 3<>/dev/tcp/{to}/2379' 2>/dev/null && echo reached; fi; done; true"
    );
    members.inside(kube_node, &script).contains("reached")
}

mod long {
    use super::*;

    #[test]
    fn deployment_node_follows_the_replacement_pod() {
        let Some(cluster) = cluster() else { return };
        let members = prepare(cluster, "  - {at: 1s, for: 3s, inject: {kill: {nodes: web-2}}}\n");
        let before = pods(&members);
        let (killed, kube_node) = before.iter().nth(1).unwrap();
        let out = members.run("run s.yaml -v");
        let out =
            out.expect(0, &[&format!("pod {killed}"), "fault 1 kill: healed", "no node died"]);
        let after = pods(&members);
        let others = |pod: &&String| *pod != killed;
        assert!(before.keys().filter(others).all(|pod| after.contains_key(pod)), "{after:?}");
        let (successor, location) =
            after.iter().find(|(pod, _)| !before.contains_key(*pod)).unwrap();
        assert_eq!(location, kube_node, "in the same zone");
        let report = out.out.clone() + &out.err;
        assert!(report.contains(&format!("pod {successor}")), "{report}");
        // A pod that is selected by name has no replacement.
        let named = |pod: &str| {
            let text =
                members.home.read("s.yaml").replace("deployment: web", &format!("pods: [{pod}]"));
            members.home.write("named.yaml", &text);
            members.run("plan named.yaml")
        };
        named(successor).expect(2, &["web-2"]);
        named(killed).expect(2, &["no pod of", killed]);
    }

    #[test]
    fn partition_survives_a_rollout() {
        let Some(cluster) = cluster() else { return };
        let members =
            prepare(cluster, "  - {at: 1s, for: 10m, inject: {partition: {isolate: web-2}}}\n");
        let before = pods(&members);
        let kube_node = before.values().nth(1).unwrap();
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("fault 1: injected");
        // During the rollout, each new pod starts before its predecessor is deleted.
        members.kubectl("rollout restart deployment web");
        members.kubectl(&format!(
            "rollout status deployment web --timeout {}s",
            WAIT_TIMEOUT.as_secs()
        ));
        eventually(
            "every pod is another one, and those who take the places are cut as the places were",
            || {
                let now = pods(&members);
                let cut = |pod: &String| members.network(pod).contains("drop");
                let new = now.len() == 3 && now.keys().all(|pod| !before.contains_key(pod));
                ensure(new && now.keys().all(cut), || format!("{now:?}"))
            },
        );
        let successor =
            pods(&members).into_iter().find(|(_, location)| location == kube_node).unwrap().0;
        // The drill is inconclusive, because someone else deleted its nodes.
        let out = drill.interrupt().expect(3, &["died unexpectedly", "fault 1 partition: healed"]);
        let report = out.out.clone() + &out.err;
        assert!(report.contains("web-2") && report.contains(&successor), "{report}");
        assert!(pods(&members).keys().all(|pod| !members.network(pod).contains("drop")));
    }

    #[test]
    fn zone_partition_includes_added_pods() {
        let Some(cluster) = cluster().filter(|cluster| cluster.is_lab()) else {
            println!("skipped: only the lab's Kubernetes nodes can be inspected");
            return;
        };
        // In the lab, each Kubernetes node is a zone with the same number, and runs one node.
        let members = prepare(
            cluster,
            "  - {at: 1s, for: 10m, inject: {datacenter-loss: {zone: dc2, how: cut}}}\n",
        );
        let places = || {
            let all = members.get(WEB_PODS);
            let place = |pod| (text_at(pod, "/spec/nodeName"), text_at(pod, "/status/podIP"));
            let pods = items(&all).iter().map(|pod| (text_at(pod, "/metadata/name"), place(pod)));
            pods.collect::<BTreeMap<_, _>>()
        };
        let before = places();
        let node = |kube_node: &str| {
            before.values().find(|(location, _)| location == kube_node).unwrap().clone()
        };
        let other = node("n1");
        let cut_off = node("n2");
        let mut drill = members.home.start_command(members.command("run s.yaml -v"));
        drill.wait_for("fault 1: injected");
        members.kubectl("scale deployment web --replicas 6");
        let guest = |kube_node: &str| {
            let is = |(name, (location, _)): &(&String, &(String, String))| {
                location == kube_node && !before.contains_key(*name)
            };
            let found = places().iter().find(is).map(|(_, place)| place.clone());
            found.filter(|(_, address)| !address.is_empty())
        };
        eventually("a pod beside the node that is cut off is so, too", || {
            let (Some(inside), Some(outside)) = (guest("n2"), guest("n1")) else {
                return Err(format!("{:?}", places()));
            };
            let cut = [
                !reaches(&members, &inside, &other.1),
                !reaches(&members, &inside, &outside.1),
                !reaches(&members, &outside, &cut_off.1),
                reaches(&members, &inside, &cut_off.1),
                reaches(&members, &outside, &other.1),
            ];
            ensure(cut == [true; 5], || format!("{cut:?}"))
        });
        assert!(!drill.stderr().contains("healed"), "it was seen while the fault held");
        drill.interrupt().expect(3, &["fault 1 datacenter-loss: healed"]);
        let inside = guest("n2").unwrap();
        let outside = guest("n1").unwrap();
        assert!(reaches(&members, &inside, &outside.1) && reaches(&members, &outside, &cut_off.1));
        members.assert_no_agents();
    }
}
