//! What happens to the calls that a node makes to its dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Port;
use super::decryption::Decryption;
use firedrill_record::history::calls::IdempotencyKey;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::{Ratio, Span};

/// The rules for a node's calls. The default is none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Calls {
    /// The faults. If several match a call, it gets the longest latency and the strongest action.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub faults: BTreeSet<CallFault>,
    /// The dependencies whose calls are all recorded. That is no fault.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub watches: BTreeSet<Watch>,
    /// The dependencies whose calls pass the proxy unchanged, so that a later fault finds their connections there.
    /// Agents get them as routes.
    #[serde(skip)]
    pub proxied: BTreeSet<Dependency>,
    /// The certificates of the drill. Without another rule, they change nothing. No file may get them.
    #[serde(skip)]
    pub decryption: Option<Arc<Decryption>>,
}

/// A service that nodes call.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dependency {
    /// Its name in the scenario.
    pub name: String,
    /// Where it runs.
    pub server: Server,
    /// Its port. `None`: the first one of local nodes.
    pub port: Option<Port>,
}

/// Where a dependency runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Server {
    /// At this host name or address.
    Host(String),
    /// On these nodes.
    Nodes(BTreeSet<NodeId>),
}

/// A fault of the calls to a dependency.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallFault {
    /// The dependency.
    pub to: Dependency,
    /// Only the requests with this method.
    pub method: Option<String>,
    /// Only those with this path, or one below it.
    pub path: Option<String>,
    /// Only this share of them, at random. Outside HTTP, a share of the connections.
    pub share: Option<Ratio>,
    /// The delay of each answer.
    pub latency: Option<Span>,
    /// What else happens to a call.
    pub action: CallAction,
}

/// What happens to a call, from the weakest fault to the strongest.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallAction {
    /// It is forwarded, and so is its answer.
    #[default]
    Pass,
    /// It is forwarded, and its answer is dropped.
    LoseAnswer,
    /// It gets this answer, and is not forwarded.
    Answer(Response),
    /// Its connection is reset, and it is not forwarded.
    Reset,
    /// It waits for the heal.
    Hang,
}

/// An answer in place of that of a dependency.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Response {
    /// The status of HTTP.
    pub status: u16,
    /// The status of gRPC. With it, the fault matches only such calls.
    pub grpc_status: Option<u8>,
    /// The headers.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
}

/// What to record of the calls to a dependency.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Watch {
    /// The dependency.
    pub to: Dependency,
    /// The text with which the drill's values begin.
    pub mark: String,
    /// Where the calls have their idempotency key.
    pub key: Option<IdempotencyKey>,
    /// The paths by which checks select calls.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub paths: BTreeSet<String>,
}

impl Calls {
    /// Returns true if there is no rule.
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty() && self.watches.is_empty() && self.proxied.is_empty()
    }

    /// The dependencies of its rules.
    pub fn dependencies(&self) -> BTreeSet<&Dependency> {
        let watched = self.watches.iter().map(|watch| &watch.to);
        self.faults.iter().map(|fault| &fault.to).chain(watched).chain(&self.proxied).collect()
    }

    /// The same dependencies in the proxy, which neither changes nor records their calls.
    #[must_use]
    pub fn without_rules(&self) -> Calls {
        let proxied = self.dependencies().into_iter().cloned().collect();
        Calls { proxied, decryption: self.decryption.clone(), ..Calls::default() }
    }

    /// Why a target whose ports have fixed numbers cannot apply them.
    pub fn missing_number(&self) -> Option<String> {
        let name = &self.dependencies().into_iter().find(|to| to.port_number().is_none())?.name;
        Some(format!("dependency `{name}` needs the number of its port, such as `port: 8080`"))
    }

    /// Combines the rules of both sides.
    #[must_use]
    pub fn join(mut self, mut other: Calls) -> Calls {
        self.faults.append(&mut other.faults);
        self.watches.append(&mut other.watches);
        self.proxied.append(&mut other.proxied);
        self.decryption = self.decryption.or(other.decryption);
        self
    }
}

impl Dependency {
    /// The number of its port, if it has one.
    pub fn port_number(&self) -> Option<u16> {
        match self.port {
            Some(Port::Number(number)) => Some(number.get()),
            _ => None,
        }
    }
}

impl CallFault {
    /// Identifies it in the record: FNV-1a of its JSON.
    pub fn id(&self) -> u32 {
        let bytes = serde_json::to_vec(self).unwrap_or_default();
        bytes
            .iter()
            .fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
    }

    /// Whether it spares some requests.
    pub fn is_selective(&self) -> bool {
        self.method.is_some() || self.path.is_some() || self.share.is_some()
    }

    /// Whether it works only on requests that firedrill can read.
    pub fn needs_http(&self) -> bool {
        self.method.is_some() || self.path.is_some() || matches!(self.action, CallAction::Answer(_))
    }
}
