//! The options of the `http` client: where the service is, and which requests to send.

mod for_each;
mod login;
mod messages;
mod operations;
mod results;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::place::{At, Place};
use crate::error::{HeaderError, OperationError, RuleError, ValueError};
use crate::values::bounds;
use crate::values::json::Json;
use crate::values::status::StatusCodes;
use crate::values::tls::TlsOptions;
use firedrill_core::secret::Secret;
use firedrill_text::quantity::Span;

pub use for_each::ForEach;
pub use login::Login;
pub use messages::{Condition, Frames, JsonPath, Receive, Reply, WebsocketClient};
pub(crate) use operations::is_only_placeholder;
pub use operations::operation_names;
pub use results::{NextPage, Selector};

/// An HTTP service with one common address, or with an address for each node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpClient {
    /// The common URL of the service, such as `http://web.shop/cart`. `{key}` is replaced with a number below `keys`.
    /// With `http://{address}/` or `http://{address.PORT}/`, firedrill acts as the load balancer of the nodes.
    /// Default: the nodes.
    #[serde(default, deserialize_with = "bounds::url")]
    pub url: Option<At<Secret>>,
    /// The path to request, with `{key}` as in `url`, to which it is appended. Default: /.
    #[serde(default, deserialize_with = "bounds::path")]
    pub path: Option<At<String>>,
    /// The name of the nodes' port. Default: `client`, or else the first port.
    #[serde(default)]
    pub port: Option<String>,
    /// Whether each operation opens a new connection. Default: `new` with a common `url` and on Kubernetes, but at most
    /// 250 connections a second, or 10 through the API server. Otherwise `keep`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Connections>,
    /// The headers of all requests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, At<Secret>>,
    /// The request, or the list of requests, with which each worker logs in before its first request, and again after
    /// a status 401 or a redirect to the login. Each worker keeps its own cookies, and the values that it captures.
    #[serde(default, skip_serializing_if = "Login::is_empty")]
    pub login: Login<HttpRequest>,
    /// Whether about one new user per second logs in, so that faults of the login show. Default: `false`, because
    /// logins are costly and often limited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_logins: Option<At<bool>>,
    /// The number of users. Each worker and subscriber is one of them, and `{user}` is its number from 0. 1 to 10000.
    /// Default with `conversations: direct`: `keys` recipients and 50 senders.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "bounds::optional_integer::<_, 1, 10000>"
    )]
    #[schemars(range(min = 1, max = 10000))]
    pub users: Option<u32>,
    /// The requests to send, instead of a GET of `path` or `url`. Their paths are appended to `url`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<At<HttpRequest>>,
    /// The request for each call of a data model (docs/http.md). set: `insert`, and `elements` or `lookup`. register:
    /// `write`, `read`, optionally `cas`. counter: `add`, `total`. log: `append`, `read-log`. queue: `enqueue`,
    /// `dequeue`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub operations: BTreeMap<String, At<HttpRequest>>,
    /// For the model `messages`: the request that publishes `{value}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish: Option<Box<At<HttpRequest>>>,
    /// For the model `messages`: the request that subscribes. Its answer is a stream of server-sent events or JSON
    /// lines, or else it is repeated as a poll. `{cursor}` is that of the last message, and empty at first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscribe: Option<Box<At<HttpRequest>>>,
    /// For the model `messages`: the request that reads the stored messages of a channel, at the end and after a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<Box<At<HttpRequest>>>,
    /// For the model `messages`: where an event or an answer has messages. Default: anywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receive: Option<At<Receive>>,
    /// For the model `messages`: the events or answers that announce a gap. Default: none, so that all gaps are silent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<At<Condition>>,
    /// How long the answer to a long poll may take. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub poll_timeout: Option<At<Span>>,
    /// The frames of the client `websocket`.
    #[serde(skip)]
    pub frames: Option<Frames>,
    /// Whether the workload has `conversations: direct`.
    #[serde(skip)]
    pub is_direct: bool,
    /// The requests to send before the load, in order. They can `capture` values for later requests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prepare: Vec<At<HttpRequest>>,
    /// The requests to send at the end, in order, unless the drill failed or `keep` is set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cleanup: Vec<At<HttpRequest>>,
    /// How long reads may miss an acknowledged write, because they come from replicas or caches. Default: not at all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visible_within: Option<At<Span>>,
    /// `true`: always use HTTP/2, also without TLS (h2c). `false`: never. Default: if the server offers it with TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http2: Option<bool>,
    /// The status codes that count as success, such as `200`, `2xx`, `200-399`, or a list of them. If they include
    /// redirects, redirects are not followed. Default: 2xx.
    #[serde(default)]
    pub status: StatusCodes,
    /// How to verify the service and log in with a certificate. Without `url`, this also switches from http to https.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,
}

/// When clients open a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Connections {
    /// For each operation, like users who keep arriving.
    New,
    /// Only after their connection broke, like a connection pool.
    Keep,
}

/// A request: a method with its path, and what to send and to expect. In all texts, `{id}` and `{uuid}` are
/// unique for each operation, and `{key}` is a number below `keys`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpRequest {
    /// In `requests`: the name in reports and checks. Default: the method and the path, such as `GET /cart`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<At<String>>,
    /// The path of a GET request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub get: Option<At<String>>,
    /// The path of a HEAD request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub head: Option<At<String>>,
    /// The path of a POST request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub post: Option<At<String>>,
    /// The path of a PUT request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub put: Option<At<String>>,
    /// The path of a PATCH request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patch: Option<At<String>>,
    /// The path of a DELETE request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<At<String>>,
    /// The URL of the service that gets this request, instead of the client's. The path is appended to it.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "bounds::url")]
    pub url: Option<At<Secret>>,
    /// The group whose members get this request, at the group's port. Default: that of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
    /// How often to send this request in relation to the others. 1 to 1000000. Default: 1.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "bounds::optional_integer::<_, 1, 1000000>"
    )]
    #[schemars(range(min = 1, max = 1000000))]
    pub weight: Option<u32>,
    /// Headers of this request. They replace those of all requests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, At<Secret>>,
    /// The body as JSON. `{env: NAME}` and `{file: PATH}` are secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub json: Option<At<Json>>,
    /// The body as the fields of an HTML form.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub form: Option<At<BTreeMap<String, At<Secret>>>>,
    /// The body as a line of text, or from `{file: PATH}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<At<Secret>>,
    /// The status codes that count as success, instead of those of the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<StatusCodes>,
    /// A text that the answer must contain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contains: Option<At<String>>,
    /// In `prepare`, `login`, `insert` and `grant`: values of the answer, by the names of their placeholders in later
    /// requests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capture: BTreeMap<String, At<Selector>>,
    /// In `prepare` and `cleanup`: send the request for each `key`, each `user`, or `[key, user]`. Default: once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_each: Option<ForEach>,
    /// In `read`, `lookup`, `total` and `dequeue`: where the answer has the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Selector>,
    /// In `elements`, `read-log` and `history`: where the answer has the values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<Selector>,
    /// In `append`: where the answer has the id of the message, a number that grows within a log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Selector>,
    /// In `cas`: where the answer says `true` or `false`. Default: the status decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub swapped: Option<Selector>,
    /// In `elements`, `read-log` and `history`: how to get the next page. Default: there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<NextPage>,
    /// In `subscribe`: the time from the start of one poll to the next. Default: at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<Span>,
    /// In reads and `dequeue`: the status codes that mean that there is no value. Default: 204 and 404, and in
    /// `lookup` also 202 and 410.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_found: Option<StatusCodes>,
    /// In `cas`: the status codes that mean that the register has another value. Default: 409 and 412.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mismatch: Option<StatusCodes>,
    /// In `use`: the status codes that mean that the credential is refused. Default: 302, 303, 307, 401 and 403.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied: Option<StatusCodes>,
    /// In `operations`: the status codes that mean that the operation did not happen, in addition to 4xx except
    /// 408 and 499.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail: Option<StatusCodes>,
    /// In writes: the status codes that leave the outcome unknown, in addition to all that are not in `fail`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown: Option<StatusCodes>,
    /// In `publish` of the client `websocket`: the frame to send instead of a request; a text, or a value as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frame: Option<At<Json>>,
    /// With `frame`: the answers that acknowledge the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ack: Option<At<Condition>>,
    /// The answers that refuse the request, whatever their status. A refused write must never take effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<At<Condition>>,
}

/// How clients reach the nodes of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeAccess<'a> {
    /// The name of the port. `None`: `client`, or else the first port.
    pub port: Option<&'a str>,
    /// Whether they use TLS.
    pub is_https: bool,
    /// The beginning of all paths.
    pub prefix: &'a str,
}

/// The errors in the options, each with its position.
type Errors = Vec<(Place, RuleError)>;

impl HttpClient {
    /// How clients reach the nodes. `None`: all clients use `url`.
    pub fn node_access(&self) -> Option<NodeAccess<'_>> {
        let Some(url) = &self.url else {
            let port = self.port.as_deref();
            let is_https = self.tls.is_some();
            return Some(NodeAccess { port, is_https, prefix: "" });
        };
        let (scheme, host, prefix) = split_url(literal_text(url)?)?;
        let port = match host.strip_prefix("{address")?.strip_suffix('}')? {
            "" => self.port.as_deref(),
            port => Some(port.strip_prefix('.')?),
        };
        let prefix = if self.frames.is_some() { "" } else { prefix };
        Some(NodeAccess { port, is_https: matches!(scheme, "https" | "wss"), prefix })
    }

    /// The errors that involve several fields, or the characters in a field.
    pub(crate) fn validate(&self) -> Errors {
        let mut errors = vec![];
        headers(&self.headers, &mut errors);
        if let (Some(path), false) = (&self.path, self.requests.is_empty()) {
            errors.push((path.place, RuleError::PathWithRequests { path: path.value.clone() }));
        }
        if let Some(url) = &self.url {
            errors.extend(
                self.url_error(literal_text(url).unwrap_or_default())
                    .map(|error| (url.place, error)),
            );
        }
        if let Some(At { value: true, place }) = self.new_logins
            && (self.login.is_empty() || self.publish.is_some())
        {
            errors.push((place, RuleError::NewLoginsWithoutLogin));
        }
        for login in self.login.steps.iter().filter(|login| login.weight.is_some()) {
            errors.push((login.place, RuleError::LoginWithWeight));
        }
        for (path, request) in self.all_requests() {
            let may_be_url = ["operations.lookup", "operations.remove"].contains(&path.as_str());
            request.validate(request.place, may_be_url, &self.headers, &mut errors);
        }
        for (i, request) in self.requests.iter().enumerate() {
            if let Some(name) = &request.name
                && self.requests[..i].iter().any(|other| other.name() == name.value)
            {
                errors.push((name.place, OperationError::DuplicateName(name.value.clone()).into()));
            }
        }
        self.validate_roles(&mut errors);
        errors
    }

    /// Whether `url` is only the beginning, to which requests append their paths.
    pub fn appends_paths(&self) -> bool {
        !self.requests.is_empty() || self.path.is_some() || self.has_run()
    }

    fn url_error(&self, url: &str) -> Option<RuleError> {
        let (_, host, path) = split_url(url)?;
        if host.contains("{address") && self.node_access().is_none() {
            return Some(RuleError::InvalidNodeAddress);
        }
        if host.starts_with("{address.") && self.port.is_some() {
            return Some(RuleError::TwoPorts);
        }
        if path.contains(['?', '#']) && self.appends_paths() && self.frames.is_none() {
            return Some(RuleError::QueryWithRequests);
        }
        None
    }
}

/// The text of a value that is no reference.
fn literal_text(secret: &Secret) -> Option<&str> {
    if secret.reference().is_some() {
        return None;
    }
    secret.reveal()
}

/// The scheme, the host with its port, and the rest of a URL.
pub fn split_url(url: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = url.split_once("://")?;
    let (host, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    Some((scheme, host, path))
}

impl HttpRequest {
    fn paths(&self) -> impl Iterator<Item = (&'static str, &At<String>)> {
        let all = [
            ("GET", &self.get),
            ("HEAD", &self.head),
            ("POST", &self.post),
            ("PUT", &self.put),
            ("PATCH", &self.patch),
            ("DELETE", &self.delete),
        ];
        all.into_iter().filter_map(|(method, path)| Some((method, path.as_ref()?)))
    }

    /// The method and the path. A valid request has both.
    pub fn target(&self) -> (&'static str, &str) {
        self.paths().next().map_or(("GET", "/"), |(method, path)| (method, &path.value))
    }

    /// The name in reports and checks: `name`, or else `GET /path`. The query is left out, because it may be long or
    /// contain a secret.
    pub fn name(&self) -> String {
        let (method, path) = self.target();
        let default = || format!("{method} {}", path.split('?').next().unwrap_or(path));
        self.name.as_ref().map_or_else(default, |name| name.value.clone())
    }

    /// The name of the captured URL, if that is all of its path: `get: "{order}"`.
    pub fn captured_url(&self) -> Option<&str> {
        self.target().1.strip_prefix('{')?.strip_suffix('}').filter(|name| !name.contains('{'))
    }

    /// `may_be_url`: whether its path may be a captured URL. `common`: the headers of all requests.
    fn validate(
        &self,
        place: Place,
        may_be_url: bool,
        common: &BTreeMap<String, At<Secret>>,
        errors: &mut Errors,
    ) {
        self.validate_url(errors);
        match self.paths().collect::<Vec<_>>()[..] {
            [_] if may_be_url && self.captured_url().is_some() => {}
            [(_, path)] => errors.extend(path_error(path).map(|error| (path.place, error))),
            [] if self.frame.is_some() => {}
            [] => errors.push((place, RuleError::MissingMethod)),
            [_, (_, path), ..] => errors.push((path.place, RuleError::TwoMethods)),
        }
        self.validate_body(errors);
        self.validate_contains(common, errors);
        headers(&self.headers, errors);
    }

    /// Checks the request's own `url`.
    fn validate_url(&self, errors: &mut Errors) {
        let Some(url) = &self.url else { return };
        let (_, host, path) = literal_text(url).and_then(split_url).unwrap_or_default();
        if self.group.is_some() {
            errors.push((url.place, RuleError::SeveralOf(vec!["url", "group"])));
        } else if host.contains("{address") {
            errors.push((url.place, OperationError::NodesInUrl.into()));
        } else if path.contains(['?', '#']) {
            errors.push((url.place, RuleError::QueryWithRequests));
        }
    }

    /// Checks that it has at most one body, and that `body` has no control characters except tabs.
    fn validate_body(&self, errors: &mut Errors) {
        let bodies = [
            self.json.as_ref().map(|body| body.place),
            self.form.as_ref().map(|body| body.place),
            self.body.as_ref().map(|body| body.place),
        ];
        if let Some(second) = bodies.into_iter().flatten().nth(1) {
            errors.push((second, RuleError::TwoBodies));
        }
        if let Some(body) = &self.body
            && literal_text(body)
                .is_some_and(|text| text.contains(|c: char| c.is_control() && c != '\t'))
        {
            errors.push((body.place, RuleError::ControlCharacterInBody));
        }
    }

    /// Checks that the answer has a body that can be searched for the text in `contains`.
    fn validate_contains(&self, common: &BTreeMap<String, At<Secret>>, errors: &mut Errors) {
        let Some(text) = &self.contains else { return };
        let accepts_other_encoding = |(name, value): (&String, &At<Secret>)| {
            name.eq_ignore_ascii_case("accept-encoding")
                && !matches!(literal_text(value), Some("gzip" | "identity"))
        };
        if text.is_empty() {
            errors.push((text.place, RuleError::EmptyContains));
        } else if self.head.is_some() {
            errors.push((text.place, RuleError::ContainsWithHead));
        } else if common.iter().chain(&self.headers).any(accepts_other_encoding) {
            errors.push((text.place, RuleError::ContainsWithCompression));
        }
    }
}

fn path_error(path: &str) -> Option<RuleError> {
    if !path.starts_with('/') {
        return Some(ValueError::RelativeUrlPath(path.into()).into());
    }
    let is_invalid = |c: &char| c.is_whitespace() || c.is_control() || *c == '#';
    path.chars().find(is_invalid).map(RuleError::InvalidPathCharacter)
}

/// Headers that follow from the rest of the request.
const RESERVED_HEADERS: &[&str] = &["content-length", "transfer-encoding", "connection"];

fn headers(headers: &BTreeMap<String, At<Secret>>, errors: &mut Errors) {
    // RFC 9110, section 5.6.2.
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
    for (name, value) in headers {
        if name.is_empty() || !name.chars().all(is_allowed) {
            errors.push((value.place, RuleError::InvalidHeaderName(name.clone())));
        } else if RESERVED_HEADERS.contains(&name.to_lowercase().as_str()) {
            errors.push((value.place, RuleError::ReservedHeader(name.clone())));
        } else if let Some(Err(error)) = literal_text(value).map(validate_header_value) {
            errors.push((value.place, RuleError::InvalidHeaderValue { name: name.clone(), error }));
        }
    }
}

/// Checks that a header can have this value.
pub(crate) fn validate_header_value(value: &str) -> Result<(), HeaderError> {
    let is_allowed = |c: char| matches!(c, ' '..='~' | '\t');
    match value.chars().find(|c| !is_allowed(*c)) {
        None => Ok(()),
        Some('\n' | '\r') => Err(HeaderError::LineBreak),
        Some(_) => Err(HeaderError::NotAscii),
    }
}
