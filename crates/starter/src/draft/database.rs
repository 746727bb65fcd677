//! Recognizes a database server and its login. Its program, health check, ports and callers count before its image.

use super::Component;
use super::evidence::{has_word, is_listed, words};
use super::login::Password;

/// A database for which firedrill has a client.
#[derive(Debug)]
pub(super) struct Database {
    pub client: &'static str,
    pub port: u16,
    /// The options of the client, without the password.
    pub fields: Vec<(&'static str, String)>,
    pub password: Option<Password>,
}

/// The signs of one kind of database.
struct Kind {
    client: &'static str,
    /// The port of clients, and then others that such a server may have.
    ports: &'static [u16],
    programs: &'static [&'static str],
    /// The programs of health checks.
    checks: &'static [&'static str],
    /// Words in the names of images, and in the schemes of URLs.
    names: &'static str,
}

impl Kind {
    /// The first kind that shows this sign.
    fn find(sign: impl Fn(&Kind) -> bool) -> Option<&'static Kind> {
        KINDS.iter().find(|kind| sign(kind))
    }

    /// Whether the words of a health check name one of its programs.
    fn has_check(&self, check: &[&str]) -> bool {
        check.iter().any(|word| self.checks.contains(word))
    }
}

const KINDS: [Kind; 4] = [
    Kind {
        client: "postgres",
        ports: &[5432, 8008],
        programs: &["postgres", "patroni"],
        checks: &["pg_isready", "psql"],
        names: "postgres postgresql patroni spilo postgis timescaledb pgvector",
    },
    Kind {
        client: "mysql",
        ports: &[3306, 33060, 4567],
        programs: &["mysqld", "mariadbd", "mysqld_safe"],
        checks: &["mysqladmin", "mariadb-admin", "mysql", "mariadb"],
        names: "mysql mariadb percona",
    },
    Kind {
        client: "redis",
        ports: &[6379, 16379],
        programs: &["redis-server", "valkey-server", "keydb-server"],
        checks: &["redis-cli", "valkey-cli", "keydb-cli"],
        names: "redis valkey keydb",
    },
    Kind {
        client: "etcd",
        ports: &[2379, 2380],
        programs: &["etcd"],
        checks: &["etcdctl"],
        names: "etcd",
    },
];
/// Databases for which firedrill has no client.
pub(super) const OTHER_DATABASES: &str =
    "mongo mongod mongodb cassandra scylla couchdb cockroach mssql clickhouse";
/// Tools and proxies for databases. They may have the image, the port and the health check of one.
const TOOLS: &str = "exporter commander sentinel haproxy nginx pgbouncer pgpool pgcat proxysql \
    proxy router backup";
/// Words in the names of programs that are no database servers.
const OTHER_PROGRAMS: &str = "python python3 py js npm ruby bundle java php \
    gunicorn uvicorn flask celery sleep tail psql cli dump";

/// The variables for the login in the official image, and in those of Bitnami, Patroni and Spilo.
const POSTGRES_USERS: &[&str] =
    &["POSTGRES_USER", "POSTGRESQL_USERNAME", "PATRONI_SUPERUSER_USERNAME", "PGUSER_SUPERUSER"];
const POSTGRES_PASSWORDS: &[&str] = &[
    "POSTGRES_PASSWORD",
    "POSTGRESQL_PASSWORD",
    "PATRONI_SUPERUSER_PASSWORD",
    "PGPASSWORD_SUPERUSER",
    "PGPASSWORD",
];

/// Whether a program is known to be no server of data. The script `start-node.sh` is not Node.js.
pub(super) fn is_other_program(program: &str) -> bool {
    has_word(program, OTHER_PROGRAMS) || is_listed(program, "node nodejs")
}

/// Whether clients of a database use this port.
pub(super) fn is_database_port(port: u16) -> bool {
    KINDS.iter().any(|kind| kind.ports[0] == port)
}

impl Component {
    /// Whether it is a proxy or a tool for a database.
    pub(super) fn is_database_tool(&self) -> bool {
        // A StatefulSet of Redis with Sentinel in each pod is often named after both.
        let is_redis = is_listed(self.image_name(), "redis valkey") && self.ports.contains(&6379);
        self.is(TOOLS) && !(is_redis && self.is("sentinel"))
            || words(&self.command).any(|word| word == "--sentinel")
    }

    /// Whether it runs the image of a database as it is, whatever its port.
    pub(super) fn has_database_image(&self) -> bool {
        self.program().is_none() && KINDS.iter().any(|k| is_listed(self.image_name(), k.names))
    }

    /// The port that its command or one of its variables sets.
    fn stated_port(&self) -> Option<u16> {
        if let Some(port) = self.option("--port").or(self.option("-p")) {
            return port.parse().ok();
        }
        let (_, value) = self.variable(&["PGPORT", "MYSQL_TCP_PORT"])?;
        value?.parse().ok()
    }

    /// The words of its health check. Empty if the check names a component that it calls, and so tests that one.
    fn self_check_words(&self, all: &[Component]) -> Vec<&str> {
        let check: Vec<&str> = words(&self.health_check).collect();
        let checks_other =
            all.iter().any(|other| self.calls(other) && check.contains(&other.name.as_str()));
        if checks_other { vec![] } else { check }
    }

    /// Its kind and its port for clients, if it is a database server.
    fn database_kind(&self, all: &[Component]) -> Option<(&'static Kind, u16)> {
        let program = self.program().unwrap_or_default();
        if self.is_database_tool() || is_other_program(program) {
            return None;
        }
        let stated_port = self.stated_port();
        let check = self.self_check_words(all);
        let addresses: Vec<_> = all.iter().flat_map(|other| other.addresses_of(self)).collect();
        let address_as = |kind: &Kind| addresses.iter().find(|at| has_word(at.scheme, kind.names));
        let has_only_its_ports = |kind: &Kind| {
            self.ports.iter().all(|port| kind.ports.contains(port) || Some(*port) == stated_port)
        };

        // The strongest sign first.
        let kind = Kind::find(|kind| kind.programs.contains(&program))
            .or_else(|| Kind::find(|kind| address_as(kind).is_some()))
            .or_else(|| Kind::find(|kind| kind.has_check(&check) && has_only_its_ports(kind)))
            .or_else(|| Kind::find(|kind| self.ports.contains(&kind.ports[0])))
            .or_else(|| {
                let image = self.image_name();
                // A vendor may have several products, such as `percona-server-mongodb`.
                if has_word(image, OTHER_DATABASES) {
                    return None;
                }
                Kind::find(|kind| has_word(image, kind.names) && has_only_its_ports(kind))
            })?;

        if let Some(port) = stated_port {
            return Some((kind, port));
        }
        // The port of a Kubernetes Service may differ from that of its pods.
        if let Some(address) = address_as(kind)
            && let Some(port) = address.port
            && self.ports.contains(&port)
        {
            return Some((kind, port));
        }
        Some((kind, kind.ports[0]))
    }

    /// Its client and its login, if it is a database server.
    pub(super) fn database(&self, all: &[Component]) -> Option<Database> {
        let (&Kind { client, .. }, port) = self.database_kind(all)?;
        let field = |field, names| Some((field, self.value(self.variable(names)?.0)?.clone()));
        let (fields, passwords): (_, &[_]) = match client {
            "postgres" => (
                [
                    field("user", POSTGRES_USERS),
                    field("database", &["POSTGRES_DB", "POSTGRESQL_DATABASE"]),
                ],
                POSTGRES_PASSWORDS,
            ),
            "mysql" if self.env.keys().any(|name| name.ends_with("_RANDOM_ROOT_PASSWORD")) => (
                [
                    field("user", &["MYSQL_USER", "MARIADB_USER"]),
                    field("database", &["MYSQL_DATABASE", "MARIADB_DATABASE"]),
                ],
                &["MYSQL_PASSWORD", "MARIADB_PASSWORD"],
            ),
            "mysql" => ([None, None], &["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"]),
            "redis" => ([None, None], &["REDIS_PASSWORD", "VALKEY_PASSWORD", "KEYDB_PASSWORD"]),
            _ => ([None, None], &[]),
        };
        let password = self.password(passwords);
        // An operator creates the login, and only the application has it.
        if password.is_none()
            && let Some(login) = all.iter().find_map(|other| other.login_to(self, client))
        {
            let fields = login.fields(client);
            return Some(Database { client, port, fields, password: Some(login.password) });
        }
        Some(Database { client, port, fields: fields.into_iter().flatten().collect(), password })
    }

    /// The password in one of these variables, or in its command.
    pub(super) fn password(&self, passwords: &[&'static str]) -> Option<Password> {
        let is_in_file = |name: &&str| self.env.contains_key(&format!("{name}_FILE"));
        let setting = match (self.variable(passwords), self.option("--requirepass")) {
            (_, Some(text)) if !text.starts_with('$') => "--requirepass",
            (Some((_, Some(text))), _) if text.is_empty() => return None,
            (Some((name, _)), _) => name,
            (None, _) => passwords.iter().copied().find(is_in_file)?,
        };
        Some(match self.secret_variables.get(setting) {
            Some(key) => self.password_at(key),
            None => Password::Setting { component: self.name.clone(), setting },
        })
    }
}
