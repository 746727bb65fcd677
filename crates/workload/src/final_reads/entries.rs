//! Repeats the final reads at each entry, until all entries agree or the wait is over.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::{StreamExt, stream};

use super::{
    BACKLOG_PAUSE, BACKLOG_TIMEOUT, CATCH_UP_TIMEOUT, CONCURRENCY, Job, LATE_PAUSE, Reader,
    invocation,
};
use crate::session::Session;
use firedrill_record::history::{Call, Outcome, Stage, Time};
use firedrill_record::inventory::EntryPoint;

/// The entries at which the data is read.
pub struct AtEntries<'a> {
    /// The entries, without the servers that are down.
    pub entries: Vec<EntryPoint>,
    /// The end of the wait for those that differ.
    pub until: Time,
    /// The number of regions. A read that fails in one is repeated in the next, because an entry may be fenced.
    pub regions: u32,
    /// Whether their differences can change a verdict.
    pub matters: &'a (dyn Fn() -> BoxFuture<'a, bool> + Sync),
}

impl std::fmt::Debug for AtEntries<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        self.entries.fmt(f)
    }
}

impl Reader {
    /// Repeats the answered final reads at each entry, while an entry has other data than the normal path. An entry
    /// that answers none of them is not asked again.
    pub(super) async fn read_entries(
        self: &Arc<Self>,
        AtEntries { mut entries, until, matters, .. }: AtEntries<'_>,
    ) {
        let mut open = self.answered_reads();
        let until = until.max(self.clock.now() + CATCH_UP_TIMEOUT);
        let mut pause = BACKLOG_PAUSE;
        while !entries.is_empty() {
            *self.deadline.lock() = self.clock.now() + BACKLOG_TIMEOUT * 2;
            let answers = join_all(entries.iter().map(|entry| self.read_entry(entry, &open))).await;
            entries = entries
                .into_iter()
                .zip(&answers)
                .filter(|(_, outcomes)| !outcomes.is_empty())
                .map(|(entry, _)| entry)
                .collect();
            open = self.differing_reads(open, &answers);
            if open.is_empty() || self.clock.now() >= until || !matters().await {
                return;
            }
            let left = until.since(self.clock.now()).as_secs();
            self.reason.set(format!(
                "the entries have different data; they may catch up within {left} s more"
            ));
            self.clock.sleep_until(until.min(self.clock.now() + pause)).await;
            pause = (pause + BACKLOG_PAUSE).min(LATE_PAUSE);
            // The normal path leads to one of the entries, so it may be behind, too.
            *self.jobs.lock() =
                open.iter().map(|(at, call)| Job::Repeat(*at, call.clone())).collect();
            Arc::clone(self).run_jobs(Session::open).await;
        }
    }

    /// Returns the final reads that have an outcome, each with its position in the results.
    fn answered_reads(&self) -> Vec<(usize, Call)> {
        let results = self.results.lock();
        let mut reads = vec![];
        for (position, (call, outcome)) in results.iter().enumerate() {
            if outcome.is_some() {
                reads.push((position, call.clone()));
            }
        }
        reads
    }

    /// Returns the reads for which an entry has other data than the normal path. `answers` has the outcomes of each
    /// entry, in the order of `reads`.
    fn differing_reads(
        &self,
        reads: Vec<(usize, Call)>,
        answers: &[Vec<Outcome>],
    ) -> Vec<(usize, Call)> {
        let mut differing = vec![];
        for (index, (position, call)) in reads.into_iter().enumerate() {
            let results = self.results.lock();
            let (_, Some(usual)) = &results[position] else { continue };
            let differs = answers
                .iter()
                .filter_map(|outcomes| outcomes.get(index))
                .any(|outcome| !usual.has_same_data(outcome));
            if differs {
                differing.push((position, call));
            }
        }
        differing
    }

    /// Returns the answers up to the first call that gets none.
    async fn read_entry(&self, entry: &EntryPoint, calls: &[(usize, Call)]) -> Vec<Outcome> {
        let reads = stream::iter(0..calls.len())
            .map(|at| self.read_at(entry, &calls[at]))
            .buffered(CONCURRENCY / 4);
        reads.scan((), |(), outcome| std::future::ready(outcome)).collect().await
    }

    /// The keys are shared out among the servers, so that a single server that lacks writes is found, too.
    async fn read_at(
        &self,
        entry: &EntryPoint,
        (position, call): &(usize, Call),
    ) -> Option<Outcome> {
        let process = Session::without_client(&self.sessions).process();
        let limit = self.clock.now() + CATCH_UP_TIMEOUT;
        let mut pause = Duration::ZERO;
        while self.clock.now() < limit && self.wait_for_turn(!pause.is_zero()).await {
            tokio::time::sleep(std::mem::replace(&mut pause, BACKLOG_PAUSE)).await;
            let mut can_read = false;
            for server in entry.servers.iter().cycle().skip(*position).take(entry.servers.len()) {
                let now = self.clock.now();
                let Some(outcome) = self.sessions.driver().read_at(server, call).await else {
                    continue;
                };
                let id = self.sink.invoked(invocation(
                    process,
                    Some(server.clone()),
                    now,
                    Stage::Replica,
                    call,
                ));
                self.sink.returned(id, now, self.clock.now(), outcome.clone());
                self.adapt_pace(&outcome);
                if outcome.is_ok() {
                    return Some(outcome);
                }
                can_read = true;
            }
            can_read.then_some(())?;
        }
        None
    }
}
