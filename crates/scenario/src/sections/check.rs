//! The fields `group`, `of`, `region`, `timeouts`, `wait` and `until` of checks. The released parameters of checks
//! can get no new field, so these are taken out of the tree before it is decoded.

use serde_json::json;

use crate::Scenario;
use crate::fault::{At, Place};
use crate::workload::Workload;
use crate::yaml::tree::{Entry, Node, Value};
use firedrill_core::model::Model;
use firedrill_judge::{REGIONAL, RunCheck, SCOPED, Scope, Timeouts};
use firedrill_record::quantity::Span;

/// These fields of one check.
pub(crate) struct Options {
    scope: At<Scope>,
    timeouts: Timeouts,
    wait: Option<Span>,
    until_heal: bool,
    region: Option<String>,
}

impl Scenario {
    /// Each check with its scope.
    pub(crate) fn scopes(&self) -> impl Iterator<Item = (&At<RunCheck>, At<&Scope>)> {
        let all = self.checks.iter().zip(&self.scope_places);
        all.map(|(check, place)| (check, At { value: check.scope(), place: *place }))
    }

    /// Gives the checks the fields that [`take_options`] has returned.
    pub(crate) fn set_check_options(&mut self, all: Vec<Options>) {
        for (check, options) in self.checks.iter_mut().zip(all) {
            self.scope_places.push(options.scope.place);
            if let RunCheck::Record(check) = &mut check.value {
                check.region = options.region;
                check.scope = options.scope.value;
                check.timeouts = options.timeouts;
                check.wait = options.wait.map(|wait| wait.0);
                check.until_heal = options.until_heal;
            }
        }
    }

    /// Applies `check_data`.
    pub(crate) fn add_data_check(&mut self) {
        let Some(At { value: true, place }) = self.check_data else { return };
        let Some(value) = self.workload.as_ref().and_then(data_check) else {
            return;
        };
        if self.checks.iter().all(|check| check.name() != value.name()) {
            self.checks.push(At { value, place });
            self.scope_places.push(place);
        }
    }
}

/// The mildest check that finds lost data. `None`: the model has no data.
fn data_check(workload: &Workload) -> Option<RunCheck> {
    let guarantee =
        if workload.client.may_drop_messages() { "at-most-once" } else { "at-least-once" };
    let check = match workload.model {
        Model::Requests | Model::Access => return None,
        Model::Bank => json!("bank"),
        Model::Messages => json!({"delivery": {
            "guarantee": guarantee, "order": "none", "within": "60s", "from": "heal"
        }}),
        _ => json!({"lost-writes": {}}),
    };
    serde_json::from_value(check).ok()
}

/// Removes these fields from the checks in a scenario's tree, and returns them for each check. Adds the place of each
/// invalid one to `invalid`, with a message.
pub(crate) fn take_options(root: &mut Node, invalid: &mut Vec<(Place, String)>) -> Vec<Options> {
    let options = |check: &mut Node| {
        let scope = SCOPED.iter().find_map(|(name, field, _)| {
            // Any other value is an empty name, which validation refuses.
            let At { value: text, place } = take_field(check, name, field)?;
            let value = if *field == "of" { Scope::Operation(text) } else { Scope::Group(text) };
            Some(At { value, place })
        });
        let mut word = |name, field, words: &[&'static str]| {
            let At { value, place } = take_field(check, name, field)?;
            let word = words.iter().copied().find(|word| word.eq_ignore_ascii_case(&value));
            invalid.extend(
                word.is_none()
                    .then(|| (place, format!("`{field}` must be `{}`", words.join("` or `")))),
            );
            word
        };
        let timeouts = match word("latency", "timeouts", &["count", "ignore"]) {
            Some("ignore") => Timeouts::Ignore,
            _ => Timeouts::Count,
        };
        let until_heal = word("alert", "until", &["heal"]).is_some();
        let wait = take_field(check, "lost-writes", "wait").and_then(|At { value, place }| {
            value
                .parse()
                .inspect_err(|error| invalid.push((place, format!("invalid `wait`: {error}"))))
                .ok()
        });
        let region =
            REGIONAL.iter().find_map(|name| Some(take_field(check, name, "region")?.value));
        Options { region, scope: scope.unwrap_or_default(), timeouts, wait, until_heal }
    };
    let Value::Map(fields) = &mut root.value else { return vec![] };
    match fields.iter_mut().find(|entry| is_named(entry, "checks")).map(|e| &mut e.value.value) {
        Some(Value::List(checks)) => checks.iter_mut().map(options).collect(),
        _ => vec![],
    }
}

fn is_named(entry: &Entry, name: &str) -> bool {
    entry.key.eq_ignore_ascii_case(name)
}

/// Removes a field from a check with this name, and returns its text. That of a list or a map is empty.
fn take_field(check: &mut Node, name: &str, field: &str) -> Option<At<String>> {
    let Value::Map(entries) = &mut check.value else { return None };
    let entry = entries.first_mut().filter(|entry| is_named(entry, name))?;
    let Value::Map(fields) = &mut entry.value.value else { return None };
    let node = fields.remove(fields.iter().position(|entry| is_named(entry, field))?).value;
    let value = if let Value::Scalar { text, .. } = node.value { text } else { String::new() };
    Some(At { value, place: node.place })
}
