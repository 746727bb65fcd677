//! Says in which state an unfinished runbook has left a system that outlives the drill.
//!
//! Invariant: the text never lists the remaining steps. After the heal, they could fail over a healthy system.

use std::collections::BTreeSet;

use super::Runbooks;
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
        let steps = Vec::from_iter(fault.steps());
        let has_changes = steps[..=index].iter().any(|(.., step)| !step.only_waits());
        if !self.outlives_drill() || !has_changes {
            return Ok(());
        }
        if is_done && index + 1 == steps.len() {
            let finished = self.unfinished.lock().remove(&fault.id);
            self.context.close_entry(finished.and_then(|runbook| runbook.entry));
            return Ok(());
        }
        let (phase, _, step) = steps[index];
        let when = if is_done { "after" } else { "during" };
        let leaders = self.commands.systems.all().filter_map(|system| system.watched_leader());
        let primaries = describe("last known primary", leaders.collect());
        self.write_state(fault.id, format!("{when} {phase} step `{}`", step.name()), &primaries)
            .await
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
        let unfinished = self.unfinished.lock().clone();
        for (fault, Unfinished { position, .. }) in unfinished {
            let written = self.write_state(fault, position, &self.current_primaries().await).await;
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
    format!("{label}: {}", Vec::from_iter(nodes.iter().map(NodeId::as_str)).join(", "))
}
