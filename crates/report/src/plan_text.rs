//! The output of `firedrill plan`: which faults a drill would inject, where and when.

use std::time::Duration;

use super::layout::{self, BOLD, Colour, DIM, plural, wrap};
use super::plain::one_line;

/// General information about the plan.
#[derive(Debug, Clone, PartialEq)]
pub struct Head {
    /// The scenario's name.
    pub scenario: String,
    /// Its file.
    pub file: String,
    /// `local`, `docker` or `kubernetes`.
    pub target: String,
    /// The seed of the plan.
    pub seed: u64,
    /// The plan's digest.
    pub digest: String,
    /// The nodes: name and zone.
    pub nodes: Vec<(String, String)>,
    /// The mechanism that shapes links. `None`: the plan shapes no links.
    pub shaping: Option<String>,
    /// Further remarks on the target.
    pub notes: Vec<String>,
    /// Duration of the load.
    pub load: Duration,
    /// If the load lasts until the tests have ended: how many faults start in any case.
    pub certain_faults: Option<usize>,
    /// Whether the drill has no workload, because the users are the load.
    pub real_traffic: bool,
    /// The names of the probes.
    pub probes: Vec<String>,
    /// The names of the checks.
    pub checks: Vec<String>,
    /// Those of the default checks.
    pub default_checks: Vec<String>,
}

/// A planned fault.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// When it is injected, as time since the load began.
    pub at: Duration,
    /// When it is healed, assuming that the injection takes no time.
    pub until: Duration,
    /// Its name in the catalogue.
    pub fault: String,
    /// Description of the fault and the affected nodes.
    pub what: String,
    /// Its line in the scenario, from 1.
    pub line: u32,
}

/// How many of the faults that depend on the tests are shown.
const POSSIBLE_FAULTS_SHOWN: usize = 8;
/// Width of the bar that shows when a fault is active.
const BAR_WIDTH: usize = 54;

/// Renders the plan as a table, followed by a bar for each fault on a common time axis.
pub fn render(head: &Head, rows: &[Row], colour: Colour) -> String {
    let mut lines = vec![colour.paint(BOLD, &one_line(&head.scenario))];
    let nodes: Vec<String> =
        head.nodes.iter().map(|(n, z)| format!("{} ({})", one_line(n), one_line(z))).collect();
    let nodes = format!("target {}: {}", one_line(&head.target), nodes.join(", "));
    lines.extend(wrap("", &nodes));
    lines.push(format!("seed {}, plan {}", head.seed, head.digest));
    if let Some(shaping) = &head.shaping {
        lines.extend(wrap("traffic shaping: ", &one_line(shaping)));
    }
    for note in &head.notes {
        lines.extend(wrap("", &one_line(note)));
    }
    lines.push(String::new());
    let load = layout::seconds(head.load.as_secs_f64());
    let faults = plural(rows.len(), "fault");
    let during = if head.real_traffic { "observation" } else { "load" };
    if let Some(certain) = head.certain_faults {
        let (shown, later) = rows.split_at(rows.len().min(certain + POSSIBLE_FAULTS_SHOWN));
        lines.push(
            "the drill lasts until the tests have ended; times count from their start".into(),
        );
        lines.extend(table(shown));
        if let Some(last) = later.last() {
            let end = layout::seconds(last.until.as_secs_f64());
            lines.push(format!("  and up to {} more, until {end} (--json lists all)", later.len()));
        }
        lines.extend(bars(Duration::ZERO, shown, colour));
    } else {
        lines.push(format!(
            "{load} of {during}, {faults}; times are relative to the start of the {during}"
        ));
        lines.extend(table(rows));
        lines.extend(bars(head.load, rows, colour));
    }
    let lists = [
        ("checks: ", &head.checks),
        ("default checks: ", &head.default_checks),
        ("probes: ", &head.probes),
    ];
    let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
    for (i, (title, names)) in lists.enumerate() {
        let names: Vec<String> = names.iter().map(|name| one_line(name)).collect();
        lines.extend((i == 0).then(String::new));
        lines.extend(wrap(title, &names.join(", ")));
    }
    lines.join("\n") + "\n"
}

fn table(rows: &[Row]) -> Vec<String> {
    if rows.is_empty() {
        return vec!["  no faults".into()];
    }
    let mut lines = vec![format!("{:>10}  {:>10}  {:>4}  what", "at", "until", "line")];
    for row in rows {
        let [at, until] = [row.at, row.until].map(|t| layout::seconds(t.as_secs_f64()));
        let what = one_line(&row.what);
        let what = if what.contains(&row.fault) {
            what
        } else {
            format!("{}: {what}", one_line(&row.fault))
        };
        lines.extend(wrap(&format!("{at:>10}  {until:>10}  {:>4}  ", row.line), &what));
    }
    lines
}

fn bars(load: Duration, rows: &[Row], colour: Colour) -> Vec<String> {
    let end = rows.iter().map(|r| r.until).max().unwrap_or_default().max(load).as_secs_f64();
    if rows.is_empty() || end <= 0.0 {
        return vec![];
    }
    let column = |t: Duration| (t.as_secs_f64() / end * BAR_WIDTH as f64) as usize;
    let mut lines = vec![String::new()];
    for (i, row) in rows.iter().enumerate() {
        let from = column(row.at).min(BAR_WIDTH - 1);
        let to = column(row.until).clamp(from + 1, BAR_WIDTH);
        let bar =
            format!("{}{}{}", ".".repeat(from), "#".repeat(to - from), ".".repeat(BAR_WIDTH - to));
        let name: String = one_line(&row.fault).chars().take(NAME_WIDTH).collect();
        lines.push(format!("{:>3} |{}| {name}", i + 1, colour.paint(DIM, &bar)));
    }
    let end = layout::seconds(end);
    lines.push(format!("     0 s{end:>width$}", width = BAR_WIDTH - 3));
    lines
}

/// The remaining width for the fault's name after the bar.
const NAME_WIDTH: usize = 80 - BAR_WIDTH - 7;

#[cfg(test)]
mod tests {
    use super::*;

    fn row(at: u64, until: u64, fault: &str, what: &str, line: u32) -> Row {
        let [at, until] = [at, until].map(Duration::from_secs);
        Row { at, until, fault: fault.into(), what: what.into(), line }
    }

    fn head() -> Head {
        let nodes = [("n1", "dc1"), ("n2", "dc1"), ("n3", "dc2")];
        Head {
            certain_faults: None,
            scenario: "leader-datacenter-loss".into(),
            file: "scenarios/leader-datacenter-loss.yaml".into(),
            target: "local".into(),
            seed: 42,
            digest: "0123456789abcdef".into(),
            nodes: nodes.map(|(n, z)| (n.to_string(), z.to_string())).into(),
            shaping: None,
            notes: vec![],
            load: Duration::from_secs(60),
            real_traffic: false,
            probes: vec![],
            checks: vec!["linearizable".into(), "recovery within 5s".into()],
            default_checks: vec![],
        }
    }

    #[test]
    fn plan_shows_nodes_times_and_lines() {
        let rows = [
            row(
                10,
                25,
                "datacenter-loss",
                "datacenter-loss: kill every node of the leader's zone",
                18,
            ),
            row(
                20,
                30,
                "partition",
                "n1, n2 | n3, no packet either way, not even from the clients",
                21,
            ),
            row(59, 60, "kill", "kill n1 (dc1)", 24),
        ];
        let text = render(&head(), &rows, Colour::No);
        assert!(text.lines().all(|l| l.chars().count() <= 80), "{text}");
        insta::assert_snapshot!(text, @r#"
        leader-datacenter-loss
        target local: n1 (dc1), n2 (dc1), n3 (dc2)
        seed 42, plan 0123456789abcdef

        60.000 s of load, 3 faults; times are relative to the start of the load
                at       until  line  what
          10.000 s    25.000 s    18  datacenter-loss: kill every node of the leader's
                                      zone
          20.000 s    30.000 s    21  partition: n1, n2 | n3, no packet either way, not
                                      even from the clients
          59.000 s    60.000 s    24  kill n1 (dc1)

          1 |.........#############................................| datacenter-loss
          2 |..................#########...........................| partition
          3 |.....................................................#| kill
             0 s                                           60.000 s

        checks: linearizable, recovery within 5s
        "#);
    }

    #[test]
    fn plan_shows_link_shaping_if_used() {
        let shaped = Head { shaping: Some("the kernel's netem".into()), ..head() };
        assert!(render(&shaped, &[], Colour::No).contains("traffic shaping: the kernel's netem\n"));
        assert!(!render(&head(), &[], Colour::No).contains("traffic shaping"));
        let noted = Head { notes: vec!["allowed: all".into()], ..head() };
        assert!(render(&noted, &[], Colour::No).contains("\nallowed: all\n"));
    }

    #[test]
    fn plan_for_real_traffic_lists_the_probes() {
        let probes = vec!["login".into(), "replicas".into()];
        let text = render(&Head { real_traffic: true, probes, ..head() }, &[], Colour::No);
        assert!(text.contains("60.000 s of observation, 0 faults"), "{text}");
        assert!(text.ends_with("recovery within 5s\nprobes: login, replicas\n"), "{text}");
    }

    #[test]
    fn empty_plan_injects_nothing() {
        assert!(render(&head(), &[], Colour::No).contains("  no faults"));
    }

    #[test]
    fn zero_duration_is_rendered() {
        let none = Head { load: Duration::ZERO, ..head() };
        assert!(render(&none, &[row(0, 0, "kill", "kill n1", 1)], Colour::No).contains("kill n1"));
    }
}
