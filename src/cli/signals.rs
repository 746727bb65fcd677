//! Handles Ctrl-C, SIGTERM and SIGHUP. The first signal ends the drill, heals and reports; the second one stops
//! waiting.

use tokio::signal::unix::{SignalKind, signal};

use super::{CliError, terminal};
use firedrill_core::runtime;
use firedrill_runner::drill::Stop;

/// Starts to watch for signals until the runtime ends. Must be called within a runtime.
pub(super) fn watch() -> Result<Stop, CliError> {
    let stop = Stop::default();
    let failed = |e: std::io::Error| CliError::Failed(format!("cannot handle signals: {e}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(failed)?;
    let told = stop.clone();
    runtime::spawn(async move {
        loop {
            let name = tokio::select! {
                _ = interrupt.recv() => "Ctrl-C",
                _ = terminate.recv() => "SIGTERM",
                _ = hangup.recv() => "SIGHUP",
            };
            if told.soft.is_cancelled() {
                terminal::say(&format!("{name} again: exiting without waiting"));
                told.hard.cancel();
            } else {
                terminal::say(&format!(
                    "{name}: healing all faults, then reporting; repeat to exit without waiting"
                ));
                told.soft.cancel();
            }
        }
    });
    Ok(stop)
}
