//! The credentials of the model `access`: users of the primary that may only read the drill's keys.

use ::redis::{Cmd, cmd, from_redis_value};
use futures::future::BoxFuture;

use super::connect::{Connection, SERVER_LOGIN, error_message};
use super::directory::SERVER;
use super::objects::is_refusal;
use super::{Login, Redis};
use crate::client::access::{Accounts, Credential};
use crate::error::Error;
use firedrill_record::history::{Outcome, Reply};
use firedrill_record::inventory::NodeId;

impl Redis {
    async fn change_users(&self, command: Cmd) -> Outcome {
        let mut link = match self.primary(0).await {
            Ok(link) => link,
            Err(failure) => return Outcome::Fail(failure.error.into()),
        };
        match link.send(&command).await {
            Ok(_) => Outcome::Ok(Reply::Done),
            Err(error) if is_refusal(&error) => Outcome::Fail(error_message(&error).into()),
            Err(error) => Outcome::Unknown(error_message(&error).into()),
        }
    }

    async fn remove_users(&self, address: &str, prefix: &str) -> Result<(), Error> {
        let mut link = self.directory.dial(address).await.map_err(|failure| failure.error)?;
        let failed = |error| Error::External(error_message(&error));
        let users = link.send(cmd("ACL").arg("USERS")).await.map_err(failed)?;
        let users: Vec<String> = from_redis_value(users).map_err(Error::external)?;
        for user in users.iter().filter(|user| user.starts_with(prefix)) {
            link.send(cmd("ACL").arg("DELUSER").arg(user)).await.map_err(failed)?;
        }
        Ok(())
    }
}

impl Accounts for Redis {
    fn grant<'a>(
        &'a self,
        Credential { name, password }: &'a Credential,
    ) -> BoxFuture<'a, Outcome> {
        let rules = [
            "on".into(),
            format!(">{password}"),
            format!("~{}:*", self.objects.prefix),
            "+get".into(),
        ];
        Box::pin(self.change_users(cmd("ACL").arg("SETUSER").arg(name).arg(&rules).take()))
    }

    fn revoke<'a>(&'a self, user: &'a Credential) -> BoxFuture<'a, Outcome> {
        Box::pin(self.change_users(cmd("ACL").arg("DELUSER").arg(&user.name).take()))
    }

    fn is_accepted<'a>(
        &'a self,
        node: &'a NodeId,
        user: &'a Credential,
        is_anonymous: bool,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let address =
                self.directory.book.endpoint(node, SERVER).ok_or(Error::UnknownAddress)?;
            let encryption = self.directory.encryption.as_ref();
            let login = Login::default();
            let opened = Connection::open(&address, encryption, &login, SERVER_LOGIN).await;
            let mut connection = opened.map_err(|failure| failure.error)?;
            let request = async {
                if !is_anonymous {
                    connection.send(cmd("AUTH").arg(&user.name).arg(&user.password)).await?;
                }
                connection.send(&self.objects.read(0)).await
            };
            let Err(error) = request.await else { return Ok(true) };
            match error.code() {
                Some("WRONGPASS" | "NOAUTH" | "NOPERM") => Ok(false),
                Some("MOVED") => Ok(true),
                _ => Err(Error::External(error_message(&error))),
            }
        })
    }

    fn remove_all<'a>(&'a self, prefix: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let mut result = Ok(());
            for (node, address) in self
                .directory
                .endpoints(SERVER)
                .into_iter()
                .filter(|(node, _)| self.has_users(node))
            {
                result = result
                    .and(self.remove_users(&address, prefix).await.map_err(|e| e.at_server(node)));
            }
            result
        })
    }

    fn has_users(&self, node: &NodeId) -> bool {
        self.servers.get().is_none_or(|servers| servers.contains(node))
    }
}
