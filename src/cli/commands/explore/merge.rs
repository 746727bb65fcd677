//! `firedrill explore --merge`: combines the shards of a search.

use std::path::Path;

use super::error::ExploreError;
use super::folder::{self, Folder};
use crate::cli::CliError;
use crate::cli::args::explore::ExploreArgs;
use firedrill_explore::Exploration;
use firedrill_runner::folder::relative;

/// Writes the combined result to a new folder. Its links lead to the runs in the shards' folders.
pub fn merge(args: &ExploreArgs) -> Result<(Folder, Exploration), CliError> {
    let mut merged: Option<Exploration> = None;
    for argument in &args.merge {
        let paths = folder::list(argument);
        if paths.is_empty() {
            return Err(ExploreError::NoSearch(argument.clone()).into());
        }
        for path in paths {
            let mut shard = folder::read(&path)?;
            // A pattern of the shell also matches the result of an earlier merge.
            if std::mem::replace(&mut shard.is_merged, true) {
                continue;
            }
            let prefix =
                Path::new("..").join(relative(&path, &args.out.join("search")).unwrap_or_default());
            let of_trials = shard.trials.iter_mut().map(|trial| &mut trial.folder);
            for folder in
                of_trials.chain(shard.findings.iter_mut().map(|finding| &mut finding.folder))
            {
                *folder = prefix.join(&folder).display().to_string();
            }
            match &mut merged {
                Some(all) => {
                    all.merge(shard).map_err(|error| ExploreError::NotMergeable(path, error))?
                }
                None => merged = Some(shard),
            }
        }
    }
    let merged = merged.ok_or_else(|| ExploreError::NoSearch(args.merge[0].clone()))?;
    let mut folder = Folder::create(&args.out, &merged.scenario)?;
    folder.save(&merged)?;
    Ok((folder, merged))
}
