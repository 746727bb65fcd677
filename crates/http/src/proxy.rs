//! Chooses the proxy for an API server, a registry, a probe or a receiver, as kubectl does: the cluster's `proxy-url`,
//! or else the environment.
//!
//! Rejected: hyper-util's `Matcher`. It knows no ports in `NO_PROXY`, and sends requests for this machine to the proxy.

use std::net::IpAddr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use percent_encoding::percent_decode_str;

use crate::Error;

/// Reads an environment variable in both letter cases. An empty one counts as unset.
pub fn environment(name: &str) -> Option<String> {
    let read = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    read(name).or_else(|| read(&name.to_ascii_lowercase()))
}

/// Returns the proxy for connections to `server`. `explicit` is the cluster's `proxy-url`, for which `NO_PROXY` has no
/// effect. `environment` returns the value of a variable by its upper-case name.
pub fn choose(
    explicit: Option<&str>,
    server: &Uri,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, Error> {
    if let Some(explicit) = explicit {
        return parse(explicit).map(Some).ok_or(Error::InvalidClusterProxy);
    }
    let variable = if server.scheme_str() == Some("http") { "HTTP_PROXY" } else { "HTTPS_PROXY" };
    let Some(proxy) = environment(variable) else { return Ok(None) };
    let excluded = environment("NO_PROXY").is_some_and(|list| excludes(&list, server));
    if excluded || is_loopback(server) {
        return Ok(None);
    }
    parse(&proxy).map(Some).ok_or(Error::InvalidProxyVariable { variable })
}

/// The proxies of the environment for probes, receivers and registries, which also read `ALL_PROXY`. Chooses for each
/// server, because a redirect may lead to another one.
pub(crate) fn from_environment() -> reqwest::Proxy {
    // The client cannot use a SOCKS proxy, and kubectl ignores this variable, too.
    let fallback = || environment("ALL_PROXY").filter(|proxy| !proxy.starts_with("socks"));
    let variable = move |name: &str| match name {
        "NO_PROXY" => environment(name),
        _ => environment(name).or_else(fallback),
    };
    reqwest::Proxy::custom(move |url| {
        let proxy = choose(None, &url.as_str().parse().ok()?, variable).unwrap_or_else(|error| {
            static WARNED: std::sync::Once = std::sync::Once::new();
            WARNED.call_once(|| tracing::warn!("{error}; connecting without a proxy"));
            None
        });
        proxy.map(|proxy| proxy.to_string())
    })
}

/// The user name and password in a proxy's URL.
pub fn login(proxy: &Uri) -> Option<(String, String)> {
    let (login, _) = proxy.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    Some((decoded(user), decoded(password)))
}

/// Connects through an HTTP proxy. `connector` connects to the proxy itself.
pub fn tunnel<C>(proxy: &Uri, connector: C) -> Tunnel<C> {
    let tunnel = Tunnel::new(proxy.clone(), connector);
    let header = login(proxy).and_then(|(user, password)| {
        let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
        HeaderValue::from_str(&format!("Basic {encoded}")).ok()
    });
    match header {
        Some(header) => tunnel.with_auth(header),
        None => tunnel,
    }
}

/// Parses a proxy's URL. The default scheme is `http`.
fn parse(proxy: &str) -> Option<Uri> {
    let full = if proxy.contains("://") { proxy.into() } else { format!("http://{proxy}") };
    full.parse().ok().filter(|uri: &Uri| uri.host().is_some())
}

fn host(server: &Uri) -> &str {
    server.host().unwrap_or_default().trim_matches(['[', ']'])
}

/// Whether the server is on this machine. Such a server is never accessed through a proxy of the environment.
fn is_loopback(server: &Uri) -> bool {
    let host = host(server);
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Whether `NO_PROXY` contains the server: `*`, an address, a network (`10.0.0.0/8`), or a domain, which includes its
/// subdomains (with a leading dot, only these). All except networks can have a port.
fn excludes(list: &str, server: &Uri) -> bool {
    let name = host(server).to_ascii_lowercase();
    let address: Option<IpAddr> = name.parse().ok();
    let default = if server.scheme_str() == Some("http") { 80 } else { 443 };
    let port = server.port_u16().unwrap_or(default).to_string();
    list.split(',').map(|entry| entry.trim().to_ascii_lowercase()).any(|entry| {
        if entry == "*" {
            return true;
        }
        if let (Ok(network), Some(address)) = (entry.parse::<ipnet::IpNet>(), address) {
            return network.contains(&address);
        }
        let (entry, entry_port) = match entry.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
            _ => (entry.as_str(), None),
        };
        let entry = entry.trim_matches(['[', ']']);
        let host_matches = match (address, entry.parse::<IpAddr>()) {
            (Some(address), other) => other == Ok(address),
            (None, Ok(_)) => false,
            (None, Err(_)) => {
                let domain = entry.strip_prefix('*').unwrap_or(entry);
                let bare = domain.strip_prefix('.').unwrap_or(domain);
                let is_subdomain = name.strip_suffix(bare).is_some_and(|rest| rest.ends_with('.'));
                !bare.is_empty() && (is_subdomain || name == domain)
            }
        };
        host_matches && entry_port.is_none_or(|entry_port| entry_port == port)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy_for(
        explicit: Option<&str>,
        server: &str,
        variables: &[(&str, &str)],
    ) -> Option<String> {
        let read = |name: &str| {
            variables.iter().find(|(other, _)| *other == name).map(|(_, value)| value.to_string())
        };
        choose(explicit, &server.parse().unwrap(), read).unwrap().map(|uri| uri.to_string())
    }

    #[test]
    fn proxy_comes_from_the_cluster_or_the_environment() {
        let server = "https://k8s.example.com:6443";
        let set = [("HTTPS_PROXY", "proxy:3128"), ("NO_PROXY", "example.com")];
        assert_eq!(proxy_for(None, server, &[]), None);
        assert_eq!(proxy_for(None, server, &set[..1]).unwrap(), "http://proxy:3128/");
        assert_eq!(proxy_for(None, server, &set), None);
        assert_eq!(proxy_for(None, "http://k8s.example.com", &set[..1]), None, "another scheme");
        let explicit = Some("socks5://bastion:1080");
        assert_eq!(proxy_for(explicit, server, &set).unwrap(), "socks5://bastion:1080/");
        for loopback in ["https://127.0.0.1:6443", "https://localhost:6443", "https://[::1]:6443"] {
            assert_eq!(proxy_for(None, loopback, &set[..1]), None, "{loopback}");
            assert!(proxy_for(explicit, loopback, &set).is_some(), "{loopback}");
        }
    }

    #[test]
    fn no_proxy_means_the_same_as_for_kubectl() {
        let by_name = "https://api.k8s.example.com:6443";
        let by_address = "https://10.1.2.3:6443";
        for (list, server, excluded) in [
            ("*", by_name, true),
            ("localhost, k8s.example.com,", by_name, true),
            (".example.com", by_name, true),
            ("*.K8S.example.com", by_name, true),
            ("api.k8s.example.com", by_name, true),
            (".api.k8s.example.com", by_name, false),
            ("8s.example.com", by_name, false),
            ("example.com:6443", by_name, true),
            ("example.com:443", by_name, false),
            ("10.1.2.3", by_address, true),
            ("10.1.2.3:6443", by_address, true),
            ("10.1.2.3:443", by_address, false),
            ("10.0.0.0/8", by_address, true),
            ("0.0.0.0/0", by_address, true),
            ("10.1.2.0/30", by_address, true),
            ("10.1.2.4/30", by_address, false),
            ("10.0.0.0/33", by_address, false),
            (".3", by_address, false),
            ("fd00::/8", "https://[fd00::1]:6443", true),
            ("fd00::1", "https://[fd00::1]:6443", true),
            ("[fd00::1]:6443", "https://[fd00::1]:6443", true),
            ("fd00::/8", by_address, false),
            ("", by_name, false),
            (",", by_name, false),
        ] {
            assert_eq!(excludes(list, &server.parse().unwrap()), excluded, "{list}: {server}");
        }
    }
}
