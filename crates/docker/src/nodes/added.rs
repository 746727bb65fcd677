//! The containers that appeared during a drill and became ready, and which of them crashed.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::discovery::discover::ContainerState;

/// A container that still exists this long after its end was not scaled away.
const REMOVAL_LIMIT: Duration = Duration::from_secs(2);

/// The containers, by ID.
#[derive(Debug, Default)]
pub(crate) struct Added(BTreeMap<String, Process>);

#[derive(Debug)]
struct Process {
    pid: i64,
    ended_at: Option<Instant>,
    has_crashed: bool,
}

impl Added {
    /// Notes that the container's current process is ready.
    pub fn insert(&mut self, state: &ContainerState) {
        self.0.insert(
            state.container.clone(),
            Process { pid: state.pid, ended_at: None, has_crashed: false },
        );
    }

    /// Whether its current process has been ready.
    pub fn contains(&self, state: &ContainerState) -> bool {
        self.0.get(&state.container).is_some_and(|process| process.pid == state.pid)
    }

    /// Returns when the process that was ready has crashed, the first time that this is certain.
    pub fn take_crash(&mut self, state: &ContainerState) -> Option<Instant> {
        let process =
            self.0.get_mut(&state.container).filter(|p| !p.has_crashed && p.pid != state.pid)?;
        let ended_at = *process.ended_at.get_or_insert_with(Instant::now);
        process.has_crashed =
            state.running || state.restarting || ended_at.elapsed() > REMOVAL_LIMIT;
        process.has_crashed.then_some(ended_at)
    }
}
