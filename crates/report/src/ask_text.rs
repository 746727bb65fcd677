//! The summary that `firedrill run` shows before it injects faults into a shared target.

use std::collections::BTreeMap;

use super::layout::{plural, wrap};
use super::plain::one_line;
use firedrill_text::shorten;

/// The effects of one scenario's runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Impact {
    /// The scenario's name.
    pub scenario: String,
    /// The scenario's file.
    pub file: String,
    /// The number of runs.
    pub runs: usize,
    /// Description of the engine or cluster.
    pub place: String,
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// The number of faults by type, over all runs.
    pub faults: BTreeMap<String, usize>,
    /// Whether the drill may end before it has injected them all.
    pub has_open_end: bool,
    /// The faults of the first run, each with its victims and times.
    pub victims: Vec<String>,
    /// How long a run lasts.
    pub duration: String,
    /// The conditions that abort a run.
    pub guards: Vec<String>,
    /// Further remarks on the target.
    pub notes: Vec<String>,
}

/// If there are more nodes, the rest are only counted.
const NAMED_NODES_MAX: usize = 20;

/// The same for faults.
const NAMED_FAULTS_MAX: usize = 10;

/// Renders one paragraph per scenario.
pub fn render(all: &[Impact]) -> String {
    let lines = all.iter().flat_map(paragraph);
    lines.map(|line| line + "\n").collect()
}

fn paragraph(impact: &Impact) -> Vec<String> {
    let runs = if impact.runs > 1 { format!(", {} runs", impact.runs) } else { String::new() };
    let title = format!("{} ({}){runs}", one_line(&impact.scenario), one_line(&impact.file));
    let nodes = shorten::list(impact.nodes.iter().map(|node| one_line(node)), NAMED_NODES_MAX);
    let kinds = impact.faults.iter().map(|(kind, count)| format!("{count} {}", one_line(kind)));
    let kinds = kinds.collect::<Vec<_>>().join(", ");
    let faults = match impact.faults.values().sum() {
        0 => "none".to_string(),
        count if impact.has_open_end => format!("up to {}: {kinds}", plural(count, "fault")),
        count => format!("{}: {kinds}", plural(count, "fault")),
    };
    let mut lines = wrap("", &title);
    lines.extend(wrap("  target  ", &one_line(&impact.place)));
    lines.extend(wrap("  nodes   ", &nodes));
    lines.extend(wrap("  faults  ", &faults));
    lines.extend(
        impact
            .victims
            .iter()
            .take(NAMED_FAULTS_MAX)
            .flat_map(|fault| wrap("          ", &one_line(fault))),
    );
    if let more @ 1.. = impact.victims.len().saturating_sub(NAMED_FAULTS_MAX) {
        lines.push(format!("          and {more} more; `firedrill plan` lists all"));
    }
    lines.extend(wrap("  lasts   ", &impact.duration));
    let guards = Some(impact.guards.join("; ")).filter(|guards| !guards.is_empty());
    let guards = guards
        .map_or("none, so nothing aborts the drill".into(), |all| format!("abort when {all}"));
    lines.extend(wrap("  guards  ", &one_line(&guards)));
    lines.extend(impact.notes.iter().flat_map(|note| wrap("  note    ", &one_line(note))));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_lists_target_nodes_and_faults() {
        let impact = Impact {
            scenario: "leader-lost".into(),
            file: "s.yaml".into(),
            runs: 3,
            place: "docker engine unix:///run/docker.sock on vm1".into(),
            nodes: (1..=22).map(|n| format!("n{n}")).collect(),
            faults: [("kill".into(), 3), ("partition".into(), 6)].into(),
            has_open_end: false,
            victims: vec![],
            duration: "30s".into(),
            guards: vec![],
            notes: vec!["the drill writes into /srv\u{1b}[8m".into()],
        };
        let text = render(std::slice::from_ref(&impact));
        let one = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for expected in [
            "leader-lost (s.yaml), 3 runs",
            "target docker engine unix:///run/docker.sock on vm1",
            "n20 and 2 more",
            "9 faults: 3 kill, 6 partition",
            "note the drill writes into /srv",
        ] {
            assert!(one.contains(expected), "{expected}: {text}");
        }
        assert!(!text.contains('\u{1b}'), "a note must not hide what it says");
        let baseline = Impact { runs: 1, faults: BTreeMap::new(), ..impact };
        assert!(render(&[baseline]).contains("faults  none"));
    }
}
