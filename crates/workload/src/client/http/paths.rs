//! Finds the JSONPath that a scenario should have instead of one that matches nothing.

use jsonpath_rust::parser::model::{JpQuery, Segment, Selector};
use serde_json::Value;

use crate::client::subscriber::Texts;

/// How many paths a hint lists if none is likely.
const LISTED_MAX: usize = 6;

/// A path with `[*]` for each list, the last name in it, and a value at its end.
type Leaf<'a> = (String, &'a str, &'a Value);

fn leaves(json: &Value) -> impl Iterator<Item = Leaf<'_>> {
    let mut open: Vec<Leaf> = vec![("$".into(), "", json)];
    std::iter::from_fn(move || {
        loop {
            match open.pop()? {
                (path, name, Value::Array(items)) if !items.is_empty() => {
                    open.extend(items.iter().rev().map(|item| (format!("{path}[*]"), name, item)));
                }
                (path, _, Value::Object(fields)) => {
                    open.extend(
                        fields
                            .iter()
                            .rev()
                            .map(|(name, value)| (child(&path, name), &**name, value)),
                    );
                }
                leaf => return Some(leaf),
            }
        }
    })
}

fn child(path: &str, name: &str) -> String {
    // A name such as `17`, a UUID or `!room:server` differs for each object.
    if name.starts_with(char::is_numeric)
        || name.matches(char::is_numeric).count() > 3
        || name.starts_with('!')
    {
        format!("{path}.*")
    } else if !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_') {
        format!("{path}.{name}")
    } else {
        format!("{path}['{}']", name.replace('\\', r"\\").replace('\'', r"\'"))
    }
}

/// The path of a text with this property. One in a list comes first, because other fields may only repeat it.
pub(super) fn of_text(json: &Value, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
    let found = leaves(json).filter(|(.., value)| value.as_str().is_some_and(&is_wanted));
    found.map(|(path, ..)| path).min_by_key(|path| !path.contains('*'))
}

/// The path of the field whose name is most like the last one in a query.
pub(super) fn of_name(json: &Value, query: &JpQuery) -> Option<String> {
    let plain = |name: &str| name.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let wanted = query.segments.iter().rev().find_map(|segment| match segment {
        Segment::Selector(Selector::Name(name)) => Some(plain(name)),
        _ => None,
    })?;
    let similar = leaves(json).filter_map(|(path, name, _)| {
        let name = plain(name);
        let is_similar = name.contains(&wanted) || name.len() > 1 && wanted.ends_with(&name);
        is_similar.then(|| (name != wanted, path.len(), path))
    });
    similar.min().map(|(.., path)| path)
}

/// The end of the error for a query that matches nothing. `wants_written`: it should select what firedrill has written.
pub(super) fn hint(json: &Value, query: &JpQuery, wants_written: bool) -> String {
    if let Some(path) = wants_written.then(|| of_text(json, Texts::has_run_name)).flatten() {
        return format!("; the written value is at `{path}`");
    } else if let Some(path) = of_name(json, query) {
        return format!("; did you mean `{path}`?");
    }
    let mut all: Vec<String> = vec![];
    for (path, ..) in leaves(json) {
        if all.len() < LISTED_MAX && !all.contains(&path) {
            all.push(path);
        }
    }
    if all.is_empty() {
        String::new()
    } else {
        format!("; there are values at `{}`", all.join("`, `"))
    }
}

#[cfg(test)]
mod tests {
    use jsonpath_rust::parser::parse_json_path;
    use serde_json::json;

    use super::*;

    #[test]
    fn hint_has_the_path_of_the_value_or_of_a_similar_name() {
        let value = "fd0123456789v0-t1";
        let answer =
            json!({"a": value, "data": {"my-notes": [{"body": value}], "accessToken": "x"}});
        let hint =
            |path, wants_written| hint(&answer, &parse_json_path(path).unwrap(), wants_written);
        assert_eq!(
            hint("$.m[*].text", true),
            "; the written value is at `$.data['my-notes'][*].body`"
        );
        assert_eq!(hint("$.access_token", false), "; did you mean `$.data.accessToken`?");
        assert!(hint("$.jwt", false).starts_with("; there are values at `$.a`, `$.data."));
        assert_eq!(of_text(&json!({"17": {"t": "x"}}), |text| text == "x").unwrap(), "$.*.t");
    }
}
