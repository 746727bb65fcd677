//! The objects of a drill. Pure and deterministic. The caller handles retries.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use firedrill_record::history::{Call, Key, Message, Reply, Step};

use super::command::{Answer, Op};
use super::error::Refusal;

/// All objects of a drill.
#[derive(Debug, Clone, Default)]
pub(crate) struct Objects {
    registers: HashMap<Key, i64>,
    counters: HashMap<Key, i64>,
    sets: HashMap<Key, BTreeSet<i64>>,
    queues: HashMap<Key, VecDeque<i64>>,
    logs: HashMap<Key, Vec<Message>>,
    accounts: BTreeMap<Key, i64>,
    lists: HashMap<Key, Vec<i64>>,
}

impl Objects {
    /// Applies an operation each time it is called.
    pub(crate) fn perform(&mut self, op: &Op) -> Answer {
        match op {
            Op::Call(call) => self.call(call),
            Op::Open { accounts, balance } => {
                for account in 0..*accounts {
                    self.accounts.entry(account).or_insert(*balance);
                }
                Answer::Ok(Reply::Done)
            }
            Op::Remove => {
                *self = Objects::default();
                Answer::Ok(Reply::Done)
            }
            Op::Withdraw { account, amount } => match self.withdraw(*account, *amount) {
                Ok(()) => Answer::Ok(Reply::Done),
                Err(refusal) => refusal.into(),
            },
            Op::Deposit { account, amount } => match self.deposit(*account, *amount) {
                Ok(()) => Answer::Ok(Reply::Done),
                Err(refusal) => refusal.into(),
            },
        }
    }

    fn call(&mut self, call: &Call) -> Answer {
        let reply = match call {
            Call::Write { key, value } => {
                self.registers.insert(*key, *value);
                Reply::Done
            }
            Call::Cas { key, from, to } => match self.registers.get_mut(key) {
                Some(value) if value == from => {
                    *value = *to;
                    Reply::Swapped(true)
                }
                _ => Reply::Swapped(false),
            },
            Call::Add { key, delta } => return self.add(*key, *delta),
            // The workload sends a removal as the insertion of the negative element.
            Call::Insert { key, element: element @ ..0 } => {
                self.sets.entry(*key).or_default().remove(&element.saturating_neg());
                Reply::Done
            }
            Call::Insert { key, element } => {
                self.sets.entry(*key).or_default().insert(*element);
                Reply::Done
            }
            Call::Enqueue { key, element } => {
                self.queues.entry(*key).or_default().push_back(*element);
                Reply::Done
            }
            Call::Dequeue { key } => {
                Reply::Value(self.queues.get_mut(key).and_then(VecDeque::pop_front))
            }
            Call::Append { key, message } => {
                let log = self.logs.entry(*key).or_default();
                log.push(*message);
                Reply::Offset(log.len() as u64 - 1)
            }
            Call::Transfer { from, to, amount } => return self.transfer(*from, *to, *amount),
            Call::Txn { steps } => Reply::Txn(steps.iter().map(|step| self.step(step)).collect()),
            read => return self.read(read),
        };
        Answer::Ok(reply)
    }

    fn add(&mut self, key: Key, delta: i64) -> Answer {
        let total = self.counters.entry(key).or_default();
        match total.checked_add(delta) {
            Some(sum) => {
                *total = sum;
                Answer::Ok(Reply::Done)
            }
            None => Refusal::CounterOverflow { key, total: *total, delta }.into(),
        }
    }

    fn step(&mut self, step: &Step) -> Option<Vec<i64>> {
        match step {
            Step::Append { key, value } => {
                self.lists.entry(*key).or_default().push(*value);
                None
            }
            Step::Read { key } => Some(self.lists.get(key).cloned().unwrap_or_default()),
        }
    }

    fn transfer(&mut self, from: Key, to: Key, amount: i64) -> Answer {
        if !self.accounts.contains_key(&to) {
            return Refusal::NoSuchAccount(to).into();
        }
        let moved = self.withdraw(from, amount).and_then(|()| self.deposit(to, amount));
        match moved {
            Ok(()) => Answer::Ok(Reply::Done),
            Err(Refusal::InsufficientFunds { .. }) => Answer::Ok(Reply::Swapped(false)),
            Err(refusal) => refusal.into(),
        }
    }

    fn withdraw(&mut self, account: Key, amount: i64) -> Result<(), Refusal> {
        if amount <= 0 {
            return Err(Refusal::AmountNotPositive(amount));
        }
        let balance = self.accounts.get_mut(&account).ok_or(Refusal::NoSuchAccount(account))?;
        if *balance < amount {
            return Err(Refusal::InsufficientFunds { account, balance: *balance, amount });
        }
        *balance -= amount;
        Ok(())
    }

    fn deposit(&mut self, account: Key, amount: i64) -> Result<(), Refusal> {
        let balance = self.accounts.get_mut(&account).ok_or(Refusal::NoSuchAccount(account))?;
        *balance = balance.saturating_add(amount);
        Ok(())
    }

    /// The messages of a log.
    pub(crate) fn log(&self, key: Key) -> &[Message] {
        self.logs.get(&key).map_or(&[], Vec::as_slice)
    }

    /// Answers a read. Refuses calls that would change an object.
    pub(crate) fn read(&self, call: &Call) -> Answer {
        let reply = match call {
            Call::Read { key } => Reply::Value(self.registers.get(key).copied()),
            Call::Total { key } => Reply::Value(Some(self.counters.get(key).copied().unwrap_or(0))),
            Call::Elements { key } => {
                Reply::Values(self.sets.get(key).into_iter().flatten().copied().collect())
            }
            Call::ReadLog { key, from } => {
                let log = self.log(*key);
                let from = usize::try_from(*from).unwrap_or(usize::MAX);
                Reply::Messages(log.get(from..).unwrap_or_default().into())
            }
            Call::Balances => Reply::Balances(Box::new(self.accounts.clone())),
            Call::Txn { steps } if call.is_read() => {
                let list = |key: &Key| self.lists.get(key).cloned().unwrap_or_default();
                let read = |step: &Step| match step {
                    Step::Read { key } => Some(list(key)),
                    Step::Append { .. } => None,
                };
                Reply::Txn(steps.iter().map(read).collect())
            }
            _ => return Refusal::NotARead.into(),
        };
        Answer::Ok(reply)
    }
}
