//! Sends a client's requests to etcd's JSON gateway (`/v3/...`), to one member at a time.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::ClientConfig;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::exchange::{Trouble, send};
use super::login::Login;
use crate::client::root_cause;
use firedrill_check::inventory::{AddressBook, NodeId};

/// etcd's refusals of a token: it has expired, the member was restarted, or users or roles have changed since the
/// login. The request had no effect. etcd's own client sends it again after a new login
/// (`client/v3/retry_interceptor.go`).
const STALE_TOKEN: [&str; 4] = [
    "invalid auth token",
    "revision of auth store is old",
    "revision in header is old", // the same error in early versions of 3.4
    "user name is empty",
];

/// How often a request is sent again with a new token.
const LOGINS: usize = 3;

/// The members, and the address book with their gateways, each at its endpoint `client`.
#[derive(Debug)]
pub(super) struct Members {
    pub(super) nodes: Vec<NodeId>,
    pub(super) book: AddressBook,
    pub(super) access: Access,
}

/// How to reach the members, and as which user.
#[derive(Debug, Clone)]
pub(super) struct Access {
    pub(super) scheme: &'static str,
    pub(super) tls: ClientConfig,
    pub(super) login: Option<Arc<Login>>,
}

/// A key's value, and the revision of its last change: 0 if it was never set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) value: Option<String>,
    pub(super) revision: i64,
}

/// A connection to one member. After an error, it switches to the next member.
pub(super) struct Gateway {
    http: reqwest::Client,
    members: Arc<Members>,
    at: usize,
}

impl Gateway {
    /// Starts with member `first`, modulo the number of members. Connects with the first request.
    pub(super) fn new(
        members: Arc<Members>,
        first: usize,
        timeout: Duration,
    ) -> Result<Gateway, String> {
        let http = reqwest::Client::builder()
            .no_proxy() // a proxy from the environment could answer instead of the member
            .redirect(reqwest::redirect::Policy::none())
            .pool_max_idle_per_host(1)
            .connect_timeout(timeout / 2) // fails before the operation's timeout
            .tls_backend_preconfigured(members.access.tls.clone())
            .build()
            .map_err(|e| format!("cannot create the HTTP client: {}", root_cause(&e)))?;
        let at = first.checked_rem(members.nodes.len()).unwrap_or(0);
        Ok(Gateway { http, members, at })
    }

    /// Returns the member at this index.
    pub(super) fn at(&self, place: usize) -> Option<&NodeId> {
        self.members.nodes.get(place)
    }
    /// Whether clients are sent to the member at this place.
    pub(super) fn is_open(&self, place: usize) -> bool {
        let at = |node| self.members.book.endpoint(node, "client");
        self.at(place).and_then(at).is_some()
    }
    /// Sends the next request to this member.
    pub(super) fn turn_to(&mut self, place: usize) {
        self.at = place;
    }

    /// Sends a request, and waits for the answer until the deadline. After an error, the next request goes to the
    /// next member.
    pub(super) async fn post(
        &mut self,
        path: &str,
        body: &Value,
        deadline: Instant,
    ) -> Result<Value, Trouble> {
        let Some(node) = self.members.nodes.get(self.at) else {
            return Err(Trouble::definite("etcd has no member"));
        };
        // Look up the current address. A connection to a former address is not reused.
        let address = self.members.book.endpoint(node, "client");
        let (access, http) = (&self.members.access, &self.http);
        let asked = async {
            let address = address.ok_or_else(|| Trouble::definite("its address is unknown"))?;
            let url = |path| format!("{}://{address}/v3/{path}", access.scheme);
            let Some(login) = &access.login else {
                return send(http, url(path), None, body).await;
            };
            let login_url = url("auth/authenticate");
            let is_stale = |e: &Trouble| STALE_TOKEN.iter().any(|words| e.why.contains(words));
            let mut logins = 0;
            loop {
                let token = login.token(http, &login_url).await?;
                let answer = send(http, url(path), Some(&token), body).await;
                if logins == LOGINS || !answer.as_ref().is_err_and(is_stale) {
                    return answer;
                }
                login.forget(&login_url, &token).await;
                logins += 1;
            }
        };
        let answer = match tokio::time::timeout_at(deadline, asked).await {
            Ok(answer) => answer,
            Err(_) => Err(Trouble::in_doubt("time-out")),
        };
        answer.map_err(|trouble| {
            let why = format!("{node}: {}", trouble.why);
            self.at = (self.at + 1) % self.members.nodes.len();
            Trouble { why, ..trouble }
        })
    }

    /// Reads these keys at one revision. The read is linearizable, or with `serializable` from this member's own
    /// replica.
    pub(super) async fn snapshot(
        &mut self,
        keys: &[String],
        serializable: bool,
        deadline: Instant,
    ) -> Result<Vec<Cell>, Trouble> {
        let ranges: Vec<_> = keys
            .iter()
            .map(|key| json!({"request_range": {"key": encode(key), "serializable": serializable}}))
            .collect();
        let answer = self.post("kv/txn", &json!({ "success": ranges }), deadline).await?;
        let responses = answer["responses"].as_array().map(Vec::as_slice).unwrap_or_default();
        if responses.len() != keys.len() {
            return Err(Trouble::in_doubt(format!(
                "unexpected response to a transaction: {answer}"
            )));
        }
        responses
            .iter()
            .map(|response| match response["response_range"]["kvs"].get(0) {
                Some(kv) => cell(kv),
                None => Ok(Cell::default()),
            })
            .collect()
    }

    /// Returns all keys from `first` up to but excluding `end`, in order, with their values.
    pub(super) async fn range(
        &mut self,
        first: &str,
        end: &str,
        serializable: bool,
        deadline: Instant,
    ) -> Result<Vec<(String, String)>, Trouble> {
        let request = json!({
            "key": encode(first), "range_end": encode(end), "serializable": serializable,
        });
        let answer = self.post("kv/range", &request, deadline).await?;
        let kvs = answer["kvs"].as_array().map(Vec::as_slice).unwrap_or_default();
        kvs.iter().map(|kv| Ok((decode(&kv["key"])?, decode(&kv["value"])?))).collect()
    }

    /// Deletes all keys that begin with this folder and a slash.
    pub(super) async fn delete(&mut self, folder: &str, deadline: Instant) -> Result<(), Trouble> {
        let (first, end) = (format!("{folder}/"), format!("{folder}0"));
        let request = json!({"key": encode(&first), "range_end": encode(&end)});
        self.post("kv/deleterange", &request, deadline).await.map(drop)
    }

    /// Sets keys in one transaction if all comparisons hold. Returns whether they held.
    pub(super) async fn commit(
        &mut self,
        compare: Vec<Value>,
        puts: &[(String, String)],
        deadline: Instant,
    ) -> Result<bool, Trouble> {
        let puts: Vec<_> = puts
            .iter()
            .map(
                |(key, value)| json!({"request_put": {"key": encode(key), "value": encode(value)}}),
            )
            .collect();
        let request = json!({ "compare": compare, "success": puts });
        let answer = self.post("kv/txn", &request, deadline).await?;
        match answer.get("header") {
            // The gateway omits fields that are false.
            Some(_) => Ok(answer["succeeded"].as_bool().unwrap_or(false)),
            None => {
                Err(Trouble::in_doubt(format!("unexpected response to a transaction: {answer}")))
            }
        }
    }
}

/// A comparison that holds if the key was last changed at this revision.
pub(super) fn unchanged(key: &str, revision: i64) -> Value {
    let revision = revision.to_string();
    json!({"target": "MOD", "result": "EQUAL", "key": encode(key), "mod_revision": revision})
}

/// A comparison that holds if the key has this value.
pub(super) fn holds(key: &str, value: &str) -> Value {
    json!({"target": "VALUE", "result": "EQUAL", "key": encode(key), "value": encode(value)})
}

fn cell(kv: &Value) -> Result<Cell, Trouble> {
    let revision = kv["mod_revision"].as_str().and_then(|r| r.parse().ok());
    let revision = revision.ok_or_else(|| Trouble::in_doubt(format!("no mod_revision: {kv}")))?;
    Ok(Cell { value: Some(decode(&kv["value"])?), revision })
}

fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

fn decode(value: &Value) -> Result<String, Trouble> {
    let bytes = value.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    text.ok_or_else(|| Trouble::in_doubt(format!("expected base64 text: {value}")))
}
