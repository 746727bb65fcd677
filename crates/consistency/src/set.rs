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
use super::operations::{client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, Names, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Reply};

/// Checks all sets of a record.
#[derive(Debug)]
pub struct Set;

#[derive(Default)]
struct SetHistory<'a> {
    inserts: HashMap<i64, &'a Operation>,
    reads: Vec<(&'a Operation, &'a [i64])>,
}

impl SetHistory<'_> {
    /// Whether an insertion was acknowledged, but no read started after any acknowledgement.
    fn is_unread(&self) -> bool {
        let acknowledged = self.inserts.values().filter(|o| o.outcome.is_ok());
        let Some(first) = acknowledged.map(|o| latest_effect(o)).min() else { return false };
        self.reads.iter().all(|(read, _)| read.invoked <= first)
    }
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
        let mut sets = histories_by_key(record);
        let unread = sets.iter().find(|(_, set)| set.is_unread()).map(|(key, _)| *key);
        let mut violations: Vec<_> =
            sets.iter_mut().flat_map(|(key, set)| find_violations(*key, set)).collect();
        mark_misplaced(&mut violations, &sets);
        let first_invocation = |b: &Violation| b.operations.first().map(|o| (o.invoked, o.id));
        violations.sort_by_key(|b| (b.kind, first_invocation(b), b.key, b.element));

        let reads: usize = sets.values().map(|set| set.reads.len()).sum();
        let finding = if let Some(worst) = violations.first() {
            explain(NamedRecord { record, names }, &violations, worst)
        } else if reads == 0 {
            Finding::new(Code::NoReads, text::NO_READ)
        } else if let Some(key) = unread {
            Finding::new(Code::NotReadAtEnd, text::unread(key)).about(format!("k{key}"))
        } else {
            let inserts: usize = sets.values().map(|set| set.inserts.len()).sum();
            Finding::pass(text::agree(inserts, reads))
        };
        finding.with_figure("lost_elements", count_of(&violations, ViolationKind::Lost) as f64)
    }
}

/// The insertions and the successful reads of each set.
fn histories_by_key(record: &Record) -> BTreeMap<Key, SetHistory<'_>> {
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
    sets
}

/// Turns the phantoms that are elements of another set into misplaced elements.
fn mark_misplaced<'a>(violations: &mut [Violation<'a>], sets: &BTreeMap<Key, SetHistory<'a>>) {
    for violation in violations {
        // Clients record an element of another set with a minus.
        if violation.kind != ViolationKind::Phantom || violation.element >= 0 {
            continue;
        }
        let element = violation.element.saturating_neg();
        let insert = sets
            .iter()
            .filter(|(key, _)| **key != violation.key)
            .find_map(|(_, set)| set.inserts.get(&element).copied());
        if let Some(insert) = insert {
            violation.kind = ViolationKind::Misplaced;
            violation.element = element;
            violation.operations.push(insert);
        }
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

/// Finds the violations of one set, at most one of each kind for an element. Sorts its reads by invocation.
fn find_violations<'a>(key: Key, set: &mut SetHistory<'a>) -> Vec<Violation<'a>> {
    set.reads.sort_by_key(|(read, _)| (read.invoked, read.id));
    let mut violations = vec![];
    // For each element, the indexes of the reads that returned it.
    let mut readers: HashMap<i64, HashSet<usize>> = HashMap::new();
    let mut duplicated: HashSet<i64> = HashSet::new();
    let mut unexpected: HashSet<i64> = HashSet::new();
    for (i, &(read, values)) in set.reads.iter().enumerate() {
        for &element in values {
            let insert = set.inserts.get(&element).copied();
            let violation = |kind| {
                let operations = insert.into_iter().chain([read]).collect();
                Violation { kind, key, element, operations }
            };
            let is_repeated = !readers.entry(element).or_default().insert(i);
            if is_repeated && duplicated.insert(element) {
                violations.push(violation(ViolationKind::Duplicated));
            }
            if let Some(kind) = classify_unexpected(insert, read)
                && unexpected.insert(element)
            {
                violations.push(violation(kind));
            }
        }
    }

    // An element that this set never got cannot be missing from it.
    for (&element, &insert) in &set.inserts {
        let found_by = readers.remove(&element).unwrap_or_default();
        violations.extend(find_missing(key, set, element, insert, &found_by));
    }
    violations
}

/// The violation, if any, when `read` returns an element that has this insertion, or none.
fn classify_unexpected(insert: Option<&Operation>, read: &Operation) -> Option<ViolationKind> {
    let Some(insert) = insert else { return Some(ViolationKind::Phantom) };
    if !may_take_effect(insert) {
        return Some(ViolationKind::Aborted);
    }
    if insert.invoked > latest_effect(read) {
        return Some(ViolationKind::Phantom);
    }
    None
}

/// The violation if a read misses an element that was certainly in the set. `found_by` has the indexes of the reads
/// that returned the element.
fn find_missing<'a>(
    key: Key,
    set: &SetHistory<'a>,
    element: i64,
    insert: &'a Operation,
    found_by: &HashSet<usize>,
) -> Option<Violation<'a>> {
    let proof = earliest_proof(set, insert, found_by)?;
    let present_since = latest_effect(proof);
    let from = set.reads.partition_point(|(read, _)| read.invoked <= present_since);
    let mut misses = (from..set.reads.len()).filter(|i| !found_by.contains(i));
    let first_miss = misses.next()?;
    let last_miss = misses.next_back().unwrap_or(first_miss);

    let is_found_later = found_by.iter().any(|i| *i > last_miss);
    let (kind, witness) = if is_found_later {
        (ViolationKind::Stale, first_miss)
    } else if insert.outcome.is_ok() {
        (ViolationKind::Lost, last_miss)
    } else {
        (ViolationKind::Vanished, last_miss)
    };
    Some(Violation { kind, key, element, operations: vec![insert, proof, set.reads[witness].0] })
}

/// The first operation to return that proves that an element is in the set: its acknowledged insertion, or one of
/// the reads `found_by`. Among those that return at the same time, it is the first read.
fn earliest_proof<'a>(
    set: &SetHistory<'a>,
    insert: &'a Operation,
    found_by: &HashSet<usize>,
) -> Option<&'a Operation> {
    let first_read = found_by
        .iter()
        .copied()
        .min_by_key(|&i| (latest_effect(set.reads[i].0), i))
        .map(|i| set.reads[i].0);
    if insert.outcome.is_ok()
        && first_read.is_none_or(|read| latest_effect(insert) < latest_effect(read))
    {
        return Some(insert);
    }
    first_read
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::Outcome;
    use firedrill_testkit::records::{add, done, ms, record, unknown};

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
