//! `firedrill run --in-cluster`: runs the drill as a job in the cluster, prints the job's output, and copies the
//! records back. Returns the drill's exit code.

use std::cell::Cell;
use std::ffi::OsStr;
use std::fs;
use std::future::pending;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::OptionFuture;

use super::results::Results;
use super::{confirm, not_started, signals};
use crate::cli::args::{RunArgs, Verbosity};
use crate::cli::commands::in_pod::{JSON, JUNIT, LAST_LINE, STDOUT};
use crate::cli::commands::manifests;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::terminal;
use crate::cli::{CliError, UsageError, runner};
use firedrill_agent::control::VERSION;
use firedrill_core::runtime::{self, Runtime};
use firedrill_core::secret::Secret;
use firedrill_core::secret::files;
use firedrill_kubernetes::{
    CONFIG_PATH, DrillManifest, GeneratorPods, JOB_RETENTION, Job, PodResources, SCENARIO_PATH,
    SecretKey, provider,
};
use firedrill_platform::provider::display_path;
use firedrill_report::json::Document;
use firedrill_runner::folder::SCENARIO_FILE;
use firedrill_runner::generators;
use firedrill_runner::{Commands, InvalidScenario, Prepared, metrics, not_run, operator, secrets};
use firedrill_scenario::Target;
use firedrill_suite::files::SuiteFile;

/// Time limit for a drill in addition to its load: startup, agents, final reads, healing.
const EXTRA_TIME: Duration = Duration::from_secs(900);
/// How long to wait for the drill to end after the second request to stop.
const STOP_LIMIT: Duration = Duration::from_secs(20);
/// The least time for which the drill continues without a heartbeat: enough to replace a lost stream.
const LEASE_MIN: Duration = Duration::from_secs(10);

/// Runs one scenario in the cluster.
pub fn run(args: &RunArgs, verbosity: Verbosity) -> Result<Exit, CliError> {
    // The drill reports its own result. If it cannot start or is lost, this process does.
    let mut refused = None;
    let exit =
        run_job(args, verbosity, &mut refused).map_err(|e| not_started::report_error(e, args));
    not_started::report(refused.iter().map(output::invalid).collect(), args);
    exit
}

/// Plans the drill, runs it as a job, and removes the job. If the scenario or the cluster refuses the drill, `refusal`
/// gets the reason.
fn run_job(
    args: &RunArgs,
    verbosity: Verbosity,
    refusal: &mut Option<InvalidScenario>,
) -> Result<Exit, CliError> {
    output::Outputs::of_run(args).check_distinct()?;
    output::Outputs::of_run(args).create_out(&args.out)?;
    let selected = super::select(args)?;
    let file = match &selected.files[..] {
        [] => return super::nothing_to_run(args, &selected, verbosity),
        [file] => &file.clone(),
        _ => return Err(UsageError::SeveralScenarios.into()),
    };
    let prepared = match plan_drill(args, file) {
        Ok(prepared) => prepared,
        Err(refused) => {
            *refusal = Some(refused);
            return Ok(Exit::Invalid);
        }
    };
    let Target::Kubernetes(spec) = &prepared.scenario.target.value else {
        let file = prepared.file;
        let found = prepared.scenario.target.kind();
        let requirement = "--in-cluster requires";
        return Err(UsageError::NotKubernetes { file, requirement, found }.into());
    };

    let mut drill =
        manifests::drill_in_cluster(&prepared, spec, args.image.as_ref(), &args.variation)?;
    let mut references = manifests::secrets_for_cluster(&prepared)?.references;
    references.retain(|(path, _)| prepared.set.iter().all(|(other, _)| other != path));
    drill.monitor_arguments = vec!["in-pod".into()];
    drill.resources = PodResources::for_drill(&args.requests, &args.limits);
    drill.arguments.extend(run_arguments(args, verbosity, &prepared));
    confirm::needs_nobody(&prepared)?;
    let mut generator_pods = None;
    if let Some(count) = args.load.generators {
        await_generators(&mut drill, count);
        generators::check(&prepared, false).map_err(CliError::invalid)?;
        let zone_label = if args.load.spread_zones { Some(spec.zone_label.clone()) } else { None };
        generator_pods =
            Some(GeneratorPods { count, runner_port: super::generators::PORT, zone_label });
    }
    drill.arguments.extend(args.permit.arguments());
    drill.arguments.extend(result_arguments(args));

    let outputs = output::Outputs::new(args.junit.clone(), args.json.clone());
    let declined = || outputs.write(&[confirm::declined(&prepared)], Exit::Invalid);
    if !confirm::to_drill(&[&prepared], None, args.yes, verbosity, declined)? {
        return Ok(Exit::Invalid);
    }
    firedrill_runner::folder::create_out(&args.out)?;
    // Readers of a shard's file find the run by its seed, once it has been copied back.
    let lost = not_run(&prepared, "the drill's job has left no result");
    Results::new(args).start(args, &selected, &[lost])?;

    let account = match &args.service_account {
        Some(account) => account.clone(),
        None => provider::object_name(&prepared.scenario.name),
    };
    let limit = time_limit(args, &prepared);
    let lease = prepared.scenario.lease.0.max(LEASE_MIN);
    let which = provider::which(spec, file);
    let runtime = Runtime::multi_thread()?;
    runtime.block_on(async {
        let (controller, commands) = firedrill_runner::channel();
        signals::forward_to(controller, false)?;
        let job = tokio::select! {
            biased;
            () = commands.stopped_now() => return Ok(Exit::Inconclusive),
            job = Job::start(&which, &drill, &account, limit, lease) => job,
        };
        let job = match job {
            Ok(job) => job,
            Err(refused) => {
                *refusal = Some(InvalidScenario::from_diagnostics(
                    file,
                    &refused.diagnose(&prepared.scenario),
                ));
                return Ok(Exit::Invalid);
            }
        };

        // The drill waits for its first heartbeat, so it has changed nothing yet.
        if let Err(error) = check_version(&job).await {
            if let Err(left) = job.remove().await {
                terminal::say(&left.to_string());
            }
            return Err(error.into());
        }
        let paths = PathMap::of(&prepared, &args.out).without(&references);
        let heartbeats = runtime::spawn(job.heartbeats());
        let start = generator_pods.as_ref().map(|pods| job.start_generators(pods));
        let started = tokio::select! {
            started = OptionFuture::from(start) => started,
            () = commands.stopped() => None,
        };
        let watched = match started {
            Some(Err(refused)) => {
                *refusal = Some(InvalidScenario::from_diagnostics(
                    file,
                    &refused.diagnose(&prepared.scenario),
                ));
                Ok(Exit::Invalid)
            }
            _ => watch(&job, args, &paths, &commands).await,
        };
        heartbeats.abort();

        // If the records could not be copied, keep the job that holds them.
        if watched.is_err()
            && let Some(left) = job.describe_leftovers().await
        {
            terminal::say(&left);
            return watched;
        }
        if let Err(left) = job.remove().await {
            terminal::say(&left.to_string()); // does not change the drill's result
        }
        watched
    })
}

/// Refuses an image with another version of firedrill. If the pod does not answer, its output shows why.
async fn check_version(job: &Job) -> Result<(), UsageError> {
    let output = job.run(&["/firedrill", "-V"]).await.unwrap_or_default();
    match String::from_utf8_lossy(&output).split_whitespace().nth(1) {
        Some(found) if found != VERSION => {
            Err(UsageError::ImageVersion(firedrill_report::plain(found)))
        }
        _ => Ok(()),
    }
}

/// Reads and plans the scenario, and resolves its secrets.
fn plan_drill(args: &RunArgs, file: &Path) -> Result<Prepared, InvalidScenario> {
    // Starting the job does not require the drill's permissions.
    let programs = confirm::programs(args.yes);
    let overrides = args.variation.overrides();
    confirm::restore_nodes(file, &overrides, &programs, &args.permit, args.yes)?;
    let mut prepared = runner().plan(file, &overrides, &programs)?;
    secrets::warn(&prepared.scenario);
    secrets::resolve(&mut prepared.scenario, file)?;
    Ok(prepared)
}

/// The arguments for the seed, the verbosity, the number of runs, and the commit.
fn run_arguments(args: &RunArgs, verbosity: Verbosity, prepared: &Prepared) -> Vec<String> {
    let mut arguments: Vec<String> = vec![];
    // The job must draw the plan that the user confirms.
    if args.variation.seed.is_none() {
        arguments.extend(["--seed".into(), prepared.plan.seed.to_string()]);
    }
    arguments.extend(verbosity.arguments());
    arguments.extend(["--repeat".into(), args.repeat.to_string()]);
    if args.retries > 0 {
        arguments.push(format!("--retries={}", args.retries));
    }
    if let Some(commit) = operator::job_commit(&prepared.scenario) {
        let value = serde_json::Value::from(commit);
        arguments.push(format!("--set=labels.{}={value}", operator::COMMIT_LABEL));
    }
    arguments
}

/// Makes the drill wait for this number of load generators, which log in with a new token.
fn await_generators(drill: &mut DrillManifest, count: u32) {
    drill.secrets.push(SecretKey {
        name: generators::TOKEN_VARIABLE.into(),
        field: "--generators".into(),
        value: Secret::literal(format!("{:032x}", rand::random::<u128>())),
    });
    drill.arguments.push(format!("--await-generators={count}"));
}

/// The arguments for the exit code and the reports.
fn result_arguments(args: &RunArgs) -> Vec<String> {
    let mut arguments = vec![];
    if args.strict {
        arguments.push("--strict");
    }
    if args.junit.is_some() {
        arguments.extend(["--junit", JUNIT]);
    }
    // The metrics of earlier drills are here, so this process adds those of the report.
    if args.json.is_some() || args.metrics.is_some() {
        arguments.extend(["--json", JSON]);
    }
    arguments.into_iter().map(String::from).collect()
}

/// How long the job may exist: for all runs with their retries, and until their records are copied.
fn time_limit(args: &RunArgs, Prepared { scenario, plan, .. }: &Prepared) -> Duration {
    let [_, runbooks] = plan.runbook_time();
    let load = plan.load + scenario.longest_test().0 + runbooks + scenario.steady_state.wait.0;
    let runs = args.repeat * (args.retries + 1);
    (load + EXTRA_TIME).saturating_mul(runs) + JOB_RETENTION
}

/// Replacements for paths in the job's output: the path in the pod, and the local one.
struct PathMap(Vec<(String, String)>);

impl PathMap {
    fn of(prepared: &Prepared, out: &Path) -> PathMap {
        let scenario = firedrill_scenario::ascii_name(&prepared.scenario.name);
        let run = |folder: &str| format!("{}/{scenario}-", folder.trim_end_matches('/'));
        let record = (run("record"), run(&display_path(out)));
        let config = prepared.config().map(|config| (CONFIG_PATH.to_string(), config));
        let file = (SCENARIO_PATH.to_string(), prepared.file.clone());
        // The local scenario names its baselines itself.
        let baselines = (0..prepared.scenario.checks.len())
            .map(|at| format!(" --set checks.{at}.regression.baseline=baseline-{at}.json"));
        let baselines = baselines
            .chain([format!(" --set '{}'", manifests::RATE_OVERRIDE)])
            .map(|option| (option, String::new()));
        PathMap([record, file].into_iter().chain(config).chain(baselines).collect())
    }

    /// Also removes the overrides that refer to the job's Secret, because the local scenario has its own references.
    fn without(mut self, references: &[(String, String)]) -> PathMap {
        let options = references.iter().map(|(path, value)| format!(" --set '{path}={value}'"));
        self.0.extend(options.map(|option| (option, String::new())));
        self
    }

    fn localize(&self, text: &str) -> String {
        self.0.iter().fold(text.to_string(), |text, (in_pod, paths)| text.replace(in_pod, paths))
    }
}

/// Prints the job's output until the drill ends, then copies the records back. Fails if they cannot be copied.
async fn watch(
    job: &Job,
    args: &RunArgs,
    paths: &PathMap,
    commands: &Commands,
) -> Result<Exit, CliError> {
    let code = Cell::new(None);
    let mut output = job.output();
    let drilled = async {
        let ended = output.for_each_line(|line| {
            if let Some(last) = line.strip_prefix(LAST_LINE) {
                code.set(Some(last.parse::<u8>().ok()));
                return false;
            }
            terminal::say(&paths.localize(line));
            true
        });
        match ended.await {
            Ok(true) => fetch_records(job, args, paths).await,
            Ok(false) => Err(CliError::PodEnded),
            Err(why) => Err(CliError::of("lost contact with the drill's pod", why)),
        }
    };
    tokio::select! {
        drilled = drilled => drilled?,
        () = forward_stop(job, commands) => match code.get() {
            Some(_) => return Err(CliError::NotCopied),
            None => {
                let why =
                    "the drill in the cluster does not stop; its pod is removed, which reverts \
                     the faults";
                terminal::say(why);
                return Ok(Exit::Inconclusive);
            }
        },
    }
    Ok(code.get().flatten().and_then(Exit::of_code).unwrap_or(Exit::Inconclusive))
}

/// Forwards the user's request to stop, and returns when the drill takes too long to end.
async fn forward_stop(job: &Job, commands: &Commands) {
    let ask = async || {
        if let Err(why) = job.run_with_retries(&["/firedrill", "in-pod-stop"]).await {
            terminal::say(&why.to_string());
        }
        pending::<()>().await;
    };
    commands.stopped().await;
    tokio::select! {
        () = ask() => {}
        () = commands.stopped_now() => {}
    }
    let _ = tokio::time::timeout(STOP_LIMIT, ask()).await;
}

/// Copies the folders of the runs to `--out`, the reports to the requested files, and the drill's standard output to
/// standard output.
async fn fetch_records(job: &Job, args: &RunArgs, paths: &PathMap) -> Result<(), CliError> {
    let archive =
        job.run_with_retries(&["/firedrill", "in-pod-fetch"]).await.map_err(CliError::failed)?;
    let failed = |e: std::io::Error| CliError::of("cannot copy the drill's record", e);
    let folder = tempfile(&args.out).map_err(failed)?;
    let unpacked = (|| {
        tar::Archive::new(&archive[..]).unpack(&folder)?;
        make_private(&folder)?;
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let is_run = entry.path().join(SCENARIO_FILE).is_file();
            if is_run {
                fs::rename(entry.path(), args.out.join(entry.file_name()))?;
            }
        }
        // It says which of the runs are repetitions.
        for suite in SuiteFile::list(&folder) {
            fs::rename(&suite.path, args.out.join(suite.path.file_name().unwrap_or_default()))?;
        }
        for (path, requested) in [(JUNIT, &args.junit), (JSON, &args.json)] {
            if let Some(requested) = requested {
                fs::write(
                    requested,
                    paths.localize(&fs::read_to_string(folder.join(name_of(path)))?),
                )?;
            }
        }
        let report = args.metrics.as_ref().map(|_| fs::read(folder.join(name_of(JSON))));
        Ok((fs::read_to_string(folder.join(STDOUT))?, report.transpose()?))
    })();
    let _ = firedrill_host::tree::remove(&folder);
    let (stdout, report) = unpacked.map_err(failed)?;
    terminal::data(&paths.localize(&stdout))?;
    if let Some(report) = report {
        let report: Document = serde_json::from_slice(&report).map_err(|e| failed(e.into()))?;
        metrics::update(args.metrics.as_deref(), &report.runs)?;
    }
    // Lets the job end now that the copy is complete. If this fails, the removal of the job ends it.
    let _ = job.run(&["/firedrill", "in-pod-fetch", "--done"]).await;
    Ok(())
}

fn name_of(path: &str) -> &OsStr {
    Path::new(path).file_name().unwrap_or_default()
}

/// Creates a temporary folder next to the runs' folders, because a rename works only within one file system.
pub fn tempfile(out: &Path) -> std::io::Result<PathBuf> {
    let folder = out.join(format!(".fetched-{:08x}", rand::random::<u32>()));
    files::create_folder(&folder)?;
    Ok(folder)
}

/// Restricts all files and folders in `folder` to their owner.
pub fn make_private(folder: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let (path, kind) = entry.and_then(|entry| Ok((entry.path(), entry.file_type()?)))?;
        if kind.is_dir() {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o700))?;
            make_private(&path)?;
        } else if kind.is_file() {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
        }
    }
    Ok(())
}
