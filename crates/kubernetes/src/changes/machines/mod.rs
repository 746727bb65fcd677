//! Changes of the Kubernetes nodes that run the pods: cordoned and tainted through the API, powered off and
//! disconnected by the user's commands.
//!
//! Invariant: a Kubernetes node's state combines the requests of all nodes. Without any request, it is restored.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use crate::api::cluster::{is_missing, is_missing_or_conflict};
use crate::changes::controller::PATCH_ATTEMPTS;
use crate::changes::ownership::{self, MachineSettings, Mark};
use crate::changes::setting::{Lapses, Setting};
use crate::changes::shared_change::{SharedChange, Turn};
use crate::error::{ApiError, ChangeError, Subject};
use crate::objects::Node;
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::{self, Closed, Power, Taint, TaintEffect};
use firedrill_host::command::{self, CommandEnv};
use firedrill_record::inventory::NodeId;

/// How long a command for a Kubernetes node may take.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the cluster may take to report a Kubernetes node as lost. It waits 50 s for a heartbeat.
const LOSS_DETECTION_TIMEOUT: Duration = Duration::from_secs(56);
/// How long a heal command waits for the last check of its Kubernetes node. The API server may depend on that
/// Kubernetes node.
const LAST_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between checks of a Kubernetes node.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The taint that keeps new pods out of a lost zone. The cluster autoscaler plans new machines as copies of existing
/// ones, and leaves out only the taints with such a prefix.
pub(crate) fn lost_zone_taint() -> Taint {
    Taint {
        key: "status-taint.cluster-autoscaler.kubernetes.io/firedrill.zone-lost".into(),
        value: String::new(),
        effect: TaintEffect::NoSchedule,
    }
}

/// The user's commands for Kubernetes nodes, for faults that the API cannot inject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commands {
    /// Powers a Kubernetes node off, and on again.
    pub off: Option<CommandPair>,
    /// Disconnects a Kubernetes node, and connects it again.
    pub cut: Option<CommandPair>,
}

/// A command and its inverse, as program and arguments. `{machine}` and `{zone}` are replaced by names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandPair {
    /// Injects the fault.
    pub inject: Vec<String>,
    /// Heals the fault. Must succeed if the fault was never injected.
    pub heal: Vec<String>,
}

impl CommandPair {
    /// The commands for one Kubernetes node.
    pub(crate) fn for_machine(&self, machine: &str, zone: &str) -> CommandPair {
        let values = [("machine", machine), ("zone", zone)];
        let fill = |argv| firedrill_scenario::replace_placeholders(argv, &values);
        CommandPair { inject: fill(&self.inject), heal: fill(&self.heal) }
    }
}

impl Commands {
    pub(crate) fn pair(&self, power: Power) -> Option<&CommandPair> {
        match power {
            Power::On => None,
            Power::Cut => self.cut.as_ref(),
            Power::Off => self.off.as_ref(),
        }
    }
}

/// The requested changes of all Kubernetes nodes.
#[derive(Debug, Default)]
pub(crate) struct MachineFaults {
    all: Mutex<BTreeMap<String, Arc<Machine>>>,
    /// The firedrill binary that starts the user's commands, so that they end if the runner dies.
    guard: Option<PathBuf>,
    /// How long a Kubernetes node may take to become ready again.
    time_limit: Duration,
    /// Faults of Kubernetes nodes and of the controller that ended before their heal.
    pub lapses: Lapses,
}

type Machine = SharedChange<MachineRequest, Changes>;

/// The changes of one Kubernetes node.
#[derive(Debug, Default)]
struct Changes {
    /// Its cordon and taints.
    settings: Setting<MachineSettings>,
    /// The effect of the user's commands.
    active_command: Option<ActiveCommand>,
    /// Whether the cluster has reported it as lost since the command.
    lost: Setting<bool>,
}

impl Changes {
    /// Records whether the Kubernetes node still had its faults at `read_at`.
    fn observe(&mut self, read_at: Instant, name: &str, node: &Node) {
        self.settings.observe(read_at, |settings| {
            Some(format!(
                "Kubernetes node {name} {} any more",
                ownership::difference(node, settings)?
            ))
        });
        let is_ready = ready_status(node) == "True";
        self.lost.observe(read_at, |_| {
            is_ready.then(|| format!("Kubernetes node {name} is ready again"))
        });
    }
}

/// A fault that a command injected and that is not healed yet.
#[derive(Debug, Clone)]
struct ActiveCommand {
    commands: CommandPair,
    /// Why the Kubernetes node is not ready although the heal command succeeded.
    readiness_error: Option<ChangeError>,
}

/// The changes that one node requests of one Kubernetes node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MachineRequest {
    pub settings: MachineSettings,
    /// The commands for this fault.
    pub command: Option<CommandPair>,
    /// The zone that the node has lost, if this Kubernetes node is closed for that reason.
    pub lost_zone: Option<String>,
    /// Whether the Kubernetes node has joined that zone during its loss.
    pub has_joined: bool,
}

impl MachineRequest {
    /// A node's request for its own Kubernetes node (`is_node_host`) or for another Kubernetes node of its zone.
    pub fn new(
        fault: &condition::Machine,
        is_node_host: bool,
        command: Option<CommandPair>,
    ) -> MachineRequest {
        let closed = is_node_host && fault.closed == Closed::Machine;
        let mut taints = if is_node_host { fault.taints.clone() } else { BTreeSet::new() };
        if fault.closed == Closed::Zone {
            taints.insert(lost_zone_taint());
        }
        MachineRequest {
            settings: MachineSettings { closed, taints },
            command: if is_node_host { command } else { None },
            ..MachineRequest::default()
        }
    }

    /// The combined API settings that all nodes request.
    fn joined(requests: &[MachineRequest]) -> MachineSettings {
        let taints = requests.iter().flat_map(|request| request.settings.taints.iter().cloned());
        MachineSettings {
            closed: requests.iter().any(|request| request.settings.closed),
            taints: taints.collect(),
        }
    }
}

impl MachineFaults {
    /// No requests. `guard` is the firedrill binary that starts commands, `time_limit` how long a Kubernetes node may
    /// take to become ready again.
    pub fn new(guard: Option<PathBuf>, time_limit: Duration) -> MachineFaults {
        MachineFaults { guard, time_limit, ..MachineFaults::default() }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Machine>>> {
        self.all.lock()
    }

    /// Applies a node's requests, combined with those of the other nodes. `requests` has the request for each
    /// Kubernetes node. The node's earlier requests for other Kubernetes nodes are withdrawn.
    pub async fn request(
        &self,
        api: &Api<Node>,
        run: &str,
        node: &NodeId,
        mut requests: BTreeMap<String, MachineRequest>,
    ) -> Result<(), ChangeError> {
        let pending: Vec<(String, Arc<Machine>, u64)> = {
            let mut all = self.all();
            for name in requests.keys() {
                all.entry(name.clone()).or_default();
            }
            let affected = all.iter().filter_map(|(name, machine)| {
                let request = requests
                    .remove(name)
                    .or_else(|| machine.request_of(node).map(|_| MachineRequest::default()));
                Some((name.clone(), machine.clone(), machine.request(node, request?)))
            });
            affected.collect()
        };
        self.apply_pending(api, run, pending).await
    }

    /// Closes the Kubernetes nodes that have joined the zone which a node has lost. `zones` has all that exist now.
    pub async fn close_new_machines(
        &self,
        api: &Api<Node>,
        run: &str,
        node: &NodeId,
        zones: &BTreeMap<String, String>,
    ) -> Result<(), ChangeError> {
        // With this lock, a heal either withdraws the new requests too, or has withdrawn the old ones already.
        let pending = {
            let mut all = self.all();
            let Some(lost) = all.values().find_map(|one| one.request_of(node)?.lost_zone) else {
                return Ok(());
            };
            let mut pending = vec![];
            for (name, _) in zones.iter().filter(|(_, zone)| **zone == lost) {
                let machine = all.entry(name.clone()).or_default();
                if machine.request_of(node).is_some_and(|request| request.lost_zone.is_some()) {
                    continue;
                }
                let request = MachineRequest {
                    settings: MachineSettings { closed: false, taints: [lost_zone_taint()].into() },
                    command: None,
                    lost_zone: Some(lost.clone()),
                    has_joined: true,
                };
                pending.push((name.clone(), machine.clone(), machine.request(node, request)));
            }
            pending
        };
        self.apply_pending(api, run, pending).await
    }

    /// Applies new requests. Each has the name of its Kubernetes node, and its number there.
    async fn apply_pending(
        &self,
        api: &Api<Node>,
        run: &str,
        pending: Vec<(String, Arc<Machine>, u64)>,
    ) -> Result<(), ChangeError> {
        let results = pending.iter().map(|(name, machine, change)| async {
            match machine.turn(*change).await {
                Turn::Done(outcome) => outcome,
                Turn::Acquired(mut guard) => {
                    let (requests, changes) = guard.requests();
                    let outcome = self.apply(api, run, name, &requests, changes).await;
                    guard.finish(outcome)
                }
            }
        });
        let failures = join_all(results).await.into_iter().filter_map(Result::err);
        join_failures(failures.collect())
    }

    /// Applies the combined requests for a Kubernetes node. If a step fails, the remaining faults are still healed.
    async fn apply(
        &self,
        api: &Api<Node>,
        run: &str,
        machine: &str,
        requests: &[MachineRequest],
        changes: &mut Changes,
    ) -> Result<(), ChangeError> {
        let command = requests.iter().find_map(|request| request.command.clone());
        let mut failures = vec![];
        // Heal commands run first, because other changes need a working Kubernetes node.
        let needs_heal = changes
            .active_command
            .as_ref()
            .is_some_and(|active_command| Some(&active_command.commands) != command.as_ref());
        if needs_heal
            && changes.lost.is_active()
            && let Ok(Ok(node)) = timeout(LAST_CHECK_TIMEOUT, api.get(machine)).await
        {
            changes.observe(Instant::now(), machine, &node);
        }
        if needs_heal && let Some(active_command) = changes.active_command.as_mut() {
            changes.lost.end(&self.lapses);
            match self.heal_command(api, machine, active_command).await {
                Ok(()) => changes.active_command = None,
                Err(error) => failures.push(error),
            }
        }
        // The cordon and the taints close the Kubernetes node before a command takes it away.
        let settings = MachineRequest::joined(requests);
        if !changes.settings.is(&settings) {
            let observe = |node: &Node| changes.observe(Instant::now(), machine, node);
            let changed = set(api, machine, run, &settings, observe).await;
            changes.settings.end(&self.lapses);
            match changed {
                Ok(_) => changes.settings.set(settings),
                Err(error) => failures.push(error),
            }
        }
        if let Some(commands) = command
            && changes.active_command.is_none()
            && failures.is_empty()
        {
            // A failed command may have had an effect, so it needs a heal as well.
            changes.active_command =
                Some(ActiveCommand { commands: commands.clone(), readiness_error: None });
            failures.extend(self.run(&commands.inject).await.err());
        }
        join_failures(failures)
    }

    /// Runs the heal command, and waits until the cluster reports the Kubernetes node as ready.
    async fn heal_command(
        &self,
        api: &Api<Node>,
        machine: &str,
        active_command: &mut ActiveCommand,
    ) -> Result<(), ChangeError> {
        active_command.readiness_error = None;
        self.run(&active_command.commands.heal).await?;
        let result = wait_for_readiness(api, machine, true, self.time_limit).await.map(drop);
        active_command.readiness_error = result.clone().err();
        result
    }

    async fn run(&self, argv: &[String]) -> Result<(), ChangeError> {
        let environment = CommandEnv { guard: self.guard.clone(), ..CommandEnv::default() };
        let result = command::run(argv.to_vec(), COMMAND_TIMEOUT, environment).await;
        result.map_err(|e| ChangeError::Command(Arc::new(e)))
    }

    /// Messages about Kubernetes nodes that are not ready although their heal commands succeeded.
    pub async fn unready_machines(&self) -> Vec<String> {
        let all: Vec<Arc<Machine>> = self.all().values().cloned().collect();
        let mut messages = vec![];
        for machine in all {
            let Some(ActiveCommand { commands, readiness_error: Some(error) }) =
                machine.changes().await.active_command.clone()
            else {
                continue;
            };
            messages.push(format!("{error}, though `{}` ran", command::quote(&commands.heal)));
        }
        messages
    }

    /// Records which Kubernetes nodes have lost their faults.
    pub async fn check(&self, api: &Api<Node>) {
        let all = self.all().clone();
        for (name, machine) in all {
            let is_active = {
                let changes = machine.changes().await;
                changes.settings.is_active() || changes.lost.is_active()
            };
            // No lock during the request, so that it never delays a heal.
            let read_at = Instant::now();
            if is_active && let Ok(node) = api.get(&name).await {
                machine.changes().await.observe(read_at, &name, &node);
            }
        }
    }

    /// Waits until the cluster reports a Kubernetes node as not ready. It then has to stay so until its heal.
    pub async fn await_loss(&self, api: &Api<Node>, name: &str) -> Result<Duration, ChangeError> {
        let after = wait_for_readiness(api, name, false, LOSS_DETECTION_TIMEOUT).await?;
        let machine = self.all().get(name).cloned();
        if let Some(machine) = machine {
            let mut changes = machine.changes().await;
            if changes.active_command.is_some() && !changes.lost.is(&true) {
                changes.lost.set(true);
            }
        }
        Ok(after)
    }

    /// Whether any node requests a change of this Kubernetes node.
    pub fn is_requested(&self, machine: &str) -> bool {
        self.all().get(machine).is_some_and(|machine| machine.is_requested())
    }

    /// A node's requests by Kubernetes node. A request that is withdrawn but not reverted yet is empty.
    pub fn requests_of(&self, node: &NodeId) -> Vec<(String, MachineRequest)> {
        let all = self.all();
        let requests = all
            .iter()
            .filter_map(|(name, machine)| Some((name.clone(), machine.request_of(node)?)));
        requests.collect()
    }
}

fn join_failures(failures: Vec<ChangeError>) -> Result<(), ChangeError> {
    if failures.is_empty() { Ok(()) } else { Err(ChangeError::Several(failures)) }
}

/// Changes a Kubernetes node through the API. Returns whether a change was necessary. Ignores a Kubernetes node that
/// does not exist if nothing is requested. `observe` gets the Kubernetes node before the change.
pub(crate) async fn set(
    api: &Api<Node>,
    name: &str,
    run: &str,
    settings: &MachineSettings,
    mut observe: impl FnMut(&Node),
) -> Result<bool, ChangeError> {
    let subject = || Subject::Machine(name.into());
    let is_restore = *settings == MachineSettings::default();
    for _ in 0..PATCH_ATTEMPTS {
        let node = match api.get(name).await {
            Ok(node) => node,
            Err(e) if is_missing(&e) && is_restore => return Ok(false),
            Err(e) => return Err(ChangeError::Api(subject(), e.into())),
        };
        observe(&node);
        let patch = match ownership::machine_patch(&node, run, settings) {
            Ok(Some(patch)) => patch,
            Ok(None) => return Ok(false),
            // The change belongs to another run, which has to revert it.
            Err(_) if is_restore => return Ok(false),
            Err(error) => return Err(ChangeError::Mark(subject(), error)),
        };
        match api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => return Ok(true),
            Err(e) if is_missing_or_conflict(&e) => {}
            Err(e) => return Err(ChangeError::Api(subject(), e.into())),
        }
    }
    Err(ChangeError::Conflict(subject()))
}

/// Tries these settings without changing a Kubernetes node, and returns why the API server refuses them.
pub(crate) async fn refusal(
    api: &Api<Node>,
    name: &str,
    settings: &MachineSettings,
) -> Option<ApiError> {
    let node = api.get(name).await.ok()?;
    // The injection reports the mark of another run, which may be gone by then.
    let patch = ownership::machine_patch(&node, "dry-run", settings).ok()??;
    let dry_run = PatchParams::default().dry_run();
    let error = api.patch(name, &dry_run, &Patch::Merge(patch)).await.err()?;
    if is_missing_or_conflict(&error) { None } else { Some(error.into()) }
}

/// Reverts the changes of this run at each Kubernetes node that has the taint of a lost zone. Returns their names.
pub(crate) async fn open_lost_zones(
    api: &Api<Node>,
    run: &str,
) -> Result<Vec<String>, ChangeError> {
    let marked = api.list(&ListParams::default().labels(RUN_LABEL)).await;
    let marked = marked.map_err(|e| ChangeError::Api(Subject::MarkedMachines, e.into()))?;
    let mut opened = vec![];
    for node in marked {
        let mark = Mark::from_annotations(node.metadata.annotations.as_ref(), run);
        let name = node.metadata.name.unwrap_or_default();
        if mark.is_ok_and(|mark| mark.taints.contains(&lost_zone_taint()))
            && set(api, &name, run, &MachineSettings::default(), |_| ()).await?
        {
            opened.push(name);
        }
    }
    Ok(opened)
}

/// Waits until the cluster reports a Kubernetes node as ready or not ready, and returns how long that took. On a
/// timeout, the error has the reported state.
pub(crate) async fn wait_for_readiness(
    api: &Api<Node>,
    name: &str,
    ready: bool,
    time_limit: Duration,
) -> Result<Duration, ChangeError> {
    let started_at = Instant::now();
    loop {
        let status = api.get(name).await.map(|node| ready_status(&node));
        // A cloud provider deletes a Kubernetes node that is off. Any other error says nothing about it.
        let is_ready = match &status {
            Ok(status) => Some(status == "True"),
            Err(kube::Error::Api(response)) if response.code == 404 => Some(false),
            Err(_) => None,
        };
        if is_ready == Some(ready) {
            return Ok(started_at.elapsed());
        }
        if started_at.elapsed() >= time_limit {
            return Err(ChangeError::Readiness {
                machine: name.into(),
                status: status.map_err(ApiError::from),
                timeout: time_limit,
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(crate) fn ready_status(node: &Node) -> String {
    let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let ready = conditions.into_iter().find(|condition| condition.type_ == "Ready");
    ready.map_or_else(|| "not reported".into(), |condition| condition.status.clone())
}

#[cfg(test)]
mod tests;
