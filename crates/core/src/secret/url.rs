//! Finds the secret parts of URLs: credentials, and tokens in the path or the query.

use std::ops::Range;

use percent_encoding::percent_decode_str;

use super::{REDACTED, is_secret};

/// Which tokens to search for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tokens {
    /// The values of parameters with a secret's name, in the URLs of any text.
    Named,
    /// Also path segments and values that look random. The text may be a path without a host.
    Likely,
}

/// Returns the position of the credentials in a URL: `user:password` in `http://user:password@host`.
pub fn credentials(text: &str) -> Option<Range<usize>> {
    let begin = text.find("://")? + 3;
    let authority = text[begin..].split(['/', '?', '#', ' ', '"', '\'', ',']).next()?;
    let length = authority.rfind('@').filter(|length| *length > 0)?;
    Some(begin..begin + length)
}

/// Returns the user and the password of a URL that has both, decoded.
pub fn login(url: &str) -> Option<(String, String)> {
    let (user, password) = url[credentials(url)?].split_once(':')?;
    Some((decoded(user), decoded(password)))
}

/// Returns the positions of the credentials and tokens in the URLs of a text, including those that are redacted.
pub fn secrets(text: &str, tokens: Tokens) -> Vec<Range<usize>> {
    let mut found = vec![];
    for word in text.split(|c: char| c.is_whitespace() || matches!(c, '"' | '\'')) {
        if tokens == Tokens::Named && !word.contains("://") {
            continue;
        }
        // In YAML that cannot be parsed, the end of a list or a mapping may follow.
        let url = Parts::parse(word.trim_end_matches([',', '}', ']']));
        let is_token = |(name, value): &(&str, &str)| {
            let is_named = is_secret(name) && !value.is_empty() && !value.starts_with(['{', '$']);
            is_named || tokens == Tokens::Likely && (*value == REDACTED || looks_random(value))
        };
        let values = url.fields().filter(is_token).map(|(_, value)| value);
        for part in credentials(word).map(|span| &word[span]).into_iter().chain(values) {
            let start = part.as_ptr().addr() - text.as_ptr().addr();
            found.push(start..start + part.len());
        }
    }
    found
}

/// The values to redact for a part that [`secrets`] found: as written and decoded, and without a user name.
pub fn values(part: &str) -> impl Iterator<Item = String> {
    let value = part.split_once(':').map_or(part, |(_, password)| password);
    [value.to_string(), decoded(value)].into_iter()
}

/// The parts of a secret URL that a server may quote. Short words such as `health` are left out, because they also
/// occur in other texts. Empty if the text is not a URL.
pub(super) fn quotable_parts(text: &str) -> Vec<String> {
    if !text.contains("://") {
        return vec![];
    }
    let url = Parts::parse(text.trim());
    let is_distinct = |part: &&str| {
        let is_word = part.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_.".contains(&byte));
        part.len() >= if is_word { 12 } else { 6 }
    };
    let fields = url.fields().filter(|(name, value)| is_secret(name) || is_distinct(value));
    let parts = [url.path.trim_matches('/'), url.query].into_iter().filter(is_distinct);
    let parts = parts.chain(fields.map(|(_, value)| value));
    let parts = parts.chain(url.host.split(['.', ':']).filter(|label| looks_random(label)));
    let password = credentials(text).and_then(|span| text[span].split_once(':'));
    let parts = parts.chain(password.map(|(_, password)| password));
    parts.flat_map(|part| [part.to_string(), decoded(part)]).collect()
}

/// Slices of a URL, which need not be valid.
struct Parts<'a> {
    host: &'a str,
    path: &'a str,
    /// Includes the fragment.
    query: &'a str,
}

impl<'a> Parts<'a> {
    fn parse(url: &'a str) -> Parts<'a> {
        let (address, query) = url.split_once(['?', '#']).unwrap_or((url, ""));
        let address = address.split_once("://").map_or(address, |(_, rest)| rest);
        let (authority, path) = address.split_once('/').unwrap_or((address, ""));
        Parts { host: authority.rsplit('@').next().unwrap_or_default(), path, query }
    }

    /// The segments of the path and the parameters, each as name and value. Segments have an empty name.
    fn fields(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let fields = self.path.split(['/', ';']).chain(self.query.split(['&', '#']));
        fields.map(|field| match field.split_once('=') {
            // Otherwise `=` is the padding of base64.
            Some((name, value)) if !value.trim_matches('=').is_empty() => (name, value),
            _ => ("", field),
        })
    }
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Whether a text looks generated: letters and digits alternate often, or a long word has digits or many capitals.
pub(super) fn looks_random(text: &str) -> bool {
    let text = decoded(text);
    if !text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.~+/=:@".contains(&byte)) {
        return false;
    }
    let mut parts = text.split(|c: char| !c.is_ascii_alphanumeric());
    let pairs = parts.clone().flat_map(|word| word.as_bytes().windows(2));
    let changes = pairs.filter(|pair| pair[0].is_ascii_digit() != pair[1].is_ascii_digit()).count();
    let is_generated = |word: &str| {
        let digits = word.bytes().filter(u8::is_ascii_digit).count();
        let capitals = word.bytes().filter(u8::is_ascii_uppercase).count();
        word.len() >= 12 && digits < word.len() && (digits > 0 || 3 * capitals >= word.len())
    };
    text.len() >= 8 && changes >= 4 || parts.any(is_generated)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, tokens: Tokens) -> Vec<&str> {
        secrets(text, tokens).into_iter().map(|span| &text[span]).collect()
    }

    #[test]
    fn tokens_are_found_by_name_or_by_form() {
        for (url, token) in [
            ("https://h/hook?id=1&token=abc#top", "abc"),
            ("https://me:pw@h/", "me:pw"),
            ("/items/{key}?api_key=abc", "abc"),
            ("https://h/run?code=a8Kd%2Bq0Zr/71xWm==", "a8Kd%2Bq0Zr/71xWm=="),
            (
                "https://h/ping/0b9c6f1e-52d7-4a3b-9e41-7c2d8f5a6b30",
                "0b9c6f1e-52d7-4a3b-9e41-7c2d8f5a6b30",
            ),
            ("https://h/services/T0/B0/XXXXXXXXXXXXXXXXXXXXXXXX", "XXXXXXXXXXXXXXXXXXXXXXXX"),
            ("https://h/bot1234:AAHdqTcvCHvGWJxfSeofSAs/send", "bot1234:AAHdqTcvCHvGWJxfSeofSAs"),
        ] {
            assert_eq!(found(url, Tokens::Likely), [token]);
        }
        let command = "curl 'http://h/9f8e7d6c5b4a?a=1&token=x' /b?token=y http://h/?token=$TOKEN";
        assert_eq!(found(command, Tokens::Named), ["x"]);
    }

    #[test]
    fn ordinary_urls_have_no_tokens() {
        for url in [
            "http://a1b2c3d4e5f6.elb.example:8080/apis/v1alpha1/deploymentconfigurations",
            "http://h/auth/login/getAllProductsByCategory/1234567890123456?key=k1&token={id}",
            "http://h/api/v1/query?query=rate%28http_5xx_total%5B5m%5D%29&time=2026-01-01T10:00:00",
        ] {
            assert_eq!(found(url, Tokens::Likely), [""; 0]);
        }
    }
}
