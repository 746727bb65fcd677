//! What the runbooks of a scenario need: their steps, their people, and their cold standbys.

use std::collections::BTreeSet;

use crate::fault::runbook::numbered;
use crate::fault::{At, CommandStep, Leaders, Nodes, SeededRng, Spec};
use crate::{After, Scenario, When};
use firedrill_record::history::runbook::Phase;
use firedrill_record::inventory::{Inventory, NodeId};

impl Scenario {
    /// The steps of all runbooks in their order, each with its fault and its list.
    pub fn runbook_steps(&self) -> impl Iterator<Item = (&Spec, Phase, &At<CommandStep>)> {
        let planned = self.faults.iter().flat_map(|step| {
            step.faults
                .iter()
                .map(|fault| (fault, [&step.runbook.failover, &step.runbook.failback]))
        });
        let on_demand =
            self.on_demand.iter().map(|entry| (&entry.inject, [&entry.failover, &entry.failback]));
        planned.chain(on_demand).flat_map(|(fault, lists)| {
            numbered(Some(fault), lists).map(move |(phase, _, step)| (&fault.value, phase, step))
        })
    }

    /// Whether a fault has a failover or a failback, or is a switchover.
    pub fn has_runbook(&self) -> bool {
        self.runbook_steps().next().is_some()
    }

    /// The field by which a planned fault waits for a person, if one does.
    pub fn waits_for_person(&self) -> Option<&'static str> {
        self.faults.iter().find_map(|step| {
            let lists = [&step.runbook.failover, &step.runbook.failback];
            let mut steps = step.faults.iter().flat_map(|fault| numbered(Some(fault), lists));
            match step.when {
                When::After { condition: After::Confirm, .. } => Some("after: confirm"),
                _ => steps.any(|(.., step)| step.ask.is_some()).then_some("ask"),
            }
        })
    }

    /// The *cold standbys*: the nodes that a failover or a switchover starts, although neither its fault nor an earlier
    /// `stop` names them.
    pub fn standbys(&self, inventory: &Inventory) -> BTreeSet<NodeId> {
        if let Some(site) = &self.site {
            return site.standbys.clone();
        }
        let leaders = &Leaders::new();
        let selector = || self.selector(inventory, leaders, SeededRng::new(0, "standbys"));
        let mut standbys = BTreeSet::new();
        let mut stopped: BTreeSet<NodeId> = BTreeSet::new();
        for (fault, phase, step) in self.runbook_steps() {
            let may_stop_nodes =
                matches!(fault, Spec::Crash(_) | Spec::Command(_) | Spec::Kill(_) | Spec::Stop(_));
            if may_stop_nodes && let Ok(effect) = fault.effect(&mut selector()) {
                stopped.extend(effect.victims);
            }
            // A switchover may stop the leader, and start it again by its name.
            if let Some(nodes) = &step.stop
                && (phase == Phase::Switchover || !nodes.needs_leader())
            {
                match selector().choose(nodes) {
                    Ok(chosen) => stopped.extend(chosen),
                    // No leader is known yet, so it may be any node.
                    Err(_) => stopped.extend(inventory.ids().cloned()),
                }
            }
            if phase != Phase::Failback
                && let Some(nodes) = &step.start
                && is_certain(nodes)
            {
                let started = selector().choose(nodes).unwrap_or_default();
                standbys.extend(started.into_iter().filter(|node| !stopped.contains(node)));
            }
        }
        standbys
    }

    /// The names of nodes and groups in the selections of all steps.
    pub fn names_in_runbooks(&self) -> BTreeSet<String> {
        let names = |nodes: &At<Nodes>| match &nodes.value {
            Nodes::Names(all) => all.iter().map(|name| name.value.clone()).collect(),
            other => other.groups(),
        };
        self.runbook_steps()
            .flat_map(|(.., step)| step.selections())
            .flat_map(names)
            .map(|name| self.short_name(&name))
            .collect()
    }
}

/// Whether a selection has the same nodes in each drill.
fn is_certain(nodes: &Nodes) -> bool {
    nodes.is_fixed() || matches!(nodes, Nodes::InGroup(_, all) if **all == Nodes::All)
}
