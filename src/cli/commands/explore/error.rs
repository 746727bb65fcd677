//! Why a search does not start, or ends early.

use std::path::PathBuf;

use crate::cli::CliError;
use firedrill_explore::{Exclusion, MergeError};
use firedrill_text::quantity::Span;
use firedrill_text::shell::quote_path;

/// An error in the user's input.
#[derive(Debug, thiserror::Error)]
pub enum ExploreError {
    #[error(
        "--jobs needs a new system for each trial, but this one or its data outlives a trial, or \
         it has fixed addresses"
    )]
    SharedSystem,
    #[error(
        "with --jobs, trials would share what `setup` and `teardown` change; use --shard on \
         several machines"
    )]
    SharedSetup,
    #[error(
        "this search injects faults into a running system; confirm it in a terminal, or add --yes"
    )]
    NotConfirmed,
    #[error("a trial takes at least {0}; raise --budget, or lower `explore.for` and `recover`")]
    BudgetTooShort(Span),
    #[error("{} has no search of this scenario, shard and seed; omit --resume", .0.display())]
    NothingToResume(PathBuf),
    #[error("cannot resume {}: {}; omit --resume to start again", .0.display(), .1)]
    NotResumable(PathBuf, MergeError),
    #[error("cannot merge {}: {}", .0.display(), .1)]
    NotMergeable(PathBuf, MergeError),
    #[error("{}: expected the folder of a search, or a folder that has some", .0.display())]
    NoSearch(PathBuf),
    #[error("{}: the file is missing, damaged or of a later version", .0.display())]
    Unreadable(PathBuf),
    #[error("a trial is not restored yet; first run `firedrill heal {}`", quote_path(.0))]
    NotRestored(PathBuf),
    #[error("the search in {} is still running", .0.display())]
    StillRunning(PathBuf),
}

impl From<ExploreError> for CliError {
    fn from(error: ExploreError) -> CliError {
        CliError::invalid(error)
    }
}

/// Why a search ends before its budget does.
#[derive(Debug, thiserror::Error)]
pub enum Stop {
    #[error("the search is still running, or its process was killed")]
    Unfinished,
    #[error("interrupted; --resume continues")]
    Interrupted,
    #[error("{0}")]
    Refused(String),
    #[error("the running system did not survive the last trial; check it before you use --resume")]
    Failed,
    #[error("the running system may not be healthy; check it before you use --resume")]
    Unhealthy,
    #[error("this machine was too busy to see whether the running system survived; lower `rate`")]
    Busy,
    #[error("{0} has exited, so its group is degraded already; start or remove that container")]
    Degraded(String),
    #[error("{0} trials in a row ended before their first fault")]
    NeverStarts(usize),
    #[error("a trial was not restored; run `firedrill heal`")]
    NotRestored,
    #[error("the scenario's file has changed")]
    FileChanged,
    #[error("the nodes have changed, so the next trial is not safe: {0}")]
    NodesChanged(Exclusion),
    #[error("the process of a trial ended without a result: {0}")]
    NoResult(String),
}
