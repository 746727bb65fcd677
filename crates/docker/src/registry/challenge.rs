//! Parses how a registry wants requests to be authenticated: the `WWW-Authenticate` header (RFC 9110, 11.6.1). Pure.

use std::collections::BTreeMap;

/// The requested kind of authentication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Challenge {
    /// User name and password with each request.
    Basic,
    /// A token from a token server.
    Bearer {
        /// URL of the token server.
        realm: String,
        /// Name of the service that the token is for.
        service: Option<String>,
    },
}

/// Parses a header; `None` if its scheme is not supported.
pub(super) fn parse(header: &str) -> Option<Challenge> {
    let (scheme, rest) = header.trim().split_once(' ').unwrap_or((header.trim(), ""));
    if scheme.eq_ignore_ascii_case("basic") {
        return Some(Challenge::Basic);
    }
    if !scheme.eq_ignore_ascii_case("bearer") {
        return None;
    }
    let mut parameters = parameters(rest);
    Some(Challenge::Bearer {
        realm: parameters.remove("realm")?,
        service: parameters.remove("service"),
    })
}

/// Parses `key="value"` pairs that are separated by commas. Quoted values may contain commas.
fn parameters(mut text: &str) -> BTreeMap<String, String> {
    let mut parameters = BTreeMap::new();
    while let Some((key, rest)) = text.split_once('=') {
        let key = key.trim_matches([' ', ',']).to_ascii_lowercase();
        let (value, rest) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => rest.split_once(',').unwrap_or((rest, "")),
        };
        parameters.insert(key, value.trim().to_string());
        text = rest;
    }
    parameters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenges_are_parsed() {
        let bearer = |realm: &str, service: Option<&str>| {
            Some(Challenge::Bearer { realm: realm.into(), service: service.map(Into::into) })
        };
        for (header, challenge) in [
            (r#"Basic realm="registry""#, Some(Challenge::Basic)),
            ("basic", Some(Challenge::Basic)),
            (
                r#"Bearer realm="https://auth.example.com/token",service="r.example.com",scope="repository:a/b:pull,push""#,
                bearer("https://auth.example.com/token", Some("r.example.com")),
            ),
            (r#"bearer Realm="https://a/t?x=y""#, bearer("https://a/t?x=y", None)),
            (r#"Bearer service=plain, realm="https://a/t""#, bearer("https://a/t", Some("plain"))),
            (r#"Bearer scope="repository:a:pull""#, None),
            ("Negotiate", None),
            ("", None),
        ] {
            assert_eq!(parse(header), challenge, "{header}");
        }
    }
}
