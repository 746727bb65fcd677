//! The meaning of the servers' errors.
//!
//! Invariant: after a statement that commits has been sent, only the errors in [`is_rolled_back`] are definite.

use super::protocol::code;
use crate::client::failure::Failure;
use crate::error::{Error, MysqlError, SqlError};

/// Whether a statement that commits has no effect after this error. The sources are "InnoDB Error Handling" and the
/// variable `read_only` in MySQL's manual.
///
/// Among the errors that are not definite:
///
/// - 1053, 1317, 1927 (shutdown, interrupted, killed): with semi-synchronous replication, the session waits for a
///   replica after it has written the transaction to the binary log.
/// - 1180 (error during commit), 3100 and 3101 (Group Replication): the other members may have received the
///   transaction before this one lost contact with them.
/// - All errors of Galera. It reports a failed certification as the deadlock 1213, but also a conflict during which it
///   lost the cluster, when the others may have committed (`certify_commit` in wsrep-lib). It then repeats a single
///   statement itself (`wsrep_retry_autocommit`), so any later error, such as 1047, may hide the first attempt.
pub(super) fn is_rolled_back(error: &Error, is_galera: bool) -> bool {
    match code(error) {
        _ if is_galera => false,
        // Access denied, or no such database or table: the server refuses the statement before it changes a row.
        Some(1044 | 1049 | 1142 | 1146) => true,
        // The server or the transaction is read-only: the server checks that before a change, and before a commit.
        _ if is_read_only(error) => true,
        // Table full, lock wait timeout: InnoDB rolls back the statement, and the client never commits the rest.
        Some(1114 | 1205) => true,
        _ => is_conflict(error),
    }
}

/// Whether the server accepts no writes.
pub(super) fn is_read_only(error: &Error) -> bool {
    matches!(code(error), Some(1290 | 1792 | 1836))
        || matches!(error, Error::Sql(SqlError::ReadOnly))
}

/// Whether InnoDB rolled back a transaction that can be repeated: after a deadlock (1213), or after a row has changed
/// since MariaDB's snapshot (1020, MDEV-35235).
pub(super) fn is_conflict(error: &Error) -> bool {
    matches!(code(error), Some(1020 | 1213))
}

/// Whether the user lacks a privilege: for a database (1044), a table (1142), or the server (1227).
pub(super) fn is_denied(error: &Error) -> bool {
    matches!(code(error), Some(1044 | 1142 | 1227))
}

/// Adds the remedy to an error in the use of the database.
pub(super) fn setup_failure(error: Error) -> Failure {
    let message = error.to_string();
    match code(&error) {
        _ if is_denied(&error) => Failure::settings(MysqlError::PermissionDenied(message)),
        // The name is missing, too long, or invalid.
        Some(1046 | 1059 | 1102) => Failure::settings(MysqlError::InvalidDatabase(message)),
        _ => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_with_a_rollback_are_definite() {
        let error = |code| Error::from(MysqlError::Server { code, message: String::new() });
        for code in [1020, 1114, 1142, 1146, 1205, 1213, 1290] {
            assert!(is_rolled_back(&error(code), false), "{code}");
            assert!(!is_rolled_back(&error(code), true), "{code} of Galera");
        }
        // The last two come from proxies.
        for code in [1026, 1047, 1053, 1105, 1180, 1317, 1598, 1927, 3100, 3101, 2013, 9001] {
            assert!(!is_rolled_back(&error(code), false), "{code}");
        }
        assert!(!is_rolled_back(&MysqlError::Closed.into(), false));
        assert!(!is_rolled_back(&Error::Timeout, false));
    }
}
