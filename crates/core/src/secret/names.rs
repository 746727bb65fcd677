//! Recognises the names of fields, options and parameters that hold a secret.

/// Words that mark the name of a secret.
const SECRET_TERMS: &[&str] = &[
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
const METADATA_SUFFIXES: &[&str] = &["file", "path", "dir", "ttl", "name", "method", "policy"];

/// Whether a field of this name holds a secret.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    let parts: Vec<&str> = name.split(|c: char| !c.is_alphanumeric()).collect();
    let last = parts.last().copied().unwrap_or_default();
    // An `Idempotency-Key` identifies a request.
    if METADATA_SUFFIXES.contains(&last) || parts.contains(&"idempotency") {
        return false;
    }
    SECRET_TERMS.iter().any(|word| name.contains(word))
        || matches!(last, "pass" | "pw" | "pwd" | "pin" | "auth" | "authorization" | "cookie")
        || last == "key" && parts.len() > 1
        || name.len() < 12 && strsim::damerau_levenshtein(&name, "password") <= 2
}
