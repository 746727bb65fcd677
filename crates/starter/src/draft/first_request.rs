//! Guesses a path that the users' service answers. Many APIs have nothing at `/`.

use super::Component;
use super::evidence::PROXIES;
use super::recognize::DraftGroup;

/// A path, and where it comes from.
pub(super) struct Guess {
    pub path: String,
    /// The end of the sentence "this path is a guess, ...".
    pub source: &'static str,
}

/// A location of nginx that forwards requests.
struct Location<'a> {
    prefix: &'a str,
    /// Whether the server behind it gets the path without the prefix.
    strips_prefix: bool,
}

/// Returns the best path for this port of the entry.
pub(super) fn guess(entry: &DraftGroup, port: u16, all: &[DraftGroup]) -> Guess {
    let found = entry.components.first().and_then(|server| {
        if let Some(path) = server.health_path(port) {
            return Some(Guess { path: path.into(), source: "from the health check" });
        }
        if server.is(PROXIES) { through_proxy(server, all) } else { None }
    });
    found.unwrap_or(Guess { path: "/".into(), source: "because nothing names one" })
}

fn through_proxy(proxy: &Component, all: &[DraftGroup]) -> Option<Guess> {
    let source = "from the proxy's file";
    if let Some(path) = proxy.proxy_configuration().find_map(|text| checked_path(text)) {
        return Some(Guess { path: path.into(), source });
    }
    let locations: Vec<Location> =
        proxy.proxy_configuration().flat_map(|text| forwarding_locations(text)).collect();
    let servers = all.iter().flat_map(|group| &group.components).filter(|one| proxy.calls(one));
    for server in servers.filter(|server| !server.is_for_operators()) {
        let health_path = server.ports.iter().find_map(|port| server.health_path(*port));
        if let Some(path) = health_path.and_then(|path| public_path(path, &locations)) {
            return Some(Guess { path, source: "from the health check of a server behind it" });
        }
    }
    let shortest = locations.iter().min_by_key(|location| location.prefix.len())?;
    Some(Guess { path: shortest.prefix.into(), source })
}

/// The path with which HAProxy or Caddy checks its servers.
fn checked_path(configuration: &str) -> Option<&str> {
    let directives = ["option httpchk", "http-check send", "health_uri"];
    configuration
        .lines()
        .filter(|line| directives.iter().any(|directive| line.trim_start().starts_with(directive)))
        .find_map(|line| line.split_whitespace().find(|word| is_plain_path(word)))
}

fn is_plain_path(text: &str) -> bool {
    text.starts_with('/') && !text.contains(['$', '{', '}', '*'])
}

fn forwarding_locations(configuration: &str) -> Vec<Location<'_>> {
    let mut locations = vec![];
    for block in configuration.split("location ").skip(1) {
        let Some((head, body)) = block.split_once('{') else { continue };
        let prefix = head.trim_start_matches("^~").trim();
        let body = until_end_of_block(body);
        if is_plain_path(prefix)
            && let Some((_, rest)) = body.split_once("_pass")
        {
            let strips_prefix = rest.split(';').next().is_some_and(|url| url.ends_with('/'));
            locations.push(Location { prefix, strips_prefix });
        }
    }
    locations
}

/// The text before the brace that closes the current block. A block may contain others, such as `if`.
fn until_end_of_block(text: &str) -> &str {
    let mut depth = 0;
    for (position, character) in text.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 0 => return &text[..position],
            '}' => depth -= 1,
            _ => {}
        }
    }
    text
}

/// The path at the proxy that leads to this path of a server. Without known locations, it is the same.
fn public_path(path: &str, locations: &[Location]) -> Option<String> {
    let is_forwarded = |one: &Location| !one.strips_prefix && path.starts_with(one.prefix);
    if locations.is_empty() || locations.iter().any(is_forwarded) {
        return Some(path.into());
    }
    let location = locations.iter().find(|location| location.strips_prefix)?;
    Some(format!("{}{path}", location.prefix.trim_end_matches('/')))
}
