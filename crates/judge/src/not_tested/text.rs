//! The sentences about what a run has not tested.

use super::Shortfall;
use crate::describe::count as count_of;
use firedrill_record::history::FaultSpan;

pub const BACKUP_SCHEDULE: &str = "the schedule of backups: the drill made a single backup, so the \
                                   data loss holds only for the age of that backup";

pub fn too_few_operations(all: &[Shortfall]) -> String {
    let all = all.iter().map(|Shortfall { check, limit, operations, required }| {
        format!("{check} needs {required} operations for {limit}, and had {operations}")
    });
    format!("rare errors and delays: {}", all.collect::<Vec<_>>().join("; "))
}

pub fn unsynced_writes(fault: &FaultSpan) -> String {
    format!(
        "a loss of power: `{}` leaves the page cache intact, so writes survive even if they were \
         never synced to disk",
        fault.fault
    )
}

/// `bytes`: the size of the files that the latest backup changed, if it is known.
pub fn restore_size(bytes: Option<u64>) -> String {
    let size = bytes.map(|bytes| match bytes as f64 {
        ..1e4 => format!(", whose latest backup wrote {bytes} bytes"),
        bytes @ ..1e7 => format!(", whose latest backup wrote {:.0} kB", bytes / 1e3),
        bytes => format!(", whose latest backup wrote {:.0} MB", bytes / 1e6),
    });
    format!(
        "a restore of more data: the recovery time holds only for the data of this drill{}",
        size.unwrap_or_default()
    )
}

pub fn unknown_additions(count: usize) -> String {
    let additions = count_of(count, "addition");
    format!("small losses: {additions} of unknown outcome can make up for lost ones in a total")
}

pub fn service_path(reason: &str) -> String {
    format!(
        "the path through the Service, with kube-proxy's delays, traffic policies, session \
         affinity and a mesh: firedrill chose the pods itself, because {reason}"
    )
}

pub fn repeated_backups(repeated: usize, all: usize) -> String {
    format!(
        "the schedule of backups: only the latest one was restored, and {repeated} of {all} had \
         the size of the one before, so they may have had no newer data"
    )
}
