//! A separate Docker engine for a test, in its own network namespace. A test can restart it during a drill or connect
//! to it over TLS, without any effect on the machine's engine and network.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::{ENGINE, make_image, try_docker};
use crate::{Home, RunningProcess, eventually};

/// The engine's TLS port in its namespace.
const PORT: u16 = 2376;

#[derive(Debug)]
pub struct Engine {
    folder: tempfile::TempDir,
    options: Vec<String>,
    /// Keeps the namespace open while the engine is down.
    holder: Child,
    engine: Option<Child>,
}

impl Engine {
    /// Returns `None` and prints the reason if this machine cannot run a second engine; in CI, it fails.
    pub fn start(options: &[&str]) -> Option<Engine> {
        if let Err(reason) = check_requirements() {
            assert!(
                std::env::var("CI").as_deref() != Ok("true"),
                "CI must start an engine: {reason}"
            );
            println!("skipped: {reason}");
            return None;
        }
        let folder = tempfile::tempdir().unwrap();
        let holder = Command::new("unshare").args(["--net", "sleep", "infinity"]).spawn().unwrap();
        let options = options.iter().map(|o| o.to_string()).collect();
        let mut engine = Engine { folder, options, holder, engine: None };
        eventually("the namespace is there", || {
            let namespace = |path_of: &str| fs::read_link(format!("/proc/{path_of}/ns/net"));
            if namespace("self").ok() != namespace(&engine.holder.id().to_string()).ok() {
                Ok(())
            } else {
                Err("still the test's".into())
            }
        });
        let up = engine.inside("ip").args(["link", "set", "lo", "up"]).status().unwrap();
        assert!(up.success());
        engine.select();
        engine.up();
        make_image();
        Some(engine)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Selects this engine for the Docker clients of the current thread.
    pub fn select(&self) {
        let socket = format!("unix://{}", self.path("docker.sock").display());
        self.select_with(&[("DOCKER_HOST", &socket)]);
    }

    /// Sets the variables by which the Docker clients of the current thread find their engine.
    pub fn select_with(&self, variables: &[(&str, &str)]) {
        let owned = variables.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        ENGINE.set(owned);
    }

    /// Makes the drill connect over TLS, with the certificates in this folder. Docker's own client still uses the
    /// socket.
    pub fn over_tls(&self, mut drill: Command, certificates: &Path) -> Command {
        drill.env("DOCKER_HOST", format!("tcp://127.0.0.1:{PORT}"));
        drill.env("DOCKER_TLS_VERIFY", "1").env("DOCKER_CERT_PATH", certificates);
        drill
    }

    /// The engine's options for TLS.
    pub fn tls_options(certificates: &Path) -> Vec<String> {
        let path_of = |name: &str| certificates.join(name).display().to_string();
        vec![
            format!("--host=tcp://127.0.0.1:{PORT}"),
            "--tlsverify".into(),
            format!("--tlscacert={}", path_of("ca.pem")),
            format!("--tlscert={}", path_of("server.pem")),
            format!("--tlskey={}", path_of("server-key.pem")),
        ]
    }

    /// A command that runs in the engine's namespace.
    pub fn inside(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.holder.id())).arg(program);
        command
    }

    /// A firedrill command in the engine's namespace, from which clients can reach the nodes.
    pub fn firedrill(&self, home: &Home, arguments: &str) -> Command {
        let plain = home.command(arguments);
        let mut command = self.inside(plain.get_program().to_str().unwrap());
        command.args(plain.get_args()).stdin(Stdio::null());
        command.current_dir(plain.get_current_dir().unwrap());
        for (name, value) in plain.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.envs(ENGINE.with_borrow(Clone::clone));
        command
    }

    pub fn drill(&self, home: &Home) -> RunningProcess {
        home.start_command(self.firedrill(home, "run s.yaml -v"))
    }

    pub fn up(&mut self) {
        let mut command =
            self.inside(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/lab/tune-go-runtime"));
        command.arg("dockerd");
        let path_of = |name: &str| self.path(name).display().to_string();
        command.arg(format!("--host=unix://{}", path_of("docker.sock")));
        command.args(["--data-root", &path_of("data"), "--exec-root", &path_of("exec")]);
        command.args(["--pidfile", &path_of("pid"), "--iptables=false", "--bridge=none"]);
        let log = File::options().append(true).create(true).open(self.path("log")).unwrap();
        command.args(&self.options).stdout(log.try_clone().unwrap()).stderr(log);
        self.engine = Some(command.spawn().unwrap());
        eventually("the engine answers", || {
            if try_docker("version").status.success() {
                Ok(())
            } else {
                Err(fs::read_to_string(self.path("log")).unwrap())
            }
        });
    }

    /// Stops the engine and waits until it has exited.
    pub fn down(&mut self) {
        let Some(mut engine) = self.engine.take() else { return };
        let pid = Pid::from_raw(engine.id().cast_signed()).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        engine.wait().unwrap();
    }

    pub fn restart(&mut self) {
        self.down();
        self.up();
    }
}

/// Returns the reason if no engine can be started here.
fn check_requirements() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("an engine of the test's own needs root".into());
    }
    for program in ["dockerd", "docker", "nsenter", "unshare", "ip"] {
        if Command::new(program).arg("--version").output().is_err() {
            return Err(format!("`{program}` is not installed"));
        }
    }
    Ok(())
}

impl Drop for Engine {
    fn drop(&mut self) {
        let left = try_docker("ps --all --quiet").stdout;
        for id in String::from_utf8_lossy(&left).lines() {
            try_docker(&format!("rm --force {id}"));
        }
        self.down();
        let _ = self.holder.kill();
        let _ = self.holder.wait();
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let is_inside = |line: &&str| line.contains(&*self.folder.path().to_string_lossy());
        for mount in mounts.lines().filter(is_inside).filter_map(|l| l.split(' ').nth(1)) {
            let _ = Command::new("umount").arg("--lazy").arg(mount).status();
        }
    }
}
