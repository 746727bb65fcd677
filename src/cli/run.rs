//! `firedrill run`: reads and plans all scenarios, then runs the drills one after another, checks each, and reports
//! all.

use std::borrow::Cow;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::args::{RunArgs, Verbosity};
use super::consent::Programs;
use super::exit::Exit;
use super::inputs::{self, Input, Refused};
use super::logs::Logs;
use super::notify::Notifier;
use super::places::{CONFIG_FILE, OVERRIDES_FILE, Places, SCENARIO_FILE};
use super::{CliError, assemble, cluster, confirm, judged, live, output, signals, terminal};
use crate::drill::journal::{Journal, Undo};
use crate::drill::watchdog::Watchdog;
use crate::drill::{self, Ended, Safety, Stop};
use crate::history::file;
use crate::report::RunReport;
use crate::runtime::Runtime;
use crate::secret::{self, files, scrub};

const PLAN_FILE: &str = "plan.json";
const LOG_FILE: &str = "firedrill.log";

/// Runs all scenarios. Rewrites the reports before and after each run; until a run ends, its report says that the
/// runner died. If the reports cannot be written, no further drill starts, but the results so far still count.
pub(super) fn run(args: RunArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    let outputs = output::Outputs::new(args.junit.clone(), args.json.clone());
    let outputs = outputs.with_metrics(args.metrics.clone());
    // Detect unwritable paths before the long run.
    let mistaken = |e: CliError| CliError::Invalid(e.to_string());
    outputs.write(&[], Exit::Inconclusive).map_err(mistaken)?;
    let (inputs, refused) = read(&args)?;
    // An invalid scenario does not prevent the others from running.
    let mut done: Vec<RunReport> = refused.iter().map(Refused::told).collect();
    let invalid = (!refused.is_empty()).then_some(Exit::Invalid);
    let exit = |done: &[RunReport]| Exit::merge(invalid.into_iter().chain([Exit::of(done)]));
    if inputs.is_empty() {
        outputs.write(&done, Exit::Invalid)?;
        return Ok(Exit::Invalid);
    }
    let possible: Vec<&Input> = inputs.iter().filter(|i| missing_program(i).is_none()).collect();
    let not_run = || {
        let reports = done.iter().cloned().chain(inputs.iter().map(declined));
        outputs.write(&reports.collect::<Vec<RunReport>>(), Exit::Invalid)
    };
    if !confirm::to_drill(&possible, args.yes, verbosity, not_run)? {
        return Ok(Exit::Invalid);
    }
    fs::create_dir_all(&args.out).map_err(|e| mistaken(CliError::write(&args.out, e)))?;
    let runtime = Runtime::multi_thread()?;
    let stop = runtime.block_on(async { signals::watch() })?;
    let mut untold: Option<CliError> = None;
    for input in &inputs {
        let report = if stop.soft.is_cancelled() {
            broke_off(input, "interrupted before the drill started")
        } else if let Some(why) = &untold {
            broke_off(input, &format!("not started: {why}"))
        } else if let Some(missing) = missing_program(input) {
            RunReport::skipped(&input.scenario.name, &input.file, &missing)
        } else {
            let mut so_far = done.clone();
            so_far.push(broke_off(input, "the runner died during the drill"));
            match outputs.write(&so_far, Exit::Inconclusive) {
                Ok(()) => runtime.block_on(one(input, &args.out, verbosity, logs, &stop)),
                Err(why) => {
                    let report = broke_off(input, &format!("not started: {why}"));
                    untold = Some(why);
                    report
                }
            }
        };
        let shown = terminal::data(&output::text(&report, verbosity)).map_err(CliError::from);
        done.push(report);
        let written = outputs.write(&done, exit(&done));
        untold = untold.or(shown.and(written).err());
    }
    let summed = output::summary(&done, verbosity);
    Ok(super::worst(exit(&done), untold.or(summed.err())))
}

/// The report of a drill that the user declined.
pub(super) fn declined(input: &Input) -> RunReport {
    broke_off(input, "not run: the drill was not confirmed")
}

fn broke_off(input: &Input, why: &str) -> RunReport {
    RunReport::broke_off(&input.scenario.name, &input.file, why)
        .with_seed(input.plan.seed)
        .with_config(input.config())
        .with_set(&input.set)
        .with_target(&input.plan.target)
}

/// Plans every scenario once per repetition. Also returns the rejected ones.
fn read(args: &RunArgs) -> Result<(Vec<Input>, Vec<Refused>), CliError> {
    let (mut inputs, mut refused) = (vec![], vec![]);
    let programs = Programs::of_run(args.yes);
    for path in inputs::files(&args.scenarios)? {
        let first = inputs::prepare(&path, &args.variation, None, &programs);
        let first = match first.and_then(cluster::from_here) {
            Ok(input) => input,
            Err(why) => {
                refused.push(why);
                continue;
            }
        };
        let seed = first.plan.seed;
        inputs.push(first);
        for again in 1..u64::from(args.repeat) {
            let seed = Some(seed.wrapping_add(again));
            match inputs::prepare(&path, &args.variation, seed, &programs) {
                Ok(input) => inputs.push(input),
                Err(why) => refused.push(why), // another seed's plan may exceed the blast radius
            }
        }
    }
    Ok((inputs, refused))
}

/// Describes a program that the scenario requires but that is not installed, if there is one.
fn missing_program(input: &Input) -> Option<String> {
    let found = |program: &str| match program.contains('/') {
        true => Path::new(program).exists(),
        false => std::env::var_os("PATH")
            .is_some_and(|path| std::env::split_paths(&path).any(|p| p.join(program).is_file())),
    };
    let missing = input.scenario.requires.iter().find(|program| !found(program))?;
    Some(format!("`{missing}` is not installed"))
}

/// Runs one drill and checks its record.
async fn one(
    input: &Input,
    out: &Path,
    verbosity: Verbosity,
    logs: &Logs,
    stop: &Stop,
) -> RunReport {
    let notifier = match Notifier::start(&input.scenario) {
        Ok(notifier) => notifier,
        Err(why) => return broke_off(input, &why),
    };
    let report = match drill(input, out, verbosity, logs, stop, &notifier).await {
        Ok((places, ended)) => judged::after_drill(input, &places, &ended).with_set(&input.set),
        Err(error) => broke_off(input, &error.to_string()),
    };
    notifier.finish(report).await
}

async fn drill(
    input: &Input,
    out: &Path,
    verbosity: Verbosity,
    logs: &Logs,
    stop: &Stop,
    notifier: &Notifier,
) -> Result<(Places, Ended), CliError> {
    let began = jiff::Timestamp::now();
    let places = places(input, out, began)?;
    let _log = logs
        .to_file(&places.folder.join(LOG_FILE))
        .map_err(|source| CliError::write(&places.folder.join(LOG_FILE), source))?;
    let target = assemble::target(input, &places)?;
    let safety = safety(input, &places)?;
    let (events, told) = tokio::sync::mpsc::unbounded_channel();
    let shown = live::spawn(told, terminal::show(verbosity), logs)
        .map_err(|e| CliError::Failed(format!("cannot start the thread for the live view: {e}")))?;
    let options = assemble::options(input, &places, began.to_string())?;
    let driver = assemble::driver(&input.scenario, &places.run);
    let ended =
        drill::run(options, target, driver, safety, stop.clone(), notifier.follow(events)).await;
    let _ = shown.join(); // a panic in the view was already printed
    if let Err(e) = scrub_logs(&places.folder.join("nodes")) {
        tracing::warn!("the nodes' logs may contain secrets: {e}");
    }
    let ended = ended.map_err(|e| CliError::Failed(e.to_string()))?;
    let history = places.folder.join(drill::HISTORY_FILE);
    if let Err(e) = file::compress(&history) {
        tracing::warn!("cannot compress the history: {e}");
    }
    Ok((places, ended))
}

/// Redacts secrets in the logs that the nodes wrote.
fn scrub_logs(folder: &Path) -> std::io::Result<()> {
    if !secret::are_known() || !folder.is_dir() {
        return Ok(());
    }
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if let Cow::Owned(clean) = secret::scrub_bytes(&fs::read(&path)?) {
            files::write(&path, clean)?;
        }
    }
    Ok(())
}

/// Creates the run's folder, and writes the scenario, the overrides and the plan to it.
fn places(input: &Input, out: &Path, began: jiff::Timestamp) -> Result<Places, CliError> {
    let stamp = began.strftime("%Y%m%d-%H%M%S");
    let run = format!("{}-{stamp}-{:04x}", input.scenario.name, rand::random::<u16>());
    let folder = out.join(&run);
    files::create_folder(&folder).map_err(|source| CliError::write(&folder, source))?;
    let folder = fs::canonicalize(&folder).map_err(|source| CliError::write(&folder, source))?;
    let write = |name: &str, text: &str| {
        let path = folder.join(name);
        files::write(&path, scrub(text).as_bytes()).map_err(|source| CliError::write(&path, source))
    };
    write(SCENARIO_FILE, &input.source)?;
    if let Some(config) = input.scenario.sources.config() {
        write(CONFIG_FILE, &config.text)?;
    }
    let json = |value: Result<String, serde_json::Error>| {
        value.map_err(|e| CliError::Failed(format!("{run}: {e}")))
    };
    write(OVERRIDES_FILE, &json(serde_json::to_string_pretty(&input.set))?)?;
    write(PLAN_FILE, &json(serde_json::to_string_pretty(&input.plan))?)?;
    let binary = super::own_binary();
    let data = std::env::temp_dir().join(format!("firedrill-{run}"));
    Ok(Places { run, folder, data, binary })
}

/// Creates the journal and starts the watchdog before the first change that needs reverting.
fn safety(input: &Input, places: &Places) -> Result<Safety, CliError> {
    let failed = |what: &str, e: &dyn std::fmt::Display| CliError::Failed(format!("{what}: {e}"));
    let journal =
        Journal::create(&places.folder, &places.run).map_err(|e| failed("journal", &e))?;
    let lease = input.scenario.lease.0;
    let watchdog = Watchdog::start(&places.binary, &places.folder, lease)
        .map_err(|e| failed("watchdog", &e))?;
    for undo in
        [Undo::RemoveFolder(places.data.clone()), Undo::ReapProcesses { run: places.run.clone() }]
    {
        journal.before(undo).map_err(|e| failed("journal", &e))?;
    }
    fs::create_dir_all(&places.data).map_err(|source| CliError::write(&places.data, source))?;
    let guard = Some(places.binary.clone());
    Ok(Safety { journal: Some(Arc::new(journal)), watchdog: Some(watchdog), guard })
}
