//! The entry of a drill: its runner, the nodes that it locks, and its changes that do not revert by themselves.
//!
//! Invariant: an entry is data that other users can read and write. It has no secret, and names no program that
//! firedrill would run. A change applies only to the engine or namespace that stores it.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::journal::origin::Origin;
use crate::journal::{self, Contents, Runner, Undo};
use crate::{operator, public_text};
use firedrill_core::secret::scrub;
use firedrill_host::process;
use firedrill_platform::PlatformChange;
use firedrill_platform::restore_docker::{self, What as OfEngine};
use firedrill_platform::restore_kubernetes::{self, What as OfCluster};
use firedrill_platform::state_store::Scope;
use firedrill_text::shorten;

/// How many characters describe a change. All entries of a namespace share 256 KiB.
const DESCRIPTION_MAX: usize = 1_000;

/// A drill that runs, or that has left something.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DrillEntry {
    /// A random name.
    pub id: String,
    /// The scenario's name.
    pub scenario: String,
    /// The user that runs it.
    pub user: String,
    /// On which machine.
    pub host: String,
    /// In which process.
    pub pid: u32,
    /// When it began, in seconds since 1970.
    pub began: i64,
    /// When its lock expires unless it is renewed. 0: the drill has ended.
    pub expires: i64,
    /// The run's folder on its machine.
    pub folder: Option<PathBuf>,
    /// The nodes that it locks.
    pub nodes: BTreeSet<String>,
    /// Its active faults.
    pub faults: Vec<String>,
    /// Its changes that do not revert by themselves, the latest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The lock names of all its nodes.
    pub(super) members: BTreeSet<String>,
    /// Grows with each write.
    pub(super) revision: u64,
    /// Where its PIDs are valid.
    pub(super) origin: Origin,
    /// The start time of its process.
    pub(super) started: u64,
    /// The PID and the start time of its watchdog.
    pub(super) watchdog: Option<(u32, u64)>,
    /// Whether it replaces an entry that cannot be read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_damaged: bool,
}

/// A change that does not revert by itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// At the engine that stores the entry.
    Engine(OfEngine),
    /// In the cluster that stores the entry.
    Cluster(OfCluster),
    /// One that needs a command, described for people.
    Manual(String),
    /// The clients' data. It is evidence, and only a client with the scenario's secrets could remove it.
    ClientData(String),
    /// The folder of the nodes' data on the drill's machine.
    Folder(PathBuf),
    /// The processes with this mark on the drill's machine.
    Processes(String),
    /// The drill has another entry in this scope. Also has a copy of its changes, in case that entry is deleted.
    Elsewhere(Scope, Vec<Change>),
    /// The drill also has entries in these namespaces of the same cluster. So a heal in any of them finds all.
    Namespaces(BTreeSet<String>),
    /// The drill also has entries at other engines or clusters, which these options of `heal` select. They are only
    /// named, because another site's entry must not direct firedrill anywhere.
    Sites(BTreeSet<String>),
    /// A change of a later release.
    #[serde(untagged)]
    Unknown(serde_json::Value),
}

/// Whether a drill runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Its process runs, or its lock has not expired.
    Running,
    /// It is dead, and its watchdog is at work.
    Healing,
    /// Its lock has expired, or its process on this machine is gone.
    Dead,
}

impl fmt::Display for DrillEntry {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let DrillEntry { scenario, user, host, pid, began, .. } = self;
        if self.is_damaged {
            return f.write_str(scenario);
        }
        let began = format_time(*began);
        write!(f, "{scenario}, run by {user} on {host} (process {pid}) since {began}")
    }
}

impl DrillEntry {
    /// The run's name, or else that of its scenario.
    pub fn run(&self) -> &str {
        let name = self.folder.as_ref().and_then(|folder| folder.file_name()?.to_str());
        name.unwrap_or(&self.scenario)
    }

    /// The seconds until its lock expires.
    pub fn seconds_left(&self) -> i64 {
        self.expires.saturating_sub(Timestamp::now().as_second()).max(0)
    }

    /// Whether its processes can be seen from here. Clones of a virtual machine may differ only in their names.
    pub fn is_in_sight(&self) -> bool {
        self.host == operator::host() && self.origin.shares_processes() == Some(true)
    }

    /// The drill's folder and journal, if they are on this machine, and its runner is known to be dead.
    pub(super) fn journal(&self) -> Option<(PathBuf, Contents)> {
        let folder = self.folder.clone()?;
        if self.host != operator::host() {
            return None;
        }
        let found = journal::find(&folder).ok().filter(|found| found.run == self.run())?;
        (found.runner() == Runner::Dead).then_some((folder, found))
    }

    pub(super) fn state(&self) -> State {
        let has_expired = self.expires < Timestamp::now().as_second();
        let process = |pid, started| {
            if self.is_in_sight() { journal::process_state(pid, started) } else { Runner::Unknown }
        };
        if !has_expired && process(self.pid, self.started) != Runner::Dead {
            return State::Running;
        }
        if self.watchdog.is_some_and(|(pid, started)| process(pid, started) == Runner::Alive) {
            State::Healing
        } else {
            State::Dead
        }
    }

    /// Removes the changes of a dead drill that are known to be gone.
    pub(super) fn drop_healed(&mut self) {
        // The heal of its journal may not have reached this entry.
        let is_restored = self.journal().is_some_and(|(_, found)| found.is_restored());
        self.changes.retain_mut(|change| match change {
            Change::Elsewhere(_, copy) if is_restored => {
                copy.clear();
                true
            }
            Change::ClientData(_) => true,
            _ if is_restored => false,
            Change::Folder(path) => path.try_exists().unwrap_or(true),
            Change::Processes(mark) => !process::marked(mark).is_empty(),
            _ => true,
        });
    }

    /// Whether it shares a node with a drill of these nodes. Drills that create their nodes share only their scenario.
    pub(super) fn overlaps(&self, scenario: &str, members: &BTreeSet<String>) -> bool {
        if self.is_damaged {
            return true;
        }
        if self.members.is_empty() && members.is_empty() {
            return self.scenario == scenario;
        }
        !self.members.is_disjoint(members)
    }

    /// The scopes of its entries at the target, if this is the entry on its machine.
    pub fn elsewhere(&self) -> impl Iterator<Item = &Scope> {
        self.changes.iter().filter_map(Change::scope)
    }

    /// The other namespaces in which it has entries.
    pub(super) fn namespaces(&self) -> impl Iterator<Item = &String> {
        let all = self.changes.iter().filter_map(|change| match change {
            Change::Namespaces(all) => Some(all),
            _ => None,
        });
        all.flatten()
    }

    /// Its text in a store.
    pub(super) fn encode(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// An entry that cannot be read counts as that of a dead drill of all nodes.
    pub(super) fn decode(id: &str, text: &str) -> DrillEntry {
        let object: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        // Up to 0.1.5, an entry with changes had its expiry in this field.
        let expires = object.get("lock_expires").and_then(serde_json::Value::as_i64);
        match serde_json::from_value::<DrillEntry>(object) {
            Ok(entry) if entry.id == id => {
                DrillEntry { expires: expires.unwrap_or(entry.expires), ..entry }
            }
            _ => DrillEntry {
                id: id.into(),
                scenario: format!("unknown-{id}"),
                changes: vec![Change::Manual(
                    "unknown changes, because its entry is damaged".into(),
                )],
                is_damaged: true,
                ..DrillEntry::default()
            },
        }
    }
}

impl Change {
    /// The changes for the entry on a drill's machine, and for the entry in each of its `targets`. `open`: the changes
    /// in its journal, the latest first. `data`: the data of its clients. Each site gets the changes that name no site.
    pub(super) fn split(
        open: &[Undo],
        data: &BTreeSet<String>,
        targets: &[Scope],
    ) -> (Vec<Change>, Vec<Vec<Change>>) {
        let mut local = vec![];
        let mut shared: Vec<Vec<Change>> = vec![vec![]; targets.len()];
        for (at, change) in Change::assign(open, data, targets) {
            let is_local = matches!(change, Change::Folder(_) | Change::Processes(_));
            let list = match shared.get_mut(at) {
                Some(list) if !is_local => list,
                _ => &mut local,
            };
            // Several nodes may have the same controller or command.
            if !list.contains(&change) {
                list.push(change);
            }
        }
        for (scope, changes) in targets.iter().zip(&mut shared) {
            let copy: Vec<Change> = changes
                .iter()
                .filter(|change| !matches!(change, Change::ClientData(_)))
                .cloned()
                .collect();
            changes.extend(Change::links_to_others(scope, targets));
            if !changes.is_empty() {
                local.push(Change::Elsewhere(scope.clone(), copy));
            }
        }
        (local, shared)
    }

    /// All changes, each with the index of its target. That is 0 if there is no target.
    fn assign(open: &[Undo], data: &BTreeSet<String>, targets: &[Scope]) -> Vec<(usize, Change)> {
        let mut first_of_each_site = vec![0];
        for (at, scope) in targets.iter().enumerate().skip(1) {
            if targets[..at].iter().all(|earlier| earlier.platform() != scope.platform()) {
                first_of_each_site.push(at);
            }
        }
        let mut all = vec![];
        for undo in open {
            let at_target = targets
                .iter()
                .enumerate()
                .find_map(|(at, scope)| Some((at, Change::at_target(undo, scope)?)));
            match at_target {
                Some(assigned) => all.push(assigned),
                None => all.extend(first_of_each_site.iter().map(|at| (*at, Change::of(undo)))),
            }
        }
        for text in data {
            all.push((0, Change::ClientData(scrub(text).into())));
        }
        all
    }

    /// The changes by which the entry in `scope` names the drill's other sites, and its other namespaces in this site.
    fn links_to_others(scope: &Scope, targets: &[Scope]) -> Vec<Change> {
        let mut sites = BTreeSet::new();
        let mut namespaces = BTreeSet::new();
        for other in targets.iter().filter(|other| *other != scope) {
            if other.platform() != scope.platform() {
                sites.insert(other.option());
            } else if let Some(namespace) = other.namespace() {
                namespaces.insert(namespace.to_string());
            }
        }
        let mut links = vec![];
        if !sites.is_empty() {
            links.push(Change::Sites(sites));
        }
        if !namespaces.is_empty() {
            links.push(Change::Namespaces(namespaces));
        }
        links
    }

    /// The change of a journal's entry, if the platform of this scope reverts it.
    fn at_target(undo: &Undo, target: &Scope) -> Option<Change> {
        match (undo, target) {
            (Undo::Platform(PlatformChange::Docker(restore)), Scope::Engine(host))
                if restore.pin.as_ref().map(|pin| &pin.host) == host.as_ref()
                    || host.is_some() && restore.engine == *host =>
            {
                Some(Change::Engine(restore.what.clone()))
            }
            (Undo::Platform(PlatformChange::Kubernetes(restore)), Scope::Namespace(which))
                if restore.cluster == *which =>
            {
                Some(Change::Cluster(restore.what.clone()))
            }
            _ => None,
        }
    }

    /// The change of any other entry of a journal.
    fn of(undo: &Undo) -> Change {
        let manual = |text: &str| Change::Manual(text.chars().take(DESCRIPTION_MAX).collect());
        let named =
            |command: &str| manual(&format!("a change that this command reverts: {command}"));
        match undo {
            Undo::ReapProcesses { run } => Change::Processes(run.clone()),
            Undo::RemoveFolder(path) => Change::Folder(path.clone()),
            Undo::Teardown { removes: Some(text), .. } | Undo::Runbook(text) => manual(text),
            Undo::Command(argv) | Undo::Teardown { argv, .. } => named(&public_text::command(argv)),
            Undo::Withheld(command) => named(command),
            Undo::Platform(change) => named(&scrub(&change.by_hand())),
        }
    }

    /// Whether it only leads to other entries.
    pub fn is_link(&self) -> bool {
        matches!(self, Change::Elsewhere(..) | Change::Namespaces(_) | Change::Sites(_))
    }

    /// The step that reverts it on the platform of this scope.
    pub(super) fn on_platform(&self, scope: &Scope, run: &str) -> Option<PlatformChange> {
        match (self.clone(), scope.clone()) {
            (Change::Engine(what), Scope::Engine(engine)) => {
                Some(PlatformChange::Docker(restore_docker::Restore { engine, pin: None, what }))
            }
            (Change::Cluster(what), Scope::Namespace(cluster)) => {
                let restore =
                    restore_kubernetes::Restore { cluster, run: run.into(), runner: 0, what };
                Some(PlatformChange::Kubernetes(restore))
            }
            _ => None,
        }
    }

    /// The scope of the entry to which it leads.
    pub fn scope(&self) -> Option<&Scope> {
        if let Change::Elsewhere(scope, _) = self { Some(scope) } else { None }
    }

    /// Whether another drill of the same nodes must not run while it remains.
    pub(super) fn blocks_drills(&self) -> bool {
        !matches!(
            self,
            Change::Engine(OfEngine::Project { .. } | OfEngine::Backups { .. })
                | Change::ClientData(_)
                | Change::Folder(_)
                | Change::Processes(_)
                | Change::Elsewhere(..)
                | Change::Namespaces(_)
                | Change::Sites(_)
        )
    }

    /// Whether it is a fault that a platform reverts.
    pub(super) fn is_fault(&self) -> bool {
        use OfEngine::{Limits, Start, Unpause};
        matches!(
            self,
            Change::Cluster(_) | Change::Engine(Start { .. } | Unpause { .. } | Limits { .. })
        )
    }

    /// Whether it hides nodes from a drill that is being planned.
    pub(super) fn removes_nodes(&self) -> bool {
        matches!(
            self,
            Change::Engine(OfEngine::Start { .. }) | Change::Cluster(OfCluster::Replicas { .. })
        )
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Change::Engine(what) => what.fmt(f),
            Change::Cluster(what) => what.fmt(f),
            Change::Manual(text) => f.write_str(text),
            Change::ClientData(text) => write!(f, "the clients' data: {text}"),
            Change::Folder(path) => write!(f, "the folder {}", path.display()),
            Change::Processes(_) => write!(f, "processes"),
            Change::Elsewhere(scope, _) => {
                write!(f, "changes in {scope}, unless they were healed there")
            }
            Change::Namespaces(all) => {
                write!(f, "what its entries in other namespaces list: {}", shorten::list(all, 10))
            }
            Change::Sites(all) => {
                let commands = all.iter().map(|option| format!("`firedrill heal{option}`"));
                write!(f, "what its entries in other sites list: {}", shorten::list(commands, 32))
            }
            Change::Unknown(text) => write!(f, "a change of a later release of firedrill: {text}"),
        }
    }
}

/// Formats seconds since 1970.
pub(super) fn format_time(second: i64) -> String {
    Timestamp::from_second(second).unwrap_or_default().strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_platform::restore_kubernetes::{Kind, Which};

    fn entry(expires_in: i64) -> DrillEntry {
        let pid = std::process::id();
        DrillEntry {
            host: operator::host(),
            pid,
            started: journal::start_time(pid).unwrap(),
            origin: Origin::here(),
            revision: 1,
            expires: Timestamp::now().as_second() + expires_in,
            ..DrillEntry::default()
        }
    }

    #[test]
    fn drill_is_dead_when_its_lock_expires_or_its_process_here_is_gone() {
        let gone = DrillEntry { started: 1, ..entry(600) };
        let elsewhere = DrillEntry { host: "other".into(), ..gone.clone() };
        let watched = DrillEntry { watchdog: Some((gone.pid, entry(0).started)), ..gone.clone() };
        let states = [entry(600), entry(-5), gone, elsewhere, watched].map(|entry| entry.state());
        let expected = [State::Running, State::Dead, State::Dead, State::Running, State::Healing];
        assert_eq!(states, expected);
    }

    #[test]
    fn unknown_changes_and_the_expiry_of_released_entries_are_kept() {
        let changes =
            vec![Change::Manual("x".into()), Change::Unknown(serde_json::json!({"new": 1}))];
        let written = DrillEntry { changes, ..entry(-5) };
        assert_eq!(DrillEntry::decode("", &written.encode()), written);

        let released = r#"{"id": "a", "expires": 9223372036854775807, "lock_expires": 7}"#;
        assert_eq!(DrillEntry::decode("a", released).expires, 7);
    }

    #[test]
    fn target_gets_no_secret_no_local_path_and_no_change_of_another_cluster() {
        firedrill_core::secret::remember("it's-s3cret");
        let which = |namespace: &str| Which { namespace: namespace.into(), ..Which::default() };
        let what = OfCluster::Replicas { kind: Kind::Deployment, name: "web".into() };
        let scale = |namespace| {
            let change = Change::Cluster(what.clone());
            Undo::Platform(change.on_platform(&Scope::Namespace(which(namespace)), "r").unwrap())
        };
        let command = Undo::Command(vec!["heal".into(), "it's-s3cret".into()]);
        let open = [scale("own"), scale("other"), command, Undo::RemoveFolder("/data".into())];
        let scope = Scope::Namespace(which("own"));
        let (local, shared) = Change::split(&open, &BTreeSet::new(), std::slice::from_ref(&scope));
        let shared = shared.concat();
        assert_eq!(
            local,
            [Change::Folder("/data".into()), Change::Elsewhere(scope, shared.clone())]
        );
        let [Change::Cluster(_), Change::Manual(other), Change::Manual(heal)] = &shared[..] else {
            panic!("{shared:?}")
        };
        assert!(other.contains("--namespace other") && !heal.contains("s3cret"), "{other}; {heal}");

        let both = ["own", "other"].map(|name| Scope::Namespace(which(name)));
        let (_, shared) = Change::split(&open[1..2], &BTreeSet::new(), &both);
        let link = |name: &str| Change::Namespaces([name.into()].into());
        assert_eq!(shared, [vec![link("other")], vec![Change::Cluster(what.clone()), link("own")]]);
    }
}
