//! The credentials of the model `access`: users without a role.

use std::sync::Arc;

use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Etcd;
use super::exchange::RequestError;
use super::gateway::{Access, Gateway, Members};
use crate::client::access::{Accounts, Credential};
use crate::error::Error;
use firedrill_record::history::{Outcome, Reply};
use firedrill_record::inventory::NodeId;

/// etcd's messages for a wrong user, and for a request without one.
const REFUSALS: [&str; 2] = ["authentication failed", "user name is empty"];

impl Etcd {
    async fn manage(&self, path: &str, body: Value) -> Result<Value, RequestError> {
        let index = self.health.choose(0, |_| true);
        let mut etcd = self.gateway(index).map_err(|e| RequestError::definite(e.error))?;
        let request = etcd.post(path, &body, Instant::now() + self.timeout);
        let is_answered = |result: &Result<_, RequestError>| result.is_ok();
        self.health.observe(index, request, is_answered).await
    }

    /// `repeated`: the message which says that the change has been made before.
    async fn change_users(&self, path: &str, body: Value, repeated: &str) -> Outcome {
        match self.manage(path, body).await {
            Err(failure) if !failure.error.to_string().contains(repeated) => {
                if failure.is_definite {
                    Outcome::Fail(failure.error.into())
                } else {
                    Outcome::Unknown(failure.error.into())
                }
            }
            _ => Outcome::Ok(Reply::Done),
        }
    }
}

impl Accounts for Etcd {
    fn grant<'a>(
        &'a self,
        Credential { name, password }: &'a Credential,
    ) -> BoxFuture<'a, Outcome> {
        let user = json!({"name": name, "password": password});
        Box::pin(self.change_users("auth/user/add", user, "user name already exists"))
    }

    fn revoke<'a>(&'a self, user: &'a Credential) -> BoxFuture<'a, Outcome> {
        Box::pin(self.change_users(
            "auth/user/delete",
            json!({"name": user.name}),
            "user name not found",
        ))
    }

    fn is_accepted<'a>(
        &'a self,
        node: &'a NodeId,
        user: &'a Credential,
        is_anonymous: bool,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let Members { book, access, .. } = &*self.members;
            let access = Access { login: None, ..access.clone() };
            let members = Members { nodes: vec![node.clone()], book: book.clone(), access };
            let mut etcd = Gateway::new(Arc::new(members), 0, self.timeout)?;
            let deadline = Instant::now() + self.timeout;
            let login = json!({"name": user.name, "password": user.password});
            let result = if is_anonymous {
                etcd.snapshot(&[self.objects.account(0)], true, deadline).await.map(drop)
            } else {
                etcd.post("auth/authenticate", &login, deadline).await.map(drop)
            };
            let Err(RequestError { error, .. }) = result else { return Ok(true) };
            match error.to_string() {
                message if REFUSALS.iter().any(|refusal| message.contains(refusal)) => Ok(false),
                message if message.contains("authentication is not enabled") => Ok(true),
                _ => Err(error.without_context().clone()),
            }
        })
    }

    fn remove_all<'a>(&'a self, prefix: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let listed = self.manage("auth/user/list", json!({})).await.map_err(|e| e.error)?;
            let users = listed["users"].as_array().into_iter().flatten().filter_map(Value::as_str);
            for name in users.filter(|name| name.starts_with(prefix)) {
                self.manage("auth/user/delete", json!({"name": name}))
                    .await
                    .map_err(|e| e.error)?;
            }
            Ok(())
        })
    }
}
