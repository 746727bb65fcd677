//! The check `calls`, and whether each fault `dependency` has met the system's own calls.
//!
//! | module | content |
//! |---|---|
//! | `faults` | the case of each fault |
//! | `baseline` | how many calls the operations cause in the steady state |
//! | `amplification`, `rate` | `at_most`, with a factor or a rate |
//! | `waits`, `guarantee` | `retry_after` and `guarantee` |

mod amplification;
mod baseline;
mod faults;
mod guarantee;
mod measures;
mod rate;
#[cfg(test)]
pub(crate) mod tests;
mod text;
mod waits;

use std::collections::HashMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::claim::{Claim, Doubt, combine};
use crate::claims::requirement::Drill;
use crate::delivery::DeliveryGuarantee;
use crate::times::load::Load;
use crate::times::window::Window;
use crate::{Code, Measurement};
pub(crate) use faults::cases;
use firedrill_record::history::calls::{DependencyCall, IdempotencyKey, Protocol};
use firedrill_record::history::run::NodeState;
use firedrill_record::history::{Record, Time};
use firedrill_text::quantity::{Rate, Span};

/// The longest pause before a repetition that a drill waits for, unless `within` is longer. Many libraries cap their
/// backoff there.
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// The calls for several recipients of a write begin within this time. A loop over recipients does not pause, but a
/// retry does.
const TOGETHER: Duration = Duration::from_secs(1);

/// The parameters of `calls`.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CallsCheck {
    /// A name in `dependencies`.
    pub to: String,
    /// Only the calls for this path and those below it. With `*` at its end, all paths that begin so. `guarantee` needs
    /// one call for each write.
    pub path: Option<String>,
    /// The most calls for each operation during and after a fault, relative to the steady state, such as 3x. Or the
    /// most calls in any 5s, as a rate such as 20/s. Outside HTTP, it counts new connections.
    pub at_most: Option<CallLimit>,
    /// A call must be repeated no earlier than its `Retry-After` or `grpc-retry-pushback-ms` says. Default: false.
    #[serde(default)]
    pub retry_after: bool,
    /// How often the dependency must accept a call with the value of each acknowledged write: `at-least-once`,
    /// `at-most-once` or `exactly-once`.
    pub guarantee: Option<DeliveryGuarantee>,
    /// Of the calls with one key, only the first accepted one counts: `{header: Idempotency-Key}`, or `{json:
    /// notification.id}`.
    pub idempotency_key: Option<IdempotencyKey>,
    /// The time for that call, from the acknowledgement, or from the heal of a fault in between. Default: 10s.
    pub within: Option<Span>,
}

/// A factor of at least 1, such as 3x, or a rate, such as 20/s.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
pub enum CallLimit {
    /// Relative to the steady state.
    Factor(f64),
    /// In any few seconds.
    Rate(Rate),
}

impl TryFrom<String> for CallLimit {
    type Error = String;
    fn try_from(written: String) -> Result<CallLimit, String> {
        let limit = match written.trim().strip_suffix(['x', 'X', '×']) {
            Some(number) => {
                let factor = number.trim().parse().ok();
                factor.filter(|factor| (1.0..1e6).contains(factor)).map(CallLimit::Factor)
            }
            None if written.contains('/') => written.parse().ok().map(CallLimit::Rate),
            None => None,
        };
        limit.ok_or_else(|| text::invalid_limit(&written))
    }
}

impl CallsCheck {
    /// The time in which the call for a write must be accepted.
    pub fn within(&self) -> Duration {
        self.within.map_or(Duration::from_secs(10), |within| within.0)
    }

    /// For how long after the last heal the calls must be observed. `has_lost_answers`: a caller has not yet repeated a
    /// call whose answer was lost. Its backoff may be longer than `within`.
    pub fn observation(&self, has_lost_answers: bool) -> Duration {
        if has_lost_answers && self.forbids_duplicates() {
            self.within().max(BACKOFF_MAX)
        } else {
            self.within()
        }
    }

    /// Whether a further call for a write would fail it, so that even the last write must be observed for `within`.
    pub fn forbids_duplicates(&self) -> bool {
        self.guarantee.is_some_and(|guarantee| guarantee != DeliveryGuarantee::AtLeastOnce)
    }

    /// Whether it cannot work with connections in place of requests.
    pub fn needs_requests(&self) -> bool {
        self.path.is_some() || self.retry_after || self.guarantee.is_some()
    }

    /// Whether it judges this call.
    pub fn selects(&self, call: &DependencyCall) -> bool {
        call.to == self.to && self.path.as_ref().is_none_or(|path| call.paths.contains(path))
    }

    pub(crate) fn case_name(&self) -> String {
        text::case_name(&self.to, self.path.as_deref())
    }

    pub(crate) fn needs_fault(&self) -> bool {
        self.guarantee.is_none() && !self.retry_after
    }

    pub(crate) fn measure(&self, drill: Drill) -> Measurement {
        let Some(facts) = Facts::new(self, drill) else {
            return Measurement::new(Code::CallsMissed, text::not_recorded(&self.to));
        };
        if facts.calls.is_empty() {
            // Outside HTTP, `at_most` counts new connections.
            if let Some(limit) = self.at_most
                && !self.needs_requests()
                && let Some(connections) = connections(drill.run, &self.to)
            {
                let measured = facts.of_connections(&connections).judge_limit(limit);
                return measured.with_figure("connections", connections.len() as f64);
            }
            let (code, summary) = facts
                .blind
                .unwrap_or_else(|| (Code::NoCalls, text::no_calls(self, &drill.run.calls)));
            return Measurement::new(code, summary);
        }

        let mut parts = vec![];
        if let Some(guarantee) = self.guarantee {
            parts.push(guarantee::judge(&facts, guarantee));
        }
        if let Some(limit) = self.at_most
            && !drill.run.faults.is_empty()
        {
            parts.push(judge_at_most(&facts, drill, limit));
        }
        if self.retry_after {
            parts.push(waits::judge(&facts));
        }
        join_parts(&facts, &parts).with_figure("calls", facts.calls.len() as f64)
    }
}

/// How long a dependency may have no name without hiding the pace of its callers' attempts.
const NAMELESS_MIN: Duration = Duration::from_secs(1);

/// The calls to one dependency during a load.
struct Facts<'a> {
    check: &'a CallsCheck,
    run: &'a Record,
    load: &'a Load<'a>,
    /// The HTTP requests, or else the connections, in the order of their starts.
    calls: Vec<&'a DependencyCall>,
    /// What `calls` has: "call" or "connection".
    unit: &'static str,
    /// The end of the observation.
    ended: Time,
    /// Why calls may be missing at any time.
    blind: Option<Doubt>,
}

impl<'a> Facts<'a> {
    fn new(check: &'a CallsCheck, Drill { run, whole, .. }: Drill<'a>) -> Option<Facts<'a>> {
        let load = whole.load.as_ref()?;
        let ended = run.calls.ended?;
        run.calls.watches.get(&check.to)?;
        let (calls, others): (Vec<_>, Vec<_>) = run
            .calls
            .to(&check.to)
            .into_iter()
            .partition(|(_, call)| call.protocol == Protocol::Http);
        let unreadable = others
            .first()
            .map(|(node, call)| (Code::CallsUnreadable, text::unreadable(node, call)));
        Some(Facts {
            check,
            run,
            load,
            calls: calls
                .into_iter()
                .map(|(_, call)| call)
                .filter(|call| check.selects(call))
                .collect(),
            unit: "call",
            ended,
            blind: unreadable.or(added_members(run)),
        })
    }

    /// The same with these connections in place of the requests.
    fn of_connections(self, connections: &'a [DependencyCall]) -> Facts<'a> {
        let calls = connections.iter().collect();
        Facts { calls, unit: "connection", blind: added_members(self.run), ..self }
    }

    fn judge_limit(&self, limit: CallLimit) -> Measurement {
        match limit {
            CallLimit::Factor(factor) => amplification::judge(self, factor),
            CallLimit::Rate(rate) => rate::judge(self, rate),
        }
    }

    /// The calls that started in this time.
    fn between(&self, from: Time, to: Time) -> &[&'a DependencyCall] {
        let [from, to] =
            [from, to.max(from)].map(|time| self.calls.partition_point(|call| call.at < time));
        &self.calls[from..to]
    }

    /// Whether a write can cause several different calls, as for several recipients. Then a value does not identify a
    /// call. After the steady state, a call that comes much later than an answered one may be a repetition instead.
    fn can_have_several_calls(&self) -> bool {
        let mut first = HashMap::<_, &DependencyCall>::new();
        let mut answered = self.calls.iter().filter(|call| call.answer.is_success());
        answered.any(|call| {
            call.values.iter().any(|value| {
                let first = first.entry(value).or_insert(call);
                first.hash != call.hash
                    && (call.at < self.load.first_fault || call.at.since(first.at) < TOGETHER)
            })
        })
    }

    /// Why calls of this time may be missing.
    fn doubt(&self, from: Time, to: Time) -> Option<Doubt> {
        let gap = || self.run.calls.gap(from, to).map(|node| (Code::CallsMissed, text::gap(node)));
        self.blind.clone().or_else(gap)
    }

    /// Why nothing would have shown too many calls.
    fn doubt_of_load(&self) -> Option<Doubt> {
        let unmet = Window::first_without_witness(self.load);
        let unmet = unmet.map(|fault| (Code::NoWitness, crate::describe::no_witness(fault)));
        self.doubt(self.load.started_at, self.ended).or(unmet).or_else(|| self.doubt_of_names())
    }

    /// A caller whose lookup fails makes no call, so its attempts are unseen while the dependency has no name. Calls
    /// that go on in that time show that it needs no lookup, or finds another node.
    fn doubt_of_names(&self) -> Option<Doubt> {
        let nodes = self.run.calls.named_nodes.get(&self.check.to)?;
        for window in Window::all(self.run) {
            let mut changes = self.run.changes.iter().filter(|one| one.fault == window.fault.id);
            let is_down =
                changes.any(|one| one.state == Some(NodeState::Down) && nodes.contains(&one.node));
            let from = window.injected.effective + NAMELESS_MIN;
            let to = window.fault.healed.as_ref().map_or(self.ended, |heal| heal.issued);
            if is_down && from < to && self.between(from, to).is_empty() {
                return Some((Code::CallsMissed, text::nameless(&self.check.to, window.fault)));
            }
        }
        None
    }
}

/// The calls of members that an autoscaler has added are not seen.
fn added_members(record: &Record) -> Option<Doubt> {
    let first_size = |group: &String| {
        record.sizes.iter().find(|first| first.group == *group).map(|first| first.size.created)
    };
    let grown =
        record.sizes.iter().find(|sample| Some(sample.size.created) > first_size(&sample.group))?;
    Some((Code::CallsMissed, text::grown(&grown.group)))
}

/// The connections to a dependency that has no HTTP, each as a call.
fn connections(record: &Record, to: &str) -> Option<Vec<DependencyCall>> {
    let call = |at| {
        let mut call = DependencyCall::default();
        call.at = at;
        call
    };
    Some(record.calls.connections(to)?.into_iter().map(call).collect())
}

/// The result of a count of violations. A doubt replaces the summary of a pass.
fn conclude(
    violations: usize,
    violation: Code,
    summary: String,
    doubt: Option<Doubt>,
) -> Measurement {
    let (code, reason) = doubt.unzip();
    let summary = match reason {
        Some(reason) if violations == 0 => reason,
        _ => summary,
    };
    Measurement::new(
        Claim::violations(violations).without_witnesses(code).judge(violation),
        summary,
    )
}

/// Judges `at_most` for the calls for writes alone, and if these are no storm, for all calls.
fn judge_at_most(facts: &Facts, drill: Drill, limit: CallLimit) -> Measurement {
    // Health checks and other calls without a value dilute the storm of those that have one.
    if facts.calls.iter().any(|call| call.values.is_empty())
        && let Some(mut of_writes) = Facts::new(facts.check, drill)
    {
        of_writes.calls.retain(|call| !call.values.is_empty());
        let measured = of_writes.judge_limit(limit);
        if measured.evaluation == Code::TooManyCalls {
            return Measurement { summary: text::of_writes(&measured.summary), ..measured };
        }
    }
    facts.judge_limit(limit)
}

/// Joins the results of the parts of a check: the summaries of the worst ones, and the figures and the evidence of all.
fn join_parts(facts: &Facts, parts: &[Measurement]) -> Measurement {
    let (evaluation, deciding) = combine(parts, |part| part.evaluation);
    let worst = parts.iter().filter(|part| part.evaluation.rank() == evaluation.rank());
    let resets = facts.run.calls.resets(&facts.check.to, Time::ZERO, facts.load.started_at);
    let mut measured =
        deciding.cloned().unwrap_or_else(|| Measurement::new(evaluation, String::new()));
    measured.summary = text::joined(worst.map(|part| part.summary.as_str()), resets);
    measured.figures = parts.iter().flat_map(|part| part.figures.clone()).collect();
    measured.evidence = parts.iter().flat_map(|part| part.evidence.clone()).collect();
    measured
}
