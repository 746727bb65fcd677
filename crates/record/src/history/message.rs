//! Formats errors in histories: one line of limited length, whatever text the error quotes.

/// The approximate maximum length of a message, in bytes.
const MAX_LENGTH: usize = 300;

/// Escapes control characters and truncates the message.
pub fn sanitize(message: &str) -> String {
    let mut sanitize = String::new();
    for c in message.chars() {
        if sanitize.len() >= MAX_LENGTH {
            sanitize += "...";
            break;
        }
        if c.is_control() { sanitize.extend(c.escape_default()) } else { sanitize.push(c) }
    }
    sanitize
}

/// Counts the line breaks in a text.
pub fn count_line_breaks(text: &[u8]) -> usize {
    memchr::memchr_iter(b'\n', text).count()
}

/// The names of Rust's number types in errors, in plain words.
const NUMBER_TYPES: [(&str, &str); 3] = [
    ("u32", "expected a whole number from 0 to 4294967295"),
    ("u64", "expected a whole number from 0"),
    ("i64", "expected a whole number"),
];

/// Formats a JSON error without its line number, which the caller adds.
pub fn from_json(e: &serde_json::Error) -> String {
    let message = e.to_string();
    let column = e.column();
    let place = format!(" at line {} column {column}", e.line());
    let message = match message.strip_suffix(&place) {
        Some(bare) => format!("{bare}, at column {column}"),
        None => message,
    };
    let numbers = NUMBER_TYPES.iter();
    numbers.fold(message, |message, (name, phrase)| {
        message.replace(&format!("expected {name}"), phrase)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(sanitize("unknown `a\n\u{1b}[2Jé`"), "unknown `a\\n\\u{1b}[2Jé`");
        let long = sanitize(&"é".repeat(100_000));
        assert!(long.len() < 310 && long.ends_with("é..."), "{long}");
    }

    #[test]
    fn json_error_has_only_its_column() {
        let e = serde_json::from_str::<u32>("  x").unwrap_err();
        assert_eq!(from_json(&e), "expected value, at column 3");
        let e = serde_json::from_str::<u32>("\"a\"").unwrap_err();
        assert!(
            from_json(&e).contains("\"a\", expected a whole number from 0 to"),
            "{}",
            from_json(&e)
        );
    }
}
