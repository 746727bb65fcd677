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

use super::super::failure::Failure;
use super::connection::{Session, Trouble, said};
use crate::Model;
use firedrill_check::history::{Call, Key, Outcome, Reply, Step};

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
}

/// The outcome of a call, and whether its session can be used again.
pub(super) struct Answer {
    pub(super) outcome: Outcome,
    pub(super) session_is_good: bool,
}

impl Answer {
    fn ok(reply: Reply) -> Answer {
        Answer { outcome: Outcome::Ok(reply), session_is_good: true }
    }
    fn of(call: &Call, trouble: Trouble) -> Answer {
        let why = trouble.why.into();
        let outcome = match trouble.definite || call.is_read() {
            true => Outcome::Fail(why),
            false => Outcome::Unknown(why),
        };
        Answer { outcome, session_is_good: trouble.session_is_good }
    }
}

/// How a transaction ended.
enum Ended {
    Committed(Reply),
    /// It ended without a COMMIT.
    Refused(String),
}

impl Objects {
    pub(super) fn new(run: &str) -> Objects {
        Objects { run: run.into() }
    }

    /// Creates the tables, and the accounts that do not exist yet.
    pub(super) async fn create(&self, session: &Session, accounts: u32) -> Result<(), Failure> {
        let created = async {
            // `IF NOT EXISTS` needs the right to create a schema, even if it exists.
            let question = "SELECT to_regnamespace('firedrill') IS NULL";
            if session.client.query_typed_one(question, &[]).await?.try_get::<_, bool>(0)? {
                session.client.batch_execute("CREATE SCHEMA IF NOT EXISTS firedrill").await?;
            }
            session.client.batch_execute(TABLES).await
        };
        created.await.map_err(|e| match e.code() {
            Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
                let needed = "the role in `user` must be allowed to create the schema `firedrill`, \
                              or own it and its tables";
                Failure::settings(format!("{}; {needed}", said(&e)))
            }
            _ => said(&e).into(),
        })?;
        if accounts > 0 {
            let (accounts, balance) = (i64::from(accounts), Model::OPENING_BALANCE);
            let opened = self.execute(session, OPEN_ACCOUNTS, &[accounts, balance]).await;
            opened.map_err(|trouble| trouble.why)?;
        }
        Ok(())
    }

    /// Deletes the rows of this run. The tables stay, because other runs may use them.
    pub(super) async fn remove(&self, session: &Session) -> Result<(), Trouble> {
        for table in TABLE_NAMES {
            let statement = format!("DELETE FROM firedrill.{table} WHERE run = $1");
            self.execute(session, &statement, &[]).await?;
        }
        Ok(())
    }

    /// Carries out a call. A read that fails has the outcome `Fail`. A change that fails is `Unknown`, unless the
    /// server rolled it back.
    pub(super) async fn ask(&self, session: &Session, call: &Call, deadline: Instant) -> Answer {
        let statement = match call {
            Call::Transfer { .. } | Call::Txn { .. } => {
                return self.transact(session, call, deadline).await;
            }
            _ => self.statement(session, call).await,
        };
        match statement {
            Ok(Some(reply)) => Answer::ok(reply),
            Ok(None) => {
                let why = format!("client `postgres` does not support {call:?}").into();
                Answer { outcome: Outcome::Fail(why), session_is_good: true }
            }
            Err(trouble) => Answer::of(call, trouble),
        }
    }

    async fn statement(&self, session: &Session, call: &Call) -> Result<Option<Reply>, Trouble> {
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
                let rows = self.query(session, ELEMENTS, &[number(*key)]).await?;
                let elements = rows.iter().map(|row| row.try_get(0));
                Reply::Values(elements.collect::<Result<_, _>>()?)
            }
            Call::Insert { key, element } => {
                self.execute(session, INSERT, &[number(*key), *element]).await?;
                Reply::Done
            }
            Call::Balances => {
                let rows = self.query(session, BALANCES, &[]).await?;
                let account = |row: &Row| {
                    let key: i64 = row.try_get(0)?;
                    Ok::<_, Trouble>((Key::try_from(key).unwrap_or(Key::MAX), row.try_get(1)?))
                };
                Reply::Balances(Box::new(rows.iter().map(account).collect::<Result<_, _>>()?))
            }
            _ => return Ok(None),
        }))
    }

    /// Repeats a transaction until it commits, is refused, or the deadline has passed.
    async fn transact(&self, session: &Session, call: &Call, deadline: Instant) -> Answer {
        let mut races = 0;
        loop {
            match self.once(session, call).await {
                Ok(Ended::Committed(reply)) => return Answer::ok(reply),
                Ok(Ended::Refused(why)) => {
                    return Answer { outcome: Outcome::Fail(why.into()), session_is_good: true };
                }
                Err(trouble) if trouble.lost_a_race && Instant::now() < deadline => races += 1,
                Err(trouble) if trouble.lost_a_race => {
                    let why = format!("lost {} races: {}", races + 1, trouble.why).into();
                    return Answer { outcome: Outcome::Fail(why), session_is_good: true };
                }
                Err(trouble) => return Answer::of(call, trouble),
            }
        }
    }

    async fn once(&self, session: &Session, call: &Call) -> Result<Ended, Trouble> {
        let uncommitted = |trouble: Trouble| Trouble { definite: true, ..trouble };
        let begin = "BEGIN ISOLATION LEVEL SERIALIZABLE";
        session.client.batch_execute(begin).await.map_err(|e| uncommitted(e.into()))?;
        let reply = match call {
            Call::Transfer { from, to, amount } => {
                self.transfer(session, *from, *to, *amount).await
            }
            Call::Txn { steps } => self.steps(session, steps).await.map(Ok),
            _ => Ok(Err(format!("{call:?} is not a transaction"))),
        };
        match reply {
            Ok(Ok(reply)) => {
                session.client.batch_execute("COMMIT").await?;
                Ok(Ended::Committed(reply))
            }
            Ok(Err(why)) => {
                session
                    .client
                    .batch_execute("ROLLBACK")
                    .await
                    .map_err(|e| uncommitted(e.into()))?;
                Ok(Ended::Refused(why))
            }
            Err(trouble) if trouble.session_is_good => {
                let undone = session.client.batch_execute("ROLLBACK").await;
                undone.map_err(|e| uncommitted(e.into()))?;
                Err(uncommitted(trouble))
            }
            Err(trouble) => Err(uncommitted(trouble)),
        }
    }

    /// The inner error: an account does not exist, or has too little money.
    async fn transfer(
        &self,
        session: &Session,
        from: Key,
        to: Key,
        amount: i64,
    ) -> Result<Result<Reply, String>, Trouble> {
        if self.execute(session, PAY, &[i64::from(from), amount]).await? != 1 {
            return Ok(Err(format!("account {from} does not exist, or has less than {amount}")));
        }
        if self.execute(session, RECEIVE, &[i64::from(to), amount]).await? != 1 {
            return Ok(Err(format!("account {to} does not exist")));
        }
        Ok(Ok(Reply::Done))
    }

    async fn steps(&self, session: &Session, steps: &[Step]) -> Result<Reply, Trouble> {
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
    ) -> Result<Option<i64>, Trouble> {
        let rows = self.query(session, statement, &[i64::from(key)]).await?;
        Ok(rows.first().map(|row| row.try_get(0)).transpose()?)
    }

    /// Executes a statement, and returns the number of changed rows. `$1` is the run, followed by the numbers.
    async fn execute(
        &self,
        session: &Session,
        statement: &str,
        numbers: &[i64],
    ) -> Result<u64, Trouble> {
        let run: &str = &self.run;
        Ok(session.client.execute_typed(statement, &parameters(&run, numbers)).await?)
    }

    async fn query(
        &self,
        session: &Session,
        statement: &str,
        numbers: &[i64],
    ) -> Result<Vec<Row>, Trouble> {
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
