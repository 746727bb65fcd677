//! Sends single requests to etcd's JSON gateway, and classifies its errors.
//!
//! Invariant: an error is definite only if the request cannot have reached a log: either there was no connection, or
//! etcd refused the request before proposing it. All other errors are in doubt. (etcd: `api/v3rpc/rpctypes/error.go`
//! for the errors, `server/v3_server.go` for when they occur.)

use serde_json::Value;

use crate::error::{Error, EtcdError};

/// An error of a request.
#[derive(Debug)]
pub(super) struct RequestError {
    pub(super) error: Error,
    /// The request had no effect, and never will.
    pub(super) is_definite: bool,
}

impl RequestError {
    pub(super) fn in_doubt(error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), is_definite: false }
    }
    pub(super) fn definite(error: impl Into<Error>) -> RequestError {
        RequestError { error: error.into(), is_definite: true }
    }
}

/// Sends a request, and waits for the answer.
pub(super) async fn send(
    http: &reqwest::Client,
    url: String,
    token: Option<&str>,
    body: &Value,
) -> Result<Value, RequestError> {
    let request = http.post(url).json(body);
    let request = match token {
        Some(token) => request.header("authorization", token),
        None => request,
    };
    let response = request.send().await.map_err(|e| classify_transport_error(&e))?;
    let status = response.status().as_u16();
    let text = response.bytes().await.map_err(|e| classify_transport_error(&e))?;
    parse_response(status, &text)
}

/// Classifies a failed exchange. Without a connection, no request was sent.
fn classify_transport_error(error: &reqwest::Error) -> RequestError {
    let cause = Box::new(Error::from_request(error));
    if error.is_connect() || error.is_builder() {
        RequestError::definite(Error::NoConnection(cause))
    } else {
        RequestError::in_doubt(EtcdError::ConnectionLost(cause))
    }
}

/// Interprets a response with this status.
fn parse_response(status: u16, text: &[u8]) -> Result<Value, RequestError> {
    let body: Option<Value> = serde_json::from_slice(text).ok();
    if status == 200 {
        return body.ok_or_else(|| RequestError::in_doubt(EtcdError::InvalidJson));
    }
    let body = body.unwrap_or_default();
    let message = ["message", "error"].into_iter().find_map(|field| body[field].as_str());
    let message = message.or_else(|| plain_text_message(text));
    let error = EtcdError::Status { status, message: message.map(String::from) };
    if is_refusal(status, body["code"].as_i64(), message.unwrap_or_default()) {
        Err(RequestError::definite(error))
    } else {
        Err(RequestError::in_doubt(error))
    }
}

/// The reason in a response that is not JSON, if it is a short text.
fn plain_text_message(text: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(text).ok()?.trim();
    let is_short = (1..=200).contains(&text.len()) && !text.starts_with(['<', '{', '"']);
    is_short.then_some(text)
}

/// Whether etcd refused a request before proposing it. A gRPC code decides if there is one: invalid argument, not
/// found, permission denied, failed precondition, out of range, unimplemented, unauthenticated, or too many requests.
/// "No space" is in doubt, because etcd applies a write before it finds the quota exceeded
/// (server/etcdserver/apply/quota.go). "Unavailable" is in doubt even for `no leader`, because a proposal may have
/// been sent before the leader was lost.
fn is_refusal(status: u16, grpc: Option<i64>, message: &str) -> bool {
    match grpc {
        Some(code) => {
            matches!(code, 3 | 5 | 7 | 9 | 11 | 12 | 16)
                // etcd has no separate code for this refusal.
                || (code == 8 && message == "etcdserver: too many requests")
        }
        None => (400..500).contains(&status) && !matches!(status, 408 | 429 | 499),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn definite(status: u16, body: Value) -> bool {
        parse_response(status, body.to_string().as_bytes()).unwrap_err().is_definite
    }

    #[test]
    fn only_refusals_before_proposing_are_definite() {
        let refusals = [
            (400, json!({"error": "etcdserver: key is not provided", "code": 3})),
            (429, json!({"error": "etcdserver: too many requests", "code": 8})),
            (404, json!({})),
        ];
        for (status, body) in refusals {
            assert!(definite(status, body.clone()), "{status} {body}");
        }
        let in_doubt = [
            (503, json!({"error": "etcdserver: request timed out", "code": 14})),
            (503, json!({"error": "etcdserver: leader changed", "code": 14})),
            (503, json!({"error": "etcdserver: no leader", "code": 14})),
            (504, json!({"error": "context deadline exceeded", "code": 4})),
            (500, json!({"error": "raft proposal dropped", "code": 2})),
            (429, json!({"error": "etcdserver: mvcc: database space exceeded", "code": 8})),
            (429, json!({"error": "grpc: received message larger than max", "code": 8})),
            (502, json!("bad gateway")),
        ];
        for (status, body) in in_doubt {
            assert!(!definite(status, body.clone()), "{status} {body}");
        }
    }

    #[test]
    fn truncated_answer_is_in_doubt() {
        assert!(!parse_response(200, b"{\"header\":{").unwrap_err().is_definite);
    }
}
