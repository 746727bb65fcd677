//! The sentences of `calls`, and of the cases of the fault `dependency`.

use std::time::Duration;

use super::measures::{Period, Retry, Write};
use super::{CallsCheck, Facts};
use crate::Code;
use crate::delivery::DeliveryGuarantee;
use crate::describe::{self, count, millis};
use firedrill_record::history::calls::{Acceptance, Calls, DependencyCall, Protocol, value_of};
use firedrill_record::history::{FaultSpan, LoadClock, Record, Time};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::{Rate, Span};

/// How many writes the evidence shows.
pub const EXAMPLES_MAX: usize = 10;

pub const NONE_INJECTED: &str = "no fault was injected";
pub const ALIKE: &str = "no call could be recognized as the repetition of another, so an early one \
    would not show; set `path`, or `idempotency_key` to a header or field that a retry keeps";
pub const UNANSWERED: &str = "a call reached the dependency, and ended before its answer, so it is \
    unknown whether the dependency carried it out; use `lose: answer`, which waits for that";
pub const ENDED_EARLY: &str = "the drill ended while a call could still come";
pub const PARTIAL: &str = "a call was larger than 4 MiB or compressed with another method than \
    gzip, so its values are unknown";
pub const NO_WRITE: &str = "no write was acknowledged";
pub const SPARED: &str = "no fault of this dependency met a call for a write; check its `path`, \
    `method` and `from`, or make it longer";

pub const SEVERAL_CALLS: &str = "a write can cause several different calls, so a lost or \
    repeated one would not show; select one with `path`, or let each write have one recipient";
pub const REPEATED_IN_CALL: &str = "a call had the value of a write more often than any call \
    before the faults; check whether the caller adds a write to a batch twice";

pub fn case_name(to: &str, path: Option<&str>) -> String {
    format!("calls to {to}{}", path.map(|path| format!(" {path}")).unwrap_or_default())
}

/// `resets`: the connections that were open at the start.
pub fn joined<'a>(parts: impl Iterator<Item = &'a str>, resets: usize) -> String {
    let resets = (resets > 0)
        .then(|| format!("to see the calls, firedrill reset {}", count(resets, "open connection")));
    parts.map(String::from).chain(resets).collect::<Vec<_>>().join("; ")
}

pub fn of_writes(summary: &str) -> String {
    format!("of the calls that have the value of a write: {summary}")
}

pub fn invalid_limit(written: &str) -> String {
    format!(
        "expected a factor of at least 1x, such as 3x, or a rate such as 20/s, found `{written}`"
    )
}

pub fn rate(
    clock: LoadClock,
    unit: &str,
    calls: usize,
    from: Time,
    window: Duration,
    limit: Rate,
) -> String {
    if calls == 0 {
        return format!("no new {unit} during the load, limit {limit}");
    }
    let rate = calls as f64 / window.as_secs_f64();
    let calls = count(calls, unit);
    format!(
        "{rate:.1}/s: {calls} in the {} from {from}, limit {limit}",
        Span(window),
        from = clock.at(from)
    )
}

pub fn not_recorded(to: &str) -> String {
    format!("the run has no complete record of the calls to {to}")
}

pub fn nameless(to: &str, fault: &FaultSpan) -> String {
    format!(
        "{to} had no name during {}, so attempts that ended at their lookup were not seen; use \
         `dependency: {{to: {to}, reset: true}}` in its place",
        describe::fault(fault)
    )
}

fn other_host(to: &str, host: &str) -> String {
    format!("there was no call to {to}, but one to {host}; make that its `host`")
}

pub fn no_calls(CallsCheck { to, path, .. }: &CallsCheck, calls: &Calls) -> String {
    let all = calls.to(to).len();
    match (path, calls.similar_host(to)) {
        (Some(path), _) if all > 0 => {
            format!("none of {} to {to} has the path {path}", count(all, "call"))
        }
        (_, Some(host)) => other_host(to, host),
        _ => format!(
            "there was no call to {to}; check its port, and its group or its host, which must be \
             the `Host` of the calls"
        ),
    }
}

pub fn no_baseline(unit: &str, to: &str) -> String {
    format!(
        "there was no {unit} to {to} before the first fault, so there is nothing to compare with; \
         start the fault later, or give a rate, such as `at_most: 20/s`"
    )
}

pub fn unreadable(node: &NodeId, call: &DependencyCall) -> String {
    let to = &call.to;
    if call.protocol == Protocol::Tls {
        return format!("{node} calls {to} with TLS; to see its requests, give it `decrypt`");
    }
    format!(
        "{node} calls {to} with another protocol than HTTP; only `latency`, `hang`, `reset`, \
         `lose`, `share` and `at_most` work there"
    )
}

pub fn grown(group: &str) -> String {
    format!(
        "group {group} grew, and the calls of its added members were not seen; keep its size fixed"
    )
}

pub fn gap(node: &NodeId) -> String {
    format!(
        "{node} may have made calls after its start, before firedrill could see them; move the \
         faults that restart it to a drill without `calls`"
    )
}

pub fn unmatched(to: &str, others: usize, calls: &Calls) -> String {
    match (others, calls.similar_host(to)) {
        (0, Some(host)) if calls.to(to).is_empty() => other_host(to, host),
        (0, _) => format!(
            "it matched no call to {to}; check the host or group, the port, `from`, `path` and \
             `method`, or make it longer; outside HTTP, only kept connections can lose an answer"
        ),
        _ => format!(
            "it matched none of {} to {to}; check `from`, `path`, `method` and `share`",
            count(others, "call")
        ),
    }
}

pub fn matched(to: &str, calls: usize, resets: usize) -> String {
    let resets = (resets > 0)
        .then(|| format!("; for that, firedrill reset {}", count(resets, "open connection")));
    format!("it affected {} to {to}{}", count(calls, "call"), resets.unwrap_or_default())
}

pub fn amplification(unit: &str, period: &Period, limit: f64, code: Code) -> String {
    let Period { calls, expected, fault, is_after } = period;
    let [factor, low, high] =
        [expected.middle, expected.high, expected.low].map(|expected| period.factor(expected));
    let when = format!(
        "{} {}",
        if *is_after { "after" } else { "during and after" },
        describe::fault(fault)
    );
    match code {
        Code::TooUncertain => format!(
            "between {low:.1}x and {high:.1}x the {unit}s of the steady state {when}, limit \
             {limit}x; a higher rate, or a longer time before the fault, narrows that"
        ),
        _ => format!(
            "{factor:.2}x the {unit}s of the steady state {when}: {calls} in place of {:.0}, limit \
             {limit}x",
            expected.middle
        ),
    }
}

fn wait(call: &DependencyCall) -> String {
    millis(call.retry_after.unwrap_or_default().as_secs_f64() * 1e3)
}

pub fn too_early(clock: LoadClock, early: usize, all: usize, (told, next): &Retry) -> String {
    let waited = millis(next.at.since(told.ended).as_secs_f64() * 1e3);
    format!(
        "{early} of {} that had to wait came again too early: the first at {}, after \
         {waited} in place of {}",
        count(all, "call"),
        clock.at(next.at),
        wait(told)
    )
}

pub fn too_many_in_wait(told: &DependencyCall, calls: usize, expected: f64) -> String {
    format!(
        "callers did not wait: the {} after the first `Retry-After` had {calls} calls, where new \
         operations cause {expected:.0}",
        wait(told)
    )
}

pub fn nobody_told(to: &str, is_short: bool) -> String {
    if is_short {
        "the drill ended before the first wait did; lower `Retry-After`, or raise `recover`".into()
    } else {
        format!(
            "no answer of {to} told a caller to wait; give a fault `status: 429` and `headers: \
             {{Retry-After: 2}}`"
        )
    }
}

pub fn waited(told: usize, retries: usize) -> String {
    let told = count(told, "call");
    match retries {
        0 => format!("{told} had to wait, and none was repeated during its wait"),
        _ => format!("{told} had to wait, and {retries} came again, all after the wait"),
    }
}

pub fn no_values(to: &str, calls: usize) -> String {
    format!(
        "none of {} to {to} has a value of the drill; `guarantee` needs calls that carry the \
         text of their write",
        count(calls, "call")
    )
}

/// `repeated`: the writes with several calls, also those that have failed for their users.
pub fn guarantee(facts: &Facts, writes: &[Write], lost: &[&Write], repeated: &[&Write]) -> String {
    let (acknowledged, failed): (Vec<&Write>, Vec<&Write>) =
        writes.iter().partition(|write| write.operation.outcome.is_ok());
    let (repeated_ok, repeated_failed): (Vec<&Write>, Vec<&Write>) =
        repeated.iter().partition(|write| write.operation.outcome.is_ok());
    let within = Span(facts.check.within());
    let has_no_key = facts.check.idempotency_key.is_some()
        && repeated.iter().any(|write| write.calls.iter().all(|call| call.key.is_none()));
    let hint = if has_no_key { ", without the `idempotency_key`" } else { "" };

    let mut problems = vec![];
    if !lost.is_empty() {
        problems.push(lost_calls(facts, lost));
    }
    if !repeated_ok.is_empty() {
        problems.push(format!("{} had several accepted calls{hint}", repeated_ok.len()));
    }
    let all = count(acknowledged.len(), "acknowledged write");
    let mut clauses = vec![if problems.is_empty() {
        format!("each of {all} had one accepted call within {within}")
    } else {
        format!("of {all}, {}", problems.join(", and "))
    }];
    let all_failed = format!("{} that failed or timed out", count(failed.len(), "write"));
    if !repeated_failed.is_empty() {
        let clause =
            format!("of {all_failed}, {} had several accepted calls{hint}", repeated_failed.len());
        // The first clause is the one that summaries show.
        clauses.insert(usize::from(!problems.is_empty()), clause);
    }
    let is_allowed = match facts.check.guarantee {
        Some(DeliveryGuarantee::AtLeastOnce) => lost.is_empty() && !repeated.is_empty(),
        Some(DeliveryGuarantee::AtMostOnce) => repeated.is_empty() && !lost.is_empty(),
        _ => false,
    };
    if is_allowed {
        clauses[0] += ", which the guarantee allows";
    }
    let carried_out = failed.iter().filter(|write| write.accepted().next().is_some()).count();
    if carried_out > 0 {
        clauses.push(format!(
            "{} carried out {carried_out} of {all_failed} all the same",
            facts.check.to
        ));
    }
    clauses.join("; ")
}

fn lost_calls(facts: &Facts, lost: &[&Write]) -> String {
    let within = Span(facts.check.within());
    let mut text = format!("{} had no accepted call within {within}", lost.len());
    let late = lost.iter().filter(|write| write.accepted().next().is_some()).count();
    if late > 0 {
        text += &format!(" ({late} came later)");
    }
    let mut accepted = facts.calls.iter().filter(|call| call.acceptance == Acceptance::Yes);
    if let Some(first) = lost.first()
        && first.calls.is_empty()
        && let Some(value) = value_of(&first.operation.call)
        && accepted.any(|call| call.values.contains(&value))
    {
        text += " (the call of the first had the key of an earlier one, so it does not count)";
    }
    text
}

pub fn example(record: &Record, write: &Write) -> String {
    let times: Vec<_> =
        write.accepted().take(EXAMPLES_MAX).map(|call| record.clock().at(call.at)).collect();
    let calls = if times.is_empty() {
        "no call accepted".into()
    } else {
        format!("accepted calls began at {}", times.join(", "))
    };
    format!("{}: {calls}", describe::operation(record, write.operation))
}
