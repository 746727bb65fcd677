//! Notices when a file is saved. Polls, because editors replace files in many ways, and folders that are shared with a
//! virtual machine send no events.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use tokio::time::sleep;

const PERIOD: Duration = Duration::from_millis(150);

/// The state of some files at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot(Vec<(PathBuf, Option<(SystemTime, u64)>)>);

impl Snapshot {
    pub fn of(files: impl IntoIterator<Item = PathBuf>) -> Snapshot {
        let stamp = |file: fs::Metadata| Some((file.modified().ok()?, file.len()));
        Snapshot(
            files
                .into_iter()
                .map(|path| (path.clone(), fs::metadata(path).ok().and_then(stamp)))
                .collect(),
        )
    }

    /// The present state of the same files.
    pub fn now(&self) -> Snapshot {
        Snapshot::of(self.0.iter().map(|(path, _)| path.clone()))
    }

    pub fn is_outdated(&self) -> bool {
        self.now() != *self
    }

    /// Returns when a file has changed, and is no longer being written.
    pub async fn changed(&self) {
        loop {
            let current = self.now();
            sleep(PERIOD).await;
            if current != *self && !current.is_outdated() {
                return;
            }
        }
    }
}
