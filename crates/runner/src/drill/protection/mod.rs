//! Drills a disaster recovery plan, and the rules for personal data.
//!
//! | module | content |
//! |---|---|
//! | `backups` | runs `backup` during the load |
//! | `restore`, `copy`, `steps` | the faults `disaster` and `restore-copy`, and the steps of their restores |
//! | `reads` | removals and reads next to the load |
//! | `search`, `logs` | search links, data, backups and logs for clear text |
//! | `remains` | searches data and backups for erased elements |
//! | `credentials` | removes the users that the model `access` has created |
//!
//! Destroying data is no condition. The injection of a disaster kills its nodes and destroys their data through the
//! target's `Storage`. Its heal is the restore, around the start of the nodes. So the schedule, the guards and the
//! checks treat it as any other fault. The observations go to `run.jsonl`, and `judge::protection` judges them.

mod backups;
mod copy;
mod credentials;
mod logs;
mod reads;
mod remains;
mod restore;
mod search;
mod steps;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::error::Abort;
use firedrill_core::secret::files;
use firedrill_platform::provider::{Prepared, RunPaths, backups_in};
use firedrill_workload::client::access;

pub(super) use backups::Backups;
pub(super) use credentials::Credentials;
pub(super) use reads::Reads;
pub(super) use restore::Restores;
pub(super) use search::Search;

/// The scenario, and the folders of its run.
#[derive(Debug, Clone)]
pub struct Options {
    /// The scenario.
    pub prepared: Arc<Prepared>,
    /// The folders.
    pub paths: RunPaths,
    /// Creates the driver of a restored copy, for the run of this name.
    pub driver: fn(&Prepared, &str) -> super::MakeDriver,
    /// Asks the scenario's `preflight` again. Its argument is the path of firedrill, and its error the first refusal.
    pub preflight: for<'a> fn(&'a Prepared, &'a Path) -> BoxFuture<'a, Result<(), String>>,
}

impl Options {
    /// The folder `{backups}`.
    pub(super) fn backups(&self) -> PathBuf {
        backups_in(&self.paths.data)
    }

    /// Creates that folder, if the scenario needs it.
    pub(super) fn create_backup_folder(&self) -> Result<(), Abort> {
        if self.prepared.scenario.has_backups() {
            files::create_folder(&self.backups()).map_err(Abort::failed)
        } else {
            Ok(())
        }
    }
}

/// A text that only the data of this run has. Its name is also in paths and logs.
pub fn mark(run: &str) -> String {
    format!("fd{}", access::digest(&format!("mark/{run}"), 14))
}

/// Works next to the load, until `end`.
pub(super) async fn follow(
    backups: &Backups<'_>,
    reads: &Reads<'_>,
    search: &Search,
    end: &CancellationToken,
) {
    search.measure_output();
    tokio::join!(
        backups.run(end),
        reads.erase(search, end),
        end.run_until_cancelled(reads.read_after_heals()),
        end.run_until_cancelled(search.watch_links()),
        end.cancelled(),
    );
    search.measure_output();
}
