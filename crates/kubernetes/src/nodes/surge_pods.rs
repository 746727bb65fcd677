//! Pods that may become a node later: during a rollout, a Deployment starts a new pod before it deletes the old one.

use tokio::time::Instant;

use crate::objects::Pod;
use crate::objects::pod::PodState;
use firedrill_record::history::{NodeEventKind, Noticed};

/// A pod that is not a node yet.
pub(crate) struct SurgePod {
    pub pod: Pod,
    pub startup: StartupTimes,
}

/// When the watch first saw each step of a surge pod's start. Its node's events get these times.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StartupTimes {
    scheduled_at: Option<Instant>,
    started_at: Option<Instant>,
    pub ready_at: Option<Instant>,
}

impl StartupTimes {
    pub fn updated(self, current: &PodState) -> StartupTimes {
        let first = |at: Option<Instant>, has_happened: bool| {
            has_happened.then(|| at.unwrap_or_else(Instant::now))
        };
        StartupTimes {
            scheduled_at: first(self.scheduled_at, !current.machine.is_empty()),
            started_at: first(self.started_at, !current.container.id.is_empty()),
            ready_at: first(self.ready_at, current.ready),
        }
    }

    /// Gives each event its time, and sorts them by it. Events that are not steps of the start happen now.
    pub fn timed(self, events: Vec<NodeEventKind>) -> Vec<(Instant, NodeEventKind)> {
        let now = Instant::now();
        let timed = events.into_iter().map(|kind| {
            let at = match kind {
                NodeEventKind::Noticed(Noticed::Placed(_)) => self.scheduled_at,
                NodeEventKind::Started => self.started_at,
                NodeEventKind::Noticed(Noticed::Ready) => self.ready_at,
                _ => None,
            };
            (at.unwrap_or(now), kind)
        });
        let mut timed: Vec<_> = timed.collect();
        timed.sort_by_key(|(at, _)| *at);
        timed
    }
}
