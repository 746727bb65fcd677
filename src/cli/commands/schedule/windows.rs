//! Finds the scenarios of a job that windows and blackouts would refuse at all of its times. Pure.

use std::time::Duration;

use jiff::Timestamp;

use crate::cli::args::steering::{ScheduleArgs, Scheduler};
use firedrill_scenario::{Scenario, When};
use firedrill_text::quantity::Span;

/// A warning for each scenario that would not run within a year.
pub fn warnings(args: &ScheduleArgs, scenarios: &[Scenario], now: Timestamp) -> Vec<String> {
    // Each scenario has its own CronJob. In other jobs, it starts after the previous one.
    let is_sequence = args.scheduler != Scheduler::Kubernetes;
    let mut starts: Vec<Timestamp> = vec![];
    if scenarios.iter().any(|scenario| scenario.calendar != Default::default()) {
        starts.extend(args.times.cron.times_in_a_year(&args.times.timezone, now));
    }
    let mut warnings = vec![];
    for scenario in scenarios {
        let open = scenario.calendar.open_times(now);
        let length = estimate_length(scenario);
        let mut runs = false;
        for start in &mut starts {
            let end = start.checked_add(length).unwrap_or(Timestamp::MAX);
            let window = open.get(open.partition_point(|(_, to)| to <= start));
            if window.is_some_and(|(from, to)| from <= start && end <= *to) {
                runs = true;
                *start = if is_sequence { end } else { *start };
            }
        }
        if !runs
            && let Some(first) = starts.first()
            && let Err(closed) = scenario.calendar.admit(*first, length)
        {
            let name = &scenario.name;
            let cron = &args.times.cron;
            let zone = super::zone(&args.times);
            warnings.push(format!(
                "{name} would never run: it takes about {}, and no time of `{cron}` in {zone} \
                 lets it start and end in a window. At the next time: {closed}",
                Span(length)
            ));
        }
    }
    warnings
}

/// The length of the plan. Planning itself would need the target, which may not exist yet.
fn estimate_length(scenario: &Scenario) -> Duration {
    let ends = scenario.faults.iter().scan(scenario.steady_state.window.0, |end, step| {
        *end = match step.when {
            When::At(at) => at.0 + step.length.low.0,
            When::After { .. } => *end + step.length.low.0,
            When::Every { until, .. } => until.unwrap_or_default().0,
        };
        Some(*end)
    });
    let faults = ends.max().unwrap_or_default() + scenario.recover.0;
    let load = scenario.workload.as_ref().map(|load| load.rate.length()).unwrap_or_default();
    scenario.duration.map_or(faults.max(load), |duration| duration.value.0)
}
