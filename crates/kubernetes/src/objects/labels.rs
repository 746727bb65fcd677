//! Evaluates label selectors as the API server does (Kubernetes documentation, "Labels and Selectors").
//! The server has accepted each selector before, so this module reports no errors. Pure.

use std::collections::BTreeMap;

/// Whether labels meet all requirements of a selector.
pub(crate) fn matches(selector: &str, labels: &BTreeMap<String, String>) -> bool {
    let mut is_in_set = false;
    let is_separator = |c: char| {
        is_in_set = c == '(' || is_in_set && c != ')';
        c == ',' && !is_in_set
    };
    selector.split(is_separator).all(|requirement| meets(requirement.trim(), labels))
}

fn meets(requirement: &str, labels: &BTreeMap<String, String>) -> bool {
    if let Some(key) = requirement.strip_prefix('!') {
        return !labels.contains_key(key.trim());
    }
    let key_end = requirement.find(|c: char| c.is_whitespace() || "=!<>".contains(c));
    let (key, rest) = requirement.split_at(key_end.unwrap_or(requirement.len()));
    let found = labels.get(key).cloned();
    let rest = rest.trim();
    let is_among = |values: &str| {
        let mut values = values.trim().trim_matches(['(', ')']).split(',');
        values.any(|value| Some(value.trim()) == found.as_deref())
    };
    let order =
        |limit: &str| Some(found.as_ref()?.parse::<i64>().ok()?.cmp(&limit.trim().parse().ok()?));
    let mut operators = ["==", "=", "!=", "in", "notin", "<", ">"].into_iter();
    match operators.find_map(|operator| Some((operator, rest.strip_prefix(operator)?))) {
        Some(("!=" | "notin", values)) => !is_among(values),
        Some(("<", limit)) => order(limit).is_some_and(|order| order.is_lt()),
        Some((">", limit)) => order(limit).is_some_and(|order| order.is_gt()),
        Some((_, values)) => is_among(values),
        None => rest.is_empty() && found.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_operators_are_evaluated() {
        let labels = serde_json::json!({"app": "web", "a.io/n": "3"});
        let labels = serde_json::from_value(labels).unwrap();
        for selector in [
            "app=web",
            "app == web, a.io/n",
            "app in (db, web),!tier",
            "tier!=db,tier notin (a,b)",
            "a.io/n>2,a.io/n < 4",
        ] {
            assert!(matches(selector, &labels), "{selector}");
        }
        for selector in [
            "app=db",
            "app=web,tier",
            "app notin (db,web)",
            "!app",
            "app!=web",
            "tier=",
            "a.io/n>3",
        ] {
            assert!(!matches(selector, &labels), "{selector}");
        }
    }
}
