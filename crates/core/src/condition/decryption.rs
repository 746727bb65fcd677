//! What the proxies need to decrypt the calls to dependencies, and the variables that make callers trust them.
//!
//! Invariant: it has no key of an authority, and `Debug` shows no key at all.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The variables with which OpenSSL and Go, Python's `requests`, curl, Node.js, gRPC, the SDKs of AWS and httplib2 find
/// a file of authorities.
pub const BUNDLE_VARIABLES: [&str; 7] = [
    "SSL_CERT_FILE",
    "REQUESTS_CA_BUNDLE",
    "CURL_CA_BUNDLE",
    "NODE_EXTRA_CA_CERTS",
    "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH",
    "AWS_CA_BUNDLE",
    "HTTPLIB2_CA_CERTS",
];
/// The variable with the folders in which OpenSSL and Go find authorities, in addition to those of `SSL_CERT_FILE`.
pub const FOLDERS_VARIABLE: &str = "SSL_CERT_DIR";
/// Where OpenSSL looks for the run's authority in such a folder. It is the hash of that authority's constant name.
pub const HASHED_FILE: &str = "50809ede.0";
/// The variable with the path of a file that has only the run's authority.
pub const AUTHORITY_VARIABLE: &str = "FIREDRILL_CA";

/// The certificates of one drill, all in PEM format.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decryption {
    /// The hosts whose calls are decrypted, by the names of their dependencies.
    pub hosts: BTreeMap<String, DecryptedHost>,
    /// The authorities that the runner's machine trusts.
    pub system_authorities: String,
    /// The authority that was made for this run. `None`: the callers already trust those of all hosts.
    pub run_authority: Option<String>,
}

/// A host whose calls are decrypted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecryptedHost {
    /// Its name or address.
    pub name: String,
    /// The certificate that callers get, with its chain.
    pub chain: String,
    /// The key of that certificate.
    pub key: String,
    /// The authorities that may have signed the real host's certificate, in addition to those of the system.
    pub authorities: String,
}

impl fmt::Debug for Decryption {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_set().entries(self.hosts.values()).finish()
    }
}

impl fmt::Debug for DecryptedHost {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.name.fmt(f)
    }
}

/// The value of [`FOLDERS_VARIABLE`] with one more folder. `own`: its value without firedrill.
pub fn with_folder(own: Option<&str>, folder: &str) -> String {
    format!("{}:{folder}", own.unwrap_or("/etc/ssl/certs:/etc/pki/tls/certs"))
}

/// Joins files of authorities. Keeps only their certificates, because such a file may also have a key.
pub fn bundle<'a>(files: impl IntoIterator<Item = &'a str>) -> String {
    let mut bundle = String::new();
    for file in files {
        let mut is_inside = false;
        for line in file.trim_start_matches('\u{feff}').lines().map(str::trim) {
            is_inside |= line == "-----BEGIN CERTIFICATE-----";
            if is_inside {
                bundle.extend([line, "\n"]);
            }
            is_inside &= !line.starts_with("-----END");
        }
    }
    bundle
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bundle_has_each_certificate_and_no_key() {
        let block = |label| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----");
        let certificate = block("CERTIFICATE");
        let with_key = format!("{}\n{certificate}", block("PRIVATE KEY")).replace('\n', "\r\n");
        assert_eq!(bundle([&*with_key, &certificate]), format!("{certificate}\n{certificate}\n"));
    }
}
