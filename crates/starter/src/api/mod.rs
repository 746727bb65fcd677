//! Writes the workload for an API from its OpenAPI description, for `firedrill new --api`. Pure: the caller reads the
//! files.
//!
//! `document`, `schema` and `endpoint` read the description. `resource` pairs a write with its read, `builder`, `ids`
//! and `values` fill these requests, and `harm` and `ranking` choose a pair. `login` adds the credentials, and
//! `request` writes the YAML.
//!
//! Invariant: a text of the description never becomes a placeholder, a reference to a secret, or a line of its own.

mod builder;
mod document;
mod endpoint;
mod harm;
mod ids;
mod login;
mod ranking;
mod request;
mod resource;
mod schema;
#[cfg(test)]
mod tests;
mod values;

use std::collections::BTreeSet;
use std::net::IpAddr;

use reqwest::Url;

use super::quote;
use builder::Creators;
use endpoint::{Endpoints, shape};
use firedrill_text::shorten;
use harm::Harm;
use login::Login;
use ranking::{Mentions, is_content};
use request::{Request, Sample, comment};
use resource::Resource;
use schema::{entries, items};

pub use document::{ApiError, Document};

/// How many other resources the scenario names. The terminal shows all.
const LISTED_MAX: usize = 8;
/// The fewest harmful resources of an API for administration. Other APIs have some too, such as users and roles.
const ADMINISTRATIVE_MIN: usize = 8;

/// The workload for an API.
#[derive(Debug, Clone)]
pub struct ApiWorkload {
    /// The options of the client.
    client: Request,
    /// The comment above them.
    head: Vec<String>,
    /// The origin of the description's server.
    server: Option<Url>,
    /// What the user should know and do, in sentences.
    pub advice: Vec<String>,
}

/// The URL of the description's server. A relative one has the host of the description, if that has one.
fn server_of(document: &Document) -> Option<Url> {
    let root = &document.root;
    let of_server = |server: &serde_json::Value| {
        let default = |url: String, (name, variable): (&str, &serde_json::Value)| {
            url.replace(&format!("{{{name}}}"), variable["default"].as_str().unwrap_or_default())
        };
        Some(entries(&server["variables"]).fold(server["url"].as_str()?.to_string(), default))
    };
    let scheme = if root["schemes"][0] == "https" { "https" } else { "http" };
    let host = root["host"].as_str().map(|host| format!("{scheme}://{host}")).unwrap_or_default();
    let of_swagger = host + root["basePath"].as_str().unwrap_or("/");
    let all = items(&root["servers"]).filter_map(of_server).chain([of_swagger]);
    let root = document.location.join("/").ok()?;
    let mut all: Vec<_> = all.filter_map(|url| root.join(&url).ok()).collect();
    let declared = all.len().saturating_sub(1);
    let position = all[..declared].iter().position(is_loopback).unwrap_or(0);
    (position < all.len()).then(|| all.swap_remove(position))
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost"
        || host
            .parse()
            .is_ok_and(|address: IpAddr| address.is_loopback() || address.is_unspecified())
}

/// The text before each path of the description: the path of its server.
fn path_prefix<'a>(server: Option<&'a Url>, endpoints: &Endpoints) -> &'a str {
    let prefix = server.map_or("", |url| url.path().trim_end_matches('/'));
    // Some descriptions repeat the path of the server in their paths.
    let start = format!("{prefix}/");
    let repeats = endpoints.all.iter().filter(|one| one.path.starts_with(&start)).count();
    if 2 * repeats > endpoints.all.len() { "" } else { prefix }
}

/// All resources, the harmless ones first, and among these the cheap and often mentioned ones.
fn ranked_resources<'a>(
    endpoints: &Endpoints<'a>,
    creators: &'a Creators<'a>,
    prefix: &'a str,
) -> Vec<Resource<'a>> {
    let mut all: Vec<_> = endpoints
        .all
        .iter()
        .filter_map(|one| Resource::of(*one, endpoints, creators, prefix))
        .collect();
    distrust_administrative_api(&mut all);
    let mentions = Mentions::new(endpoints);
    all.sort_by_cached_key(|one| {
        let cost = one.cost as i64 - mentions.score(&one.create);
        (one.harm.is_some(), cost, one.create.path.len())
    });
    all
}

/// Where two thirds of many resources may do harm, the others are probably settings too, unless they are content.
fn distrust_administrative_api(all: &mut [Resource]) {
    let harmful = all.iter().filter(|one| one.harm.is_some()).count();
    if harmful < ADMINISTRATIVE_MIN || 3 * harmful < 2 * all.len() {
        return;
    }
    for resource in all.iter_mut().filter(|one| !is_content(&one.create.subject())) {
        resource.harm.get_or_insert(Harm::Settings);
    }
}

/// The position of the resource with this path, or else of the first harmless one.
fn choose(all: &[Resource], path: Option<&str>, prefix: &str) -> Result<usize, ApiError> {
    if all.is_empty() {
        return Err(ApiError::NoResource);
    }
    let labels = || all.iter().map(Resource::label).collect::<Vec<_>>().join(", ");
    let Some(path) = path else {
        return all
            .iter()
            .position(|one| one.harm.is_none())
            .ok_or_else(|| ApiError::OnlyHarmful(labels()));
    };
    let end = shape(&format!("/{}", path.trim_start_matches('/')));
    let is_same = |other: &str| shape(other) == end || prefix.to_string() + &shape(other) == end;
    all.iter()
        .position(|one| is_same(one.create.path))
        .or_else(|| all.iter().position(|one| is_same(one.read.path)))
        .ok_or_else(|| ApiError::UnknownResource(path.into(), labels()))
}

/// The warning about the writes of a resource. `None`: they only add content.
fn warning(resource: &Resource) -> Option<String> {
    if let Some(harm) = resource.harm {
        return Some(format!(
            "warning: each write {harm}, also in `firedrill try`; use a disposable system"
        ));
    }
    if is_content(&resource.create.subject()) {
        return None;
    }
    Some("CHECK: make sure that thousands of these objects do no harm".into())
}

impl ApiWorkload {
    /// Chooses the resource with this path, or else the harmless one that users most likely create.
    pub fn new(document: &Document, path: Option<&str>) -> Result<ApiWorkload, ApiError> {
        let server = server_of(document);
        let endpoints = Endpoints::new(document);
        let prefix = path_prefix(server.as_ref(), &endpoints);
        let creators = Creators::new(&endpoints);
        let mut resources = ranked_resources(&endpoints, &creators, prefix);
        let mut resource = resources.remove(choose(&resources, path, prefix)?);

        let Login { fields: mut client, advice: mut head } =
            Login::of(&mut resource, &endpoints, prefix);
        if let Some(warning) = warning(&resource) {
            head.insert(0, warning);
        }

        let Resource { create, read, prepare, insert, fetch, is_list, .. } = resource;
        let read_name = if is_list { "elements" } else { "lookup" };
        let operations = Sample::object([("insert", insert.into()), (read_name, fetch.into())]);
        if !prepare.is_empty() {
            client.set("prepare", Sample::List(prepare.into_iter().map(Sample::from).collect()));
        }
        client.set("operations", operations);

        // Ask for each environment variable that the advice of the login does not name.
        let options = Sample::from(client.clone());
        let unnamed: BTreeSet<_> = options
            .variables()
            .filter(|name| !head.iter().any(|line| line.contains(*name)))
            .collect();
        head.extend(unnamed.into_iter().map(|name| format!("set {name}")));

        let method = create.method.to_uppercase();
        let mut advice = vec![format!(
            "the drill writes with {method} {}, and reads with GET {}",
            create.path, read.path
        )];
        advice.extend(head.iter().cloned());
        if options.guesses().next().is_some() {
            advice.push("look at the lines with `# CHECK`".into());
        }
        if !resources.is_empty() {
            advice.push("--resource chooses another:".into());
            advice.extend(resources.iter().map(|one| format!("  {}", one.label())));
            let others = shorten::list(resources.iter().map(Resource::label), LISTED_MAX);
            head.push(format!("--resource chooses another: {others}"));
        }
        Ok(ApiWorkload { client, head, server, advice })
    }

    /// The fields of the section `workload` from `model` on. `first`: the first lines of the client's options.
    pub(super) fn text(&self, first: &[String], host: Option<&str>) -> String {
        let mut client = self.client.clone();
        host.into_iter().for_each(|host| client.add("headers", "Host", Sample::text(host)));
        let head = self.head.iter().map(|line| format!("# {line}"));
        let fields = client.0.iter().flat_map(|(name, field)| field.lines(name));
        let lines =
            first.iter().cloned().chain(head).chain(fields).map(|line| format!("      {line}\n"));
        format!(
            "  model: set\n  keys: 1\n  client:\n    http:\n{}",
            lines.into_iter().collect::<String>()
        )
    }

    /// The whole scenario for a system that firedrill does not run. `stem` is the name of its file.
    pub fn external_scenario(&self, stem: &str) -> String {
        let server = self.server.as_ref().filter(|url| url.has_host());
        let origin = server
            .map(|url| url.origin().ascii_serialization().replace("//0.0.0.0", "//127.0.0.1"));
        let example =
            "url: http://localhost:8080   # CHECK: the address of the system to drill".to_string();
        let first = match origin {
            Some(origin) if server.is_some_and(is_loopback) => {
                vec![format!("url: {}", quote(&origin))]
            }
            Some(origin) => vec![
                format!("# The description names {}, which may be production.", comment(&origin)),
                example,
            ],
            None => vec![example],
        };
        let template = include_str!("external.yaml").replace("NAME", &super::name_of(stem));
        template.replace("WORKLOAD\n", &self.text(&first, None))
    }
}
