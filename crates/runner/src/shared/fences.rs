//! Records of fences that outlive their drill, so that `heal`, `status` and later drills can name them.
//!
//! A record is in the store of its engine or namespace, and in that of the drill's machine. It locks nothing, and no
//! heal reverts it. The platform decides whether the fence still holds, because people lift fences by hand.

use std::collections::BTreeMap;
use std::fmt;

use futures::future::join_all;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::entry::format_time;
use super::store::{Store, json, limited};
use crate::Providers;
use firedrill_platform::state_store::{Fenced, Scope};

/// The start of a record's ID. Because of the hyphen, no release takes it for the entry of a drill.
const ID_PREFIX: &str = "fence-";

/// A fence that a drill has set.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Fence {
    /// The name of the drill's run.
    pub run: String,
    /// What it keeps down.
    pub object: Fenced,
    /// Its engine or namespace.
    scope: Scope,
    /// When it was set, in seconds since 1970.
    since: i64,
    /// Whether its platform does not answer now.
    #[serde(skip)]
    is_unverified: bool,
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let Fence { run, scope, .. } = self;
        match &self.object {
            Fenced::Container(name) => write!(f, "container {name}")?,
            Fenced::Controller { kind, name, replicas } => {
                write!(f, "{} {name} (scaled from {replicas} to 0)", kind.name())?;
            }
        }
        write!(f, " in {scope}, by the runbook of {run} at {}; ", format_time(self.since))?;
        if self.is_unverified {
            return write!(f, "its state is unknown; if it is gone: firedrill heal --forget {run}");
        }
        write!(f, "start it only when it cannot become a second primary")
    }
}

impl Fence {
    /// Records that a run has fenced an object, or with `None`, that the object runs again. `stores`: the drill's.
    pub(super) async fn record(
        stores: Vec<Store>,
        scope: Scope,
        object: Fenced,
        run: Option<&str>,
    ) {
        let target = stores.iter().find(|store| store.scope == scope);
        let machine = stores.iter().find(|store| store.scope == Scope::Machine);
        let fence = Fence {
            run: run.unwrap_or_default().into(),
            object,
            scope: target.map_or(scope, Store::pinned),
            since: Timestamp::now().as_second(),
            is_unverified: false,
        };
        let text = run.map(|_| json(&fence));
        for store in machine.into_iter().chain(target) {
            if let Err(error) = limited(store.store.set_entry(&fence.id(), text.as_deref())).await {
                tracing::warn!("cannot record a fence in {}: {error}", store.scope);
            }
        }
    }

    /// The fences in these stores that still hold. Removes the records of the others if it may.
    pub async fn holding(providers: &Providers, stores: &[Store]) -> Vec<Fence> {
        let mut all = BTreeMap::new();
        for store in stores {
            let records = records(store).await.into_iter();
            let verified = records.map(|(id, fence)| fence.verify(providers, store, id));
            all.extend(join_all(verified).await.into_iter().flatten().map(|one| (one.id(), one)));
        }
        all.into_values().collect()
    }

    /// Removes the records of a run, and leaves its fences as they are. Returns whether there were any.
    pub async fn forget(stores: &[Store], run: &str) -> bool {
        let mut is_found = false;
        for store in stores {
            for (id, _) in records(store).await.iter().filter(|(_, fence)| fence.run == run) {
                is_found |= store.remove(id).await.is_ok();
            }
        }
        is_found
    }

    /// Returns this fence, unless its platform shows that it was lifted.
    async fn verify(self, providers: &Providers, store: &Store, id: String) -> Option<Fence> {
        let target = Store::open(providers, self.scope.clone())?;
        let is_down = limited(target.store.is_down(&self.object)).await;
        if !matches!(is_down, Ok(false)) {
            return Some(Fence { is_unverified: is_down.is_err(), ..self });
        }
        // A drill writes the record while the node is still stopping.
        if store.drills().await.is_ok_and(|all| all.iter().all(|drill| drill.run() != self.run)) {
            let _ = store.remove(&id).await; // the next reader tries again
        }
        None
    }

    fn id(&self) -> String {
        let digest = Sha256::digest(json(&(&self.scope, &self.object)));
        let digits = digest.iter().take(8).map(|byte| format!("{byte:02x}"));
        format!("{ID_PREFIX}{}", digits.into_iter().collect::<String>())
    }
}

/// The records in a store, with their IDs. Only those that this user wrote on this machine may lead to another scope.
async fn records(store: &Store) -> Vec<(String, Fence)> {
    let mut texts = limited(store.store.entries()).await.unwrap_or_default();
    texts.retain(|(id, _)| id.starts_with(ID_PREFIX));
    let read = |(id, text): (String, String)| {
        let fence = match store.scope {
            Scope::Machine => serde_json::from_str(&store.store.own_entry(&id)?).ok()?,
            _ => Fence { scope: store.pinned(), ..serde_json::from_str(&text).ok()? },
        };
        Some((id, fence))
    };
    texts.into_iter().filter_map(read).collect()
}
