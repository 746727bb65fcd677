//! Creates the Docker target from a scenario.

mod client_ports;
mod engine_machine;
mod host_folders;
mod moved_ports;
mod sharing;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::api::engine_info;
use crate::cleanup::state_store::EngineStore;
use crate::clients::groups;
use crate::compose::address_changes::AddressChanges;
use crate::compose::isolate::Isolated;
use crate::drill::spared;
use crate::planning::supported_faults;
use crate::planning::survey::{self, Survey};
use crate::{
    self as docker, Compose, Docker, Error, Lifetime, PlannedNode, Selector, Zones, project_of,
};
use firedrill_agent::control;
use firedrill_agent::disks::protocol::Missing;
use firedrill_core::condition::{Condition, Drive};
use firedrill_core::shared_copy::SharedCopy;
use firedrill_platform::managed::{ShapingSupport, describe_shaping};
use firedrill_platform::provider::{
    Inspection, Platform, Prepared, Provider, Request, RunPaths, Selection, Sharing, display_path,
    locate, undefined_port,
};
use firedrill_platform::state_store::{Fenced, Scope, StateStore};
use firedrill_platform::{PlatformChange, Refused, Target, TargetError, ZoneLoss, api};
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::{Groups, Inventory, Node, NodeId};
use firedrill_scenario::plan::Plan;
use firedrill_scenario::{self as scenario, Diagnostic, TargetKind};

/// Provides the target `docker`.
#[derive(Debug, Clone, Copy)]
pub struct DockerProvider;

impl Provider for DockerProvider {
    fn kind(&self) -> TargetKind {
        TargetKind::Docker
    }

    fn inspect(&self, request: &Request) -> Result<Inspection, Refused> {
        let scenario::Target::Docker(spec) = &request.scenario.target.value else {
            return Err(TargetError::NotBuilt(request.scenario.target.kind()).into());
        };
        let Request { scenario, file, binary, copy, .. } = *request;
        block_on(|| inspect(scenario, spec, file, binary, copy))?
    }

    fn resources(&self, request: &Request) -> Result<BTreeSet<String>, Refused> {
        let scenario::Target::Docker(spec) = &request.scenario.target.value else {
            return Ok(BTreeSet::new());
        };
        let selector = selector(spec, None, request.run)?;
        Ok(block_on(|| async {
            crate::discovery::discover::resources(spec.address().as_deref(), &selector).await
        })??)
    }

    fn selection(&self, request: &Request) -> Result<Option<Selection>, Refused> {
        let scenario::Target::Docker(spec) = &request.scenario.target.value else {
            return Ok(None);
        };
        if spec.compose.is_some() {
            return Ok(None);
        }
        let selector = selector(spec, None, request.run)?;
        let names = block_on(|| async {
            crate::discovery::discover::names(spec.address().as_deref(), &selector).await
        })??;
        Ok(Some(Selection { scopes: vec![Scope::Engine(spec.address())], names }))
    }

    fn revert(&self, changes: &[&PlatformChange]) -> Vec<Result<Option<String>, TargetError>> {
        // All are at one engine. If it does not answer, only the first waits for it.
        let mut silence = None;
        let revert = |change: &&PlatformChange| match (change, silence.clone()) {
            (_, Some(why)) => Err(TargetError::SiteGone(why)),
            (PlatformChange::Docker(restore), None) => {
                Ok(docker::revert(restore).inspect_err(|error| {
                    silence =
                        matches!(error, Error::NoPinnedEngine { .. }).then(|| error.to_string());
                })?)
            }
            (other, None) => Err(TargetError::NotBuilt(other.kind())),
        };
        changes.iter().map(revert).collect()
    }

    fn state_store(&self, scope: &Scope) -> Option<Arc<dyn StateStore>> {
        let Scope::Engine(engine) = scope else { return None };
        Some(Arc::new(EngineStore::new(engine.clone())))
    }
}

/// Works in async code, too: a drill asks the platform when it admits a fault.
fn block_on<T: Send, F: Future<Output = T>>(work: impl FnOnce() -> F + Send) -> Result<T, Error> {
    api::block_on(work).map_err(Error::runtime)
}

/// Finds the nodes of a scenario's containers, including those that Compose has yet to create, and warnings for the
/// user. Leaves nothing at the engine.
async fn inspect(
    scenario: &scenario::Scenario,
    spec: &scenario::Docker,
    file: &Path,
    binary: &Path,
    copy: Option<&SharedCopy>,
) -> Result<Inspection, Refused> {
    let compose = compose_with_folders(scenario, spec, file)?;
    let selector = selector(spec, compose.as_ref(), "")?;
    let zones = zones(spec, scenario.names_in_runbooks());
    let engine = spec.address();
    let discovery = docker::nodes(engine.as_deref(), compose.as_ref(), &selector, &zones);
    let (nodes, mut notes) = discovery.await?;
    zones.check(&nodes)?;
    // These notes may explain why a service with a port is not a node.
    let help = Some(notes.join("; ")).filter(|help| !help.is_empty());
    engine_machine::check_architecture(spec.address().as_deref(), binary).await?;
    let mut project = None;
    if let Some(compose) = compose.clone() {
        engine_machine::check_temporary_folder(engine.as_deref(), binary, (scenario, &compose))
            .await?;
        host_folders::Paths::new(&compose, file)?.check_shared(spec)?;
        let isolated = match copy {
            Some(copy) if copy.is_started() => sharing::as_started(&compose, copy)?,
            _ => compose.isolated(None).await?,
        };
        check_folders(scenario, spec, &compose, &isolated)?;
        notes.extend(isolated.notes.iter().cloned().chain(compose.unused_overrides()));
        project = Some((compose, isolated));
    }
    let keeps_data =
        project.as_ref().is_none_or(|(_, isolated)| !isolated.folders.shared.is_empty());
    let groups = groups::members(spec, &nodes)?;
    let names =
        nodes.iter().filter_map(|node| Some((node.id.clone(), node.container.clone()?))).collect();
    let services = compose.iter().flat_map(|compose| compose.services()).flatten().collect();
    let service_of =
        nodes.iter().filter_map(|node| Some((node.id.clone(), node.service.clone()?))).collect();
    let node = |PlannedNode { id, zone, .. }| Node { id, zone, endpoints: Default::default() };
    let inventory = Inventory::new(nodes.into_iter().map(node).collect());
    crate::clients::ports::check(
        &groups::ports(spec, vec![], &groups),
        &inventory.ids().collect::<Vec<_>>(),
    )
    .map_err(|e| Refused { why: e.to_string(), help })?;
    let platform = Arc::new(DockerPlatform {
        spec: spec.clone(),
        file: file.to_path_buf(),
        binary: binary.to_path_buf(),
        shaping: OnceLock::new(),
        has_old_kernel: OnceLock::new(),
        containers: OnceLock::new(),
        neighbours: OnceLock::new(),
        address_changes: Mutex::default(),
        names,
        services,
        service_of,
        project,
    });
    Ok(Inspection { inventory, groups, platform, notes, keeps_data })
}

/// Fails if a scenario needs more of the host's folders than the drill can do with them.
fn check_folders(
    scenario: &scenario::Scenario,
    spec: &scenario::Docker,
    compose: &Compose,
    Isolated { folders, .. }: &Isolated,
) -> Result<(), Refused> {
    let mounted = folders.replaced.iter().filter(|(path, _)| folders.has_copy(path));
    if let Some((folder, service)) =
        mounted.chain(&folders.shared).find(|(path, _)| !path.is_file())
        && (scenario.has_disaster() || scenario.has_disk_faults())
    {
        let why = format!(
            "firedrill destroys data only in volumes that this run created, and service {service} \
             can write to a folder of the host, {}",
            folder.display()
        );
        return Err(Refused::for_want(why, "use a volume instead, or mount the folder with `:ro`"));
    }
    let is_remote = !crate::api::engine::is_local(spec.address().as_deref());
    if compose.sharing.needs_paths && (is_remote || spec.keep) {
        let why = "`{folder:PATH}` needs an engine on this machine, and a target without `keep`";
        return Err(Refused::for_want(why, "run the command in a container, with `in: SERVICE`"));
    }
    Ok(())
}

/// Makes the addresses of a scenario lead to the drill's copy of its Compose project, if that gets other ports than the
/// file has. The secrets must be resolved. `known` keeps the changes.
fn follow_moved_ports(
    prepared: &mut Prepared,
    isolated: &Isolated,
    known: &Mutex<Option<AddressChanges>>,
) -> Result<(), Vec<Diagnostic>> {
    if !moved_ports::has_addresses(prepared) {
        return Ok(());
    }
    moved_ports::follow(prepared, known.lock().get_or_insert_with(|| isolated.changes.clone()))
}

/// Queries the engine for the containers that the scenario names.
fn survey(spec: &scenario::Docker) -> Result<Survey, Error> {
    let selector = selector(spec, None, "")?;
    let zones = zones(spec, BTreeSet::new());
    block_on(|| async { survey::survey(spec.address().as_deref(), &selector, &zones).await })?
}

/// Creates the target of a run, without starting anything.
fn target(
    spec: &scenario::Docker,
    planned: Option<&Compose>,
    prepared: &Prepared,
    paths: &RunPaths,
) -> Result<Arc<dyn Target>, TargetError> {
    let compose = planned.map(|compose| compose.with_pinned_ports(&spec.pinned_ports));
    let owner = prepared.copy.as_ref().map_or(&paths.run, |copy| &copy.name);
    let selector = selector(spec, compose.as_ref(), owner)?;
    let lifetime = match &prepared.copy {
        Some(copy) if copy.is_started() => Lifetime::Reused,
        None if !spec.keep => Lifetime::Temporary,
        _ => Lifetime::Kept,
    };
    let nodes = prepared.plan.inventory.nodes().iter().map(|n| (n.id.clone(), n.zone.clone()));
    Ok(Arc::new(Docker::new(docker::Options {
        run: paths.run.clone(),
        log_folder: prepared.log_folder(paths),
        quotes_logs: prepared.scenario.keeps_logs(),
        data: paths.data.clone(),
        has_backups: prepared.scenario.has_backups(),
        searches_links: prepared
            .scenario
            .searches(firedrill_record::history::protection::Place::Links),
        scaling: docker::Scaling::of(&prepared.scenario, spec),
        engine: spec.address(),
        compose: compose.map(|compose| (compose, lifetime)),
        selector,
        zones: zones(spec, prepared.scenario.names_in_runbooks()),
        standbys: prepared
            .scenario
            .has_runbook()
            .then(|| prepared.scenario.standbys(&prepared.plan.inventory)),
        nodes: nodes.collect(),
        ports: groups::ports(spec, prepared.scenario.numbered_ports(), &prepared.scenario.members),
        needed_ports: client_ports::needed(spec, prepared),
        ready_port: spec.ready.port.value.clone(),
        ready_timeout: spec.ready.timeout.0,
        stop_timeout: spec.stop_timeout.map(|timeout| timeout.0),
        lease: prepared.scenario.lease.0,
        binary: paths.binary.clone(),
        drives: prepared.scenario.drives(&prepared.plan),
        relayed: relayed(prepared),
        decryption: prepared.plan.run_decryption(),
    })))
}

/// The nodes that may die silently. None if there are generators, which could not reach a relay.
fn relayed(prepared: &Prepared) -> BTreeSet<NodeId> {
    if !prepared.generators.is_empty() {
        return BTreeSet::new();
    }
    let upcoming = prepared.plan.upcoming();
    let may_be_silent = |node: &&NodeId| {
        prepared.scenario.takes_requests()
            || upcoming.get(*node).is_some_and(Condition::ends_silently)
    };
    prepared.plan.inventory.ids().filter(may_be_silent).cloned().collect()
}

fn compose(spec: &scenario::Docker, file: &Path) -> Result<Option<Compose>, Error> {
    let Some(files) = compose_files(spec, file) else { return Ok(None) };
    let mut compose = Compose::new(&files, spec.address(), spec.services.is_empty())?;
    compose.profiles = spec.profiles.value.clone();
    compose.pinned = spec.pinned_ports.clone();
    Ok(Some(compose))
}

/// Like [`compose`], with what the scenario says about the host's folders.
fn compose_with_folders(
    scenario: &scenario::Scenario,
    spec: &scenario::Docker,
    file: &Path,
) -> Result<Option<Compose>, Error> {
    let Some(mut compose) = compose(spec, file)? else { return Ok(None) };
    compose.sharing = host_folders::Paths::new(&compose, file)?.sharing(spec, scenario);
    Ok(Some(compose))
}

/// The paths of the Compose files of the scenario in `file`.
fn compose_files(spec: &scenario::Docker, file: &Path) -> Option<Vec<PathBuf>> {
    let folder = file.parent().unwrap_or(Path::new(""));
    Some(spec.compose.as_ref()?.0.iter().map(|name| locate(folder, name)).collect())
}

/// Which containers are nodes. `compose`: the project to create for this run.
fn selector(
    spec: &scenario::Docker,
    compose: Option<&Compose>,
    run: &str,
) -> Result<Selector, Error> {
    let services = spec.services.clone();
    Ok(match (&spec.selector, &spec.containers, &spec.project, compose) {
        (Some(labels), ..) => Selector::Labels(labels.value.clone()),
        (_, Some(names), ..) => Selector::Names(names.value.clone()),
        (_, _, Some(project), _) => Selector::Project { project: project.value.clone(), services },
        (.., Some(compose)) if services.is_empty() => {
            Selector::Project { project: project_of(run), services: compose.node_services()? }
        }
        _ => Selector::Project { project: project_of(run), services },
    })
}

fn zones(spec: &scenario::Docker, standbys: BTreeSet<String>) -> Zones {
    Zones { label: spec.zone_label.clone(), by_node: spec.zones.clone(), standbys }
}

/// Describes the scenario's engine, and the containers to create there, for the user.
fn describe(spec: &scenario::Docker, file: &Path) -> String {
    let engine = block_on(|| async { engine_info::describe(spec.address().as_deref()).await });
    let engine = engine.unwrap_or_else(|e| format!("({e})"));
    let compose = compose_files(spec, file).map(|files| {
        let files: Vec<String> = files.iter().map(|file| display_path(file)).collect();
        format!("; new containers from {}", files.join(", "))
    });
    format!("Docker engine {engine}{}", compose.unwrap_or_default())
}

/// The faults that containers support. The engine is queried only if a condition requires it, and only once.
#[derive(Debug)]
struct DockerPlatform {
    spec: scenario::Docker,
    file: PathBuf,
    binary: PathBuf,
    /// How the engine's containers can shape links.
    shaping: OnceLock<ShapingSupport>,
    /// Whether the engine's kernel is old.
    has_old_kernel: OnceLock<bool>,
    /// The survey of the running containers. `None` if the engine did not answer, or if the drill creates the
    /// containers.
    containers: OnceLock<Option<Survey>>,
    /// The nodes and the containers next to them.
    neighbours: OnceLock<Vec<spared::Container>>,
    /// How the addresses of the drill's copy differ from those of its Compose file, once a scenario has needed that.
    address_changes: Mutex<Option<AddressChanges>>,
    /// The names of the running containers.
    names: BTreeMap<NodeId, String>,
    /// The services of the drill's own project, and the name of each node's one.
    services: Vec<crate::compose::Service>,
    service_of: BTreeMap<NodeId, String>,
    /// That project, and how it would differ from the user's if the drill started now.
    project: Option<(Compose, Isolated)>,
}

impl DockerPlatform {
    fn cannot_shape(&self, condition: &Condition) -> Option<String> {
        // An old kernel may lack more than shaping.
        let may_lack = || control::is_networked(condition) && self.is_old();
        if !control::is_shaped(condition) && !may_lack() {
            return None;
        }
        let support = self
            .shaping
            .get_or_init(|| query_shaping(self.spec.address().as_deref(), &self.binary));
        control::cannot_shape(condition, support.as_ref().ok()?)
    }

    fn cannot_mount(&self, drive: &Drive) -> Option<String> {
        if !drive.needs_mount() || self.spec.compose.is_none() {
            return None;
        }
        let address = self.spec.address();
        let engine = address.as_deref();
        let query =
            || block_on(|| crate::faults::disks::missing(engine, &self.binary)).ok().flatten();
        MISSING.lock().entry(self.spec.address()).or_insert_with(query).as_ref()?.of(drive)
    }

    fn cannot_replace(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        if condition.version.is_original() {
            return None;
        }
        let name = self.service_of.get(node)?;
        let guest = self.services.iter().find(|service| service.joins.as_ref() == Some(name))?;
        Some(format!(
            "service {} shares the network of {node}, and would lose it with that container",
            guest.name
        ))
    }

    fn cannot_use_host(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let is_own =
            |service: &&crate::compose::Service| self.service_of.get(node) == Some(&service.name);
        let is_on_host = || {
            self.services.iter().find(is_own).is_some_and(|service| service.host_network)
                || self.survey().is_some_and(|survey| survey.on_host.contains(node))
        };
        (control::is_networked(condition) && is_on_host())
            .then(|| format!("{node}: {}", crate::error::NodeError::HostNetwork))
    }

    /// Whether the engine's kernel may not support all network faults.
    fn is_old(&self) -> bool {
        let query = || {
            let kernel =
                block_on(|| async { engine_info::kernel(self.spec.address().as_deref()).await })
                    .ok()?;
            Some(control::is_old_kernel(&kernel?))
        };
        *self.has_old_kernel.get_or_init(|| query().unwrap_or_default())
    }

    /// Whether the drill gives the nodes drives of its own for the faults of disks.
    fn prepares_drives(&self) -> bool {
        self.spec.compose.is_some() && !self.spec.keep
    }

    /// Surveys the running containers. Containers that a drill creates need no survey.
    fn survey(&self) -> Option<&Survey> {
        let query = || match self.spec.compose {
            Some(_) => None,
            None => survey(&self.spec).ok(),
        };
        self.containers.get_or_init(query).as_ref()
    }
}

impl Platform for DockerPlatform {
    fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        undefined_port(self.spec.ports.keys(), condition)
            .or_else(|| supported_faults::cannot(condition))
            .or_else(|| self.survey()?.cannot(node, condition))
            .or_else(|| self.cannot_use_host(node, condition))
            .or_else(|| self.cannot_replace(node, condition))
            .or_else(|| self.cannot_shape(condition))
            .or_else(|| firedrill_platform::disks::conflict(condition))
            .or_else(|| self.prepares_drives().then(|| self.cannot_mount(&condition.drive))?)
    }

    fn scopes(&self) -> Vec<Scope> {
        vec![Scope::Engine(self.spec.address())]
    }

    fn spared(&self, loss: ZoneLoss) -> Vec<Spared> {
        let (Some(label), Ok(compose)) = (&self.spec.zone_label, compose(&self.spec, &self.file))
        else {
            return vec![];
        };
        let of_engine = || async {
            let api = crate::api::engine::connect(self.spec.address().as_deref()).await?;
            spared::of_engine(&api, &self.names.values().cloned().collect::<Vec<_>>(), None).await
        };
        let all = self.neighbours.get_or_init(|| {
            let all = match &compose {
                Some(compose) => spared::of_compose(compose, &self.service_of),
                None => block_on(of_engine).flatten(),
            };
            all.unwrap_or_default() // the drill reports an engine that does not answer
        });
        spared::find(all, label, loss)
    }

    fn services(&self) -> Option<Groups> {
        let (compose, _) = self.project.as_ref()?;
        let mut all = Groups::new();
        for service in spared::of_compose(compose, &self.service_of).ok()? {
            all.entry(service.name().into()).or_default();
        }
        // Such a service is a part of the node whose network it shares.
        for service in self.services.iter().filter(|service| service.joins.is_some()) {
            all.remove(&service.name);
        }
        for (node, service) in &self.service_of {
            all.entry(service.clone()).or_default().push(node.clone());
        }
        Some(all)
    }

    fn exited(&self) -> Vec<NodeId> {
        self.survey().map(|survey| survey.exited.clone()).unwrap_or_default()
    }

    fn discarded_storage(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        self.survey()?.discarded_storage(node, condition)
    }

    fn lock_name(&self, _: &Scope, node: &NodeId) -> Option<String> {
        self.names.get(node).cloned()
    }

    fn fenced_object(&self, node: &NodeId) -> Option<(Scope, Fenced)> {
        Some((Scope::Engine(self.spec.address()), Fenced::Container(self.names.get(node)?.clone())))
    }

    fn describe(&self) -> String {
        describe(&self.spec, &self.file)
    }

    fn create(
        &self,
        prepared: &Prepared,
        paths: &RunPaths,
    ) -> Result<Arc<dyn Target>, TargetError> {
        self.save_addresses(prepared)?;
        let compose = self.project.as_ref().map(|(compose, _)| compose);
        // Only the prepared scenario has the pinned ports.
        match &prepared.scenario.target.value {
            scenario::Target::Docker(spec) => target(spec, compose, prepared, paths),
            _ => target(&self.spec, compose, prepared, paths),
        }
    }

    fn accept(&self, prepared: &mut Prepared, _: bool) -> Result<(), Vec<Diagnostic>> {
        client_ports::check(&self.spec, prepared)?;
        let Some((compose, isolated)) = &self.project else { return Ok(()) };
        let paths = host_folders::Paths::new(compose, &self.file)
            .map_err(|e| Refused::from(e).diagnose(&prepared.scenario))?;
        prepared.folders = paths.placeholders(&prepared.scenario, &isolated.folders)?;
        follow_moved_ports(prepared, isolated, &self.address_changes)
    }

    fn sharing(&self) -> Option<&dyn Sharing> {
        Some(self)
    }

    fn secret(&self, setting: &str) -> Result<String, Refused> {
        let (compose, _) = self.project.as_ref().ok_or(Error::NoComposeFile)?;
        Ok(compose.setting(setting)?)
    }

    fn machine_locks(&self) -> BTreeSet<String> {
        let exclusive = self.project.iter().filter(|(_, isolated)| isolated.uses_engine);
        exclusive
            .map(|(compose, _)| format!("the project in {}", compose.folder().display()))
            .collect()
    }

    fn has_fixed_addresses(&self) -> bool {
        self.project.as_ref().is_some_and(|(_, isolated)| isolated.has_fixed_addresses)
    }

    fn continue_from(&self, running: &dyn Platform) {
        let running = (running as &dyn Any).downcast_ref::<DockerPlatform>();
        if let Some(running) = running.filter(|running| running.spec == self.spec) {
            self.address_changes.lock().clone_from(&running.address_changes.lock());
        }
    }

    fn files(&self) -> Vec<PathBuf> {
        compose_files(&self.spec, &self.file).unwrap_or_default()
    }

    fn accept_unplanned(
        &self,
        _: &Prepared,
        conditions: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), Refused> {
        if self.spec.compose.is_some() && conditions.values().any(|c| !c.commands.is_empty()) {
            let why =
                "a `command` fault may name ports or containers of the running Compose project";
            return Err(Refused::for_want(why, "add it to `faults`, where planning checks that"));
        }
        Ok(())
    }

    fn notes(&self, plan: &Plan) -> Vec<String> {
        let upcoming = plan.upcoming();
        let mut notes = self.survey().map_or_else(Vec::new, |survey| survey.notes(upcoming.iter()));
        let needs_mount = upcoming.values().any(|condition| condition.drive.needs_mount());
        if needs_mount && self.prepares_drives() {
            notes.push("a privileged container mounts the disks on the drill's own volumes".into());
        }
        notes
    }

    fn shaping(&self) -> Option<String> {
        self.shaping.get().map(describe_shaping)
    }
}

/// Cached answers by engine, because each repetition of a scenario is planned separately.
static SHAPING: Mutex<BTreeMap<Option<String>, ShapingSupport>> = Mutex::new(BTreeMap::new());

/// The same for what the engines lack for faults of disks.
static MISSING: Mutex<BTreeMap<Option<String>, Option<Missing>>> = Mutex::new(BTreeMap::new());

fn query_shaping(engine: Option<&str>, binary: &Path) -> ShapingSupport {
    let query = || {
        block_on(|| supported_faults::shaping(engine, binary)).flatten().map_err(|e| e.to_string())
    };
    let mut answers = SHAPING.lock();
    answers.entry(engine.map(String::from)).or_insert_with(query).clone()
}
