//! Gives each outage to its owner, the last injection or heal before it, and decides which outages count as one.

use std::time::Duration;

use super::errors::SCATTERED_MAX;
use super::list::Outages;
use super::outage::{Outage, Symptom};
use super::rule::{NOTICEABLE, STRAGGLERS_MAX};
use crate::spec::{self, Since};
use crate::times::heals::Heals;
use crate::times::intervals::Intervals;
use firedrill_record::history::{Record, Time};

/// After this time of service, or a longer `window`, the next outage is one of its own.
const QUIET: Duration = Duration::from_secs(3);

/// An injection or a heal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The position of its fault in the record. The steps of a deploy share their ID.
    pub fault: usize,
    pub change: Since,
    /// When it began.
    pub issued: Time,
    /// From when the outage that it causes counts.
    origin: Time,
    /// The end of the `failback` that follows a heal.
    pub failback_end: Option<Time>,
}

/// How an outage counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It began with its owner, and counts from there.
    Direct,
    /// It counts from its own start. An owner may have one; more count as one.
    Further,
    /// It counts from its own start, however many there are. It lies in a failback.
    Planned,
    /// It is a wait of less than half the limit, and joins no other outage.
    ShortWait,
}

/// An outage with its owner.
#[derive(Debug, Clone, Copy)]
pub struct OwnedOutage {
    pub outage: Outage,
    pub owner: Owner,
    pub role: Role,
    /// The number of separate outages that it stands for. With more than one, the service was not stable.
    pub parts: usize,
}

/// Returns the outages that count for a check, in order. Those before the first fault have no owner, and are left out.
pub fn assign(outages: &Outages, heals: &Heals, check: &spec::Recovery) -> Vec<OwnedOutage> {
    let owners = owners(outages.load.record, heals);
    let mut all = Vec::from_iter(outages.all.iter().filter_map(|one| own(one, &owners, check)));
    for (position, owner) in owners.iter().enumerate() {
        let until = owners.get(position + 1).map_or(outages.load.ended_at, |next| next.issued);
        drop_stray_errors(&mut all, outages, owner, until, check.within.0);
    }

    let mut waits = Vec::from_iter(all.extract_if(.., |one| one.role == Role::ShortWait));
    let quiet = QUIET.max(check.window.0);
    join_close(&mut all, quiet);
    // Only now does a partial outage have enough errors to show its rate.
    for OwnedOutage { outage, .. } in &mut all {
        let next = owners.iter().find(|owner| owner.issued > outage.last_sign);
        outages.follow_errors(outage, next.map_or(outages.load.ended_at, |next| next.issued));
    }
    join_close(&mut all, quiet);
    let of_each_owner = all.chunk_by(|one, next| one.owner == next.owner);
    let mut all = Vec::from_iter(of_each_owner.flat_map(join_unstable));

    let taken = times(all.iter());
    waits.retain(|wait| !taken.contains(wait.outage.last_sign));
    all.extend(waits);
    all.sort_by_key(|one| one.outage.start.at);
    all
}

/// The injections and the heals, in order.
fn owners(record: &Record, heals: &Heals) -> Vec<Owner> {
    let mut owners = vec![];
    for (position, fault) in record.faults.iter().enumerate() {
        let Some(injected) = &fault.injected else { continue };
        owners.push(Owner {
            fault: position,
            change: Since::Injection,
            issued: injected.issued,
            origin: injected.effective,
            failback_end: None,
        });
        owners.extend(fault.healed.as_ref().map(|heal| Owner {
            fault: position,
            change: Since::Heal,
            issued: heal.issued,
            origin: heal.issued,
            failback_end: heals.failback_end(fault),
        }));
    }
    owners.sort_by_key(|owner| owner.issued);
    owners
}

/// Whether an outage began before the service had shown that it survives a change at this time.
pub fn begins_by(outage: &Outage, origin: Time, window: Duration) -> bool {
    let delay = outage.start.earliest.since(origin);
    match outage.symptom {
        Symptom::Wait => delay <= NOTICEABLE.min(outage.length()),
        Symptom::StrayErrors | Symptom::Errors => delay < window,
    }
}

/// Finds the owner and the role of an outage. `None`: it does not count.
fn own(outage: &Outage, owners: &[Owner], check: &spec::Recovery) -> Option<OwnedOutage> {
    let window = check.window.0;
    let owned = |owner, role| Some(OwnedOutage { outage: *outage, owner, role, parts: 1 });
    let earlier = &owners[..owners.partition_point(|owner| owner.issued <= outage.noticed_at)];
    let Some(&owner) = earlier.last() else {
        let first = owners.first().filter(|first| first.issued < outage.end.at)?;
        return owned(*first, Role::Direct);
    };

    // A short fault may be healed before the clients notice its outage.
    let injection = earlier.iter().rfind(|owner| owner.change == Since::Injection)?;
    if begins_by(outage, injection.origin, window) {
        return owned(*injection, Role::Direct);
    }
    let is_direct = match owner.change {
        Since::Injection => {
            outage.symptom == Symptom::Errors && outage.start.earliest < owner.origin + QUIET
        }
        Since::Heal => check.from == Since::Heal && begins_by(outage, owner.origin, window),
    };
    if is_direct {
        owned(owner, Role::Direct)
    } else if outage.is_wait_below(window / 2) {
        None
    } else if outage.is_wait_below(check.within.0 / 2) {
        owned(owner, Role::ShortWait)
    } else if owner.failback_end.is_some_and(|end| outage.start.earliest < end + window) {
        owned(owner, Role::Planned)
    } else {
        owned(owner, Role::Further)
    }
}

fn times<'a>(outages: impl Iterator<Item = &'a OwnedOutage>) -> Intervals {
    outages.map(|one| one.outage.start.at..one.outage.end.at).collect()
}

/// Removes the stray errors of an owner, if they stay within `success` in its time, which lasts `until` the next one.
fn drop_stray_errors(
    all: &mut Vec<OwnedOutage>,
    outages: &Outages,
    owner: &Owner,
    until: Time,
    limit: Duration,
) {
    let failures = |outage: &Outage| {
        let inside = outages.load.between(outage.start.at, outage.end.at);
        inside.iter().filter(|point| !point.is_ok()).count()
    };
    let is_stray = |one: &OwnedOutage| {
        let Outage { start, end, symptom, .. } = one.outage;
        // A few errors of a rare kind may be all that shows a long outage.
        let is_short = end.at.since(start.earliest) <= limit;
        let is_later = one.owner == *owner && one.role != Role::Direct;
        let may_grow = one.outage.is_open() && failures(&one.outage) > SCATTERED_MAX;
        is_later && symptom == Symptom::StrayErrors && is_short && !may_grow
    };
    let strays = all.iter().filter(|one| is_stray(one)).map(|one| one.outage);
    let Some(largest) = strays.max_by_key(failures) else { return };

    // If they are too many, the largest burst may be a short outage among background errors.
    let burst = (failures(&largest) > STRAGGLERS_MAX).then_some(largest);
    for spared in [None, burst] {
        let stays = |one: &OwnedOutage| !is_stray(one) || Some(one.outage) == spared;
        let others = all.iter().filter(|one| stays(one) && one.outage.symptom != Symptom::Wait);
        if outages.tolerates_errors(owner.issued, until, &times(others)) {
            all.retain(stays);
            return;
        }
    }
}

/// Joins the outages between which the service was back for less than `quiet`, unless another change lies there.
fn join_close(all: &mut Vec<OwnedOutage>, quiet: Duration) {
    all.dedup_by(|next, previous| {
        let back = previous.outage.end.at;
        let has_own_cause = next.owner != previous.owner && next.owner.issued >= back;
        let is_close = next.role == Role::Direct || next.outage.start.earliest < back + quiet;
        let is_same = is_close && !has_own_cause;
        if is_same {
            previous.outage.join(&next.outage);
        }
        is_same
    });
}

/// Joins the further outages of one owner.
fn join_unstable(own: &[OwnedOutage]) -> Vec<OwnedOutage> {
    let (further, mut result): (Vec<OwnedOutage>, Vec<OwnedOutage>) =
        own.iter().partition(|one| one.role == Role::Further);
    let pauses = further.windows(2).map(|two| two[1].outage.start.at.since(two[0].outage.end.at));
    let Some(longest_pause) = pauses.max() else { return own.to_vec() };

    let mut series = OwnedOutage { parts: further.len(), ..further[0] };
    for next in &further[1..] {
        series.outage.join(&next.outage);
    }
    // If the series follows the direct outage at about its own pace, the service has never been stable.
    let reach = series.outage.start.at - longest_pause.mul_f64(1.5);
    match result.last_mut() {
        Some(direct) if direct.role == Role::Direct && direct.outage.end.at >= reach => {
            direct.outage.join(&series.outage);
            direct.parts += series.parts;
        }
        _ => result.push(series),
    }
    result
}
