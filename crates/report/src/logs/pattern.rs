//! The *pattern* of a line is its words, without numbers and IDs. Lines that one statement prints have one pattern.

use serde::Serialize;
use serde_json::Value;

/// Parts of dates that have no digit.
const DATE_WORDS: &str =
    "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec";
/// The usual names of the fields of a JSON line.
const LEVEL_FIELDS: [&str; 5] = ["level", "severity", "lvl", "log.level", "s"];
const MESSAGE_FIELDS: [&str; 4] = ["msg", "message", "event", "@message"];
const ERROR_FIELDS: [&str; 3] = ["error", "err", "exception"];
const JAVA_LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];
/// Beginnings of words, in lower case.
const ERROR_WORDS: [&str; 7] = ["err", "fatal", "panic", "critical", "emerg", "alert", "severe"];
const WARNING_WORDS: [&str; 14] = [
    "warn",
    "fail",
    "refus",
    "timeout",
    "timed",
    "lost",
    "drop",
    "discard",
    "reject",
    "unable",
    "cannot",
    "unavailable",
    "corrupt",
    "denied",
];

/// Parts of lines, in lower case.
const LEADER_WORDS: [&str; 7] = [
    "promoted",
    " elected",
    "became leader",
    "became the leader",
    "switch-master",
    "master mode enabled",
    "transition to primary",
];
const LOSS_WORDS: [&str; 7] =
    ["promot", "demot", "not properly shut", "diverge", "rewind", "truncat", "flushing old data"];

/// How alarming a line sounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Severity {
    Info,
    Warning,
    Error,
}

fn words(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let is_gap =
        |byte: &u8| byte.is_ascii() && !byte.is_ascii_alphanumeric() && !b"_-".contains(byte);
    text.split(is_gap).filter(|word| !word.is_empty())
}

/// Whether a word differs between the lines of one statement.
fn is_variable(word: &[u8]) -> bool {
    let count = |is: fn(&u8) -> bool| word.iter().filter(|byte| is(byte)).count();
    word.iter().any(u8::is_ascii_digit)
        || match word.len() {
            3 => {
                word[0].is_ascii_uppercase()
                    && DATE_WORDS.as_bytes().chunks(4).any(|d| d[..3] == *word)
            }
            // Random letters of both cases; a name such as `NullPointerException` has few capitals.
            length @ 12.. => (length / 3..length * 3 / 4).contains(&count(u8::is_ascii_uppercase)),
            _ => false,
        }
}

/// The first digit of a status from 400 to 599, or of a numeric level. These numbers are part of a pattern.
fn class(name: &[u8], word: &[u8]) -> Option<u8> {
    let is_status = || {
        name == b"HTTP" || name.get(..6).is_some_and(|start| start.eq_ignore_ascii_case(b"status"))
    };
    match word {
        [class @ (b'4' | b'5'), b'0'..=b'9', b'0'..=b'9'] if is_status() => Some(*class),
        [class, b'0'] if name == b"level" => Some(*class),
        _ => None,
    }
}

/// The name of the number after `word`, if `name` was that of `word`. A status uses its name up, so that the size in
/// `HTTP/1.1" 200 512` is not a status.
fn next_name<'a>(name: &'a [u8], word: &'a [u8]) -> &'a [u8] {
    match (is_variable(word), word.len()) {
        (false, _) => word,
        (true, 3) => b"",
        (true, _) => name,
    }
}

/// A hash of the pattern of a line (FNV-1a).
pub(super) fn hash(line: &[u8]) -> u64 {
    let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let mut hash = 0xcbf2_9ce4_8422_2325;
    let mut name = &b""[..];
    for word in words(line) {
        if !is_variable(word) {
            hash = word.iter().chain(b" ").fold(hash, add);
        } else if let Some(class) = class(name, word) {
            hash = add(hash, &class);
        }
        name = next_name(name, word);
    }
    hash
}

/// The level, the message, the status and the error of a JSON line, whose other fields often differ between requests.
/// `None`: the line has another format.
pub(super) fn json_title(line: &[u8]) -> Option<String> {
    let json: Value = serde_json::from_slice(line).ok()?;
    let field = |names: &[&str]| names.iter().find_map(|name| json.get(name));
    let message = field(&MESSAGE_FIELDS)?.as_str()?;
    let level = match field(&LEVEL_FIELDS) {
        Some(level) if level == "E" || level == "F" || level.as_u64() >= Some(50) => "error",
        Some(level) if level == "W" || level.as_u64() == Some(40) => "warning",
        level => level.and_then(Value::as_str).unwrap_or_default(),
    };
    let status = field(&["status", "statusCode"]).or(json.pointer("/res/statusCode"));
    let status = status.map(|status| format!(", status {status}")).unwrap_or_default();
    let error =
        field(&ERROR_FIELDS).and_then(|error| error.get("message").unwrap_or(error).as_str());
    let error = error.map(|error| format!(": {error}")).unwrap_or_default();
    Some(format!("{} {message}{status}{error}", level.to_uppercase()).trim().into())
}

/// The severity of a line, by its words.
pub(super) fn severity(line: &[u8]) -> Severity {
    // `words` would split "can't" at its apostrophe.
    if line.windows(5).any(|part| part.eq_ignore_ascii_case(b"can't")) {
        return Severity::Error;
    }
    let mut severity = Severity::Info;
    let mut name = &b""[..];
    for word in words(line) {
        let lower = String::from_utf8_lossy(word).to_lowercase();
        let starts = |all: &[&str]| all.iter().any(|start| lower.starts_with(start));
        if starts(&ERROR_WORDS) || lower.ends_with("error") || lower.ends_with("exception") {
            return Severity::Error;
        }
        let is_server_error = class(name, word) == Some(b'5');
        if starts(&WARNING_WORDS) || is_server_error {
            severity = Severity::Warning;
        }
        name = next_name(name, word);
    }
    severity
}

/// How much a line says about a change that can lose data or end an outage, however harmless it sounds: 2 for a new
/// leader, 1 for a crash or for data that is given up, otherwise 0.
pub(super) fn weight(line: &[u8]) -> u8 {
    let line = format!(" {}", String::from_utf8_lossy(line).to_lowercase());
    let has = |all: &[&str]| all.iter().any(|words| line.contains(words));
    if has(&LEADER_WORDS) { 2 } else { has(&LOSS_WORDS).into() }
}

/// A line without the date, the time and the process at its start.
pub(super) fn without_timestamp(line: &str) -> &str {
    let is_stamp = |word: &&str| {
        let mut parts = word.split(|c: char| !c.is_alphabetic());
        parts.all(|part| {
            part.len() < 2 || part == "UTC" || part.len() == 3 && DATE_WORDS.contains(part)
        }) && !word.contains(['"', '\''])
    };
    let length = line.split_inclusive(' ').take_while(is_stamp).map(str::len).sum();
    Some(&line[length..])
        .filter(|rest| !rest.is_empty() && line[..length].contains(':'))
        .unwrap_or(line)
}

/// Whether a word is the name of a Java class with its package, which may be abbreviated: `o.a.k.NetworkClient`.
fn is_logger(word: &str) -> bool {
    let name = word.trim_matches(['[', ']', ':']);
    let Some((package, class)) = name.split_once('.') else { return false };
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || "._$:".contains(c));
    let is_error = name.ends_with("Exception") || name.ends_with("Error");
    let has_class = name.split('.').any(|part| part.starts_with(char::is_uppercase));
    let has_parts = !package.is_empty() && !class.is_empty();
    is_name && has_parts && !is_error && (has_class || name.ends_with(".logger"))
}

/// The level and the message of a line of log4j, Logback or Spring. The thread, the class and the context before the
/// message would fill a line of the summary. `None`: the line has another format.
pub(super) fn java_title(line: &str) -> Option<String> {
    let mut level = None;
    let mut has_logger = false;
    let mut rest = line.trim();
    // Kafka's own format has the class at the end.
    if let Some((start, end)) = rest.rsplit_once(" (")
        && end.strip_suffix(')').is_some_and(is_logger)
    {
        rest = start;
        has_logger = true;
    }
    // Skip the fields before the message. Each is a word, or a text in brackets.
    while !rest.is_empty() {
        let is_bracket = rest.starts_with('[');
        let end =
            if is_bracket { rest.find(']')? + 1 } else { rest.find(' ').unwrap_or(rest.len()) };
        let word = rest[..end].trim_matches(['[', ']', ' ']);
        let is_separator = ["-", ":"].contains(&word);
        if level.is_none() && JAVA_LEVELS.contains(&word) {
            level = Some(word);
        } else if !has_logger && is_logger(word) {
            has_logger = true;
        } else if !is_bracket && !is_separator {
            if has_logger && let Some(level) = level {
                return Some(format!("{level} {rest}"));
            }
            // Only words such as times and IDs may come before the level or the logger.
            let has_text = word.chars().filter(|c| c.is_alphabetic()).count() > 2;
            if has_text {
                return None;
            }
        }
        rest = rest[end..].trim_start();
    }
    None
}
