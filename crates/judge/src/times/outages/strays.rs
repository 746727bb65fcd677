//! Decides which stray errors count. They do so only if an injection or a heal has more of them than `success` allows.

use super::errors::SCATTERED_MAX;
use super::list::Outages;
use super::outage::{Outage, Symptom};
use super::owned::{OwnedOutage, Role, times};
use super::rule::{QUIET, STRAGGLERS_MAX};
use crate::times::load::{Load, Point};
use firedrill_record::history::Time;

/// Errors are a burst if they hit at least one in this many operations. Random errors are hardly ever that dense.
const BURST_DISTANCE: usize = 4;

/// Removes the stray errors of one owner that stay within `success` in its time, and joins the others if they are
/// scattered over that time.
pub fn review(
    all: &mut Vec<OwnedOutage>,
    is_own: impl Fn(&OwnedOutage) -> bool,
    outages: &Outages,
    [from, until]: [Time; 2],
) {
    let load = outages.load;
    let is_stray = |one: &OwnedOutage| is_own(one) && has_only_stray_errors(load, one);
    let largest = all
        .iter()
        .filter(|one| is_stray(one))
        .map(|one| one.outage)
        .max_by_key(|outage| failures(load, outage));
    let Some(largest) = largest else { return };

    // If they are too many, some may be short outages among background errors. The fewest of them count: none, else the
    // largest, else all bursts. The first choice with which the other errors are tolerable excuses those.
    let none = |_: &Outage| false;
    let only_largest =
        |outage: &Outage| *outage == largest && failures(load, outage) > STRAGGLERS_MAX;
    let all_bursts = |outage: &Outage| is_burst(load, outage);
    let choices: [&dyn Fn(&Outage) -> bool; 3] = [&none, &only_largest, &all_bursts];
    for counts in choices {
        let is_excused = |one: &OwnedOutage| is_stray(one) && !counts(&one.outage);
        let counted = all.iter().filter(|one| !is_excused(one) && !one.outage.is_wait());
        if outages.tolerates_errors(from, until, &times(counted)) {
            all.retain(|one| !is_excused(one) || may_hide_outage(&one.outage));
            for one in all.iter_mut().filter(|one| is_excused(one)) {
                one.role = Role::Excused;
            }
            return;
        }
    }

    // The scattered errors are too many by themselves, so they are one partial outage.
    let is_scattered = |one: &mut OwnedOutage| {
        is_stray(one) && one.role == Role::Further && !is_burst(load, &one.outage)
    };
    let joined = all.extract_if(.., is_scattered).reduce(|mut series, next| {
        series.outage.join(&next.outage);
        series.outage.symptom = Symptom::Errors;
        series
    });
    all.extend(joined);
    all.sort_by_key(|one| one.outage.start.at);
}

/// Whether an outage consists of stray errors that did not directly follow its owner's change, and cannot grow into
/// more.
fn has_only_stray_errors(load: &Load, one: &OwnedOutage) -> bool {
    let may_grow = one.outage.is_open() && failures(load, &one.outage) > SCATTERED_MAX;
    one.role != Role::Direct && one.outage.symptom == Symptom::StrayErrors && !may_grow
}

/// How many operations did not succeed during an outage.
fn failures(load: &Load, outage: &Outage) -> usize {
    load.between(outage.start.at, outage.end.at).iter().filter(|p| !Point::is_ok(p)).count()
}

/// Whether the errors of an outage are too many and too dense to be random.
fn is_burst(load: &Load, outage: &Outage) -> bool {
    let count = failures(load, outage);
    let operations = load.between(outage.start.at, outage.end.at).len();
    count > STRAGGLERS_MAX && count * BURST_DISTANCE >= operations
}

/// Whether the operations are so far apart that a few errors may be all that shows a long outage.
fn may_hide_outage(outage: &Outage) -> bool {
    outage.start.at.since(outage.start.earliest) + outage.end.at.since(outage.last_sign) > QUIET
}
