//! The commands with which a reader continues after a run.

use super::Status;
use super::plain::one_line;
use super::run::RunReport;
use firedrill_core::secret::{REDACTED, variable};
use firedrill_text::shell::shell_quote;

/// Stands for the file of a scenario that firedrill made from its arguments.
pub const COMMAND_LINE: &str = "(command line)";

/// The run's folder, the commands to check and repeat the run, and the path of its page.
pub(super) fn next_steps(run: &RunReport) -> Vec<String> {
    let mut lines = vec![];
    if let Some(folder) = &run.folder {
        let folder = one_line(folder);
        lines.push(format!("  record  {folder}"));
        lines.push(format!("  judge   firedrill check {}", shell_quote(&folder)));
    }
    for (at, line) in repeat(run).iter().enumerate() {
        lines.push(format!("  {:<8}{line}", if at == 0 { "repeat" } else { "" }));
    }
    if let Some(earlier) = earlier_drills(run) {
        lines.push(format!("  copy    {}", earlier.sentence));
        lines.push(format!("          {}", earlier.command));
    }
    let links = run.published.iter();
    lines.extend(links.map(|link| format!("  {:<7} {}", link.receiver, one_line(&link.url))));
    lines.extend(run.page.iter().map(|page| format!("  report  {}", one_line(page))));
    lines
}

/// The command that repeats the run, followed by a line for each secret that it needs. Empty without a seed.
pub(super) fn repeat(run: &RunReport) -> Vec<String> {
    // People decide the faults of `inject` and `serve`, which begin with these overrides.
    let is_unplanned =
        run.set.get(1..3).is_some_and(|set| set == ["duration=null", "inject_only=true"]);
    if run.file == COMMAND_LINE || is_unplanned {
        return vec![];
    }
    let Some(seed) = run.seed else { return vec![] };
    let command = run_command(run, &[&run.file], &format!("--seed {seed}"));
    let (_, missing) = repeat_options(&run.set);
    [command].into_iter().chain(missing).collect()
}

/// The drills that may have prepared the failure of a run on their copy of the system.
pub(super) struct EarlierDrills {
    /// Names them.
    pub sentence: String,
    /// Repeats them in their order, and then the run.
    pub command: String,
}

/// `None`: the run has passed, or has started its own copy.
pub(super) fn earlier_drills(run: &RunReport) -> Option<EarlierDrills> {
    let earlier = &run.earlier_on_copy;
    if earlier.is_empty() || run.verdict == Status::Pass {
        return None;
    }
    let names: Vec<_> = earlier.iter().map(|drill| one_line(&drill.scenario)).collect();
    let files: Vec<_> = earlier.iter().map(|drill| &drill.file).chain([&run.file]).collect();
    let seeds = earlier.iter().map(|drill| drill.seed).chain([run.seed?]);
    let seeds: Vec<_> = seeds.map(|seed| seed.to_string()).collect();
    Some(EarlierDrills {
        sentence: format!("used before by {}; to repeat all in this order:", names.join(", ")),
        command: run_command(run, &files, &format!("--seeds {}", seeds.join(","))),
    })
}

/// The command that runs these files with the options of a run.
fn run_command(run: &RunReport, files: &[&String], seeds: &str) -> String {
    let files: Vec<_> = files.iter().map(|file| shell_quote(&one_line(file))).collect();
    let config = run.config.iter().map(|config| shell_quote(&one_line(config)));
    let config = config.map(|config| format!(" --config {config}")).collect::<String>();
    let (set, _) = repeat_options(&run.set);
    let environment = match &run.environment {
        Some(name) => format!(" --environment {}", shell_quote(&one_line(name))),
        None => String::new(),
    };
    format!("firedrill run {}{config}{environment} {seeds}{set}", files.join(" "))
}

/// The overrides as command-line options, and the secrets that the user has to provide again, because the record does
/// not contain them.
fn repeat_options(set: &[String]) -> (String, Vec<String>) {
    let mut options = String::new();
    let mut missing = vec![];
    for set in set {
        let set = one_line(set);
        let (path, value) = set.split_once('=').unwrap_or((&set, ""));
        let option = match value {
            REDACTED => {
                let name = variable(path);
                missing.push(format!("with the secret in the environment variable {name}"));
                format!("{path}={{env: {name}}}")
            }
            _ if value.contains(REDACTED) => {
                missing.push(format!("and with --set {path}=..., which contained a secret"));
                continue;
            }
            _ => set,
        };
        options += &format!(" --set {}", shell_quote(&option));
    }
    (options, missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeat_command_reads_secrets_from_environment() {
        let set = ["a.rate=9/s", "a.redis.password=<redacted>", "a={b: <redacted>}"];
        let (options, missing) = repeat_options(&set.map(String::from));
        assert_eq!(options, " --set a.rate=9/s --set 'a.redis.password={env: REDIS_PASSWORD}'");
        assert_eq!(missing.len(), 2, "{missing:?}");
    }
}
