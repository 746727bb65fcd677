//! Turns a schedule into overrides of the scenario, so that `firedrill run --set` repeats each trial.

use std::time::Duration;

use serde_json::{Value, json};

use crate::checks::{after_outage, limit};
use crate::{Schedule, Space};
use firedrill_scenario::{Scenario, flow_yaml};
use firedrill_text::quantity::Span;

/// The time for the clients to start, before the window of the steady state.
const WARM_UP: Duration = Duration::from_secs(1);

/// The overrides that remove a scenario's own faults.
pub fn without_faults() -> Vec<(String, String)> {
    [("faults", "[]"), ("duration", "null")].map(|(path, value)| (path.into(), value.into())).into()
}

impl Space<'_> {
    /// The entries of `faults`.
    pub(crate) fn faults(&self, schedule: &Schedule) -> Value {
        let Scenario { steady_state, checks, .. } = self.scenario;
        let longest = checks.iter().filter_map(|check| limit(check)).map(|(limit, _)| limit).max();
        let timeout =
            Span(steady_state.wait.0 + steady_state.window.0 + longest.unwrap_or_default());
        let mut end = steady_state.window.0 + WARM_UP;
        let mut previous = None;
        let mut entries = vec![];
        for step in &schedule.steps {
            let mut entry =
                json!({"for": step.length, "inject": self.matrix.cells[step.cell].inject});
            match previous.replace(step.length.0) {
                Some(_) if !step.overlaps => {
                    (entry["after"], entry["timeout"]) = ("previous".into(), json!(timeout))
                }
                previous => {
                    end -= step.length.0.min(previous.unwrap_or_default()) / 2;
                    entry["at"] = json!(Span(end));
                }
            }
            end += step.length.0;
            entries.push(entry);
        }
        entries.into()
    }

    /// The paths and values that give the scenario the faults of a trial.
    pub fn overrides(&self, schedule: &Schedule) -> Vec<(String, String)> {
        let Scenario { steady_state, recover, checks, workload, .. } = self.scenario;
        // Without a fault, the load lasts as long as with one.
        let load = steady_state.window.0 + WARM_UP + self.lengths.high.0 + recover.0;
        let load = workload.as_ref().map_or(load, |workload| load.max(workload.rate.length()));
        // A `duration` would end a program before its result.
        let has_duration =
            schedule.steps.is_empty() && self.scenario.tests.iter().all(|test| test.repeat);
        let duration = if has_duration { Span(load).to_string() } else { "null".into() };
        let mut set = vec![
            ("faults".into(), flow_yaml(&self.faults(schedule))),
            ("duration".into(), duration),
        ];
        if self.expects_outage(schedule) {
            set.extend(checks.iter().enumerate().filter_map(|(index, check)| {
                let (field, value) = after_outage(check)?;
                Some((format!("checks.{index}.{}.{field}", check.name()), value.into()))
            }));
        }
        // Otherwise one hanging member and one fault would take the majority.
        if !self.support.is_fresh && steady_state.members.is_none() {
            set.push(("steady_state.members".into(), "true".into()));
        }
        // An average over a short trial can hide an outage that never ends.
        let has = |name| self.scenario.has_check(name);
        if (has("availability") || has("latency")) && !has("recovery") {
            set.push(("checks.+".into(), "{recovery: {within: 1m, from: heal}}".into()));
        }
        set
    }
}
