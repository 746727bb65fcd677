//! Finds host names, addresses and ports in texts of any format: URLs, command lines, configuration files. Pure.

use std::ops::Range;

/// How the keys of a host and of a port end: `DB_HOST` and `DB_PORT`, `-h` and `-p`.
const HOST_KEYS: [&str; 6] = ["hostname", "host", "address", "addr", "ip", "-h"];
const PORT_KEYS: [&str; 2] = ["port", "-p"];

/// A word that may be a host, with a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mention<'a> {
    pub host: &'a str,
    pub port: u16,
    /// The bytes of `:PORT`, which are empty in a URL with the default port. `None`: the port is a separate word.
    pub suffix: Option<Range<usize>>,
    /// The offset of the host.
    pub start: usize,
}

/// Splits a text into names and numbers, each with its offset. An IPv6 address must be in brackets.
pub(crate) fn tokens(text: &str) -> Vec<(usize, &str)> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let mut tokens = vec![];
    let mut offset = 0;
    while let Some(skipped) = text[offset..].find(|c| is_part(c) || c == '[') {
        let start = offset + skipped;
        let rest = &text[start..];
        let length = match rest.strip_prefix('[') {
            Some(inner) => match inner.find(|c: char| !c.is_ascii_hexdigit() && c != ':') {
                Some(end) if inner[end..].starts_with(']') && inner[..end].contains(':') => end + 2,
                _ => 1,
            },
            None => rest.find(|c| !is_part(c)).unwrap_or(rest.len()),
        };
        offset = start + length;
        tokens.extend(Some((start, &rest[..length])).filter(|(_, token)| *token != "["));
    }
    tokens
}

/// Returns the key without its ending, if it has one of these.
fn stem(key: &str, endings: &[&str]) -> Option<String> {
    let key = key.to_ascii_lowercase();
    endings.iter().find_map(|ending| key.strip_suffix(ending)).map(String::from)
}

/// Returns the ports that follow a key such as `DB_PORT` or `-p`, each with the rest of its key.
pub(crate) fn keyed_ports(text: &str) -> Vec<(String, u16)> {
    let tokens = tokens(text);
    let port = |(key, value): (&(usize, &str), &(usize, &str))| {
        let port = value.1.parse().ok()?;
        Some((stem(key.1, &PORT_KEYS)?, port))
    };
    tokens.iter().zip(tokens.iter().skip(1)).filter_map(port).collect()
}

/// Returns each `HOST:PORT` and `HOST PORT`, each host of an HTTP URL, and each host whose key matches that of a port.
pub(crate) fn mentions(text: &str) -> Vec<Mention<'_>> {
    let tokens = tokens(text);
    let keyed = keyed_ports(text);
    let mut found = vec![];
    for (index, &(start, host)) in tokens.iter().enumerate() {
        let end = start + host.len();
        let mention = |port, suffix| Mention { host, port, suffix, start };
        let next = tokens.get(index + 1).and_then(|&(offset, token)| {
            Some((&text[end..offset], token.parse::<u16>().ok()?, offset + token.len()))
        });
        match (next, default_port(&text[..start])) {
            (Some((":", port, port_end)), _) => found.push(mention(port, Some(end..port_end))),
            (_, Some(port)) => found.push(mention(port, Some(end..end))),
            (Some((gap, port, _)), _) if gap.trim_matches([' ', '\t']).is_empty() => {
                found.push(mention(port, None));
            }
            _ => {
                let key =
                    index.checked_sub(1).and_then(|before| stem(tokens[before].1, &HOST_KEYS));
                let ports = keyed.iter().filter(|(stem, _)| Some(stem) == key.as_ref());
                found.extend(ports.map(|(_, port)| mention(*port, None)));
            }
        }
    }
    found
}

/// Returns the default port of an HTTP URL whose host comes after this text.
fn default_port(before: &str) -> Option<u16> {
    let before = match before.strip_suffix('@') {
        Some(login) => &login[..=login.rfind('/')?],
        None => before,
    };
    let ports = [("http://", 80), ("https://", 443)];
    ports.into_iter().find(|(scheme, _)| before.ends_with(scheme)).map(|(_, port)| port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_belongs_to_its_host_in_common_formats() {
        for (text, host, expected) in [
            ("URL=redis://10.0.0.1:6379/0", "10.0.0.1", vec![6379]),
            ("sentinel monitor main 10.0.0.1 22611 1", "10.0.0.1", vec![22611]),
            ("targets: [gw:9100, \"gw:9200\"]", "gw", vec![9100, 9200]),
            ("http://[fd00::1]:81/ü", "[fd00::1]", vec![81]),
            ("https://user:word@gw/cart", "gw", vec![443]),
            ("DB_HOST=gw\nWEB_PORT=80\nDB_PORT=5432", "gw", vec![5432]),
            ("psql -h gw -p 5432", "gw", vec![5432]),
            ("DEBUG_HOST=gw\nDB_PORT=5432", "gw", vec![]),
        ] {
            let found = mentions(text).into_iter().filter(|mention| mention.host == host);
            assert_eq!(found.map(|mention| mention.port).collect::<Vec<_>>(), expected, "{text}");
        }
    }
}
