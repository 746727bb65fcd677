//! Removes the credentials that the model `access` has granted, if they would outlive the nodes.
//!
//! Only a client can remove them, so their entry in the journal starts firedrill again ([`crate::leftovers`]).

use std::time::Duration;

use super::Options;
use crate::drill::context::Context;
use crate::drill::groups::System;
use crate::error::Abort;
use crate::leftovers::Leftover;
use firedrill_core::event::EventKind;
use firedrill_core::model::Model;

/// The time limit for removing credentials.
const REMOVAL_LIMIT: Duration = Duration::from_secs(30);

pub(in crate::drill) struct Credentials<'a> {
    context: &'a Context,
    system: &'a System,
    /// Their entry in the journal. `None`: there is nothing to remove.
    entry: Option<u32>,
}

impl<'a> Credentials<'a> {
    /// Adds their removal to the journal, before the first one exists.
    pub async fn register(
        context: &'a Context,
        options: Option<&Options>,
        system: &'a System,
    ) -> Result<Credentials<'a>, Abort> {
        let mut entry = None;
        if let Some(Options { prepared, paths, .. }) = options
            && let Some(load) = &prepared.scenario.workload
            && load.model == Model::Access
            && (prepared.keeps_data || load.http().is_some_and(|http| http.node_access().is_none()))
        {
            let leftover = Leftover::Credentials(system.book.read().1);
            let undo = leftover.save("credentials", prepared, paths).map_err(Abort::failed)?;
            entry = context.journal([undo]).await?.pop();
        }
        Ok(Credentials { context, system, entry })
    }

    /// If this fails, the journal tries again, and reports them.
    pub async fn remove(&self) {
        if self.entry.is_none() {
            return;
        }
        let removal = self.system.driver.remove_credentials(None);
        let removal = tokio::time::timeout(REMOVAL_LIMIT, removal);
        if let Some(Ok(Ok(()))) = self.context.stop.hard.run_until_cancelled(removal).await {
            self.context.close_entry(self.entry);
            let data = "the drill's credentials".into();
            self.context.emit(EventKind::CleanedUp { data, kept: None });
        }
    }
}
