//! Finds passwords by their place in a text: in the options of common clients, in headers, and in URLs.
//!
//! Invariant: a span has no double quote, no backslash and no line break, so a redacted line of JSON stays valid.

use std::ops::Range;

use super::{credentials, is_secret};

/// The words before the token in the header `Authorization`.
const SCHEMES: [&str; 3] = ["bearer", "basic", "token"];

/// How a program takes a password.
#[derive(Clone, Copy)]
enum Program {
    /// `-pPASSWORD`. After a space, the next word is the database.
    Mysql,
    /// `-p PASSWORD`, also without the space.
    OptionP,
    /// `-a PASSWORD`.
    Redis,
    /// `-u USER:PASSWORD`.
    Curl,
}

impl Program {
    fn named(word: &str) -> Option<Program> {
        let name = word.rsplit('/').next()?;
        let is_tool_of = |product| {
            let rest = name.strip_prefix(product);
            rest.is_some_and(|rest| rest.bytes().all(|b| b.is_ascii_lowercase() || b == b'-'))
        };
        if is_tool_of("mysql") || is_tool_of("mariadb") {
            Some(Program::Mysql)
        } else if is_tool_of("mongo") || matches!(name, "sshpass" | "login" | "cqlsh") {
            Some(Program::OptionP)
        } else if is_tool_of("redis-") || is_tool_of("valkey-") {
            Some(Program::Redis)
        } else {
            matches!(name, "curl" | "etcdctl").then_some(Program::Curl)
        }
    }

    /// The password in one of its arguments, which follows the argument `previous`.
    fn password<'a>(self, previous: &str, word: &'a str) -> Option<&'a str> {
        match self {
            Program::OptionP if previous == "-p" => Some(word),
            Program::Mysql | Program::OptionP => word.strip_prefix("-p"),
            Program::Redis => matches!(previous, "-a" | "--pass").then_some(word),
            Program::Curl => {
                // Short options can be joined, as in `-fsu`.
                let is_short = previous.starts_with('-') && !previous.starts_with("--");
                let takes_login = previous == "--user" || is_short && previous.ends_with('u');
                let has_login = word.starts_with("-u") || word.starts_with("--user=");
                let (_, password) = word.split_once(':')?;
                (takes_login || has_login).then_some(password)
            }
        }
    }
}

/// Returns the positions of such passwords in a text, in order.
pub fn spans(text: &str) -> Vec<Range<usize>> {
    let may_have_any =
        |text: &&str| text.contains(" -") || text.contains("://") || text.contains("uthorization:");
    if !may_have_any(&text) {
        return vec![];
    }
    let commands = text.lines().filter(may_have_any).flat_map(|line| line.split("; "));
    let passwords = commands.flat_map(passwords_in);
    passwords.map(|password| span_in(text, password)).collect()
}

/// The position of a slice of `text`.
fn span_in(text: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}

fn passwords_in(line: &str) -> Vec<&str> {
    let mut passwords = vec![];
    let mut program = None;
    let mut previous = "";
    let mut expects_token = false;
    for word in words(line) {
        let mut password = program.and_then(|one: Program| one.password(previous, word));
        let token = if expects_token { Some(word) } else { secret_header(previous, word) };
        expects_token = token.is_some_and(|token| token.is_empty() || is_scheme(token));
        if !expects_token {
            password = password.or(token);
        }
        password = password.or_else(|| Some(word[credentials(word)?].split_once(':')?.1));
        passwords.extend(password.filter(|password| is_literal(line, password)));

        if matches!(word, "|" | "||" | "&&") {
            program = None;
        } else if !previous.starts_with('-') || previous == "--" || program.is_none() {
            program = Program::named(word).or(program);
        }
        previous = word;
    }
    passwords
}

/// Splits a command line, also one inside of quotes, JSON or a list of YAML.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split([' ', '\t', '\r', '"', '\'', '`', '\\']);
    let words = words.map(|word| word.trim_start_matches(['[', '(']));
    words.map(|word| word.trim_end_matches([',', ';', ')', ']'])).filter(|word| !word.is_empty())
}

/// If the word starts a header that holds a secret, the rest of the word after the colon.
fn secret_header<'a>(previous: &str, word: &'a str) -> Option<&'a str> {
    let (name, rest) = word.split_once(':')?;
    let is_header = matches!(previous, "-H" | "--header");
    (name.eq_ignore_ascii_case("authorization") || is_header && is_secret(name)).then_some(rest)
}

fn is_scheme(word: &str) -> bool {
    SCHEMES.iter().any(|scheme| scheme.eq_ignore_ascii_case(word))
}

/// Whether this part of a line is a value, and not an option, a variable, a placeholder or the syntax of JSON.
fn is_literal(line: &str, value: &str) -> bool {
    let span = span_in(line, value);
    let is_escape = line[..span.start].ends_with('\\');
    let is_key = line[span.end..].starts_with("\":");
    let is_example = matches!(value, "TOKEN" | "PASSWORD");
    !is_escape
        && !is_key
        && !is_example
        && value.contains(char::is_alphanumeric)
        && !value.starts_with(['-', '$', '{', '<', ',', ':', '}', ']'])
}

#[cfg(test)]
mod tests {
    use super::super::{REDACTED, scrub};

    #[test]
    fn passwords_of_common_clients_are_hidden() {
        for text in [
            "curl -H 'Authorization: Bearer abc' http://a/b",
            "curl -H Authorization:Bearer abc",
            "> authorization: Basic abc",
            r#"sh -c 'curl -H "X-Api-Key: abc"'"#,
            "curl -H X-Auth-Token:abc",
            "curl -fsu admin:abc http://a",
            "curl --user=admin:abc http://a",
            "etcdctl --user root:abc get k",
            "/usr/bin/mysqldump -uroot -pabc; true",
            "mysql -e 'select 1;' -pabc",
            "kubectl exec db -- mongosh -u root -p abc",
            "[redis-cli, -a, abc, flushall]",
            r#"{"command":"redis-cli -a \"abc\"","at":1}"#,
            "cannot reach postgres://app:abc@db/shop",
        ] {
            assert_eq!(scrub(text), text.replace("abc", REDACTED));
        }
    }

    #[test]
    fn other_options_and_the_syntax_of_json_stay() {
        for text in [
            "sh -c 'mysql -e select; mkdir -pv a:b && cp -a x y'",
            "mysql -p shop | tar -pxf -",
            "redis-cli -p 6379 -a $PASSWORD",
            "curl -X DELETE -H 'Accept: text/html' http://me@a:80/faults/1",
            "headers: {Authorization: {env: TOKEN}} # -",
            r#"{"command":"redis-cli -a ","at":1}"#,
            r#"{"command":"redis-cli -a \nnext"}"#,
        ] {
            assert_eq!(scrub(text), text);
        }
    }
}
