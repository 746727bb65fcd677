//! Decides whether the system is ready for the next fault: by the steady state, and by the guards.
//!
//! The *steady state* is the system's normal service: enough operations succeed, subscribers get their messages, and
//! chosen probes meet their limits. A *guard* is a limit of harm. It holds faults back, and aborts the drill if it is
//! exceeded for too long.

use std::time::Duration;

use humantime::format_duration;

use super::context::Context;
use super::guard::{self, Guard};
use super::members::LatestPoll;
use super::monitor::Monitor;
use super::pace::LoadRate;
use super::probe_guard::ProbeGuard;
use super::samples::{Samples, describe};
use super::{SteadyState, recovery};
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_core::status::{GuardStatus, OUTAGE_MIN};
use firedrill_judge::spec;
use firedrill_record::history::{Detail, FaultSpan, Steady, Time};
use firedrill_text::quantity::Ratio;

/// How much longer than a guard's `for` a fault waits, so that the guard itself can end the drill.
const MARGIN: Duration = Duration::from_secs(1);

/// When a system is ready for a fault, and when a drill does too much harm.
#[derive(Debug)]
pub struct Options {
    /// The steady state of the clients.
    pub steady: SteadyState,
    /// The probes that must meet their limits before the first fault.
    pub steady_probes: Vec<spec::Probe>,
    /// The conditions of the clients that abort the drill.
    pub guards: Vec<Guard>,
    /// The conditions of probes that abort the drill.
    pub probe_guards: Vec<ProbeGuard>,
    /// The `recovery` checks that the load waits for, if the system has not recovered by the end of the plan.
    pub recovery: Vec<spec::Recovery>,
    /// Whether they are defaults, which need no evidence for a pass.
    pub is_recovery_default: bool,
}

impl Options {
    /// The options of a drill without guards, which only needs this steady state.
    pub fn new(steady: SteadyState) -> Options {
        let (steady_probes, guards, probe_guards, recovery) = Default::default();
        Options {
            steady,
            steady_probes,
            guards,
            probe_guards,
            recovery,
            is_recovery_default: false,
        }
    }

    /// The limits for probes, each with the fields in which a user sets its figures.
    pub(super) fn probe_limits(&self) -> Vec<(&spec::Probe, &'static str)> {
        let guards = self.probe_guards.iter().map(|guard| &guard.limits);
        let guards = guards.map(|limits| (limits, "`above` or `below` to its guard"));
        let steady = self.steady_probes.iter();
        let steady = steady.map(|limits| (limits, "`at_most` or `at_least` in `steady_state`"));
        guards.chain(steady).collect()
    }
}

/// Applies the options to the measurements so far. It changes nothing.
pub(super) struct Readiness<'a> {
    pub options: &'a Options,
    /// Whether the drill has a workload. Otherwise, only probes observe the system.
    pub has_clients: bool,
    pub monitor: &'a Monitor,
    pub rate: &'a LoadRate<'a>,
    pub samples: &'a Samples,
    /// The polls of members that are a part of the steady state.
    pub members: &'a [LatestPoll],
}

impl Readiness<'_> {
    /// The number of operations that must return each second in the steady state.
    fn steady_rate(&self, now: Time) -> f64 {
        self.rate.planned(now, self.options.steady.window) * self.options.steady.rate.fraction()
    }

    /// Measures the steady state of the clients. Without clients, it holds.
    pub fn steady_load(&self, now: Time) -> Steady {
        let required = self.options.steady;
        if self.has_clients {
            self.monitor.steady(now, required.window, required.success, self.steady_rate(now))
        } else {
            Steady { from: now, to: now, success: Ratio::new(1.0), rate: 0.0, held: true }
        }
    }

    /// Compares the clients' figures with those of the steady state.
    pub fn describe_unsteady(&self, steady: &Steady) -> String {
        format!(
            "within {}, {} succeeded (expected {}), at {:.1} operations/s (expected {:.1})",
            format_duration(self.options.steady.window),
            steady.success.rounded(),
            self.options.steady.success,
            steady.rate,
            self.steady_rate(steady.to),
        )
    }

    /// Returns why a probe or a member does not meet the steady state. `changed`: the last injection or heal, which
    /// the probe has to show already.
    pub fn unsteady_probe(&self, changed: Option<Time>, now: Time) -> Option<String> {
        let member = self.members.iter().find_map(|poll| poll.objection(changed));
        let mut probes = self.options.steady_probes.iter();
        member.or_else(|| probes.find_map(|limits| self.missed_since(limits, changed, now)))
    }

    /// Returns why a probe does not meet these limits, or does not yet show the time after `changed`.
    pub fn missed_since(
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
    pub fn measured_window(&self) -> Duration {
        if self.has_clients { self.options.steady.window } else { Duration::ZERO }
    }

    /// Returns why a fault that is not the first one may not start now. `changed`: the last injection or heal.
    pub fn objection(&self, changed: Option<Time>, now: Time) -> Option<String> {
        self.guard_objection(now).or_else(|| {
            let why = self.options.steady.before_each.then(|| self.unsteady(changed, now))??;
            Some(format!("no steady state: {why}"))
        })
    }

    /// Returns why the subscribers are not served as they were before the first fault.
    pub fn unserved_subscribers(&self, now: Time) -> Option<String> {
        self.monitor.receipts.lock().objection(self.options.steady.window, now)
    }

    /// Returns why the load, the subscribers or a probe have no steady state. `changed`: the last injection or heal.
    pub fn unsteady(&self, changed: Option<Time>, now: Time) -> Option<String> {
        let steady = self.steady_load(now);
        let load = (!steady.held).then(|| self.describe_unsteady(&steady));
        load.or_else(|| self.unserved_subscribers(now))
            .or_else(|| self.unsteady_probe(changed, now))
    }

    /// Returns the first guard whose condition holds now, or which has no result.
    pub fn guard_objection(&self, now: Time) -> Option<String> {
        let rate = self.rate.planned(now, Duration::from_secs(1));
        guard::objection(&self.options.guards, self.monitor, rate, now).or_else(|| {
            let mut guards = self.options.probe_guards.iter();
            guards
                .find_map(|g| self.samples.with(&g.limits.name, |series| g.objection(series, now)))
        })
    }

    /// Fails if a guard aborts the drill. `counts_from`: the time from which the load counts.
    pub fn check_guards(&self, counts_from: Time, now: Time) -> Result<(), Abort> {
        let tripped =
            guard::tripped(&self.options.guards, self.monitor, counts_from, now).or_else(|| {
                let startup = self.options.steady.wait;
                let mut guards = self.options.probe_guards.iter();
                guards
                    .find_map(|g| self.samples.with(&g.limits.name, |s| g.tripped(s, now, startup)))
            });
        tripped.map_or(Ok(()), |guard| Err(Abort::Requested(guard)))
    }

    /// Returns how long a fault waits for the system to get ready.
    pub fn longest_wait(&self) -> Duration {
        let options = &self.options;
        let lag = if options.steady.before_each {
            let probes = options.steady_probes.iter();
            probes.map(|limits| self.samples.with(&limits.name, |series| series.lag())).max()
        } else {
            None
        };
        let guards = options.guards.iter().map(|guard| guard.window);
        let guards = guards.chain(options.probe_guards.iter().map(|guard| guard.length));
        guards
            .map(|length| length + MARGIN)
            .fold(options.steady.wait + lag.unwrap_or_default(), Duration::max)
    }

    /// Returns how much longer a `recovery` check allows, if the system has not recovered from these faults.
    /// `end`: the planned end of the load, once it has come.
    pub fn time_to_recover(
        &self,
        faults: &[&FaultSpan],
        end: Option<Time>,
        now: Time,
    ) -> Option<Duration> {
        let Options { recovery: checks, steady, .. } = self.options;
        recovery::remaining(checks, self.monitor, steady, faults, end, now)
    }

    /// Returns for how much longer a `recovery` check can use further successes, if it lacks them for a verdict.
    pub fn time_to_confirm(&self, faults: &[&FaultSpan], end: Time, now: Time) -> Option<Duration> {
        if self.options.is_recovery_default {
            return None;
        }
        recovery::time_to_confirm(&self.options.recovery, self.monitor, faults, end, now)
    }

    /// Whether a `recovery` check needs the outcome of operations that hang at the planned `end` of the load.
    pub fn has_hanging_operations(&self, faults: &[&FaultSpan], end: Time, now: Time) -> bool {
        recovery::has_hanging_operations(&self.options.recovery, self.monitor, faults, end, now)
    }

    /// For how long no operation has succeeded, if that is more than a usual pause. `None`: there are no clients.
    pub fn outage(&self, counts_from: Time, now: Time) -> Option<Duration> {
        let rate = self.rate.planned(now, Duration::from_secs(1));
        let pause = Duration::from_secs_f64(3.0 / rate.max(1e-3));
        let time = (now - self.monitor.lag()).since(self.monitor.last_success().max(counts_from));
        self.has_clients.then(|| if time > pause.max(OUTAGE_MIN) { time } else { Duration::ZERO })
    }

    /// The current figures of a load that has run for this time.
    pub fn progress(&self, elapsed: Duration) -> EventKind {
        if self.has_clients {
            EventKind::Progress(self.monitor.progress(elapsed))
        } else {
            EventKind::ProbeProgress { elapsed, latest: self.samples.latest() }
        }
    }

    /// The guards, for the people who steer a drill.
    pub fn guard_status(&self, now: Time) -> Vec<GuardStatus> {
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
                let good = match series.worst(limits).next_back() {
                    Some((_, value)) if bounds != "failing" => describe(limits, value),
                    _ => "ok".into(),
                };
                GuardStatus {
                    is_beyond: missed.is_some(),
                    value: missed.unwrap_or(format!("probe {}: {good}", limits.name)),
                    limit: format!("{bounds} for {}", format_duration(guard.length)),
                }
            })
        });
        of_clients.chain(of_probes).collect()
    }

    /// Records for how long each guard had no result since `counts_from`.
    pub fn record_guards(&self, context: &Context, counts_from: Time) {
        let now = context.now();
        let mut guards: Vec<_> = self.options.probe_guards.iter().collect();
        guards.sort_by_key(|guard| &guard.limits.name);
        guards.dedup_by_key(|guard| &guard.limits.name);
        for guard in guards {
            let name = &guard.limits.name;
            let unguarded =
                self.samples.with(name, |series| guard.unguarded(series, counts_from, now));
            context.emit(EventKind::Fact(Detail::Unguarded.fact(name, now, unguarded)));
        }
    }
}
