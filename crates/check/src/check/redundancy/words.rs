//! The sentences about the return of members.

use std::time::Duration;

use super::{Course, Lost, One};
use crate::check::standings::Standings;
use crate::check::{Code, describe};
use crate::history::{Membership, NodeEventKind, Record, Standing};
use crate::inventory::NodeId;
use crate::quantity::Span;

pub const NO_FAULT: &str = "no fault in the plan: no redundancy to restore";

pub const NOT_POLLED: &str = "the states of the members were not recorded: the drill had no check \
                              `redundancy`, or ended before the load";

/// The maximum number of events shown for a member.
const SHOWN: usize = 8;

/// Summarizes all faults. `blamed`: the one that decides; `slowest`: the longest time and its resolution; `client`:
/// the name of the client, if it cannot determine the state of some member.
pub fn summary(
    blamed: Option<&One>,
    slowest: Option<(Duration, Duration)>,
    within: Duration,
    client: Option<&str>,
) -> String {
    let remedy = match client {
        None => "",
        Some("exec") => "; let your client answer the question `standings` (docs/exec-client.md)",
        Some(_) => "; use a client that can poll members (docs/scenario.md)",
    };
    let allowed = Span(within);
    match (blamed, slowest) {
        (Some(one), _) => line(one, within) + remedy,
        (None, Some((took, by))) => format!("{}, allowed {allowed}", back(took, by)),
        (None, None) => format!("all members caught up within {allowed} of each heal"),
    }
}

/// Describes a fault and the return of the members after it.
pub fn line(one: &One, within: Duration) -> String {
    let course = match &one.course {
        Course::NotInjected => "it was not injected".into(),
        Course::NotHealed => "it was not healed".into(),
        Course::Overlapped => "another fault was active until the end".into(),
        Course::Unknown(member, why) => format!("the state of {member} is unknown: {why}"),
        Course::Back { took, resolution, last } => {
            let last =
                last.map(|(member, was)| format!("; the last was {member}, {}", was.words()));
            let last = last.unwrap_or_default();
            format!("{}, allowed {}{last}", back(*took, *resolution), Span(within))
        }
        Course::AtMost(most) => {
            format!("all members caught up at most {} after the heal", ms(*most))
        }
        Course::TooShort { left, before_fault } => {
            let until = match before_fault {
                true => "the next fault: leave more time between them",
                false => "the last poll of the members",
            };
            format!("no figure, with only {} until {until}", ms(*left))
        }
        Course::NotBack { members, waited } => not_back(members, *waited, within) + excuse(one),
    };
    format!("{}: {course}", describe::fault(one.fault))
}

fn not_back(members: &[Lost], waited: Duration, within: Duration) -> String {
    let names: Vec<&str> = members.iter().map(|lost| lost.member.as_str()).collect();
    let are = if names.len() == 1 { "is" } else { "are" };
    let each = members.iter().map(|lost| {
        let name = if names.len() == 1 { String::new() } else { format!("{} ", lost.member) };
        let state = match lost.state {
            Standing::Absent(why) => format!("absent ({why})"),
            Standing::Behind(why) => format!("behind ({why})"),
            other => other.words(),
        };
        let died = lost.died.map(|(at, how)| format!(", its process died at {at}: {how}"));
        format!("{name}{state}, not full since {}{}", lost.since, died.unwrap_or_default())
    });
    let (names, each) = (names.join(", "), each.collect::<Vec<_>>().join("; "));
    let (waited, within) = (ms(waited), Span(within));
    format!("{names} {are} not back {waited} after the heal, allowed {within}: {each}")
}

/// Says why the system is not responsible for the missing members, or why it is although the heal is not proven.
fn excuse(one: &One) -> &'static str {
    let is_proven = one.fault.healed.as_ref().is_some_and(|healed| healed.unproven.is_none());
    match one.code {
        Code::AlreadyDegraded => "; not full before the first fault either",
        Code::FaultNotProven => "; the heal is not proven: the fault may still affect it",
        _ if is_proven => "",
        _ => "; it was started again, and the heal is not proven for it",
    }
}

/// Lists the events of a member and its process in order.
pub fn story(record: &Record, standings: &Standings, member: &NodeId) -> Vec<String> {
    let mut lines = vec![];
    let mut said: Option<&Standing> = None;
    let until = standings.until;
    for event in record.nodes.iter().filter(|e| e.node == *member && e.at < until) {
        let what = match &event.kind {
            kind if Membership::of_event(kind).is_some() => continue,
            NodeEventKind::Started => "its process is started".to_string(),
            NodeEventKind::Ready => "its port accepts connections".into(),
            NodeEventKind::Ended(how) => format!("its process is ended by firedrill: {how}"),
            NodeEventKind::Died(how) => format!("its process died: {how}"),
            NodeEventKind::Leads => "it leads".into(),
            NodeEventKind::Noticed(noticed) => format!("it {}", noticed.words()),
            NodeEventKind::Stands { standing, .. } => {
                if said.replace(standing).is_some_and(|before| before.says_as(standing)) {
                    continue;
                }
                standing.words()
            }
        };
        lines.push(format!("{}  {member}: {what}", event.at));
    }
    let last = standings.found(member).last();
    lines.extend(last.map(|f| match said.is_some_and(|said| said.says_as(f.standing)) {
        true => format!("{until}  {member}: last poll: unchanged"),
        false => format!("{until}  {member}: {}", f.standing.words()),
    }));
    let skipped = lines.len().saturating_sub(SHOWN);
    lines.drain(..skipped);
    lines
}

fn back(took: Duration, resolution: Duration) -> String {
    let by = ms(resolution);
    match took.is_zero() {
        true => format!("all members caught up after the heal \u{b1} {by}"),
        false => format!("all members caught up {} \u{b1} {by} after the heal", ms(took)),
    }
}

fn ms(span: Duration) -> String {
    describe::millis(span.as_secs_f64() * 1e3)
}
