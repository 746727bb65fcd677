//! The secret values that this process knows. A search finds them in a text in plain form, and as JSON, URLs and
//! base64 encode them. It also finds the passwords that `forms` knows by their place.
//!
//! This is the last line of defence: code that writes files should not have secrets in the first place. The search
//! ignores values that look like ordinary words or numbers.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use memchr::memmem::Finder;
use parking_lot::RwLock;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::{REDACTED, forms, tokens, url};

/// Shorter values are not searched for.
pub(super) const LENGTH_MIN: usize = 4;
/// A shorter value of only letters or only digits is found only as a whole word.
const DISTINCT_LENGTH: usize = 12;
/// Shorter numbers are not searched for, because they could be any figure.
const NUMBER_LENGTH_MIN: usize = 8;
/// The characters that are encoded in the password of a URL
/// (https://url.spec.whatwg.org/#userinfo-percent-encode-set).
const USERINFO: &AsciiSet = &{
    let mut set = CONTROLS.add(b' ');
    let mut others = b"\"<>`#?{}/:;=@[\\]^|".as_slice();
    while let [first, rest @ ..] = others {
        set = set.add(*first);
        others = rest;
    }
    set
};
/// Words in firedrill's own output, which are never treated as secrets.
const RESERVED_WORDS: &[&str] = &[
    "firedrill",
    "secret",
    "password",
    "true",
    "false",
    "null",
    "pass",
    "fail",
    "local",
    "docker",
    "kubernetes",
    "node",
    "load",
    "seed",
    "drill",
    "file",
    "line",
    "name",
    "fault",
    "scenario",
];

struct Registry {
    secrets: BTreeSet<String>,
    ordinary: BTreeSet<String>,
    /// The texts to search for, longest first.
    forms: Vec<Form>,
}

/// A secret, or one of its encodings.
struct Form {
    text: String,
    /// Whether it counts only as a whole word.
    is_word: bool,
    finder: Finder<'static>,
}

static REGISTRY: RwLock<Registry> = RwLock::new(Registry {
    secrets: BTreeSet::new(),
    ordinary: BTreeSet::new(),
    forms: Vec::new(),
});

/// Adds a value to the known secrets for the lifetime of the process.
pub fn remember(value: &str) {
    let mut values = vec![value.to_string()];
    values.extend(url::quotable_parts(value));
    // For the header `Authorization: Bearer TOKEN`, also remember the token alone.
    let token =
        ["Bearer ", "Basic ", "Token "].iter().find_map(|scheme| value.strip_prefix(scheme));
    values.extend(token.map(String::from));
    // A server may quote one field of a body or a frame.
    values.extend(json_secrets(value).map(String::from));
    // A drill may have a token for each of thousands of users, so the other forms are not computed again.
    let mut registry = REGISTRY.write();
    values.retain(|value| registry.secrets.insert(value.clone()));
    add_forms(&mut registry, &values);
}

/// The strings that have a secret's name in a text with JSON, such as `42["auth",{"token":"..."}]`.
pub fn json_secrets(text: &str) -> impl Iterator<Item = &str> {
    let parts: Vec<&str> = text.split('"').collect();
    let found =
        parts.windows(3).filter(|field| field[1].trim() == ":" && super::is_secret(field[0]));
    found.map(|field| field[2]).filter(|value| !value.is_empty()).collect::<Vec<_>>().into_iter()
}

/// The known secrets, for another process. They must never be written to a file.
#[derive(Serialize, Deserialize)]
pub struct Snapshot {
    secrets: BTreeSet<String>,
    ordinary: BTreeSet<String>,
}

impl Snapshot {
    /// Copies the secrets that this process knows.
    pub fn take() -> Snapshot {
        let registry = REGISTRY.read();
        Snapshot { secrets: registry.secrets.clone(), ordinary: registry.ordinary.clone() }
    }

    /// Adds the secrets to those of this process.
    pub fn restore(&self) {
        update(|registry| {
            registry.secrets.extend(self.secrets.iter().cloned());
            registry.ordinary.extend(self.ordinary.iter().cloned());
        });
    }
}

/// Registers words that a scenario uses openly, such as the name of a client. A secret that equals one of them is not
/// searched for, because every report would otherwise lose that word.
pub fn exempt(terms: impl IntoIterator<Item = String>) {
    update(|registry| registry.ordinary.extend(terms));
}

fn update(change: impl FnOnce(&mut Registry)) {
    let mut registry = REGISTRY.write();
    change(&mut registry);
    registry.forms.clear();
    let values: Vec<_> = registry.secrets.iter().cloned().collect();
    add_forms(&mut registry, &values);
}

fn add_forms(registry: &mut Registry, values: &[String]) {
    let searched = values.iter().filter(|value| {
        let min_length =
            if value.bytes().all(|b| b.is_ascii_digit()) { NUMBER_LENGTH_MIN } else { LENGTH_MIN };
        let is_word =
            registry.ordinary.contains(*value) || RESERVED_WORDS.contains(&value.as_str());
        value.len() >= min_length && !is_word && *value != REDACTED
    });
    for (text, is_word) in searched.flat_map(|value| encodings(value)).collect::<Vec<_>>() {
        let order = |other: &Form| text.len().cmp(&other.text.len()).then(other.text.cmp(&text));
        if let Err(position) = registry.forms.binary_search_by(order) {
            let finder = Finder::new(&text).into_owned();
            registry.forms.insert(position, Form { text, is_word, finder });
        }
    }
}

/// The texts to search for, and whether each must be a whole word.
pub(super) fn known_forms() -> Vec<(String, bool)> {
    REGISTRY.read().forms.iter().map(|form| (form.text.clone(), form.is_word)).collect()
}

/// Returns the texts to search for: the value itself and its encoded forms.
fn encodings(value: &str) -> Vec<(String, bool)> {
    let plain =
        value.bytes().all(|b| b.is_ascii_alphabetic()) || value.bytes().all(|b| b.is_ascii_digit());
    let mut forms = vec![(value.to_string(), plain && value.len() < DISTINCT_LENGTH)];
    let mut add = |form: String| {
        if form != value && form.len() > LENGTH_MIN {
            forms.push((form, false));
        }
    };
    let json = serde_json::Value::from(value).to_string();
    add(json[1..json.len() - 1].to_string());
    let encoded = |byte: u8, hex: fn(u8) -> String| match byte {
        b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
            char::from(byte).to_string()
        }
        _ => hex(byte),
    };
    add(value.bytes().map(|byte| encoded(byte, |b| format!("%{b:02X}"))).collect());
    add(value.bytes().map(|byte| encoded(byte, |b| format!("%{b:02x}"))).collect());
    // URLs leave more characters unencoded.
    add(utf8_percent_encode(value, USERINFO).to_string());
    // The base64 form depends on the number of preceding bytes, for example those of a user name. Leave out the
    // characters that also encode neighbouring bytes.
    for before in 0..3 {
        let bytes = [&vec![0; before], value.as_bytes()].concat();
        for engine in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            let text = engine.encode(&bytes);
            let shared = usize::from(bytes.len() % 3 != 0);
            let unshared = text.get((before * 8).div_ceil(6)..text.len() - shared);
            add(unshared.unwrap_or_default().to_string());
        }
    }
    forms
}

/// Whether this process knows the value of any secret.
pub fn has_known_secrets() -> bool {
    !REGISTRY.read().forms.is_empty() || tokens::is_any_known()
}

/// Whether letters or digits adjoin this part of a text. MySQL's `-p` has no space before its password.
pub(super) fn is_inside_word(text: &str, span: &Range<usize>) -> bool {
    let before = &text[..span.start];
    before.ends_with(char::is_alphanumeric) && !before.ends_with("-p")
        || text[span.end..].starts_with(char::is_alphanumeric)
}

/// Returns the positions of secrets in a text, in order and without overlaps.
pub fn spans(text: &str) -> Vec<Range<usize>> {
    let registry = REGISTRY.read();
    let mut found = forms::spans(text);
    for form in registry.forms.iter().filter(|form| form.text.len() <= text.len()) {
        let spans = form.finder.find_iter(text.as_bytes()).map(|at| at..at + form.text.len());
        found.extend(spans.filter(|span| !(form.is_word && is_inside_word(text, span))));
    }
    found.extend(tokens::spans(text));
    found.sort_by_key(|span| span.start);
    found.dedup_by(|next, previous| {
        let overlaps = next.start < previous.end;
        previous.end = if overlaps { previous.end.max(next.end) } else { previous.end };
        overlaps
    });
    found
}

/// Returns a text with all secrets replaced.
pub fn scrub(text: &str) -> Cow<'_, str> {
    let spans = spans(text);
    if spans.is_empty() {
        return Cow::Borrowed(text);
    }
    let mut clean = String::with_capacity(text.len());
    let mut done = 0;
    for span in spans {
        clean.push_str(&text[done..span.start]);
        clean.push_str(REDACTED);
        done = span.end;
    }
    clean.push_str(&text[done..]);
    Cow::Owned(clean)
}

/// Like [`scrub`], for bytes that should be text. Other bytes remain unchanged.
pub fn scrub_bytes(bytes: &[u8]) -> Cow<'_, [u8]> {
    match scrub(&String::from_utf8_lossy(bytes)) {
        Cow::Owned(clean) if clean.contains(REDACTED) => Cow::Owned(clean.into_bytes()),
        _ => Cow::Borrowed(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_found_in_every_encoding() {
        let value = "p@ss \"wörd\"/7+x";
        remember(value);
        // Encoded like the crate `url` does.
        let url = "http://me:p%40ss%20%22w%C3%B6rd%22%2F7+x@host/".to_string();
        let basic = |user: &str| {
            base64::engine::general_purpose::STANDARD.encode(format!("{user}:{value}"))
        };
        for text in [
            value.to_string(),
            serde_json::to_string(value).unwrap(),
            url,
            basic("a"),
            basic("ab"),
            basic("abc"),
        ] {
            let clean = scrub(&text);
            assert!(clean.contains(REDACTED), "{text}: {clean}");
        }
        assert_eq!(scrub("nothing of it"), "nothing of it");
    }

    #[test]
    fn parts_of_a_secret_url_are_found() {
        remember("https://hooks.example/services/T0A1/B0C2/wJ7n%2BqLx?channel=ops&token=marzipan");
        for (echo, clean) in [
            ("Cannot POST /services/T0A1/B0C2/wJ7n%2BqLx", "Cannot POST /<redacted>"),
            (r"\/services\/T0A1\/B0C2\/wJ7n+qLx", r"\/services\/T0A1\/B0C2\/<redacted>"),
            ("invalid token marzipan", "invalid token <redacted>"),
            ("the services of ops at hooks.example", "the services of ops at hooks.example"),
        ] {
            assert_eq!(scrub(echo), clean);
        }
    }

    #[test]
    fn ordinary_words_and_short_numbers_remain() {
        exempt(["zookeeper".to_string()]);
        ["zookeeper", "firedrill", "4711", "abc", "swordfish"].into_iter().for_each(remember);
        let text = "firedrill run zookeeper.yaml: 4711 abc swordfishes";
        assert_eq!(scrub(text), text);
        assert_eq!(scrub("it was swordfish!"), "it was <redacted>!");
    }
}
