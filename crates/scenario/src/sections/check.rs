//! The fields `group`, `of`, `region`, `timeouts`, `wait` and `until` of checks. The released parameters of checks
//! can get no new field, so these are taken out of the tree before it is decoded.

use crate::Scenario;
use crate::fault::{At, Place};
use crate::workload::SHORT_TIMEOUT;
use crate::yaml::tree::{Entry, Node, Value};
use firedrill_judge::spec::Since;
use firedrill_judge::{AlertUntil, REGIONAL, RunCheck, SCOPED, Scope, Spec, Timeouts};
use firedrill_record::quantity::Span;

/// A healthy entry may need this long for an answer.
const WAIT_MIN: Span = Span::millis(300);

/// These fields of one check.
pub(crate) struct Options {
    scope: At<Scope>,
    timeouts: Timeouts,
    wait: Option<Span>,
    until: AlertUntil,
    region: Option<String>,
}

impl Scenario {
    /// Each check with its scope.
    pub(crate) fn scopes(&self) -> impl Iterator<Item = (&At<RunCheck>, At<&Scope>)> {
        let all = self.checks.iter().zip(&self.scope_places);
        all.map(|(check, place)| (check, At { value: check.scope(), place: *place }))
    }

    /// Shortens the default `timeout` of users with regions to a third of the limit of `recovery`. They leave a silent
    /// entry only after that time, which must not fail the limit.
    pub(crate) fn limit_wait_at_entries(&mut self) {
        let limits = self.record_checks().filter_map(|check| match check.value {
            Spec::Recovery(rule) if rule.from == Since::Injection => Some(rule.within.0),
            _ => None,
        });
        let Some(limit) = limits.min() else { return };
        if let Some(workload) = self.workload.as_mut().filter(|load| !load.regions.is_empty()) {
            let wait = Span::millis((limit / 3).as_millis() as u64);
            workload.wait_at_entries = Some(wait.clamp(WAIT_MIN, SHORT_TIMEOUT));
        }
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
                check.until = options.until;
            }
        }
    }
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
        let until = match word("alert", "until", &["recovery", "heal", "any"]) {
            Some("heal") => AlertUntil::Heal,
            Some("any") => AlertUntil::Any,
            _ => AlertUntil::Recovery,
        };
        let wait = take_field(check, "lost-writes", "wait").and_then(|At { value, place }| {
            value
                .parse()
                .inspect_err(|error| invalid.push((place, format!("invalid `wait`: {error}"))))
                .ok()
        });
        let region =
            REGIONAL.iter().find_map(|name| Some(take_field(check, name, "region")?.value));
        Options { region, scope: scope.unwrap_or_default(), timeouts, wait, until }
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
