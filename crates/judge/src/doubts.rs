//! The doubts that checks share: a slow runner or client, time that people have added, and missing witnesses.
//!
//! A check fails only if it would also fail with a faster runner and client. It passes only if it has witnesses, and
//! would also pass without the time that people have added, and whatever happened while the runner stood still.

#[cfg(test)]
mod tests;
mod text;

use std::time::Duration;

use super::claim::Doubt;
use super::client_delay::ClientDelays;
use super::load::Load;
use super::requirement::{Drill, Requirement, Subject};
use super::saturation::{MISSED_START, Saturation, without_bursts};
use super::validity::overload;
use super::{Code, Finding, Verdict, actions, evidence, proxy_errors};
use firedrill_record::history::{Record, Time};

/// Judges a drill by one check.
pub fn decide(check: &dyn Requirement, drill: Drill) -> Finding {
    let part = match check.select(drill) {
        Ok(part) => part,
        Err(reason) => return Finding::inconclusive(reason),
    };
    let drill = Drill { record: part.record.as_ref().unwrap_or(drill.record), ..drill };
    let verdict_on = |record: &Record| check.measure(Drill { record, ..drill }).verdict;
    let measured = evidence::require(check.subject(), drill.record, check.measure(drill));
    let stall = (measured.verdict == Verdict::Pass).then(|| hiding_stall(check, drill)).flatten();
    let is_aborted = drill.run.record.end.as_ref().is_some_and(|end| end.aborted.is_some());
    let distortion = distorting_stall(check, drill, measured.verdict);
    let doubt = match measured.verdict {
        _ if distortion.is_some() => distortion.map(|reason| (Code::RunnerBusy, reason)),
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
        Verdict::Pass if is_aborted && check.average().is_some() => {
            Some((Code::TooShort, text::ABORTED.into()))
        }
        Verdict::Pass if stall > Some(drill.run.tolerated_stall) => {
            Some((Code::RunnerBusy, text::stood_still(stall)))
        }
        Verdict::Pass if is_helped_by_stall(check, drill) => {
            Some((Code::RunnerBusy, text::stood_still(None)))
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
    } else if let Some(length) = stall {
        finding.summary += &text::tolerated(length);
    }
    finding
}

/// Why bad service may say nothing about the system: no fault was injected, the machine was overloaded, or the check
/// might not have failed with a faster runner or client, or without the errors of firedrill's proxies.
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
            let errors = drill.run.calls.proxy_errors();
            let is_explained = helps(proxy_errors::best_case(&errors, drill.record));
            return is_explained.then(|| (Code::RunnerBusy, text::proxy_failed(&errors)));
        };
    Some((code, reason.into()))
}

/// Returns the longest stall that may have hidden a failure from a check.
fn hiding_stall(check: &dyn Requirement, drill: Drill) -> Option<Duration> {
    let (whole, subject) = (&drill.run.record, check.subject());
    if matches!(subject, Subject::Results | Subject::Other) {
        return check.missed_samples(whole);
    }
    let runner = Saturation::from_record(whole);
    let began = whole.load.map_or(Time::ZERO, |load| load.began);
    let periods = runner.blind_periods(whole).into_iter().filter(|(_, to)| *to > began);
    let longest = periods.map(|(from, to)| to.since(from)).max()?;
    // Any operation can reveal a defect of the data, but the service has a limit that may leave room.
    let passes = |worst| check.measure(Drill { record: &worst, ..drill }).verdict == Verdict::Pass;
    let has_room =
        subject == Subject::Service && runner.worst_case(drill.record).is_none_or(passes);
    (!has_room).then_some(longest)
}

/// Says how a stall has made the drill another one than the planned, if that may explain the verdict on its service.
fn distorting_stall(check: &dyn Requirement, drill: Drill, verdict: Verdict) -> Option<String> {
    if check.subject() != Subject::Service || verdict == Verdict::Inconclusive {
        return None;
    }
    let whole = &drill.run.record;
    let mut stalls = Saturation::from_record(whole).blind_periods(whole);
    stalls.retain(|(from, to)| to.since(*from) > drill.run.tolerated_stall);
    let first = *stalls.first()?;
    let heals = || whole.faults.iter().filter_map(|fault| Some(fault.healed.as_ref()?.issued));
    // A heal that was due in a stall is issued at its end.
    let has_heal =
        |(from, to): &&(Time, Time)| heals().any(|at| (*from..*to + MISSED_START).contains(&at));
    if let Some(stall) = stalls.iter().find(has_heal) {
        return Some(text::late_heal(*stall));
    }
    let still_fails = || {
        let best = without_bursts(drill.record, &stalls);
        check.measure(Drill { record: &best, ..drill }).verdict == Verdict::Fail
    };
    (verdict == Verdict::Fail && !still_fails()).then(|| text::burst(first))
}

/// Whether a check of service passes only because the runner's own errors have lengthened the faulted phase.
fn is_helped_by_stall(check: &dyn Requirement, drill: Drill) -> bool {
    let fails = |best| check.measure(Drill { record: &best, ..drill }).verdict == Verdict::Fail;
    check.subject() == Subject::Service
        && Saturation::from_record(&drill.run.record).best_case(drill.record).is_some_and(fails)
}
