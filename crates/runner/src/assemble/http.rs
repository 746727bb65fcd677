//! Converts the requests of a scenario into those of the `http` client.

mod messages;
mod templates;

use std::ops::RangeInclusive;

use super::{ClientError, tls};
use firedrill_core::model::Model;
use firedrill_core::secret::{Secret, is_secret};
use firedrill_scenario::fault::At;
use firedrill_scenario::{self as scenario, AnswerSelector, HttpClient, HttpRequest, StatusCodes};
use firedrill_workload::Error;
use firedrill_workload::client::http::{
    Api, Capture, Group, NextPage, Operation, Operations, Options, Purpose, Request, Route,
    Routing, Selector, Step, TIMEOUTS, Template,
};
use std::sync::Arc;
use templates::{Templates, text};

/// The groups that requests name.
pub(super) fn groups(scenario: &scenario::Scenario) -> Vec<Arc<Group>> {
    let client = scenario.client().and_then(|client| client.http());
    let requests = client.into_iter().flat_map(HttpClient::all_requests);
    let group = |name: &At<String>| Group {
        name: name.value.clone(),
        nodes: scenario.members.get(&name.value).cloned().unwrap_or_default(),
        port: scenario.group_port(name),
    };
    requests.filter_map(|(_, request)| request.group.as_ref().map(group)).map(Arc::new).collect()
}

/// The options of the client. Fails if a secret was not resolved.
pub(super) fn options(
    client: &HttpClient,
    workload: &scenario::Workload,
    groups: &[Arc<Group>],
) -> Result<(Options, Api), ClientError> {
    let prefix = client.node_access().map_or("", |to| to.prefix).trim_end_matches('/');
    let templates = Templates { variables: variables(client, workload) };
    let converter = Converter { client, prefix, groups, templates };
    let failed = |error: Error| ClientError { client: workload.client.name(), error };
    let options = converter.options(workload).map_err(failed)?;
    let api = converter.api(workload).map_err(failed)?;
    Ok((options, api))
}

/// The names of the placeholders that the client's requests may use, except `id` and `key`.
fn variables<'a>(client: &'a HttpClient, workload: &scenario::Workload) -> Vec<&'a str> {
    let mut variables: Vec<&str> = client.captures().map(|(name, _)| name).collect();
    if client.has_run() {
        variables.extend(["run", "value", "from", "after"]);
    }
    variables.extend(client.write_captures().chain(client.session_values()));
    if client.has_run() {
        variables.extend(["attempt", "int32"]);
    }
    if workload.model == Model::Access {
        variables.extend(["name", "password"]);
    }
    if client.publish.is_some() {
        variables.extend(["cursor", "cursor+1", "subscriber"]);
    }
    variables
}

struct Converter<'a> {
    client: &'a HttpClient,
    /// The beginning of all paths.
    prefix: &'a str,
    groups: &'a [Arc<Group>],
    templates: Templates<'a>,
}

impl Converter<'_> {
    fn options(&self, workload: &scenario::Workload) -> Result<Options, Error> {
        let client = self.client;
        let routing = self.routing()?;
        let mut requests = vec![];
        for request in &client.requests {
            requests.push(self.request(request)?);
        }
        if requests.is_empty() && client.operations.is_empty() && client.publish.is_none() {
            requests.push(self.default_request()?);
        }
        let mut login = vec![];
        for step in &client.login.steps {
            // Unlike the steps of `prepare`, those of the login follow redirects.
            login.push(Step { request: self.request(step)?, ..self.step(step)? });
        }
        let mut tls = tls(client);
        if tls.is_none() && self.has_tls_url(workload) {
            tls = Some(Default::default());
        }
        Ok(Options { routing, requests, login, timeout: workload.timeout().0, tls })
    }

    /// Where requests go that name no URL or group of their own.
    fn routing(&self) -> Result<Routing, Error> {
        let client = self.client;
        Ok(match (&client.url, client.node_access()) {
            (Some(url), None) if client.frames.is_some() => {
                let (scheme, host, _) = scenario::split_url(text(url)?).unwrap_or_default();
                Routing::Url(Secret::literal(format!("{}://{host}", scheme.replace("ws", "http"))))
            }
            (Some(url), None) if !client.appends_paths() => Routing::Url(url.value.clone()),
            (Some(url), None) => Routing::Url(Secret::literal(text(url)?.trim_end_matches('/'))),
            (_, to) => Routing::Nodes {
                port: to.and_then(|to| to.port).map(String::from),
                is_https: to.is_some_and(|to| to.is_https),
            },
        })
    }

    /// The GET request of a client that lists no requests or operations.
    fn default_request(&self) -> Result<Request, Error> {
        let client = self.client;
        let path: String = match (&client.path, &client.url) {
            (Some(path), _) => format!("{}{}", self.prefix, path.value),
            (None, Some(_)) => client.node_access().map_or("", |to| to.prefix).into(),
            (None, None) => "/".into(),
        };
        // Without a login, there is only one request, and errors need not name it.
        let name = if client.login.is_empty() {
            None
        } else {
            let without_query = path.split('?').next().unwrap_or_default();
            Some(format!("GET {}", if without_query.is_empty() { "/" } else { without_query }))
        };
        Ok(Request {
            name,
            place: Some("request".into()),
            path: self.templates.path(&path),
            headers: self.headers(&HttpRequest::default())?,
            status: client.status.0.clone(),
            ..Request::get("")
        })
    }

    /// Whether the URL of an entry point or of a single request needs TLS.
    fn has_tls_url(&self, workload: &scenario::Workload) -> bool {
        let request_urls =
            self.client.all_requests().filter_map(|(_, request)| request.url.as_ref()?.reveal());
        workload
            .entry_urls()
            .map(|url| url.as_str())
            .chain(request_urls)
            .any(|url| url.starts_with("https:") || url.starts_with("wss:"))
    }

    fn api(&self, workload: &scenario::Workload) -> Result<Api, Error> {
        let client = self.client;
        let steps = |all: &[At<HttpRequest>]| -> Result<Vec<Step>, Error> {
            all.iter().map(|request| self.step(request)).collect()
        };
        // With HTTP/2, servers take the host from the URL.
        let own = client.all_requests().flat_map(|(_, request)| request.headers.keys());
        let sets_host = client.headers.keys().chain(own).any(|h| h.eq_ignore_ascii_case("host"));
        Ok(Api {
            keys: workload.keys.value,
            users: super::messages::users(workload),
            resends: workload.resends(),
            has_labels: false,
            has_traces: false,
            has_new_users: client.connections != Some(scenario::Connections::Keep),
            has_new_logins: client.new_logins.as_ref().is_some_and(|is_set| is_set.value),
            dns_cache: workload.dns_cache.map(|time| time.0).unwrap_or_default(),
            prepare: steps(&client.prepare)?,
            cleanup: steps(&client.cleanup)?,
            operations: self.operations(workload.model)?,
            messaging: self.messaging()?,
            http2: client.http2.or(sets_host.then_some(false)),
        })
    }

    fn is_credential(&self, name: &str, source: &AnswerSelector) -> bool {
        is_secret(name)
            || self.client.is_in_header(name)
            || matches!(source, AnswerSelector::Cookie(_))
            || matches!(source, AnswerSelector::Json(path) if is_secret(path))
    }

    fn step(&self, request: &HttpRequest) -> Result<Step, Error> {
        let scenario::ForEach { key: is_for_each_key, user: is_for_each_user } =
            request.for_each.unwrap_or_default();
        let capture = |(name, source): (&String, &At<AnswerSelector>)| {
            // Each secret slows down all output, and the values of keys and users are mostly ids.
            let is_secret = request.for_each.is_none() || self.is_credential(name, source);
            Ok(Capture { name: name.clone(), selector: selector(source)?, is_secret })
        };
        let captures = request.capture.iter().map(capture).collect::<Result<_, Error>>()?;
        let request = self.request(request)?;
        let purpose = if request.method.is_safe() { Purpose::Read } else { Purpose::Write };
        Ok(Step {
            request: Request { purpose, ..request },
            is_for_each_key,
            is_for_each_user,
            captures,
        })
    }

    /// The requests for the calls of a model. `None`: the client lacks the write or the read.
    fn operations(&self, model: Model) -> Result<Option<Operations>, Error> {
        let client = self.client;
        let names = scenario::operation_names(model);
        let convert = |index: usize| -> Result<Option<Operation>, Error> {
            let Some(&name) = names.get(index) else { return Ok(None) };
            let Some(request) = client.operations.get(name) else { return Ok(None) };
            self.operation(name, request).map(Some)
        };

        let write = convert(0)?;
        let read = convert(1)?;
        // A set may be read element by element instead.
        let lookup = convert(3)?;
        let (Some(write), Some(read)) = (write, read.or(lookup)) else {
            return Ok(None);
        };
        let captures = match client.operations.get(names[0]) {
            Some(write_request) => self.step(write_request)?.captures,
            None => vec![],
        };
        let cas_or_undo = convert(2)?;
        let (cas, undo) =
            if model == Model::Register { (cas_or_undo, None) } else { (None, cas_or_undo) };
        Ok(Some(Operations {
            model,
            write,
            read,
            is_by_id: client.reads_by_id(),
            cas,
            undo,
            captures: captures
                .into_iter()
                .map(|capture| Capture { is_secret: false, ..capture })
                .collect(),
            spares_existing_data: false,
            may_have_existing_data: false,
            sends_amount: client.sends_amount(),
            sends_offset: client.reads_from_offset(),
            visible_within: client.visible_within.map(|span| span.0).unwrap_or_default(),
        }))
    }

    fn operation(&self, name: &str, source: &HttpRequest) -> Result<Operation, Error> {
        // A negative response is a valid "no", such as a missing key. Each operation has its own field for the status
        // codes of one, and its own default.
        let (purpose, negative, default): (_, _, &[u16]) = match name {
            "read" | "total" | "elements" | "read-log" | "history" => {
                (Purpose::Read, &source.not_found, &[204, 404])
            }
            "lookup" => (Purpose::Read, &source.not_found, &[202, 204, 404, 410]),
            "dequeue" => (Purpose::Write, &source.not_found, &[204, 404]),
            // It follows no redirect, which would lead to a login page.
            "use" => (Purpose::Write, &source.denied, &[302, 303, 307, 401, 403]),
            "cas" => (Purpose::Write, &source.mismatch, &[409, 412]),
            _ => (Purpose::Write, &None, &[]),
        };
        let mut request = self.request(source)?;
        // The codes that the scenario lists as `fail` or `unknown` are no successes, and no default negatives.
        let is_listed =
            |status: u16| has_status(&source.fail, status) || has_status(&source.unknown, status);
        let success = std::mem::take(&mut request.status);
        request.status = codes(|status| {
            success.iter().any(|range| range.contains(&status)) && !is_listed(status)
        });
        request.negative = match negative {
            Some(_) => codes(|status| has_status(negative, status)),
            None => codes(|status| default.contains(&status) && !is_listed(status)),
        };
        request.fail = codes(|status| is_definite_failure(source, status));
        request.purpose = purpose;
        if purpose == Purpose::Read {
            default_header(&mut request.headers, "accept-encoding", "gzip");
        }
        let results = [&source.value, &source.values, &source.offset, &source.swapped];
        let result = results.into_iter().flatten().next().map(selector).transpose()?;
        let next = source.next.as_ref().map(next_page).transpose()?;
        let captured_url = source.captured_url().map(String::from);
        Ok(Operation { name: name.into(), request, result, next, captured_url })
    }

    fn request(&self, request: &HttpRequest) -> Result<Request, Error> {
        let (method, path) = request.target();
        let templates = &self.templates;
        let mut headers = self.headers(request)?;
        let body = match (&request.json, &request.form, &request.body) {
            (Some(json), ..) => {
                default_header(&mut headers, "content-type", "application/json");
                Some(templates.json(json)?)
            }
            (_, Some(form), _) => {
                default_header(&mut headers, "content-type", "application/x-www-form-urlencoded");
                Some(templates.form(form)?)
            }
            (.., Some(body)) => Some(templates.plain(text(body)?)),
            _ => None,
        };
        let mut all = self.client.all_requests();
        let place = all.find(|(_, other)| other.value == *request).map(|(place, _)| place);
        let returns_secret =
            place.as_ref().is_some_and(|at| at.starts_with("login") || at == "operations.grant")
                || request.capture.iter().any(|(name, source)| self.is_credential(name, source));
        let group = self.groups.iter().find(|group| request.group.as_deref() == Some(&group.name));
        let route = match &request.url {
            Some(url) => Some(Route::Url(Secret::literal(text(url)?.trim_end_matches('/')))),
            None => group.cloned().map(Route::Group),
        };
        let prefix = if route.is_some() { "" } else { self.prefix };
        let path = if request.captured_url().is_some() { "/" } else { path };
        Ok(Request {
            route,
            name: Some(request.name()),
            place: Some(place.unwrap_or_else(|| request.name())),
            returns_secret,
            method: method.parse().map_err(|_| Error::InvalidMethod(method.to_string()))?,
            path: templates.path(&format!("{prefix}{path}")),
            headers,
            body,
            status: request.status.as_ref().unwrap_or(&self.client.status).0.clone(),
            contains: request.contains.as_ref().map(|text| templates.plain(text)),
            refused: self.refusal(request),
            weight: request.weight.unwrap_or(1),
            ..Request::get("")
        })
    }

    /// The headers of the client, except for those that the request replaces, and the request's own.
    fn headers(&self, request: &HttpRequest) -> Result<Vec<(String, Template)>, Error> {
        let own = &request.headers;
        let is_replaced = |name: &str| own.keys().any(|other| other.eq_ignore_ascii_case(name));
        let all = self.client.headers.iter().filter(|(name, _)| !is_replaced(name)).chain(own);
        all.map(|(name, value)| Ok((name.clone(), self.templates.header(value)?))).collect()
    }
}

fn default_header(headers: &mut Vec<(String, Template)>, name: &str, value: &str) {
    if !headers.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
        headers.push((name.into(), Template::literal(value)));
    }
}

fn has_status(codes: &Option<StatusCodes>, status: u16) -> bool {
    codes.as_ref().is_some_and(|codes| codes.0.iter().any(|range| range.contains(&status)))
}

/// Whether a response with this status shows that the request had no effect.
fn is_definite_failure(request: &HttpRequest, status: u16) -> bool {
    if has_status(&request.unknown, status) {
        return false;
    }
    let is_client_error = status / 100 == 4 && !TIMEOUTS.contains(&status);
    is_client_error || has_status(&request.fail, status)
}

/// All status codes that match, each as a range of its own.
fn codes(is_included: impl Fn(u16) -> bool) -> Vec<RangeInclusive<u16>> {
    (100..=599).filter(|status| is_included(*status)).map(|status| status..=status).collect()
}

fn selector(source: &AnswerSelector) -> Result<Selector, Error> {
    match source {
        AnswerSelector::Json(path) => Selector::json(path),
        AnswerSelector::Header(name) => Ok(Selector::header(name)),
        AnswerSelector::Cookie(name) => Ok(Selector::cookie(name)),
        AnswerSelector::Regex(pattern) => Selector::regex(pattern),
        AnswerSelector::Body => Ok(Selector::body()),
    }
}

fn next_page(source: &scenario::NextPage) -> Result<NextPage, Error> {
    use scenario::NextPage::{Json, Offset, Page, Query, Url};
    Ok(match source {
        Url(url) => NextPage::Url(selector(url)?),
        Query { token, query } => NextPage::Query(selector(token)?, query.clone()),
        Json { token, json } => NextPage::Json(selector(token)?, json.clone()),
        Page { page } => NextPage::Number(page.clone()),
        Offset { offset } => NextPage::Offset(offset.clone()),
    })
}
