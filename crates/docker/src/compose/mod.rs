//! A Compose project that the drill creates. firedrill reads its services while planning, and starts it with `docker
//! compose` or with Debian's `docker-compose` 1.29, whichever is installed.
//!
//! May use `error` and `api`.

pub(crate) mod address_changes;
pub(crate) mod container_copy;
pub(crate) mod isolate;
pub(crate) mod output;
pub(crate) mod progress;
mod recent_config;
mod secrets;
pub(crate) mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{ErrorKind, Seek};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;

use crate::api::engine;
use crate::api::used_resources::UsedResources;
use crate::compose::address_changes::PinnedPorts;
use crate::compose::isolate::folders::{Sharing, binds, host_path};
use crate::compose::isolate::proxies::Identity;
use crate::compose::isolate::{Isolated, isolate};
use crate::compose::output::as_text;
use crate::compose::progress::Progress;
use crate::error::{BoxError, Error, ProjectError};
use firedrill_host::process;

/// A Compose project that the drill creates.
#[derive(Debug, Clone)]
pub struct Compose {
    installation: &'static Installation,
    /// The first file. Paths in all files are relative to its folder.
    file: PathBuf,
    /// The files that Compose merges into it.
    overrides: Vec<PathBuf>,
    /// The active profiles. Empty: those of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// The host ports that the scenario relies on.
    pub pinned: PinnedPorts,
    /// What the scenario says about the host's folders.
    pub(crate) sharing: Sharing,
    engine: Option<String>,
    /// Whether the user named no services. Then every service is a node, except those that end by themselves.
    pub all_services: bool,
    /// The Compose file with all paths and variables resolved, once it has been read.
    model: Arc<OnceLock<Value>>,
    /// Allows one Compose command at a time, so that a project is not removed while it is still starting.
    command_lock: Arc<Mutex<()>>,
}

/// The Compose of this machine.
#[derive(Debug)]
struct Installation {
    /// The program and its first arguments.
    program: Vec<String>,
    /// Whether the program is Compose 1.
    is_legacy: bool,
}

impl Installation {
    /// Keeps its first success, because the search starts up to two programs, and each drill needs it several times.
    fn find() -> Result<&'static Installation, Error> {
        static FOUND: OnceLock<Installation> = OnceLock::new();
        if let Some(installation) = FOUND.get() {
            return Ok(installation);
        }
        let candidates = [vec!["docker", "compose"], vec!["docker-compose"]];
        let found = candidates.into_iter().find_map(|argv| Some((version(&argv)?, argv)));
        let (version, program) = found.ok_or(Error::ComposeNotInstalled)?;
        Ok(FOUND.get_or_init(|| Installation {
            program: program.into_iter().map(String::from).collect(),
            is_legacy: version.starts_with("docker-compose version 1."),
        }))
    }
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
    pub is_one_shot: bool,
    /// The service whose network namespace it joins.
    pub joins: Option<String>,
    /// Whether it has a fixed address.
    pub is_fixed: bool,
    /// Whether it uses the host's network.
    pub host_network: bool,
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
    #[serde(default)]
    networks: Value,
    network_mode: Option<String>,
    container_name: Option<String>,
    /// The program that provides the service in place of a container.
    #[serde(default)]
    provider: Value,
}

impl RawService {
    /// Whether this service starts only after `service` has completed successfully.
    fn waits_for_completion(&self, service: &str) -> bool {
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
    /// Returns the project of these Compose files. `all_services`: the user named no services. Fails if a file or
    /// Compose is missing.
    pub fn new(
        files: &[PathBuf],
        engine: Option<String>,
        all_services: bool,
    ) -> Result<Compose, Error> {
        let mut files = files.iter().map(|file| {
            std::fs::canonicalize(file)
                .map_err(|source| Error::ComposeFile { path: file.clone(), source })
        });
        let file = files.next().ok_or(Error::NoComposeFile)??;
        let overrides = files.collect::<Result<_, _>>()?;
        let installation = Installation::find()?;
        let (profiles, pinned, model, command_lock) = Default::default();
        Ok(Compose {
            installation,
            file,
            overrides,
            profiles,
            pinned,
            sharing: Sharing::default(),
            engine,
            all_services,
            model,
            command_lock,
        })
    }

    /// The same project, which publishes these ports.
    pub(crate) fn with_pinned_ports(&self, pinned: &PinnedPorts) -> Compose {
        Compose { pinned: pinned.clone(), ..self.clone() }
    }

    /// The services of the file that run in containers, sorted by name.
    pub fn services(&self) -> Result<Vec<Service>, Error> {
        let config = Config::deserialize(self.model()?).map_err(|e| self.invalid_output(e))?;
        let service = |(name, raw): (&String, &RawService)| Service {
            name: name.clone(),
            containers: raw.scale.or(raw.deploy.replicas).unwrap_or(1),
            labels: raw.labels.0.iter().map(|(k, v)| (k.clone(), as_text(v))).collect(),
            is_one_shot: config.services.values().any(|other| other.waits_for_completion(name)),
            joins: config.joined_by(raw),
            host_network: raw.network_mode.as_deref() == Some("host"),
            is_fixed: raw
                .networks
                .as_object()
                .is_some_and(|all| all.values().any(|network| !network["ipv4_address"].is_null())),
        };
        Ok(config.services.iter().filter(|(_, raw)| raw.provider.is_null()).map(service).collect())
    }

    /// Whether a container of this service can be replaced by one at another address.
    pub fn can_move(&self, name: &str) -> bool {
        let keeps_address = |service: &Service| {
            if service.name == name {
                service.is_fixed || service.host_network || service.joins.is_some()
            } else {
                // It would lose its network with the old container.
                service.joins.as_deref() == Some(name)
            }
        };
        self.services().is_ok_and(|all| !all.iter().any(keeps_address))
    }

    /// The services that are nodes if the scenario names none: all except those that end by themselves, and those that
    /// join the network namespace of another.
    pub fn node_services(&self) -> Result<Vec<String>, Error> {
        let services = self.services()?.into_iter().filter(|s| !s.is_one_shot && s.joins.is_none());
        Ok(services.map(|service| service.name).collect())
    }

    /// The merged Compose files with all paths and variables resolved, and only the services of active profiles.
    pub(super) fn model(&self) -> Result<&Value, Error> {
        if let Some(model) = self.model.get() {
            return Ok(model);
        }
        let files = [&self.file].into_iter().chain(&self.overrides);
        let mut argv = self.installation.program.clone();
        argv.extend(files.clone().flat_map(|file| ["--file".into(), file.display().to_string()]));
        argv.extend(self.profiles.iter().map(|profile| format!("--profile={profile}")));
        argv.push("config".into());
        let run = || Ok(self.run_command(&mut command(&argv), &argv)?.stdout);
        let output = recent_config::get_or_run(&argv, files, run)?;
        let text = String::from_utf8_lossy(&output);
        let mut model = output::parse(&text).map_err(|e| self.project_error(e))?;
        let active = self.installation.is_legacy.then(|| self.active_profiles());
        select(&mut model, active.as_deref(), &self.profiles).map_err(|e| self.project_error(e))?;
        secrets::remember_all(&model);
        Ok(self.model.get_or_init(|| model)) // another thread may have set the same model
    }

    /// The profiles that Compose 1 would start. It prints the services of all profiles.
    fn active_profiles(&self) -> Vec<String> {
        if !self.profiles.is_empty() {
            return self.profiles.clone();
        }
        let from_env_file = || self.env_file().remove("COMPOSE_PROFILES");
        let list =
            std::env::var("COMPOSE_PROFILES").ok().or_else(from_env_file).unwrap_or_default();
        list.split(',').map(String::from).collect()
    }

    /// The variables in the project's `.env`, as they are written there.
    pub(crate) fn env_file(&self) -> BTreeMap<String, String> {
        let text = std::fs::read_to_string(self.file.with_file_name(".env")).unwrap_or_default();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let fields = lines.filter_map(|line| line.trim_start_matches("export ").split_once('='));
        let unquoted = |value: &str| value.trim().trim_matches(['"', '\'']).to_string();
        fields.map(|(name, value)| (name.to_string(), unquoted(value))).collect()
    }

    fn project_error(&self, error: ProjectError) -> Error {
        Error::Project { file: self.file.clone(), source: error.into() }
    }

    fn invalid_output(&self, error: impl Into<BoxError>) -> Error {
        self.project_error(ProjectError::InvalidOutput(error.into()))
    }

    /// The folder to which the paths in its files are relative.
    pub(crate) fn folder(&self) -> &Path {
        self.file.parent().unwrap_or(Path::new("/"))
    }

    /// The paths of the host that its services mount.
    pub(crate) fn mounted_paths(&self) -> Result<Vec<PathBuf>, Error> {
        let is_local = engine::is_local(self.engine.as_deref());
        let services =
            self.model()?["services"].as_object().into_iter().flat_map(|all| all.values());
        let paths: BTreeSet<_> =
            services.flat_map(binds).map(|it| host_path(&it, is_local)).collect();
        Ok(paths.into_iter().collect())
    }

    /// The value of the reference `{compose: SETTING}`.
    pub(crate) fn setting(&self, setting: &str) -> Result<String, Error> {
        secrets::setting(self.model()?, setting).map_err(|e| self.project_error(e))
    }

    /// Returns the project that the drill starts in place of the user's, under the name `project` if it has one yet.
    /// Fails if that cannot be kept apart from the running containers. If no engine answers, none is running.
    pub(super) async fn isolated(&self, project: Option<&str>) -> Result<Isolated, Error> {
        let engine = self.engine.as_deref();
        let used_resources = match engine::connect(engine).await {
            Ok(api) => UsedResources::read(&api, engine).await?,
            Err(_) => UsedResources::default(),
        };
        self.isolated_from(&used_resources, project)
    }

    /// Like [`Compose::isolated`], next to containers that use these resources.
    pub(super) fn isolated_from(
        &self,
        used_resources: &UsedResources,
        project: Option<&str>,
    ) -> Result<Isolated, Error> {
        let identity = Identity { folder: self.folder(), project };
        let model = self.model()?.clone();
        let is_local = engine::is_local(self.engine.as_deref());
        isolate(model, used_resources, &self.pinned, &self.sharing, identity, is_local)
            .map_err(|e| self.project_error(e))
    }

    /// Names the override files that the scenario has left out.
    pub(crate) fn unused_overrides(&self) -> Vec<String> {
        let files = ["override.yaml", "override.yml"].map(|end| self.file.with_extension(end));
        let existing = files.iter().filter_map(|file| std::fs::canonicalize(file).ok());
        existing
            .filter(|file| !self.overrides.contains(file))
            .map(|file| {
                format!("{} is not used; to merge it, list both files in `compose`", file.display())
            })
            .collect()
    }

    /// Creates and starts all containers, and returns before they are ready. `mode` has the options that limit this.
    /// Compose runs through `guard`, the firedrill binary, which stops it from creating more containers if the runner
    /// dies.
    pub(super) fn up(
        &self,
        (project, isolated): (&str, &Isolated),
        mode: &[&str],
        guard: &Path,
        progress: &Progress,
    ) -> Result<(), Error> {
        let folder = self.folder().to_string_lossy();
        // Pass the model on standard input: it contains the values of variables, which may be secret.
        let file = ["--file", "-", "--project-directory", &folder, "--project-name", project];
        let argv = self.argv(&[&file[..], &["up", "--no-color"], mode].concat());
        let mut command = process::guarded(guard, &argv)?;
        in_new_process_group(&mut command)
            .stdin(input(&isolated.model).map_err(|e| self.invalid_output(e))?);
        match self.run_with(&mut command, &argv, |command| progress.run(command)) {
            Err(Error::RunCompose { source, .. }) if source.kind() == ErrorKind::TimedOut => {
                Err(Error::ComposeStalled { task: self.task(), limit: progress.quiet_limit })
            }
            result => result.map(drop),
        }
    }

    /// Describes what [`Compose::up`] does, with the services whose end it waits for.
    pub(super) fn task(&self) -> String {
        let jobs = self.services().into_iter().flatten().filter(|service| service.is_one_shot);
        match jobs.map(|service| service.name).collect::<Vec<_>>().join(", ") {
            jobs if jobs.is_empty() => "start the project".into(),
            jobs => format!("start the project, and run {jobs} to the end"),
        }
    }

    /// Pulls an image.
    pub(super) fn pull(&self, image: &str, guard: &Path, progress: &Progress) -> Result<(), Error> {
        let model = serde_json::json!({"services": {"new": {"image": image.replace('$', "$$")}}});
        let argv = self.argv(&["--file", "-", "--project-name", "firedrill", "pull"]);
        let mut command = process::guarded(guard, &argv)?;
        in_new_process_group(&mut command)
            .stdin(input(&model).map_err(|e| self.invalid_output(e))?);
        self.run_with(&mut command, &argv, |command| progress.run(command)).map(drop)
    }

    /// Waits until no Compose command of this project is running, so that all containers that it created can be found
    /// and removed.
    pub fn wait_until_idle(&self) {
        drop(self.command_lock.lock());
    }

    fn argv(&self, arguments: &[&str]) -> Vec<String> {
        let arguments = arguments.iter().map(|argument| argument.to_string());
        self.installation.program.iter().cloned().chain(arguments).collect()
    }

    fn run_command(&self, command: &mut Command, argv: &[String]) -> Result<Output, Error> {
        self.run_with(command, argv, Command::output)
    }

    fn run_with(
        &self,
        command: &mut Command,
        argv: &[String],
        run: impl FnOnce(&mut Command) -> std::io::Result<Output>,
    ) -> Result<Output, Error> {
        let _guard = self.command_lock.lock();
        command.envs(engine::environment(self.engine.as_deref()));
        let output = run(command);
        let output =
            output.map_err(|source| Error::RunCompose { command: argv.join(" "), source })?;
        if output.status.success() {
            return Ok(output);
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        let lines = stderr.lines().filter(|line| !line.trim().is_empty());
        let mut lines: Vec<String> = lines.map(String::from).collect();
        let last_lines = lines.split_off(lines.len().saturating_sub(8));
        Err(Error::ComposeFailed { command: argv.join(" "), status: output.status, last_lines })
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
    let mut arguments = argv.iter();
    let mut command = Command::new(arguments.next().map_or("", String::as_str));
    in_new_process_group(command.args(arguments));
    command
}

/// Runs the command in a process group of its own, so that Ctrl-C in the terminal reaches only the runner.
fn in_new_process_group(command: &mut Command) -> &mut Command {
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
fn select(
    model: &mut Value,
    active: Option<&[String]>,
    required: &[String],
) -> Result<(), ProjectError> {
    let Some(Value::Object(services)) = model.get_mut("services") else { return Ok(()) };
    let mut known = vec!["*".to_string()];
    services.retain(|_, service| {
        let profiles = service.as_object_mut().and_then(|service| service.remove("profiles"));
        let profiles: Vec<String> =
            profiles.iter().filter_map(Value::as_array).flatten().map(as_text).collect();
        known.extend(profiles.iter().cloned());
        let is_active = |profile: &String| profile == "*" || profiles.contains(profile);
        profiles.is_empty() || active.is_none_or(|active| active.iter().any(is_active))
    });
    match required.iter().find(|profile| !known.contains(profile)) {
        Some(unknown) => Err(ProjectError::UnknownProfile { profile: unknown.clone() }),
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
        let debug = ["debug".to_string()];
        let both = r#"{"a":{},"b":{}}"#;
        assert_eq!(selected(Some(&[]), &[]).unwrap(), r#"{"a":{}}"#);
        assert_eq!(selected(Some(&debug), &debug).unwrap(), both);
        assert_eq!(selected(None, &[]).unwrap(), both);
        assert!(selected(None, &["debgu".into()]).unwrap_err().to_string().contains("`debgu`"));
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
            config.services["a"].waits_for_completion("b")
                && !config.services["c"].waits_for_completion("b")
        );
    }
}
