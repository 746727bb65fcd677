//! A history without successful operations, or without reads, must not pass any check.
#![allow(clippy::unwrap_used)]

use firedrill_check::check::objects::{self, Kind};
use firedrill_check::check::sessions::{Guarantee, Sessions};
use firedrill_check::check::{Check, Fifo, Finding, Linearizable, Verdict, messages};
use firedrill_check::history::{Call, Operation, Outcome, Record, Reply, Time};

fn record(model: &str, call: Call, outcomes: &[Outcome]) -> Record {
    let one = |(at, outcome): (u64, &Outcome)| {
        Operation::new(0, call.clone(), Time(at), Some(Time(at + 1)), outcome.clone())
    };
    Record::of_operations(model, (0..).step_by(2).zip(outcomes).map(one).collect())
}

fn assert_inconclusive(what: &str, finding: Finding) {
    assert_eq!(finding.verdict, Verdict::Inconclusive, "{what}: {finding:?}");
}

#[test]
fn writes_or_failures_alone_are_inconclusive() {
    let outcomes: [&[Outcome]; 3] = [
        &[Outcome::Ok(Reply::Done)],
        &[Outcome::Fail("refused".into())],
        &[Outcome::Unknown("timed out".into())],
    ];
    for all in outcomes {
        let write = record("register", Call::Write { key: 0, value: 1 }, all);
        assert_inconclusive("register", Linearizable::default().check(&write));
        assert_inconclusive("sessions", Sessions(vec![Guarantee::Causal]).check(&write));
        let enqueue = record("queue", Call::Enqueue { key: 0, element: 1 }, all);
        assert_inconclusive("queue", Fifo::default().check(&enqueue));
        let add = record("counter", Call::Add { key: 0, delta: 1 }, all);
        assert_inconclusive("counter", Linearizable::default().check(&add));
    }
}

/// Creates the Jepsen events of an operation that ended with `kind`.
fn events(kind: &str, f: &str, value: &str) -> String {
    let one = |kind| format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n");
    one("invoke") + &one(kind)
}

#[test]
fn objects_without_reads_are_inconclusive() {
    let writes = [
        (Kind::Stack, "push", "1"),
        (Kind::Priority, "insert", "1"),
        (Kind::Set, "add", "1"),
        (Kind::Counter, "add", "1"),
        (Kind::Registers, "txn", "[[:w 0 1]]"),
    ];
    for (kind, f, value) in writes {
        for ended in ["ok", "fail", "info"] {
            let text = events(ended, f, value);
            let read = objects::read(text.as_bytes(), None, Some(kind)).unwrap();
            assert_inconclusive(f, objects::finding(&read, Default::default()));
        }
    }
}

#[test]
fn logs_without_reads_are_inconclusive() {
    for ended in ["ok", "fail", "info"] {
        let text = events(ended, "send", "[[:send 5 1]]");
        let read = messages::read::read(text.as_bytes(), None).unwrap();
        assert_inconclusive("log", messages::finding(&read));
    }
}
