//! The address of something that firedrill does not run: a gateway of a site, or an external node.

use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::str::FromStr;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Deserialize;

use super::host::validate_host;
use crate::error::SiteError;

/// A host, an address or a range, with or without a port: `db.example:5432`, `10.1.0.0/16`, `[fd00::1]:443`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
pub struct Address {
    /// The host or the range.
    pub host: Host,
    /// The port. `None`: all.
    pub port: Option<u16>,
}

/// The hosts of an [`Address`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host {
    /// A name, which each caller resolves.
    Name(String),
    /// One address or several.
    Range(IpNet),
}

impl FromStr for Address {
    type Err = SiteError;

    fn from_str(text: &str) -> Result<Address, SiteError> {
        let host = |text: &str| {
            let text = text.strip_prefix('[').and_then(|t| t.strip_suffix(']')).unwrap_or(text);
            let range = text.parse().or(text.parse::<IpAddr>().map(IpNet::from)).map(Host::Range);
            let is_name = validate_host(text).is_ok() && text.contains(char::is_alphabetic);
            range.ok().or(is_name.then(|| Host::Name(text.to_lowercase())))
        };
        let with_port = || {
            let (name, port) = text.trim().rsplit_once(':')?;
            Some(Address { host: host(name)?, port: Some(port.parse::<NonZeroU16>().ok()?.get()) })
        };
        let whole = host(text.trim()).map(|host| Address { host, port: None });
        whole.or_else(with_port).ok_or_else(|| SiteError::InvalidAddress(text.into()))
    }
}

impl TryFrom<String> for Address {
    type Error = SiteError;

    fn try_from(text: String) -> Result<Address, SiteError> {
        text.parse()
    }
}

impl Host {
    /// Whether it is a name or a single address.
    pub fn is_single(&self) -> bool {
        !matches!(self, Host::Range(range) if range.prefix_len() < range.max_prefix_len())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Host::Name(name) => f.write_str(name),
            Host::Range(range) if self.is_single() => range.addr().fmt(f),
            Host::Range(range) => range.fmt(f),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match (&self.host, self.port) {
            (host, None) => host.fmt(f),
            (host @ Host::Range(IpNet::V6(_)), Some(port)) => write!(f, "[{host}]:{port}"),
            (host, Some(port)) => write!(f, "{host}:{port}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_ranges_have_an_optional_port() {
        for text in [
            "db.example:5432",
            "db",
            "10.0.0.1:1",
            "10.1.0.0/16",
            "10.1.0.0/16:80",
            "fd00::1",
            "[fd00::1]:443",
            "[fd00::/64]:443",
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        for text in ["", "db:0", "db:http", "https://db:443", "10.0.0.300", "10.0.0.0/33", "5432"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
