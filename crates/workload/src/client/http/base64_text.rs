//! Finds a run's texts in base64, in which many servers return payloads.

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;

/// Precedes each decoded word, so that a text that was encoded never equals one that was not.
const MARK: &str = "base64:";
/// The name of a run has at least this many characters in base64.
const MIN_LENGTH: usize = 16;

/// Returns the words of a text that are base64 and have the name of the run, decoded. `None`: it has no such word.
pub(super) fn decode(text: &str, run: &str) -> Option<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"+/-_".contains(c));
    let decoded = words.filter(|word| word.len() >= MIN_LENGTH).filter_map(|word| {
        let bytes = BASE64_STANDARD_NO_PAD.decode(word.replace('-', "+").replace('_', "/")).ok()?;
        let plain = String::from_utf8_lossy(&bytes);
        plain.contains(run).then(|| format!("{MARK}{plain}"))
    });
    Some(decoded.into_iter().collect::<Vec<_>>().join(" ")).filter(|all| !all.is_empty())
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};

    use super::*;

    #[test]
    fn words_with_the_name_of_the_run_are_decoded() {
        let run = "fd0123456789";
        let plain = r#"{"text":"???>>>fd0123456789m1-2-3"}"#;
        for engine in [BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD] {
            let frame =
                format!(r#"{{"id":"{}","data":"{}"}}"#, "QUJD".repeat(6), engine.encode(plain));
            assert_eq!(decode(&frame, run), Some(format!("base64:{plain}")));
            assert_eq!(decode(&frame, "fd9999999999"), None);
        }
        assert_eq!(decode(plain, run), None);
    }
}
