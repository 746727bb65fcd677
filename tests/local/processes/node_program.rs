//! The node program of these tests, and helpers to run several nodes with the local target.
//!
//! A node answers each line on its client port with one line:
//! - `ping ADDRESS` opens a new connection and returns the answer or the error.
//! - `open ADDRESS` opens a connection and keeps it; `send TEXT` writes to it.
//! - `heard` returns the text that the node received from its peers.
//! - `child` starts a process in a new session.
//! - `keep TEXT` and `kept` write and read a file in the data folder.
//! - `exit CODE` stops the node.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use firedrill::condition::{Condition, Life, Link, Links, Peer};
use firedrill::inventory::{Inventory, NodeId};
use firedrill::scenario::Template;
use firedrill::target::local::{Group, Local, Options};
use firedrill::target::{Proof, Target};

/// A time limit for a busy machine.
pub const SOON: Duration = Duration::from_secs(30);

/// Not a test: the node program, which the target starts.
#[test]
#[ignore = "started by the target, as a node"]
fn node() {
    let Ok(name) = std::env::var("ACT_AS") else { return };
    let var = |name: &str| std::env::var(name).unwrap();
    let received = Arc::new(Mutex::new(String::new()));
    let peers = TcpListener::bind(var("LISTEN_PEER")).unwrap();
    let inbox = received.clone();
    std::thread::spawn(move || {
        for stream in peers.incoming().flatten() {
            let inbox = inbox.clone();
            let name = name.clone();
            std::thread::spawn(move || listen(stream, &name, &inbox));
        }
    });
    // Behaves like a system that accepts clients only after it has reached its peers.
    while std::env::var("NEEDS_PEERS").is_ok()
        && !var("PEERS").split(',').all(|p| ping(p.split_once('=').unwrap().1).is_ok())
    {
        std::thread::sleep(Duration::from_millis(5));
    }
    for stream in TcpListener::bind(var("LISTEN_CLIENT")).unwrap().incoming().flatten() {
        let received = received.clone();
        std::thread::spawn(move || execute(stream, &received));
    }
}

fn listen(stream: TcpStream, name: &str, inbox: &Mutex<String>) {
    let mut answer = stream.try_clone().unwrap();
    for line in BufReader::new(stream).lines().map_while(Result::ok) {
        match line.as_str() {
            "ping" => drop(answer.write_all(format!("pong {name}\n").as_bytes())),
            text => inbox.lock().unwrap().push_str(text),
        }
    }
}

fn execute(stream: TcpStream, received: &Mutex<String>) {
    let mut answer = stream.try_clone().unwrap();
    let mut kept: Option<TcpStream> = None;
    let file = PathBuf::from(std::env::var("DATA").unwrap()).join("kept");
    for line in BufReader::new(stream).lines().map_while(Result::ok) {
        let (verb, rest) = line.split_once(' ').unwrap_or((&line, ""));
        let output = match verb {
            "ping" => ping(rest).unwrap_or_else(|e| format!("{:?}", e.kind())),
            "open" => {
                kept = TcpStream::connect(rest).ok();
                format!("opened {}", kept.is_some())
            }
            "send" => {
                let sent = kept.as_mut().map(|k| k.write_all(format!("{rest}\n").as_bytes()));
                format!("sent {}", sent.is_some_and(|s| s.is_ok()))
            }
            "read" => {
                let stream = kept.as_mut().unwrap();
                stream.set_read_timeout(Some(SOON)).unwrap();
                format!("{:?}", stream.read_exact(&mut [0; 1]).map_err(|e| e.kind()))
            }
            "heard" => received.lock().unwrap().clone(),
            "child" => child().to_string(),
            "keep" => format!("{:?}", std::fs::write(&file, rest)),
            "kept" => std::fs::read_to_string(&file).unwrap_or_default(),
            "exit" => std::process::exit(rest.parse().unwrap()),
            _ => "what?".to_string(),
        };
        answer.write_all(format!("{output}\n").as_bytes()).unwrap();
    }
}

fn ping(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(2)))?; // the cost of a blocked connection
    stream.write_all(b"ping\n")?; // in one write, to avoid the delay of Nagle's algorithm
    let mut line = String::new();
    match BufReader::new(stream).read_line(&mut line)? {
        0 => Err(std::io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line.trim().to_string()),
    }
}

/// Starts a process that leaves the node's session, and returns its PID.
fn child() -> u32 {
    let mut sleep = std::process::Command::new("setsid");
    sleep.args(["sleep", "600"]).spawn().unwrap().id()
}

/// A started run.
pub struct Run {
    pub local: Local,
    pub inventory: Inventory,
    /// The addresses under which the nodes reach each other.
    pub addresses: BTreeMap<String, String>,
    pub options: Options,
    _folder: tempfile::TempDir,
}

/// Options for a run with the nodes `n1`, `n2`, ...
pub fn options(count: usize) -> (Options, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let exe = std::env::current_exe().unwrap().to_string_lossy().into_owned();
    let act =
        ["--ignored", "--exact", "processes::node_program::node", "--nocapture"].map(String::from);
    let env = [
        ("ACT_AS", "{name}"),
        ("LISTEN_CLIENT", "{listen.client}"),
        ("LISTEN_PEER", "{listen.peer}"),
        ("DATA", "{data}"),
        ("PEERS", "{peers}"),
    ];
    let options = Options {
        decryption: None,
        run: format!("test-{:x}", rand::random::<u64>()),
        folder: folder.path().join("run"),
        data: folder.path().join("data"),
        groups: vec![Group {
            name: String::new(),
            nodes: (1..=count).map(|i| (NodeId::new(format!("n{i}")), "dc1".into())).collect(),
            command: [exe].into_iter().chain(act).map(Template::literal).collect(),
            env: env.map(|(k, v)| (k.to_string(), v.parse().unwrap())).into(),
            ports: vec!["client".into(), "peer".into()],
            peers: "{name}={address.peer}".parse().unwrap(),
            ready_port: "client".into(),
            ready_timeout: SOON,
            stop_timeout: Duration::from_secs(2),
        }],
        binary: env!("CARGO_BIN_EXE_firedrill").into(),
        drives: Default::default(),
        standbys: Default::default(),
        hosts: Default::default(),
        calls: Default::default(),
    };
    (options, folder)
}

/// Starts a run.
pub async fn up(count: usize) -> Run {
    up_with(count, |_| ()).await
}

/// Starts a run with modified options.
pub async fn up_with(count: usize, change: impl FnOnce(&mut Options)) -> Run {
    let (mut options, folder) = options(count);
    change(&mut options);
    let local = Local::new(options.clone()).unwrap();
    let inventory = local.start().await.unwrap();
    let peers = environment(&options.run, "PEERS");
    let mut run = Run::new(local, inventory, options, folder);
    let addresses = peers.split(',').filter_map(|p| p.split_once('='));
    run.addresses = addresses.map(|(n, a)| (n.to_string(), a.to_string())).collect();
    run
}

/// The value of an environment variable of a node.
fn environment(run: &str, name: &str) -> String {
    let pid = firedrill_host::process::marked(run)[0].as_raw_nonzero();
    let text = std::fs::read_to_string(format!("/proc/{pid}/environ")).unwrap();
    let found = text.split('\0').find_map(|v| v.strip_prefix(name)?.strip_prefix('='));
    found.unwrap().to_string()
}

impl Run {
    pub fn new(
        local: Local,
        inventory: Inventory,
        options: Options,
        folder: tempfile::TempDir,
    ) -> Run {
        Run { local, inventory, addresses: BTreeMap::new(), options, _folder: folder }
    }
    pub fn endpoint(&self, node: &str) -> SocketAddr {
        self.inventory.get(node).unwrap().endpoints["client"].parse().unwrap()
    }
    /// Connects to a node's client port.
    pub fn connect(&self, node: &str) -> Connection {
        Connection::to(self.endpoint(node)).unwrap()
    }
    /// The result of a new connection from `from` to `to`, as `from` reports it.
    pub fn ping(&self, from: &str, to: &str) -> String {
        self.connect(from).send(&format!("ping {}", self.addresses[to]))
    }
    pub async fn apply(&self, node: &str, condition: &Condition) {
        self.local.apply(&node.into(), condition).await.unwrap();
    }
    pub async fn life(&self, node: &str, life: Life) {
        self.apply(node, &Condition { life, ..Condition::default() }).await;
    }
    pub async fn heal(&self, node: &str) {
        self.apply(node, &Condition::default()).await;
    }
    /// Asserts that the node's condition is confirmed, and returns the measurements.
    pub async fn proof(&self, node: &str) -> Vec<String> {
        let proof: Proof = self.local.prove(&node.into()).await;
        assert_eq!(proof.unproven, None, "{proof:?}");
        proof.measured
    }
    pub fn marked(&self) -> usize {
        firedrill_host::process::marked(&self.options.run).len()
    }
}

/// A connection to a node, with one answer per line.
pub struct Connection {
    stream: BufReader<TcpStream>,
}

impl Connection {
    pub fn to(address: SocketAddr) -> std::io::Result<Connection> {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(SOON))?;
        Ok(Connection { stream: BufReader::new(stream) })
    }
    pub fn try_send(&mut self, line: &str) -> std::io::Result<String> {
        self.stream.get_mut().write_all(format!("{line}\n").as_bytes())?;
        let mut answer = String::new();
        match self.stream.read_line(&mut answer)? {
            0 => Err(std::io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(answer.trim().to_string()),
        }
    }
    pub fn send(&mut self, line: &str) -> String {
        self.try_send(line).unwrap()
    }
    /// Repeats a request until this is the answer.
    pub fn await_answer(&mut self, line: &str, expected: &str) {
        let end = Instant::now() + SOON;
        loop {
            let answer = self.send(line);
            if answer == expected {
                return;
            }
            assert!(Instant::now() < end, "`{line}` answers `{answer}`, not `{expected}`");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

pub fn links(from: &[(&str, Link)], to: &[(&str, Link)]) -> Condition {
    let side = |side: &[(&str, Link)]| {
        let peer = |name: &str| Peer::from(name.to_string());
        side.iter().map(|(name, link)| (peer(name), *link)).collect()
    };
    Condition {
        links: Links { from: side(from), to: side(to), ..Links::default() },
        ..Condition::default()
    }
}

/// Waits until the condition is true. Returns false after the time limit.
pub fn eventually(within: Duration, mut what: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + within;
    while Instant::now() < end {
        if what() {
            return true;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    what()
}
