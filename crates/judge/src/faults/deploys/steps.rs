//! Adapts the faults of a record to the steps of deploys, for the checks that know only injections and heals.

use super::{Deploy, text};
use crate::spec::Since;
use firedrill_record::history::deploys::DeployStep;
use firedrill_record::history::{Change, FaultSpan, Record};

/// Returns a record in which each further replacement is a fault with the number of its deploy, so that a recovery time
/// includes no pause. The start of the rollback is the heal of those of the rollout. `record` is that of the run, or a
/// part of it. `None`: the record needs no change.
pub fn in_steps(run: &Record, record: &Record, since: Since) -> Option<Record> {
    let mut faults = record.faults.clone();
    if since == Since::Injection {
        for deploy in Deploy::all(run) {
            add_replacements(&mut faults, &deploy);
        }
    }
    faults.sort_by_key(|fault| fault.id);
    (faults != record.faults).then(|| Record { faults, ..record.clone() })
}

/// Adds a fault for each further replacement of a deploy, and moves the deploy's heal to the start of the rollback.
fn add_replacements(faults: &mut Vec<FaultSpan>, deploy: &Deploy) {
    let Some(injected) = &deploy.fault.injected else { return };
    let healed = heal_of_rollout(deploy);
    for fault in faults.iter_mut().filter(|fault| fault.id == deploy.fault.id) {
        fault.healed.clone_from(&healed);
    }

    // Replacements that start together are one fault.
    let start_together = |a: &&DeployStep, b: &&DeployStep| a.from == b.from;
    let fault_of = |steps: &[&DeployStep], healed: Option<Change>| {
        let at = steps[0].from;
        FaultSpan {
            what: text::replacement(&deploy.fault.what, steps),
            injected: Some(Change { issued: at, effective: at, ..injected.clone() }),
            healed,
            ..deploy.fault.clone()
        }
    };
    let rollout: Vec<_> = deploy.replacements(false).collect();
    for steps in rollout.chunk_by(start_together) {
        // The deploy itself stands for its first step, which may be a migration.
        if steps[0].from != deploy.steps[0].from {
            faults.push(fault_of(steps, healed.clone()));
        }
    }
    // The heal stands for the first replacements of the rollback.
    let rollback: Vec<_> = deploy.replacements(true).collect();
    for steps in rollback.chunk_by(start_together).skip(1) {
        faults.push(fault_of(steps, None));
    }
}

/// The heal of a deploy, shortened to the first replacement of its rollback. `None`: the new version stays.
fn heal_of_rollout(deploy: &Deploy) -> Option<Change> {
    if deploy.is_kept() {
        return None;
    }
    let mut heal = deploy.fault.healed.clone()?;
    if let Some(first) = deploy.replacements(true).next() {
        heal.effective = first.to;
    }
    Some(heal)
}

/// Returns a record in which a deploy without a rollback lasts until the end of the load, because the new version does.
/// `None`: the record needs no change.
pub(crate) fn without_end(run: &Record, record: &Record) -> Option<Record> {
    let kept: Vec<_> =
        Deploy::all(run).filter(Deploy::is_kept).map(|deploy| deploy.fault.id).collect();
    if kept.is_empty() {
        return None;
    }
    let end = record.load?.ended?;
    let mut record = record.clone();
    for heal in record
        .faults
        .iter_mut()
        .filter(|fault| kept.contains(&fault.id))
        .flat_map(|fault| &mut fault.healed)
    {
        heal.effective = heal.effective.max(end);
    }
    Some(record)
}
