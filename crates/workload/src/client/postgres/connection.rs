//! A session with a server, and the meaning of PostgreSQL's errors.
//!
//! Invariant: an error is definite only if the server reports that it rolled back the statement, or cannot have
//! started it. (PostgreSQL, "Appendix A. PostgreSQL Error Codes".)

use tokio::task::JoinHandle;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::{Client, Error as PgError};

use crate::Error;
use crate::client::{root_cause, tls};
use firedrill_core::runtime;

/// A session with one server.
pub(super) struct Session {
    pub(super) client: Client,
    task: JoinHandle<()>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Session {
    pub(super) fn new(
        client: Client,
        connection: impl Future<Output = Result<(), PgError>> + Send + 'static,
    ) -> Session {
        let task = runtime::spawn(async move {
            // Callers that wait for an answer receive the error.
            let _ = connection.await;
        });
        Session { client, task }
    }

    pub(super) async fn is_read_only(&self) -> Result<bool, PgError> {
        let query = "SELECT current_setting('transaction_read_only') = 'on'";
        self.client.query_typed_one(query, &[]).await?.try_get(0)
    }
}

/// An error of a statement.
#[derive(Debug)]
pub(super) struct StatementError {
    pub(super) error: Error,
    /// The statement had no effect, and never will.
    pub(super) is_definite: bool,
    /// The transaction lost a conflict with another one, and can be repeated.
    pub(super) is_conflict: bool,
    /// The session can be used again.
    pub(super) is_session_usable: bool,
}

impl From<PgError> for StatementError {
    fn from(cause: PgError) -> StatementError {
        let error = Error::External(error_message(&cause));
        let Some(db) = cause.as_db_error() else {
            return StatementError {
                error,
                is_definite: false,
                is_conflict: false,
                is_session_usable: false,
            };
        };
        let rolled_back =
            db.parsed_severity() == Some(Severity::Error) && is_rolled_back(db.code());
        let conflicts = [SqlState::T_R_SERIALIZATION_FAILURE, SqlState::T_R_DEADLOCK_DETECTED];
        StatementError {
            error,
            is_definite: rolled_back,
            is_conflict: rolled_back && conflicts.contains(db.code()),
            is_session_usable: rolled_back && *db.code() != SqlState::READ_ONLY_SQL_TRANSACTION,
        }
    }
}

/// Whether this error means that the transaction was rolled back. Exceptions are lost connections (08), a server that
/// shuts down (57P01 to 57P03: a commit may already have been written), statements with an unknown result (40003),
/// and internal errors (XX).
pub(super) fn is_rolled_back(code: &SqlState) -> bool {
    let known = ["21", "22", "23", "25", "26", "28", "3D", "3F", "42", "53", "54", "55"];
    let code = code.code();
    known.iter().any(|class| code.starts_with(class))
        || matches!(code, "40000" | "40001" | "40002" | "40P01" | "57014" | "0A000")
}

/// Returns the message of the server or of the operating system.
pub(super) fn error_message(error: &PgError) -> String {
    if let Some(db) = error.as_db_error() {
        return format!("{} {}", db.code().code(), db.message());
    }
    tls::mismatch(error).unwrap_or_else(|| root_cause(error))
}
