//! Lists the [`Secret`] fields of a scenario. Add new ones to [`Scenario::secrets`]. `redact` finds their values by
//! the fields' names.

use std::collections::BTreeMap;

use super::commands::lists_of_faults;
use crate::error::SecretError;
use crate::fault::{At, Place};
use crate::values::bounds::{is_websocket, validate_url};
use crate::workload::http::{Frames, HttpClient, HttpRequest, validate_header_value};
use crate::{ClientSpec, EnvValue, NatsClient, Scenario, Target, clients_mut};
use firedrill_core::secret::Secret;
use firedrill_core::secret::url::{self, Tokens};
use firedrill_judge::Spec;

/// A secret that a drill needs.
#[derive(Debug)]
pub struct SecretField<'a> {
    /// Its path for `--set`: keys separated by dots.
    pub path: String,
    /// Its position in the scenario.
    pub place: Place,
    /// The secret.
    pub secret: &'a mut Secret,
}

impl SecretField<'_> {
    /// Checks that the value fits its field. Accepts a reference that is not resolved yet.
    pub fn validate(&self) -> Result<(), SecretError> {
        let Some(value) = self.secret.reveal() else { return Ok(()) };
        if self.path.ends_with(".websocket.url") {
            is_websocket(value).then_some(()).ok_or(SecretError::InvalidWebsocketUrl)?;
        } else if self.path.ends_with(".url") || self.path.ends_with(".proxy") {
            validate_url(value).map_err(|_| SecretError::InvalidUrl)?;
        } else if self.path.contains(".headers.") {
            validate_header_value(value)?;
        }
        Ok(())
    }
}

impl Scenario {
    /// The secrets that a drill with the current target needs.
    pub fn secrets(&mut self) -> Vec<SecretField<'_>> {
        let mut found: Vec<(String, &mut At<Secret>)> = vec![];
        for (path, spec) in clients_mut(&mut self.workload, &mut self.groups) {
            let client = |field: &str| format!("{path}.{field}");
            match &mut spec.value {
                ClientSpec::Store => {}
                ClientSpec::Etcd(etcd) => {
                    found.extend(
                        etcd.password.iter_mut().map(|secret| (client("etcd.password"), secret)),
                    );
                }
                ClientSpec::Redis(redis) => {
                    found.extend(
                        redis.password.iter_mut().map(|secret| (client("redis.password"), secret)),
                    );
                    let sentinel = redis.sentinel.iter_mut().map(|login| &mut login.password);
                    found
                        .extend(sentinel.map(|secret| (client("redis.sentinel.password"), secret)));
                }
                ClientSpec::Postgres(postgres) => {
                    found.extend(
                        postgres
                            .password
                            .iter_mut()
                            .map(|secret| (client("postgres.password"), secret)),
                    );
                }
                ClientSpec::Mysql(mysql) => {
                    found.extend(
                        mysql.password.as_mut().map(|secret| (client("mysql.password"), secret)),
                    );
                }
                ClientSpec::Http(http) => collect_http(http, &client("http"), &mut found),
                ClientSpec::Websocket(websocket) => {
                    collect_http(&mut websocket.0, &client("websocket"), &mut found);
                }
                ClientSpec::Mqtt(mqtt) => {
                    found.extend(
                        mqtt.password.as_mut().map(|secret| (client("mqtt.password"), secret)),
                    );
                }
                ClientSpec::Nats(nats) => {
                    let NatsClient { password, token, credentials, .. } = &mut **nats;
                    for (name, secret) in
                        [("password", password), ("token", token), ("credentials", credentials)]
                    {
                        found.extend(
                            secret.as_mut().map(|secret| (client(&format!("nats.{name}")), secret)),
                        );
                    }
                }
                ClientSpec::Exec(exec) => {
                    let env = exec.env.iter_mut();
                    found.extend(
                        env.map(|(name, secret)| (client(&format!("exec.env.{name}")), secret)),
                    );
                }
            }
        }
        if let Target::Local(local) = &mut self.target.value {
            let groups = local.groups.iter_mut();
            let groups = groups.map(|(name, g)| (format!("groups.{name}.env"), &mut g.value.env));
            for (path, env) in groups.chain([("env".into(), &mut local.env)]) {
                found.extend(env.iter_mut().filter_map(|(name, value)| match value {
                    EnvValue::Secret(secret) => {
                        Some((format!("target.local.{path}.{name}"), secret))
                    }
                    EnvValue::Text(_) => None,
                }));
            }
        }
        for (n, probe) in self.probes.iter_mut().enumerate() {
            let secrets = probe.value.secrets().into_iter();
            found.extend(secrets.map(|(path, secret)| (format!("probes.{n}.{path}"), secret)));
        }
        for (n, receiver) in self.notify.iter_mut().enumerate() {
            let secrets = receiver.value.secrets().into_iter();
            found.extend(secrets.map(|(path, secret)| (format!("notify.{n}.{path}"), secret)));
        }
        for (n, question) in self.preflight.iter_mut().enumerate() {
            let secrets = question.value.secrets().into_iter();
            found.extend(secrets.map(|(path, secret)| (format!("preflight.{n}.{path}"), secret)));
        }
        let mut lists = vec![
            ("setup".to_string(), &mut self.setup[..]),
            ("initialize".into(), &mut self.initialize),
            ("tests".into(), &mut self.tests),
            ("teardown".into(), &mut self.teardown),
        ];
        let of_faults = lists_of_faults(&mut self.faults, &mut self.on_demand);
        lists.extend(of_faults.into_iter().map(|list| (list.path, list.steps)));
        for (path, steps) in lists {
            for (n, step) in steps.iter_mut().enumerate() {
                collect_fields(&mut step.value.env, &format!("{path}.{n}.env"), &mut found);
            }
        }
        let fields = found.into_iter();
        fields
            .map(|(path, secret)| SecretField {
                path,
                place: secret.place,
                secret: &mut secret.value,
            })
            .collect()
    }

    /// The URLs and paths that contain a secret, but that no reference can replace. Each has its path for `--set`.
    pub fn inline_secrets(&self) -> Vec<(String, At<&str>)> {
        let mut found: Vec<(String, &str, Place)> = vec![];
        if let Some((name, http)) = self.client().and_then(|c| Some((c.name(), c.http()?))) {
            let client = format!("workload.client.{name}");
            // Placeholders work only in a URL that is written out.
            let url = http.url.as_ref().filter(|url| url.reference().is_none());
            if let Some((url, text)) = url.and_then(|url| Some((url, url.reveal()?)))
                && text.contains('{')
            {
                found.push((format!("{client}.url"), text, url.place));
            }
            if let Some(path) = &http.path {
                found.push((format!("{client}.path"), &path.value, path.place));
            }
            for (name, request) in http.all_requests() {
                let (method, path) = request.target();
                found.push((
                    format!("{client}.{name}.{}", method.to_lowercase()),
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

type NamedSecrets<'a> = Vec<(String, &'a mut At<Secret>)>;

fn collect_http<'a>(client: &'a mut HttpClient, path: &str, found: &mut NamedSecrets<'a>) {
    found.extend(client.url.iter_mut().map(|secret| (format!("{path}.url"), secret)));
    collect_fields(&mut client.headers, &format!("{path}.headers"), found);
    let HttpClient {
        prepare,
        requests,
        cleanup,
        operations,
        login,
        publish,
        subscribe,
        history,
        ..
    } = client;
    for (name, request) in login.paths().into_iter().zip(&mut login.steps) {
        collect_request(request, &format!("{path}.{name}"), found);
    }
    for (name, request) in [("publish", publish), ("subscribe", subscribe), ("history", history)] {
        request.iter_mut().for_each(|r| collect_request(r, &format!("{path}.{name}"), found));
    }
    if let Some(Frames { send, ping, replies, .. }) = &mut client.frames {
        let send = send.iter_mut().enumerate().map(|(i, frame)| (format!("send.{i}"), frame));
        let ping = ping.as_mut().map(|frame| ("ping".into(), frame));
        let replies = replies.iter_mut().enumerate();
        let replies = replies
            .filter_map(|(i, reply)| Some((format!("replies.{i}.send"), reply.send.as_mut()?)));
        for (name, frame) in send.chain(ping).chain(replies) {
            frame.value.secrets(format!("{path}.{name}"), found);
        }
    }
    for (list, requests) in [("prepare", prepare), ("requests", requests), ("cleanup", cleanup)] {
        for (i, request) in requests.iter_mut().enumerate() {
            collect_request(request, &format!("{path}.{list}.{i}"), found);
        }
    }
    for (name, request) in operations {
        collect_request(request, &format!("{path}.operations.{name}"), found);
    }
}

fn collect_request<'a>(request: &'a mut At<HttpRequest>, path: &str, found: &mut NamedSecrets<'a>) {
    let HttpRequest { url, headers, json, form, body, frame, .. } = &mut request.value;
    found.extend(url.iter_mut().map(|secret| (format!("{path}.url"), secret)));
    collect_fields(headers, &format!("{path}.headers"), found);
    if let Some(json) = json {
        json.value.secrets(format!("{path}.json"), found);
    }
    if let Some(frame) = frame {
        frame.value.secrets(format!("{path}.frame"), found);
    }
    if let Some(form) = form {
        collect_fields(&mut form.value, &format!("{path}.form"), found);
    }
    found.extend(body.iter_mut().map(|secret| (format!("{path}.body"), secret)));
}

fn collect_fields<'a>(
    fields: &'a mut BTreeMap<String, At<Secret>>,
    path: &str,
    found: &mut NamedSecrets<'a>,
) {
    found.extend(fields.iter_mut().map(|(name, secret)| (format!("{path}.{name}"), secret)));
}
