//! The credentials of the model `access`: roles that may only log in.

use futures::future::{BoxFuture, join_all};

use super::Postgres;
use super::connection::{Session, StatementError, error_message};
use crate::client::access::{Accounts, Credential};
use crate::client::sql::host_and_port;
use crate::error::{Error, SqlError};
use firedrill_record::history::{Outcome, Reply};
use firedrill_record::inventory::NodeId;

impl Postgres {
    async fn change_roles(&self, statement: String) -> Outcome {
        let session = match self.servers.find_writable(0, self.timeout / 2).await {
            Ok((_, session)) => session,
            Err((_, error)) => return Outcome::Fail(error.into()),
        };
        match session.client.batch_execute(&statement).await.map_err(StatementError::from) {
            Ok(()) => Outcome::Ok(Reply::Done),
            Err(failure) if failure.is_definite => Outcome::Fail(failure.error.into()),
            Err(failure) => Outcome::Unknown(failure.error.into()),
        }
    }
}

async fn drop_roles(session: &Session, prefix: &str) -> Result<(), tokio_postgres::Error> {
    let query =
        format!("SELECT quote_ident(rolname) FROM pg_roles WHERE starts_with(rolname, '{prefix}')");
    for row in session.client.query_typed(&query, &[]).await? {
        session
            .client
            .batch_execute(&format!("DROP ROLE IF EXISTS {}", row.try_get::<_, &str>(0)?))
            .await?;
    }
    Ok(())
}

impl Accounts for Postgres {
    fn grant<'a>(
        &'a self,
        Credential { name, password }: &'a Credential,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(self.change_roles(format!("CREATE ROLE {name} LOGIN PASSWORD '{password}'")))
    }

    fn revoke<'a>(&'a self, user: &'a Credential) -> BoxFuture<'a, Outcome> {
        Box::pin(self.change_roles(format!("DROP ROLE IF EXISTS {}", user.name)))
    }

    fn is_accepted<'a>(
        &'a self,
        node: &'a NodeId,
        user: &'a Credential,
        is_anonymous: bool,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let server =
                self.servers.all().find(|server| server.node == *node).ok_or(Error::NoNodes)?;
            let address = server.book.endpoint(node, "client").ok_or(Error::UnknownAddress)?;
            let (host, port) = host_and_port(&address).ok_or(SqlError::InvalidAddress)?;
            let password = if is_anonymous { "" } else { &user.password };
            server.connector.accepts(host, port, &user.name, password).await
        })
    }

    /// An old primary that was never fenced has roles of its own.
    fn remove_all<'a>(&'a self, prefix: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.servers.find_writable(0, self.timeout).await.map_err(|(_, error)| error)?;
            let sessions = join_all(
                self.servers
                    .all()
                    .map(|server| tokio::time::timeout(self.timeout, server.session(true))),
            );
            for session in sessions.await.into_iter().flatten().flatten() {
                drop_roles(&session, prefix)
                    .await
                    .map_err(|e| Error::External(error_message(&e)))?;
            }
            Ok(())
        })
    }
}
