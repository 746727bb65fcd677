//! Runs the scenario's `backup` while the clients write.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Options;
use super::search::Search;
use crate::drill::commands::CommandRunner;
use crate::drill::context::Context;
use firedrill_core::event::EventKind;
use firedrill_record::history::Time;
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::Stage;

/// How many changed entries of the backup folder are recorded.
const FILES_MAX: usize = 10;

/// The size and the last change of each entry of a folder, with all that is below it.
type Contents = BTreeMap<String, (u64, Option<SystemTime>)>;

/// The backups of a drill.
pub(in crate::drill) struct Backups<'a> {
    context: &'a Context,
    pub(super) options: Option<&'a Options>,
    pub(super) commands: &'a CommandRunner<'a>,
    pub(super) search: &'a Search,
    /// How many disasters are active. No backup runs meanwhile.
    pub(super) disasters: watch::Sender<u32>,
    /// Locked by a running backup, and by the restore of a copy, which must not get a backup from after its start.
    pub(super) turn: Arc<tokio::sync::Mutex<()>>,
}

impl<'a> Backups<'a> {
    pub fn new(
        options: Option<&'a Options>,
        commands: &'a CommandRunner<'a>,
        search: &'a Search,
    ) -> Backups<'a> {
        let (disasters, turn) = Default::default();
        Backups { context: commands.context, options, commands, search, disasters, turn }
    }

    async fn contents(&self) -> Contents {
        let Some(folder) = self.commands.backups.clone() else { return Contents::new() };
        let measure = |entry: fs::DirEntry| {
            let mut paths = vec![entry.path()];
            let mut size = 0;
            let mut changed = None;
            while let Some(path) = paths.pop() {
                let Ok(found) = fs::symlink_metadata(&path) else { continue };
                changed = changed.max(found.modified().ok());
                if found.is_dir() {
                    paths.extend(
                        fs::read_dir(path)
                            .into_iter()
                            .flatten()
                            .flatten()
                            .map(|entry| entry.path()),
                    )
                } else {
                    size += found.len();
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
            self.contents().await.into_values().filter_map(|(_, changed)| changed).max()?;
        Some(self.context.now() - changed.elapsed().unwrap_or_default())
    }

    /// Makes the backups that are due until `end`.
    pub(super) async fn run(&self, end: &CancellationToken) {
        let backup = self.options.and_then(|options| options.prepared.scenario.backup.as_ref());
        let Some(backup) = backup else { return };
        let command = backup.command();
        let nodes = self.commands.nodes();
        let purpose = self.commands.purpose(Stage::Backup, &nodes);
        let mut due = Some(Instant::now() + backup.first().0);
        let mut disasters = self.disasters.subscribe();
        while let Some(at) = due {
            let turn = async {
                sleep_until(at).await;
                let turn = self.turn.lock().await;
                let _ = disasters.wait_for(|count| *count == 0).await;
                turn
            };
            let Some(_turn) = end.run_until_cancelled(turn).await else { return };
            due = backup.every.map(|every| Instant::now() + every.0);
            let files_before = self.search.backup_files().await;
            let before = self.contents().await;
            let from = self.context.now();
            let disaster = async { drop(disasters.wait_for(|count| *count > 0).await) };
            let result =
                self.commands.run(&command, purpose, end.run_until_cancelled(disaster)).await;
            let to = self.context.now();
            let after = self.contents().await;
            let changed = after.into_iter().filter(|(name, state)| before.get(name) != Some(state));
            let files = changed.map(|(name, (size, _))| (name, size)).take(FILES_MAX).collect();
            let is_complete = matches!(result, Some(Ok(())));
            self.context.emit(EventKind::Protection(match result {
                Some(result) => Observation::Backup {
                    from,
                    to,
                    error: result.err().map(|e| e.to_string()),
                    files,
                },
                None => Observation::BackupInterrupted { from, to },
            }));
            if is_complete {
                self.search.search_backup_for_remains(from, files_before).await;
            }
            self.search.search_backups().await;
        }
    }
}
