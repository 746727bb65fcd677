//! Lets the recovery time count from each replacement of a deploy. From the first one, it would include all pauses.

use super::Deploy;
use crate::spec::Since;
use firedrill_record::history::deploys::DeployStep;
use firedrill_record::history::run::Run;
use firedrill_record::history::{Change, FaultSpan, Record, Time};

/// Returns a record in which each further replacement is a fault with the number of its deploy. The start of the
/// rollback is the heal of those of the rollout. `record` is that of the run, or a part of it. `None`: it needs no
/// change.
pub fn in_steps(run: &Run, record: &Record, since: Since) -> Option<Record> {
    let mut faults = record.faults.clone();
    for deploy in Deploy::all(run).filter(|_| since == Since::Injection) {
        let Some(injected) = &deploy.fault.injected else { continue };
        let first = deploy.replacements(true).next();
        let healed = deploy.fault.healed.clone();
        let healed = healed
            .map(|heal| Change { effective: first.map_or(heal.effective, |step| step.to), ..heal });
        let span = |at: Time, healed: Option<Change>| {
            let injected = Some(Change { issued: at, effective: at, ..injected.clone() });
            FaultSpan { injected, healed, ..deploy.fault.clone() }
        };
        let starts = |is_rollback| {
            let mut all =
                Vec::from_iter(deploy.replacements(is_rollback).map(|step: &DeployStep| step.from));
            all.dedup();
            all
        };
        let mut rollout = starts(false);
        match deploy.steps.first().is_some_and(|step| step.node().is_none()) || rollout.is_empty() {
            true => rollout.insert(0, injected.issued), // a migration
            false => rollout[0] = injected.issued,
        }
        faults.retain(|fault| fault.id != deploy.fault.id);
        faults.extend(rollout.into_iter().map(|at| span(at, healed.clone())));
        faults.extend(starts(true).into_iter().skip(1).map(|at| span(at, None)));
    }
    faults.sort_by_key(|fault| fault.id);
    (faults.len() > record.faults.len()).then(|| Record { faults, ..record.clone() })
}
