//! The rules for `operations`, `prepare` and `cleanup`: which fields and which placeholders each request can have.

use super::ForEach;
use super::{Errors, HttpClient, HttpRequest, NextPage, literal_text};
use crate::error::place::{At, Place};
use crate::error::{MessageError, OperationError as Invalid, RuleError};
use crate::values::json::Json;
use firedrill_core::model::Model;
use firedrill_core::secret::is_secret;
use firedrill_judge::Spec;

/// The placeholders that firedrill fills in itself.
const BUILT_IN: &[&str] = &["id", "key", "run", "value", "from", "after"];

/// The placeholders of the model `access`.
pub const OF_CREDENTIALS: &[&str] = &["name", "password"];
/// The placeholders that only subscriptions have.
pub(super) const OF_SUBSCRIBERS: &[&str] = &["cursor", "subscriber"];

/// The names of the write and of the read of a model, followed by those of its optional calls. Empty if `operations`
/// cannot map the model.
pub fn operation_names(model: Model) -> &'static [&'static str] {
    match model {
        Model::Register => &["write", "read", "cas"],
        Model::Counter => &["add", "total"],
        Model::Set => &["insert", "elements", "remove", "lookup"],
        Model::Access => &["grant", "use", "revoke"],
        Model::Queue => &["enqueue", "dequeue"],
        Model::Log => &["append", "read-log"],
        Model::Bank | Model::ListAppend | Model::Requests | Model::Messages => &[],
    }
}

/// What a request can and must have, depending on its purpose.
#[derive(Default)]
struct Role {
    fields: &'static [&'static str],
    required_field: Option<&'static str>,
    placeholders: &'static [&'static str],
    required_placeholders: &'static [&'static str],
}

impl Role {
    fn of(name: &str) -> Role {
        let write = |fields, placeholders, required_placeholders| Role {
            fields,
            required_field: None,
            placeholders,
            required_placeholders,
        };
        let read = |fields: &'static [_], placeholders| Role {
            fields,
            required_field: fields.first().copied(),
            placeholders,
            required_placeholders: &[],
        };
        let value: &[_] = &["value"];
        let both: &[_] = &["value", "from"];
        let resent: &[_] = &["value", "attempt"];
        match name {
            "write" | "enqueue" => write(&["fail", "unknown"], value, value),
            "insert" => write(&["capture", "fail", "unknown"], resent, value),
            "remove" => write(&["fail", "unknown"], value, &[]),
            "grant" => write(&["capture", "fail", "unknown"], OF_CREDENTIALS, &[]),
            "revoke" => write(&["fail", "unknown"], OF_CREDENTIALS, &[]),
            "use" => write(&["denied"], OF_CREDENTIALS, &[]),
            "add" => write(&["fail", "unknown"], value, &[]),
            "append" => write(&["offset", "fail", "unknown"], resent, value),
            "cas" => write(&["swapped", "mismatch", "fail", "unknown"], both, both),
            "read" | "total" => read(&["value", "not_found", "fail"], &[]),
            "lookup" => read(&["value", "not_found", "fail"], value),
            "dequeue" => read(&["value", "not_found", "fail", "unknown"], &[]),
            "elements" => read(&["values", "next", "not_found", "fail"], &[]),
            "read-log" => read(&["values", "next", "not_found", "fail"], &["from", "after"]),
            "publish" => write(&["fail", "unknown", "frame", "ack"], resent, value),
            "subscribe" => write(&["interval"], OF_SUBSCRIBERS, &[]),
            "history" => write(&["values", "next", "not_found"], &[], &[]),
            "prepare" => Role { fields: &["capture", "for_each"], ..Role::default() },
            "cleanup" => Role { fields: &["for_each"], ..Role::default() },
            "requests" => Role { fields: &["name", "weight"], ..Role::default() },
            // `weight` has an error of its own.
            _ => Role { fields: &["weight", "capture"], ..Role::default() },
        }
    }
}

/// Whether any model has an operation of this name.
fn is_operation_name(name: &str) -> bool {
    Model::all().iter().any(|model| operation_names(*model).contains(&name))
}

/// Checks that a request has the fields and the placeholders that its role needs, and no field that it does not use.
fn validate_role(request: &At<HttpRequest>, purpose: &str, role: &Role, errors: &mut Errors) {
    let mut refuse = |error: Invalid| errors.push((request.place, error.into()));
    for field in request.special_fields() {
        let is_common = match field {
            "refused" => purpose != "subscribe",
            "url" | "group" => purpose != "subscribe" && request.frame.is_none(),
            _ => false,
        };
        if !is_common && !role.fields.contains(&field) {
            refuse(Invalid::UnusedField { field, purpose: purpose.into() });
        }
    }

    let is_paged_history = purpose == "history" && request.next.is_some();
    let required_field = if is_paged_history { Some("values") } else { role.required_field };
    if let Some(field) = required_field
        && !request.special_fields().any(|other| other == field)
    {
        refuse(Invalid::MissingResult { field, operation: purpose.into() });
    }
    for placeholder in role.required_placeholders {
        if !request.may_use(placeholder) {
            refuse(Invalid::MissingPlaceholder { placeholder, operation: purpose.into() });
        }
    }
    if matches!(request.next, Some(NextPage::Json { .. }))
        && !matches!(request.json.as_deref(), Some(Json::Map(_)))
    {
        refuse(Invalid::TokenWithoutJson);
    }
}

/// The names in braces in a text. `{cursor+1}` counts as `cursor`, and `{base64(...)}` as the names inside it.
fn names_in_braces(text: &str) -> impl Iterator<Item = &str> {
    let names = firedrill_text::braces::names(text).filter(|name| !name.starts_with("base64("));
    names.map(|name| if name == "cursor+1" { "cursor" } else { name })
}

/// The names of the placeholders in a text.
pub(super) fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    names_in_braces(text).filter(|name| is_name(name))
}

/// The error of a text in which a `{base64(` has no end.
pub(super) fn unclosed_base64(text: &str) -> Option<RuleError> {
    let (_, rest) = text.rsplit_once("{base64(")?;
    (!rest.contains(")}")).then(|| Invalid::UnclosedBase64.into())
}

fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-')
}

/// Whether a header or a field has no text of its own that could be a secret: `{token}`, `Bearer {token}`,
/// `session={id}`.
pub(crate) fn is_only_placeholder(text: &str) -> bool {
    let Some((label, name)) = text.strip_suffix('}').and_then(|text| text.split_once('{')) else {
        return false;
    };
    let is_scheme = ["bearer ", "basic ", "token "].contains(&label.to_lowercase().as_str());
    is_name(name) && (label.is_empty() || is_scheme || label.strip_suffix('=').is_some_and(is_name))
}

pub(super) fn json_texts<'a>(json: &'a Json, texts: &mut Vec<&'a str>) {
    match json {
        Json::Text(text) => texts.push(text),
        Json::List(items) => items.iter().for_each(|item| json_texts(item, texts)),
        Json::Map(fields) => fields.iter().for_each(|(name, field)| {
            texts.push(name);
            json_texts(field, texts);
        }),
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::Secret(_) => {}
    }
}

impl HttpRequest {
    /// The fields that only some requests can have, as far as they are set.
    fn special_fields(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            ("name", self.name.is_some()),
            ("weight", self.weight.is_some()),
            ("capture", !self.capture.is_empty()),
            ("for_each", self.for_each.is_some()),
            ("value", self.value.is_some()),
            ("values", self.values.is_some()),
            ("offset", self.offset.is_some()),
            ("swapped", self.swapped.is_some()),
            ("next", self.next.is_some()),
            ("interval", self.interval.is_some()),
            ("not_found", self.not_found.is_some()),
            ("mismatch", self.mismatch.is_some()),
            ("denied", self.denied.is_some()),
            ("fail", self.fail.is_some()),
            ("unknown", self.unknown.is_some()),
            ("frame", self.frame.is_some()),
            ("ack", self.ack.is_some()),
            ("refused", self.refused.is_some()),
            ("url", self.url.is_some()),
            ("group", self.group.is_some()),
        ];
        all.into_iter().filter_map(|(name, is_set)| is_set.then_some(name))
    }

    fn header_texts(&self) -> impl Iterator<Item = At<&str>> {
        let headers = self.headers.values();
        headers.filter_map(|text| Some(At { value: literal_text(text)?, place: text.place }))
    }

    fn body_texts(&self) -> Vec<At<&str>> {
        let mut found = vec![];
        for json in self.json.iter().chain(&self.frame) {
            let mut texts = vec![];
            json_texts(json, &mut texts);
            found.extend(texts.into_iter().map(|value| At { value, place: json.place }));
        }
        for (name, text) in self.form.iter().flat_map(|form| form.iter()) {
            let texts = [name.as_str()].into_iter().chain(literal_text(text));
            found.extend(texts.map(|value| At { value, place: text.place }));
        }
        let body = self.body.iter();
        found.extend(body.filter_map(|text| Some(At { value: text.reveal()?, place: text.place })));
        found
    }

    /// Whether the request contains this placeholder. `None`: it may be in a body that has not been read yet.
    pub fn uses(&self, name: &str) -> Option<bool> {
        let texts = self.header_texts().chain(self.body_texts()).map(|text| text.value);
        let is_used = texts.chain([self.target().1]).flat_map(placeholders).any(|n| n == name);
        (is_used || self.body.as_ref().is_none_or(|body| body.reveal().is_some()))
            .then_some(is_used)
    }

    /// Whether the request contains this placeholder, or has a body that has not been read yet.
    pub(super) fn may_use(&self, name: &str) -> bool {
        self.uses(name) != Some(false)
    }
}

impl HttpClient {
    /// All requests, each with its path in the client's options, such as `prepare.0` or `operations.insert`.
    pub fn all_requests(&self) -> impl Iterator<Item = (String, &At<HttpRequest>)> {
        let lists =
            [("prepare", &self.prepare), ("requests", &self.requests), ("cleanup", &self.cleanup)];
        let listed = lists.into_iter().flat_map(|(list, requests)| {
            requests.iter().enumerate().map(move |(i, request)| (format!("{list}.{i}"), request))
        });
        let operations = self.operations.iter().map(|(name, r)| (format!("operations.{name}"), r));
        let login = self.login.paths().into_iter().zip(&self.login.steps);
        let single = [
            ("publish", &self.publish),
            ("subscribe", &self.subscribe),
            ("history", &self.history),
        ];
        let single = single.into_iter().filter_map(|(name, r)| Some((name.into(), r.as_deref()?)));
        listed.chain(operations).chain(login).chain(single)
    }

    /// The names of the captured values, in order, and whether each key has its own.
    pub fn captures(&self) -> impl Iterator<Item = (&str, bool)> {
        self.prepare.iter().flat_map(|request| {
            request
                .capture
                .keys()
                .map(|name| (name.as_str(), request.for_each.is_some_and(|each| each.key)))
        })
    }

    /// The names of the values that each worker and subscriber has for itself: `user`, and what `login` and `replies`
    /// capture.
    pub fn session_values(&self) -> impl Iterator<Item = &str> {
        let names = self.session_captures().map(|(name, _)| name.as_str());
        names.chain(self.users.map(|_| "user"))
    }

    pub(super) fn session_captures(&self) -> impl Iterator<Item = (&String, &At<super::Selector>)> {
        let replies = self.frames.iter().flat_map(|frames| &frames.replies);
        let of_login = self.login.steps.iter().flat_map(|login| &login.capture);
        of_login.chain(replies.flat_map(|reply| &reply.capture))
    }

    /// Checks the names of all captured values.
    fn validate_captures(&self, errors: &mut Errors) {
        let of_prepare = self.prepare.iter().flat_map(|request| &request.capture);
        let writes = ["insert", "grant"].into_iter().filter_map(|name| self.operations.get(name));
        let all = of_prepare.chain(self.session_captures()).chain(writes.flat_map(|w| &w.capture));
        // A later request of the login may renew a value, such as a CSRF token.
        let renewals = self.login.steps.iter().enumerate().flat_map(|(index, step)| {
            let earlier = &self.login.steps[..index];
            let is_known = |name: &String| earlier.iter().any(|one| one.capture.contains_key(name));
            step.capture.iter().filter(move |(name, _)| is_known(name)).map(|(_, at)| at.place)
        });
        let renewals: Vec<_> = renewals.into_iter().collect();
        let mut names = vec![];
        for (name, selector) in all.filter(|(_, selector)| !renewals.contains(&selector.place)) {
            let is_taken =
                BUILT_IN.contains(&name.as_str()) || name == "user" && self.users.is_some();
            if !is_name(name) || is_taken {
                errors.push((selector.place, Invalid::InvalidCapture(name.clone()).into()));
            } else if names.contains(&name) {
                errors.push((selector.place, Invalid::DuplicateCapture(name.clone()).into()));
            }
            names.push(name);
        }
    }

    /// The names of the values that `insert` or `grant` captures for one element or credential.
    pub fn write_captures(&self) -> impl Iterator<Item = &str> {
        let writes = ["insert", "grant"].into_iter().filter_map(|name| self.operations.get(name));
        writes.flat_map(|request| request.value.capture.keys().map(String::as_str))
    }

    /// Whether any header contains this placeholder.
    pub fn is_in_header(&self, name: &str) -> bool {
        let own = self.all_requests().flat_map(|(_, request)| request.headers.values());
        let texts = self.headers.values().chain(own).filter_map(|text| literal_text(text));
        texts.flat_map(placeholders).any(|other| other == name)
    }

    /// Whether a request addresses an object of this run: it has `{run}`, or a value from a request of `prepare` that
    /// creates something.
    ///
    /// In a query or a body, `{run}` may only label the request. So if reading can show whose the object is, it counts
    /// there only if `prepare` creates something, whose first value would look like data of others.
    pub(crate) fn addresses_own_object(&self, request: &HttpRequest, can_read: bool) -> bool {
        let is_creating = |step: &&At<HttpRequest>| step.get.is_none() && step.head.is_none();
        let creating: Vec<_> = self.prepare.iter().filter(is_creating).collect();
        let captured = creating.iter().flat_map(|step| step.capture.keys().map(String::as_str));
        // A token names the user, and not the object.
        let captured = captured.filter(|name| !is_secret(name) && !self.is_in_header(name));
        let own: Vec<&str> = captured.chain(["run"]).collect();

        let paths = request.paths().map(|(_, path)| path.as_str());
        let urls = self.url.iter().chain(&request.url).filter_map(|url| literal_text(url));
        let mut texts: Vec<&str> = paths.chain(urls).collect();
        if can_read && creating.is_empty() {
            texts = texts.iter().filter_map(|url| url.split('?').next()).collect();
        } else {
            texts.extend(request.body_texts().into_iter().map(|text| text.value));
        }
        texts.into_iter().flat_map(placeholders).any(|name| own.contains(&name))
    }

    /// Whether the client's own `url` or `headers` contain this placeholder.
    pub(super) fn is_in_url_or_headers(&self, name: &str) -> bool {
        self.headers
            .values()
            .chain(&self.url)
            .filter_map(|text| literal_text(text))
            .flat_map(placeholders)
            .any(|other| other == name)
    }

    /// The names of the placeholders whose values differ between keys.
    pub(super) fn key_placeholders(&self) -> Vec<&str> {
        self.captures()
            .filter(|(_, is_for_key)| *is_for_key)
            .map(|(name, _)| name)
            .chain(["key"])
            .collect()
    }

    /// Whether additions to a counter have an amount, and are not always 1.
    pub fn sends_amount(&self) -> bool {
        self.operations.get("add").is_some_and(|add| add.uses("value") == Some(true))
    }

    /// Whether reads of a log start at an offset, and not always at the beginning.
    pub fn reads_from_offset(&self) -> bool {
        let read = self.operations.get("read-log");
        read.is_some_and(|read| ["from", "after"].iter().any(|name| read.uses(name) == Some(true)))
    }

    /// Checks the fields and the placeholders of all requests.
    pub(super) fn validate_roles(&self, errors: &mut Errors) {
        self.validate_captures(errors);
        // The values that the requests so far have captured.
        let mut of_prepare: Vec<(&str, ForEach)> = vec![];
        let mut of_login: Vec<&str> = vec![];
        for (path, request) in self.all_requests() {
            let (list, name) = path.split_once('.').unwrap_or((&path, ""));
            if list == "operations" && !is_operation_name(name) {
                continue; // `validate_model` reports the name
            }
            let purpose = if list == "operations" { name } else { list };
            let role = Role::of(purpose);
            validate_role(request, purpose, &role, errors);

            let each = request.for_each.unwrap_or_default();
            if each.user && self.users.is_none() {
                errors.push((request.place, MessageError::WithoutUsers("for_each: user").into()));
            }

            let mut known = self.known_placeholders(list, each, &role, &of_prepare, &of_login);
            let refers_to_write = matches!(purpose, "remove" | "lookup" | "use" | "revoke");
            if refers_to_write {
                known.extend(self.write_captures());
                if let Some(error) = self.missing_reference(purpose, &role, request) {
                    errors.push((request.place, error.into()));
                }
            }
            self.validate_placeholders(request, &known, errors);

            let captured = request.capture.keys().map(String::as_str);
            match list {
                "prepare" => of_prepare.extend(captured.map(|name| (name, each))),
                "login" => of_login.extend(captured),
                _ => {}
            }
        }
        self.validate_header_placeholders(errors);
    }

    /// The placeholders that a request of this list can use. `of_prepare` and `of_login`: the values that earlier
    /// requests capture.
    fn known_placeholders<'a>(
        &'a self,
        list: &str,
        each: ForEach,
        role: &Role,
        of_prepare: &[(&'a str, ForEach)],
        of_login: &[&'a str],
    ) -> Vec<&'a str> {
        // A step has the values of a key or a user only if it is repeated for each.
        let is_step = matches!(list, "prepare" | "cleanup");
        let is_logged_in = !is_step && list != "login";
        let mut known: Vec<&'a str> = of_prepare
            .iter()
            .filter(|(_, other)| !is_step || each.has_values_of(*other))
            .map(|(name, _)| *name)
            .collect();
        known.extend(self.session_values().filter(|name| *name == "user" || is_logged_in));
        known.extend(["id", "uuid"]);
        known.extend_from_slice(role.placeholders);
        if self.has_run() {
            known.push("int32");
        }
        if list == "login" {
            known.extend_from_slice(of_login);
        }
        if each.key || !is_step {
            known.push("key");
        }
        if self.has_run() {
            known.push("run");
        }
        known
    }

    /// Checks the placeholders in the client's own `headers`.
    fn validate_header_placeholders(&self, errors: &mut Errors) {
        if !self.has_run() {
            return;
        }
        let mut known: Vec<&str> = self.captures().map(|(name, _)| name).collect();
        known.extend(self.session_values());
        known.extend(["id", "uuid", "key", "run"]);
        for header in self.headers.values() {
            if let Some(text) = literal_text(header)
                && let Some(name) = placeholders(text).find(|name| !known.contains(name))
            {
                errors.push((header.place, self.unknown(name, &known)));
            }
        }
    }

    /// The error if a request does not say which earlier write it is about.
    fn missing_reference(
        &self,
        purpose: &str,
        role: &Role,
        request: &HttpRequest,
    ) -> Option<Invalid> {
        let insert = if self.reads_by_id() { self.operations.get("insert") } else { None };
        let is_sent = |name: &&str| insert.is_some_and(|insert| insert.uses(name) != Some(false));
        let ids = ["id", "uuid", "int32"].into_iter().filter(is_sent);
        let mut own = self.write_captures().chain(role.placeholders.iter().copied()).chain(ids);
        if request.captured_url().is_some_and(|url| self.write_captures().all(|name| name != url)) {
            return Some(Invalid::LookupWithoutId(purpose.into()));
        }
        own.all(|name| request.uses(name) == Some(false)).then(|| match purpose {
            "lookup" => Invalid::LookupWithoutId(purpose.into()),
            _ => Invalid::MissingPlaceholder {
                placeholder: role.placeholders[0],
                operation: purpose.into(),
            },
        })
    }

    /// Whether each write is read back by its id, and not in a list.
    pub fn reads_by_id(&self) -> bool {
        self.operations.contains_key("lookup")
    }

    /// Whether requests can have more placeholders than `{id}` and `{key}`. Otherwise, other names in braces are text.
    pub fn has_run(&self) -> bool {
        !(self.operations.is_empty() && self.prepare.is_empty() && self.cleanup.is_empty())
            || self.publish.is_some()
            || self.session_values().next().is_some()
    }

    fn validate_placeholders(&self, request: &HttpRequest, known: &[&str], errors: &mut Errors) {
        for (_, path) in request.paths() {
            let unknown = names_in_braces(path).find(|name| !known.contains(name));
            errors.extend(unknown.map(|name| (path.place, self.unknown(name, known))));
            errors.extend(unclosed_base64(path).map(|error| (path.place, error)));
        }
        for text in request.header_texts().chain(request.body_texts()) {
            errors.extend(unclosed_base64(text.value).map(|error| (text.place, error)));
        }
        if !self.has_run() {
            return;
        }
        let headers = request.header_texts().map(|text| (text, true));
        let bodies = request.body_texts().into_iter().map(|text| (text, false));
        for (text, is_header) in headers.chain(bodies) {
            // A body may have braces of its own, as GraphQL does.
            let is_meant = |name: &&str| {
                is_header
                    || is_only_placeholder(text.value)
                    || BUILT_IN.contains(name)
                    || self.captures().any(|(other, _)| other == *name)
            };
            let unknown = placeholders(text.value).filter(is_meant).find(|n| !known.contains(n));
            errors.extend(unknown.map(|name| (text.place, self.unknown(name, known))));
        }
    }

    pub(super) fn unknown(&self, name: &str, known: &[&str]) -> RuleError {
        if name == "user" && self.captures().all(|(other, _)| other != name) {
            return MessageError::WithoutUsers("{user}").into();
        } else if !self.has_run() {
            return RuleError::UnknownPathPlaceholder(name.into());
        }
        let known = known.iter().map(|name| name.to_string()).collect();
        let is_capture = self.captures().any(|(other, _)| other == name)
            || self.session_values().any(|other| other == name);
        if is_capture || name == "key" {
            Invalid::UnavailablePlaceholder(name.into()).into()
        } else {
            Invalid::UnknownPlaceholder { name: name.into(), known }.into()
        }
    }

    /// Checks that `operations` maps the calls of the model. `place` is that of the client.
    pub(crate) fn validate_model(&self, place: Place, model: Model, keys: u32) -> Errors {
        let mut errors = self.validate_messages(place, model, keys);
        if self.frames.is_none() {
            errors.extend(self.validate_operations(place, model, keys));
        }
        errors
    }

    /// Checks `operations` against the model. `place` is that of the client.
    fn validate_operations(&self, place: Place, model: Model, keys: u32) -> Errors {
        if model == Model::Requests {
            return self.fields_of_data_models();
        }
        if operation_names(model).is_empty() {
            return vec![];
        }
        let mut errors = self.validate_operation_names(place, model);
        if let Some(first) = self.requests.first() {
            errors.push((first.place, Invalid::NeedsRequestsModel("requests").into()));
        }
        if let Some(path) = &self.path {
            errors.push((path.place, Invalid::NeedsRequestsModel("path").into()));
        }
        if keys > 1 && model != Model::Access && !self.reads_by_id() {
            self.validate_operation_keys(keys, &mut errors);
        }
        if let Some(append) = self.operations.get("append")
            && append.offset.is_none()
            && self.reads_from_offset()
        {
            errors.push((append.place, Invalid::FromWithoutOffset.into()));
        }
        errors
    }

    /// The errors for the fields that have no effect with the model `requests`.
    fn fields_of_data_models(&self) -> Errors {
        let mut errors: Errors = vec![];
        if let Some(first) = self.operations.values().next() {
            errors.push((first.place, Invalid::NeedsDataModel("operations").into()));
        }
        if let Some(span) = &self.visible_within {
            errors.push((span.place, Invalid::NeedsDataModel("visible_within").into()));
        }
        errors
    }

    /// Checks that `operations` has the required calls of the model, and none of another model.
    fn validate_operation_names(&self, place: Place, model: Model) -> Errors {
        let names = operation_names(model);
        let mut errors: Errors = vec![];
        for (name, request) in &self.operations {
            if !names.contains(&name.as_str()) {
                let error = Invalid::UnknownOperation { name: name.clone(), model, names };
                errors.push((request.place, error.into()));
            }
        }
        if let Some(list) = self.operations.get("elements")
            && self.reads_by_id()
        {
            errors.push((list.place, Invalid::ListAndLookup.into()));
        }
        // A misspelled operation would also be reported as missing.
        if !errors.is_empty() {
            return errors;
        }

        let required = if model == Model::Access { 3 } else { 2 };
        for &name in names.iter().take(required) {
            let is_replaced = name == "elements" && self.reads_by_id();
            if !is_replaced && !self.operations.contains_key(name) {
                return vec![(place, Invalid::MissingOperation { name, model, names }.into())];
            }
        }
        vec![]
    }

    /// Checks that each operation but `remove` tells the keys apart.
    fn validate_operation_keys(&self, keys: u32, errors: &mut Errors) {
        let of_keys = self.key_placeholders();
        if of_keys.iter().any(|name| self.is_in_url_or_headers(name)) {
            return;
        }
        for (name, request) in &self.operations {
            if name != "remove" && !of_keys.iter().any(|other| request.may_use(other)) {
                let error = Invalid::SameForAllKeys { name: name.clone(), keys };
                errors.push((request.place, error.into()));
            }
        }
    }

    /// Why a check of data cannot judge the operations of this client.
    pub(crate) fn refusal(&self, check: &Spec) -> Option<Invalid> {
        let has_pages = self.operations.values().any(|request| request.next.is_some());
        match check {
            _ if self.operations.is_empty() => None,

            Spec::Linearizable | Spec::Sessions(_) if self.visible_within.is_some() => {
                Some(Invalid::CheckWithStaleReads(check.name()))
            }
            Spec::Linearizable if has_pages => Some(Invalid::LinearizableWithPages),
            _ => None,
        }
    }
}
