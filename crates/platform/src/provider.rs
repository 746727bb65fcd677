//! The interface through which the runner inspects and creates targets, without depending on any of them.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::state_store::{Fenced, Scope, StateStore};
use crate::{PlatformChange, Refused, Restore, Target, TargetError, ZoneLoss};
use firedrill_core::condition::{Condition, Port};
use firedrill_core::shared_copy::SharedCopy;
use firedrill_record::history::protection::Place;
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_scenario::plan::Plan;
use firedrill_scenario::plan::neighbours::Placements;
use firedrill_scenario::{Diagnostic, Kubernetes, Scenario, TargetKind};

/// The path of the scenario's copy in a job that runs in a cluster.
pub const SCENARIO_IN_JOB: &str = "/scenario/scenario.yaml";

/// One kind of target.
pub trait Provider: Debug + Send + Sync {
    /// The kind that it provides.
    fn kind(&self) -> TargetKind;
    /// Finds the nodes of a scenario whose target has this kind. Changes nothing. Blocks.
    fn inspect(&self, request: &Request) -> Result<Inspection, Refused>;
    /// Names the containers or pods that the scenario selects, running or not, and the storage that they can write to.
    /// Two targets share nothing if their names differ. Blocks.
    fn resources(&self, _request: &Request) -> Result<BTreeSet<String>, Refused> {
        Ok(BTreeSet::new())
    }
    /// Where dead drills may have changed what the scenario selects. Works also if that prevents an inspection. `None`:
    /// the drill creates its nodes. Blocks.
    fn selection(&self, _request: &Request) -> Result<Option<Selection>, Refused> {
        Ok(None)
    }
    /// Waits until the nodes exist that reverting this change brings back. Blocks.
    fn await_nodes(&self, _change: &PlatformChange) -> Result<(), TargetError> {
        Ok(())
    }
    /// Removes what the platform itself records about a change, and keeps the change. Blocks.
    fn forget(&self, _change: &PlatformChange) -> Result<(), TargetError> {
        Ok(())
    }

    /// Reverts changes that a target of this kind has journaled, and describes each, in the same order. `Ok(None)`:
    /// there was nothing to revert. Blocks.
    fn revert(&self, _changes: &[&PlatformChange]) -> Vec<Result<Option<String>, TargetError>> {
        vec![]
    }
    /// The shared state of a scope on its platform, without connecting to it. `None`: the scope is of another platform.
    fn state_store(&self, _scope: &Scope) -> Option<Arc<dyn StateStore>> {
        None
    }
}

/// What a provider needs to inspect a target.
pub struct Request<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// The scenario's file, to which its paths are relative.
    pub file: &'a Path,
    /// The firedrill binary.
    pub binary: &'a Path,
    /// The name of the run that has started the target. Empty: there is none yet.
    pub run: &'a str,
    /// Decides whether login programs may run.
    pub login: &'a dyn LoginPolicy,
    /// The copy of the system that the drill's suite has for it.
    pub copy: Option<&'a SharedCopy>,
}

/// What a scenario selects on its platform.
#[derive(Debug)]
pub struct Selection {
    /// Where the platform keeps the state that drills share.
    pub scopes: Vec<Scope>,
    /// The lock names of the containers, running or not. A namespace needs none, because it counts as a whole.
    pub names: BTreeSet<String>,
}

/// Decides whether firedrill may run the program with which a kubeconfig file logs in.
pub trait LoginPolicy {
    /// Fails if firedrill may not log in with this kubeconfig file. `program` returns the command that the file runs.
    fn may_log_in(
        &self,
        spec: &Kubernetes,
        scenario: &Path,
        kubeconfig: Option<&Path>,
        program: &dyn Fn() -> Option<Vec<String>>,
    ) -> Result<(), Refused>;
}

/// The result of inspecting a target.
#[derive(Debug)]
pub struct Inspection {
    /// The nodes, without endpoints.
    pub inventory: Inventory,
    /// The members of the groups.
    pub groups: Groups,
    /// The platform on which they run.
    pub platform: Arc<dyn Platform>,
    /// Warnings to show before the drill.
    pub notes: Vec<String>,
    /// Whether the system's data outlives the drill.
    pub keeps_data: bool,
}

/// An inspected machine, engine or cluster: what it supports, and how to drill it. All methods may block.
///
/// This is not part of [`Target`], because `firedrill plan` has to know it before a target exists.
pub trait Platform: Any + Debug + Send + Sync {
    /// Why it cannot apply `condition` to `node`, and how to enable it. An engine that does not answer gives no reason:
    /// planning works without an engine, and a drill reports the problem itself.
    fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String>;
    /// Describes it for the question before a drill.
    fn describe(&self) -> String;
    /// Creates the target of a run, without starting anything.
    fn create(&self, prepared: &Prepared, paths: &RunPaths)
    -> Result<Arc<dyn Target>, TargetError>;
    /// Where it keeps the state that drills share, the drill's own scope first. Empty: only on this machine.
    fn scopes(&self) -> Vec<Scope> {
        vec![]
    }
    /// A name for the node that all drills in the scope agree on. `None`: the node is in another scope, or belongs to
    /// this drill alone.
    fn lock_name(&self, _scope: &Scope, _node: &NodeId) -> Option<String> {
        None
    }
    /// What stays down after the drill if a step `stop` names this node, and where that is.
    fn fenced_object(&self, _node: &NodeId) -> Option<(Scope, Fenced)> {
        None
    }
    /// The names that a drill locks on this machine, because no scope can hold their locks.
    fn machine_locks(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }
    /// Whether nodes have addresses that a second copy of the system could not get.
    fn has_fixed_addresses(&self) -> bool {
        false
    }

    /// The drill as each site sees it, with the site's name. Empty: the platform has no sites.
    fn sites(&self, _prepared: &Prepared) -> Vec<(String, Prepared)> {
        vec![]
    }

    /// What the loss of a zone would leave running there, as far as the nodes name it.
    fn spared(&self, _loss: ZoneLoss) -> Vec<Spared> {
        vec![]
    }
    /// Where the nodes' pods run. Empty: the nodes are no pods.
    fn placements(&self) -> Placements {
        Placements::new()
    }
    /// The reasons for which the platform may undo a planned fault or a step, or leaves a check no chance.
    fn warnings(&self, _prepared: &Prepared) -> Vec<String> {
        vec![]
    }
    /// The services that keep running, each with its nodes, if it has any. `None`: only the nodes are known.
    fn services(&self) -> Option<Groups> {
        None
    }
    /// The names of containers that would be nodes if they had not exited.
    fn exited(&self) -> Vec<NodeId> {
        vec![]
    }
    /// Names the storage of a running node that this condition would empty, if there is any.
    fn discarded_storage(&self, _node: &NodeId, _condition: &Condition) -> Option<String> {
        None
    }
    /// Further remarks about the plan, for the user.
    fn notes(&self, _plan: &Plan) -> Vec<String> {
        vec![]
    }
    /// The mechanism that will shape links, for the user. `None`: the plan shapes no links.
    fn shaping(&self) -> Option<String> {
        None
    }
    /// Whether each connection of a client passes through the platform's API, which makes it expensive.
    fn is_forwarded(&self) -> bool {
        false
    }
    /// Checks that the platform permits the plan, and adapts the scenario's addresses to it. The secrets are resolved.
    /// `is_first`: this is not a repetition, so it also checks the faults that other seeds could draw.
    fn accept(&self, _prepared: &mut Prepared, _is_first: bool) -> Result<(), Vec<Diagnostic>> {
        Ok(())
    }
    /// Declares that the system of an earlier version of the scenario is running. [`Platform::accept`] then keeps the
    /// addresses that it has chosen for that one.
    fn continue_from(&self, _running: &dyn Platform) {}
    /// What the drills of a suite can share on it. `None`: nothing.
    fn sharing(&self) -> Option<&dyn Sharing> {
        None
    }
    /// The value of its own kind of reference: `{compose: NAME}` or `{kubernetes: NAME}`.
    fn secret(&self, _name: &str) -> Result<String, Refused> {
        Err(Refused::for_want("the target has no secrets", "write {env: NAME} instead"))
    }
    /// The files that describe the system, in addition to the scenario.
    fn files(&self) -> Vec<PathBuf> {
        vec![]
    }
    /// Like [`Platform::accept`], for the conditions of a fault that is not in the plan.
    fn accept_unplanned(
        &self,
        _prepared: &Prepared,
        _conditions: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), Refused> {
        Ok(())
    }
    /// Finds out what a drill would learn only from its agents, and plans again with it.
    fn dry_run(&self, _prepared: &mut Prepared) -> Result<(), Vec<Diagnostic>> {
        Ok(())
    }
    /// Fails if clients on this machine cannot reach the system.
    fn check_reachable(&self, _prepared: &Prepared) -> Result<(), Vec<Diagnostic>> {
        Ok(())
    }
}

/// What outlasts a drill for the next ones of its suite: the program of the agents, and copies of the system. Each has
/// an `owner`, whose name has the form of a run's. All methods may block.
pub trait Sharing {
    /// Loads the program of the agents, so that the drills need not.
    fn load_agents(&self, owner: &str) -> Result<(), TargetError>;
    /// How to remove that program.
    fn agents_restore(&self, owner: &str) -> Restore;
    /// Whether this drill asks for a shared copy, and needs nothing of it that other drills must not have.
    fn can_share_copy(&self, prepared: &Prepared) -> bool;
    /// Removes a copy, if it exists.
    fn remove_copy(&self, owner: &str) -> Result<(), TargetError>;
    /// How another process does that.
    fn copy_restore(&self, owner: &str) -> Restore;
}

/// A scenario that is ready to run.
#[derive(Debug, Clone)]
pub struct Prepared {
    /// The file's path, as the user gave it.
    pub file: String,
    /// The file's text before overrides, with secrets redacted.
    pub source: String,
    /// The overrides, with secrets redacted.
    pub set: Vec<(String, String)>,
    /// The parsed scenario.
    pub scenario: Scenario,
    /// The plan.
    pub plan: Plan,
    /// The mechanism that will shape links, for the user. `None`: the plan shapes no links.
    pub shaping: Option<String>,
    /// Further remarks on the target, for the user.
    pub notes: Vec<String>,
    /// The platform of the scenario's target.
    pub platform: Arc<dyn Platform>,
    /// Whether the system's data outlives the drill.
    pub keeps_data: bool,
    /// The addresses of the load generators. Faults of the clients' links also apply to them.
    pub generators: Vec<std::net::IpAddr>,
    /// Whether a search has chosen the faults.
    pub is_trial: bool,
    /// The placeholders such as `folder:./data` in its commands, each with the absolute path of the original.
    pub folders: BTreeMap<String, PathBuf>,
    /// The copy of the system that its suite has for it. `None`: it starts and removes its own, or needs none.
    pub copy: Option<SharedCopy>,
}

impl Prepared {
    /// Whether each drill gets a system that shares nothing with those of other drills.
    pub fn has_own_system(&self) -> bool {
        !self.keeps_data && self.platform.machine_locks().is_empty()
    }

    /// The services of its system, or else its nodes, each with whether one of its faults is aimed at it.
    pub fn services(&self) -> BTreeMap<String, bool> {
        let Prepared { scenario, plan, .. } = self;
        let aims = scenario.aims(&plan.inventory);
        let each_node = || plan.inventory.ids().map(|id| (id.to_string(), vec![id.clone()]));
        let services = self.platform.services().unwrap_or_else(|| each_node().collect());
        let is_aim = |nodes: &[NodeId]| nodes.iter().any(|node| aims.contains(node));
        services.into_iter().map(|(name, nodes)| (name, is_aim(&nodes))).collect()
    }

    /// Whether several copies of its system can run at once.
    pub fn may_run_side_by_side(&self) -> bool {
        self.has_own_system() && !self.platform.has_fixed_addresses()
    }

    /// The folder below which the target saves the nodes' logs. Logs that are only searched go to the temporary one.
    /// `None`: nothing needs them.
    pub fn log_folder(&self, paths: &RunPaths) -> Option<PathBuf> {
        if self.scenario.keeps_logs() {
            return Some(paths.folder.clone());
        }
        self.scenario.searches(Place::Logs).then(|| paths.data.clone())
    }

    /// The placeholders of [`Prepared::folders`], each with the path of its copy in this run.
    pub fn folder_copies(&self, paths: &RunPaths) -> Vec<(String, String)> {
        let copy = |original| copy_in(&copies_in(&paths.data), original).display().to_string();
        self.folders.iter().map(|(name, original)| (name.clone(), copy(original))).collect()
    }

    /// The kinds of faults that people may make up during the drill.
    pub fn improvisable(&self) -> Vec<&'static firedrill_scenario::FaultForm> {
        let cannot = |node: &NodeId, condition: &Condition| self.platform.cannot(node, condition);
        firedrill_scenario::plan::improvisable(&self.scenario, &self.plan.inventory, &cannot)
    }

    /// The name of the configuration file, if there is one.
    pub fn config(&self) -> Option<String> {
        self.scenario.sources.config().map(|config| config.name)
    }
}

/// The name and the paths of a run.
#[derive(Debug, Clone)]
pub struct RunPaths {
    /// The run's name.
    pub run: String,
    /// The run's folder, which is kept.
    pub folder: PathBuf,
    /// The folder of the nodes' data, which is deleted after the run.
    pub data: PathBuf,
    /// The firedrill binary.
    pub binary: PathBuf,
}

/// The folder `{backups}` in the folder of the nodes' data. No node can have its name.
pub fn backups_in(data: &Path) -> PathBuf {
    data.join(".backups")
}

/// Likewise, the folder with the copies of the host's folders, if commands on this machine need them.
pub fn copies_in(data: &Path) -> PathBuf {
    data.join(".folders")
}

/// The path of a copy in a folder of copies. It repeats the absolute path of its original.
pub fn copy_in(copies: &Path, original: &Path) -> PathBuf {
    copies.join(original.strip_prefix("/").unwrap_or(original))
}

/// Formats a path for messages: relative if it is below the working directory.
pub fn display_path(path: &Path) -> String {
    let here = std::env::current_dir().ok();
    let below = here.as_deref().and_then(|here| path.strip_prefix(here).ok());
    below.unwrap_or(path).display().to_string()
}

/// Explains that the condition uses a port name that the target does not define, if there is one.
pub fn undefined_port<'a>(
    known: impl Iterator<Item = &'a String>,
    condition: &Condition,
) -> Option<String> {
    let known: Vec<&str> = known.map(String::as_str).collect();
    let unknown = condition.links.ports().into_iter().find_map(|port| match port {
        Port::Name(name) if !known.contains(&name.as_str()) => Some(name),
        Port::Name(_) | Port::Number(_) => None,
    })?;
    Some(if known.is_empty() {
        format!("port `{unknown}` is not defined: the target has no `ports`")
    } else {
        format!("port `{unknown}` is not defined; the target's `ports` are {}", known.join(", "))
    })
}

/// Finds a file that a scenario names: in the scenario's folder, or else in the current one.
pub fn locate(folder: &Path, path: impl AsRef<Path>) -> PathBuf {
    let next_to = folder.join(&path);
    let here = path.as_ref();
    if !next_to.exists() && here.exists() { here.into() } else { next_to }
}
