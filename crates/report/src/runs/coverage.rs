//! What the drills of each system have tried, and what they never have. All functions take the runs in the order of
//! their start.

use firedrill_record::abilities::{TargetKind, TargetLayout};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use super::options::Options;
use super::{RunSummary, by_drill};
use crate::Status;
use crate::coverage::{Part, PartKind};
use crate::layout::table;
use crate::plain::one_line;

/// How many gaps of a system the text lists.
const GAPS_MAX: usize = 12;

/// One system on one target.
#[derive(Debug, Serialize)]
pub(super) struct System {
    system: String,
    target: String,
    scenarios: Vec<String>,
    tables: Vec<Table>,
}

/// The parts of one kind.
#[derive(Debug, Serialize)]
struct Table {
    kind: PartKind,
    parts: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    cells: Vec<Cell>,
}

/// One kind of failure at one part.
#[derive(Debug, Serialize)]
struct Cell {
    failure: &'static str,
    /// `passed`, `failed`, `stale` or `never`.
    state: &'static str,
    /// The run that decides the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<String>,
    /// The entry of `faults` that would try it, if no run has.
    #[serde(skip_serializing_if = "Option::is_none")]
    yaml: Option<String>,
}

/// A run that has tried a kind of failure at a part, and its verdict there.
type Attempt<'a> = (&'a RunSummary, Status);

/// What the runs say about one system. Drills are known by their positions in the list of all drills.
#[derive(Default)]
struct Findings<'a> {
    scenarios: BTreeSet<&'a String>,
    /// The parts in the latest run of each drill.
    parts: BTreeMap<usize, &'a [Part]>,
    /// The latest attempt of each drill, by the part's kind and name, and the kind of failure.
    attempts: BTreeMap<(PartKind, &'a str, &'a str), BTreeMap<usize, Attempt<'a>>>,
}

impl<'a> Findings<'a> {
    /// Adds a run. It replaces the earlier ones of its drill.
    fn add(&mut self, drill: usize, run: &'a RunSummary, parts: &'a [Part]) {
        self.scenarios.insert(&run.scenario);
        self.parts.insert(drill, parts);
        for part in parts {
            for (failure, status) in &part.results {
                let attempts = self.attempts.entry((part.kind, &part.name, failure)).or_default();
                attempts.insert(drill, (run, *status));
            }
        }
    }

    fn tables(&self, target: &str, options: &Options) -> Vec<Table> {
        let mut by_kind = BTreeMap::<PartKind, BTreeMap<&String, &Part>>::new();
        for part in self.parts.values().copied().flatten() {
            by_kind.entry(part.kind).or_default().insert(&part.name, part);
        }
        let mut tables = vec![];
        for (kind, parts) in by_kind {
            let parts = parts.values().map(|part| self.row(part, target, options)).collect();
            tables.push(Table { kind, parts });
        }
        tables
    }

    fn row(&self, part: &Part, target: &str, options: &Options) -> Row {
        let mut cells = vec![];
        for &(failure, fault) in part.kind.failures() {
            let by_drill = self.attempts.get(&(part.kind, &part.name, failure));
            let attempts = by_drill.into_iter().flat_map(|all| all.values().copied());
            cells.push(cell(failure, attempts, options).unwrap_or_else(|| Cell {
                failure,
                state: "never",
                run: None,
                yaml: Some(yaml(fault, part, target)),
            }));
        }
        Row { name: part.name.clone(), cells }
    }
}

/// A system has the parts that the latest run of any of its drills had.
pub(super) fn systems(runs: &[RunSummary], options: &Options) -> Vec<System> {
    let mut by_system = BTreeMap::<_, Findings>::new();
    for (position, drill) in by_drill(runs).into_iter().enumerate() {
        for run in drill.results.into_iter().filter(|run| !run.unplanned) {
            let Some(coverage) = &run.coverage else { continue };
            let findings = by_system.entry((&coverage.system, &run.target)).or_default();
            findings.add(position, run, &coverage.parts);
        }
    }
    let mut systems = vec![];
    for ((name, target), findings) in by_system {
        systems.push(System {
            system: name.clone(),
            target: target.clone(),
            tables: findings.tables(target, options),
            scenarios: findings.scenarios.into_iter().cloned().collect(),
        });
    }
    systems
}

/// A pass of one drill does not hide the recent failure of another one. `None`: there are no attempts.
fn cell<'a>(
    failure: &'static str,
    attempts: impl Iterator<Item = Attempt<'a>>,
    options: &Options,
) -> Option<Cell> {
    let is_stale = |run: &RunSummary| {
        let age = options.now.duration_since(run.started_at());
        Duration::try_from(age).is_ok_and(|age| age > options.stale)
    };
    let rank =
        |(run, status): &Attempt| (!is_stale(run) && *status == Status::Fail, run.started_at());
    let (run, status) = attempts.max_by_key(rank)?;
    let state = match status {
        Status::Fail => "failed",
        _ if is_stale(run) => "stale",
        _ => "passed",
    };
    Some(Cell { failure, state, run: Some(run.run.clone()), yaml: None })
}

fn yaml(fault: &str, part: &Part, target: &str) -> String {
    let is_plain = part.selector.starts_with(char::is_alphabetic)
        && part.selector.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    let selector =
        if is_plain { part.selector.clone() } else { serde_json::json!(part.selector).to_string() };
    let version = match TargetLayout::parse(target).kind() {
        Some(TargetKind::Local) => "command: [COMMAND]",
        Some(TargetKind::Kubernetes) => "image: IMAGE, rollback_is_safe: true",
        _ => "image: IMAGE",
    };
    let length = if part.kind == PartKind::Data { "" } else { " for: 15s," };
    let fault = fault.replace("VERSION", version).replace("PART", &selector);
    format!("- {{at: 10s,{length} inject: {{{fault}}}}}")
}

/// Renders a table for each kind of part, and the lines that would close the first gaps.
pub fn text(runs: &[RunSummary], options: &Options) -> String {
    let render = |System { system, target, scenarios, tables }: System| {
        let scenarios = firedrill_text::shorten::list(scenarios, 5);
        let mut out = one_line(&format!("{system} on {target}, by {scenarios}")) + "\n";
        let mut gaps = vec![];
        for Table { kind, parts } in &tables {
            let names = kind.failures().iter().map(|(name, _)| name.to_string());
            let header: Vec<_> =
                [format!("{kind:?}").to_lowercase()].into_iter().chain(names).collect();
            let rows = parts.iter().map(|Row { name, cells }| {
                gaps.extend(
                    (0..).zip(cells).filter_map(|(at, cell)| Some((at, cell.yaml.as_ref()?))),
                );
                [one_line(name)]
                    .into_iter()
                    .chain(cells.iter().map(|cell| cell.state.into()))
                    .collect()
            });
            out += &format!("\n{}", table(&[header].into_iter().chain(rows).collect::<Vec<_>>()));
        }
        // The first columns find the most defects.
        gaps.sort_by_key(|(column, _)| *column);
        out.extend(
            gaps.first().map(|_| "\nto close a gap, add its line to the `faults` of a scenario:\n"),
        );
        out.extend(gaps.iter().take(GAPS_MAX).map(|(_, line)| format!("  {}\n", one_line(line))));
        if let hidden @ 1.. = gaps.len().saturating_sub(GAPS_MAX) {
            out += &format!("  and {hidden} more, which --html and --json list\n");
        }
        out
    };
    systems(runs, options).into_iter().map(render).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::Coverage;
    use crate::runs::tests::summary;

    #[test]
    fn latest_result_of_each_scenario_decides() {
        let run = |day, scenario: &str, failure: &str, verdict| {
            let results = [(failure.into(), verdict)].into();
            let part = Part {
                kind: PartKind::Group,
                name: "db".into(),
                selector: "db/one".into(),
                results,
            };
            let coverage = Some(Coverage { system: "shop".into(), parts: vec![part] });
            RunSummary { scenario: scenario.into(), coverage, ..summary(day, 1.0) }
        };
        let runs = [
            run(1, "a", "pause", Status::Pass),
            run(2, "retired", "latency", Status::Fail),
            run(20, "a", "kill", Status::Fail),
            run(20, "a", "partition", Status::Fail),
            run(21, "a", "kill", Status::Pass),
            run(22, "b", "partition", Status::Pass),
            run(22, "b", "latency", Status::Pass),
            RunSummary { unplanned: true, ..run(23, "a", "restart", Status::Pass) },
        ];
        let now = "2026-12-24T00:00:00Z".parse().unwrap();
        insta::assert_snapshot!(text(&runs, &Options { now, stale: Duration::from_secs(7 * 86_400), last: 3 }), @r"
        shop on local, by a, b, retired

        group  kill    partition  pause  latency  restart  limits  deploy
        db     passed  failed     stale  passed   never    never   never

        to close a gap, add its line to the `faults` of a scenario:
          - {at: 10s, for: 15s, inject: {restart: {nodes: db/one}}}
          - {at: 10s, for: 15s, inject: {cpu-limit: {nodes: db/one, cpus: 0.2}}}
          - {at: 10s, for: 15s, inject: {deploy: {nodes: db/one, command: [COMMAND]}}}
        ");
    }
}
