//! Counts the writes that a set has stored more than once, as after a retry without an idempotency key.

use std::collections::{BTreeMap, HashMap, HashSet};

use schemars::JsonSchema;
use serde::Deserialize;

use super::text;
use crate::claims::claim::Claim;
use crate::claims::requirement::Drill;
use crate::operations::{client_operations, reply};
use crate::{Code, Measurement, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Stage};

/// The parameters of `duplicates`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DuplicatesCheck {
    /// How many writes may be stored more than once. Default: 0.
    #[serde(default)]
    pub at_most: usize,
}

/// A write, and the final read that has it more than once.
struct Duplicate<'a> {
    insert: &'a Operation,
    read: &'a Operation,
}

/// The duplicates in the last final read of each set, in the order of their writes.
fn find(record: &Record) -> Vec<Duplicate<'_>> {
    let mut inserts: HashMap<(Key, i64), &Operation> = HashMap::new();
    let mut last_reads: BTreeMap<Key, (&Operation, &[i64])> = BTreeMap::new();
    for operation in client_operations(record) {
        match (&operation.call, reply(operation)) {
            (Call::Insert { key, element }, _) => {
                inserts.insert((*key, *element), operation);
            }
            (Call::Elements { key }, Some(Reply::Values(all)))
                if operation.stage == Stage::Final =>
            {
                last_reads.insert(*key, (operation, all));
            }
            _ => {}
        }
    }

    let mut duplicates = vec![];
    for (key, (read, elements)) in last_reads {
        let mut seen = HashSet::new();
        for element in elements {
            if !seen.insert(element)
                && let Some(insert) = inserts.remove(&(key, *element))
            {
                duplicates.push(Duplicate { insert, read });
            }
        }
    }
    duplicates.sort_by_key(|duplicate| (duplicate.insert.invoked, duplicate.insert.id));
    duplicates
}

impl DuplicatesCheck {
    pub(crate) fn measure(&self, Drill { run, record, .. }: Drill) -> Measurement {
        if record.header.workload.model != "set" || run.reads_by_id() {
            return Measurement::new(Code::ModelUnsupported, text::NO_LIST);
        }
        let duplicates = find(record);
        let evaluation = Claim::exact(duplicates.len(), self.at_most).judge(Code::Duplicate);
        let measured =
            Measurement::new(evaluation, text::duplicates(duplicates.len(), self.at_most))
                .with_figure("duplicate_writes", duplicates.len() as f64);
        match duplicates.first() {
            Some(Duplicate { insert, read }) if evaluation.is_violation() => {
                let returned = insert.returned.unwrap_or(insert.invoked);
                measured
                    .during(describe::overlapping(record, insert.invoked, returned))
                    .with_operations(record, [*insert, *read])
            }
            _ => measured,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use firedrill_record::history::Outcome;
    use firedrill_testkit::records::{add, done, ms, put, record};

    /// Judges two inserts, a read of the load, and a final read.
    fn code(of_load: &[i64], last: &[i64], at_most: usize) -> Code {
        let mut record = record("set");
        for element in [1, 2] {
            add(&mut record, 0, Call::Insert { key: 0, element }, ms(1.0), ms(2.0), done());
        }
        let read = Call::Elements { key: 0 };
        let found = |all: &[i64]| Outcome::Ok(Reply::Values(all.to_vec()));
        add(&mut record, 0, read.clone(), ms(3.0), ms(4.0), found(of_load));
        put(&mut record, 1, Stage::Final, read, ms(5.0), Some(ms(6.0)), found(last));
        let analysis = Analysis::new(&record);
        DuplicatesCheck { at_most }.measure(Drill::of(&record, &analysis)).evaluation.code()
    }

    #[test]
    fn each_write_counts_once_against_the_limit() {
        assert_eq!(code(&[], &[1, 2], 0), Code::Ok);
        assert_eq!(code(&[], &[1, 2, 1], 0), Code::Duplicate);
        assert_eq!(code(&[], &[1, 1, 2, 1], 1), Code::Ok);
        assert_eq!(code(&[], &[1, 1, 2, 2], 1), Code::Duplicate);
    }

    #[test]
    fn pages_that_shift_under_load_are_no_duplicates() {
        assert_eq!(code(&[1, 1, 2], &[1, 2], 0), Code::Ok);
    }
}
