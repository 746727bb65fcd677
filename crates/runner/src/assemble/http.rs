//! Converts the requests of a scenario into those of the `http` client.

use std::collections::BTreeMap;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{ClientError, tls};
use firedrill_core::secret::Secret;
use firedrill_scenario::fault::At;
use firedrill_scenario::{HttpClient, HttpRequest, Json};
use firedrill_workload::Error;
use firedrill_workload::client::http::{Options, Request, Routing, Template};

/// The characters that are encoded in a form.
const FORM: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');

/// The options of the client. Fails if a secret was not resolved.
pub(super) fn options(client: &HttpClient, timeout: Duration) -> Result<Options, ClientError> {
    let to_nodes = client.node_access();
    let prefix = to_nodes.map_or("", |to| to.prefix).trim_end_matches('/');
    let routing = match (&client.url, to_nodes) {
        (Some(url), None) if client.requests.is_empty() => Routing::Url(url.value.clone()),
        (Some(url), None) => {
            Routing::Url(Secret::literal(text(url)?.trim_end_matches('/').to_string()))
        }
        (_, to) => Routing::Nodes {
            port: to.and_then(|to| to.port).map(String::from),
            is_https: to.is_some_and(|to| to.is_https),
        },
    };
    let convert = |request: &At<HttpRequest>| convert(client, request, prefix);
    let mut requests = client.requests.iter().map(convert).collect::<Result<Vec<_>, _>>()?;
    if requests.is_empty() {
        let path = match (&client.url, to_nodes) {
            (None, _) => client.path.as_ref().map_or("/", |path| path),
            (Some(_), Some(to)) => to.prefix,
            (Some(_), None) => "",
        };
        requests.push(Request {
            // Without a login, there is only one request, and errors need not name it.
            name: client.login.as_ref().map(|_| format!("GET {}", named(path))),
            headers: headers(client, &BTreeMap::new())?,
            status: client.status.0.clone(),
            ..Request::get(path)
        });
    }
    let login = client.login.as_deref().map(convert).transpose()?;
    Ok(Options { routing, requests, login, timeout, tls: tls(client) })
}

/// A path as errors name it: without its query, which may be long or contain a secret.
fn named(path: &str) -> &str {
    match path.split('?').next().unwrap_or_default() {
        "" => "/",
        path => path,
    }
}

fn convert(
    client: &HttpClient,
    request: &HttpRequest,
    prefix: &str,
) -> Result<Request, ClientError> {
    let (method, path) = request.target();
    let mut headers = headers(client, &request.headers)?;
    let (kind, body) = match (&request.json, &request.form, &request.body) {
        (Some(json), ..) => (Some("application/json"), Some(encode(json)?)),
        (_, Some(form), _) => (Some("application/x-www-form-urlencoded"), Some(fields(form)?)),
        (.., Some(body)) => (None, Some(Template::from(text(body)?))),
        _ => (None, None),
    };
    let is_typed = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    if let Some(kind) = kind.filter(|_| !is_typed) {
        headers.push(("content-type".into(), Template::literal(kind)));
    }
    let status = request.status.as_ref().unwrap_or(&client.status);
    let secret = Request::get(&format!("{prefix}{path}"));
    Ok(Request {
        name: Some(format!("{method} {}", named(path))),
        method: method.parse().map_err(|_| error(Error::InvalidMethod(method.to_string())))?,
        headers,
        body,
        status: status.0.clone(),
        contains: request.contains.as_ref().map(|text| Template::from(text.as_str())),
        weight: request.weight.unwrap_or(1),
        ..secret
    })
}

fn error(error: Error) -> ClientError {
    ClientError { client: "http", error }
}

fn text(secret: &Secret) -> Result<&str, ClientError> {
    secret.reveal().ok_or_else(|| error(Error::UnresolvedSecret(secret.to_string())))
}

/// A text of the scenario with its placeholders, or a secret as it is.
fn template(secret: &Secret, encode: impl Fn(&str) -> String) -> Result<Template, ClientError> {
    let value = text(secret)?;
    Ok(match secret.reference() {
        Some(_) => Template::literal(encode(value)),
        None => Template::encoded(value, encode),
    })
}

/// The headers of the client, except for those that the request replaces, and the request's own.
fn headers(
    client: &HttpClient,
    secret: &BTreeMap<String, At<Secret>>,
) -> Result<Vec<(String, Template)>, ClientError> {
    let is_replaced = |name: &str| secret.keys().any(|other| other.eq_ignore_ascii_case(name));
    let common = client.headers.iter().filter(|(name, _)| !is_replaced(name));
    let all = common.chain(secret);
    all.map(|(name, value)| Ok((name.clone(), template(value, str::to_string)?))).collect()
}

fn fields(form: &BTreeMap<String, At<Secret>>) -> Result<Template, ClientError> {
    let encode = |text: &str| utf8_percent_encode(text, FORM).to_string();
    form.iter().enumerate().try_fold(Template::default(), |form, (i, (name, value))| {
        let separator = Template::literal(if i == 0 { "" } else { "&" });
        let name = Template::encoded(name, encode).then(Template::literal("="));
        Ok(form.then(separator).then(name).then(template(value, encode)?))
    })
}

fn encode(json: &Json) -> Result<Template, ClientError> {
    /// A text as in a JSON string, without the quotes.
    fn inner(text: &str) -> String {
        let quoted = serde_json::Value::from(text).to_string();
        quoted[1..quoted.len() - 1].to_string()
    }
    let quoted = |text| Template::literal("\"").then(text).then(Template::literal("\""));
    let separator = |i| Template::literal(if i == 0 { "" } else { "," });
    Ok(match json {
        Json::Null => Template::literal("null"),
        Json::Bool(value) => Template::literal(value.to_string()),
        Json::Number(number) => Template::literal(number.to_string()),
        Json::Text(text) => quoted(Template::encoded(text, inner)),
        Json::Secret(secret) => quoted(template(secret, inner)?),
        Json::List(items) => {
            let mut list = Template::literal("[");
            for (i, item) in items.iter().enumerate() {
                list = list.then(separator(i)).then(encode(item)?);
            }
            list.then(Template::literal("]"))
        }
        Json::Map(fields) => {
            let mut map = Template::literal("{");
            for (i, (name, field)) in fields.iter().enumerate() {
                let name = quoted(Template::encoded(name, inner)).then(Template::literal(":"));
                map = map.then(separator(i)).then(name).then(encode(field)?);
            }
            map.then(Template::literal("}"))
        }
    })
}
