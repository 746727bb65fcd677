//! Takes back a pass that a kill with SIGTERM may have decided.
//!
//! A process that is warned can save its data, answer its open requests, and hand its role over. The record does not
//! show whether it did.
//!
//! Invariant: it never changes a failure, because a real kill would have been no milder.

#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;
use std::time::Duration;

use super::not_tested::needs_durability;
use super::regions;
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::times::window::Window;
use crate::{Code, Finding, RunCheck, Spec, Verdict};
use firedrill_record::history::mildness::{MildFault, Mildness};
use firedrill_record::history::{NodeEventKind, Outcome, Record, Stage};
use firedrill_record::inventory::NodeId;

/// How long a Service may still send requests to a deleted pod. That is the default `minSyncPeriod` of kube-proxy.
const ENDPOINT_DELAY: Duration = Duration::from_secs(1);

/// Returns the finding of a check, or a doubt in its place.
pub(super) fn review(check: &RunCheck, drill: Drill, finding: Finding) -> Finding {
    // Except for those of data, the default checks set no limit that the signal could help to meet.
    let is_exempt = check.accepts_gentle_kill
        || check.is_default && !needs_durability(check)
        || check.subject() == Subject::Results
        || matches!(check.spec, Spec::NodeDeaths(_));
    let mut kills: Vec<&MildFault> =
        drill.run.mild_faults.iter().filter(|one| one.how == Mildness::SigtermFirst).collect();
    if is_exempt || finding.code != Code::Ok || kills.is_empty() {
        return finding;
    }
    if let Spec::Recovery(recovery) = &check.spec {
        kills.retain(|kill| {
            drill.run.faults.iter().any(|fault| fault.id == kill.fault && recovery.judges(fault))
        });
    }

    let nodes: BTreeSet<&NodeId> = kills.iter().map(|kill| &kill.node).collect();
    let with_role: BTreeSet<&NodeId> =
        nodes.iter().copied().filter(|node| has_role(drill.run, node)).collect();
    let reason = if needs_durability(check) {
        text::could_save(nodes)
    } else if !with_role.is_empty() {
        text::could_hand_over(with_role)
    } else if check.subject() == Subject::Service && !holds_after_real(&kills, check, drill) {
        text::could_answer(nodes)
    } else {
        return finding;
    };
    let code = if check.is_default { Code::NotJudged } else { Code::LossTooMild };
    Finding { verdict: code.verdict(), code, summary: finding.summary + &reason, ..finding }
}

/// Whether a node has led, or its target says that it may have had something to hand over.
fn has_role(record: &Record, node: &NodeId) -> bool {
    let of_groups = record.groups.iter().flat_map(|group| &group.events);
    let mut events = record.nodes.iter().chain(of_groups);
    events.any(|event| event.node == *node && event.kind == NodeEventKind::Leads)
        || record.mild_faults.iter().any(|one| one.node == *node && one.how == Mildness::HandedOver)
}

/// Whether a check still passes if each operation fails that one of these kills could have met.
fn holds_after_real(kills: &[&MildFault], check: &RunCheck, drill: Drill) -> bool {
    let mut worst = drill.run.clone();
    for kill in kills {
        let window = Window::all(drill.run).find(|window| window.fault.id == kill.fault);
        let Some(killed_at) = window.map(|window| window.injected.issued) else { continue };
        for operation in worst.operations.iter_mut().filter(|one| one.stage == Stage::Load) {
            let is_at_node = operation.node.as_ref().is_none_or(|node| *node == kill.node);
            let is_in_time = operation.invoked < killed_at + ENDPOINT_DELAY
                && operation.returned.is_some_and(|returned| returned >= killed_at);
            if is_at_node && is_in_time && operation.outcome.is_ok() {
                operation.outcome = Outcome::Unknown("connection reset".into());
            }
        }
    }
    let finding = regions::analyze(&worst, |analysis| {
        regions::decide(check, drill.with_run(&worst, analysis))
    });
    finding.verdict == Verdict::Pass
}
