//! Applies the limits of the service to each region, as if its users had been the only ones.

mod text;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::checks::{REGIONAL, RunCheck};
use crate::claims::requirement::Drill;
use crate::drill::doubts;
use crate::times::window::Window;
use crate::{Analysis, Case, CaseKind, Code, Finding, Verdict};
use firedrill_record::history::run::Run;
use firedrill_record::history::{Change, Operation, Stage};
use firedrill_record::inventory::Region;
use firedrill_record::quantity::Rate;

/// The figures that tell which of several passes was the closest, each with the sign that makes larger worse.
const SEVERITY: [(&str, f64); 3] =
    [("recovery_ms", 1.0), ("availability_percent", -1.0), ("latency_p99_ms", 1.0)];

/// Analyzes a run and each of its regions, and lends the result to `work`.
pub fn analyze<T>(run: &Run, work: impl FnOnce(&Analysis) -> T) -> T {
    let parts: Vec<_> = split(run).collect();
    let mut analysis = Analysis::new(&run.record);
    analysis.regions = parts.iter().map(|part| (part, Analysis::new(&part.record))).collect();
    work(&analysis)
}

/// Each region, with the run that has only its load, and the analysis of that. `analysis` is from [`analyze`].
pub fn parts<'a>(
    run: &'a Run,
    analysis: &'a Analysis<'a>,
) -> impl Iterator<Item = (&'a Region, &'a Run, &'a Analysis<'a>)> {
    let all = run.geography.regions.iter().zip(&analysis.regions);
    all.map(|(region, (part, analysis))| (region, *part, analysis))
}

/// For each region, the run that has only its load.
fn split(run: &Run) -> impl Iterator<Item = Run> {
    let count = run.geography.regions.len() as u32;
    (0..count).map(move |index| {
        let mut part = run.clone();
        part.record.operations.retain(|o| o.stage != Stage::Load || o.process % count == index);
        let dropped = run.geography.dropped.iter().filter(|(own, _)| *own == index);
        part.record.dropped = dropped.map(|(_, due)| *due).collect();
        let workload = &mut part.record.header.workload;
        workload.rate = Rate::per_second_of(workload.rate.per_second() / f64::from(count))
            .unwrap_or(workload.rate);
        part
    })
}

/// Judges a drill by one check. If it holds for each region, the worst one decides.
pub(super) fn decide(check: &RunCheck, drill: Drill) -> Finding {
    let requirement = check.requirement_and_line().0;
    let only = check.as_record().and_then(|c| c.region.as_ref());
    if !REGIONAL.contains(&check.name()) || drill.run.geography.regions.is_empty() && only.is_none()
    {
        return doubts::decide(requirement, drill);
    }
    let judged = parts(drill.run, drill.whole)
        .filter(|(region, ..)| only.is_none_or(|name| *name == region.name));
    let results: Vec<_> = judged
        .map(|(region, run, analysis)| {
            let mut finding = doubts::decide(requirement, drill.with_run(run, analysis));
            if only.is_none() {
                finding.summary = format!("{}: {}", region.name, finding.summary);
            }
            finding.about(&region.name)
        })
        .collect();
    // A short fault needs witnesses in only one region.
    let has_pass = results.iter().any(|one| one.verdict == Verdict::Pass);
    let counts =
        |one: &&Finding| !(has_pass && matches!(one.code, Code::NoWitness | Code::NoOperations));
    let severity = |one: &Finding| {
        SEVERITY
            .iter()
            .find_map(|(name, sign)| Some(one.figures.get(*name)? * sign))
            .unwrap_or(f64::MAX)
    };
    let order = |a: &&Finding, b: &&Finding| {
        a.verdict.cmp(&b.verdict).then(severity(a).total_cmp(&severity(b)))
    };
    let Some(worst) = results.iter().filter(counts).max_by(order) else {
        return Finding::inconclusive(text::NO_SUCH_REGION);
    };
    let others = results.iter().filter(|other| other.object != worst.object);
    worst.clone().with_evidence(others.map(|other| other.summary.clone()))
}

/// The cases with the proofs of `links`.
pub(super) fn link_cases(run: &Run) -> impl Iterator<Item = Case> {
    let case = |(change, name): (&Change, &str)| {
        let code = if change.unproven.is_some() { Code::FaultNotProven } else { Code::Ok };
        let evidence = change.evidence.iter().map(|one| format!("{}: {}", one.node, one.measured));
        let finding = Finding::new(code, text::proof(change)).with_evidence(evidence);
        let seconds = change.measured.since(change.issued).as_secs_f64();
        Case { name: name.into(), kind: CaseKind::Drill, line: None, finding, seconds }
    };
    run.geography.links.iter().zip(["links: applied", "links: removed"]).map(case)
}

/// The writes that one side got while a partition was in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Side {
    /// The number of the fault, from 1.
    pub fault: u64,
    /// The zone or the URL. With an exec client, it is the region.
    pub name: String,
    /// The writes that were sent there.
    pub writes: u64,
    /// Those that it acknowledged before the heal.
    pub accepted: u64,
}

/// The sides of all partitions, if users have their own entries.
pub fn sides(run: &Run) -> Vec<Side> {
    let record = &run.record;
    let regions = &run.geography.regions;
    let mut all = vec![];
    let name = |write: &Operation| match &write.node {
        Some(id) => Some(
            record
                .header
                .inventory
                .get(id.as_str())
                .map_or(id.to_string(), |node| node.zone.clone()),
        ),
        None => Some(Region::of(regions, write.process)?.name.clone()),
    };
    for cut in
        Window::all(record).filter(|one| !regions.is_empty() && one.fault.kind().is_partition())
    {
        let time =
            cut.injected.effective..cut.fault.healed.as_ref().map_or(cut.end(), |heal| heal.issued);
        let mut counts = BTreeMap::<_, (u64, u64)>::new();
        for write in
            record.operations.iter().filter(|o| !o.call.is_read() && time.contains(&o.invoked))
        {
            if write.returned.is_some_and(|at| at < time.end) {
                let (writes, accepted) = counts.entry(name(write).unwrap_or_default()).or_default();
                *writes += 1;
                *accepted += u64::from(write.outcome.is_ok());
            }
        }
        let fault = cut.fault.number();
        all.extend(counts.into_iter().map(|(name, (writes, accepted))| Side {
            fault,
            name,
            writes,
            accepted,
        }));
    }
    all
}
