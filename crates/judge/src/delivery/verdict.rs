//! The check `delivery`: decides which problems are violations, and whether the evidence suffices for a pass.

use foldhash::HashSet;

use super::arrivals::{Kind, Problem};
use super::totals::{PHASES, Tally, Totals, count};
use super::{DeliveryCheck, DeliveryGuarantee, Facts, newcomers, resuming, stored, text};
use crate::claims::claim::Claim;
use crate::service_levels::phases::phase_name;
use crate::times::timeline::Timeline;
use crate::{Code, Measurement, describe};

/// Judges a run. `allows_data_loss`: whether another check judges the lost messages.
pub fn judge(
    facts: &Facts,
    phases: &Timeline,
    spec: &DeliveryCheck,
    allows_data_loss: bool,
) -> Measurement {
    let mut totals = count(facts, phases, spec, allows_data_loss);
    for problem in newcomers::locked_out(facts, spec) {
        totals.add(problem);
    }
    let taken = taken_by_own_connections(facts, violations(&totals, spec));
    let mut measured = find_leak(facts)
        .or_else(|| judge_violations(facts, spec, &totals, taken))
        .or_else(|| find_doubt(facts, spec, &totals))
        .unwrap_or_else(|| pass(facts, spec, &totals))
        .with_evidence(text::evidence(facts, spec, &totals));
    if taken == Taken::Some {
        measured = measured.with_evidence([text::MAY_BE_DIRECT.to_string()]);
    }
    let may_lose = spec.guarantee == DeliveryGuarantee::AtMostOnce;
    with_figures(measured, facts, &totals, may_lose)
}

/// The kinds of problems that occurred and violate the check, the worst first.
fn violations<'a>(
    totals: &'a Totals,
    spec: &'a DeliveryCheck,
) -> impl Iterator<Item = (&'a Kind, &'a Tally)> + Clone {
    totals.problems.iter().filter(move |(kind, _)| kind.violates(spec))
}

/// Reports the first message that leaked to another user than its recipient.
fn find_leak(facts: &Facts) -> Option<Measurement> {
    for &(user, key, message) in &facts.subscriptions.leaks {
        let Some(publication) = facts.publications.get(key, message) else { continue };
        let summary = text::leak(facts.record.clock(), user, key, publication.sent);
        let mut measured =
            Measurement::new(Code::WrongChannel, summary).about(text::channel(facts, key));
        measured.operations.push(publication.operation.id);
        return Some(measured);
    }
    None
}

/// Reports the worst violation, or why the system may not be its cause. `None`: there is no violation.
fn judge_violations(
    facts: &Facts,
    spec: &DeliveryCheck,
    totals: &Totals,
    taken: Taken,
) -> Option<Measurement> {
    let summary = || text::summary(facts, spec, totals);
    let is_overloaded = facts.is_overloaded();
    let has_too_many_gaps = spec.announced_gaps.is_some_and(|max| totals.gaps.len() as u64 > max);
    if taken == Taken::All && totals.cycles.is_empty() && !has_too_many_gaps {
        return Some(Measurement::new(Code::SharedLogin, summary() + text::SHARED_LOGIN));
    }
    for (&kind, tally) in violations(totals, spec) {
        let is_explained_by_overload = is_overloaded && may_affect_slow_subscriber(kind);
        if tally.certain > 0 && !is_explained_by_overload {
            let measured = Measurement::new(code(kind), summary());
            return Some(about(facts, measured, tally.examples.first()));
        }
    }
    if let Some((key, _)) = totals.cycles.first() {
        let channel = text::channel(facts, *key);
        return Some(Measurement::new(Code::OrdersDiffer, summary()).about(channel));
    }
    if has_too_many_gaps
        && !is_overloaded
        && let Some((_, at, _)) = totals.gaps.first()
    {
        let fault = text::latest_fault(facts.record, *at);
        return Some(Measurement::new(Code::TooManyGaps, summary()).during(fault));
    }
    if violations(totals, spec).next().is_some() || has_too_many_gaps {
        return Some(Measurement::new(Code::RunnerBusy, summary() + text::MAY_BE_LOCAL));
    }
    None
}

/// Whether a correct server can cause this problem: servers disconnect slow subscribers, and discard their messages.
fn may_affect_slow_subscriber(kind: Kind) -> bool {
    (Kind::Disconnected..=Kind::Partial).contains(&kind)
        && !matches!(kind, Kind::Unstored | Kind::CursorReused)
}

/// Why a run without violations has too little evidence for a pass.
fn find_doubt(facts: &Facts, spec: &DeliveryCheck, totals: &Totals) -> Option<Measurement> {
    let first_problem = |kind| totals.problems.get(&kind).and_then(|tally| tally.examples.first());
    let may_lose = spec.guarantee == DeliveryGuarantee::AtMostOnce;
    if let Some(problem) = first_problem(Kind::NeverReceived) {
        return Some(Measurement::new(Code::NoDeliveries, text::problem(facts, spec, problem)));
    }
    if facts.subscriptions.drained.is_none() {
        return Some(Measurement::new(Code::NotDrained, text::NOT_DRAINED));
    }
    if !may_lose && let Some(problem) = first_problem(Kind::Pending) {
        return Some(Measurement::new(Code::NotDrained, text::problem(facts, spec, problem)));
    }
    if let Some(problem) = first_problem(Kind::Untested).or(first_problem(Kind::StillMissing)) {
        return Some(Measurement::new(Code::TooShort, text::problem(facts, spec, problem)));
    }
    if !may_lose && let Some(listing) = stored::incomplete(facts) {
        let summary = text::incomplete_history(facts, listing);
        return Some(Measurement::new(Code::HistoryUnread, summary));
    }
    if !may_lose && resuming::is_untested(facts) {
        return Some(Measurement::new(Code::ResumeUntested, text::NO_REPLAY));
    }
    None
}

/// The result of a run without violations and without doubts.
fn pass(facts: &Facts, spec: &DeliveryCheck, totals: &Totals) -> Measurement {
    let summary = text::summary(facts, spec, totals)
        + &text::highest_lags(totals)
        + text::undisturbed(facts)
        + &text::untested_nodes(newcomers::untested(facts));
    let claim = Claim::violations(violations(totals, spec).count());
    Measurement::new(claim.judge(Code::LostMessage), summary)
}

/// How many of the violations are messages that another connection with the subscribers' login has acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Taken {
    None,
    Some,
    /// Each of them is, and no regular subscriber has received any of these messages.
    All,
}

fn taken_by_own_connections<'a>(
    facts: &Facts,
    violations: impl Iterator<Item = (&'a Kind, &'a Tally)> + Clone,
) -> Taken {
    let is_missing = |kind: &Kind| matches!(kind, Kind::Lost | Kind::Missed | Kind::MissedOffline);
    let missing = violations.clone().filter(|(kind, _)| is_missing(kind));
    let missing: HashSet<_> = missing.flat_map(|(_, tally)| &tally.messages).collect();
    let acknowledged: HashSet<_> = facts.subscriptions.acknowledged.iter().collect();
    if missing.is_disjoint(&acknowledged) {
        return Taken::None;
    }
    let mut deliveries = facts.subscriptions.subscribers.iter().flat_map(|one| &one.deliveries);
    let is_explained = violations.into_iter().all(|(kind, _)| is_missing(kind))
        && missing.is_subset(&acknowledged)
        && !deliveries.any(|one| missing.contains(&(one.key, one.message)));
    if is_explained { Taken::All } else { Taken::Some }
}

fn code(kind: Kind) -> Code {
    match kind {
        Kind::Phantom => Code::Phantom,
        Kind::WrongChannel => Code::WrongChannel,
        Kind::Refused => Code::AbortedRead,
        Kind::Disconnected | Kind::Silent | Kind::LockedOut => Code::NotReconnected,
        Kind::Lost | Kind::Unstored | Kind::Unfilled | Kind::Unfetched => Code::LostMessage,
        Kind::Missed | Kind::MissedOffline | Kind::KeepsMissing => Code::MissedMessage,
        Kind::CursorReused => Code::CursorReused,
        Kind::Partial => Code::OrdersDiffer,
        Kind::Duplicate => Code::Duplicate,
        Kind::OutOfOrder => Code::OutOfOrder,
        Kind::Late => Code::LateMessage,
        Kind::DataLoss
        | Kind::StillMissing
        | Kind::AfterReconnection
        | Kind::InGap
        | Kind::NeverReceived
        | Kind::Pending
        | Kind::Untested => Code::Other,
    }
}

/// Adds the channel, the operation and the fault of a problem.
fn about(facts: &Facts, measured: Measurement, problem: Option<&Problem>) -> Measurement {
    let Some(problem) = problem else { return measured };
    let key = facts.subscriber(problem.subscriber).key;
    let mut measured =
        measured.about(text::channel(facts, key)).during(text::fault_of(facts, problem));
    let publication =
        problem.message.and_then(|(key, message)| facts.publications.get(key, message));
    measured.operations.extend(publication.map(|publication| publication.operation.id));
    measured
}

fn with_figures(
    mut measured: Measurement,
    facts: &Facts,
    totals: &Totals,
    may_lose: bool,
) -> Measurement {
    let tally = |kind| totals.problems.get(&kind);
    let count = |kind| tally(kind).map_or(0, |tally| tally.count);
    let messages = |kind| tally(kind).map_or(0, |tally| tally.messages.len());
    // Each message counts once, for its worst kind of loss.
    let union = |kinds: &[Kind]| {
        kinds
            .iter()
            .filter_map(|kind| tally(*kind))
            .flat_map(|t| &t.messages)
            .collect::<HashSet<_>>()
            .len()
    };
    // Where losses are allowed, those of the history and of offline subscribers would hide the others.
    let (lost, missed): (&[_], &[_]) = if may_lose {
        (&[Kind::Lost], &[Kind::Missed])
    } else {
        (
            &[Kind::Lost, Kind::Unstored, Kind::Unfilled, Kind::DataLoss],
            &[Kind::Missed, Kind::MissedOffline],
        )
    };
    let missing = [lost, missed].concat();
    for (name, value) in [
        ("subscribers", facts.subscriptions.subscribers.len()),
        ("acknowledged_messages", facts.publications.acknowledged()),
        ("deliveries", totals.deliveries),
        ("lost_messages", union(lost)),
        ("missed_messages", union(&missing) - union(lost)),
        ("missed_offline_messages", messages(Kind::MissedOffline)),
        ("unstored_messages", messages(Kind::Unstored)),
        ("partly_delivered_messages", messages(Kind::Partial)),
        ("missing_deliveries", count(Kind::Lost) + count(Kind::Missed)),
        ("late_deliveries", count(Kind::Late)),
        ("duplicate_deliveries", count(Kind::Duplicate)),
        ("announced_gaps", totals.gaps.len()),
        ("missing_in_gaps", count(Kind::InGap)),
    ] {
        measured = measured.with_figure(name, value as f64);
    }
    for (phase, lags) in PHASES.iter().zip(&totals.lags).filter(|(_, lags)| !lags.is_empty()) {
        let percentiles = [("p50", 0.5), ("p99", 0.99), ("max", 1.0)]
            .map(|(name, share)| (name, lags.value_at_quantile(share) as f64 / 1e3));
        for (name, lag) in percentiles {
            measured = measured.with_figure(format!("lag_{}_{name}_ms", phase_name(*phase)), lag);
        }
        let lags = percentiles.map(|(name, lag)| format!("{name} {}", describe::millis(lag)));
        measured = measured.with_evidence([text::lag(*phase, &lags)]);
    }
    measured
}
