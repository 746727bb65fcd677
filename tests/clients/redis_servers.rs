//! Real Redis servers and Sentinels on loopback.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use firedrill::inventory::{Inventory, Node};
use firedrill::workload::client::Client;
use firedrill::workload::client::Replicas;
use firedrill::workload::client::redis::{Options, Redis};
use firedrill_record::history::{Call, Outcome, Reply};
use firedrill_testkit::{ports, signals};
use rustix::process::Signal;
use tempfile::TempDir;

pub const SECOND: Duration = Duration::from_secs(1);

/// Servers r1 (the primary), r2, ... and Sentinels s1, s2, ...; killed on drop.
pub struct Group {
    processes: BTreeMap<String, Child>,
    pub ports: BTreeMap<String, u16>,
    data: TempDir,
    /// What to send before each command of [`Group::send`].
    pub greeting: &'static str,
}

/// Lines to add to the configuration files.
#[derive(Default)]
pub struct Extra<'a> {
    /// The program of the servers. Default: redis-server.
    pub program: &'a str,
    pub servers: &'a str,
    pub sentinels: &'a str,
    /// The host name of the primary in the Sentinels' configuration. Default: its address.
    pub host: &'a str,
}

impl Drop for Group {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Group {
    /// Returns `None` and prints a message if a program is not installed.
    pub fn start(servers: usize, sentinels: usize) -> Option<Group> {
        Group::with(servers, sentinels, TempDir::new().unwrap(), &Extra::default())
    }

    /// The processes run in the folder `data`, which may contain files for them.
    pub fn with(servers: usize, sentinels: usize, data: TempDir, extra: &Extra) -> Option<Group> {
        let server = if extra.program.is_empty() { "redis-server" } else { extra.program };
        let host = if extra.host.is_empty() { "127.0.0.1" } else { extra.host };
        for program in [server, "redis-sentinel"] {
            let found = Command::new(program).arg("--version").stdout(Stdio::null()).status();
            if found.is_err() {
                println!("skipped: {program} is not installed");
                return None;
            }
        }
        // The second half is for the cluster bus, whose default port may be above 65535.
        let ports = ports::several(2 * (servers + sentinels));
        let (ports, bus_ports) = ports.split_at(servers + sentinels);
        let mut group = Group { processes: [].into(), ports: [].into(), data, greeting: "" };
        for (i, port) in ports.iter().enumerate() {
            let sentinel = i >= servers;
            let name =
                if sentinel { format!("s{}", i - servers + 1) } else { format!("r{}", i + 1) };
            let setting = if sentinel { extra.sentinels } else { extra.servers };
            let with_tls = setting.contains("tls-cert-file");
            let port_option = if with_tls { "port 0\ntls-port" } else { "port" };
            let folder = group.folder();
            let mut config =
                format!("{port_option} {port}\nbind 127.0.0.1\ndir {folder}\n{setting}\n");
            config += &if sentinel {
                format!(
                    "sentinel monitor mymaster {host} {} {}\n\
                     sentinel down-after-milliseconds mymaster 500\n\
                     sentinel failover-timeout mymaster 3000\n",
                    ports[0],
                    sentinels / 2 + 1
                )
            } else {
                let role_options = if setting.contains("cluster-enabled") {
                    format!("cluster-port {}\ncluster-config-file {name}", bus_ports[i])
                } else if i > 0 {
                    format!("replicaof 127.0.0.1 {}", ports[0])
                } else {
                    String::new()
                };
                let storage = format!("save \"\"\ndbfilename {name}.rdb");
                format!("{storage}\nrepl-diskless-sync-delay 0\n{role_options}\n")
            };
            let file = format!("{}/{name}.conf", group.folder());
            std::fs::write(&file, config).unwrap();
            let program = if sentinel { "redis-sentinel" } else { server };
            let mut command = Command::new(program);
            command.arg(file).current_dir(folder).stdout(Stdio::null());
            group.processes.insert(name.clone(), command.spawn().unwrap());
            group.ports.insert(name, *port);
        }
        Some(group)
    }

    pub fn folder(&self) -> String {
        self.data.path().display().to_string()
    }

    /// Each node has both ports, as in a Compose project, but one of them is closed.
    pub fn inventory(&self) -> Inventory {
        let closed = ports::one();
        let sentinels = self.ports.keys().any(|name| name.starts_with('s'));
        let node = |(name, port): (&String, &u16)| {
            let setting = if name.starts_with('s') { "sentinel" } else { "client" };
            let mut endpoints = BTreeMap::new();
            for endpoint in ["client", "sentinel"] {
                let port = if endpoint == setting { *port } else { closed };
                if sentinels || endpoint == setting {
                    endpoints.insert(endpoint.to_string(), format!("127.0.0.1:{port}"));
                }
            }
            Node { id: name.as_str().into(), zone: "a".into(), endpoints }
        };
        Inventory::new(self.ports.iter().map(node).collect())
    }

    pub fn driver(&self, timeout: Duration) -> Redis {
        self.driver_with(Options::default(), timeout)
    }

    pub fn driver_with(&self, options: Options, timeout: Duration) -> Redis {
        Redis::new(&(&self.inventory()).into(), options, timeout, "test").unwrap()
    }

    /// Returns after the node has exited.
    pub fn kill(&mut self, node: &str) {
        let process = self.processes.get_mut(node).unwrap();
        process.kill().unwrap();
        process.wait().unwrap();
    }

    pub fn signal(&self, node: &str, signal: Signal) {
        signals::send(&self.processes[node], signal);
    }

    /// Sends a command to a node, and returns up to 4 KiB of the answer.
    pub fn send(&self, node: &str, command: &str) -> std::io::Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.ports[node]))?;
        stream.write_all(format!("{}{command}\r\n", self.greeting).as_bytes())?;
        let mut answer = [0; 4096];
        let length = stream.read(&mut answer)?;
        Ok(String::from_utf8_lossy(&answer[..length]).into_owned())
    }

    pub fn wait_until(&self, node: &str, command: &str, expected: &[&str]) {
        for _ in 0..300 {
            let answer = self.send(node, command).unwrap_or_default();
            if expected.iter().all(|output| answer.contains(output)) {
                return;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("{node} never said {expected:?} to {command}: {:?}", self.send(node, command));
    }
}

pub async fn ok(client: &mut Box<dyn Client>, call: Call) -> Reply {
    match client.invoke(&call).await {
        Outcome::Ok(reply) => reply,
        other => panic!("{call:?}: {other:?}"),
    }
}

/// Waits until the nodes report these states.
pub async fn member_statuses(driver: &Redis, expected: &str) {
    let mut output = String::new();
    for _ in 0..100 {
        let all = driver.member_statuses().await.unwrap();
        let text =
            all.iter().map(|(node, member_status)| format!("{node} {}", member_status.describe()));
        output = text.collect::<Vec<_>>().join(", ");
        if output == expected {
            return;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("the nodes say `{output}`, not `{expected}`");
}
