//! Finds the login to a database in the Kubernetes Secrets of an application that calls it.

use super::Component;
use firedrill_core::secret::url;

/// The keys of a Secret, and the ends of the names of variables, in lower case.
const USER_NAMES: [&str; 2] = ["username", "user"];
const DATABASE_NAMES: [&str; 4] = ["dbname", "database", "db", "name"];
const PASSWORD_NAMES: [&str; 3] = ["password", "pass", "pwd"];

/// A key of a Kubernetes Secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretKey {
    /// The name of the Secret.
    pub secret: String,
    /// The key.
    pub key: String,
}

/// Where a password is.
#[derive(Debug, Clone)]
pub(super) enum Password {
    /// In a variable of a component, or in an option of its command.
    Setting { component: String, setting: &'static str },
    /// In a Kubernetes Secret: `SECRET/KEY` or `NAMESPACE/SECRET/KEY`.
    Secret(String),
}

/// How an application logs in to a database.
#[derive(Debug)]
pub(super) struct Login {
    user: Option<String>,
    database: Option<String>,
    pub password: Password,
}

impl Login {
    /// The options of a client, without the password.
    pub fn fields(&self, client: &str) -> Vec<(&'static str, String)> {
        let all = match client {
            "postgres" | "mysql" => vec![("user", &self.user), ("database", &self.database)],
            _ => vec![("username", &self.user)],
        };
        all.into_iter().filter_map(|(field, value)| Some((field, value.clone()?))).collect()
    }
}

/// How the names of an application's variables for a client begin, the most certain first.
fn prefixes(client: &str) -> &'static [&'static str] {
    match client {
        "postgres" => &["pg", "postgres", "postgresql", "db", "database", "datasource"],
        "mysql" => &["mysql", "mariadb", "db", "database", "datasource"],
        "redis" => &["redis", "valkey"],
        _ => &["etcd"],
    }
}

impl Component {
    pub(super) fn password_at(&self, SecretKey { secret, key }: &SecretKey) -> Password {
        let namespace = self.namespace.as_ref().map(|name| format!("{name}/")).unwrap_or_default();
        Password::Secret(format!("{namespace}{secret}/{key}"))
    }

    /// Its login to a server with this client, if a Secret has the password.
    pub(super) fn login_to(&self, server: &Component, client: &str) -> Option<Login> {
        if !self.calls(server) {
            return None;
        }
        self.login_in_url(server).or_else(|| self.login_in_variables(server, client))
    }

    /// Whether it gets this key of a Secret. One to which no variable refers is mounted, with all its keys.
    fn receives(&self, key: &SecretKey) -> bool {
        let mut used = self.secret_variables.values();
        used.clone().all(|other| other.secret != key.secret) || used.any(|other| other == key)
    }

    /// Reads a URL such as `postgresql://USER:PASSWORD@HOST/DATABASE`. Takes none if there are several users, because
    /// one of them may be an administrator.
    fn login_in_url(&self, server: &Component) -> Option<Login> {
        let received = self.secrets.iter().filter(|(key, _)| self.receives(key));
        let mut logins = received.filter_map(|(key, text)| {
            let (user, password) = url::login(text)?;
            let address = text[url::credentials(text)?.end + 1..].trim_end();
            let (hosts, path) = address.split_once('/').unwrap_or((address, ""));
            // A file with several settings is not a URL.
            if !server.is_host_in(hosts) || text.trim().contains(char::is_whitespace) {
                return None;
            }
            let database = path.split('?').next().unwrap_or_default();
            let mut plain = self.secrets.iter().filter(|(_, value)| **value == password);
            Some(Login {
                user: Some(user).filter(|user| !user.is_empty()),
                database: Some(database.to_string()).filter(|name| !name.is_empty()),
                password: self.password_at(plain.next().map_or(key, |(plain, _)| plain)),
            })
        });
        let first = logins.next()?;
        logins.all(|other| other.user == first.user).then_some(first)
    }

    /// Reads variables such as `DB_USER` and `DB_PASSWORD`, or else the other keys in the Secret of the password.
    fn login_in_variables(&self, server: &Component, client: &str) -> Option<Login> {
        let mut candidates = prefixes(client).iter().flat_map(|prefix| {
            self.secret_variables.iter().filter_map(move |(variable, key)| {
                let name = variable.to_lowercase();
                let stem = PASSWORD_NAMES.iter().find_map(|end| name.strip_suffix(end))?;
                let is_of_client = stem.split('_').any(|word| word == *prefix);
                is_of_client.then(|| (stem.to_string(), key))
            })
        });
        // With several databases, the host next to the password says which one it is for.
        let (stem, key) = candidates.find(|(stem, key)| {
            self.setting(stem, key, &["host"]).is_none_or(|host| server.is_host_in(&host))
        })?;
        Some(Login {
            user: self.setting(&stem, key, &USER_NAMES),
            database: self.setting(&stem, key, &DATABASE_NAMES),
            password: self.password_at(key),
        })
    }

    /// The value of a variable with this stem and one of these ends, or else of such a key next to `password`.
    fn setting(&self, stem: &str, password: &SecretKey, ends: &[&str]) -> Option<String> {
        let in_variable = ends.iter().find_map(|end| {
            let name = format!("{stem}{end}");
            self.value(self.env.keys().find(|variable| variable.eq_ignore_ascii_case(&name))?)
        });
        let in_secret = ends.iter().find_map(|end| {
            self.secrets.get(&SecretKey { secret: password.secret.clone(), key: end.to_string() })
        });
        in_variable.or(in_secret).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::draft::tests::service;

    /// The options of the client for `pg`, if the application has these keys in the Secret `app`. A variable either
    /// has a value, or `@KEY`.
    fn client(secret: &[(&str, &str)], variables: &[(&str, &str)]) -> String {
        let key = |key: &str| SecretKey { secret: "app".into(), key: key.into() };
        let mut api = service("api", "api", &[8080]);
        api.secrets = secret.iter().map(|(name, value)| (key(name), value.to_string())).collect();
        for (name, value) in variables {
            let from_secret = value.strip_prefix('@');
            api.env.insert(name.to_string(), from_secret.is_none().then(|| value.to_string()));
            api.secret_variables.extend(from_secret.map(|from| (name.to_string(), key(from))));
        }
        let all = [service("pg", "postgres", &[5432]), api];
        let database = all[0].database(&all).unwrap();
        let mut parts: Vec<_> = database.fields.into_iter().map(|(_, value)| value).collect();
        if let Some(Password::Secret(path)) = database.password {
            parts.push(path);
        }
        parts.join(" ")
    }

    #[test]
    fn login_is_found_in_a_url() {
        let url = ("uri", "postgresql://me:p%40ss@pg.chat:5432/rooms?sslmode=require");
        assert_eq!(client(&[url], &[("DATABASE_URL", "@uri")]), "me rooms app/uri");
        assert_eq!(client(&[url, ("password", "p@ss")], &[]), "me rooms app/password");
        assert_eq!(client(&[("uri", "postgresql://me:pw@other/pg")], &[("DB_HOST", "pg")]), "");
    }

    #[test]
    fn url_of_another_user_is_not_taken() {
        let urls =
            [("admin", "postgresql://postgres:a@pg/postgres"), ("uri", "postgresql://me:b@pg/x")];
        assert_eq!(client(&urls, &[("DATABASE_URL", "@uri")]), "me x app/uri");
        assert_eq!(client(&urls, &[("DATABASE_URL", "@uri"), ("ADMIN_URL", "@admin")]), "");
        assert_eq!(client(&urls, &[]), "");
    }

    #[test]
    fn login_is_found_in_variables_and_next_to_the_password() {
        let secret = [("pw", "secret"), ("username", "me"), ("dbname", "rooms")];
        assert_eq!(client(&secret, &[("PGHOST", "pg"), ("PGPASSWORD", "@pw")]), "me rooms app/pw");
        let own = [("DB_HOST", "pg"), ("DB_PASSWORD", "@pw"), ("DB_USER", "you"), ("DB_NAME", "x")];
        assert_eq!(client(&secret, &own), "you x app/pw");
    }

    #[test]
    fn password_for_another_server_is_not_taken() {
        let secret = [("pw", "secret")];
        assert_eq!(client(&secret, &[("PGHOST", "pg"), ("SMTP_PASSWORD", "@pw")]), "");
        let other = [("PGHOST", "pg"), ("DB_HOST", "billing"), ("DB_PASSWORD", "@pw")];
        assert_eq!(client(&secret, &other), "");
    }
}
