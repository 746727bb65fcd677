//! `firedrill schedule` prints a job for a scheduler, and `firedrill due` keeps that job from starting late.

mod environment;
mod windows;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::json;

use self::environment::{Environment, text};
use super::selection::select;
use crate::cli::args::Verbosity;
use crate::cli::args::steering::{DueArgs, ScheduleArgs, Scheduler, Times};
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, current_binary, terminal};
use firedrill_runner::{check_unread_rules, read_scenario};
use firedrill_scenario::{Scenario, Target};
use firedrill_text::shell::shell_quote;

/// How many runs of each drill a workflow keeps. A trend needs eight, and more if they are noisy.
const RUNS_KEPT: u32 = 30;

/// The name and the text of a file.
pub type File = (String, String);

pub fn due(DueArgs { times, within }: &DueArgs, verbosity: Verbosity) -> Exit {
    if times.cron.is_due(&times.timezone, jiff::Timestamp::now(), *within) {
        return Exit::Pass;
    } else if !verbosity.quiet {
        let cron = &times.cron;
        let zone = zone(times);
        let within = humantime::format_duration(*within);
        terminal::say(&format!(
            "not run: no time of `{cron}` in {zone} was within the last {within}"
        ));
    }
    Exit::Inconclusive
}

pub fn zone(times: &Times) -> &str {
    times.timezone.iana_name().unwrap_or("UTC")
}

pub fn schedule(args: &ScheduleArgs) -> Result<Exit, CliError> {
    if args.scheduler != Scheduler::Kubernetes && (args.image.is_some() || args.claim.is_some()) {
        return Err(UsageError::Expected("--image and --claim only with --as kubernetes").into());
    }
    let overrides = args.variation().overrides();
    let files = select(&args.scenarios, args.filter.selection(), &overrides)?.files;
    let mut scenarios = vec![];
    for file in &files {
        let read = check_unread_rules(file, args.config.as_deref())
            .and_then(|()| read_scenario(file, &overrides))
            .inspect_err(output::print_errors);
        let Ok(scenario) = read else { return Ok(Exit::Invalid) };
        if let Some(field) = scenario.waits_for_person() {
            return Err(UsageError::NobodyConfirms(file.display().to_string(), field).into());
        }
        scenarios.push(scenario);
    }
    for warning in windows::warnings(args, &scenarios, jiff::Timestamp::now()) {
        tracing::warn!("{warning}");
    }
    let files = match args.scheduler {
        Scheduler::Systemd => Job::new(args, &files, scenarios)?.systemd(),
        Scheduler::Cron => Job::new(args, &files, scenarios)?.cron(),
        Scheduler::Github => Job::new(args, &files, scenarios)?.github()?,
        #[cfg(feature = "kubernetes")]
        Scheduler::Kubernetes => {
            match super::manifests::scheduled(args, &files, zone(&args.times))? {
                Some(text) => vec![(format!("{}.yaml", job_name(&scenarios)), text)],
                None => return Ok(Exit::Invalid),
            }
        }
        #[cfg(not(feature = "kubernetes"))]
        Scheduler::Kubernetes => {
            return Err(crate::cli::not_built(firedrill_scenario::TargetKind::Kubernetes));
        }
    };
    write(&files, args.output.as_deref()).map(|()| Exit::Pass)
}

fn write(files: &[File], folder: Option<&Path>) -> Result<(), CliError> {
    let Some(folder) = folder else {
        let title = |name| if files.len() > 1 { format!("# {name}\n") } else { String::new() };
        let texts = files.iter().map(|(name, text)| title(name) + text);
        return Ok(terminal::data(&texts.into_iter().collect::<Vec<_>>().join("\n"))?);
    };
    let paths: Vec<_> = files.iter().map(|(name, _)| folder.join(name)).collect();
    if let Some(path) = paths.iter().find(|path| path.exists()) {
        return Err(UsageError::FileExists(path.clone()).into());
    }
    for (path, (_, text)) in paths.iter().zip(files) {
        let written = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(path, text));
        written.map_err(|source| CliError::write(path, source))?;
        terminal::data(&format!("{}\n", path.display()))?;
    }
    Ok(())
}

/// A job that runs the scenarios one after another, in the current folder.
struct Job<'a> {
    args: &'a ScheduleArgs,
    name: String,
    folder: String,
    binary: String,
    /// The arguments of firedrill.
    run: Vec<String>,
    /// The arguments of the commands that heal all its targets.
    heals: BTreeSet<Vec<String>>,
    environment: Environment,
}

impl Job<'_> {
    /// `files`: the file of each scenario.
    fn new<'a>(
        args: &'a ScheduleArgs,
        files: &[PathBuf],
        mut scenarios: Vec<Scenario>,
    ) -> Result<Job<'a>, CliError> {
        let run = run_arguments(args, &scenarios)?;
        let mut heals = BTreeSet::new();
        for (file, scenario) in files.iter().zip(&scenarios) {
            for target in scenario.target.platforms() {
                heals.insert(heal_arguments(args, file, &target)?);
            }
        }
        Ok(Job {
            args,
            name: job_name(&scenarios),
            folder: path_argument(&std::env::current_dir().map_err(CliError::failed)?)?,
            binary: path_argument(&current_binary())?,
            run,
            heals,
            environment: Environment::capture(args, &mut scenarios)?,
        })
    }

    fn due(&self, within: &str) -> Vec<String> {
        let times = &self.args.times;
        ["due", "--cron", &times.cron.to_string(), "--timezone", zone(times), "--within", within]
            .map(String::from)
            .to_vec()
    }

    fn secrets_remark(&self, place: &str) -> String {
        let names =
            self.environment.secrets.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        if names.is_empty() { names } else { format!("# Set {names} {place}.\n") }
    }

    fn systemd(&self) -> Vec<File> {
        let name = &self.name;
        vec![
            (format!("{name}.service"), self.systemd_service()),
            (format!("{name}.timer"), self.systemd_timer()),
        ]
    }

    /// The unit that runs the drills, and heals after them.
    fn systemd_service(&self) -> String {
        let due = self.systemd_command(&self.due("10m"));
        let run = self.systemd_command(&self.run);
        let folder = self.folder.replace('%', "%%");
        let secrets = self.secrets_remark("in a file, and name it with EnvironmentFile=");
        let mut settings = String::new();
        for (name, value) in &self.environment.values {
            let assignment = format!("{name}={value}").replace('%', "%%");
            settings += &format!("Environment={}\n", json!(assignment));
        }
        let mut heals = String::new();
        for heal in &self.heals {
            heals += &format!("ExecStopPost=-{}\n", self.systemd_command(heal));
        }
        format!(
            "[Unit]\nDescription=Failover drills\n\
             # At a shutdown, the drill heals before these stop.\n\
             After=network.target docker.service podman.socket\n\n\
             [Service]\nType=oneshot\nWorkingDirectory={folder}\n{settings}{secrets}\
             # A timer also fires after a suspend. A missed drill is not made up.\n\
             ExecCondition={due}\n\
             ExecStart={run}\n\
             # The runner heals on SIGTERM. If it dies, its watchdog must live to heal.\n\
             KillMode=process\nTimeoutStopSec=10min\n\
             # If both were killed:\n{heals}"
        )
    }

    /// The unit that starts the service at the scheduled times.
    fn systemd_timer(&self) -> String {
        let times = &self.args.times;
        let mut events = String::new();
        for event in times.cron.calendar_events() {
            events += &format!("OnCalendar={event} {}\n", zone(times));
        }
        format!(
            "[Unit]\nDescription=Schedule of failover drills\n\n[Timer]\n\
             {events}AccuracySec=1s\nPersistent=false\n\n\
             [Install]\nWantedBy=timers.target\n"
        )
    }

    /// The command line of a unit that runs firedrill with these arguments.
    fn systemd_command(&self, arguments: &[String]) -> String {
        let mut words = vec![systemd_quote(&self.binary)];
        words.extend(arguments.iter().map(|argument| systemd_quote(argument)));
        words.join(" ")
    }

    fn cron(&self) -> Vec<File> {
        let times = &self.args.times;
        let secrets = self.secrets_remark("above this line");
        let due = shell(&self.binary, &self.due("1m"));
        let run = shell(&self.binary, &self.run);
        let settings = self.environment.values.iter();
        let settings: String =
            settings.map(|(name, value)| format!("{name}={} ", shell_quote(value))).collect();
        // For cron, a backslash escapes `%` or another backslash. Empty quotes after it prevent that.
        let command =
            format!("{due} --quiet && cd {} && {settings}{run}", shell_quote(&self.folder))
                .replace('\\', "\\''")
                .replace('%', "\\%");
        let minutes = times.cron.minutes_in_any_zone();
        let cron = &times.cron;
        let zone = zone(times);
        let text = format!(
            "# {cron} in {zone}. Not every cron knows time zones, so `due` decides.\n\
             {secrets}{minutes} * * * * {command}\n"
        );
        vec![(format!("{}.cron", self.name), text)]
    }

    /// Fails if a workflow of GitHub Actions cannot express the job.
    fn check_for_github(&self) -> Result<(), UsageError> {
        let mut paths = self.args.scenarios.iter().chain(&self.args.config);
        if paths.any(|path| path.is_absolute() || path.starts_with("..")) {
            return Err(UsageError::Expected("paths relative to the root of the repository"));
        }
        // GitHub would evaluate this as the start of an expression.
        let defect = "`${{`";
        if self.heals.iter().flatten().chain(&self.run).any(|word| word.contains("${{")) {
            return Err(UsageError::NotInJob { name: "an argument", defect });
        }
        for (&name, value) in &self.environment.values {
            if value.contains("${{") {
                return Err(UsageError::NotInJob { name, defect });
            }
        }
        let is_valid = |name: &String| name.chars().all(|c| c.is_alphanumeric() || c == '_');
        if !self.environment.secrets.iter().all(is_valid) {
            return Err(UsageError::Expected("variables named with letters, digits and _"));
        }
        Ok(())
    }

    /// The `run` and the `env` of a step that runs firedrill with these arguments.
    fn github_step(&self, words: &[String]) -> String {
        let Environment { values, secrets } = &self.environment;
        let command = format!("exec {}", shell("firedrill", words));
        let mut step = format!("run: {}\n", json!(command));
        if !values.is_empty() || !secrets.is_empty() {
            step += "        env:\n";
        }
        for (name, value) in values {
            step += &format!("          {name}: {}\n", json!(value));
        }
        for name in secrets {
            step += &format!("          {name}: ${{{{ secrets.{name} }}}}\n");
        }
        step
    }

    /// The job as a workflow of GitHub Actions.
    fn github(&self) -> Result<Vec<File>, CliError> {
        self.check_for_github()?;
        let name = &self.name;
        let times = &self.args.times;
        let cron = &times.cron;
        let zone = zone(times);
        let due = json!(shell("firedrill", &self.due("1h")));
        let options = ["--retries=1", "--junit=junit.xml"].map(String::from);
        let run = self.github_step(&[&self.run[..], &options].concat());
        let cache_key = format!("{name}/${{{{ github.run_id }}}}-${{{{ github.run_attempt }}}}");
        let mut heals = String::new();
        for words in &self.heals {
            heals += &format!("      - if: always()\n        {}", self.github_step(words));
        }
        let text = format!(
            "name: {name}
on:
  schedule:
    - cron: \"{cron}\"
      timezone: {zone}
  workflow_dispatch:
permissions:
  contents: read
concurrency: {name}
jobs:
  drill:
    # The runner needs firedrill in its PATH, access to the target, and the paths in env.
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v5
      - name: Restore the earlier runs, for trends
        id: earlier
        uses: actions/cache/restore@v5
        with:
          path: reports
          key: {cache_key}
          restore-keys: {name}/
      - name: Do not make up a missed drill
        if: github.event_name == 'schedule'
        run: {due}
      # A cancellation signals only the step's shell, so firedrill replaces it.
      - {run}{heals}      - if: always()
        run: firedrill prune --keep {RUNS_KEPT}
      - if: always() && steps.earlier.outcome == 'success'
        uses: actions/cache/save@v5
        with:
          path: reports
          key: {cache_key}
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: reports
          path: reports
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: junit
          path: junit.xml
"
        );
        Ok(vec![(format!("{name}.yml"), text)])
    }
}

/// The arguments of the command that runs the scenarios.
fn run_arguments(args: &ScheduleArgs, scenarios: &[Scenario]) -> Result<Vec<String>, UsageError> {
    let mut run = vec!["run".to_string()];
    for path in &args.scenarios {
        run.push(path_argument(path)?);
    }
    if args.filter.recursive {
        run.push("--recursive".into());
    } else if args.filter.no_recursive {
        run.push("--no-recursive".into());
    }
    if let Some(name) = &args.environment {
        run.push(text("an option", format!("--environment={name}"))?);
    }
    for option in args.filter.label_arguments() {
        run.push(text("an option", option)?);
    }
    run.push("--yes".into());
    // A job that names its rules fails without them, instead of drilling at any time.
    if let Some(config) = args.config.clone().or_else(|| config_with_rules(scenarios)) {
        run.push(format!("--config={}", path_argument(&config)?));
    }
    Ok(run)
}

/// The first configuration file of these scenarios that has rules.
fn config_with_rules(scenarios: &[Scenario]) -> Option<PathBuf> {
    scenarios
        .iter()
        .filter_map(|scenario| scenario.sources.config())
        .find(|config| config.has_rules())
        .map(|config| config.name.into())
}

/// The arguments of the command that heals one target of the scenario in `file`.
fn heal_arguments(
    args: &ScheduleArgs,
    file: &Path,
    target: &Target,
) -> Result<Vec<String>, UsageError> {
    let mut heal = vec!["heal".to_string(), "--machine".into()];
    match target {
        Target::Local(_) | Target::External(_) | Target::Sites(_) => {}
        Target::Docker(spec) => match &spec.address() {
            Some(address) => heal.push(format!("--engine={}", text("`engine`", address)?)),
            None => heal.push("--engine".into()),
        },
        Target::Kubernetes(spec) if spec.kubeconfig.is_some() => {
            heal.push(format!("--cluster-of={}", path_argument(file)?));
            if let Some(name) = &args.environment {
                heal.push(format!("--environment={name}"));
            }
            if args.allow_commands {
                heal.push("--allow-commands".into());
            }
        }
        Target::Kubernetes(spec) => {
            heal.push(format!("--namespace={}", text("`namespace`", spec.own_namespace())?));
            if let Some(context) = &spec.context {
                heal.push(format!("--context={}", text("`context`", context)?));
            }
        }
    }
    Ok(heal)
}

/// Quotes a word of a unit's command line, if necessary. systemd expands `%` and `$` also between quotes.
fn systemd_quote(word: &str) -> String {
    if shell_quote(word) == word && !word.contains('%') {
        return word.to_string();
    }
    json!(word.replace('%', "%%").replace('$', "$$")).to_string()
}

fn shell(program: &str, words: &[String]) -> String {
    let words = [program].into_iter().chain(words.iter().map(String::as_str));
    words.map(shell_quote).collect::<Vec<_>>().join(" ")
}

fn job_name(scenarios: &[Scenario]) -> String {
    let [first, others @ ..] = scenarios else { return "firedrill".into() };
    let mut name = format!("firedrill-{}", first.name);
    if !others.is_empty() {
        name += &format!("-and-{}-more", others.len());
    }
    // The jobs of two environments must not replace each other.
    if let Some(environment) = &first.environment {
        name += &format!("-{}", environment.replace(|c: char| !c.is_alphanumeric(), "-"));
    }
    name
}

fn path_argument(path: &Path) -> Result<String, UsageError> {
    text("a path", path).map(|text| if text.starts_with('-') { format!("./{text}") } else { text })
}
