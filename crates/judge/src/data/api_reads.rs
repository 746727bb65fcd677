//! Prepares the record of a drill through an application's API for the checks of data.

use std::collections::HashSet;
use std::time::Duration;

use crate::legend;
use firedrill_record::history::{Call, Operation, Outcome, Record, Reply, Stage};

/// Returns the record with what its reads can prove. `None`: it is unchanged.
///
/// A read that may be stale by `visible_within` shows some state from that much before its start until its end. So it
/// is judged as if it had started earlier. The final reads have waited, and stay as they are.
///
/// If the drill was aborted and the final reads of a list failed, its other reads do not count: the client does that
/// when it finds that the service cuts its lists.
pub(crate) fn adapt(record: &Record, visible_within: Duration) -> Option<Record> {
    let cut_lists = cut_lists(record);
    if visible_within.is_zero() && cut_lists.is_empty() {
        return None;
    }
    let mut adapted = record.clone();
    for o in adapted.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
        // A dequeue that finds nothing is a read, too.
        let found_nothing = o.outcome == Outcome::Ok(Reply::Value(None));
        if reads_list(o) && cut_lists.contains(&legend::key(&o.call)) {
            o.outcome = Outcome::Fail("the list may be cut".into());
        } else if o.call.is_read() || found_nothing {
            o.invoked = o.invoked - visible_within;
            o.intended = o.intended.min(o.invoked);
        }
    }
    Some(adapted)
}

/// The keys of the lists whose final reads all failed, if the drill was aborted.
fn cut_lists(record: &Record) -> HashSet<Option<u32>> {
    let was_aborted = record.end.as_ref().is_some_and(|end| end.aborted.is_some());
    if !was_aborted {
        return HashSet::new();
    }
    let mut failed = HashSet::new();
    let mut succeeded = HashSet::new();
    for read in record.operations.iter().filter(|o| o.stage == Stage::Final && reads_list(o)) {
        if read.outcome.is_ok() {
            succeeded.insert(legend::key(&read.call));
        } else {
            failed.insert(legend::key(&read.call));
        }
    }
    &failed - &succeeded
}

fn reads_list(operation: &Operation) -> bool {
    matches!(operation.call, Call::Elements { .. } | Call::ReadLog { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Code, Spec};
    use firedrill_record::history::End;
    use firedrill_testkit::records::{add, done, kill, ms, put, record, unknown, value};

    /// An insert that ends at 1 s, a read at 3 s that misses it, and a final read with this outcome.
    fn missed(last: Outcome) -> Record {
        let mut record = record("set");
        let read = Call::Elements { key: 0 };
        add(&mut record, 0, Call::Insert { key: 0, element: 1 }, ms(900.0), ms(1000.0), done());
        add(
            &mut record,
            0,
            read.clone(),
            ms(3000.0),
            ms(3001.0),
            Outcome::Ok(Reply::Values(vec![])),
        );
        put(&mut record, 1, Stage::Final, read, ms(9000.0), Some(ms(9001.0)), last);
        record
    }

    fn code(record: &Record, visible_within: u64) -> Code {
        let adapted = adapt(record, Duration::from_millis(visible_within));
        Spec::Set.check(adapted.as_ref().unwrap_or(record)).code
    }

    #[test]
    fn unknown_dequeues_do_not_excuse_missing_elements() {
        let mut record = record("queue");
        record.header.workload.client = "http".into();
        let taken = |element| (Call::Dequeue { key: 0 }, Outcome::Ok(Reply::Value(element)));
        let enqueue = |element| (Call::Enqueue { key: 0, element }, done());
        let reset = (Call::Dequeue { key: 0 }, Outcome::Unknown("reset".into()));
        for (at, (call, outcome)) in
            (0..).zip([enqueue(1), enqueue(2), taken(Some(1)), reset, taken(None)])
        {
            add(
                &mut record,
                at,
                call,
                ms(f64::from(at) * 10.0),
                ms(f64::from(at) * 10.0 + 1.0),
                outcome,
            );
        }
        for spec in [
            Spec::Queue(Default::default()),
            Spec::LostWrites(crate::spec::LostWrites { max: 0, wait: None }),
        ] {
            assert_eq!(spec.check(&record).code, Code::TooUncertain);
        }
    }

    fn lost_writes(mut record: Record) -> Code {
        record.header.workload.client = "http".into();
        Spec::LostWrites(crate::spec::LostWrites { max: 0, wait: None }).check(&record).code
    }

    #[test]
    fn unknown_additions_do_not_excuse_a_total() {
        let total = |total| {
            let mut record = record("counter");
            add(&mut record, 0, Call::Add { key: 0, delta: 1 }, ms(1.0), ms(2.0), done());
            add(&mut record, 1, Call::Add { key: 0, delta: 1 }, ms(3.0), ms(4.0), unknown());
            let read = Call::Total { key: 0 };
            let total = value(Some(total));
            put(&mut record, 2, Stage::Final, read, ms(5.0), Some(ms(6.0)), total);
            lost_writes(record)
        };
        assert_eq!([0, 1, 2].map(total), [Code::LostWrite, Code::TooUncertain, Code::Ok]);
    }

    #[test]
    fn register_needs_a_read_of_a_value_from_before_the_fault() {
        let read_at = |at| {
            let mut record = record("register");
            let read = Call::Read { key: 0 };
            record.faults.push(kill(1, ms(10.0), ms(20.0)));
            add(&mut record, 0, Call::Write { key: 0, value: 1 }, ms(1.0), ms(2.0), done());
            add(&mut record, 0, read.clone(), ms(at), ms(at + 1.0), value(Some(1)));
            add(&mut record, 0, Call::Write { key: 0, value: 2 }, ms(30.0), ms(31.0), done());
            put(&mut record, 1, Stage::Final, read, ms(40.0), Some(ms(41.0)), value(Some(2)));
            record
        };
        assert_eq!([5.0, 25.0].map(read_at).map(lost_writes), [Code::OverwrittenUnread, Code::Ok]);

        // The faults of one `every` need such a read as a whole.
        let with_second_fault = |series| {
            let mut record = read_at(25.0);
            record.faults.push(kill(2, ms(27.0), ms(28.0)));
            lost_writes(Record { series, ..record })
        };
        let series = [vec![vec![1], vec![2]], vec![vec![1, 2]]];
        assert_eq!(series.map(with_second_fault), [Code::OverwrittenUnread, Code::Ok]);
    }

    #[test]
    fn reads_may_be_stale_only_within_the_limit() {
        let found = missed(Outcome::Ok(Reply::Values(vec![1])));
        assert_eq!([code(&found, 1999), code(&found, 2000)], [Code::StaleRead, Code::Ok]);
        assert_eq!(code(&missed(Outcome::Ok(Reply::Values(vec![]))), 60_000), Code::LostWrite);
    }

    #[test]
    fn reads_of_a_cut_list_prove_nothing() {
        let mut cut = missed(Outcome::Fail("cut".into()));
        assert_eq!(code(&cut, 0), Code::LostWrite);
        cut.end = Some(End { at: ms(9999.0), aborted: Some("cut".into()), left_behind: vec![] });
        assert_eq!(code(&cut, 0), Code::NoReads);
    }
}
