//! The stop switch and the entries of drills, in one scope.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::entry::{DrillEntry, State, format_time};
use super::machine::MachineStore;
use crate::{Providers, operator};
use firedrill_platform::state_store::{Scope, StateStore, StoreError, Stored};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Protecting the switch may have to load an image.
const PROTECTION_TIMEOUT: Duration = Duration::from_secs(60);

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
        match self.at {
            0 => write!(f, "halted: {}", self.reason),
            at => write!(f, "halted by {} at {}: {}", self.by, format_time(at), self.reason),
        }
    }
}

/// The shared state of one scope.
#[derive(Debug, Clone)]
pub struct Store {
    /// The scope.
    pub scope: Scope,
    pub(super) store: Arc<dyn StateStore>,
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
        let unknown = || Halt { reason: "the switch cannot be read".into(), ..Halt::default() };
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

    /// Keeps routine cleaning of the platform from clearing the switch, which is set.
    pub async fn protect_halt(&self) -> Result<(), StoreError> {
        limited_to(PROTECTION_TIMEOUT, self.store.protect_halt()).await
    }

    /// Fails if the scope is known not to exist, which would otherwise look like one without drills.
    pub async fn check_exists(&self) -> Result<(), StoreError> {
        limited(self.store.check_exists()).await
    }

    /// The latest revision of each entry, the oldest drill first.
    async fn read(&self) -> Result<Vec<DrillEntry>, StoreError> {
        let texts = limited(self.store.entries()).await?;
        let valid = texts.iter().filter(|(id, _)| id.bytes().all(|b| b.is_ascii_alphanumeric()));
        let mut all: Vec<_> = valid.map(|(id, text)| DrillEntry::decode(id, text)).collect();
        all.sort_by_key(|entry| {
            (entry.began, entry.id.clone(), std::cmp::Reverse((entry.revision, entry.expires)))
        });
        all.dedup_by_key(|entry| entry.id.clone());
        Ok(all)
    }

    pub(super) async fn entry(&self, id: &str) -> Result<Option<DrillEntry>, StoreError> {
        Ok(self.read().await?.into_iter().find(|entry| entry.id == id))
    }

    /// An entry that this user wrote on this machine.
    pub(super) fn own_entry(&self, id: &str) -> Option<DrillEntry> {
        Some(DrillEntry::decode(id, &self.store.own_entry(id)?))
    }

    /// The drills that run or have left something, the oldest first. Removes the other entries if it may.
    pub async fn entries(&self) -> Result<Vec<(DrillEntry, State)>, StoreError> {
        let mut all = vec![];
        for mut entry in self.read().await? {
            let state = entry.state();
            if state == State::Dead {
                entry.drop_healed();
            }
            if state == State::Dead && entry.changes.is_empty() {
                _ = self.remove(&entry.id).await;
            } else {
                all.push((entry, state))
            }
        }
        Ok(all)
    }

    /// The running drills, the oldest first.
    pub async fn drills(&self) -> Result<Vec<DrillEntry>, StoreError> {
        let all = self.entries().await?.into_iter();
        Ok(all.filter_map(|(entry, state)| (state == State::Running).then_some(entry)).collect())
    }

    /// Ends the drills of the platform that have no entry, because they cannot read the switch. Describes each.
    pub async fn end_unlisted(&self, listed: &[DrillEntry]) -> Result<Vec<String>, StoreError> {
        let hosts: Vec<String> = listed.iter().map(|entry| entry.host.clone()).collect();
        limited(self.store.end_other_drills(&hosts)).await
    }

    pub(super) async fn put(&self, entry: &DrillEntry) -> Result<(), StoreError> {
        limited(self.store.set_entry(&entry.id, Some(&entry.encode()))).await
    }

    /// Ends the lock of an entry, and removes the entry unless it has changes.
    pub(super) async fn end(&self, entry: DrillEntry) -> Result<(), StoreError> {
        if entry.changes.is_empty() {
            return self.remove(&entry.id).await;
        }
        let revision = entry.revision.saturating_add(1);
        self.put(&DrillEntry { expires: 0, revision, faults: vec![], ..entry }).await
    }

    /// Its scope, in a form that does not depend on the environment.
    pub fn pinned(&self) -> Scope {
        self.store.pinned()
    }

    pub(super) async fn remove(&self, id: &str) -> Result<(), StoreError> {
        limited(self.store.set_entry(id, None)).await
    }

    /// The options that select this scope in `halt`, `resume`, `status` and `heal`, after a space.
    pub fn option(&self) -> String {
        self.scope.option()
    }
}

pub(super) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

pub(super) async fn limited<T>(request: Stored<'_, T>) -> Result<T, StoreError> {
    limited_to(TIMEOUT, request).await
}

async fn limited_to<T>(limit: Duration, request: Stored<'_, T>) -> Result<T, StoreError> {
    let timed_out = || StoreError::Failed(format!("no answer within {} s", limit.as_secs()));
    tokio::time::timeout(limit, request).await.unwrap_or_else(|_| Err(timed_out()))
}
