//! Adapts the faults of a record to the steps of deploys, for the checks that know only injections and heals.

use super::{Deploy, text};
use crate::spec::Since;
use crate::times::analysis::Analysis;
use crate::times::outages::{NOTICEABLE, Rule, Symptom};
use firedrill_record::history::deploys::DeployStep;
use firedrill_record::history::run::Run;
use firedrill_record::history::{Change, FaultSpan, Record, Time};

/// Returns a record in which each further replacement is a fault with the number of its deploy, so that a recovery time
/// includes no pause. The start of the rollback is the heal of those of the rollout. `record` is that of the run, or a
/// part of it. A slow `command` starts when it takes effect. `None`: the record needs no change.
pub fn in_steps(run: &Run, record: &Record, since: Since) -> Option<Record> {
    let mut faults = record.faults.clone();
    if since == Since::Injection {
        for deploy in Deploy::all(run) {
            add_replacements(&mut faults, &deploy);
        }
    }
    start_commands_at_their_effect(&mut faults, record);
    faults.sort_by_key(|fault| fault.id);
    (faults != record.faults).then(|| Record { faults, ..record.clone() })
}

/// Adds a fault for each further replacement of a deploy, and moves the deploy's heal to the start of the rollback.
fn add_replacements(faults: &mut Vec<FaultSpan>, deploy: &Deploy) {
    let Some(injected) = &deploy.fault.injected else { return };
    let first = deploy.replacements(true).next();
    let healed = if deploy.is_kept() { None } else { deploy.fault.healed.clone() };
    let healed = healed
        .map(|heal| Change { effective: first.map_or(heal.effective, |step| step.to), ..heal });
    let span = |steps: &[&DeployStep], at: Time, healed: Option<Change>| {
        let injected = Some(Change { issued: at, effective: at, ..injected.clone() });
        let what = text::replacement(&deploy.fault.what, steps);
        FaultSpan { what, injected, healed, ..deploy.fault.clone() }
    };
    let [rollout, rollback] =
        [false, true].map(|back| deploy.replacements(back).collect::<Vec<_>>());
    let together = |a: &&DeployStep, b: &&DeployStep| a.from == b.from;
    // The deploy itself stands for its first step, which may be a migration.
    faults
        .iter_mut()
        .filter(|own| own.id == deploy.fault.id)
        .for_each(|own| own.healed.clone_from(&healed));
    let later = rollout.chunk_by(together).filter(|steps| deploy.steps[0].from != steps[0].from);
    faults.extend(later.map(|steps| span(steps, steps[0].from, healed.clone())));
    faults
        .extend(rollback.chunk_by(together).skip(1).map(|steps| span(steps, steps[0].from, None)));
}

/// Moves the slow injection of each fault `command` to the start of the first outage meanwhile, or else to its end.
fn start_commands_at_their_effect(faults: &mut [FaultSpan], record: &Record) {
    let commands = faults.iter_mut().filter(|fault| fault.kind().is_command());
    let mut slow: Vec<_> = commands.filter_map(|fault| fault.injected.as_mut()).collect();
    slow.retain(|change| change.effective.since(change.issued) > NOTICEABLE);
    if slow.is_empty() {
        return;
    }
    let analysis = Analysis::new(record);
    let Some(outages) = analysis.outages(Rule::default()) else { return };
    for change in slow {
        let mut later = outages.noticeable().filter(|outage| outage.end.at > change.issued);
        if let Some(outage) = later.find(|outage| outage.symptom != Symptom::StrayErrors) {
            change.effective = outage.start.at.clamp(change.issued, change.effective);
        }
        change.issued = change.effective;
    }
}

/// Returns a record in which a deploy without a rollback lasts until the end of the load, because the new version does.
/// `None`: the record needs no change.
pub(crate) fn without_end(run: &Run, record: &Record) -> Option<Record> {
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
