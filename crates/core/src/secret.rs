//! Secrets of a drill: where each value is read from, and a registry that redacts the values in logs, output and
//! files.
//!
//! Invariant: neither `Debug` nor `Display` nor serialisation of a [`Secret`] reveals its value; only
//! [`Secret::reveal`] does.

mod digests;
pub mod files;
pub mod forms;
mod names;
mod redaction;
mod tokens;
pub mod url;
mod variables;

use std::fmt;
use std::sync::Arc;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};

pub use digests::Digests;
pub use names::is_secret;
pub use redaction::{
    Snapshot, exempt, has_known_secrets, json_secrets, remember, scrub, scrub_bytes, spans,
};
pub use tokens::remember_token;
pub use url::credentials;
pub use variables::{is_setting, remember_environment, remember_guess, remember_variable};

/// Replaces a secret value in output.
pub const REDACTED: &str = "<redacted>";

/// The newtype name with which a [`Secret`] asks the deserializer for the text as written in the file. A deserializer
/// that knows the name returns a string, or a newtype for any other value. Others return the value as usual.
pub const TEXT_OR_REFERENCE: &str = "$firedrill::Secret";

/// The environment variable that can provide the secret at this path of the scenario: `REDIS_PASSWORD` for
/// `workload.client.redis.password`.
pub fn variable(path: &str) -> String {
    let mut keys = path.rsplit('.');
    let last = keys.next().unwrap_or_default();
    let parent = keys.next().unwrap_or_default();
    let name = match parent {
        "" | "env" => last.to_string(),
        // `HTTP_PROXY` would apply to all requests.
        "http" if last == "proxy" => "PROBE_PROXY".to_string(),
        _ => format!("{parent}_{last}").to_uppercase(),
    };
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

/// Where to read a secret from.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Reference {
    /// The environment variable of firedrill that holds the secret.
    Env(String),
    /// The file that holds the secret, relative to the scenario's folder. One trailing line break is removed.
    File(String),
    /// `SERVICE/VARIABLE` or `SERVICE/--OPTION`: where a service of the target's `compose` has the secret, in its
    /// environment or in its command.
    Compose(String),
    /// `SECRET/KEY` or `NAMESPACE/SECRET/KEY`: a key of a Secret in a namespace of the target `kubernetes`.
    Kubernetes(String),
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Reference::Env(name) => write!(f, "{{env: {name}}}"),
            Reference::File(path) => write!(f, "{{file: {path}}}"),
            Reference::Compose(setting) => write!(f, "{{compose: {setting}}}"),
            Reference::Kubernetes(key) => write!(f, "{{kubernetes: {key}}}"),
        }
    }
}

/// A password, a token, a key, or a URL that may contain one: either the text itself or a reference to it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    reference: Option<Reference>,
    value: Option<Arc<str>>,
}

impl Secret {
    /// A secret with a known value.
    pub fn literal(value: impl Into<String>) -> Secret {
        Secret { reference: None, value: Some(value.into().into()) }
    }
    /// A secret whose value [`Secret::resolve`] sets later.
    pub fn from_reference(reference: Reference) -> Secret {
        Secret { reference: Some(reference), value: None }
    }
    /// Where to read the value from. `None`: the value was given literally.
    pub fn reference(&self) -> Option<&Reference> {
        self.reference.as_ref()
    }
    /// Sets the value of a reference, and registers it for redaction.
    pub fn resolve(&mut self, value: String) {
        remember(&value);
        self.value = Some(value.into());
    }
    /// The value. `None`: an unresolved reference.
    pub fn reveal(&self) -> Option<&str> {
        self.value.as_deref()
    }
}

impl From<String> for Secret {
    fn from(value: String) -> Secret {
        Secret::literal(value)
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match &self.reference {
            Some(reference) => reference.fmt(f),
            None => f.write_str(REDACTED),
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "Secret({self})")
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        match &self.reference {
            Some(reference) => reference.serialize(s),
            None => s.serialize_str(REDACTED),
        }
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        d.deserialize_newtype_struct(TEXT_OR_REFERENCE, SecretVisitor)
    }
}

struct SecretVisitor;

impl<'de> Visitor<'de> for SecretVisitor {
    type Value = Secret;
    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("text, {env: NAME} or {file: PATH}")
    }
    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Secret, E> {
        Ok(Secret::literal(text))
    }
    fn visit_newtype_struct<D: Deserializer<'de>>(self, d: D) -> Result<Secret, D::Error> {
        let reference = Reference::deserialize(d)?;
        let (expected, text) = match &reference {
            Reference::Env(name) => ("the name of an environment variable", name),
            Reference::File(path) => ("the path of a file", path),
            Reference::Compose(setting) => ("SERVICE/VARIABLE or SERVICE/--OPTION", setting),
            Reference::Kubernetes(key) => ("SECRET/KEY or NAMESPACE/SECRET/KEY", key),
        };
        let is_malformed = match reference {
            Reference::Env(_) => text.contains(['=', '\0']),
            Reference::File(_) => false,
            Reference::Compose(_) => !text.contains('/'),
            Reference::Kubernetes(_) => {
                let parts = text.split('/');
                !(2..=3).contains(&parts.clone().count()) || parts.clone().any(str::is_empty)
            }
        };
        if text.is_empty() || is_malformed {
            Err(serde::de::Error::custom(format!("expected {expected}, found `{text}`")))
        } else {
            Ok(Secret::from_reference(reference))
        }
    }
}

impl JsonSchema for Secret {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Secret".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let reference = generator.subschema_for::<Reference>();
        schemars::json_schema!({
            "description": "a text, or better where it is: {env: NAME}, an environment variable, \
                {file: PATH}, a file, from the scenario's folder, {compose: SERVICE/VARIABLE}, \
                a variable of a service in the Compose file, or {kubernetes: SECRET/KEY}, a key of \
                a Secret in the cluster",
            "anyOf": [{ "type": "string" }, reference],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_never_displayed() {
        let mut secret = Secret::from_reference(Reference::Env("PW".into()));
        secret.resolve("kept-out-of-sight".into());
        for secret in [secret, Secret::literal("kept-out-of-sight")] {
            let output = format!("{secret} {secret:?} {}", serde_json::to_string(&secret).unwrap());
            assert!(!output.contains("sight"), "{output}");
            assert_eq!(secret.reveal(), Some("kept-out-of-sight"));
        }
    }
}
