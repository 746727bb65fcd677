//! Pods that may become a node later: during a rollout, a Deployment starts a new pod before it deletes the old one.

use tokio::time::Instant;

use super::objects::Pod;
use super::pod::State;
use firedrill_check::history::{NodeEventKind, Noticed};

/// A pod that is not a node yet.
pub(super) struct Spare {
    pub pod: Pod,
    pub arrival: Arrival,
}

/// When the watch first saw each step of a spare pod's start. Its node's events get these times.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Arrival {
    placed: Option<Instant>,
    started: Option<Instant>,
    pub ready: Option<Instant>,
}

impl Arrival {
    pub fn updated(self, now: &State) -> Arrival {
        let first = |at: Option<Instant>, is: bool| is.then(|| at.unwrap_or_else(Instant::now));
        Arrival {
            placed: first(self.placed, !now.machine.is_empty()),
            started: first(self.started, !now.container.id.is_empty()),
            ready: first(self.ready, now.ready),
        }
    }

    /// Gives each event its time, and sorts them by it. Events that are not steps of the start happen now.
    pub fn timed(self, events: Vec<NodeEventKind>) -> Vec<(Instant, NodeEventKind)> {
        let now = Instant::now();
        let timed = events.into_iter().map(|kind| {
            let at = match kind {
                NodeEventKind::Noticed(Noticed::Placed(_)) => self.placed,
                NodeEventKind::Started => self.started,
                NodeEventKind::Noticed(Noticed::Ready) => self.ready,
                _ => None,
            };
            (at.unwrap_or(now), kind)
        });
        let mut timed: Vec<_> = timed.collect();
        timed.sort_by_key(|(at, _)| *at);
        timed
    }
}
