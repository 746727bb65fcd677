//! Tests of the blames that the simulator's shop does not have. Fault 1 lasts from 2 s to 3 s, fault 2 from 6 s to 7 s.

use super::*;
use crate::{Spec, spec};
use firedrill_record::history::{Call, Outcome, Reply};
use firedrill_testkit::records::{self, add, done, kill, ms, put, value};

/// A drill with these operations, each at its millisecond. The last one is a final read.
fn drill(model: &str, all: Vec<(u32, Call, Outcome)>) -> Record {
    let mut record = records::record(model);
    record.faults = vec![kill(0, ms(2e3), ms(3e3)), kill(1, ms(6e3), ms(7e3))];
    let count = all.len();
    for (index, (at, call, outcome)) in all.into_iter().enumerate() {
        let [from, to] = [at, at + 5].map(|time| ms(time.into()));
        if index + 1 == count {
            put(&mut record, 0, Stage::Final, call, from, Some(to), outcome)
        } else {
            add(&mut record, 0, call, from, to, outcome)
        }
    }
    records::whole(&mut record, 9e3);
    record
}

fn named(record: &Record, check: Spec) -> Vec<(u64, Relation)> {
    let finding = check.check(record);
    assert_eq!(finding.verdict, crate::Verdict::Fail, "{finding:?}");
    let all = Blame::of(record, &crate::Analysis::new(record), None, &finding).faults.into_iter();
    all.map(|(fault, relation)| (fault.number(), relation)).collect()
}

const LOST_WRITES: Spec = Spec::LostWrites(spec::LostWrites { max: 0, wait: None });

#[test]
fn a_sighting_rules_the_first_fault_out() {
    let list = |all: &[i64]| Outcome::Ok(Reply::Values(all.into()));
    let models = [
        (
            "register",
            Call::Write { key: 0, value: 1 },
            Call::Read { key: 0 },
            value(Some(1)),
            value(None),
        ),
        (
            "counter",
            Call::Add { key: 0, delta: 1 },
            Call::Total { key: 0 },
            value(Some(1)),
            value(Some(0)),
        ),
        (
            "set",
            Call::Insert { key: 0, element: 1 },
            Call::Elements { key: 0 },
            list(&[1]),
            list(&[]),
        ),
    ];
    for (model, write, read, found, missed) in models {
        let mut all =
            vec![(1_000, write, done()), (4_000, read.clone(), found), (9_500, read, missed)];
        assert_eq!(
            named(&drill(model, all.clone()), LOST_WRITES),
            [(2, Relation::Injected)],
            "{model}"
        );
        all.remove(1);
        assert_eq!(named(&drill(model, all), LOST_WRITES).len(), 2, "{model}");
    }
}

#[test]
fn a_write_that_nothing_has_passed_may_wait_in_a_queue_through_a_fault() {
    let insert = |element| Call::Insert { key: 0, element };
    let read = || Call::Elements { key: 0 };
    let list = |all: &[i64]| Outcome::Ok(Reply::Values(all.into()));
    let all = vec![
        (2_500, insert(1), done()),
        (2_800, read(), list(&[])),
        (7_500, insert(2), done()),
        (9_500, read(), list(&[2])),
    ];
    assert!(named(&drill("set", all), LOST_WRITES).contains(&(2, Relation::Injected)));
}

#[test]
fn a_write_is_gone_when_its_id_is_given_again() {
    let all = vec![
        (1_000, Call::Insert { key: 1, element: 1 }, done()),
        (4_000, Call::Insert { key: 2, element: 2 }, done()),
        (9_500, Call::Elements { key: 1 }, Outcome::Ok(Reply::Values(vec![-2]))),
    ];
    let mut run = drill("set", all);
    let last = Outcome::Ok(Reply::Values(vec![2]));
    put(&mut run, 0, Stage::Final, Call::Elements { key: 2 }, ms(9.6e3), Some(ms(9.7e3)), last);
    run.requests = vec!["insert".into(), "lookup".into()];
    assert_eq!(named(&run, LOST_WRITES), [(1, Relation::Injected)]);
}

#[test]
fn a_duplicate_follows_its_write() {
    let twice = || Outcome::Ok(Reply::Values(vec![1, 1]));
    let all = vec![
        (2_500, Call::Insert { key: 0, element: 1 }, done()),
        (4_000, Call::Elements { key: 0 }, twice()),
        (9_500, Call::Elements { key: 0 }, twice()),
    ];
    assert_eq!(named(&drill("set", all), Spec::Set), [(1, Relation::Healed)]);
}

#[test]
fn without_a_time_all_faults_are_named() {
    let run = drill("set", vec![]);
    let blame = Blame::of(
        &run,
        &crate::Analysis::new(&run),
        None,
        &Finding::new(Code::InvariantViolated, ""),
    );
    assert_eq!((blame.periods.len(), blame.named().len()), (0, 2));
}

#[test]
fn writes_that_no_read_has_returned_are_missing_for_one_time() {
    let mut all = vec![];
    for element in 1..=30 {
        let at = 2_000 + 200 * element;
        all.push((at, Call::Insert { key: 0, element: element.into() }, done()));
        all.push((at + 100, Call::Elements { key: 0 }, Outcome::Ok(Reply::Values(vec![]))));
    }
    let run = drill("set", all);
    let finding = LOST_WRITES.check(&run);
    let blame = Blame::of(&run, &crate::Analysis::new(&run), None, &finding);
    assert_eq!((blame.kind, blame.periods), (Kind::Absence, vec![[ms(2_205.0), ms(8_105.0)]]));
}
