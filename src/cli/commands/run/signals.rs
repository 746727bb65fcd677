//! Handles Ctrl-C, SIGTERM and SIGHUP. The first signal ends the drill, heals and reports; the second one stops
//! waiting.

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use crate::cli::{CliError, terminal};
use firedrill_core::runtime;
use firedrill_record::history::action::ActionKind;
use firedrill_runner::{Command, Controller, operator};

const FINISH_LIMIT: Duration = Duration::from_secs(1);

/// Turns signals into commands until the runtime ends. Must be called within a runtime. `finishes`: the first signal
/// is the regular end of the drill.
pub fn forward_to(controller: Controller, finishes: bool) -> Result<(), CliError> {
    forward_with(controller, finishes, "healing all faults, then reporting")
}

/// The same, with another message for the first signal.
pub fn forward_with(
    controller: Controller,
    mut finishes: bool,
    next_step: &'static str,
) -> Result<(), CliError> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(CliError::Signals)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(CliError::Signals)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(CliError::Signals)?;
    runtime::spawn(async move {
        loop {
            let name = tokio::select! {
                _ = interrupt.recv() => "Ctrl-C",
                _ = terminate.recv() => "SIGTERM",
                _ = hangup.recv() => "SIGHUP",
            };
            if std::mem::take(&mut finishes) && !controller.is_stopped() {
                terminal::say(&format!("{name}: {next_step}"));
                let user = operator::user();
                // Before the load has started, nothing takes the action.
                let finished =
                    tokio::time::timeout(FINISH_LIMIT, controller.act(ActionKind::Finish, &user));
                if !matches!(finished.await, Ok(Ok(()))) {
                    controller.send(Command::Stop);
                }
            } else if controller.is_stopped() {
                terminal::say(&format!("{name} again: exiting without waiting"));
                controller.send(Command::StopNow);
            } else {
                terminal::say(&format!("{name}: {next_step}; repeat to exit without waiting"));
                controller.send(Command::Stop);
            }
        }
    });
    Ok(())
}
