//! The arguments of `explore`.

use std::path::PathBuf;

use clap::Args;

use super::Variation;
use super::steering::PermitArgs;
use firedrill_explore::Shard;
use firedrill_text::quantity::Span;

/// Arguments of `explore`.
#[derive(Debug, Clone, Args)]
pub struct ExploreArgs {
    /// Take the target, the workload and the checks from this file
    #[arg(required_unless_present = "merge")]
    pub scenario: Option<PathBuf>,
    /// Start only trials that are expected to end within this time
    #[arg(long, value_name = "DURATION", default_value = "30m")]
    pub budget: Span,
    /// Run at most N trials
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub trials: Option<u32>,
    /// Stop searching at the first failure, and only shrink it
    #[arg(long)]
    pub fail_fast: bool,
    /// Run up to N trials side by side, while this machine has spare capacity
    #[arg(long, short, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Run only part I of N, counted from 0 or from 1; the default seed is then 0
    #[arg(long, value_name = "I/N")]
    pub shard: Option<Shard>,
    /// Continue the latest search of this scenario and shard, with a new budget
    #[arg(long)]
    pub resume: bool,
    /// List the single faults, without injecting any
    #[arg(long, conflicts_with = "resume")]
    pub dry_run: bool,
    /// Combine the searches in these folders into one result
    #[arg(long, value_name = "DIR", num_args = 1..)]
    #[arg(conflicts_with_all = ["scenario", "resume", "shard", "dry_run"])]
    pub merge: Vec<PathBuf>,
    /// Overrides of the scenario.
    #[command(flatten)]
    pub variation: Variation,
    /// Create the folder of the search in DIR
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub out: PathBuf,
    /// Write a JUnit report with a case for each finding to FILE
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write the same cases as JSON to FILE
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Windows and other drills.
    #[command(flatten)]
    pub permit: PermitArgs,
    /// Do not ask for confirmation; required to explore a running system without a terminal
    #[arg(long, short)]
    pub yes: bool,
}
