//! Tests that no check of data passes a drill without evidence.

use crate::{Code, Spec, Verdict};
use firedrill_record::history::{Call, Message, Outcome, Record, Reply, Stage, Step};
use firedrill_testkit::records::{add, done, kill, ms, put, record, unknown, value, whole};

/// A model with its checks, a write and its reply, and a read with its replies before and after that write.
struct Model(&'static str, &'static [&'static str], (Call, Reply), (Call, [Reply; 2]));

fn models() -> Vec<Model> {
    let key = 0;
    let message = Message { sender: 1, sequence: 0 };
    let values = |first| [Reply::Value(first), Reply::Value(Some(1))];
    let balances = |a, b| Reply::Balances(Box::new([(0, a), (1, b)].into()));
    let txn = |step| Call::Txn { steps: [step].into() };
    let list = |values| Reply::Txn([values].into());
    vec![
        Model(
            "register",
            &[r#""linearizable""#, r#"{"sessions": {"guarantees": ["causal"]}}"#],
            (Call::Write { key, value: 1 }, Reply::Done),
            (Call::Read { key }, values(None)),
        ),
        Model(
            "counter",
            &[r#""linearizable""#, r#""counter""#],
            (Call::Add { key, delta: 1 }, Reply::Done),
            (Call::Total { key }, values(Some(0))),
        ),
        Model(
            "set",
            &[r#""linearizable""#, r#""set""#],
            (Call::Insert { key, element: 1 }, Reply::Done),
            (Call::Elements { key }, [vec![], vec![1]].map(Reply::Values)),
        ),
        Model(
            "queue",
            &[r#""linearizable""#, r#"{"queue": {}}"#],
            (Call::Enqueue { key, element: 1 }, Reply::Done),
            (Call::Dequeue { key }, values(None)),
        ),
        Model(
            "log",
            &[r#""linearizable""#, r#""log""#],
            (Call::Append { key, message }, Reply::Offset(0)),
            (Call::ReadLog { key, from: 0 }, [[].into(), [message].into()].map(Reply::Messages)),
        ),
        Model(
            "bank",
            &[r#""bank""#],
            (Call::Transfer { from: 0, to: 1, amount: 1 }, Reply::Done),
            (Call::Balances, [balances(100, 100), balances(99, 101)]),
        ),
        Model(
            "list-append",
            &[r#""list-append""#],
            (txn(Step::Append { key, value: 1 }), list(None)),
            (txn(Step::Read { key }), [Some(vec![]), Some(vec![1])].map(list)),
        ),
    ]
}

fn drill(model: &str) -> Record {
    let mut record = record(model);
    record.header.workload.keys = 2;
    whole(&mut record, 100.0);
    record
}

#[test]
fn data_checks_need_an_acknowledged_write_and_a_read_after_it_and_after_the_fault() {
    for Model(name, checks, (write, reply), (read, [before, after])) in models() {
        let history = |write_outcome, is_read_again: bool, fault_at| {
            let mut record = drill(name);
            add(&mut record, 0, read.clone(), ms(1.0), ms(2.0), Outcome::Ok(before.clone()));
            add(&mut record, 1, write.clone(), ms(3.0), ms(4.0), write_outcome);
            if is_read_again {
                add(&mut record, 0, read.clone(), ms(9.0), ms(10.0), Outcome::Ok(after.clone()));
            }
            record.faults.push(kill(0, ms(fault_at), ms(50.0)));
            record
        };
        for check in checks {
            let spec: Spec = serde_json::from_str(check).unwrap();
            let judge = |record| spec.check(&record);
            let ok = || Outcome::Ok(reply.clone());
            assert_eq!(judge(history(ok(), true, 5.0)).code, Code::Ok, "{name}: {check}");
            assert_eq!(
                judge(history(unknown(), true, 5.0)).code,
                Code::NoSuccess,
                "{name}: {check}"
            );
            assert_eq!(
                judge(history(ok(), true, 20.0)).code,
                Code::NotReadAtEnd,
                "{name}: {check}"
            );
            let unread = judge(history(ok(), false, 0.0));
            assert_eq!(unread.verdict, Verdict::Inconclusive, "{name}: {check}");
        }
    }
}

#[test]
fn each_counter_is_read_after_its_last_addition() {
    let mut record = drill("counter");
    add(&mut record, 0, Call::Add { key: 0, delta: 1 }, ms(1.0), ms(2.0), done());
    add(&mut record, 0, Call::Add { key: 1, delta: 1 }, ms(3.0), ms(4.0), done());
    add(&mut record, 0, Call::Total { key: 0 }, ms(5.0), ms(6.0), value(Some(1)));
    let finding = Spec::Counter.check(&record);
    assert_eq!((finding.code, finding.object.as_deref()), (Code::NotReadAtEnd, Some("k1")));
}

#[test]
fn empty_replicas_do_not_show_convergence() {
    let mut record = drill("register");
    let read = || Call::Read { key: 0 };
    let nothing = || value(None);
    put(&mut record, 0, Stage::Final, read(), ms(5.0), Some(ms(6.0)), nothing());
    for node in ["n1", "n2", "n3"] {
        put(&mut record, 1, Stage::Replica, read(), ms(7.0), Some(ms(8.0)), nothing());
        record.operations.last_mut().unwrap().node = Some(node.into());
    }
    assert_eq!(Spec::Convergence(Default::default()).check(&record).code, Code::NoSuccess);
}

/// Judges calls that follow each other, with a kill after the first two.
fn judge_around_kill(check: &str, model: &str, calls: Vec<(Call, Outcome)>) -> Code {
    let mut record = drill(model);
    for (process, (call, outcome)) in (0..).zip(calls) {
        let at = f64::from(process) * 10.0;
        add(&mut record, process, call, ms(at), ms(at + 1.0), outcome);
    }
    record.operations.last_mut().unwrap().stage = Stage::Final;
    record.faults.push(kill(0, ms(15.0), ms(50.0)));
    serde_json::from_str::<Spec>(check).unwrap().check(&record).code
}

#[test]
fn unknown_dequeue_excuses_only_an_element_whose_successor_survived() {
    let code = |check, survivor| {
        let enqueues = [1, 2].map(|element| (Call::Enqueue { key: 0, element }, done()));
        let outcomes = [value(Some(survivor)), unknown(), value(None)];
        let dequeues = outcomes.map(|outcome| (Call::Dequeue { key: 0 }, outcome));
        judge_around_kill(check, "queue", enqueues.into_iter().chain(dequeues).collect())
    };
    assert_eq!(code(r#"{"queue": {}}"#, 2), Code::Ok);
    assert_eq!(code(r#"{"queue": {}}"#, 1), Code::TooUncertain);
    assert_eq!(code(r#""linearizable""#, 1), Code::TooUncertain);
    assert_eq!(code(r#"{"queue": {"delivery": "at-most-once"}}"#, 1), Code::Ok);
}

#[test]
fn total_must_have_none_or_all_of_the_unknown_additions() {
    let code = |total| {
        let additions = [(1, done()), (2, done()), (2, unknown()), (5, unknown())];
        let additions = additions.map(|(delta, outcome)| (Call::Add { key: 0, delta }, outcome));
        let calls = additions.into_iter().chain([(Call::Total { key: 0 }, value(Some(total)))]);
        judge_around_kill(r#""counter""#, "counter", calls.collect())
    };
    assert_eq!([3, 8, 10].map(code), [Code::Ok, Code::TooUncertain, Code::Ok]);
}
