//! Reads what a server reports about itself. It changes nothing, and needs no database.

use std::collections::BTreeMap;

use super::errors::is_denied;
use super::position::Position;
use super::protocol::{Session, code};
use crate::error::{Error, MysqlError, SqlError};

/// `SHOW` omits the names that a server does not have, so one query serves all versions.
const VARIABLES: &str = "SHOW VARIABLES WHERE Variable_name IN ('autocommit', 'bind_address', \
    'datadir', 'group_replication_group_name', 'gtid_mode', 'hostname', 'innodb_read_only', \
    'port', 'read_only', 'rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled', \
    'server_id', 'server_uuid', 'version', 'wsrep_on', 'wsrep_provider')";
const COUNTERS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Rpl_semi_sync_master_status', \
    'Rpl_semi_sync_source_status', 'Slaves_connected', 'wsrep_cluster_size', \
    'wsrep_cluster_state_uuid', 'wsrep_cluster_status', 'wsrep_last_committed', \
    'wsrep_local_state_comment', 'wsrep_ready')";

const ER_PARSE_ERROR: u16 = 1064;

/// Whether a setting is on. Since MariaDB 12, `read_only` has several such values.
pub(super) fn is_on(value: &str) -> bool {
    !matches!(value, "" | "0" | "OFF")
}

/// Values by name. The names are in lower case, with `source` and `replica` instead of `master` and `slave`.
#[derive(Debug, Clone, Default)]
pub(super) struct Fields(BTreeMap<String, String>);

impl Fields {
    pub(super) fn new<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Fields {
        let rename = |name: &str| {
            name.to_lowercase().replace("master", "source").replace("slave", "replica")
        };
        Fields(pairs.into_iter().map(|(name, value)| (rename(name), value.into())).collect())
    }

    /// Reads an answer with a name and a value in each row.
    async fn read(session: &mut Session, query: &str) -> Result<Fields, Error> {
        let rows = session.query(query).await?.rows;
        let pairs = rows.iter().filter_map(|row| row.first().zip(row.last()));
        Ok(Fields::new(pairs.map(|(name, value)| (name.as_str(), value.as_str()))))
    }

    /// Reads the rows of a statement, or of its older spelling. `None`: the user lacks the privilege.
    async fn read_rows(
        session: &mut Session,
        [current, older]: [&str; 2],
    ) -> Result<Option<Vec<Fields>>, Error> {
        let answer = match session.query(current).await {
            Err(error) if code(&error) == Some(ER_PARSE_ERROR) => session.query(older).await,
            answer => answer,
        };
        let answer = match answer {
            Err(error) if is_denied(&error) => return Ok(None),
            answer => answer?,
        };
        let names = || answer.columns.iter().map(String::as_str);
        let fields = |row: &Vec<String>| Fields::new(names().zip(row.iter().map(String::as_str)));
        Ok(Some(answer.rows.iter().map(fields).collect()))
    }

    /// Returns an empty text if there is no such value.
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        is_on(self.get(name))
    }

    pub(super) fn number(&self, name: &str) -> Option<usize> {
        self.get(name).parse().ok()
    }
}

/// The facts that decide whether clients may write to a server.
#[derive(Debug, Clone, Default)]
pub(super) struct Role {
    pub(super) variables: Fields,
    /// The status variables of a member of a Galera cluster.
    pub(super) galera: Option<Fields>,
    /// The state of the replication from each source. `None`: the user may not see it.
    pub(super) channels: Option<Vec<Fields>>,
}

impl Role {
    pub(super) async fn read(session: &mut Session) -> Result<Role, Error> {
        let variables = Fields::read(session, VARIABLES).await?;
        let mut role = Role { variables, galera: None, channels: None };
        // Percona's servers have `wsrep_on` even without a provider.
        if role.variables.is_on("wsrep_on") && role.variables.get("wsrep_provider") != "none" {
            role.galera = Some(Fields::read(session, COUNTERS).await?);
        }
        let statements = if role.is_mariadb() {
            ["SHOW ALL REPLICAS STATUS", "SHOW ALL SLAVES STATUS"]
        } else {
            ["SHOW REPLICA STATUS", "SHOW SLAVE STATUS"]
        };
        role.channels = Fields::read_rows(session, statements).await?;
        Ok(role)
    }

    fn is_mariadb(&self) -> bool {
        self.variables.get("version").contains("MariaDB")
    }

    pub(super) fn is_autocommit(&self) -> bool {
        self.variables.is_on("autocommit")
    }

    /// The name of the server in its GTIDs.
    pub(super) fn origin(&self) -> &str {
        self.variables.get(if self.is_mariadb() { "server_id" } else { "server_uuid" })
    }

    /// Values that together tell this server from all others.
    pub(super) fn identity(&self) -> [&str; 5] {
        ["hostname", "port", "datadir", "server_id", "server_uuid"].map(|v| self.variables.get(v))
    }

    /// The error for a user that may not see [`Role::channels`].
    pub(super) fn hidden_replication(&self) -> MysqlError {
        let privilege = if self.is_mariadb() { "REPLICA MONITOR" } else { "REPLICATION CLIENT" };
        MysqlError::HiddenReplication(privilege)
    }

    /// Fails for a member of Galera that does not serve the cluster's current data.
    pub(super) fn check_galera(&self) -> Result<(), MysqlError> {
        let Some(galera) = &self.galera else { return Ok(()) };
        let component = galera.get("wsrep_cluster_status");
        let state = galera.get("wsrep_local_state_comment");
        // A donor is often the only member that is left to serve clients.
        let is_current = state == "Synced" || state.starts_with("Donor");
        if component == "Primary" && is_current && galera.is_on("wsrep_ready") {
            Ok(())
        } else {
            Err(MysqlError::GaleraNotReady(format!("{component}, {state}")))
        }
    }

    /// Fails unless the server is a primary. `read_only` alone does not decide that, because many replicas lack it.
    /// `has_choice`: clients choose between several servers, so they need to know that this one is not a replica.
    pub(super) fn check_writable(&self, has_choice: bool) -> Result<(), Error> {
        self.check_galera()?;
        if self.variables.is_on("read_only") || self.variables.is_on("innodb_read_only") {
            return Err(SqlError::ReadOnly.into());
        }
        match &self.channels {
            Some(channels) if !channels.is_empty() => Err(MysqlError::WritableReplica.into()),
            None if has_choice && self.galera.is_none() => Err(self.hidden_replication().into()),
            _ => Ok(()),
        }
    }
}

/// A server's report about itself.
#[derive(Debug, Clone, Default)]
pub(super) struct Status {
    pub(super) role: Role,
    /// The host from which the server received the connection.
    pub(super) peer: String,
    /// Its position in the log of the primary, if the user may see it.
    pub(super) position: Option<Position>,
    /// The number of replicas that are connected to it, if the user may see it.
    pub(super) replicas: Option<usize>,
    /// Whether it should wait for a replica at each commit, but has given up.
    pub(super) has_fallen_back: bool,
}

impl Status {
    pub(super) async fn read(session: &mut Session) -> Result<Status, Error> {
        let role = Role::read(session).await?;
        let counters = Fields::read(session, COUNTERS).await?;
        let user = session.query("SELECT USER()").await?;
        let peer = user.value().and_then(|user| user.rsplit_once('@')).map(|(_, host)| host.into());
        let replicas = if role.is_mariadb() {
            counters.number("replicas_connected")
        } else {
            let rows = Fields::read_rows(session, ["SHOW REPLICAS", "SHOW SLAVE HOSTS"]).await?;
            rows.map(|rows| rows.len())
        };
        let has_fallen_back = role.variables.is_on("rpl_semi_sync_source_enabled")
            && !counters.is_on("rpl_semi_sync_source_status");
        let position = read_position(session, &role).await?;
        Ok(Status { role, peer: peer.unwrap_or_default(), position, replicas, has_fallen_back })
    }

    /// Its position in the Galera cluster, if it is a member.
    pub(super) fn galera_position(&self) -> Option<Position> {
        self.role.galera.as_ref()?.get("wsrep_last_committed").parse().ok().map(Position::Galera)
    }
}

/// GTIDs need their own query, because `SHOW VARIABLES` truncates long values.
async fn read_position(session: &mut Session, role: &Role) -> Result<Option<Position>, Error> {
    if role.is_mariadb() {
        let query = "SELECT @@global.gtid_binlog_state, @@global.gtid_slave_pos";
        let rows = session.query(query).await?.rows;
        return Ok(rows.first().and_then(|row| Position::mariadb(row.first()?, row.last()?)));
    }
    if role.variables.get("gtid_mode") == "ON" {
        return Ok(session
            .query("SELECT @@global.gtid_executed")
            .await?
            .value()
            .and_then(Position::mysql));
    }
    if let Some(channel) = role.channels.iter().flatten().next() {
        let file = "relay_source_log_file";
        let offset = "exec_source_log_pos";
        // The file has no name until the replica has applied its first event.
        let position = Position::file(channel.get(file), channel.get(offset));
        return Ok(position.or(Some(Position::File(0, 0))));
    }
    let rows = Fields::read_rows(session, ["SHOW BINARY LOG STATUS", "SHOW MASTER STATUS"]).await?;
    Ok(rows.iter().flatten().find_map(|log| Position::file(log.get("file"), log.get("position"))))
}
