//! Logs clients in to etcd with a user and a password.
//!
//! To check a password, etcd needs a tenth of a second of processor time, and seconds on a busy machine. Therefore, all
//! clients of a member share one login, and an operation's timeout does not end it. Otherwise, clients that log in
//! again after a restart could keep the member busy with logins that no client waits for, and never be served.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;

use super::exchange::{RequestError, send};
use crate::error::{Error, EtcdError};
use firedrill_core::runtime;
use firedrill_core::secret::Secret;

/// The timeout of a login.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A member's token for all clients. Locked during a login.
type Token = Arc<tokio::sync::Mutex<Option<String>>>;

/// A user, and the tokens that it received.
#[derive(Debug)]
pub(super) struct Login {
    name: String,
    password: Secret,
    /// By the URL of the login.
    tokens: Mutex<HashMap<String, Token>>,
}

impl Login {
    pub(super) fn new((name, password): (String, Secret)) -> Arc<Login> {
        Arc::new(Login { name, password, tokens: Mutex::default() })
    }

    fn slot(&self, url: &str) -> Token {
        let mut tokens = self.tokens.lock();
        Arc::clone(tokens.entry(url.into()).or_default())
    }

    /// Returns the token for requests to the member with this login URL. Logs in if there is none.
    pub(super) async fn token(
        self: &Arc<Self>,
        http: &reqwest::Client,
        url: &str,
    ) -> Result<String, RequestError> {
        let mut token = self.slot(url).lock_owned().await;
        if let Some(token) = &*token {
            return Ok(token.clone());
        }
        let login = Arc::clone(self);
        let http = http.clone();
        let url = url.to_string();
        let task = runtime::spawn(async move {
            let response = tokio::time::timeout(TIMEOUT, login.authenticate(&http, url)).await;
            let response = response.unwrap_or_else(|_| Err(login_error(Error::Timeout)));
            *token = response.as_ref().ok().cloned();
            response
        });
        task.await.unwrap_or_else(|e| Err(login_error(Error::external(e))))
    }

    /// Forgets a token that the member did not accept.
    pub(super) async fn forget(&self, url: &str, refused_token: &str) {
        let slot = self.slot(url);
        let mut token = slot.lock().await;
        if token.as_deref() == Some(refused_token) {
            *token = None;
        }
    }

    /// Logs in. After an error, the client's own request was not sent.
    async fn authenticate(
        &self,
        http: &reqwest::Client,
        url: String,
    ) -> Result<String, RequestError> {
        let password = self.password.reveal().unwrap_or_default();
        let body = json!({"name": self.name, "password": password});
        let response = send(http, url, None, &body).await;
        let response = response.map_err(|failure| RequestError { is_definite: true, ..failure })?;
        let token = response["token"].as_str();
        token.map(String::from).ok_or_else(|| RequestError::definite(EtcdError::NoToken))
    }
}

fn login_error(error: Error) -> RequestError {
    RequestError::definite(EtcdError::Login(error.into()))
}
