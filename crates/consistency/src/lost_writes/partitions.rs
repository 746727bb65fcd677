//! An application may accept writes on both sides of a partition, and merge them later. A read on one side then says
//! nothing about a write on the other. The clients of databases follow one primary, so their reads always count.

use std::ops::Range;
use std::time::Duration;

use crate::operations::{NEVER, latest_effect};
use firedrill_record::history::{Operation, Record, Stage, Time};

/// A write of this age may still be on its way when the link is cut.
const REPLICATION_LAG: Duration = Duration::from_secs(1);
/// How long after a heal the sides may still be apart. It is the default of `lost-writes.wait`.
const MERGE_TIME: Duration = Duration::from_secs(90);

pub(super) struct Partitions {
    times: Vec<Range<Time>>,
    /// Whether the node of an operation shows its side. A single one is a load balancer.
    has_sides: bool,
}

impl Partitions {
    pub fn of(record: &Record) -> Partitions {
        let is_application = ["http", "exec"].contains(&record.header.workload.client.as_str());
        let cuts = record.faults.iter().filter(|one| is_application && one.kind().is_partition());
        let times = cuts.filter_map(|cut| {
            let end = cut.healed.as_ref().map_or(NEVER, |heal| heal.effective + MERGE_TIME);
            Some(cut.injected.as_ref()?.issued - REPLICATION_LAG..end)
        });
        let mut nodes = record
            .operations
            .iter()
            .filter(|o| o.stage == Stage::Load)
            .filter_map(|o| o.node.as_ref());
        let has_sides = nodes.next().is_some_and(|first| nodes.any(|other| other != first));
        Partitions { times: times.collect(), has_sides }
    }

    /// Whether a read may have missed a write only because they were on different sides.
    pub fn may_hide(&self, write: &Operation, read: &Operation) -> bool {
        read.stage == Stage::Load
            && !(self.has_sides && write.node == read.node)
            && self
                .times
                .iter()
                .any(|time| time.contains(&latest_effect(write)) && time.contains(&read.invoked))
    }
}
