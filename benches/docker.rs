//! Measures the cost of faults on a real Docker engine: the time to apply and heal partitions of 1 to 50 containers,
//! the start time and memory of the agents, the requested against the measured effect on links, and the same for
//! resources, clocks and DNS lookups. Also compares a cut between two sites with one between the zones of one engine,
//! and the time that a drill takes outside its load with that of Compose.
//!
//! `cargo bench --bench docker` prints the results, in milliseconds unless stated otherwise. With `-- overhead`, it
//! runs only the comparison with Compose. Needs Compose, and an engine with the images `debian:bookworm` and
//! `firedrill/redis` (`scenarios/images/build` creates them).
#![allow(clippy::print_stdout, clippy::print_stderr)]

use std::collections::BTreeMap;
use std::error::Error;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use firedrill::condition::{
    Condition, Disk, Dns, Link, Links, NamePattern, Peer, Resolution, Resources,
};
use firedrill::inventory::NodeId;
use firedrill::target::docker::{Docker, Options, Selector, Zones, nodes};
use firedrill::target::{Target, TargetError};
use firedrill_text::quantity::{Bandwidth, Bytes, Ratio, Span, Throughput};
use futures::future::try_join_all;
use serde_json::{Value, json};

/// How many times each partition is applied and healed.
const ROUNDS: usize = 40;
const SIZES: [usize; 4] = [1, 5, 20, 50];
/// How many round trips are measured for each link.
const TRIPS: usize = 50;
/// How many times Compose and a drill each start and remove the project.
const PROJECT_ROUNDS: usize = 5;

const REDIS_PROJECT: &str = r#"
services:
  redis1: &redis
    image: firedrill/redis
    entrypoint: [redis-server, --protected-mode, "no", --repl-diskless-sync-delay, "0"]
    ports: ["127.0.0.1::6379"]
  redis2: &replica {<<: *redis, command: [--replicaof, redis1, "6379"]}
  redis3: *replica
  redis4: *replica
"#;
const REDIS_DRILL: &str = "
name: overhead
target: {docker: {compose: compose.yaml, ports: {client: 6379}}}
workload: {client: redis, model: set, rate: 50/s, keys: 2}
faults: [{at: 3s, for: 1s, inject: {kill: {nodes: redis4}}}]
checks: [availability: {at_least: 50%}]
recover: 1s
";

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Idle containers on their own network; removed on drop.
struct Containers {
    prefix: String,
    names: Vec<String>,
}

impl Containers {
    fn start(count: usize, options: &[&str]) -> Outcome<Containers> {
        let prefix = format!("firedrill-bench-{:08x}", rand::random::<u32>());
        let mut containers = Containers { prefix, names: vec![] };
        docker(&["network", "create", &containers.prefix])?;
        for n in 0..count {
            let name = format!("{}-{n:02}", containers.prefix);
            let run = ["run", "--detach", "--network", &containers.prefix, "--name", &name];
            docker(&[&run[..], options, &["debian:bookworm", "sleep", "infinity"]].concat())?;
            containers.names.push(name);
        }
        Ok(containers)
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let removed = docker(&[&["rm", "--force"], &names[..]].concat());
        if let Err(e) = removed.and_then(|_| docker(&["network", "rm", &self.prefix])) {
            eprintln!("{}: not removed: {e}", self.prefix);
        }
    }
}

fn docker(arguments: &[&str]) -> Outcome<String> {
    let output = Command::new("docker").args(arguments).output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned().into());
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_string())
}

/// A target with these containers, and the time until every container had an agent.
async fn target(run: &str, names: &[String], folder: &Path) -> Outcome<(Docker, Duration)> {
    let selector = Selector::Names(names.to_vec());
    let zones = Zones::default();
    let (found, _) = nodes(None, None, &selector, &zones).await?;
    let docker = Docker::new(Options {
        decryption: None,
        data: std::env::temp_dir(),
        drives: Default::default(),
        relayed: Default::default(),
        standbys: Default::default(),
        has_backups: false,
        searches_links: false,
        scaling: None,
        run: run.into(),
        log_folder: Some(folder.into()),
        quotes_logs: true,
        engine: None,
        compose: None,
        nodes: found.into_iter().map(|node| (node.id, node.zone)).collect(),
        selector,
        zones,
        ports: BTreeMap::new(),
        ready_port: "client".into(),
        needed_ports: vec![],
        ready_timeout: Duration::from_secs(60),
        stop_timeout: Some(Duration::from_secs(2)),
        lease: Duration::from_secs(10),
        binary: firedrill_testkit::binary().into(),
    });
    let started_at = Instant::now();
    docker.start().await?;
    Ok((docker, started_at.elapsed()))
}

/// Separates the first half of the nodes from the second half. A single node is separated from the clients.
fn partition(ids: &[NodeId]) -> Vec<Condition> {
    let middle = ids.len() / 2;
    let cut = |place: usize| {
        let others = if place < middle { &ids[middle..] } else { &ids[..middle] };
        let peers = others.iter().cloned().map(Peer::Node);
        let peers: Vec<Peer> = if ids.len() == 1 { vec![Peer::Clients] } else { peers.collect() };
        let links: BTreeMap<Peer, Link> = peers.into_iter().map(|peer| (peer, Link::CUT)).collect();
        Condition {
            links: Links { from: links.clone(), to: links, ..Links::default() },
            ..Condition::default()
        }
    };
    (0..ids.len()).map(cut).collect()
}

/// Applies the conditions to all nodes in parallel, as a drill does. The target answers after the node's kernel has
/// applied them.
async fn apply(
    docker: &Docker,
    ids: &[NodeId],
    all: &[Condition],
) -> Result<Duration, TargetError> {
    let started_at = Instant::now();
    try_join_all(ids.iter().zip(all).map(|(id, condition)| docker.apply(id, condition))).await?;
    Ok(started_at.elapsed())
}

fn quantile(times: &mut [Duration], percent: usize) -> f64 {
    times.sort();
    let at = (times.len() * percent).div_ceil(100).saturating_sub(1);
    times.get(at).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3)
}

/// The memory of the agents of a run, in kB: the median of their proportional set sizes.
fn memory(run: &str) -> Outcome<u64> {
    let helpers = docker(&["ps", "--quiet", "--filter", &format!("label=firedrill.run={run}")])?;
    let mut sizes = vec![];
    for helper in helpers.lines() {
        let pid = docker(&["inspect", "--format", "{{.State.Pid}}", helper])?;
        let rollup = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
        let line = rollup.lines().find(|line| line.starts_with("Pss:")).ok_or("no Pss")?;
        sizes.push(line.split_whitespace().nth(1).ok_or("no size")?.parse::<u64>()?);
    }
    sizes.sort_unstable();
    sizes.get(sizes.len() / 2).copied().ok_or_else(|| "the run has no agents".into())
}

async fn partitions(folder: &Path) -> Outcome<()> {
    println!("nodes  start  agent  cut: median   p99  healed: median   p99");
    for size in SIZES {
        let containers = Containers::start(size, &[])?;
        let run = format!("bench-{size}");
        let (docker, start) = target(&run, &containers.names, folder).await?;
        let ids: Vec<NodeId> =
            docker.inventory().nodes().iter().map(|node| node.id.clone()).collect();
        let cut = partition(&ids);
        let healthy = vec![Condition::default(); size];
        let mut cuts = vec![];
        let mut heals = vec![];
        for _ in 0..ROUNDS {
            cuts.push(apply(&docker, &ids, &cut).await?);
            heals.push(apply(&docker, &ids, &healthy).await?);
        }
        println!(
            "{size:5} {:6.0} {:3.1}MB {:12.2} {:5.2} {:15.2} {:5.2}",
            start.as_secs_f64() * 1e3,
            memory(&run)? as f64 / 1e3,
            quantile(&mut cuts, 50),
            quantile(&mut cuts, 99),
            quantile(&mut heals, 50),
            quantile(&mut heals, 99),
        );
        docker.stop().await;
    }
    Ok(())
}

fn address(container: &str) -> Outcome<String> {
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    docker(&["inspect", "--format", format, container])
}

/// Partitions the same four containers in whole drills, as two zones of one target and as two sites.
fn sites(folder: &Path) -> Outcome<()> {
    let containers = Containers::start(4, &[])?;
    let all = &containers.names;
    let (east, west) = containers.names.split_at(2);
    let site = |names: &[String]| -> Outcome<Value> {
        let gateways: Outcome<Vec<_>> =
            names.iter().map(|name| Ok(address(name)? + ":9")).collect();
        Ok(json!({"docker": {"containers": names}, "gateways": gateways?}))
    };
    let zones: BTreeMap<_, _> = all.iter().zip(["east", "east", "west", "west"]).collect();
    let targets = [
        ("one engine", json!({"docker": {"containers": all, "zones": zones}})),
        ("two sites", json!({"sites": {"east": site(east)?, "west": site(west)?}})),
    ];
    let fault = |n| json!({"at": format!("{n}s"), "for": "100ms", "inject": {"datacenter-partition": {"zone": "east"}}});
    let probe = json!({"name": "idle", "command": {"run": ["true"]}});
    for (name, target) in targets {
        let faults: Vec<_> = (1..=ROUNDS / 2).map(fault).collect();
        let scenario = json!({"name": "bench", "target": target, "faults": faults, "recover": "1s", "probes": [probe]});
        std::fs::write(folder.join("s.yaml"), scenario.to_string())?;
        let mut drill = Command::new(firedrill_testkit::binary());
        drill.args(["run", "s.yaml", "--yes", "--json", "r.json"]).current_dir(folder).output()?;
        let report: Value = serde_json::from_slice(&std::fs::read(folder.join("r.json"))?)?;
        let [cut, heal] = ["injected", "healed"].map(|change| {
            let took = |fault: &Value| {
                Some(fault[change]["effective_s"].as_f64()? - fault[change]["issued_s"].as_f64()?)
            };
            let faults = report["runs"][0]["faults"].as_array().into_iter().flatten();
            quantile(
                &mut faults.filter_map(took).map(Duration::from_secs_f64).collect::<Vec<_>>(),
                50,
            )
        });
        println!("{name}: cut after {cut:.2}, healed after {heal:.2} (medians)");
    }
    Ok(())
}

/// The time until a closed port refuses a connection: one round trip.
fn round_trip(to: SocketAddr) -> Duration {
    let started_at = Instant::now();
    let _ = TcpStream::connect_timeout(&to, Duration::from_secs(5));
    started_at.elapsed()
}

async fn accuracy(folder: &Path) -> Outcome<()> {
    let containers = Containers::start(2, &[])?;
    let (docker, _) = target("bench-accuracy", &containers.names, folder).await?;
    let ids: Vec<NodeId> = docker.inventory().nodes().iter().map(|node| node.id.clone()).collect();
    let to = SocketAddr::new(address(&containers.names[0])?.parse()?, 9);
    let link = |peer: Peer, link: Link| Condition {
        links: Links { to: BTreeMap::from([(peer, link)]), ..Links::default() },
        ..Condition::default()
    };
    for requested in [0, 10, 50, 200] {
        let late = Link { latency: Span::millis(requested), ..Link::default() };
        docker.apply(&ids[0], &link(Peer::Clients, late)).await?;
        let mut trips: Vec<Duration> = (0..TRIPS).map(|_| round_trip(to)).collect();
        let median = quantile(&mut trips, 50);
        let p99 = quantile(&mut trips, 99);
        println!("latency {requested} ms: a round trip takes {median:.2}, p99 {p99:.2}");
    }
    docker.apply(&ids[0], &Condition::default()).await?;
    let [from, to] = [Peer::Node(ids[0].clone()), Peer::Node(ids[1].clone())];
    let lossy = [0.01, 0.1, 0.3].map(|loss| Link { loss: Ratio::new(loss), ..Link::default() });
    let narrow = [1_000_000, 10_000_000]
        .map(|bits| Link { bandwidth: Some(Bandwidth::bits(bits)), ..Link::default() });
    for requested in lossy.into_iter().chain(narrow) {
        // As in a drill, both ends get the condition. The receiving end measures it.
        let arriving =
            Links { from: BTreeMap::from([(from.clone(), requested)]), ..Links::default() };
        let sent = link(to.clone(), requested);
        let arriving = Condition { links: arriving, ..Condition::default() };
        let both = [sent, arriving];
        apply(&docker, &ids, &both).await?;
        let proof = docker.prove(&ids[1]).await;
        let what = match requested.bandwidth {
            Some(most) => format!("bandwidth {most}"),
            None => format!("loss {}", requested.loss),
        };
        let toward = format!("{from} -> ");
        for line in proof.measured.iter().filter(|line| line.contains(&toward)) {
            println!("{what}: {}", line.replace(&format!("{}-", containers.prefix), "node "));
        }
        apply(&docker, &ids, &vec![Condition::default(); 2]).await?;
    }
    docker.stop().await;
    Ok(())
}

/// Every part of a condition that does not belong to a link, with its name.
fn resource_faults() -> Outcome<Vec<(&'static str, Condition)>> {
    let load = |load| Condition { load, ..Condition::default() };
    let half = Resources { cpu_limit: Some("0.5".parse()?), ..Resources::default() };
    let stress = Resources { cpu_workers: 2, cpu_share: Ratio::ALL, ..half.clone() };
    let memory = Resources { memory: Some("64MiB".parse()?), ..Resources::default() };
    let slow: Throughput = "1MiB/s".parse()?;
    let disk =
        Resources { read_limit: Some(slow), write_limit: Some(slow), ..Resources::default() };
    let full = Disk { full: BTreeMap::from([("/full".to_string(), Bytes::mebibytes(64))]) };
    let names = BTreeMap::from([(NamePattern::all(), Resolution::Error)]);
    let mut all = vec![
        ("processors limited to 0.5", load(half)),
        ("the same, and two threads of stress", load(stress)),
        ("64 MiB of memory held", load(memory)),
        ("disks slowed down to 1 MiB/s", load(disk)),
        ("32 MiB of disk filled", Condition { disk: full, ..Condition::default() }),
        ("look-ups failing", Condition { dns: Dns { names }, ..Condition::default() }),
    ];
    for offset in ["+100ms", "-10m", "+365days"] {
        all.push((offset, Condition { clock: offset.parse()?, ..Condition::default() }));
    }
    Ok(all)
}

/// Measures the time to apply and heal each condition, and prints the measured effect.
async fn resources(folder: &Path) -> Outcome<()> {
    let own_disk = ["--tmpfs", "/full:size=32m"];
    let containers = Containers::start(1, &own_disk)?;
    let (docker, _) = target("bench-resources", &containers.names, folder).await?;
    let ids: Vec<NodeId> = docker.inventory().nodes().iter().map(|node| node.id.clone()).collect();
    let id = &ids[0];
    let all = resource_faults()?;
    let joined = all.iter().fold(Condition::default(), |sum, (_, part)| sum.join(part.clone()));
    docker.prepare(BTreeMap::from([(id.clone(), joined)])).await?;
    for (what, condition) in &all {
        let mut applied = vec![];
        let mut healed = vec![];
        for _ in 0..ROUNDS / 4 {
            applied.push(apply(&docker, &ids, std::slice::from_ref(condition)).await?);
            healed.push(apply(&docker, &ids, &[Condition::default()]).await?);
        }
        docker.apply(id, condition).await?;
        let proof = docker.prove(id).await;
        println!(
            "{what}: holds after {:.2} (p99 {:.2}), healed after {:.2} (p99 {:.2})",
            quantile(&mut applied, 50),
            quantile(&mut applied, 99),
            quantile(&mut healed, 50),
            quantile(&mut healed, 99),
        );
        for line in proof.measured.iter().skip(1).filter(|line| !line.starts_with("clients")) {
            println!("    {}", line.replace(&containers.prefix, "node"));
        }
        if condition.load.write_limit.is_some() {
            let started_at = Instant::now();
            let write = ["dd", "if=/dev/zero", "of=/written", "bs=64k", "count=48", "oflag=direct"];
            self::docker(&[&["exec", &containers.names[0]], &write[..]].concat())?;
            println!("    3 MiB were written in {:.2} s", started_at.elapsed().as_secs_f64());
        }
        docker.apply(id, &Condition::default()).await?;
    }
    docker.stop().await;
    Ok(())
}

/// Runs a program in a folder, and returns how long it took.
fn time_command(folder: &Path, command: &mut Command) -> Outcome<Duration> {
    let started_at = Instant::now();
    let output = command.current_dir(folder).output()?;
    if !output.status.success() {
        return Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(started_at.elapsed())
}

/// The Compose that firedrill chooses.
fn compose() -> Command {
    if docker(&["compose", "version"]).is_err() {
        return Command::new("docker-compose");
    }
    let mut command = Command::new("docker");
    command.arg("compose");
    command
}

/// Compares a whole drill of four Redis containers, less its load, with `up` and `down` of the same project.
fn overhead(folder: &Path) -> Outcome<()> {
    std::fs::write(folder.join("compose.yaml"), REDIS_PROJECT)?;
    std::fs::write(folder.join("s.yaml"), REDIS_DRILL)?;
    let project = format!("--project-name=bench-{:08x}", rand::random::<u32>());
    let mut compose_times = vec![];
    let mut drill_times = vec![];
    for _ in 0..PROJECT_ROUNDS {
        let up = time_command(folder, compose().args([&project, "up", "--detach"]));
        let down = time_command(folder, compose().args([&project, "down"]));
        compose_times.push(up? + down?);

        let mut drill = Command::new(firedrill_testkit::binary());
        let total =
            time_command(folder, drill.args(["run", "s.yaml", "--yes", "--json", "r.json"]))?;
        drill_times.push(total.saturating_sub(load_duration(folder)?));
    }
    println!(
        "four Redis containers: Compose takes {:.0}, a drill without its load {:.0} (medians)",
        quantile(&mut compose_times, 50),
        quantile(&mut drill_times, 50),
    );
    Ok(())
}

/// The length of the stage `load` in the run that `r.json` names.
fn load_duration(folder: &Path) -> Outcome<Duration> {
    let report: Value = serde_json::from_slice(&std::fs::read(folder.join("r.json"))?)?;
    let run = report["runs"][0]["folder"].as_str().ok_or("the report names no folder")?;
    let record = std::fs::read_to_string(folder.join(run).join("run.jsonl"))?;
    let entries: Vec<Value> = record.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let start_of = |stage: &str| {
        let entry = entries.iter().find(|entry| entry["stage"]["name"] == stage);
        entry.and_then(|entry| entry["stage"]["at"].as_u64()).ok_or(format!("no stage {stage}"))
    };
    Ok(Duration::from_nanos(start_of("final-reads")? - start_of("load")?))
}

fn main() -> Outcome<()> {
    if docker(&["image", "inspect", "debian:bookworm"]).is_err() {
        println!("skipped: no Docker engine with the image debian:bookworm");
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    overhead(folder.path())?;
    if std::env::args().any(|argument| argument == "overhead") {
        return Ok(());
    }
    sites(folder.path())?;
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(async {
        partitions(folder.path()).await?;
        accuracy(folder.path()).await?;
        resources(folder.path()).await
    })
}
