//! Shortens texts and lists for messages.

use std::fmt::Display;

/// The first `limit` characters of a text, followed by `...` if it has more.
pub fn text(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.into(),
    }
}

/// The first `limit` items, and the number of the others.
pub fn list(items: impl IntoIterator<Item = impl Display>, limit: usize) -> String {
    let mut items = items.into_iter();
    let first =
        items.by_ref().take(limit).map(|item| item.to_string()).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_exceeds_the_limit_is_cut_and_marked() {
        assert_eq!([text("ää", 2), text("äää", 2)], ["ää", "ää..."]);
        assert_eq!([list(1..3, 2), list(1..6, 2)], ["1, 2", "1, 2 and 3 more"]);
    }
}
