//! Lists the [`Secret`] fields of a scenario. Add new ones to [`Scenario::secrets`]. `redact` finds their values by
//! the fields' names.

use std::collections::BTreeMap;

use super::bounds::no_url;
use super::http::{HttpClient, HttpRequest, no_header};
use super::{ClientSpec, EnvValue, Scenario, Target};
use crate::fault::{At, Place};
use firedrill_check::check::Spec;
use firedrill_core::secret::Secret;
use firedrill_core::secret::url::{self, Tokens};

/// The path of the `http` client.
const HTTP: &str = "workload.client.http";

/// A secret that a drill needs.
#[derive(Debug)]
pub struct Held<'a> {
    /// Its path for `--set`: keys separated by dots.
    pub path: String,
    /// Its position in the scenario.
    pub place: Place,
    /// The secret.
    pub secret: &'a mut Secret,
}

impl Held<'_> {
    /// Explains why the value cannot be used, without quoting it.
    pub fn wrong(&self) -> Option<&'static str> {
        let (value, path) = (self.secret.reveal()?, &self.path);
        if path.ends_with(".url") || path.ends_with(".proxy") {
            return no_url(value).map(|_| "is not a URL: expected http://HOST[:PORT]/PATH");
        }
        if path.contains(".headers.") { no_header(value) } else { None }
    }
}

impl Scenario {
    /// The secrets that a drill with the current target needs.
    pub fn secrets(&mut self) -> Vec<Held<'_>> {
        let mut found: Vec<(String, &mut At<Secret>)> = vec![];
        let client = |field: &str| format!("workload.client.{field}");
        match self.workload.as_mut().map(|workload| &mut workload.client.value) {
            None | Some(ClientSpec::Store) => {}
            Some(ClientSpec::Etcd(own)) => {
                found.extend(own.password.iter_mut().map(|own| (client("etcd.password"), own)));
            }
            Some(ClientSpec::Redis(redis)) => {
                found.extend(redis.password.iter_mut().map(|own| (client("redis.password"), own)));
                let sentinel = redis.sentinel.iter_mut().map(|own| &mut own.password);
                found.extend(sentinel.map(|own| (client("redis.sentinel.password"), own)));
            }
            Some(ClientSpec::Postgres(own)) => {
                found.extend(own.password.iter_mut().map(|own| (client("postgres.password"), own)));
            }
            Some(ClientSpec::Http(http)) => {
                of_http(http, &mut found);
            }
            Some(ClientSpec::Exec(exec)) => {
                let env = exec.env.iter_mut();
                found.extend(env.map(|(name, own)| (client(&format!("exec.env.{name}")), own)));
            }
        }
        if let Target::Local(local) = &mut self.target.value {
            found.extend(local.env.iter_mut().filter_map(|(name, value)| match value {
                EnvValue::Secret(own) => Some((format!("target.local.env.{name}"), own)),
                EnvValue::Text(_) => None,
            }));
        }
        for (n, probe) in self.probes.iter_mut().enumerate() {
            let own = probe.value.secrets().into_iter();
            found.extend(own.map(|(path, own)| (format!("probes.{n}.{path}"), own)));
        }
        for (n, receiver) in self.notify.iter_mut().enumerate() {
            let own = receiver.value.secrets().into_iter();
            found.extend(own.map(|(path, own)| (format!("notify.{n}.{path}"), own)));
        }
        let held = found.into_iter();
        held.map(|(path, own)| Held { path, place: own.place, secret: &mut own.value }).collect()
    }

    /// The URLs and paths that contain a secret, but that no reference can replace. Each has its path for `--set`.
    pub fn inline_secrets(&self) -> Vec<(String, At<&str>)> {
        let mut found: Vec<(String, &str, Place)> = vec![];
        if let Some(ClientSpec::Http(http)) = self.client().map(|client| &client.value) {
            // Placeholders work only in a URL that is written out.
            let url = http.url.as_ref().filter(|url| url.reference().is_none());
            if let Some((url, text)) = url.and_then(|url| Some((url, url.reveal()?)))
                && text.contains('{')
            {
                found.push((format!("{HTTP}.url"), text, url.place));
            }
            if let Some(path) = &http.path {
                found.push((format!("{HTTP}.path"), &path.value, path.place));
            }
            let login = http.login.as_deref().map(|login| ("login".to_string(), login));
            let requests = http.requests.iter().enumerate();
            for (name, request) in requests.map(|(i, r)| (format!("requests.{i}"), r)).chain(login)
            {
                let (method, path) = request.target();
                found.push((
                    format!("{HTTP}.{name}.{}", method.to_lowercase()),
                    path,
                    request.place,
                ));
            }
        }
        for (i, check) in self.checks.iter().enumerate() {
            if let Spec::Alert(alert) = &check.value
                && let Some(url) = &alert.prometheus
            {
                found.push((format!("checks.{i}.alert.prometheus"), url, check.place));
            }
        }
        found.retain(|(_, text, _)| !url::secrets(text, Tokens::Likely).is_empty());
        found.into_iter().map(|(path, value, place)| (path, At { value, place })).collect()
    }
}

type Found<'a> = Vec<(String, &'a mut At<Secret>)>;

fn of_http<'a>(client: &'a mut HttpClient, found: &mut Found<'a>) {
    found.extend(client.url.iter_mut().map(|own| (format!("{HTTP}.url"), own)));
    of_fields(&mut client.headers, &format!("{HTTP}.headers"), found);
    if let Some(login) = &mut client.login {
        of_request(login, &format!("{HTTP}.login"), found);
    }
    for (i, request) in client.requests.iter_mut().enumerate() {
        of_request(request, &format!("{HTTP}.requests.{i}"), found);
    }
}

fn of_request<'a>(request: &'a mut At<HttpRequest>, path: &str, found: &mut Found<'a>) {
    let HttpRequest { headers, json, form, body, .. } = &mut request.value;
    of_fields(headers, &format!("{path}.headers"), found);
    if let Some(json) = json {
        json.value.secrets(format!("{path}.json"), found);
    }
    if let Some(form) = form {
        of_fields(&mut form.value, &format!("{path}.form"), found);
    }
    found.extend(body.iter_mut().map(|own| (format!("{path}.body"), own)));
}

fn of_fields<'a>(fields: &'a mut BTreeMap<String, At<Secret>>, path: &str, found: &mut Found<'a>) {
    found.extend(fields.iter_mut().map(|(name, own)| (format!("{path}.{name}"), own)));
}
