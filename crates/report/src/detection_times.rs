//! How long the orchestrator (such as Kubernetes) took to detect each fault. Pure functions.

use firedrill_record::history::{FaultSpan, NodeEventKind, Record, Time};

/// What the orchestrator detected on the fault's nodes, with the delay since injection or heal. Each observation is
/// listed once.
pub(super) fn describe(record: &Record, fault: &FaultSpan) -> Vec<String> {
    let Some(injected) = &fault.injected else { return vec![] };
    let healed = fault.healed.as_ref().map(|healed| healed.issued);
    let next = record.faults.iter().filter_map(|other| Some(other.injected.as_ref()?.issued));
    // Later observations belong to the next fault.
    let until = next.filter(|at| healed.is_some_and(|healed| *at > healed)).min();
    let mut lines: Vec<String> = vec![];
    let mut seen = vec![];
    for event in &record.nodes {
        let NodeEventKind::Noticed(noticed) = &event.kind else { continue };
        let is_affected = fault.nodes.is_empty() || fault.nodes.contains(&event.node);
        let in_time = event.at >= injected.issued && until.is_none_or(|until| event.at < until);
        let after_heal = healed.is_some_and(|healed| event.at >= healed);
        let key = (&event.node, noticed, after_heal);
        if !is_affected || !in_time || seen.contains(&key) {
            continue;
        }
        seen.push(key);
        lines.push(match (healed, after_heal) {
            (Some(healed), true) => {
                describe_one(event.at, healed, "after the heal", &event.node, noticed)
            }
            _ => {
                describe_one(event.at, injected.issued, "after the injection", &event.node, noticed)
            }
        });
    }
    lines
}

fn describe_one(
    at: Time,
    since: Time,
    reference: &str,
    node: &firedrill_record::inventory::NodeId,
    noticed: &firedrill_record::history::Noticed,
) -> String {
    let seconds = at.since(since).as_secs_f64();
    format!("{node} {}: {seconds:.3} s {reference}", noticed.describe())
}

#[cfg(test)]
mod tests {
    use super::super::fixtures;
    use super::*;
    use firedrill_record::history::{Change, NodeEvent, Noticed};

    fn change(at: u64) -> Change {
        let at = Time(at * 1_000_000);
        Change { issued: at, effective: at, measured: at, evidence: vec![], unproven: None }
    }

    #[test]
    fn observations_are_listed_once_with_their_delay() {
        let mut record = fixtures::record();
        record.faults.truncate(1);
        record.faults[0].nodes = vec!["n1".into()];
        record.faults[0].injected = Some(change(1_000));
        record.faults[0].healed = Some(change(5_000));
        let noticed = |at: u64, node: &str, noticed: Noticed| NodeEvent {
            at: Time(at * 1_000_000),
            node: node.into(),
            kind: NodeEventKind::Noticed(noticed),
        };
        record.nodes = vec![
            noticed(900, "n1", Noticed::Ready),
            noticed(1_250, "n1", Noticed::NotReady),
            noticed(1_300, "n2", Noticed::NotReady),
            noticed(1_400, "n1", Noticed::NotReady),
            noticed(6_500, "n1", Noticed::Ready),
        ];
        let lines = describe(&record, &record.faults[0]);
        let expected = [
            "n1 is not ready for the cluster: 0.250 s after the injection",
            "n1 is ready for the cluster: 1.500 s after the heal",
        ];
        assert_eq!(lines, expected);
        record.faults[0].injected = None;
        assert!(describe(&record, &record.faults[0]).is_empty());
    }
}
