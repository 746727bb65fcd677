//! Writes that were reported as failed. If an operation found the value of one, that report was wrong, and the finding
//! names the write.

use super::models::{
    Access, ContainerCall, CounterCall, Describe, Found, LogCall, MutexCall, SetCall,
};
use super::recorded::{Failed, History, Recorded};

/// A value, with the register that holds it; 0 for objects that are not registers.
pub type Value = (i64, i64);

/// A call that writes or finds values.
pub trait Values {
    /// Returns the values that the call writes.
    fn written(&self) -> Vec<Value> {
        vec![]
    }
    /// Returns the values that the call found.
    fn found(&self) -> Vec<Value> {
        vec![]
    }
}

impl Values for CounterCall {}
impl Values for MutexCall {}

fn plain(values: &[i64]) -> Vec<Value> {
    values.iter().map(|value| (0, *value)).collect()
}

impl Values for ContainerCall {
    fn written(&self) -> Vec<Value> {
        if let ContainerCall::Put(value) = self { plain(&[*value]) } else { vec![] }
    }
    fn found(&self) -> Vec<Value> {
        match self {
            ContainerCall::Take(Found::Value(value)) | ContainerCall::Peek(Found::Value(value)) => {
                plain(&[*value])
            }
            _ => vec![],
        }
    }
}

impl Values for SetCall {
    fn written(&self) -> Vec<Value> {
        if let SetCall::Add(element, _) = self { plain(&[*element]) } else { vec![] }
    }
    fn found(&self) -> Vec<Value> {
        match self {
            SetCall::Contains(element, true) => plain(&[*element]),
            SetCall::All(elements) => plain(elements),
            _ => vec![],
        }
    }
}

impl Values for LogCall {
    fn written(&self) -> Vec<Value> {
        if let LogCall::Append(value, _) = self { plain(&[*value]) } else { vec![] }
    }
    fn found(&self) -> Vec<Value> {
        if let LogCall::From(_, values) = self { plain(values) } else { vec![] }
    }
}

impl Values for Vec<Access> {
    fn written(&self) -> Vec<Value> {
        let one = |access: &Access| match access {
            Access::Write(key, value) => value.map(|value| (*key, value)),
            Access::Read(..) => None,
        };
        self.iter().filter_map(one).collect()
    }
    fn found(&self) -> Vec<Value> {
        let one = |access: &Access| match access {
            Access::Read(key, value) => value.map(|value| (*key, value)),
            Access::Write(..) => None,
        };
        self.iter().filter_map(one).collect()
    }
}

impl Recorded {
    /// Returns the failed writes whose values these operations found, if no other operation wrote the same value.
    pub fn observed_failed_writes(
        &self,
        operations: impl IntoIterator<Item = usize>,
    ) -> Vec<&Failed> {
        if self.failed.is_empty() {
            return vec![];
        }
        let call = |at: usize| self.history.values(at);
        let found: Vec<Value> =
            operations.into_iter().filter_map(call).flat_map(Values::found).collect();
        let mut misreported: Vec<_> =
            self.failed.iter().filter(|f| found.contains(&f.value)).collect();
        if !misreported.is_empty() {
            let all = (0..self.sources.len()).filter_map(call);
            let written: Vec<Value> = all.flat_map(Values::written).collect();
            misreported.retain(|failed| !written.contains(&failed.value));
        }
        misreported
    }
}

impl History {
    /// Returns the call with this index, if its object stores values.
    fn values(&self, at: usize) -> Option<&dyn Values> {
        match self {
            History::Stack(ops) | History::Queue(ops) | History::Priority(_, ops) => {
                ops.get(at).map(|op| &op.call as &dyn Values)
            }
            History::Set(ops) => ops.get(at).map(|op| &op.call as &dyn Values),
            History::Log(ops) => ops.get(at).map(|op| &op.call as &dyn Values),
            History::Registers(_, ops) => ops.get(at).map(|op| &op.call as &dyn Values),
            _ => None,
        }
    }

    /// Describes the write of a value.
    pub(super) fn write(&self, (key, value): Value, name: &dyn Fn(i64) -> String) -> String {
        match self {
            History::Set(_) => SetCall::Add(value, None).describe(name),
            History::Log(_) => LogCall::Append(value, None).describe(name),
            History::Registers(..) => vec![Access::Write(key, Some(value))].describe(name),
            _ => ContainerCall::Put(value).describe(name),
        }
    }
}
