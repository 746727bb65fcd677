//! `firedrill prune`: deletes the folders of old runs.

use jiff::Timestamp;

use super::history;
use crate::cli::args::runs::PruneArgs;
use crate::cli::error::worst;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_report::{plain, plural};
use firedrill_runner::runs::{self, Protection, Retention};

/// Deletes the expired runs that nothing protects. An error with one does not stop the others.
pub fn prune(args: PruneArgs) -> Result<Exit, CliError> {
    let all = history::of_scenario(history::list(&args.runs.out)?, args.scenario.as_deref())?;
    let retention = Retention { keep: args.keep, older_than: args.older_than };
    let verb = if args.dry_run { "would delete" } else { "deleted" };
    let (mut deleted, mut exit) = (0, Exit::Pass);
    for (folder, protection) in runs::expired(&all, retention, Timestamp::now()) {
        let name = plain(&folder.display().to_string());
        if let Some(protection) = protection {
            let reason = match protection {
                Protection::Running => "its drill may still be running",
                Protection::NotRestored => "it has something left to heal; see `firedrill heal`",
                Protection::Renamed => "its folder was renamed",
                Protection::NotOwn => "it is a link, or contains another run",
            };
            terminal::say(&format!("kept {name}: {reason}"));
            continue;
        }
        match if args.dry_run { Ok(()) } else { std::fs::remove_dir_all(&folder) } {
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
