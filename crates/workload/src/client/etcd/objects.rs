//! Stores the models' objects in etcd, and maps calls to requests.
//!
//! A register is one key. For other objects, a call reads the keys with their revisions, computes the change, and
//! commits it on condition that no key has changed since. If the condition fails, the call starts again, until the
//! timeout. Each call is therefore one atomic transaction. A failed condition is a definite failure, so only the last
//! commit of a call can be in doubt.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::exchange::RequestError;
use super::gateway::{Gateway, VersionedValue, revision_equals, value_equals};
use crate::client::labels;
use crate::error::EtcdError;
use firedrill_record::history::{Call, Key, Message, Outcome, Reply, Step};

/// How a call continues after its keys have been read.
enum Decision {
    Return(Reply),
    Refuse(String),
    Write(Vec<(String, String)>, Reply),
}

/// The names of the objects' keys. All keys of a run have the same prefix, so that runs do not interfere.
#[derive(Debug, Clone)]
pub(super) struct Objects {
    pub(super) prefix: Arc<str>,
    /// Whether the elements of sets are stored as labels.
    pub(super) has_labels: bool,
}

fn failed(reason: impl Into<Arc<str>>) -> Outcome {
    Outcome::Fail(reason.into())
}

fn write_outcome(failure: RequestError) -> Outcome {
    if failure.is_definite {
        Outcome::Fail(failure.error.into())
    } else {
        Outcome::Unknown(failure.error.into())
    }
}

impl Objects {
    pub(super) fn new(run: &str) -> Objects {
        Objects { prefix: format!("firedrill/{run}").into(), has_labels: false }
    }

    /// Reads the elements of a set or a queue.
    fn elements(&self, stored: Option<&str>) -> Result<Vec<i64>, RequestError> {
        if !self.has_labels {
            return Ok(parse(stored)?.unwrap_or_default());
        }
        let read = |text: String| {
            labels::element(&text)
                .ok_or_else(|| RequestError::definite(EtcdError::InvalidValue(text)))
        };
        parse::<Vec<String>>(stored)?.into_iter().flatten().map(read).collect()
    }

    fn text_of(&self, key: Key, elements: &[i64]) -> String {
        let label = |element: &i64| labels::label(&self.prefix, key, *element);
        if self.has_labels {
            text(&elements.iter().map(label).collect::<Vec<_>>())
        } else {
            text(&elements)
        }
    }

    fn name(&self, kind: &str, key: Key) -> String {
        format!("{}/{kind}/{key:07}", self.prefix)
    }
    fn message(&self, key: Key, offset: u64) -> String {
        format!("{}/{offset:012}", self.name("log", key))
    }
    pub(super) fn account(&self, key: Key) -> String {
        self.name("bank", key)
    }

    /// Carries out a call. A read that fails has the outcome `Fail`. A change that fails is `Unknown`, unless etcd
    /// refused it.
    pub(super) async fn execute(
        &self,
        etcd: &mut Gateway,
        call: &Call,
        deadline: Instant,
    ) -> Outcome {
        if let Some(read) = self.read(etcd, call, false, deadline).await {
            return read.map_or_else(|failure| failed(failure.error), Outcome::Ok);
        }
        match call {
            Call::Write { key, value } => {
                let put = [(self.name("register", *key), value.to_string())];
                let written = etcd.commit(vec![], &put, deadline).await;
                written.map_or_else(write_outcome, |_| Outcome::Ok(Reply::Done))
            }
            Call::Cas { key, from, to } => {
                let name = self.name("register", *key);
                let compare = vec![value_equals(&name, &from.to_string())];
                let swapped = etcd.commit(compare, &[(name, to.to_string())], deadline).await;
                swapped.map_or_else(write_outcome, |s| Outcome::Ok(Reply::Swapped(s)))
            }
            _ => self.transact(etcd, call, deadline).await,
        }
    }

    /// Reads from the whole system, or with `serializable` from one member's replica. Returns `None` if the call is
    /// not a read.
    pub(super) async fn read(
        &self,
        etcd: &mut Gateway,
        call: &Call,
        serializable: bool,
        deadline: Instant,
    ) -> Option<Result<Reply, RequestError>> {
        if !call.is_read() {
            return None;
        }
        Some(match call {
            Call::ReadLog { key, from } => {
                let first = self.message(*key, *from);
                let end = self.name("log", *key) + "0";
                let entries = etcd.range(&first, &end, serializable, deadline).await;
                entries.and_then(|entries| self.messages(*key, *from, &entries))
            }
            Call::Balances => {
                let first = self.account(0);
                let end = format!("{}/bank0", self.prefix);
                let entries = etcd.range(&first, &end, serializable, deadline).await;
                entries.and_then(|entries| balances(&entries))
            }
            _ => {
                let names = self.keys_of(call);
                let cells = etcd.snapshot(&names, serializable, deadline).await;
                cells.and_then(|cells| match self.decide(call, &names, &cells)? {
                    Decision::Return(reply) => Ok(reply),
                    _ => Err(RequestError::definite(EtcdError::ReadIsChange)),
                })
            }
        })
    }

    async fn transact(&self, etcd: &mut Gateway, call: &Call, deadline: Instant) -> Outcome {
        let names = self.keys_of(call);
        let mut conflicts = 0;
        loop {
            let decision = match etcd.snapshot(&names, false, deadline).await {
                Ok(cells) => self.decide(call, &names, &cells).map(|d| (d, cells)),
                Err(failure) => Err(failure),
            };
            let (puts, reply, cells) = match decision {
                // No change has been sent yet.
                Err(failure) => return failed(failure.error),
                Ok((Decision::Return(reply), _)) => return Outcome::Ok(reply),
                Ok((Decision::Refuse(reason), _)) => return failed(reason),
                Ok((Decision::Write(puts, reply), cells)) => (puts, reply, cells),
            };
            let all = names.iter().zip(&cells);
            let compare = all.map(|(name, cell)| revision_equals(name, cell.revision)).collect();
            match etcd.commit(compare, &puts, deadline).await {
                Ok(true) => return Outcome::Ok(reply),
                Err(failure) => return write_outcome(failure),
                Ok(false) if Instant::now() < deadline => conflicts += 1,
                Ok(false) => return failed(format!("lost {} races for the object", conflicts + 1)),
            }
        }
    }

    /// Returns the keys that a call reads or changes, without duplicates.
    fn keys_of(&self, call: &Call) -> Vec<String> {
        let mut names = match call {
            Call::Read { key } | Call::Write { key, .. } | Call::Cas { key, .. } => {
                vec![self.name("register", *key)]
            }
            Call::Add { key, .. } | Call::Total { key } => vec![self.name("counter", *key)],
            Call::Insert { key, .. } | Call::Elements { key } => vec![self.name("set", *key)],
            Call::Enqueue { key, .. } | Call::Dequeue { key } => vec![self.name("queue", *key)],
            Call::Append { key, .. } | Call::ReadLog { key, .. } => vec![self.name("length", *key)],
            Call::Transfer { from, to, .. } => vec![self.account(*from), self.account(*to)],
            Call::Balances => vec![],
            Call::Txn { steps } => steps
                .iter()
                .map(|step| match step {
                    Step::Append { key, .. } | Step::Read { key } => self.name("list", *key),
                })
                .collect(),
        };
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Computes the result of a call from the values of its keys.
    fn decide(
        &self,
        call: &Call,
        names: &[String],
        cells: &[VersionedValue],
    ) -> Result<Decision, RequestError> {
        let stored: BTreeMap<&str, Option<&str>> = names
            .iter()
            .map(String::as_str)
            .zip(cells.iter().map(|c| c.value.as_deref()))
            .collect();
        let stored = |name: &str| stored.get(name).copied().flatten();
        let first_key = names.first().map(String::as_str).unwrap_or_default();
        let write =
            |text: String, reply| Decision::Write(vec![(first_key.to_string(), text)], reply);
        Ok(match call {
            Call::Read { .. } => Decision::Return(Reply::Value(parse(stored(first_key))?)),
            Call::Total { .. } => {
                Decision::Return(Reply::Value(Some(parse(stored(first_key))?.unwrap_or(0))))
            }
            Call::Elements { .. } => {
                Decision::Return(Reply::Values(self.elements(stored(first_key))?))
            }
            Call::Add { delta, .. } => {
                let total: i64 = parse(stored(first_key))?.unwrap_or(0);
                write(total.saturating_add(*delta).to_string(), Reply::Done)
            }
            Call::Insert { key, element } | Call::Enqueue { key, element } => {
                let mut all = self.elements(stored(first_key))?;
                match call {
                    Call::Insert { element: ..0, .. } => all.retain(|other| *other != -element),
                    _ => all.push(*element),
                }
                write(self.text_of(*key, &all), Reply::Done)
            }
            Call::Dequeue { .. } => {
                let mut all: Vec<i64> = parse(stored(first_key))?.unwrap_or_default();
                if all.is_empty() {
                    Decision::Return(Reply::Value(None))
                } else {
                    let head = all.remove(0);
                    write(text(&all), Reply::Value(Some(head)))
                }
            }
            Call::Append { key, message } => {
                let length: u64 = parse(stored(first_key))?.unwrap_or(0);
                let entry = (self.message(*key, length), text(message));
                let puts = vec![(first_key.to_string(), (length + 1).to_string()), entry];
                Decision::Write(puts, Reply::Offset(length))
            }
            Call::Transfer { from, to, amount } => {
                let payer = self.account(*from);
                let payee = self.account(*to);
                transfer(
                    (payer.clone(), parse(stored(&payer))?),
                    (payee.clone(), parse(stored(&payee))?),
                    *amount,
                )
            }
            Call::Txn { steps } => self.transaction(steps, stored)?,
            Call::Write { .. } | Call::Cas { .. } | Call::ReadLog { .. } | Call::Balances => {
                Decision::Refuse(format!("{call:?} is not a transaction"))
            }
        })
    }

    /// Carries out the steps in order. A read sees the appends before it.
    fn transaction<'a>(
        &self,
        steps: &[Step],
        stored: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Decision, RequestError> {
        let mut lists = BTreeMap::<String, Vec<i64>>::new();
        let mut changed = vec![];
        let mut replies = vec![];
        for step in steps {
            let (Step::Append { key, .. } | Step::Read { key }) = step;
            let name = self.name("list", *key);
            if !lists.contains_key(&name) {
                lists.insert(name.clone(), parse(stored(&name))?.unwrap_or_default());
            }
            let list_members = lists.entry(name.clone()).or_default();
            replies.push(match step {
                Step::Read { .. } => Some(list_members.clone()),
                Step::Append { value, .. } => {
                    list_members.push(*value);
                    changed.push(name);
                    None
                }
            });
        }
        lists.retain(|name, _| changed.contains(name));
        let puts: Vec<_> =
            lists.into_iter().map(|(name, list_members)| (name, text(&list_members))).collect();
        let reply = Reply::Txn(replies.into());
        Ok(if puts.is_empty() { Decision::Return(reply) } else { Decision::Write(puts, reply) })
    }

    /// Parses the messages, and checks that their offsets have no gaps.
    fn messages(
        &self,
        key: Key,
        from: u64,
        entries: &[(String, String)],
    ) -> Result<Reply, RequestError> {
        let mut messages: Vec<Message> = vec![];
        for (offset, (name, value)) in (from..).zip(entries) {
            if *name != self.message(key, offset) {
                return Err(RequestError::definite(EtcdError::GapInLog { key: name.clone() }));
            }
            let missing = || RequestError::definite(EtcdError::NoMessage { key: name.clone() });
            messages.push(parse(Some(value))?.ok_or_else(missing)?);
        }
        Ok(Reply::Messages(messages.into()))
    }
}

fn transfer(
    (payer, payer_balance): (String, Option<i64>),
    (payee, payee_balance): (String, Option<i64>),
    amount: i64,
) -> Decision {
    match (payer_balance, payee_balance) {
        (Some(payer_balance), Some(_)) if payer_balance < amount => {
            Decision::Return(Reply::Swapped(false))
        }
        (Some(payer_balance), Some(payee_balance)) if payer != payee => {
            let puts = vec![
                (payer, (payer_balance - amount).to_string()),
                (payee, (payee_balance + amount).to_string()),
            ];
            Decision::Write(puts, Reply::Done)
        }
        (Some(_), Some(_)) => Decision::Return(Reply::Done),
        _ => Decision::Refuse("no such account".to_string()),
    }
}

fn balances(entries: &[(String, String)]) -> Result<Reply, RequestError> {
    let balance = |(name, value): &(String, String)| {
        let account = name.rsplit('/').next().and_then(|n| n.parse().ok());
        let invalid = || RequestError::definite(EtcdError::NoAccountNumber { key: name.clone() });
        let account: Key = account.ok_or_else(invalid)?;
        Ok((account, parse(Some(value))?.unwrap_or(0)))
    };
    Ok(Reply::Balances(Box::new(entries.iter().map(balance).collect::<Result<_, _>>()?)))
}

fn parse<T: DeserializeOwned>(stored: Option<&str>) -> Result<Option<T>, RequestError> {
    let invalid = |text: &str| RequestError::definite(EtcdError::InvalidValue(text.into()));
    stored.map(|text| serde_json::from_str(text).map_err(|_| invalid(text))).transpose()
}

/// Serializes a value as JSON. This cannot fail for numbers and lists of numbers.
fn text<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
