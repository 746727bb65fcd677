//! A Compose project that the drill creates. firedrill reads its services while planning, and starts it with `docker
//! compose` or with Debian's `docker-compose` 1.29, whichever is installed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use serde::Deserialize;
use serde_json::Value;

use super::compose_output::{self, as_text};
use super::engine::{self, words};
use super::isolate::{Isolated, isolate};
use super::moves::{Moves, PinnedPorts};
use super::occupied::Occupied;
use firedrill_agent::process;
use firedrill_target::TargetError;

/// A Compose project that the drill creates.
#[derive(Debug, Clone)]
pub struct Compose {
    /// The program and its first arguments.
    program: Vec<String>,
    /// Whether the program is Compose 1.
    is_legacy: bool,
    /// The first file. Paths in all files are relative to its folder.
    file: PathBuf,
    /// The files that Compose merges into it.
    overrides: Vec<PathBuf>,
    /// The active profiles. Empty: those of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// The host ports that the scenario relies on.
    pub pinned: PinnedPorts,
    engine: Option<String>,
    /// Whether the user named no services. Then every service is a node, except those that end by themselves.
    pub all: bool,
    /// The Compose file with all paths and variables resolved, once it has been read.
    model: Arc<OnceLock<Value>>,
    /// Allows one Compose command at a time, so that a project is not removed while it is still starting.
    turn: Arc<Mutex<()>>,
}

/// A service of the Compose file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// How many containers it has.
    pub containers: u32,
    /// The labels of its containers.
    pub labels: BTreeMap<String, String>,
    /// Whether another service waits for it to complete, as for a migration.
    pub ends: bool,
    /// The service whose network namespace it joins.
    pub joins: Option<String>,
}

#[derive(Deserialize)]
struct Config {
    #[serde(default)]
    services: BTreeMap<String, RawService>,
}

impl Config {
    /// The service whose network namespace this one joins.
    fn joined_by(&self, service: &RawService) -> Option<String> {
        let (kind, name) = service.network_mode.as_deref()?.split_once(':')?;
        let is_joined = |(key, other): &(&String, &RawService)| match kind {
            "service" => *key == name,
            _ => other.container_name.as_deref() == Some(name),
        };
        self.services.iter().find(is_joined).map(|(key, _)| key.clone())
    }
}

#[derive(Deserialize)]
struct RawService {
    #[serde(default)]
    labels: Labels,
    scale: Option<u32>,
    #[serde(default)]
    deploy: Deploy,
    #[serde(default)]
    depends_on: Value,
    network_mode: Option<String>,
    container_name: Option<String>,
}

impl RawService {
    /// Whether this service starts only after `service` has completed successfully.
    fn waits_for_end(&self, service: &str) -> bool {
        self.depends_on[service]["condition"] == "service_completed_successfully"
    }
}

#[derive(Default, Deserialize)]
struct Deploy {
    replicas: Option<u32>,
}

/// `docker compose config` prints labels as a mapping, even if the file has a list. Values may be numbers or
/// booleans.
#[derive(Default, Deserialize)]
#[serde(transparent)]
struct Labels(BTreeMap<String, serde_json::Value>);

impl Compose {
    /// Returns the project of these Compose files. `all`: the user named no services. Fails if a file or Compose is
    /// missing.
    pub fn of(
        files: &[PathBuf],
        engine: Option<String>,
        all: bool,
    ) -> Result<Compose, TargetError> {
        let other = |why: String| TargetError::Other(why);
        let mut files = files.iter().map(|file| {
            std::fs::canonicalize(file)
                .map_err(|e| other(format!("compose file {}: {e}", file.display())))
        });
        let file = files.next().ok_or_else(|| other("`compose` names no file".into()))??;
        let overrides = files.collect::<Result<_, _>>()?;
        let candidates = [vec!["docker", "compose"], vec!["docker-compose"]];
        let found = candidates.into_iter().find_map(|argv| Some((version(&argv)?, argv)));
        let (version, program) = found.ok_or_else(|| {
            other(
                "neither `docker compose` nor `docker-compose` is installed: install Docker's \
                 Compose plugin (package docker-compose-plugin or docker-compose)"
                    .into(),
            )
        })?;
        let program = program.into_iter().map(String::from).collect();
        let is_legacy = version.starts_with("docker-compose version 1.");
        let (profiles, pinned, model, turn) = Default::default();
        Ok(Compose {
            program,
            is_legacy,
            file,
            overrides,
            profiles,
            pinned,
            engine,
            all,
            model,
            turn,
        })
    }

    /// The services of the file, sorted by name.
    pub fn services(&self) -> Result<Vec<Service>, TargetError> {
        let config = Config::deserialize(self.model()?).map_err(|e| self.unclear(&e))?;
        let service = |(name, raw): (&String, &RawService)| Service {
            name: name.clone(),
            containers: raw.scale.or(raw.deploy.replicas).unwrap_or(1),
            labels: raw.labels.0.iter().map(|(k, v)| (k.clone(), as_text(v))).collect(),
            ends: config.services.values().any(|other| other.waits_for_end(name)),
            joins: config.joined_by(raw),
        };
        Ok(config.services.iter().map(service).collect())
    }

    /// The services that are nodes if the scenario names none: all except those that end by themselves, and those that
    /// join the network namespace of another.
    pub fn lasting(&self) -> Result<Vec<String>, TargetError> {
        let services = self.services()?.into_iter().filter(|s| !s.ends && s.joins.is_none());
        Ok(services.map(|service| service.name).collect())
    }

    /// The merged Compose files with all paths and variables resolved, and only the services of active profiles.
    fn model(&self) -> Result<&Value, TargetError> {
        if self.model.get().is_none() {
            let files = [&self.file].into_iter().chain(&self.overrides);
            let mut argv = self.program.clone();
            argv.extend(files.flat_map(|file| ["--file".into(), file.display().to_string()]));
            argv.extend(self.profiles.iter().map(|profile| format!("--profile={profile}")));
            argv.push("config".into());
            let output = self.run_command(&mut command(&argv), &argv)?;
            let text = String::from_utf8_lossy(&output.stdout);
            let mut model = compose_output::parse(&text).map_err(|e| self.unclear(&e))?;
            let active = self.is_legacy.then(|| self.active_profiles());
            select(&mut model, active.as_deref(), &self.profiles)
                .map_err(|why| TargetError::Other(format!("{}: {why}", self.file.display())))?;
            let _ = self.model.set(model); // another thread may have set the same model
        }
        self.model.get().ok_or_else(|| self.unclear(&"it was not read"))
    }

    /// The profiles that Compose 1 would start. It prints the services of all profiles.
    fn active_profiles(&self) -> Vec<String> {
        if !self.profiles.is_empty() {
            return self.profiles.clone();
        }
        let of_file = || {
            let text = std::fs::read_to_string(self.file.with_file_name(".env")).ok()?;
            let mut lines = text.lines().rev().map(|line| line.trim_start_matches("export "));
            let value = lines.find_map(|line| line.strip_prefix("COMPOSE_PROFILES="))?;
            Some(value.trim().trim_matches(['"', '\'']).to_string())
        };
        let list = std::env::var("COMPOSE_PROFILES").ok().or_else(of_file).unwrap_or_default();
        list.split(',').map(String::from).collect()
    }

    fn unclear(&self, why: &dyn std::fmt::Display) -> TargetError {
        TargetError::Other(format!("{}: unexpected output: {why}", self.file.display()))
    }

    /// Returns the project that the drill starts in place of the user's. It shares no volume, network, container
    /// name, host port or image name with anything else. Fails if the project can only run on data that another
    /// container is writing. If no engine answers, no container is running.
    pub(super) async fn isolated(&self) -> Result<Isolated, TargetError> {
        let engine = self.engine.as_deref();
        let occupied = match engine::connect(engine).await {
            Ok(api) => {
                Occupied::at(&api, engine).await.map_err(|e| TargetError::Other(words(&e)))?
            }
            Err(_) => Occupied::default(),
        };
        isolate(self.model()?.clone(), &occupied, &self.pinned, engine::is_local(engine))
            .map_err(|why| TargetError::Other(format!("{}: {why}", self.file.display())))
    }

    /// Returns the ports and addresses that would differ from the file if the drill started now.
    pub async fn moves(&self) -> Result<Moves, TargetError> {
        Ok(self.isolated().await?.moves)
    }

    /// Whether a service can write to a folder of the host, where its data outlives the drill.
    pub async fn writes_to_host(&self) -> Result<bool, TargetError> {
        Ok(self.isolated().await?.writes_to_host)
    }

    /// Returns notes for the user before the project starts: the folders that it writes to, and differences from the
    /// file. Fails if the project cannot run without affecting other containers.
    pub async fn notes(&self) -> Result<Vec<String>, TargetError> {
        let mut notes = self.isolated().await?.notes;
        let files = ["override.yaml", "override.yml"].map(|end| self.file.with_extension(end));
        let unused = files.iter().filter_map(|file| std::fs::canonicalize(file).ok());
        notes.extend(unused.filter(|file| !self.overrides.contains(file)).map(|file| {
            format!("{} is not used; to merge it, list both files in `compose`", file.display())
        }));
        Ok(notes)
    }

    /// Creates and starts all containers, and returns before they are ready. Compose runs through `guard`, the
    /// firedrill binary, which stops it from creating more containers if the runner dies.
    pub(super) fn up(
        &self,
        project: &str,
        isolated: &Isolated,
        guard: &Path,
    ) -> Result<(), TargetError> {
        let folder = self.file.parent().unwrap_or(Path::new("/")).to_string_lossy();
        // Pass the model on standard input: it contains the values of variables, which may be secret.
        let file = ["--file", "-", "--project-directory", &folder, "--project-name", project];
        let argv = self.argv(&[&file[..], &["up", "--detach", "--no-color"]].concat());
        let mut command = process::guarded(guard, &argv).map_err(TargetError::platform)?;
        apart(&mut command).stdin(input(&isolated.model).map_err(|e| self.unclear(&e))?);
        self.run_command(&mut command, &argv).map(drop)
    }

    /// Waits until no Compose command of this project is running, so that all containers that it created can be found
    /// and removed.
    pub fn settle(&self) {
        drop(self.turn.lock().unwrap_or_else(PoisonError::into_inner));
    }

    fn argv(&self, arguments: &[&str]) -> Vec<String> {
        let arguments = arguments.iter().map(|argument| argument.to_string());
        self.program.iter().cloned().chain(arguments).collect()
    }

    fn run_command(&self, command: &mut Command, argv: &[String]) -> Result<Output, TargetError> {
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        let shown = argv.join(" ");
        command.envs(engine::environment(self.engine.as_deref()));
        let output = command.output();
        let output = output.map_err(|e| TargetError::Other(format!("`{shown}`: {e}")))?;
        if output.status.success() {
            return Ok(output);
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let last: Vec<&str> = said.lines().filter(|l| !l.trim().is_empty()).collect();
        let last = last.get(last.len().saturating_sub(8)..).unwrap_or_default().join("\n  ");
        Err(TargetError::Other(format!("`{shown}` failed ({}):\n  {last}", output.status)))
    }
}

/// Writes a model to an anonymous in-memory file. JSON is valid YAML.
fn input(model: &Value) -> std::io::Result<Stdio> {
    let flags = rustix::fs::MemfdFlags::CLOEXEC;
    let mut file = File::from(rustix::fs::memfd_create("firedrill-compose", flags)?);
    serde_json::to_writer(&mut file, model)?;
    file.rewind()?;
    Ok(file.into())
}

fn command(argv: &[String]) -> Command {
    let mut words = argv.iter();
    let mut command = Command::new(words.next().map_or("", String::as_str));
    apart(command.args(words));
    command
}

/// Runs the command in a process group of its own, so that Ctrl-C in the terminal reaches only the runner.
fn apart(command: &mut Command) -> &mut Command {
    use std::os::unix::process::CommandExt;
    command.stdin(std::process::Stdio::null()).process_group(0)
}

/// The version text of a Compose program, if it is installed.
fn version(argv: &[&str]) -> Option<String> {
    let argv: Vec<String> = argv.iter().chain(&["version"]).map(|a| a.to_string()).collect();
    let output = command(&argv).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Removes the services whose profiles are all inactive, and the profiles of the others, so that they always start.
/// `active` is `None` if Compose has already removed these services. Fails if a `required` profile has no service.
fn select(model: &mut Value, active: Option<&[String]>, required: &[String]) -> Result<(), String> {
    let Some(Value::Object(services)) = model.get_mut("services") else { return Ok(()) };
    let mut known = vec!["*".to_string()];
    services.retain(|_, service| {
        let own = service.as_object_mut().and_then(|service| service.remove("profiles"));
        let own: Vec<String> =
            own.iter().filter_map(Value::as_array).flatten().map(as_text).collect();
        known.extend(own.iter().cloned());
        let is_active = |profile: &String| profile == "*" || own.contains(profile);
        own.is_empty() || active.is_none_or(|active| active.iter().any(is_active))
    });
    match required.iter().find(|profile| !known.contains(profile)) {
        Some(unknown) => Err(format!("no service has the profile `{unknown}`; correct `profiles`")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_services_of_active_profiles_remain() {
        let selected = |active: Option<&[String]>, required: &[String]| {
            let mut model =
                serde_json::json!({"services": {"a": {}, "b": {"profiles": ["debug"]}}});
            select(&mut model, active, required).map(|()| model["services"].to_string())
        };
        let (debug, both) = (["debug".to_string()], Ok(r#"{"a":{},"b":{}}"#.to_string()));
        assert_eq!(selected(Some(&[]), &[]).unwrap(), r#"{"a":{}}"#);
        assert_eq!(selected(Some(&debug), &debug), both);
        assert_eq!(selected(None, &[]), both);
        assert!(selected(None, &["debgu".into()]).unwrap_err().contains("`debgu`"));
    }

    #[test]
    fn compose_config_yields_labels_and_replicas() {
        let text = "services:\n  a:\n    image: x\n    labels: {dc: dc1, n: 3}\n    \
                    deploy: {replicas: 2}\n  b: {image: y, scale: 4}\n  c: {image: z}\nversion: '2.4'\n";
        let config: Config = serde_yaml::from_str(text).unwrap();
        let a = &config.services["a"];
        assert_eq!(a.labels.0["dc"], "dc1");
        assert_eq!(a.deploy.replicas, Some(2));
        assert_eq!(config.services["b"].scale, Some(4));
        assert!(config.services["c"].labels.0.is_empty());
        let depends = "services:\n  a: {depends_on: {b: {condition: service_completed_successfully}}}\n  \
                       b: {}\n  c: {depends_on: [b]}\n";
        let config: Config = serde_yaml::from_str(depends).unwrap();
        assert!(
            config.services["a"].waits_for_end("b") && !config.services["c"].waits_for_end("b")
        );
    }
}
