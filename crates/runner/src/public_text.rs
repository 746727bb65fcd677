//! Redacts commands for entries, which other users can read.
//!
//! This hides more than reports do: also the parts of URLs that look random. A wrong guess only costs a
//! look into the scenario.

use firedrill_core::secret::url::{self, Tokens};
use firedrill_core::secret::{REDACTED, scrub};
use firedrill_host::command;

/// Formats a command. Redacts known secrets first, because quotes can split them.
pub(crate) fn command(argv: &[String]) -> String {
    line(&command::quote(&argv.iter().map(|text| scrub(text).into()).collect::<Vec<_>>()))
}

/// Redacts a text that may contain command lines.
pub(crate) fn line(text: &str) -> String {
    let mut text = scrub(text).into_owned();
    for span in url::secrets(&text, Tokens::Likely).into_iter().rev() {
        text.replace_range(span, REDACTED);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_of_urls_are_hidden() {
        let text = "curl -u me:hunter2 'https://a/hooks/xk3mwq9fjbgrzp4y?token=hunter2'";
        assert_eq!(line(text).replace(REDACTED, "X"), "curl -u me:X 'https://a/hooks/X?token=X'");
        assert_eq!(
            line("curl -X DELETE http://a:80/faults/1"),
            "curl -X DELETE http://a:80/faults/1"
        );
    }
}
