//! The nodes that a planned fault can affect, for the blast radius.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::blast::Footprint;
use super::{Binding, PlannedFault};
use crate::fault::{Effect, Spec};

/// `effects` are all the effects that the fault can have.
pub(super) fn footprint(fault: &PlannedFault, effects: &[Effect]) -> Footprint {
    let written = match &fault.effect {
        Binding::Late { written, .. } => Some(written),
        Binding::Known(_) => fault.written.as_ref(),
    };
    let spec = written.and_then(|written| Spec::deserialize(&written.fault).ok());
    let has_two_sides = spec.is_some_and(|spec| spec.has_two_sides());
    // Leaders that lead to the same nodes count once.
    let mut victims: BTreeSet<BTreeSet<_>> =
        effects.iter().map(|effect| effect.victims.iter().cloned().collect()).collect();
    let mut end = fault.end();
    if let Some(Spec::Deploy(deploy)) = fault.by_runner.as_deref()
        && !deploy.at_once
    {
        // One node is down at a time, also during the rollback.
        let count = victims.iter().map(BTreeSet::len).max().unwrap_or_default() as u32;
        let pauses = |count| deploy.pause().saturating_mul(count);
        end = end.max(fault.at.saturating_add(pauses(count)));
        end = end.saturating_add(pauses(count.saturating_sub(1) * u32::from(deploy.rollback)));
        victims = victims.into_iter().flatten().map(|node| [node].into()).collect();
    }
    let sides_of = |effect: &Effect| {
        (effect.victims.iter().cloned().collect(), effect.conditions.keys().cloned().collect())
    };
    let what = match fault.planned_line() {
        None => format!("{} (unplanned)", fault.what()),
        Some(line) => format!("{} (line {line})", fault.what()),
    };
    let victims = victims.into_iter().collect();
    let sides = if has_two_sides { effects.iter().map(sides_of).collect() } else { vec![] };
    // A disaster has no planned length.
    let end = end.max(fault.at + std::time::Duration::from_nanos(1));
    Footprint { at: fault.at, end, victims, sides, what }
}
