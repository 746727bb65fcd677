//! A Docker engine on another host, whose container addresses the runner cannot reach: `tests/lab/remote-engine` starts
//! it in a network of its own.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::{ENGINE, make_image};
use crate::{Home, RunningProcess};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/lab/remote-engine");

#[derive(Debug)]
pub struct Remote {
    folder: PathBuf,
    /// Removed last.
    _parent: tempfile::TempDir,
}

impl Remote {
    /// Returns `None` and prints the reason if this machine cannot run such an engine; in CI, it fails. Then the Docker
    /// clients of this thread use the engine, over its socket.
    pub fn start(options: &[&str]) -> Option<Remote> {
        if let Err(reason) = check_requirements() {
            assert!(
                std::env::var("CI").as_deref() != Ok("true"),
                "CI must start an engine: {reason}"
            );
            println!("skipped: {reason}");
            return None;
        }
        let parent = tempfile::tempdir().unwrap();
        let remote = Remote { folder: parent.path().join("engine"), _parent: parent };
        let owner = std::process::id().to_string();
        let mut up = Command::new(SCRIPT);
        up.arg("up").arg(&remote.folder).arg(owner).args(options).stdin(Stdio::null());
        let out = up.output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        let socket = format!("unix://{}", remote.path("docker.sock").display());
        ENGINE.set(vec![("DOCKER_HOST".into(), socket)]);
        make_image();
        Some(remote)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Starts a drill on the host `from`, which is `runner` or `engine`. It finds the engine by these variables only.
    pub fn drill(&self, from: &str, home: &Home, variables: &[(&str, &str)]) -> RunningProcess {
        let plain = home.command("run s.yaml -v");
        let mut command = self.on_host(from, plain.get_program());
        command.args(plain.get_args()).current_dir(plain.get_current_dir().unwrap());
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("{}:{path}", self.path("bin").display()));
        command.env("HOME", home.path("."));
        for (name, value) in plain.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        for name in ["DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "XDG_RUNTIME_DIR"] {
            command.env_remove(name);
        }
        command.envs(variables.iter().copied());
        home.start_command(command)
    }

    /// A command in the network of one host, without the sockets of this machine's own engines.
    pub fn on_host(&self, host: &str, program: impl AsRef<OsStr>) -> Command {
        let namespace = std::fs::read_to_string(self.path(host)).unwrap();
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", namespace.trim()));
        command.args(["unshare", "--mount", "--propagation", "private", "sh", "-c"]);
        command.args(["mount -t tmpfs none /run && exec \"$@\"", "sh"]).arg(program);
        command.stdin(Stdio::null());
        command
    }
}

/// Returns the reason if no engine can be started here.
fn check_requirements() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("an engine of the test's own needs root".into());
    }
    let needed =
        ["dockerd", "docker", "iptables", "ip", "nsenter", "openssl", "/usr/sbin/sshd", "podman"];
    for program in needed {
        if Command::new(program).arg("--version").output().is_err() {
            return Err(format!("`{program}` is not installed"));
        }
    }
    Ok(())
}

impl Drop for Remote {
    fn drop(&mut self) {
        let _ = Command::new(SCRIPT).arg("down").arg(&self.folder).status();
    }
}
