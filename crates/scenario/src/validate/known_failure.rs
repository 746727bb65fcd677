//! Rules for `known_failure`.

use std::collections::BTreeSet;

use super::Rules;
use crate::error::RuleError;
use crate::sections::known_failure::case_names;

impl Rules<'_> {
    pub(super) fn known_failure(&mut self) {
        let scenario = self.scenario;
        let Some(mark) = &scenario.known_failure else { return };
        if mark.reason.trim().is_empty() {
            self.refuse(mark.reason.place, RuleError::KnownFailureWithoutReason);
        }
        // An override may have removed the check for this run. Then its name matches nothing.
        let is_overridden = scenario.sources.overrides().iter().any(|(path, _)| {
            let field = path.split('.').next().unwrap_or_default();
            ["checks", "tests"].contains(&field)
        });
        if is_overridden {
            return;
        }
        let mut known: BTreeSet<String> = case_names(&scenario.checks).into_iter().collect();
        known.extend(scenario.all_checks().map(|check| check.name().to_string()));
        known.extend(scenario.tests.iter().map(|test| format!("test {}", test.name())));
        for name in mark.check.iter().filter(|name| !known.contains(&name.value)) {
            let known = known.iter().cloned().collect();
            let error = RuleError::UnknownMarkedCheck { name: name.value.clone(), known };
            self.refuse(name.place.or(mark.check.place), error);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Scenario;

    fn errors(mark: &str, set: &[(&str, &str)]) -> String {
        let text = format!(
            "name: s\ntarget: {{local: {{}}}}\nworkload: {{client: store, model: set, rate: 9/s}}\n\
             tests: [{{name: e2e, run: [a]}}]\n\
             checks: [set, availability: {{at_least: 9%}}, availability: {{at_least: 8%}}]\n\
             known_failure: {mark}\n"
        );
        let set: Vec<_> = set.iter().map(|(a, b)| (a.to_string(), b.to_string())).collect();
        let errors = Scenario::parse("s.yaml", &text, &set).err().unwrap_or_default();
        errors.iter().map(|error| error.render()).collect()
    }

    #[test]
    fn mark_takes_kinds_and_the_names_of_the_report() {
        for check in ["availability", "[set, availability 2]", "test e2e"] {
            let mark = format!("{{check: {check}, reason: r, until: 2027-03-01}}");
            assert_eq!(errors(&mark, &[]), "");
        }
    }

    #[test]
    fn invalid_marks_are_refused_at_their_place() {
        for (mark, expected) in [
            ("{check: availabilty, reason: r}", "s.yaml:6:24: the scenario has no check"),
            ("{check: availabilty, reason: r}", "did you mean `availability`?"),
            ("{check: [set, latency], reason: r}", "s.yaml:6:30: "),
            ("{check: availability 3, reason: r}", "no check `availability 3`"),
            ("{check: [], reason: r}", "found an empty list"),
            ("{check: set}", "reason"),
            ("{check: set, reason: ' '}", "expected the reason"),
            ("{check: set, reason: r, until: 2027-02-30}", "s.yaml:6:47: expected a date"),
            ("{check: set, reason: r, until: 2027-03-01T10:00}", "expected a date"),
        ] {
            assert!(errors(mark, &[]).contains(expected), "{mark}: {}", errors(mark, &[]));
        }
    }

    #[test]
    fn override_may_remove_the_marked_check() {
        assert_eq!(errors("{check: set, reason: r}", &[("checks", "[]")]), "");
        assert_eq!(errors("{check: test e2e, reason: r}", &[("tests", "[]")]), "");
    }
}
