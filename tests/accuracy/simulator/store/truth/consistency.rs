//! The truth about the data. The best value counts the anomalies that no order of concurrent operations explains. The
//! worst value counts each lost change, and each read that missed a change.

use std::collections::{BTreeMap, BTreeSet};

use firedrill_record::history::Call;

use super::super::data::{Change, IncompleteRead};
use super::super::defects::Defect;
use super::super::platform::RequestResult;
use super::super::scenario::{KEYS, Model};
use super::{Facts, Figure, Truth};

impl Facts<'_> {
    pub(super) fn lost_writes(&self, max: u32) -> Truth {
        // A transaction is one write, however many changes it has.
        let write = |change: &Change| (change.access.process, change.access.at.to_bits());
        let lost = self.lost().map(write).collect::<BTreeSet<_>>().len();
        // A register has lost nothing that a later write would have replaced anyway, and lost additions can cancel out.
        // But the drill must not let that happen to the last write before a single fault.
        let certain = match self.setup.scenario.model {
            Model::Register if self.setup.system.kill_time.is_some() => lost.min(1),
            Model::Register => self.count_keys(|all| all.last().is_some_and(Change::is_lost)),
            Model::Counter => self.count_keys(|all| sum(all.iter().filter(|c| c.is_lost())) != 0),
            _ => lost,
        };
        // The last read of an old value of a register looks the same whether the newer one was lost or not.
        let is_register = self.setup.scenario.model == Model::Register;
        let lost = lost + if is_register { self.cluster.data.incomplete_reads.len() } else { 0 };
        // Neither can a final read tell a stale cache from a loss.
        let hidden = self.hidden_by_cache();
        let name = "lost_writes".into();
        let resolution = None;
        let figure = Figure { name, resolution, value: lost as f64, tolerance: 0.0 };
        let is_exact = matches!(self.setup.scenario.model, Model::Set | Model::Log) || lost == 0;
        let mut truth = Truth::of_count(certain, lost + hidden, max);
        truth.figures.extend((is_exact && hidden == 0).then_some(figure));
        // Final reads wait for a backlog only for a limited time.
        let mut changes = self.cluster.data.journals.values().flatten();
        truth.is_clear &= changes.all(|c| c.applied_at < self.load.end + 10_000.0);
        // `plan` warns of this.
        truth.is_clear &= self.setup.scenario.model != Model::Counter
            || !self.has_unknown_outcome() && self.setup.system.apply_time == 0.0;
        truth.is_clear &= !self.may_lose_dequeued_elements();
        truth
    }

    /// The requirement that the store behaves like a single copy of its model.
    pub(super) fn consistency(&self) -> Truth {
        let lost = self.lost().count();
        let reads = &self.cluster.data.incomplete_reads;
        let stale = reads.iter().filter(|read| self.is_stale(read)).count();
        let certain = match self.setup.scenario.model {
            // An addition that timed out can replace a single lost one, but a loss from each counter must show.
            Model::Counter if self.has_unknown_outcome() => {
                let short = self.count_keys(|all| sum(all.iter().filter(|c| c.is_lost())) != 0);
                usize::from(short == KEYS as usize)
            }
            Model::Register | Model::Counter => stale,
            // The failover exposes it to the planned load, whether the runner sends that or not.
            _ if self.setup.system.has(Defect::StaleAfterFailover) => {
                return Truth::of_count(1, 1, 0);
            }
            _ => lost + stale,
        };
        let truth = Truth::of_count(certain, lost + reads.len(), 0);
        Truth { is_clear: truth.is_clear && !self.may_lose_dequeued_elements(), ..truth }
    }

    /// Whether elements can vanish with the answers of their dequeues, which may look exactly like a loss.
    fn may_lose_dequeued_elements(&self) -> bool {
        self.setup.scenario.model == Model::Queue
            && self.setup.system.loses_answer_of(&Call::Dequeue { key: 0 })
            && self.has_unknown_outcome()
    }

    /// The requirement that a process reads its own writes.
    pub(super) fn sessions(&self) -> Truth {
        let reads = &self.cluster.data.incomplete_reads;
        let misses_own_write = |read: &&IncompleteRead| {
            let is_own = |change: &Change| change.access.process == read.access.process;
            let is_newer = |change: &Change| {
                read.last_seen.is_none_or(|seen| is_own(&seen) && seen.access.at < change.access.at)
            };
            !self.is_explained_mismatch(read)
                && read.missed.iter().any(|change| is_own(change) && is_newer(change))
        };
        Truth::of_count(reads.iter().filter(misses_own_write).count(), reads.len(), 0)
    }

    /// The requirement that no money appears or disappears.
    pub(super) fn bank(&self) -> Truth {
        let is_wrong = usize::from(sum(self.lost()) != 0);
        Truth::of_count(is_wrong, is_wrong, 0)
    }

    pub(super) fn convergence(&self) -> Truth {
        let data = &self.cluster.data;
        let model = self.setup.scenario.model;
        let members = self.cluster.members.iter();
        let different = members.filter(|member| data.differs(model, &member.gaps)).count();
        // The final read counts as one more copy.
        Truth::of_count(different, different + self.hidden_by_cache(), 0)
    }

    /// Counts the changes that a stale cache hid from the reads after the load.
    fn hidden_by_cache(&self) -> usize {
        if !self.setup.system.has(Defect::StaleCache) {
            return 0;
        }
        let reads = self.cluster.data.incomplete_reads.iter();
        let last = reads.filter(|read| read.access.sent_at >= self.load.end);
        let missed: BTreeMap<_, _> = last.map(|read| (read.key, read.missed.len())).collect();
        missed.values().sum()
    }

    /// Whether a client may have given up on a request.
    fn has_unknown_outcome(&self) -> bool {
        let is_slow =
            self.slowest_answer() + self.setup.system.refusal_time >= self.setup.scenario.timeout;
        let results = [RequestResult::Discarded, RequestResult::Abandoned];
        is_slow || self.requests.iter().any(|request| results.contains(&request.result))
    }

    fn is_stale(&self, read: &IncompleteRead) -> bool {
        let mut earlier = read.missed.iter().filter(|c| c.access.at < read.access.sent_at);
        match self.setup.scenario.model {
            Model::Register if self.is_explained_mismatch(read) => false,
            // A write that timed out is concurrent with all later operations.
            Model::Register if read.is_mismatch && self.has_unknown_outcome() => false,
            Model::Register => earlier.any(|change| {
                read.last_seen.is_none_or(|seen| seen.access.at < change.access.sent_at)
            }),
            Model::Counter => sum(earlier) != 0 && !self.has_concurrent_change(read),
            _ => earlier.next().is_some(),
        }
    }

    /// A concurrent write explains why a compare-and-set did not swap.
    fn is_explained_mismatch(&self, read: &IncompleteRead) -> bool {
        read.is_mismatch && self.has_concurrent_change(read)
    }

    fn has_concurrent_change(&self, read: &IncompleteRead) -> bool {
        self.cluster.data.journals[&read.key].iter().any(|change| {
            change.access.sent_at <= read.access.at && read.access.sent_at <= change.access.at
        })
    }

    fn lost(&self) -> impl Iterator<Item = &Change> {
        self.cluster.data.journals.values().flatten().filter(|change| change.is_lost())
    }

    fn count_keys(&self, has_loss: impl Fn(&[Change]) -> bool) -> usize {
        self.cluster.data.journals.values().filter(|journal| has_loss(journal)).count()
    }
}

fn sum<'a>(changes: impl Iterator<Item = &'a Change>) -> i64 {
    changes.map(|change| change.value).sum()
}
