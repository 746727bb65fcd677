//! Determines why a node's process ended: because of a fault, because the cluster restarted it after a fault, or by
//! itself. Pure.

use tokio::time::Instant;

use super::pod::State;
use firedrill_check::history::{NodeEventKind, Noticed};

/// The faults that may end a node's process.
#[derive(Debug, Default)]
pub(super) struct Causes {
    /// The uid of the pod that was deleted last, or the id of the container that was killed last. The end of any
    /// other one is not caused by firedrill, even if the cluster reports it late.
    meant: String,
    /// The container that was paused last.
    hung: String,
    /// The time until which the cluster may still end that container because of the pause. `None` during the pause.
    until: Option<Instant>,
}

impl Causes {
    /// Call this before ending a pod or container.
    pub fn means(&mut self, id: &str) {
        self.meant = id.to_string();
    }

    /// Call this if the pod or container will not end after all.
    pub fn spares(&mut self) {
        self.meant.clear();
    }

    /// Call this before pausing a container.
    pub fn halts(&mut self, container: &str) {
        (self.hung, self.until) = (container.to_string(), None);
    }

    /// Call this before continuing the container. `until` is when it will have ended if the cluster sent SIGTERM
    /// during the pause.
    pub fn lets_go_on(&mut self, until: Instant) {
        self.until = Some(until);
    }

    /// The event for the end of the process in `before`. `now` is the state of the same or of the new pod.
    pub fn tell(&self, before: &State, now: &State, at: Instant) -> NodeEventKind {
        let same_pod = before.uid == now.uid;
        let how = match same_pod {
            true => now.container.how(),
            false => format!("pod {} is gone", before.pod),
        };
        let is = |id: &String| !id.is_empty() && [&before.uid, &before.container.id].contains(&id);
        let in_time = self.until.is_none_or(|until| at < until);
        match () {
            () if is(&self.meant) => NodeEventKind::Ended(how),
            // Only the cluster's liveness probe ends a paused process in this way.
            () if same_pod
                && is(&self.hung)
                && in_time
                && now.container.may_be_probed_to_death() =>
            {
                NodeEventKind::Noticed(Noticed::Restarted(how))
            }
            () => NodeEventKind::Died(how),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::pod::Container;
    use super::*;

    fn state(uid: &str, container: &str) -> State {
        let container = Container {
            id: container.into(),
            probed: true,
            asked_to_end: true,
            why: "ended by signal 9".into(),
            ..Container::default()
        };
        State { uid: uid.into(), container, ..State::default() }
    }

    fn told(causes: &Causes, before: &State, now: &State) -> NodeEventKind {
        causes.tell(before, now, Instant::now())
    }

    #[test]
    fn only_the_killed_process_counts_as_ended() {
        let (mut causes, died) = (Causes::default(), NodeEventKind::Died("signal 9".into()));
        let [first, second, third] = ["c1", "c2", "c3"].map(|id| state("p1", id));
        assert_eq!(told(&causes, &first, &second), died);
        causes.means("c1");
        assert_eq!(told(&causes, &first, &second), NodeEventKind::Ended("signal 9".into()));
        assert_eq!(told(&causes, &second, &third), died);
        // A pod was deleted while its container was down, so no event reported its end.
        causes.means("p1");
        assert_eq!(told(&causes, &state("p2", "c4"), &state("p2", "c5")), died);
        assert!(matches!(told(&causes, &third, &state("p2", "c4")), NodeEventKind::Ended(_)));
        causes.spares();
        assert!(matches!(told(&causes, &third, &state("p2", "c4")), NodeEventKind::Died(_)));
    }

    #[test]
    fn restart_after_a_pause_is_not_a_death() {
        let mut causes = Causes::default();
        let (hung, next) = (state("p1", "c1"), state("p1", "c2"));
        let answer = NodeEventKind::Noticed(Noticed::Restarted("signal 9".into()));
        causes.halts("c1");
        assert_eq!(told(&causes, &hung, &next), answer);
        assert!(matches!(told(&causes, &next, &state("p1", "c3")), NodeEventKind::Died(_)));
        // After a SIGTERM during the pause, the process ends when it continues.
        causes.lets_go_on(Instant::now() + Duration::from_secs(9));
        assert_eq!(told(&causes, &hung, &next), answer);
        let mut crashed = next.clone();
        crashed.container.asked_to_end = false;
        assert!(matches!(told(&causes, &hung, &crashed), NodeEventKind::Died(_)));
        causes.lets_go_on(Instant::now());
        assert!(matches!(told(&causes, &hung, &next), NodeEventKind::Died(_)));
    }
}
