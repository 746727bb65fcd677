//! The sentences about the recovery of service.

use std::time::Duration;

use super::context::Context;
use super::result::{Downtime, Ending, FaultResult, NoFigure};
use crate::spec::{self, Since};
use crate::times::load::Load;
use crate::times::outages::{NEW_USERS, Role, SUBSCRIBERS, Symptom, UNSTABLE};
use crate::{Code, describe};
use firedrill_record::history::{FaultSpan, LoadClock, Record};

pub const NO_OPERATION: &str = "the clients invoked no operation: no figure";

/// Says that the plan has no fault, or not this one.
pub fn no_fault(name: Option<&str>) -> String {
    match name {
        Some(name) => format!("no fault `{name}` in the plan"),
        None => "no fault in the plan: nothing to recover from".into(),
    }
}

/// Names a kind of operation.
pub fn kind(record: &Record, context: &Context, kind: u32) -> String {
    match (record.header.workload.model.as_str(), kind) {
        (_, NEW_USERS) => "new connections".into(),
        (_, SUBSCRIBERS) => "subscribers".into(),
        ("requests", _) => match context.requests.get(kind as usize) {
            Some(name) => format!("`{name}`"),
            None => format!("request {} of the mix", kind + 1),
        },
        ("queue", 0) => "dequeues".into(),
        ("queue", _) => "enqueues".into(),
        (_, 0) => "reads".into(),
        _ => "writes".into(),
    }
}

/// Says which share of the operations failed or waited, if this percentage was served.
pub fn failed_share(record: &Record, served_percent: u8, is_wait: bool) -> String {
    let fractions = [
        (25, "a quarter"),
        (33, "a third"),
        (50, "half"),
        (67, "two thirds"),
        (75, "three quarters"),
    ];
    let percent = 100_u8.saturating_sub(served_percent);
    let share = match fractions.iter().find(|(near, _)| percent.abs_diff(*near) <= 3) {
        Some((_, words)) => words.to_string(),
        None => format!("{percent}%"),
    };
    let workload = &record.header.workload;
    let noun = match (workload.model.as_str(), workload.client.as_str()) {
        ("messages", _) => "messages",
        (_, "http") => "requests",
        _ => "operations",
    };
    format!("{share} of the {noun} {}", if is_wait { "waited" } else { "failed" })
}

/// Describes the results of a check.
pub struct Writer<'a> {
    pub clock: LoadClock,
    pub check: &'a spec::Recovery,
    pub load: &'a Load<'a>,
    pub context: &'a Context<'a>,
}

impl Writer<'_> {
    /// Summarizes a pass: the longest first time, the longest other one, and the longest wait.
    pub fn pass(&self, results: &[FaultResult]) -> String {
        let later = results.iter().flat_map(|result| &result.later);
        let wait = later.clone().filter(|time| time.has_role(Role::Wait)).max_by_key(|t| t.length);
        let firsts = results.iter().filter_map(|result| Some((result.fault, result.first.ok()?)));
        let first = firsts.max_by_key(|(_, time)| time.length);
        if let Some(wait) = wait
            && self.has_no_errors()
            && first.is_none_or(|(_, first)| first.length < wait.length)
        {
            return format!("no errors; {}, allowed {}", longest_wait(wait), self.check.within);
        }

        let mut parts = vec![];
        if let Some((fault, time)) = first {
            let mut text = self.first(&time);
            // The outage of the whole drill may have begun earlier.
            if self.check.fault.is_some() {
                let change = if time.since == Since::Heal { "heal" } else { "start" };
                text += &format!(" from the {change} of fault {}", fault.number());
            }
            parts.push(text);
        }
        if let Some(time) = later.filter(|time| is_listed(time)).max_by_key(|time| time.length) {
            parts.push(format!("{} {}", occasion(time), amount(time)));
        }
        parts.extend(wait.map(longest_wait));
        format!("{}, allowed {}", parts.join(", "), self.check.within)
    }

    /// Says why a fault fails the check, or leaves it without a verdict.
    pub fn problem(&self, result: &FaultResult) -> String {
        let fault = describe::fault(result.fault);
        let within = self.check.within;
        let time = match result.deciding(within.0) {
            Ok(time) => time,
            Err(reason) => return format!("{fault}: {}, allowed {within}", no_figure(reason)),
        };
        let is_later = result.later.iter().any(|later| std::ptr::eq(later, time));
        let figure = if is_later { self.later(time) } else { self.first(time) };
        format!("{fault}: {figure}, allowed {within}{}", self.doubt(result.fault, time))
    }

    /// Describes a fault with each of its outages.
    pub fn evidence(&self, result: &FaultResult) -> String {
        let mut parts = vec![result.first.map_or_else(no_figure, |time| self.first(&time))];
        let others: Vec<_> = result.later.iter().filter(|time| is_listed(time)).collect();
        parts.extend(others.iter().take(UNSTABLE).map(|time| self.later(time)));
        if others.len() > UNSTABLE {
            parts.push(describe::count(others.len() - UNSTABLE, "further outage"));
        }
        let waits = result.later.iter().filter(|time| time.has_role(Role::Wait));
        parts.extend(waits.max_by_key(|time| time.length).map(longest_wait));
        if let Some(unserved) = result.unserved.filter(|time| !time.total.is_zero()) {
            let mut text = format!("no client was served for {}", ms(unserved.total));
            if unserved.longest < unserved.total {
                text += &format!(" in total, at most {} at a time", ms(unserved.longest));
            }
            parts.push(text);
        }
        format!("{}: {}", describe::fault(result.fault), parts.join("; "))
    }

    fn has_no_errors(&self) -> bool {
        self.load.has_no_errors(self.load.first_fault, self.load.ended_at)
    }

    fn kind(&self, number: u32) -> String {
        kind(self.load.record, self.context, number)
    }

    fn first(&self, time: &Downtime) -> String {
        self.figure(if time.since == Since::Heal { "recovery" } else { "outage" }, time)
    }

    fn later(&self, time: &Downtime) -> String {
        if time.outage.is_some_and(|owned| owned.outage.symptom == Symptom::Slowness) {
            let errors = if self.has_no_errors() { "no errors; " } else { "" };
            let when = if time.since == Since::Heal { " after the heal" } else { "" };
            return format!("{errors}{}{when}", longest_wait(time));
        }
        format!(
            "{}, from {}: {}",
            occasion(time),
            self.clock.at(time.start.at),
            self.figure("outage", time)
        )
    }

    fn figure(&self, name: &str, time: &Downtime) -> String {
        let lagging = time.outage.and_then(|owned| owned.outage.lagging_kind());
        let subject = lagging.map(|kind| format!(" for {}", self.kind(kind))).unwrap_or_default();
        let share = match time.served_percent {
            Some(percent) if time.outage.is_some() => {
                Some(failed_share(self.load.record, percent, !time.has_errors()))
            }
            _ => None,
        };
        let detail = |range: Option<String>| {
            let remarks = range.into_iter().chain(share.clone()).collect::<Vec<_>>().join("; ");
            if remarks.is_empty() { subject.clone() } else { format!("{subject} ({remarks})") }
        };
        let length = ms(time.length);
        if time.parts >= UNSTABLE {
            return format!("not stable: {} outages in {length}{}", time.parts, detail(None));
        }
        let until_heal = time.doubts.help.and_then(|help| Some((help.fault, help.down_for?)));
        if time.parts > 1 {
            let end = match (until_heal, time.ending) {
                (Some((fault, _)), _) => format!(", the last until {}", describe_heal(fault)),
                (None, Ending::EndOfLoad) => ", the last until the load ended".into(),
                _ => String::new(),
            };
            return format!("down for {}{}{end}", amount(time), detail(range(time)));
        }
        if let Some((fault, down_for)) = until_heal {
            return format!(
                "still down after {}{}, when {}; back {} later",
                ms(down_for),
                detail(None),
                describe_heal(fault),
                ms(time.length.saturating_sub(down_for))
            );
        }
        match time.ending {
            Ending::Back(_) | Ending::NoSuccess(_) => {
                format!("{name} {length}{}", detail(range(time)))
            }
            Ending::BackAfterLaterFaults(_) => format!(
                "{name} {length}{}, of which {} came before the next fault",
                detail(None),
                ms(time.least)
            ),
            Ending::EndOfLoad => {
                format!("not back after {length}{}, when the load ended", detail(None))
            }
        }
    }

    /// Says why a time has no verdict, and what to change.
    fn doubt(&self, fault: &FaultSpan, time: &Downtime) -> String {
        match (time.evaluate(self.check.within.0).code(), time.doubts.help, time.doubts.partial) {
            (Code::EndedByHeal | Code::TooUncertain, help, Some(partial)) => format!(
                "; but {:.0}% of the operations still failed until {}, and too few succeeded in \
                 time to show that this has ended: raise `rate`, or {}",
                100.0 * partial.share,
                self.clock.at(partial.last_failure),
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
            (Code::TooShort, ..) if time.ending != Ending::EndOfLoad => {
                "; that fault may have prolonged it: leave more time between them".into()
            }
            (Code::TooShort, ..) => "; that is too short for a verdict".into(),
            (Code::NoWitness, ..) => describe::without_witness(fault),
            _ => String::new(),
        }
    }

    /// The main cause of a wide range.
    fn uncertainty(&self, time: &Downtime) -> String {
        if let Ending::NoSuccess(number) = time.ending {
            return format!("there was no later success for {}", self.kind(number));
        }
        if Some(2 * time.doubts.injection_time) > time.resolution() {
            return format!(
                "no operation shows what happened in {} of the injection",
                ms(time.doubts.injection_time)
            );
        }
        let is_range_met = time.most().is_some_and(|most| most <= self.check.within.0);
        let late_answer = time.doubts.late_answer.filter(|answer| !answer.agrees || is_range_met);
        if let Some(answer) = late_answer.filter(|answer| answer.has_waited) {
            return format!("{} waited that long for an answer", self.kind(answer.kind));
        }
        let lagging = time.outage.and_then(|owned| owned.outage.lagging_kind());
        match late_answer.map(|answer| answer.kind).or(lagging) {
            Some(SUBSCRIBERS) => "too few messages show its end: raise `rate`".into(),
            Some(number) => format!(
                "there are too few samples for {}: raise `rate`, or the `weight` of a request",
                self.kind(number)
            ),
            None => "too few operations show its end: raise `rate`, or lower `timeout`".into(),
        }
    }
}

/// Whether it is an outage with errors that count.
fn is_listed(time: &Downtime) -> bool {
    !time.has_role(Role::Wait) && !time.has_role(Role::Excused)
}

fn longest_wait(time: &Downtime) -> String {
    format!("the longest wait was {}", ms(time.length))
}

/// Its length, with the number of its outages if it has several.
fn amount(time: &Downtime) -> String {
    match time.parts {
        1 => ms(time.length),
        parts => format!("{} in {parts} outages", ms(time.length)),
    }
}

/// `None`: it has no end, or is known exactly.
fn range(time: &Downtime) -> Option<String> {
    let [least, most] = [time.least, time.most()?].map(ms);
    (least != most).then(|| format!("{least} to {most}"))
}

/// When an outage other than the first one began.
fn occasion(time: &Downtime) -> &'static str {
    match time.since {
        _ if time.has_role(Role::Planned) => "in the failback",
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
