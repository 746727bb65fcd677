//! Reads Jepsen's histories of locks (`:acquire`, `:release`), sets (`:add`, `:remove`, `:contains`, and `:read` of
//! all elements), counters (`:add`, and `:read` of the sum), stacks (`:push`, `:pop`), priority queues (`:insert`,
//! `:poll`), and several registers at once (`:txn` of `[:r k v]` and `[:w k v]`, or `:read` and `:write` of maps).
//! Unless the caller names the kind, the operations determine it. If reads, locks or takes are invoked with tuples
//! of `jepsen.independent`, the first element of each tuple is the key of a separate object.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::pairs::{self, End, Pair};
use super::{Found, History, Kind, LineError, Names, ReadError, Recorded, at_line, calls};
use crate::foreign::edn::Edn;
use crate::objects::Op;
use crate::objects::failed::Values;
use crate::objects::models::{Access, ContainerCall, CounterCall, MutexCall, SetCall};
use crate::objects::recorded::{Failed, Source};

/// Reads a history in this format.
pub(super) fn read(text: &str, kind: Option<Kind>) -> Result<Vec<Recorded>, LineError> {
    let pairs = pairs::read(text)?;
    let line = pairs.first().map_or(1, |pair| pair.line);

    let Some(kind) = kind.or_else(|| guess(&pairs)) else {
        return Err(at_line(line, ReadError::UndetectedKind));
    };
    let mut names = Names::default();
    let mut all = vec![];
    for (key, pairs) in by_key(pairs) {
        let object = match kind {
            Kind::Mutex => build(&pairs, lock, History::Mutex)?,
            Kind::Set => build(&pairs, |pair| set(pair, &mut names), History::Set)?,
            Kind::Counter => {
                build(&pairs, counter, |ops| History::Counter(Default::default(), ops))?
            }
            Kind::Registers => {
                let registers = |ops| History::Registers(Default::default(), ops);
                build(&pairs, |pair| accesses_of(pair, &mut names), registers)?
            }
            Kind::Stack => build(&pairs, |pair| container(pair, &mut names), History::Stack)?,
            Kind::Priority => {
                let queue = |ops| History::Priority(Default::default(), ops);
                build(&pairs, |pair| container(pair, &mut names), queue)?
            }
            kind => return Err(at_line(line, ReadError::KindWithoutEvents { kind })),
        };
        all.push(Recorded { key, ..object });
    }
    let names: Arc<[String]> = names.names.into();
    all.iter_mut().for_each(|one| one.names = Arc::clone(&names));
    Ok(all)
}

/// Determines the kind of object from the operations.
fn guess(pairs: &[Pair]) -> Option<Kind> {
    let has = |names: &[&str]| pairs.iter().any(|pair| names.contains(&pair.f));
    let reads = pairs.iter().filter(|pair| matches!(pair.f, "read" | "r") && pair.end == End::Ok);
    let mut answers = reads.filter_map(|pair| value(pair.done.as_ref()));
    if has(&["acquire", "release"]) {
        Some(Kind::Mutex)
    } else if has(&["push", "pop"]) {
        Some(Kind::Stack)
    } else if has(&["insert", "poll"]) {
        Some(Kind::Priority)
    } else if has(&["remove", "contains"])
        || (has(&["add"]) && answers.any(|all| all.seq().is_some()))
    {
        Some(Kind::Set)
    } else if has(&["add", "add-and-get"]) {
        Some(Kind::Counter)
    } else {
        let has_accesses = has(&["txn"]) || answers.any(|answer| matches!(answer, Edn::Map(_)));
        has_accesses.then_some(Kind::Registers)
    }
}

/// Separates the objects, in order of appearance.
fn by_key(mut pairs: Vec<Pair>) -> Vec<(Option<String>, Vec<Pair>)> {
    let takes_no_argument = |pair: &Pair| {
        let known = ["read", "r", "acquire", "release", "pop", "poll", "take", "peek", "top"];
        known.contains(&pair.f)
    };
    let is_tuple = |value: Option<&Edn>| value.and_then(Edn::seq).is_some_and(|v| v.len() == 2);
    // The value of a transaction is a list of accesses, not a tuple with a key.
    let is_scalar = |pair: &Pair| {
        let first = pair.call.get("value").and_then(Edn::seq).and_then(<[Edn]>::first);
        first.is_some_and(|first| first.seq().is_none())
    };
    let keyed = |pair: &Pair| is_tuple(pair.call.get("value")) && is_scalar(pair);
    if !pairs.iter().filter(|pair| takes_no_argument(pair)).any(keyed) {
        return vec![(None, pairs)];
    }
    let mut places = BTreeMap::new();
    let mut all = vec![];
    for mut pair in pairs.drain(..) {
        let key = take_key(&mut pair.call).unwrap_or_default();
        pair.done.as_mut().and_then(take_key);
        let place = *places.entry(key.clone()).or_insert(all.len());
        if place == all.len() {
            all.push((Some(key), vec![]));
        }
        all[place].1.push(pair);
    }
    all
}

/// Removes the key from the value of an event, and returns it.
fn take_key(event: &mut Edn) -> Option<String> {
    let Edn::Map(entries) = event else { return None };
    let (_, value) = entries.iter_mut().find(|(name, _)| name.word() == Some("value"))?;
    match value {
        Edn::Seq(tuple) if tuple.len() == 2 => {
            let inner = tuple.pop()?;
            let key = tuple.pop()?;
            *value = inner;
            Some(key.to_string())
        }
        _ => None,
    }
}

/// `call` returns `None` for an operation that reveals nothing.
fn build<C: Values>(
    pairs: &[Pair],
    mut call: impl FnMut(&Pair) -> Result<Option<C>, ReadError>,
    history: impl FnOnce(Vec<Op<C>>) -> History,
) -> Result<Recorded, LineError> {
    let mut ops = vec![];
    let mut sources = vec![];
    let mut failed = vec![];
    for pair in pairs {
        let source = Source { process: pair.process, line: pair.line };
        if pair.end == End::Fail {
            // A call that cannot be read does not matter if it did not happen.
            let written = call(pair).ok().flatten().map(|call| call.written()).unwrap_or_default();
            let span = [Some(pair.invoked), pair.ended];
            failed.extend(written.into_iter().map(|value| Failed { value, source, span }));
            continue;
        }
        if let Some(call) = call(pair).map_err(|error| at_line(pair.line, error))? {
            ops.push(Op { call, invoked: pair.invoked, returned: pair.returned });
            sources.push(source);
        }
    }
    Ok(Recorded { failed, ..Recorded::new(history(ops), sources) })
}

fn value<'e, 'a>(event: Option<&'e Edn<'a>>) -> Option<&'e Edn<'a>> {
    event.and_then(|event| event.get("value")).filter(|value| **value != Edn::Nil)
}

/// The answer to an operation, if it is known.
fn answer<'e, 'a>(pair: &'e Pair<'a>) -> Option<&'e Edn<'a>> {
    if pair.end == End::Ok { value(pair.done.as_ref()) } else { None }
}

fn unknown<T>(pair: &Pair, known: &'static str) -> Result<T, ReadError> {
    Err(ReadError::UnknownFunction { f: pair.f.into(), known })
}

fn lock(pair: &Pair) -> Result<Option<MutexCall>, ReadError> {
    match pair.f {
        "acquire" => Ok(Some(MutexCall::Acquire)),
        "release" => Ok(Some(MutexCall::Release)),
        _ => unknown(pair, "acquire, release"),
    }
}

/// A take or peek that returns nil found the container empty.
fn container(pair: &Pair, names: &mut Names) -> Result<Option<ContainerCall>, ReadError> {
    let argument =
        value(Some(&pair.call)).or_else(|| answer(pair)).map(|argument| number(argument, names));
    let (call, _) = calls::parse_call(pair.f, argument)?;
    Ok(match call {
        ContainerCall::Take(Found::Unknown) if pair.end == End::Ok => {
            Some(ContainerCall::Take(Found::Nothing))
        }
        ContainerCall::Peek(Found::Unknown) => {
            (pair.end == End::Ok).then_some(ContainerCall::Peek(Found::Nothing))
        }
        call => Some(call),
    })
}

fn set(pair: &Pair, names: &mut Names) -> Result<Option<SetCall>, ReadError> {
    let mut element = || {
        let argument =
            value(Some(&pair.call)).ok_or_else(|| ReadError::MissingValue { f: pair.f.into() })?;
        Ok::<i64, ReadError>(number(argument, names))
    };
    match pair.f {
        "add" => Ok(Some(SetCall::Add(element()?, None))),
        "remove" => Ok(Some(SetCall::Remove(element()?, None))),
        "contains" => match answer(pair) {
            None => Ok(None),
            // The answer is a boolean, or a pair of the element and a boolean.
            Some(Edn::Bool(is)) => Ok(Some(SetCall::Contains(element()?, *is))),
            Some(answer) => match answer.seq() {
                Some([element, Edn::Bool(is)]) => {
                    Ok(Some(SetCall::Contains(number(element, names), *is)))
                }
                _ => Err(ReadError::InvalidContainsAnswer),
            },
        },
        "read" => match answer(pair) {
            None => Ok(None),
            Some(answer) => {
                let all = answer.seq().ok_or(ReadError::InvalidSetAnswer)?;
                let mut all: Vec<i64> = all.iter().map(|e| number(e, names)).collect();
                all.sort_unstable();
                Ok(Some(SetCall::All(all)))
            }
        },
        _ => unknown(pair, "add, remove, contains, read"),
    }
}

fn counter(pair: &Pair) -> Result<Option<CounterCall>, ReadError> {
    let by = || {
        let amount = value(Some(&pair.call)).and_then(Edn::int);
        amount.ok_or_else(|| ReadError::MissingAmount { f: pair.f.into() })
    };
    match pair.f {
        "add" => Ok(Some(CounterCall::Add(by()?))),
        "add-and-get" => match answer(pair) {
            None => Ok(Some(CounterCall::Add(by()?))),
            Some(answer) => {
                // The answer is the sum, or a pair of the amount and the sum.
                let sum = answer.int().or_else(|| answer.seq().and_then(|all| all.last()?.int()));
                let sum = sum.ok_or(ReadError::InvalidSumAnswer)?;
                let amount =
                    value(Some(&pair.call)).and_then(|amount| amount.seq()?.first()?.int());
                Ok(Some(CounterCall::AddAndGet(amount.map_or_else(by, Ok)?, sum)))
            }
        },
        "read" => match answer(pair) {
            None => Ok(None),
            Some(answer) => {
                let sum = answer.int().ok_or(ReadError::InvalidCounterAnswer)?;
                Ok(Some(CounterCall::Read(sum)))
            }
        },
        _ => unknown(pair, "add, add-and-get, read"),
    }
}

fn accesses_of(pair: &Pair, names: &mut Names) -> Result<Option<Vec<Access>>, ReadError> {
    let known = answer(pair);
    let Some(content) = known.or_else(|| value(Some(&pair.call))) else {
        return match pair.f {
            "read" | "r" => Ok(None),
            _ => Err(ReadError::MissingValue { f: pair.f.into() }),
        };
    };
    let mut all = vec![];
    match (content, pair.f) {
        (Edn::Map(_), "read" | "r") if known.is_none() => return Ok(None),
        (Edn::Map(entries), "read" | "r" | "write" | "w") => {
            for (key, value) in entries {
                let key = number(key, names);
                let register_value = register_value(value, names);
                all.push(match pair.f {
                    "read" | "r" => Access::Read(key, register_value),
                    _ => Access::Write(key, register_value),
                });
            }
        }
        (Edn::Seq(accesses), _) => {
            for access in accesses {
                let parts = access.seq().unwrap_or_default();
                let [f, key, value] = parts else {
                    return Err(ReadError::InvalidAccess);
                };
                let key = number(key, names);
                match f.word() {
                    Some("w" | "write") => {
                        all.push(Access::Write(key, register_value(value, names)))
                    }
                    // The result of this read is unknown.
                    Some("r" | "read") if known.is_none() => {}
                    Some("r" | "read") => all.push(Access::Read(key, register_value(value, names))),
                    _ => return Err(ReadError::InvalidAccess),
                }
            }
        }
        _ => return unknown(pair, "txn of accesses, read and write of maps"),
    }
    Ok((!all.is_empty()).then_some(all))
}

/// The value of a register; `None` if it is unset.
fn register_value(value: &Edn, names: &mut Names) -> Option<i64> {
    (*value != Edn::Nil).then(|| number(value, names))
}

fn number(value: &Edn, names: &mut Names) -> i64 {
    match value {
        Edn::Int(number) => names.number(*number),
        other => names.intern(other.to_string()),
    }
}
