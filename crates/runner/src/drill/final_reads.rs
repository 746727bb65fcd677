//! Reads the workload's data after the last heal: on the normal path, and from each replica.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;

use super::context::Context;
use super::entries::{self, Entries};
use super::groups::{LEADER_PERIOD, System};
use super::monitor::Monitor;
use super::nodes::NodeStates;
use super::protection::Reads;
use crate::early_judgement::EarlyJudgement;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_core::wait;
use firedrill_judge::{Budget, Case, CaseKind, Code, RunCheck, Verdict};
use firedrill_record::history::run::{ShortWait, Stage};
use firedrill_record::history::{Membership, Record, Time, WorkloadFacts};
use firedrill_record::inventory::NodeId;
use firedrill_workload::{Sink, engine, final_reads};

/// How long to wait for a leader before the final reads start without one.
const LEADER_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for the final reads. Missing reads are recorded as unknown, and the checks report them.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(60);

/// How long they wait for missing writes if the drill has failed anyway.
const SHORT_WAIT: Duration = Duration::from_secs(3);

/// When the final reads begin and end, and what becomes of the data after them.
#[derive(Debug, Default)]
pub struct Options {
    /// The pause before them, in which the healed system settles.
    pub settle: Duration,
    /// How long a write may take to appear. The pause is at least that long, and has reads that show late writes.
    pub visible_within: Duration,
    /// How long after the last heal they wait for missing writes, and the checks that count these.
    pub late_writes: Option<(Duration, Vec<RunCheck>)>,
    /// The checks that need no final read. If one has failed, the wait is short.
    pub of_load: Vec<RunCheck>,
    /// How they are repeated at each entry. `None`: they are not.
    pub entries: Option<entries::Options>,
    /// The checks that must not fail for the clients' data to be removed at the end. `None`: it is not removed.
    pub cleanup: Option<Vec<RunCheck>>,
    /// Gets the result of these checks.
    pub judgement: EarlyJudgement,
}

pub(super) struct FinalReads<'a> {
    pub context: &'a Context,
    pub options: &'a Options,
    pub workload: &'a WorkloadFacts,
    pub monitor: &'a Arc<Monitor>,
    pub nodes: &'a NodeStates,
    pub reads: &'a Reads<'a>,
    pub entries: &'a Entries<'a>,
}

impl FinalReads<'_> {
    /// Runs the final reads, unless the drill is stopped first. `healed`: when the last heal took effect.
    pub async fn run(
        &self,
        system: &System,
        summary: engine::Summary,
        healed: Option<Time>,
    ) -> Result<(), Abort> {
        self.context.emit(EventKind::Stage(Stage::FinalReads));
        let healed = healed.unwrap_or(self.context.now());
        let read = wait::announce("the final reads".into(), self.read(system, summary, healed));
        match self.context.unless_stopped(read).await {
            Ok(None) => Ok(()),
            Ok(Some(flaw)) => Err(Abort::failed(flaw)),
            Err(stopped) => {
                if let Some((wait, _)) = &self.options.late_writes
                    && self.context.now() < healed + *wait
                {
                    self.context.emit(EventKind::ShortWait(ShortWait::Stopped));
                }
                Err(stopped)
            }
        }
    }

    /// Lets the system settle, and reads its data. Returns the flaw of the reads, if they have one.
    async fn read(
        &self,
        system: &System,
        summary: engine::Summary,
        healed: Time,
    ) -> Option<String> {
        let System { driver, book, .. } = system;
        self.wait_for_leader(system).await;

        let sink = self.monitor.clone() as Arc<dyn Sink>;
        let writes = self.monitor.acknowledged();
        // The nodes and the deadline are known only after the pause.
        let mut options = final_reads::Options {
            nodes: vec![],
            calls: summary.final_calls,
            process: summary.next_process,
            timeout: self.workload.timeout.0,
            interval: Duration::from_secs(1).div_f64(self.workload.rate.per_second()),
            deadline: Time::ZERO,
        };
        let visible = final_reads::read_until_visible(
            &options,
            &writes,
            self.options.visible_within,
            driver.clone(),
            sink.as_ref(),
            self.context.clock,
        );
        let settled = tokio::time::sleep(self.options.settle);
        let (next_process, ()) = tokio::join!(Box::pin(visible), settled);
        options.process = next_process;

        // Skip crashed and fenced nodes, because each read from them would time out.
        let dead = self.nodes.down();
        options.nodes = live_replicas(system, &dead);
        let are_all_dead = !dead.is_empty() && book.read().1.keys().all(|id| dead.contains(id));
        let limit = if are_all_dead { LEADER_LIMIT } else { FINAL_READS_LIMIT };
        options.deadline = self.context.now() + limit;
        let reads = options.calls.len() * (1 + options.nodes.len());
        self.context.emit(EventKind::FinalReads { reads });

        let missing = || self.missing_writes().boxed();
        let is_short = AtomicBool::new(false);
        let late = self.options.late_writes.as_ref().map(|(wait, _)| final_reads::LateWrites {
            until: healed + *wait,
            missing: &missing,
            shorten: self.shorten_wait(healed + *wait, &is_short).boxed(),
        });

        let mut entries = self.entries.record(self.context);
        for entry in &mut entries {
            entry.servers.retain(|id| !dead.contains(id));
        }
        let matters = || self.entries_matter(is_short.load(Ordering::Relaxed));
        let entries = self.options.entries.map(|all| final_reads::AtEntries {
            entries,
            until: healed + all.wait,
            regions: book.regions().len() as u32,
            matters: &matters,
        });

        let read = final_reads::run_expecting(
            options,
            &writes,
            late,
            entries,
            driver.clone(),
            sink,
            self.context.clock,
        );
        let flaw = read.await.flaw;
        self.reads.read_nodes().await;
        flaw
    }

    /// Waits until a system with leaders has one, for at most [`LEADER_LIMIT`].
    async fn wait_for_leader(&self, system: &System) {
        let deadline = self.context.now() + LEADER_LIMIT;
        while system.driver.leader().await.is_none()
            && system.driver.leadership().is_some()
            && self.context.now() < deadline
        {
            tokio::time::sleep(LEADER_PERIOD / 5).await;
        }
    }

    /// Whether differences between the entries can change a verdict. `is_short`: the wait for late writes is shortened.
    fn entries_matter(&self, is_short: bool) -> BoxFuture<'_, bool> {
        let is_only_for_losses = self.options.entries.is_some_and(|all| all.is_only_for_losses);
        if !is_only_for_losses {
            std::future::ready(true).boxed()
        } else if is_short {
            std::future::ready(false).boxed()
        } else {
            self.missing_writes().map(|count| count.is_some()).boxed()
        }
    }

    /// How many writes are missing, if a check of lost writes fails on the record so far.
    async fn missing_writes(&self) -> Option<u64> {
        let Some((_, checks)) = &self.options.late_writes else { return Some(0) };
        let cases = self.judge(checks).await;
        let own = cases.iter().filter(|case| case.name.starts_with("lost-writes"));
        let mut findings = own.map(|case| &case.finding);
        let found =
            findings.find(|one| matches!(one.code, Code::LostWrite | Code::QueueNotDrained))?;
        let name =
            if found.code == Code::LostWrite { "lost_writes" } else { "lost_writes_at_most" };
        Some(found.figures.get(name).map_or(0, |count| *count as u64))
    }

    /// The end of a short wait, if another check has failed. Records that the wait is shorter than `until`.
    async fn shorten_wait(&self, until: Time, is_short: &AtomicBool) -> Option<Time> {
        let cases = self.judge(&self.options.of_load).await;
        let is_failed =
            |case: &Case| case.kind == CaseKind::Check && case.finding.verdict == Verdict::Fail;
        let failed = cases.into_iter().find(is_failed)?;
        let end = Some(self.context.now() + SHORT_WAIT).filter(|end| *end < until)?;
        is_short.store(true, Ordering::Relaxed);
        self.context.emit(EventKind::ShortWait(ShortWait::Failed(failed.name)));
        Some(end)
    }

    async fn judge(&self, checks: &[RunCheck]) -> Vec<Case> {
        let history = self.context.history();
        let checks = checks.to_vec();
        let judge = move || {
            Some(
                firedrill_judge::judge(&Record::read(&history).ok()?, &checks, Budget::default())
                    .cases,
            )
        };
        tokio::task::spawn_blocking(judge).await.ok().flatten().unwrap_or_default()
    }
}

/// The nodes that serve clients and are not `dead`, except for members that are known not to be replicas.
fn live_replicas(system: &System, dead: &BTreeSet<NodeId>) -> Vec<NodeId> {
    system
        .book
        .serving("client")
        .into_iter()
        .filter(|id| system.roster.of(id).is_none_or(|role| role == Membership::Replica))
        .filter(|id| !dead.contains(id))
        .collect()
}
