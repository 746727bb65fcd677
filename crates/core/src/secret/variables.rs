//! Learns the secrets that no scenario declares: those in the variables that firedrill inherits or that containers
//! have, and those in commands.
//!
//! A name or a place is only a hint. Redacting a setting such as `disabled` in all texts would make them unreadable, so
//! only distinctive values count.

use std::path::Path;

use super::url::{self, Tokens};
use super::{is_secret, remember};

/// The last words in the names of variables that are settings.
const SETTINGS: &str = "mode type format policy strategy role profile env bug bugs host bind \
    region zone tz lang log acks cache timeout interval delay max min size bytes limit";
/// The same for names that say where a secret is used, such as `TOKEN_URL`.
const PLACES: &str = "url uri endpoint addr address issuer header backend provider algorithm user \
    encryption";
/// Values that switch something, and passwords that are the name of their product or of their field.
const COMMON_WORDS: &str =
    "disabled required optional external password postgres postgresql rabbitmq cassandra keycloak";
/// The minimum length of a value that has only letters, and of any other one.
const WORD_LENGTH_MIN: usize = 8;
const MIXED_LENGTH_MIN: usize = 6;

/// Adds the secrets in the environment of this process to the known ones.
pub fn remember_environment() {
    for (name, value) in std::env::vars_os() {
        if let Some((name, value)) = name.to_str().zip(value.to_str()) {
            remember_variable(name, value);
        }
    }
}

/// Adds the secrets in a variable to the known ones: its value if it has a secret's name, and the passwords in URLs and
/// connection strings.
pub fn remember_variable(name: &str, value: &str) {
    for span in url::secrets(value, Tokens::Named) {
        // Credentials without a colon are the name of a user, or a token.
        let part = &value[span.clone()];
        let is_user = value[span.end..].starts_with('@') && !part.contains(':');
        if !is_user || url::looks_random(part) {
            url::values(part).for_each(|password| remember_guess(&password));
        }
    }
    // Go's driver for MySQL has `user:password@tcp(host)/database`.
    if let Some((_, password)) = value.split_once("@tcp(").and_then(|it| it.0.split_once(':')) {
        remember_guess(password);
    }
    // `Host=db;Password=…`, `host=db password=…` and `-Ddb.password=…`.
    let fields = value.split([';', ' ']).filter(|field| !field.contains("://"));
    for (name, value) in fields.filter_map(|field| field.split_once('=')) {
        remember_named(name, value.trim_matches(['"', '\'']));
    }
    remember_named(name, value);
}

/// Adds a value to the known secrets if it has a secret's name.
fn remember_named(name: &str, value: &str) {
    // The shell's `PWD` has a secret's name, and so do many variables with the path of a key.
    let is_path = || value.starts_with('/') && Path::new(value).exists();
    if is_secret(name) && !ends_with_any(name, PLACES) && !is_setting(name, value) && !is_path() {
        remember_guess(value);
        // A server that logs a key in PEM may write each of its lines with a prefix.
        if value.starts_with("-----BEGIN") {
            value.lines().filter(|line| !line.starts_with("-----")).for_each(remember_guess);
        }
    }
}

/// Adds a value that may be a secret to the known ones, if it is distinctive.
pub fn remember_guess(value: &str) {
    let is_word = value.chars().all(char::is_alphabetic);
    let length_min = if is_word { WORD_LENGTH_MIN } else { MIXED_LENGTH_MIN };
    let is_number = value.parse::<f64>().is_ok();
    let is_common = COMMON_WORDS.split(' ').any(|word| word == value);
    if value.len() >= length_min && !is_number && !is_common {
        remember(value);
    }
}

/// Whether a variable is too plain for a password: it has a short word or a short number with its unit, or a name such
/// as `MODE`.
pub fn is_setting(name: &str, text: &str) -> bool {
    let is_word =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_alphabetic() || b"-%/".contains(&byte));
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || "-.,".contains(c));
    let is_short = match text.len() - unit.len() {
        0 => text.len() < 8,
        digits => digits < 8 && unit.len() <= 3,
    };
    let name = name.to_lowercase();
    let is_named = ends_with_any(&name, SETTINGS);
    let may_be_secret =
        ["pw", "pass", "cred", "salt", "seed"].iter().any(|part| name.contains(part));
    !may_be_secret && (is_short && is_word(unit) || is_named && !text.contains(['@', ':']))
}

/// Whether the last word of a variable's name is one of these, which spaces separate.
fn ends_with_any(name: &str, words: &str) -> bool {
    let last = name.rsplit('_').next().unwrap_or_default();
    words.split(' ').any(|word| word.eq_ignore_ascii_case(last))
}

#[cfg(test)]
mod tests {
    use super::super::{REDACTED, scrub};
    use super::*;

    #[test]
    fn distinctive_values_with_a_secret_name_or_in_a_url_are_hidden() {
        for (name, value, secret) in [
            ("SHOP_API_TOKEN", "EnvToken5shop", "EnvToken5shop"),
            ("PGPASSWORD", "hunter2", "hunter2"),
            ("DATABASE_URL", "postgres://app:p%40ss-w0rd@db/shop", "p@ss-w0rd"),
            ("CACHE", "redis://:marmalade@cache", "marmalade"),
            ("CONNECTION", "Server=db;User Id=sa;Password=Quince-71;", "Quince-71"),
            ("JAVA_OPTS", "-Xmx1g -Ddb.password=Medlar-72", "Medlar-72"),
            ("DSN", "root:Damson-73@tcp(db:3306)/shop", "Damson-73"),
            ("SENTRY_DSN", "https://4f9a1c7e2b8d4e6f@sentry/1", "4f9a1c7e2b8d4e6f"),
        ] {
            remember_variable(name, value);
            assert_eq!(scrub(&format!("it is {secret}.")), format!("it is {REDACTED}."));
        }
    }

    #[test]
    fn short_values_and_settings_stay_readable() {
        for (name, value) in [
            ("PWD", "/usr/bin"),
            ("DB_PASSWORD", "chat"),
            ("AUTH", "disabled"),
            ("POSTGRES_PASSWORD", "postgres"),
            ("PASSWORD_ENCRYPTION", "scram-sha-256"),
            ("TOKEN_EXPIRY", "1000000000"),
            ("TOKEN_LIFETIME", "30000ms"),
            ("TOKEN_URL", "https://login.example/oauth2/token"),
            ("SECRET_TYPE", "kubernetes-v2"),
            ("DOCKER_HOST", "ssh://deployment@staging"),
            ("REGION", "eu-central-1"),
        ] {
            remember_variable(name, value);
            assert_eq!(scrub(value), value);
        }
    }
}
