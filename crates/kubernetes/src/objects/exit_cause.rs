//! Determines why a node's process ended: because of a fault, because the cluster restarted it after a fault, or by
//! itself. Pure.
//!
//! If the cluster restarts a container that did not answer while it was paused, the node did not die by itself.

use tokio::time::Instant;

use crate::objects::pod::PodState;
use firedrill_record::history::{NodeEventKind, Noticed};

/// The faults that may end a node's process.
#[derive(Debug, Default)]
pub(crate) struct ExitCauses {
    /// The uid of the pod that was deleted last, or the id of the container that was killed last. The end of any
    /// other one is not caused by firedrill, even if the cluster reports it late.
    terminated_id: String,
    /// The container that was paused last.
    paused_id: String,
    /// The time until which the cluster may still end that container because of the pause. `None` during the pause.
    restart_deadline: Option<Instant>,
}

impl ExitCauses {
    /// Call this before ending a pod or container.
    pub fn expect_termination(&mut self, id: &str) {
        self.terminated_id = id.to_string();
    }

    /// Call this if the pod or container will not end after all.
    pub fn cancel_termination(&mut self) {
        self.terminated_id.clear();
    }

    /// Call this before pausing a container.
    pub fn record_pause(&mut self, container: &str) {
        self.paused_id = container.to_string();
        self.restart_deadline = None;
    }

    /// Call this before continuing the container. `restart_deadline` is when it will have ended if the cluster sent
    /// SIGTERM during the pause.
    pub fn record_resume(&mut self, restart_deadline: Instant) {
        self.restart_deadline = Some(restart_deadline);
    }

    /// The event for the end of the process in `before`. `current` is the state of the same or of the new pod.
    pub fn classify(&self, before: &PodState, current: &PodState, at: Instant) -> NodeEventKind {
        let same_pod = before.uid == current.uid;
        let cause = if same_pod {
            current.container.reason.exit_cause()
        } else {
            format!("pod {} is gone", before.pod)
        };
        let is_affected =
            |id: &String| !id.is_empty() && [&before.uid, &before.container.id].contains(&id);
        let in_time = self.restart_deadline.is_none_or(|restart_deadline| at < restart_deadline);
        match () {
            () if is_affected(&self.terminated_id) => NodeEventKind::Ended(cause),
            // Only the cluster's liveness probe ends a paused process in this way.
            () if same_pod
                && is_affected(&self.paused_id)
                && in_time
                && current.container.may_be_liveness_kill() =>
            {
                NodeEventKind::Noticed(Noticed::Restarted(cause))
            }
            () => NodeEventKind::Died(cause),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::objects::container_status::StatusReason;
    use crate::objects::pod::Container;

    fn state(uid: &str, container: &str) -> PodState {
        let container = Container {
            id: container.into(),
            has_liveness_probe: true,
            exit_was_requested: true,
            reason: StatusReason::Signaled { signal: 9, detail: String::new() },
            ..Container::default()
        };
        PodState { uid: uid.into(), container, ..PodState::default() }
    }

    fn classify_now(causes: &ExitCauses, before: &PodState, current: &PodState) -> NodeEventKind {
        causes.classify(before, current, Instant::now())
    }

    #[test]
    fn only_the_killed_process_counts_as_ended() {
        let mut causes = ExitCauses::default();
        let died = NodeEventKind::Died("signal 9".into());
        let [first, second, third] = ["c1", "c2", "c3"].map(|id| state("p1", id));
        assert_eq!(classify_now(&causes, &first, &second), died);
        causes.expect_termination("c1");
        assert_eq!(classify_now(&causes, &first, &second), NodeEventKind::Ended("signal 9".into()));
        assert_eq!(classify_now(&causes, &second, &third), died);
        // A pod was deleted while its container was down, so no event reported its end.
        causes.expect_termination("p1");
        assert_eq!(classify_now(&causes, &state("p2", "c4"), &state("p2", "c5")), died);
        assert!(matches!(
            classify_now(&causes, &third, &state("p2", "c4")),
            NodeEventKind::Ended(_)
        ));
        causes.cancel_termination();
        assert!(matches!(
            classify_now(&causes, &third, &state("p2", "c4")),
            NodeEventKind::Died(_)
        ));
    }

    #[test]
    fn restart_after_a_pause_is_not_a_death() {
        let mut causes = ExitCauses::default();
        let paused_id = state("p1", "c1");
        let next = state("p1", "c2");
        let restarted = NodeEventKind::Noticed(Noticed::Restarted("signal 9".into()));
        causes.record_pause("c1");
        assert_eq!(classify_now(&causes, &paused_id, &next), restarted);
        assert!(matches!(classify_now(&causes, &next, &state("p1", "c3")), NodeEventKind::Died(_)));
        // After a SIGTERM during the pause, the process ends when it continues.
        causes.record_resume(Instant::now() + Duration::from_secs(9));
        assert_eq!(classify_now(&causes, &paused_id, &next), restarted);
        let mut crashed = next.clone();
        crashed.container.exit_was_requested = false;
        assert!(matches!(classify_now(&causes, &paused_id, &crashed), NodeEventKind::Died(_)));
        causes.record_resume(Instant::now());
        assert!(matches!(classify_now(&causes, &paused_id, &next), NodeEventKind::Died(_)));
    }
}
