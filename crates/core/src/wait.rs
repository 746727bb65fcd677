//! Shows the user what a drill is waiting for, and why that has not happened yet.
//!
//! The caller of a wait knows its subject and its limit, but the attempts are made many calls deeper. So both sides
//! share a value of their task.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

/// The target of these lines in the log. The terminal shows it by default.
pub const LOG_TARGET: &str = "firedrill::wait";
/// A shorter wait is not shown.
const QUIET: Duration = Duration::from_secs(5);
/// How often a wait is shown again.
const PERIOD: Duration = Duration::from_secs(15);
const ADVICE: &str = "; if it only needs more time, set the target's `ready.timeout` above";

tokio::task_local! {
    static REASON: Reason;
}

/// Why a wait has not ended yet. Other threads can set it.
#[derive(Debug, Clone, Default)]
pub struct Reason(Arc<Mutex<String>>);

impl Reason {
    /// That of the enclosing [`announce`]. Without one, it is never shown.
    pub fn current() -> Reason {
        REASON.try_with(Reason::clone).unwrap_or_default()
    }

    /// Replaces it.
    pub fn set(&self, reason: impl Display) {
        *self.0.lock() = format!(": {reason}").replace(char::is_control, " ");
    }
}

/// Reports the error of an attempt to the enclosing [`announce`].
pub fn report(error: impl Display) {
    Reason::current().set(error);
}

/// Waits for a future. If that takes long, logs `subject` with the last error that the future has [reported](report).
pub fn announce<F: Future>(subject: String, future: F) -> impl Future<Output = F::Output> {
    let reason = Reason::default();
    let mut future = Box::pin(REASON.scope(reason.clone(), future));
    async move {
        let started_at = Instant::now();
        let mut due = started_at + QUIET;
        loop {
            if let Ok(output) = timeout_at(due, &mut future).await {
                return output;
            }
            let seconds = started_at.elapsed().as_secs();
            let reason = reason.0.lock().clone();
            tracing::info!(target: LOG_TARGET, "waiting for {subject} ({seconds}s){reason}");
            due = Instant::now() + PERIOD;
        }
    }
}

/// How clients wait for the system before the load.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReadyWait {
    /// The target's `ready.timeout`.
    pub timeout: Duration,
    /// Whether a person is testing the scenario with `firedrill try`. An answer that suggests a mistake in it then ends
    /// a wait soon, although a system that is still starting may give the same answer.
    pub is_tryout: bool,
}

impl ReadyWait {
    /// How long a client with this minimum waits.
    pub fn limit(self, minimum: Duration) -> Duration {
        minimum.max(self.timeout)
    }
}

/// The end of the message about a wait that has run out after this time.
pub fn advice(limit: &Duration) -> String {
    format!("{ADVICE} {limit:?}")
}

/// The message about a wait that has failed after a node's death. More time would not help.
pub fn after_death(node: impl Display, failure: &str, error: impl Display) -> String {
    format!("node {node} has died: {}\n  after that, {}", failure.trim_end(), without_advice(error))
}

/// The same for a node that keeps dying. Each line of its `log` starts with a line break.
pub fn after_crash_loop(node: impl Display, log: &str, error: impl Display) -> String {
    let error = without_advice(error);
    format!("node {node} keeps crashing; the end of its log:{log}\n  after that, {error}")
}

fn without_advice(error: impl Display) -> String {
    error.to_string().split(ADVICE).next().unwrap_or_default().into()
}
