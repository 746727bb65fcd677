//! Finds the `scaling` checks that no drill of a scenario could judge.

use crate::error::{GroupError, PlanError, RateError};
use crate::fault::Place;
use crate::{Scenario, Target};
use firedrill_judge::Spec;
use firedrill_judge::scaling::{Demand, ScalingCheck};
use firedrill_record::history::scaling::ALL_NODES;
use firedrill_record::history::{RateCurve, Time};

impl Scenario {
    /// The checks of autoscalers, each with its position.
    pub fn scaling_checks(&self) -> impl Iterator<Item = (Place, &ScalingCheck)> {
        self.checks.iter().filter_map(|check| match &check.value {
            Spec::Scaling(scaling) => Some((check.place, scaling)),
            _ => None,
        })
    }

    /// Whether a drill records the sizes of the groups: if a check needs them, or if the rate changes.
    pub fn observes_sizes(&self) -> bool {
        let has_stages = self.workload.as_ref().is_some_and(|load| !load.rate.length().is_zero());
        let is_wanted = has_stages
            || self.surge_factors().next().is_some()
            || self.has_check("scaling")
            || self.has_check("calls");
        is_wanted && self.target.abilities().has_containers
    }
}

/// Returns the errors with their positions.
pub(super) fn check(scenario: &Scenario) -> impl Iterator<Item = (Place, PlanError)> {
    scenario.scaling_checks().filter_map(|(place, check)| Some((place, error(scenario, check)?)))
}

fn error(scenario: &Scenario, check: &ScalingCheck) -> Option<PlanError> {
    let mut known: Vec<String> = scenario.members.keys().cloned().collect();
    match &scenario.target.value {
        Target::Local(_) => return Some(PlanError::Rate(RateError::ScalingOfLocalNodes)),
        Target::Docker(_) | Target::External(_) | Target::Sites(_) => {}
        Target::Kubernetes(pods) => {
            let controllers = pods
                .pod_sets()
                .into_iter()
                .filter_map(|(_, set)| Some(set.controller()?.1.value.clone()));
            known.extend(controllers);
        }
    }
    if check.group != ALL_NODES && !known.contains(&check.group) {
        known.sort();
        known.dedup();
        return Some(PlanError::Group(GroupError::Unknown { name: check.group.clone(), known }));
    }
    let corners = scenario.workload.iter().flat_map(|workload| workload.rate.corners());
    let curve = RateCurve::new(corners.map(|(at, rate)| (Time::after_start(at), rate)));
    let error = match Demand::find(curve.as_ref(), [].iter()) {
        _ if check.at_least == 0 => RateError::ScalingToZero,
        None if scenario.all_faults().next().is_none() => RateError::ScalingWithoutRise,
        Some(demand) if demand.until.is_none() && check.back_within.is_some() => {
            RateError::ScalingWithoutReturn
        }
        _ => return None,
    };
    Some(PlanError::Rate(error))
}
