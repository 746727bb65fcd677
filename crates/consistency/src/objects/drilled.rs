//! Judges the counters, sets and logs of a drill as linearizable objects.
//!
//! Counters, sets, queues and logs of a drill have two checks. One looks for lost, duplicated or reordered elements,
//! and a system with lagging replicas can pass it. The other one, `linearizable`, is stricter.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use foldhash::fast::RandomState;

use super::Op;
use super::failed::Values;
use super::finding::{Place, Places, judge_objects, text};
use super::models::{Counter, CounterCall, LogCall, SetCall};
use super::recorded::{Failed, History, Recorded, Source};
use crate::operations::{is_client_operation, latest_effect, may_take_effect, reply};
use crate::{Budget, Code, Finding, describe};
use firedrill_record::history::{Call, Key, Message, Operation, Record, Reply};

/// Judges all objects in the record.
pub fn finding(record: &Record, budget: Budget) -> Finding {
    let dense = match crate::log::with_positions(record) {
        Ok(dense) => dense,
        Err(key) => return Finding::new(Code::NotReadAtEnd, crate::log::unread(key)),
    };
    let record = dense.as_ref().unwrap_or(record);
    let Objects { recorded, indexes } = Objects::new(record);
    if recorded.is_empty() {
        return Finding::new(Code::NoOperations, text::NO_OPERATION);
    }

    // Finds the operation of the record that has the index `at` in the history of an object.
    let operation = |one: &Recorded, at: usize| {
        let key = one.key.as_ref()?;
        let index = indexes.get(key)?.get(at)?;
        record.operations.get(*index)
    };
    let places = Places {
        one: &|one, at| {
            if let Some(o) = operation(one, at)
                && let Some(returned) = o.returned
            {
                Place::Return(o.process, record.clock().at(returned))
            } else {
                Place::Last
            }
        },
        ids: &|one, culprits| {
            culprits.iter().filter_map(|(at, _)| Some(operation(one, *at)?.id)).collect()
        },
        all: &|one, culprits| {
            describe::operations(record, culprits.iter().filter_map(|(at, _)| operation(one, *at)))
        },
        failed: &|_, failed| {
            let write = record.operations.get(failed.source.line);
            write.map_or_else(String::new, |write| describe::failed_write(record, write))
        },
    };
    judge_objects(&recorded, budget, &places)
}

/// The objects of a record.
struct Objects {
    recorded: Vec<Recorded>,
    /// By the name of an object: the index in the record of each operation in its history.
    indexes: BTreeMap<String, Vec<usize>>,
}

impl Objects {
    fn new(record: &Record) -> Objects {
        let mut messages = Messages::default();
        let histories = match record.header.workload.model.as_str() {
            "counter" => {
                split_by_key(record, counter, |ops| History::Counter(Counter::default(), ops))
            }
            "set" => split_by_key(record, set, History::Set),
            _ => split_by_key(record, |o| log(o, &mut messages), History::Log),
        };
        let names: Arc<[String]> = messages.names.into();
        let faults = describe::faults(record);
        let source =
            |at: &usize| Source { process: record.operations[*at].process.into(), line: 0 };

        let mut recorded = vec![];
        let mut indexes = BTreeMap::new();
        for (key, (object_indexes, failed, history)) in histories {
            let key = format!("k{key}");
            let sources = object_indexes.iter().map(source).collect();
            indexes.insert(key.clone(), object_indexes);
            recorded.push(Recorded {
                key: Some(key),
                names: Arc::clone(&names),
                faults: faults.clone(),
                failed,
                ..Recorded::new(history, sources)
            });
        }
        Objects { recorded, indexes }
    }
}

/// The operations of an object, by their indexes in the record, its failed writes, and its history.
type ObjectHistory<H> = (Vec<usize>, Vec<Failed>, H);

/// Splits the operations of clients into one history for each object.
fn split_by_key<C: Values>(
    record: &Record,
    mut call: impl FnMut(&Operation) -> Option<(Key, C)>,
    history: impl Fn(Vec<Op<C>>) -> History,
) -> BTreeMap<Key, ObjectHistory<History>> {
    let mut objects: BTreeMap<Key, ObjectHistory<Vec<Op<C>>>> = BTreeMap::new();
    for (at, o) in record.operations.iter().enumerate() {
        let Some((key, call)) = call(o) else { continue };
        if !is_client_operation(o) {
            continue;
        }
        if may_take_effect(o) {
            let returned = o.outcome.is_ok().then(|| latest_effect(o).0);
            let (places, _, ops) = objects.entry(key).or_default();
            places.push(at);
            ops.push(Op { call, invoked: o.invoked.0, returned });
        } else if let [value] = call.written()[..] {
            let source = Source { process: o.process.into(), line: at };
            let span = [Some(o.invoked.0), o.returned.map(|t| t.0)];
            objects.entry(key).or_default().1.push(Failed { value, source, span });
        }
    }
    let with_history = |(key, (places, failed, ops))| (key, (places, failed, history(ops)));
    objects.into_iter().map(with_history).collect()
}

fn counter(o: &Operation) -> Option<(Key, CounterCall)> {
    match (&o.call, reply(o)) {
        (Call::Add { key, delta }, _) => Some((*key, CounterCall::Add(*delta))),
        (Call::Total { key }, Some(Reply::Value(total))) => {
            Some((*key, CounterCall::Read(total.unwrap_or(0))))
        }
        _ => None,
    }
}

fn set(o: &Operation) -> Option<(Key, SetCall)> {
    match (&o.call, reply(o)) {
        (Call::Insert { key, element }, _) => Some((*key, SetCall::Add(*element, None))),
        (Call::Elements { key }, Some(Reply::Values(elements))) => {
            let mut elements = elements.clone();
            elements.sort_unstable();
            Some((*key, SetCall::All(elements)))
        }
        _ => None,
    }
}

fn log(o: &Operation, messages: &mut Messages) -> Option<(Key, LogCall)> {
    let place = |at: &u64| usize::try_from(*at).unwrap_or(usize::MAX);
    match (&o.call, reply(o)) {
        (Call::Append { key, message }, answer) => {
            let at = if let Some(Reply::Offset(at)) = answer { Some(place(at)) } else { None };
            Some((*key, LogCall::Append(messages.number(message), at)))
        }
        (Call::ReadLog { key, from }, Some(Reply::Messages(read))) => {
            let read = read.iter().map(|message| messages.number(message)).collect();
            Some((*key, LogCall::From(place(from), read)))
        }
        _ => None,
    }
}

/// Numbers messages from `i64::MIN` upwards, and names them by sender and sequence number.
#[derive(Default)]
struct Messages {
    numbers: HashMap<Message, i64, RandomState>,
    names: Vec<String>,
}

impl Messages {
    fn number(&mut self, message: &Message) -> i64 {
        *self.numbers.entry(*message).or_insert_with(|| {
            self.names.push(format!("{}.{}", message.sender, message.sequence));
            i64::MIN + (self.names.len() as i64 - 1)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Check, Linearizable, Verdict};
    use firedrill_record::history::Outcome;
    use firedrill_testkit::records::{add, ms, record, unknown};

    /// A history with a successful change, a concurrent change of unknown outcome, and then a read that returns
    /// `reply`.
    fn check_history(
        model: &str,
        change: [Call; 2],
        answer: Reply,
        read: Call,
        reply: Reply,
    ) -> Finding {
        let mut record = record(model);
        let [change, lost] = change;
        add(&mut record, 1, change, ms(0.0), ms(5.0), Outcome::Ok(answer));
        add(&mut record, 2, lost, ms(1.0), ms(6.0), unknown());
        add(&mut record, 3, read, ms(10.0), ms(12.0), Outcome::Ok(reply));
        Linearizable::default().check(&record)
    }

    #[test]
    fn drilled_objects_are_judged() {
        let counter = |total| {
            let change = [3, 4].map(|delta| Call::Add { key: 1, delta });
            check_history(
                "counter",
                change,
                Reply::Done,
                Call::Total { key: 1 },
                Reply::Value(Some(total)),
            )
        };
        let set = |elements: &[i64]| {
            let change = [3, 4].map(|element| Call::Insert { key: 1, element });
            let read = Reply::Values(elements.to_vec());
            check_history("set", change, Reply::Done, Call::Elements { key: 1 }, read)
        };
        let queue = |head| {
            let change = [3, 4].map(|element| Call::Enqueue { key: 1, element });
            check_history(
                "queue",
                change,
                Reply::Done,
                Call::Dequeue { key: 1 },
                Reply::Value(head),
            )
        };
        let message = |sender| Message { sender, sequence: 0 };
        let log = |at, read: &[u32]| {
            let change = [1, 2].map(|sender| Call::Append { key: 1, message: message(sender) });
            let read = Reply::Messages(read.iter().map(|sender| message(*sender)).collect());
            check_history("log", change, Reply::Offset(at), Call::ReadLog { key: 1, from: 0 }, read)
        };
        let good =
            [counter(3), counter(7), set(&[3]), set(&[4, 3]), queue(Some(3)), queue(Some(4))];
        let logs = [log(0, &[1]), log(0, &[1, 2]), log(1, &[2, 1])];
        for finding in good.into_iter().chain(logs) {
            assert_eq!(finding.verdict, Verdict::Pass, "{finding:?}");
        }
        let bad = [counter(4), counter(0), set(&[4]), set(&[3, 5]), queue(None), queue(Some(5))];
        let logs = [log(0, &[]), log(0, &[2, 1]), log(1, &[1]), log(0, &[1, 3]), log(2, &[2, 1])];
        for finding in bad.into_iter().chain(logs) {
            assert_eq!(finding.verdict, Verdict::Fail, "{finding:?}");
            assert!(
                !finding.evidence.is_empty() && !finding.explanations.is_empty(),
                "{finding:?}"
            );
        }
    }

    #[test]
    fn finding_names_a_write_that_was_reported_as_failed() {
        let found = |model: &str, write: Call, read: Call, reply: Reply| {
            let mut record = record(model);
            add(&mut record, 1, write, ms(0.0), ms(5.0), Outcome::Fail("refused".into()));
            add(&mut record, 2, read, ms(10.0), ms(12.0), Outcome::Ok(reply));
            Linearizable::default().check(&record).evidence
        };
        let insert = Call::Insert { key: 1, element: 3 };
        let elements = Call::Elements { key: 1 };
        let message = Message { sender: 1, sequence: 4 };
        let append = Call::Append { key: 1, message };
        let read = Call::ReadLog { key: 1, from: 0 };
        for evidence in [
            found("set", insert, elements, Reply::Values(vec![3])),
            found("log", append, read, Reply::Messages(vec![message].into())),
        ] {
            let [.., why, write] = &evidence[..] else { panic!("{evidence:?}") };
            assert!(why.ends_with("was reported as failed"), "{why}");
            assert!(write.starts_with("reported as failed: 0.000 s"), "{write}");
        }
    }

    #[test]
    fn lost_message_is_shown_by_two_operations() {
        let mut record = record("log");
        for sender in 1..=9 {
            let call = Call::Append { key: 1, message: Message { sender, sequence: 4 } };
            let at = f64::from(sender) * 10.0;
            let answer = Outcome::Ok(Reply::Offset(u64::from(sender) - 1));
            add(&mut record, sender, call, ms(at), ms(at + 5.0), answer);
        }
        let read = (1..=7).map(|sender| Message { sender, sequence: 4 }).collect();
        let call = Call::ReadLog { key: 1, from: 0 };
        add(&mut record, 10, call, ms(96.0), ms(99.0), Outcome::Ok(Reply::Messages(read)));
        let finding = Linearizable::default().check(&record);
        let why = "no order of its operations explains their results";
        let since = "the one of process 10 at 0.099 s returned";
        assert_eq!(finding.summary, format!("log k1: {why}, since {since}"));
        let [append, read, why] = &finding.evidence[..] else { panic!("{finding:?}") };
        assert!(append.ends_with("process 8  append message 8.4 to k1: at offset 7"), "{append}");
        assert!(read.contains("process 10  read log k1 from 0: [1.4"), "{read}");
        assert!(why.ends_with("which found the log shorter"), "{why}");
    }
}
