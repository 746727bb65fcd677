//! Runs the embedded store in real containers: three nodes in three zones, each with its own address. Without a Docker
//! engine, the tests are skipped; in CI, they fail.

pub mod private_engine;
pub mod remote_engine;
pub mod single_node;
mod state;

use std::cell::RefCell;
use std::io::Write;
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;

use crate::lock::Lock;
use crate::{Home, eventually};
pub use state::limits;
use state::node_state;

/// The nodes' image, which contains the firedrill binary.
pub const IMAGE: &str = "firedrill/store-of-tests";

thread_local! {
    /// The environment variables that select the Docker engine for this thread's test.
    static ENGINE: RefCell<Vec<(String, String)>> = const { RefCell::new(vec![]) };
}

/// A command that uses the Docker engine of this thread's test.
fn engine_command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.envs(ENGINE.with_borrow(Clone::clone));
    command
}

/// Whether a Docker engine is available. It then has the [`IMAGE`].
pub fn engine() -> bool {
    static IS_AVAILABLE: OnceLock<bool> = OnceLock::new();
    let is_available = *IS_AVAILABLE.get_or_init(|| {
        let mut version = Command::new("docker");
        version.args(["version", "--format", "{{.Server.Version}}"]);
        let is_available = version.output().is_ok_and(|out| out.status.success());
        if is_available {
            make_image_once();
        }
        is_available
    });
    if !is_available {
        assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have a Docker engine");
        println!("skipped: no Docker engine answers");
    }
    is_available
}

pub fn docker(arguments: &str) -> String {
    let out = try_docker(arguments);
    assert!(out.status.success(), "docker {arguments}: {}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap().trim().to_string()
}

pub fn try_docker(arguments: &str) -> Output {
    engine_command("docker").args(arguments.split_whitespace()).output().unwrap()
}

/// The output of a Docker command with this format, line by line.
fn lines(format: &str, arguments: &str) -> Vec<String> {
    let parts = arguments.split_whitespace();
    let out = engine_command("docker").args(parts).args(["--format", format]).output().unwrap();
    let output = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success(), "docker {arguments}: {output}");
    String::from_utf8(out.stdout).unwrap().lines().map(String::from).collect()
}

/// Loads the image into the machine's engine, unless an earlier test has loaded that of the same binary.
fn make_image_once() {
    let marker = crate::repository().join("target/docker-image");
    let _lock = Lock::exclusive(&marker.with_extension("lock"));
    let state = || {
        let id = try_docker(&format!("image inspect --format {{{{.Id}}}} {IMAGE}")).stdout;
        [crate::build_id().into_bytes(), id].concat()
    };
    if std::fs::read(&marker).ok() != Some(state()) {
        make_image();
        std::fs::write(marker, state()).unwrap();
    }
}

/// The agent uses the same image, so no drill has to load one.
fn make_image() {
    let mut image = engine_command(crate::binary());
    let image =
        image.args(["image", "--docker", "--tag", &format!("{IMAGE}:latest")]).output().unwrap();
    assert!(image.status.success(), "{}", String::from_utf8_lossy(&image.stderr));
}

/// Whether a connection succeeds, from the network namespace of process `from` or from the host.
fn connects(from: Option<&str>, address: &str, port: u16) -> bool {
    connect(from, address, port).status.success()
}

fn connect(from: Option<&str>, address: &str, port: u16) -> Output {
    let connect = format!("exec 3<>/dev/tcp/{address}/{port}");
    let mut argv: Vec<&str> = match from {
        Some(pid) => vec!["nsenter", "--target", pid, "--net"],
        None => vec![],
    };
    argv.extend(["timeout", "1", "bash", "-c", &connect]);
    let mut command = Command::new(argv[0]);
    command.args(&argv[1..]).output().unwrap()
}

/// A Compose project of three nodes, on a network that no other test uses.
#[derive(Debug)]
pub struct Nodes {
    pub home: Home,
    /// The project's name, if the test started it.
    pub project: Option<String>,
}

/// The first three octets of a random network. Random, because several test programs may share an engine.
fn free_network() -> String {
    format!("{}.{}", free_prefix(), rand::random::<u8>())
}

/// The first two octets of random networks. The Kubernetes labs use networks below and above this range.
pub fn free_prefix() -> String {
    format!("10.{}", rand::random_range(133..=234u8))
}

/// The address and the command of node `n`.
fn store(network: &str, n: usize) -> (String, Vec<String>) {
    let address = |n: usize| format!("{network}.{}", 10 + n);
    let node_address = address(n);
    let members = [1, 2, 3].map(|n| format!("n{n}={}:7001", address(n))).join(",");
    let command = format!(
        "store --name n{n} --listen-client {node_address}:7000 --listen-peer {node_address}:7001 --member {members} --data /data"
    );
    (node_address, command.split(' ').map(String::from).collect())
}

impl Nodes {
    /// Writes the Compose file without starting the project. `more`: additional settings for each service.
    pub fn planned(more: &str) -> Nodes {
        let network = free_network();
        let mut text = "version: '2.4'\nservices:\n".to_string();
        for n in 1..=3 {
            let (node_address, command) = store(&network, n);
            text += &format!(
                "  n{n}:\n    image: {IMAGE}\n    labels: {{dc: dc{n}}}\n    networks: {{members: \
                 {{ipv4_address: {node_address}}}}}\n    command: ['{}']\n{more}",
                command.join("', '")
            );
        }
        text +=
            &format!("networks:\n  members:\n    ipam: {{config: [{{subnet: {network}.0/24}}]}}\n");
        let home = Home::new();
        home.write("compose.yaml", &text);
        Nodes { home, project: None }
    }

    /// Starts nodes that communicate with each other only over IPv6.
    pub fn with_ipv6() -> Nodes {
        let nodes = Nodes::planned("");
        let part = || rand::random_range(0x1000..=0xffff_u16);
        let net = format!("fd0f:{:x}:{:x}:1", part(), part());
        let text = nodes.home.read("compose.yaml");
        let v4 = text.split("subnet: ").nth(1).unwrap().split(".0/24").next().unwrap();
        let text = &text;
        let mut text =
            text.replace("members:\n    ipam", "members:\n    enable_ipv6: true\n    ipam");
        text = text.replace(".0/24}", &format!(".0/24}}, {{subnet: '{net}::/64'}}"));
        for n in 1..=3 {
            let node_address = format!("{v4}.{}", 10 + n);
            let new = format!("[{net}::1{n}]");
            text = text.replace(&format!("n{n}={node_address}:7001"), &format!("n{n}={new}:7001"));
            text = text.replace(&format!("'{node_address}:700"), "'[::]:700");
            let v6 = format!("ipv4_address: {node_address}, ipv6_address: '{net}::1{n}'}}");
            text = text.replace(&format!("ipv4_address: {node_address}}}"), &v6);
        }
        nodes.home.write("compose.yaml", &text);
        nodes.compose_up()
    }

    fn compose_up(mut self) -> Nodes {
        let project = format!("tested-{:08x}", rand::random::<u32>());
        // Looks for the file, because `docker-compose version` takes half a second.
        let path = std::env::var_os("PATH").unwrap_or_default();
        let is_standalone =
            std::env::split_paths(&path).any(|bin| bin.join("docker-compose").is_file());
        let mut command = engine_command(if is_standalone { "docker-compose" } else { "docker" });
        command.args((!is_standalone).then_some("compose"));
        command.args(["--project-name", &project, "up", "--detach"]);
        let out = command.current_dir(self.home.path(".")).output().unwrap();
        self.project = Some(project);
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        self
    }

    /// Starts the nodes before the drill, with additional options for `docker run`. Sets the labels of a Compose
    /// project, but saves the second of CPU time that Compose takes.
    pub fn running(options: &str) -> Nodes {
        let network = free_network();
        let project = format!("tested-{:08x}", rand::random::<u32>());
        let nodes = Nodes { home: Home::new(), project: Some(project.clone()) };
        let project_label = format!("--label com.docker.compose.project={project}");
        docker(&format!(
            "network create --subnet {network}.0/24 {project_label} {}",
            nodes.network()
        ));
        let started = [1, 2, 3].map(|n| {
            let (node_address, command) = store(&network, n);
            let run = format!(
                "run --detach --name {project}_n{n}_1 --network {} --ip {node_address} {project_label} --label \
                 com.docker.compose.service=n{n} --label com.docker.compose.container-number=1 --label \
                 com.docker.compose.oneoff=False --label dc=dc{n} {options} {IMAGE}",
                nodes.network()
            );
            let mut docker = engine_command("docker");
            docker.args(run.split_whitespace()).args(command);
            docker.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap()
        });
        for child in started {
            let out = child.wait_with_output().unwrap();
            assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        }
        nodes
    }

    /// The `target` section of a scenario for these nodes.
    pub fn target(&self) -> String {
        match &self.project {
            None => "docker: {compose: compose.yaml, zone_label: dc, ports: {client: 7000}}".into(),
            Some(project) => {
                format!("docker: {{project: {project}, zone_label: dc, ports: {{client: 7000}}}}")
            }
        }
    }

    /// A scenario for drills that are killed. It has a low steady-state threshold, so that it injects the faults
    /// early. Each fault affects one node.
    pub fn brief_scenario(&self, faults: &str) {
        let target = self.target();
        self.home.write(
            "s.yaml",
            &format!(
                "name: brief\ntarget: {{{target}}}\nlease: 2s\nworkload: {{client: store, model: register, \
                 workers: 20, rate: 25/s, keys: 5, timeout: 2s}}\nsteady_state: {{window: 500ms, \
                 success: 1%, rate: 1%}}\nrecover: 1s\nfaults:\n{faults}checks: [{{availability: {{at_least: \
                 0%}}}}]\n"
            ),
        );
    }

    /// Writes a scenario with these faults.
    pub fn scenario(&self, faults: &str) {
        let target = self.target();
        self.home.write(
            "s.yaml",
            &format!(
                "name: short\ntarget: {{{target}}}\nlease: 2s\nworkload: {{client: store, model: register, \
                 workers: 20, rate: 25/s, keys: 5, timeout: 2s}}\nsteady_state: {{window: 900ms, \
                 success: 20%, rate: 10%}}\nfaults:\n{faults}checks: [linearizable, \
                 {{lost-writes: {{max: 0}}}}]\nrecover: 3s\n"
            ),
        );
    }

    pub fn network(&self) -> String {
        format!("{}_members", self.project.as_deref().expect("brought up by the test"))
    }

    /// The ID of a node's container.
    pub fn container(&self, service: &str) -> String {
        let [id] = self.containers([service]);
        id
    }

    /// The IDs of these nodes' containers, from a single request.
    fn containers<const N: usize>(&self, services: [&str; N]) -> [String; N] {
        let project = self.project.as_deref().expect("brought up by the test");
        let all = lines(
            "{{.Label \"com.docker.compose.service\"}}={{.ID}}",
            &format!("ps --all --no-trunc --filter label=com.docker.compose.project={project}"),
        );
        services.map(|service| {
            let extract =
                |line: &String| Some(line.strip_prefix(service)?.strip_prefix('=')?.to_string());
            match &all.iter().filter_map(extract).collect::<Vec<_>>()[..] {
                [id] => id.to_string(),
                other => panic!("{service}: {other:?}"),
            }
        })
    }

    /// Runs `docker inspect` with this format on the containers of these nodes.
    fn inspect<const N: usize>(&self, services: [&str; N], format: &str) -> [String; N] {
        let ids = self.containers(services).join(" ");
        lines(format, &format!("inspect {ids}")).try_into().expect("a line a container")
    }

    /// Whether a node's connection to a closed port is refused, and not dropped on the way.
    pub fn is_refused(&self, from: &str, address: &str, port: u16) -> bool {
        let [pid] = self.inspect([from], "{{.State.Pid}}");
        let out = connect(Some(&pid), address, port);
        String::from_utf8_lossy(&out.stderr).contains("refused")
    }

    /// Whether a node can connect to this address.
    pub fn can_connect(&self, from: &str, address: &str, port: u16) -> bool {
        let [pid] = self.inspect([from], "{{.State.Pid}}");
        connects(Some(&pid), address, port)
    }

    /// The result of connecting to each node, from the host and from every other node.
    pub fn reachability(&self) -> String {
        let nodes = ["n1", "n2", "n3"];
        let extract = "{{.State.Pid}}/{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let endpoints = self.inspect(nodes, extract).map(|endpoint| {
            let (pid, address) = endpoint.split_once('/').unwrap();
            (pid.to_string(), address.to_string())
        });
        let mut states = vec![];
        for (to, (_, address)) in nodes.iter().zip(&endpoints) {
            states.push(format!("clients {to} {}", connects(None, address, 7000)));
            for (from, (pid, _)) in nodes.iter().zip(&endpoints).filter(|(from, _)| *from != to) {
                let arrives = connects(Some(pid), address, 7001);
                states.push(format!("{from} {to} {arrives}"));
            }
        }
        states.join("\n")
    }

    /// Everything on a node that a fault could have changed: its state, its limits, and the rules and queues of its
    /// network.
    pub fn snapshot(&self, service: &str) -> String {
        let [states] = self.snapshots([service]);
        states
    }

    /// Like `snapshot`, for several nodes.
    pub fn snapshots<const N: usize>(&self, services: [&str; N]) -> [String; N] {
        let format =
            "{{.State.Pid}}/{{.State.Status}}:{{.HostConfig.Memory}}:{{.HostConfig.CpuQuota}}";
        self.inspect(services, format).map(|output| {
            let (pid, state) = output.split_once('/').unwrap();
            node_state(pid, state)
        })
    }

    /// By how many seconds the clock of a new process in the node is off, after firedrill has had time to skew it.
    pub fn clock_offset(&self, service: &str) -> u64 {
        let mut witness = engine_command("docker");
        witness.args([
            "exec",
            "--interactive",
            &self.container(service),
            "/firedrill",
            "clock-witness",
        ]);
        let mut witness = witness.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut input = witness.stdin.take().unwrap();
        std::thread::sleep(std::time::Duration::from_millis(300));
        let now = || {
            let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
            now.unwrap().as_secs()
        };
        let requested_at = now();
        writeln!(input).unwrap();
        drop(input);
        let output = String::from_utf8(witness.wait_with_output().unwrap().stdout).unwrap();
        let wall = output.strip_prefix("wall=").and_then(|text| text.split('.').next());
        let wall: u64 =
            wall.and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{output:?}"));
        // The process read its clock between the request and its answer.
        requested_at.saturating_sub(wall).max(wall.saturating_sub(now()))
    }

    /// The containers that a run created: its agents, and the nodes of its own Compose project.
    pub fn run_containers(&self) -> Vec<String> {
        let run = self.home.run_folder().file_name().unwrap().to_string_lossy().into_owned();
        let mut found = vec![];
        for filter in [
            format!("label=firedrill.run={run}"),
            format!("label=com.docker.compose.project=firedrill-{}", run.to_lowercase()),
        ] {
            let names = docker(&format!("ps --all --format {{{{.Names}}}} --filter {filter}"));
            found.extend(names.lines().map(String::from));
        }
        found
    }

    pub fn assert_no_run_containers(&self) {
        eventually("no container of the run is left", || match &self.run_containers()[..] {
            [] => Ok(()),
            left => Err(format!("{left:?}")),
        });
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Also removes the containers of runs that a failed test left. `Home` stops their watchdogs.
        let mut labels: Vec<String> = vec![];
        for run in self.home.runs() {
            let run = run.file_name().unwrap_or_default().to_string_lossy().into_owned();
            labels.push(format!("com.docker.compose.project=firedrill-{}", run.to_lowercase()));
            labels.push(format!("firedrill.run={run}"));
        }
        // Does the same as `docker-compose down --volumes --timeout 0`, which takes half a second of CPU time.
        labels.extend(self.project.iter().map(|name| format!("com.docker.compose.project={name}")));
        for (list, remove) in [("ps --all", "rm --force --volumes"), ("network ls", "network rm")] {
            let found = |label| {
                let ids = try_docker(&format!("{list} --quiet --filter label={label}")).stdout;
                String::from_utf8_lossy(&ids).split_whitespace().map(String::from).collect()
            };
            let ids: Vec<String> =
                labels.iter().flat_map(|label| -> Vec<_> { found(label) }).collect();
            if !ids.is_empty() {
                try_docker(&format!("{remove} {}", ids.join(" ")));
            }
        }
    }
}

/// A container on the nodes' network that is not a node, identified by its name.
#[derive(Debug)]
pub struct Outsider(pub String);

impl Outsider {
    pub fn next_to(nodes: &Nodes) -> Outsider {
        let name = format!("outside-{:08x}", rand::random::<u32>());
        docker(&format!(
            "run --detach --interactive --name {name} --network {} --entrypoint /firedrill {IMAGE} agent-within \
             --lease 1h",
            nodes.network()
        ));
        Outsider(name)
    }
}

impl Drop for Outsider {
    fn drop(&mut self) {
        try_docker(&format!("rm --force {}", self.0));
    }
}
