//! Finds the rules of `pg_hba.conf` that let a client in without TLS.
//!
//! The first rule that matches a connection decides, so a rule counts unless earlier ones reject all that it matches.

use std::net::IpAddr;

use tokio_postgres::Row;

use super::Login;
use super::encryption::Access;
use crate::client::sql::{Connector, host_and_port};
use firedrill_core::ssl_mode::PlaintextAccess;

/// Asking first keeps errors out of the server's log.
const MAY_READ: &str = "SELECT has_table_privilege('pg_hba_file_rules', 'SELECT') \
    AND has_function_privilege('pg_hba_file_rules()', 'EXECUTE') \
    AND has_function_privilege('pg_stat_file(text)', 'EXECUTE'), inet_client_addr()";
/// The view shows the file, which the server may not have loaded.
const IS_LOADED: &str = "SELECT (pg_stat_file(current_setting('hba_file'))).modification \
    <= pg_conf_load_time() AND NOT EXISTS (SELECT FROM pg_hba_file_rules WHERE error IS NOT NULL)";
const RULES: &str = "SELECT line_number, database, user_name, address, netmask, auth_method = \
    'reject' FROM pg_hba_file_rules WHERE type IN ('host', 'hostnossl', 'hostnogssenc') AND \
    error IS NULL";

/// A rule for connections without TLS.
struct Rule {
    line: i32,
    databases: Vec<String>,
    users: Vec<String>,
    /// An address, a host name, or a keyword such as `all`.
    address: String,
    mask: Option<IpAddr>,
    rejects: bool,
}

/// The addresses of clients.
#[derive(Clone, Copy)]
enum Origin<'a> {
    /// An address and the length of its prefix.
    Network(IpAddr, u32),
    Named(&'a str),
}

/// The bits of an address, from the left.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl Rule {
    fn read(row: &Row) -> Result<Rule, tokio_postgres::Error> {
        let mask: Option<String> = row.try_get(4)?;
        Ok(Rule {
            line: row.try_get(0)?,
            databases: row.try_get(1)?,
            users: row.try_get(2)?,
            address: row.try_get(3)?,
            mask: mask.and_then(|mask| mask.parse().ok()),
            rejects: row.try_get(5)?,
        })
    }

    fn origins(&self) -> Vec<Origin<'_>> {
        match (self.address.parse(), self.mask) {
            (Ok(address), Some(mask)) => vec![Origin::Network(address, bits(mask).leading_ones())],
            _ if self.address == "all" => {
                vec![Origin::Network([0_u8; 4].into(), 0), Origin::Network([0_u8; 16].into(), 0)]
            }
            _ => vec![Origin::Named(&self.address)],
        }
    }

    /// Whether it matches all these connections. `peer`: the address from which the server sees this client.
    fn covers(&self, user: &str, database: &str, origin: Origin, peer: IpAddr) -> bool {
        let has = |names: &[String], name: &str| names.iter().any(|own| own == name);
        let contains = |own: Origin| match (own, origin) {
            (Origin::Network(own, length), Origin::Network(other, other_length)) => {
                own.is_ipv4() == other.is_ipv4()
                    && length <= other_length
                    && (bits(own) ^ bits(other)).leading_zeros() >= length
            }
            (Origin::Network(own, length), Origin::Named(_)) => {
                length == 0 && own.is_ipv4() == peer.is_ipv4()
            }
            (Origin::Named(own), Origin::Named(other)) => own == other,
            (Origin::Named(_), Origin::Network(..)) => false,
        };
        (has(&self.users, user) || has(&self.users, "all"))
            && (has(&self.databases, database)
                || has(&self.databases, "all") && database != "replication")
            && self.origins().into_iter().any(contains)
    }
}

/// `refused`: a user and a database that were refused without TLS.
fn judge(rules: &[Rule], peer: IpAddr, [user, database]: &[String; 2]) -> PlaintextAccess {
    let own = Origin::Network(peer, if peer.is_ipv4() { 32 } else { 128 });
    if rules
        .iter()
        .find(|rule| rule.covers(user, database, own, peer))
        .is_some_and(|rule| !rule.rejects)
    {
        // So a proxy has refused, which has rules of its own.
        return PlaintextAccess::ClosedToUser;
    }
    for (at, rule) in rules.iter().enumerate().filter(|(_, rule)| !rule.rejects) {
        let matters = |origin: &Origin| match origin {
            // Traffic within a host needs no TLS, unless the drill's network is within that host.
            Origin::Network(address, _) if address.is_loopback() => {
                peer.is_loopback() && address.is_ipv4() == peer.is_ipv4()
            }
            Origin::Named("localhost" | "samehost") => peer.is_loopback(),
            // `all` has both families, although most networks use one.
            Origin::Network(address, _) => {
                rule.address != "all" || address.is_ipv4() == peer.is_ipv4()
            }
            Origin::Named(_) => true,
        };
        for origin in rule.origins().into_iter().filter(matters) {
            let mut pairs = rule
                .users
                .iter()
                .flat_map(|user| rule.databases.iter().map(move |name| (user, name)));
            let is_open = |(user, database): &(&String, &String)| {
                !rules[..at]
                    .iter()
                    .any(|other| other.rejects && other.covers(user, database, origin, peer))
            };
            if let Some((user, database)) = pairs.find(is_open) {
                let line = rule.line;
                let address = &rule.address;
                return PlaintextAccess::OpenToOthers(format!(
                    "line {line} of pg_hba.conf allows that for the user `{user}` and the database \
                     `{database}`, from {address}"
                ));
            }
        }
    }
    PlaintextAccess::Closed
}

/// Reads the rules of the server at this address, which has refused this user and database without TLS.
pub async fn read_rules(login: Login, address: String, refused: [String; 2]) -> PlaintextAccess {
    let read = async {
        let (host, port) = host_and_port(&address)?;
        let session = Access::new(&login).ok()?.connect(host, port, false).await.ok()?;
        let row = session.client.query_typed_one(MAY_READ, &[]).await.ok()?;
        let may_read: bool = row.try_get(0).unwrap_or(false);
        if !may_read {
            return None;
        }
        let peer: IpAddr = row.try_get(1).ok()?;
        let is_loaded = session.client.query_typed_one(IS_LOADED, &[]).await.ok()?;
        let rows = session.client.query_typed(RULES, &[]).await.ok()?;
        let rules: Vec<Rule> = rows.iter().map(Rule::read).collect::<Result<_, _>>().ok()?;
        // A rule that the server has not loaded yet will apply later.
        let access = judge(&rules, peer.to_canonical(), &refused);
        (access != PlaintextAccess::Closed || is_loaded.try_get(0).ok()?).then_some(access)
    };
    read.await.unwrap_or(PlaintextAccess::ClosedToUser)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The line that lets a client in, if `drill` at 10.0.0.9 was refused. 0: none.
    fn open_line(lines: &str) -> Option<i32> {
        let rule = |(text, line): (&str, i32)| {
            let [databases, users, address, mask, method] = text.split(' ').collect::<Vec<_>>()[..]
            else {
                panic!("{text}")
            };
            let [databases, users] =
                [databases, users].map(|all| all.split(',').map(String::from).collect());
            let address = address.into();
            let mask = mask.parse().ok();
            Rule { line, databases, users, address, mask, rejects: method == "reject" }
        };
        let rules: Vec<Rule> = lines.split("; ").zip(1..).map(rule).collect();
        match judge(&rules, [10, 0, 0, 9].into(), &["drill".into(), "shop".into()]) {
            PlaintextAccess::OpenToOthers(text) => text.split(' ').nth(1)?.parse().ok(),
            PlaintextAccess::Closed => Some(0),
            _ => None,
        }
    }

    #[test]
    fn rule_counts_unless_earlier_ones_reject_its_clients() {
        for (lines, expected) in [
            ("shop app all - md5", Some(1)),
            ("all all 127.0.0.1 255.255.255.255 trust; all all samehost - trust", Some(0)),
            ("all all 0.0.0.0 0.0.0.0 reject; all all all - md5", Some(0)),
            ("all all all - reject; replication all 10.1.0.0 255.255.0.0 md5", Some(2)),
            ("all all 10.0.0.0 255.255.255.0 reject; all all 10.0.0.0 255.0.0.0 md5", Some(2)),
            ("all all 10.0.0.0 255.0.0.0 reject; all app 10.2.0.0 255.255.0.0 md5", Some(0)),
            ("all drill,a all - reject; shop a,b all - md5", Some(2)),
            ("all all all - md5", None),
        ] {
            assert_eq!(open_line(lines), expected, "{lines}");
        }
    }
}
