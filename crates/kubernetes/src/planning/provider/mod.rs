//! Creates the Kubernetes target from a scenario.

mod clients;
mod delays;
mod fences;
mod outside;
mod ports;
mod resources;
mod secrets;
mod settings;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::agents::capabilities;
use crate::cleanup::state_store::NamespaceStore;
use crate::error::{SetupError, UnsupportedFault};
use crate::objects::namespace::NamespaceId;
use crate::{
    self as kubernetes, AgentImage, CommandPair, Commands, EntryPoint, Kubernetes, Ports, Survey,
    Which, closes_zone, needs_process_agent,
};
use crate::{FaultNeeds, Kind};
use firedrill_agent::control::{self, is_networked, is_shaped};
use firedrill_core::condition::{Closed, Condition, Limit, Power};
use firedrill_core::runtime::Runtime;
use firedrill_platform::managed::{ShapingSupport, describe_shaping};
use firedrill_platform::provider::{
    Inspection, LoginPolicy, Platform, Prepared, Provider, Request, RunPaths, Selection,
    undefined_port,
};
use firedrill_platform::restore_kubernetes::RunningDrills;
use firedrill_platform::state_store::{Fenced, Scope, StateStore};
use firedrill_platform::{PlatformChange, Refused, Target, TargetError, ZoneLoss};
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::Argv;
use firedrill_scenario::plan::neighbours::Placements;
use firedrill_scenario::{self as scenario, Diagnostic, PullPolicy, Scenario, TargetKind, plan};

/// The name of a CronJob has at most 52 characters, including the prefix `firedrill-`.
const OBJECT_NAME_MAX: usize = 42;

/// Provides the target `kubernetes`.
#[derive(Debug, Clone, Copy)]
pub struct KubernetesProvider;

impl Provider for KubernetesProvider {
    fn kind(&self) -> TargetKind {
        TargetKind::Kubernetes
    }

    fn inspect(&self, request: &Request) -> Result<Inspection, Refused> {
        let scenario::Target::Kubernetes(spec) = &request.scenario.target.value else {
            return Err(TargetError::NotBuilt(request.scenario.target.kind()).into());
        };
        let scenario = request.scenario;
        let file = request.file.to_path_buf();
        let which = may_log_in(spec, &file, request.login)?;
        let mut ports = ports::read(scenario, spec);
        let pods = settings::pods(scenario, spec, &ports);
        let needs = settings::needs(scenario, spec, &ports);
        let survey = runtime()?.block_on(crate::planning::survey::survey(&which, &pods, needs))?;
        let inventory = survey.inventory();
        let groups = survey.groups();
        ports::assign(&mut ports, scenario, spec, &inventory, groups.clone())?;
        let spec = spec.clone();
        let shaping = BTreeMap::new();
        let platform = Arc::new(KubernetesPlatform { spec, file, survey, ports, shaping });
        Ok(Inspection { inventory, groups, platform, notes: vec![], keeps_data: true })
    }

    fn resources(&self, request: &Request) -> Result<BTreeSet<String>, Refused> {
        let scenario::Target::Kubernetes(spec) = &request.scenario.target.value else {
            return Ok(BTreeSet::new());
        };
        let pods = settings::pods(request.scenario, spec, &ports::read(request.scenario, spec));
        runtime()?
            .block_on(resources::resources(&may_log_in(spec, request.file, request.login)?, &pods))
    }

    fn selection(&self, request: &Request) -> Result<Option<Selection>, Refused> {
        let scenario::Target::Kubernetes(spec) = &request.scenario.target.value else {
            return Ok(None);
        };
        let scopes = scopes(spec, &may_log_in(spec, request.file, request.login)?);
        Ok(Some(Selection { scopes, names: BTreeSet::new() }))
    }

    fn await_nodes(&self, change: &PlatformChange) -> Result<(), TargetError> {
        let PlatformChange::Kubernetes(restore) = change else { return Ok(()) };
        crate::cleanup::restore::await_pods(restore).map_err(TargetError::platform)
    }

    fn forget(&self, change: &PlatformChange) -> Result<(), TargetError> {
        let PlatformChange::Kubernetes(restore) = change else { return Ok(()) };
        crate::cleanup::restore::unmark(restore).map_err(TargetError::platform)
    }

    fn revert(&self, changes: &[&PlatformChange]) -> Vec<Result<Option<String>, TargetError>> {
        let restores = changes.iter().map_while(|change| match change {
            PlatformChange::Kubernetes(restore) => Some(restore),
            PlatformChange::Docker(_) => None,
        });
        let reverted = kubernetes::revert_all(&restores.collect::<Vec<_>>());
        reverted.into_iter().map(|result| result.map_err(TargetError::platform)).collect()
    }

    fn state_store(&self, scope: &Scope) -> Option<Arc<dyn StateStore>> {
        let Scope::Namespace(which) = scope else { return None };
        Some(Arc::new(NamespaceStore::new(which.clone())))
    }
}

/// The survey of a scenario's pods. `None`: it has another target.
pub fn survey_of(prepared: &Prepared) -> Option<&Survey> {
    let platform: &dyn Any = prepared.platform.as_ref();
    platform.downcast_ref::<KubernetesPlatform>().map(|platform| &platform.survey)
}

/// Checks that the cluster permits the planned faults. With `is_first`, also checks the permissions for all faults that
/// any seed could draw.
fn check_plan(
    platform: &KubernetesPlatform,
    prepared: &mut Prepared,
    is_first: bool,
) -> Result<(), Refused> {
    let KubernetesPlatform { spec, survey, ports, .. } = platform;
    survey.unsupported_fault(&prepared.plan.upcoming()).map_or(Ok(()), Err)?;
    delays::check_dark_zones(&prepared.plan, survey)?;
    match &survey.entry_point {
        Some(entry_point) => clients::adapt(&mut prepared.scenario, entry_point),
        None => ports::check_workload(&prepared.scenario, ports, &prepared.plan.inventory)?,
    }
    survey.pending_pod(spec.ready.timeout.0).map_or(Ok(()), Err)?;
    if is_first {
        let has_commands = spec.node_commands.off.is_some();
        prepared.notes.extend(outside::on_demand(
            &prepared.scenario,
            &prepared.plan.inventory,
            has_commands,
        ));
        prepared.notes.extend(check_permissions(&prepared.scenario, spec, survey)?);
    }
    Ok(())
}

/// Runs throwaway pods to find out how the links of the planned nodes can be shaped, and plans again with the result.
/// Only `firedrill plan` needs this: in a drill, the agents report it before the load starts.
fn dry_run(platform: &KubernetesPlatform, prepared: &mut Prepared) -> Result<(), Vec<Diagnostic>> {
    prepared.notes.extend(clients::note(prepared));
    let KubernetesPlatform { spec, survey, .. } = platform;
    let Prepared { scenario, plan, .. } = &*prepared;
    if let Some(refused) = survey.pending_pod(Duration::ZERO) {
        return Err(refused.diagnose(scenario));
    }
    let nodes = nodes_to_test(survey, plan).map_err(|r| r.diagnose(scenario))?;
    if nodes.is_empty() {
        return Ok(());
    }
    let support = shaping(scenario, spec, survey, &nodes).map_err(|r| r.diagnose(scenario))?;
    let tested = KubernetesPlatform { shaping: support, ..platform.clone() };
    let cannot = |node: &NodeId, condition: &Condition| tested.cannot(node, condition);
    let plan = plan::build(scenario, &plan.inventory, plan.seed, &cannot)?;
    prepared.plan = plan;
    prepared.shaping = tested.shaping();
    Ok(())
}

/// The nodes that a dry run tests: those whose links the plan shapes, those with a network fault on an old kernel and,
/// if the plan uses agents, all on another architecture.
fn nodes_to_test(survey: &Survey, plan: &plan::Plan) -> Result<BTreeSet<NodeId>, Refused> {
    let upcoming = plan.upcoming();
    let uses_agents = upcoming.values().any(|condition| {
        is_networked(condition) || needs_process_agent(condition) || crate::prefers_agent(condition)
    });
    let [on_old_kernels, on_other_architectures] = if uses_agents {
        runtime()?.block_on(survey.on_unusual_machines())
    } else {
        Default::default()
    };
    let mut nodes = on_other_architectures;
    for (node, condition) in upcoming {
        if is_shaped(&condition) || (is_networked(&condition) && on_old_kernels.contains(&node)) {
            nodes.insert(node);
        }
    }
    Ok(nodes)
}

/// Whether a drill that started with the faults `known` can also cause these conditions. Spare Kubernetes nodes are
/// listed at the start, and an agent cannot get further capabilities.
fn is_prepared_for(known: &[FaultNeeds], conditions: &BTreeMap<NodeId, Condition>) -> bool {
    let has_spare_machines = known.iter().any(|fault| closes_zone(&fault.condition));
    if conditions.values().any(closes_zone) && !has_spare_machines {
        return false;
    }
    // The sets of capabilities contain each other, so their sizes order them.
    let granted = known
        .iter()
        .filter(|fault| needs_process_agent(&fault.condition))
        .map(|fault| capabilities::needed_for(&fault.condition).len())
        .max();
    let Some(granted) = granted else { return true };
    conditions.values().all(|condition| capabilities::needed_for(condition).len() <= granted)
}

/// Checks the permissions for all faults that any seed could draw. Returns remarks for the plan.
fn check_permissions(
    scenario: &Scenario,
    spec: &scenario::Kubernetes,
    survey: &Survey,
) -> Result<Vec<String>, Refused> {
    let image = image(scenario, spec);
    let faults = faults(scenario, survey);
    runtime()?.block_on(survey.check_permissions(
        &faults,
        &object_name(&scenario.name),
        image.as_ref(),
    ))
}

/// Runs throwaway pods to find out how the links of these nodes can be shaped.
fn shaping(
    scenario: &Scenario,
    spec: &scenario::Kubernetes,
    survey: &Survey,
    nodes: &BTreeSet<NodeId>,
) -> Result<BTreeMap<NodeId, ShapingSupport>, Refused> {
    let Some(image) = image(scenario, spec) else { return Ok(BTreeMap::new()) };
    runtime()?.block_on(survey.shaping(nodes, &image))
}

fn image(scenario: &Scenario, spec: &scenario::Kubernetes) -> Option<AgentImage> {
    Some(AgentImage {
        name: spec.agent_image.clone()?,
        pull_policy: pull_policy(spec).into(),
        lease: scenario.lease.0,
    })
}

/// What the scenario's faults may do.
pub fn faults(scenario: &Scenario, survey: &Survey) -> Vec<FaultNeeds> {
    let needs = |plan::PossibleFault { fault, line, condition, nodes }| FaultNeeds {
        description: format!("{fault} (line {line})"),
        condition,
        nodes,
    };
    let faults = plan::possible_faults(scenario, &survey.inventory()).into_iter().map(needs);
    faults.chain(fences::needs(scenario, survey)).collect()
}

/// The namespaces that a drill may change, in this cluster.
fn scopes(spec: &scenario::Kubernetes, which: &Which) -> Vec<Scope> {
    spec.namespaces().iter().map(|name| Scope::Namespace(which.with_namespace(name))).collect()
}

/// Restores what runs changed in a cluster; see [`kubernetes::sweep`]. Blocks.
pub fn sweep(
    which: &Which,
    is_whole: bool,
    is_run_active: &dyn Fn(&str) -> bool,
) -> Result<kubernetes::Swept, Refused> {
    runtime()?.block_on(kubernetes::sweep(which, is_whole, is_run_active))
}

/// Finds the drills that have agents in a namespace, or `only` that of one run. `stop`: asks them to stop. Blocks.
pub fn running_drills(
    which: &Which,
    only: Option<&str>,
    lease: Duration,
    stop: bool,
) -> Result<RunningDrills, Refused> {
    runtime()?.block_on(kubernetes::running_drills(which, only, lease, stop))
}

/// The scenario's cluster, if firedrill may log in to it.
pub fn may_log_in(
    spec: &scenario::Kubernetes,
    file: &Path,
    login: &dyn LoginPolicy,
) -> Result<Which, Refused> {
    let which = which(spec, file);
    login.may_log_in(spec, file, which.kubeconfig.as_deref(), &|| {
        kubernetes::login_program(&which)
    })?;
    Ok(which)
}

fn runtime() -> Result<Runtime, Refused> {
    Runtime::current_thread().map_err(|e| SetupError::Runtime(e).into())
}

/// The name of the scenario's Kubernetes objects: lower-case letters, digits and `-`. If the name has to be changed
/// for this, it gets a hash, so that two scenarios never share a name.
pub fn object_name(scenario: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let mut name: String = scenario.chars().map(plain).collect();
    if name != scenario || name.len() > OBJECT_NAME_MAX {
        let hash = firedrill_scenario::name_hash(scenario);
        name.truncate(OBJECT_NAME_MAX - 9);
        name = format!("{}-{hash:08x}", name.trim_end_matches('-'));
    }
    format!("firedrill-{}", name.trim_matches('-'))
}

/// The scenario's cluster, and the drill's own namespace.
pub fn which(spec: &scenario::Kubernetes, file: &Path) -> Which {
    let scenario_folder = file.parent().unwrap_or(Path::new(""));
    Which {
        kubeconfig: spec.kubeconfig.as_ref().map(|path| scenario_folder.join(path)),
        context: spec.context.clone(),
        namespace: spec.own_namespace(),
    }
}

/// Creates the target of a run, without starting anything.
fn target(
    KubernetesPlatform { spec, survey, ports, .. }: &KubernetesPlatform,
    prepared: &Prepared,
    paths: &RunPaths,
) -> Result<Arc<dyn Target>, TargetError> {
    let nodes = prepared.plan.inventory.nodes().iter().map(|n| (n.id.clone(), n.zone.clone()));
    Ok(Arc::new(Kubernetes::new(kubernetes::Options {
        run: paths.run.clone(),
        log_folder: prepared.log_folder(paths),
        quotes_logs: prepared.scenario.keeps_logs(),
        cluster: which(spec, Path::new(&prepared.file)),
        pods: settings::pods(&prepared.scenario, spec, ports),
        nodes: nodes.collect(),
        forwarded: survey.forwarded(),
        ports: ports.clone(),
        entry_point: survey.entry_point.clone(),
        ready_timeout: spec.ready.timeout.0,
        lease: prepared.scenario.lease.0,
        agent_image: spec.agent_image.clone().unwrap_or_default(),
        pull_policy: pull_policy(spec).into(),
        upcoming: plan::possible_faults(&prepared.scenario, &prepared.plan.inventory)
            .into_iter()
            .map(|conceivable| conceivable.condition)
            .collect(),
        loses_zones: settings::loses_zones(&prepared.scenario),
        grace_period: survey.grace_period().0,
        fenced: fences::nodes(&prepared.scenario, survey),
        needs_traffic: spec.agent_image.is_some() && settings::judges_load(&prepared.scenario),
        commands: Commands {
            off: spec.node_commands.off.as_ref().map(pair),
            cut: spec.node_commands.cut.as_ref().map(pair),
        },
        other_clients: prepared.generators.clone(),
        client_timeout: prepared
            .scenario
            .workload
            .as_ref()
            .map_or(Duration::ZERO, |w| w.timeout().0),
        scaled_groups: prepared
            .scenario
            .scaling_checks()
            .map(|(_, check)| check.group.clone())
            .collect(),
        guard: Some(paths.binary.clone()),
    })))
}

/// The faults that pods support.
#[derive(Debug, Clone)]
struct KubernetesPlatform {
    spec: scenario::Kubernetes,
    file: PathBuf,
    survey: Survey,
    ports: Ports,
    /// How the links of each node can be shaped, if known.
    shaping: BTreeMap<NodeId, ShapingSupport>,
}

impl Platform for KubernetesPlatform {
    fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let spec = &self.spec;
        let has_controller = self.survey.controller_of(node).is_some();
        undefined_port(spec.ports.keys(), condition)
            .or_else(|| Some(unsupported_fault(spec, has_controller, condition)?.to_string()))
            .or_else(|| {
                let is_daemon_set = self.survey.controller_of(node)?.kind == Kind::DaemonSet;
                if !is_daemon_set || condition.controller.replicas.is_none() {
                    return None;
                }
                Some(UnsupportedFault::ScaledDaemonSet.to_string())
            })
            .or_else(|| self.survey.scale_blocker(node, condition))
            .or_else(|| self.survey.limit_blocker(node, condition))
            .or_else(|| firedrill_platform::disks::conflict(condition))
            .or_else(|| Some(ports::ambiguous(&self.ports, condition)?.to_string()))
            .or_else(|| {
                let support = self.shaping.get(node)?.as_ref().ok()?;
                Some(format!("{node}: {}", control::cannot_shape(condition, support)?))
            })
    }

    fn scopes(&self) -> Vec<Scope> {
        scopes(&self.spec, &which(&self.spec, &self.file))
    }

    fn secret(&self, reference: &str) -> Result<String, Refused> {
        let which = which(&self.spec, &self.file);
        Ok(runtime()?.block_on(secrets::read(&self.spec, &which, reference))?)
    }

    fn spared(&self, loss: ZoneLoss) -> Vec<Spared> {
        self.survey.spared(loss, self.spec.node_commands.off.is_some())
    }

    fn placements(&self) -> Placements {
        self.survey.placements()
    }

    fn warnings(&self, Prepared { scenario, plan, .. }: &Prepared) -> Vec<String> {
        let effects = plan.faults.iter().flat_map(|fault| fault.possible_effects(&plan.inventory));
        let has_commands = self.spec.node_commands.off.is_some();
        let warning = |(node, condition)| self.survey.warning(&node, &condition, has_commands);
        let of_faults = effects.flat_map(|effect| effect.conditions).filter_map(warning);
        of_faults
            .chain(fences::warnings(scenario, &self.survey))
            .chain(delays::warnings((scenario, plan), &self.survey, &self.ports, has_commands))
            .collect()
    }

    fn notes(&self, plan: &plan::Plan) -> Vec<String> {
        let scaled = plan
            .upcoming()
            .into_iter()
            .filter(|(_, condition)| condition.controller.replicas.is_some());
        let notes = scaled
            .filter_map(|(node, _)| self.survey.autoscaled.get(self.survey.controller_of(&node)?));
        let versions = plan
            .upcoming()
            .into_iter()
            .flat_map(|(node, c)| self.survey.describe_versions(&node, &c.version));
        let notes: BTreeSet<String> = notes.cloned().chain(versions).collect();
        let has_commands = self.spec.node_commands.off.is_some();
        outside::of_plan(plan, &self.survey, has_commands).into_iter().chain(notes).collect()
    }

    fn discarded_storage(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        self.survey.discarded_storage(node, condition)
    }

    fn lock_name(&self, scope: &Scope, node: &NodeId) -> Option<String> {
        self.survey.lock_name(&NamespaceId::new(scope.namespace()?), node)
    }

    fn fenced_object(&self, node: &NodeId) -> Option<(Scope, Fenced)> {
        let id = self.survey.controller_of(node)?;
        let cluster = which(&self.spec, &self.file).with_namespace(&id.namespace.name);
        let replicas = fences::siblings(&self.survey, node).len();
        let fenced = Fenced::Controller { kind: id.kind, name: id.name.clone(), replicas };
        Some((Scope::Namespace(cluster), fenced))
    }

    fn describe(&self) -> String {
        let all =
            which(&self.spec, &self.file).with_namespace(&self.spec.namespaces().join(" and "));
        format!("Kubernetes {}", kubernetes::describe_cluster(&all))
    }

    fn create(
        &self,
        prepared: &Prepared,
        paths: &RunPaths,
    ) -> Result<Arc<dyn Target>, TargetError> {
        target(self, prepared, paths)
    }

    fn is_forwarded(&self) -> bool {
        self.survey.forwarded()
            && !matches!(self.survey.entry_point, Some(EntryPoint::Ingress { .. }))
    }

    fn accept(&self, prepared: &mut Prepared, is_first: bool) -> Result<(), Vec<Diagnostic>> {
        fences::check(&prepared.scenario, &self.survey)?;
        check_plan(self, prepared, is_first).map_err(|refused| refused.diagnose(&prepared.scenario))
    }

    fn accept_unplanned(
        &self,
        Prepared { scenario, .. }: &Prepared,
        conditions: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), Refused> {
        let KubernetesPlatform { spec, survey, .. } = self;
        if let Some(refused) = survey.unsupported_fault(conditions) {
            return Err(refused);
        }
        if !is_prepared_for(&faults(scenario, survey), conditions) {
            return Err(Refused::because(UnsupportedFault::NotPrepared.to_string()));
        }

        // The permissions depend on the controllers that these conditions change, not on those of the scenario.
        let mut survey = survey.clone();
        survey.changed_controllers = conditions
            .iter()
            .filter(|(_, condition)| kubernetes::changes_controller(condition))
            .filter_map(|(node, _)| self.survey.controller_of(node).cloned())
            .collect();
        if survey.changed_controllers.len() > 1 {
            return Err(Refused::because(UnsupportedFault::SeveralControllers.to_string()));
        }
        let fault = |(node, condition): (&NodeId, &Condition)| FaultNeeds {
            description: "this fault".into(),
            condition: condition.clone(),
            nodes: Some([node.clone()].into()),
        };
        let faults: Vec<_> = conditions.iter().map(fault).collect();
        let name = object_name(&scenario.name);
        let image = image(scenario, spec);
        runtime()?.block_on(survey.check_permissions(&faults, &name, image.as_ref())).map(drop)
    }

    fn dry_run(&self, prepared: &mut Prepared) -> Result<(), Vec<Diagnostic>> {
        dry_run(self, prepared)
    }

    fn check_reachable(&self, prepared: &Prepared) -> Result<(), Vec<Diagnostic>> {
        clients::check_reachable(prepared)
    }

    fn shaping(&self) -> Option<String> {
        let all: BTreeSet<String> = self.shaping.values().map(describe_shaping).collect();
        let describe_group = |description: &String| {
            let nodes = self
                .shaping
                .iter()
                .filter(|(_, support)| describe_shaping(support) == *description);
            let nodes: Vec<&str> = nodes.map(|(node, _)| node.as_str()).collect();
            format!("{description} ({})", nodes.join(", "))
        };
        match all.len() {
            0 | 1 => all.into_iter().next(),
            _ => Some(all.iter().map(describe_group).collect::<Vec<_>>().join("; ")),
        }
    }
}

/// Why the scenario's pods cannot have a condition.
fn unsupported_fault(
    spec: &scenario::Kubernetes,
    has_controller: bool,
    condition: &Condition,
) -> Option<UnsupportedFault> {
    let power = condition.machine.power;
    let has_commands = match power {
        Power::On => true,
        Power::Cut => spec.node_commands.cut.is_some(),
        Power::Off => spec.node_commands.off.is_some(),
    };
    if condition.load.limits().iter().any(|limit| *limit != Limit::Cpu) {
        Some(UnsupportedFault::Limits)
    } else if !has_commands && condition.machine.closed != Closed::Zone {
        // The loss of a whole zone needs no commands, because the Kubernetes API does the rest.
        Some(UnsupportedFault::NoCommands(power))
    } else if !has_controller && kubernetes::changes_controller(condition) {
        Some(UnsupportedFault::NoController)
    } else if let Some(reason) = condition.calls.missing_number() {
        Some(UnsupportedFault::Dependency(reason))
    } else if condition.version.releases().count() > 1 {
        Some(UnsupportedFault::OverlappingDeploys)
    } else if spec.agent_image.is_none() && kubernetes::needs_agent(condition) {
        let is_dark = condition.is_silent && condition.machine.closed == Closed::Zone;
        Some(if is_dark {
            UnsupportedFault::DarkWithoutAgent
        } else if condition.stays_down && !condition.is_silent {
            UnsupportedFault::KeptDownWithoutAgent
        } else {
            UnsupportedFault::NoAgentImage
        })
    } else {
        None
    }
}

fn pair((inject, heal): &(Argv, Argv)) -> CommandPair {
    CommandPair { inject: inject.to_vec(), heal: heal.to_vec() }
}

/// The scenario's image pull policy, in Kubernetes terms.
pub fn pull_policy(spec: &scenario::Kubernetes) -> &'static str {
    match spec.image_pull_policy {
        PullPolicy::Always => "Always",
        PullPolicy::IfNotPresent => "IfNotPresent",
        PullPolicy::Never => "Never",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_names_are_valid_and_unique() {
        assert_eq!(object_name("leader-lost"), "firedrill-leader-lost");
        let long = "x".repeat(100);
        let names = ["Leader.Lost", "leader.lost", "leader_lost", "_", &long].map(object_name);
        for name in &names {
            let is_valid_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
            assert!(
                name.len() <= 52 && name.chars().all(is_valid_char) && !name.ends_with('-'),
                "{name}"
            );
        }
        let different: std::collections::BTreeSet<&String> = names.iter().collect();
        assert_eq!(different.len(), names.len(), "{names:?}");
    }
}
