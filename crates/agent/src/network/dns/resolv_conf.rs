//! Reads the node's resolvers from resolv.conf(5), which the agent's container shares with the node.

use std::io;
use std::net::{IpAddr, Ipv4Addr};

use crate::error::DnsError;
use firedrill_core::condition::{Dns, NamePattern};

const PATH: &str = "/etc/resolv.conf";
/// The highest value that C libraries accept.
const NDOTS_MAX: usize = 15;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResolvConf {
    /// Resolvers in query order; never empty.
    pub(super) nameservers: Vec<IpAddr>,
    /// Domains that are appended to a short name.
    search: Vec<String>,
    /// A name with at least this many dots is first tried as is.
    ndots: usize,
}

impl ResolvConf {
    /// Reads the file. If it does not exist, processes use the resolver on localhost.
    pub(super) fn read() -> Result<ResolvConf, DnsError> {
        match std::fs::read_to_string(PATH) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                Err(DnsError::ReadConfig { path: PATH, cause })
            }
            text => ResolvConf::parse(&text.unwrap_or_default()),
        }
    }

    fn parse(text: &str) -> Result<ResolvConf, DnsError> {
        let mut conf = ResolvConf { nameservers: vec![], search: vec![], ndots: 1 };
        for line in text.lines().filter(|line| !line.starts_with(['#', ';'])) {
            let mut fields = line.split_whitespace();
            match (fields.next(), fields) {
                (Some("nameserver"), mut fields) => {
                    let address = fields.next().unwrap_or_default();
                    let address: IpAddr = address.parse().map_err(|_| {
                        DnsError::UnsupportedResolver { path: PATH, address: address.into() }
                    })?;
                    let address = address.to_canonical();
                    if !conf.nameservers.contains(&address) {
                        conf.nameservers.push(address);
                    }
                }
                // The last `search` or `domain` line wins.
                (Some("search" | "domain"), fields) => {
                    let domains = fields.map(|domain| domain.trim_end_matches('.'));
                    let domains = domains.filter(|domain| !domain.is_empty());
                    conf.search = domains.map(str::to_string).collect();
                }
                (Some("options"), fields) => {
                    for ndots in
                        fields.filter_map(|field| field.strip_prefix("ndots:")?.parse().ok())
                    {
                        conf.ndots = NDOTS_MAX.min(ndots);
                    }
                }
                _ => {}
            }
        }
        if conf.nameservers.is_empty() {
            conf.nameservers.push(Ipv4Addr::LOCALHOST.into());
        }
        Ok(conf)
    }

    /// Adds the fully qualified forms of the affected names. A process that looks up `db` queries `db.example.com`
    /// first if `example.com` is a search domain.
    pub(super) fn with_search_domains(&self, mut dns: Dns) -> Dns {
        let original: Vec<_> =
            dns.names.iter().map(|(name, resolution)| (name.clone(), *resolution)).collect();
        for (name, resolution) in original.iter().filter(|(name, _)| *name != NamePattern::all()) {
            for domain in &self.search {
                let full = format!("{}.{domain}", name.as_str()).to_ascii_lowercase();
                // Skip names over the length limit: no process can query them.
                if let Ok(full) = full.parse() {
                    let fault = dns.names.entry(full).or_insert(*resolution);
                    *fault = (*resolution).max(*fault);
                }
            }
        }
        dns
    }

    /// Returns the fully qualified names to try for `name`, in order. A name that ends with a dot is already fully
    /// qualified.
    pub(super) fn candidates(&self, name: &str) -> Vec<String> {
        if let Some(full) = name.strip_suffix('.') {
            return vec![full.into()];
        }
        let mut names: Vec<String> =
            self.search.iter().map(|domain| format!("{name}.{domain}")).collect();
        let dots = name.matches('.').count();
        names.insert(if dots >= self.ndots { 0 } else { names.len() }, name.into());
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::condition::Resolution;

    #[test]
    fn file_gives_resolvers_and_search_domains() {
        let text = "# a comment\n; nameserver 9.9.9.9\nnameserver 10.0.0.2\n\
                    domain old.example\nsearch a.example b.example.\n\
                    nameserver  fd00::2 # another\nnameserver ::ffff:10.0.0.2\n\
                    options edns0 ndots:2 trust-ad\nsortlist 1.2.3.4\n\n";
        let conf = ResolvConf::parse(text).unwrap();
        let addresses: Vec<String> = conf.nameservers.iter().map(IpAddr::to_string).collect();
        assert_eq!(addresses, ["10.0.0.2", "fd00::2"]);
        assert_eq!(conf.candidates("db"), ["db.a.example", "db.b.example", "db"]);
        assert_eq!(conf.candidates("a.b.c"), ["a.b.c", "a.b.c.a.example", "a.b.c.b.example"]);
        assert_eq!(conf.candidates("db."), ["db"]);
        let names = ["db", "*.x", "*"].map(|name| (name.parse().unwrap(), Resolution::Error));
        let expanded = conf.with_search_domains(Dns { names: names.into() });
        let all: Vec<&str> = expanded.names.keys().map(NamePattern::as_str).collect();
        let x = ["*", "*.x", "*.x.a.example", "*.x.b.example"];
        assert_eq!(all, [&x[..], &["db", "db.a.example", "db.b.example"]].concat());
    }

    #[test]
    fn empty_file_means_localhost() {
        let conf = ResolvConf::parse("").unwrap();
        assert_eq!(conf.nameservers, [IpAddr::from([127, 0, 0, 1])]);
        assert_eq!(conf.candidates("db"), ["db"]);
    }

    #[test]
    fn unsupported_address_is_named_in_the_error() {
        for line in ["nameserver fe80::1%eth0", "nameserver", "nameserver dns.example"] {
            let error = ResolvConf::parse(line).unwrap_err().to_string();
            assert!(error.contains(line), "{error}");
        }
    }
}
