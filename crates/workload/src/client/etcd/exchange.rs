//! Sends single requests to etcd's JSON gateway, and classifies its errors.
//!
//! Invariant: an error is definite only if the request cannot have reached a log: either there was no connection, or
//! etcd refused the request before proposing it. All other errors are in doubt. (etcd: `api/v3rpc/rpctypes/error.go`
//! for the errors, `server/v3_server.go` for when they occur.)

use serde_json::Value;

use firedrill_http::tls;

/// An error of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Trouble {
    pub(super) why: String,
    /// The request had no effect, and never will.
    pub(super) definite: bool,
}

impl Trouble {
    pub(super) fn in_doubt(why: impl Into<String>) -> Trouble {
        Trouble { why: why.into(), definite: false }
    }
    pub(super) fn definite(why: impl Into<String>) -> Trouble {
        Trouble { why: why.into(), definite: true }
    }
}

/// Sends a request, and waits for the answer.
pub(super) async fn send(
    http: &reqwest::Client,
    url: String,
    token: Option<&str>,
    body: &Value,
) -> Result<Value, Trouble> {
    let request = http.post(url).json(body);
    let request = match token {
        Some(token) => request.header("authorization", token),
        None => request,
    };
    let response = request.send().await.map_err(|e| lost(&e))?;
    let status = response.status().as_u16();
    let text = response.bytes().await.map_err(|e| lost(&e))?;
    answer(status, &text)
}

/// Classifies a failed exchange. Without a connection, no request was sent.
fn lost(error: &reqwest::Error) -> Trouble {
    let why = tls::describe(error);
    match error.is_connect() || error.is_builder() {
        true => Trouble::definite(format!("no connection: {why}")),
        false => Trouble::in_doubt(format!("connection lost: {why}")),
    }
}

/// Interprets a response with this status.
fn answer(status: u16, text: &[u8]) -> Result<Value, Trouble> {
    let body: Option<Value> = serde_json::from_slice(text).ok();
    if status == 200 {
        return body.ok_or_else(|| Trouble::in_doubt("the response is not valid JSON"));
    }
    let body = body.unwrap_or_default();
    let said = ["message", "error"].into_iter().find_map(|field| body[field].as_str());
    let said = said.or_else(|| sentence(text));
    let why = format!("http {status}: {}", said.unwrap_or("no reason given"));
    match refused(status, body["code"].as_i64(), said.unwrap_or_default()) {
        true => Err(Trouble::definite(why)),
        false => Err(Trouble::in_doubt(why)),
    }
}

/// The reason in a response that is not JSON, if it is a short text.
fn sentence(text: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(text).ok()?.trim();
    let is_short = (1..=200).contains(&text.len()) && !text.starts_with(['<', '{', '"']);
    is_short.then_some(text)
}

/// Whether etcd refused a request before proposing it. A gRPC code decides if there is one: invalid argument, not
/// found, permission denied, failed precondition, out of range, unimplemented, unauthenticated, or too many requests.
/// "No space" is in doubt, because etcd applies a write before it finds the quota exceeded
/// (server/etcdserver/apply/quota.go). "Unavailable" is in doubt even for `no leader`, because a proposal may have
/// been sent before the leader was lost.
fn refused(status: u16, grpc: Option<i64>, said: &str) -> bool {
    match grpc {
        Some(code) => {
            matches!(code, 3 | 5 | 7 | 9 | 11 | 12 | 16)
                || (code == 8 && said == "etcdserver: too many requests")
        }
        None => (400..500).contains(&status) && !matches!(status, 408 | 429 | 499),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn definite(status: u16, body: Value) -> bool {
        answer(status, body.to_string().as_bytes()).unwrap_err().definite
    }

    #[test]
    fn only_refusals_before_proposing_are_definite() {
        let refused = [
            (400, json!({"error": "etcdserver: key is not provided", "code": 3})),
            (429, json!({"error": "etcdserver: too many requests", "code": 8})),
            (404, json!({})),
        ];
        for (status, body) in refused {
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
        assert!(!answer(200, b"{\"header\":{").unwrap_err().definite);
    }
}
