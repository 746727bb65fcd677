//! Describes the plan and the guards for the people who steer a drill.

use std::time::Duration;

use humantime::format_duration;

use super::Drill;
use super::samples::describe;
use super::timeline::Timeline;
use firedrill_core::status::{GuardStatus, Next, OUTAGE_MIN, Status};
use firedrill_record::history::Time;

impl Drill {
    pub(super) fn status(&self, timeline: &Timeline) -> Status {
        let now = self.clock.now();
        let next = timeline.pending.iter().find(|f| !timeline.requested.contains_key(&f.id));
        let next = next.map(|fault| {
            let blocked = timeline.blocked.clone().filter(|(id, ..)| *id == fault.id);
            let due_in = fault.at.saturating_sub(timeline.elapsed(now));
            let gate = fault.gate.as_ref().map(|gate| format!("needs {}", gate.condition));
            Next { fault: fault.id, due_in, waits: blocked.map(|(_, why, _)| why).or(gate) }
        });
        let outage = self.options.workload.as_ref().map(|_| {
            let pause = Duration::from_secs_f64(
                3.0 / self.planned_rate(now, Duration::from_secs(1)).max(1e-3),
            );
            let time = (now - self.monitor.lag())
                .since(self.monitor.last_success().max(timeline.counts_from));
            if time > pause.max(OUTAGE_MIN) { time } else { Duration::ZERO }
        });
        Status {
            is_held: timeline.held_since.is_some(),
            is_open_ended: timeline.is_open_ended,
            next,
            heals: timeline.heal_times().map(|(at, id)| (id, at.since(now))).collect(),
            outage,
            guards: self.guard_status(now),
        }
    }

    fn guard_status(&self, now: Time) -> Vec<GuardStatus> {
        let of_clients = self.options.guards.iter().map(|guard| {
            let seen = self.monitor.over_last(now, guard.window).success().unwrap_or_default();
            GuardStatus {
                value: format!("availability {}", seen.rounded()),
                limit: format!(
                    "below {} for {}",
                    guard.availability,
                    format_duration(guard.window)
                ),
                is_beyond: seen < guard.availability,
            }
        });
        let of_probes = self.options.probe_guards.iter().map(|guard| {
            let limits = &guard.limits;
            let bounds = [("above", limits.at_most), ("below", limits.at_least)].into_iter();
            let bounds: Vec<_> =
                bounds.filter_map(|(word, at)| Some(format!("{word} {}", at?))).collect();
            let bounds = if bounds.is_empty() { "failing".into() } else { bounds.join(" or ") };
            self.samples.with(&limits.name, |series| {
                let missed = series.missed(limits, now);
                let latest = series.worst(limits).next_back().filter(|_| bounds != "failing");
                let good = latest.map_or("ok".into(), |(_, value)| describe(limits, value));
                GuardStatus {
                    is_beyond: missed.is_some(),
                    value: missed.unwrap_or(format!("probe {}: {good}", limits.name)),
                    limit: format!("{bounds} for {}", format_duration(guard.length)),
                }
            })
        });
        of_clients.chain(of_probes).collect()
    }
}
