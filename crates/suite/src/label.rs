//! A condition on the labels of a scenario.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// `tier=pr` or `tier!=slow`. As in Kubernetes, the second form also holds for a scenario without that label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelFilter {
    key: String,
    value: String,
    is_negated: bool,
}

impl LabelFilter {
    /// Whether it holds for a scenario with these labels.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let has_label = labels.get(&self.key) == Some(&self.value);
        has_label != self.is_negated
    }
}

impl fmt::Display for LabelFilter {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let operator = if self.is_negated { "!=" } else { "=" };
        write!(f, "{}{operator}{}", self.key, self.value)
    }
}

impl FromStr for LabelFilter {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<LabelFilter, &'static str> {
        let (key, value) = text.split_once('=').unwrap_or_default();
        let is_negated = key.ends_with('!');
        let key = key.trim_end_matches('!').trim();
        // `tier==pr` is the same as `tier=pr`.
        let value = value.strip_prefix('=').unwrap_or(value).trim();
        if key.is_empty() {
            return Err("expected KEY=VALUE or KEY!=VALUE, such as tier=pr");
        }
        // Otherwise `tier!=slow,team=chat` would be one condition that always holds.
        if value.split_once(',').is_some_and(|(_, rest)| rest.contains('=')) {
            return Err("expected one condition; repeat --label for each");
        }
        Ok(LabelFilter { key: key.into(), value: value.into(), is_negated })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_label_differs_from_each_value() {
        let labels = BTreeMap::from([("tier".to_string(), "pr".to_string())]);
        let holds = |text: &str| text.parse::<LabelFilter>().unwrap().matches(&labels);
        assert_eq!(["tier=pr", "tier == pr", "tier!=slow", "team!=chat"].map(holds), [true; 4]);
        assert_eq!(["tier=slow", "tier!=pr", "team=chat"].map(holds), [false; 3]);
    }

    #[test]
    fn malformed_conditions_are_refused() {
        for text in ["tier", "=pr", "!=pr", "tier!=slow,team=chat"] {
            assert!(text.parse::<LabelFilter>().is_err(), "{text}");
        }
    }
}
