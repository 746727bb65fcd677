//! Removes what `leftovers` has described, after the runner has died.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::drill::execution::Execution;
use crate::error::{Cause, CopyError};
use crate::leftovers::{Job, LIMIT, Leftover, is_redacted};
use crate::other_target::{self, OtherTarget};
use crate::{Runner, assemble, folder, prepare, secrets};
use firedrill_core::address_book::AddressBook;
use firedrill_host::command::{self, CommandEnv};
use firedrill_platform::provider::{RunPaths, backups_in};
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::run::find_history;
use firedrill_record::history::{Key, Outcome, Record};
use firedrill_record::inventory::{Endpoints, NodeId};
use firedrill_scenario::fault::Spec;
use firedrill_scenario::{Scenario, replace_placeholders};

impl Job {
    /// The scenario of the run. If secrets were removed from its copy, the original has them.
    fn scenario(&self, run: &Path) -> Result<Scenario, Cause> {
        let read = |path: &Path| -> Result<Scenario, Cause> {
            let source = firedrill_record::history::encoding::read(path)?;
            let set = folder::overrides(run)?;
            let environment = self.environment.as_deref();
            let mut scenario = prepare::parse_for_cleanup(&self.file, &source, environment, &set)?;
            let kinds = scenario.targets.iter().map(|target| target.kind());
            if let Some(kind) = kinds.into_iter().find(|kind| kind.to_string() == self.target) {
                let _ = scenario.retarget(kind); // it has this target
            }
            secrets::resolve(&mut scenario, &self.file)?;
            Ok(scenario)
        };
        read(&run.join(folder::SCENARIO_FILE)).or_else(|_| read(&self.file))
    }

    /// The command that removes the copy of the fault at this position.
    fn cleanup(&self, scenario: &Scenario, position: usize) -> Result<Vec<String>, Cause> {
        let argv = match scenario.all_faults().nth(position).map(|(_, fault)| &fault.value) {
            Some(Spec::RestoreCopy(copy)) => copy.cleanup.as_ref(),
            _ => None,
        };
        let argv = argv.ok_or("the scenario no longer has this `cleanup`")?;
        let backups = backups_in(&folder::data_of(&self.run)).display().to_string();
        Ok(replace_placeholders(argv, &[("backups", backups)]))
    }
}

/// The credentials that were granted, or may have been, and not revoked.
fn granted(run: &Path) -> Result<Vec<Key>, Cause> {
    let (run, _) = Record::read_intact(&find_history(run).ok_or("the run has no record")?)?;
    let mut all = BTreeSet::new();
    for operation in run.operations {
        match (AccessCall::of(&operation.call), operation.outcome) {
            (Some(AccessCall::Grant(key)), Outcome::Ok(_) | Outcome::Unknown(_)) => all.insert(key),
            (Some(AccessCall::Revoke(key)), Outcome::Ok(_)) => all.remove(&key),
            _ => false,
        };
    }
    Ok(all.into_iter().collect())
}

/// Runs the step of `teardown` at this index, if it still has the command `argv`.
async fn run_teardown_step(
    scenario: &Scenario,
    index: usize,
    argv: &[String],
    limit: Duration,
) -> Result<(), Cause> {
    let command = scenario
        .teardown
        .get(index)
        .and_then(|step| step.command())
        .filter(|command| command.run[..] == argv[..] || is_redacted(argv))
        .ok_or("the scenario no longer has this step")?;
    Execution::new(&command, command.texts(), CommandEnv::default(), Some(scenario))
        .run(limit)
        .await?;
    Ok(())
}

impl Runner {
    /// Removes what this file in a run's folder describes.
    pub async fn remove_leftovers(&self, file: &Path) -> Result<(), Cause> {
        let job: Job = serde_json::from_slice(&fs::read(file)?)?;
        let folder = file.with_file_name("");
        let scenario = job.scenario(&folder)?;
        match &job.leftover {
            Leftover::Credentials(addresses) => {
                self.remove_credentials(&job, &scenario, &folder, addresses).await
            }
            Leftover::Teardown { index, argv, limit } => {
                run_teardown_step(&scenario, *index, argv, *limit).await
            }
            Leftover::Copy(position, argv) => {
                self.require_separate_copy(&job, &scenario, *position).await?;
                let argv = if is_redacted(argv) {
                    job.cleanup(&scenario, *position)?
                } else {
                    argv.clone()
                };
                Ok(command::run(argv, LIMIT, CommandEnv::default()).await?)
            }
        }
    }

    /// Fails if the fault at this position restores a copy that shares a resource with its source.
    async fn require_separate_copy(
        &self,
        job: &Job,
        scenario: &Scenario,
        position: usize,
    ) -> Result<(), Cause> {
        let Some((_, fault)) = scenario.all_faults().nth(position) else { return Ok(()) };
        let Spec::RestoreCopy(restore) = &fault.value else { return Ok(()) };
        let Some(target) = restore.into.target() else { return Ok(()) };
        let source = self.source_target(job, scenario);
        let copy = OtherTarget::new(self.clone(), scenario, &job.file, target);

        let of_source = source.resources(&job.run).await?;
        let of_copy = copy.resources("").await?;
        if let Some(shared) = of_source.intersection(&of_copy).next() {
            return Err(CopyError::Shares(shared.clone()).into());
        }
        Ok(())
    }

    /// The target on which the drill ran.
    fn source_target(&self, job: &Job, scenario: &Scenario) -> OtherTarget {
        OtherTarget::new(self.clone(), scenario, &job.file, scenario.target.value.clone())
    }

    /// Removes the credentials that the run in `folder` has granted on the nodes that had these addresses.
    async fn remove_credentials(
        &self,
        job: &Job,
        scenario: &Scenario,
        folder: &Path,
        addresses: &BTreeMap<NodeId, Endpoints>,
    ) -> Result<(), Cause> {
        let mut book = AddressBook::default();
        for (node, endpoints) in addresses {
            book.write(node, endpoints.clone());
        }
        let run = format!("{}-heal", job.run);
        let folder_of_logs = folder.join("heal");
        let paths = RunPaths {
            run,
            folder: folder_of_logs.clone(),
            data: folder_of_logs,
            binary: self.binary.clone(),
        };
        // Faults may have changed the addresses, and forwarded ports have ended with the runner.
        let target = if scenario.target.is_created() {
            None
        } else {
            Some(self.source_target(job, scenario).create(&paths).await?)
        };

        // The target is stopped even if the removal fails.
        let removal = async {
            if let Some(target) = &target {
                let group = scenario.workload.as_ref().and_then(|workload| workload.group.as_ref());
                let port = group.map_or("client".into(), |group| scenario.group_port(group));
                let nodes: Vec<_> = addresses.keys().cloned().collect();
                book = other_target::start(target.as_ref()).await?.view(Some(&nodes), &port);
            }
            let driver = assemble::scenario_driver(scenario, None, &job.run)(&book)?;
            Ok(driver.remove_credentials(Some(granted(folder)?)).await?)
        };
        let removed = removal.await;
        if let Some(target) = target {
            target.stop().await;
        }
        let _ = firedrill_host::tree::remove(&paths.folder);
        removed
    }
}
