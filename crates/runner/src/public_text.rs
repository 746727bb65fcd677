//! Redacts commands for entries, which other users can read.
//!
//! This hides more than reports do: also the words that common clients take as passwords. A wrong guess only costs a
//! look into the scenario.

use firedrill_agent::command;
use firedrill_core::secret::url::{self, Tokens};
use firedrill_core::secret::{REDACTED, is_secret, scrub};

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
    let has_any = |programs: &[&str]| programs.iter().any(|program| text.contains(program));
    let takes_p = has_any(&["mysql", "mariadb", "mongo", "sshpass", "login"]);
    let takes_a = has_any(&["redis-cli", "valkey-cli"]);
    let mut redacted = String::new();
    let mut previous = "";
    for part in text.split_inclusive(char::is_whitespace) {
        let word = part.trim_end().trim_matches(['"', '\'', '\\', '`', ';', ',', ')', '}']);
        let is_scheme = |word| ["Bearer", "Basic", "Token", "bearer", "token"].contains(&word);
        let secret = match (previous, word.split_once(':')) {
            _ if is_scheme(word) => "",
            _ if is_scheme(previous) || previous.strip_suffix(':').is_some_and(is_secret) => word,
            ("-p", _) if takes_p => word,
            ("-a", _) if takes_a => word,
            ("-u" | "--user", Some((_, password))) => password,
            (_, Some((name, value))) if is_secret(name) || name.starts_with("--user=") => value,
            _ if takes_p => word.strip_prefix("-p").unwrap_or_default(),
            _ => "",
        };
        if !secret.is_empty()
            && !is_scheme(secret)
            && let Some((before, after)) = part.rsplit_once(secret)
        {
            redacted.extend([before, REDACTED, after]);
        } else {
            redacted.push_str(part);
        }
        if !word.is_empty() {
            previous = word.rsplit(':').next().filter(|last| is_scheme(last)).unwrap_or(word);
        }
    }
    redacted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_of_common_clients_are_hidden() {
        for text in [
            "curl -H 'Authorization: Bearer hunter2' http://a/b",
            "curl -H Authorization:Bearer hunter2",
            r#"sh -c 'curl -H "X-Api-Key: hunter2"'"#,
            "curl -H X-Auth-Token:hunter2",
            "curl -u admin:hunter2 http://a",
            "curl --user=admin:hunter2 http://a",
            "curl 'https://a/b?token=hunter2'",
            "mysql -phunter2 -e 'drop table t'",
            "redis-cli -a hunter2 flushall",
        ] {
            assert!(!line(text).contains("hunter2"), "{}", line(text));
        }
        assert!(line("mysql -phunter2; true").ends_with("; true"));
        for text in ["sh -c 'mkdir -p a:b && cp -a x y'", "curl -X DELETE http://a:80/faults/1"] {
            assert_eq!(line(text), text);
        }
    }
}
