//! Handles Ctrl-C, SIGTERM and SIGHUP. The first signal ends the drill, heals and reports; the second one stops
//! waiting.

use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::AbortHandle;

use crate::cli::{CliError, terminal};
use firedrill_core::runtime;
use firedrill_record::history::action::ActionKind;
use firedrill_runner::{Command, Controller, operator};

const FINISH_LIMIT: Duration = Duration::from_secs(1);

/// Receives the signals that end a drill. Each instance gets all of them.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Signals {
    /// Must be called within a runtime.
    pub fn listen() -> Result<Signals, CliError> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt()).map_err(CliError::Signals)?,
            terminate: signal(SignalKind::terminate()).map_err(CliError::Signals)?,
            hangup: signal(SignalKind::hangup()).map_err(CliError::Signals)?,
        })
    }

    /// Waits for a signal, and returns its name.
    pub async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "Ctrl-C",
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.hangup.recv() => "SIGHUP",
        }
    }
}

/// Turns signals into commands until the runtime ends, or the returned task is aborted. Must be called within a
/// runtime. `finishes`: the first signal is the regular end of the drill.
pub fn forward_to(controller: Controller, finishes: bool) -> Result<AbortHandle, CliError> {
    forward_with(controller, finishes, "healing all faults, then reporting")
}

/// The same, with another message for the first signal.
pub fn forward_with(
    controller: Controller,
    mut finishes: bool,
    next_step: &'static str,
) -> Result<AbortHandle, CliError> {
    let mut signals = Signals::listen()?;
    let task = runtime::spawn(async move {
        loop {
            let name = signals.next().await;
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
    Ok(task.abort_handle())
}
