//! Sends a client's requests to etcd's JSON gateway (`/v3/...`), to one member at a time.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::ClientConfig;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::exchange::{RequestError, send};
use super::login::Login;
use crate::client::root_cause;
use crate::error::{Error, EtcdError};
use firedrill_core::address_book::AddressBook;
use firedrill_record::inventory::NodeId;

/// etcd's refusals of a token: it has expired, the member was restarted, or users or roles have changed since the
/// login. The request had no effect. etcd's own client sends it again after a new login
/// (`client/v3/retry_interceptor.go`). Only the message distinguishes them from other errors with the same code.
const STALE_TOKEN: [&str; 4] = [
    "invalid auth token",
    "revision of auth store is old",
    "revision in header is old", // the same error in early versions of 3.4
    "user name is empty",
];

/// How often a request is sent again with a new token.
const MAX_LOGINS: usize = 3;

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
pub(super) struct VersionedValue {
    pub(super) value: Option<String>,
    pub(super) revision: i64,
}

/// A connection to one member. After an error, it switches to the next member.
pub(super) struct Gateway {
    http: reqwest::Client,
    members: Arc<Members>,
    current: usize,
}

impl Gateway {
    /// Starts with member `first`, modulo the number of members. Connects with the first request.
    pub(super) fn new(
        members: Arc<Members>,
        first: usize,
        timeout: Duration,
    ) -> Result<Gateway, Error> {
        let http = reqwest::Client::builder()
            .no_proxy() // a proxy from the environment could answer instead of the member
            .redirect(reqwest::redirect::Policy::none())
            .pool_max_idle_per_host(1)
            // It fails before the operation's timeout, which shows that nothing was sent.
            .connect_timeout(timeout.mul_f64(0.95))
            .tls_backend_preconfigured(members.access.tls.clone())
            .build()
            .map_err(|e| Error::CreateHttpClient(root_cause(&e)))?;
        let current = first.checked_rem(members.nodes.len()).unwrap_or(0);
        Ok(Gateway { http, members, current })
    }

    /// Returns the member at this index.
    pub(super) fn node_at(&self, index: usize) -> Option<&NodeId> {
        self.members.nodes.get(index)
    }
    /// Whether clients are sent to the member at this index.
    pub(super) fn is_open(&self, index: usize) -> bool {
        let endpoint = |node| self.members.book.endpoint(node, "client");
        self.node_at(index).and_then(endpoint).is_some()
    }
    /// Sends the next request to this member.
    pub(super) fn switch_to(&mut self, index: usize) {
        self.current = index;
    }

    /// Sends a request, and waits for the answer until the deadline. After an error, the next request goes to the
    /// next member.
    pub(super) async fn post(
        &mut self,
        path: &str,
        body: &Value,
        deadline: Instant,
    ) -> Result<Value, RequestError> {
        let Some(node) = self.members.nodes.get(self.current) else {
            return Err(RequestError::definite(EtcdError::NoMembers));
        };
        // Look up the current address. A connection to a former address is not reused.
        let address = self.members.book.endpoint(node, "client");
        let access = &self.members.access;
        let http = &self.http;
        let exchange = async {
            let address = address.ok_or_else(|| RequestError::definite(Error::UnknownAddress))?;
            let url = |path| format!("{}://{address}/v3/{path}", access.scheme);
            let Some(login) = &access.login else {
                return send(http, url(path), None, body).await;
            };
            let login_url = url("auth/authenticate");
            let is_stale = |e: &RequestError| {
                STALE_TOKEN.iter().any(|text| e.error.to_string().contains(text))
            };
            let mut logins = 0;
            loop {
                let token = login.token(http, &login_url).await?;
                let response = send(http, url(path), Some(&token), body).await;
                if logins == MAX_LOGINS || !response.as_ref().is_err_and(is_stale) {
                    return response;
                }
                login.forget(&login_url, &token).await;
                logins += 1;
            }
        };
        let response = match tokio::time::timeout_at(deadline, exchange).await {
            Ok(response) => response,
            Err(_) => Err(RequestError::in_doubt(Error::Timeout)),
        };
        response.map_err(|failure| {
            self.current = (self.current + 1) % self.members.nodes.len();
            RequestError { error: failure.error.at_server(node), ..failure }
        })
    }

    /// Reads these keys at one revision. The read is linearizable, or with `serializable` from this member's own
    /// replica.
    pub(super) async fn snapshot(
        &mut self,
        keys: &[String],
        serializable: bool,
        deadline: Instant,
    ) -> Result<Vec<VersionedValue>, RequestError> {
        let ranges: Vec<_> = keys
            .iter()
            .map(|key| json!({"request_range": {"key": encode(key), "serializable": serializable}}))
            .collect();
        let response = self.post("kv/txn", &json!({ "success": ranges }), deadline).await?;
        let responses = response["responses"].as_array().map(Vec::as_slice).unwrap_or_default();
        if responses.len() != keys.len() {
            return Err(unexpected_txn_response(&response));
        }
        responses
            .iter()
            .map(|response| match response["response_range"]["kvs"].get(0) {
                Some(kv) => parse_key_value(kv),
                None => Ok(VersionedValue::default()),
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
    ) -> Result<Vec<(String, String)>, RequestError> {
        let request = json!({
            "key": encode(first), "range_end": encode(end), "serializable": serializable,
        });
        let response = self.post("kv/range", &request, deadline).await?;
        let kvs = response["kvs"].as_array().map(Vec::as_slice).unwrap_or_default();
        kvs.iter().map(|kv| Ok((decode(&kv["key"])?, decode(&kv["value"])?))).collect()
    }

    /// Deletes all keys that begin with this folder and a slash.
    pub(super) async fn delete(
        &mut self,
        folder: &str,
        deadline: Instant,
    ) -> Result<(), RequestError> {
        let first = format!("{folder}/");
        let end = format!("{folder}0");
        let request = json!({"key": encode(&first), "range_end": encode(&end)});
        self.post("kv/deleterange", &request, deadline).await.map(drop)
    }

    /// Sets keys in one transaction if all comparisons hold. Returns whether they held.
    pub(super) async fn commit(
        &mut self,
        compare: Vec<Value>,
        puts: &[(String, String)],
        deadline: Instant,
    ) -> Result<bool, RequestError> {
        let puts: Vec<_> = puts
            .iter()
            .map(
                |(key, value)| json!({"request_put": {"key": encode(key), "value": encode(value)}}),
            )
            .collect();
        let request = json!({ "compare": compare, "success": puts });
        let response = self.post("kv/txn", &request, deadline).await?;
        match response.get("header") {
            // The gateway omits fields that are false.
            Some(_) => Ok(response["succeeded"].as_bool().unwrap_or(false)),
            None => Err(unexpected_txn_response(&response)),
        }
    }
}

/// A comparison that holds if the key was last changed at this revision.
pub(super) fn revision_equals(key: &str, revision: i64) -> Value {
    let revision = revision.to_string();
    json!({"target": "MOD", "result": "EQUAL", "key": encode(key), "mod_revision": revision})
}

/// A comparison that holds if the key has this value.
pub(super) fn value_equals(key: &str, value: &str) -> Value {
    json!({"target": "VALUE", "result": "EQUAL", "key": encode(key), "value": encode(value)})
}

fn unexpected_txn_response(response: &Value) -> RequestError {
    let detail = response.to_string();
    RequestError::in_doubt(Error::UnexpectedResponse { request: "a transaction", detail })
}

fn parse_key_value(kv: &Value) -> Result<VersionedValue, RequestError> {
    let revision = kv["mod_revision"].as_str().and_then(|r| r.parse().ok());
    let revision =
        revision.ok_or_else(|| RequestError::in_doubt(EtcdError::NoRevision(kv.clone())))?;
    Ok(VersionedValue { value: Some(decode(&kv["value"])?), revision })
}

fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

fn decode(value: &Value) -> Result<String, RequestError> {
    let bytes = value.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    text.ok_or_else(|| RequestError::in_doubt(EtcdError::InvalidBase64(value.clone())))
}
