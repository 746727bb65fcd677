//! A URL in the forms that a request needs. A user keeps its latest one, so a load with one URL parses that only once.

use std::net::{Ipv4Addr, SocketAddr};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use percent_encoding::percent_decode_str;
use reqwest::Url;

use crate::error::{Error, HttpError};

/// Where a request goes.
#[derive(Debug)]
pub(super) struct Destination {
    /// Without user and password.
    pub url: Url,
    pub uri: Uri,
    /// The header `Host`.
    pub host: HeaderValue,
    /// The header `Authorization`, if the URL had a user or a password.
    pub login: Option<HeaderValue>,
}

impl Destination {
    pub fn new(mut url: Url) -> Result<Destination, Error> {
        if !matches!(url.scheme(), "http" | "https") {
            return Err(invalid("expected the scheme http or https"));
        }
        let login = (!url.username().is_empty() || url.password().is_some()).then(|| {
            let pair = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            format!("Basic {}", STANDARD.encode(percent_decode_str(&pair).collect::<Vec<_>>()))
        });
        let _ = (url.set_username(""), url.set_password(None)); // fails only without a host
        Ok(Destination {
            uri: url.as_str().parse().map_err(invalid)?,
            host: url.authority().parse().map_err(invalid)?,
            login: login.map(HeaderValue::try_from).transpose().map_err(invalid)?,
            url,
        })
    }

    /// Whether both have the same scheme, host and port.
    pub fn has_origin_of(&self, other: &Destination) -> bool {
        self.host == other.host && self.url.scheme() == other.url.scheme()
    }

    /// Its address, unless it takes a lookup to find it.
    pub fn socket_address(&self) -> Option<SocketAddr> {
        let host = match self.url.host_str()? {
            "localhost" => Ipv4Addr::LOCALHOST.into(),
            host => host.trim_matches(['[', ']']).parse().ok()?,
        };
        Some(SocketAddr::new(host, self.url.port_or_known_default()?))
    }
}

pub(super) fn invalid(reason: impl ToString) -> Error {
    HttpError::InvalidUrl(reason.to_string()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_password_become_a_header() {
        let parse = |text| Destination::new(Url::parse(text).unwrap());
        let to = parse("http://me:p%40ss@[::1]:80/a?b#c").unwrap();
        assert_eq!(
            (to.uri.to_string(), to.host.to_str().unwrap()),
            ("http://[::1]/a?b".into(), "[::1]")
        );
        assert_eq!(to.login.unwrap(), "Basic bWU6cEBzcw==");
        assert_eq!(parse("https://shop:8443").unwrap().host, "shop:8443");
        assert!(parse("ftp://shop/").is_err());
    }
}
