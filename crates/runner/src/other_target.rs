//! Connects to a target next to that of a drill, without any fault: a restored copy, or the target of a dead runner.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::Runner;
use crate::consent::Programs;
use firedrill_core::address_book::AddressBook;
use firedrill_platform::provider::{Inspection, Prepared, Request, RunPaths};
use firedrill_platform::{Refused, Target, TargetError};
use firedrill_scenario::fault::At;
use firedrill_scenario::{self as scenario, Scenario, plan};

/// A target with the client of a scenario.
#[derive(Debug, Clone)]
pub(crate) struct OtherTarget {
    runner: Runner,
    scenario: Scenario,
    file: PathBuf,
}

impl OtherTarget {
    pub fn new(
        runner: Runner,
        scenario: &Scenario,
        file: &Path,
        target: scenario::Target,
    ) -> OtherTarget {
        let scenario = scenario.without_drill(At { value: target, place: scenario.target.place });
        OtherTarget { runner, scenario, file: file.into() }
    }

    async fn ask<T: Send + 'static>(
        &self,
        run: &str,
        ask: fn(&OtherTarget, &Request) -> Result<T, Refused>,
    ) -> Result<T, TargetError> {
        let this = self.clone();
        let run = run.to_string();
        let task = tokio::task::spawn_blocking(move || {
            let OtherTarget { runner, scenario, file } = &this;
            ask(
                &this,
                &Request {
                    scenario,
                    file,
                    binary: &runner.binary,
                    run: &run,
                    login: &Programs::allowed(false),
                    copy: None,
                },
            )
        });
        Ok(task.await.map_err(TargetError::platform)??)
    }

    /// See [`firedrill_platform::provider::Provider::resources`].
    pub async fn resources(&self, run: &str) -> Result<BTreeSet<String>, TargetError> {
        self.ask(run, |this, request| {
            this.runner.providers.get(this.scenario.target.kind())?.resources(request)
        })
        .await
    }

    /// Finds the nodes, and starts nothing.
    pub async fn create(&self, paths: &RunPaths) -> Result<Arc<dyn Target>, TargetError> {
        let prepared = self.ask("", OtherTarget::inspect).await?;
        prepared.platform.create(&prepared, paths)
    }

    fn inspect(&self, request: &Request) -> Result<Prepared, Refused> {
        let provider = self.runner.providers.get(self.scenario.target.kind())?;
        let Inspection { inventory, groups, platform, notes, keeps_data } =
            provider.inspect(request)?;
        let scenario = self.scenario.clone().with_members(groups);
        let plan = plan::build(&scenario, &inventory, 0, &|_, _| None);
        let plan = plan.map_err(|all| {
            Refused::because(all.iter().map(|error| error.render()).collect::<String>())
        })?;
        let file = self.file.display().to_string();
        let source = String::new();
        let set = vec![];
        Ok(Prepared {
            generators: vec![],
            file,
            source,
            set,
            scenario,
            plan,
            shaping: None,
            notes,
            platform,
            keeps_data,
            folders: Default::default(),
            is_trial: false,
            copy: None,
        })
    }
}

/// Starts a target, and returns the addresses for the workload's client.
pub(crate) async fn start(target: &dyn Target) -> Result<AddressBook, TargetError> {
    let book = AddressBook::default();
    target.keep_addresses(book.clone());
    book.complete(&target.start().await?);
    Ok(book)
}
