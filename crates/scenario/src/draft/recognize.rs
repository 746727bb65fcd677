//! Guesses the parts of a system from names, images and ports: its groups, its databases, and where users connect.

use super::Component;
use crate::fault::NODE_KEYWORDS;

/// Components that are replicas of each other.
#[derive(Debug)]
pub(super) struct DraftGroup<'a> {
    pub name: String,
    pub components: Vec<&'a Component>,
    pub database: Option<Database>,
}

/// A database for which firedrill has a client.
#[derive(Debug)]
pub(super) struct Database {
    pub client: &'static str,
    pub port: u16,
    /// The options of the client, without the password.
    pub fields: Vec<(&'static str, String)>,
    pub password: Option<Password>,
}

#[derive(Debug, Clone)]
pub(super) enum Password {
    Text(String),
    /// The name of the variable that has it in the container.
    Elsewhere(&'static str),
}

/// The clients, each with its port and the words in the names of its images.
const DATABASES: [(&str, u16, &[&str]); 4] = [
    (
        "postgres",
        5432,
        &["postgres", "postgresql", "patroni", "spilo", "postgis", "timescaledb", "pgvector"],
    ),
    ("mysql", 3306, &["mysql", "mariadb", "percona"]),
    ("redis", 6379, &["redis", "valkey"]),
    ("etcd", 2379, &["etcd"]),
];
/// Words that show a tool or a proxy for a database, in an image or a command.
const TOOLS: &[&str] = &[
    "exporter",
    "commander",
    "sentinel",
    "haproxy",
    "nginx",
    "pgbouncer",
    "router",
    "backup",
    "sleep",
    "python",
    "python3",
];
const PROXIES: &[&str] =
    &["nginx", "haproxy", "traefik", "caddy", "envoy", "httpd", "lb", "proxy", "gateway"];
/// Servers that do not speak HTTP with users.
const BACKGROUND: &str =
    "kafka zookeeper mongo mongodb rabbitmq nats memcached mosquitto sentinel pgbouncer proxysql";
/// Servers for the operators. They speak HTTP.
const OPERATIONS: &str = "grafana prometheus alertmanager exporter adminer pgadmin pgadmin4 \
    phpmyadmin mailhog mailpit maildev kibana jaeger zipkin loki promtail tempo cadvisor \
    portainer watchtower commander flower otel opentelemetry dozzle ui express insight \
    redisinsight admin";
/// Proxies. If one is published, and is not where the clients connect, the load bypasses it.
const FRONTS: &str = "nginx haproxy traefik caddy envoy pgpool pgbouncer proxysql";
/// Words in the names of services that run once.
const JOBS: &str = "init initialize initializer initdb setup migrate migration migrations \
    migrator seed seeder bootstrap provision configure configurator create createbuckets install \
    installer import fixtures permissions chown certbot \
    collectstatic prestart createsuperuser composer wpcli";
/// Programs that end at once.
const SHORT_PROGRAMS: &[&str] = &["echo", "true", "exit", "chown", "chmod", "cp", "mkdir"];
/// Words that tell the members of one group apart.
const ROLES: &[&str] =
    &["primary", "master", "replica", "slave", "standby", "secondary", "leader", "follower"];
const ZONE_LABELS: &[&str] = &["zone", "dc", "datacenter", "az"];

fn has_word(text: &str, words: &[&str]) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric()).any(|word| words.contains(&word))
}

impl Component {
    /// The name of its image, without registry and tag.
    fn image_name(&self) -> &str {
        let name = self.image.rsplit('/').next().unwrap_or_default();
        name.split([':', '@']).next().unwrap_or_default()
    }

    fn is(&self, words: &[&str]) -> bool {
        has_word(self.image_name(), words) || has_word(&self.name, words)
    }

    fn is_one_of(&self, words: &str) -> bool {
        self.is(&Vec::from_iter(words.split(' ')))
    }

    /// Whether it seems to end by itself.
    pub(super) fn is_job(&self) -> bool {
        let is_named = has_word(&self.name, &Vec::from_iter(JOBS.split(' ')));
        let is_short =
            self.command.split(' ').next().is_some_and(|program| SHORT_PROGRAMS.contains(&program));
        let has_task =
            has_word(&self.command, &["migrate", "collectstatic", "install", "create", "upgrade"]);
        // A command may prepare a server, and then start it.
        let is_task = has_task && !self.command.contains(['&', ';']);
        let runs_once = self.restart == "no" && self.health_check.is_empty() && !self.is_database();
        self.ports.is_empty()
            && !["always", "unless-stopped"].contains(&self.restart.as_str())
            && !has_word(&self.name, &["worker", "consumer", "server"])
            && (is_named || is_short || is_task || runs_once)
    }

    /// The path that its health check requests at this port.
    pub(super) fn health_path(&self, port: u16) -> Option<&str> {
        let url = self.health_check.split([' ', '"', '\'', ';', ')']).find_map(|word| {
            word.strip_prefix("http://").or(word.starts_with("localhost:").then_some(word))
        })?;
        let (host, path) = url.split_at(url.find('/')?);
        let is_port =
            host.rsplit_once(':').map_or(Some(80), |(_, own)| own.parse().ok()) == Some(port);
        (is_port && !path.contains(['$', '{'])).then_some(path)
    }

    /// Its name without numbers and roles.
    fn stem(&self) -> String {
        let parts = self.name.split(['-', '_', '.']).map(|p| p.trim_end_matches(char::is_numeric));
        parts.filter(|part| !part.is_empty() && !ROLES.contains(part)).collect::<Vec<_>>().join("-")
    }

    /// The first of these variables that it has.
    fn variable(&self, names: &[&'static str]) -> Option<(&'static str, Option<String>)> {
        names.iter().find_map(|name| Some((*name, self.env.get(*name)?.clone())))
    }

    /// The argument after an option of its command.
    fn option(&self, name: &str) -> Option<&str> {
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

    /// Whether it runs a database server, by its image and its command.
    fn is_database(&self) -> bool {
        DATABASES.iter().any(|(.., words)| has_word(self.image_name(), words))
            && !has_word(self.image_name(), TOOLS)
            && !has_word(&self.command, TOOLS)
    }

    fn database(&self) -> Option<Database> {
        let (client, port, _) =
            DATABASES.into_iter().find(|(.., w)| has_word(self.image_name(), w))?;
        let variable = self.variable(&["PGPORT", "MYSQL_TCP_PORT"]).and_then(|(_, value)| value);
        let option = self.option("--port").or(self.option("-p")).map(String::from);
        let port = option.or(variable).and_then(|port| port.parse().ok()).unwrap_or(port);
        let is_other = !self.ports.is_empty() && !self.ports.contains(&port);
        if is_other || !self.is_database() {
            return None;
        }
        let field = |field, names| Some((field, self.variable(names)?.1?));
        let (fields, passwords): (_, &[_]) = match client {
            "postgres" => (
                [
                    field("user", &["POSTGRES_USER", "POSTGRESQL_USERNAME"]),
                    field("database", &["POSTGRES_DB", "POSTGRESQL_DATABASE"]),
                ],
                &["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD", "PATRONI_SUPERUSER_PASSWORD"],
            ),
            "mysql" if self.env.keys().any(|name| name.ends_with("_RANDOM_ROOT_PASSWORD")) => (
                [
                    field("user", &["MYSQL_USER", "MARIADB_USER"]),
                    field("database", &["MYSQL_DATABASE", "MARIADB_DATABASE"]),
                ],
                &["MYSQL_PASSWORD", "MARIADB_PASSWORD"],
            ),
            "mysql" => ([None, None], &["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"]),
            "redis" => ([None, None], &["REDIS_PASSWORD", "VALKEY_PASSWORD"]),
            _ => ([None, None], &[]),
        };
        let password = match (self.variable(passwords), self.option("--requirepass")) {
            (_, Some(text)) if !text.starts_with('$') => Some(Password::Text(text.into())),
            (Some((_, Some(text))), _) => (!text.is_empty()).then_some(Password::Text(text)),
            (Some((name, None)), _) => Some(Password::Elsewhere(name)),
            (None, _) => {
                let is_in_file = |name: &&str| self.env.contains_key(&format!("{name}_FILE"));
                passwords.iter().copied().find(is_in_file).map(Password::Elsewhere)
            }
        };
        Some(Database { client, port, fields: fields.into_iter().flatten().collect(), password })
    }
}

/// How much the loss of a group matters, the most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Importance {
    /// The users connect to it.
    Entry,
    /// It has data.
    Store,
    /// Others can call it, or it has replicas.
    Server,
    Worker,
    /// It serves the operators, may be a job, or gets none of the load.
    Tool,
}

impl DraftGroup<'_> {
    pub fn importance(&self, entry: &DraftGroup) -> Importance {
        let any = |is_so: fn(&Component) -> bool| self.components.iter().any(|one| is_so(one));
        if self.name == entry.name {
            Importance::Entry
        } else if any(|one| one.is_one_of(OPERATIONS) || one.is_published && one.is_one_of(FRONTS))
        {
            Importance::Tool
        } else if any(|one| one.is_database() || one.is_one_of(BACKGROUND)) {
            Importance::Store
        } else if self.components.len() > 1 || any(|one| !one.ports.is_empty() || one.replicas > 1)
        {
            Importance::Server
        } else if any(|one| one.restart == "on-failure" && one.health_check.is_empty()) {
            Importance::Tool
        } else {
            Importance::Worker
        }
    }

    /// Whether it is a database with several members.
    pub fn is_cluster(&self) -> bool {
        self.database.is_some() && self.components.iter().map(|c| c.replicas).sum::<u32>() > 1
    }
}

/// With `may_merge`, components form one group if they have the same image, and names such as `pg1` and `pg2`, or
/// `db-primary` and `db-replica`.
pub(super) fn groups(all: &[Component], may_merge: bool) -> Vec<DraftGroup<'_>> {
    let mut groups: Vec<DraftGroup> = vec![];
    for component in all {
        let (stem, database) = (component.stem(), component.database());
        let client = database.as_ref().map(|database| database.client);
        let name = if stem.is_empty() { client.unwrap_or("nodes").into() } else { stem.clone() };
        let is_like = |other: &Component| other.stem() == stem && other.image == component.image;
        let is_taken = NODE_KEYWORDS.contains(&name.as_str())
            || all.iter().any(|other| other.name == name && !is_like(other));
        let is_sibling = |group: &DraftGroup| {
            group.components.iter().all(|other| is_like(other))
                && group.database.as_ref().map(|database| database.client) == client
        };
        let is_free = !groups.iter().any(|group| group.name == name && !is_sibling(group));
        match groups.iter_mut().find(|group| may_merge && !is_taken && is_free && is_sibling(group))
        {
            Some(group) => {
                group.name = name;
                group.components.push(component);
                // Often only the primary has the variables for the login.
                if database.as_ref().is_some_and(|database| database.password.is_some()) {
                    group.database = database;
                }
            }
            None => {
                let name = component.name.clone();
                groups.push(DraftGroup { name, components: vec![component], database });
            }
        }
    }
    groups
}

/// The group to which users most likely send HTTP requests, with its port.
pub(super) fn entry_point<'a>(groups: &'a [DraftGroup]) -> Option<(&'a DraftGroup<'a>, u16)> {
    let is_other_protocol = |port: &u16| {
        [22, 443, 5005, 6432, 8443, 9229].contains(port) || DATABASES.iter().any(|d| d.1 == *port)
    };
    let candidates = groups.iter().filter(|group| group.database.is_none()).filter_map(|group| {
        let component = group
            .components
            .first()
            .filter(|component| !component.is_one_of(BACKGROUND) && !component.is_database())?;
        // A project without anything else may be the monitoring itself.
        let is_tool = component.is_one_of(OPERATIONS);
        if is_tool && groups.iter().any(|group| group.database.is_some()) {
            return None;
        }
        let is_side = component.is(&["keycloak", "minio", "elasticsearch", "cadvisor", "exporter"]);
        let ports = || component.ports.iter().copied().filter(|port| !is_other_protocol(port));
        let usual = [80, 8080, 8000, 3000].into_iter().find(|port| component.ports.contains(port));
        let is_web_server = has_word(component.image_name(), &["nginx", "httpd", "caddy"]);
        let default = (component.ports.is_empty() && is_web_server).then_some(80);
        let port = usual.or(ports().next()).or(default)?;
        Some((
            (!is_tool, !is_side, component.is_published, component.is(PROXIES), usual.is_some()),
            group,
            port,
        ))
    });
    candidates.rev().max_by_key(|(rank, ..)| *rank).map(|(_, group, port)| (group, port))
}

/// The host for which Traefik routes requests, by the first rule in the labels.
pub(super) fn routed_host<'a>(all: &'a [Component], entry: &DraftGroup) -> Option<&'a str> {
    let services = all.iter().filter(|one| !one.is(&["traefik"]) && !one.is_one_of(OPERATIONS));
    let host = services
        .flat_map(|one| one.labels.values())
        .find_map(|rule| rule.split_once("Host(`")?.1.split_once('`'));
    host.map(|(host, _)| host).filter(|_| entry.components.iter().any(|one| one.is(&["traefik"])))
}

/// The label that names the zones, such as `dc` or `com.example.zone`.
pub(super) fn zone_label(all: &[Component]) -> Option<&String> {
    let is_zone =
        |label: &&String| label.rsplit(['.', '/']).next().is_some_and(|l| ZONE_LABELS.contains(&l));
    all.iter().flat_map(|component| component.labels.keys()).find(is_zone)
}
