//! Recognises the names of fields, options and parameters that hold a secret.

/// Words that mark the name of a secret.
const SECRET: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "requirepass",
    "masterauth",
    "secret",
    "token",
    "credential",
    "apikey",
];
/// Last words of names that contain such a word, but hold no secret: `password_file`.
const ABOUT: &[&str] = &["file", "path", "dir", "ttl", "name", "method", "policy"];

/// Whether a field of this name holds a secret.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    let words: Vec<&str> = name.split(|c: char| !c.is_alphanumeric()).collect();
    let last = words.last().copied().unwrap_or_default();
    // An `Idempotency-Key` identifies a request.
    if ABOUT.contains(&last) || words.contains(&"idempotency") {
        return false;
    }
    SECRET.iter().any(|word| name.contains(word))
        || matches!(last, "pass" | "pwd" | "auth" | "authorization" | "cookie")
        || last == "key" && words.len() > 1
        || name.len() < 12 && strsim::damerau_levenshtein(&name, "password") <= 2
}
