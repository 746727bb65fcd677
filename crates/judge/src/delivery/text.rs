//! The sentences of `delivery` and `reconnect`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::arrivals::{Kind, Problem};
use super::connections::Connections;
use super::interruptions::{Interruption, Recovery};
use super::total_order::Edge;
use super::totals::{EXAMPLES, PHASES, Tally, Totals};
use super::{DeliveryCheck, DeliveryGuarantee, Facts, MODEL, Order, ReconnectCheck, resuming};
use crate::describe::{self, count};
use crate::service_levels::phases::phase_name;
use crate::spec::{Since, When};
use firedrill_record::history::deliveries::{DAMAGED, Listing, Role, Stored};
use firedrill_record::history::{FaultSpan, Key, LoadClock, Message, Outcome, Record, Time};

pub const NO_SUBSCRIBERS: &str = "the record has no subscribers";
pub const NOT_DRAINED: &str = "the drill ended before the subscribers were drained";
pub const MAY_BE_LOCAL: &str = "; the runner or the client program was slow or failed, and may be \
     the cause: use fewer subscribers, a lower rate or a faster machine";
pub const NO_FAULT: &str = "no fault was injected and healed";
pub const NOTHING_BEFORE_FAULT: &str = "a subscriber received nothing before the first fault";
pub const TOO_FEW_MESSAGES: &str =
    "; too few messages were sent to tell: raise `rate`, or use fewer `keys`";
pub const NOT_INTERRUPTED: &str = "no fault disconnected a subscriber or stopped its messages, so \
     nothing shows that they can reconnect; inject a fault into the nodes that serve them";
pub const NO_REPLAY: &str = "subscribers were disconnected, but no message was acknowledged while \
     one was away, so resuming is untested; raise `rate` or `reconnect.backoff`, set \
     `offline`, or allow losses with `guarantee: at-most-once`";

pub const SHARED_LOGIN: &str = "; but firedrill's publishers or further subscribers have the same \
     login, and acknowledged these messages: set `conversations: direct`";
pub const MAY_BE_DIRECT: &str = "another connection with the same login acknowledged missing \
     messages; if the server keeps a message only until one device has it, set \
     `conversations: direct`";

/// A disconnection this soon after a message was sent may have interrupted its delivery.
const IN_FLIGHT: Duration = Duration::from_millis(250);

pub fn other_model(check: &str, model: &str) -> String {
    format!("check `{check}` cannot judge a workload of model `{model}`; it judges {MODEL}")
}

pub fn channel(facts: &Facts, key: Key) -> String {
    format!("{} {key}", if facts.subscriptions.is_direct { "user" } else { "channel" })
}

/// The word for the subscriber or the user with this number.
fn noun(facts: &Facts, number: usize) -> &'static str {
    match (facts.subscriptions.is_direct, number >= facts.first_user()) {
        (false, _) => "subscriber",
        (true, false) => "device",
        (true, true) => "user",
    }
}

/// Names a subscriber, a device or a user.
fn name(facts: &Facts, number: usize) -> String {
    let one = facts.subscriber(number);
    let kind = match one.role {
        Role::Regular => "",
        Role::Offline => "offline ",
        _ => "new ",
    };
    match noun(facts, number) {
        "device" => {
            let earlier =
                facts.subscribers().take(number).filter(|(_, other)| other.key == one.key);
            format!("device {} of {kind}user {}", earlier.count(), one.key)
        }
        "user" => format!("{kind}user {}", one.key),
        noun => format!("{kind}{noun} {number}"),
    }
}

fn span(time: Duration) -> String {
    describe::millis(time.as_secs_f64() * 1e3)
}

/// The end of the text that was published.
fn message(key: Key, message: Message) -> String {
    format!("message {key}-{}-{}", message.sender, message.sequence)
}

fn deliveries(number: usize) -> String {
    count(number, "delivery").replace("ys", "ies")
}

/// The last fault that began at this time or earlier.
pub fn latest_fault(record: &Record, at: Time) -> Option<&FaultSpan> {
    let start = |fault: &&FaultSpan| fault.injected.as_ref().map(|change| change.issued);
    record.faults.iter().filter(|f| start(f).is_some_and(|start| start <= at)).max_by_key(start)
}

/// The fault that is closest to a problem. A fault can also destroy a message that was sent before it.
pub fn fault_of<'a>(facts: &Facts<'a>, problem: &Problem) -> Option<&'a FaultSpan> {
    let sent = problem.message.and_then(|(key, message)| facts.publications.get(key, message));
    let from = sent.map_or(problem.at, |publication| publication.sent);
    let distance = |fault: &'a FaultSpan| {
        let start = fault.injected.as_ref()?.issued;
        if problem.kind == Kind::Duplicate && problem.listing.is_none() && problem.at < start {
            return None;
        }
        let end = fault.healed.as_ref();
        let after = end.map_or(Duration::ZERO, |end| from.since(end.effective));
        Some((start.since(problem.at) + after, fault))
    };
    let closest = facts.record.faults.iter().filter_map(distance).min_by_key(|(time, _)| *time);
    closest.map(|(_, fault)| fault)
}

/// Places a time relative to a fault: `120 ms before fault 1: kill n1`.
fn relative_to(fault: Option<&FaultSpan>, at: Time) -> String {
    let Some((fault, injected)) = fault.and_then(|f| Some((f, f.injected.as_ref()?))) else {
        return "no fault".into();
    };
    let relation = match fault.healed.as_ref().filter(|healed| healed.effective <= at) {
        _ if at < injected.issued => format!("{} before", span(injected.issued.since(at))),
        Some(healed) => format!("{} after the heal of", span(at.since(healed.effective))),
        None => "during".into(),
    };
    format!("{relation} {}", describe::fault(fault))
}

/// Describes a subscriber at a time: `subscriber 3 (connected to n1)`.
fn subscriber(facts: &Facts, number: usize, at: Time) -> String {
    let clock = facts.record.clock();
    let name = name(facts, number);
    let connections = Connections::of(facts.subscriber(number));
    let Some(connection) = connections.latest(at) else { return name };
    let next = connections.all.iter().find(|next| next.from > at);
    let node = |word, node: Option<&str>| node.map(|n| format!(" {word} {n}")).unwrap_or_default();
    match connection.end.filter(|(end, _)| *end <= at + IN_FLIGHT) {
        None if connection.node.is_none() => name,
        None => format!("{name} (connected{})", node("to", connection.node)),
        Some((end, _)) => {
            let back = next
                .map(|next| format!(", back{} at {}", node("on", next.node), clock.at(next.from)));
            let lost = node("from", connection.node);
            let back = back.unwrap_or_default();
            let verb =
                if connections.departures.contains(&end) { "went away" } else { "disconnected" };
            format!("{name} ({verb}{lost} at {end}{back})", end = clock.at(end))
        }
    }
}

fn history(facts: &Facts, listing: &Listing) -> String {
    let node = listing.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    format!("the history of {}{node}", channel(facts, listing.key))
}

/// Describes a problem with its message, its subscriber and its fault.
pub fn problem(facts: &Facts, spec: &DeliveryCheck, problem: &Problem) -> String {
    let kind = problem.kind;
    let clock = facts.record.clock();
    let at = clock.at(problem.at);
    let receiver = facts.subscriber(problem.subscriber);
    let connections = Connections::of(receiver);
    let subscriber = subscriber(facts, problem.subscriber, problem.at);
    let last_error =
        connections.last_error.map(|e| format!("; last error: {e}")).unwrap_or_default();
    let own = channel(facts, receiver.key);
    let is_direct = facts.subscriptions.is_direct;
    let name = problem.message.map(|(key, id)| message(key, id)).unwrap_or_default();
    let listing = problem.listing.and_then(|position| facts.subscriptions.stored.get(position));
    let other = problem.other.map(|id| message(receiver.key, id)).unwrap_or_default();
    let what = match kind {
        Kind::Phantom if listing.is_some() && problem.message == Some(DAMAGED) => {
            "has a damaged text".into()
        }
        Kind::Phantom if listing.is_some() => format!("has {name}, which was never sent"),
        Kind::WrongChannel if listing.is_some() && is_direct => {
            format!("has {name}, which was for another user")
        }
        Kind::WrongChannel if listing.is_some() => format!("has {name} of another channel"),
        Kind::Refused if listing.is_some() => format!("has the refused {name}"),
        Kind::Duplicate if listing.is_some() => format!("has {name} twice"),
        Kind::OutOfOrder if listing.is_some() => format!("has {name} after the later {other}"),
        Kind::NeverReceived => {
            let before = if problem.at > Time::ZERO { " before the first fault" } else { "" };
            let of = if is_direct { String::new() } else { format!(" of {own}") };
            return format!("{subscriber}{of} received nothing{before}{last_error}");
        }
        Kind::Untested => {
            return format!(
                "{subscriber} received no message from after {at}, but too few were \
                 acknowledged on {own} to tell whether it is back"
            );
        }
        Kind::StillMissing => {
            return format!(
                "{subscriber} missed messages of {own} from {at} until the load ended; let it run \
                 longer, to show whether that stops"
            );
        }
        Kind::KeepsMissing => format!("kept missing messages of {own} from {at} until the end"),
        Kind::Disconnected => format!("never got back{last_error}"),
        Kind::LockedOut => format!("could not join {own} after {at}{last_error}"),
        Kind::Silent => format!("received none of the messages of {own} after {at}"),
        Kind::Phantom if problem.message == Some(DAMAGED) => {
            format!("received a damaged text at {at}; firedrill.log has the first one")
        }
        Kind::Phantom => format!("received {name} at {at}, which was never sent"),
        Kind::WrongChannel if is_direct => {
            format!("received {name} at {at}, which was for another user")
        }
        Kind::Lost if noun(facts, problem.subscriber) == "user" => format!("never received {name}"),
        Kind::WrongChannel => format!("of {own} received {name} of another channel at {at}"),
        Kind::Refused => format!("received the refused {name} at {at}"),
        Kind::Lost => format!("and all others never received {name}"),
        Kind::Missed | Kind::MissedOffline | Kind::DataLoss => format!("never received {name}"),
        Kind::Unstored => format!("lacks {name}"),
        Kind::Unfilled => {
            let why = connections.history_error.map(|error| format!("could not be read: {error}"));
            let why = why.as_deref().unwrap_or("lacked it");
            format!("missed {name} in an announced gap, and the history {why}")
        }
        Kind::Partial => format!("never received {name}, which others did"),
        Kind::CursorReused => {
            let mut cursors =
                facts.subscriptions.cursors.iter().filter(|cursor| cursor.at == problem.at);
            let cursor =
                cursors.find(|cursor| Some(cursor.message) == problem.message.map(|m| m.1));
            let text =
                cursor.map(|cursor| cursor.text.escape_debug().to_string()).unwrap_or_default();
            format!("received {name} with the cursor {text}, which had named {other}")
        }
        Kind::InGap | Kind::Unfetched => format!("missed {name} in an announced gap"),
        Kind::Pending => {
            format!("had not received {name} at the end, but its {} were not over", spec.within)
        }
        Kind::Duplicate => format!("received {name} again at {at}"),
        Kind::Late | Kind::AfterReconnection => format!("received {name} only at {at}"),
        Kind::OutOfOrder => {
            format!("received {name} at {at}, after the later {other}")
        }
    };
    let publication = problem.message.and_then(|(key, id)| facts.publications.get(key, id));
    let origin = publication.map(|publication| {
        let operation = publication.operation;
        let via = operation.node.as_ref().map(|node| format!(" via {node}")).unwrap_or_default();
        let outcome = match (&operation.outcome, publication.acknowledged) {
            (Outcome::Fail(reason), _) => format!("refused: {reason}"),
            (_, Some(at)) => format!("acknowledged at {at}", at = clock.at(at)),
            _ => "outcome unknown".into(),
        };
        let publisher = publication.message.sender;
        let sent = publication.sent;
        format!("; publisher {publisher} sent it{via} at {sent}, {outcome}", sent = clock.at(sent))
    });
    let when = publication.map_or(problem.at, |publication| publication.sent);
    let fault = relative_to(fault_of(facts, problem), when);
    let subject = listing.map_or(subscriber, |listing| history(facts, listing));
    format!("{subject} {what}{} ({fault})", origin.unwrap_or_default())
}

/// Counts one kind of problem.
fn tally(facts: &Facts, spec: &DeliveryCheck, kind: Kind, tally: &Tally) -> Option<String> {
    let messages = count(tally.messages.len(), "message");
    let noun = noun(facts, tally.examples.first().map_or(0, |problem| problem.subscriber));
    let subscribers = count(tally.subscribers, noun);
    let is_direct = facts.subscriptions.is_direct;
    Some(match kind {
        Kind::Phantom if tally.subscribers == 0 => {
            "the history has a text that was never sent".into()
        }
        Kind::WrongChannel if tally.subscribers == 0 => {
            format!("{messages} in the history of another channel")
        }
        Kind::Refused if tally.subscribers == 0 => format!("{messages} stored although refused"),
        Kind::Duplicate if tally.subscribers == 0 => format!("{messages} twice in the history"),
        Kind::OutOfOrder if tally.subscribers == 0 => {
            format!("{messages} out of the publisher's order in the history")
        }
        Kind::Phantom => format!("{} of a text that was never sent", deliveries(tally.count)),
        Kind::WrongChannel if is_direct => format!("{messages} received by another user"),
        Kind::Lost if is_direct => format!("{messages} reached no device of the recipient"),
        Kind::WrongChannel => format!("{messages} received on another channel"),
        Kind::Refused => format!("{messages} received although refused"),
        Kind::Disconnected => format!("{subscribers} never got back"),
        Kind::Silent => format!("{subscribers} stopped receiving"),
        Kind::KeepsMissing => format!("{subscribers} kept missing messages after the last heal"),
        Kind::DataLoss => format!("{messages} lost, which `data-loss` judges"),
        Kind::Lost => format!("{messages} lost for all subscribers"),
        Kind::LockedOut => {
            format!("new subscribers could not join {}", count(tally.count, "channel"))
        }
        Kind::Unstored => format!("{messages} missing from the server's history"),
        Kind::Unfilled => format!("{messages} in gaps that the history did not fill"),
        Kind::Unfetched => format!(
            "{messages} missing in gaps that no `history` fills (`announced_gaps` allows that)"
        ),
        Kind::MissedOffline => {
            format!("{messages} missed by {}", count(tally.subscribers, &format!("offline {noun}")))
        }
        Kind::CursorReused => format!("{messages} with the cursor of an earlier one"),
        Kind::Partial => format!("{messages} of unknown outcome received by only some subscribers"),
        Kind::Missed => {
            format!("{messages} missed by some: {} to {subscribers}", deliveries(tally.count))
        }
        Kind::Duplicate => format!("{messages} received again by {subscribers}"),
        Kind::OutOfOrder => format!("{messages} out of the publisher's order at {subscribers}"),
        Kind::Late => format!("{messages} later than {} at {subscribers}", spec.within),
        Kind::AfterReconnection => format!("{messages} delayed by reconnections"),
        Kind::InGap | Kind::NeverReceived | Kind::Pending | Kind::Untested | Kind::StillMissing => {
            return None;
        }
    })
}

fn promise(spec: &DeliveryCheck) -> String {
    let guarantee = match spec.guarantee {
        DeliveryGuarantee::AtLeastOnce => "at least once",
        DeliveryGuarantee::AtMostOnce => "at most once",
        DeliveryGuarantee::ExactlyOnce => "exactly once",
    };
    let order = match spec.order {
        Order::Publisher => ", in each publisher's order",
        Order::Total => ", in one order",
        Order::None => "",
    };
    format!("{guarantee}{order}, within {}", spec.within)
}

/// The violations first, and then the losses and duplicates that the check allows.
pub fn summary(facts: &Facts, spec: &DeliveryCheck, totals: &Totals) -> String {
    let [mut violations, mut allowed] = [true, false].map(|violates| {
        let kinds = totals.problems.iter().filter(|(k, _)| k.violates(spec) == violates);
        kinds.filter_map(|(kind, found)| tally(facts, spec, *kind, found)).collect::<Vec<_>>()
    });
    if !totals.cycles.is_empty() {
        let channels = count(totals.cycles.len(), "channel");
        violations.push(format!("the subscribers of {channels} disagree on the order"));
    }
    // The violation says what these gaps have lost.
    let has_losing_gaps = totals.problems.contains_key(&Kind::Unfetched);
    if !totals.gaps.is_empty() && !has_losing_gaps {
        let missing = deliveries(totals.problems.get(&Kind::InGap).map_or(0, |tally| tally.count));
        let state =
            if facts.subscriptions.stored.is_empty() { "missing" } else { "left to the history" };
        let gaps = format!("{} with {missing} {state}", count(totals.gaps.len(), "announced gap"));
        match spec.announced_gaps.filter(|max| totals.gaps.len() as u64 > *max) {
            Some(max) => violations.push(format!("{gaps}, limit {max}")),
            None => allowed.push(gaps),
        }
    }
    if totals.expected_gaps > 0 && !has_losing_gaps {
        allowed.push(format!(
            "{} for offline or new subscribers",
            count(totals.expected_gaps, "announced gap")
        ));
    }
    let messages = count(facts.publications.acknowledged(), "acknowledged message");
    let (subscribers, devices) = match (facts.users.len(), facts.is_any_device(spec)) {
        (0, _) => (count(facts.subscriptions.subscribers.len(), "subscriber"), ""),
        (users, true) => (count(users, "user"), ", on some device"),
        (users, false) => (count(users, "user"), ", on every device"),
    };
    let mut summary = if violations.is_empty() {
        let separator = if devices.is_empty() { "" } else { "," };
        format!("{messages} delivered to {subscribers}{devices}{separator} {}", promise(spec))
    } else {
        format!("{}; in all {messages} for {subscribers}", violations.join("; "))
    };
    if !allowed.is_empty() {
        let start = if violations.is_empty() { ", except as allowed" } else { "; allowed" };
        summary += &format!("{start}: {}", allowed.join("; "));
    }
    summary
}

/// Examples of each violation, and of the announced gaps.
pub fn evidence(facts: &Facts, spec: &DeliveryCheck, totals: &Totals) -> Vec<String> {
    let clock = facts.record.clock();
    let kinds = totals.problems.iter().filter(|(kind, _)| kind.violates(spec));
    let examples = kinds.flat_map(|(_, tally)| &tally.examples);
    let mut lines: Vec<_> = examples.map(|example| problem(facts, spec, example)).collect();
    for (key, cycle) in totals.cycles.iter().take(1) {
        let sent = facts.publications.channel(*key);
        lines.extend(cycle.iter().map(|&Edge { subscriber: number, first, second }| {
            let at = sent[second].sent;
            let [first, second] = [first, second].map(|i| message(*key, sent[i].message));
            let observer = match number.checked_sub(facts.subscribers().count()) {
                Some(position) => history(facts, &facts.subscriptions.stored[position]) + " has",
                None => subscriber(facts, number, at) + " received",
            };
            format!("{observer} {first} before {second} ({})", describe::place(facts.record, at))
        }));
    }
    lines.extend(totals.gaps.iter().take(EXAMPLES).map(|(number, at, signal)| {
        let subscriber = subscriber(facts, *number, *at);
        let fault = relative_to(latest_fault(facts.record, *at), *at);
        format!(
            "{subscriber} was notified of a gap at {at}: {signal} ({fault})",
            at = clock.at(*at)
        )
    }));
    let failure =
        facts.subscribers().find_map(|(_, subscriber)| Connections::of(subscriber).local_failure);
    lines.extend(failure.map(|(at, reason)| {
        format!("the client itself failed at {at}: {reason}", at = clock.at(at))
    }));
    lines
}

pub fn highest_lags(totals: &Totals) -> String {
    let phases = PHASES.iter().zip(&totals.lags).filter(|(_, lags)| !lags.is_empty());
    let lags = phases.map(|(phase, lags)| {
        format!(
            "{} {}",
            phase_name(*phase),
            span(Duration::from_micros(lags.value_at_quantile(0.99)))
        )
    });
    format!("; lag p99: {}", lags.collect::<Vec<_>>().join(", "))
}

/// Says if the faults have not disconnected the regular subscribers.
pub fn undisturbed(facts: &Facts) -> &'static str {
    if facts.record.faults.is_empty() || resuming::has_reconnection(facts) {
        ""
    } else {
        "; no subscriber was disconnected"
    }
}

pub fn incomplete_history(facts: &Facts, listing: &Listing) -> String {
    match &listing.stored {
        Stored::Unreadable(error) => {
            format!("{} could not be read: {error}", history(facts, listing))
        }
        stored => format!(
            "{} lacks messages, but it seems cut at {}, because a further one does not make it \
             longer; add or correct `next`, or raise the limit in the request",
            history(facts, listing),
            stored.messages().len()
        ),
    }
}

/// Names the restored and added nodes that the drill has not tested.
pub fn untested_nodes(untested: BTreeMap<&str, Option<&str>>) -> String {
    let reason = match untested.values().flatten().next() {
        _ if untested.is_empty() => return String::new(),
        Some(error) => format!("last error: {error}"),
        None => "the load ended too soon".into(),
    };
    let nodes = untested.into_keys().collect::<Vec<_>>().join(", ");
    format!("; restored or added, but untested by new subscribers: {nodes} ({reason})")
}

pub fn lag(phase: When, percentiles: &[String]) -> String {
    format!("lag in the {} phase: {}", phase_name(phase), percentiles.join(", "))
}

pub fn reconnection(
    facts: &Facts,
    spec: &ReconnectCheck,
    recovery: &Recovery,
    longest: &Interruption,
    attempts: usize,
) -> String {
    let origin = match spec.from {
        _ if recovery.origin < longest.from => {
            format!("an interruption at {}", facts.record.clock().at(longest.from))
        }
        Since::Injection => format!("fault {}", recovery.fault.number()),
        Since::Heal => format!("the heal of fault {}", recovery.fault.number()),
    };
    let noun = noun(facts, longest.subscriber);
    let result = match longest.to {
        Some(_) => {
            format!("all {noun}s received again {} after {origin}", span(longest.length))
        }
        None => {
            let open = recovery.interruptions.iter().filter(|i| i.to.is_none()).count();
            format!("{} did not receive all messages again after {origin}", count(open, noun))
        }
    };
    format!("{result}, limit {}; at most {attempts} connections/s", spec.within)
}

/// Names the faults that have not tested a reconnection, for example because an earlier one had moved the subscribers.
pub fn without_disconnections(recoveries: &[&Recovery]) -> String {
    let faults = recoveries.iter().filter(|recovery| recovery.disconnected == 0);
    match faults.map(|recovery| recovery.fault.number()).collect::<Vec<_>>()[..] {
        [] => String::new(),
        [number] => format!("; fault {number} disconnected no subscriber"),
        ref all => format!("; {} disconnected no subscriber", count(all.len(), "fault")),
    }
}

/// Names a subscriber that is disconnected much more often than the faults explain.
pub fn unstable(facts: &Facts, recoveries: &[&Recovery]) -> String {
    let all = facts.subscriptions.subscribers.iter().zip(0..);
    let all = all.filter(|(one, _)| one.role == Role::Regular);
    let most = all.map(|(one, number)| (Connections::of(one).ends().count(), number)).max();
    most.filter(|(ends, _)| *ends > 5 * recoveries.len())
        .map(|(ends, number)| format!("; {} was disconnected {ends} times", name(facts, number)))
        .unwrap_or_default()
}

/// Says if firedrill's own trouble has lengthened an interruption.
pub fn own_delay(facts: &Facts, longest: &Interruption) -> &'static str {
    let (from, to) = (longest.from, longest.from + longest.length);
    let connections = Connections::of(facts.subscriber(longest.subscriber));
    let has_failed = connections.local_failure.is_some_and(|(at, _)| at <= to);
    if has_failed || facts.stalled(from, to) * 2 > longest.length {
        "; this includes a delay of the runner or the client program"
    } else {
        ""
    }
}

/// Says if a subscriber received nothing because publishing failed.
pub fn unpublished(facts: &Facts, silence: &Interruption) -> Option<String> {
    let key = facts.subscriber(silence.subscriber).key;
    let later = facts.publications.since(key, silence.from);
    (silence.to.is_none() && later.iter().all(|publication| publication.acknowledged.is_none()))
        .then(|| {
            format!(
                "no message to {} was acknowledged after {}",
                channel(facts, key),
                facts.record.clock().at(silence.from)
            )
        })
}

pub fn storm(spec: &ReconnectCheck, attempts: usize) -> String {
    let limit = spec.max_rate.map(|rate| rate.to_string()).unwrap_or_default();
    format!("subscribers tried {attempts} connections in one second, limit {limit}")
}

pub fn unfinished(facts: &Facts, recovery: &Recovery, longest: &Interruption) -> String {
    format!(
        "the load ended before {} received again after fault {}; let it run longer",
        name(facts, longest.subscriber),
        recovery.fault.number()
    )
}

/// Describes the effect of one fault.
pub fn recovery(facts: &Facts, recovery: &Recovery) -> Option<String> {
    let Interruption { subscriber: number, from, to, length, .. } = *recovery.longest()?;
    let connections = Connections::of(facts.subscriber(number));
    let result = match (to, connections.last_error) {
        (Some(_), _) => format!("received again last, after {}", span(length)),
        (None, Some(error)) => format!("was not back; last error: {error}"),
        (None, None) => "was not back".into(),
    };
    let fault = describe::fault(recovery.fault);
    let slowest = subscriber(facts, number, from);
    let all = count(recovery.interruptions.len(), noun(facts, number));
    let disconnected = format!("{} of {all}", recovery.disconnected);
    Some(format!("{fault}: {disconnected} disconnected; {slowest} {result}"))
}

pub fn peak(clock: LoadClock, attempts: usize, at: Time) -> String {
    format!("{} to connect in the second after {at}", count(attempts, "attempt"), at = clock.at(at))
}

/// A direct message has reached a sender other than its own.
pub fn leak(clock: LoadClock, user: u32, recipient: Key, sent: Time) -> String {
    format!(
        "user {user} received a message that another user sent to user {recipient} at {sent}",
        sent = clock.at(sent)
    )
}
