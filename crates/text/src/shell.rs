//! Quotes the words of the commands that firedrill prints.

/// Returns a text as one word of a POSIX shell.
pub fn shell_quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.into()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// The same for a path.
pub fn quote_path(path: &std::path::Path) -> String {
    shell_quote(&path.to_string_lossy())
}
