//! `firedrill store`: a node of the embedded store.

use std::ffi::OsString;

use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::cli::CliError;
use crate::cli::exit::Exit;
use crate::cli::with_name;
use firedrill_core::runtime::{self, Runtime};
use firedrill_store as store;

#[derive(Debug, Parser)]
#[command(name = "firedrill store", about = "Run a node of the embedded store")]
struct Store {
    #[command(flatten)]
    options: store::Options,
}

/// Runs a node of the embedded store until SIGTERM or SIGINT.
pub fn store(args: Vec<OsString>) -> Result<Exit, CliError> {
    let Store { options } = Store::parse_from(with_name("firedrill store", args));
    // Nodes share a few processors, so a second thread costs more than it saves. Disk writes have their own thread.
    let runtime = Runtime::current_thread()?;
    runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate()).map_err(CliError::Signals)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(CliError::Signals)?;
        let shutdown = CancellationToken::new();
        let trigger = shutdown.clone();
        runtime::spawn(async move {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            trigger.cancel();
        });
        store::serve(options, shutdown).await.map_err(CliError::invalid)
    })?;
    Ok(Exit::Pass)
}
