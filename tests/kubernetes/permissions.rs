//! Permissions of a drill in the cluster. The roles that firedrill prints are sufficient, and planning reports each
//! missing permission before any change. Planning also detects a cluster that rejects agents, or where agents cannot
//! inject the faults.

use std::path::Path;
use std::process::Command;

use firedrill_testkit::eventually;
use firedrill_testkit::lab::{Members, cluster, ensure, items};
use serde_json::{Value, json};

const FAULTS: &str = "  - {at: 1s, for: 2s, inject: {partition: {isolate: etcd-1}}}\n  - {at: 5s, for: 2s, inject: {kill: \
                      {nodes: etcd-0}}}\n";
/// The name of the drill's service account and role.
const NAME: &str = "firedrill-pods";

/// Writes a scenario for a StatefulSet. Each of its faults needs different permissions.
fn prepare(members: &Members) {
    members.scenario(FAULTS);
    let text = members.home.read("s.yaml").replace("selector: app=etcd", "statefulset: etcd");
    members.home.write("s.yaml", &text);
}

/// Applies manifests that firedrill prints.
fn apply(members: &Members, arguments: &str) -> String {
    let out = members.as_admin(arguments).output().unwrap();
    assert!(out.status.success(), "{arguments}: {}", String::from_utf8_lossy(&out.stderr));
    let text = String::from_utf8(out.stdout).unwrap();
    let file = members.home.write("printed.yaml", &text);
    members.cluster.kubectl(&format!("apply -f {}", file.display()));
    text
}

fn command(members: &Members, kubeconfig: &Path, arguments: &str) -> Command {
    let mut command = members.as_admin(arguments);
    command.env("KUBECONFIG", kubeconfig);
    command
}

/// All agents that were ever added to any pod.
fn agents(members: &Members) -> String {
    let pods = members.get("pods");
    items(&pods).iter().map(|pod| pod["spec"]["ephemeralContainers"].to_string()).collect()
}

/// Copies of a role that each lack one verb of one rule, with that verb and its resource.
fn with_one_less(role: &Value) -> Vec<(String, String, Value)> {
    let mut all = vec![];
    for (at, rule) in role["rules"].as_array().unwrap().iter().enumerate() {
        let optional = ["endpointslices", "leases", "services", "cronjobs", "deployments"];
        if optional.iter().any(|name| rule["resources"][0] == *name) {
            continue; // optional: the drill reports its absence and continues
        }
        for (which, verb) in rule["verbs"].as_array().unwrap().iter().enumerate() {
            let mut less = role.clone();
            less["metadata"].as_object_mut().unwrap().remove("resourceVersion");
            less["rules"][at]["verbs"].as_array_mut().unwrap().remove(which);
            if less["rules"][at]["verbs"] == json!([]) {
                less["rules"].as_array_mut().unwrap().remove(at);
            }
            let resource = rule["resources"][0].as_str().unwrap();
            all.push((verb.as_str().unwrap().to_string(), resource.to_string(), less));
        }
    }
    all
}

/// One fault for each set of permissions.
const EVERYTHING: &str = "  - {at: 1s, for: 1s, inject: {partition: {isolate: etcd-1}}}
  - {at: 3s, for: 1s, inject: {kill: {nodes: etcd-0}}}
  - {at: 5s, for: 1s, inject: {evict: {nodes: etcd-0}}}
  - {at: 7s, for: 1s, inject: {cordon: {nodes: etcd-0}}}
  - {at: 9s, for: 1s, inject: {scale: {to: 2}}}
";

/// Removes each verb that is not a comment from the printed roles, one at a time. Planning must report the missing
/// permission and the role that grants it.
#[test]
fn plan_reports_each_missing_permission() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario(EVERYTHING);
    let text = members.home.read("s.yaml");
    let text = text.replace("selector: app=etcd", "statefulset: etcd, clients: port-forward");
    members.home.write("s.yaml", &text);
    apply(&members, "manifests rbac s.yaml");
    let kubeconfig = members.write_kubeconfig(NAME);
    let plan = || command(&members, &kubeconfig, "plan s.yaml").output().unwrap();
    eventually("the roles are in force", || {
        let out = plan();
        ensure(out.status.success(), || String::from_utf8_lossy(&out.stderr).to_string())
    });
    let before = agents(&members);
    let mut missed = vec![];
    let of_cluster = format!("clusterrole {NAME}-of-{}", members.namespace);
    for role in [format!("role {NAME}"), of_cluster] {
        let whole = members.kubectl(&format!("get {role} -o json"));
        for (verb, resource, less) in with_one_less(&serde_json::from_str(&whole).unwrap()) {
            // It shows the zones, which this scenario does not use.
            if (&*verb, &*resource) == ("list", "nodes") {
                continue;
            }
            let less = members.home.write("less.json", &less.to_string());
            members.kubectl(&format!("replace -f {}", less.display()));
            let place = if role.starts_with("cluster") {
                "ClusterRole"
            } else {
                members.namespace.as_str()
            };
            let expected = ["s.yaml:3:", &verb, &resource, place, "kind: Role", "verbs: ["];
            // The API server applies a changed role after a moment.
            eventually(&format!("{verb} {resource} is missed"), || {
                let out = plan();
                let err = String::from_utf8_lossy(&out.stderr).to_string();
                let summary = err.split("kind: Role").next().unwrap_or_default();
                let all = expected.iter().all(|output| err.contains(output));
                // For the permissions that find the nodes, the message is the API server's own.
                let ways = [
                    format!("{verb} {resource}"),
                    format!("cannot {verb} resource \"{resource}\""),
                ];
                let alone = ways.iter().any(|way| summary.contains(way));
                ensure(out.status.code() == Some(2) && all && alone, || err.clone())
            });
            missed.push(format!("{verb} {resource}"));
        }
        let whole = members.home.write("whole.json", &whole);
        members.kubectl(&format!("replace --force -f {}", whole.display()));
    }
    missed.sort();
    // Newer releases also need `create` for streams.
    missed.retain(|right| {
        !["create pods/attach", "create pods/portforward"].contains(&right.as_str())
    });
    let all = [
        "create pods/eviction",
        "delete pods",
        "get nodes",
        "get pods/attach",
        "get pods/portforward",
        "get statefulsets",
        "list pods",
        "patch nodes",
        "patch pods/ephemeralcontainers",
        "patch statefulsets",
        "watch pods",
    ];
    assert_eq!(missed, all);
    assert_eq!(agents(&members), before, "nothing was touched");
}

#[test]
fn plan_detects_pod_security() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    prepare(&members);
    let label = |level: &str| {
        let label = format!("pod-security.kubernetes.io/enforce={level} --overwrite");
        cluster.kubectl(&format!("label namespace {} {label}", members.namespace));
    };
    let before = agents(&members);
    label("baseline");
    let expected = ["s.yaml:3:", "PodSecurity \"baseline", "NET_ADMIN", "enforce=privileged"];
    for arguments in ["plan s.yaml", "run s.yaml"] {
        members.run(arguments).expect(2, &expected);
    }
    // A drill without agents is still allowed.
    let text = members
        .home
        .read("s.yaml")
        .replace("partition: {isolate: etcd-1}", "stop: {nodes: etcd-1}");
    members.home.write("stop.yaml", &text);
    members.run("plan stop.yaml").expect(0, &["stop etcd-1"]);
    label("privileged");
    members.run("plan s.yaml").expect(0, &["isolate etcd-1"]);
    assert_eq!(agents(&members), before);
}

/// Creates a volume claim, and a volume for it: a writable folder on one of the Kubernetes nodes.
fn claimed(members: &Members, claim: &str) -> (&'static str, String) {
    let kube_node = "n1";
    let namespace = &members.namespace;
    let folder = format!("/var/lib/firedrill-records/{namespace}");
    members.inside(kube_node, &format!("mkdir --parents --mode 777 {folder}"));
    let size = "accessModes: [ReadWriteOnce], storageClassName: ''";
    let affinity = format!("{{key: kubernetes.io/hostname, operator: In, values: [{kube_node}]}}");
    let text = format!(
        "apiVersion: v1\nkind: PersistentVolume\nmetadata: {{name: {namespace}}}\nspec: {{{size}, capacity: \
         {{storage: 64Mi}}, hostPath: {{path: {folder}}}, claimRef: {{namespace: {namespace}, name: {claim}}}, \
         nodeAffinity: {{required: {{nodeSelectorTerms: [{{matchExpressions: [{affinity}]}}]}}}}}}\n---\n\
         apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: {claim}, namespace: {namespace}}}\n\
         spec: {{{size}, volumeName: {namespace}, resources: {{requests: {{storage: 64Mi}}}}}}\n"
    );
    let file = members.home.write("claim.yaml", &text);
    members.kubectl(&format!("apply -f {}", file.display()));
    (kube_node, folder)
}

#[test]
fn printed_cronjob_runs_a_drill() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    prepare(&members);
    apply(&members, "manifests rbac s.yaml");
    let mut job = format!("manifests cronjob s.yaml --image {} --seed 7", cluster.image);
    let folder = cluster.is_lab().then(|| claimed(&members, "records"));
    if folder.is_some() {
        job += " --claim records";
    }
    let printed = apply(&members, &job);
    assert!(printed.contains("--seed"), "{printed}");
    // The drill connects directly to the cluster of its pod, although the pod's environment has a proxy.
    let proxy = "--containers=* HTTPS_PROXY=http://proxy.invalid:3128";
    members.kubectl(&format!("set env cronjob/{NAME} {proxy}"));
    members.kubectl(&format!("create job now --from cronjob/{NAME}"));
    let ended = || members.get("jobs/now")["status"]["conditions"].to_string();
    // This takes the duration of the drill and of a container start.
    let is_over = || ["Complete", "Failed"].iter().any(|word| ended().contains(word));
    firedrill_testkit::wait_up_to(3 * firedrill_testkit::WAIT_TIMEOUT, "the job ends", || {
        firedrill_testkit::lab::ensure(is_over(), ended)
    });
    let log = members.kubectl("logs job/now");
    assert!(ended().contains("Complete"), "{log}");
    assert!(log.contains("PASS  pods") && log.contains("--seed 7"), "{log}");
    if let Some((kube_node, folder)) = folder {
        let kept = members.inside(kube_node, &format!("find {folder} -name 'history.jsonl*'"));
        assert_eq!(kept.lines().count(), 1, "{kept}");
        // The run outlives its pod.
        members.kubectl("delete job now --cascade=foreground");
        let run = |arguments: &str| {
            let command = members.command(&format!("{arguments} -n {}", members.namespace));
            members.home.run_command(command)
        };
        run("history --cluster").expect(0, &["pods on kubernetes: 1 run", " pass "]);
        run("fetch").expect(0, &[]);
        assert!(members.home.run_folder().join("report.html").is_file());
        members.home.run("history").expect(0, &["pods on kubernetes: 1 run"]);
    }
    members.assert_no_agents();
    // A scenario that refers to a local file or context cannot run in the cluster.
    let text =
        members.home.read("s.yaml").replace("statefulset: etcd", "statefulset: etcd, context: lab");
    members.home.write("s.yaml", &text);
    let out = members.command(&job).output().unwrap();
    let stderr = String::from_utf8_lossy(&out.stderr).to_string();
    assert!(out.status.code() == Some(2) && stderr.contains("context"), "{stderr}");
    // The same applies to a program that the default image lacks. The user's own image may have it.
    members.home.write(
        "s.yaml",
        &(members.home.read("s.yaml").replace(", context: lab", "") + "setup: [{run: [sh]}]\n"),
    );
    let stderr = ["s.yaml:12:15:", "runs `sh`", "--image"];
    members.run(&job).expect(2, &stderr);
    let with_other_image = job.replace(&cluster.image, "registry.example.com/own:1");
    members.run(&with_other_image).expect(0, &["registry.example.com/own:1"]);
}

mod exclusive {
    use super::*;

    #[test]
    fn printed_roles_are_sufficient() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        prepare(&members);
        apply(&members, "manifests rbac s.yaml");
        let kubeconfig = members.write_kubeconfig(NAME);
        let as_drill = |arguments: &str| command(&members, &kubeconfig, arguments);
        let without = ["delete pods", "done without, for it is not allowed: list events"];
        eventually("the roles are in force", || {
            let out = as_drill("plan s.yaml").output().unwrap();
            ensure(out.status.success(), || String::from_utf8_lossy(&out.stderr).to_string())
        });
        members.home.run_command(as_drill("plan s.yaml")).expect(0, &without);
        members
            .home
            .run_command(as_drill("run s.yaml -v"))
            .expect(0, &["fault 1 partition: healed"]);
    }

    /// The permissions that are printed as optional allow `heal` to find and revert a drill's changes without its
    /// journal.
    #[test]
    fn optional_permissions_allow_healing_the_cluster() {
        let Some(cluster) = cluster() else { return };
        let mut members = cluster.members();
        members.has_optional_permissions = true;
        members.scenario("  - {at: 1s, for: 1s, inject: {scale: {to: 2}}}\n");
        let text = members.home.read("s.yaml").replace("selector: app=etcd", "statefulset: etcd");
        members.home.write("s.yaml", &text);
        let kubeconfig = members.account("s.yaml").unwrap();
        let set = "statefulset etcd";
        let held = r#"firedrill.held={"run":"gone","replicas":{"before":3,"now":3}}"#;
        members.kubectl(&format!("annotate {set} {held}"));
        members.kubectl(&format!("label {set} firedrill.run=gone"));
        let mut heal = command(&members, &kubeconfig, "heal --cluster-of s.yaml --force");
        heal.env("DOCKER_HOST", "unix:///dev/null"); // ignore containers of a local Docker engine
        members.home.run_command(heal).expect(0, &["gone: scaled etcd back"]);
    }
}

mod long {
    use super::*;

    #[test]
    fn missing_permission_names_its_fault() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        prepare(&members);
        apply(&members, "manifests rbac s.yaml");
        let kubeconfig = members.write_kubeconfig(NAME);
        // The account has the permissions for another scenario with weaker faults.
        let text = members.home.read("s.yaml").replace("kill:", "crash:");
        members.home.write(
            "crash.yaml",
            &text.replace("partition: {isolate: etcd-1}", "kill: {nodes: etcd-1}"),
        );
        members.home.write(
            "less.yaml",
            &text.replace("crash: {nodes: etcd-0}", "partition: {isolate: etcd-0}"),
        );
        apply(&members, "manifests rbac less.yaml");
        let expected = [
            "crash.yaml:3:",
            &format!(
                "delete pods etcd-0 to etcd-2 in namespace {}: for kill (line 9)",
                members.namespace
            ),
            "kind: Role",
        ];
        eventually("the smaller role is in force", || {
            let out = command(&members, &kubeconfig, "plan crash.yaml").output().unwrap();
            ensure(out.status.code() == Some(2), || format!("{out:?}"))
        });
        members
            .home
            .run_command(command(&members, &kubeconfig, "plan crash.yaml"))
            .expect(2, &expected);
        members.home.run_command(command(&members, &kubeconfig, "plan less.yaml")).expect(0, &[]);
    }

    #[test]
    fn plan_refuses_unsupported_traffic_shaping() {
        let Some(cluster) = cluster() else { return };
        if !cluster.is_lab() {
            println!("skipped: only the lab has a runtime under which no agent can shape traffic");
            return;
        }
        let members = cluster.members();
        // Replaces one of the three pods by one with another runtime.
        let template = json!({"spec": {"runtimeClassName": "no-devices"}});
        let patch = json!({"spec": {
            "template": template, "updateStrategy": {"rollingUpdate": {"partition": 2}},
        }});
        let patch = members.home.write("patch.json", &patch.to_string());
        members.kubectl(&format!("patch statefulset etcd --patch-file {}", patch.display()));
        eventually("etcd-2 runs under the other runtime, and all are ready", || {
            let pods = members.get("pods");
            let agents_of = |pod: &Value| {
                let conditions =
                    pod["status"]["conditions"].as_array().cloned().unwrap_or_default();
                let ready =
                    conditions.iter().any(|c| c["type"] == "Ready" && c["status"] == "True");
                (ready, pod["spec"]["runtimeClassName"] == "no-devices")
            };
            let all: Vec<_> = items(&pods).iter().map(agents_of).collect();
            ensure(all == [(true, false), (true, false), (true, true)], || format!("{all:?}"))
        });
        let before = agents(&members);
        let slow = |node: &str| {
            members.scenario(&format!(
                "  - {{at: 1s, for: 2s, inject: {{partition: {{isolate: etcd-2}}}}}}\n  - {{at: 4s, for: 2s, inject: \
                 {{latency: {{nodes: {node}, latency: 50ms}}}}}}\n"
            ));
        };
        let plan = || members.run("plan s.yaml");
        slow("etcd-1");
        plan().expect(0, &["traffic shaping: ", "latency"]);
        slow("etcd-2");
        let refused = ["s.yaml:10:", "latency: not possible on target kubernetes: etcd-2: ", "TAP"];
        plan().expect(2, &refused);
        eventually("what was asked is gone", || {
            let left = [members.get("jobs"), members.get("pods")].map(|list| items(&list).len());
            ensure(left == [0, 3], || format!("{left:?}"))
        });
        assert_eq!(agents(&members), before, "nothing was touched");
        // Without the permission to create the test pod, the plan reports the result as unknown. The drill detects the
        // problem before it starts the load.
        let account = members.account("s.yaml").unwrap();
        let unknown = ["not known yet", "cannot create resource \"jobs\"", "done without"];
        let plan = command(&members, &account, "plan s.yaml");
        members.home.run_command(plan).expect(0, &unknown);
        let output = members.run("run s.yaml");
        let output = output.expect(3, &["etcd-2: traffic shaping is not available"]);
        assert!(!output.err.contains("load begins"), "{}", output.err);
        members.assert_no_agents();
    }
}
