//! The doubts that checks share: a slow runner or client, time that people have added, and missing witnesses.
//!
//! A check fails only if it would also fail with a faster runner and client. It passes only if it has witnesses, and
//! would also pass without the time that people have added, and whatever happened while the runner stood still.

mod text;

use std::time::Duration;

use super::claim::Doubt;
use super::client_delay::ClientDelays;
use super::load::Load;
use super::requirement::{Drill, Requirement, Subject};
use super::saturation::Saturation;
use super::spec::When;
use super::timeline::Timeline;
use super::validity::overload;
use super::{Code, Finding, Verdict, actions, evidence};
use firedrill_record::history::Record;

/// A fault has no witnesses if the clients miss this much of its phase.
const BLIND_LIMIT: Duration = Duration::from_secs(1);

/// Judges a drill by one check.
pub fn decide(check: &dyn Requirement, drill: Drill) -> Finding {
    let part = match check.select(drill) {
        Ok(part) => part,
        Err(reason) => return Finding::inconclusive(reason),
    };
    let drill = Drill { record: part.record.as_ref().unwrap_or(drill.record), ..drill };
    let verdict_on = |record: &Record| check.measure(Drill { record, ..drill }).verdict;
    let measured = evidence::require(check.subject(), drill.record, check.measure(drill));
    let doubt = match measured.verdict {
        Verdict::Fail if check.subject() == Subject::Service => better_case(drill, verdict_on),
        Verdict::Inconclusive
            if check.subject() == Subject::Service && measured.code == Code::TooUncertain =>
        {
            let best = Saturation::from_record(&drill.run.record).best_case(drill.record);
            best.filter(|best| verdict_on(best) == Verdict::Pass)
                .map(|_| (Code::RunnerBusy, text::SATURATED.into()))
        }
        Verdict::Inconclusive if measured.code == Code::CauseUnknown => {
            Some((Code::CauseUnknown, text::EITHER_FAULT.into()))
        }
        Verdict::Pass if may_hide_failure(check, drill) => {
            Some((Code::RunnerBusy, text::STOOD_STILL.into()))
        }
        Verdict::Pass => check.average().and_then(|average| {
            let added = actions::needed_time(drill, average, &measured, verdict_on)?;
            Some((Code::TooUncertain, text::diluted(added)))
        }),
        _ => None,
    };
    let mut finding = measured.with_evidence(part.remark);
    if let Some((code, reason)) = doubt {
        (finding.verdict, finding.code) = (code.verdict(), code);
        finding.summary += &reason;
    } else if finding.verdict == Verdict::Fail {
        finding.evidence.extend(actions::changes_of_plan(drill.run));
    }
    finding
}

/// Why bad service may say nothing about the system: no fault was injected, the machine was overloaded, or the check
/// might not have failed with a faster runner or client.
fn better_case(drill: Drill, verdict_on: impl Fn(&Record) -> Verdict) -> Option<Doubt> {
    let whole = &drill.run.record;
    let (runner, clients) = (Saturation::from_record(whole), ClientDelays::from_record(whole));
    let helps = |best: Option<Record>| best.is_some_and(|best| verdict_on(&best) != Verdict::Fail);
    let with_fast_clients =
        || clients.best_case(drill.record).map(|best| runner.best_case(&best).unwrap_or(best));
    let (code, reason) =
        if !whole.faults.is_empty() && whole.faults.iter().all(|f| f.injected.is_none()) {
            (Code::FaultNotInjected, text::NONE_INJECTED)
        } else if Load::from_record(whole).is_some_and(|load| overload(&load).is_some()) {
            (Code::RunnerBusy, text::OVERLOADED)
        } else if helps(runner.best_case(drill.record)) {
            (Code::RunnerBusy, text::SATURATED)
        } else if helps(with_fast_clients()) {
            (Code::RunnerBusy, text::CLIENT_SLOW)
        } else {
            return None;
        };
    Some((code, reason.into()))
}

/// Whether a check might not have passed with a punctual runner.
fn may_hide_failure(check: &dyn Requirement, drill: Drill) -> bool {
    let (runner, record) = (Saturation::from_record(&drill.run.record), drill.record);
    let verdict_on = |record: Record| check.measure(Drill { record: &record, ..drill }).verdict;
    match check.subject() {
        // The runner's own errors can also help: they lengthen the faulted phase.
        Subject::Service => {
            runner.worst_case(record).is_some_and(|worst| verdict_on(worst) != Verdict::Pass)
                || runner.best_case(record).is_some_and(|best| verdict_on(best) == Verdict::Fail)
        }
        Subject::Data(_) | Subject::Effects => {
            let periods = runner.blind_periods(&drill.run.record);
            let longest = periods.iter().map(|(from, to)| to.since(*from)).max();
            let is_faulted = |from, to| {
                !Timeline::from_record(&drill.run.record).spans(When::Faulted, from, to).is_empty()
            };
            let stricter = longest.and_then(|time| check.measure_with_less_time(drill, time));
            periods.iter().any(|(from, to)| to.since(*from) > BLIND_LIMIT && is_faulted(*from, *to))
                || stricter.is_some_and(|finding| finding.verdict != Verdict::Pass)
        }
        Subject::Results | Subject::Other => false,
    }
}
