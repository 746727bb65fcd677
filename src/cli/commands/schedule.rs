//! `firedrill schedule` prints a job for a scheduler, and `firedrill due` keeps that job from starting late.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use crate::cli::args::Verbosity;
use crate::cli::args::steering::{DueArgs, ScheduleArgs, Scheduler, Times};
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, current_binary, terminal};
use firedrill_core::secret::{Reference, Secret};
use firedrill_report::shell_quote;
use firedrill_runner::{check_unread_rules, read_scenario, scenario_files};
use firedrill_scenario::{After, Scenario, When};

/// The name and the text of a file.
pub type File = (String, String);

pub fn due(DueArgs { times, within }: &DueArgs, verbosity: Verbosity) -> Exit {
    if times.cron.is_due(&times.timezone, jiff::Timestamp::now(), *within) {
        return Exit::Pass;
    } else if !verbosity.quiet {
        let (cron, zone, within) = (&times.cron, zone(times), humantime::format_duration(*within));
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
    let (files, mut scenarios) =
        (scenario_files(&args.scenarios).map_err(CliError::invalid)?, vec![]);
    for file in &files {
        let read = check_unread_rules(file, args.config.as_deref())
            .and_then(|()| read_scenario(file, args.config.as_deref(), &[]))
            .inspect_err(output::print_errors);
        let Ok(scenario) = read else { return Ok(Exit::Invalid) };
        if scenario
            .faults
            .iter()
            .any(|step| matches!(step.when, When::After { condition: After::Confirm, .. }))
        {
            return Err(UsageError::NobodyConfirms(file.display().to_string()).into());
        }
        scenarios.push(scenario);
    }
    let job = Job::new(args, scenarios)?;
    let files = match args.scheduler {
        Scheduler::Systemd => job.systemd(),
        Scheduler::Cron => job.cron(),
        Scheduler::Github => job.github()?,
        #[cfg(feature = "kubernetes")]
        Scheduler::Kubernetes => {
            match super::manifests::scheduled(args, &files, zone(&args.times))? {
                Some(text) => vec![(format!("{}.yaml", job.name), text)],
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
        return Ok(terminal::data(&Vec::from_iter(texts).join("\n"))?);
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
    /// The environment variables with secrets.
    variables: BTreeSet<String>,
}

impl Job<'_> {
    fn new(args: &ScheduleArgs, mut scenarios: Vec<Scenario>) -> Result<Job<'_>, CliError> {
        let text = |path: &Path| {
            let text = path.to_str().filter(|text| !text.contains(char::is_control));
            let text =
                text.ok_or(UsageError::Expected("paths in UTF-8, without control characters"))?;
            Ok::<_, CliError>(if text.starts_with('-') { format!("./{text}") } else { text.into() })
        };
        let mut run = vec!["run".to_string()];
        run.extend(args.scenarios.iter().map(|path| text(path)).collect::<Result<Vec<_>, _>>()?);
        run.push("--yes".into());
        run.extend(
            args.config.as_deref().map(text).transpose()?.map(|file| format!("--config={file}")),
        );
        let more = if scenarios.len() > 1 {
            format!("-and-{}-more", scenarios.len() - 1)
        } else {
            String::new()
        };
        let name =
            format!("firedrill-{}{more}", scenarios.first().map_or("", |scenario| &scenario.name));
        let secrets = scenarios.iter_mut().flat_map(|scenario| scenario.secrets());
        let variables = secrets.filter_map(|secret| variable(secret.secret)).collect();
        let folder = text(&std::env::current_dir().map_err(CliError::failed)?)?;
        Ok(Job { args, name, folder, binary: text(&current_binary())?, run, variables })
    }

    fn due(&self, within: &str) -> Vec<String> {
        let times = &self.args.times;
        ["due", "--cron", &times.cron.to_string(), "--timezone", zone(times), "--within", within]
            .map(String::from)
            .to_vec()
    }

    fn secrets_remark(&self, place: &str) -> String {
        let names = Vec::from_iter(self.variables.iter().map(String::as_str)).join(", ");
        if names.is_empty() { names } else { format!("# Set {names} {place}.\n") }
    }

    fn systemd(&self) -> Vec<File> {
        let Job { name, folder, .. } = self;
        let quote = |word: &String| match shell_quote(word) == *word && !word.contains('%') {
            true => word.clone(),
            false => json!(word.replace('%', "%%").replace('$', "$$")).to_string(),
        };
        let command = |words: &[String]| {
            Vec::from_iter([&self.binary].into_iter().chain(words).map(quote)).join(" ")
        };
        let (due, run, folder) =
            (command(&self.due("10m")), command(&self.run), folder.replace('%', "%%"));
        let secrets = self.secrets_remark("in a file, and name it with EnvironmentFile=");
        let service = format!(
            "[Unit]\nDescription=Failover drills\n\n[Service]\nType=oneshot\n\
             WorkingDirectory={folder}\n{secrets}\
             # A timer also fires after a suspend. A missed drill is not made up.\n\
             ExecCondition={due}\n\
             ExecStart={run}\n\
             # The runner heals on SIGTERM. If it dies, its watchdog must live to heal.\n\
             KillMode=process\nTimeoutStopSec=10min\n"
        );
        let times = &self.args.times;
        let events = times
            .cron
            .calendar_events()
            .into_iter()
            .map(|event| format!("OnCalendar={event} {}\n", zone(times)));
        let timer = format!(
            "[Unit]\nDescription=Schedule of failover drills\n\n[Timer]\n\
             {}AccuracySec=1s\nPersistent=false\n\n\
             [Install]\nWantedBy=timers.target\n",
            events.collect::<String>()
        );
        vec![(format!("{name}.service"), service), (format!("{name}.timer"), timer)]
    }

    fn cron(&self) -> Vec<File> {
        let (times, secrets) = (&self.args.times, self.secrets_remark("above this line"));
        let (due, run) = (shell(&self.binary, &self.due("1m")), shell(&self.binary, &self.run));
        let command = format!("{due} --quiet && cd {} && {run}", shell_quote(&self.folder))
            .replace('%', "\\%");
        let (minutes, cron, zone) = (times.cron.minutes_in_any_zone(), &times.cron, zone(times));
        let text = format!(
            "# {cron} in {zone}. Not every cron knows time zones, so `due` decides.\n\
             {secrets}{minutes} * * * * {command}\n"
        );
        vec![(format!("{}.cron", self.name), text)]
    }

    fn github(&self) -> Result<Vec<File>, CliError> {
        let paths = self.args.scenarios.iter().chain(&self.args.config);
        if paths.clone().any(|path| path.is_absolute() || path.starts_with(".."))
            || self.run.iter().any(|word| word.contains("${{"))
        {
            return Err(UsageError::Expected(
                "paths relative to the root of the repository, without `${{`",
            )
            .into());
        }
        let (name, times) = (&self.name, &self.args.times);
        let (cron, zone) = (&times.cron, zone(times));
        let [due, run] = [&self.due("1h"), &self.run].map(|words| json!(shell("firedrill", words)));
        let variables = self
            .variables
            .iter()
            .map(|name| format!("          {name}: ${{{{ secrets.{name} }}}}\n"));
        let variables: String = variables.collect();
        let environment =
            if variables.is_empty() { variables } else { format!("        env:\n{variables}") };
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
    # The runner needs firedrill in its PATH, and access to the target.
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v5
      - name: Do not make up a missed drill
        if: github.event_name == 'schedule'
        run: {due}
      - run: {run}
{environment}      - if: always()
        uses: actions/upload-artifact@v5
        with:
          name: reports
          path: reports
"
        );
        Ok(vec![(format!("{name}.yml"), text)])
    }
}

fn shell(program: &str, words: &[String]) -> String {
    let words = [program].into_iter().chain(words.iter().map(String::as_str));
    Vec::from_iter(words.map(shell_quote)).join(" ")
}

fn variable(secret: &Secret) -> Option<String> {
    match secret.reference()? {
        Reference::Env(name) => Some(name.clone()),
        _ => None,
    }
}
