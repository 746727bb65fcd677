//! Findings about registers, counters, sets, queues, logs and banks.

use super::{sequential_record, summaries};
use crate::spec::LostWrites;
use crate::{Budget, Check, Finding, Names, Spec};
use firedrill_consistency::linearized::Linearized;
use firedrill_consistency::sessions::{Guarantee, Sessions};
use firedrill_consistency::{Bank, Fifo, Linearizable};
use firedrill_record::history::{Call, Message, Outcome, Process, Record, Reply, Stage};
use firedrill_testkit::records::{done, ms, put, unknown, value};

const READ: Call = Call::Read { key: 0 };

fn write(value: i64) -> Call {
    Call::Write { key: 0, value }
}

fn failed() -> Outcome {
    Outcome::Fail("refused".into())
}

fn missing_proof(kind: &str, objects: usize, object: Option<&str>) -> Finding {
    let unproven = Some((object.map(String::from), "no order was found that proves it"));
    Linearized { operations: 3, objects, kind, unproven, is_proven: true }.finding()
}

fn registers() -> Vec<Finding> {
    let two = || vec![(1, write(1), done()), (1, write(2), done())];
    let check =
        |operations| Linearizable::default().check(&sequential_record("register", operations));
    let read = |found| (2, READ, value(Some(found)));
    vec![
        check([two(), vec![read(2)]].concat()),
        check([two(), vec![read(1)]].concat()),
        check([two(), vec![read(7)]].concat()),
        check(vec![read(1), (1, write(1), done())]),
        check(vec![(1, write(1), failed()), read(1)]),
        check(two()),
        check(vec![]),
        missing_proof("register", 1, Some("k0")),
        missing_proof("set of registers", 2, None),
    ]
}

#[test]
fn linearizable_registers() {
    insta::assert_snapshot!(summaries(&registers()), @r#"
    ok: 3 operations on 1 register are linearizable
    stale-read: register k0: stale: process 2 found 1, 5.0 ms after `write k0 = 2` of process 1 was acknowledged
    phantom: register k0: process 2 found 7, which no client ever wrote
    future-read: register k0: process 2 found 1, before it was written
    aborted-read: register k0: process 2 found 1, although `write k0 = 1` of process 1 was reported as failed (refused)
    no-reads: no operation that succeeded read a register
    no-operations: no register was read or written
    unproven: 3 operations on 1 register seem linearizable, but without a proof for register k0: no order was found that proves it
    unproven: 3 operations on 2 sets of registers seem linearizable, but without a proof: no order was found that proves it
    "#);
}

#[test]
fn names_and_locks() {
    let swap = |process, from, to| {
        (process, Call::Cas { key: 0, from, to }, Outcome::Ok(Reply::Swapped(true)))
    };
    let names = Names { keys: vec!["door".into()], values: vec!["red".into()], are_locks: true };
    let record = sequential_record("register", vec![swap(1, 0, 1), swap(2, 0, 1)]);
    let free = Linearizable { initial: Some(0), ..Linearizable::default() };
    let locked = free.check_named(&record, &names);
    let lines = locked.evidence.iter().cloned().chain(names.legend(&record, &locked));
    let lines = lines.collect::<Vec<_>>().join("\n");
    insta::assert_snapshot!(format!("{}{lines}", summaries(&[locked])), @r#"
    stale-read: lock k0: stale: process 2 found it free, 5.0 ms after `acquire` of process 1 was acknowledged
    2 operations that no order explains, out of 2:
    0.000 s .. 0.005 s  process 1  acquire: ok
    0.010 s .. 0.015 s  process 2  acquire: ok
    k0 is door
    "#);

    let names = Names { are_locks: false, ..names };
    let red = i64::MIN;
    let record =
        sequential_record("register", vec![(1, write(red), done()), (2, READ, value(None))]);
    let stale = Linearizable::default().check_named(&record, &names);
    insta::assert_snapshot!(summaries(&[stale]), @"stale-read: register k0: stale: process 2 found nothing, 5.0 ms after `write k0 = red` of process 1 was acknowledged");
}

fn sessions() -> Vec<Finding> {
    let written = || vec![(1, write(1), done()), (1, write(2), done())];
    let read = |process, found| (process, READ, value(found));
    let other = Call::Write { key: 1, value: 3 };
    let follows = vec![
        (1, write(1), done()),
        read(2, Some(1)),
        (2, other.clone(), done()),
        (3, Call::Read { key: 1 }, value(Some(3))),
        read(3, None),
    ];
    let two = vec![
        (1, write(1), done()),
        (1, Call::Write { key: 1, value: 3 }, done()),
        (3, Call::Read { key: 1 }, value(Some(3))),
        read(3, None),
    ];
    let swap = Call::Cas { key: 0, from: 1, to: 2 };
    let swapped = vec![
        (1, write(1), done()),
        (2, swap, Outcome::Ok(Reply::Swapped(true))),
        read(3, Some(2)),
        read(3, Some(1)),
    ];
    let circle = vec![
        read(1, Some(1)),
        (1, other.clone(), done()),
        (2, Call::Read { key: 1 }, value(Some(3))),
        (2, write(1), done()),
    ];
    let read_after_write = [written(), vec![read(1, Some(1))]].concat();
    let back = [written(), vec![read(2, Some(2)), read(2, None)]].concat();
    let twice = vec![(1, write(1), done()), (2, write(1), done()), read(1, Some(1))];
    let cases = [
        (Guarantee::ReadYourWrites, read_after_write.clone()),
        (Guarantee::MonotonicReads, back),
        (Guarantee::MonotonicWrites, two),
        (Guarantee::WritesFollowReads, follows.clone()),
        (Guarantee::Pram, read_after_write),
        (Guarantee::Causal, follows),
        (Guarantee::MonotonicReads, swapped),
        (Guarantee::Causal, circle),
        (Guarantee::Causal, vec![(1, write(1), failed()), read(2, Some(1))]),
        (Guarantee::Causal, vec![(1, other, done()), read(2, Some(1))]),
        (Guarantee::Causal, vec![read(1, Some(1)), (1, write(1), done())]),
        (Guarantee::Causal, twice),
        (Guarantee::Causal, vec![read(1, None)]),
    ];
    let check = |(guarantee, operations)| {
        Sessions(vec![guarantee]).check(&sequential_record("register", operations))
    };
    cases.map(check).to_vec()
}

#[test]
fn session_guarantees() {
    insta::assert_snapshot!(summaries(&sessions()), @r#"
    read-your-writes-violated: read-your-writes does not hold: process 1 read k0 = 1 although it had written k0 = 2 before, so k0 = 2 came before k0 = 1; process 1 wrote k0 = 1 before it wrote k0 = 2
    monotonic-reads-violated: monotonic-reads does not hold: process 2 read nothing from k0 although it had read k0 = 2 before
    monotonic-writes-violated: monotonic-writes does not hold: process 3 read nothing from k0 although it had read k1 = 3 before, which process 1 wrote after k0 = 1
    writes-follow-reads-violated: writes-follow-reads does not hold: process 3 read nothing from k0 although it had read k1 = 3 before, which process 2 wrote after it read k0 = 1
    pram-violated: pram does not hold: process 1 read k0 = 1 although it had written k0 = 2 before, so k0 = 2 came before k0 = 1; process 1 wrote k0 = 1 before it wrote k0 = 2
    causal-violated: causal does not hold: process 3 read nothing from k0 although it had read k1 = 3 before, which process 2 wrote after it read k0 = 1
    monotonic-reads-violated: monotonic-reads does not hold: process 3 read k0 = 1 although it had read k0 = 2 before, so k0 = 2 came before k0 = 1; process 2 swapped k0 = 1 for k0 = 2
    causal-violated: causal does not hold: process 1 read k0 = 1 before it wrote k1 = 3; process 2 read k1 = 3 before it wrote k0 = 1
    causal-violated: causal does not hold: process 2 read k0 = 1, whose write by process 1 had failed
    causal-violated: causal does not hold: process 2 read k0 = 1, which no client wrote
    causal-violated: causal does not hold: process 1 read k0 = 1 before it wrote it
    undecided: causal: k0 = 1 was written more than once, so it is unknown which write was read
    ok: causal holds for 1 operation
    "#);
}

fn counters_and_sets() -> Vec<Finding> {
    let add = |delta| (1, Call::Add { key: 0, delta }, done());
    let total = |found| (2, Call::Total { key: 0 }, value(Some(found)));
    let counter = |operations| Spec::Counter.check(&sequential_record("counter", operations));
    let insert = |element, outcome| (1, Call::Insert { key: 0, element }, outcome);
    let read =
        |found: &[i64]| (2, Call::Elements { key: 0 }, Outcome::Ok(Reply::Values(found.to_vec())));
    let set = |operations| Spec::Set.check(&sequential_record("set", operations));
    vec![
        counter(vec![add(2), total(2)]),
        counter(vec![add(2), total(3)]),
        counter(vec![add(2)]),
        Linearizable::default().check(&sequential_record("counter", vec![add(2), total(3)])),
        set(vec![insert(1, done()), read(&[1])]),
        set(vec![insert(1, done()), read(&[])]),
        set(vec![insert(1, unknown()), read(&[1]), read(&[])]),
        set(vec![insert(1, failed()), read(&[1])]),
        set(vec![read(&[1])]),
        set(vec![insert(1, done()), read(&[1, 1])]),
        set(vec![insert(1, done()), read(&[]), read(&[1])]),
        set(vec![read(&[]), insert(1, done())]),
        set(vec![insert(1, done())]),
    ]
}

#[test]
fn counters_and_sets_are_described() {
    insta::assert_snapshot!(summaries(&counters_and_sets()), @r"
    ok: 1 read within bounds
    total-out-of-bounds: counter k0 was 3, allowed 2 to 2 (1 read of 1 out of bounds)
    no-reads: no counter was ever read
    not-linearizable: counter k0: no order of its operations explains their results, since the one of process 2 at 0.02 s returned
    ok: 1 insertion and 1 read agree
    lost-write: 1 element acknowledged and lost; the first: element 1 of k0, inserted at 0.00 s
    vanished-write: 1 element not acknowledged, but read, and lost; the first: element 1 of k0, inserted at 0.00 s
    aborted-read: 1 element read although the insertion was reported as failed; the first: element 1 of k0, inserted at 0.00 s, with no fault injected
    phantom: 1 element read and never inserted; the first: element 1 of k0, read at 0.00 s, with no fault injected
    duplicate: 1 element twice in one read; the first: element 1 of k0, inserted at 0.00 s
    stale-read: 1 element missed by a later read, and there again (stale); the first: element 1 of k0, inserted at 0.00 s, with no fault injected
    not-read-at-end: set k0 was never read after its insertions
    no-reads: no set was ever read
    ");
}

/// A record of a queue whose last operation is a final read.
fn drained(operations: Vec<(Process, Call, Outcome)>) -> Record {
    let mut record = sequential_record("queue", operations);
    record.operations.last_mut().into_iter().for_each(|last| last.stage = Stage::Final);
    record
}

fn queues() -> Vec<Finding> {
    let put = |element| (1, Call::Enqueue { key: 0, element }, done());
    let take = |found| (2, Call::Dequeue { key: 0 }, value(found));
    let histories = [
        vec![put(1), take(Some(1)), take(None)],
        vec![put(1), take(Some(1)), take(Some(1)), take(None)],
        vec![put(1), take(Some(9)), take(Some(1)), take(None)],
        vec![put(1), put(2), take(Some(2)), take(Some(1)), take(None)],
        vec![put(1), take(None)],
        vec![put(1), put(2), take(Some(1))],
        vec![take(Some(1)), put(1)],
        vec![put(1), put(2), take(Some(2)), take(None)],
        vec![put(1), put(2), take(None), take(Some(1)), take(Some(2))],
        vec![],
    ];
    let queue = |all: &Vec<_>| Spec::Queue(Default::default()).check(&drained(all.clone()));
    let fifo = |all: &Vec<_>| Fifo::default().check(&sequential_record("queue", all.clone()));
    let again = vec![put(1), put(1), take(Some(1)), take(Some(1)), take(None)];
    let gave_up = Fifo { budget: Budget::of_steps(0) }.check(&sequential_record("queue", again));
    histories.iter().map(queue).chain(histories.iter().map(fifo)).chain([gave_up]).collect()
}

#[test]
fn queues_are_described() {
    insta::assert_snapshot!(summaries(&queues()), @r#"
    ok: 1 element came out once and in order, and nothing is missing
    duplicate: element 1 of k0 was taken more than once
    phantom: element 9 of k0 was taken, and never enqueued
    out-of-order: k0 was taken out of order
    lost-write: 1 element of k0 acknowledged and lost
    queue-not-drained: queue k0 was not drained: missing elements may still be in it
    phantom: element 1 of k0 was taken, and never enqueued
    lost-write: 1 element of k0 acknowledged and lost
    out-of-order: k0 was taken out of order
    no-operations: nothing was ever enqueued
    ok: 3 operations on 1 queue are linearizable
    duplicate: queue k0: 1 is dequeued twice
    phantom: queue k0: 9 is dequeued, which no client enqueued
    out-of-order: queue k0: 2 is dequeued before 1, which was enqueued before it
    found-empty: queue k0: it is found empty while 1 was in it
    ok: 3 operations on 1 queue are linearizable
    future-read: queue k0: 1 is dequeued before it was enqueued
    out-of-order: queue k0: 2 is dequeued, but 1 is not, which was enqueued before it
    found-empty: queue k0: it is found empty while 2 was in it
    no-operations: no queue was used
    limit-reached: queue k0: gave up after 0 steps: an element was enqueued more than once
    "#);
}

fn logs() -> Vec<Finding> {
    let message = |sequence| Message { sender: 1, sequence };
    let send = |sequence, at| {
        let call = Call::Append { key: 0, message: message(sequence) };
        (1, call, Outcome::Ok(Reply::Offset(at)))
    };
    let read = |found: &[u32]| {
        let found = found.iter().map(|sequence| message(*sequence)).collect();
        (2, Call::ReadLog { key: 0, from: 0 }, Outcome::Ok(Reply::Messages(found)))
    };
    let histories = [
        vec![send(0, 0), read(&[0])],
        vec![send(0, 0), read(&[])],
        vec![send(0, 0), read(&[]), read(&[0])],
        vec![send(0, 0), send(1, 0), read(&[0, 1])],
        vec![send(0, 0), read(&[0, 0])],
        vec![send(0, 0), read(&[0, 7])],
        vec![send(0, 1), send(1, 0), read(&[1, 0])],
        vec![read(&[]), send(0, 0)],
        vec![send(0, 0)],
    ];
    histories.map(|all| Spec::Log.check(&sequential_record("log", all))).to_vec()
}

#[test]
fn logs_are_described() {
    insta::assert_snapshot!(summaries(&logs()), @r#"
    ok: 1 message in order and complete in 1 read
    lost-write: 1 message of log k0 acknowledged and lost
    stale-read: 1 message of log k0 missed by a later read
    inconsistent-offsets: log k0: readers disagree on offset 0; log k0: message 1.1 is duplicated, at offsets 0 and 1
    duplicate: log k0: message 1.0 is duplicated, at offsets 0 and 1
    phantom: log k0: message 1.7 was read, and never sent
    out-of-order: log k0: messages of sender 1 are reordered: 1 before 0
    not-read-at-end: log k0 was not read after its last message
    no-reads: no log was ever read
    "#);
}

fn banks() -> Vec<Finding> {
    let read = |balances: &[i64]| {
        let balances = (0..).zip(balances.iter().copied()).collect();
        (1, Call::Balances, Outcome::Ok(Reply::Balances(Box::new(balances))))
    };
    let check = |all: Vec<_>| {
        let mut record = sequential_record("bank", all);
        record.header.workload.keys = 2;
        Bank::default().check(&record)
    };
    vec![
        check(vec![read(&[90, 110])]),
        check(vec![read(&[90, 100])]),
        check(vec![read(&[200])]),
        check(vec![read(&[-10, 210])]),
        check(vec![]),
    ]
}

#[test]
fn banks_are_described() {
    insta::assert_snapshot!(summaries(&banks()), @r#"
    ok: 1 reading of the balances all total 200
    wrong-total: total 190, expected 200: 10 missing, read at 0.00 s (1 of 1 reading wrong)
    account-missing: 1 account found, expected a0 to a1, read at 0.00 s (1 of 1 reading wrong)
    overdrawn: account a0 is overdrawn: -10, read at 0.00 s (1 of 1 reading wrong)
    no-reads: the balances were never read
    "#);
}

/// Acknowledged writes and the final read of each replica.
fn ends() -> Vec<Finding> {
    let lost = |record: &Record| Spec::LostWrites(LostWrites { max: 0, wait: None }).check(record);
    let insert = |element| (1, Call::Insert { key: 0, element }, done());
    let end = |record: &mut Record, stage, node: Option<&str>, found: Vec<i64>| {
        let call = Call::Elements { key: 0 };
        let found = Outcome::Ok(Reply::Values(found));
        put(record, 9, stage, call, ms(900.0), Some(ms(901.0)), found);
        record.operations.last_mut().unwrap().node = node.map(Into::into);
    };
    let mut kept = sequential_record("set", vec![insert(1)]);
    let unread = lost(&kept);
    end(&mut kept, Stage::Final, None, vec![1]);
    let mut gone = sequential_record("set", vec![insert(1)]);
    end(&mut gone, Stage::Final, None, vec![]);
    let nothing = lost(&sequential_record("set", vec![]));
    let mut overwritten =
        sequential_record("register", vec![(1, write(1), done()), (1, write(2), failed())]);
    let found = value(Some(2));
    put(&mut overwritten, 9, Stage::Final, READ, ms(900.0), Some(ms(901.0)), found);
    let taken = vec![
        (1, Call::Enqueue { key: 0, element: 1 }, done()),
        (1, Call::Enqueue { key: 0, element: 2 }, done()),
        (2, Call::Dequeue { key: 0 }, unknown()),
        (2, Call::Dequeue { key: 0 }, value(None)),
    ];
    let uncertain = lost(&drained(taken));
    let converged = |replicas: &[&[i64]]| {
        let mut record = sequential_record("set", vec![insert(1)]);
        for (node, found) in ["n1", "n2", "n3"].into_iter().zip(replicas) {
            end(&mut record, Stage::Replica, Some(node), found.to_vec());
        }
        Spec::Convergence(Default::default()).check(&record)
    };
    let differ = converged(&[&[1], &[1], &[]]);
    vec![
        lost(&kept),
        lost(&gone),
        unread,
        nothing,
        lost(&overwritten),
        uncertain,
        converged(&[&[1], &[1], &[1]]),
        differ,
        converged(&[&[1], &[1]]),
        converged(&[]),
    ]
}

#[test]
fn losses_and_replicas() {
    insta::assert_snapshot!(summaries(&ends()), @r"
    ok: 0 of 1 acknowledged write lost, allowed 0
    lost-write: 1 of 1 acknowledged write lost, allowed 0; the oldest 895 ms before the final read
    not-read-at-end: 1 object written and not read at the end (k0 first)
    no-success: no write was acknowledged
    overwritten-unread: no read shows whether any of 1 acknowledged write was lost: all were overwritten before
    lost-write: at least 1 of 2 acknowledged writes lost, at most 2, allowed 0
    ok: 1 object the same on 3 nodes
    replicas-differ: replicas differ after the heal in 1 of 1 object: n1 returned [1], n3 returned []
    replica-not-read: the replica of n3 could not be read at the end
    replica-not-read: no node's own replica was read at the end
    ");
}

pub fn all() -> Vec<Finding> {
    let all = [registers(), sessions(), counters_and_sets(), queues(), logs(), banks(), ends()];
    all.concat()
}
