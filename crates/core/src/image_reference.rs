//! Parses an image name, `registry/repository:tag`, by the rules of Docker and Kubernetes. Pure.
//!
//! Digests are not supported, because the image does not exist yet. A tag is required: with the default `latest`,
//! each Kubernetes node of a cluster could have a different image, depending on when it pulled.

use std::fmt;
use std::str::FromStr;

pub use crate::error::ReferenceError;
use crate::error::TAG_MAX;

/// Registry of names that do not specify one.
pub const DOCKER_HUB: &str = "docker.io";

/// The name of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// The name as the user wrote it.
    written: String,
    /// Host of the registry, optionally with a port.
    pub registry: String,
    /// Repository in the registry.
    pub repository: String,
    /// Tag of the image.
    pub tag: String,
}

impl Reference {
    /// Returns the full name without defaults, as containerd stores it.
    pub fn canonical(&self) -> String {
        format!("{}/{}:{}", self.registry, self.repository, self.tag)
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.written)
    }
}

impl FromStr for Reference {
    type Err = ReferenceError;

    fn from_str(text: &str) -> Result<Reference, ReferenceError> {
        let (name, tag) = text
            .rsplit_once(':')
            .filter(|(_, tag)| !tag.contains('/'))
            .ok_or_else(|| ReferenceError::NoTag(text.into()))?;
        // The first part is a registry only if it looks like a host; otherwise it is a user name on Docker Hub.
        let (registry, path) = match name.split_once('/') {
            Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (host, path),
            _ => (DOCKER_HUB, name),
        };
        if !is_registry(registry) {
            return Err(ReferenceError::Registry(registry.into()));
        }
        if !path.split('/').all(is_part) {
            return Err(ReferenceError::Repository(path.into()));
        }
        if !is_tag(tag) {
            return Err(ReferenceError::Tag(tag.into()));
        }
        let repository = if registry == DOCKER_HUB && !path.contains('/') {
            format!("library/{path}")
        } else {
            path.to_string()
        };
        Ok(Reference {
            written: text.into(),
            registry: registry.into(),
            repository,
            tag: tag.into(),
        })
    }
}

fn is_registry(text: &str) -> bool {
    let (host, port) = text.rsplit_once(':').unwrap_or((text, "443"));
    let is_host_char = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '-';
    !host.is_empty()
        && host.chars().all(is_host_char)
        && port.parse::<u16>().is_ok_and(|port| port > 0)
}

fn is_part(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    text.starts_with(plain)
        && text.ends_with(plain)
        && text.chars().all(|c| plain(c) || matches!(c, '.' | '_' | '-'))
}

fn is_tag(text: &str) -> bool {
    let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    text.len() <= TAG_MAX
        && text.starts_with(word)
        && text.chars().all(|c| word(c) || matches!(c, '.' | '-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registry_is_parsed_like_docker_does() {
        for (text, canonical) in [
            ("r.example.com/a/b:1", "r.example.com/a/b:1"),
            ("localhost:5000/agent:V_1.0-x", "localhost:5000/agent:V_1.0-x"),
            ("localhost/agent:1", "localhost/agent:1"),
            ("firedrill/agent:1", "docker.io/firedrill/agent:1"),
            ("agent:1", "docker.io/library/agent:1"),
        ] {
            let reference: Reference = text.parse().unwrap();
            assert_eq!(
                (reference.canonical().as_str(), reference.to_string()),
                (canonical, text.into())
            );
        }
    }

    #[test]
    fn error_names_the_invalid_part() {
        let long = format!("a:{}", "x".repeat(129));
        for (text, expected) in [
            ("agent", "`agent` has no tag"),
            ("localhost:5000/agent", "`localhost:5000/agent` has no tag"),
            ("", "has no tag"),
            ("Agent:1", "invalid repository `Agent`"),
            ("a//b:1", "invalid repository `a//b`"),
            ("a/-b:1", "invalid repository"),
            ("a b:1", "invalid repository `a b`"),
            ("agent:", "invalid tag ``"),
            ("agent:.1", "invalid tag `.1`"),
            (long.as_str(), "invalid tag"),
            ("host:port/agent:1", "invalid registry `host:port`"),
            ("user@r.example.com/agent:1", "invalid registry `user@r.example.com`"),
        ] {
            let message = text.parse::<Reference>().unwrap_err().to_string();
            assert!(message.contains(expected), "{text}: {message}");
        }
    }
}
