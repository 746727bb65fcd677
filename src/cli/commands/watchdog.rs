//! `firedrill watchdog`: reverts the changes of a runner that died, and reports in its place.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use crate::cli::{terminal, with_name};
use firedrill_core::runtime::Runtime;
use firedrill_runner::takeover;

#[derive(Debug, Parser)]
#[command(
    name = "firedrill watchdog",
    about = "Revert what a drill left behind when its runner dies"
)]
struct Watchdog {
    /// The run's folder
    folder: PathBuf,
    /// Heal after this time without a sign of life from the runner, in milliseconds
    #[arg(long)]
    lease_ms: u64,
}

/// Runs the watchdog until its run is over.
pub fn watchdog(args: Vec<OsString>) -> Exit {
    let Watchdog { folder, lease_ms } = Watchdog::parse_from(with_name("firedrill watchdog", args));
    let lease = Duration::from_millis(lease_ms);
    if takeover::watch(&crate::providers(), &folder, lease, terminal::say) {
        Exit::Pass
    } else {
        Exit::NotRestored
    }
}

/// Removes what the journal alone cannot.
pub fn remove_leftovers(file: &std::path::Path) -> Result<Exit, CliError> {
    let removed = Runtime::current_thread()?.block_on(crate::cli::runner().remove_leftovers(file));
    removed.map(|()| Exit::Pass).map_err(CliError::failed)
}
