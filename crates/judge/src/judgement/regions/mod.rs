//! Applies the limits of the service to each region, as if its users had been the only ones.

mod text;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::checks::RunCheck;
use crate::claims::requirement::Drill;
use crate::drill::doubts;
use crate::times::window::Window;
use crate::{Analysis, Case, CaseKind, Code, Finding, Verdict};
use firedrill_record::history::{Change, Operation, Record, Stage};
use firedrill_record::inventory::Region;
use firedrill_text::quantity::Rate;

/// The figures that tell which of several passes was the closest, each with the sign that makes larger worse.
const SEVERITY: [(&str, f64); 3] =
    [("recovery_ms", 1.0), ("availability_percent", -1.0), ("latency_p99_ms", 1.0)];

/// Analyzes a run and each of its regions, and lends the result to `work`.
pub fn analyze<T>(record: &Record, work: impl FnOnce(&Analysis) -> T) -> T {
    let parts: Vec<_> = split(record).collect();
    let mut analysis = Analysis::new(record);
    analysis.regions = parts.iter().map(|part| (part, Analysis::new(part))).collect();
    work(&analysis)
}

/// Each region, with the run that has only its load, and the analysis of that. `analysis` is from [`analyze`].
pub fn parts<'a>(
    record: &'a Record,
    analysis: &'a Analysis<'a>,
) -> impl Iterator<Item = (&'a Region, &'a Record, &'a Analysis<'a>)> {
    let all = record.geography.regions.iter().zip(&analysis.regions);
    all.map(|(region, (part, analysis))| (region, *part, analysis))
}

/// For each region, the run that has only its load.
fn split(record: &Record) -> impl Iterator<Item = Record> {
    let count = record.geography.regions.len() as u32;
    (0..count).map(move |index| {
        let mut part = record.clone();
        part.operations.retain(|o| o.stage != Stage::Load || o.process % count == index);
        let dropped = record.geography.dropped.iter().filter(|(own, _)| *own == index);
        part.dropped = dropped.map(|(_, due)| *due).collect();
        let workload = &mut part.header.workload;
        workload.rate = Rate::per_second_of(workload.rate.per_second() / f64::from(count))
            .unwrap_or(workload.rate);
        part
    })
}

/// Judges a drill by one check. If it holds for each region, the worst one decides.
pub(super) fn decide(check: &RunCheck, drill: Drill) -> Finding {
    let named_region = check.spec.region();
    let has_regions = !drill.run.geography.regions.is_empty() || named_region.is_some();
    if !check.spec.judges_service() || !has_regions {
        return doubts::decide(check, drill);
    }
    let mut findings = vec![];
    for (region, run, analysis) in parts(drill.run, drill.whole) {
        if named_region.is_some_and(|name| name != region.name) {
            continue;
        }
        let mut finding = doubts::decide(check, drill.with_run(run, analysis));
        if named_region.is_none() {
            finding.summary = format!("{}: {}", region.name, finding.summary);
        }
        findings.push(finding.about(&region.name));
    }
    let Some(worst) = worst_finding(&findings) else {
        return Finding::inconclusive(text::NO_SUCH_REGION);
    };
    let others = findings.iter().filter(|other| other.object != worst.object);
    worst.clone().with_evidence(others.map(|other| other.summary.clone()))
}

/// The region's finding with the worst verdict, and among those the one with the highest [`severity`].
fn worst_finding(findings: &[Finding]) -> Option<&Finding> {
    // A short fault needs witnesses in only one region.
    let has_pass = findings.iter().any(|one| one.verdict == Verdict::Pass);
    findings
        .iter()
        .filter(|one| !(has_pass && matches!(one.code, Code::NoWitness | Code::NoOperations)))
        .max_by(|a, b| a.verdict.cmp(&b.verdict).then(severity(a).total_cmp(&severity(b))))
}

/// The first figure of [`SEVERITY`] that a finding has, with its sign. A finding without any counts as the worst.
fn severity(finding: &Finding) -> f64 {
    SEVERITY
        .iter()
        .find_map(|(name, sign)| Some(finding.figures.get(*name)? * sign))
        .unwrap_or(f64::MAX)
}

/// The cases with the proofs of `links`.
pub(super) fn link_cases(record: &Record) -> impl Iterator<Item = Case> {
    let case = |(change, name): (&Change, &str)| {
        let code = if change.unproven.is_some() { Code::FaultNotProven } else { Code::Ok };
        let evidence = change.evidence.iter().map(|one| format!("{}: {}", one.node, one.measured));
        let finding = Finding::new(code, text::proof(change)).with_evidence(evidence);
        let seconds = change.measured.since(change.issued).as_secs_f64();
        Case { name: name.into(), kind: CaseKind::Drill, line: None, finding, seconds }
    };
    record.geography.links.iter().zip(["links: applied", "links: removed"]).map(case)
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
pub fn sides(record: &Record) -> Vec<Side> {
    if record.geography.regions.is_empty() {
        return vec![];
    }
    Window::all(record)
        .filter(|window| window.fault.kind().is_partition())
        .flat_map(|partition| sides_of(record, partition))
        .collect()
}

/// The sides of one partition, sorted by name. Counts only the writes that began and returned while it was in effect.
fn sides_of(record: &Record, partition: Window) -> Vec<Side> {
    let fault = partition.fault.number();
    let start = partition.injected.effective;
    let end = partition.fault.healed.as_ref().map_or(partition.end(), |heal| heal.issued);
    let writes = record.operations.iter().filter(|operation| {
        !operation.call.is_read()
            && (start..end).contains(&operation.invoked)
            && operation.returned.is_some_and(|at| at < end)
    });
    let mut sides = BTreeMap::new();
    for write in writes {
        let side = sides.entry(side_name(record, write)).or_insert_with_key(|name: &String| Side {
            fault,
            name: name.clone(),
            writes: 0,
            accepted: 0,
        });
        side.writes += 1;
        side.accepted += u64::from(write.outcome.is_ok());
    }
    sides.into_values().collect()
}

/// Where a write was sent, see [`Side::name`].
fn side_name(record: &Record, write: &Operation) -> String {
    let Some(id) = &write.node else {
        let region = Region::of(&record.geography.regions, write.process);
        return region.map(|region| region.name.clone()).unwrap_or_default();
    };
    match record.header.inventory.get(id.as_str()) {
        Some(node) => node.zone.clone(),
        None => id.to_string(),
    }
}
