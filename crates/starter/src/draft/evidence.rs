//! What the settings of a component show: its program, its ports, and the components that it calls.

use super::Component;
use firedrill_core::secret::scrub;

/// The usual ports of HTTP, the most likely first.
pub(super) const HTTP_PORTS: [u16; 5] = [80, 8080, 8000, 3000, 5000];
/// Web servers and proxies. Their configuration files name the servers behind them.
pub(super) const PROXIES: &str =
    "nginx openresty haproxy traefik caddy envoy kong varnish httpd lb proxy gateway";
/// Texts in those files.
const PROXY_DIRECTIVES: [&str; 8] = [
    "backend ",
    "location ",
    "upstream ",
    "reverse_proxy",
    "file_server",
    "bind ",
    "ProxyPass",
    "socket_address",
];
/// Parts of the names of variables whose values may be hosts without a port.
const HOST_VARIABLES: [&str; 9] =
    ["HOST", "ADDR", "SERVER", "URL", "URI", "DSN", "NODES", "ENDPOINT", "CONNECTION"];
/// Words that precede the program in a command.
const WRAPPERS: &str = "sh bash ash exec env tini dumb-init docker-entrypoint.sh";

/// Whether a text has one of these words, which spaces separate.
pub(super) fn has_word(text: &str, words: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric()).any(|word| is_listed(word, words))
}

pub(super) fn is_listed(word: &str, words: &str) -> bool {
    words.split_whitespace().any(|other| other == word)
}

/// The words of a command, without quotes and folders.
pub(super) fn words(command: &str) -> impl Iterator<Item = &str> {
    command.split_whitespace().filter_map(|word| word.trim_matches(['"', '\'']).rsplit('/').next())
}

/// The name of a host in a text.
#[derive(Debug, Clone, Copy)]
pub(super) struct Address<'a> {
    /// The scheme of its URL, such as `postgresql+asyncpg`. Empty if it is in none.
    pub scheme: &'a str,
    pub port: Option<u16>,
}

/// Finds a host in a text, also as a part of a longer name such as `pg-0.pg`.
fn addresses<'a>(text: &'a str, host: &'a str) -> impl Iterator<Item = Address<'a>> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    text.match_indices(host).filter_map(move |(start, _)| {
        let (before, after) = (&text[..start], &text[start + host.len()..]);
        let is_path = before.ends_with('/') && !before.ends_with("//");
        let is_login = after.split([' ', '/', ',']).next().is_some_and(|rest| rest.contains('@'));
        let is_part = before.ends_with(is_name) || after.starts_with(is_name);
        if is_part || is_path || is_login || after.starts_with("://") {
            return None;
        }
        let port = after.trim_start_matches(|c| is_name(c) || c == '.').strip_prefix(':');
        let port = port.and_then(|rest| rest.split(|c| !is_name(c)).next()?.parse().ok());
        let url = before.rsplit(char::is_whitespace).next()?.rsplit_once("://");
        let scheme = url.and_then(|(start, _)| start.rsplit(['=', '"', '\'', ',']).next());
        Some(Address { scheme: scheme.unwrap_or_default(), port })
    })
}

/// Gives the components that declare no port the one at which they seem to listen.
pub(super) fn with_ports(all: &[Component]) -> Vec<Component> {
    let complete = |one: &Component| {
        let mut called = all.iter().flat_map(|other| other.addresses_of(one));
        let found = one.listening_port().or_else(|| called.find_map(|address| address.port));
        let found = found.or_else(|| Some(one.broker()?.port()));
        let ports = if one.ports.is_empty() {
            found.into_iter().collect::<Vec<_>>()
        } else {
            one.ports.clone()
        };
        Component { ports, ..one.clone() }
    };
    all.iter().map(complete).collect()
}

impl Component {
    /// The name of its image, without registry and tag.
    pub(super) fn image_name(&self) -> &str {
        let name = self.image.rsplit('/').next().unwrap_or_default();
        name.split([':', '@']).next().unwrap_or_default()
    }

    /// The last program of its command. `None`: it runs that of its image.
    pub(super) fn program(&self) -> Option<&str> {
        let last = self.command.rsplit(['&', ';', '\n']).find(|part| !part.trim().is_empty())?;
        let is_wrapper = |word: &&str| is_listed(word, WRAPPERS) || is_listed(word, "-c -ec --");
        words(last).find(|word| !is_wrapper(word)).filter(|word| !word.starts_with('-'))
    }

    /// Whether its name, its program or its image has one of these words.
    pub(super) fn is(&self, words: &str) -> bool {
        let names = [&self.name, self.program().unwrap_or_default(), self.image_name()];
        names.iter().any(|name| has_word(name, words))
    }

    /// The port and the path that the component's health check requests.
    fn health_request(&self) -> Option<(u16, &str)> {
        self.health_check.split([' ', '"', '\'', ';', ')']).find_map(|word| {
            let url = word.strip_prefix("http://").unwrap_or(word);
            let (address, path) = url.split_at(url.find('/').unwrap_or(url.len()));
            let (host, port) = address.rsplit_once(':').unwrap_or((address, "80"));
            let is_own = is_listed(host, "localhost 127.0.0.1 0.0.0.0 [::1]") || host == self.name;
            let is_bare_host = word == host;
            if !is_own || is_bare_host {
                return None;
            }
            Some((port.parse().ok()?, path))
        })
    }

    /// The path that its health check requests at this port, unless that has a variable or a secret.
    pub(super) fn health_path(&self, port: u16) -> Option<&str> {
        let (own, path) = self.health_request()?;
        let is_plain = !path.contains(['$', '{']) && scrub(path) == path;
        (own == port && !path.is_empty() && is_plain).then_some(path)
    }

    fn listening_port(&self) -> Option<u16> {
        let bound = addresses(&self.command, "0.0.0.0").find_map(|address| address.port);
        let option = || self.option("--port").or(self.option("-port"))?.parse().ok();
        bound.or_else(option).or_else(|| Some(self.health_request()?.0))
    }

    /// The first of these variables that it has.
    pub(super) fn variable(
        &self,
        names: &[&'static str],
    ) -> Option<(&'static str, Option<String>)> {
        names.iter().find_map(|name| Some((*name, self.env.get(*name)?.clone())))
    }

    /// The value of a variable, also from a Secret.
    pub(super) fn value(&self, variable: &str) -> Option<&String> {
        match self.secret_variables.get(variable) {
            Some(key) => self.secrets.get(key),
            None => self.env.get(variable)?.as_ref(),
        }
    }

    /// Whether a text has its name as that of a host.
    pub(super) fn is_host_in(&self, text: &str) -> bool {
        self.host_names().any(|host| addresses(text, host).next().is_some())
    }

    /// The argument after an option of its command.
    pub(super) fn option(&self, name: &str) -> Option<&str> {
        let mut words = self.command.split_whitespace();
        let value = loop {
            match words.next()?.strip_prefix(name) {
                Some("") => break words.next()?,
                Some(rest) if rest.starts_with('=') => break &rest[1..],
                _ => {}
            }
        };
        Some(value.trim_matches(['"', '\'']))
    }

    /// The configuration files of a web server or a proxy. Other services often mount the whole project.
    pub(super) fn proxy_configuration(&self) -> impl Iterator<Item = &String> {
        let files: &[String] = if self.is(PROXIES) { &self.configuration } else { &[] };
        files
            .iter()
            .filter(|text| PROXY_DIRECTIVES.iter().any(|directive| text.contains(directive)))
    }

    /// The addresses of `other` in this component's command, variables and configuration.
    pub(super) fn addresses_of<'a>(&'a self, other: &'a Component) -> Vec<Address<'a>> {
        if self.name == other.name {
            return vec![];
        }
        let variables = self.env.keys().filter_map(|name| {
            let is_host = HOST_VARIABLES.iter().any(|part| name.to_uppercase().contains(part));
            Some((self.value(name)?, is_host))
        });
        let files = self.proxy_configuration().chain(self.secrets.values());
        let files = files.map(|text| (text, false));
        let texts = variables.chain(files).chain([(&self.command, true)]);
        let found = texts.flat_map(|(text, takes_plain_name)| {
            let all = other.host_names().flat_map(|host| addresses(text, host));
            all.filter(move |at| takes_plain_name || at.port.is_some() || !at.scheme.is_empty())
        });
        found.collect()
    }

    fn host_names(&self) -> impl Iterator<Item = &str> {
        let services = self.services.iter().filter_map(|(name, _)| name.split(':').next());
        self.aliases.iter().chain([&self.name]).map(String::as_str).chain(services)
    }

    /// Whether it has the address of another component, or gets it from that one's labels.
    pub(super) fn has_address_of(&self, other: &Component) -> bool {
        let is_routed = other.labels.keys().any(|label| label.starts_with("traefik."));
        is_routed && self.is("traefik") || !self.addresses_of(other).is_empty()
    }

    /// Whether it seems to use another component.
    pub fn calls(&self, other: &Component) -> bool {
        self.depends_on.contains(&other.name) || self.has_address_of(other)
    }
}
