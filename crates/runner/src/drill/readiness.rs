//! Decides whether the system is ready for the next fault: by the steady state, and by the guards.

use std::time::Duration;

use super::{Drill, guard};
use firedrill_judge::spec;
use firedrill_record::history::{Steady, Time};
use firedrill_record::quantity::Ratio;

/// How much longer than a guard's `for` a fault waits, so that the guard itself can end the drill.
const MARGIN: Duration = Duration::from_secs(1);

impl Drill {
    /// The number of operations that must return each second in the steady state.
    fn steady_rate(&self, now: Time) -> f64 {
        self.planned_rate(now, self.options.steady.window) * self.options.steady.rate.fraction()
    }

    /// Measures the steady state of the clients. Without clients, it holds.
    pub(super) fn steady_load(&self, now: Time) -> Steady {
        let required = self.options.steady;
        match self.options.workload {
            Some(_) => {
                self.monitor.steady(now, required.window, required.success, self.steady_rate(now))
            }
            None => Steady { from: now, to: now, success: Ratio::new(1.0), rate: 0.0, held: true },
        }
    }

    /// Compares the clients' figures with those of the steady state.
    pub(super) fn describe_unsteady(&self, steady: &Steady) -> String {
        format!(
            "within {}, {} succeeded (expected {}), at {:.1} operations/s (expected {:.1})",
            humantime::format_duration(self.options.steady.window),
            steady.success.rounded(),
            self.options.steady.success,
            steady.rate,
            self.steady_rate(steady.to),
        )
    }

    /// Returns why a probe or a member does not meet the steady state. `changed`: the last injection or heal, which
    /// the probe has to show already.
    pub(super) fn unsteady_probe(&self, changed: Option<Time>, now: Time) -> Option<String> {
        let member = self.steady_members.lock().iter().find_map(|poll| poll.objection(changed));
        let mut probes = self.options.steady_probes.iter();
        member.or_else(|| probes.find_map(|limits| self.missed_since(limits, changed, now)))
    }

    /// Returns why a probe does not meet these limits, or does not yet show the time after `changed`.
    pub(super) fn missed_since(
        &self,
        limits: &spec::Probe,
        changed: Option<Time>,
        now: Time,
    ) -> Option<String> {
        self.samples.with(&limits.name, |series| {
            let last = series.readings.last().map(|(at, _)| *at);
            let is_stale = changed.is_some_and(|changed| last < Some(changed + series.lag()));
            let stale =
                || format!("probe {} may still show the time before the last change", limits.name);
            series.missed(limits, now).or_else(|| is_stale.then(stale))
        })
    }

    /// How long clients must have worked for their steady state to be known.
    pub(super) fn measured_window(&self) -> Duration {
        self.options.workload.as_ref().map_or(Duration::ZERO, |_| self.options.steady.window)
    }

    /// Returns why a fault that is not the first one may not start now. `changed`: the last injection or heal.
    pub(super) fn objection(&self, changed: Option<Time>, now: Time) -> Option<String> {
        self.guard_objection(now).or_else(|| {
            let steady = self.options.steady.before_each.then(|| self.steady_load(now))?;
            let load = (!steady.held).then(|| self.describe_unsteady(&steady));
            let why = load.or_else(|| self.unsteady_probe(changed, now))?;
            Some(format!("no steady state: {why}"))
        })
    }

    /// Returns the first guard whose condition holds now, or which has no result.
    pub(super) fn guard_objection(&self, now: Time) -> Option<String> {
        let rate = self.planned_rate(now, Duration::from_secs(1));
        guard::objection(&self.options.guards, &self.monitor, rate, now).or_else(|| {
            let mut guards = self.options.probe_guards.iter();
            guards
                .find_map(|g| self.samples.with(&g.limits.name, |series| g.objection(series, now)))
        })
    }

    /// Returns why a guard aborts the drill, if one does. `counts_from`: the time from which the load counts.
    pub(super) fn tripped_guard(&self, counts_from: Time, now: Time) -> Option<String> {
        guard::tripped(&self.options.guards, &self.monitor, counts_from, now).or_else(|| {
            let startup = self.options.steady.wait;
            let mut guards = self.options.probe_guards.iter();
            guards.find_map(|g| self.samples.with(&g.limits.name, |s| g.tripped(s, now, startup)))
        })
    }

    /// Returns how long a fault waits for the system to get ready.
    pub(super) fn longest_wait(&self) -> Duration {
        let options = &self.options;
        let lags = options.steady_probes.iter().filter(|_| options.steady.before_each);
        let lag = lags.map(|limits| self.samples.with(&limits.name, |series| series.lag())).max();
        let guards = options.guards.iter().map(|guard| guard.window);
        let guards = guards.chain(options.probe_guards.iter().map(|guard| guard.length));
        guards
            .map(|length| length + MARGIN)
            .fold(options.steady.wait + lag.unwrap_or_default(), Duration::max)
    }
}
