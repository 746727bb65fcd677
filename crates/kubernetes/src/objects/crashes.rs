//! Whether a pod keeps crashing after a fault has ended it. Pure.

use std::time::Duration;

use tokio::time::Instant;

use crate::objects::pod::PodState;

/// A process that has run for this time has left its crash loop.
const STABLE_TIME: Duration = Duration::from_secs(10);

/// The ends of a node's processes since a fault last ended one.
#[derive(Debug, Default)]
pub(crate) struct Crashes {
    /// Whether a fault has ended the node.
    follows_fault: bool,
    /// Whether a process has ended by itself since then.
    has_crashed: bool,
    /// When the current process started.
    started_at: Option<Instant>,
}

/// The state of a pod after a fault.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Stability {
    /// It has not crashed, or no fault has ended it.
    Unsuspicious,
    /// A container has crashed, and does not run.
    Crashed,
    /// It runs again after a crash, and is stable if it still does at this time.
    StableAt(Instant),
}

impl Crashes {
    pub fn record_end_by_fault(&mut self) {
        *self = Crashes { follows_fault: true, ..Crashes::default() };
    }

    pub fn record_crash(&mut self) {
        self.has_crashed = true;
    }

    pub fn record_start(&mut self, at: Instant) {
        self.started_at = Some(at);
    }

    pub fn stability(&self, pod: &PodState) -> Stability {
        if !self.follows_fault || pod.uid.is_empty() || pod.terminating {
            return Stability::Unsuspicious;
        }
        let has_crashed_sidecar = pod.restarted.as_ref().is_some_and(|other| !other.running);
        if has_crashed_sidecar || self.has_crashed && !pod.container.running {
            return Stability::Crashed;
        }
        match self.started_at {
            Some(started_at) if self.has_crashed => Stability::StableAt(started_at + STABLE_TIME),
            _ => Stability::Unsuspicious,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crashes_after_a_fault_count() {
        let mut crashes = Crashes::default();
        let mut pod = PodState { uid: "u".into(), ..PodState::default() };
        crashes.record_crash();
        assert_eq!(crashes.stability(&pod), Stability::Unsuspicious, "no fault has ended it");
        crashes.record_end_by_fault();
        assert_eq!(crashes.stability(&pod), Stability::Unsuspicious, "it only starts slowly");
        crashes.record_crash();
        assert_eq!(crashes.stability(&pod), Stability::Crashed);
        let now = Instant::now();
        crashes.record_start(now);
        pod.container.running = true;
        assert_eq!(crashes.stability(&pod), Stability::StableAt(now + STABLE_TIME));
    }
}
