//! Notices when the runner has stood still, and lets the next injection wait for the load.
//!
//! Without load, replicas catch up and queues drain. A fault at that moment would find nothing to lose.

use std::time::Duration;

use super::Drill;
use super::timeline::Timeline;
use firedrill_core::event::EventKind;
use firedrill_judge::{INJECTION_WAIT_MAX, MISSED_START};
use firedrill_record::history::{DelaySource, Time};

/// How long the load runs after a stall, before an injection. The lag of a replica is back after that time.
const UNDISTURBED: Duration = Duration::from_secs(1);

impl Drill {
    /// Call it at each turn of the schedule, which is more often than a stall is long.
    pub(super) fn notice_stall(&self, timeline: &mut Timeline) {
        let now = self.clock.now();
        let previous = std::mem::replace(&mut timeline.last_turn, now);
        if now.since(previous) > MISSED_START {
            timeline.stall_end = Some(now);
            // With a load, its engine records that.
            let sample = DelaySource::Runner.sample(previous, now, now.since(previous));
            if self.options.workload.is_none() {
                self.emit(EventKind::Sample(sample));
            }
        }
    }

    /// Lets a planned fault that is due wait, if there was a stall. That moves all later injections and heals equally.
    pub(super) fn wait_after_stall(&self, timeline: &mut Timeline, id: u32, due: Time) {
        let now = self.clock.now();
        let is_planned = self.options.workload.is_some() && !timeline.requested.contains_key(&id);
        let stall_end =
            timeline.stall_end.max(self.monitor.last_missed_start()).filter(|_| is_planned);
        let since = timeline
            .waits_after_stall
            .filter(|(waiting, _)| *waiting == id)
            .map_or(now, |(_, since)| since);
        let until = stall_end.map(|end| (end + UNDISTURBED).min(since + INJECTION_WAIT_MAX));
        let Some(until) = until.filter(|until| *until > now) else { return };
        if timeline.waits_after_stall.replace((id, since)) != Some((id, since)) {
            self.emit(EventKind::Postponed {
                id,
                why: "firedrill stood still, so the load runs for a moment first".into(),
            });
        }
        timeline.move_rest(due, until.since(due));
    }
}
