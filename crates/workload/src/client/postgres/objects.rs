//! Stores the models' objects in PostgreSQL, and maps calls to statements.
//!
//! Most calls are a single statement. Transfers and list transactions are serializable transactions. If one loses a
//! conflict with another transaction, it is repeated until the timeout. Any error before the COMMIT is sent is a
//! definite failure.

use std::sync::Arc;

use tokio::time::Instant;
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::connection::{Session, StatementError, error_message};
use crate::Model;
use crate::client::failure::Failure;
use crate::client::labels;
use crate::error::{Error, PostgresError, SqlError};
use firedrill_record::history::{Call, Key, Outcome, Reply, Step};

/// All statements are safe to repeat.
const TABLES: &str = "
CREATE TABLE IF NOT EXISTS firedrill.registers
    (run text, key bigint, value bigint NOT NULL, PRIMARY KEY (run, key));
CREATE TABLE IF NOT EXISTS firedrill.counters
    (run text, key bigint, total bigint NOT NULL, PRIMARY KEY (run, key));
CREATE TABLE IF NOT EXISTS firedrill.elements
    (run text, key bigint, element bigint, PRIMARY KEY (run, key, element));
CREATE TABLE IF NOT EXISTS firedrill.accounts
    (run text, key bigint, balance bigint NOT NULL, PRIMARY KEY (run, key));
CREATE TABLE IF NOT EXISTS firedrill.lists
    (run text, key bigint, items bigint[] NOT NULL, PRIMARY KEY (run, key));
";

const TABLE_NAMES: [&str; 5] = ["registers", "counters", "elements", "accounts", "lists"];

const OPEN_ACCOUNTS: &str = "INSERT INTO firedrill.accounts (run, key, balance) \
    SELECT $1, key, $3 FROM generate_series(0, $2 - 1) AS key ON CONFLICT DO NOTHING";

const READ: &str = "SELECT value FROM firedrill.registers WHERE run = $1 AND key = $2";
const WRITE: &str = "INSERT INTO firedrill.registers (run, key, value) VALUES ($1, $2, $3) \
    ON CONFLICT (run, key) DO UPDATE SET value = EXCLUDED.value";
const CAS: &str = "UPDATE firedrill.registers SET value = $4 \
    WHERE run = $1 AND key = $2 AND value = $3";

const TOTAL: &str = "SELECT total FROM firedrill.counters WHERE run = $1 AND key = $2";
const ADD: &str = "INSERT INTO firedrill.counters AS c (run, key, total) VALUES ($1, $2, $3) \
    ON CONFLICT (run, key) DO UPDATE SET total = c.total + EXCLUDED.total";

const ELEMENTS: &str =
    "SELECT element FROM firedrill.elements WHERE run = $1 AND key = $2 ORDER BY element";
const INSERT: &str = "INSERT INTO firedrill.elements (run, key, element) VALUES ($1, $2, $3) \
    ON CONFLICT DO NOTHING";

const REMOVE: &str = "DELETE FROM firedrill.elements WHERE run = $1 AND key = $2 AND element = $3";
const BALANCES: &str = "SELECT key, balance FROM firedrill.accounts WHERE run = $1";
const PAY: &str = "UPDATE firedrill.accounts SET balance = balance - $3 \
    WHERE run = $1 AND key = $2 AND balance >= $3";
const RECEIVE: &str =
    "UPDATE firedrill.accounts SET balance = balance + $3 WHERE run = $1 AND key = $2";

const ITEMS: &str = "SELECT items FROM firedrill.lists WHERE run = $1 AND key = $2";
const APPEND: &str = "INSERT INTO firedrill.lists AS l (run, key, items) \
    VALUES ($1, $2, ARRAY[$3::bigint]) \
    ON CONFLICT (run, key) DO UPDATE SET items = l.items || EXCLUDED.items";

/// The rows of one run.
#[derive(Debug, Clone)]
pub(super) struct Objects {
    pub(super) run: Arc<str>,
    /// Whether each element of a set has its label in the column `run`.
    pub(super) has_labels: bool,
}

/// The outcome of a call, and whether its session can be used again.
pub(super) struct CallResult {
    pub(super) outcome: Outcome,
    pub(super) is_session_usable: bool,
    /// The server accepts no writes.
    pub(super) is_read_only: bool,
}

impl CallResult {
    fn ok(reply: Reply) -> CallResult {
        CallResult { outcome: Outcome::Ok(reply), is_session_usable: true, is_read_only: false }
    }
    fn from_error(call: &Call, failure: StatementError) -> CallResult {
        let reason = failure.error.into();
        let outcome = if failure.is_definite || call.is_read() {
            Outcome::Fail(reason)
        } else {
            Outcome::Unknown(reason)
        };
        let is_read_only = failure.is_definite && !failure.is_session_usable;
        CallResult { outcome, is_session_usable: failure.is_session_usable, is_read_only }
    }
}

/// How a transaction ended.
enum TransactionEnd {
    Committed(Reply),
    /// It ended without a COMMIT.
    Refused(Error),
}

impl Objects {
    pub(super) fn new(run: &str) -> Objects {
        Objects { run: run.into(), has_labels: false }
    }

    /// The rows among which an element is.
    fn rows_of(&self, key: Key, element: i64) -> Objects {
        if self.has_labels {
            Objects::new(&labels::label(&self.run, key, element))
        } else {
            self.clone()
        }
    }

    /// Makes a statement apply to the rows with labels, too.
    fn for_all_rows(&self, statement: &str) -> String {
        statement
            .replace("run = $1", if self.has_labels { "run LIKE $1 || '%'" } else { "run = $1" })
    }

    /// Creates the tables, and the accounts that do not exist yet.
    pub(super) async fn create(&self, session: &Session, accounts: u32) -> Result<(), Failure> {
        let created = async {
            // `IF NOT EXISTS` needs the permission to create a schema, even if it exists.
            let query = "SELECT to_regnamespace('firedrill') IS NULL";
            if session.client.query_typed_one(query, &[]).await?.try_get::<_, bool>(0)? {
                session.client.batch_execute("CREATE SCHEMA IF NOT EXISTS firedrill").await?;
            }
            session.client.batch_execute(TABLES).await
        };
        created.await.map_err(|e| match e.code() {
            Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
                Failure::settings(PostgresError::PermissionDenied(error_message(&e)))
            }
            _ => Error::External(error_message(&e)).into(),
        })?;
        if accounts > 0 {
            let accounts = i64::from(accounts);
            let balance = Model::OPENING_BALANCE;
            let opened = self.execute(session, OPEN_ACCOUNTS, &[accounts, balance]).await;
            opened.map_err(|failure| failure.error)?;
        }
        Ok(())
    }

    /// Deletes the rows of this run. The tables stay, because other runs may use them.
    pub(super) async fn remove(&self, session: &Session) -> Result<(), StatementError> {
        for table in TABLE_NAMES {
            let statement = format!("DELETE FROM firedrill.{table} WHERE run = $1");
            self.execute(session, &self.for_all_rows(&statement), &[]).await?;
        }
        Ok(())
    }

    /// Carries out a call. A read that fails has the outcome `Fail`. A change that fails is `Unknown`, unless the
    /// server rolled it back.
    pub(super) async fn execute_call(
        &self,
        session: &Session,
        call: &Call,
        deadline: Instant,
    ) -> CallResult {
        let statement = match call {
            Call::Transfer { .. } | Call::Txn { .. } => {
                return self.transact(session, call, deadline).await;
            }
            _ => self.statement(session, call).await,
        };
        match statement {
            Ok(Some(reply)) => CallResult::ok(reply),
            Ok(None) => {
                let reason = format!("client `postgres` does not support {call:?}").into();
                CallResult {
                    outcome: Outcome::Fail(reason),
                    is_session_usable: true,
                    is_read_only: false,
                }
            }
            Err(failure) => CallResult::from_error(call, failure),
        }
    }

    async fn statement(
        &self,
        session: &Session,
        call: &Call,
    ) -> Result<Option<Reply>, StatementError> {
        let number = |key: Key| i64::from(key);
        Ok(Some(match call {
            Call::Read { key } => Reply::Value(self.value(session, READ, *key).await?),
            Call::Write { key, value } => {
                self.execute(session, WRITE, &[number(*key), *value]).await?;
                Reply::Done
            }
            Call::Cas { key, from, to } => {
                let changed = self.execute(session, CAS, &[number(*key), *from, *to]).await?;
                Reply::Swapped(changed == 1)
            }
            Call::Total { key } => {
                Reply::Value(Some(self.value(session, TOTAL, *key).await?.unwrap_or(0)))
            }
            Call::Add { key, delta } => {
                self.execute(session, ADD, &[number(*key), *delta]).await?;
                Reply::Done
            }
            Call::Elements { key } => {
                let rows =
                    self.query(session, &self.for_all_rows(ELEMENTS), &[number(*key)]).await?;
                let elements = rows.iter().map(|row| row.try_get(0));
                Reply::Values(elements.collect::<Result<_, _>>()?)
            }
            Call::Insert { key, element: negative @ ..0 } => {
                self.rows_of(*key, -negative)
                    .execute(session, REMOVE, &[number(*key), -negative])
                    .await?;
                Reply::Done
            }
            Call::Insert { key, element } => {
                self.rows_of(*key, *element)
                    .execute(session, INSERT, &[number(*key), *element])
                    .await?;
                Reply::Done
            }
            Call::Balances => {
                let rows = self.query(session, BALANCES, &[]).await?;
                let account = |row: &Row| {
                    let key: i64 = row.try_get(0)?;
                    Ok::<_, StatementError>((
                        Key::try_from(key).unwrap_or(Key::MAX),
                        row.try_get(1)?,
                    ))
                };
                Reply::Balances(Box::new(rows.iter().map(account).collect::<Result<_, _>>()?))
            }
            _ => return Ok(None),
        }))
    }

    /// Repeats a transaction until it commits, is refused, or the deadline has passed.
    async fn transact(&self, session: &Session, call: &Call, deadline: Instant) -> CallResult {
        let mut conflicts = 0;
        loop {
            match self.try_transaction(session, call).await {
                Ok(TransactionEnd::Committed(reply)) => return CallResult::ok(reply),
                Ok(TransactionEnd::Refused(refusal)) => {
                    let outcome = Outcome::Fail(refusal.into());
                    return CallResult { outcome, is_session_usable: true, is_read_only: false };
                }
                Err(failure) if failure.is_conflict && Instant::now() < deadline => conflicts += 1,
                Err(failure) if failure.is_conflict => {
                    let reason = format!("lost {} races: {}", conflicts + 1, failure.error).into();
                    return CallResult {
                        outcome: Outcome::Fail(reason),
                        is_session_usable: true,
                        is_read_only: false,
                    };
                }
                Err(failure) => return CallResult::from_error(call, failure),
            }
        }
    }

    async fn try_transaction(
        &self,
        session: &Session,
        call: &Call,
    ) -> Result<TransactionEnd, StatementError> {
        let uncommitted = |failure: StatementError| StatementError { is_definite: true, ..failure };
        let begin = "BEGIN ISOLATION LEVEL SERIALIZABLE";
        session.client.batch_execute(begin).await.map_err(|e| uncommitted(e.into()))?;
        let reply = match call {
            Call::Transfer { from, to, amount } => {
                self.transfer(session, *from, *to, *amount).await
            }
            Call::Txn { steps } => self.steps(session, steps).await.map(Ok),
            _ => Ok(Err(PostgresError::NotATransaction(call.clone().into()).into())),
        };
        match reply {
            Ok(Ok(reply)) => {
                session.client.batch_execute("COMMIT").await?;
                Ok(TransactionEnd::Committed(reply))
            }
            Ok(Err(refusal)) => {
                session
                    .client
                    .batch_execute("ROLLBACK")
                    .await
                    .map_err(|e| uncommitted(e.into()))?;
                Ok(TransactionEnd::Refused(refusal))
            }
            Err(failure) if failure.is_session_usable => {
                let rollback = session.client.batch_execute("ROLLBACK").await;
                rollback.map_err(|e| uncommitted(e.into()))?;
                Err(uncommitted(failure))
            }
            Err(failure) => Err(uncommitted(failure)),
        }
    }

    /// The inner error: an account does not exist.
    async fn transfer(
        &self,
        session: &Session,
        from: Key,
        to: Key,
        amount: i64,
    ) -> Result<Result<Reply, Error>, StatementError> {
        let paid = self.execute(session, PAY, &[i64::from(from), amount]).await?;
        // Adding nothing tells an account with too little money from one that does not exist.
        let (to, amount, reply) = match paid {
            1 => (to, amount, Reply::Done),
            _ => (from, 0, Reply::Swapped(false)),
        };
        if self.execute(session, RECEIVE, &[i64::from(to), amount]).await? != 1 {
            return Ok(Err(SqlError::NoSuchAccount(to).into()));
        }
        Ok(Ok(reply))
    }

    async fn steps(&self, session: &Session, steps: &[Step]) -> Result<Reply, StatementError> {
        let mut replies = vec![];
        for step in steps {
            replies.push(match step {
                Step::Append { key, value } => {
                    self.execute(session, APPEND, &[i64::from(*key), *value]).await?;
                    None
                }
                Step::Read { key } => {
                    let rows = self.query(session, ITEMS, &[i64::from(*key)]).await?;
                    let items = rows.first().map(|row| row.try_get(0)).transpose()?;
                    Some(items.unwrap_or_default())
                }
            });
        }
        Ok(Reply::Txn(replies.into()))
    }

    /// Returns the value of a key, if it has one.
    async fn value(
        &self,
        session: &Session,
        statement: &str,
        key: Key,
    ) -> Result<Option<i64>, StatementError> {
        let rows = self.query(session, statement, &[i64::from(key)]).await?;
        Ok(rows.first().map(|row| row.try_get(0)).transpose()?)
    }

    /// Executes a statement, and returns the number of changed rows. `$1` is the run, followed by the numbers.
    async fn execute(
        &self,
        session: &Session,
        statement: &str,
        numbers: &[i64],
    ) -> Result<u64, StatementError> {
        let run: &str = &self.run;
        Ok(session.client.execute_typed(statement, &parameters(&run, numbers)).await?)
    }

    async fn query(
        &self,
        session: &Session,
        statement: &str,
        numbers: &[i64],
    ) -> Result<Vec<Row>, StatementError> {
        let run: &str = &self.run;
        Ok(session.client.query_typed(statement, &parameters(&run, numbers)).await?)
    }
}

/// Returns parameters with their types, so that a statement needs only one round trip.
fn parameters<'a>(run: &'a &str, numbers: &'a [i64]) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
    let number = |number: &'a i64| (number as &(dyn ToSql + Sync), Type::INT8);
    let run = (run as &(dyn ToSql + Sync), Type::TEXT);
    std::iter::once(run).chain(numbers.iter().map(number)).collect()
}
