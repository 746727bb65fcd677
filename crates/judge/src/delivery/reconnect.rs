//! The check `reconnect`: the time until each subscriber receives again, and the rate of new connections.

use std::time::Duration;

use super::connections::Connections;
use super::interruptions::{Observer, Recovery, UNINTERRUPTED};
use super::{Facts, ReconnectCheck, text};
use crate::claims::claim::combine;
use crate::claims::return_time::ReturnTime;
use crate::spec::Since;
use crate::times::window::{Window, first_injection};
use crate::{Code, Measurement, describe};
use firedrill_record::history::Time;
use firedrill_record::history::deliveries::{Role, Subscriber, SubscriberEvent};
use firedrill_record::quantity::Span;

/// Returns the highest number of attempts to connect within one second after `from`, and when that second began.
fn peak(facts: &Facts, from: Time) -> (usize, Time) {
    let regular = facts.subscriptions.subscribers.iter().filter(|one| one.role == Role::Regular);
    let events = regular.flat_map(|one| &one.events);
    let attempts =
        events.filter(|(at, event)| *at >= from && *event == SubscriberEvent::Connecting);
    let mut times: Vec<Time> = attempts.map(|(at, _)| *at).collect();
    times.sort_unstable();
    let count = |(i, at): (usize, &Time)| {
        (times[i..].partition_point(|other| *other < *at + Duration::from_secs(1)), *at)
    };
    times.iter().enumerate().map(count).rev().max_by_key(|(count, _)| *count).unwrap_or((0, from))
}

/// Judges a run.
pub fn judge(facts: &Facts, spec: &ReconnectCheck) -> Measurement {
    let record = facts.record;
    let last_sent = record.operations.last().map(|operation| operation.invoked);
    let load_end = record.load.and_then(|load| load.ended).or(last_sent).unwrap_or_default();
    let online = facts.online().into_iter();
    let online =
        &online.map(|(number, one)| (number, one, Connections::of(one))).collect::<Vec<_>>();
    let observer = Observer { facts, spec, online, load_end };
    let mut times = vec![];
    let mut unmeasured = None;
    for window in Window::all(record) {
        match observer.time_until_back(window) {
            Ok(time) => times.push(time),
            Err(no) => {
                let summary = format!("{}: {no}", describe::fault(window.fault));
                unmeasured
                    .get_or_insert(Measurement::new(no.code(), summary).during(Some(window.fault)));
            }
        }
    }
    let recoveries: Vec<&Recovery> = times.iter().map(|time| &time.detail).collect();
    let interruptions =
        || recoveries.iter().flat_map(|r| r.interruptions.iter().map(move |i| (*r, i)));
    let first_fault = first_injection(record);
    let worst = interruptions().max_by_key(|(_, i)| (i.to.is_none(), i.length));
    let Some((first_fault, (recovery, longest))) = first_fault.zip(worst) else {
        return unmeasured.unwrap_or_else(|| Measurement::new(Code::NoFault, text::NO_FAULT));
    };
    let within = spec.within.0;
    let (attempts, peak_at) = peak(facts, first_fault);
    let too_slow = interruptions().filter(|(_, i)| i.least > within);
    let too_slow = too_slow.max_by_key(|(_, i)| (!i.is_local, i.to.is_none(), i.length));
    let has_received = |s: &Subscriber| s.deliveries.first().is_some_and(|d| d.at <= first_fault);
    let summary = |recovery, longest| text::reconnection(facts, spec, recovery, longest, attempts);
    let has_interrupted = {
        let spec = &ReconnectCheck { from: Since::Injection, ..spec.clone() };
        let observer = Observer { facts, spec, online, load_end };
        let effects = Window::all(record).flat_map(|window| observer.time_until_back(window));
        effects
            .map(|time| time.detail)
            .any(|e| e.disconnected > 0 || e.interruptions.iter().any(|i| i.least > UNINTERRUPTED))
    };
    let (evaluation, deciding) = combine(&times, |time: &ReturnTime<Recovery>| {
        let helped = if has_interrupted { time.detail.helped_by } else { None };
        time.claim
            .unbounded(helped.map(|_| Code::EndedByHeal))
            .without_witnesses((!has_interrupted).then_some(Code::NotInterrupted))
            .judge(Code::ReconnectTooSlow)
    });
    let helped = deciding.and_then(|time| Some((time.detail.fault, time.detail.helped_by?)));
    let code = evaluation.code();
    let measured = match (code, too_slow, helped, unmeasured) {
        _ if !online.iter().all(|(_, one, _)| has_received(one)) => {
            Measurement::new(Code::NoDeliveries, text::NOTHING_BEFORE_FAULT)
        }
        (Code::ReconnectTooSlow, Some((recovery, slow)), ..) => {
            let code = slow.to.map_or(Code::NotReconnected, |_| code);
            Measurement::new(code, summary(recovery, slow)).during(Some(recovery.fault))
        }
        _ if spec.max_rate.is_some_and(|max| attempts as f64 > max.per_second().ceil()) => {
            Measurement::new(Code::ReconnectStorm, text::storm(spec, attempts))
                .during(text::latest_fault(record, peak_at))
        }
        (_, Some((recovery, slow)), ..) => {
            Measurement::new(Code::RunnerBusy, summary(recovery, slow) + text::MAY_BE_LOCAL)
        }
        _ if facts.subscriptions.drained.is_none() => {
            Measurement::new(Code::NotDrained, text::NOT_DRAINED)
        }
        (.., Some(unmeasured)) => unmeasured,
        (Code::TooShort, ..) => Measurement::new(code, text::unfinished(facts, recovery, longest)),
        (Code::TooUncertain, ..) => {
            Measurement::new(code, summary(recovery, longest) + text::TOO_FEW_MESSAGES)
        }
        (Code::NotInterrupted, ..) => Measurement::new(code, text::NOT_INTERRUPTED),
        (Code::EndedByHeal, _, Some((fault, healed)), _) => {
            let reason = describe::ended_by_heal(healed, spec.within);
            Measurement::new(code, summary(recovery, longest) + &reason).during(Some(fault))
        }
        _ => {
            let remarks =
                text::without_disconnections(&recoveries) + &text::unstable(facts, &recoveries);
            let delay = text::own_delay(facts, longest);
            Measurement::new(evaluation, summary(recovery, longest) + delay + &remarks)
        }
    };
    let measured = measured
        .with_evidence(recoveries.iter().filter_map(|recovery| text::recovery(facts, recovery)))
        .with_evidence(text::unpublished(facts, longest))
        .with_evidence((attempts > 0).then(|| text::peak(attempts, peak_at)))
        .with_figure("peak_connections_per_s", attempts as f64);
    let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
    match longest.to {
        None => measured.with_figure("not_reconnected_ms", milliseconds(longest.length)),
        Some(_) => measured
            .with_figure("reconnect_ms", milliseconds(longest.length))
            .with_figure("reconnect_resolution_ms", milliseconds(longest.length - longest.least)),
    }
}

/// Adds the longest time for which a subscriber received nothing new, counted from the injection.
pub fn with_interruption(facts: &Facts, mut measured: Measurement, within: Span) -> Measurement {
    let of_injection =
        judge(facts, &ReconnectCheck { within, from: Since::Injection, max_rate: None });
    for (name, own) in [
        ("reconnect_ms", "interruption_ms"),
        ("reconnect_resolution_ms", "interruption_resolution_ms"),
        ("not_reconnected_ms", "not_reconnected_ms"),
    ] {
        measured.figures.extend(of_injection.figures.get(name).map(|ms| (own.into(), *ms)));
    }
    measured
}
