//! The check `reconnect`: the time until each subscriber receives again, and the rate of new connections.

use std::time::Duration;

use super::connections::Connections;
use super::interruptions::{Interruption, Observer, Recovery, UNINTERRUPTED};
use super::{Facts, ReconnectCheck, text};
use crate::claims::claim::{Evaluation, combine};
use crate::claims::return_time::ReturnTime;
use crate::spec::Since;
use crate::times::window::{Window, first_injection};
use crate::{Code, Measurement, describe};
use firedrill_record::history::Time;
use firedrill_record::history::deliveries::{Role, SubscriberEvent};
use firedrill_text::quantity::Span;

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
    let load_end = facts.load_end();
    let online: Vec<_> = facts
        .online()
        .into_iter()
        .map(|(number, one)| (number, one, Connections::of(one)))
        .collect();
    let observer = Observer { facts, spec, online: &online, load_end };
    let (times, unmeasured) = measure_faults(&observer);

    let recoveries: Vec<&Recovery> = times.iter().map(|time| &time.detail).collect();
    let interruptions =
        || recoveries.iter().flat_map(|r| r.interruptions.iter().map(move |i| (*r, i)));
    let worst = interruptions().max_by_key(|(_, i)| (i.to.is_none(), i.length));
    let (Some(first_fault), Some((recovery, longest))) = (first_injection(record), worst) else {
        return unmeasured.unwrap_or_else(|| Measurement::new(Code::NoFault, text::NO_FAULT));
    };
    let too_slow = interruptions()
        .filter(|(_, i)| i.least > spec.within.0)
        .max_by_key(|(_, i)| (!i.is_local, i.to.is_none(), i.length));
    let (attempts, peak_at) = peak(facts, first_fault);
    let is_storm = spec.max_rate.is_some_and(|max| attempts as f64 > max.per_second().ceil());
    let have_all_received = online.iter().all(|(_, subscriber, _)| {
        subscriber.deliveries.first().is_some_and(|delivery| delivery.at <= first_fault)
    });
    let has_interrupted = has_interrupted(&observer);
    let (evaluation, deciding) = combine(&times, |time| evaluate(time, has_interrupted));
    let code = evaluation.code();

    let summary = |recovery, longest| text::reconnection(facts, spec, recovery, longest, attempts);
    let measured = if !have_all_received {
        Measurement::new(Code::NoDeliveries, text::NOTHING_BEFORE_FAULT)
    } else if code == Code::ReconnectTooSlow
        && let Some((recovery, slow)) = too_slow
    {
        let code = if slow.to.is_some() { code } else { Code::NotReconnected };
        Measurement::new(code, summary(recovery, slow)).during(Some(recovery.fault))
    } else if is_storm {
        Measurement::new(Code::ReconnectStorm, text::storm(spec, attempts))
            .during(text::latest_fault(record, peak_at))
    } else if let Some((recovery, slow)) = too_slow {
        Measurement::new(Code::RunnerBusy, summary(recovery, slow) + text::MAY_BE_LOCAL)
    } else if facts.subscriptions.drained.is_none() {
        Measurement::new(Code::NotDrained, text::NOT_DRAINED)
    } else if let Some(unmeasured) = unmeasured {
        unmeasured
    } else if code == Code::TooShort {
        Measurement::new(code, text::unfinished(facts, recovery, longest))
    } else if code == Code::TooUncertain {
        Measurement::new(code, summary(recovery, longest) + text::TOO_FEW_MESSAGES)
    } else if code == Code::NotInterrupted {
        Measurement::new(code, text::NOT_INTERRUPTED)
    } else if code == Code::EndedByHeal
        && let Some(time) = deciding
        && let Some(healed) = time.detail.helped_by
    {
        let reason = describe::ended_by_heal(healed, spec.within);
        Measurement::new(code, summary(recovery, longest) + &reason).during(Some(time.detail.fault))
    } else {
        let remarks =
            text::without_disconnections(&recoveries) + &text::unstable(facts, &recoveries);
        let delay = text::own_delay(facts, longest);
        Measurement::new(evaluation, summary(recovery, longest) + delay + &remarks)
    };

    let mut measured = measured
        .with_evidence(recoveries.iter().filter_map(|recovery| text::recovery(facts, recovery)))
        .with_evidence(text::unpublished(facts, longest));
    if attempts > 0 {
        measured = measured.with_evidence([text::peak(facts.record.clock(), attempts, peak_at)]);
    }
    with_figures(measured, longest, attempts)
}

/// Returns the time until all subscribers were back for each fault that has one, and why the first other one has none.
fn measure_faults<'a>(
    observer: &Observer<'a>,
) -> (Vec<ReturnTime<Recovery<'a>>>, Option<Measurement>) {
    let mut times = vec![];
    let mut unmeasured = None;
    for window in Window::all(observer.facts.record) {
        match observer.time_until_back(window) {
            Ok(time) => times.push(time),
            Err(reason) => {
                let summary = format!("{}: {reason}", describe::fault(window.fault));
                let measured = Measurement::new(reason.code(), summary).during(Some(window.fault));
                unmeasured.get_or_insert(measured);
            }
        }
    }
    (times, unmeasured)
}

/// Whether any fault disconnected or interrupted a subscriber. It counts from the injection, whatever the check says.
fn has_interrupted(observer: &Observer) -> bool {
    let Observer { facts, spec, online, load_end } = *observer;
    let spec = &ReconnectCheck { from: Since::Injection, ..spec.clone() };
    let observer = Observer { facts, spec, online, load_end };
    for window in Window::all(facts.record) {
        let Ok(time) = observer.time_until_back(window) else { continue };
        let recovery = time.detail;
        if recovery.disconnected > 0
            || recovery.interruptions.iter().any(|one| one.least > UNINTERRUPTED)
        {
            return true;
        }
    }
    false
}

/// Evaluates the time of one fault. `has_interrupted`: any fault of the run has interrupted a subscriber.
fn evaluate(time: &ReturnTime<Recovery>, has_interrupted: bool) -> Evaluation {
    let was_helped = has_interrupted && time.detail.helped_by.is_some();
    let no_upper_bound = if was_helped { Some(Code::EndedByHeal) } else { None };
    let no_witness = if has_interrupted { None } else { Some(Code::NotInterrupted) };
    time.claim.unbounded(no_upper_bound).without_witnesses(no_witness).judge(Code::ReconnectTooSlow)
}

/// Adds the figures of the longest interruption, and the most `attempts` to connect within one second.
fn with_figures(measured: Measurement, longest: &Interruption, attempts: usize) -> Measurement {
    let measured = measured.with_figure("peak_connections_per_s", attempts as f64);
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
