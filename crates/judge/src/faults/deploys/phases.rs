//! The errors and the latency in each phase of a deploy.

use super::Deploy;
use crate::times::load::Load;
use crate::times::window::{Window, next_injection};
use firedrill_record::history::Time;
use firedrill_record::history::deploys::DeployFact;

/// A time in which the same versions ran.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Phase {
    /// `old`, `migration`, `mixed` or `replacement`, `new`, `rollback` or `rolled back`.
    pub name: &'static str,
    /// Its start.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// The operations that began in it.
    pub operations: usize,
    /// How many of them did not succeed.
    pub errors: usize,
    /// The median and the 99th percentile of the others, in milliseconds.
    pub latency_ms: Option<[f64; 2]>,
}

/// The phases of a deploy in order. Empty if the run has no load.
pub fn phases(deploy: &Deploy) -> Vec<Phase> {
    let record = &deploy.run;
    let (Some(load), Some(first)) = (Load::from_record(record), deploy.steps.first()) else {
        return vec![];
    };
    let earlier = Window::all(record).map(|other| other.end()).filter(|end| *end <= first.from);
    let mut starts = vec![("old", earlier.fold(load.started_at, Time::max))];
    if matches!(first.fact, DeployFact::Migration { .. }) {
        starts.push(("migration", first.from));
    }
    let rollout = deploy.replacements(false);
    let is_part = is_part_of_group(deploy);
    let is_mixed = is_part || rollout.clone().any(|a| rollout.clone().any(|b| a.from != b.from));
    starts.extend(
        rollout
            .clone()
            .next()
            .map(|step| (if is_mixed { "mixed" } else { "replacement" }, step.from)),
    );
    let replaced = rollout.filter(|step| !matches!(step.fact, DeployFact::NotReady { .. }));
    if !is_part && replaced.count() >= deploy.fault.nodes.len() {
        starts.extend(deploy.end(false).map(|at| ("new", at)));
    }
    starts.extend(deploy.replacements(true).next().map(|step| ("rollback", step.from)));
    starts.extend(deploy.end(true).map(|at| ("rolled back", at)));
    let healed = Window::of(record, deploy.fault).map_or(load.ended_at, |window| window.end());
    let end = match deploy.steps.last() {
        Some(last) if deploy.end(false).is_none() => last.to,
        _ => next_injection(record, healed).unwrap_or(load.ended_at),
    };
    let ends = starts.iter().skip(1).map(|(_, at)| *at).chain([end]);
    starts.iter().zip(ends).map(|(&(name, from), to)| measure(&load, name, from, to)).collect()
}

/// Whether some nodes of the same group keep the old version.
fn is_part_of_group(Deploy { run, fault, .. }: &Deploy) -> bool {
    let header = &run.header;
    let groups =
        run.groups.iter().filter(|group| fault.nodes.iter().all(|n| group.nodes.contains(n)));
    let all = (run.groups.is_empty() && header.layout().is_local())
        .then(|| header.inventory.nodes().len());
    // Each Compose service is also a group.
    groups.map(|group| group.nodes.len()).filter(|size| *size > 1).min().or(all)
        > Some(fault.nodes.len())
}

fn measure(load: &Load, name: &'static str, from: Time, to: Time) -> Phase {
    let points = load.between(from, to);
    let answered = points.iter().filter(|point| point.is_ok());
    let mut times: Vec<_> = answered.map(|point| point.returned().since(point.due())).collect();
    times.sort_unstable();
    let percentile = |percent: usize| {
        Some(times.get((times.len() * percent).div_ceil(100).checked_sub(1)?)?.as_secs_f64() * 1e3)
    };
    let latency_ms = percentile(50).zip(percentile(99)).map(Into::into);
    Phase {
        name,
        from,
        to,
        operations: points.len(),
        errors: points.len() - times.len(),
        latency_ms,
    }
}
