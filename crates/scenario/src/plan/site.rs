//! A scenario as one of its sites sees it. The target of that site then needs to know nothing about the others.

use std::collections::{BTreeMap, BTreeSet};

use super::{Plan, PossibleFault};
use crate::error::place::At;
use crate::{Scenario, Target};
use firedrill_judge::Scope;
use firedrill_record::inventory::NodeId;

/// What the whole drill does in one site, by the names that the nodes have there. The site's scenario keeps the faults
/// as they are written, so it cannot plan them itself.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SiteShare {
    /// The site's name.
    pub name: String,
    /// Its part of the plan, once there is one.
    pub plan: Option<Plan>,
    /// Its part of [`super::possible_faults`].
    pub possible_faults: Vec<PossibleFault>,
    /// Its part of [`Scenario::standbys`].
    pub standbys: BTreeSet<NodeId>,
    /// Its part of [`super::possible_fences`].
    pub fences: Vec<super::PossibleFence>,
}

impl Scenario {
    /// The scenario of one site, without a plan.
    #[must_use]
    pub fn of_site(&self, name: &str, target: At<Target>) -> Scenario {
        let site = Some(Box::new(SiteShare { name: name.into(), ..SiteShare::default() }));
        let mut scenario =
            Scenario { target, site, targets: vec![], members: BTreeMap::new(), ..self.clone() };
        let is_elsewhere =
            |group: &str| self.site_of_group(group).is_some_and(|(site, _)| site != name);
        let mut groups: Vec<_> =
            self.groups.iter().filter(|(group, _)| !is_elsewhere(group)).collect();
        // The settings for this site replace those for all.
        groups.sort_by_key(|(group, _)| self.site_of_group(group).is_some());
        let groups = groups
            .into_iter()
            .map(|(group, settings)| (scenario.short_name(group), settings.clone()));
        scenario.groups = groups.collect();
        if let Target::Kubernetes(pods) = &scenario.target.value {
            scenario.groups.retain(|group, _| pods.groups.contains_key(group));
        }
        let group = self.workload.as_ref().and_then(|load| load.group.as_ref());
        let group = group.map(|group| At { value: scenario.short_name(group), place: group.place });
        scenario.workload.iter_mut().for_each(|load| load.group.clone_from(&group));
        scenario
    }

    /// For a name such as `east-db`, the site and the name there.
    pub(crate) fn site_of_group<'a>(&self, name: &'a str) -> Option<(&'a str, &'a str)> {
        let Target::Sites(sites) = &self.target.value else { return None };
        let split = |site: &String| {
            Some((name.get(..site.len())?, name.strip_prefix(site)?.strip_prefix('-')?))
        };
        sites.keys().find_map(split)
    }

    /// The name that a node or a group has in the site of this scenario.
    pub fn short_name(&self, name: &str) -> String {
        let short = self.site.as_ref().and_then(|site| NodeId::new(name).within(&site.name));
        short.map_or(name.into(), |short| short.to_string())
    }

    /// The groups whose controllers the faults change. `None` stands for all nodes.
    pub fn controller_groups(&self) -> impl Iterator<Item = (usize, Option<String>)> {
        let groups = self.all_faults().enumerate();
        let groups = groups.filter_map(|(at, (_, fault))| Some((at, fault.controller_group()?)));
        let groups = groups.map(|(at, group)| (at, group.map(|name| self.short_name(name))));
        groups.filter(|(_, group)| {
            let is_here = |name| self.target.group_names().iter().any(|(own, _)| *own == name);
            self.site.is_none() || group.as_ref().is_none_or(is_here)
        })
    }

    /// Gives each group of one site that needs settings, and has none, those of the whole group.
    pub(crate) fn inherit_group_settings(&mut self) {
        let steps = self.steps().into_iter().flat_map(|(_, step)| step.selections());
        let selections = steps.chain(self.invariants.iter().flat_map(|one| &one.command.nodes));
        let leaders = self.all_faults().flat_map(|(_, fault)| fault.leaders());
        let leaders = leaders.chain(selections.flat_map(|nodes| nodes.leaders())).flatten();
        let checked = self.checks.iter().filter_map(|check| match check.scope() {
            Scope::Group(name) => Some(name),
            _ => None,
        });
        let used = self.workload.iter().filter_map(|load| Some(load.group.as_ref()?.value.clone()));
        for name in leaders.chain(checked).chain(used).collect::<Vec<_>>() {
            let whole = self.site_of_group(&name).and_then(|(_, group)| self.groups.get(group));
            if let Some(settings) = whole.cloned() {
                self.groups.entry(name).or_insert(settings);
            }
        }
    }
}
