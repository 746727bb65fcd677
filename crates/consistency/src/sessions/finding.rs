//! Turns the results for the required guarantees into the finding of a check.

use std::collections::BTreeMap;

use super::{Guarantee, Outcome, check, steps, text};
use crate::names::NamedRecord;
use crate::operations::{client_operations, latest_effect, may_take_effect, reply};
use crate::{Check, Code, Finding, Names, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Reply};

/// Checks that registers satisfy these guarantees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sessions(pub Vec<Guarantee>);

impl Check for Sessions {
    fn name(&self) -> &'static str {
        "sessions"
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        let register = |o: &&Operation| {
            matches!(o.call, Call::Read { .. } | Call::Write { .. } | Call::Cas { .. })
        };
        let operations: Vec<&Operation> = client_operations(record).filter(register).collect();
        if !operations.iter().any(|o| o.outcome.is_ok()) {
            return Finding::new(Code::NoOperations, text::NO_OPERATION);
        }
        let mut broken = vec![];
        let mut undecided: Vec<(Guarantee, String)> = vec![];
        for guarantee in &self.0 {
            let outcome = check(&operations, *guarantee);
            let reasons = outcome.describe(record.clock(), names);
            let needs_own_writes = matches!(
                guarantee,
                Guarantee::ReadYourWrites | Guarantee::Pram | Guarantee::Causal
            );
            match outcome {
                Outcome::Holds if needs_own_writes && has_unexplained_mismatch(&operations) => {
                    undecided.push((*guarantee, text::UNEXPLAINED_MISMATCH.into()));
                }
                Outcome::Holds => {}
                Outcome::Violated { operations: culprits, .. } => {
                    let culprits =
                        culprits.iter().filter_map(|at| operations.get(*at).copied()).collect();
                    broken.push(BrokenGuarantee { guarantee: *guarantee, reasons, culprits });
                }
                Outcome::Undecided(_) => undecided.push((*guarantee, reasons)),
            }
        }

        let mut finding = if let Some(first) = broken.first() {
            violation_finding(record, first, &broken)
        } else if let Some((guarantee, why)) = undecided.first() {
            Finding::new(Code::Undecided, text::undecided_guarantee(*guarantee, why))
        } else if !operations.iter().any(|o| is_observed(o)) {
            Finding::new(Code::NoReads, text::NO_READ)
        } else {
            Finding::pass(text::all_hold(&self.0, operations.len()))
        };
        let named = NamedRecord { record, names };
        for BrokenGuarantee { guarantee, reasons, culprits } in &broken {
            finding = finding
                .with_evidence([text::heading(*guarantee, reasons)])
                .with_evidence(describe::operations(named, culprits.iter().copied()));
        }
        finding
            .with_figure("operations", operations.len() as f64)
            .with_figure("broken_guarantees", broken.len() as f64)
    }
}

/// A guarantee that does not hold.
struct BrokenGuarantee<'a> {
    guarantee: Guarantee,
    reasons: String,
    /// The operations that prove the violation.
    culprits: Vec<&'a Operation>,
}

/// The finding for `all` broken guarantees, without evidence. The `first` of them decides its code, fault and object.
fn violation_finding(record: &Record, first: &BrokenGuarantee, all: &[BrokenGuarantee]) -> Finding {
    let last_culprit = first.culprits.iter().max_by_key(|o| o.invoked);
    let fault = last_culprit.and_then(|o| describe::during(record, o));
    let guarantees: Vec<Guarantee> = all.iter().map(|broken| broken.guarantee).collect();
    let summary = text::broken(&guarantees, &first.reasons, fault);
    let mut finding = Finding::new(code(first.guarantee), summary).during(fault);
    finding.add_operations(all.iter().flat_map(|broken| broken.culprits.iter().copied()));
    finding.object = common_key(&first.culprits).map(|key| format!("k{key}"));
    finding
}

/// The key of these operations, if all have the same one.
fn common_key(operations: &[&Operation]) -> Option<Key> {
    let key = steps::key(&operations.first()?.call);
    if operations.iter().all(|o| steps::key(&o.call) == key) { Some(key) } else { None }
}

fn code(violated: Guarantee) -> Code {
    match violated {
        Guarantee::ReadYourWrites => Code::ReadYourWritesViolated,
        Guarantee::MonotonicReads => Code::MonotonicReadsViolated,
        Guarantee::MonotonicWrites => Code::MonotonicWritesViolated,
        Guarantee::WritesFollowReads => Code::WritesFollowReadsViolated,
        Guarantee::Pram => Code::PramViolated,
        Guarantee::Causal => Code::CausalViolated,
    }
}

/// Whether a compare-and-set did not find its process's last write, although no other process may have written the key
/// until then. The search ignores such an operation, because it returns no value.
fn has_unexplained_mismatch(operations: &[&Operation]) -> bool {
    let is_mismatch = |o: &Operation| matches!(reply(o), Some(Reply::Swapped(false)));
    let mut writes: BTreeMap<Key, Vec<&Operation>> = BTreeMap::new();
    let changes = operations.iter().filter(|o| !o.call.is_read() && may_take_effect(o));
    for write in changes.filter(|o| !is_mismatch(o)) {
        writes.entry(steps::key(&write.call)).or_default().push(write);
    }
    writes.values_mut().for_each(|all| all.sort_by_key(|write| write.invoked));
    operations.iter().filter(|o| is_mismatch(o)).any(|cas| {
        let all = writes.get(&steps::key(&cas.call)).map_or(&[][..], Vec::as_slice);
        let earlier = &all[..all.partition_point(|write| write.invoked <= latest_effect(cas))];
        let last = earlier.last().filter(|last| latest_effect(last) <= cas.invoked);
        last.and_then(|last| steps::written(last)).is_some_and(|(_, v)| Some(v) == steps::read(cas))
            && earlier.iter().all(|write| write.process == cas.process && write.outcome.is_ok())
    })
}

fn is_observed(o: &Operation) -> bool {
    matches!(reply(o), Some(Reply::Value(_) | Reply::Swapped(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use firedrill_record::history::{Outcome, Reply, Time};

    fn record(found: i64) -> Record {
        let op = |process, call, at, reply| {
            Operation::new(process, call, Time(at), Some(Time(at + 1)), Outcome::Ok(reply))
        };
        let write = |value| Call::Write { key: 0, value };
        let read = Call::Read { key: 0 };
        Record::of_operations(
            "register",
            vec![
                op(1, write(1), 0, Reply::Done),
                op(1, write(2), 2, Reply::Done),
                op(1, read, 4, Reply::Value(Some(found))),
            ],
        )
    }

    #[test]
    fn compare_and_set_that_misses_its_own_write_is_no_pass() {
        let verdict = |from| {
            let mut record = record(2);
            let cas = &mut record.operations[2];
            cas.call = Call::Cas { key: 0, from, to: 3 };
            cas.outcome = Outcome::Ok(Reply::Swapped(false));
            Sessions(vec![Guarantee::Causal]).check(&record).verdict
        };
        assert_eq!([2, 1].map(verdict), [Verdict::Inconclusive, Verdict::Pass]);
    }

    #[test]
    fn violated_guarantee_is_named_with_its_operations() {
        let all = Sessions(Guarantee::ALL.to_vec());
        let passed = all.check(&record(2));
        assert_eq!((passed.verdict, passed.evidence.len()), (Verdict::Pass, 0));
        let broken = all.check(&record(1));
        assert_eq!(broken.code, Code::ReadYourWritesViolated);
        assert_eq!(broken.figures["broken_guarantees"], 3.0);
        assert!(broken.evidence.iter().any(|line| line.contains("write k0 = 2")), "{broken:?}");
        let other = Sessions(vec![Guarantee::MonotonicReads]).check(&record(1));
        assert_eq!(other.verdict, Verdict::Pass);
        let none = all.check(&Record::of_operations("register", vec![]));
        assert_eq!(none.verdict, Verdict::Inconclusive);
    }
}
