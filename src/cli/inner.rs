//! Internal subcommands that firedrill starts itself: a node of the embedded store, and a process guard.

use std::ffi::OsString;

use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::CliError;
use super::exit::Exit;
use firedrill_agent as agent;
use firedrill_core::runtime::{self, Runtime};
use firedrill_store as store;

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

pub(super) fn with_name(name: &str, args: Vec<OsString>) -> Vec<OsString> {
    std::iter::once(OsString::from(name)).chain(args).collect()
}
