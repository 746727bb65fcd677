//! A real Kubernetes cluster for tests: the one in `FIREDRILL_TEST_KUBECONFIG`, or the lab in `tests/lab/kubernetes`,
//! which is built and started if the test runs as root and Go is installed. Otherwise the tests are skipped; in CI,
//! they fail.

mod api;
pub mod nodes;
mod start;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::{Home, WAIT_TIMEOUT, wait_up_to};
use api::Api;
pub use api::text_at;
use start::script;
pub use start::{cluster, folder};

/// The manifest of the etcd members, which the shipped scenarios use as well.
const ETCD: &str = include_str!("../../../../scenarios/kubernetes/manifests/etcd.yaml");
const ETCD_PROGRAM: &str = "[/usr/local/bin/etcd]";

/// The key of the taint that keeps pods out of a lost zone.
pub const LOST_ZONE_TAINT: &str =
    "status-taint.cluster-autoscaler.kubernetes.io/firedrill.zone-lost";

/// Replaces images and programs of the shipped manifests with those of the lab, which has no registry. The lab's etcd
/// does not sync to disk, because all nodes and the compiler share one disk and no test simulates a power failure.
const LAB_REPLACEMENTS: [(&str, &str); 4] = [
    ("registry.k8s.io/etcd:3.6.5-0", "lab.local/etcd:3.6"),
    (ETCD_PROGRAM, "[/etcd, --unsafe-no-fsync]"),
    ("docker.io/library/busybox:1.37", "lab.local/busybox:1"),
    ("/bin/busybox", "/busybox"),
];

/// A running cluster that has the image of the binary under test.
#[derive(Debug)]
pub struct Cluster {
    kubeconfig: PathBuf,
    api: Api,
    /// The name of the agent's image in the cluster.
    pub image: String,
    /// The lab's folder, or `None` for another cluster, whose nodes the tests cannot access.
    lab: Option<PathBuf>,
}

pub fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map(Vec::as_slice).unwrap_or_default()
}

/// `Ok` if `condition` is true, otherwise an error with the actual state.
pub fn ensure(condition: bool, actual: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(actual()) }
}

pub fn scripts() -> PathBuf {
    crate::repository().join("tests/lab/kubernetes")
}

impl Cluster {
    pub fn try_kubectl(&self, arguments: &str) -> Output {
        let lab_value = self.lab.as_ref().map(|lab| lab.join("bin/kubectl"));
        let mut command = Command::new(lab_value.unwrap_or_else(|| "kubectl".into()));
        // kubectl ends before it needs to free memory.
        command.env("KUBECONFIG", &self.kubeconfig).env("GOGC", "off");
        command.args(arguments.split_whitespace());
        command.output().unwrap()
    }

    pub fn kubectl(&self, arguments: &str) -> String {
        let out = self.try_kubectl(arguments);
        let output = String::from_utf8_lossy(&out.stderr);
        assert!(out.status.success(), "kubectl {arguments}: {output}");
        String::from_utf8(out.stdout).unwrap().trim().to_string()
    }

    /// Gets a resource outside namespaces: `nodes/n1`, `nodes?labelSelector=firedrill.run`.
    pub fn get(&self, resource: &str) -> Value {
        self.api.get(&api::path(None, resource)).unwrap_or_else(|reason| panic!("{reason}"))
    }

    /// Restores nodes that a failed test left cordoned or tainted, because it killed the process that would have
    /// restored them.
    fn restore_nodes(&self) {
        for kube_node in items(&self.get("nodes?labelSelector=firedrill.run")) {
            let kube_node = text_at(kube_node, "/metadata/name");
            self.kubectl(&format!("uncordon {kube_node}"));
            self.try_kubectl(&format!("taint node {kube_node} maintenance- broken- drill-"));
            self.try_kubectl(&format!("taint node {kube_node} {LOST_ZONE_TAINT}-"));
            self.kubectl(&format!("annotate node {kube_node} firedrill.held-"));
            self.kubectl(&format!("label node {kube_node} firedrill.run-"));
        }
    }

    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// The kubeconfig without references to files.
    pub fn configuration(&self) -> Value {
        static TEXT: OnceLock<String> = OnceLock::new();
        let read = || self.kubectl("config view --raw --flatten --minify --output json");
        serde_json::from_str(TEXT.get_or_init(read)).unwrap()
    }

    /// Whether this is the lab, whose nodes the tests can inspect and load images into.
    pub fn is_lab(&self) -> bool {
        self.lab.is_some()
    }

    /// Imports an image archive into a running node of the lab.
    pub fn load(&self, kube_node: &str, tar: &Path) {
        script("node", &["load", kube_node, &tar.display().to_string()]).unwrap();
    }

    pub fn node(&self, command: &str, kube_node: &str) {
        script("node", &[command, kube_node]).unwrap();
    }

    /// Lets a node of the lab lose its power. Its cable goes first, or its sockets would close.
    pub fn power_off(&self, kube_node: &str) {
        self.node("cut", kube_node);
        self.node("kill", kube_node);
    }

    pub fn power_on(&self, kube_node: &str) {
        self.node("join", kube_node);
        self.node("start", kube_node);
    }

    /// Runs a script of the lab, such as `cloudnative-pg`.
    pub fn run_script(&self, name: &str, arguments: &[&str]) {
        script(name, arguments).unwrap();
    }

    /// Three etcd members in their own namespace. Their data outlives the pods.
    pub fn members(&'static self) -> Members {
        self.members_of(ETCD)
    }

    /// Like `members`, with a liveness probe that restarts a container after two failures, one second apart.
    pub fn probed_members(&'static self) -> Members {
        let ready = "          readinessProbe:\n";
        assert!(ETCD.contains(ready));
        let alive = "          livenessProbe: {httpGet: {path: '/health?serializable=true', port: client}, \
                     initialDelaySeconds: 5, periodSeconds: 1, failureThreshold: 2}\n";
        // Some members exit by themselves within their grace period.
        self.system(&ETCD.replace(ready, &format!("{alive}{ready}")), "statefulsets/etcd")
    }

    /// Like `members`, but their pods are not evicted from a node that is marked as lost. After an outage of the API
    /// server, healthy nodes can get that mark for a while.
    pub fn members_without_eviction(&'static self) -> Members {
        let spec = "      terminationGracePeriodSeconds: 5\n";
        assert!(ETCD.contains(spec));
        let lost = ["not-ready", "unreachable"].map(|how| {
            format!("{{key: node.kubernetes.io/{how}, effect: NoExecute, operator: Exists, tolerationSeconds: 3600}}")
        });
        let tolerations = format!("{spec}      tolerations: [{}]\n", lost.join(", "));
        self.members_of(&ETCD.replace(spec, &tolerations))
    }

    /// Like `members`, with a separate file system of limited size at /full.
    pub fn members_with_disks(&'static self) -> Members {
        let mounts = "          volumeMounts:\n";
        let volumes = "      volumes:\n";
        assert!(ETCD.contains(mounts) && ETCD.contains(volumes));
        let mount = format!("{mounts}            - {{name: full, mountPath: /full}}\n");
        let volume = format!(
            "{volumes}        - {{name: full, emptyDir: {{medium: Memory, sizeLimit: 16Mi}}}}\n"
        );
        self.members_of(&ETCD.replace(mounts, &mount).replace(volumes, &volume))
    }

    /// Like `members`, with limits of their CPUs and memory. They sync their data.
    pub fn members_with_limits(&'static self) -> Members {
        let mounts = "          volumeMounts:\n";
        let resources = "          resources: {limits: {cpu: 1, memory: 384Mi}, requests: {cpu: 50m, \
                         memory: 32Mi}}\n";
        self.members_of(&self.with_syncs(ETCD).replace(mounts, &format!("{resources}{mounts}")))
    }

    /// Lets the etcd of a manifest sync its data, also in the lab.
    pub fn with_syncs(&self, manifest: &str) -> String {
        let program = if self.is_lab() { "[/etcd]" } else { ETCD_PROGRAM };
        manifest.replace(ETCD_PROGRAM, program)
    }

    /// Creates members with a grace period of one second. By default, they would wait five seconds for open streams of
    /// their clients.
    fn members_of(&'static self, manifest: &str) -> Members {
        let [five, one] = [5, 1].map(|grace| format!("terminationGracePeriodSeconds: {grace}\n"));
        assert!(manifest.contains(&five));
        self.system(&manifest.replace(&five, &one), "statefulsets/etcd")
    }

    /// Applies a manifest in a new namespace, and waits until three pods of `workload` (such as `statefulsets/etcd`)
    /// are ready.
    pub fn system(&'static self, manifest: &str, workload: &str) -> Members {
        let members = self.deploy(manifest);
        members.await_ready(workload);
        members
    }

    /// Applies a manifest in a new namespace.
    pub fn deploy(&'static self, manifest: &str) -> Members {
        let namespace = format!("tested-{:08x}", rand::random::<u32>());
        let new = json!({"metadata": {"name": namespace}});
        self.api.send("POST", "/api/v1/namespaces", &new).unwrap();
        let members = Members {
            cluster: self,
            namespace,
            home: Home::new(),
            has_optional_permissions: false,
            allowed: Mutex::default(),
        };
        let mut manifest = manifest.to_string();
        if self.is_lab() {
            for (public, lab_value) in LAB_REPLACEMENTS {
                manifest = manifest.replace(public, lab_value);
            }
        }
        members.apply(&manifest);
        members
    }
}

/// Three etcd members or other pods to drill, and a folder from which to drill them.
#[derive(Debug)]
pub struct Members {
    pub cluster: &'static Cluster,
    pub namespace: String,
    pub home: Home,
    /// Whether the drill also gets the optional permissions.
    pub has_optional_permissions: bool,
    /// The scenario for which the drill's service account has permissions.
    allowed: Mutex<String>,
}

/// Waits until the API server has applied new roles. Returns early if the plan is refused for another reason.
fn await_roles(plan: impl Fn() -> Command, kubeconfig: &Path) {
    let started_at = Instant::now();
    while started_at.elapsed() < Duration::from_secs(3) {
        let out = plan().env("KUBECONFIG", kubeconfig).output().unwrap();
        if !String::from_utf8_lossy(&out.stderr).contains("kind: Role") {
            return;
        }
    }
}

/// The manifest of a controller of this kind, whose pods serve HTTP at port 8080, and of their Service. `pod` has
/// further fields of the pods, and `container` of their containers.
pub fn web_server(kind: &str, name: &str, pod: &str, container: &str) -> String {
    let replicas = if kind == "DaemonSet" { "" } else { "replicas: 2" };
    format!(
        "---
apiVersion: apps/v1
kind: {kind}
metadata: {{name: {name}}}
spec:
  {replicas}
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec: {{terminationGracePeriodSeconds: 0, containers: [{{
      name: web, image: 'lab.local/busybox:1', ports: [{{containerPort: 8080}}],
      command: [/busybox, sh, -c, 'echo ok >/index.html; exec /busybox httpd -f -p 8080 -h /'],
      readinessProbe: {{tcpSocket: {{port: 8080}}, periodSeconds: 1}}, {container}}}], {pod}}}
---
{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: {name}}}, ports: [{{port: 8080}}]}}}}
"
    )
}

impl Members {
    /// Waits until three pods of a workload are ready. The time limit is long, because the startup is not part of the
    /// test.
    pub fn await_ready(&self, workload: &str) {
        wait_up_to(4 * WAIT_TIMEOUT, "all pods are ready", || {
            let now = self.get(workload);
            let status = &now["status"];
            let is_ready = match status["desiredNumberScheduled"].as_u64() {
                Some(count) => count > 0 && status["numberReady"] == count,
                None => status["readyReplicas"] == now["spec"]["replicas"],
            };
            ensure(is_ready, || status.to_string())
        });
    }

    pub fn kubectl(&self, arguments: &str) -> String {
        self.cluster.kubectl(&format!("--namespace {} {arguments}", self.namespace))
    }

    /// Creates or changes the objects of a manifest. Faster than `kubectl apply`.
    pub fn apply(&self, manifest: &str) {
        self.cluster
            .api
            .apply(&self.namespace, manifest)
            .unwrap_or_else(|reason| panic!("{reason}"));
    }

    /// Gets a resource in the namespace: `pods/etcd-1`, `pods?labelSelector=app=etcd`.
    pub fn get(&self, resource: &str) -> Value {
        self.try_get(resource).unwrap_or_else(|reason| panic!("{reason}"))
    }

    pub fn try_get(&self, resource: &str) -> Result<Value, String> {
        self.cluster.api.get(&api::path(Some(&self.namespace), resource))
    }

    /// The node on which a pod runs.
    pub fn node_of(&self, pod: &str) -> String {
        text_at(&self.get(&format!("pods/{pod}")), "/spec/nodeName")
    }

    /// Runs [`Members::command`] until it exits.
    pub fn run(&self, arguments: &str) -> crate::RunOutput {
        self.home.run_command(self.command(arguments))
    }

    /// A firedrill command. `run` uses a service account that has only the roles that `manifests rbac` prints for the
    /// scenario.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = self.as_admin(arguments);
        let arguments_list: Vec<&str> = arguments.split_whitespace().collect();
        // With `--in-cluster`, a user creates the job, and the job has its own service account.
        if arguments_list.first() == Some(&"run")
            && !arguments_list.contains(&"--in-cluster")
            && let Some(kubeconfig) = self.account(arguments_list[1])
        {
            command.env("KUBECONFIG", kubeconfig);
        }
        command
    }

    /// A firedrill command with cluster administrator permissions.
    pub fn as_admin(&self, arguments: &str) -> Command {
        let mut command = self.home.command(arguments);
        command.env("KUBECONFIG", &self.cluster.kubeconfig);
        command
    }

    /// Creates a kubeconfig for the scenario's service account. Returns `None` if firedrill refuses the scenario.
    /// `scenario`: its file name and further options.
    pub fn account(&self, scenario: &str) -> Option<PathBuf> {
        let file = scenario.split(' ').next().unwrap();
        let kubeconfig = self.home.path("drill.kubeconfig");
        let text = self.home.read(file);
        let mut allowed = self.allowed.lock().unwrap();
        if *allowed == text {
            return Some(kubeconfig);
        }
        let printed = self.as_admin(&format!("manifests rbac {scenario}")).output().unwrap();
        if !printed.status.success() {
            return None;
        }
        let mut roles = String::from_utf8(printed.stdout).unwrap();
        if self.has_optional_permissions {
            roles = roles.replace("\n# - {", "\n- {");
        }
        self.apply(&roles);
        let name = roles.split("{name: ").nth(1).unwrap().split(',').next().unwrap();
        self.write_kubeconfig(name);
        await_roles(|| self.as_admin(&format!("plan {scenario}")), &kubeconfig);
        *allowed = text;
        Some(kubeconfig)
    }

    /// Writes a kubeconfig for a service account.
    pub fn write_kubeconfig(&self, account: &str) -> PathBuf {
        let mut config = self.cluster.configuration();
        let path = api::path(Some(&self.namespace), &format!("serviceaccounts/{account}/token"));
        let request = json!({"spec": {"expirationSeconds": 3600}});
        let token = self.cluster.api.send("POST", &path, &request).unwrap();
        let user = config["contexts"][0]["context"]["user"].clone();
        let token = text_at(&token, "/status/token");
        config["users"] = json!([{"name": user, "user": {"token": token}}]);
        self.home.write("drill.kubeconfig", &config.to_string())
    }

    /// Writes a scenario with these faults.
    pub fn scenario(&self, faults: &str) {
        let namespace = &self.namespace;
        let image = &self.cluster.image;
        self.home.write(
            "s.yaml",
            &format!(
                "name: pods\ntarget:\n  kubernetes: {{namespace: {namespace}, selector: app=etcd, ports: \
                 {{client: 2379}}, agent_image: '{image}'}}\nlease: 2s\nworkload: {{client: etcd, model: \
                 register, workers: 20, rate: 30/s, keys: 5, timeout: 2s}}\nsteady_state: {{window: 900ms, \
                 success: 60%, rate: 30%}}\nrecover: 2s\nfaults:\n{faults}checks: [linearizable, \
                 {{lost-writes: {{max: 0}}}}]\n"
            ),
        );
    }

    /// Applies the output of `manifests rbac` for the scenario.
    pub fn grant_permissions(&self) {
        let out = self.command("manifests rbac s.yaml").output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        let file = self.home.write("rbac.yaml", &String::from_utf8(out.stdout).unwrap());
        self.kubectl(&format!("apply -f {}", file.display()));
    }

    /// The UID of a pod, and how many times its container was restarted.
    pub fn pod(&self, name: &str) -> (String, u32) {
        let pod = self.get(&format!("pods/{name}"));
        // A pod that is not scheduled has no container status.
        let restarts = text_at(&pod, "/status/containerStatuses/0/restartCount");
        (text_at(&pod, "/metadata/uid"), restarts.parse().unwrap_or_default())
    }

    /// The firewall rules, devices and queues in each pod's network namespace, read on the nodes.
    pub fn networks(&self) -> Vec<String> {
        ["etcd-0", "etcd-1", "etcd-2"].map(|pod| self.network(pod)).into()
    }

    pub fn network(&self, pod: &str) -> String {
        let pod = self.get(&format!("pods/{pod}"));
        self.network_at(&text_at(&pod, "/spec/nodeName"), &text_at(&pod, "/status/podIP"))
    }

    /// Like `network`, for the pod with this address.
    pub fn network_at(&self, kube_node: &str, address: &str) -> String {
        let script = format!(
            "for ns in /run/netns/*; do if nsenter --net=$ns ip -o addr show eth0 2>/dev/null | grep -qF ' {address}/'; \
             then nsenter --net=$ns sh -c 'nft list ruleset; ip -o link; tc qdisc'; fi; done"
        );
        self.inside(kube_node, &script)
    }

    /// Runs a shell command on a node of the lab. Like `tests/lab/kubernetes/node inside`, but faster, because it
    /// skips the checks.
    pub fn inside(&self, kube_node: &str, command: &str) -> String {
        let mut enter = Command::new("nsenter");
        enter.args([
            "--target",
            &nodes::first_process(kube_node),
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--net",
        ]);
        let out = enter.args(["sh", "-c", command]).output().unwrap();
        let output = String::from_utf8_lossy(&out.stderr);
        assert!(out.status.success(), "{kube_node}: {command}: {output}");
        String::from_utf8(out.stdout).unwrap()
    }

    /// Waits until no agent is running or about to start: a killed process may have requested one just before.
    pub fn assert_no_agents(&self) {
        wait_up_to(4 * WAIT_TIMEOUT, "every agent has ended", || {
            let pods = self.get("pods");
            let agents: Vec<String> = items(&pods).iter().flat_map(unfinished_agents).collect();
            ensure(agents.is_empty(), || agents.join("; "))
        });
    }
}

/// The names of the agent containers of a pod that are running or may still start.
fn unfinished_agents(pod: &Value) -> Vec<String> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let states = list(&pod["status"]["ephemeralContainerStatuses"]);
    let names =
        list(&pod["spec"]["ephemeralContainers"]).into_iter().map(|item| text_at(&item, "/name"));
    let is_over = |name: &String| {
        let state =
            states.iter().find(|item| item["name"] == name.as_str()).map(|item| &item["state"]);
        state.is_some_and(|state| {
            // An agent whose image cannot be pulled will not start.
            state["terminated"].is_object() || text_at(state, "/waiting/reason").contains("Image")
        })
    };
    names.filter(|name| !is_over(name)).collect()
}

/// The IDs of the running agent containers of a pod, as the node's container runtime knows them.
pub fn running_agents(pod: &Value) -> Vec<String> {
    let all = pod["status"]["ephemeralContainerStatuses"].as_array();
    let all = all.map(Vec::as_slice).unwrap_or_default();
    let running = all.iter().filter(|container| container["state"]["running"].is_object());
    running
        .map(|item| text_at(item, "/containerID").trim_start_matches("containerd://").to_string())
        .collect()
}

impl Drop for Members {
    fn drop(&mut self) {
        let delete = |path: &str| self.cluster.api.send("DELETE", path, &Value::Null);
        // First the controllers: they would try to replace the pods of a namespace that is being deleted.
        for kind in ["statefulsets", "deployments", "daemonsets"] {
            let _ = delete(&api::path(Some(&self.namespace), kind));
        }
        let _ = delete(&format!("/api/v1/namespaces/{}", self.namespace));
        // Cluster roles are not deleted with the namespace. Their names end with its name.
        for kind in ["clusterroles", "clusterrolebindings"] {
            let all = self.cluster.api.get(&api::path(None, kind)).unwrap_or_default();
            let names = items(&all).iter().map(|role| text_at(role, "/metadata/name"));
            for lab_value in names.filter(|name| name.ends_with(&self.namespace)) {
                let _ = delete(&api::path(None, &format!("{kind}/{lab_value}")));
            }
        }
    }
}
