//! A group that an autoscaler doubles after a fault, and reduces again after the heal.

use std::sync::Arc;

use firedrill::check::{RunCheck, Spec};
use firedrill::drill::Options;
use firedrill_judge::scaling::ScalingCheck;
use firedrill_record::history::scaling::{ALL_NODES, GroupSize};
use serde_json::json;

use super::platform::{Behavior, Platform};
use super::{Schedule, stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::Reality;
use crate::simulator::{self, Millis, NEVER, Simulation};
use firedrill_record::history::Record;

/// The interval at which firedrill counts the nodes.
const COUNT_INTERVAL: Millis = 500.0;
/// How long the group keeps its larger size at least.
const HOLD: Millis = 1_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    NeverGrows,
    SlowStart,
    /// The new nodes are created, but do not become ready.
    NeverReady,
    SlowToShrink,
    NeverShrinks,
}

pub const DEFECTS: [Defect; 5] = [
    Defect::NeverGrows,
    Defect::SlowStart,
    Defect::NeverReady,
    Defect::SlowToShrink,
    Defect::NeverShrinks,
];

#[derive(Debug, Clone)]
pub struct Setup {
    defect: Option<Defect>,
    /// The times from the injection until the new nodes exist, and until they are ready.
    created: Millis,
    ready: Millis,
    /// The time from the heal until they are removed.
    cooldown: Millis,
    schedule: Schedule,
    within: Millis,
    back_within: Millis,
}

impl Behavior for Setup {
    fn size(&self, platform: &Platform) -> Option<GroupSize> {
        let fault = platform.faults().pop().unwrap_or(NEVER..NEVER);
        let removed_at = self.removed_at(fault.start, fault.end);
        let count =
            |delay| if (fault.start + delay..removed_at).contains(&platform.now()) { 4 } else { 2 };
        let created = count(self.created);
        let mut size = GroupSize::default();
        size.desired = Some(created);
        size.created = created;
        size.scheduled = created;
        size.ready = count(self.ready);
        Some(size)
    }
}

impl Setup {
    fn removed_at(&self, injected_at: Millis, healed_at: Millis) -> Millis {
        (healed_at + self.cooldown).max(injected_at + self.ready + HOLD)
    }

    /// The planner accepts `scaling` only for Docker and Kubernetes, so these are not in the scenario's text.
    fn scaling_checks(&self) -> [ScalingCheck; 2] {
        let within = format!("{}ms", self.within);
        [None, Some(format!("{}ms", self.back_within))].map(|back_within| {
            let check = json!({"at_least": 4, "within": within, "back_within": back_within});
            serde_json::from_value(check).unwrap()
        })
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defect = dice.chance(0.6).then(|| dice.pick(&DEFECTS));
        let mut time = |slow, never| match defect {
            Some(defect) if defect == never => NEVER,
            Some(defect) if Some(defect) == slow => dice.between(5_000.0, 20_000.0),
            _ => dice.between(200.0, 2_000.0),
        };
        let created = time(None, Defect::NeverGrows);
        let ready = created + time(Some(Defect::SlowStart), Defect::NeverReady);
        let cooldown = time(Some(Defect::SlowToShrink), Defect::NeverShrinks);
        let [within, back_within] = [(); 2].map(|()| dice.between(1_000.0, 12_000.0));
        let schedule = Schedule::draw(dice, seed, 1, within);
        Setup { defect, created, ready, cooldown, schedule, within, back_within }
    }

    fn yaml(&self) -> String {
        self.schedule.yaml_of_service()
    }

    fn checks(&self) -> Vec<RunCheck> {
        self.scaling_checks().map(|check| RunCheck::from(Spec::Scaling(check))).into()
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Autoscaler)
    }

    fn run(&self) -> (Drill, Reality) {
        let start = |options: &mut Options| {
            options.scaling.groups = vec![ALL_NODES.into()];
            options.scaling.checks = self.scaling_checks().into();
            Platform::new(options, Arc::new(self.clone()))
        };
        let (drill, faults) =
            drill::run(&self.yaml(), self.schedule.interference, start, Platform::faults);
        let drill = Drill { checks: self.checks(), ..drill };
        let back = self.removed_at(faults[0].start, faults[0].end) - faults[0].end;
        let excess = (self.ready - self.within).max(back - self.back_within);
        let truths = vec![
            ("scaling", truth_of_time(self.ready, self.within, COUNT_INTERVAL)),
            ("scaling back", truth_of_time(excess, 0.0, COUNT_INTERVAL)),
        ];
        let description = format!("{self:?}\nfaults: {faults:?}");
        let reality = self.schedule.reality(truths, description);
        (drill, reality)
    }

    fn stricter(&self) -> Setup {
        let within = stricter(self.within);
        let back_within = stricter(self.back_within);
        Setup { within, back_within, ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        let healed_at = record.faults[0].healed.as_ref().unwrap().issued;
        record.sizes.retain(|sample| sample.at < healed_at);
        "no counts after the heal"
    }
}
