//! Describes what a fault changes on each node.

use std::collections::{BTreeMap, BTreeSet};

use firedrill_core::condition::{Closed, Condition, Delivery, Life, Link, Links, Peer, Power};
use firedrill_record::history::FaultSpan;
use firedrill_record::history::run::{NodeChange, NodeState};
use firedrill_record::inventory::NodeId;
use firedrill_text::shorten;

/// How many peers a description names.
const PEERS_MAX: usize = 8;

/// The changes of a fault that has these conditions.
pub fn of_fault(fault: &FaultSpan, conditions: &BTreeMap<NodeId, Condition>) -> Vec<NodeChange> {
    let changed = conditions.iter().filter(|(_, condition)| !condition.is_healthy());
    let change = |(node, condition): (&NodeId, &Condition)| {
        // A command without victims is attached to an arbitrary node.
        let affects_all =
            fault.nodes.is_empty() && condition.commands.is_empty() && condition.calls.is_empty();
        let is_victim = affects_all || fault.nodes.contains(node);
        let state = state(condition, is_victim);
        let mut change = NodeChange::new(fault.id, node.clone(), state, describe(condition));
        change.is_silent = condition.is_silent;
        change
    };
    changed.map(change).collect()
}

fn state(condition: &Condition, is_victim: bool) -> Option<NodeState> {
    let Condition { life, links, machine, .. } = condition;
    let Links { from, to, confined, .. } = links.on_any_port();
    let has_cuts = confined || from.values().chain(to.values()).any(is_cut);
    let links = Links::default();
    let commands = BTreeSet::new();
    let calls = Default::default();
    let is_indirect = Condition { links, commands, calls, ..condition.clone() }.is_healthy();
    match life {
        // The steps of a deploy say when a node was down.
        _ if !condition.version.is_original() => None,
        _ if machine.power == Power::Off => Some(NodeState::Down),
        Life::Paused => Some(NodeState::Paused),
        Life::Crashed | Life::Evicted | Life::Stopped | Life::Killed => Some(NodeState::Down),
        Life::Running if is_indirect && !is_victim => None,
        Life::Running if has_cuts || machine.power == Power::Cut => Some(NodeState::CutOff),
        Life::Running => Some(NodeState::Degraded),
    }
}

fn is_cut(link: &Link) -> bool {
    link.delivery != Delivery::Pass
}

fn describe(condition: &Condition) -> String {
    let Condition { life, links, load, disk, clock, dns, machine, controller, commands, .. } =
        condition;
    let mut parts = vec![];
    parts.extend(match life {
        Life::Running => None,
        Life::Crashed if condition.is_out_of_memory => Some("ran out of memory".to_string()),
        Life::Crashed => Some("process crashed".to_string()),
        Life::Paused => Some("process paused".into()),
        Life::Evicted => Some("pod evicted".into()),
        Life::Stopped if condition.recreate => Some("stopped gracefully, and recreated".into()),
        Life::Stopped => Some("stopped gracefully".into()),
        Life::Killed if condition.drive.is_off => Some("lost power".into()),
        Life::Killed if condition.is_silent => Some("fell silent, and was killed".into()),
        Life::Killed if condition.stays_down => Some("killed, and not replaced".into()),
        Life::Killed => Some("killed".into()),
    });
    for (direction, all) in [("from", &links.from), ("to", &links.to)] {
        let mut by_link: BTreeMap<String, BTreeSet<&Peer>> = BTreeMap::new();
        for (peer, link) in all {
            let what = match link.delivery {
                Delivery::Drop => "dropped".into(),
                Delivery::Reset => "reset".into(),
                Delivery::Reject => "rejected".into(),
                Delivery::Pass => format!("shaped {}", fields(link)),
            };
            by_link.entry(what).or_default().insert(peer);
        }
        let traffic = |(what, all)| format!("traffic {direction} {} {what}", peers(&all));
        parts.extend(by_link.into_iter().map(traffic));
    }
    let taints: Vec<_> = machine.taints.iter().map(|taint| taint.key.as_str()).collect();
    let others = [
        ("ports cut from", !links.ports_from.is_empty(), fields(&links.ports_from)),
        ("ports cut to", !links.ports_to.is_empty(), fields(&links.ports_to)),
        ("faults of ports", !links.by_port.is_empty(), fields(&links.by_port)),
        ("cut off from other hosts", links.confined, String::new()),
        ("resources", !load.is_healthy(), fields(load)),
        ("disk", !disk.is_healthy(), fields(disk)),
        ("syncs", !condition.drive.stall.is_healthy(), fields(&condition.drive.stall)),
        ("syncs below", !condition.folder_stalls.is_empty(), fields(&condition.folder_stalls)),
        ("a file damaged", condition.drive.is_damaged, String::new()),
        ("clock", !clock.is_none(), fields(clock)),
        ("DNS", !dns.is_healthy(), fields(dns)),
        ("Kubernetes node cordoned", machine.closed == Closed::Machine, String::new()),
        ("no replacement may start in its zone", machine.closed == Closed::Zone, String::new()),
        ("Kubernetes node tainted with", !machine.taints.is_empty(), taints.join(", ")),
        ("Kubernetes node disconnected", machine.power == Power::Cut, String::new()),
        ("Kubernetes node powered off", machine.power == Power::Off, String::new()),
        ("controller", !controller.is_healthy(), fields(controller)),
    ];
    let others = others.into_iter().filter(|(_, is_changed, _)| *is_changed);
    parts.extend(others.map(|(name, _, fields)| format!("{name} {fields}").trim_end().to_string()));
    parts.extend(condition.version.releases().map(|release| {
        let command = release.command.as_ref().map(|argv| format!("`{}`", argv.join(" ")));
        let base = release.image.clone().into_iter().chain(command).collect::<Vec<_>>().join(" ");
        format!(
            "replaced by {}",
            release.label(if base.is_empty() { "its version" } else { &base })
        )
    }));
    parts.extend(
        condition
            .calls
            .faults
            .iter()
            .map(|fault| format!("calls to {} intercepted", fault.to.name)),
    );
    parts.extend(commands.iter().map(|command| format!("command `{}`", command.inject.join(" "))));
    parts.join("; ")
}

fn peers(all: &BTreeSet<&Peer>) -> String {
    shorten::list(all, PEERS_MAX)
}

/// The fields that are set, as in the plan.
fn fields(value: &impl serde::Serialize) -> String {
    let json = serde_json::to_string(value).unwrap_or_default();
    json.replace("\":", "\": ").replace(",\"", ", \"").replace('"', "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn only_the_victims_of_a_partition_are_cut_off() {
        let conditions = r#"{
            "n1": {"links": {"to": {"n3": {"delivery": "drop"}, "(clients)": {"delivery": "drop"}}}},
            "n2": {"life": "paused", "links": {"from": {"n3": {"latency": "50ms"}}}},
            "n3": {"links": {"from": {"n1": {"delivery": "drop"}}}},
            "n4": {}}"#;
        let changes =
            of_fault(&fixtures::record().faults[0], &serde_json::from_str(conditions).unwrap());
        let changes: Vec<_> = changes.iter().map(|c| (c.state, c.what.as_str())).collect();
        let expected = [
            (Some(NodeState::CutOff), "traffic to n3, (clients) dropped"),
            (Some(NodeState::Paused), "process paused; traffic from n3 shaped {latency: 50ms}"),
            (None, "traffic from n1 dropped"),
        ];
        assert_eq!(changes, expected);
    }
}
