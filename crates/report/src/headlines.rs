//! Outage, data loss and availability of a run, each with the limits that its checks set. A figure without evidence is
//! "unknown", never zero.

use super::context::{Headline, Limit};
use super::layout::{count, plural};
use super::run::{RunReport, Status};
use crate::regions::RegionReport;
use firedrill_judge::delivery::DeliveryGuarantee;
use firedrill_judge::key_figures::{self, Figure, KeyFigures, Metric, Recoveries, RecoveryTime};
use firedrill_judge::regions;
use firedrill_judge::spec::{self, Delivery, Since, When};
use firedrill_judge::{Analysis, analyzed_recoveries, failed_share};
use firedrill_judge::{Case, CaseKind, Code, Judgement, RunCheck, Spec, Verdict};
use firedrill_record::history::{FaultKind, Record};
use firedrill_text::quantity::{Ratio, Span};

/// The label of the second headline.
pub(crate) const DATA_LOSS: &str = "Data loss";

/// What the outage is, unless its note says something else.
pub(crate) const USUAL_OUTAGE: &str = "from the injection until the service was back";

/// The note of an outage that only a heal has ended.
const UNTIL_HEAL: &str = "down until firedrill healed the fault";

/// The note of an outage without an end.
const NOT_BACK: &str = "the service was not seen to come back";

/// A check with its result.
type Judged<'a> = (&'a RunCheck, &'a Case);

impl RunReport {
    /// Adds the key figures and the headlines. `judgement` is that of `checks`.
    #[must_use]
    pub fn with_key_figures(
        mut self,
        record: &Record,
        analysis: &Analysis,
        checks: &[RunCheck],
        judgement: &Judgement,
    ) -> RunReport {
        let rule = key_figures::recovery_rule(checks);
        let recoveries = analyzed_recoveries(record, analysis, &rule);
        let figures =
            KeyFigures::of_analysis(record, analysis, checks, &judgement.cases, &recoveries);
        let cases = judgement.cases.iter().filter(|case| case.kind == CaseKind::Check);
        let judged: Vec<Judged> = checks.iter().zip(cases).collect();
        let longest_outage = if record.faults.iter().all(|fault| fault.injected.is_none()) {
            OutageText::new("not measured", "no fault was injected")
        } else if record.header.workload.has_clients() {
            outage_of_clients(record, &rule, &recoveries, &judgement.cases)
        } else if !record.tests.is_empty() && figures.get(Metric::Recovery).is_none() {
            OutageText::new("not measured", "that needs a workload next to the tests")
        } else {
            outage_of_probes(record, &figures, &judged)
        };
        self.headlines = vec![
            outage(longest_outage, &judged),
            loss(record, &figures, &judged),
            availability(&self, &figures, &judged),
        ];
        self.recoveries = recoveries.times.into_iter().flatten().collect();
        self.outages = Some(recoveries.outages);
        self.key_figures = Some(figures);
        self.regions = RegionReport::all(record, analysis, checks);
        self.sides = regions::sides(record);
        self
    }
}

/// Adds the check's name and figure to its limit, unless they are those of the headline.
fn limit(case: &Case, mut text: String, usual_name: &str, figure: Option<String>) -> Limit {
    if case.name != usual_name {
        text = format!("{}: {text}", case.name);
    }
    text.extend(figure.as_ref().map(|figure| format!("; measured {figure}")));
    let is_skipped = matches!(case.finding.code, Code::NotApplicable | Code::NotJudged);
    let status = if is_skipped { Status::Skipped } else { case.finding.verdict.into() };
    Limit { status, text, measured: figure, case: Some(case.name.clone()) }
}

/// The checks `regression` that this figure keeps from passing.
fn regressions(judged: &[Judged], metric: Metric) -> Vec<Limit> {
    let own = judged.iter().filter(|(check, case)| {
        matches!(check.spec, Spec::Regression(_))
            && case.finding.object.as_deref() == Some(metric.name())
    });
    own.map(|(_, case)| limit(case, "as good as the baseline".into(), "", None)).collect()
}

/// The name of a check's figure, its limit, and from when it counts, if the check limits an outage.
fn time_limit(check: &RunCheck) -> Option<(&'static str, Span, Since)> {
    match check.written_spec()? {
        Spec::Reconnect(check) => Some(("reconnect_ms", check.within, check.from)),
        Spec::Recovery(check) => Some(("recovery_ms", check.within, check.from)),
        Spec::Probe(check) => {
            Some(("probe_return_ms", check.within?, check.from.unwrap_or_default()))
        }
        _ => None,
    }
}

/// The first headline, without its limits.
struct OutageText {
    value: String,
    note: String,
    served_percent: Option<u8>,
}

impl OutageText {
    fn new(value: impl Into<String>, note: impl Into<String>) -> OutageText {
        OutageText { value: value.into(), note: note.into(), served_percent: None }
    }

    /// Describes a time that has ended.
    fn measured(figure: Figure, note: &str, record: &Record) -> OutageText {
        let mut note = note.to_string();
        let injected = record.faults.iter().filter(|fault| fault.injected.is_some()).count();
        if injected > 1 {
            note += &format!(", worst of {injected} faults");
        }
        if figure.resolution > 0.0 {
            note += &format!("; resolution {}", time(figure.resolution));
        }
        OutageText::new(time(figure.value), note)
    }

    fn unknown() -> OutageText {
        OutageText::new("unknown", "the record does not show when the service was back")
    }

    fn over(ms: f64, note: impl Into<String>) -> OutageText {
        OutageText::new(format!("over {}", time(ms)), note)
    }
}

fn time(ms: f64) -> String {
    Metric::Recovery.format(ms)
}

/// The longest outage of a drill without clients.
fn outage_of_probes(record: &Record, figures: &KeyFigures, judged: &[Judged]) -> OutageText {
    let Some(figure) = figures.get(Metric::Recovery) else { return OutageText::unknown() };
    if figure.at_least {
        return OutageText::over(figure.value, "a probe was not good again within its limit");
    }
    let mut text = OutageText::measured(figure, "until the probes were good again", record);
    // Probes have no figure from the injection unless a check measures it.
    let mut limits = judged.iter().filter_map(|(check, _)| time_limit(check));
    if limits.all(|(.., from)| from == Since::Heal) {
        text.value += " after the heal";
    }
    text
}

/// The longest outage that the clients, the subscribers or a restore show.
fn outage_of_clients(
    record: &Record,
    rule: &spec::Recovery,
    recoveries: &Recoveries,
    cases: &[Case],
) -> OutageText {
    let known = recoveries.from_injection.iter().flatten();
    let Some(worst) = known.max_by(|one, other| one.figure.value.total_cmp(&other.figure.value))
    else {
        return OutageText::unknown();
    };
    let Some(mut figure) = key_figures::longest(&recoveries.from_injection) else {
        let note = "the record does not show the whole outage of each fault";
        return OutageText::new(format!("at least {}", time(worst.figure.value)), note);
    };

    // A restore may have taken longer than the clients.
    let mut is_restore = false;
    for restore in cases.iter().filter_map(key_figures::restore_time) {
        figure.at_least |= restore.at_least;
        if restore.value >= figure.value {
            figure.value = restore.value;
            figure.resolution = restore.resolution;
            is_restore = true;
        }
    }
    if is_restore {
        if figure.at_least {
            return OutageText::over(figure.value, NOT_BACK);
        }
        return OutageText::measured(figure, "the time of the restore", record);
    }

    let text = if figure.at_least {
        OutageText::over(figure.value, first_clause(Some(NOT_BACK), worst, record))
    } else if let Some(down) = worst.until_heal_ms
        && rule.from == Since::Injection
    {
        let clause = first_clause(Some(UNTIL_HEAL), worst, record);
        let after_heal = (figure.value - down).max(0.0);
        let note = format!("{clause}; back {} later", time(after_heal));
        OutageText::over(worst.lower_bound_ms().unwrap_or(down), note)
    } else {
        let clause = first_clause(occasion(worst, recoveries), worst, record);
        let note = if clause.is_empty() { USUAL_OUTAGE } else { &clause };
        OutageText::measured(figure, note, record)
    };
    OutageText { served_percent: worst.served_percent, ..text }
}

/// The first clause of an outage's note. The terminal shows only this clause, so the number of outages and the share
/// of failed operations follow its `opening`.
fn first_clause(opening: Option<&str>, recovery: &RecoveryTime, record: &Record) -> String {
    let mut parts = vec![];
    if let Some(opening) = opening {
        parts.push(opening.to_string());
    }
    if recovery.subscribers {
        parts.push("for subscribers".into());
    }
    if let Some(outages) = recovery.outages {
        parts.push(format!("in {outages} outages"));
    }
    if let Some(percent) = recovery.served_percent {
        parts.push(failed_share(record, percent, recovery.wait));
    }
    parts.join(", ")
}

/// Says which time of its fault this is. `None`: the one that began with the injection.
fn occasion(time: &RecoveryTime, recoveries: &Recoveries) -> Option<&'static str> {
    let first = recoveries.from_injection.iter().flatten().find(|one| one.fault == time.fault);
    match time.since {
        Since::Injection if first == Some(time) => None,
        _ if time.wait => Some("the longest wait for an answer"),
        Since::Heal => Some("on the way back, after the heal"),
        Since::Injection => Some("later in the fault"),
    }
}

fn outage(OutageText { value, note, served_percent }: OutageText, judged: &[Judged]) -> Headline {
    let limits = judged.iter().filter_map(|(check, case)| {
        let (name, within, from) = time_limit(check)?;
        let after = if from == Since::Heal { " after the heal" } else { "" };
        // A figure within the limit is not the cause of a verdict other than a pass.
        let is_beyond = |ms: &f64| *ms > within.0.as_secs_f64() * 1e3;
        let own = case.finding.figures.get(name).copied();
        let own = own.filter(|ms| case.finding.verdict == Verdict::Pass || is_beyond(ms));
        let own =
            own.map(time).filter(|own| !value.starts_with(own) && !note.starts_with(UNTIL_HEAL));
        let of = match check.written_spec() {
            Some(Spec::Recovery(spec::Recovery { fault: Some(name), .. })) => {
                format!(" for fault {name}")
            }
            _ => String::new(),
        };
        Some(limit(case, format!("limit {within}{after}{of}"), "recovery", own))
    });
    let limits = limits.chain(regressions(judged, Metric::Recovery));
    Headline { label: "Outage".into(), limits: limits.collect(), value, note, served_percent }
}

/// How many losses a check allows. `None`: it does not count them.
fn loss_limit(check: &RunCheck) -> Option<Option<u64>> {
    match &check.spec {
        Spec::Delivery(check) => {
            Some((check.guarantee != DeliveryGuarantee::AtMostOnce).then_some(0))
        }
        Spec::LostWrites(check) => Some(Some(check.max)),
        Spec::Queue(check) => Some((check.delivery != Delivery::AtMostOnce).then_some(0)),
        Spec::Set | Spec::Log => Some(Some(0)),
        _ => None,
    }
}

/// The limit that a check sets on lost data, with its result. `None`: the check does not count losses.
fn describe_loss_limit(record: &Record, check: &RunCheck, case: &Case) -> Option<Limit> {
    if let Spec::DataLoss(check) = &check.spec {
        let measured =
            case.finding.figures.get("data_loss_ms").map(|ms| Metric::Recovery.format(*ms));
        return Some(limit(case, format!("limit {}", check.at_most), "data-loss", measured));
    }
    let max = loss_limit(check)?;
    let text = max.map_or("losses are allowed".into(), |max| format!("limit {max}"));
    let mut limit = limit(case, text, "lost-writes", None);
    let is_exceeded = match (key_figures::lost(check, case), max) {
        (Some(lost), Some(max)) => lost > max as f64,
        _ => false,
    };
    let has_disaster = record.faults.iter().any(|fault| fault.kind() == FaultKind::Disaster);
    if limit.status == Status::Fail && !is_exceeded {
        limit.text += "; the check failed for another reason";
    } else if limit.status == Status::Pass && has_disaster {
        limit.text += ", apart from the disaster's loss";
    }
    Some(limit)
}

fn loss(record: &Record, figures: &KeyFigures, judged: &[Judged]) -> Headline {
    let has_time_limit = judged.iter().any(|(check, _)| matches!(check.spec, Spec::DataLoss(_)));
    let is_replaced = |check: &RunCheck| {
        has_time_limit && matches!(&check.spec, Spec::Delivery(check) if check.is_implied)
    };
    let limits: Vec<Limit> = judged
        .iter()
        .filter(|(check, _)| !is_replaced(check))
        .filter_map(|(check, case)| describe_loss_limit(record, check, case))
        .collect();
    let is_delivery = record.header.workload.model == "messages";
    let in_gaps = judged
        .iter()
        .filter_map(|(_, case)| case.finding.figures.get("missing_in_gaps").copied())
        .fold(0.0, f64::max) as u64;
    let (value, note) = match figures.get(Metric::Loss).map(|figure| figure.value as usize) {
        None if limits.is_empty() => ("not checked".into(), "no check counts lost data".into()),
        None => ("unknown".into(), "the checks could not count it".into()),
        Some(lost) if is_delivery => {
            let mut note = "acknowledged, and not delivered as promised".to_string();
            if in_gaps > 0 {
                note += &format!("; {} more deliveries fell into announced gaps", count(in_gaps));
            }
            (plural(lost, "message"), note)
        }
        Some(lost) => (plural(lost, "write"), "acknowledged, and missing at the end".into()),
    };
    Headline { label: DATA_LOSS.into(), value, note, limits, served_percent: None }
}

fn availability(report: &RunReport, figures: &KeyFigures, judged: &[Judged]) -> Headline {
    let format = |percent| Metric::Availability.format(percent);
    let shares = judged.iter().filter_map(|(check, case)| {
        let (name, least, when) = match check.written_spec()? {
            Spec::Availability(check) => ("availability_percent", check.at_least, check.when),
            Spec::Probe(check) if check.within.is_none() && report.workload.is_none() => {
                let when = check.when.unwrap_or_default();
                ("probe_good_percent", check.holds.unwrap_or(Ratio::ALL), when)
            }
            _ => return None,
        };
        Some((case, case.finding.figures.get(name).copied(), least, when))
    });
    let lowest = shares.clone().filter_map(|(_, share, ..)| share).reduce(f64::min);
    let (value, note) =
        match (figures.get(Metric::Availability).zip(report.operations.as_ref()), lowest) {
            (Some((figure, all)), _) => {
                let ok = count(all.ok);
                let due = count(all.invoked + all.dropped);
                (format(figure.value), format!("{ok} of {due} operations succeeded"))
            }
            (None, Some(_)) if report.aborted.is_some() => {
                ("unknown".into(), "the drill ended early".into())
            }
            (None, Some(share)) => {
                (format(share), "of the checked time, the worst probe was good".into())
            }
            (None, None) => ("not measured".into(), "the drill has no operations to count".into()),
        };
    let limits = shares.map(|(case, share, least, when)| {
        let phase = match when {
            When::All => "",
            When::Steady => " before the faults",
            When::Faulted => " during the faults",
            When::Recovered => " after the faults",
        };
        let own = share.map(format).filter(|own| *own != value);
        limit(case, format!("at least {least}{phase}"), "availability", own)
    });
    let limits = limits.chain(regressions(judged, Metric::Availability));
    Headline {
        label: "Availability".into(),
        limits: limits.collect(),
        value,
        note,
        served_percent: None,
    }
}

#[cfg(test)]
mod outage_tests {
    use super::*;
    use crate::fixtures;
    use firedrill_record::history::{LoadSpan, Operation, Outcome, Stage, Time};

    #[test]
    fn errors_during_a_slow_stop_are_an_outage() {
        let mut record = fixtures::record();
        let ms = |ms: u64| Time(ms * 1_000_000);
        let first = record.operations.iter().find(|o| o.outcome.is_ok()).unwrap().clone();
        let operation = |id: u64| {
            let at = ms(2_000 + id * 20);
            let is_down = (400..450).contains(&id);
            let outcome = if is_down { Outcome::Fail("no".into()) } else { first.outcome.clone() };
            let returned = Some(ms(2_001 + id * 20));
            let stage = Stage::Load;
            Operation { id, intended: at, invoked: at, returned, stage, outcome, ..first.clone() }
        };
        record.operations = (0..1_500).map(operation).collect();
        record.dropped = vec![];
        record.header.workload.rate = "50/s".parse().unwrap();
        record.load = Some(LoadSpan { began: ms(2_000), ended: Some(ms(32_000)) });
        let stop = record.faults[0].injected.as_mut().unwrap();
        stop.issued = ms(10_000);
        stop.effective = ms(11_100);
        stop.measured = ms(11_100);
        let report = RunReport::judged(&record, &[], &[], None, |_| Judgement::of(vec![]));
        let Headline { value, note, .. } = &report.headlines[0];
        assert!(
            value.starts_with('1') && value.ends_with(" s") && note.contains("injection"),
            "{value}: {note}"
        );
    }
}
