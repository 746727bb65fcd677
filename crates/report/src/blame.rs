//! Words when a failure arose, and what happened then: faults, heals, steps and new leaders.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use firedrill_consistency::describe;
use firedrill_judge::blame::{Blame, Kind, Period, Relation, overlap};
use firedrill_judge::traffic::{KeptConnections, kept_connections};
use firedrill_record::history::traffic::{Party, Route};
use firedrill_record::history::{FaultSpan, LoadClock, NodeEventKind, Record, Stage, Time};
use firedrill_record::inventory::NodeId;
use firedrill_text::shorten;

/// How many faults, steps, leaders or paths a line names.
const NAMED_MAX: usize = 3;

/// When a failure arose, and which faults may have caused it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlameReport {
    /// The numbers of the faults that the record does not rule out, from 1, the most likely first.
    pub faults: Vec<u32>,
    /// The start and the end of each time in which it arose, in seconds. Empty: that is not known.
    pub times_s: Vec<[f64; 2]>,
    /// The nodes of those faults, the other members of their groups, and the nodes that call them.
    pub nodes: BTreeSet<String>,
    /// The same in sentences, each with a label.
    pub lines: Vec<(String, String)>,
}

impl BlameReport {
    pub(crate) fn new(record: &Record, blame: &Blame) -> BlameReport {
        let named = blame.named();
        let victims: BTreeSet<_> = named.iter().flat_map(|fault| &fault.nodes).collect();
        let groups =
            record.groups.iter().filter(|group| group.nodes.iter().any(|n| victims.contains(n)));
        let paths = hidden_paths(record, blame, &victims);
        let callers = paths.iter().flat_map(|(nodes, _)| nodes.iter().copied());
        let nodes =
            groups.flat_map(|group| &group.nodes).chain(victims.iter().copied()).chain(callers);
        let cause = hanging_callers(record, blame).or_else(|| calls(&paths));
        let lines =
            [written(record.clock(), blame), arisen(record, blame), cause].into_iter().flatten();
        BlameReport {
            faults: named.iter().map(|fault| fault.id + 1).collect(),
            times_s: blame.periods.iter().map(|period| period.map(Time::as_secs_f64)).collect(),
            nodes: nodes.map(ToString::to_string).collect(),
            lines: lines.map(|(label, text)| (label.into(), text)).collect(),
        }
    }

    /// Its lines, each with its label in front.
    pub fn sentences(&self) -> impl Iterator<Item = String> {
        self.lines.iter().map(|(label, text)| format!("{label}: {text}"))
    }
}

type Line = Option<(&'static str, String)>;

/// `from 5.0 s to 8.9 s` with these two words, or `at 5.0 s`.
fn span(clock: LoadClock, period: Period, [first, second]: [&str; 2]) -> String {
    match period.map(|time| clock.text(time.as_secs_f64(), 1)) {
        [from, to] if from == to => format!("at {from}"),
        [from, to] => format!("{first} {from} {second} {to}"),
    }
}

fn fault(fault: &FaultSpan) -> String {
    // A fault from an override has the first line of that.
    let line = Some(fault.line).filter(|line| *line > 1).map(|line| format!(" (line {line})"));
    shorten::text(&describe::fault(fault), 90) + &line.unwrap_or_default()
}

fn written(clock: LoadClock, blame: &Blame) -> Line {
    let during = blame.written_during.iter().map(|one| format!(", during {}", fault(one)));
    Some((
        "written",
        span(clock, blame.written?, ["from", "to"]) + &during.take(NAMED_MAX).collect::<String>(),
    ))
}

fn arisen(record: &Record, blame: &Blame) -> Line {
    let clock = record.clock();
    let (Some([from, _]), Some([_, to])) = (blame.periods.first(), blame.periods.last()) else {
        let all: Vec<_> = blame.faults.iter().map(|(one, _)| fault(one)).collect();
        let doubt = if all.len() > 1 { "not known; any of " } else { "" };
        let text = format!("{doubt}{}", describe::joined(all.into_iter()));
        return blame.faults.first().map(|_| ("cause", text));
    };
    let (label, words) = match blame.kind {
        Kind::Loss => ("vanished", ["between", "and"]),
        Kind::Absence => ("missing", ["from", "to"]),
        Kind::Errors => ("errors", ["from", "to"]),
        Kind::Delays => ("slow", ["from", "to"]),
        Kind::Other => ("arose", ["between", "and"]),
    };
    let is_lasting = matches!(blame.kind, Kind::Absence | Kind::Errors | Kind::Delays);
    let faults = blame.faults.iter().map(|(one, relation)| {
        let is_known = blame.written_during.iter().any(|other| other.id == one.id);
        let name = if is_known { format!("fault {}", one.number()) } else { fault(one) };
        match relation {
            Relation::Injected | Relation::Unknown => format!("with {name}"),
            Relation::Healed => format!("with the heal of {name}"),
            Relation::Active => format!("during {name}"),
            Relation::Earlier => format!("after the heal of {name}"),
        }
    });
    let mut parts: Vec<_> =
        blame.is_before_faults.then(|| "before any fault".to_string()).into_iter().collect();
    parts.extend(blame.faults.first().map(|_| describe::joined(faults)));
    if blame.kind == Kind::Absence {
        parts.push("no read has ever returned these writes".into());
    }
    let events = events(record, &blame.periods);
    let then = if is_lasting { "meanwhile" } else { "in that time" };
    parts.extend(events.first().map(|_| format!("{then} {}", events.join(", "))));
    let times = match blame.periods.len() {
        1 => span(clock, [*from, *to], words),
        count => format!("{count} times {}", span(clock, [*from, *to], ["between", "and"])),
    };
    Some((label, if parts.is_empty() { times } else { format!("{times}, {}", parts.join("; ")) }))
}

/// Something that happened during a run, other than a fault. Events are ordered by time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    time: Period,
    text: String,
}

/// The steps of runbooks, the changes of leaders and the deaths of nodes in these times, in order.
fn events(record: &Record, periods: &[Period]) -> Vec<String> {
    let mut all = node_events(record);
    all.extend(step_events(record));
    // A poll sees a new leader a little later than the clients do.
    let poll_delay = Duration::from_secs(1);
    all.retain(|event| {
        periods.iter().any(|&[from, to]| overlap(event.time, [from, to + poll_delay]))
    });

    // Events without a duration come first. Of many steps, the longest ones explain a time.
    all.sort_by_key(|event| {
        let [from, to] = event.time;
        (from != to, Reverse(to.since(from)))
    });
    all.dedup_by(|a, b| a.text == b.text);
    all.truncate(NAMED_MAX);
    all.sort();
    all.into_iter().map(|event| event.text).collect()
}

/// The changes of leaders and the deaths of nodes.
fn node_events(record: &Record) -> Vec<Event> {
    let mut events = vec![];
    for event in record.groups.iter().flat_map(|group| &group.events).chain(&record.nodes) {
        let text = match event.kind {
            NodeEventKind::Leads => format!("{} became the leader", event.node),
            NodeEventKind::Died(_) => format!("{} died by itself", event.node),
            _ => continue,
        };
        events.push(Event { time: [event.at, event.at], text });
    }
    events
}

/// The steps of runbooks that have begun.
fn step_events(record: &Record) -> Vec<Event> {
    let mut events = vec![];
    for step in &record.runbooks.steps {
        let Some(from) = step.from else { continue };
        let name = shorten::text(&step.name, 30);
        events.push(match step.to {
            Some(to) => {
                let took = crate::layout::millis(to.since(from).as_secs_f64() * 1e3);
                Event { time: [from, to], text: format!("step `{name}` took {took}") }
            }
            None => Event { time: [from, Time(u64::MAX)], text: format!("step `{name}` began") },
        });
    }
    events
}

/// The nodes from one with errors to a victim, and the port of that.
type Path<'a> = (Vec<&'a NodeId>, u16);

/// The shortest chains of calls to the victims, from the nodes without a fault at which operations went wrong.
fn hidden_paths<'a>(
    record: &'a Record,
    blame: &Blame,
    victims: &BTreeSet<&NodeId>,
) -> Vec<Path<'a>> {
    if !matches!(blame.kind, Kind::Errors | Kind::Delays) {
        return vec![];
    }
    let Some(period) = blame.periods.first() else { return vec![] };
    let routes: Vec<_> = record.traffic.around(Time::ZERO, period[0]).flows().into_keys().collect();
    let mut starts: BTreeSet<_> = record
        .operations
        .iter()
        .filter(|o| o.stage == Stage::Load && overlap([o.invoked; 2], *period))
        .filter(|o| blame.kind == Kind::Delays || !o.outcome.is_ok())
        .filter_map(|o| o.node.as_ref())
        .collect();
    // If no operation names its node, start at all nodes that the clients have called.
    if starts.is_empty() {
        let entries = routes.iter().filter(|route| route.caller == Party::Clients);
        starts.extend(entries.filter_map(|route| route.server.node()));
    }
    starts.retain(|&node| !victims.contains(node) && !is_peer_of_victim(record, node, victims));
    shortest_paths(&routes, starts, victims)
}

/// Whether a node shares a group that has a client with a victim. The members of such a group are known to depend on
/// each other. In a run without groups, all nodes are peers.
fn is_peer_of_victim(record: &Record, node: &NodeId, victims: &BTreeSet<&NodeId>) -> bool {
    if record.groups.is_empty() {
        return true;
    }
    record
        .groups
        .iter()
        .filter(|group| group.client.is_some() && group.nodes.contains(node))
        .any(|group| group.nodes.iter().any(|member| victims.contains(member)))
}

/// Finds one shortest path to each victim that the routes lead to from `starts`, by a breadth-first search.
fn shortest_paths<'a>(
    routes: &[&'a Route],
    starts: BTreeSet<&'a NodeId>,
    victims: &BTreeSet<&NodeId>,
) -> Vec<Path<'a>> {
    let mut queue: VecDeque<_> = starts.iter().map(|node| vec![*node]).collect();
    let mut visited = starts;
    let mut found = vec![];
    while let Some(path) = queue.pop_front() {
        for &route in routes {
            if route.caller.node() != path.last().copied() {
                continue;
            }
            let Some(server) = route.server.node() else { continue };
            if !visited.insert(server) {
                continue;
            }
            let mut longer = path.clone();
            longer.push(server);
            if victims.contains(server) {
                found.push((longer, route.port));
            } else {
                queue.push_back(longer);
            }
        }
    }
    found
}

/// The callers that kept connections to a silent node for as long as the failure lasted.
fn hanging_callers(record: &Record, blame: &Blame) -> Line {
    if !matches!(blame.kind, Kind::Errors | Kind::Delays) && record.subscriptions.is_none() {
        return None;
    }
    let end = blame.periods.last().map_or(Time(u64::MAX), |[_, to]| *to);
    let all: Vec<_> =
        blame.faults.iter().flat_map(|(fault, _)| kept_connections(record, fault, end)).collect();
    let KeptConnections { caller, server, count } = all.first()?;
    let connections = describe::count(*count, "connection");
    let mut text = format!("{caller} kept {connections} to {server}, which was silent");
    let others: BTreeSet<_> = all
        .iter()
        .filter(|kept| kept.server == *server && kept.caller != *caller)
        .map(|kept| kept.caller.to_string())
        .collect();
    if !others.is_empty() {
        text += &format!("; {} kept some, too", shorten::list(others.into_iter(), NAMED_MAX));
    }
    Some(("calls", text))
}

fn calls(paths: &[Path]) -> Line {
    let describe = |(nodes, port): &Path| {
        format!(
            "{}:{port}",
            nodes.iter().map(|node| node.as_str()).collect::<Vec<_>>().join(" -> ")
        )
    };
    let first = paths.first()?.0.first()?;
    let all = shorten::list(paths.iter().map(describe), NAMED_MAX - 1);
    Some(("calls", format!("{first} had no fault, but depends on a node that had: {all}")))
}
