//! An *exit trap* is a shell in a node's container that runs a script when its input closes. The platform closes that
//! input when the runner dies, so the script needs neither the watchdog nor the journal.
//!
//! The shell reads the script from its input. In its arguments, a user's `pkill -f` or `pgrep -f` would match it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::error::GroupError;
use firedrill_core::runtime;
use firedrill_host::command::OutputSink;
use firedrill_platform::{NodeCommand, Target};
use firedrill_record::inventory::NodeId;
use firedrill_text::shell::shell_quote;

/// How long the shell may take to start, and to end.
const SHELL_LIMIT: Duration = Duration::from_secs(15);
/// Longer than any drill.
const LIFETIME: Duration = Duration::from_secs(30 * 86_400);
/// What the shell prints when the trap is set. An engine may print its own error instead.
const READY: &str = "trap-is-set";

/// A trap that is set. Dropping it runs the script.
#[derive(Debug)]
pub(super) struct ExitTrap {
    input: mpsc::UnboundedSender<String>,
    /// Returns the shell's error, if it has one.
    shell: AbortOnDropHandle<Option<String>>,
}

#[derive(Debug, Default)]
struct ReadySignal(Notify);

impl OutputSink for ReadySignal {
    fn write(&self, bytes: &[u8]) {
        if String::from_utf8_lossy(bytes).contains(READY) {
            self.0.notify_one();
        }
    }
}

impl ExitTrap {
    /// Starts the shell, and waits until it has set the trap.
    pub async fn set(
        target: Arc<dyn Target>,
        node: NodeId,
        script: &str,
    ) -> Result<ExitTrap, GroupError> {
        let (input, receiver) = mpsc::unbounded_channel();
        let script = shell_quote(script);
        let _ = input.send(format!("trap {script} EXIT; echo {READY}; exec >/dev/null 2>&1\n"));
        let ready = Arc::new(ReadySignal::default());
        // The trap is in a child, because a container runtime may kill the process that has lost its connection.
        let mut command = NodeCommand::new(&["sh", "-c", "sh; true"].map(String::from), LIFETIME);
        command.input = Some(receiver);
        command.sink = Some(ready.clone());
        let mut shell = AbortOnDropHandle::new(runtime::spawn(async move {
            let result = target.containers()?.execute(&node, command).await;
            result.err().map(|error| error.to_string())
        }));
        let error = tokio::select! {
            () = ready.0.notified() => return Ok(ExitTrap { input, shell }),
            result = &mut shell => result.ok().flatten(),
            () = sleep(SHELL_LIMIT) => None,
        };
        Err(GroupError::NoShell(error.unwrap_or("it does not answer".into())))
    }

    /// Runs the script now, and waits for it.
    pub async fn trigger(self) {
        self.end_with("exit\n").await;
    }

    /// Ends the shell without the script.
    pub async fn remove(self) {
        self.end_with("trap - EXIT; exit\n").await;
    }

    async fn end_with(self, line: &str) {
        // It may have ended with its container.
        let _ = self.input.send(line.into());
        let _ = timeout(SHELL_LIMIT, self.shell).await;
    }
}
