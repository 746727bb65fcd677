//! `firedrill history --cluster` and `firedrill fetch`: the runs that CronJobs have stored on their claims.

use std::fs;
use std::path::Path;

use tokio::signal::unix::{SignalKind, signal};

use crate::cli::args::runs::{ClusterArgs, FetchArgs};
use crate::cli::commands::in_pod::WORK;
use crate::cli::commands::run::in_cluster::{make_private, tempfile};
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_kubernetes::{Claim, ClaimReader, Which, claims};
use firedrill_platform::Refused;
use firedrill_report::runs::RunSummary;
use firedrill_report::runs::history::Document;
use firedrill_report::{plain, plural};

/// The runs on all claims.
pub fn list(place: &ClusterArgs) -> Result<Vec<RunSummary>, CliError> {
    let mut all = vec![];
    for_each_claim(place, async |_, runs| {
        all.extend(runs.into_iter().map(|run| RunSummary { page: None, ..run }));
        Ok(())
    })?;
    Ok(all)
}

/// Copies the finished runs that are not here yet. Changes nothing in the claims.
pub fn fetch(args: FetchArgs) -> Result<Exit, CliError> {
    let mut unmatched = args.names.clone();
    let mut copied = 0;
    let mut present = 0;
    for_each_claim(&args.place, async |reader, runs| {
        for RunSummary { run, scenario, unfinished, .. } in
            runs.into_iter().filter(RunSummary::has_started)
        {
            let is_named = |name: &String| *name == run || *name == scenario;
            unmatched.retain(|name| !is_named(name));
            let is_plain = Path::new(&run).file_name().is_some_and(|name| *name == *run);
            let folder = args.out.join(&run);
            if !is_plain || !args.names.is_empty() && !args.names.iter().any(is_named) {
                continue;
            } else if folder.exists() {
                present += 1;
            } else if unfinished && !args.names.contains(&run) {
                let run = plain(&run);
                terminal::say(&format!("{run} has no result yet; name it to copy it anyway"));
            } else {
                let archive =
                    reader.run(&["/firedrill", "in-pod-fetch", &format!("--run={run}")]).await;
                unpack(&archive.map_err(CliError::failed)?, &args.out, &folder)
                    .map_err(|source| CliError::write(&folder, source))?;
                terminal::data(&format!("{}\n", plain(&folder.display().to_string())))?;
                copied += 1;
            }
        }
        Ok(())
    })?;
    terminal::say(&format!("{} copied, {present} already here", plural(copied, "run")));
    unmatched.pop().map_or(Ok(Exit::Pass), |name| Err(UsageError::NotInCluster(name).into()))
}

/// The run's folder appears only when it is complete.
fn unpack(archive: &[u8], out: &Path, folder: &Path) -> std::io::Result<()> {
    firedrill_runner::folder::create_out(out).map_err(std::io::Error::other)?;
    let temporary = tempfile(out)?;
    let partial = temporary.join("run");
    let moved = (tar::Archive::new(archive).unpack(&partial))
        .and_then(|()| make_private(&temporary))
        .and_then(|()| fs::rename(&partial, folder));
    moved.and(firedrill_host::tree::remove(&temporary).map(drop).map_err(std::io::Error::other))
}

/// Starts a reader for each claim, and removes it after `visit`, also after an error or a signal.
fn for_each_claim(
    place: &ClusterArgs,
    mut visit: impl AsyncFnMut(&ClaimReader, Vec<RunSummary>) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let namespace = place.namespace.clone().unwrap_or("default".into());
    let which = Which { kubeconfig: None, context: place.context.clone(), namespace };
    Runtime::current_thread()?.block_on(async {
        for claim in find_claims(&which, place).await? {
            let mut interrupt = signal(SignalKind::interrupt()).map_err(CliError::Signals)?;
            let mut terminate = signal(SignalKind::terminate()).map_err(CliError::Signals)?;
            let mut reader = ClaimReader::create(&which, &claim).await.map_err(refusal)?;
            let read = async {
                reader.wait_until_started().await.map_err(refusal)?;
                let listed = reader.run(&["/firedrill", "history", "--json", "--out", WORK]).await;
                let listed =
                    listed.map_err(|e| CliError::ClaimNotRead(claim.name.clone(), e.into()))?;
                let document: Document =
                    serde_json::from_slice(&listed).map_err(CliError::failed)?;
                visit(&reader, [document.runs, document.refused, document.not_run].concat()).await
            };
            let result = tokio::select! {
                result = read => result,
                _ = interrupt.recv() => Err(CliError::Interrupted),
                _ = terminate.recv() => Err(CliError::Interrupted),
            };
            reader.remove().await.unwrap_or_else(|left| terminal::say(&left.to_string()));
            result?;
        }
        Ok(())
    })
}

async fn find_claims(which: &Which, place: &ClusterArgs) -> Result<Vec<Claim>, CliError> {
    let image = place.image.as_ref().map(ToString::to_string);
    let (mut all, without) = claims(which).await.map_err(refusal)?;
    if let Some(name) = &place.claim {
        all.retain(|claim| claim.name == *name);
        if all.is_empty()
            && let Some(image) = image.clone()
        {
            all.push(Claim { name: name.clone(), image, pod: ().into() });
        }
    } else {
        for job in without {
            terminal::say(&format!(
                "CronJob {job} has no claim, so its runs are deleted with their pods; print it \
                 again with `firedrill manifests cronjob --claim NAME`"
            ));
        }
    }
    if let Some(image) = image {
        all.iter_mut().for_each(|claim| claim.image.clone_from(&image));
    }
    if all.is_empty() { Err(UsageError::NoClaim(which.namespace.clone()).into()) } else { Ok(all) }
}

fn refusal(Refused { why, help }: Refused) -> CliError {
    CliError::failed([why].into_iter().chain(help).collect::<Vec<_>>().join("; "))
}
