//! The calls that nodes have made to their dependencies. Of a call's content, only hashes and the drill's own values
//! are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, Time};
use crate::inventory::NodeId;

/// The numbers in a value of the drill: its key, and then its element, or the sender and the sequence of its message.
pub type Value = Vec<i64>;

/// The value that an operation writes, if it is unique.
pub fn value_of(call: &Call) -> Option<Value> {
    match *call {
        Call::Insert { key, element } | Call::Enqueue { key, element } => {
            Some(vec![key.into(), element])
        }
        Call::Append { key, message } => {
            Some([key, message.sender, message.sequence].map(i64::from).into())
        }
        _ => None,
    }
}

/// Where a request has the key by which a dependency recognizes its repetitions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum IdempotencyKey {
    /// In this header.
    Header(String),
    /// In this field of a JSON body, such as `notification.event_id`.
    Json(String),
}

/// A request. If its protocol is not HTTP, it is the data that the caller sent before the next answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DependencyCall {
    /// The name of the dependency.
    pub to: String,
    /// Its start.
    pub at: Time,
    /// When the caller got its answer, or the call ended without one.
    pub ended: Time,
    /// Its protocol.
    pub protocol: Protocol,
    /// The IDs of the rules of faults that have affected it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<u32>,
    /// The IDs of the rules that need HTTP, and so could not affect it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_rules: Vec<u32>,
    /// What the caller got.
    pub answer: Answer,
    /// What the dependency did.
    pub acceptance: Acceptance,
    /// How long the answer told the caller to wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<Duration>,
    /// The drill's values in it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<Value>,
    /// How often its body has the start of the drill's values.
    pub marks: u32,
    /// The paths of checks that select it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// Whether a part of it could not be searched for them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
    /// A hash of its idempotency key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    /// A hash of its method, its path and its body.
    pub hash: u64,
}

impl DependencyCall {
    /// Whether the dependency has accepted it, but the caller does not know that.
    pub fn has_lost_answer(&self) -> bool {
        self.acceptance == Acceptance::Yes && !self.answer.is_success()
    }
}

/// The protocol of a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Protocol {
    /// HTTP/1, HTTP/2 or gRPC in clear text.
    #[default]
    Http,
    /// Any protocol inside TLS.
    Tls,
    /// Another one.
    Other,
}

/// What a caller got.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Answer {
    /// Nothing: the caller gave up, or its connection ended.
    #[default]
    None,
    /// This status of HTTP.
    Status(u16),
    /// This status of gRPC.
    Grpc(u8),
}

impl Answer {
    /// Whether it reports a success.
    pub fn is_success(self) -> bool {
        matches!(self, Answer::Status(200..300) | Answer::Grpc(0))
    }
}

/// Whether a dependency has accepted a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Acceptance {
    /// The call did not reach it, or it answered with an error.
    #[default]
    No,
    /// The call was sent, and no answer came.
    Unknown,
    /// It answered with a success, even if the caller did not get that.
    Yes,
}

/// What was seen at one caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum CallFact {
    /// A call.
    Call(DependencyCall),
    /// firedrill has reset this `count` of open connections or streams `to` a dependency, to affect or to see them.
    Reset { to: String, at: Time, count: u32 },
    /// Calls between these times may be missing.
    Gap { from: Time, until: Time },
    /// A proxy of firedrill has broken or delayed a connection, although no fault asked for that.
    ProxyError { at: Time, error: ProxyError },
    /// The caller has opened a connection `to` a dependency. With `has_data`, it is known to carry neither HTTP nor
    /// HTTPS.
    Connection { to: String, at: Time, has_data: bool },
    /// A connection `to` a dependency has failed, because firedrill could not decrypt it.
    NotDecrypted { to: String, at: Time, cause: DecryptionError },
    /// The caller has named this `host`, which is no dependency, but has the port and the domain of the one in `to`.
    SimilarHost { to: String, host: String },
}

/// Why a proxy could not decrypt a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DecryptionError {
    /// The caller does not accept the proxy's certificate.
    CertificateRefused,
    /// The host needs a certificate of the caller, whose key the proxy does not have.
    ClientCertificate,
    /// The proxy does not accept the host's certificate, for this reason.
    HostNotVerified(String),
    /// The proxy has no version or cipher of TLS in common with one end, as this message says.
    Incompatible(String),
}

/// An error that a proxy has caused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ProxyError {
    /// It could not open another file.
    NoFiles,
    /// It had accepted a connection that the server refused, and so had to reset it.
    LateRefusal,
    /// It could not read a message, and reset its connection.
    Unreadable,
    /// It could not decrypt a connection.
    NotDecrypted,
}

impl CallFact {
    /// Moves its times to the drill's clock, which shows `now` when their own clock has this `age`.
    pub fn shift(&mut self, now: Time, age: Duration) {
        let times = match self {
            CallFact::Call(call) => vec![&mut call.at, &mut call.ended],
            CallFact::Reset { at, .. }
            | CallFact::ProxyError { at, .. }
            | CallFact::Connection { at, .. }
            | CallFact::NotDecrypted { at, .. } => vec![at],
            CallFact::Gap { from, until } => vec![from, until],
            CallFact::SimilarHost { .. } => vec![],
        };
        times.into_iter().for_each(|time| *time = now + time.since(Time::ZERO) - age);
    }
}

/// A line of the record about calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum CallObservation {
    /// All calls `to` this dependency are recorded, with this `key`.
    Watch { to: String, key: Option<IdempotencyKey> },
    /// The `fault` at this position of the plan is the `rule` with this ID, for the calls `to` a dependency.
    Rule { fault: u32, rule: u32, to: String },
    /// The fault at this position of the plan makes calls slow, and does not let them fail.
    Slow(u32),
    /// The name by which callers get `to` a dependency is not found while these `nodes` are down.
    Names { to: String, nodes: Vec<NodeId> },
    /// What was seen at a `node`.
    Facts { node: NodeId, facts: Vec<CallFact> },
    /// The observation ends at this time.
    End(Time),
}

/// All that a run has recorded about calls.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Calls {
    /// The dependencies whose calls were all recorded, each with the place of its idempotency key.
    pub watches: BTreeMap<String, Option<IdempotencyKey>>,
    /// The rule and the dependency of each fault `dependency`, by its position in the plan.
    pub rules: BTreeMap<u32, (u32, String)>,
    /// Those of these faults that make calls slow, and do not let them fail.
    pub slow_faults: BTreeSet<u32>,
    /// The nodes of each dependency whose names are not found while they are down.
    pub named_nodes: BTreeMap<String, Vec<NodeId>>,
    /// The facts, each with its caller.
    pub facts: Vec<(NodeId, CallFact)>,
    /// The end of the observation. `None`: the drill ended early.
    pub ended: Option<Time>,
}

impl Calls {
    /// Adds a line.
    pub fn add(&mut self, observation: CallObservation) {
        match observation {
            CallObservation::Watch { to, key } => drop(self.watches.insert(to, key)),
            CallObservation::Rule { fault, rule, to } => drop(self.rules.insert(fault, (rule, to))),
            CallObservation::Slow(fault) => drop(self.slow_faults.insert(fault)),
            CallObservation::Names { to, nodes } => drop(self.named_nodes.insert(to, nodes)),
            CallObservation::Facts { node, facts } => {
                self.facts.extend(facts.into_iter().map(|fact| (node.clone(), fact)));
            }
            CallObservation::End(at) => self.ended = Some(at),
        }
    }

    /// The calls to a dependency with their callers, in the order of their starts.
    pub fn to(&self, name: &str) -> Vec<(&NodeId, &DependencyCall)> {
        let all = self.facts.iter().filter_map(|(node, fact)| match fact {
            CallFact::Call(call) if call.to == name => Some((node, call)),
            _ => None,
        });
        let mut all: Vec<_> = all.into_iter().collect();
        all.sort_by_key(|(_, call)| call.at);
        all
    }

    /// When connections to a dependency were opened, in order. `None`: none is known to carry another protocol than
    /// HTTP.
    pub fn connections(&self, name: &str) -> Option<Vec<Time>> {
        let mut times = vec![];
        let mut is_other_protocol = false;
        for (_, fact) in &self.facts {
            if let CallFact::Connection { to, at, has_data } = fact
                && to == name
            {
                times.push(*at);
                is_other_protocol |= has_data;
            }
        }
        times.sort();
        is_other_protocol.then_some(times)
    }

    /// A host that was called, and may be meant by a dependency.
    pub fn similar_host(&self, name: &str) -> Option<&str> {
        self.facts.iter().find_map(|(_, fact)| match fact {
            CallFact::SimilarHost { to, host } if to == name => Some(host.as_str()),
            _ => None,
        })
    }

    /// How many connections to a dependency firedrill has reset between two times.
    pub fn resets(&self, name: &str, from: Time, until: Time) -> usize {
        let counts = self.facts.iter().map(|(_, fact)| match fact {
            CallFact::Reset { to, at, count } if to == name && (from..=until).contains(at) => {
                *count as usize
            }
            _ => 0,
        });
        counts.sum()
    }

    /// The errors that proxies have caused, in the order of their times.
    pub fn proxy_errors(&self) -> Vec<(Time, ProxyError)> {
        let mut all: Vec<_> = self
            .facts
            .iter()
            .filter_map(|(_, fact)| match fact {
                CallFact::ProxyError { at, error } => Some((*at, *error)),
                CallFact::NotDecrypted { at, .. } => Some((*at, ProxyError::NotDecrypted)),
                _ => None,
            })
            .collect();
        all.sort_by_key(|(at, _)| *at);
        all
    }

    /// A node whose calls may be missing at some time between these two.
    pub fn gap(&self, start: Time, end: Time) -> Option<&NodeId> {
        let overlaps = |fact: &CallFact| match fact {
            CallFact::Gap { from, until } => *from <= end && *until >= start,
            _ => false,
        };
        self.facts.iter().find(|(_, fact)| overlaps(fact)).map(|(node, _)| node)
    }
}
