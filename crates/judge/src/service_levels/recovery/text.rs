//! The sentences about the recovery of service.

use std::time::Duration;

use super::result::{Downtime, Ending, FaultResult, NoFigure};
use crate::spec::{self, Since};
use crate::times::outages::owners::Role;
use crate::{Code, describe};
use firedrill_record::history::FaultSpan;

pub const NO_OPERATION: &str = "the clients invoked no operation: no figure";

/// Says that the plan has no fault, or not this one.
pub fn no_fault(name: Option<&str>) -> String {
    match name {
        Some(name) => format!("no fault `{name}` in the plan"),
        None => "no fault in the plan: nothing to recover from".into(),
    }
}

/// Names a kind of operation.
pub fn kind(model: &str, kind: u32) -> String {
    match (model, kind) {
        ("requests", _) => format!("request {} of the mix", kind + 1),
        ("queue", 0) => "dequeues".into(),
        ("queue", _) => "enqueues".into(),
        (_, 0) => "reads".into(),
        _ => "writes".into(),
    }
}

/// Describes the results of a check, for a workload with this model.
pub struct Writer<'a> {
    pub check: &'a spec::Recovery,
    pub model: &'a str,
}

impl Writer<'_> {
    /// Summarizes a pass: the longest first time, the longest other outage, and the longest wait.
    pub fn pass(&self, results: &[FaultResult]) -> String {
        let mut parts = vec![];
        let firsts = results.iter().filter_map(|result| Some((result.fault, result.first.ok()?)));
        if let Some((fault, time)) = firsts.max_by_key(|(_, time)| time.length) {
            let mut text = self.first(&time);
            // The outage of the whole drill may have begun earlier.
            if self.check.fault.is_some() {
                let change = if time.since == Since::Heal { "heal" } else { "start" };
                text += &format!(" from the {change} of fault {}", fault.number());
            }
            parts.push(text);
        }
        let later = results.iter().flat_map(|result| &result.later);
        let others = later.clone().filter(|time| !is_short_wait(time));
        if let Some(time) = others.max_by_key(|time| time.length) {
            parts.push(format!("{} {}", occasion(time), ms(time.length)));
        }
        parts.extend(longest_wait(later));
        format!("{}, allowed {}", parts.join(", "), self.check.within)
    }

    /// Says why a fault fails the check, or leaves it without a verdict.
    pub fn problem(&self, result: &FaultResult) -> String {
        let fault = describe::fault(result.fault);
        let within = self.check.within;
        let time = match result.deciding() {
            Ok(time) => time,
            Err(reason) => return format!("{fault}: {}, allowed {within}", no_figure(reason)),
        };
        let is_later = result.later.iter().any(|later| std::ptr::eq(later, time));
        let figure = if is_later { self.later(time) } else { self.first(time) };
        format!("{fault}: {figure}, allowed {within}{}", self.doubt(result.fault, time))
    }

    /// Describes a fault with all its outages.
    pub fn evidence(&self, result: &FaultResult) -> String {
        let mut parts = vec![result.first.map_or_else(no_figure, |time| self.first(&time))];
        let others = result.later.iter().filter(|time| !is_short_wait(time));
        parts.extend(others.map(|time| self.later(time)));
        parts.extend(longest_wait(result.later.iter()));
        if let Some(unserved) = result.unserved.filter(|time| !time.total.is_zero()) {
            let mut text = format!("no client was served for {}", ms(unserved.total));
            if unserved.longest < unserved.total {
                text += &format!(" in total, at most {} at a time", ms(unserved.longest));
            }
            parts.push(text);
        }
        format!("{}: {}", describe::fault(result.fault), parts.join("; "))
    }

    fn first(&self, time: &Downtime) -> String {
        self.figure(if time.since == Since::Heal { "recovery" } else { "outage" }, time)
    }

    fn later(&self, time: &Downtime) -> String {
        format!("{}, from {}: {}", occasion(time), time.from, self.figure("outage", time))
    }

    fn figure(&self, name: &str, time: &Downtime) -> String {
        let length = ms(time.length);
        let mut detail = String::new();
        if let Some(lagging) = time.outage.and_then(|owned| owned.outage.lagging_kind()) {
            detail += &format!(" for {}", kind(self.model, lagging));
        }
        if let Some(share) = time.served_percent {
            detail += &format!(" with {share}% of all operations served");
        }
        let parts = time.outage.map_or(1, |owned| owned.parts);
        if parts > 1 {
            return format!("not stable: {parts} outages in {length}{detail}");
        }
        if let Some(help) = time.doubts.help
            && let Some(down_for) = help.down_for
        {
            let (before, after) = (ms(down_for), ms(time.length.saturating_sub(down_for)));
            let heal = describe_heal(help.fault);
            return format!("still down after {before}{detail}, when {heal}; back {after} later");
        }
        match time.ending {
            Ending::Back(most) if ms(time.least) != ms(most) => {
                format!("{name} {length} ({} to {}){detail}", ms(time.least), ms(most))
            }
            Ending::Back(_) | Ending::NoSuccess(_) => format!("{name} {length}{detail}"),
            Ending::BackAfterLaterFaults(_) => format!("{name} at most {length}"),
            Ending::NextFault => {
                format!("not back after {length}{detail}, when the next fault began")
            }
            Ending::EndOfLoad => format!("not back after {length}{detail}, when the load ended"),
        }
    }

    /// Says why a time has no verdict, and what to change.
    fn doubt(&self, fault: &FaultSpan, time: &Downtime) -> String {
        match (time.evaluation.code(), time.doubts.help, time.doubts.partial) {
            (Code::EndedByHeal | Code::TooUncertain, help, Some(partial)) => format!(
                "; but {:.0}% of the operations still failed until {}, and too few succeeded in \
                 time to show that this has ended: raise `rate`, or {}",
                100.0 * partial.share,
                partial.last_failure,
                if help.is_some() { "let the fault last longer" } else { "`recover`" }
            ),
            (Code::EndedByHeal, Some(help), _) if help.down_for.is_some() => format!(
                "; the system may never recover by itself: let that fault last longer than {}, or \
                 use `from: heal`",
                self.check.within
            ),
            (Code::EndedByHeal, Some(help), _) => {
                describe::ended_by_heal(help.fault, self.check.within)
            }
            (Code::TooUncertain, ..) => {
                format!("; that is too uncertain for a verdict, because {}", self.uncertainty(time))
            }
            (Code::TooShort, ..) => "; that is too short for a verdict".into(),
            (Code::NoWitness, ..) => describe::without_witness(fault),
            _ => String::new(),
        }
    }

    /// The main cause of a wide range.
    fn uncertainty(&self, time: &Downtime) -> String {
        if let Ending::NoSuccess(number) = time.ending {
            return format!("there was no later success for {}", kind(self.model, number));
        }
        if Some(2 * time.doubts.injection_time) > time.resolution() {
            return format!("the injection took {}", ms(time.doubts.injection_time));
        }
        let late_answer = time.doubts.late_answer;
        if let Some(answer) = late_answer.filter(|answer| answer.has_waited) {
            return format!("{} waited that long for an answer", kind(self.model, answer.kind));
        }
        let lagging = time.outage.and_then(|owned| owned.outage.lagging_kind());
        match late_answer.map(|answer| answer.kind).or(lagging) {
            Some(number) => format!(
                "there are too few samples for {}: raise `rate`, or the `weight` of a request",
                kind(self.model, number)
            ),
            None => "too few operations show its end: raise `rate`, or lower `timeout`".into(),
        }
    }
}

fn is_short_wait(time: &Downtime) -> bool {
    time.outage.is_some_and(|owned| owned.role == Role::ShortWait)
}

fn longest_wait<'a>(times: impl Iterator<Item = &'a Downtime<'a>>) -> Option<String> {
    let longest = times.filter(|time| is_short_wait(time)).map(|time| time.length).max()?;
    Some(format!("longest wait {}", ms(longest)))
}

/// When an outage other than the first one began.
fn occasion(time: &Downtime) -> &'static str {
    match time.since {
        _ if time.outage.is_some_and(|owned| owned.role == Role::Planned) => "in the failback",
        Since::Injection => "later",
        Since::Heal => "after the heal",
    }
}

fn describe_heal(fault: &FaultSpan) -> String {
    match &fault.nodes[..] {
        [node] if fault.kind().ends_processes() => format!("firedrill restarted {node}"),
        _ => format!("firedrill healed fault {}", fault.number()),
    }
}

fn no_figure(reason: NoFigure) -> String {
    match reason {
        NoFigure::NoStart(reason) => reason.to_string(),
        NoFigure::Idle => "no operation was in flight: no figure".into(),
        NoFigure::TooShort(left) => {
            format!("only {} until the next fault or the load's end: no figure", ms(left))
        }
    }
}

fn ms(span: Duration) -> String {
    if span.is_zero() { "0 ms".into() } else { describe::millis(span.as_secs_f64() * 1e3) }
}
