//! Decides which stray errors count. They do so only if an injection or a heal has more of them than `success` allows.

use super::errors::SCATTERED_MAX;
use super::list::Outages;
use super::outage::{Outage, Symptom};
use super::owned::{OwnedOutage, Role, times};
use super::rule::{QUIET, STRAGGLERS_MAX};
use crate::times::load::Point;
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
    let operations = |outage: &Outage| outages.load.between(outage.start.at, outage.end.at);
    let failures = |outage: &Outage| operations(outage).iter().filter(|p| !Point::is_ok(p)).count();
    let is_burst = |outage: &Outage| {
        let count = failures(outage);
        count > STRAGGLERS_MAX && count * BURST_DISTANCE >= operations(outage).len()
    };
    let is_stray = |one: &OwnedOutage| {
        let may_grow = one.outage.is_open() && failures(&one.outage) > SCATTERED_MAX;
        let is_later = is_own(one) && one.role != Role::Direct;
        is_later && one.outage.symptom == Symptom::StrayErrors && !may_grow
    };
    let strays = all.iter().filter(|one| is_stray(one)).map(|one| one.outage);
    let Some(largest) = strays.max_by_key(failures) else { return };

    // If they are too many, some may be short outages among background errors. The fewest of them count.
    let is_largest = |outage: &Outage| *outage == largest && failures(outage) > STRAGGLERS_MAX;
    let choices: [&dyn Fn(&Outage) -> bool; 3] = [&|_| false, &is_largest, &is_burst];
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
        is_stray(one) && one.role == Role::Further && !is_burst(&one.outage)
    };
    let joined = all.extract_if(.., is_scattered).reduce(|mut series, next| {
        series.outage.join(&next.outage);
        series.outage.symptom = Symptom::Errors;
        series
    });
    all.extend(joined);
    all.sort_by_key(|one| one.outage.start.at);
}

/// Whether the operations are so far apart that a few errors may be all that shows a long outage.
fn may_hide_outage(outage: &Outage) -> bool {
    outage.start.at.since(outage.start.earliest) + outage.end.at.since(outage.last_sign) > QUIET
}
