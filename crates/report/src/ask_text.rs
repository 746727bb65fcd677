//! The summary that `firedrill run` shows before it injects faults into a shared target.

use std::collections::BTreeMap;

use super::layout::{hang, plural};
use super::plain::one_line;

/// The effects of one scenario's runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Struck {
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
    /// Further remarks on the target.
    pub notes: Vec<String>,
}

/// If there are more nodes, the rest are only counted.
const NAMED: usize = 20;

/// Renders one paragraph per scenario.
pub fn render(all: &[Struck]) -> String {
    let lines = all.iter().flat_map(paragraph);
    lines.map(|line| line + "\n").collect()
}

fn paragraph(struck: &Struck) -> Vec<String> {
    let runs = if struck.runs > 1 { format!(", {} runs", struck.runs) } else { String::new() };
    let title = format!("{} ({}){runs}", one_line(&struck.scenario), one_line(&struck.file));
    let named = struck.nodes.iter().take(NAMED).map(|node| one_line(node));
    let mut nodes = named.collect::<Vec<_>>().join(", ");
    if let more @ 1.. = struck.nodes.len().saturating_sub(NAMED) {
        nodes += &format!(" and {more} more");
    }
    let kinds = struck.faults.iter().map(|(kind, count)| format!("{count} {}", one_line(kind)));
    let kinds = kinds.collect::<Vec<_>>().join(", ");
    let faults = match struck.faults.values().sum() {
        0 => "none".to_string(),
        count => format!("{}: {kinds}", plural(count, "fault")),
    };
    let mut lines = hang("", &title);
    lines.extend(hang("  target  ", &one_line(&struck.place)));
    lines.extend(hang("  nodes   ", &nodes));
    lines.extend(hang("  faults  ", &faults));
    lines.extend(struck.notes.iter().flat_map(|note| hang("  note    ", &one_line(note))));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_lists_target_nodes_and_faults() {
        let struck = Struck {
            scenario: "leader-lost".into(),
            file: "s.yaml".into(),
            runs: 3,
            place: "docker engine unix:///run/docker.sock on vm1".into(),
            nodes: (1..=22).map(|n| format!("n{n}")).collect(),
            faults: [("kill".into(), 3), ("partition".into(), 6)].into(),
            notes: vec!["the drill writes into /srv\u{1b}[8m".into()],
        };
        let text = render(std::slice::from_ref(&struck));
        let one = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for words in [
            "leader-lost (s.yaml), 3 runs",
            "target docker engine unix:///run/docker.sock on vm1",
            "n20 and 2 more",
            "9 faults: 3 kill, 6 partition",
            "note the drill writes into /srv",
        ] {
            assert!(one.contains(words), "{words}: {text}");
        }
        assert!(!text.contains('\u{1b}'), "a note must not hide what it says");
        let baseline = Struck { runs: 1, faults: BTreeMap::new(), ..struck };
        assert!(render(&[baseline]).contains("faults  none"));
    }
}
