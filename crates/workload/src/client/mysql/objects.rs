//! Stores the models' objects in InnoDB tables, and maps calls to statements.
//!
//! Most calls are a single statement. Transfers and list transactions are serializable transactions. A call that loses
//! a conflict is repeated until the timeout. Any error before the statement that commits is a definite failure, because
//! the server rolls back the transaction of a session that ends.

use tokio::time::{Instant, timeout_at};

use super::errors::{is_conflict, is_read_only, is_rolled_back, setup_failure};
use super::protocol::{Answer, Session, code, parse, quote};
use super::status::is_on;
use crate::Model;
use crate::client::failure::Failure;
use crate::client::labels;
use crate::error::{Error, MysqlError, SqlError};
use firedrill_record::history::{Call, Key, Outcome, Reply, Step};

/// The name of each table without its prefix, the column of its values, and its primary key.
const TABLES: [(&str, &str, &str); 5] = [
    ("registers", "value BIGINT", "run, id"),
    ("counters", "total BIGINT", "run, id"),
    ("elements", "element BIGINT", "run, id, element"),
    ("accounts", "balance BIGINT", "run, id"),
    ("lists", "items MEDIUMTEXT", "run, id"),
];

/// The number of rows that one statement creates or removes. Galera limits the size of a transaction.
const BATCH: u32 = 1000;

/// The rows of one run.
#[derive(Debug, Clone)]
pub(super) struct Objects {
    /// The quoted name of the database.
    database: String,
    /// The run's name as a hexadecimal literal, which needs no escaping in any SQL mode.
    run: String,
    /// The same as a text.
    name: String,
    /// Whether each element of a set has its label in the column `run`.
    pub(super) has_labels: bool,
}

fn literal(text: &str) -> String {
    let digits: Vec<String> = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("X'{}'", digits.concat())
}

impl Objects {
    pub(super) fn new(database: &str, run: &str) -> Objects {
        Objects {
            database: quote(database),
            run: literal(run),
            name: run.into(),
            has_labels: false,
        }
    }

    /// The column `run` of an element.
    fn run_of(&self, key: Key, element: i64) -> String {
        if self.has_labels {
            literal(&labels::label(&self.name, key, element))
        } else {
            self.run.clone()
        }
    }

    /// The condition for all rows of the run.
    fn condition(&self) -> String {
        if self.has_labels {
            format!("run LIKE {}", literal(&format!("{}%", self.name)))
        } else {
            format!("run = {}", self.run)
        }
    }

    fn table(&self, name: &str) -> String {
        format!("{}.firedrill_{name}", self.database)
    }

    fn select(&self, column: &str, table: &str, key: Key) -> String {
        let table = self.table(table);
        let rows = self.condition();
        format!("SELECT {column} FROM {table} WHERE {rows} AND id = {key} ORDER BY 1")
    }

    fn update(&self, table: &str, key: Key, change: &str) -> String {
        let table = self.table(table);
        let run = &self.run;
        format!("UPDATE {table} SET {change} WHERE run = {run} AND id = {key}")
    }

    /// Inserts a row with `value`, or applies `change` to the existing one.
    fn upsert(&self, table: &str, key: Key, value: impl ToString, change: &str) -> String {
        let table = self.table(table);
        let run = &self.run;
        let value = value.to_string();
        format!(
            "INSERT INTO {table} VALUES ({run}, {key}, {value}) ON DUPLICATE KEY UPDATE {change}"
        )
    }

    /// Creates the database, the tables and the accounts that do not exist yet.
    pub(super) async fn create(&self, session: &mut Session, accounts: u32) -> Result<(), Failure> {
        let database = &self.database;
        let run = &self.run;
        let mut statements =
            vec![format!("CREATE DATABASE IF NOT EXISTS {database}"), format!("USE {database}")];
        for (name, column, key) in TABLES {
            let table = self.table(name);
            statements.push(format!(
                "CREATE TABLE IF NOT EXISTS {table} (run VARBINARY(255), id BIGINT, \
                 {column} NOT NULL, PRIMARY KEY ({key})) ENGINE = InnoDB"
            ));
        }
        for first in (0..accounts).step_by(BATCH as usize) {
            let row = |key| format!("({run}, {key}, {})", Model::OPENING_BALANCE);
            let rows: Vec<String> = (first..accounts.min(first + BATCH)).map(row).collect();
            let table = self.table("accounts");
            let rows = rows.join(", ");
            statements
                .push(format!("INSERT INTO {table} VALUES {rows} ON DUPLICATE KEY UPDATE id = id"));
        }
        for statement in statements {
            session.query(&statement).await.map_err(setup_failure)?;
        }
        Ok(())
    }

    /// Deletes the rows of this run. The tables stay, because other runs may use them.
    pub(super) async fn remove(&self, session: &mut Session) -> Result<(), Error> {
        for (name, _, key) in TABLES {
            let table = self.table(name);
            let rows = self.condition();
            let batch = format!("DELETE FROM {table} WHERE {rows} ORDER BY {key} LIMIT {BATCH}");
            while session.query(&batch).await?.found_rows > 0 {}
        }
        Ok(())
    }

    /// Carries out a call. Also returns the session, if it can be used again.
    pub(super) async fn execute_call(
        &self,
        mut session: Session,
        call: &Call,
        deadline: Instant,
        on_read_only: impl Fn(),
    ) -> (Outcome, Option<Session>) {
        loop {
            let mut attempt = Attempt { objects: self, session: &mut session, may_commit: false };
            let result = timeout_at(deadline, attempt.execute(call)).await;
            let may_commit = attempt.may_commit && !call.is_read();
            let error = match result.unwrap_or(Err(Error::Timeout)) {
                Ok(reply) => return (Outcome::Ok(reply), Some(session)),
                Err(error) => error,
            };
            is_read_only(&error).then(&on_read_only);
            if may_commit && !is_rolled_back(&error, session.is_galera) {
                return (Outcome::Unknown(error.into()), None);
            }
            let is_refusal = matches!(error, Error::Sql(SqlError::NoSuchAccount(_)));
            let is_usable = (is_refusal || is_conflict(&error))
                && matches!(
                    timeout_at(deadline, session.query("ROLLBACK AND NO CHAIN")).await,
                    Ok(Ok(_))
                );
            if is_refusal || !is_usable || Instant::now() >= deadline {
                return (Outcome::Fail(error.into()), is_usable.then_some(session));
            }
        }
    }
}

/// One attempt at a call.
struct Attempt<'a> {
    objects: &'a Objects,
    session: &'a mut Session,
    /// Whether a statement that commits may have been sent.
    may_commit: bool,
}

impl Attempt<'_> {
    async fn execute(&mut self, call: &Call) -> Result<Reply, Error> {
        let objects = self.objects;
        if !call.is_read() {
            self.check_read_only().await?;
        }
        let change = match call {
            Call::Read { key } => {
                let values = self.numbers(objects.select("value", "registers", *key)).await?;
                return Ok(Reply::Value(values.first().copied()));
            }
            Call::Total { key } => {
                let totals = self.numbers(objects.select("total", "counters", *key)).await?;
                return Ok(Reply::Value(Some(totals.first().copied().unwrap_or(0))));
            }
            Call::Elements { key } => {
                let elements = objects.select("element", "elements", *key);
                return self.numbers(elements).await.map(Reply::Values);
            }
            Call::Balances => return self.balances().await,
            Call::Cas { key, from, to } => {
                let update = objects.update("registers", *key, &format!("value = {to}"));
                let answer = self.commit(&format!("{update} AND value = {from}")).await?;
                return Ok(Reply::Swapped(answer.found_rows == 1));
            }
            Call::Transfer { from, to, amount } => return self.transfer(*from, *to, *amount).await,
            Call::Txn { steps } => return self.steps(steps).await,
            Call::Write { key, value } => {
                objects.upsert("registers", *key, value, &format!("value = {value}"))
            }
            Call::Add { key, delta } => {
                objects.upsert("counters", *key, delta, &format!("total = total + {delta}"))
            }
            Call::Insert { key, element: negative @ ..0 } => {
                let table = objects.table("elements");
                let run = objects.run_of(*key, -negative);
                format!(
                    "DELETE FROM {table} WHERE run = {run} AND id = {key} AND element = {}",
                    -negative
                )
            }
            Call::Insert { key, element } => {
                let own = Objects { run: objects.run_of(*key, *element), ..objects.clone() };
                own.upsert("elements", *key, element, "id = id")
            }
            _ => return Err(MysqlError::UnsupportedCall(call.clone().into()).into()),
        };
        self.commit(&change).await.map(|_| Reply::Done)
    }

    /// Fails if the server has become read-only, because it would still accept the writes of a privileged user.
    async fn check_read_only(&mut self) -> Result<(), Error> {
        // With FOR UPDATE, a proxy that sends reads to replicas sends this one to the primary.
        let answer = self.session.query("SELECT @@global.read_only FOR UPDATE").await?;
        if answer.value().is_none_or(is_on) { Err(SqlError::ReadOnly.into()) } else { Ok(()) }
    }

    async fn commit(&mut self, statement: &str) -> Result<Answer, Error> {
        self.may_commit = true;
        self.session.query(statement).await
    }

    async fn begin(&mut self) -> Result<(), Error> {
        if self.session.read_lock.is_none() {
            let set = |level| format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}");
            self.session.read_lock = Some(match self.session.query(&set("SERIALIZABLE")).await {
                Ok(_) => "",
                // Percona XtraDB Cluster refuses that level. In InnoDB, it is this one with a lock for each read.
                Err(error) if code(&error).is_some() => {
                    self.session.query(&set("REPEATABLE READ")).await?;
                    " LOCK IN SHARE MODE"
                }
                Err(error) => return Err(error),
            });
        }
        self.session.query("START TRANSACTION").await.map(drop)
    }

    /// Returns the numbers in the answer to a query. A list is one value, with spaces between its numbers.
    async fn numbers(&mut self, query: String) -> Result<Vec<i64>, Error> {
        let rows = match self.session.query(&query).await {
            Err(error)
                if self.session.is_of_replica && matches!(code(&error), Some(1049 | 1146)) =>
            {
                vec![]
            }
            answer => answer?.rows,
        };
        rows.iter().flatten().flat_map(|value| value.split(' ')).map(parse).collect()
    }

    async fn balances(&mut self) -> Result<Reply, Error> {
        let table = self.objects.table("accounts");
        let run = &self.objects.run;
        let numbers = self.numbers(format!("SELECT id, balance FROM {table} WHERE run = {run}"));
        let account = |&[id, balance]: &[i64; 2]| (Key::try_from(id).unwrap_or(Key::MAX), balance);
        let numbers = numbers.await?;
        let (rows, _) = numbers.as_chunks();
        Ok(Reply::Balances(Box::new(rows.iter().map(account).collect())))
    }

    async fn transfer(&mut self, from: Key, to: Key, amount: i64) -> Result<Reply, Error> {
        self.begin().await?;
        let pay = self.objects.update("accounts", from, &format!("balance = balance - {amount}"));
        let paid = self.session.query(&format!("{pay} AND balance >= {amount}")).await?;
        // Adding nothing tells an account with too little money from one that does not exist.
        let (to, amount, reply) = match paid.found_rows {
            1 => (to, amount, Reply::Done),
            _ => (from, 0, Reply::Swapped(false)),
        };
        let receive = self.objects.update("accounts", to, &format!("balance = balance + {amount}"));
        if self.session.query(&receive).await?.found_rows != 1 {
            return Err(SqlError::NoSuchAccount(to).into());
        }
        self.commit("COMMIT AND NO CHAIN").await.map(|_| reply)
    }

    async fn steps(&mut self, steps: &[Step]) -> Result<Reply, Error> {
        self.begin().await?;
        let mut replies = vec![];
        for step in steps {
            replies.push(match step {
                Step::Append { key, value } => {
                    let change = format!("items = CONCAT(items, ' {value}')");
                    self.session.query(&self.objects.upsert("lists", *key, value, &change)).await?;
                    None
                }
                Step::Read { key } => {
                    let select = self.objects.select("items", "lists", *key);
                    Some(self.numbers(select + self.session.read_lock.unwrap_or_default()).await?)
                }
            });
        }
        self.commit("COMMIT AND NO CHAIN").await.map(|_| Reply::Txn(replies.into()))
    }
}
