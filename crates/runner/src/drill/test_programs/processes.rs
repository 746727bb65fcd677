//! Ends the processes of a program.
//!
//! Invariant: all processes of a program have its *mark* in their environment, by which they are found and ended: on
//! this machine by the runner or the journal, and in a container by an [`ExitTrap`].

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::drill::context::Context;
use crate::drill::exit_trap::ExitTrap;
use crate::journal::Undo;
use firedrill_core::event::EventKind;
use firedrill_host::process::{self, Roster};
use firedrill_platform::{NodeCommand, Target};
use firedrill_record::history::test_programs::TestProgram;
use firedrill_record::inventory::NodeId;

/// How long a program may clean up after SIGINT.
pub(super) const CLEANUP_LIMIT: Duration = Duration::from_secs(10);
/// How long the processes of a program may take to die.
const KILL_LIMIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The variable that has the mark in a container.
const MARK: &str = "FIREDRILL_TEST_ID";

/// The processes of a program in one place.
pub(super) struct Processes {
    pub mark: String,
    /// The node in whose container they run. `None`: this machine.
    node: Option<NodeId>,
    target: Arc<dyn Target>,
    trap: Option<ExitTrap>,
}

impl Processes {
    /// Makes sure that they end even if the runner dies. Notes it if that is not possible.
    pub async fn prepare(
        context: &Context,
        target: Arc<dyn Target>,
        program: &TestProgram,
    ) -> Processes {
        let mark = format!("{}/{:016x}", context.run, rand::random::<u64>());
        let trap = match program.node.clone() {
            Some(node) => {
                // A process may fork during the first round.
                let script = format!("for round in 1 2; do {}; done", signal_script(&mark, "KILL"));
                let trap = ExitTrap::set(target.clone(), node, &script).await;
                trap.map(Some).map_err(|error| error.to_string())
            }
            None => {
                let undo = Undo::ReapProcesses { run: mark.clone() };
                let recorded = context.journal.as_ref().map(|journal| journal.before(undo));
                recorded.transpose().map(|_| None).map_err(|error| error.to_string())
            }
        };
        if let Err(why) = &trap {
            let note = format!("{} may outlast the drill: {why}", program.label());
            context.emit(EventKind::Note(note));
        }
        Processes { mark, node: program.node.clone(), target, trap: trap.ok().flatten() }
    }

    /// The variable that marks a process in a container.
    pub fn variable(&self) -> Option<(String, OsString)> {
        self.trap.as_ref().map(|_| (MARK.into(), (&self.mark).into()))
    }

    /// Sends SIGINT to all of them, as Ctrl-C does. Test runners catch that signal, and often not SIGTERM.
    pub async fn interrupt(&self) {
        let Some((node, containers)) = self.node.as_ref().zip(self.target.containers()) else {
            let roster = Roster::new(&self.mark, &[]);
            let signal = move || roster.members().iter().for_each(|one| one.signal(Signal::INT));
            return spawn_blocking(signal).await.unwrap_or_default();
        };
        let argv = ["sh".into(), "-c".into(), signal_script(&self.mark, "INT")];
        // They are killed in any case.
        let _ = containers.execute(node, NodeCommand::new(&argv, KILL_LIMIT)).await;
    }

    /// Waits until none is left on this machine. A shell may end before the program that it has started.
    pub async fn await_end(&self) {
        let is_left = || {
            let mark = self.mark.clone();
            spawn_blocking(move || !process::marked(&mark).is_empty())
        };
        while self.node.is_none() && is_left().await.unwrap_or_default() {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub async fn kill(self) {
        if let Some(trap) = self.trap {
            trap.trigger().await;
        } else if self.node.is_none() {
            let _ = spawn_blocking(move || process::reap(&self.mark, KILL_LIMIT)).await;
        }
    }
}

/// A script for any `sh` that sends a signal to the processes with a mark.
fn signal_script(mark: &str, signal: &str) -> String {
    format!(
        r#"for process in /proc/[0-9]*; do
            case "$(cat $process/environ)" in
                *{MARK}={mark}*) kill -s {signal} ${{process#/proc/}};;
            esac
        done"#
    )
}
