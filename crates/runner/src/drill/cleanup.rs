//! Removes the clients' data from a system that outlives the drill, unless the drill failed.
//!
//! This happens before the target is restored and before the teardown, because the nodes may be unreachable afterwards.
//! So the record is judged here, before its end.

use std::time::Duration;

use backon::{ConstantBuilder, Retryable};
use tokio::time::timeout;

use super::context::Context;
use super::groups::Systems;
use crate::early_judgement::EarlyJudgement;
use crate::error::{Abort, CleanupError};
use firedrill_core::event::EventKind;
use firedrill_judge::{RunCheck, Verdict};
use firedrill_record::history::End;
use firedrill_record::history::run::Stage;
use firedrill_workload::client::Driver;

/// Time limit of the removal.
const LIMIT: Duration = Duration::from_secs(30);
const RETRIES: ConstantBuilder =
    ConstantBuilder::new().with_delay(Duration::from_secs(1)).with_max_times(2);

pub(super) struct Cleanup<'a> {
    pub context: &'a Context,
    /// The checks that must not fail for the data to be removed. `None`: it is not removed.
    pub checks: Option<&'a Vec<RunCheck>>,
    pub judgement: &'a EarlyJudgement,
}

impl Cleanup<'_> {
    /// Names the data that the drill would leave if it died.
    pub async fn announce_data(&self, systems: &Systems) {
        if self.checks.is_none() {
            return;
        }
        let Some(journal) = self.context.journal.as_ref() else { return };
        let written = systems.with_clients().filter(|system| system.is_written());
        for data in written.filter_map(|system| system.driver.data()).collect::<Vec<_>>() {
            journal.set_client_data(&data, true).await;
        }
    }

    /// Removes the data if the options say so, and reports the result. The data of a failed drill is evidence, and
    /// stays. `abort`: why the drill ended early.
    pub async fn remove_data(&self, driver: &dyn Driver, abort: Option<&Abort>) {
        let Some((checks, data)) = self.checks.cloned().zip(driver.data()) else { return };
        self.context.emit(EventKind::Stage(Stage::Cleanup));
        let history = self.context.history();
        let aborted = abort.map(Abort::to_string);
        let end = End { at: self.context.now(), aborted, left_behind: vec![] };
        let judgement = self.judgement.clone();
        let judge = move || match judgement.verdict(&history, &checks, end)? {
            Verdict::Fail => Err(CleanupError::DrillFailed),
            _ => Ok(()),
        };
        let removal = async {
            tokio::task::spawn_blocking(judge).await??;
            let removed = timeout(LIMIT, (|| driver.remove_data()).retry(RETRIES)).await;
            let removed = removed.map_err(|_| CleanupError::Timeout(LIMIT))?;
            removed.map_err(|e| CleanupError::Removal(e.into()))
        };
        let removed = tokio::select! {
            biased;
            () = self.context.stop.hard.cancelled() => Err(CleanupError::Interrupted),
            removed = removal => removed,
        };
        if removed.is_ok()
            && let Some(journal) = self.context.journal.as_ref()
        {
            journal.set_client_data(&data, false).await;
        }
        self.context
            .emit(EventKind::CleanedUp { data, kept: removed.err().map(|e| e.to_string()) });
    }
}
