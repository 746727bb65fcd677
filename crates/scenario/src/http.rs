//! The options of the `http` client: where the service is, and which requests to send.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::bounds;
use super::json::Json;
use super::status::StatusCodes;
use super::tls::TlsOptions;
use crate::fault::{At, Place};
use firedrill_core::secret::Secret;

/// An HTTP service with one common address, or with an address for each node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpClient {
    /// The common URL of the service, such as `http://web.shop/cart`. `{key}` is replaced with a number below `keys`.
    /// With `http://{address}/` or `http://{address.PORT}/`, firedrill acts as the load balancer of the nodes.
    /// Default: the nodes.
    #[serde(default, deserialize_with = "bounds::url")]
    pub url: Option<At<Secret>>,
    /// The path to request from the nodes, with `{key}` as in `url`. Default: /.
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
    /// The request with which each worker logs in before its first request, and again after a status 401 or a redirect
    /// to the path of this request. Each worker keeps its own cookies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Box<At<HttpRequest>>>,
    /// The requests to send, instead of a GET of `path` or `url`. Their paths are appended to `url`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<At<HttpRequest>>,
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

/// A request: a method with its path, and what to send and to expect. In all texts, `{id}` is replaced with a number
/// that is unique for each operation, and `{key}` with a number below `keys`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpRequest {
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
    /// How often to send this request in relation to the others. 1 to 1000000. Default: 1.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "bounds::some_whole::<_, 1, 1000000>"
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
}

/// How clients reach the nodes of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ToNodes<'a> {
    /// The name of the port. `None`: `client`, or else the first port.
    pub port: Option<&'a str>,
    /// Whether they use TLS.
    pub is_https: bool,
    /// The beginning of all paths.
    pub prefix: &'a str,
}

/// An error in the options: its position, its message, and how to fix it.
pub(super) type Mistake = (Place, String, Option<String>);

impl HttpClient {
    /// How clients reach the nodes. `None`: all clients use `url`.
    pub fn to_nodes(&self) -> Option<ToNodes<'_>> {
        let Some(url) = &self.url else {
            let (port, is_https) = (self.port.as_deref(), self.tls.is_some());
            return Some(ToNodes { port, is_https, prefix: "" });
        };
        let (scheme, host, prefix) = parts(written(url)?)?;
        let port = match host.strip_prefix("{address")?.strip_suffix('}')? {
            "" => self.port.as_deref(),
            port => Some(port.strip_prefix('.')?),
        };
        Some(ToNodes { port, is_https: scheme == "https", prefix })
    }

    /// The errors that involve several fields, or the characters in a field.
    pub(super) fn mistakes(&self) -> Vec<Mistake> {
        let mut found = vec![];
        headers(&self.headers, &mut found);
        if let (Some(path), false) = (&self.path, self.requests.is_empty()) {
            let help = format!("add `- get: {path}` to `requests`, and leave out `path`");
            found.push((path.place, "`path` has no effect with `requests`".into(), Some(help)));
        }
        if let Some(url) = &self.url {
            found.extend(self.wrong_url(url.place, written(url).unwrap_or_default()));
        }
        if let Some(login) = &self.login {
            login.mistakes(login.place, &self.headers, &mut found);
            if login.weight.is_some() {
                let why = "`login` has no `weight`: each worker logs in once".to_string();
                found.push((login.place, why, Some("leave out `weight`".into())));
            }
        }
        for request in &self.requests {
            request.mistakes(request.place, &self.headers, &mut found);
        }
        found
    }

    fn wrong_url(&self, place: Place, url: &str) -> Option<Mistake> {
        let (_, host, path) = parts(url)?;
        if host.contains("{address") && self.to_nodes().is_none() {
            let why = "invalid address of the nodes in `url`".to_string();
            let help = "write `{address}` or `{address.PORT}`, with the name of a port of `target`";
            return Some((place, why, Some(help.into())));
        }
        if host.starts_with("{address.") && self.port.is_some() {
            let why = "both `url` and `port` name a port".to_string();
            return Some((place, why, Some("leave out `port`".into())));
        }
        if path.contains(['?', '#']) && !self.requests.is_empty() {
            let why = "the paths of `requests` cannot be appended to a `url` with `?` or `#`";
            let help = "move that part of the URL to the paths of the requests";
            return Some((place, why.into(), Some(help.into())));
        }
        None
    }
}

/// The text of a value that is no reference.
fn written(secret: &Secret) -> Option<&str> {
    secret.reveal().filter(|_| secret.reference().is_none())
}

/// The scheme, the host with its port, and the rest of a URL.
fn parts(url: &str) -> Option<(&str, &str, &str)> {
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

    fn mistakes(
        &self,
        place: Place,
        common: &BTreeMap<String, At<Secret>>,
        found: &mut Vec<Mistake>,
    ) {
        let mut refuse = |place: Place, why: &str, help: &str| {
            found.push((place, why.to_string(), Some(help.to_string())));
        };
        match self.paths().collect::<Vec<_>>()[..] {
            [(_, path)] => {
                if let Some((why, help)) = wrong_path(path) {
                    refuse(path.place, &why, &help);
                }
            }
            [] => refuse(
                place,
                "a request without a method",
                "add one with its path, such as `get: /`: get, head, post, put, patch, delete",
            ),
            [_, (_, path), ..] => {
                refuse(path.place, "a request with two methods", "write a request for each");
            }
        }
        let bodies = [
            self.json.as_ref().map(|own| own.place),
            self.form.as_ref().map(|own| own.place),
            self.body.as_ref().map(|own| own.place),
        ];
        if let Some(second) = bodies.into_iter().flatten().nth(1) {
            refuse(
                second,
                "a request with two bodies",
                "use only one of `json`, `form` and `body`",
            );
        }
        if let Some(body) = &self.body
            && written(body)
                .is_some_and(|text| text.contains(|c: char| c.is_control() && c != '\t'))
        {
            let why = "a line break or another control character in `body`";
            refuse(body.place, why, "write the body to a file, and `body: {file: PATH}`");
        }
        if let Some(text) = &self.contains {
            let asks = |(name, _): (&String, _)| name.eq_ignore_ascii_case("accept-encoding");
            if text.is_empty() {
                refuse(text.place, "`contains` without a text", "leave it out");
            } else if self.head.is_some() {
                refuse(text.place, "the answer to a HEAD request has no content", "use `get`");
            } else if common.iter().chain(&self.headers).any(asks) {
                let why = "`contains` cannot search a compressed answer";
                refuse(text.place, why, "leave out the header `Accept-Encoding`");
            }
        }
        headers(&self.headers, found);
    }
}

fn wrong_path(path: &str) -> Option<(String, String)> {
    if !path.starts_with('/') {
        let why = format!("expected a path that begins with `/`, found `{path}`");
        return Some((why, "add the `/`; the host belongs in `url`".into()));
    }
    if let Some(c) = path.chars().find(|c| c.is_whitespace() || c.is_control() || *c == '#') {
        let why = format!("a path cannot contain {c:?}");
        return Some((why, "encode it as in a URL, such as `%20` for a space".into()));
    }
    let mut names = path.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    let unknown = names.find(|name| !["id", "key"].contains(name))?;
    let help = "known: {id}, a unique number, and {key}, a number below `keys`";
    Some((format!("unknown placeholder `{{{unknown}}}`"), help.into()))
}

/// Headers that follow from the rest of the request.
const OWN_HEADERS: &[&str] = &["content-length", "transfer-encoding", "connection"];

fn headers(headers: &BTreeMap<String, At<Secret>>, found: &mut Vec<Mistake>) {
    // RFC 9110, section 5.6.2.
    let fits = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
    for (name, value) in headers {
        if name.is_empty() || !name.chars().all(fits) {
            let why = format!("invalid name of a header: {name:?}");
            let help = "use ASCII letters, digits and `-`".to_string();
            found.push((value.place, why, Some(help)));
        } else if OWN_HEADERS.contains(&name.to_lowercase().as_str()) {
            let why = format!("the client sets the header `{name}` itself");
            found.push((value.place, why, Some("leave it out".into())));
        } else if let Some(why) = written(value).and_then(no_header) {
            let help = "write it in one line, and encode other characters as the service expects";
            found.push((value.place, format!("the header `{name}` {why}"), Some(help.into())));
        }
    }
}

/// Explains why a text cannot be the value of a header.
pub(super) fn no_header(value: &str) -> Option<&'static str> {
    let fits = |c: char| matches!(c, ' '..='~' | '\t');
    match value.chars().find(|c| !fits(*c))? {
        '\n' | '\r' => Some("contains a line break, which a header cannot transport"),
        _ => Some("contains a character that is not ASCII text, which a header cannot transport"),
    }
}
