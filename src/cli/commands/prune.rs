//! `firedrill prune`: deletes the folders of old runs, and the summaries of their suites.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use jiff::Timestamp;

use super::history;
use crate::cli::args::runs::PruneArgs;
use crate::cli::error::worst;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_host::tree;
use firedrill_report::json::Document;
use firedrill_report::{plain, plural};
use firedrill_runner::runs::{self, Protection, Retention};
use firedrill_suite::files::{SuiteFile, run_folder};
use firedrill_suite::results;

/// Deletes the expired runs that nothing protects. An error with one does not stop the others.
pub fn prune(args: PruneArgs) -> Result<Exit, CliError> {
    let all = history::of_scenario(history::list(&args.runs.out)?, args.scenario.as_deref())?;
    let before =
        args.older_than.map(|age| Timestamp::now().checked_sub(age).unwrap_or(Timestamp::MIN));
    if let Some(time) = before {
        terminal::say(&format!("keeping the runs since {}", time.strftime("%Y-%m-%d %H:%M UTC")));
    }
    let verb = if args.dry_run { "would delete" } else { "deleted" };
    let mut deleted = vec![];
    let mut exit = Exit::Pass;
    for (folder, protection) in runs::expired(&all, Retention { keep: args.keep, before }) {
        let name = plain(&folder.display().to_string());
        if let Some(protection) = protection {
            let reason = match protection {
                Protection::Running => "its drill may still be running",
                Protection::NotRestored => "it has something left to heal; see `firedrill heal`",
                Protection::Renamed => "its folder was renamed",
                Protection::NotOwn => "it is a link, or contains another run",
                Protection::LatestRun => "it is the latest run of its scenario",
                Protection::LatestPass => "it is the latest pass of its scenario",
            };
            terminal::say(&format!("kept {name}: {reason}"));
            continue;
        }
        // A part of a run would no longer count as one, and so stay for good.
        let delete = |()| if args.dry_run { Ok(()) } else { tree::remove(&folder).map(drop) };
        match tree::check_no_mounts(&folder).and_then(delete) {
            Ok(()) => {
                terminal::data(&format!("{verb} {name}\n"))?;
                deleted.push(folder);
            }
            Err(e) => exit = worst(exit, Some(CliError::of(format!("cannot delete {name}"), e))),
        }
    }
    for suite in expired_suites(&args, before, &deleted) {
        let name = plain(&suite.path.display().to_string());
        let result = if args.dry_run { Ok(()) } else { delete_suite(&suite) };
        match result {
            Ok(()) => terminal::data(&format!("{verb} {name}\n"))?,
            Err(e) => exit = worst(exit, Some(CliError::of(format!("cannot delete {name}"), e))),
        }
    }
    terminal::say(&format!("{verb} {} of {}", deleted.len(), plural(all.len(), "run")));
    Ok(exit)
}

/// The old suites of which no run remains, unless they have the latest result of a drill that had no folder.
fn expired_suites(
    args: &PruneArgs,
    before: Option<Timestamp>,
    deleted: &[PathBuf],
) -> Vec<SuiteFile> {
    let mut suites = SuiteFile::list(&args.runs.out);
    if suites.is_empty() {
        return suites;
    }
    let Ok(latest) = results::latest(std::slice::from_ref(&args.runs.out), &[]) else {
        return vec![];
    };
    // Without the latest file of a shard, the files of the other shards would report it as missing.
    let mut seen_shards = BTreeSet::new();
    suites.reverse();
    suites.retain(|suite| {
        let Ok(Document { runs, shard, .. }) = suite.read() else { return false };
        if shard.is_some_and(|shard| seen_shards.insert((shard.index, shard.drills.len()))) {
            return false;
        }
        if runs.iter().any(|run| run.run.is_none() && latest.runs.contains(run)) {
            return false;
        }
        let folders: Vec<PathBuf> =
            runs.iter().filter_map(|run| run_folder(run, &args.runs.out)).collect();
        // With a scenario, only the suites that have just lost their last run are concerned.
        let is_selected = args.scenario.is_none() || !folders.is_empty();
        let is_old = before.is_none_or(|time| suite.started_at < time);
        is_selected && is_old && folders.iter().all(|folder| deleted.contains(folder))
    });
    suites.reverse();
    suites
}

fn delete_suite(suite: &SuiteFile) -> std::io::Result<()> {
    match fs::remove_file(suite.page()) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => fs::remove_file(&suite.path),
    }
}
