//! The sentences about power losses, stalled disks and damaged files.

use super::Facts;
use crate::describe::count;
use crate::traffic::text::{bytes, names};
use firedrill_consistency::quote_output;
use firedrill_record::history::Key;
use firedrill_record::history::disks::{DamageKind, DiskFact};
use firedrill_record::inventory::NodeId;

/// How many files of a node the evidence lists.
const FILES_MAX: usize = 10;

pub const NO_SYNCS: &str = "the nodes made no sync during the fault, so it did not affect them; \
                            does the load write to them? If so, let the fault last longer, or use \
                            `power-loss` to test nodes that never sync";

pub const ONLY_ASYNC_IO: &str = "the nodes made no sync that the fault can reach, and used \
                                 io_uring or AIO; turn that kind of I/O off for the drill";

pub const NOTHING_WRITTEN: &str = "the nodes wrote no data to their disks under load, so the power \
                                   loss could discard none; let them keep their data in `{data}`, \
                                   or in a volume of their own";

pub const OTHER_SYNCS: &str = "data kept reaching the disks while firedrill held back \
    syncs, as with io_uring or AIO, so a sync that follows its answer would go unnoticed; cut the \
    power during a `disk-stall`, which holds back these syncs, too";

pub const NO_RECENT_WRITE: &str = "a loss of power right after a write: none succeeded just before \
    the cut; raise the workload's `timeout`, or cut the power during a `disk-stall`";

pub const FAILED_SYNCS: &str = "a loss of power while syncs fail: writes succeeded during that \
    time, and may be only in the page cache; add a `power-loss` during the stall";

pub fn elsewhere(node: &NodeId, file: &str) -> String {
    format!(
        "{node} writes to {file}, which the fault does not reach; let it keep its data in \
         `{{data}}`, or in a volume of its own"
    )
}

pub fn down(node: &NodeId, log: &str) -> String {
    format!("{node} cannot run on its own files: {}", cause(log))
}

pub fn unreadable(key: Key, error: &str) -> String {
    format!("the system runs, but at the end it answers each read of k{key} with an error: {error}")
}

/// The first line of a failure, without the announcement of the log.
fn cause(log: &str) -> &str {
    log.split([';', '\n']).next().unwrap_or_default()
}

pub fn syncs(number: u64) -> String {
    format!("the fault met {} of the nodes", count(number as usize, "sync"))
}

pub fn lost(files: &[(&NodeId, &(String, u64))], total: u64) -> String {
    match files.iter().max_by_key(|(_, (_, lost))| lost) {
        None => "no file has lost any bytes".into(),
        Some((node, (file, _))) if files.len() == 1 => {
            format!("{file} of {node} lost {} that were not synced", bytes(total))
        }
        Some((node, (file, _))) => format!(
            "{} lost {} that were not synced, most of all {file} of {node}",
            count(files.len(), "file"),
            bytes(total)
        ),
    }
}

pub fn damaged(facts: &Facts) -> String {
    let parts = facts.iter().filter_map(|(node, fact)| {
        let is_down = |(other, fact): &(&NodeId, &DiskFact)| {
            other == node && matches!(fact, DiskFact::Down { .. })
        };
        let result = if facts.iter().any(is_down) { "refuses to run" } else { "runs again" };
        Some(format!("{}, and {node} {result}", damage(fact)?))
    });
    parts.collect::<Vec<_>>().join("; ")
}

fn damage(fact: &DiskFact) -> Option<String> {
    let DiskFact::Damaged { file, length, offset, how } = fact else { return None };
    Some(match how {
        DamageKind::Truncate => format!("truncated {file} from {length} to {offset} bytes"),
        DamageKind::Zero => format!("zeroed the block at byte {offset} of {length} in {file}"),
        _ => format!("flipped a bit at byte {offset} of {length} in {file}"),
    })
}

pub fn evidence(node: &NodeId, fact: &DiskFact) -> Vec<String> {
    let lines = match fact {
        DiskFact::Usage { elsewhere, .. } => {
            elsewhere.iter().map(|file| format!("writes to {file}")).collect()
        }
        DiskFact::Lost { files, .. } => {
            let listed = files.iter().take(FILES_MAX);
            let listed = listed.map(|(file, lost)| format!("{file} lost {}", bytes(*lost)));
            let rest = files.get(FILES_MAX..).filter(|rest| !rest.is_empty()).map(|rest| {
                let total = bytes(rest.iter().map(|(_, lost)| lost).sum());
                format!("{} lost {total}", count(rest.len(), "more file"))
            });
            listed.chain(rest).collect()
        }
        DiskFact::Syncs { count: number, .. } => vec![count(*number as usize, "sync")],
        DiskFact::Down { log } => {
            return log
                .lines()
                .map(|line| quote_output(format!("{node}: {}", line.trim())))
                .collect();
        }
        DiskFact::Traced { cost, .. } => {
            vec![format!("lost about {} ms in all to the tracing of its calls", cost.as_millis())]
        }
        DiskFact::Restarted => {
            vec!["ended while its syncs failed; the heal started it again".into()]
        }
        _ => damage(fact).into_iter().collect::<Vec<_>>(),
    };
    lines.into_iter().map(|line: String| format!("{node}: {line}")).collect()
}

pub fn unread(nodes: Vec<&NodeId>) -> String {
    format!(
        "the damaged data of {}: no check has read it there; add a fault after which that node \
         leads, and a check of the data",
        names(nodes.into_iter().collect::<std::collections::BTreeSet<_>>())
    )
}

pub fn async_io(nodes: Vec<&NodeId>) -> String {
    format!(
        "a stall of the I/O that {} started through io_uring or AIO: the fault reached only the \
         other syncs; turn that kind of I/O off for the drill",
        names(nodes.into_iter().collect::<std::collections::BTreeSet<_>>())
    )
}
