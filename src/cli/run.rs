//! `firedrill run`: reads and plans all scenarios, then runs the drills one after another, checks each, and reports
//! all.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::args::{RunArgs, Verbosity};
use super::consent::Programs;
use super::endpoint::Endpoint;
use super::exit::Exit;
use super::inputs::{self, Input, Refused};
use super::logs::Logs;
use super::notify::Notifier;
use super::places::{CONFIG_FILE, NOTES_FILE, OVERRIDES_FILE, Places, SCENARIO_FILE};
use super::{
    CliError, assemble, cluster, confirm, judged, live, output, refusal, secrets, signals, terminal,
};
use firedrill_check::history::file;
use firedrill_core::runtime::Runtime;
use firedrill_core::secret::{files, scrub};
use firedrill_report::RunReport;
use firedrill_report::notify::About;
use firedrill_runner::drill::journal::{Journal, Undo};
use firedrill_runner::drill::watchdog::Watchdog;
use firedrill_runner::drill::{self, Ended, Safety, Stop};

const PLAN_FILE: &str = "plan.json";
const LOG_FILE: &str = "firedrill.log";

/// Runs all scenarios. Rewrites the reports before and after each run; until a run ends, its report says that the
/// runner died. If the reports cannot be written, no further drill starts, but the results so far still count.
pub(super) fn run(args: RunArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    let outputs = output::Outputs::new(args.junit.clone(), args.json.clone());
    let outputs = outputs.with_metrics(args.metrics.clone());
    // Detect unwritable paths before the long run.
    let mistaken = |e: CliError| refusal::of_all(CliError::Invalid(e.to_string()), &args);
    outputs.write(&[], Exit::Inconclusive).map_err(mistaken)?;
    let (inputs, refused) = read(&args).map_err(mistaken)?;
    // An invalid scenario does not prevent the others from running.
    let mut done = refusal::notify(refused.iter().map(Refused::told).collect(), &args)?;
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
    let not_started = |e: CliError| {
        refusal::record(inputs.iter().map(|i| broke_off(i, &e.to_string())).collect(), &args);
        e
    };
    outputs.write(&done, exit(&done)).map_err(not_started)?;
    if !confirm::to_drill(&possible, args.yes, verbosity, not_run).map_err(not_started)? {
        return Ok(Exit::Invalid);
    }
    fs::create_dir_all(&args.out)
        .map_err(|e| not_started(CliError::Invalid(CliError::write(&args.out, e).to_string())))?;
    let runtime = Runtime::multi_thread()?;
    let stop = runtime.block_on(async { signals::watch() })?;
    let mut untold: Option<CliError> = None;
    for input in &inputs {
        let notified =
            |report| runtime.block_on(async { notifier(input).finish(report, &stop.hard).await });
        let report = if stop.soft.is_cancelled() {
            broke_off(input, "interrupted before the drill started")
        } else if let Some(why) = &untold {
            notified(broke_off(input, &format!("not started: {why}")))
        } else if let Some(missing) = missing_program(input) {
            let report = RunReport::skipped(&input.scenario.name, &input.file, &missing);
            notified(report.with_target(&input.plan.target))
        } else {
            let mut so_far = done.clone();
            so_far.push(broke_off(input, "the runner died during the drill"));
            match outputs.write(&so_far, Exit::Inconclusive) {
                Ok(()) => runtime.block_on(one(input, &args, verbosity, logs, &stop)),
                Err(why) => {
                    let report = broke_off(input, &format!("not started: {why}"));
                    untold = Some(why);
                    notified(report)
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

/// Starts the deliveries to the scenario's receivers. Must be called within a runtime.
fn notifier(input: &Input) -> Notifier {
    let scenario = &input.scenario;
    let about = About {
        run: String::new(),
        scenario: scenario.name.clone(),
        target: input.plan.target.clone(),
        labels: scenario.labels.clone(),
    };
    Notifier::start(about, scenario.notify.iter().map(|spec| Endpoint::of(spec)).collect())
}

/// Runs one drill and checks its record.
async fn one(
    input: &Input,
    args: &RunArgs,
    verbosity: Verbosity,
    logs: &Logs,
    stop: &Stop,
) -> RunReport {
    let mut notifier = notifier(input);
    let drilled = match notifier.unusable.first() {
        Some(why) => Err(CliError::Failed(format!("notify: {why}"))),
        None => drill(input, args, verbosity, logs, stop, &mut notifier).await,
    };
    let report = match drilled {
        Ok((places, ended)) => judged::after_drill(input, &places, &ended).with_set(&input.set),
        Err(error) => broke_off(input, &error.to_string()),
    };
    notifier.finish(report.with_target(&input.plan.target), &stop.hard).await
}

async fn drill(
    input: &Input,
    args: &RunArgs,
    verbosity: Verbosity,
    logs: &Logs,
    stop: &Stop,
    notifier: &mut Notifier,
) -> Result<(Places, Ended), CliError> {
    let places = places(input, &args.out, jiff::Timestamp::now())?;
    let _log = logs
        .to_file(&places.folder.join(LOG_FILE))
        .map_err(|source| CliError::write(&places.folder.join(LOG_FILE), source))?;
    let target = assemble::target(input, &places)?;
    let safety = safety(input, &places)?;
    if let Some(watchdog) = &safety.watchdog {
        notifier.brief(watchdog.notes(), &places.run, args.metrics.clone());
    }
    let (events, told) = tokio::sync::mpsc::unbounded_channel();
    let shown = live::spawn(told, terminal::show(verbosity), logs)
        .map_err(|e| CliError::Failed(format!("cannot start the thread for the live view: {e}")))?;
    let options = assemble::options(input, &places)?;
    let driver = assemble::driver(input, &places.run);
    let ended =
        drill::run(options, target, driver, safety, stop.clone(), notifier.follow(events)).await;
    let _ = shown.join(); // a panic in the view was already printed
    secrets::scrub_node_logs(&places.folder);
    let ended = ended.map_err(|e| CliError::Failed(e.to_string()))?;
    let history = places.folder.join(drill::HISTORY_FILE);
    if let Err(e) = file::compress(&history) {
        tracing::warn!("cannot compress the history: {e}");
    }
    Ok((places, ended))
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
    let notes = super::traffic::notes(input);
    if !notes.is_empty() {
        write(NOTES_FILE, &json(serde_json::to_string_pretty(&notes))?)?;
    }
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
