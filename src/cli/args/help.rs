//! Lists the subcommands in groups, which clap does not do.

use clap::builder::StyledStr;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Write and run drills", &["new", "plan", "try", "run", "explore", "list"]),
    ("Read results", &["explain", "report", "check", "history", "compare", "baseline", "prune"]),
    ("Inject faults by hand", &["nodes", "inject", "serve"]),
    ("Stop and repair", &["status", "halt", "resume", "heal"]),
    ("Run on a schedule", &["schedule", "due", "manifests", "fetch", "notify"]),
    ("Set up", &["image", "schema", "completions"]),
];

/// Replaces the list of subcommands in the command's help.
pub fn with_groups(command: clap::Command) -> clap::Command {
    let styles = command.get_styles();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let mut text = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in GROUPS {
        text += &format!("\n{header}{title}:{header:#}\n");
        for name in names {
            let about = command.find_subcommand(name).and_then(clap::Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            text += &format!("  {literal}{name:<12}{literal:#} {about}\n");
        }
    }
    text += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(StyledStr::from(text))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn each_visible_command_is_in_one_group() {
        let command = super::super::Cli::command();
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<_> = visible.map(clap::Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }
}
