//! What `firedrill try` prints in addition to the transcript.

use crate::cli::args::Verbosity;
use crate::cli::display::event_text::describe;
use crate::cli::terminal;
use firedrill_record::history::run::Stage;
use firedrill_record::history::{NodeEvent, NodeEventKind};
use firedrill_report::plain;
use firedrill_runner::tryout::Findings;
use firedrill_runner::{Event, EventKind, Subscriber};
use firedrill_text::shell::shell_quote;

/// Prints the events that show the start, the waits and the cleanup.
pub fn progress(verbosity: Verbosity) -> Subscriber {
    Box::new(move |Event { kind, .. }: &Event| {
        if let EventKind::TestOutput { name, lines } = kind
            && !verbosity.quiet
        {
            lines.iter().for_each(|line| terminal::say(&format!("{} | {line}", plain(name))));
        }
        let is_shown = match kind {
            EventKind::CleanedUp { kept: Some(_), .. }
            | EventKind::Node(NodeEvent { kind: NodeEventKind::Died(_), .. }) => true,
            EventKind::Step(_)
            | EventKind::Test(_)
            | EventKind::NodesReady(_)
            | EventKind::NotSteadyYet { .. }
            | EventKind::Postponed { .. }
            | EventKind::CleanedUp { .. }
            | EventKind::Stage(Stage::Restore) => !verbosity.quiet,
            _ => false,
        };
        if is_shown && let Some((_, text)) = describe(kind, false) {
            terminal::say(&text);
        }
    })
}

pub fn not_ready(reason: &str) -> String {
    format!("\nNOT READY  {}\n", plain(reason))
}

pub fn ready(findings: &Findings, file: &str) -> String {
    let Findings { leaders, reached, warnings, successes, operations } = findings;
    let mut lines = vec![];
    for (group, leader) in leaders {
        let leader =
            leader.as_ref().map_or_else(|why| format!("unknown: {why}"), ToString::to_string);
        lines.push(format!("leader of {}: {leader}", group.as_deref().unwrap_or("the nodes")));
    }
    lines.extend(
        (*operations > 0)
            .then(|| format!("short load: {successes} of {operations} operations succeeded")),
    );
    for (label, state) in
        [("reached", Some(true)), ("not reached", Some(false)), ("traffic not measured", None)]
    {
        let names: Vec<_> =
            reached.iter().filter(|group| group.1 == state).map(|group| &*group.0).collect();
        lines.extend((!names.is_empty()).then(|| format!("{label}: {}", names.join(", "))));
    }
    lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.push(format!("READY  a drill can start: firedrill run {}", shell_quote(file)));
    format!("\n{}\n", plain(&lines.join("\n")))
}
