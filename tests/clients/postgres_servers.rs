//! Real PostgreSQL servers on loopback.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use firedrill::inventory::{Inventory, Node, NodeId};
use firedrill::workload::Model;
use firedrill::workload::client::postgres::{Login, Postgres};
use firedrill_testkit::ports;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

pub const SECOND: Duration = Duration::from_secs(1);

/// The user ID of `nobody`. PostgreSQL refuses to run as root, so tests that run as root start it with this ID.
const NOBODY: u32 = 65534;

/// A primary n1 and optionally its standby n2; stopped on drop.
pub struct Pair {
    programs: PathBuf,
    data: TempDir,
    pub ports: Vec<u16>,
    servers: Vec<Option<Child>>,
}

impl Drop for Pair {
    fn drop(&mut self) {
        (0..self.servers.len()).for_each(|place| self.crash(place));
    }
}

/// The folder that contains initdb. Debian does not put it on the PATH.
fn programs() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = versions.map(|v| v.path().join("bin")).collect();
    folders.sort();
    folders.extend(std::env::split_paths(&std::env::var_os("PATH")?));
    folders.into_iter().rfind(|f| f.join("initdb").exists() && f.join("pg_basebackup").exists())
}

impl Pair {
    /// Returns `None` and prints a message if PostgreSQL is not installed.
    pub fn start() -> Option<Pair> {
        let Some(programs) = programs() else {
            println!("skipped: PostgreSQL (initdb, pg_basebackup) is not installed");
            return None;
        };
        let data = TempDir::new().unwrap();
        if rustix::process::getuid().is_root() {
            std::os::unix::fs::chown(data.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        let mut pair = Pair { programs, data, ports: ports::several(2), servers: vec![None, None] };
        let folder = pair.folder(0);
        let options = ["--auth=trust", "--username=postgres", "--no-sync", "--encoding=UTF8"];
        pair.run("initdb", &[&["--pgdata", folder.to_str().unwrap()][..], &options].concat());
        let settings = "fsync = off\nunix_socket_directories = ''\nmax_connections = 50\n\
                        listen_addresses = '127.0.0.1'\nwal_keep_size = 64MB\n";
        let file = folder.join("postgresql.conf");
        let text = std::fs::read_to_string(&file).unwrap() + settings;
        std::fs::write(&file, text).unwrap();
        pair.serve(0);
        Some(pair)
    }

    fn folder(&self, place: usize) -> PathBuf {
        self.data.path().join(format!("n{}", place + 1))
    }

    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir(self.data.path()).stdin(Stdio::null()).stdout(Stdio::null());
        command.env("LC_ALL", "C.UTF-8").env_remove("PGOPTIONS");
        if rustix::process::getuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn run(&self, program: &str, arguments: &[&str]) {
        let output = self.command(program).args(arguments).output().unwrap();
        assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Starts a server, and waits until it accepts connections.
    pub fn serve(&mut self, place: usize) {
        let mut command = self.command("postgres");
        command.arg("-D").arg(self.folder(place)).arg("-p").arg(self.ports[place].to_string());
        self.servers[place] = Some(command.stderr(Stdio::null()).spawn().unwrap());
        let port = self.ports[place].to_string();
        for _ in 0..300 {
            let ready = self.command("pg_isready").args(["-h", "127.0.0.1", "-p", &port]).status();
            if ready.unwrap().success() {
                return;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("n{} never accepts connections", place + 1);
    }

    /// Starts n2 as a standby that streams from n1.
    pub fn follow(&mut self) {
        let to = self.folder(1);
        let port = self.ports[0].to_string();
        let from = ["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "--write-recovery-conf"];
        let how = ["--no-sync", "--checkpoint=fast", "-D", to.to_str().unwrap()];
        self.run("pg_basebackup", &[&from[..], &how].concat());
        self.serve(1);
    }

    /// Sends a signal to the process that accepts connections.
    pub fn signal(&self, place: usize, signal: Signal) {
        kill_process(Pid::from_child(self.servers[place].as_ref().unwrap()), signal).unwrap();
    }

    /// Simulates a crash. Returns after the server has exited.
    pub fn crash(&mut self, place: usize) {
        if let Some(mut server) = self.servers[place].take() {
            // On SIGQUIT, the server and its child processes exit without a regular shutdown. SIGKILL would leave the
            // children running.
            let _ = kill_process(Pid::from_child(&server), Signal::QUIT);
            let _ = server.wait();
        }
    }

    pub fn psql(&self, place: usize, statement: &str) {
        let port = self.ports[place].to_string();
        let to = ["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-v", "ON_ERROR_STOP=1"];
        self.run("psql", &[&to[..], &["-c", statement]].concat());
    }

    /// Writes a file into the data folder of n1, as its owner.
    pub fn write(&self, name: &str, content: &[u8]) {
        let file = self.folder(0).join(name);
        std::fs::write(&file, content).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
        if rustix::process::getuid().is_root() {
            std::os::unix::fs::chown(&file, Some(NOBODY), Some(NOBODY)).unwrap();
        }
    }

    /// Changes a setting of n1, such as `ssl = on`, and waits until new sessions have it.
    pub fn set(&self, setting: &str) {
        self.psql(0, &format!("ALTER SYSTEM SET {setting}"));
        self.psql(0, "SELECT pg_reload_conf()");
        let (name, value) = setting.split_once(" = ").unwrap();
        let value = value.trim_matches('\'');
        let check = format!("DO $$ BEGIN ASSERT current_setting('{name}') = '{value}'; END $$");
        let port = self.ports[0].to_string();
        for _ in 0..300 {
            let mut psql = self.command("psql");
            psql.args(["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-c", &check]);
            if psql.stderr(Stdio::null()).status().unwrap().success() {
                return;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("the server never has {setting}");
    }

    pub fn driver(&self, model: Model, timeout: Duration) -> Postgres {
        self.driver_with(Login::default(), model, timeout)
    }

    pub fn driver_with(&self, login: Login, model: Model, timeout: Duration) -> Postgres {
        let node = |(place, port): (usize, &u16)| Node {
            id: NodeId::new(format!("n{}", place + 1)),
            zone: "a".into(),
            endpoints: [("client".to_string(), format!("127.0.0.1:{port}"))].into(),
        };
        let inventory = Inventory::new(self.ports.iter().enumerate().map(node).collect());
        Postgres::new(&(&inventory).into(), login, model, 5, timeout, "test").unwrap()
    }
}
