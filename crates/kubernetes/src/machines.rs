//! Changes of the machines that run the pods: cordoned and tainted through the API, powered off and disconnected by
//! the user's commands.
//!
//! Invariant: a machine's state combines the requests of all nodes. Without any request, it is restored.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use kube::Api;
use kube::api::{Patch, PatchParams};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{is_absent, is_missing, words};
use super::controller::TRIES;
use super::objects::Node;
use super::ownership::{self, Asked};
use super::setting::{Lapses, Setting};
use super::shared_change::{Joint, Turn};
use firedrill_agent::command::{self, CommandEnv};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{self, Closed, Power};

/// How long a command for a machine may take.
const COMMAND_LIMIT: Duration = Duration::from_secs(60);
/// How long the cluster may take to report a machine as lost. It waits 50 s for a heartbeat.
const NOTICED: Duration = Duration::from_secs(56);
/// How long a heal command waits for the last check of its machine. The API server may depend on that machine.
const LAST_CHECK: Duration = Duration::from_secs(2);
/// Pause between checks of a machine.
const LOOK: Duration = Duration::from_millis(500);

/// The user's commands for machines, for faults that the API cannot inject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commands {
    /// Powers a machine off, and on again.
    pub off: Option<Pair>,
    /// Disconnects a machine, and connects it again.
    pub cut: Option<Pair>,
}

/// A command and its inverse, as program and arguments. `{machine}` and `{zone}` are replaced by names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    /// Injects the fault.
    pub inject: Vec<String>,
    /// Heals the fault. Must succeed if the fault was never injected.
    pub heal: Vec<String>,
}

impl Pair {
    /// The commands for one machine.
    pub(super) fn of(&self, machine: &str, zone: &str) -> Pair {
        let fill = |argv: &[String]| {
            argv.iter().map(|w| w.replace("{machine}", machine).replace("{zone}", zone)).collect()
        };
        Pair { inject: fill(&self.inject), heal: fill(&self.heal) }
    }
}

impl Commands {
    pub(super) fn pair(&self, power: Power) -> Option<&Pair> {
        match power {
            Power::On => None,
            Power::Cut => self.cut.as_ref(),
            Power::Off => self.off.as_ref(),
        }
    }
}

/// The requested changes of all machines.
#[derive(Debug, Default)]
pub(super) struct Held {
    all: Mutex<BTreeMap<String, Arc<Machine>>>,
    /// The firedrill binary that starts the user's commands, so that they end if the runner dies.
    guard: Option<PathBuf>,
    /// How long a machine may take to become ready again.
    patience: Duration,
    /// Faults of machines and of the controller that ended before their heal.
    pub lapses: Lapses,
}

type Machine = Joint<Part, Changes>;

/// The changes of one machine.
#[derive(Debug, Default)]
struct Changes {
    /// Its cordon and taints.
    settings: Setting<Asked>,
    /// The effect of the user's commands.
    away: Option<Away>,
    /// Whether the cluster has reported it as lost since the command.
    lost: Setting<bool>,
}

impl Changes {
    /// Records whether the machine still had its faults at `read_at`.
    fn observe(&mut self, read_at: Instant, name: &str, node: &Node) {
        self.settings.observe(read_at, |asked| {
            Some(format!("machine {name} {} any more", ownership::differs(node, asked)?))
        });
        let is_ready = status(node) == "True";
        self.lost.observe(read_at, |_| is_ready.then(|| format!("machine {name} is ready again")));
    }
}

/// A fault that a command injected and that is not healed yet.
#[derive(Debug, Clone)]
struct Away {
    by: Pair,
    /// Why the machine is not ready although the heal command succeeded.
    late: Option<String>,
}

/// The changes that one node requests of one machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Part {
    pub asked: Asked,
    /// The commands for this fault.
    pub command: Option<Pair>,
}

impl Part {
    /// A node's request for its own machine (`own`) or for another machine of its zone.
    pub fn new(wanted: &condition::Machine, own: bool, command: Option<Pair>) -> Part {
        let closed = wanted.closed == Closed::Zone || own && wanted.closed == Closed::Machine;
        let taints = if own { wanted.taints.clone() } else { BTreeSet::new() };
        Part { asked: Asked { closed, taints }, command: command.filter(|_| own) }
    }

    /// The combined API settings that all nodes request.
    fn joined(parts: &[Part]) -> Asked {
        let taints = parts.iter().flat_map(|part| part.asked.taints.iter().cloned());
        Asked { closed: parts.iter().any(|part| part.asked.closed), taints: taints.collect() }
    }
}

impl Held {
    /// No requests. `guard` is the firedrill binary that starts commands, `patience` how long a machine may take to
    /// become ready again.
    pub fn none(guard: Option<PathBuf>, patience: Duration) -> Held {
        Held { guard, patience, ..Held::default() }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Machine>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies a node's requests, combined with those of the other nodes. `parts` has the request for each machine.
    /// The node's earlier requests for other machines are withdrawn.
    pub async fn ask(
        &self,
        api: &Api<Node>,
        run: &str,
        node: &NodeId,
        mut parts: BTreeMap<String, Part>,
    ) -> Result<(), String> {
        let touched: Vec<(String, Arc<Machine>, u64)> = {
            let mut all = self.all();
            for name in parts.keys() {
                all.entry(name.clone()).or_default();
            }
            let concerned = all.iter().filter_map(|(name, machine)| {
                let part = parts.remove(name).or_else(|| machine.of(node).map(|_| Part::default()));
                Some((name.clone(), machine.clone(), machine.ask(node, part?)))
            });
            concerned.collect()
        };
        let made = touched.iter().map(|(name, machine, change)| async {
            match machine.turn(*change).await {
                Turn::Over(outcome) => outcome,
                Turn::Own(mut making) => {
                    let (parts, changes) = making.open();
                    let outcome = self.make(api, run, name, &parts, changes).await;
                    making.end(outcome)
                }
            }
        });
        let failures = join_all(made).await.into_iter().filter_map(Result::err);
        all_of(failures.collect())
    }

    /// Applies the combined requests for a machine. If a step fails, the remaining faults are still healed.
    async fn make(
        &self,
        api: &Api<Node>,
        run: &str,
        machine: &str,
        parts: &[Part],
        changes: &mut Changes,
    ) -> Result<(), String> {
        let command = parts.iter().find_map(|part| part.command.clone());
        let mut failures = vec![];
        // Heal commands run first, because other changes need a working machine. The machine is cordoned before a
        // command takes it away.
        let is_healed =
            changes.away.as_ref().is_some_and(|away| Some(&away.by) != command.as_ref());
        if is_healed
            && changes.lost.is_active()
            && let Ok(Ok(node)) = timeout(LAST_CHECK, api.get(machine)).await
        {
            changes.observe(Instant::now(), machine, &node);
        }
        if let Some(away) = changes.away.as_mut().filter(|_| is_healed) {
            changes.lost.end(&self.lapses);
            match self.fetch(api, machine, away).await {
                Ok(()) => changes.away = None,
                Err(why) => failures.push(why),
            }
        }
        let asked = Part::joined(parts);
        if !changes.settings.is(&asked) {
            let observe = |node: &Node| changes.observe(Instant::now(), machine, node);
            let changed = set(api, machine, run, &asked, observe).await;
            changes.settings.end(&self.lapses);
            match changed {
                Ok(_) => changes.settings.set(asked),
                Err(why) => failures.push(why),
            }
        }
        if let Some(by) = command
            && changes.away.is_none()
            && failures.is_empty()
        {
            // A failed command may have had an effect, so it needs a heal as well.
            changes.away = Some(Away { by: by.clone(), late: None });
            failures.extend(self.run(&by.inject).await.err());
        }
        all_of(failures)
    }

    /// Runs the heal command, and waits until the cluster reports the machine as ready.
    async fn fetch(&self, api: &Api<Node>, machine: &str, away: &mut Away) -> Result<(), String> {
        away.late = None;
        self.run(&away.by.heal).await?;
        let back = becomes(api, machine, true, self.patience).await.map(drop);
        away.late = back.clone().err();
        back
    }

    async fn run(&self, argv: &[String]) -> Result<(), String> {
        let around = CommandEnv { guard: self.guard.clone(), ..CommandEnv::default() };
        let ran = command::run(argv.to_vec(), COMMAND_LIMIT, around).await;
        ran.map_err(|e| e.to_string())
    }

    /// Messages about machines that are not ready although their heal commands succeeded.
    pub async fn late(&self) -> Vec<String> {
        let all: Vec<Arc<Machine>> = self.all().values().cloned().collect();
        let mut late = vec![];
        for machine in all {
            let Some(Away { by, late: Some(why) }) = machine.made().await.away.clone() else {
                continue;
            };
            late.push(format!("{why}, though `{}` ran", command::quote(&by.heal)));
        }
        late
    }

    /// Records which machines have lost their faults.
    pub async fn check(&self, api: &Api<Node>) {
        let all = self.all().clone();
        for (name, machine) in all {
            let is_active = {
                let changes = machine.made().await;
                changes.settings.is_active() || changes.lost.is_active()
            };
            // No lock during the request, so that it never delays a heal.
            let read_at = Instant::now();
            if is_active && let Ok(node) = api.get(&name).await {
                machine.made().await.observe(read_at, &name, &node);
            }
        }
    }

    /// Waits until the cluster reports a machine as not ready. It then has to stay so until its heal.
    pub async fn await_loss(&self, api: &Api<Node>, name: &str) -> Result<Duration, String> {
        let after = becomes(api, name, false, NOTICED).await?;
        let machine = self.all().get(name).cloned();
        if let Some(machine) = machine {
            let mut changes = machine.made().await;
            if changes.away.is_some() && !changes.lost.is(&true) {
                changes.lost.set(true);
            }
        }
        Ok(after)
    }

    /// Whether any node requests a change of this machine.
    pub fn is_asked(&self, machine: &str) -> bool {
        self.all().get(machine).is_some_and(|machine| machine.is_asked())
    }

    /// A node's requests by machine. A request that is withdrawn but not reverted yet is empty.
    pub fn of(&self, node: &NodeId) -> Vec<(String, Part)> {
        let all = self.all();
        let own = all.iter().filter_map(|(name, machine)| Some((name.clone(), machine.of(node)?)));
        own.collect()
    }
}

fn all_of(failures: Vec<String>) -> Result<(), String> {
    if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
}

/// Changes a machine through the API. Returns whether a change was necessary. Ignores a machine that does not exist
/// if nothing is requested. `observe` gets the machine before the change.
pub(super) async fn set(
    api: &Api<Node>,
    name: &str,
    run: &str,
    asked: &Asked,
    mut observe: impl FnMut(&Node),
) -> Result<bool, String> {
    let nothing = *asked == Asked::default();
    for _ in 0..TRIES {
        let node = match api.get(name).await {
            Ok(node) => node,
            Err(e) if is_missing(&e) && nothing => return Ok(false),
            Err(e) => return Err(format!("machine {name}: {}", words(&e))),
        };
        observe(&node);
        let patch = match ownership::of_machine(&node, run, asked) {
            Ok(Some(patch)) => patch,
            Ok(None) => return Ok(false),
            // The change belongs to another run, which has to revert it.
            Err(_) if nothing => return Ok(false),
            Err(why) => return Err(format!("machine {name}: {why}")),
        };
        match api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => return Ok(true),
            Err(e) if is_absent(&e) => {}
            Err(e) => return Err(format!("machine {name}: {}", words(&e))),
        }
    }
    Err(format!("machine {name} is changed by somebody else all the time"))
}

/// Waits until the cluster reports a machine as ready or not ready, and returns how long that took. On a timeout, the
/// error has the reported state.
pub(super) async fn becomes(
    api: &Api<Node>,
    name: &str,
    ready: bool,
    patience: Duration,
) -> Result<Duration, String> {
    let began = Instant::now();
    loop {
        let said = match api.get(name).await {
            Ok(node) => status(&node),
            Err(e) => words(&e),
        };
        if (said == "True") == ready {
            return Ok(began.elapsed());
        }
        if began.elapsed() >= patience {
            return Err(format!("machine {name}: Ready is {said} after {patience:?}"));
        }
        sleep(LOOK).await;
    }
}

pub(super) fn status(node: &Node) -> String {
    let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let ready = conditions.into_iter().find(|condition| condition.type_ == "Ready");
    ready.map_or_else(|| "not told".into(), |condition| condition.status.clone())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use serde_json::json;

    use super::super::fake::Server;
    use super::*;

    fn part(closed: bool, command: Option<&Pair>) -> BTreeMap<String, Part> {
        let asked = Asked { closed, ..Asked::default() };
        BTreeMap::from([("n1".to_string(), Part { asked, command: command.cloned() })])
    }

    fn is_closed(server: &Server) -> bool {
        server.machine().spec.unwrap_or_default().unschedulable == Some(true)
    }

    #[tokio::test]
    async fn next_change_retries_a_failed_uncordon() {
        let server = Server::new();
        let (api, node) = (server.cluster().machines(), NodeId::from("a"));
        let held = Held::none(None, Duration::ZERO);
        held.ask(&api, "r", &node, part(true, None)).await.unwrap();
        assert!(is_closed(&server) && held.is_asked("n1"));
        server.refuses.store(true, Ordering::Relaxed);
        let why = held.ask(&api, "r", &node, BTreeMap::new()).await.unwrap_err();
        assert!(why.contains("machine n1: not now") && is_closed(&server), "{why}");
        server.refuses.store(false, Ordering::Relaxed);
        held.ask(&api, "r", &node, BTreeMap::new()).await.unwrap();
        assert!(!is_closed(&server) && held.of(&node).is_empty());
    }

    #[tokio::test]
    async fn late_machine_is_reported_until_ready() {
        let server = Server::new();
        let (api, node) = (server.cluster().machines(), NodeId::from("a"));
        let held = Held::none(None, Duration::ZERO);
        let [inject, heal] = ["true", "echo"].map(|command| vec![command.to_string()]);
        let off = Pair { inject, heal };
        held.ask(&api, "r", &node, part(true, Some(&off))).await.unwrap();
        server.is_ready(false);
        let why = held.ask(&api, "r", &node, BTreeMap::new()).await.unwrap_err();
        assert!(why.contains("Ready is False") && !is_closed(&server), "{why}");
        assert!(held.late().await[0].contains("though `echo` ran"));
        server.is_ready(true);
        held.ask(&api, "r", &node, BTreeMap::new()).await.unwrap();
        assert!(held.late().await.is_empty());
    }

    #[tokio::test]
    async fn heal_does_not_apply_a_refused_cordon() {
        let server = Server::new();
        let (api, nodes) = (server.cluster().machines(), ["a", "b"].map(NodeId::from));
        let held = Held::none(None, Duration::ZERO);
        server.refuses.store(true, Ordering::Relaxed);
        for node in &nodes {
            held.ask(&api, "r", node, part(true, None)).await.unwrap_err();
        }
        server.refuses.store(false, Ordering::Relaxed);
        for node in &nodes {
            held.ask(&api, "r", node, BTreeMap::new()).await.unwrap();
            assert!(!is_closed(&server));
        }
    }

    #[tokio::test]
    async fn uncordon_by_a_user_is_reported_and_stays() {
        let server = Server::new();
        let (api, nodes) = (server.cluster().machines(), ["a", "b"].map(NodeId::from));
        let held = Held::none(None, Duration::ZERO);
        for node in &nodes {
            held.ask(&api, "r", node, part(true, None)).await.unwrap();
        }
        server.change(json!({"spec": {"unschedulable": null}}));
        for node in &nodes {
            held.ask(&api, "r", node, BTreeMap::new()).await.unwrap();
            assert!(!is_closed(&server));
        }
        let lapses = held.lapses.take();
        assert!(lapses.len() == 1 && lapses[0].ends_with("n1 is not cordoned any more"));
        assert!(!ownership::is_marked(&server.machine()));
    }

    #[tokio::test]
    async fn machine_that_returns_before_its_heal_is_reported() {
        let server = Server::new();
        let (api, node) = (server.cluster().machines(), NodeId::from("a"));
        let held = Held::none(None, Duration::ZERO);
        let off = Pair { inject: vec!["true".into()], heal: vec!["true".into()] };
        held.ask(&api, "r", &node, part(false, Some(&off))).await.unwrap();
        held.check(&api).await; // the cluster has not noticed the loss yet
        server.is_ready(false);
        held.await_loss(&api, "n1").await.unwrap();
        server.is_ready(true);
        held.ask(&api, "r", &node, BTreeMap::new()).await.unwrap();
        let lapses = held.lapses.take();
        assert!(lapses.len() == 1 && lapses[0].ends_with("n1 is ready again"), "{lapses:?}");
    }
}
