//! The models: the kinds of objects that clients work on. A model determines which calls are made, which checks
//! apply, and which systems are supported. The command line and the schema both print this list.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The kind of object that the clients work on.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Model {
    /// Registers: read, write, compare-and-set.
    Register,
    /// Counters: add, and read the total.
    Counter,
    /// Sets: insert unique elements, and read them all.
    Set,
    /// Queues: enqueue unique elements, dequeue, drain at the end.
    Queue,
    /// Message logs: append numbered messages, read from an offset.
    Log,
    /// A bank: transfers between accounts, whose total never changes.
    Bank,
    /// Lists: transactions that append to and read several lists.
    ListAppend,
    /// Requests to a stateless service, which only succeed or fail.
    Requests,
    /// Channels: publishers send unique messages, and subscribers stay connected to receive them.
    Messages,
    /// Credentials: grant, revoke and use them.
    Access,
}

impl Model {
    /// The balance of each bank account before the load. The workload's driver opens the accounts with it.
    pub const OPENING_BALANCE: i64 = firedrill_record::history::OPENING_BALANCE;

    /// All models that work on data, which are all except requests, messages and access.
    pub const fn with_data() -> &'static [Model] {
        use Model::*;
        &[Register, Counter, Set, Queue, Log, Bank, ListAppend]
    }

    /// All models, in the order of the catalogue.
    pub const fn all() -> &'static [Model] {
        use Model::*;
        &[Register, Counter, Set, Queue, Log, Bank, ListAppend, Requests, Messages, Access]
    }

    /// The model's name in a scenario.
    pub const fn name(self) -> &'static str {
        match self {
            Model::Register => "register",
            Model::Counter => "counter",
            Model::Set => "set",
            Model::Queue => "queue",
            Model::Log => "log",
            Model::Bank => "bank",
            Model::ListAppend => "list-append",
            Model::Requests => "requests",
            Model::Messages => "messages",
            Model::Access => "access",
        }
    }

    /// The minimum number of objects (keys) for the model. A transfer needs two accounts.
    pub const fn min_keys(self) -> u32 {
        match self {
            Model::Bank => 2,
            _ => 1,
        }
    }
}

impl std::fmt::Display for Model {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn model_name_matches_the_scenario() {
        for model in Model::all() {
            let text = serde_json::to_string(model).unwrap();
            assert_eq!(text, format!("\"{}\"", model.name()));
        }
    }
}
