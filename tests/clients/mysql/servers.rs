//! Real servers of MariaDB or MySQL on loopback.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use firedrill::inventory::NodeId;
use firedrill::workload::Model;
use firedrill::workload::client::mysql::{Login, Mysql};
use firedrill_core::address_book::AddressBook;
use firedrill_testkit::ports;
use firedrill_testkit::wait_up_to;
use tempfile::TempDir;

pub const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    Mariadb,
    Mysql,
}

impl Product {
    /// Returns the server's program. Prints a message if it is not installed.
    pub fn program(self) -> Option<PathBuf> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let folders = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
        let name = if self == Product::Mariadb { "mariadbd" } else { "mysqld" };
        // MariaDB also installs a link `mysqld`.
        let mut files = folders.filter_map(|folder| folder.join(name).canonicalize().ok());
        let found = files.find(|file| file.ends_with(name));
        if found.is_none() {
            let is_required = self == Product::Mariadb && std::env::var_os("CI").is_some();
            assert!(!is_required, "CI must install MariaDB");
            println!("skipped: {name} is not installed");
        }
        found
    }
}

/// The servers n1, n2, ...; killed on drop.
pub struct Servers {
    pub product: Product,
    program: PathBuf,
    pub data: TempDir,
    pub ports: Vec<u16>,
    /// The user that runs the servers, if the test runs as root.
    pub user: &'static str,
    processes: Vec<Option<Child>>,
}

impl Drop for Servers {
    fn drop(&mut self) {
        (0..self.ports.len()).for_each(|index| self.kill(index));
    }
}

impl Servers {
    /// Starts no server yet. `None`: the product is not installed.
    pub fn new(product: Product, count: usize) -> Option<Servers> {
        let program = product.program()?;
        let data = TempDir::new().unwrap();
        let processes = (0..count).map(|_| None).collect();
        Some(Servers {
            product,
            program,
            data,
            ports: ports::several(count),
            user: "root",
            processes,
        })
    }

    /// The data folder of a server.
    pub fn folder(&self, index: usize) -> PathBuf {
        self.data.path().join(format!("n{}/mariadb", index + 1))
    }

    fn command(&self, program: &Path, index: usize) -> Command {
        let mut command = Command::new(program);
        command.arg("--no-defaults").arg(format!("--datadir={}", self.folder(index).display()));
        command.args(rustix::process::getuid().is_root().then(|| format!("--user={}", self.user)));
        // A server that starts removes the temporary tables of others in the same folder.
        command.arg(format!("--tmpdir={}", self.folder(index).parent().unwrap().display()));
        command.arg(match self.product {
            Product::Mariadb => "--innodb-log-file-size=8M",
            Product::Mysql => "--mysqlx=0",
        });
        command.stdin(Stdio::null());
        command
    }

    /// Creates the data folder of a server, in which `root` has no password.
    fn install(&self, index: usize) {
        std::fs::create_dir_all(self.folder(index)).unwrap();
        for folder in self.folder(index).ancestors().take(3) {
            std::fs::set_permissions(folder, Permissions::from_mode(0o777)).unwrap();
        }
        let output = match self.product {
            Product::Mariadb => self
                .command("mariadb-install-db".as_ref(), index)
                .args(["--skip-test-db", "--auth-root-authentication-method=normal"])
                .output(),
            Product::Mysql => {
                self.command(&self.program, index).arg("--initialize-insecure").output()
            }
        };
        stdout(output.unwrap()).unwrap();
    }

    /// Starts a server with these further options, and waits until it answers.
    pub fn start(&mut self, index: usize, options: &[&str]) {
        if !self.folder(index).exists() {
            self.install(index);
        }
        let log = self.data.path().join(format!("n{}.log", index + 1));
        let mut command = self.command(&self.program, index);
        command.args(["--bind-address=127.0.0.1", "--socket=server.sock", "--log-bin=log"]);
        command.arg(format!("--port={}", self.ports[index]));
        command.arg(format!("--server-id={}", index + 1)).args(options);
        command.stdout(Stdio::null()).stderr(std::fs::File::create(&log).unwrap());
        self.processes[index] = Some(command.spawn().unwrap());
        wait_up_to(120 * SECOND, "the server answers", || {
            let has_exited = self.processes[index].as_mut().unwrap().try_wait().unwrap().is_some();
            assert!(!has_exited, "{}", std::fs::read_to_string(&log).unwrap());
            self.try_sql(index, "SELECT 1").map(drop)
        });
    }

    pub fn kill(&mut self, index: usize) {
        if let Some(mut process) = self.processes[index].take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    fn try_sql(&self, index: usize, statements: &str) -> Result<String, String> {
        let mut client = Command::new("mariadb");
        client.args(["--no-defaults", "--host=127.0.0.1", "--user=root", "--skip-column-names"]);
        client.arg(format!("--port={}", self.ports[index])).args(["--execute", statements]);
        stdout(client.output().unwrap())
    }

    /// Runs statements as `root`, and returns their rows.
    pub fn sql(&self, index: usize, statements: &str) -> String {
        self.try_sql(index, statements).unwrap_or_else(|error| panic!("{statements}: {error}"))
    }

    /// Makes a server the replica of another one, without `read_only`.
    pub fn follow(&self, index: usize, source: usize) {
        let port = self.ports[source];
        let change = match self.product {
            Product::Mariadb => format!(
                "CHANGE MASTER TO master_host = '127.0.0.1', master_port = {port}, \
                 master_user = 'root', master_use_gtid = slave_pos"
            ),
            Product::Mysql => format!(
                "CHANGE REPLICATION SOURCE TO source_host = '127.0.0.1', source_port = {port}, \
                 source_user = 'root', source_auto_position = {}",
                self.sql(index, "SELECT @@gtid_mode = 'ON'")
            ),
        };
        self.sql(index, &format!("STOP REPLICA; {change}; START REPLICA"));
    }

    /// A driver for all servers.
    pub fn driver(&self, login: Login, model: Model) -> Mysql {
        driver(&self.ports, login, model, 20 * SECOND)
    }
}

/// A driver for the nodes n1, n2, ... at these ports.
pub fn driver(ports: &[u16], login: Login, model: Model, timeout: Duration) -> Mysql {
    let node = |(port, number)| (NodeId::new(format!("n{number}")), format!("127.0.0.1:{port}"));
    let book: AddressBook = ports.iter().zip(1..).map(node).collect();
    Mysql::new(&book, login, model, 5, timeout, "it's a \\ test").unwrap()
}

fn stdout(output: Output) -> Result<String, String> {
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_string();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}
