//! Tests the agent inside a node on a kernel with cgroup v2. The node is a shell that is PID 1 of a namespace and has
//! its own control group. The tests check the kernel's files while a limit is active, the effect of the limit, and
//! that the files are restored afterwards.
//!
//! They run only in the guest, where `/cgroup` is free for the tests and a disk contains the agent. The bounds are
//! those that the kernel guarantees; a limited node may be even slower.

use std::fs::{read_to_string, write};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use firedrill::agent::node_process::Limits;
use firedrill::agent::node_process::protocol::{Done, Measured, Order};
use firedrill::condition::{Disk, Resources};
use firedrill_text::quantity::Ratio;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::namespaces::WAIT_TIMEOUT;

/// The agent's binary, on the disk whose throughput is limited.
const AGENT: &str = "/disk/firedrill";
const FILES: [&str; 3] = ["cpu.max", "memory.max", "io.max"];
const BUSY: &str = "while :; do :; done";
const IDLE: &str = "while :; do sleep 1; done";

/// A node: a shell in its own control group and PID namespace.
struct Node {
    group: PathBuf,
    /// `maker` created the namespace. `pid` is the node's PID outside the namespace.
    maker: Child,
    pid: u32,
}

impl Node {
    /// `None` outside the guest.
    fn start(script: &str) -> Option<Node> {
        static NODES: AtomicU32 = AtomicU32::new(0);
        if std::env::var("FIREDRILL_TESTS_GROUPS").as_deref() != Ok("2") {
            println!("this test runs in the guest, which has a `/cgroup`");
            return None;
        }
        let group = PathBuf::from(format!("/cgroup/n{}", NODES.fetch_add(1, Ordering::Relaxed)));
        std::fs::create_dir(&group).unwrap();
        let enter = format!(
            "echo $$ > {}/cgroup.procs; mkdir -p /full; exec unshare --pid --fork --mount-proc sh -c \
             'mount -t tmpfs -o size=8m full /full; {script}'",
            group.display()
        );
        let maker = Command::new("sh").args(["-c", &enter]).spawn().unwrap();
        let children = format!("/proc/{0}/task/{0}/children", maker.id());
        let until = Instant::now() + WAIT_TIMEOUT;
        let pid = loop {
            let pid = read_to_string(&children).unwrap_or_default().trim().parse::<u32>();
            // The node is ready when its file system is mounted.
            let full = |pid| read_to_string(format!("/proc/{pid}/mounts")).unwrap_or_default();
            match pid {
                Ok(pid) if full(pid).contains(" /full ") => break pid,
                _ => assert!(Instant::now() < until, "no node"),
            }
            std::thread::sleep(Duration::from_millis(20));
        };
        Some(Node { group, maker, pid })
    }

    fn read_file(&self, file: &str) -> String {
        read_to_string(self.group.join(file)).unwrap_or_else(|e| panic!("{file}: {e}"))
    }

    /// A value from a file with one `name value` pair per line.
    fn figure(&self, file: &str, name: &str) -> u64 {
        let text = self.read_file(file);
        let line = text.lines().find_map(|line| line.strip_prefix(&format!("{name} ")));
        line.unwrap_or_else(|| panic!("no {name} in {text}")).parse().unwrap()
    }

    /// The exact contents of the files that contain limits.
    fn limits(&self) -> [String; 3] {
        FILES.map(|file| self.read_file(file))
    }

    /// How many processors the node uses, on average.
    fn cpu_usage(&self) -> f64 {
        let started_at = Instant::now();
        let before = self.figure("cpu.stat", "usage_usec");
        std::thread::sleep(Duration::from_secs(2));
        let used = self.figure("cpu.stat", "usage_usec") - before;
        used as f64 / started_at.elapsed().as_micros() as f64
    }

    /// How long a process of the node takes to read `bytes` from the disk, without the page cache.
    fn reads(&self, bytes: u64) -> Duration {
        let groups = self.group.join("cgroup.procs");
        let line =
            format!("echo $$ > {}; exec {AGENT} agent-reads 65536 {bytes}", groups.display());
        let mut reader = Command::new("sh");
        let reader = reader.args(["-c", &line]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut reader = reader.spawn().unwrap();
        let mut input = reader.stdin.take().unwrap();
        let mut lines = BufReader::new(reader.stdout.take().unwrap()).lines();
        // The time starts after the first answer, to exclude the start of the process.
        input.write_all(b"go\n").unwrap();
        lines.next().unwrap().unwrap();
        let started_at = Instant::now();
        assert!(lines.count() > 1, "nothing is read");
        let took = started_at.elapsed();
        assert!(reader.wait().unwrap().success());
        took
    }

    fn agent(&self) -> Agent {
        let join =
            format!("--target {} --mount --pid -- {AGENT} agent-within --lease 10m", self.pid);
        let mut command = Command::new("nsenter");
        let command = command.args(join.split_whitespace()).stdin(Stdio::piped());
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let input = process.stdin.take();
        let output = process.stdout.take().unwrap();
        let mut agent = Agent { process, input, lines: BufReader::new(output).lines(), id: 0 };
        assert!(agent.line()["version"].is_string());
        agent
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_raw(self.pid as i32).unwrap(), Signal::KILL);
        let _ = self.maker.wait();
        let _ = std::fs::remove_dir(&self.group);
    }
}

struct Agent {
    process: Child,
    input: Option<ChildStdin>,
    lines: std::io::Lines<BufReader<ChildStdout>>,
    id: u64,
}

impl Agent {
    fn line(&mut self) -> Value {
        serde_json::from_str(&self.lines.next().expect("the agent ended").unwrap()).unwrap()
    }

    fn order(&mut self, order: Order) -> Result<Done, String> {
        self.id += 1;
        let line = json!({"id": self.id, "order": order});
        writeln!(self.input.as_mut().unwrap(), "{line}").unwrap();
        let mut answer = self.line();
        assert_eq!(answer["id"], self.id);
        serde_json::from_value(answer["result"].take()).unwrap()
    }

    fn own_limits(&mut self) -> Limits {
        match self.order(Order::Limits) {
            Ok(Done::Limits(original)) => original,
            other => panic!("{other:?}"),
        }
    }

    fn load(&mut self, load: &Resources, original: &Limits) -> Result<(), String> {
        let order = Order::Load { load: load.clone(), own: original.clone() };
        match self.order(order)? {
            Done::Held { lapses, .. } if lapses.is_empty() => Ok(()),
            other => panic!("{other:?}"),
        }
    }

    fn measure(&mut self) -> Measured {
        match self.order(Order::Measure { folders: Default::default() }) {
            Ok(Done::Measured(measured)) => *measured,
            other => panic!("{other:?}"),
        }
    }

    /// Closes the agent's standard input and waits until it exits.
    fn close(mut self) {
        self.input = None;
        assert!(self.process.wait().unwrap().success());
    }
}

fn load(limits: [&str; 4]) -> Resources {
    let [cpus, memory, read, written] = limits;
    Resources {
        cpu_limit: cpus.parse().ok(),
        memory_limit: memory.parse().ok(),
        read_limit: read.parse().ok(),
        write_limit: written.parse().ok(),
        ..Resources::default()
    }
}

#[test]
fn cgroup_limits_are_applied_and_restored_exactly() {
    let Some(node) = Node::start(IDLE) else { return };
    // The node already has limits, and one of them is stricter than the requested one.
    write(node.group.join("cpu.max"), "40000 200000").unwrap();
    write(node.group.join("io.max"), "254:0 wbps=1000000").unwrap();
    let before = node.limits();
    let requested = load(["0.5", "64MiB", "1MiB/s", "2MiB/s"]);
    let expected =
        ["40000 200000\n", "67108864\n", "254:0 rbps=1048576 wbps=1000000 riops=max wiops=max\n"];
    for how in ["healed", "end of input", "killed, and given back by whoever is left"] {
        let mut agent = node.agent();
        let original = agent.own_limits();
        agent.load(&requested, &original).unwrap();
        assert_eq!(node.limits(), expected, "{how}");
        let measured = agent.measure();
        assert_eq!(measured.limits, measured.asked, "{how}");
        match how {
            "healed" => {
                agent.load(&Resources::default(), &original).unwrap();
                assert_eq!(node.limits(), before, "{how}");
                agent.close();
            }
            "end of input" => agent.close(),
            _ => {
                // The agent's own process is a child of the one that joined the namespace.
                agent.process.kill().unwrap();
                let ended = agent.process.wait().unwrap();
                assert!(ended.signal().is_some(), "{ended}");
                node.restore(&original);
            }
        }
        assert_eq!(node.limits(), before, "{how}");
    }
}

impl Node {
    /// Restores the limits in the way that the watchdog's helper does.
    fn restore(&self, original: &Limits) {
        let mut helper = Command::new("nsenter");
        helper.args(["--target", &self.pid.to_string(), "--mount", "--pid", "--", AGENT]);
        helper.args(["agent-limits", &serde_json::to_string(original).unwrap(), "0"]);
        assert!(helper.status().unwrap().success());
    }
}

#[test]
fn quota_covers_the_node_and_its_cpu_stress() {
    let Some(node) = Node::start(BUSY) else { return };
    let free = node.cpu_usage();
    let mut agent = node.agent();
    let original = agent.own_limits();
    agent.load(&load(["0.2", "", "", ""]), &original).unwrap();
    let limited = node.cpu_usage();
    let stress = Resources { cpu_workers: 2, cpu_share: Ratio::ALL, ..load(["0.2", "", "", ""]) };
    agent.load(&stress, &original).unwrap();
    let stressed = agent.measure().stress_cpus;
    let together = node.cpu_usage();
    println!(
        "computes on {free:.2}, limited {limited:.2}, with a stress {together:.2}, of it {stressed:?}"
    );
    // The kernel enforces the quota per period of 0.1 s, so the measured time may contain one period more.
    for computed in [limited, together] {
        assert!((0.02..0.25).contains(&computed), "{computed}");
    }
    assert!(stressed.is_some_and(|cpus| cpus < 0.3), "{stressed:?}");
    agent.load(&Resources::default(), &original).unwrap();
    assert!(node.cpu_usage() > limited, "it computes again");
    agent.close();
}

#[test]
fn memory_hog_counts_toward_the_nodes_limit() {
    let Some(node) = Node::start(IDLE) else { return };
    let mut agent = node.agent();
    let original = agent.own_limits();
    let held = |memory_limit: &str| Resources {
        memory: "48MiB".parse().ok(),
        ..load(["", memory_limit, "", ""])
    };
    agent.load(&held(""), &original).unwrap();
    let current = node.read_file("memory.current").trim().parse::<u64>().unwrap();
    assert!(current >= 48 << 20, "{current} are charged to it");
    assert!(agent.measure().stress_memory >= Some(48 << 20));
    agent.load(&Resources::default(), &original).unwrap();
    let killed = node.figure("memory.events", "oom_kill");
    let reason = agent.load(&held("24MiB"), &original).unwrap_err();
    assert!(reason.contains("memory limit is too low for it"), "{reason}");
    assert!(node.figure("memory.events", "oom_kill") > killed, "the kernel's own word");
    agent.load(&Resources::default(), &original).unwrap();
    assert_eq!(node.read_file("memory.max"), "max\n");
    agent.close();
}

#[test]
fn disk_limit_is_enforced_and_measured() {
    let Some(node) = Node::start(IDLE) else { return };
    let mut agent = node.agent();
    let original = agent.own_limits();
    let mebibyte = load(["", "", "1MiB/s", ""]);
    let free = node.reads(4 << 20);
    agent.load(&mebibyte, &original).unwrap();
    let limited = node.reads(2 << 20);
    // On a busy host, the guest may be too slow to complete a read in one of the measurements.
    let mut measured = (0..20).map(|_| agent.measure().reads.unwrap().unwrap());
    let reads = measured.find(|reads| reads.bytes > 0).unwrap();
    println!("4 MiB took {free:?}, 2 MiB limited {limited:?}; the agent: {}", reads.describe());
    // The first read is not counted, and the kernel may let two periods of 0.1 s pass in advance.
    assert!(limited > Duration::from_millis(1500), "{limited:?}");
    assert!(reads.is_within(mebibyte.read_limit.unwrap()), "{reads:?}");
    // The agent measures the node's real throughput, so it exceeds the limit after the limit is removed.
    write(node.group.join("io.max"), "254:0 rbps=max").unwrap();
    let samples: Vec<_> = (0..20)
        .map_while(|_| {
            let measured = agent.measure();
            assert_ne!(measured.limits, measured.asked);
            let reads = measured.reads.unwrap().unwrap();
            println!("without the limit: {}", reads.describe());
            reads.is_within(mebibyte.read_limit.unwrap()).then_some(reads)
        })
        .collect();
    assert!(samples.len() < 20, "{samples:?}");
    agent.close();
}

#[test]
fn file_system_stays_full_until_the_agent_ends() {
    let Some(node) = Node::start(IDLE) else { return };
    let file = PathBuf::from(format!("/proc/{}", node.pid)).join("root").join("full/one-more");
    let mut agent = node.agent();
    let full = [("/full".to_string(), "64MiB".parse().unwrap())].into();
    let Ok(Done::Held { rooms, .. }) = agent.order(Order::Disk(Disk { full })) else { panic!() };
    let free_space = rooms["/full"];
    assert!(free_space.refused && free_space.filled > 7 << 20, "{free_space:?}");
    assert!(write(&file, [1; 8192]).is_err(), "there is room");
    agent.close();
    write(&file, [1; 8192]).unwrap();
}
