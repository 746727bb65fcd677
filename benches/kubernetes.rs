//! Measures the cost of faults in a real cluster: the time to apply and heal partitions of 3 and of 30 pods, the start
//! time and memory of the agents, the time to plan a drill with 2,000 pods, and the load of an idle drill on the API
//! server. `cargo bench --bench kubernetes` prints the results, in milliseconds unless stated otherwise. Needs the lab
//! (root, Go), or the cluster in `FIREDRILL_TEST_KUBECONFIG`.
#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, Instant};

use firedrill::condition::{Condition, Link, Links, Peer};
use firedrill::inventory::NodeId;
use firedrill::target::Target;
use firedrill::target::kubernetes::{
    Commands, Kubernetes, Needs, Options, PodSelection, PodSelector, PodSource, Which, survey,
};
use firedrill_testkit::Home;
use firedrill_testkit::lab::{Cluster, cluster};
use futures::future::try_join_all;
use serde_json::json;

/// How many times each partition is applied and healed.
const ROUNDS: usize = 40;
/// The number of idle pods.
const IDLE: usize = 30;
/// The number of pods in the planning benchmark. They are on fake nodes.
const MANY: usize = 2_000;
/// How long the requests to the API server are counted.
const QUIET: Duration = Duration::from_secs(60);

type Outcome<T> = Result<T, Box<dyn Error>>;

/// A namespace; deleted on drop.
struct Namespace {
    cluster: &'static Cluster,
    name: String,
    home: Home,
}

impl Namespace {
    fn make(cluster: &'static Cluster) -> Namespace {
        let name = format!("bench-{:08x}", rand::random::<u32>());
        cluster.kubectl(&format!("create namespace {name}"));
        Namespace { cluster, name, home: Home::new() }
    }

    fn apply(&self, objects: serde_json::Value) {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let file = self.home.write("objects.json", &list.to_string());
        let apply = format!("--namespace {} create -f {}", self.name, file.display());
        self.cluster.kubectl(&apply);
    }

    fn options(&self, selector: PodSelector) -> Options {
        Options {
            run: format!("bench-{:08x}", rand::random::<u32>()),
            log_folder: Some(self.home.path("run")),
            quotes_logs: true,
            grace_period: Duration::from_secs(14),
            cluster: self.which(),
            pods: pods(&self.name, selector),
            nodes: vec![],
            forwarded: false,
            ports: Default::default(),
            entry_point: None,
            client_timeout: std::time::Duration::ZERO,
            ready_timeout: Duration::from_secs(60),
            lease: Duration::from_secs(10),
            agent_image: self.cluster.image.clone(),
            pull_policy: "IfNotPresent".into(),
            upcoming: vec![],
            loses_zones: false,
            fenced: [].into(),
            needs_traffic: false,
            commands: Commands::default(),
            guard: None,
            scaled_groups: vec![],
            other_clients: vec![],
        }
    }

    fn which(&self) -> Which {
        Which {
            kubeconfig: Some(self.cluster.kubeconfig().into()),
            context: None,
            namespace: self.name.clone(),
        }
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Fake nodes have no kubelet, so the pods must be deleted with a grace period of 0.
        let pods = format!("/api/v1/namespaces/{}/pods?gracePeriodSeconds=0", self.name);
        self.cluster.try_kubectl(&format!("delete --raw {pods}"));
        self.cluster.try_kubectl(&format!("delete namespace {} --wait=false", self.name));
        self.cluster.try_kubectl("delete nodes -l firedrill-bench=true");
    }
}

fn pods(namespace: &str, selector: PodSelector) -> PodSelection {
    PodSelection {
        may_scale_to_zero: false,
        sources: vec![PodSource::new(namespace, selector)],
        zone_label: "topology.kubernetes.io/zone".into(),
        zones: BTreeMap::new(),
    }
}

/// Separates the first half of the nodes from the second half.
fn partition(ids: &[NodeId]) -> Vec<Condition> {
    let middle = ids.len() / 2;
    let cut = |place: usize| {
        let others = if place < middle { &ids[middle..] } else { &ids[..middle] };
        let peers = others.iter().cloned().map(Peer::Node);
        let links: BTreeMap<Peer, Link> = peers.map(|peer| (peer, Link::CUT)).collect();
        let links = Links { from: links.clone(), to: links, ..Links::default() };
        Condition { links, ..Condition::default() }
    };
    (0..ids.len()).map(cut).collect()
}

async fn apply(target: &Kubernetes, ids: &[NodeId], all: &[Condition]) -> Outcome<Duration> {
    let started_at = Instant::now();
    try_join_all(ids.iter().zip(all).map(|(id, condition)| target.apply(id, condition))).await?;
    Ok(started_at.elapsed())
}

fn quantile(times: &mut [Duration], percent: usize) -> f64 {
    times.sort();
    let at = (times.len() * percent).div_ceil(100).saturating_sub(1);
    times.get(at).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3)
}

/// The memory of the agents on this machine, in kB: the median of their proportional set sizes. All nodes of the lab
/// run on this machine.
fn memory() -> Outcome<u64> {
    let mut sizes = vec![];
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let command = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if !command.starts_with(b"/firedrill\0agent\0") {
            continue;
        }
        let rollup = std::fs::read_to_string(entry.path().join("smaps_rollup"))?;
        let line = rollup.lines().find(|line| line.starts_with("Pss:")).ok_or("no Pss")?;
        sizes.push(line.split_whitespace().nth(1).ok_or("no size")?.parse::<u64>()?);
    }
    sizes.sort_unstable();
    sizes.get(sizes.len() / 2).copied().ok_or_else(|| "there are no agents".into())
}

/// `count` idle pods, spread over the nodes.
fn idle(count: usize) -> serde_json::Value {
    json!([{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "idle"},
        "spec": {
            "serviceName": "idle", "replicas": count, "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": {"app": "idle"}},
            "template": {
                "metadata": {"labels": {"app": "idle"}},
                "spec": {"terminationGracePeriodSeconds": 0, "containers": [{
                    "name": "idle", "image": "lab.local/pause:1", "imagePullPolicy": "IfNotPresent",
                }]},
            },
        },
    }])
}

async fn partitions(cluster: &'static Cluster) -> Outcome<()> {
    println!("pods  agents  agent  cut: median   p99  healed: median   p99");
    for count in [3, IDLE] {
        let namespace = Namespace::make(cluster);
        namespace.apply(idle(count));
        let rollout = "rollout status statefulset idle --timeout 120s";
        cluster.kubectl(&format!("--namespace {} {rollout}", namespace.name));
        let selector = PodSelector::StatefulSet("idle".into());
        let found =
            survey(&namespace.which(), &pods(&namespace.name, selector.clone()), Needs::default())
                .await;
        let nodes: Vec<(NodeId, String)> = found.map_err(|r| r.why)?.nodes().collect();
        let ids: Vec<NodeId> = nodes.iter().map(|(id, _)| id.clone()).collect();
        let target = Kubernetes::new(Options { nodes, ..namespace.options(selector) });
        target.start().await?;
        let cut = partition(&ids);
        let healthy = vec![Condition::default(); count];
        let started_at = Instant::now();
        target.prepare(ids.iter().cloned().zip(cut.iter().cloned()).collect()).await?;
        let agents = started_at.elapsed();
        let mut cuts = vec![];
        let mut heals = vec![];
        for _ in 0..ROUNDS {
            cuts.push(apply(&target, &ids, &cut).await?);
            heals.push(apply(&target, &ids, &healthy).await?);
        }
        println!(
            "{count:4} {:7.0} {:3.1}MB {:12.2} {:5.2} {:15.2} {:5.2}",
            agents.as_secs_f64() * 1e3,
            memory()? as f64 / 1e3,
            quantile(&mut cuts, 50),
            quantile(&mut cuts, 99),
            quantile(&mut heals, 50),
            quantile(&mut heals, 99),
        );
        if count == 3 {
            requests(cluster, count)?;
        }
        target.stop().await;
    }
    Ok(())
}

/// The number of requests for pods that the API server has received.
fn request_count(cluster: &Cluster) -> f64 {
    let metrics = cluster.kubectl("get --raw /metrics");
    let pod_requests = |line: &&str| {
        line.starts_with("apiserver_request_total{") && line.contains("resource=\"pods\"")
    };
    let count = |line: &str| line.rsplit(' ').next().and_then(|n| n.parse::<f64>().ok());
    metrics.lines().filter(pod_requests).filter_map(count).sum()
}

/// Prints the rate of requests for pods while a drill is idle. This includes requests of kubelets and controllers.
fn requests(cluster: &Cluster, pods: usize) -> Outcome<()> {
    let before = request_count(cluster);
    std::thread::sleep(QUIET);
    let per_minute = (request_count(cluster) - before) / QUIET.as_secs_f64() * 60.0;
    println!("requests about pods a minute, by all, while {pods} are held: {per_minute:.0}");
    Ok(())
}

/// Pods on fake nodes: they never run, but the API server lists them.
fn many() -> (serde_json::Value, serde_json::Value) {
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let kube_node = |n: usize| {
        json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": {"name": format!("fake-{n}"), "labels": {
                "firedrill-bench": "true", "topology.kubernetes.io/zone": format!("dc{}", n % 3 + 1),
            }},
            "spec": {"unschedulable": true},
            // Otherwise `plan` waits for a pod that tests the kernel.
            "status": {"nodeInfo": {
                "architecture": architecture, "kernelVersion": "6.1.0", "operatingSystem": "linux",
                "machineID": "", "systemUUID": "", "bootID": "", "osImage": "",
                "containerRuntimeVersion": "", "kubeletVersion": "", "kubeProxyVersion": "",
            }},
        })
    };
    let pod = |n: usize| {
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": format!("many-{n:04}"), "labels": {"app": "many"}},
            "spec": {
                "nodeName": format!("fake-{}", n % 20),
                "tolerations": [{"operator": "Exists"}],
                "containers": [{"name": "many", "image": "lab.local/pause:1"}],
            },
        })
    };
    ((0..20).map(kube_node).collect(), (0..MANY).map(pod).collect())
}

async fn plan(cluster: &'static Cluster) -> Outcome<()> {
    let namespace = Namespace::make(cluster);
    let (kube_nodes, objects) = many();
    namespace.apply(kube_nodes);
    namespace.apply(objects);
    let before = request_count(cluster);
    let started_at = Instant::now();
    let selector = PodSelector::Labels("app=many".into());
    let found =
        survey(&namespace.which(), &pods(&namespace.name, selector), Needs::default()).await;
    let found = found.map_err(|refused| refused.why)?;
    let took = started_at.elapsed();
    let calls = request_count(cluster) - before;
    println!(
        "inventory of {} pods: {:.0} ms, {calls} requests about pods, by all",
        found.nodes().count(),
        took.as_secs_f64() * 1e3,
    );
    let scenario = format!(
        "name: many\ntarget: {{kubernetes: {{namespace: {}, selector: app=many, agent_image: x, \
         ports: {{client: 2379}}}}}}\nworkload: {{client: etcd, model: register, rate: 1/s}}\n\
         faults: [{{at: 10s, for: 5s, inject: {{pause: {{nodes: one}}}}}}]\n\
         checks: [linearizable]\n",
        namespace.name
    );
    namespace.home.write("many.yaml", &scenario);
    let started_at = Instant::now();
    let mut command = namespace.home.command("plan many.yaml");
    command.env("KUBECONFIG", cluster.kubeconfig()).stdout(std::process::Stdio::null());
    let mut child = command.spawn()?;
    let mut most = 0;
    // The peak memory can be read only while the process is running.
    while child.try_wait()?.is_none() {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()));
        let line =
            status.ok().and_then(|s| s.lines().find(|l| l.starts_with("VmHWM")).map(String::from));
        let size =
            line.and_then(|l| l.split_whitespace().nth(1).and_then(|n| n.parse::<u64>().ok()));
        most = most.max(size.unwrap_or_default());
        std::thread::sleep(Duration::from_millis(2));
    }
    let took = started_at.elapsed();
    if !child.wait()?.success() {
        return Err("`firedrill plan` failed".into());
    }
    println!(
        "`firedrill plan` for {MANY} pods: {:.0} ms, {:.0} MB",
        took.as_secs_f64() * 1e3,
        most as f64 / 1e3,
    );
    Ok(())
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let Some(cluster) = cluster() else { return Ok(()) };
    partitions(cluster).await?;
    plan(cluster).await
}
