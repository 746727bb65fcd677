//! Owns something that outlasts the drills of a suite: the program of the agents, or a copy of the system.
//!
//! An owner has a journal, a watchdog and entries like a run, so the same mechanisms remove its property if the suite
//! dies. Its folder is in a hidden one, so the history omits it.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;

use crate::control::Stop;
use crate::drill::{Safety, close};
use crate::error::Error;
use crate::shared::{Permit, Registration, Rules};
use crate::{Controller, Runner, folder};
use firedrill_core::runtime;
use firedrill_core::shared_copy::{EarlierDrill, SharedCopy};
use firedrill_host::tree;
use firedrill_platform::provider::{Platform, Prepared, RunPaths};

/// The folder for owners in that of the runs.
const FOLDER: &str = ".shared";

/// What an owner has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Property {
    /// The program of the agents, which the owner loads.
    Agents,
    /// A copy of the system, which the first drill starts.
    Copy,
}

/// The owner of one [`Property`]. If it is dropped without [`Owner::release`], its watchdog cleans up.
pub struct Owner {
    property: Property,
    platform: Arc<dyn Platform>,
    paths: RunPaths,
    safety: Safety,
    registration: Arc<Registration>,
    /// Renews the entries until `end`.
    renewal: JoinHandle<()>,
    end: CancellationToken,
}

impl Runner {
    /// Creates an owner on the platform of a drill. `out`: the folder of the runs. `Err`: why that is not possible. A
    /// drill would then meet the same obstacle, and report it.
    pub async fn own(
        &self,
        property: Property,
        drill: &Prepared,
        out: &Path,
    ) -> Result<Owner, String> {
        let sharing = drill.platform.sharing().ok_or("its target has nothing to share")?;
        let stand_in = stand_in(property, drill);
        let (registration, paths) = self.register(&stand_in, &out.join(FOLDER)).await?;
        let safety = match self.safety(&stand_in, &paths, &registration).await {
            Ok(safety) => safety,
            Err(error) => {
                registration.release().await;
                return Err(error.to_string());
            }
        };

        // The removal of a copy may need a helper, too.
        let mut changes = vec![sharing.agents_restore(&paths.run).into()];
        if property == Property::Copy {
            changes.push(sharing.copy_restore(&paths.run).into());
        }
        let end = CancellationToken::new();
        let renewal = runtime::spawn(renew(registration.clone(), end.clone()));
        let platform = drill.platform.clone();
        let owner = Owner { property, platform, paths, safety, registration, renewal, end };
        if let Some(journal) = &owner.safety.journal
            && let Err(error) = journal.record(changes).await
        {
            owner.close(&CancellationToken::new()).await;
            return Err(error.to_string());
        }
        if property == Property::Agents {
            owner.load_agents().await;
        }
        Ok(owner)
    }

    /// Creates the entries of an owner, and its folder in `parent`.
    async fn register(
        &self,
        stand_in: &Prepared,
        parent: &Path,
    ) -> Result<(Arc<Registration>, RunPaths), String> {
        let rules = Rules {
            // Each drill obeys the calendar by itself.
            ignores_calendar: true,
            wait: Duration::ZERO,
            length: Duration::ZERO,
            takes_any_fault: false,
            is_owner: true,
            stop: &Stop::default(),
        };
        let permit = Permit::request(self, stand_in, rules).await.map_err(|why| why.to_string())?;
        let created = fs::create_dir_all(parent)
            .map_err(Error::write(parent))
            .and_then(|()| folder::create(stand_in, None, parent, &self.binary));
        match created {
            Ok(paths) => {
                permit.registration.attach(&paths.folder);
                Ok((permit.registration, paths))
            }
            Err(error) => {
                permit.registration.release().await;
                Err(error.to_string())
            }
        }
    }
}

/// A drill on the same platform with the owner's name, which asks no other party.
fn stand_in(property: Property, drill: &Prepared) -> Prepared {
    let mut stand_in = drill.clone();
    stand_in.scenario.name = match property {
        Property::Agents => "agents-of-a-suite".into(),
        Property::Copy => "copy-of-a-suite".into(),
    };
    stand_in.scenario.preflight.clear();
    stand_in
}

async fn renew(registration: Arc<Registration>, end: CancellationToken) {
    registration.maintain(&Stop::default(), &end).await;
}

impl Owner {
    /// Its copy, for a drill that follows these.
    pub fn copy(&self, earlier: Vec<EarlierDrill>) -> SharedCopy {
        SharedCopy { name: self.paths.run.clone(), folder: self.paths.folder.clone(), earlier }
    }

    /// Whether its watchdog has ended, and may have removed its property.
    pub fn is_lost(&self) -> bool {
        self.safety.watchdog.as_ref().is_some_and(|watchdog| watchdog.is_lost())
    }

    /// After an error, each drill loads the agents itself.
    async fn load_agents(&self) {
        let platform = self.platform.clone();
        let name = self.paths.run.clone();
        let load = move || platform.sharing().map(|sharing| sharing.load_agents(&name));
        if let Ok(Some(Err(error))) = spawn_blocking(load).await {
            tracing::debug!("cannot load the agents for the suite: {error}");
        }
    }

    /// Removes its property. Returns what remains, each with the command that removes it. After a second Ctrl-C, it
    /// leaves the rest to its watchdog.
    pub async fn release(self, controller: &Controller) -> Vec<String> {
        let hard = &controller.stop.hard;
        if self.property == Property::Copy {
            let platform = self.platform.clone();
            let name = self.paths.run.clone();
            // The journal tries again, and reports an error.
            let remove = move || platform.sharing().map(|sharing| sharing.remove_copy(&name));
            hard.run_until_cancelled(spawn_blocking(remove)).await;
        }
        self.close(hard).await
    }

    async fn close(self, hard: &CancellationToken) -> Vec<String> {
        let Owner { paths, safety, registration, renewal, end, .. } = self;
        let notes = safety.watchdog.as_ref().map(|watchdog| watchdog.notes());
        let token = hard.clone();
        let replayed = spawn_blocking(move || close(safety, &token)).await;
        let left_behind = replayed.unwrap_or_else(|error| vec![error.to_string()]);
        end.cancel();
        hard.run_until_cancelled(renewal).await;
        hard.run_until_cancelled(registration.release()).await;
        // Otherwise the watchdog or `firedrill heal` needs the journal.
        if left_behind.is_empty() && !hard.is_cancelled() {
            if let Some(notes) = notes {
                notes.close();
            }
            remove_folder(&paths.folder);
        }
        left_behind
    }
}

/// Also removes the folder of all owners, with the last of them.
fn remove_folder(folder: &Path) {
    if let Err(error) = tree::remove(folder) {
        tracing::warn!("{error}");
    }
    if let Some(parent) = folder.parent() {
        let _ = fs::remove_dir(parent);
    }
}
