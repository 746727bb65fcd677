//! Two connected network namespaces, `near` with the agent and `far`, with helpers to send traffic between them.

use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use firedrill::agent::network::protocol::{
    Answer, Direction, Done, Hello, LinkFault, Order, Request, Shaping,
};
use firedrill::condition::{Delivery, Link};
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::old_kernels::agent_options;

/// How long a test waits for an expected event.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// A lease that does not end during a test.
pub const LONG_LEASE: Duration = Duration::from_secs(600);
/// How long a test listens to conclude that nothing arrives.
pub const SILENCE: Duration = Duration::from_millis(300);

pub const NEAR: [&str; 2] = ["10.9.0.1", "fd09::1"];
pub const FAR: [&str; 2] = ["10.9.0.2", "fd09::2"];
/// A second address on the far side.
pub const OTHER: &str = "10.9.0.3";

/// Runs a program that must succeed, and returns its output.
pub fn run(line: &str) -> String {
    let mut parts = line.split_whitespace();
    let output = Command::new(parts.next().unwrap()).args(parts).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{line}: {error}");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs several iproute2 commands in one process, which saves time in the slow guest.
fn batch(program: &str, commands: &str) {
    let mut parts = program.split_whitespace();
    let mut ip = Command::new(parts.next().unwrap());
    let mut ip = ip.args(parts).args(["-batch", "-"]).stdin(Stdio::piped()).spawn().unwrap();
    ip.stdin.take().unwrap().write_all(commands.as_bytes()).unwrap();
    assert!(ip.wait().unwrap().success(), "{program}: {commands}");
}

pub struct Lab {
    pub near: String,
    pub far: String,
}

impl Lab {
    /// `None` if this process cannot create namespaces.
    pub fn new() -> Option<Lab> {
        static LABS: AtomicU32 = AtomicU32::new(0);
        let root = rustix::process::geteuid().is_root();
        let ip = Command::new("ip").arg("-V").output().is_ok();
        if !root || !ip {
            println!("skipped: {}", if root { "iproute2 is not installed" } else { "not root" });
            assert!(!root || std::env::var("CI").as_deref() != Ok("true"), "CI has iproute2");
            return None;
        }
        let number = LABS.fetch_add(1, Ordering::Relaxed);
        let name = |side: &str| format!("fd-{}-{number}-{side}", std::process::id());
        let lab = Lab { near: name("near"), far: name("far") };
        let Lab { near, far } = &lab;
        let all = [near, far].map(|side| format!("netns add {side}\n")).concat();
        batch(
            "ip",
            &format!("{all}link add wire netns {near} type veth peer name wire netns {far}\n"),
        );
        for (side, addresses) in [(near, &NEAR[..]), (far, &[FAR[0], FAR[1], OTHER][..])] {
            let mut all = "link set lo up\nlink set wire up\n".to_string();
            for address in addresses {
                let (bits, nodad) = if address.contains(':') { (64, "nodad") } else { (24, "") };
                all += &format!("addr add {address}/{bits} dev wire {nodad}\n");
            }
            batch(&format!("ip -n {side}"), &all);
        }
        Some(lab)
    }

    /// Runs a closure in the network namespace `side`.
    pub fn on<T: Send>(&self, side: &str, what: impl FnOnce() -> T + Send) -> T {
        let in_namespace = || {
            let space = File::open(format!("/run/netns/{side}")).unwrap();
            move_into_link_name_space(space.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
            what()
        };
        std::thread::scope(|scope| scope.spawn(in_namespace).join().unwrap())
    }

    pub fn agent(&self) -> Agent {
        self.agent_with_lease(LONG_LEASE)
    }

    pub fn agent_with_lease(&self, lease: Duration) -> Agent {
        Agent::start(Agent::command(&self.near, &format!("{}ms", lease.as_millis())))
    }

    /// A lease of two seconds, or longer if this machine takes long to start an agent.
    pub fn short_lease(&self) -> Duration {
        let started_at = Instant::now();
        self.agent().hold(&[]);
        (5 * started_at.elapsed()).max(Duration::from_secs(2))
    }

    pub fn agent_with(&self, options: &[&str]) -> Agent {
        let mut command = Agent::command(&self.near, "10m");
        command.args(options);
        Agent::start(command)
    }

    /// Sets the resolv.conf of programs on the near side, including running ones.
    pub fn resolv_conf(&self, text: &str) {
        std::fs::create_dir_all(self.etc()).unwrap();
        // Overwrites the file in place, because it is bind-mounted.
        std::fs::write(self.etc().join("resolv.conf"), text).unwrap();
    }

    /// The folder whose files `ip netns exec` mounts over those in `/etc`.
    fn etc(&self) -> PathBuf {
        Path::new("/etc/netns").join(&self.near)
    }

    /// Adds foreign nftables rules on the near side.
    pub fn nft(&self, rules: &str) {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.near, "nft", "-f", "-"]).stdin(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(rules.as_bytes()).unwrap();
        assert!(child.wait().unwrap().success(), "{rules}");
    }

    /// All nftables rules of the near side.
    pub fn rules(&self) -> String {
        run(&format!("ip netns exec {} nft list ruleset", self.near))
    }

    /// The agent's nftables rules that redirect DNS queries.
    pub fn dns_rules(&self) -> String {
        run(&format!("ip netns exec {} nft list chain inet firedrill resolving", self.near))
    }

    pub fn udp(&self, side: &str, address: &str) -> UdpSocket {
        let at = SocketAddr::new(address.parse().unwrap(), 0);
        let socket = self.on(side, || UdpSocket::bind(at).unwrap());
        socket.set_read_timeout(Some(SILENCE)).unwrap();
        socket
    }

    /// A connected pair of UDP sockets, near and far. `family`: 0 for IPv4, 1 for IPv6.
    pub fn udp_pair(&self, family: usize) -> (UdpSocket, UdpSocket) {
        let near = self.udp(&self.near, NEAR[family]);
        let far = self.udp(&self.far, FAR[family]);
        near.connect(far.local_addr().unwrap()).unwrap();
        far.connect(near.local_addr().unwrap()).unwrap();
        (near, far)
    }

    pub fn listener(&self, address: &str) -> TcpListener {
        let at = SocketAddr::new(address.parse().unwrap(), 0);
        self.on(&self.far, || TcpListener::bind(at).unwrap())
    }

    /// Connects from the near side, and returns both ends.
    pub fn connect(&self, listener: &TcpListener) -> std::io::Result<(TcpStream, TcpStream)> {
        let to = listener.local_addr().unwrap();
        let near = self.on(&self.near, || TcpStream::connect_timeout(&to, WAIT_TIMEOUT))?;
        let (far, _) = listener.accept()?;
        for end in [&near, &far] {
            end.set_nodelay(true).unwrap();
            end.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        }
        Ok((near, far))
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        for side in [&self.near, &self.far] {
            let _ = Command::new("ip").args(["netns", "del", side]).status();
        }
        let _ = std::fs::remove_dir_all(self.etc());
    }
}

/// Retries a read that was interrupted (EINTR), which can happen when the machine suspends processes. An interruption
/// means neither data nor silence.
pub fn uninterrupted<T>(mut read: impl FnMut() -> std::io::Result<T>) -> std::io::Result<T> {
    loop {
        match read() {
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}

pub trait Receive {
    /// Waits for one datagram, up to the socket's timeout.
    fn receive(&self, buffer: &mut [u8]) -> std::io::Result<usize>;
}

impl Receive for UdpSocket {
    fn receive(&self, buffer: &mut [u8]) -> std::io::Result<usize> {
        uninterrupted(|| self.recv(buffer))
    }
}

/// Whether a new datagram arrives. Ignores late datagrams of earlier calls.
pub fn passes(from: &UdpSocket, to: &UdpSocket) -> bool {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let sent = NUMBER.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    // The first send may report the ICMP error of an earlier datagram.
    if from.send(&sent).or_else(|_| from.send(&sent)).is_err() {
        return false;
    }
    let mut received = [0; 64];
    while let Ok(count) = to.receive(&mut received) {
        if received[..count] == sent {
            return true;
        }
    }
    false
}

/// Retries until a datagram arrives.
pub fn wait_until_passes(from: &UdpSocket, to: &UdpSocket) {
    let until = Instant::now() + WAIT_TIMEOUT;
    while !passes(from, to) {
        assert!(Instant::now() < until, "nothing passes");
    }
}

/// Asserts that no data arrives for a while.
pub fn assert_silent(stream: &mut TcpStream) {
    stream.set_read_timeout(Some(SILENCE)).unwrap();
    let error = uninterrupted(|| stream.read(&mut [0; 64])).unwrap_err();
    assert!(matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{error}");
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
}

/// Asserts that `what` arrives.
pub fn assert_transfers(from: &mut TcpStream, to: &mut TcpStream, what: &[u8]) {
    from.write_all(what).unwrap();
    let mut received = vec![0; what.len()];
    to.read_exact(&mut received).unwrap();
    assert_eq!(received, what);
}

pub struct Agent {
    child: Child,
    input: Option<ChildStdin>,
    lines: Receiver<String>,
    pub hello: Hello,
    id: u64,
}

impl Agent {
    fn start(mut command: Command) -> Agent {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (sender, lines) = channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).all(|line| sender.send(line).is_ok())
        });
        let hello = lines.recv_timeout(WAIT_TIMEOUT).expect("no hello");
        let hello = serde_json::from_str(&hello).unwrap();
        Agent { input: child.stdin.take(), child, lines, hello, id: 0 }
    }

    pub fn command(side: &str, lease: &str) -> Command {
        let mut command = Command::new("ip");
        let agent = [env!("CARGO_BIN_EXE_firedrill"), "agent", "--lease", lease];
        command.args(["netns", "exec", side]).args(agent);
        command.args(agent_options());
        command
    }

    /// Sends a line and reads the answer.
    pub fn send_line(&mut self, line: &str) -> Answer {
        self.write(line);
        self.read()
    }

    pub fn write(&mut self, line: &str) {
        let input = self.input.as_mut().unwrap();
        input.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    pub fn read(&self) -> Answer {
        let answer = self.lines.recv_timeout(WAIT_TIMEOUT).expect("no answer");
        serde_json::from_str(&answer).unwrap()
    }

    pub fn order(&mut self, order: Order) -> Result<Done, String> {
        self.id += 1;
        let line = serde_json::to_string(&Request { id: self.id, order }).unwrap();
        let answer = self.send_line(&line);
        assert_eq!(answer.id, self.id);
        answer.result
    }

    pub fn hold(&mut self, links: &[LinkFault]) {
        assert_eq!(self.order(Order::Hold(links.to_vec())), Ok(Done::Held));
    }

    /// The number of dropped packets for each link.
    pub fn count(&mut self) -> Vec<u64> {
        match self.order(Order::Count) {
            Ok(Done::Counted(counted)) => counted.iter().map(|c| c.packets).collect(),
            other => panic!("{other:?}"),
        }
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Closes the agent's standard input.
    pub fn close(&mut self) {
        self.input = None;
    }

    pub fn wait(&mut self) -> Option<i32> {
        let until = Instant::now() + WAIT_TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code();
            }
            assert!(Instant::now() < until, "the agent does not end");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn link(peers: &[&str], way: Direction, link: Link) -> LinkFault {
    let peers = peers.iter().map(|peer| peer.parse::<IpAddr>().unwrap()).collect();
    LinkFault {
        peers,
        way,
        ports: Default::default(),
        link,
        segment: Default::default(),
        scope: Default::default(),
    }
}

/// A lab whose agent can shape traffic. In the guest, it must use netem.
pub fn shaping() -> Option<(Lab, Agent)> {
    let lab = Lab::new()?;
    let agent = lab.agent();
    println!("shaped by {:?}", agent.hello.shaping);
    if std::env::var("FIREDRILL_TESTS_SHAPING").as_deref() == Ok("netem") {
        assert_eq!(agent.hello.shaping, Shaping::Netem);
    }
    match &agent.hello.shaping {
        Shaping::Nothing(reason) => {
            println!("skipped: {reason}");
            assert_ne!(std::env::var("CI").as_deref(), Ok("true"), "CI has TAP devices");
            None
        }
        _ => Some((lab, agent)),
    }
}

/// Applies `what` to traffic toward the far side.
pub fn shaped(what: Link) -> [LinkFault; 1] {
    [link(&FAR, Direction::Out, what)]
}

/// Applies `delivery` to one direction of the traffic with the far side.
pub fn delivered(way: Direction, delivery: Delivery) -> LinkFault {
    link(&FAR, way, Link { delivery, ..Link::default() })
}

/// Cuts both directions.
pub fn cut() -> Vec<LinkFault> {
    [Direction::In, Direction::Out].map(|way| link(&FAR, way, Link::CUT)).to_vec()
}
