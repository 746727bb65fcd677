//! The arguments of `try`.

use std::path::PathBuf;

use clap::Args;

use super::Variation;
use super::steering::PermitArgs;

/// Arguments of `try`.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("tolerate_stalls", |arg| arg.hide(true)))]
pub struct TryArgs {
    /// Read the scenario from this file
    pub scenario: PathBuf,
    /// Keep the system running, and try again when the file is saved
    #[arg(long)]
    pub watch: bool,
    /// Overrides of the scenario.
    #[command(flatten)]
    pub variation: Variation,
    /// Keep the journal and the nodes' logs in DIR/.try
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub out: PathBuf,
    /// Windows and other drills.
    #[command(flatten)]
    pub permit: PermitArgs,
    /// Do not ask for confirmation before writing to a target that is not local
    #[arg(long, short)]
    pub yes: bool,
}
