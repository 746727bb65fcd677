//! The option `sslmode` of the clients of SQL databases. It is part of every build, because scenarios contain it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When the clients of SQL databases use TLS. The names and their meaning are those of libpq.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SslMode {
    /// Never.
    Disable,
    /// Only if the server refuses a login without TLS.
    Allow,
    /// If the server supports it. `postgres` tries without TLS if the server refuses a login with TLS.
    Prefer,
    /// Always.
    Require,
    /// Always, with a certificate from the authority in `ca`.
    VerifyCa,
    /// Always, with a certificate from a trusted authority for the server's name.
    VerifyFull,
}

/// Which users a database lets in without TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlaintextAccess {
    /// The user that has asked.
    Open,
    /// Others, by this rule or account.
    OpenToOthers(String),
    /// None.
    Closed,
    /// Not the user that has asked. It cannot read the rules for the others.
    ClosedToUser,
}
