//! `firedrill list`: prints the catalogues of faults, checks, clients and models.

use crate::cli::args::{Catalogue, ListArgs};
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_scenario::{self as scenario, fault};
use firedrill_text::catalogue::{Entry, Parameter};

/// Prints each entry with its summary, followed by its parameters.
pub fn list(args: ListArgs) -> Result<Exit, CliError> {
    let entries = match args.what {
        Catalogue::Faults => fault::catalogue(),
        Catalogue::Checks => scenario::checks(),
        Catalogue::Clients => scenario::clients(),
        Catalogue::Models => scenario::models(),
    };
    terminal::data(&render(&entries))?;
    Ok(Exit::Pass)
}

fn render(entries: &[Entry]) -> String {
    let width = entries.iter().map(|e| e.name.chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    for Entry { name, summary, parameters } in entries {
        text += &format!("{name:<width$}  {summary}\n");
        for Parameter { name, summary, required } in parameters {
            let must = if *required { " (required)" } else { "" };
            text += &format!("{:<width$}    {name}{must}: {summary}\n", "");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summaries_are_aligned_above_parameters() {
        let entry = |name: &str, summary: &str, parameters| Entry {
            name: name.into(),
            summary: summary.into(),
            parameters,
        };
        let zone = Parameter { name: "zone".into(), summary: "which".into(), required: true };
        let text =
            render(&[entry("kill", "ends it", vec![]), entry("zone-loss", "ends all", vec![zone])]);
        let expected =
            "kill       ends it\nzone-loss  ends all\n             zone (required): which\n";
        assert_eq!(text, expected);
    }
}
