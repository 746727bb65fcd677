//! A session with a server, and the meaning of PostgreSQL's errors.
//!
//! Invariant: an error is definite only if the server reports that it rolled back the statement, or cannot have
//! started it. (PostgreSQL, "Appendix A. PostgreSQL Error Codes".)

use tokio::task::JoinHandle;
use tokio_postgres::error::{DbError, Severity, SqlState};
use tokio_postgres::{Client, Error};

use super::super::{root_cause, tls};
use firedrill_core::runtime;

/// A session with one server.
pub(super) struct Session {
    pub(super) client: Client,
    work: JoinHandle<()>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.work.abort();
    }
}

impl Session {
    pub(super) fn new(
        client: Client,
        connection: impl Future<Output = Result<(), Error>> + Send + 'static,
    ) -> Session {
        let work = runtime::spawn(async move {
            // Callers that wait for an answer receive the error.
            let _ = connection.await;
        });
        Session { client, work }
    }

    pub(super) async fn is_read_only(&self) -> Result<bool, Error> {
        let question = "SELECT current_setting('transaction_read_only') = 'on'";
        self.client.query_typed_one(question, &[]).await?.try_get(0)
    }
}

/// An error of a statement.
#[derive(Debug)]
pub(super) struct Trouble {
    pub(super) why: String,
    /// The statement had no effect, and never will.
    pub(super) definite: bool,
    /// The transaction lost a conflict with another one, and can be repeated.
    pub(super) lost_a_race: bool,
    /// The session can be used again.
    pub(super) session_is_good: bool,
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Trouble {
        let why = said(&error);
        let Some(db) = error.as_db_error() else {
            return Trouble { why, definite: false, lost_a_race: false, session_is_good: false };
        };
        let undone = db.parsed_severity() == Some(Severity::Error) && undone(db.code());
        let raced = [SqlState::T_R_SERIALIZATION_FAILURE, SqlState::T_R_DEADLOCK_DETECTED];
        Trouble {
            why,
            definite: undone,
            lost_a_race: undone && raced.contains(db.code()),
            session_is_good: undone && *db.code() != SqlState::READ_ONLY_SQL_TRANSACTION,
        }
    }
}

/// Whether this error means that the transaction was rolled back. Exceptions are lost connections (08), a server that
/// shuts down (57P01 to 57P03: a commit may already have been written), statements with an unknown result (40003),
/// and internal errors (XX).
pub(super) fn undone(code: &SqlState) -> bool {
    let known = ["21", "22", "23", "25", "26", "28", "3D", "3F", "42", "53", "54", "55"];
    let code = code.code();
    known.iter().any(|class| code.starts_with(class))
        || matches!(code, "40000" | "40001" | "40002" | "40P01" | "57014" | "0A000")
}

/// Returns the message of the server or of the operating system.
pub(super) fn said(error: &Error) -> String {
    if let Some(db) = error.as_db_error() {
        return told(db);
    }
    tls::mismatch(error).unwrap_or_else(|| root_cause(error))
}

fn told(error: &DbError) -> String {
    format!("{} {}", error.code().code(), error.message())
}
