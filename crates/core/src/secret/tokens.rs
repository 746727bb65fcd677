//! The tokens that servers give to clients during a drill. Thousands of users may get new ones again and again, so a
//! search takes the same time for any number of them, and only their ends and hashes are kept.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::sync::LazyLock;

use parking_lot::RwLock;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// The length of the end by which a token is looked up. Many tokens have the same start.
const END_LENGTH: usize = 8;
/// Further ends are not kept.
const COUNT_MAX: usize = 1_000_000;

/// The lengths and hashes of the tokens with each end.
type Tokens = HashMap<[u8; END_LENGTH], Vec<(usize, u64)>>;

static TOKENS: LazyLock<RwLock<Tokens>> = LazyLock::new(RwLock::default);

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// Adds a token to the known secrets, as it is and as it stands in a URL.
pub fn remember_token(token: &str) {
    const IN_URL: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    let mut all = TOKENS.write();
    for form in [token, &utf8_percent_encode(token, IN_URL).to_string()].map(str::as_bytes) {
        if all.len() >= COUNT_MAX {
            return;
        }
        let Some(end) = form.last_chunk() else { continue };
        let known = all.entry(*end).or_default();
        let entry = (form.len(), hash(form));
        if !known.contains(&entry) {
            known.push(entry);
        }
    }
}

pub(super) fn is_any_known() -> bool {
    !TOKENS.read().is_empty()
}

/// Returns the positions of tokens in a text.
pub(super) fn spans(text: &str) -> Vec<Range<usize>> {
    let all = TOKENS.read();
    let bytes = text.as_bytes();
    let ending_at = |end: usize| {
        all.get(bytes[..end].last_chunk::<END_LENGTH>()?)?.iter().find_map(|(length, expected)| {
            let span = end.checked_sub(*length)?..end;
            (hash(text.get(span.clone())?.as_bytes()) == *expected).then_some(span)
        })
    };
    if all.is_empty() { vec![] } else { (0..=bytes.len()).filter_map(ending_at).collect() }
}

#[cfg(test)]
mod tests {
    use super::super::scrub;
    use super::*;

    #[test]
    fn token_is_hidden_also_in_a_url() {
        remember_token("eyJ0+7c41d9e2a0==");
        assert_eq!(
            scrub("é eyJ0+7c41d9e2a0== /?t=eyJ0%2B7c41d9e2a0%3D%3D other+7c41d9e2a0=="),
            "é <redacted> /?t=<redacted> other+7c41d9e2a0=="
        );
    }
}
