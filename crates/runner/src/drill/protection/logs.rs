//! Searches the output and the log files of the nodes for clear text.
//!
//! Invariant: lines from the start of a node are no evidence. If a log file may have been missed, the output must have
//! grown between the start of the load and the first fault.

use std::fs;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use parking_lot::Mutex;

use crate::node_logs::time_of;
use firedrill_agent::plaintext::{Goal, Marks, Scan};
use firedrill_platform::Storage;
use firedrill_platform::node_log::INCOMPLETE;
use firedrill_record::inventory::{Inventory, NodeId};

/// How much earlier than their change the times of files may be.
const TIME_MARGIN: Duration = Duration::from_secs(1);

const SILENT: &str = "the nodes' output did not grow under load, and they have no log file that \
    firedrill finds; let them log requests, or leave out `logs`";

#[derive(Default)]
pub(super) struct Logs {
    /// The folder in which the target saves the output.
    folder: PathBuf,
    started_at: OnceLock<SystemTime>,
    /// The length of all output at the start and at the end of the steady load. Containers save theirs only later.
    lengths: Mutex<Vec<(Timestamp, u64)>>,
    /// Whether log files were found, or none can have been missed.
    has_files: AtomicBool,
}

impl Logs {
    pub fn new(folder: PathBuf) -> Logs {
        Logs { folder, ..Logs::default() }
    }

    /// Notes the start of the drill, `elapsed` ago. Logs that have not changed since then are those of earlier runs.
    pub fn begin(&self, elapsed: Duration) {
        self.started_at.get_or_init(|| SystemTime::now() - elapsed - TIME_MARGIN);
    }

    /// Notes the length of the output, at the first two calls.
    pub fn measure_output(&self) {
        let mut lengths = self.lengths.lock();
        if lengths.len() < 2 {
            let logs = fs::read_dir(&self.folder).into_iter().flatten().flatten();
            let length = logs.filter_map(|log| Some(log.metadata().ok()?.len())).sum();
            lengths.push((Timestamp::now(), length));
        }
    }

    /// Searches the log files of a node, which should still run. `None`: the load has not begun.
    pub async fn search_files(
        &self,
        storage: &dyn Storage,
        node: &NodeId,
        marks: Marks,
    ) -> Option<Scan> {
        let marks = marks.with_goal(Goal::LogFiles(*self.started_at.get()?));
        let scan = storage.search_log_files(node, &marks).await.unwrap_or_else(Scan::failed);
        self.has_files.fetch_or(scan.bytes > 0 || storage.sees_all_files(), Relaxed);
        Some(scan)
    }

    /// Searches the output, which the target saves when it stops.
    pub async fn search_output(&self, nodes: Inventory, marks: Marks) -> Scan {
        let folder = self.folder.clone();
        let lengths = self.lengths.lock().clone();
        let has_files = self.has_files.load(Relaxed);
        let search = move || {
            let mut scan = Scan::default();
            let mut has_grown = false;
            scan.search_folder(&marks, "", &folder);
            for node in nodes.ids() {
                match fs::read(folder.join(format!("{node}.log"))) {
                    Ok(text) if text.starts_with(INCOMPLETE.as_bytes()) => {
                        scan.skip(&format!("{node}.log"), "only a part of it was saved")
                    }
                    Ok(text) => has_grown |= has_grown_between(&text, &lengths),
                    Err(_) => scan.skip(node.as_str(), "its log was not saved"),
                }
            }
            if scan.skipped.is_empty() && !has_grown && !has_files {
                scan.skipped.insert(SILENT.into());
            }
            scan
        };
        tokio::task::spawn_blocking(search).await.unwrap_or_default()
    }
}

/// Whether the output has grown between two measurements, by them or by the times of this log's lines.
fn has_grown_between(log: &[u8], lengths: &[(Timestamp, u64)]) -> bool {
    let [(from, before), (to, after)] = lengths else { return false };
    let mut times = log.split(|byte| *byte == b'\n').filter_map(time_of);
    after > before || times.any(|at| (from..to).contains(&&at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_a_start_are_no_growth() {
        let at = |second: u8| format!("2030-01-01T00:00:0{second}Z");
        let lengths = |after| [(at(2).parse().unwrap(), 9), (at(5).parse().unwrap(), after)];
        let log = |second| format!("{} ready\n{} line\n", at(1), at(second)).into_bytes();
        assert!(!has_grown_between(&log(7), &lengths(9)));
        assert!(has_grown_between(&log(3), &lengths(9)) && has_grown_between(b"", &lengths(10)));
    }
}
