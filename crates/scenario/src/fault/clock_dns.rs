//! Faults of clocks and DNS.

use std::collections::BTreeMap;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::nodes::Nodes;
use super::resources::PerNodeFault;
use crate::error::ValueError;
use firedrill_core::condition::{ClockSkew, Condition, Dns, NamePattern, Resolution};

/// Shift the clock that a node's processes read. Monotonic clocks are not affected, as with Chaos Mesh's `TimeChaos`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawClockFault", into = "RawClockFault")]
pub struct ClockFault {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Offset from the real time.
    pub offset: ClockSkew,
}

/// Shift the clock that a node's processes read.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "ClockFault", deny_unknown_fields)]
struct RawClockFault {
    /// The affected nodes.
    nodes: Nodes,
    /// Offset from the real time, such as -10m or +1h.
    offset: ClockSkew,
}

impl TryFrom<RawClockFault> for ClockFault {
    type Error = ValueError;
    fn try_from(raw: RawClockFault) -> Result<Self, ValueError> {
        if raw.offset.is_none() {
            Err(ValueError::ZeroOffset)
        } else {
            Ok(ClockFault { nodes: raw.nodes, offset: raw.offset })
        }
    }
}

impl From<ClockFault> for RawClockFault {
    fn from(spec: ClockFault) -> Self {
        RawClockFault { nodes: spec.nodes, offset: spec.offset }
    }
}

/// Break a node's DNS lookups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawDnsFault", into = "RawDnsFault")]
pub struct DnsFault {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The affected host names.
    pub names: Vec<NamePattern>,
    /// The result of a lookup.
    pub resolution: Resolution,
}

/// Break a node's DNS lookups.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "DnsFault", deny_unknown_fields)]
struct RawDnsFault {
    /// The affected nodes.
    nodes: Nodes,
    /// The affected host names: all (`*`), all subdomains of one (`*.example.com`), or one (`db.example.com`). Other
    /// names resolve normally. Default: ['*'].
    #[serde(default = "all_names")]
    names: Vec<NamePattern>,
    /// The result of a lookup.
    answer: Answer,
    /// With `answer: wrong`: the address to return. Default: 192.0.2.1, which is reserved for documentation (RFC
    /// 5737).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
}

/// The result of a DNS lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Answer {
    /// The lookup fails (SERVFAIL).
    Error,
    /// The name does not exist (NXDOMAIN). Resolvers may cache that for 30s.
    NotFound,
    /// The lookup gets no response.
    Silence,
    /// The lookup returns a wrong address.
    Wrong,
}

fn all_names() -> Vec<NamePattern> {
    vec![NamePattern::all()]
}

const DOCUMENTATION_ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

impl TryFrom<RawDnsFault> for DnsFault {
    type Error = ValueError;
    fn try_from(raw: RawDnsFault) -> Result<Self, ValueError> {
        let RawDnsFault { nodes, names, answer, address } = raw;
        if names.is_empty() {
            return Err(ValueError::NoDnsNames);
        }
        let resolution = match (answer, address) {
            (Answer::Error, None) => Resolution::Error,
            (Answer::NotFound, None) => Resolution::NotFound,
            (Answer::Silence, None) => Resolution::Silence,
            (Answer::Wrong, address) => Resolution::Wrong(address.unwrap_or(DOCUMENTATION_ADDRESS)),
            (_, Some(_)) => return Err(ValueError::UnusedDnsAddress),
        };
        Ok(DnsFault { nodes, names, resolution })
    }
}

impl From<DnsFault> for RawDnsFault {
    fn from(spec: DnsFault) -> Self {
        let (answer, address) = match spec.resolution {
            Resolution::Error => (Answer::Error, None),
            Resolution::NotFound => (Answer::NotFound, None),
            Resolution::Silence => (Answer::Silence, None),
            Resolution::Wrong(address) => (Answer::Wrong, Some(address)),
        };
        RawDnsFault { nodes: spec.nodes, names: spec.names, answer, address }
    }
}

impl PerNodeFault for ClockFault {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        format!("skew the clock of {nodes} by {}", self.offset)
    }
    fn condition(&self) -> Condition {
        Condition { clock: self.offset, ..Condition::default() }
    }
}

impl PerNodeFault for DnsFault {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        let outcome = match self.resolution {
            Resolution::Error => "fail".to_string(),
            Resolution::NotFound => "find nothing".to_string(),
            Resolution::Silence => "time out".to_string(),
            Resolution::Wrong(address) => format!("resolve to {address}"),
        };
        let names: Vec<&str> = self.names.iter().map(NamePattern::as_str).collect();
        match names[..] {
            ["*"] => format!("make all DNS lookups of {nodes} {outcome}"),
            _ => format!("make DNS lookups of {} by {nodes} {outcome}", names.join(", ")),
        }
    }
    fn condition(&self) -> Condition {
        let names = self.names.iter().map(|name| (name.clone(), self.resolution));
        let dns = Dns { names: names.into_iter().collect::<BTreeMap<_, _>>() };
        Condition { dns, ..Condition::default() }
    }
}
