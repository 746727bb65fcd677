//! `firedrill prune`: deletes the folders of old runs.

use jiff::Timestamp;

use super::history;
use crate::cli::args::runs::PruneArgs;
use crate::cli::error::worst;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_agent::tree;
use firedrill_report::{plain, plural};
use firedrill_runner::runs::{self, Protection, Retention};

/// Deletes the expired runs that nothing protects. An error with one does not stop the others.
pub fn prune(args: PruneArgs) -> Result<Exit, CliError> {
    let all = history::of_scenario(history::list(&args.runs.out)?, args.scenario.as_deref())?;
    let before =
        args.older_than.map(|age| Timestamp::now().checked_sub(age).unwrap_or(Timestamp::MIN));
    if let Some(time) = before {
        terminal::say(&format!("keeping the runs since {}", time.strftime("%Y-%m-%d %H:%M UTC")));
    }
    let verb = if args.dry_run { "would delete" } else { "deleted" };
    let mut deleted = 0;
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
                deleted += 1;
            }
            Err(e) => exit = worst(exit, Some(CliError::of(format!("cannot delete {name}"), e))),
        }
    }
    terminal::say(&format!("{verb} {deleted} of {}", plural(all.len(), "run")));
    Ok(exit)
}
