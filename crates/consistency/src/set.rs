//! Sets: every acknowledged element is in every later read (Jepsen's `checker/set-full`, linearizable).
//!
//! - *Lost*: acknowledged, but missing from the last read that started after the acknowledgement.
//! - *Vanished*: not acknowledged but read once, and then lost. These are counted separately.
//! - *Stale*: missing from a read that started after the element was acknowledged or read, but found by a later read.
//! - *Phantom*: read, although its insertion never happened, had certainly failed, or had not started yet.
//! - *Misplaced*: a phantom that is an element of another set. Clients record it with a minus.
//! - *Doubled*: twice in one read.

mod text;

use std::collections::{BTreeMap, HashMap, HashSet};

use super::names::NamedRecord;
use super::operations::{NEVER, client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, Names, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Time};

/// Checks all sets of a record.
#[derive(Debug)]
pub struct Set;

#[derive(Default)]
struct SetHistory<'a> {
    inserts: HashMap<i64, &'a Operation>,
    reads: Vec<(&'a Operation, &'a [i64])>,
}

/// The kinds of violation, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ViolationKind {
    Lost,
    /// The insertion was not acknowledged, but a read returned the element before it was lost.
    Vanished,
    /// A read returned the element, but its insertion was reported as failed.
    Aborted,
    Misplaced,
    Phantom,
    Duplicated,
    Stale,
}

impl ViolationKind {
    const ALL: [ViolationKind; 7] = [
        ViolationKind::Lost,
        ViolationKind::Vanished,
        ViolationKind::Aborted,
        ViolationKind::Misplaced,
        ViolationKind::Phantom,
        ViolationKind::Duplicated,
        ViolationKind::Stale,
    ];

    fn code(self) -> Code {
        match self {
            ViolationKind::Lost => Code::LostWrite,
            ViolationKind::Vanished => Code::VanishedWrite,
            ViolationKind::Aborted => Code::AbortedRead,
            ViolationKind::Misplaced | ViolationKind::Phantom => Code::Phantom,
            ViolationKind::Duplicated => Code::Duplicate,
            ViolationKind::Stale => Code::StaleRead,
        }
    }
}

struct Violation<'a> {
    kind: ViolationKind,
    key: Key,
    element: i64,
    operations: Vec<&'a Operation>,
}

impl Check for Set {
    fn name(&self) -> &'static str {
        "set"
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        let mut sets: BTreeMap<Key, SetHistory> = BTreeMap::new();
        for o in client_operations(record) {
            match (&o.call, reply(o)) {
                (Call::Insert { key, element }, _) => {
                    sets.entry(*key).or_default().inserts.insert(*element, o);
                }
                (Call::Elements { key }, Some(Reply::Values(values))) => {
                    sets.entry(*key).or_default().reads.push((o, values));
                }
                _ => {}
            }
        }
        let unread = sets.iter().find(|(_, s)| {
            let acked =
                s.inserts.values().filter(|o| o.outcome.is_ok()).map(|o| latest_effect(o)).min();
            acked.is_some_and(|t| s.reads.iter().all(|(r, _)| r.invoked <= t))
        });
        let unread = unread.map(|(key, _)| *key);
        let mut violations: Vec<_> =
            sets.iter_mut().flat_map(|(key, set)| find_violations(*key, set)).collect();
        for phantom in violations.iter_mut().filter(|one| one.kind == ViolationKind::Phantom) {
            let element = phantom.element.saturating_neg();
            let mut others = sets.iter().filter(|(key, _)| **key != phantom.key && element > 0);
            if let Some(insertion) = others.find_map(|(_, set)| set.inserts.get(&element)) {
                phantom.kind = ViolationKind::Misplaced;
                phantom.element = element;
                phantom.operations.push(insertion);
            }
        }
        let first_invocation = |b: &Violation| b.operations.first().map(|o| (o.invoked, o.id));
        violations.sort_by_key(|b| (b.kind, first_invocation(b), b.key, b.element));
        let reads: usize = sets.values().map(|s| s.reads.len()).sum();
        match (violations.first(), unread) {
            (None, _) if reads == 0 => Finding::new(Code::NoReads, text::NO_READ),
            (None, Some(key)) => {
                Finding::new(Code::NotReadAtEnd, text::unread(key)).about(format!("k{key}"))
            }
            (None, None) => {
                let n: usize = sets.values().map(|s| s.inserts.len()).sum();
                Finding::pass(text::agree(n, reads))
            }
            (Some(worst), _) => explain(NamedRecord { record, names }, &violations, worst),
        }
        .with_figure("lost_elements", count_of(&violations, ViolationKind::Lost) as f64)
    }
}

fn count_of(violations: &[Violation], kind: ViolationKind) -> usize {
    violations.iter().filter(|b| b.kind == kind).count()
}

fn explain(named: NamedRecord, violations: &[Violation], worst: &Violation) -> Finding {
    let mut finding = Finding::new(worst.kind.code(), text::summary(named, violations))
        .about(format!("k{}", worst.key))
        .during(
            worst
                .operations
                .first()
                .and_then(|o| describe::overlapping(named.record, o.invoked, o.invoked)),
        );
    let first = |kind| violations.iter().find(|violations: &&Violation| violations.kind == kind);
    for violations in ViolationKind::ALL.into_iter().filter_map(first) {
        finding = finding
            .with_evidence([text::element(named, violations)])
            .with_operations(named, violations.operations.iter().copied());
    }
    finding
}

fn find_violations<'a>(key: Key, set: &mut SetHistory<'a>) -> Vec<Violation<'a>> {
    set.reads.sort_by_key(|(r, _)| (r.invoked, r.id));
    let mut violations = vec![];
    let mut seen: HashMap<i64, HashSet<usize>> = HashMap::new();
    let mut known: HashMap<i64, (Time, &Operation)> = HashMap::new();
    let mut reported: HashSet<i64> = HashSet::new();
    let mut duplicated: HashSet<i64> = HashSet::new();
    for (i, (read, values)) in set.reads.iter().enumerate() {
        for element in *values {
            if !seen.entry(*element).or_default().insert(i) && duplicated.insert(*element) {
                let operations =
                    set.inserts.get(element).copied().into_iter().chain([*read]).collect();
                violations.push(Violation {
                    kind: ViolationKind::Duplicated,
                    key,
                    element: *element,
                    operations,
                });
            }
            let end = latest_effect(read);
            let since = known.entry(*element).or_insert((end, read));
            *since = (*since).min_by_time((end, read));
            let insert = set.inserts.get(element);
            if insert.is_none_or(|o| !may_take_effect(o) || o.invoked > end)
                && reported.insert(*element)
            {
                let operations = insert.copied().into_iter().chain([*read]).collect();
                let kind = if insert.is_some_and(|o| !may_take_effect(o)) {
                    ViolationKind::Aborted
                } else {
                    ViolationKind::Phantom
                };
                violations.push(Violation { kind, key, element: *element, operations });
            }
        }
    }
    for (element, insert) in &set.inserts {
        if insert.outcome.is_ok() {
            let since = known.entry(*element).or_insert((NEVER, insert));
            *since = (*since).min_by_time((latest_effect(insert), insert));
        }
    }
    let none = HashSet::new();
    // An element that this set never got cannot be missing from it.
    known.retain(|element, _| set.inserts.contains_key(element));
    for (element, (since, proof)) in known {
        let found_by = seen.get(&element).unwrap_or(&none);
        let first = set.reads.partition_point(|(r, _)| r.invoked <= since);
        let missing = (first..set.reads.len()).filter(|i| !found_by.contains(i));
        let (one, last) = missing.fold((None, None), |(a, _), i| (a.or(Some(i)), Some(i)));
        let (Some(one), Some(last)) = (one, last) else { continue };
        let is_acknowledged = set.inserts.get(&element).is_some_and(|o| o.outcome.is_ok());
        let is_found_later = found_by.iter().any(|i| *i > last);
        let kind = if is_found_later {
            ViolationKind::Stale
        } else if is_acknowledged {
            ViolationKind::Lost
        } else {
            ViolationKind::Vanished
        };
        let witness = if kind == ViolationKind::Stale { one } else { last };
        let insert = set.inserts.get(&element).copied();
        let operations = insert.into_iter().chain([proof, set.reads[witness].0]).collect();
        violations.push(Violation { kind, key, element, operations });
    }
    violations
}

trait Earlier {
    fn min_by_time(self, other: Self) -> Self;
}

impl Earlier for (Time, &Operation) {
    fn min_by_time(self, other: Self) -> Self {
        if other.0 < self.0 { other } else { self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{add, done, ms, record, unknown};
    use firedrill_record::history::Outcome;

    fn check(inserts: [Outcome; 2], reads: &[&[i64]]) -> Finding {
        let mut record = record("set");
        for (element, outcome) in (1..).zip(inserts) {
            let at = element as f64 * 10.0;
            add(&mut record, 0, Call::Insert { key: 0, element }, ms(at), ms(at + 1.0), outcome);
        }
        for (at, elements) in (10..).zip(reads) {
            let at = f64::from(at) * 10.0;
            let found = Outcome::Ok(Reply::Values(elements.to_vec()));
            add(&mut record, 1, Call::Elements { key: 0 }, ms(at), ms(at + 1.0), found);
        }
        Set.check(&record)
    }

    #[test]
    fn element_of_another_set_is_not_called_lost() {
        let mut record = record("set");
        add(&mut record, 0, Call::Insert { key: 1, element: 7 }, ms(1.0), ms(2.0), done());
        for (at, key, elements) in [(3.0, 0, vec![-7]), (5.0, 0, vec![]), (7.0, 1, vec![7])] {
            let found = Outcome::Ok(Reply::Values(elements));
            add(&mut record, 1, Call::Elements { key }, ms(at), ms(at + 1.0), found);
        }
        let finding = Set.check(&record);
        assert_eq!(finding.code, Code::Phantom);
        assert!(finding.summary.starts_with("1 element read from another set than its own; the"));
    }

    #[test]
    fn unacknowledged_elements_are_counted_separately() {
        let finding = check([done(), unknown()], &[&[1, 2], &[]]);
        assert_eq!(finding.figures["lost_elements"], 1.0);
        assert_eq!(finding.code, Code::LostWrite);
    }

    #[test]
    fn element_of_a_failed_insertion_is_reported() {
        let finding = check([done(), Outcome::Fail("refused".into())], &[&[1, 2]]);
        assert_eq!(finding.code, Code::AbortedRead);
    }
}
