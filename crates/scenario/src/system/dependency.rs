//! The section `dependencies`: the services that nodes call.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::DependencyError as Invalid;
use crate::error::place::At;
use crate::values::host::validate_host;
use firedrill_core::condition::Port;
use firedrill_core::secret::Reference;

/// The dependencies by their names.
pub type Dependencies = BTreeMap<String, At<Dependency>>;

/// A service that nodes call. Set either `host` or `group`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dependency {
    /// Its host name or address, as the nodes call it. Calls are recognized by their TLS server name or `Host`, so
    /// other services at the same address are spared, and new addresses are followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// In place of `host`: the group of nodes that serves it. On Kubernetes, calls through its Services count too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
    /// Its TCP port. For a group of local nodes, the name of a port; any number stands for their first one. Default for
    /// such a group: its first port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// Whether it uses TLS. Default: true for port 443.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
    /// Decrypt the calls to `host`. `true`: with an authority for this run, which the nodes that the drill starts get.
    /// `{cert: FILE, key: FILE}`: with a test authority that the nodes already trust. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decrypt: Option<Decrypt>,
    /// With `decrypt`: a PEM file with a further authority by which to verify the real host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
}

/// With which authority to decrypt calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected `true`, or `{cert: FILE, key: FILE}`")]
pub enum Decrypt {
    /// Whether to decrypt with an authority for this run.
    ForRun(bool),
    /// With an authority that the nodes already trust.
    With(TestAuthority),
}

/// An authority that the nodes already trust.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TestAuthority {
    /// A PEM file with its certificate.
    pub cert: PathBuf,
    /// A PEM file with its key, or `{env: NAME}`.
    pub key: KeySource,
}

/// Where to read a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum KeySource {
    /// The path of a file.
    Path(String),
    /// As for other secrets.
    Reference(Reference),
}

impl KeySource {
    /// The same as for other secrets.
    pub fn reference(&self) -> Reference {
        match self {
            KeySource::Path(path) => Reference::File(path.clone()),
            KeySource::Reference(reference) => reference.clone(),
        }
    }
}

impl Dependency {
    /// Reads `HOST:PORT`. `is_group` says whether a name is that of a group.
    pub(crate) fn from_address(text: &str, is_group: impl Fn(&str) -> bool) -> Option<Dependency> {
        let (name, port) = text.rsplit_once(':')?;
        let name = name.trim_matches(['[', ']']).to_string();
        let port = Some(Port::Number(port.parse().ok()?));
        let (host, group) = if is_group(&name) {
            (None, Some(At::without_place(name)))
        } else {
            (Some(name), None)
        };
        Some(Dependency { host, group, port, tls: None, decrypt: None, ca: None })
            .filter(|found| found.error().is_none())
    }

    fn port_number(&self) -> Option<u16> {
        match self.port {
            Some(Port::Number(number)) => Some(number.get()),
            _ => None,
        }
    }

    /// Whether firedrill decrypts its calls.
    pub fn is_decrypted(&self) -> bool {
        !matches!(self.decrypt, None | Some(Decrypt::ForRun(false)))
    }

    /// Whether its calls are encrypted, and stay so.
    pub fn has_tls(&self) -> bool {
        self.tls.unwrap_or(self.port_number() == Some(443)) && !self.is_decrypted()
    }

    /// Whether its calls are HTTPS that stays encrypted, so that its connections say little about them.
    pub(crate) fn hides_requests(&self) -> bool {
        self.has_tls() && matches!(self.port_number(), Some(443 | 8443))
    }

    /// The paths of its certificates, to change them.
    pub fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let cert = match &mut self.decrypt {
            Some(Decrypt::With(authority)) => Some(&mut authority.cert),
            _ => None,
        };
        self.ca.iter_mut().chain(cert)
    }

    /// Its host and its port, unless it is a group.
    pub fn address(&self) -> Option<(String, u16)> {
        self.host.clone().zip(self.port_number())
    }

    pub(crate) fn error(&self) -> Option<Invalid> {
        if self.is_decrypted() && self.group.is_some() {
            return Some(Invalid::DecryptedGroup);
        }
        if self.is_decrypted() && self.tls == Some(false) {
            return Some(Invalid::DecryptedWithoutTls);
        }
        if self.ca.is_some() && self.decrypt.is_none() {
            return Some(Invalid::Needs("ca", "decrypt"));
        }
        match (&self.host, &self.group) {
            (Some(host), None) if validate_host(host).is_err() => {
                Some(Invalid::InvalidHost(host.clone()))
            }
            (Some(_), None) => self.port_number().is_none().then_some(Invalid::HostWithoutPort),
            (None, Some(_)) => None,
            _ => Some(Invalid::HostOrGroup),
        }
    }
}
