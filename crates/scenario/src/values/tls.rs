//! The TLS options of clients, probes and receivers.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::RuleError;
use firedrill_http::tls::Tls;

/// TLS of a client. Relative paths start at the current folder, or else at the folder of the scenario.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsOptions {
    /// A PEM file with the certificates of the authorities to trust. Default: those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// A PEM file with the client's certificate, and its chain. Needs `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// A PEM file with the key of `cert`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// The name to expect in the server's certificate. Default: the host that the client connects to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
}

impl TlsOptions {
    /// The paths of its files, to change them.
    pub fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.ca, &mut self.cert, &mut self.key].into_iter().flatten()
    }

    /// Checks that the fields fit together.
    pub fn validate(&self) -> Result<(), RuleError> {
        match (&self.cert, &self.key) {
            (Some(_), None) => Err(RuleError::CertWithoutKey),
            (None, Some(_)) => Err(RuleError::KeyWithoutCert),
            _ => Ok(()),
        }
    }
}

impl From<TlsOptions> for Tls {
    fn from(options: TlsOptions) -> Tls {
        let TlsOptions { ca, cert, key, server_name } = options;
        Tls { ca, identity: cert.zip(key), server_name }
    }
}
