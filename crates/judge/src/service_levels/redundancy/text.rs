//! The sentences about the return of members.

use std::time::Duration;

use super::{FaultResult, MissingMember, RedundancyOutcome};
use crate::times::member_status::MemberStatuses;
use crate::{Code, describe};
use firedrill_record::history::{
    FaultKind, FaultSpan, LoadClock, MemberStatus, Membership, NodeEventKind, Record,
};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

pub const NO_FAULT: &str = "no fault in the plan: no redundancy to restore";

pub const NOT_POLLED: &str = "the states of the members were not recorded: the drill had no check \
                              `redundancy`, or ended before the load";

/// The maximum number of events shown for a member.
const MAX_EVENTS: usize = 8;

/// Summarizes all faults. `deciding`: the one that decides; `slowest`: the longest time and its resolution; `client`:
/// the name of the client, if it cannot determine the state of some member.
pub fn summary(
    record: &Record,
    deciding: Option<&FaultResult>,
    slowest: Option<(Duration, Duration)>,
    within: Duration,
    client: Option<&str>,
) -> String {
    let remedy = match client {
        None => "",
        Some("exec") => "; let your client answer the question `standings` (docs/exec-client.md)",
        Some("http" | "websocket" | "mqtt" | "nats") => {
            "; this client cannot poll members, so name their `group` \
             (docs/groups.md#check-a-group)"
        }
        Some(_) => "; use a client that can poll members (docs/checks.md#redundancy)",
    };
    let allowed = Span(within);
    match (deciding, slowest) {
        (Some(result), _) => line(record.clock(), result, within) + remedy,
        (None, Some((elapsed, margin))) => {
            format!("{}, allowed {allowed}", back(elapsed, margin, after(&record.faults)))
        }
        (None, None) => format!("all members caught up within {allowed} of each heal"),
    }
}

/// Describes a fault and the return of the members after it.
pub fn line(clock: LoadClock, result: &FaultResult, within: Duration) -> String {
    let after = after(std::slice::from_ref(result.fault));
    let outcome = match &result.outcome {
        RedundancyOutcome::NotInjected => "it was not injected".into(),
        RedundancyOutcome::NotHealed => "it was not healed".into(),
        RedundancyOutcome::Overlapped => "another fault was active until the end".into(),
        RedundancyOutcome::Unknown(member, reason) => {
            format!("the state of {member} is unknown: {reason}")
        }
        RedundancyOutcome::Back { elapsed, resolution, last } => {
            let last =
                last.map(|(member, was)| format!("; the last was {member}, {}", was.describe()));
            let last = last.unwrap_or_default();
            format!("{}, allowed {}{last}", back(*elapsed, *resolution, after), Span(within))
        }
        RedundancyOutcome::AtMost(most) => {
            format!("all members caught up at most {} {after}", ms(*most))
        }
        RedundancyOutcome::TooShort { left, before_fault } => {
            let until = if *before_fault {
                "the next fault: leave more time between them"
            } else {
                "the last poll of the members"
            };
            format!("no figure, with only {} until {until}", ms(*left))
        }
        RedundancyOutcome::NotBack { members, waited } => {
            not_back(clock, members, *waited, after, within) + responsibility_note(result)
        }
    };
    format!("{}: {outcome}", describe::fault(result.fault))
}

fn not_back(
    clock: LoadClock,
    members: &[MissingMember],
    waited: Duration,
    after: &str,
    within: Duration,
) -> String {
    let names: Vec<&str> = members.iter().map(|lost| lost.member.as_str()).collect();
    let are = if names.len() == 1 { "is" } else { "are" };
    let each = members.iter().map(|lost| {
        let name = if names.len() == 1 { String::new() } else { format!("{} ", lost.member) };
        let state = match lost.status {
            MemberStatus::Absent(reason) => format!("absent ({reason})"),
            MemberStatus::Behind(reason) => format!("behind ({reason})"),
            other => other.describe(),
        };
        let died = lost
            .died
            .map(|(at, cause)| format!(", its process died at {at}: {cause}", at = clock.at(at)));
        format!(
            "{name}{state}, not full since {}{}",
            clock.at(lost.since),
            died.unwrap_or_default()
        )
    });
    let names = names.join(", ");
    let each = each.collect::<Vec<_>>().join("; ");
    let waited = ms(waited);
    let within = Span(within);
    format!("{names} {are} not back {waited} {after}, allowed {within}: {each}")
}

/// Says why the system is not responsible for the missing members, or why it is although the heal is not proven.
fn responsibility_note(result: &FaultResult) -> &'static str {
    let is_proven = result.fault.healed.as_ref().is_some_and(|healed| healed.unproven.is_none());
    match result.evaluation.code() {
        Code::AlreadyDegraded => "; not full before the first fault either",
        Code::FaultNotProven => "; the heal is not proven: the fault may still affect it",
        _ if is_proven => "",
        _ => "; it was started again, and the heal is not proven for it",
    }
}

/// Lists the events of a member and its process in order.
pub fn member_events(record: &Record, statuses: &MemberStatuses, member: &NodeId) -> Vec<String> {
    let clock = record.clock();
    let mut lines = vec![];
    let mut last_status: Option<&MemberStatus> = None;
    let until = statuses.until;
    for event in record.nodes.iter().filter(|e| e.node == *member && e.at < until) {
        let what = match &event.kind {
            kind if Membership::of_event(kind).is_some() => continue,
            NodeEventKind::Started => "its process is started".to_string(),
            NodeEventKind::Ready => "its port accepts connections".into(),
            NodeEventKind::Ended(cause) => format!("its process is ended by firedrill: {cause}"),
            NodeEventKind::Died(cause) => format!("its process died: {cause}"),
            NodeEventKind::Leads => "it leads".into(),
            NodeEventKind::Noticed(noticed) => format!("it {}", noticed.describe()),
            NodeEventKind::Stands { standing: status, .. } => {
                if last_status
                    .replace(status)
                    .is_some_and(|before| before.eq_ignoring_digits(status))
                {
                    continue;
                }
                status.describe()
            }
        };
        lines.push(format!("{}  {member}: {what}", clock.at(event.at)));
    }
    let last = statuses.polls(member).last();
    lines.extend(last.map(|f| {
        if last_status.is_some_and(|last_status| last_status.eq_ignoring_digits(f.status)) {
            format!("{until}  {member}: last poll: unchanged", until = clock.at(until))
        } else {
            format!("{until}  {member}: {}", f.status.describe(), until = clock.at(until))
        }
    }));
    let skipped = lines.len().saturating_sub(MAX_EVENTS);
    lines.drain(..skipped);
    lines
}

fn back(elapsed: Duration, resolution: Duration, after: &str) -> String {
    format!("all members caught up {} {after}", describe::range(elapsed, resolution))
}

/// Names the moment from which the time after these faults counts.
fn after(faults: &[FaultSpan]) -> &'static str {
    if faults.iter().all(|fault| fault.kind() == FaultKind::Switchover) {
        "after the switchover began"
    } else {
        "after the heal"
    }
}

fn ms(span: Duration) -> String {
    describe::millis(span.as_secs_f64() * 1e3)
}
