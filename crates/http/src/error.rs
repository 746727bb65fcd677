//! Errors in the options of a client: its login, TLS files and proxy.

use std::io;
use std::path::PathBuf;

use rustls::client::VerifierBuilderError;
use rustls::pki_types::pem;

/// The remedy for a certificate without extensions, which older versions of `openssl x509 -req` create by default.
pub(crate) const VERSION_1: &str = "the certificate has X.509 version 1, which is not supported; \
    issue one of version 3, for example with the extension `subjectAltName`";

/// Why a client cannot be created. No variant contains a secret.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("cannot create the HTTP client: {0}")]
    Build(#[source] reqwest::Error),
    #[error("the {option} is unknown")]
    UnresolvedSecret { option: &'static str },
    #[error("`{name}` is not the name of a header")]
    InvalidHeaderName { name: String },
    #[error("`{name}` contains a character that a header cannot have")]
    InvalidHeaderValue { name: String },

    #[error("`proxy` is not the URL of a proxy")]
    InvalidProxyOption,
    #[error("`proxy-url` is not a URL")]
    InvalidClusterProxy,
    #[error("{variable} is not a URL")]
    InvalidProxyVariable { variable: &'static str },

    #[error("{path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{path}: cannot be read as a certificate: {source}")]
    InvalidCertificate { path: PathBuf, source: pem::Error },
    #[error(
        "{path}: it is not in PEM format; convert it: `openssl x509 -inform der -in {path} -out \
         FILE`"
    )]
    DerCertificate { path: PathBuf },
    #[error("{path}: it contains no certificate in PEM format")]
    NoCertificate { path: PathBuf },
    #[error("{path}: {VERSION_1}")]
    Version1Certificate { path: PathBuf },
    #[error(
        "{path}: the key is encrypted with a password; decrypt it: `openssl pkey -in {path} -out \
         FILE`"
    )]
    EncryptedKey { path: PathBuf },
    #[error(
        "{path}: it is not in PEM format; convert it: `openssl pkey -inform der -in {path} -out \
         FILE`"
    )]
    DerKey { path: PathBuf },
    #[error("{path}: no private key: {source}")]
    NoKey { path: PathBuf, source: pem::Error },
    #[error("{key} does not belong to {cert}: {source}")]
    KeyMismatch { key: PathBuf, cert: PathBuf, source: Box<rustls::Error> },
    #[error("{path}: not an authority: {source}")]
    InvalidAuthority { path: PathBuf, source: Box<rustls::Error> },
    #[error("cannot make a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error(
        "a certificate that it signs would not be valid ({0}); check that `key` belongs to `cert`"
    )]
    CannotSign(Box<rustls::Error>),
    #[error("no usable authority: {0}")]
    NoUsableAuthority(#[source] VerifierBuilderError),
    #[error(
        "the system has no list of authorities: install `ca-certificates`, or set `tls: {{ca: \
         FILE}}`"
    )]
    NoSystemAuthorities,
    #[error("`server_name` is neither a host name nor an IP address")]
    InvalidServerName,
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}
