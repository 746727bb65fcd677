//! Reads Jepsen's histories, in EDN or as JSON of the same structure: a vector of events, or one event after another.
//! `:invoke` starts an operation; `:ok`, `:fail` or `:info` of the same process ends it. An operation that ends with
//! `:info`, or does not end, has an unknown outcome.
//!
//! As in Jepsen itself, the order of events determines real time, with one millisecond per event. If operations use
//! the tuples of `jepsen.independent`, the first element is the key.
//!
//! `nil` means that a register is empty. But if an operation writes `nil`, it is an ordinary value, and the initial
//! one.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::clients::Clients;
use super::edn::{Edn, Reader};
use super::names::Names as Values;
use super::order::Order;
use super::{Foreign, LineError, Unused, check_times, pending_operation};
use crate::foreign::error::Malformed;
use firedrill_record::history::{Call, Key, Operation, Outcome, Process, Reply, Time};

/// An event of the history.
struct Event<'a> {
    line: usize,
    process: Process,
    kind: Kind,
    f: &'a str,
    /// Its `:index` and `:time`, if present.
    index: Option<i64>,
    time: Option<i64>,
    value: Edn<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// Reads a history. Events of processes that are not clients (`:nemesis`) are ignored.
pub fn read(text: &str) -> Result<Foreign, LineError> {
    let (events, unused) = events(text)?;
    let bank = events.iter().any(|event| event.f == "transfer");
    let mut converter =
        Converter { keyed: !bank && is_keyed(&events), bank, ..Converter::default() };
    converter.nil =
        uses_nil(&events, converter.keyed).then(|| converter.values.intern("nil".into()));
    let mut operations: Vec<Operation> = Vec::with_capacity(events.len() / 2 + 1);
    let mut open: HashMap<Process, (usize, &Event)> = HashMap::new();
    let mut order = Order::default();
    for (at, event) in events.iter().enumerate() {
        let at_line = |problem: Malformed| problem.at(event.line);
        let process = event.process;
        let now = Time(at as u64 * 1_000_000);
        order.push(event.index).map_err(at_line)?;
        if event.kind == Kind::Invoke {
            if let Some((_, invocation)) = open.insert(process, (operations.len(), event)) {
                let line = invocation.line;
                return Err(at_line(Malformed::OverlappingInvocation { process, line }));
            }
            let call = converter.call(event.f, &event.value).map_err(at_line)?;
            let open = Outcome::Unknown(converter.open.clone());
            operations.push(pending_operation(operations.len(), process, now, call, open));
            continue;
        }
        let Some((position, call)) = open.remove(&process) else {
            return Err(at_line(Malformed::CompletionWithoutInvocation { process }));
        };
        check_times(call.time, event.time).map_err(at_line)?;
        let Some(operation) = operations.get_mut(position) else { continue };
        if event.f == "drain" {
            let more = expand_drain(operation, event, now, &mut converter).map_err(at_line)?;
            operations.extend(more);
            continue;
        }
        operation.outcome = match event.kind {
            Kind::Ok => {
                let (call, reply) =
                    converter.reply(&operation.call, &event.value).map_err(at_line)?;
                operation.call = call.unwrap_or_else(|| operation.call.clone());
                Outcome::Ok(reply)
            }
            Kind::Fail => Outcome::Fail(converter.failed.clone()),
            Kind::Info | Kind::Invoke => Outcome::Unknown(converter.open.clone()),
        };
        operation.returned = (event.kind != Kind::Info).then_some(now);
    }
    operations.iter_mut().zip(0..).for_each(|(operation, id)| operation.id = id);
    let keys = converter.keys.names;
    let values = converter.values.names;
    Ok(Foreign { operations, keys, values, initial: converter.nil, unused })
}

/// Converts a `:drain` to one dequeue for each element. The first one replaces the operation itself.
fn expand_drain(
    first: &mut Operation,
    event: &Event,
    now: Time,
    converter: &mut Converter,
) -> Result<Vec<Operation>, Malformed> {
    let (_, value) = converter.split(&event.value)?;
    let taken = match (event.kind, value.seq()) {
        (Kind::Ok, Some(taken)) => taken,
        (Kind::Fail, _) => &[],
        (Kind::Ok, None) => return Err(Malformed::DrainWithoutElements),
        _ => return Err(Malformed::DrainOfUnknownOutcome),
    };
    first.returned = Some(now);
    first.outcome = Outcome::Fail(converter.failed.clone());
    let mut all = taken.iter().map(|element| {
        let outcome = Outcome::Ok(Reply::Value(Some(converter.value(element))));
        Operation { outcome, ..first.clone() }
    });
    let mut all = all.by_ref().collect::<Vec<_>>();
    if let Some(last) = all.pop() {
        *first = last;
    }
    Ok(all)
}

/// Returns all events of clients, and the first unused field.
fn events(text: &str) -> Result<(Vec<Event<'_>>, Option<Unused>), LineError> {
    let mut all = vec![];
    let mut clients = Clients::default();
    let mut unused = None;
    let mut reader = Reader::new(text)?;
    loop {
        let line = reader.line();
        let Some(value) = reader.value()? else { break };
        let field = if unused.is_none() { misnamed_field(&value) } else { None };
        if let Some(event) = event(value, line, &mut clients)? {
            unused = unused.or(field.map(|field| Unused { line, field }));
            all.push(event);
        }
    }
    Ok((all, unused))
}

/// The fields of Jepsen's operations.
const FIELDS: [&str; 7] = ["type", "process", "f", "value", "index", "time", "error"];

/// Returns a field that may have been meant as the value, or as a part of it: a key, or any unknown field of a
/// successful read without a value.
fn misnamed_field(event: &Edn) -> Option<String> {
    let Edn::Map(entries) = event else { return None };
    let mut fields = entries.iter().filter_map(|(name, _)| name.word());
    let word = |field: &str| event.get(field).and_then(Edn::word);
    let lacks_value = event.get("value").is_none()
        && word("type") == Some("ok")
        && matches!(word("f"), Some("read" | "r" | "dequeue"));
    fields.find(|name| *name == "key" || (lacks_value && !FIELDS.contains(name))).map(Into::into)
}

/// Reads an event. Returns `None` if its process is not a client.
fn event<'a>(
    value: Edn<'a>,
    line: usize,
    clients: &mut Clients,
) -> Result<Option<Event<'a>>, LineError> {
    let at_line = |problem: Malformed| Err(problem.at(line));
    let kind = match value.get("type").and_then(Edn::word) {
        Some("invoke") => Kind::Invoke,
        Some("ok") => Kind::Ok,
        Some("fail") => Kind::Fail,
        Some("info") => Kind::Info,
        _ => return at_line(Malformed::NotAnOperation),
    };
    let process = match value.get("process").map(|process| clients.number_of(process)) {
        Some(Ok(Some(process))) => process,
        Some(Ok(None)) => return Ok(None),
        Some(Err(problem)) => return at_line(problem),
        None => return at_line(Malformed::OperationWithoutProcess),
    };
    let f = value.get("f").and_then(Edn::word).unwrap_or_default();
    let [index, time] = ["index", "time"].map(|field| value.get(field).and_then(Edn::int));
    let value = match value {
        Edn::Map(entries) => {
            let entry = entries.into_iter().find(|(key, _)| key.word() == Some("value"));
            entry.map_or(Edn::Nil, |(_, value)| value)
        }
        _ => Edn::Nil,
    };
    Ok(Some(Event { line, process, kind, f, index, time, value }))
}

/// Whether values include a key. This is the case if a read has a pair as its value, or a compare-and-set has a key
/// in addition to its two values.
fn is_keyed(events: &[Event]) -> bool {
    let mut invoked = events.iter().filter(|event| event.kind == Kind::Invoke);
    invoked.any(|event| match (event.f, event.value.seq()) {
        ("read" | "r" | "dequeue" | "drain" | "acquire" | "release", Some([_, _])) => true,
        ("cas", Some([_, both])) => both.seq().is_some(),
        ("cas", Some([_, _, _])) => true,
        _ => false,
    })
}

/// Whether some operation sets a register to `nil`, or compares it with `nil`.
fn uses_nil(events: &[Event], keyed: bool) -> bool {
    let mut invoked = events.iter().filter(|event| event.kind == Kind::Invoke);
    invoked.any(|event| {
        let argument = match event.value.seq() {
            Some([_, argument]) if keyed => argument,
            _ => &event.value,
        };
        match (event.f, argument.seq()) {
            ("write" | "w", _) => *argument == Edn::Nil,
            ("cas", Some([_, both @ ..])) if keyed && both.len() == 2 => both.contains(&Edn::Nil),
            ("cas", Some(both)) => both.contains(&Edn::Nil),
            _ => false,
        }
    })
}

/// Assigns numbers to names.
#[derive(Debug, Default)]
struct Interner {
    known: HashMap<String, usize>,
    names: Vec<String>,
}

impl Interner {
    fn intern(&mut self, name: String) -> usize {
        if let Some(number) = self.known.get(&name) {
            return *number;
        }
        let number = self.names.len();
        self.names.push(name.clone());
        self.known.insert(name, number);
        number
    }
}

#[derive(Debug)]
struct Converter {
    keyed: bool,
    /// Whether reads return the balances of a bank.
    bank: bool,
    keys: Interner,
    values: Values,
    /// The number of `nil`, if it is a value.
    nil: Option<i64>,
    open: Arc<str>,
    failed: Arc<str>,
}

impl Default for Converter {
    fn default() -> Converter {
        let open = "its outcome is unknown".into();
        let failed = "it failed".into();
        let keys = Interner::default();
        let values = Values::default();
        Converter { keyed: false, bank: false, keys, values, nil: None, open, failed }
    }
}

impl Converter {
    fn key(&mut self, key: &Edn) -> Key {
        Key::try_from(self.keys.intern(key.to_string())).unwrap_or(Key::MAX)
    }

    /// Returns the number of an account. Numeric accounts keep their number.
    fn account(&mut self, account: &Edn) -> Key {
        let number = match account {
            Edn::Int(number) => Key::try_from(*number).ok(),
            Edn::Text(text) => text.parse().ok(),
            _ => None,
        };
        number.unwrap_or_else(|| self.key(account))
    }

    fn value(&mut self, value: &Edn) -> i64 {
        match value.int() {
            Some(number) => self.values.number(number),
            None => self.values.intern(value.to_string()),
        }
    }

    /// Splits a value into the key and the rest.
    fn split<'e, 'a>(&mut self, value: &'e Edn<'a>) -> Result<(Key, &'e Edn<'a>), Malformed> {
        if !self.keyed {
            return Ok((self.key(&Edn::Nil), value));
        }
        match value.seq() {
            Some([key, argument]) => Ok((self.key(key), argument)),
            _ => Err(Malformed::ExpectedKeyAndValue),
        }
    }

    fn call(&mut self, f: &str, value: &Edn) -> Result<Call, Malformed> {
        Ok(match f {
            "read" | "r" => Call::Read { key: self.split(value)?.0 },
            "write" | "w" => {
                let (key, argument) = self.split(value)?;
                Call::Write { key, value: self.value(argument) }
            }
            "cas" => {
                let (key, [from, to]) = match value.seq() {
                    Some([key, from, to]) if self.keyed => (self.key(key), [from, to]),
                    _ => {
                        let (key, argument) = self.split(value)?;
                        let Some([from, to]) = argument.seq() else {
                            return Err(Malformed::InvalidCas);
                        };
                        (key, [from, to])
                    }
                };
                Call::Cas { key, from: self.value(from), to: self.value(to) }
            }
            // A lock is a register that is 1 while the lock is held.
            "acquire" => Call::Cas { key: self.split(value)?.0, from: 0, to: 1 },
            "release" => Call::Cas { key: self.split(value)?.0, from: 1, to: 0 },
            "enqueue" => {
                let (key, argument) = self.split(value)?;
                Call::Enqueue { key, element: self.value(argument) }
            }
            "dequeue" | "drain" => Call::Dequeue { key: self.split(value)?.0 },
            "transfer" => {
                let (from, to) = (value.get("from"), value.get("to"));
                let amount = value.get("amount").and_then(Edn::int);
                let (Some(from), Some(to), Some(amount)) = (from, to, amount) else {
                    return Err(Malformed::InvalidTransfer);
                };
                Call::Transfer { from: self.account(from), to: self.account(to), amount }
            }
            other => {
                return Err(Malformed::UnknownJepsenFunction(other.into()));
            }
        })
    }

    /// Returns the balances of a bank by account.
    fn balances(&mut self, value: &Edn) -> Result<BTreeMap<Key, i64>, Malformed> {
        let entries: Vec<(Key, &Edn)> = match value {
            Edn::Map(entries) => {
                entries.iter().map(|(account, balance)| (self.account(account), balance)).collect()
            }
            Edn::Seq(entries) => (0..).zip(entries).collect(),
            _ => vec![],
        };
        // An account without a balance does not exist.
        let entries = entries.into_iter().filter(|(_, balance)| **balance != Edn::Nil);
        entries
            .map(|(account, balance)| {
                Ok((account, balance.int().ok_or(Malformed::InvalidBalance)?))
            })
            .collect()
    }

    /// Returns the reply, and also the call if only the reply shows what it was.
    fn reply(&mut self, call: &Call, value: &Edn) -> Result<(Option<Call>, Reply), Malformed> {
        Ok(match call {
            Call::Read { .. } if self.bank || (!self.keyed && matches!(value, Edn::Map(_))) => {
                (Some(Call::Balances), Reply::Balances(Box::new(self.balances(value)?)))
            }
            Call::Read { .. } => {
                let (key, argument) = self.split(value)?;
                let found = (*argument != Edn::Nil).then(|| self.value(argument)).or(self.nil);
                (Some(Call::Read { key }), Reply::Value(found))
            }
            Call::Cas { .. } => (None, Reply::Swapped(true)),
            Call::Dequeue { .. } => {
                let (_, argument) = self.split(value)?;
                let found = (*argument != Edn::Nil).then(|| self.value(argument));
                (None, Reply::Value(found))
            }
            _ => (None, Reply::Done),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(text: &str) -> String {
        read(text).unwrap_err().to_string()
    }

    #[test]
    fn numeric_accounts_keep_their_numbers() {
        for (value, accounts) in [("{3 10, 7 -1}", "EDN"), ("{\"3\": 10, \"7\": -1}", "JSON")] {
            let read = format!(
                "{{:type :invoke :f :transfer :value {{:from 3 :to 7 :amount 2}} :process 0}}
{{:type :invoke :f :read :process 1}} {{:type :ok :f :read :value {value} :process 1}}"
            );
            let operations = super::read(&read).unwrap().operations;
            assert_eq!(operations[0].call, Call::Transfer { from: 3, to: 7, amount: 2 });
            assert_eq!(operations[1].call, Call::Balances, "{accounts}");
            let balances = Box::new([(3, 10), (7, -1)].into());
            assert_eq!(operations[1].outcome, Outcome::Ok(Reply::Balances(balances)), "{accounts}");
        }
        let invalid = "{:type :invoke :f :transfer :value {:from 3} :process 0}";
        assert!(
            error_of(invalid).starts_with("1: expected {:from :to :amount}"),
            "{}",
            error_of(invalid)
        );
    }

    #[test]
    fn invocations_are_paired_with_completions() {
        let text = "[{:type :invoke, :f :write, :value 3, :process 0}
{:type :invoke :f :read :value nil :process 1}
{:process :nemesis, :type :info, :f :start}
{:type :ok :f :read :value 3 :process 1}
{:type :info :f :write :value 3 :process 0}
{:type :invoke :f :cas :value [3 4] :process 2}
{:type :fail :f :cas :value [3 4] :process 2}
{:type :invoke :f :cas :value [3 4] :process 2}]";
        let read = read(text).unwrap().operations;
        assert_eq!(read[0].call, Call::Write { key: 0, value: 3 });
        assert!(matches!(read[0].outcome, Outcome::Unknown(_)) && read[0].returned.is_none());
        assert_eq!(read[1].outcome, Outcome::Ok(Reply::Value(Some(3))));
        assert!(read[1].invoked > read[0].invoked && read[1].returned > Some(read[1].invoked));
        assert!(matches!(read[2].outcome, Outcome::Fail(_)));
        assert!(matches!(read[3].outcome, Outcome::Unknown(_)), "nothing ends it");
    }

    #[test]
    fn pairs_have_keys_and_locks_are_registers() {
        let keyed = "{:type :invoke :f :read :value [:x nil] :process 1}
{:type :ok :f :read :value [:x \"a\"] :process 1}
{:type :invoke :f :write :value [:y \"a\"] :process 1}";
        let read = super::read(keyed).unwrap();
        assert_eq!(read.keys, [":x", ":y"]);
        let Outcome::Ok(Reply::Value(Some(a))) = read.operations[0].outcome else { panic!() };
        assert_eq!(read.operations[1].call, Call::Write { key: 1, value: a });
        // The key and both values in one vector.
        let row = "{:type :invoke :f :cas :value [\"x\" nil 3] :process 1}";
        let read = super::read(row).unwrap();
        let Call::Cas { key: 0, from, to: 3 } = read.operations[0].call else { panic!("{read:?}") };
        assert_eq!((Some(from), read.keys), (read.initial, vec!["\"x\"".to_string()]));
        let lock = "{:type :invoke :f :acquire :process 1} {:type :ok :f :acquire :process 1}";
        let read = super::read(lock).unwrap().operations;
        assert_eq!(read[0].call, Call::Cas { key: 0, from: 0, to: 1 });
        // The same as JSON, the input format of elle-cli.
        let json = r#"[{"type": "invoke", "f": "acquire", "process": 1, "value": null},
{"type":"ok","f":"acquire","process":1,"value":null}]"#;
        assert_eq!(super::read(json).unwrap().operations, read);
    }

    #[test]
    fn fields_that_may_be_misspelt_are_reported() {
        let unused = |text: &str| read(text).unwrap().unused.map(|unused| unused.to_string());
        let read = r#"{"type":"invoke","f":"read","process":1}
{"type":"ok","f":"read","process":1,"VALUE":3,"node":"n1"}"#;
        assert_eq!(
            unused(&read.replace("VALUE", "val")).unwrap(),
            "2: the field `val` is not used"
        );
        assert_eq!(unused(&read.replace("VALUE", "value")), None);
        let keyed = "{:type :invoke :f :write :process 1 :key 7 :value 3}";
        assert_eq!(unused(keyed).unwrap(), "1: the field `key` is not used");
    }

    #[test]
    fn errors_are_reported_with_their_line() {
        let invocation = "{:type :invoke :f :write :value 1 :process 7}\n";
        assert_eq!(
            error_of(&format!("{invocation}{invocation}")),
            "2: process 7 invokes before its operation of line 1 has ended"
        );
        let ok = "\n{:type :ok :f :write :value 1 :process 7}";
        assert_eq!(
            error_of(&format!("{invocation}{ok}{ok}")),
            "4: process 7 ends an operation that it never invoked"
        );
        assert!(error_of("\n{:f :write}").starts_with("2: no operation"));
        assert!(error_of("{:type :invoke :f :write :value 1}").contains("without :process"));
        assert!(error_of("{:type :invoke :f :pop :process 1}").contains("unknown :f :pop"));
        assert!(error_of("{:type :invoke :f :cas :value 1 :process 1}").contains("[from to]"));
    }
}
