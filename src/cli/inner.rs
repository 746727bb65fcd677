//! Internal subcommands that firedrill starts itself: a node of the embedded store, a process guard, the watchdog.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::exit::Exit;
use super::{CliError, terminal};
use crate::drill::watchdog;
use crate::runtime::{self, Runtime};
use crate::{agent, store};

#[derive(Debug, Parser)]
#[command(name = "firedrill store", about = "Run a node of the embedded store")]
struct Store {
    #[command(flatten)]
    options: store::Options,
}

/// Runs a node of the embedded store until SIGTERM or SIGINT.
pub(super) fn store(args: Vec<OsString>) -> Result<Exit, CliError> {
    let Store { options } = Store::parse_from(with_name("firedrill store", args));
    // Nodes share a few processors, so a second thread costs more than it saves. Disk writes have their own thread.
    let runtime = Runtime::current_thread()?;
    runtime.block_on(async {
        let failed = |e: std::io::Error| CliError::Failed(format!("cannot handle signals: {e}"));
        let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let shutdown = CancellationToken::new();
        let told = shutdown.clone();
        runtime::spawn(async move {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            told.cancel();
        });
        store::serve(options, shutdown).await.map_err(|e| CliError::Invalid(e.to_string()))
    })?;
    Ok(Exit::Pass)
}

/// Replaces this process with another program that dies with the runner. Returns only on failure.
pub(super) fn guard(args: Vec<OsString>) -> Result<Exit, CliError> {
    Err(CliError::Failed(agent::process::guard(args).to_string()))
}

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
pub(super) fn watchdog(args: Vec<OsString>) -> Result<Exit, CliError> {
    let Watchdog { folder, lease_ms } = Watchdog::parse_from(with_name("firedrill watchdog", args));
    let left = watchdog::serve(&folder, Duration::from_millis(lease_ms))
        .map_err(|e| CliError::Failed(e.to_string()))?;
    for what in &left {
        terminal::say(&format!("not restored: {what}"));
    }
    if !left.is_empty() {
        let folder = folder.display();
        terminal::say(&format!("to try again: firedrill heal {folder}; or restore it by hand"));
    }
    Ok(if left.is_empty() { Exit::Pass } else { Exit::NotRestored })
}

pub(super) fn with_name(name: &str, args: Vec<OsString>) -> Vec<OsString> {
    std::iter::once(OsString::from(name)).chain(args).collect()
}
