//! Covers losses that the final read alone does not show, and ranges where it does not show all.

use super::LostWrites;
use crate::{Check, Code, Finding, Verdict};
use firedrill_record::history::{Call, Outcome, Record, Stage};
use firedrill_testkit::records::{add, done, ms, put, record, unknown, value};

const KEY: u32 = 0;

fn check(record: &Record, max: u64) -> Finding {
    LostWrites(max).check(record)
}

/// Runs operations one after another, 10 ms apart. The last one is the final read.
fn sequential_record(model: &str, all: Vec<(Call, Outcome)>) -> Record {
    let mut record = record(model);
    let last = all.len() - 1;
    for (i, (call, outcome)) in all.into_iter().enumerate() {
        let (from, to) = (ms(i as f64 * 10.0), ms(i as f64 * 10.0 + 5.0));
        let stage = if i == last { Stage::Final } else { Stage::Load };
        put(&mut record, 0, stage, call, from, Some(to), outcome);
    }
    record
}

fn write(value: i64) -> (Call, Outcome) {
    (Call::Write { key: KEY, value }, done())
}

fn read(found: Option<i64>) -> (Call, Outcome) {
    (Call::Read { key: KEY }, value(found))
}

#[test]
fn register_that_lost_all_writes_fails_even_if_rewritten() {
    let all = vec![write(1), write(2), read(Some(2)), read(None), write(3), read(Some(3))];
    let finding = check(&sequential_record("register", all), 0);
    assert_eq!(finding.code, Code::LostWrite, "{finding:?}");
    let figures = ["lost_writes", "acknowledged_writes", "oldest_lost_ms"];
    assert_eq!(figures.map(|name| finding.figures[name]), [2.0, 3.0, 25.0]);
}

#[test]
fn register_that_reverted_lost_the_later_writes() {
    let all = vec![write(1), write(2), write(3), read(Some(1)), write(4), read(Some(4))];
    let finding = check(&sequential_record("register", all), 1);
    assert_eq!((finding.verdict, finding.figures["lost_writes"]), (Verdict::Fail, 2.0));
}

#[test]
fn stale_read_is_not_a_loss() {
    // The first read misses 2 but the second finds it, so the first was stale. The read of 2 after 3 may be stale,
    // too.
    let all = vec![write(1), write(2), read(Some(1)), read(Some(2)), write(3), read(Some(2))];
    let all = [all, vec![write(4), read(Some(4))]].concat();
    let finding = check(&sequential_record("register", all), 0);
    assert_eq!((finding.verdict, finding.figures["lost_writes"]), (Verdict::Pass, 0.0));
}

#[test]
fn writes_overwritten_before_a_read_are_not_judged() {
    let all = vec![write(1), write(2), read(Some(2)), write(3), write(4), read(Some(4))];
    let finding = check(&sequential_record("register", all), 0);
    assert_eq!(finding.verdict, Verdict::Pass);
    let figures = ["lost_writes", "acknowledged_writes", "judged_writes"];
    assert_eq!(figures.map(|name| finding.figures[name]), [0.0, 4.0, 2.0]);
}

#[test]
fn loss_is_a_lower_bound_if_other_writes_were_not_judged() {
    let all = vec![write(1), read(None), write(2), write(3), read(Some(3))];
    let record = sequential_record("register", all);
    use Verdict::{Fail, Inconclusive, Pass};
    assert_eq!([0, 1, 2].map(|max| check(&record, max).verdict), [Fail, Inconclusive, Pass]);
    let summary = check(&record, 1).summary;
    assert!(
        summary.starts_with("at least 1 of 3 acknowledged writes lost, allowed 1"),
        "{summary}"
    );
}

#[test]
fn value_of_a_failed_write_hides_the_writes_before_it() {
    let failed = (Call::Write { key: KEY, value: 2 }, Outcome::Fail("refused".into()));
    let finding = check(&sequential_record("register", vec![write(1), failed, read(Some(2))]), 0);
    assert_eq!(finding.code, Code::OverwrittenUnread, "{finding:?}");
}

fn counter(deltas: &[(i64, Outcome)], total: i64) -> Record {
    let adds = deltas
        .iter()
        .map(|(delta, outcome)| (Call::Add { key: KEY, delta: *delta }, outcome.clone()));
    let read = (Call::Total { key: KEY }, value(Some(total)));
    sequential_record("counter", adds.chain([read]).collect())
}

#[test]
fn limit_within_the_range_of_lost_additions_is_inconclusive() {
    // The total is 6 too low: two additions of 3 are missing, or all of the small ones.
    let deltas = [3, 3, 1, 1, 1, 1, 1, 1].map(|delta| (delta, done()));
    let record = counter(&deltas, 6);
    let verdicts = [1, 2, 5, 6].map(|max| check(&record, max).verdict);
    use Verdict::{Fail, Inconclusive, Pass};
    assert_eq!(verdicts, [Fail, Inconclusive, Inconclusive, Pass]);
    let finding = check(&record, 2);
    let figures = ["lost_writes", "lost_writes_at_most"];
    assert_eq!(figures.map(|name| finding.figures[name]), [2.0, 6.0]);
    let named = finding.evidence.iter().any(|line| line.contains("add 3 to"));
    assert!(!named, "an addition is called lost: {finding:?}");
}

#[test]
fn additions_of_unknown_outcome_may_hide_lost_ones() {
    let mut deltas = vec![(1, done()); 5];
    deltas.push((1, unknown()));
    let finding = check(&counter(&deltas, 3), 2);
    assert_eq!((finding.code, finding.figures["lost_writes"]), (Code::TooUncertain, 2.0));
    let finding = check(&counter(&deltas, 5), 0);
    assert_eq!((finding.code, finding.figures["lost_writes_at_most"]), (Code::TooUncertain, 1.0));
    assert_eq!(check(&counter(&deltas, 6), 0).verdict, Verdict::Pass, "the total has all");
    assert_eq!(check(&counter(&deltas, 5), 1).verdict, Verdict::Pass, "the limit allows it");
}

#[test]
fn total_that_is_too_high_may_lack_a_subtraction() {
    let finding = check(&counter(&[3, -2, 1].map(|delta| (delta, done())), 4), 0);
    assert_eq!((finding.code, finding.figures["lost_writes_at_most"]), (Code::TooUncertain, 1.0));
}

#[test]
fn correct_total_means_no_loss() {
    let deltas = [3, -2, 1, -1].map(|delta| (delta, done()));
    let finding = check(&counter(&deltas, 1), 0);
    assert_eq!(finding.verdict, Verdict::Pass);
    assert_eq!(finding.figures["lost_writes_at_most"], 0.0);
}

#[test]
fn elements_possibly_taken_by_unknown_dequeues_are_not_lost() {
    let mut record = record("queue");
    for element in 0..3 {
        let at = element as f64 * 10.0;
        add(&mut record, 0, Call::Enqueue { key: KEY, element }, ms(at), ms(at + 1.0), done());
    }
    add(&mut record, 1, Call::Dequeue { key: KEY }, ms(40.0), ms(50.0), unknown());
    let empty = value(None);
    put(&mut record, 2, Stage::Final, Call::Dequeue { key: KEY }, ms(60.0), Some(ms(61.0)), empty);
    let finding = check(&record, 0);
    assert_eq!(finding.code, Code::LostWrite);
    let figures = ["lost_writes", "lost_writes_at_most"];
    assert_eq!(figures.map(|name| finding.figures[name]), [2.0, 3.0]);
    assert_eq!(check(&record, 2).verdict, Verdict::Inconclusive);
}

#[test]
fn writes_are_lost_only_after_the_reads_have_stopped_gaining() {
    let code = |sizes: &[i64]| {
        let mut record = record("set");
        for element in 0..5 {
            add(&mut record, 0, Call::Insert { key: KEY, element }, ms(1.0), ms(2.0), done());
        }
        for (second, size) in (1..).zip(sizes) {
            let at = 1_100.0 * f64::from(second);
            let read = Call::Elements { key: KEY };
            let found = Outcome::Ok(firedrill_record::history::Reply::Values((0..*size).collect()));
            put(&mut record, 1, Stage::Final, read, ms(at), Some(ms(at + 1.0)), found);
        }
        check(&record, 0).code
    };
    assert_eq!([code(&[1, 2, 3]), code(&[1, 3, 3])], [Code::QueueNotDrained; 2]);
    assert_eq!([code(&[3]), code(&[3, 3]), code(&[1, 3, 3, 3])], [Code::LostWrite; 3]);
    assert_eq!(code(&[1, 3, 5]), Code::Ok);
}
