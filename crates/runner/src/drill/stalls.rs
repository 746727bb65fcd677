//! Notices when the runner has stood still, and lets the next injection wait for the load.
//!
//! Without load, replicas catch up and queues drain. A fault at that moment would find nothing to lose.

use std::time::Duration;

use super::context::Context;
use super::monitor::Monitor;
use super::timeline::Timeline;
use firedrill_core::event::EventKind;
use firedrill_judge::{INJECTION_WAIT_MAX, MISSED_START};
use firedrill_record::history::{DelaySource, Time};

/// How long the load runs after a stall, before an injection. The lag of a replica is back after that time.
const UNDISTURBED: Duration = Duration::from_secs(1);

/// A *stall* is a time in which the runner did not run.
pub(super) struct Stalls<'a> {
    context: &'a Context,
    /// `None`: the drill has no load.
    monitor: Option<&'a Monitor>,
    /// When the schedule last ran.
    pub last_turn: Time,
    /// The end of the latest stall.
    stall_end: Option<Time>,
    /// The last fault that has waited after a stall, and since when.
    waiting: Option<(u32, Time)>,
}

impl<'a> Stalls<'a> {
    pub fn new(context: &'a Context, monitor: Option<&'a Monitor>, start: Time) -> Stalls<'a> {
        Stalls { context, monitor, last_turn: start, stall_end: None, waiting: None }
    }

    /// Call it at each turn of the schedule, which is more often than a stall is long.
    pub fn notice(&mut self) {
        let now = self.context.now();
        let previous = std::mem::replace(&mut self.last_turn, now);
        if now.since(previous) > MISSED_START {
            self.stall_end = Some(now);
            // With a load, its engine records that.
            let delay = DelaySource::Runner.fact(previous, now, now.since(previous));
            if self.monitor.is_none() {
                self.context.emit(EventKind::Fact(delay));
            }
        }
    }

    /// Lets a planned fault that is due wait, if there was a stall. That moves all later injections and heals equally.
    pub fn delay_fault(&mut self, timeline: &mut Timeline, id: u32, due: Time) {
        if timeline.is_requested(id) {
            return;
        }
        let Some(monitor) = self.monitor else { return };
        let now = self.context.now();
        let Some(stall_end) = self.stall_end.max(monitor.last_missed_start()) else { return };
        let since =
            self.waiting.filter(|(waiting, _)| *waiting == id).map_or(now, |(_, since)| since);
        let until = (stall_end + UNDISTURBED).min(since + INJECTION_WAIT_MAX);
        if until <= now {
            return;
        }
        if self.waiting.replace((id, since)) != Some((id, since)) {
            self.context.emit(EventKind::Postponed {
                id,
                why: "firedrill stood still, so the load runs for a moment first".into(),
            });
        }
        timeline.move_rest(due, until.since(due));
    }
}
