//! The stop switch and the entries of running drills, in one scope.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::machine::MachineStore;
use crate::journal::{self, Runner};
use crate::{Providers, operator};
use firedrill_core::secret::scrub;
use firedrill_target::state_store::{Scope, StateStore, StoreError, Stored};

const TIMEOUT: Duration = Duration::from_secs(10);
const TIME: &str = "%Y-%m-%d %H:%M:%S UTC";

/// A stop switch that is set.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Halt {
    /// Why no drill may run.
    pub reason: String,
    /// The user and the machine that set it.
    pub by: String,
    /// When, in seconds since 1970.
    pub at: i64,
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "halted by {} at {}: {}", self.by, format_time(self.at), self.reason)
    }
}

/// A running drill.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DrillEntry {
    /// A random name.
    pub id: String,
    /// The scenario's name.
    pub scenario: String,
    /// Who runs it.
    pub user: String,
    /// On which machine.
    pub host: String,
    /// In which process.
    pub pid: u32,
    /// When it began, in seconds since 1970.
    pub began: i64,
    /// When the entry expires unless it is renewed.
    pub expires: i64,
    /// The run's folder on its machine.
    pub folder: Option<PathBuf>,
    /// The nodes that it locks.
    pub nodes: BTreeSet<String>,
    /// Its active faults.
    pub faults: Vec<String>,
}

impl fmt::Display for DrillEntry {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let DrillEntry { scenario, user, host, pid, began, .. } = self;
        write!(
            f,
            "{scenario}, run by {user} on {host} (process {pid}) since {}",
            format_time(*began)
        )
    }
}

impl DrillEntry {
    /// An entry ends early if its runner is known to be dead, and nothing is left to heal.
    fn is_over(&self) -> bool {
        let folder = self.folder.as_ref().filter(|_| self.host == operator::host());
        let journal = folder.and_then(|folder| journal::find(folder).ok());
        self.expires < Timestamp::now().as_second()
            || journal.is_some_and(|found| found.runner() == Runner::Dead && found.open.is_empty())
    }
}

fn format_time(second: i64) -> String {
    Timestamp::from_second(second).unwrap_or_default().strftime(TIME).to_string()
}

/// The shared state of one scope.
#[derive(Debug, Clone)]
pub struct Store {
    /// The scope.
    pub scope: Scope,
    store: Arc<dyn StateStore>,
}

impl Store {
    /// Opens a store without connecting to it. `None`: this firedrill was built without its target.
    pub fn open(providers: &Providers, scope: Scope) -> Option<Store> {
        let store = match scope {
            Scope::Machine => Arc::new(MachineStore::new()),
            _ => providers.state_store(&scope)?,
        };
        Some(Store { scope, store })
    }

    /// The switch, if it is set. A switch that cannot be understood counts as set.
    pub async fn halt(&self) -> Result<Option<Halt>, StoreError> {
        let unknown = || Halt { reason: "unknown reason".into(), by: "somebody".into(), at: 0 };
        let text = limited(self.store.halt()).await?;
        Ok(text.map(|text| serde_json::from_str(&text).unwrap_or_else(|_| unknown())))
    }

    /// Sets the switch for this reason, or with `None` clears it.
    pub async fn set_halt(&self, reason: Option<&str>) -> Result<(), StoreError> {
        let by = format!("{} on {}", operator::user(), operator::host());
        let halt = reason.map(|reason| Halt {
            reason: reason.into(),
            by,
            at: Timestamp::now().as_second(),
        });
        limited(self.store.set_halt(halt.map(|halt| json(&halt)).as_deref())).await
    }

    /// The running drills, the oldest first. Removes the entries of dead ones if it may.
    pub async fn drills(&self) -> Result<Vec<DrillEntry>, StoreError> {
        let texts = limited(self.store.entries()).await?;
        let all = texts.iter().filter_map(|text| serde_json::from_str::<DrillEntry>(text).ok());
        let mut all: Vec<_> =
            all.filter(|entry| entry.id.bytes().all(|b| b.is_ascii_alphanumeric())).collect();
        all.sort_by_key(|entry| (entry.began, entry.id.clone(), std::cmp::Reverse(entry.expires)));
        all.dedup_by_key(|entry| entry.id.clone());
        let (over, running): (Vec<_>, Vec<_>) = all.into_iter().partition(DrillEntry::is_over);
        for entry in over {
            let _ = self.remove(&entry.id).await;
        }
        Ok(running)
    }

    /// Ends the drills of the platform that have no entry, because they cannot read the switch. Describes each.
    pub async fn end_unlisted(&self, listed: &[DrillEntry]) -> Result<Vec<String>, StoreError> {
        let hosts: Vec<String> = listed.iter().map(|entry| entry.host.clone()).collect();
        limited(self.store.end_other_drills(&hosts)).await
    }

    pub(super) async fn put(&self, entry: &DrillEntry) -> Result<(), StoreError> {
        limited(self.store.set_entry(&entry.id, Some(&json(entry)))).await
    }

    pub(super) async fn remove(&self, id: &str) -> Result<(), StoreError> {
        limited(self.store.set_entry(id, None)).await
    }

    /// The options that select this scope in `halt`, `resume` and `status`, after a space.
    pub fn option(&self) -> String {
        match &self.scope {
            Scope::Machine | Scope::Engine(None) => String::new(),
            Scope::Engine(Some(address)) => format!(" --engine {address}"),
            Scope::Namespace(which) => {
                let context = which.context.iter().map(|name| format!(" --context {name}"));
                format!(" --namespace {}{}", which.namespace, context.collect::<String>())
            }
        }
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Redacts a text that other users can read.
pub(super) fn public(text: &str) -> String {
    scrub(text).into_owned()
}

async fn limited<T>(request: Stored<'_, T>) -> Result<T, StoreError> {
    let timed_out = || StoreError::Failed(format!("no answer within {} s", TIMEOUT.as_secs()));
    tokio::time::timeout(TIMEOUT, request).await.unwrap_or_else(|_| Err(timed_out()))
}
