//! The fault `dependency`. It changes the callers, and leaves the dependency as it is.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{At, Effect, Nodes, Selector, names};
use crate::Dependency;
use crate::error::{DependencyError as Invalid, FaultError};
use firedrill_core::condition::{self, CallAction, CallFault, Calls, Condition, Response, Server};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::{Ratio, Span};

/// The names of gRPC's codes, from 1.
const GRPC_CODES: &str = "CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND \
    ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE \
    UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED";

/// Delay the calls to a dependency, or let them fail. The application needs no change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DependencyFault {
    /// A name in `dependencies`, or HOST:PORT, or GROUP:PORT.
    pub to: At<String>,
    /// The callers. Default: all nodes that are not the dependency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Nodes>,
    /// Delay each answer. Also works with `status` and `grpc_status`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Span>,
    /// Hold each call until the heal. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hang: bool,
    /// Reset the connection of each call. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reset: bool,
    /// `answer`: forward each call, and drop its answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lose: Option<Lost>,
    /// Answer with this status of HTTP, and do not forward the call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The same for gRPC: a number, or a name such as UNAVAILABLE.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grpc_status: Option<GrpcStatus>,
    /// The headers of that answer, such as {Retry-After: 5}.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The body of the answer with `status`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Only the requests with this method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Only the requests for this path and those below it. With `*` at its end, all paths that begin so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Only this share of the requests, at random. Outside HTTP, a share of the connections. Default: 100%.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Ratio>,
}

/// The part of a call that gets lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Lost {
    /// The dependency does the work, and the caller does not learn that.
    Answer,
}

/// A status of gRPC.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a number, or a name such as UNAVAILABLE")]
pub enum GrpcStatus {
    /// Its number.
    Number(u64),
    /// Its name.
    Name(String),
}

impl GrpcStatus {
    fn text(&self) -> String {
        match self {
            GrpcStatus::Number(number) => number.to_string(),
            GrpcStatus::Name(name) => name.to_ascii_uppercase().replace('-', "_"),
        }
    }

    fn code(&self) -> Result<u8, Invalid> {
        let text = self.text();
        let mut all = (1..).zip(GRPC_CODES.split_whitespace());
        let found = all.find(|(code, name): &(u8, _)| text == *name || text == code.to_string());
        found.map(|(code, _)| code).ok_or(Invalid::InvalidGrpcStatus(text))
    }
}

/// Whether a text can be a method, or the name of a header.
fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// Whether an answer can have this header. The headers that frame its body cannot be chosen.
fn is_valid_header(name: &str, value: &str) -> bool {
    let is_framing =
        ["content-length", "transfer-encoding"].contains(&name.to_ascii_lowercase().as_str());
    is_token(name) && !is_framing && !value.contains(char::is_control)
}

impl DependencyFault {
    fn action(&self) -> Result<CallAction, Invalid> {
        let response = |status, grpc_status| {
            let headers = self.headers.clone();
            let body = self.body.clone().unwrap_or_default();
            CallAction::Answer(Response { status, grpc_status, headers, body })
        };
        let grpc = self.grpc_status.as_ref().map(GrpcStatus::code).transpose()?;
        let mut all = [
            self.hang.then_some(("hang", CallAction::Hang)),
            self.reset.then_some(("reset", CallAction::Reset)),
            self.lose.map(|_| ("lose", CallAction::LoseAnswer)),
            self.status.map(|status| ("status", response(status, None))),
            grpc.map(|code| ("grpc_status", response(200, Some(code)))),
        ]
        .into_iter()
        .flatten();
        match (all.next(), all.next(), self.latency) {
            (Some((one, _)), Some((other, _)), _) => Err(Invalid::TwoActions(one, other)),
            (Some((_, answer @ CallAction::Answer(_))), ..) | (Some((_, answer)), _, None) => {
                Ok(answer)
            }
            (Some((name, _)), ..) => Err(Invalid::TwoActions("latency", name)),
            (None, _, latency) => latency.map(|_| CallAction::Pass).ok_or(Invalid::NoAction),
        }
    }

    /// The first error in the values of its fields.
    fn error(&self) -> Option<Invalid> {
        let has_zero_latency = self.latency.is_some_and(|latency| latency.0.is_zero());
        if has_zero_latency || self.share == Some(Ratio::NONE) {
            return Some(Invalid::NoEffect);
        }
        if let Some(status) = self.status
            && !(200..600).contains(&status)
        {
            return Some(Invalid::InvalidStatus(status));
        }
        let has_answer = self.status.is_some() || self.grpc_status.is_some();
        if !self.headers.is_empty() && !has_answer {
            return Some(Invalid::Needs("headers", "status"));
        }
        if self.body.is_some() && self.status.is_none() {
            return Some(Invalid::Needs("body", "status"));
        }
        for (name, value) in &self.headers {
            if !is_valid_header(name, value) {
                return Some(Invalid::InvalidHeader(name.clone()));
            }
        }
        if let Some(method) = &self.method
            && !is_token(method)
        {
            return Some(Invalid::InvalidMethod(method.clone()));
        }
        Invalid::of_path(self.path.as_ref())
    }

    pub(super) fn describe(&self, callers: Option<String>) -> String {
        let share = self.share.map(|share| format!("{share} of ")).unwrap_or_default();
        let method = self.method.as_ref().map(|method| format!("{method} ")).unwrap_or_default();
        let callers = callers.map(|nodes| format!(" from {nodes}")).unwrap_or_default();
        let path = self.path.as_ref().map(|path| format!(" {path}")).unwrap_or_default();
        let calls = format!("{share}the {method}calls{callers} to {}{path}", self.to);
        let status = self.status.map(|status| status.to_string());
        let status =
            status.or(self.grpc_status.as_ref().map(|code| format!("gRPC status {}", code.text())));
        match (status, self.latency) {
            (Some(status), Some(latency)) => {
                format!("answer {calls} with {status} after {latency}")
            }
            (Some(status), None) => format!("answer {calls} with {status}"),
            (None, Some(latency)) => format!("delay {calls} by {latency}"),
            _ if self.hang => format!("hold {calls}"),
            _ if self.reset => format!("reset {calls}"),
            _ => format!("lose the answers to {calls}"),
        }
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let action =
            self.error().map_or_else(|| self.action(), Err).map_err(FaultError::Dependency)?;
        let (to, has_tls, mut callers) = selector.dependency(&self.to)?;
        let method = self.method.clone();
        let path = self.path.clone();
        let share = self.share.filter(|share| share.fraction() < 1.0);
        let fault = CallFault { to, method, path, share, latency: self.latency, action };
        if has_tls && fault.needs_http() {
            let is_answer = matches!(fault.action, CallAction::Answer(_));
            let what = if is_answer { "a status" } else { "`method` and `path`" };
            return Err(FaultError::Dependency(Invalid::Encrypted {
                name: self.to.value.clone(),
                what,
            }));
        }
        if let Some(nodes) = &self.from
            && !callers.is_empty()
        {
            let chosen = selector.choose_among(nodes, &callers)?;
            callers.retain(|node| chosen.contains(node));
        }
        if callers.is_empty() {
            return Err(FaultError::Dependency(Invalid::NoCaller(self.to.value.clone())));
        }
        let calls = Calls { faults: [fault].into(), ..Calls::default() };
        let condition = Condition { calls, ..Condition::default() };
        Ok(Effect {
            what: self.describe(self.from.as_ref().map(|_| names(selector.inventory, &callers))),
            victims: vec![],
            conditions: callers.into_iter().map(|node| (node, condition.clone())).collect(),
        })
    }
}

impl Selector<'_> {
    /// The dependency with this name or address, whether it has TLS, and the nodes that may call it.
    pub(crate) fn dependency(
        &self,
        name: &At<String>,
    ) -> Result<(condition::Dependency, bool, Vec<NodeId>), FaultError> {
        let listed = self.dependencies.get(name.as_str()).map(|found| found.value.clone());
        let found = listed
            .or_else(|| Dependency::from_address(name, |group| self.groups.contains_key(group)));
        let known = || self.dependencies.keys().cloned().collect();
        let found =
            found.ok_or_else(|| super::selection::unknown_name("dependency", name, known()))?;
        let own =
            found.group.as_ref().map(|group| self.group(group)).transpose()?.unwrap_or_default();
        let callers = self.inventory.ids().filter(|node| !own.contains(node)).cloned().collect();
        let server =
            found.host.clone().map_or(Server::Nodes(own.into_iter().collect()), Server::Host);
        let has_tls = found.has_tls();
        Ok((
            condition::Dependency { name: name.value.clone(), server, port: found.port },
            has_tls,
            callers,
        ))
    }
}
