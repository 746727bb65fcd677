//! `firedrill run --in-cluster`: runs the drill as a job in the cluster, prints the job's output, and copies the
//! records back. Returns the drill's exit code.

use std::cell::Cell;
use std::ffi::OsStr;
use std::fs;
use std::future::pending;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::args::{RunArgs, Verbosity};
use super::consent::Programs;
use super::exit::Exit;
use super::in_pod::{JSON, JUNIT, LAST_LINE, STDOUT};
use super::prepared::{Input, Refused, at_target};
use super::run::declined;
use super::{
    CliError, cluster, confirm, inputs, manifests, output, places, refusal, secrets, signals,
    terminal,
};
use firedrill_core::runtime::{self, Runtime};
use firedrill_core::secret::files;
use firedrill_kubernetes::{CONFIG, Job, KEPT, PodResources, SCENARIO};
use firedrill_report::json::Document;
use firedrill_runner::drill::Stop;
use firedrill_scenario::Target;

/// Time limit for a drill in addition to its load: startup, agents, final reads, healing.
const BEYOND: Duration = Duration::from_secs(900);
/// How long to wait for the drill to end after the second request to stop.
const GIVEN_UP: Duration = Duration::from_secs(20);
/// The least time for which the drill continues without a heartbeat: enough to replace a lost stream.
const LEASE_MIN: Duration = Duration::from_secs(10);

/// Runs one scenario in the cluster.
pub(super) fn run(args: &RunArgs, verbosity: Verbosity) -> Result<Exit, CliError> {
    // The drill reports its own result. If it cannot start or is lost, this process does.
    let mut refused = None;
    let exit = run_job(args, verbosity, &mut refused).map_err(|e| refusal::of_all(e, args));
    refusal::record(refused.iter().map(Refused::told).collect(), args);
    exit
}

fn run_job(
    args: &RunArgs,
    verbosity: Verbosity,
    refusal: &mut Option<Refused>,
) -> Result<Exit, CliError> {
    let [file] = &inputs::files(&args.scenarios)?[..] else {
        return Err(CliError::Invalid("--in-cluster accepts only one scenario".into()));
    };
    // `look` does not check the drill's permissions, as starting the job does not require them.
    let programs = Programs::of_run(args.yes);
    let read = inputs::look(file, &args.variation, &programs).and_then(|mut input| {
        secrets::warn(&input.scenario);
        secrets::resolve(&mut input.scenario, file)?;
        Ok(input)
    });
    let input = match read {
        Ok(input) => input,
        Err(refused) => {
            *refusal = Some(refused);
            return Ok(Exit::Invalid);
        }
    };
    let Target::Kubernetes(spec) = &input.scenario.target.value else {
        let (file, kind) = (&input.file, input.scenario.target.kind());
        return Err(CliError::Invalid(format!(
            "{file}: --in-cluster requires the target kubernetes, found {kind}"
        )));
    };
    let mut drill = manifests::drill_there(&input, spec, args.image.as_ref(), &args.variation)?;
    let mut references = manifests::secrets_for_cluster(&input)?.references;
    references.retain(|(path, _)| input.set.iter().all(|(other, _)| other != path));
    drill.watched = vec!["in-pod".into()];
    drill.resources = PodResources::of_drill(&args.requests, &args.limits);
    if args.variation.seed.is_none() {
        drill.arguments.extend(["--seed".into(), input.plan.seed.to_string()]);
    }
    let loud = (0..verbosity.verbose).map(|_| "-v".to_string());
    drill.arguments.extend(loud.chain(verbosity.quiet.then(|| "-q".to_string())));
    drill.arguments.extend(["--repeat".into(), args.repeat.to_string()]);
    // The metrics of earlier drills are here, so this process adds those of the report.
    let wants_json = args.json.is_some() || args.metrics.is_some();
    let reports = [(args.junit.is_some(), "--junit", JUNIT), (wants_json, "--json", JSON)];
    for (_, option, path) in reports.into_iter().filter(|(is_asked, ..)| *is_asked) {
        drill.arguments.extend([option.into(), path.into()]);
    }
    let outputs = output::Outputs::new(args.junit.clone(), args.json.clone());
    let declined = || outputs.write(&[declined(&input)], Exit::Invalid);
    if !confirm::to_drill(&[&input], args.yes, verbosity, declined)? {
        return Ok(Exit::Invalid);
    }
    fs::create_dir_all(&args.out).map_err(|e| CliError::write(&args.out, e))?;
    let account = args.service_account.clone();
    let account = account.unwrap_or_else(|| cluster::object_name(&input.scenario.name));
    let load = input.plan.load + input.scenario.steady_state.wait.0;
    let limit = (load + BEYOND).saturating_mul(args.repeat) + KEPT;
    let lease = input.scenario.lease.0.max(LEASE_MIN);
    let which = cluster::which(spec, file);
    let runtime = Runtime::multi_thread()?;
    runtime.block_on(async {
        let stop = signals::watch()?;
        let job = tokio::select! {
            biased;
            () = stop.hard.cancelled() => return Ok(Exit::Inconclusive),
            job = Job::start(&which, &drill, &account, limit, lease) => job,
        };
        let job = match job {
            Ok(job) => job,
            Err(refused) => {
                *refusal = Some(at_target(&input.file, &input.scenario, refused));
                return Ok(Exit::Invalid);
            }
        };
        let here = Here::of(&input, &args.out).without(&references);
        let heartbeats = runtime::spawn(job.heartbeats());
        let watched = watch(&job, args, &here, &stop).await;
        heartbeats.abort();
        // If the records could not be copied, keep the job that holds them.
        if watched.is_err()
            && let Some(left) = job.left().await
        {
            terminal::say(&left);
            return watched;
        }
        if let Err(left) = job.remove().await {
            terminal::say(&left); // does not change the drill's result
        }
        watched
    })
}

/// Replacements for paths in the job's output: the path in the pod, and the local one.
struct Here(Vec<(String, String)>);

impl Here {
    fn of(input: &Input, out: &Path) -> Here {
        let scenario = &input.scenario.name;
        let run = |folder: &str| format!("{}/{scenario}-", folder.trim_end_matches('/'));
        let record = (run("record"), run(&places::shown(out)));
        let config = input.config().map(|config| (CONFIG.to_string(), config));
        let file = (SCENARIO.to_string(), input.file.clone());
        Here([record, file].into_iter().chain(config).collect())
    }

    /// Also removes the overrides that refer to the job's Secret, because the local scenario has its own references.
    fn without(mut self, references: &[(String, String)]) -> Here {
        let options = references.iter().map(|(path, value)| format!(" --set '{path}={value}'"));
        self.0.extend(options.map(|option| (option, String::new())));
        self
    }

    fn told(&self, text: &str) -> String {
        self.0.iter().fold(text.to_string(), |text, (there, here)| text.replace(there, here))
    }
}

/// Prints the job's output until the drill ends, then copies the records back. Fails if they cannot be copied.
async fn watch(job: &Job, args: &RunArgs, here: &Here, stop: &Stop) -> Result<Exit, CliError> {
    let code = Cell::new(None);
    let mut output = job.output();
    let drilled = async {
        let ended = output.each(|line| {
            if let Some(last) = line.strip_prefix(LAST_LINE) {
                code.set(Some(last.parse::<u8>().ok()));
                return false;
            }
            terminal::say(&here.told(line));
            true
        });
        match ended.await {
            Ok(true) => bring_back(job, args, here).await,
            Ok(false) => {
                Err(CliError::Failed("the drill's pod ended before its record was copied".into()))
            }
            Err(why) => Err(CliError::Failed(format!("lost contact with the drill's pod: {why}"))),
        }
    };
    tokio::select! {
        drilled = drilled => drilled?,
        () = given_up(job, stop) => match code.get() {
            Some(_) => return Err(CliError::Failed(
                "interrupted before the drill's record was copied".into())),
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
async fn given_up(job: &Job, stop: &Stop) {
    let ask = async || {
        if let Err(why) = job.get(&["/firedrill", "in-pod-stop"]).await {
            terminal::say(&why);
        }
        pending::<()>().await;
    };
    stop.soft.cancelled().await;
    tokio::select! {
        () = ask() => {}
        () = stop.hard.cancelled() => {}
    }
    let _ = tokio::time::timeout(GIVEN_UP, ask()).await;
}

/// Copies the folders of the runs to `--out`, the reports to the requested files, and the drill's standard output to
/// standard output.
async fn bring_back(job: &Job, args: &RunArgs, here: &Here) -> Result<(), CliError> {
    let archive = job.get(&["/firedrill", "in-pod-fetch"]).await.map_err(CliError::Failed)?;
    let failed =
        |e: std::io::Error| CliError::Failed(format!("cannot copy the drill's record: {e}"));
    let folder = tempfile(&args.out).map_err(failed)?;
    let came = (|| {
        tar::Archive::new(&archive[..]).unpack(&folder)?;
        close(&folder)?;
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let is_run = entry.path().join(places::SCENARIO_FILE).is_file();
            if is_run {
                fs::rename(entry.path(), args.out.join(entry.file_name()))?;
            }
        }
        for (path, asked) in [(JUNIT, &args.junit), (JSON, &args.json)] {
            if let Some(asked) = asked {
                fs::write(asked, here.told(&fs::read_to_string(folder.join(name_of(path)))?))?;
            }
        }
        let report = args.metrics.as_ref().map(|_| fs::read(folder.join(name_of(JSON))));
        Ok((fs::read_to_string(folder.join(STDOUT))?, report.transpose()?))
    })();
    let _ = fs::remove_dir_all(&folder);
    let (stdout, report) = came.map_err(failed)?;
    terminal::data(&here.told(&stdout))?;
    if let Some(report) = report {
        let report: Document = serde_json::from_slice(&report).map_err(|e| failed(e.into()))?;
        output::update_metrics(args.metrics.clone(), &report.runs)?;
    }
    // Lets the job end now that the copy is complete. If this fails, the removal of the job ends it.
    let _ = job.run(&["/firedrill", "in-pod-fetch", "--done"]).await;
    Ok(())
}

fn name_of(path: &str) -> &OsStr {
    Path::new(path).file_name().unwrap_or_default()
}

/// Creates a temporary folder next to the runs' folders, because a rename works only within one file system.
fn tempfile(out: &Path) -> std::io::Result<PathBuf> {
    let folder = out.join(format!(".fetched-{:08x}", rand::random::<u32>()));
    files::create_folder(&folder)?;
    Ok(folder)
}

/// Restricts all files and folders in `folder` to their owner.
fn close(folder: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let (path, kind) = entry.and_then(|entry| Ok((entry.path(), entry.file_type()?)))?;
        if kind.is_dir() {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o700))?;
            close(&path)?;
        } else if kind.is_file() {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
        }
    }
    Ok(())
}
