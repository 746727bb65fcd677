//! The started copies of a system that the drills of a suite use in turn, and the agents that all of them need.
//!
//! Invariant: a copy has at most one drill at a time. There are at most as many copies and other running drills as
//! jobs.

use std::collections::BTreeMap;
use std::path::Path;

use futures::future::join_all;

use firedrill_core::shared_copy::{EarlierDrill, SharedCopy};
use firedrill_report::RunReport;
use firedrill_runner::owner::{Owner, Property};
use firedrill_runner::{Controller, Prepared, Runner, reuse};

/// What the drills of a suite share. Call [`Copies::close`] at its end.
pub struct Copies<'a> {
    runner: Runner,
    controller: Controller,
    drills: &'a [Prepared],
    out: &'a Path,
    /// For each drill that shares a copy with another one: the index of the first drill with the same system.
    systems: Vec<Option<usize>>,
    /// The owners of the agents, each with the index of the first drill on its platform. `None`: it has failed.
    agents: Vec<(usize, Option<Owner>)>,
    idle: Vec<Copy>,
    /// By the index of its drill.
    in_use: BTreeMap<usize, Copy>,
    left_behind: Vec<LeftBehind>,
}

struct Copy {
    owner: Owner,
    /// See [`Copies::systems`].
    system: usize,
    earlier: Vec<EarlierDrill>,
    /// The index of its latest drill.
    drill: usize,
}

/// Something shared that could not be removed.
pub struct LeftBehind {
    /// The index of a drill that has used it.
    pub drill: usize,
    /// The command that removes it, and the error.
    pub what: String,
}

impl<'a> Copies<'a> {
    /// Starts nothing yet. `out`: the folder of the runs.
    pub fn new(
        runner: Runner,
        controller: Controller,
        drills: &'a [Prepared],
        out: &'a Path,
    ) -> Copies<'a> {
        Copies {
            runner,
            controller,
            drills,
            out,
            systems: systems(drills),
            agents: vec![],
            idle: vec![],
            in_use: BTreeMap::new(),
            left_behind: vec![],
        }
    }

    /// Whether a started copy waits for this drill.
    pub fn has_idle(&self, index: usize) -> bool {
        self.idle.iter().any(|copy| Some(copy.system) == self.systems[index])
    }

    /// Prepares for the start of a drill, and returns its copy, if it shares one. `others_max`: how many further
    /// copies may wait while it runs.
    pub async fn take(&mut self, index: usize, others_max: usize) -> Option<SharedCopy> {
        self.load_agents(index).await;
        self.remove_idle(|copy| copy.owner.is_lost()).await;
        let system = self.systems[index];
        let position = self.idle.iter().position(|copy| Some(copy.system) == system);
        let started = position.map(|position| self.idle.remove(position));
        let surplus = self.idle.split_off(others_max.min(self.idle.len()));
        self.remove(surplus).await;

        let mut copy = match started {
            Some(copy) => copy,
            None => self.new_copy(index, system?).await?,
        };
        copy.drill = index;
        let shared = copy.owner.copy(copy.earlier.clone());
        self.in_use.insert(index, copy);
        Some(shared)
    }

    async fn new_copy(&self, drill: usize, system: usize) -> Option<Copy> {
        let owner = self.own(Property::Copy, drill).await?;
        Some(Copy { owner, system, earlier: vec![], drill })
    }

    /// Loads the agents at the first of several drills on one platform.
    async fn load_agents(&mut self, index: usize) {
        let drills = self.drills;
        let platform = &drills[index].platform;
        if platform.sharing().is_none() {
            return;
        }
        let is_there = |other: &Prepared| other.platform.scopes() == platform.scopes();
        let is_known = self.agents.iter().any(|(first, _)| is_there(&drills[*first]));
        if !is_known && drills[index + 1..].iter().any(is_there) {
            let owner = self.own(Property::Agents, index).await;
            self.agents.push((index, owner));
        }
    }

    /// `None`: the drill has to do without.
    async fn own(&self, property: Property, index: usize) -> Option<Owner> {
        let owner = self.runner.own(property, &self.drills[index], self.out).await;
        owner.inspect_err(|reason| tracing::debug!("the drills share nothing: {reason}")).ok()
    }

    /// Takes the copy of a drill back. It is kept if the `report` allows that.
    pub async fn give_back(&mut self, index: usize, report: Option<&RunReport>) {
        let Some(mut copy) = self.in_use.remove(&index) else { return };
        let Some(report) = report.filter(|report| reuse::leaves_copy_intact(report)) else {
            return self.remove(vec![copy]).await;
        };
        // An earlier attempt may have replaced the copy.
        copy.earlier.clone_from(&report.earlier_on_copy);
        let Prepared { scenario, file, plan, .. } = &self.drills[index];
        let scenario = scenario.name.clone();
        copy.earlier.push(EarlierDrill { scenario, file: file.clone(), seed: plan.seed });
        self.idle.push(copy);
    }

    /// Removes the copies that none of these waiting drills can use.
    pub async fn remove_unneeded(&mut self, waiting: impl Iterator<Item = usize>) {
        let needed: Vec<usize> = waiting.filter_map(|index| self.systems[index]).collect();
        self.remove_idle(|copy| !needed.contains(&copy.system)).await;
    }

    async fn remove_idle(&mut self, is_unwanted: impl Fn(&Copy) -> bool) {
        let unwanted = self.idle.extract_if(.., |copy| is_unwanted(copy)).collect();
        self.remove(unwanted).await;
    }

    async fn remove(&mut self, copies: Vec<Copy>) {
        self.release(copies.into_iter().map(|copy| (copy.drill, copy.owner)).collect()).await;
    }

    async fn release(&mut self, owners: Vec<(usize, Owner)>) {
        let release = async |(drill, owner): (usize, Owner)| {
            let left = owner.release(&self.controller).await;
            left.into_iter().map(move |what| LeftBehind { drill, what })
        };
        let all = join_all(owners.into_iter().map(release)).await;
        self.left_behind.extend(all.into_iter().flatten());
    }

    /// Removes all that is shared. Returns what remains, also from earlier removals.
    pub async fn close(mut self) -> Vec<LeftBehind> {
        self.idle.extend(std::mem::take(&mut self.in_use).into_values());
        self.remove_idle(|_| true).await;
        let agents = std::mem::take(&mut self.agents).into_iter();
        self.release(agents.filter_map(|(drill, owner)| Some((drill, owner?))).collect()).await;
        self.left_behind
    }
}

/// See [`Copies::systems`].
fn systems(drills: &[Prepared]) -> Vec<Option<usize>> {
    let mut groups: Vec<Vec<usize>> = vec![];
    for (index, drill) in drills.iter().enumerate() {
        // The drill is planned again for its copy, which a pipe does not allow.
        if !reuse::can_share_copy(drill) || !Path::new(&drill.file).is_file() {
            continue;
        }
        match groups.iter_mut().find(|group| reuse::have_same_copy(&drills[group[0]], drill)) {
            Some(group) => group.push(index),
            None => groups.push(vec![index]),
        }
    }
    let mut systems = vec![None; drills.len()];
    for group in groups.iter().filter(|group| group.len() > 1) {
        for index in group {
            systems[*index] = Some(group[0]);
        }
    }
    systems
}
