//! Creates three nodes on each target, with functions to inspect them and to revert faults from outside.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use firedrill::condition::{Condition, Life};
use firedrill::inventory::NodeId;
use firedrill::scenario::Template;
use firedrill::target::Target;
use firedrill::target::docker::{self, Docker, Zones};
use firedrill::target::kubernetes::{self, Commands, Kubernetes, PodSelection, PodSelector};
use firedrill::target::local::{self, Local};
use firedrill_host::process;

use firedrill_testkit::containers::{Nodes, docker as ask_docker, engine, try_docker};
use firedrill_testkit::lab::{Members, cluster, ensure, running_agents, text_at};
use firedrill_testkit::{Home, WAIT_TIMEOUT, eventually};

const LEASE: Duration = Duration::from_secs(5);

type Undo = Box<dyn Fn(&NodeId) + Send + Sync>;

/// Three nodes on a target, and functions that inspect and change them without firedrill.
pub struct TestTarget {
    pub name: &'static str,
    pub target: Arc<dyn Target>,
    pub nodes: [NodeId; 3],
    /// Identifies the node's current process: the result changes when the process is replaced.
    pub which: Box<dyn Fn(&NodeId) -> String + Send + Sync>,
    /// Resumes a paused node.
    pub resume: Option<Undo>,
    /// Removes the rules that isolate a node.
    pub reconnect: Option<Undo>,
    /// Asserts that the drill left nothing behind.
    pub nothing_left: Box<dyn Fn() + Send + Sync>,
}

fn run() -> String {
    format!("contract-{:08x}", rand::random::<u32>())
}

fn binary() -> PathBuf {
    env!("CARGO_BIN_EXE_firedrill").into()
}

fn zoned(nodes: &[NodeId; 3]) -> Vec<(NodeId, String)> {
    let zone = |(at, node): (usize, &NodeId)| (node.clone(), format!("dc{}", at + 1));
    nodes.iter().enumerate().map(zone).collect()
}

/// The embedded store as child processes.
pub fn process() -> TestTarget {
    let home = Home::new();
    let run = run();
    let nodes = ["n1", "n2", "n3"].map(NodeId::new);
    let parts = "store --name {name} --listen-client {listen.client} --listen-peer {listen.peer} --member {peers} \
                 --data {data}";
    let command = [Template::literal(binary().to_string_lossy())].into_iter();
    let options = local::Options {
        decryption: None,
        run: run.clone(),
        folder: home.path("run"),
        data: home.path("data"),
        groups: vec![local::Group {
            name: String::new(),
            nodes: zoned(&nodes),
            command: command.chain(parts.split_whitespace().map(|w| w.parse().unwrap())).collect(),
            env: Default::default(),
            ports: vec!["client".into(), "peer".into()],
            peers: "{name}={address.peer}".parse().unwrap(),
            ready_port: "client".into(),
            ready_timeout: WAIT_TIMEOUT,
            stop_timeout: Duration::from_secs(2),
        }],
        binary: binary(),
        drives: Default::default(),
        standbys: Default::default(),
        hosts: Default::default(),
        calls: Default::default(),
    };
    let victim_links = |run: &str, node: &NodeId| -> Vec<String> {
        let named = format!("--name\0{node}\0");
        let all = process::marked(run).into_iter().map(|pid| pid.as_raw_nonzero().to_string());
        let of = |pid: &String| {
            std::fs::read_to_string(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|c| c.contains(&named))
        };
        all.filter(of).collect()
    };
    let inspected = run.clone();
    let gone = run.clone();
    TestTarget {
        name: "local",
        target: Arc::new(Local::new(options).unwrap()),
        nodes,
        which: Box::new(move |node| victim_links(&inspected, node).join(" ")),
        resume: Some(Box::new(move |node| {
            let status = Command::new("kill").arg("-CONT").args(victim_links(&run, node)).status();
            assert!(status.unwrap().success());
        })),
        // Not available: the partition is enforced in the runner's own process.
        reconnect: None,
        nothing_left: Box::new(move || {
            let _kept = &home;
            assert!(process::marked(&gone).is_empty());
        }),
    }
}

/// The option of `docker run` with which clients reach a node of an engine on another host.
pub fn published() -> &'static str {
    let is_remote = std::env::var("DOCKER_HOST").is_ok_and(|host| !host.starts_with("unix:"));
    if is_remote { "--publish 7000" } else { "" }
}

/// The embedded store as containers that Docker restarts.
pub fn container() -> Option<TestTarget> {
    if !engine() {
        return None;
    }
    let containers =
        Arc::new(Running(Nodes::running(&format!("--restart always {}", published()))));
    let run = run();
    let nodes = ["n1", "n2", "n3"].map(NodeId::new);
    let project = containers.0.network().trim_end_matches("_members").to_string();
    let options = docker::Options {
        decryption: None,
        needed_ports: vec![],
        data: std::env::temp_dir(),
        drives: Default::default(),
        standbys: Default::default(),
        relayed: Default::default(),
        has_backups: false,
        searches_links: false,
        scaling: None,
        run: run.clone(),
        log_folder: Some(containers.0.home.path("run")),
        quotes_logs: true,
        engine: None,
        compose: None,
        selector: docker::Selector::Project { project, services: vec![] },
        zones: Zones { label: Some("dc".into()), ..Zones::default() },
        nodes: zoned(&nodes),
        ports: [("client".to_string(), 7000.into())].into(),
        ready_port: "client".into(),
        ready_timeout: WAIT_TIMEOUT,
        stop_timeout: Some(Duration::from_secs(2)),
        lease: LEASE,
        binary: binary(),
    };
    let helpers = |run: &str| -> Vec<String> {
        let names = format!("ps --all --format {{{{.Names}}}} --filter label=firedrill.run={run}");
        ask_docker(&names).lines().map(String::from).collect()
    };
    let inspected = containers.clone();
    let paused = containers.clone();
    let gone = run.clone();
    Some(TestTarget {
        name: "docker",
        target: Arc::new(Docker::new(options)),
        nodes,
        which: Box::new(move |node| {
            let id = inspected.0.container(node.as_str());
            ask_docker(&format!("inspect --format {{{{.State.StartedAt}}}} {id}"))
        }),
        resume: Some(Box::new(move |node| {
            ask_docker(&format!("unpause {}", paused.0.container(node.as_str())));
        })),
        reconnect: Some(Box::new(move |node| {
            let of = format!("-{node}-");
            for helper in helpers(&run).iter().filter(|name| name.contains(&of)) {
                assert!(try_docker(&format!("kill --signal KILL {helper}")).status.success());
            }
        })),
        nothing_left: Box::new(move || {
            let _kept = &containers;
            eventually("no container of the run is left", || {
                ensure(helpers(&gone).is_empty(), || helpers(&gone).join(" "))
            });
        }),
    })
}

struct Running(Nodes);

/// Creates a kubeconfig whose user has only the permissions that the conditions in the table need.
fn account(members: &Members) -> PathBuf {
    let faults = [
        "partition: {isolate: etcd-2}",
        "latency: {nodes: etcd-2, latency: 80ms}",
        "dns: {nodes: etcd-2, answer: silence}",
        "pause: {nodes: etcd-2}",
        "crash: {nodes: etcd-2}",
        "stop: {nodes: etcd-2}",
        "kill: {nodes: etcd-2}",
    ];
    let one = |(at, fault)| format!("  - {{at: {at}s, for: 1s, inject: {{{fault}}}}}\n");
    members.scenario(&(1..).step_by(2).zip(faults).map(one).collect::<String>());
    let text = members.home.read("s.yaml").replace("selector: app=etcd", "statefulset: etcd");
    members.home.write("s.yaml", &text);
    members.account("s.yaml").expect("the scenario's own roles")
}

/// etcd as the pods of a StatefulSet.
pub fn pod() -> Option<TestTarget> {
    let cluster = cluster()?;
    let members = Arc::new(cluster.members());
    let kubeconfig = account(&members);
    let run = run();
    let nodes = ["etcd-0", "etcd-1", "etcd-2"].map(NodeId::new);
    let test_target = |node: &NodeId| -> String { members.node_of(node.as_str()) };
    // The zone of a member depends on the node that the scheduler chose.
    let planned =
        nodes.iter().map(|node| (node.clone(), test_target(node).replace('n', "dc"))).collect();
    let options = kubernetes::Options {
        run: run.clone(),
        log_folder: Some(members.home.path("run")),
        quotes_logs: true,
        cluster: kubernetes::Which {
            kubeconfig: Some(kubeconfig),
            context: None,
            namespace: members.namespace.clone(),
        },
        pods: PodSelection {
            may_scale_to_zero: false,
            sources: vec![kubernetes::PodSource::new(
                &members.namespace,
                PodSelector::StatefulSet("etcd".into()),
            )],
            zone_label: "topology.kubernetes.io/zone".into(),
            zones: Default::default(),
        },
        nodes: planned,
        forwarded: false,
        ports: kubernetes::Ports {
            common: [("client".to_string(), 2379)].into(),
            unambiguous: [("client".to_string(), 2379)].into(),
            ready: nodes.iter().map(|node| (node.clone(), 2379)).collect(),
            ..Default::default()
        },
        entry_point: None,
        client_timeout: WAIT_TIMEOUT,
        ready_timeout: WAIT_TIMEOUT,
        lease: LEASE,
        agent_image: cluster.image.clone(),
        pull_policy: "IfNotPresent".into(),
        upcoming: [Life::Crashed, Life::Paused]
            .map(|life| Condition { life, ..Condition::default() })
            .into(),
        loses_zones: false,
        grace_period: Duration::from_secs(14),
        fenced: [].into(),
        needs_traffic: false,
        commands: Commands::default(),
        guard: Some(binary()),
        scaled_groups: vec![],
        other_clients: vec![],
    };
    let inspected = members.clone();
    let paused = members.clone();
    let joined = members.clone();
    let gone = members.clone();
    Some(TestTarget {
        name: "kubernetes",
        target: Arc::new(Kubernetes::new(options)),
        nodes,
        which: Box::new(move |node| {
            let (uid, restarts) = inspected.pod(node.as_str());
            format!("{uid} {restarts}")
        }),
        resume: cluster
            .is_lab()
            .then(|| -> Undo { Box::new(move |node| end_agents(&paused, node)) }),
        reconnect: cluster
            .is_lab()
            .then(|| -> Undo { Box::new(move |node| end_agents(&joined, node)) }),
        nothing_left: Box::new(move || {
            gone.assert_no_agents();
            let cut = |network: &String| network.contains("drop");
            assert!(!gone.networks().iter().any(cut), "{:?}", gone.networks());
        }),
    })
}

/// Kills each agent in a pod with SIGKILL, through the container runtime of its node.
fn end_agents(members: &Members, node: &NodeId) {
    let pod = members.get(&format!("pods/{node}"));
    let kube_node = text_at(&pod, "/spec/nodeName");
    let agents = running_agents(&pod);
    assert!(!agents.is_empty(), "{node} has no agent");
    for id in agents {
        let kill = format!("ctr --namespace k8s.io task kill --signal SIGKILL {id}");
        members.inside(&kube_node, &kill);
    }
}
