//! A summary of the acknowledged writes, which tells whether a final read is worth repeating.

use std::collections::HashMap;

use firedrill_record::history::{Call, Key, Message, Reply, Step, Time};

/// The amount and the latest value of the acknowledged writes of each set, log, list, counter and queue.
#[derive(Debug, Clone, Default)]
pub struct Acknowledged(HashMap<Key, Writes>);

#[derive(Debug, Clone, Copy, Default)]
struct Writes {
    /// Their number, or the sum of a counter's additions.
    amount: i64,
    /// Writes of unknown outcome can make up the amount, but a backlog usually holds the latest write.
    latest: Option<Item>,
    /// When that write was acknowledged.
    at: Time,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Item {
    Value(i64),
    Message(Message),
}

impl Acknowledged {
    /// Adds a call that has succeeded at this time.
    pub fn add(&mut self, call: &Call, at: Time) {
        let mut add = |key: &Key, amount: i64, latest: Option<Item>| {
            let writes = self.0.entry(*key).or_default();
            *writes = Writes { amount: writes.amount.saturating_add(amount), latest, at };
        };
        match call {
            Call::Insert { key, element } | Call::Enqueue { key, element } => {
                add(key, 1, Some(Item::Value(*element)))
            }
            Call::Append { key, message } => add(key, 1, Some(Item::Message(*message))),
            Call::Add { key, delta } => add(key, *delta, None),
            Call::Txn { steps } => {
                for step in steps {
                    if let Step::Append { key, value } = step {
                        add(key, 1, Some(Item::Value(*value)));
                    }
                }
            }
            _ => {}
        }
    }

    /// Removes the value that a successful call has returned, if it has taken it from a queue.
    pub fn remove(&mut self, call: &Call, value: Option<i64>) {
        if let (Call::Dequeue { key }, Some(element)) = (call, value) {
            let writes = self.0.entry(*key).or_default();
            writes.amount -= 1;
            writes.latest.take_if(|latest| *latest == Item::Value(element));
        }
    }

    /// When the latest write to the object of this read was acknowledged. `None`: it is of another model, or had none.
    pub(super) fn last_write(&self, read: &Call) -> Option<Time> {
        let (Call::Elements { key } | Call::ReadLog { key, .. } | Call::Total { key }) = read
        else {
            return None;
        };
        Some(self.0.get(key)?.at)
    }

    /// Whether the answer to a final read lacks acknowledged writes.
    pub(super) fn is_missing_from(&self, call: &Call, reply: &Reply) -> bool {
        let lacks = |key: &Key, amount: i64, has: &dyn Fn(Item) -> bool| {
            let writes = self.0.get(key);
            writes.is_some_and(|writes| amount < writes.amount || !writes.latest.is_none_or(has))
        };
        let lacks_value = |key: &Key, all: &[i64]| {
            lacks(key, all.len() as i64, &|item| all.iter().any(|v| Item::Value(*v) == item))
        };
        match (call, reply) {
            (Call::Elements { key } | Call::Dequeue { key }, Reply::Values(all)) => {
                lacks_value(key, all)
            }
            (Call::ReadLog { key, .. }, Reply::Messages(all)) => {
                lacks(key, all.len() as i64, &|item| all.iter().any(|m| Item::Message(*m) == item))
            }
            (Call::Total { key }, Reply::Value(total)) => lacks(key, total.unwrap_or(0), &|_| true),
            (Call::Txn { steps }, Reply::Txn(lists)) => steps.iter().zip(lists).any(
                |pair| matches!(pair, (Step::Read { key }, Some(all)) if lacks_value(key, all)),
            ),
            _ => false,
        }
    }
}
