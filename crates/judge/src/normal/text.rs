//! The sentences about the links between groups.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{GroupLink, LinkState, Observation};
use crate::describe;
use firedrill_record::history::FaultSpan;
use firedrill_record::history::failing_node::FailingNode;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

pub const NO_HEAL: &str = "no fault was healed before the end of the load";

pub const NO_LINK: &str = "the return of the nodes behind the clients' path: no two groups were \
                           measured to exchange data in each second before the first fault";

/// Names a link that the drill waits for.
pub fn missing(link: &GroupLink) -> String {
    let (caller, server) = link.names();
    format!("{caller} exchanges no steady data with {server}")
}

fn ends(link: &GroupLink) -> String {
    let (caller, server) = link.names();
    format!("{caller} and {server}")
}

fn seconds(time: Duration) -> String {
    format!("{:.0} s", time.as_secs_f64().ceil())
}

pub(super) fn all_back(returns: &[&Observation], limit: Span) -> String {
    let times = returns.iter().filter_map(|one| match one.state {
        LinkState::Back(_, by) => Some((by.since(one.calm.heal.issued), one.link)),
        _ => None,
    });
    let Some((longest, slowest)) = times.max() else {
        return "no link between two groups to judge".into();
    };
    let links: BTreeSet<_> =
        returns.iter().map(|one| (&one.link.caller, &one.link.server)).collect();
    format!(
        "{} between groups back within {} ({}), limit {limit}",
        describe::count(links.len(), "link"),
        seconds(longest),
        ends(slowest)
    )
}

pub(super) fn not_back(one: &Observation, limit: Span) -> String {
    let fault = describe::fault(one.calm.fault);
    let heal = one.calm.heal.issued;
    let state = match one.state {
        LinkState::Back(from, _) => {
            format!("again only {} after the heal of {fault}", seconds(from.since(heal)))
        }
        LinkState::Missing(from, to) if from > heal => {
            format!("after {fault} only briefly, and then not for {}", seconds(to.since(from)))
        }
        _ => {
            let time = seconds(one.absence().unwrap_or_default());
            format!("but not steadily in the {time} after the heal of {fault}")
        }
    };
    let link = ends(one.link);
    format!("{link} exchanged data in each second before the faults, {state}; limit {limit}")
}

pub(super) fn stayed_dead(node: &NodeId, time: Duration, fault: &FaultSpan, limit: Span) -> String {
    format!(
        "{node} died, and was not back for {} after the heal of {}; limit {limit}",
        seconds(time),
        describe::fault(fault)
    )
}

pub(super) fn not_serving(
    FailingNode { node, status, .. }: &FailingNode,
    time: Duration,
    fault: &FaultSpan,
    limit: Span,
) -> String {
    let time = seconds(time);
    let fault = describe::fault(fault);
    match status {
        Some(status) => format!(
            "{node} was caught up before the faults, but not {time} after the heal of {fault}: \
             {status}; limit {limit}"
        ),
        None => format!(
            "{node} served before the faults, but failed all requests in the last {time} after the \
             heal of {fault}, while firedrill's balancer avoided it; limit {limit}"
        ),
    }
}

pub(super) fn unmeasured(one: &Observation) -> String {
    format!(
        "the return of the link between {}: it was not measured after fault {}; that needs a \
         current agent at each of their nodes",
        ends(one.link),
        one.calm.fault.number()
    )
}

pub(super) fn cut_short(one: &Observation) -> String {
    format!(
        "the return of the link between {}: it was still missing {} after fault {}, when the drill \
         went on; with `steady_state: {{before: each}}`, the next fault waits for it",
        ends(one.link),
        seconds(one.absence().unwrap_or_default()),
        one.calm.fault.number()
    )
}

/// `can_be_judged`: whether the check would fail for it.
pub(super) fn not_returned(one: &Observation, can_be_judged: bool) -> String {
    let advice = if can_be_judged { "; the check `back-to-normal` judges that" } else { "" };
    format!(
        "{} exchanged data in each second before the faults, but not in the last {}{advice}",
        ends(one.link),
        seconds(one.absence().unwrap_or_default())
    )
}

pub(super) fn not_connected(link: &GroupLink) -> String {
    format!(
        "{} had an open connection to {} before the faults, and has none",
        link.caller, link.server
    )
}
