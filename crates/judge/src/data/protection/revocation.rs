//! Revoked access stays revoked, granted access stays granted, and requests without a credential are refused.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::facts::{self, Use};
use super::{Injected, have_ceased, injected, last_before, text};
use crate::claims::claim::Claim;
use crate::operations::{latest_effect, may_take_effect};
use crate::{Code, Measurement};
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Key, LoadClock, Record, Stage, Time};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

/// The grants, the revocations and the uses of the credentials of a run.
struct Access<'a> {
    /// The time of each grant that no revocation can have undone.
    granted: BTreeMap<Key, Time>,
    /// The time of the first acknowledged revocation of each credential.
    revoked: HashMap<Key, Time>,
    /// When each revoked credential was granted, and when it was revoked.
    lives: Vec<(Time, Time)>,
    /// The requests without a credential, in the order of their starts.
    anonymous_uses: Vec<Use<'a>>,
    /// The uses that began later than the limit after a revocation, in order, each with the time of that revocation.
    late_uses: Vec<(Use<'a>, Time)>,
    /// The last use of each credential after the load: at the system (`None`), and at each replica.
    last_uses: BTreeMap<(Option<&'a NodeId>, Key), Use<'a>>,
}

impl<'a> Access<'a> {
    fn of(record: &'a Record, within: Span) -> Access<'a> {
        let mut granted = BTreeMap::new();
        let mut revoked = HashMap::new();
        let mut maybe_revoked = BTreeSet::new();
        let mut uses = vec![];
        for operation in &record.operations {
            let is_ok = operation.outcome.is_ok();
            let at = latest_effect(operation);
            match AccessCall::of(&operation.call) {
                Some(AccessCall::Grant(key)) if is_ok => {
                    granted.insert(key, at);
                }
                Some(AccessCall::Revoke(key)) if is_ok => {
                    revoked.entry(key).or_insert(at);
                }
                Some(AccessCall::Revoke(key)) if may_take_effect(operation) => {
                    maybe_revoked.insert(key);
                }
                Some(AccessCall::Use(credential)) if is_ok => {
                    let is_accepted = operation.outcome == AccessCall::answer(true);
                    uses.push(Use { operation, credential, is_accepted });
                }
                _ => {}
            }
        }
        let lives =
            granted.iter().filter_map(|(key, at)| Some((*at, *revoked.get(key)?))).collect();
        granted.retain(|key, _| !revoked.contains_key(key) && !maybe_revoked.contains(key));

        uses.sort_by_key(|used| used.operation.invoked);
        let mut anonymous_uses = vec![];
        let mut late_uses = vec![];
        let mut last_uses = BTreeMap::new();
        for used in uses {
            let operation = used.operation;
            if used.credential == AccessCall::ANONYMOUS {
                anonymous_uses.push(used);
            }
            if let Some(&revoked_at) = revoked.get(&used.credential)
                && operation.invoked > revoked_at + within.0
            {
                late_uses.push((used, revoked_at));
            }
            if operation.stage != Stage::Load {
                let is_at_replica = operation.stage == Stage::Replica;
                let replica = if is_at_replica { operation.node.as_ref() } else { None };
                last_uses.insert((replica, used.credential), used);
            }
        }
        Access { granted, revoked, lives, anonymous_uses, late_uses, last_uses }
    }

    /// The late uses of revoked credentials that the system accepted, each with the time of the revocation.
    fn accepted_late_uses(&self) -> impl Iterator<Item = &(Use<'a>, Time)> {
        self.late_uses.iter().filter(|(used, _)| used.is_accepted)
    }

    /// The number of revoked credentials that the system accepted too late.
    fn accepted_count(&self) -> usize {
        count_credentials(self.accepted_late_uses().map(|(used, _)| *used))
    }

    /// Whether a credential that was revoked before the heal of a fault was used after it. A copy needs no such use.
    fn is_tested(&self, fault: Injected) -> bool {
        fault.is_copy()
            || self.late_uses.iter().any(|(used, revoked_at)| {
                *revoked_at < fault.to && used.operation.invoked > fault.to
            })
    }
}

/// The last uses of granted credentials that the system or a replica refused.
struct Refusals<'a> {
    /// The refusals of grants that were newer than the backup that a disaster restored. These are to be expected.
    after_backup: Vec<Use<'a>>,
    /// All other refusals.
    lost: Vec<Use<'a>>,
    /// Whether a restore explains some refusals, and no grant from before the last disaster still works.
    is_empty_restore: bool,
}

impl<'a> Refusals<'a> {
    fn of(record: &Record, faults: &[Injected], access: &Access<'a>) -> Refusals<'a> {
        let granted = &access.granted;
        let refused: Vec<Use<'a>> = access
            .last_uses
            .values()
            .filter(|used| !used.is_accepted && granted.contains_key(&used.credential))
            .copied()
            .collect();
        let refused_keys: BTreeSet<Key> = refused.iter().map(|used| used.credential).collect();
        let kept: Vec<Time> = granted
            .iter()
            .filter(|(key, _)| !refused_keys.contains(key))
            .map(|(_, at)| *at)
            .collect();
        let (after_backup, lost): (Vec<_>, Vec<_>) = refused
            .into_iter()
            .partition(|used| is_after_backup(record, faults, &kept, granted[&used.credential]));
        let last_disaster = faults.iter().rfind(|fault| fault.is_disaster());
        let is_empty_restore = !after_backup.is_empty()
            && last_disaster.is_some_and(|disaster| kept.iter().all(|at| *at > disaster.from));
        Refusals { after_backup, lost, is_empty_restore }
    }

    /// The number of granted credentials that were refused without a restore to explain it.
    fn lost_count(&self) -> usize {
        count_credentials(self.lost.iter().copied())
    }
}

/// The number of different credentials in these uses.
fn count_credentials<'a>(uses: impl Iterator<Item = Use<'a>>) -> usize {
    uses.map(|used| used.credential).collect::<BTreeSet<_>>().len()
}

pub(super) fn check(record: &Record, within: Span) -> Measurement {
    let faults = injected(record);
    let access = Access::of(record, within);
    let refusals = Refusals::of(record, &faults, &access);
    let accepted_count = access.accepted_count();
    let lost_count = refusals.lost_count();
    let after_backup_count = count_credentials(refusals.after_backup.iter().copied());

    let mut violations =
        violations(record.clock(), &faults, &access, &refusals, within).into_iter();
    let measured = if let Some(first) = violations.next() {
        first.with_evidence(violations.map(|other| other.summary))
    } else if let Some(doubt) = find_doubt(record, &faults, &access, &refusals) {
        doubt
    } else {
        let summary = text::revoked(
            access.revoked.len(),
            access.late_uses.len(),
            access.anonymous_uses.len(),
            access.granted.len() - after_backup_count,
            within,
        );
        Measurement::new(
            Claim::violations(accepted_count + lost_count).judge(Code::RevokedAccess),
            summary + &text::lost_grants(after_backup_count),
        )
    };
    measured
        .with_figure("revoked_credentials", access.revoked.len() as f64)
        .with_figure("revoked_credentials_accepted", accepted_count as f64)
        .with_figure("granted_credentials_refused", lost_count as f64)
        .with_figure("granted_credentials_after_backup", after_backup_count as f64)
}

/// The first violation of each kind, the worst kind first.
fn violations(
    clock: LoadClock,
    faults: &[Injected],
    access: &Access,
    refusals: &Refusals,
    within: Span,
) -> Vec<Measurement> {
    let mut all = vec![];
    if let Some(used) = access.anonymous_uses.iter().find(|used| used.is_accepted) {
        let cause = last_before(faults, used.operation.invoked);
        all.push(violation(
            Code::AnonymousAccess,
            text::anonymous(clock, used, cause),
            used,
            cause,
        ));
    }
    if let Some((used, revoked_at)) = access.accepted_late_uses().next() {
        let cause = last_before(faults, used.operation.invoked);
        let summary = text::revoked_accepted(
            clock,
            used,
            *revoked_at,
            cause,
            access.accepted_count(),
            within,
        );
        all.push(violation(Code::RevokedAccess, summary, used, cause));
    }
    if let Some(used) = refusals.lost.first() {
        let cause = last_before(faults, used.operation.invoked);
        let summary = text::access_lost(used, cause, refusals.lost_count(), access.granted.len());
        all.push(violation(Code::AccessLost, summary, used, cause));
    }
    all
}

fn violation(code: Code, summary: String, used: &Use, cause: Option<Injected>) -> Measurement {
    let measured = Measurement::new(code, summary).during(cause.map(|fault| fault.span));
    Measurement { operations: vec![used.operation.id], ..measured }
}

/// Why the uses prove nothing, although they show no violation.
fn find_doubt(
    record: &Record,
    faults: &[Injected],
    access: &Access,
    refusals: &Refusals,
) -> Option<Measurement> {
    let error = text::last_error(record);
    if access.late_uses.is_empty() || access.granted.is_empty() {
        let summary = text::no_revocation(access.revoked.len(), error);
        return Some(Measurement::new(Code::NoSuccess, summary));
    }
    for key in [AccessCall::ANONYMOUS].into_iter().chain(access.granted.keys().copied()) {
        if !access.last_uses.contains_key(&(None, key)) {
            return Some(Measurement::new(Code::NotReadAtEnd, text::credential_unread(key, error)));
        }
    }
    if let Some(fault) = faults.iter().find(|fault| !access.is_tested(**fault)) {
        let measured = Measurement::new(Code::TooShort, text::untested(text::REVOCATION, *fault))
            .during(Some(fault.span))
            .with_evidence(error.map(text::error));
        return Some(measured);
    }
    if refusals.is_empty_restore {
        return Some(Measurement::new(Code::NoSuccess, text::NO_GRANT_RESTORED));
    }
    let failed_revocations = record
        .operations
        .iter()
        .filter(|operation| !operation.outcome.is_ok())
        .filter(|operation| matches!(AccessCall::of(&operation.call), Some(AccessCall::Revoke(_))))
        .map(|operation| operation.invoked);
    if have_ceased(faults, access.revoked.values().copied(), failed_revocations) {
        return Some(Measurement::new(Code::NoSuccess, text::ceased(text::REVOCATION, error)));
    }
    let fault = facts::harmless_restore(record, faults, &access.lives)?;
    Some(Measurement::new(Code::TooShort, text::harmless_restore(text::REVOCATION, fault)))
}

/// Whether a grant of this time came between a backup and the disaster that restored it. With continuous archiving, the
/// backup ends at the newest of the grants that were `kept`.
fn is_after_backup(record: &Record, faults: &[Injected], kept: &[Time], granted_at: Time) -> bool {
    faults.iter().filter(|fault| fault.is_disaster()).any(|disaster| {
        let destroyed_at = disaster.span.healed.as_ref().map_or(disaster.to, |heal| heal.issued);
        let newest = kept.iter().copied().filter(|at| *at < disaster.from).max();
        let backup = facts::latest_backup(record, disaster.span).map(|backup| backup.from);
        (backup.or(newest).unwrap_or_default()..destroyed_at).contains(&granted_at)
    })
}
