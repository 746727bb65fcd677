//! Formats the events of a drill as text, for the live view and for plain lines.

use std::time::Duration;

use firedrill_core::event::Event;
use firedrill_core::event::{EventKind, Start};
use firedrill_core::secret::scrub;
use firedrill_record::history::Time;
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::{ShortWait, Stage};
use firedrill_record::history::runbook::{RunbookFact, StepState};
use firedrill_record::history::test_programs::TestOutcome;
use firedrill_record::history::{
    Change, FaultSpan, MemberStatus, NodeEvent, NodeEventKind, SampleValue,
};
use firedrill_report::{plain, plural};
use firedrill_text::quantity::Level;

/// How important an event is to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The drill goes as planned.
    Plain,
    /// A fault was injected or healed.
    Change,
    /// Something is wrong.
    Alarm,
}

/// The clock of the lines. It counts from the start of the load, as the scenario and the result do.
#[derive(Debug, Default)]
pub struct Stamps(Option<Time>);

impl Stamps {
    /// Puts the time of an event before its text. It must see the start of the load.
    pub fn line(&mut self, event: &Event, text: &str) -> String {
        match &event.kind {
            EventKind::Started(_) => self.0 = None,
            EventKind::LoadStarted(load) => self.0 = Some(load.began),
            _ => {}
        }
        let time = self.0.map(|began| format!("{:.1} s", event.at.since(began).as_secs_f64()));
        format!("{:>12}  {text}", time.as_deref().unwrap_or("start"))
    }
}

/// Formats an event as one line. `None`: the event only updates measurements. `real_traffic`: the drill has no
/// workload.
pub fn describe(event: &EventKind, real_traffic: bool) -> Option<(Severity, String)> {
    let load = if real_traffic { "observation" } else { "load" };
    let (severity, text) = match event {
        EventKind::Started(start) => (Severity::Plain, describe_start(start)),
        EventKind::Step(step) if step.ended_at.is_none() && step.stage != Stage::Runbook => {
            (Severity::Plain, format!("{}: {}", hook_name(step.stage), step.command))
        }
        EventKind::NodesReady(inventory) => {
            let nodes = inventory.nodes().len();
            let are = if nodes == 1 { "is" } else { "are" };
            (Severity::Plain, format!("{} {are} ready", plural(nodes, "node")))
        }
        EventKind::LoadStarted(_) => (Severity::Plain, format!("{load} begins")),
        EventKind::NotSteadyYet { steady, missed, wait } => {
            let success = steady.success.rounded();
            let rate = steady.rate;
            let wait = humantime::format_duration(*wait);
            let figures = (!real_traffic).then(|| format!("{success} ok at {rate:.0}/s"));
            let found: Vec<String> = figures.into_iter().chain(missed.clone()).collect();
            let text = format!("no steady state yet: {}", found.join("; "));
            (Severity::Plain, format!("{text}; the faults wait for it, at most {wait}"))
        }
        EventKind::NotRecoveredYet { remaining: left } => {
            let left = Duration::from_secs(left.as_secs_f64().ceil() as u64);
            let left = humantime::format_duration(left);
            let text = format!("not recovered yet; the {load} continues for up to {left}");
            (Severity::Plain, text)
        }
        EventKind::Postponed { id, why } => {
            (Severity::Plain, format!("fault {} waits: {why}", id + 1))
        }
        EventKind::Observing { remaining: left } => {
            let left = clock(*left + Duration::from_secs(1));
            (
                Severity::Plain,
                format!("checks need more samples; the {load} continues for up to {left}"),
            )
        }
        EventKind::NotBackYet { what, remaining } => {
            let left = clock(*remaining + Duration::from_secs(1));
            (Severity::Plain, format!("not back yet: {what}; waiting for up to {left}"))
        }
        EventKind::Steady(s) if real_traffic => {
            if s.held {
                (Severity::Plain, "steady state holds: the probes meet their limits".into())
            } else {
                (Severity::Alarm, "steady state NOT reached".into())
            }
        }
        EventKind::Steady(s) => {
            let figures = format!("{} ok at {:.0}/s", s.success, s.rate);
            if s.held {
                (Severity::Plain, format!("steady state holds: {figures}"))
            } else {
                (Severity::Alarm, format!("steady state NOT reached: {figures}"))
            }
        }
        EventKind::Injecting { id, what } => {
            (Severity::Plain, format!("fault {}: injecting: {what}", id + 1))
        }
        EventKind::Test(program) => {
            let state = firedrill_judge::test_programs::describe(program);
            match program.outcome {
                TestOutcome::Planned => return None,
                TestOutcome::Running => (Severity::Plain, format!("{} starts", program.label())),
                TestOutcome::Exited(0) => {
                    (Severity::Plain, format!("{}: {state}", program.label()))
                }
                _ => (Severity::Alarm, format!("{}: {state}", program.label())),
            }
        }
        EventKind::Admitted(fault) if !fault.is_planned() => (
            Severity::Change,
            format!("fault {}: added to the plan: {}", fault.number(), fault.what),
        ),
        EventKind::Injected { fault, .. } => {
            describe_change("injected", fault, fault.injected.as_ref()?)
        }
        EventKind::Healed(fault) if fault.kind().has_heal() => {
            describe_change("healed", fault, fault.healed.as_ref()?)
        }
        EventKind::HealMeasured(fault) => {
            describe_change("measured after the failback", fault, fault.healed.as_ref()?)
        }
        EventKind::Node(event) | EventKind::GroupMember { event, is_change: true, .. } => {
            describe_node(event)
        }
        EventKind::Action(action) => {
            (Severity::Change, firedrill_report::actions::describe(action))
        }
        EventKind::Size { sample, is_change: true } => {
            let ready = sample.size.ready;
            let decided = sample.size.decided();
            (Severity::Plain, format!("{}: {ready} of {decided} nodes ready", sample.group))
        }
        EventKind::Protection(Observation::Backup { error: Some(why), .. }) => {
            (Severity::Alarm, format!("the backup FAILED: {why}"))
        }
        EventKind::Protection(Observation::RestoreStep { name, from, to, error, .. }) => {
            match error {
                Some(why) => (Severity::Alarm, format!("step `{name}` FAILED: {why}")),
                None => {
                    (Severity::Plain, format!("step `{name}` took {}", millis(to.since(*from))))
                }
            }
        }
        EventKind::Runbook(RunbookFact::Step(step)) => {
            let severity = match step.state {
                StepState::Planned => return None,
                StepState::Running if step.by.is_some() => return None,
                StepState::Failed(_) | StepState::Asking(_) => Severity::Alarm,
                _ => Severity::Plain,
            };
            (severity, firedrill_judge::runbooks::describe_step(step))
        }
        EventKind::Deploy(step) => {
            let (text, has_failed) = firedrill_judge::deploys::describe_step(step)?;
            (if has_failed { Severity::Alarm } else { Severity::Plain }, text)
        }
        EventKind::Aborting(why) => (Severity::Alarm, format!("ABORTING: {why}")),
        EventKind::LoadEnded(_) => (Severity::Plain, format!("{load} ends")),
        EventKind::Subscribed { count, all } => {
            (Severity::Plain, format!("{count} of {} subscribed", plural(*all, "subscriber")))
        }
        EventKind::Draining { within, limit } => {
            let [least, most] = [within, limit].map(|time| humantime::format_duration(*time));
            (
                Severity::Plain,
                format!("waiting for the last messages, for {least} and at most {most}"),
            )
        }
        EventKind::WaitingForMembers { limit } => {
            let most = millis(*limit);
            (Severity::Plain, format!("waiting for all members to catch up, at most {most}"))
        }
        EventKind::FinalReads { reads } => {
            (Severity::Plain, format!("all faults healed; {} at the end", plural(*reads, "read")))
        }
        EventKind::ShortWait(ShortWait::Failed(check)) => (
            Severity::Plain,
            format!("writes are missing; the wait is short, because {check} has failed"),
        ),
        EventKind::CleanedUp { data, kept: None } => (Severity::Plain, format!("removed {data}")),
        EventKind::CleanedUp { data, kept: Some(why) } => {
            (Severity::Change, format!("kept {data}: {why}"))
        }
        EventKind::Stage(Stage::Restore) => (Severity::Plain, "restoring the target".into()),
        EventKind::Ended(end) if end.left_behind.is_empty() => {
            (Severity::Plain, "ended, target restored".into())
        }
        EventKind::Ended(end) => {
            (Severity::Alarm, format!("ended, NOT RESTORED: {}", end.left_behind.join("; ")))
        }
        _ => return None,
    };
    let line: Vec<String> = plain(&scrub(&text)).lines().map(|l| l.trim().to_string()).collect();
    Some((severity, line.join(" ")))
}

/// The scenario's field for the commands of a stage.
pub(super) fn hook_name(stage: Stage) -> &'static str {
    match stage {
        Stage::Setup => "setup",
        Stage::Initialize => "initialize",
        Stage::Backup => "backup",
        Stage::Recovery => "restore",
        Stage::Migration => "migration",
        Stage::Cleanup => "cleanup",
        _ => "teardown",
    }
}

fn describe_start(Start { header, load, faults, ends_with_tests, .. }: &Start) -> String {
    let plan = if *ends_with_tests {
        "until the tests have ended".into()
    } else {
        format!("{} in {}", plural(faults.len(), "fault"), clock(*load))
    };
    format!(
        "{}: {} of {}{}, {plan}, seed {}",
        header.run,
        header.target,
        plural(header.inventory.nodes().len(), "node"),
        match header.inventory.zones().len() {
            0 | 1 => String::new(),
            zones => format!(" in {zones} zones"),
        },
        header.seed,
    )
}

fn describe_change(verb: &str, fault: &FaultSpan, change: &Change) -> (Severity, String) {
    let end = fault.late_completion(change).unwrap_or(change.effective);
    let id = fault.number();
    let what = &fault.what;
    let took = millis(end.since(change.issued));
    match &change.unproven {
        None => (Severity::Change, format!("fault {id}: {verb} in {took}: {what}")),
        Some(why) => (Severity::Alarm, format!("fault {id}: {verb}, NOT PROVEN: {what}: {why}")),
    }
}

fn describe_node(NodeEvent { node, kind, .. }: &NodeEvent) -> (Severity, String) {
    match kind {
        NodeEventKind::Started => (Severity::Plain, format!("{node} is started")),
        NodeEventKind::Ready => (Severity::Plain, format!("{node} is ready")),
        NodeEventKind::Ended(how) => (Severity::Plain, format!("{node} ended as intended: {how}")),
        NodeEventKind::Died(how) => (Severity::Alarm, format!("{node} DIED unexpectedly: {how}")),
        NodeEventKind::Leads => (Severity::Plain, format!("{node} leads")),
        NodeEventKind::Noticed(noticed) => {
            (Severity::Plain, format!("{node} {}", noticed.describe()))
        }
        NodeEventKind::Stands { standing: MemberStatus::Full, .. } => {
            (Severity::Plain, format!("{node} caught up"))
        }
        NodeEventKind::Stands { standing, .. } => {
            (Severity::Plain, format!("{node} is {}", standing.describe()))
        }
    }
}

/// Formats the latest samples of all probes: `login ok, replicas 3`.
pub fn samples(latest: &[(String, SampleValue)]) -> String {
    let sample = |(name, value): &(String, SampleValue)| match value {
        SampleValue::Number(figure) => format!("{name} {}", Level::Number(0.0).show(*figure)),
        SampleValue::Holds => format!("{name} ok"),
        SampleValue::Fails(why) => format!("{name} FAILS: {why}"),
        SampleValue::Unknown(why) => format!("{name} unknown: {why}"),
    };
    let all: Vec<String> = latest.iter().map(sample).collect();
    if all.is_empty() { "no sample yet".into() } else { one_line(&scrub(&all.join(", "))) }
}

/// Minutes and seconds: `1:05`.
pub fn clock(span: Duration) -> String {
    format!("{}:{:02}", span.as_secs() / 60, span.as_secs() % 60)
}

/// `0.42 ms`, `12 ms`, `1.2 s`.
pub fn millis(span: Duration) -> String {
    let ms = span.as_secs_f64() * 1e3;
    match ms {
        ms if ms < 10.0 => format!("{ms:.2} ms"),
        ms if ms < 1_000.0 => format!("{ms:.0} ms"),
        ms => format!("{:.1} s", ms / 1e3),
    }
}

pub fn one_line(text: &str) -> String {
    plain(text).replace(['\n', '\t'], " ")
}
