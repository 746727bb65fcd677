//! Decides what a request may do. A page of another site must not reach the drill through a user's browser, neither
//! directly nor by a name that it points at this address.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, header};

use firedrill_runner::operator;

/// What a token allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Watch,
    Control,
}

/// The tokens, and the names of the server.
#[derive(Debug)]
pub(super) struct Access {
    /// The host in the links, with the port.
    pub authority: String,
    pub watch_token: String,
    pub control_token: String,
    address: SocketAddr,
}

impl Access {
    /// `host`: the name or IP address that the user gave.
    pub fn new(host: &str, address: SocketAddr) -> Access {
        let host = if address.ip().is_unspecified() { operator::host() } else { host.into() };
        let token = || format!("{:032x}", rand::random::<u128>());
        let authority = format!("{host}:{}", address.port());
        Access { authority, watch_token: token(), control_token: token(), address }
    }

    /// Whether the request names this server, and comes from no other site. A tunnel may change the port.
    pub fn is_own(&self, headers: &HeaderMap) -> bool {
        let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else {
            return false;
        };
        let name = |authority: &str| {
            let name = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
            name.map_or(authority, |(name, _)| name).trim_matches(['[', ']']).to_ascii_lowercase()
        };
        let own = self.address.ip();
        let is_known = match name(host).parse::<IpAddr>() {
            Ok(ip) => ip == own || own.is_unspecified() || ip.is_loopback(),
            Err(_) => name(host) == "localhost" || name(host) == name(&self.authority),
        };
        let is_same =
            |origin: &[u8]| origin.eq_ignore_ascii_case(format!("http://{host}").as_bytes());
        is_known && headers.get_all(header::ORIGIN).iter().all(|origin| is_same(origin.as_bytes()))
    }

    pub fn role(&self, headers: &HeaderMap) -> Option<Role> {
        let (scheme, given) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        // The time does not depend on how many characters are right.
        let is = |token: &str| {
            let difference = token.bytes().zip(given.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
            scheme.eq_ignore_ascii_case("bearer") && token.len() == given.len() && difference == 0
        };
        let roles = [(&self.control_token, Role::Control), (&self.watch_token, Role::Watch)];
        roles.into_iter().find(|(token, _)| is(token)).map(|(_, role)| role)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_hosts_and_origins_are_refused() {
        let is_own = |bound: &str, host: &str, origin: Option<&str>| {
            let origin = origin.map(|origin| (header::ORIGIN, origin.parse().unwrap()));
            let headers =
                [(header::HOST, host.parse().unwrap())].into_iter().chain(origin).collect();
            Access::new("drills.example", bound.parse().unwrap()).is_own(&headers)
        };
        for host in ["127.0.0.1:80", "localhost:9000", "[::1]:80", "Drills.example"] {
            assert!(is_own("127.0.0.1:80", host, Some(&format!("http://{host}"))), "{host}");
            assert!(!is_own("127.0.0.1:80", host, Some("http://localhost:81")), "{host}");
            assert!(!is_own("127.0.0.1:80", host, Some("null")), "{host}");
        }
        for host in ["evil.example:80", "localhost.evil.example", "192.0.2.1:80"] {
            assert!(!is_own("127.0.0.1:80", host, None), "{host}");
        }
        assert!(
            is_own("0.0.0.0:80", "192.0.2.1:80", None)
                && !is_own("0.0.0.0:80", "evil.example", None)
        );
    }
}
