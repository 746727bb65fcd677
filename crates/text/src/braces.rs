//! Finds the names in braces, which may be placeholders. The caller knows which of them are.

use std::ops::Range;

/// The texts between braces that have no brace themselves, each with its range, which includes the braces.
pub fn find(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    text.match_indices('{').filter_map(|(start, _)| {
        let rest = &text[start + 1..];
        let length = rest.find(['{', '}'])?;
        rest[length..].starts_with('}').then(|| (start..start + length + 2, &rest[..length]))
    })
}

/// The same texts without their ranges.
pub fn names(text: &str) -> impl Iterator<Item = &str> {
    find(text).map(|(_, name)| name)
}

/// Replaces those for which `value` has a text, given their range and their name. Braces in a value stay text.
pub fn replace<'a>(text: &str, value: impl Fn(&Range<usize>, &str) -> Option<&'a str>) -> String {
    let mut replaced = String::new();
    let mut done = 0;
    for (range, name) in find(text) {
        if let Some(value) = value(&range, name) {
            replaced += &text[done..range.start];
            replaced += value;
            done = range.end;
        }
    }
    replaced + &text[done..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_innermost_braces_count() {
        let found: Vec<_> = find(r#"}{"a": {b}} {} {c"#).collect();
        assert_eq!(found, [(7..10, "b"), (12..14, "")]);
    }
}
