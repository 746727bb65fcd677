//! Describes what people did during a drill.

use std::time::Duration;

use firedrill_judge::actions::response;
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::{FaultKind, FaultSpan, NodeEvent, NodeEventKind, Record, Time};

use crate::run::EventReport;

/// Describes an action in one line, without its time.
pub fn describe(action: &Action) -> String {
    let by = action.by.as_deref().unwrap_or("firedrill");
    let number = |id: &u32| u64::from(*id) + 1;
    let text = match &action.kind {
        ActionKind::Hold => format!("{by} holds the plan"),
        ActionKind::Continue => format!("{by} continues the plan"),
        ActionKind::Skip { fault } => format!("{by} skips fault {}", number(fault)),
        ActionKind::InjectNow { fault } => format!("{by} starts fault {} now", number(fault)),
        ActionKind::Inject { fault, name } => {
            format!("{by} requests {name} as fault {}", number(fault))
        }
        ActionKind::Heal { fault } => format!("{by} heals fault {}", number(fault)),
        ActionKind::Confirm { fault } => {
            format!("{by} confirms the step of fault {}", number(fault))
        }
        ActionKind::Finish => format!("{by} finishes the drill"),
        ActionKind::Stop => format!("{by} heals everything and stops the drill"),
        ActionKind::Note { text } => format!("{by}: {text}"),
        ActionKind::Hypothesis { fault, confirmed } => {
            let verb = if *confirmed { "confirms" } else { "refutes" };
            format!("{by} {verb} the hypothesis of fault {}", number(fault))
        }
        ActionKind::Noticed => format!("{by}: we noticed it"),
        ActionKind::Fixed => format!("{by}: we fixed it"),
        ActionKind::HoldExpired { fault } => {
            format!("fault {} has reached its longest duration", number(fault))
        }
        ActionKind::WaitEnded { fault, is_met: true, .. } => {
            format!("the condition of fault {} is met", number(fault))
        }
        ActionKind::WaitEnded { fault, why, .. } => {
            format!("the wait of fault {} has timed out: {why}", number(fault))
        }
        ActionKind::Expired { fault } => {
            format!("fault {} had ended at its time limit before the tests did", number(fault))
        }
        ActionKind::Repaired { fault } => format!("the team has repaired fault {}", number(fault)),
        _ => format!("{by} acts"),
    };
    crate::plain::one_line(&text)
}

/// The actions as events of a report, with the times to detect and to mitigate.
pub(crate) fn events(record: &Record) -> Vec<EventReport> {
    if record.actions.is_empty() {
        return vec![];
    }
    let actions = record.actions.iter().map(|a| EventReport::new(a.at.as_secs_f64(), describe(a)));
    let responses = record.faults.iter().flat_map(|fault| {
        let times = response(record, fault);
        [("detect", times.time_to_detect), ("mitigate", times.time_to_mitigate)].map(
            |(verb, time)| {
                let what = format!(
                    "fault {}: time to {verb} {:.1} s",
                    fault.number(),
                    time?.as_secs_f64()
                );
                Some(EventReport {
                    at_s: (fault.injected.as_ref()?.effective + time?).as_secs_f64(),
                    what,
                    is_response: true,
                })
            },
        )
    });
    actions.chain(responses.flatten()).collect()
}

/// A fault as it happened.
struct PastFault<'a> {
    /// Its `inject`.
    text: &'a str,
    from: Time,
    to: Time,
    /// For how long it was in effect. `None`: it has no length.
    length: Option<Duration>,
}

/// The injected faults in the order of time.
fn past_faults(record: &Record) -> Vec<PastFault<'_>> {
    let mut all = vec![];
    for (index, fault) in record.faults.iter().enumerate() {
        let (Some(text), Some(injected)) = (record.fault_texts.get(&fault.id), &fault.injected)
        else {
            continue;
        };
        // The later restarts of a rolling one have no text.
        let rest = record.faults[index + 1..].iter();
        let last = rest.take_while(|next| !record.fault_texts.contains_key(&next.id)).last();
        let end = match &last.unwrap_or(fault).healed {
            Some(heal) if fault.kind().has_heal() && !fault.planned_for.is_zero() => {
                match starts_during(record, fault).last() {
                    Some(start) if fault.kind() != FaultKind::Crash => Some(start.at),
                    _ => Some(heal.issued),
                }
            }
            _ => None,
        };
        let from = injected.issued;
        let length = end.map(|end| end.since(injected.effective));
        all.push(PastFault { text, from, to: end.unwrap_or(from), length });
    }
    all.sort_by_key(|fault| fault.from);
    all
}

/// The faults as they happened, each as an entry of a scenario's `faults`. Empty unless people have asked for one.
/// Times are whole seconds, and a fault that followed another one still does.
pub(crate) fn faults_as_scenario(record: &Record) -> Vec<String> {
    let has_request = record.faults.iter().any(|fault| !fault.is_planned());
    let Some(load) = record.load.filter(|_| has_request) else { return vec![] };
    let seconds = |time: Duration| time.as_secs_f64().round() as u64;
    let mut entries = vec![];
    // The real end of each earlier fault, and its end in the entries.
    let mut ends: Vec<(Time, u64)> = vec![];
    for PastFault { text, from, to, length } in past_faults(record) {
        let at = ends
            .iter()
            .filter(|(real_end, _)| *real_end <= from)
            .map(|(_, end)| *end)
            .fold(seconds(from.since(load.began)), u64::max);
        let length = length.map(|length| seconds(length).max(1));
        ends.push((to, at + length.unwrap_or_default()));
        let length = length.map(|length| format!(" for: {length}s,")).unwrap_or_default();
        entries.push(format!("{{at: {at}s,{length} inject: {text}}}"));
    }
    entries
}

/// The starts of the nodes that a fault has ended, before its heal.
pub(crate) fn starts_during<'a>(record: &'a Record, fault: &FaultSpan) -> Vec<&'a NodeEvent> {
    let (Some(injected), Some(healed)) = (&fault.injected, &fault.healed) else { return vec![] };
    // A cluster replaces a pod at once, as the fault intends.
    if !fault.kind().ends_processes() || record.header.layout().is_orchestrated(&fault.nodes) {
        return vec![];
    }
    record
        .nodes
        .iter()
        .filter(|event| event.kind == NodeEventKind::Started && fault.nodes.contains(&event.node))
        .filter(|event| (injected.effective..healed.issued).contains(&event.at))
        .collect()
}
