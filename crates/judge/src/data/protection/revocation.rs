//! Revoked access stays revoked, granted access stays granted, and requests without a credential are refused.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::facts::{self, Use};
use super::{Injected, have_ceased, injected, last_before, text};
use crate::claims::claim::Claim;
use crate::operations::{latest_effect, may_take_effect};
use crate::{Code, Measurement};
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::run::Run;
use firedrill_record::history::{Key, Stage, Time};
use firedrill_record::quantity::Span;

pub(super) fn check(run: &Run, within: Span) -> Measurement {
    let mut granted = BTreeMap::new();
    let mut revoked = HashMap::new();
    let mut in_doubt = BTreeSet::new();
    let mut uses = vec![];
    for operation in &run.record.operations {
        let is_ok = operation.outcome.is_ok();
        let at = latest_effect(operation);
        match AccessCall::of(&operation.call) {
            Some(AccessCall::Grant(key)) if is_ok => _ = granted.insert(key, at),
            Some(AccessCall::Revoke(key)) if is_ok => _ = revoked.entry(key).or_insert(at),
            Some(AccessCall::Revoke(key)) if may_take_effect(operation) => _ = in_doubt.insert(key),
            Some(AccessCall::Use(credential)) if is_ok => {
                let is_accepted = operation.outcome == AccessCall::answer(true);
                uses.push(Use { operation, credential, is_accepted });
            }
            _ => {}
        }
    }
    let lives: Vec<_> =
        granted.iter().filter_map(|(key, at)| Some((*at, *revoked.get(key)?))).collect();
    granted.retain(|key, _| !revoked.contains_key(key) && !in_doubt.contains(key));
    uses.sort_by_key(|used| used.operation.invoked);
    let faults = injected(&run.record);
    let anonymous = || uses.iter().filter(|used| used.credential == AccessCall::ANONYMOUS);
    let late: Vec<(Use, Time)> = uses
        .iter()
        .filter_map(|used| Some((*used, *revoked.get(&used.credential)?)))
        .filter(|(used, at)| used.operation.invoked > *at + within.0)
        .collect();
    // The last answer of the system, and of each replica.
    let last = uses.iter().filter(|used| used.operation.stage != Stage::Load).map(|used| {
        let is_at_replica = used.operation.stage == Stage::Replica;
        let node = if is_at_replica { used.operation.node.as_ref() } else { None };
        ((node, used.credential), *used)
    });
    let last: BTreeMap<_, _> = last.collect();
    let is_lost = |used: &&Use| !used.is_accepted && granted.contains_key(&used.credential);
    let refused: Vec<&Use> = last.values().filter(is_lost).collect();
    let refused_keys: BTreeSet<_> = refused.iter().map(|used| used.credential).collect();
    let kept = granted.iter().filter(|(key, _)| !refused_keys.contains(key));
    let kept: Vec<Time> = kept.map(|(_, at)| *at).collect();
    let (newer, lost): (Vec<&Use>, Vec<&Use>) = refused
        .into_iter()
        .partition(|used| is_after_backup(run, &faults, &kept, granted[&used.credential]));
    let is_empty_restore = faults
        .iter()
        .rfind(|fault| fault.is_disaster())
        .is_some_and(|disaster| !newer.is_empty() && kept.iter().all(|at| *at > disaster.from));
    let accepted: Vec<&(Use, Time)> = late.iter().filter(|(used, _)| used.is_accepted).collect();
    let count = |all: &mut dyn Iterator<Item = Key>| all.collect::<BTreeSet<_>>().len();
    let accepted_count = count(&mut accepted.iter().map(|(used, _)| used.credential));
    let lost_count = count(&mut lost.iter().map(|used| used.credential));

    let newer_count = count(&mut newer.iter().map(|used| used.credential));

    let cause = |used: &Use| last_before(&faults, used.operation.invoked);
    let violation = |code: Code, summary: String, used: &Use| {
        let violation = Measurement::new(code, summary).during(cause(used).map(|fault| fault.span));
        Measurement { operations: vec![used.operation.id], ..violation }
    };
    let violations = [
        anonymous()
            .find(|used| used.is_accepted)
            .map(|used| violation(Code::AnonymousAccess, text::anonymous(used, cause(used)), used)),
        accepted.first().map(|(used, at)| {
            let summary = text::revoked_accepted(used, *at, cause(used), accepted_count, within);
            violation(Code::RevokedAccess, summary, used)
        }),
        lost.first().map(|used| {
            violation(
                Code::AccessLost,
                text::access_lost(used, cause(used), lost_count, granted.len()),
                used,
            )
        }),
    ];
    let mut violations = violations.into_iter().flatten();
    let is_tested = |fault: &&Injected| {
        fault.is_copy()
            || late.iter().any(|(used, at)| *at < fault.to && used.operation.invoked > fault.to)
    };
    let unread = [AccessCall::ANONYMOUS].into_iter().chain(granted.keys().copied());
    let unread = unread.into_iter().find(|key| !last.contains_key(&(None, *key)));
    let failed = run.record.operations.iter().filter(|operation| !operation.outcome.is_ok());
    let failed_revocations =
        failed.filter(|o| matches!(AccessCall::of(&o.call), Some(AccessCall::Revoke(_))));
    let error = text::last_error(&run.record);
    let measured = match (violations.next(), unread, faults.iter().find(|fault| !is_tested(fault)))
    {
        (Some(first), ..) => first.with_evidence(violations.map(|other| other.summary)),
        _ if late.is_empty() || granted.is_empty() => {
            Measurement::new(Code::NoSuccess, text::no_revocation(revoked.len(), error))
        }
        (_, Some(key), _) => {
            Measurement::new(Code::NotReadAtEnd, text::credential_unread(key, error))
        }
        (.., Some(fault)) => {
            Measurement::new(Code::TooShort, text::untested(text::REVOCATION, *fault))
                .during(Some(fault.span))
                .with_evidence(error.map(text::error))
        }
        _ if is_empty_restore => Measurement::new(Code::NoSuccess, text::NO_GRANT_RESTORED),
        _ if have_ceased(
            &faults,
            revoked.values().copied(),
            failed_revocations.map(|o| o.invoked),
        ) =>
        {
            Measurement::new(Code::NoSuccess, text::ceased(text::REVOCATION, error))
        }
        _ => match facts::harmless_restore(run, &faults, &lives) {
            Some(fault) => {
                Measurement::new(Code::TooShort, text::harmless_restore(text::REVOCATION, fault))
            }
            None => Measurement::new(
                Claim::violations(accepted_count + lost_count).judge(Code::RevokedAccess),
                text::revoked(
                    revoked.len(),
                    late.len(),
                    anonymous().count(),
                    granted.len() - newer_count,
                    within,
                ) + &text::lost_grants(newer_count),
            ),
        },
    };
    measured
        .with_figure("revoked_credentials", revoked.len() as f64)
        .with_figure("revoked_credentials_accepted", accepted_count as f64)
        .with_figure("granted_credentials_refused", lost_count as f64)
        .with_figure("granted_credentials_after_backup", newer_count as f64)
}

/// Whether a grant of this time came between a backup and the disaster that restored it. With continuous archiving, the
/// backup ends at the newest of the grants that were `kept`.
fn is_after_backup(run: &Run, faults: &[Injected], kept: &[Time], granted_at: Time) -> bool {
    faults.iter().filter(|fault| fault.is_disaster()).any(|disaster| {
        let destroyed_at = disaster.span.healed.as_ref().map_or(disaster.to, |heal| heal.issued);
        let newest = kept.iter().copied().filter(|at| *at < disaster.from).max();
        let backup = facts::latest_backup(run, disaster.span).map(|backup| backup.from);
        (backup.or(newest).unwrap_or_default()..destroyed_at).contains(&granted_at)
    })
}
