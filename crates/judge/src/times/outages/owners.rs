//! Gives each outage to its owner, the last injection or heal before it, and decides which outages count as one.

use std::time::Duration;

use super::list::Outages;
use super::outage::{Outage, Symptom};
use super::owned::{OwnedOutage, Owner, Role, times};
use super::rule::{NOTICEABLE, QUIET, Rule};
use super::strays;
use crate::spec::Since;
use crate::times::heals::Heals;
use crate::times::window::Window;
use firedrill_record::history::{Record, Time};

/// Returns the outages that count, in order. Those before the first fault have no owner, and are left out. `since`:
/// from which change the check counts.
pub fn assign(outages: &Outages, heals: &Heals, since: Since) -> Vec<OwnedOutage> {
    let Outages { load, rule, .. } = outages;
    let owners = owners(load.record, heals);
    let next_change = |after: Time| {
        let next = owners.get(owners.partition_point(|owner| owner.issued <= after));
        next.map_or(load.ended_at, |next| next.issued)
    };

    let mut all: Vec<_> =
        outages.all.iter().filter_map(|outage| own(outage, &owners, rule.window, since)).collect();

    // Each owner loses its excused errors, and gains its longest slowness. Neither waits nor excused errors are joined
    // with other outages, so they are set aside.
    let mut set_aside = vec![];
    for &owner in &owners {
        let until = next_change(owner.issued);
        strays::review(&mut all, |one| one.owner == owner, outages, [owner.issued, until]);
        if let Some(outage) = outages.longest_slowness(owner.issued, until) {
            set_aside.push(OwnedOutage { outage, owner, role: Role::Wait });
        }
    }
    set_aside.extend(all.extract_if(.., |one| matches!(one.role, Role::Wait | Role::Excused)));

    // The pieces of a partial outage show its error rate only together. That rate moves its end, maybe to more pieces.
    join_close(&mut all, rule);
    for OwnedOutage { outage, .. } in &mut all {
        outages.follow_errors(outage, next_change(outage.last_sign));
    }
    join_close(&mut all, rule);

    // An outage that was set aside and ends within another outage is a part of that one.
    let covered = times(all.iter());
    all.extend(set_aside.into_iter().filter(|one| !covered.contains(one.outage.last_sign)));
    all.sort_by_key(|one| one.outage.start.at);
    all
}

/// The injections and the heals, in order.
fn owners(record: &Record, heals: &Heals) -> Vec<Owner> {
    let mut owners = vec![];
    for (position, fault) in record.faults.iter().enumerate() {
        let Some(window) = Window::of(record, fault) else { continue };
        owners.push(Owner {
            fault: position,
            change: Since::Injection,
            issued: window.injected.issued,
            origin: window.injected.effective,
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
        Symptom::Slowness | Symptom::Wait => delay <= NOTICEABLE.min(outage.length()),
        Symptom::StrayErrors | Symptom::Errors => delay < window,
    }
}

/// Finds the owner and the role of an outage. `None`: it does not count.
fn own(outage: &Outage, owners: &[Owner], window: Duration, since: Since) -> Option<OwnedOutage> {
    let owned = |owner, role| Some(OwnedOutage { outage: *outage, owner, role });
    let earlier = &owners[..owners.partition_point(|owner| owner.issued <= outage.noticed_at)];
    let Some(&owner) = earlier.last() else {
        let first = owners.first().filter(|first| first.issued < outage.end.at)?;
        return owned(*first, Role::Direct);
    };

    // A short fault may be healed before the clients notice its outage.
    let injection = earlier.iter().rfind(|owner| owner.change == Since::Injection)?;
    // A slow injection may have several effects, between which users are served.
    let is_over_early = outage.end.at + window <= injection.origin;
    if !is_over_early && begins_by(outage, injection.origin, window) {
        return owned(*injection, Role::Direct);
    }
    let is_direct = match owner.change {
        Since::Injection => {
            outage.symptom == Symptom::Errors && outage.start.earliest < owner.origin + QUIET
        }
        Since::Heal => since == Since::Heal && begins_by(outage, owner.origin, window),
    };
    if is_direct && !is_over_early {
        owned(owner, Role::Direct)
    } else if outage.is_wait_below(window / 2) {
        None
    } else if outage.is_wait() {
        owned(owner, Role::Wait)
    } else if owner.failback_end.is_some_and(|end| outage.start.earliest < end + window) {
        owned(owner, Role::Planned)
    } else {
        owned(owner, Role::Further)
    }
}

/// Joins the outages between which the service was not back for long, unless another change lies there.
fn join_close(all: &mut Vec<OwnedOutage>, rule: &Rule) {
    all.dedup_by(|next, previous| {
        let back = previous.outage.end.at;
        let has_own_cause = next.owner != previous.owner && next.owner.issued >= back;
        // A wait is not added to later errors, unless it turns into them.
        let quiet = if previous.outage.is_wait() { rule.window } else { rule.quiet() };
        // A direct outage counts from its owner, so it includes the earlier ones, unless those count by themselves.
        let is_counted = previous.owner == next.owner && previous.role == Role::Further;
        let includes_previous = next.role == Role::Direct && !is_counted;
        let is_close = includes_previous || next.outage.start.earliest < back + quiet;
        let is_same = is_close && !has_own_cause;
        if is_same {
            previous.outage.join(&next.outage);
        }
        is_same
    });
}
