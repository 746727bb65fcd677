//! Explains the numbers that a finding has for keys with names.

use super::{Finding, Names};
use firedrill_record::history::{Call, Record};

impl Names {
    /// Names the keys that a finding refers to by number: `k0 is x, k2 is y`.
    pub fn legend(&self, record: &Record, finding: &Finding) -> Option<String> {
        let operation = |id: &u64| record.operations.get(usize::try_from(*id).ok()?);
        let operations = finding.operations.iter().filter_map(operation);
        let mut numbers: Vec<_> = operations.filter_map(|o| key(&o.call)).collect();
        let object = finding.object.as_ref().and_then(|object| object.strip_prefix('k'));
        numbers.extend(object.and_then(|number| number.parse::<u32>().ok()));
        numbers.sort_unstable();
        numbers.dedup();
        let named = numbers.into_iter().filter_map(|number| {
            let name = self.keys.get(number as usize).filter(|name| *name != "nil")?;
            Some(format!("k{number} is {name}"))
        });
        let parts: Vec<String> = named.collect();
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

/// The key of a call, if it has exactly one.
pub fn key(call: &Call) -> Option<u32> {
    match call {
        Call::Read { key }
        | Call::Write { key, .. }
        | Call::Cas { key, .. }
        | Call::Add { key, .. }
        | Call::Total { key }
        | Call::Insert { key, .. }
        | Call::Elements { key }
        | Call::Enqueue { key, .. }
        | Call::Dequeue { key }
        | Call::Append { key, .. }
        | Call::ReadLog { key, .. } => Some(*key),
        Call::Transfer { .. } | Call::Balances | Call::Txn { .. } => None,
    }
}
