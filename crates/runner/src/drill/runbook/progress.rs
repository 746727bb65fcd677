//! Says in which state an unfinished runbook has left a system that outlives the drill.
//!
//! Invariant: the text never lists the remaining steps. After the heal, they could fail over a healthy system.

use std::collections::BTreeSet;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Runbooks;
use crate::drill::groups::LEADER_PERIOD;
use crate::error::Abort;
use crate::journal::Undo;
use firedrill_core::event::EventKind;
use firedrill_core::secret::scrub;
use firedrill_record::history::runbook::UNFINISHED;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::plan::PlannedFault;

/// A runbook that has changed the system, and has further steps.
#[derive(Clone)]
pub(super) struct Unfinished {
    /// Where it has stopped, such as "after failover step `fence`".
    position: String,
    /// Its entry in the journal.
    entry: Option<u32>,
}

impl Runbooks<'_> {
    /// Updates the journal when the step with this index begins, or when it `is_done`.
    pub(super) async fn note_progress(
        &self,
        fault: &PlannedFault,
        index: usize,
        is_done: bool,
    ) -> Result<(), Abort> {
        let steps: Vec<_> = fault.steps().collect();
        let has_changes = steps[..=index].iter().any(|(.., step)| !step.only_waits());
        if !self.outlives_drill() || !has_changes {
            return Ok(());
        }
        let _turn = self.journal_turn.lock().await;
        if is_done && index + 1 == steps.len() {
            let finished = self.unfinished.lock().remove(&fault.id);
            self.context.close_entry(finished.and_then(|runbook| runbook.entry));
            return Ok(());
        }
        let (phase, _, step) = steps[index];
        let when = if is_done { "after" } else { "during" };
        let primaries = self.known_primaries();
        self.write_state(fault.id, format!("{when} {phase} step `{}`", step.name()), &primaries)
            .await
    }

    /// Keeps the primaries in the journal current until the `end` of the load, in case the runner is killed.
    pub async fn follow_leaders(&self, end: &CancellationToken) {
        let mut written = String::new();
        while self.outlives_drill() && end.run_until_cancelled(sleep(LEADER_PERIOD)).await.is_some()
        {
            let primaries = self.known_primaries();
            if primaries != written {
                self.update_states(&primaries).await;
                written = primaries;
            }
        }
    }

    fn known_primaries(&self) -> String {
        let leaders = self.commands.systems.all().filter_map(|system| system.watched_leader());
        describe("last known primary", leaders.collect())
            + " (the heal may have brought back another)"
    }

    /// Says what remains of the runbooks. Call it after the last heal.
    pub async fn note_end(&self) {
        if !self.outlives_drill() {
            return;
        }
        for node in self.reconciler.states.fenced.lock().keys() {
            let note = format!("{node} stays down, because no step has started it");
            self.context.emit(EventKind::Note(note));
        }
        if !self.unfinished.lock().is_empty() {
            self.update_states(&self.current_primaries().await).await;
        }
    }

    async fn update_states(&self, primaries: &str) {
        let _turn = self.journal_turn.lock().await;
        let unfinished = self.unfinished.lock().clone();
        for (fault, Unfinished { position, .. }) in unfinished {
            let written = self.write_state(fault, position, primaries).await;
            written.unwrap_or_else(|error| tracing::warn!("{error}"));
        }
    }

    async fn current_primaries(&self) -> String {
        let mut all = BTreeSet::new();
        for system in self.commands.systems.all().filter(|one| one.watched_leader().is_some()) {
            match system.primaries().await {
                Some(nodes) => all.extend(nodes),
                None => all.extend(system.leader().await),
            }
        }
        describe("primary now", all)
    }

    /// Replaces the journal's entry for the runbook of a fault.
    async fn write_state(
        &self,
        fault: u32,
        position: String,
        primaries: &str,
    ) -> Result<(), Abort> {
        let text = format!(
            "{UNFINISHED} {} has stopped {position}; {primaries}; {}. Decide from this state how \
             to go on: firedrill neither continues nor reverts a runbook",
            fault + 1,
            describe("fenced", self.reconciler.states.kept_down()),
        );
        let entry = self.context.journal([Undo::Runbook(scrub(&text).into())]).await?.pop();
        let replaced = self.unfinished.lock().insert(fault, Unfinished { position, entry });
        self.context.close_entry(replaced.and_then(|runbook| runbook.entry));
        Ok(())
    }
}

fn describe(label: &str, nodes: BTreeSet<NodeId>) -> String {
    if nodes.is_empty() {
        return format!("{label}: none that firedrill sees");
    }
    format!("{label}: {}", nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", "))
}
