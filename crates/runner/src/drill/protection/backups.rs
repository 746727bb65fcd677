//! Runs the scenario's `backup` while the clients write.

use std::collections::BTreeMap;
use std::fs;
use std::time::SystemTime;

use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::drill::Drill;
use crate::drill::commands::Purpose;
use crate::drill::groups::Systems;
use firedrill_record::history::Time;
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::Stage;
use firedrill_target::provider::backups_in;

/// How many changed entries of the backup folder are recorded.
const FILES_MAX: usize = 10;

/// The size and the last change of each entry of a folder, with all that is below it.
type Contents = BTreeMap<String, (u64, Option<SystemTime>)>;

impl Drill {
    async fn backup_folder(&self) -> Contents {
        let Some(folder) =
            self.options.protection.as_ref().map(|options| backups_in(&options.paths.data))
        else {
            return Contents::new();
        };
        let measure = |entry: fs::DirEntry| {
            let (mut paths, mut size, mut changed) = (vec![entry.path()], 0, None);
            while let Some(path) = paths.pop() {
                let Ok(found) = fs::symlink_metadata(&path) else { continue };
                changed = changed.max(found.modified().ok());
                match found.is_dir() {
                    true => paths.extend(
                        fs::read_dir(path)
                            .into_iter()
                            .flatten()
                            .flatten()
                            .map(|entry| entry.path()),
                    ),
                    false => size += found.len(),
                }
            }
            (entry.file_name().to_string_lossy().into_owned(), (size, changed))
        };
        let list =
            move || fs::read_dir(folder).into_iter().flatten().flatten().map(measure).collect();
        tokio::task::spawn_blocking(list).await.unwrap_or_default()
    }

    /// The last change of the backup folder. `None`: it is empty.
    pub(super) async fn archived_at(&self) -> Option<Time> {
        let changed =
            self.backup_folder().await.into_values().filter_map(|(_, changed)| changed).max()?;
        Some(self.clock.now() - changed.elapsed().unwrap_or_default())
    }

    pub(super) async fn make_backups(&self, systems: &Systems, end: &CancellationToken) {
        let Some(backup) = self.scenario().and_then(|scenario| scenario.backup.as_ref()) else {
            return;
        };
        let (command, nodes) =
            (backup.command(), Vec::from_iter(self.options.plan.inventory.ids().cloned()));
        let purpose = Purpose {
            stage: Stage::Backup,
            target: self.target.as_ref(),
            nodes: &nodes,
            are_down: false,
        };
        let (mut due, mut disasters) =
            (Some(Instant::now() + backup.first().0), self.protection.disasters.subscribe());
        while let Some(at) = due {
            let turn = async {
                sleep_until(at).await;
                let turn = self.protection.backups.lock().await;
                let _ = disasters.wait_for(|count| *count == 0).await;
                turn
            };
            let Some(_turn) = end.run_until_cancelled(turn).await else { return };
            due = backup.every.map(|every| Instant::now() + every.0);
            let files_before = self.backup_files().await;
            let (before, from) = (self.backup_folder().await, self.clock.now());
            let disaster = async { drop(disasters.wait_for(|count| *count > 0).await) };
            let result = self
                .run_command(&command, purpose, systems, end.run_until_cancelled(disaster))
                .await;
            let (to, after) = (self.clock.now(), self.backup_folder().await);
            let changed = after.into_iter().filter(|(name, state)| before.get(name) != Some(state));
            let files = changed.map(|(name, (size, _))| (name, size)).take(FILES_MAX).collect();
            let is_complete = matches!(result, Some(Ok(())));
            self.observe(match result {
                Some(result) => Observation::Backup {
                    from,
                    to,
                    error: result.err().map(|e| e.to_string()),
                    files,
                },
                None => Observation::BackupInterrupted { from, to },
            });
            self.search_backup_for_remains(from, files_before.filter(|_| is_complete)).await;
            self.search_backups().await;
        }
    }
}
