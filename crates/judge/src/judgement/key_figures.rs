//! The figures by which runs are compared: recovery time, loss, availability and latency. A run has them whether or
//! not its scenario sets a limit for them, except for the loss, which only a check can count.
//!
//! The history, comparisons and baselines use only these figures of each result.

use super::recoveries::{Entry, analyzed_recoveries, slowest};
pub use super::recoveries::{longest, recoveries, recoveries_in};
use crate::claims::figures::FAULTS;
pub use crate::claims::figures::{Figure, KeyFigures, Metric, RecoveryFigures};
use crate::delivery::reception;
use crate::service_levels::recovery::Context;
pub use crate::service_levels::recovery::{ListedOutage, Recoveries, RecoveryTime};
use crate::spec::{self, Since};
use crate::times::client_delay::ClientDelays;
use crate::times::load::{Load, is_unanswered};
use crate::times::outages::{Rule, gaps};
use crate::{Analysis, Case, CaseKind, Code, RunCheck, Scope, Spec, Verdict, analyze};
use firedrill_record::history::run::NodeChange;
use firedrill_record::history::{FaultMark, Record, Time};
use firedrill_text::quantity::Span;

/// Latency counts from a scheduled start, and timers have a step of 1 ms.
const LATENCY_RESOLUTION_MS: f64 = 0.5;

/// A percentile of the latencies, with the same percentile of the runner's delays as its resolution. Both slices have
/// the nanoseconds of each answer, and are reordered. `None`: they are empty.
fn latency_percentile(latencies: &mut [u64], delays: &mut [u64], share: f64) -> Option<Figure> {
    let rank = ((share * latencies.len() as f64).ceil() as usize).checked_sub(1)?;
    let ms_at_rank = |nanos: &mut [u64]| *nanos.select_nth_unstable(rank).1 as f64 / 1e6;
    Some(Figure::new(ms_at_rank(latencies), LATENCY_RESOLUTION_MS + ms_at_rank(delays)))
}

impl KeyFigures {
    /// Measures the figures. `cases` is the judgement of `checks`.
    pub fn measure(record: &Record, checks: &[RunCheck], cases: &[Case]) -> KeyFigures {
        let analysis = Analysis::new(record);
        let recoveries = of_record(record, &Context::default(), &recovery_rule(checks));
        KeyFigures::with_times(&analysis, checks, cases, &recoveries)
    }

    /// Like [`KeyFigures::measure`], with the further facts of a run.
    pub fn of_run(record: &Record, checks: &[RunCheck], cases: &[Case]) -> KeyFigures {
        analyze(record, |analysis| {
            let recoveries = analyzed_recoveries(record, analysis, &recovery_rule(checks));
            KeyFigures::of_analysis(record, analysis, checks, cases, &recoveries)
        })
    }

    /// Like [`KeyFigures::of_run`], for a caller that already has the run's [`recoveries`].
    pub fn with_recoveries(
        record: &Record,
        checks: &[RunCheck],
        cases: &[Case],
        recoveries: &Recoveries,
    ) -> KeyFigures {
        KeyFigures::of_analysis(record, &Analysis::new(record), checks, cases, recoveries)
    }

    /// Like [`KeyFigures::with_recoveries`], with the analysis of the run.
    #[doc(hidden)]
    pub fn of_analysis(
        record: &Record,
        analysis: &Analysis,
        checks: &[RunCheck],
        cases: &[Case],
        recoveries: &Recoveries,
    ) -> KeyFigures {
        let mut figures = KeyFigures::with_times(analysis, checks, cases, recoveries);
        figures.set_condition(FAULTS, faults(record, &record.changes));
        figures
    }

    fn with_times(
        analysis: &Analysis,
        checks: &[RunCheck],
        cases: &[Case],
        recoveries: &Recoveries,
    ) -> KeyFigures {
        let record = analysis.record;
        let judged = || checks.iter().zip(cases.iter().filter(|c| c.kind == CaseKind::Check));
        let mut figures = KeyFigures::default();
        let header = &record.header;
        let workload = &record.header.workload;
        figures.set_condition("scenario", header.scenario.clone());
        figures.set_condition("target", header.target.clone());
        figures.set_condition(FAULTS, faults(record, &[]));
        if workload.has_clients() {
            let load = format!("{}, {}, {}", workload.client, workload.model, workload.rate);
            figures.set_condition("workload", load);
            if let Some(peak) =
                record.planned_peak().filter(|peak| *peak > workload.rate.per_second())
            {
                figures.set_condition("peak rate", format!("{peak}/s"));
            }
            let rule = recovery_rule(checks);
            if record.subscriptions.is_some() {
                figures.measure_messaging(record, cases, recoveries, &rule);
            } else {
                figures.set_condition("recovery", describe(&rule));
                figures.set_recovery(record, cases, &recoveries.times, &recoveries.by_earlier_rule);
            }
            figures.measure_service(analysis);
        } else {
            figures.set(Metric::Recovery, slowest(judged().filter_map(probe_return)));
            figures.measure_probes(record, checks);
        }
        let lost = judged().filter_map(|(check, case)| lost(check, case)).reduce(f64::max);
        let is_down = figures.get(Metric::Recovery).is_some_and(|time| time.at_least);
        // The speed of people is no figure of the system.
        let has_repair =
            record.faults.iter().any(|fault| record.is_marked(fault.id, FaultMark::Repaired));
        figures.comparable = is_comparable(cases, is_down) && !has_repair;
        figures.set(Metric::Loss, lost.map(|count| Figure::new(count, 0.0)));
        figures
    }

    fn set_recovery(
        &mut self,
        record: &Record,
        cases: &[Case],
        times: &[Entry],
        earlier: &[Entry],
    ) {
        let current = RecoveryFigures::of(record, cases, times);
        self.set(Metric::Recovery, current.longest);
        self.recovery_by_fault = current.by_fault;
        let earlier = RecoveryFigures::of(record, cases, earlier);
        self.recovery_by_earlier_rule = current.longest.map(|_| earlier);
    }

    /// Sets the recovery of a messaging service. It is the whole outage, even if its limit counts from the heal.
    fn measure_messaging(
        &mut self,
        record: &Record,
        cases: &[Case],
        recoveries: &Recoveries,
        rule: &spec::Recovery,
    ) {
        let whole = spec::Recovery { from: Since::Injection, ..rule.clone() };
        self.set_condition("recovery", describe(&whole) + ", with subscribers");
        let mut times = recoveries.from_injection.clone();
        // Such a limit allows an outage that only the heal ends, so comparisons do too.
        if rule.from == Since::Heal {
            times.iter_mut().flatten().for_each(|time| time.figure.ended_by_heal = false);
        }
        self.set_recovery(record, cases, &times, &times);
    }

    /// Sets the availability and the latency.
    fn measure_service(&mut self, analysis: &Analysis) {
        let Some(load) = &analysis.load else { return };
        let percent_per_operation = 100.0 / load.points.len().max(1) as f64;
        if !load.points.is_empty() {
            let availability = load.answers().len() as f64 / load.points.len() as f64 * 100.0;
            self.set(Metric::Availability, Some(Figure::new(availability, percent_per_operation)));
        }
        let unanswered = load.points.iter().filter(|point| is_unanswered(load, point)).count();
        self.unanswered_percent = Some(percent_per_operation * unanswered as f64);
        self.measure_latency(analysis.record, load);
    }

    /// Sets the percentiles of the latency, which counts from the time at which an operation was due.
    fn measure_latency(&mut self, record: &Record, load: &Load) {
        let clients = ClientDelays::from_record(record);
        let mut latencies = vec![];
        let mut delays = vec![];
        for point in load.answers().filter(|point| !load.is_new_user(point)) {
            // A stall, a late start and a slow client are the runner's delays, so they add to the resolution.
            let delayed_until = if load.has_met_stall(point) {
                point.returned()
            } else {
                point.at() + clients.during(*point).unwrap_or_default()
            };
            let due = point.due();
            latencies.push(point.returned().0.saturating_sub(due.0));
            delays.push(delayed_until.0.saturating_sub(due.0));
        }
        self.set(Metric::LatencyP50, latency_percentile(&mut latencies, &mut delays, 0.5));
        self.set(Metric::LatencyP99, latency_percentile(&mut latencies, &mut delays, 0.99));
    }

    fn measure_probes(&mut self, record: &Record, checks: &[RunCheck]) {
        let probes = checks.iter().filter_map(|check| match check.written_spec()? {
            Spec::Probe(probe) if probe.within.is_some() => Some(probe),
            _ => None,
        });
        let rules = probes.clone().map(|probe| {
            let from = if probe.from == Some(Since::Heal) { "heal" } else { "injection" };
            format!("probe {} from the {from}", probe.name)
        });
        self.set_condition("recovery", rules.into_iter().collect::<Vec<_>>().join(", "));
        let all: Vec<_> =
            probes.map(|probe| crate::monitoring::probe::returns(probe, record)).collect();
        let fault_count = record.faults.len();
        self.recovery_by_fault = if fault_count > 1 {
            (0..fault_count).map(|at| slowest(all.iter().map(|times| times[at]))).collect()
        } else {
            vec![]
        };
    }

    /// Whether the recovery time counts from the heal, and so is not the outage.
    pub fn counts_from_heal(&self) -> bool {
        self.conditions.get("recovery").is_some_and(|rule| rule.contains("from the heal"))
    }

    /// The name of a figure in tables, as on the page of a run.
    pub fn label(&self, metric: Metric) -> &'static str {
        match metric {
            Metric::Recovery if self.counts_from_heal() => "recovery after heal",
            Metric::Recovery => "outage",
            Metric::Loss => "data loss",
            other => other.label(),
        }
    }

    fn set_condition(&mut self, name: &str, value: String) {
        self.conditions.insert(name.into(), value);
    }
}

/// The definition of the recovery time, as a condition of the figures.
fn describe(rule: &spec::Recovery) -> String {
    let from = if rule.from == Since::Heal { "the heal" } else { "the injection" };
    let spec::Recovery { window, success, rate, .. } = rule;
    format!("from {from}, window {window}, success {success}, rate {rate}")
}

impl RecoveryFigures {
    fn of(record: &Record, cases: &[Case], times: &[Entry]) -> RecoveryFigures {
        let others = cases.iter().filter_map(|case| restore_time(case).map(Some));
        let longest = slowest([longest(times)].into_iter().chain(others));
        let mut by_fault = vec![];
        if record.faults.len() > 1 {
            for fault in &record.faults {
                let own = times.iter().flatten().filter(|time| time.fault == fault.number());
                by_fault.push(slowest(own.map(|time| Some(time.figure))));
            }
        }
        RecoveryFigures { longest, by_fault }
    }
}

/// The kinds and planned lengths of the faults, without their victims.
fn faults(record: &Record, changes: &[NodeChange]) -> String {
    let faults = record.faults.iter().map(|fault| {
        let is_silent = changes.iter().any(|change| change.fault == fault.id && change.is_silent);
        let kind = if is_silent { "silent " } else { "" };
        format!("{kind}{} for {}", fault.fault, Span(fault.planned_for))
    });
    let faults = faults.collect::<Vec<_>>().join(", ");
    if faults.is_empty() { "none".into() } else { faults }
}

/// A system that a fault stopped for good does too little work, and its figures are what a comparison must show.
fn is_comparable(cases: &[Case], is_down: bool) -> bool {
    cases.iter().all(|case| match case.kind {
        CaseKind::Check => case.finding.code != Code::RunnerBusy,
        CaseKind::Heal if is_down && case.finding.code == Code::FaultNotProven => true,
        _ if is_down && case.finding.code == Code::NodeDied => true,
        _ if case.finding.code == Code::NotEnoughWork => case.finding.fault.is_some(),
        _ => case.finding.verdict != Verdict::Inconclusive,
    })
}

/// The first `recovery` of all operations among the checks, applied to all faults. Without one, the default rule with a
/// limit of a day.
pub fn recovery_rule(checks: &[RunCheck]) -> spec::Recovery {
    let whole = RunCheck::written(checks).iter().filter(|c| c.scope == Scope::All);
    let mut rules = whole.filter_map(|check| match &check.spec {
        Spec::Recovery(rule) => Some(spec::Recovery { fault: None, region: None, ..rule.clone() }),
        _ => None,
    });
    rules.next().unwrap_or(spec::Recovery::within(Span::secs(86_400)))
}

fn of_record(record: &Record, context: &Context, rule: &spec::Recovery) -> Recoveries {
    let end_to_end = if rule.of.is_none() { reception::end_to_end(record) } else { None };
    Recoveries::measure(&Analysis::new(end_to_end.as_ref().unwrap_or(record)), context, rule)
}

/// The recovery times by this rule, in the order of the faults. Leaves out those that the record does not show.
pub fn recovery_times(record: &Record, rule: &spec::Recovery) -> Vec<RecoveryTime> {
    of_record(record, &Context::default(), rule).times.into_iter().flatten().collect()
}

/// Like [`recovery_times`], for a part of a run's record, with the further facts of that run.
pub fn recovery_times_in(
    run: &Record,
    record: &Record,
    rule: &spec::Recovery,
) -> Vec<RecoveryTime> {
    of_record(record, &Context::of(run), rule).times.into_iter().flatten().collect()
}

/// The longest recovery time by this rule, in milliseconds. `None`: that of some fault is unknown.
pub fn longest_recovery(record: &Record, rule: &spec::Recovery) -> Option<Figure> {
    longest(&of_record(record, &Context::default(), rule).times)
}

/// Like [`longest_recovery`], with the further facts of a run.
pub fn longest_recovery_in(run: &Record, record: &Record, rule: &spec::Recovery) -> Option<Figure> {
    longest(&of_record(record, &Context::of(run), rule).times)
}

/// The times in which no client was served: the last answer before each, and the first one after it or the end of the
/// load. [`recoveries`] also lists partial outages.
pub fn outages(record: &Record) -> Vec<(Time, Time)> {
    let Some(load) = Load::from_record(record) else { return vec![] };
    let all = gaps::find(&load, Rule::default().window, std::time::Duration::ZERO);
    all.iter().map(|gap| (gap.from, gap.answered)).collect()
}

/// The time of a restore, which the workload's operations do not show.
pub fn restore_time(case: &Case) -> Option<Figure> {
    Some(Figure {
        at_least: case.finding.code == Code::RestoreFailed,
        ended_by_heal: case.finding.code == Code::EndedByHeal,
        ..Figure::new(*case.finding.figures.get("restore_ms")?, 0.0)
    })
}

/// The time until a probe was good again, if the check measures that.
fn probe_return((check, case): (&RunCheck, &Case)) -> Option<Option<Figure>> {
    let Spec::Probe(spec::Probe { within: Some(within), .. }) = check.written_spec()? else {
        return None;
    };
    let figure = |name| case.finding.figures.get(name).copied();
    let resolution = figure("probe_return_resolution_ms").unwrap_or_default();
    let measured = figure("probe_return_ms").map(|ms| Figure::new(ms, resolution));
    let limit = within.0.as_secs_f64() * 1e3;
    Some(match case.finding.verdict {
        Verdict::Fail if measured.is_none_or(|time| time.value <= limit) => {
            Some(Figure { at_least: true, ..Figure::new(limit, 0.0) })
        }
        Verdict::Inconclusive => None,
        _ => measured,
    })
}

/// How many acknowledged writes or messages a check found lost. `None`: it does not count them, or had no evidence.
pub fn lost(check: &RunCheck, case: &Case) -> Option<f64> {
    if case.finding.code == Code::NotJudged {
        return None;
    }
    let names: &[&str] = match check.spec {
        Spec::Delivery(_) => &["lost_messages", "missed_messages"],
        Spec::DataLoss(_) | Spec::LostWrites(_) => &["lost_writes"],
        Spec::Set | Spec::Queue(_) => &["lost_elements"],
        Spec::Log => &["lost_messages"],
        _ => return None,
    };
    let counts = names.iter().filter_map(|name| case.finding.figures.get(*name).copied());
    match (counts.reduce(|a, b| a + b), case.finding.verdict) {
        (count, Verdict::Pass) => Some(count.unwrap_or_default()),
        (count, Verdict::Fail) => count,
        (count, Verdict::Inconclusive) => count.filter(|count| *count > 0.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::SampleValue;

    #[test]
    fn probes_have_their_rule_and_a_figure_for_each_fault() {
        use firedrill_testkit::records::{kill, ms, record};
        let mut record = record("register");
        record.faults = vec![kill(0, ms(1e3), ms(9e3)), kill(1, ms(11e3), ms(19e3))];
        for second in 0..20 {
            let value = if (11..15).contains(&second) {
                SampleValue::Fails("down".into())
            } else {
                SampleValue::Holds
            };
            let at = ms(f64::from(second) * 1e3);
            record.samples.push(firedrill_record::history::Sample {
                probe: "page".into(),
                at,
                returned: at,
                value,
            });
        }
        let spec: Spec =
            serde_json::from_str(r#"{"probe": {"name": "page", "within": "8s"}}"#).unwrap();
        let mut figures = KeyFigures::default();
        figures.measure_probes(&record, &[RunCheck::from(spec)]);
        assert_eq!(figures.conditions["recovery"], "probe page from the injection");
        assert_eq!(
            figures.recovery_by_fault.iter().flatten().map(|f| f.value).collect::<Vec<_>>(),
            [0.0, 4e3]
        );
    }

    #[test]
    fn rule_of_one_fault_measures_all() {
        let rule =
            spec::Recovery { fault: Some("pause".into()), ..spec::Recovery::within(Span::secs(1)) };
        let check = RunCheck::from(Spec::Recovery(rule));
        assert_eq!(recovery_rule(&[check]).fault, None);
    }

    #[test]
    fn unknown_recovery_hides_shorter_ones() {
        let fast = Figure::new(1.0, 0.0);
        let slow = Figure::new(9.0, 0.0);
        let never = Figure { at_least: true, ..fast };
        assert_eq!(slowest([Some(slow), Some(fast)].into_iter()), Some(slow));
        assert_eq!(slowest([Some(slow), None].into_iter()), None);
        let over = Figure { at_least: true, ..slow };
        assert_eq!(slowest([Some(slow), None, Some(never)].into_iter()), Some(over));
    }
}
