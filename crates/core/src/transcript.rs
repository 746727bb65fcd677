//! What clients and probes send and receive, for `firedrill try`. It shows only the first exchange of each kind.
//!
//! Like the log, it belongs to the process, because its lines come from many tasks of all clients. While it is off, it
//! costs one atomic read. Invariant: each line is masked before it is shortened.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::secret::{REDACTED, credentials, is_secret, scrub};

/// The characters of a line: about three rows of a terminal.
const LINE_LENGTH: usize = 300;
/// How many kinds of one subject are shown. Random names can make each frame look like a new kind.
const KINDS_MAX: usize = 12;

static IS_ON: AtomicBool = AtomicBool::new(false);
static STATE: Mutex<State> = Mutex::new(State { print: |_| {}, kinds: BTreeMap::new() });

struct State {
    print: fn(&str),
    /// The kinds of each subject that have been shown.
    kinds: BTreeMap<String, BTreeSet<String>>,
}

/// Starts a new transcript. `print` gets one or more whole lines at a time.
pub fn start(print: fn(&str)) {
    *STATE.lock() = State { print, kinds: BTreeMap::new() };
    IS_ON.store(true, Ordering::Relaxed);
}

/// Whether a transcript has started.
pub fn is_on() -> bool {
    IS_ON.load(Ordering::Relaxed)
}

/// Whether the transcript is on, and has not had this kind of exchange for a subject yet.
pub fn claim(subject: &str, kind: &str) -> bool {
    is_on() && {
        let mut state = STATE.lock();
        let kinds = state.kinds.entry(subject.into()).or_default();
        kinds.len() < KINDS_MAX && kinds.insert(kind.into())
    }
}

/// Prints lines together. By convention, `>` marks a request, `<` its answer, and `=` a value taken from that.
pub fn print(lines: impl IntoIterator<Item = String>) {
    let lines = lines.into_iter().map(|line| {
        let line = scrub(&line).replace(char::is_control, " ");
        match line.char_indices().nth(LINE_LENGTH) {
            Some((end, _)) => format!("{}... ({} more bytes)\n", &line[..end], line.len() - end),
            None => format!("{}\n", line.trim_end()),
        }
    });
    let text: String = lines.into_iter().collect();
    let print = STATE.lock().print;
    print(&text);
}

/// Prints a text after its subject, unless one that differs only in numbers and IDs was printed.
pub fn show(subject: &str, text: impl FnOnce() -> String) {
    let Some(text) = is_on().then(text) else { return };
    let is_id = |word: &&str| {
        word.contains(char::is_numeric)
            || word.contains(char::is_lowercase) && word.matches(char::is_uppercase).count() > 2
    };
    let words = text.split(|c| !is_word(c)).filter(|word| !is_id(word));
    let kind: String = words.into_iter().collect::<BTreeSet<_>>().into_iter().collect();
    // Engine.IO has frames that are only numbers.
    if claim(subject, if kind.is_empty() { &text } else { &kind }) {
        print([format!("{subject} {}", mask(&text))]);
    }
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || "-_.".contains(c)
}

/// Hides the secrets in a text of any format: known ones, JSON Web Tokens, and the values after names such as
/// `password`.
pub fn mask(text: &str) -> String {
    let text = mask_logins(&scrub(text));
    let mut masked = String::new();
    let mut rest = text.as_str();
    while let Some(start) = rest.find(is_word) {
        let end = rest[start..].find(|c| !is_word(c)).map_or(rest.len(), |length| start + length);
        let word = &rest[start..end];
        masked += &rest[..start];
        masked += if word.starts_with("eyJ") && word.contains('.') { REDACTED } else { word };
        rest = &rest[end..];
        if let Some(value) = value_after_name(rest)
            && is_secret_name(word)
        {
            masked.extend([&rest[..value.start], REDACTED]);
            rest = &rest[value.end..];
        }
    }
    masked + rest
}

/// Hides the user and the password of each URL.
fn mask_logins(text: &str) -> String {
    let mut masked = String::new();
    let mut rest = text;
    while let Some(scheme_end) = rest.find("://") {
        let host_start = scheme_end + "://".len();
        masked += &rest[..host_start];
        rest = match credentials(rest) {
            Some(login) => {
                masked += REDACTED;
                &rest[login.end..]
            }
            None => &rest[host_start..],
        };
    }
    masked + rest
}

/// Whether a field, a header or a parameter of this name may identify a user.
pub fn is_secret_name(name: &str) -> bool {
    let lower = name.to_lowercase();
    is_secret(name)
        || lower == "sid"
        || ["session", "jwt", "passcode", "ticket"].iter().any(|part| lower.contains(part))
}

/// The position of the value in the text after a name: `": "value"`, `=value` or `: value`.
fn value_after_name(text: &str) -> Option<std::ops::Range<usize>> {
    let after_name = text.trim_start_matches(['\\', '"', '\'', ' ']);
    let value = after_name.strip_prefix([':', '='])?.trim_start_matches(' ');
    // JSON inside a JSON string has escaped quotes.
    let quote = ["\\\"", "\"", "'"].into_iter().find(|quote| value.starts_with(quote));
    let value = &value[quote.map_or(0, str::len)..];
    let length = match quote {
        Some(quote) => {
            value.match_indices(quote).map(|(at, _)| at).find(|at| !value[..*at].ends_with('\\'))
        }
        None if value.starts_with(['{', '[']) || value.starts_with("null") => return None,
        None if after_name.starts_with('=') => value.find(['&', ' ', '"', ';', '\n']),
        None => value.find([',', '}', '"', '\n']),
    };
    let start = text.len() - value.len();
    Some(start..start + length.unwrap_or(value.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_in_each_format() {
        for (text, expected) in [
            (
                r#"{"user": "é", "password": "a \"b\" c", "pin":12}"#,
                r#"{"user": "é", "password": "X", "pin":X}"#,
            ),
            (
                r#"40{"auth":{"token":"ab"},"next_token":null}"#,
                r#"40{"auth":{"token":"X"},"next_token":null}"#,
            ),
            (r#"{"data":"{\"token\":\"ab\"}"}"#, r#"{"data":"{\"token\":\"X\"}"}"#),
            ("/ws?access_token=ab&room=1", "/ws?access_token=X&room=1"),
            ("CONNECT\npasscode:a b\nhost:h", "CONNECT\npasscode:X\nhost:h"),
            ("http://me:ab@api/a", "http://X@api/a"),
            ("http://api/a failed: redis://:ab@db", "http://api/a failed: redis://X@db"),
            (r#"["login","eyJhbGc.eyJzdWI.c2ln"]"#, r#"["login","X"]"#),
        ] {
            assert_eq!(mask(text).replace(REDACTED, "X"), expected);
        }
    }
}
