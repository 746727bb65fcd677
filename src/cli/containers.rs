//! Creates the Docker target from a scenario.

mod moved_ports;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use super::abilities::{Abilities, Found, unnamed};
use super::agents::{Said, told};
pub(super) use super::image::image;
use super::places::{self, Places};
use super::prepared::{self, Input};
use super::{CliError, terminal};
use firedrill_agent::control;
use firedrill_check::inventory::{Inventory, Node, NodeId};
use firedrill_core::condition::Condition;
use firedrill_core::runtime::Runtime;
use firedrill_docker::{
    self as docker, Compose, Docker, Moves, PROJECT_PREFIX, PortNumber, Survey, Which, Zones,
};
use firedrill_scenario as scenario;
use firedrill_scenario::plan::Plan;
use firedrill_target::{Refused, Target, TargetError};

/// Finds the nodes of a scenario's containers, including those that Compose has yet to create, and warnings for the
/// user. Only reads from Compose or the engine.
pub(super) fn look<'a>(spec: &'a scenario::Docker, file: &Path) -> Result<Found<'a>, Refused> {
    let compose = compose(spec, file)?;
    let (which, zones) = (which(spec, compose.as_ref(), "")?, zones(spec));
    let runtime = Runtime::current_thread().map_err(|e| TargetError::Other(e.to_string()))?;
    let asked = docker::nodes(spec.engine.as_deref(), compose.as_ref(), &which, &zones);
    let (nodes, mut notes) = runtime.block_on(asked)?;
    // These notes may explain why a service with a port is not a node.
    let help = Some(notes.join("; ")).filter(|help| !help.is_empty());
    let mut keeps_data = true;
    if let Some(compose) = &compose {
        notes.extend(runtime.block_on(compose.notes())?);
        keeps_data = runtime.block_on(compose.writes_to_host())?;
    }
    let node = |(id, zone): (NodeId, String)| Node { id, zone, endpoints: Default::default() };
    let inventory = Inventory::new(nodes.into_iter().map(node).collect());
    docker::check_ports(&ports(spec), &inventory)
        .map_err(|e| Refused { why: e.to_string(), help })?;
    let abilities = Box::new(OfContainers {
        spec,
        engine: OnceCell::new(),
        old: OnceCell::new(),
        containers: OnceCell::new(),
    });
    Ok(Found { inventory, abilities, notes, survey: None, keeps_data })
}

/// Makes the addresses of a scenario lead to the drill's copy of its Compose project, if that gets other ports than the
/// file has. The secrets must be resolved.
pub(super) fn follow_moved_ports(input: &mut Input) -> Result<(), prepared::Refused> {
    let scenario::Target::Docker(spec) = input.scenario.target.value.clone() else { return Ok(()) };
    if spec.compose.is_none() || !moved_ports::has_addresses(input) {
        return Ok(());
    }
    let moves = || {
        let runtime = Runtime::current_thread().map_err(|e| TargetError::Other(e.to_string()))?;
        let compose = compose(&spec, Path::new(&input.file))?;
        compose.map_or_else(|| Ok(Moves::default()), |compose| runtime.block_on(compose.moves()))
    };
    let moves = moves().map_err(|e| prepared::at_target(&input.file, &input.scenario, e.into()))?;
    moved_ports::follow(input, moves)
}

/// Queries the engine for the containers that the scenario names.
fn survey(spec: &scenario::Docker) -> Result<docker::Survey, TargetError> {
    let runtime = Runtime::current_thread().map_err(|e| TargetError::Other(e.to_string()))?;
    let which = which(spec, None, "")?;
    runtime.block_on(docker::survey(spec.engine.as_deref(), &which, &zones(spec)))
}

/// Creates the target of a run, without starting anything.
pub(super) fn target(
    spec: &scenario::Docker,
    input: &Input,
    places: &Places,
) -> Result<Arc<dyn Target>, CliError> {
    let failed = |e: TargetError| CliError::Failed(e.to_string());
    let compose = compose(spec, Path::new(&input.file)).map_err(failed)?;
    let which = which(spec, compose.as_ref(), &places.run).map_err(failed)?;
    let nodes = input.plan.inventory.nodes().iter().map(|n| (n.id.clone(), n.zone.clone()));
    Ok(Arc::new(Docker::new(docker::Options {
        run: places.run.clone(),
        folder: places.folder.clone(),
        engine: spec.engine.clone(),
        compose: compose.map(|compose| (compose, spec.keep)),
        which,
        zones: zones(spec),
        nodes: nodes.collect(),
        ports: ports(spec),
        ready_port: spec.ready.port.value.clone(),
        ready_timeout: spec.ready.timeout.0,
        stop_timeout: spec.stop_timeout.map(|timeout| timeout.0),
        lease: input.scenario.lease.0,
        binary: places.binary.clone(),
    })))
}

fn compose(spec: &scenario::Docker, file: &Path) -> Result<Option<Compose>, TargetError> {
    let Some(files) = compose_files(spec, file) else { return Ok(None) };
    let mut compose = Compose::of(&files, spec.engine.clone(), spec.services.is_empty())?;
    compose.profiles = spec.profiles.value.clone();
    compose.pinned = spec.pinned_ports.clone();
    Ok(Some(compose))
}

/// The paths of the Compose files of the scenario in `file`.
fn compose_files(spec: &scenario::Docker, file: &Path) -> Option<Vec<PathBuf>> {
    let folder = file.parent().unwrap_or(Path::new(""));
    Some(spec.compose.as_ref()?.0.iter().map(|name| folder.join(name)).collect())
}

/// Which containers are nodes. `compose`: the project to create for this run.
fn which(
    spec: &scenario::Docker,
    compose: Option<&Compose>,
    run: &str,
) -> Result<Which, TargetError> {
    let services = spec.services.clone();
    Ok(match (&spec.selector, &spec.containers, &spec.project, compose) {
        (Some(labels), ..) => Which::Labels(labels.value.clone()),
        (_, Some(names), ..) => Which::Names(names.value.clone()),
        (_, _, Some(project), _) => Which::Project { project: project.value.clone(), services },
        (.., Some(compose)) if services.is_empty() => {
            Which::Project { project: project_of(run), services: compose.lasting()? }
        }
        _ => Which::Project { project: project_of(run), services },
    })
}

/// A valid Compose project name for a run: lower-case letters, digits, `-` and `_`.
fn project_of(run: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    format!("{PROJECT_PREFIX}{}", run.to_ascii_lowercase().chars().map(plain).collect::<String>())
}

fn ports(spec: &scenario::Docker) -> BTreeMap<String, PortNumber> {
    let number = |port: &scenario::ContainerPort| match port {
        scenario::ContainerPort::Same(number) => PortNumber::Same(*number),
        scenario::ContainerPort::Of(numbers) => PortNumber::Of(numbers.clone()),
    };
    spec.ports.iter().map(|(name, port)| (name.clone(), number(port))).collect()
}

fn zones(spec: &scenario::Docker) -> Zones {
    Zones { label: spec.zone_label.clone(), of: spec.zones.clone() }
}

/// Describes the scenario's engine, and the containers to create there, for the user.
pub(super) fn described(spec: &scenario::Docker, file: &Path) -> Result<String, CliError> {
    let runtime = Runtime::current_thread()?;
    let engine = runtime.block_on(docker::described(spec.engine.as_deref()));
    let compose = compose_files(spec, file).map(|files| {
        let files: Vec<String> = files.iter().map(|file| places::shown(file)).collect();
        format!("; new containers from {}", files.join(", "))
    });
    Ok(format!("Docker engine {engine}{}", compose.unwrap_or_default()))
}

/// The faults that containers support. The engine is queried only if a condition requires it, and only once.
#[derive(Debug)]
struct OfContainers<'a> {
    spec: &'a scenario::Docker,
    /// How the engine's containers can shape links.
    engine: OnceCell<Said>,
    /// Whether the engine's kernel is old.
    old: OnceCell<bool>,
    /// The survey of the running containers. `None` if the engine did not answer, or if the drill creates the
    /// containers.
    containers: OnceCell<Option<Survey>>,
}

impl OfContainers<'_> {
    fn cannot_shape(&self, condition: &Condition) -> Option<String> {
        // An old kernel may lack more than shaping.
        let may_lack = || control::is_networked(condition) && self.is_old();
        if !control::is_shaped(condition) && !may_lack() {
            return None;
        }
        let said = self.engine.get_or_init(|| ask(self.spec.engine.as_deref()));
        control::cannot_shape(condition, said.as_ref().ok()?)
    }

    /// Whether the engine's kernel may not support all network faults.
    fn is_old(&self) -> bool {
        let ask = || {
            let kernel = Runtime::current_thread()
                .ok()?
                .block_on(docker::kernel(self.spec.engine.as_deref()));
            Some(control::is_old_kernel(&kernel?))
        };
        *self.old.get_or_init(|| ask().unwrap_or_default())
    }

    /// Surveys the running containers. Containers that a drill creates need no survey.
    fn survey(&self) -> Option<&Survey> {
        let ask = || match self.spec.compose {
            Some(_) => None,
            None => survey(self.spec).ok(),
        };
        self.containers.get_or_init(ask).as_ref()
    }
}

impl Abilities for OfContainers<'_> {
    fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        unnamed(self.spec.ports.keys(), condition)
            .or_else(|| docker::cannot(condition))
            .or_else(|| self.survey()?.cannot(node, condition))
            .or_else(|| self.cannot_shape(condition))
    }

    fn notes(&self, plan: &Plan) -> Vec<String> {
        let upcoming = plan.upcoming();
        self.survey().map_or_else(Vec::new, |survey| survey.notes(upcoming.iter()))
    }

    fn shaping(&self) -> Option<String> {
        self.engine.get().map(told)
    }
}

/// Cached answers by engine, because each repetition of a scenario is planned separately.
static ASKED: Mutex<BTreeMap<Option<String>, Said>> = Mutex::new(BTreeMap::new());

fn ask(engine: Option<&str>) -> Said {
    let mut asked = ASKED.lock().unwrap_or_else(PoisonError::into_inner);
    let key = engine.map(String::from);
    asked.entry(key).or_insert_with(|| ask_anew(engine)).clone()
}

fn ask_anew(engine: Option<&str>) -> Said {
    let runtime = Runtime::current_thread().map_err(|e| e.to_string())?;
    let said = runtime.block_on(docker::shaping(engine, &super::own_binary()));
    said.map_err(|e| e.to_string())
}

/// Removes what earlier runs left at the Docker engine, including runs without a folder here. Returns the number of
/// runs cleaned up, which is 0 if no engine answers.
pub(super) fn heal(folders: &[PathBuf]) -> Result<usize, CliError> {
    let Some(swept) = docker::sweep() else { return Ok(0) };
    let swept = swept
        .map_err(|why| CliError::Failed(format!("cannot clean up in the Docker engine: {why}")))?;
    for (run, count) in &swept.removed {
        terminal::data(&format!("{run}: removed {count} helper containers\n"))?;
    }
    let run_of = |folder: &PathBuf| folder.file_name()?.to_str().map(project_of);
    let known: Vec<String> = folders.iter().filter_map(run_of).collect();
    let unknown = swept.projects.iter().filter(|(name, _)| !known.contains(name));
    // A user's own project may also be called `firedrill-...`.
    for (project, count) in unknown.filter(|(name, _)| is_name_of_run(name)) {
        let label = format!("label=com.docker.compose.project={project}");
        terminal::say(&format!(
            "Compose project {project} has {count} containers, and its run is not in this folder: \
             if its drill still runs elsewhere, keep them; otherwise remove them with `docker rm \
             --force $(docker ps --all --quiet --filter {label})`"
        ));
    }
    Ok(swept.removed.len())
}

/// Whether a name ends like a run's: NAME-YYYYMMDD-HHMMSS-xxxx.
fn is_name_of_run(name: &str) -> bool {
    let mut parts = name.rsplitn(4, '-');
    let mut next = |length: usize, radix: u32| {
        parts.next().is_some_and(|p| p.len() == length && p.chars().all(|c| c.is_digit(radix)))
    };
    next(4, 16) && next(6, 10) && next(8, 10) && parts.next().is_some_and(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_names_are_recognised() {
        assert!(is_name_of_run("firedrill-leader-killed-20261126-120000-0a1f"));
        for other in ["firedrill-dev", "firedrill-20261126-120000-0a1f-x", "20261126-120000-0a1f"] {
            assert!(!is_name_of_run(other), "{other}");
        }
    }
}
