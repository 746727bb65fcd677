//! Finds the Docker engine as Docker's own client does: `DOCKER_HOST`, `DOCKER_CONTEXT`, the context that `docker
//! context use` has set, and then the local socket. Without a local socket, it looks for those of rootless Docker,
//! Docker Desktop and Podman.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::error::{ContextDefect, ContextError};

/// The socket of an engine that runs as root.
const SOCKET: &str = "/var/run/docker.sock";
/// Docker's name for the settings without a context.
const NO_CONTEXT: &str = "default";

/// The address of an engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The address, as in `DOCKER_HOST`.
    pub host: String,
    /// The folder with `ca.pem`, `cert.pem` and `key.pem`, if the connection uses TLS.
    pub certificates: Option<PathBuf>,
    /// The setting that contains the address, for messages.
    pub source: String,
    /// Whether Docker's client finds this address without help.
    pub is_default: bool,
    /// Whether it comes from a Docker context.
    pub is_context: bool,
}

/// Returns the engine's address. `engine` is the address in the scenario, which has priority over the environment.
pub fn find(engine: Option<&str>) -> Result<Address, ContextError> {
    let variable = |name: &str| std::env::var(name).ok();
    Settings { variable: &variable, exists: &|path| path.exists() }.find(engine)
}

/// Returns the Docker context that an address such as `context://east` names.
pub fn context_of(address: &str) -> Option<&str> {
    address.strip_prefix(firedrill_scenario::Docker::CONTEXT_SCHEME)
}

/// The settings of Docker's client.
struct Settings<'a> {
    variable: &'a dyn Fn(&str) -> Option<String>,
    /// Whether a socket exists.
    exists: &'a dyn Fn(&Path) -> bool,
}

/// The relevant part of `config.json`.
#[derive(Deserialize)]
struct Config {
    #[serde(rename = "currentContext")]
    current: Option<String>,
}

/// The relevant part of a context's `meta.json`.
#[derive(Deserialize)]
struct Context {
    #[serde(rename = "Endpoints", default)]
    endpoints: Endpoints,
}

#[derive(Default, Deserialize)]
struct Endpoints {
    docker: Option<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    #[serde(rename = "Host", default)]
    host: String,
    #[serde(rename = "SkipTLSVerify", default)]
    unverified: bool,
}

impl Settings<'_> {
    fn find(&self, engine: Option<&str>) -> Result<Address, ContextError> {
        if let Some(name) = engine.and_then(context_of) {
            let address = match name {
                NO_CONTEXT => self.local(),
                name => self.of_context(name, "the scenario")?,
            };
            return Ok(Address { is_default: false, ..address });
        }
        if let Some(host) = engine {
            return Ok(self.with_tls(&with_scheme(host), "`engine` in the scenario", false));
        }
        if let Some(host) = self.set("DOCKER_HOST") {
            return Ok(self.with_tls(&with_scheme(&host), "DOCKER_HOST", true));
        }
        let (context, source) = match self.set("DOCKER_CONTEXT") {
            Some(name) => (Some(name), "DOCKER_CONTEXT".to_string()),
            None => {
                let file = self.folder().map(|folder| folder.join("config.json"));
                let source = file.as_ref().map(|file| file.display().to_string());
                (file.and_then(|file| current(&file)), source.unwrap_or_default())
            }
        };
        match context.filter(|name| name != NO_CONTEXT) {
            Some(name) => self.of_context(&name, &source),
            None => Ok(self.local()),
        }
    }

    /// Returns a variable's value. Docker's client ignores empty ones.
    fn set(&self, name: &str) -> Option<String> {
        (self.variable)(name).filter(|value| !value.is_empty())
    }

    /// Returns the folder with the settings of Docker's client.
    fn folder(&self) -> Option<PathBuf> {
        let home = || Some(PathBuf::from(self.set("HOME")?).join(".docker"));
        self.set("DOCKER_CONFIG").map(PathBuf::from).or_else(home)
    }

    fn with_tls(&self, host: &str, source: &str, is_default: bool) -> Address {
        let over_tcp = !host.starts_with("unix:") && !host.starts_with("ssh:");
        let by_tls = self.set("DOCKER_TLS_VERIFY").is_some() || host.starts_with("https:");
        let folder = || self.set("DOCKER_CERT_PATH").map(PathBuf::from).or_else(|| self.folder());
        let folder = (over_tcp && by_tls).then(folder).flatten();
        let certificates = folder.and_then(|folder| std::path::absolute(folder).ok());
        Address {
            host: host.into(),
            certificates,
            source: source.into(),
            is_default,
            is_context: false,
        }
    }

    fn of_context(&self, name: &str, source: &str) -> Result<Address, ContextError> {
        let contexts = self.folder().unwrap_or_default().join("contexts");
        let id: String = Sha256::digest(name).iter().map(|byte| format!("{byte:02x}")).collect();
        let file = contexts.join("meta").join(&id).join("meta.json");
        let invalid = |defect| ContextError {
            name: name.into(),
            setting: source.into(),
            file: file.clone(),
            defect,
        };
        let text = std::fs::read_to_string(&file).map_err(|e| invalid(e.into()))?;
        let context: Context = serde_json::from_str(&text).map_err(|e| invalid(e.into()))?;
        let endpoint = context.endpoints.docker.filter(|endpoint| !endpoint.host.is_empty());
        let endpoint = endpoint.ok_or_else(|| invalid(ContextDefect::NoAddress))?;
        let folder = contexts.join("tls").join(&id).join("docker");
        let certificates = folder.join("ca.pem").exists().then_some(folder);
        if endpoint.unverified && !endpoint.host.starts_with("unix:") {
            return Err(invalid(ContextDefect::Unverified));
        }
        let source = format!("Docker context `{name}`, set in {source}");
        Ok(Address {
            host: endpoint.host,
            certificates,
            source,
            is_default: true,
            is_context: true,
        })
    }

    /// Returns the first local socket that exists, or else the standard one.
    fn local(&self) -> Address {
        let home = self.set("HOME").map(PathBuf::from);
        let runtime = self.set("XDG_RUNTIME_DIR").map(PathBuf::from);
        let others = [
            runtime.as_ref().map(|folder| folder.join("docker.sock")),
            home.map(|home| home.join(".docker/desktop/docker.sock")),
            runtime.map(|folder| folder.join("podman/podman.sock")),
            Some(PathBuf::from("/run/podman/podman.sock")),
        ];
        let exists = |path: &PathBuf| (self.exists)(path);
        let other = if (self.exists)(Path::new(SOCKET)) {
            None
        } else {
            others.into_iter().flatten().find(exists)
        };
        let is_default = other.is_none();
        let socket = other.unwrap_or_else(|| SOCKET.into());
        let host = format!("unix://{}", socket.display());
        Address {
            host,
            certificates: None,
            source: "the local socket".into(),
            is_default,
            is_context: false,
        }
    }
}

/// Completes an address as Docker's client does: `docker:2375` is `tcp://docker:2375`, and `:2375` is on this machine.
fn with_scheme(host: &str) -> String {
    match host {
        full if full.contains("://") => full.into(),
        port if port.starts_with(':') => format!("tcp://localhost{port}"),
        host => format!("tcp://{host}"),
    }
}

/// Returns the context that `docker context use` has set. Like Docker's client, ignores a file that it cannot read.
fn current(file: &Path) -> Option<String> {
    let config: Config = serde_json::from_str(&std::fs::read_to_string(file).ok()?).ok()?;
    config.current.filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ID that Docker gives to a context with the name `remote`.
    const REMOTE: &str = "b71199ebd070b36beab7317920c2c2f1d777df8d05e5527d8458fda57cb17a7a";

    /// Returns `HOST SOURCE`, or the error.
    fn found(home: &Path, variables: &[(&str, &str)], sockets: &[&str]) -> String {
        let home = home.display().to_string();
        let variable = |name: &str| {
            let set = variables.iter().find(|(key, _)| *key == name);
            set.map(|(_, value)| value.to_string())
                .or_else(|| (name == "HOME").then(|| home.clone()))
        };
        let exists = |path: &Path| sockets.iter().any(|socket| path == Path::new(socket));
        match (Settings { variable: &variable, exists: &exists }).find(None) {
            Ok(found) => format!("{} {}", found.host, found.source).replace(&home, "~"),
            Err(why) => why.to_string().replace(&home, "~"),
        }
    }

    fn write(file: &Path, text: &str) {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }

    #[test]
    fn variable_overrides_context_and_context_overrides_socket() {
        let home = tempfile::tempdir().unwrap();
        let docker = home.path().join(".docker");
        let meta = r#"{"Name": "remote", "Endpoints": {"docker": {"Host": "ssh://me@there"}}}"#;
        write(&docker.join("contexts/meta").join(REMOTE).join("meta.json"), meta);
        let local = "unix:///var/run/docker.sock the local socket";
        let host = ("DOCKER_HOST", "tcp://docker:2375");
        let context = ("DOCKER_CONTEXT", "remote");
        assert_eq!(found(home.path(), &[], &[]), local);
        assert_eq!(found(home.path(), &[host, context], &[]), "tcp://docker:2375 DOCKER_HOST");
        for (host, full) in [("docker:2375", "tcp://docker:2375"), (":1", "tcp://localhost:1")] {
            assert_eq!(
                found(home.path(), &[("DOCKER_HOST", host)], &[]),
                format!("{full} DOCKER_HOST")
            );
        }
        let by_variable = "ssh://me@there Docker context `remote`, set in DOCKER_CONTEXT";
        assert_eq!(found(home.path(), &[("DOCKER_HOST", ""), context], &[]), by_variable);
        write(&docker.join("config.json"), r#"{"auths": {}, "currentContext": "remote"}"#);
        let by_file = "ssh://me@there Docker context `remote`, set in ~/.docker/config.json";
        assert_eq!(found(home.path(), &[], &[]), by_file);
        assert_eq!(found(home.path(), &[("DOCKER_CONTEXT", "default")], &[]), local);
        let missing = found(home.path(), &[("DOCKER_CONTEXT", "other")], &[]);
        assert!(missing.starts_with("Docker context `other`, which is set in"), "{missing}");
    }

    #[test]
    fn other_sockets_are_used_only_without_the_standard_one() {
        let home = Path::new("/nowhere");
        let runtime = [("XDG_RUNTIME_DIR", "/run/user/7")];
        let podman = "/run/user/7/podman/podman.sock";
        assert!(found(home, &runtime, &[podman]).starts_with(&format!("unix://{podman} ")));
        assert!(found(home, &runtime, &[podman, SOCKET]).starts_with(&format!("unix://{SOCKET} ")));
    }

    #[test]
    fn certificates_are_used_over_tcp_only() {
        let variable = |name: &str| match name {
            "DOCKER_TLS_VERIFY" => Some("1".to_string()),
            "DOCKER_CERT_PATH" => Some("/certs".to_string()),
            _ => None,
        };
        let settings = Settings { variable: &variable, exists: &|_| false };
        let of = |host| settings.find(Some(host)).unwrap().certificates;
        assert_eq!(of("tcp://there:2376"), Some("/certs".into()));
        assert_eq!((of("unix:///a.sock"), of("ssh://there")), (None, None));
    }
}
