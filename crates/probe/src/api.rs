//! Requests to Prometheus' HTTP API, and the parts that all of its answers share.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use reqwest::header::DATE;
use reqwest::{Client, Response, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::Reading;
use firedrill_check::history::SampleValue;
use firedrill_core::secret::Secret;
use firedrill_http::client::{self as web, Access};
use firedrill_http::tls;

/// How often a request is sent if the server closes the connection without a reason. With TLS 1.3, a server rejects
/// the client's certificate only after the handshake, and the HTTP library loses about one in 150 of these alerts.
const TRIES: usize = 4;

/// Clocks that differ by less than this count as equal, because the header `Date` has only whole seconds.
const SKEW_MIN: SignedDuration = SignedDuration::from_secs(2);

/// A server with Prometheus' HTTP API.
#[derive(Debug)]
pub(super) struct Api {
    client: Client,
    url: Secret,
    timeout: Duration,
}

/// Why a request has no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failure {
    /// Each further request will fail as well.
    Permanent(String),
    /// The server did not answer, or is not ready.
    Unavailable(String),
    /// The server answered, but not with a complete result.
    Incomplete(String),
}

impl Failure {
    /// Converts the failure to the result of a probe.
    pub fn into_reading(self) -> Result<Reading, String> {
        match self {
            Failure::Permanent(why) => Err(why),
            Failure::Unavailable(why) | Failure::Incomplete(why) => {
                Ok(SampleValue::Unknown(why).into())
            }
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer<T> {
    data: Option<T>,
    /// A word; VictoriaMetrics sends the status instead.
    #[serde(default)]
    error_type: serde_json::Value,
    error: Option<String>,
    /// Thanos names the stores that did not answer.
    warnings: Option<Vec<String>>,
    /// VictoriaMetrics sets this if a storage node did not answer.
    #[serde(default)]
    is_partial: bool,
}

impl Api {
    /// Creates a client for the server with this URL.
    pub fn new(access: &Access, url: Secret) -> Result<Api, String> {
        Ok(Api {
            client: access.client(&url).map_err(|e| e.to_string())?,
            url,
            timeout: access.timeout,
        })
    }

    /// Requests `/api/v1/ENDPOINT`, and returns the answer's `data`.
    pub async fn get<T: DeserializeOwned>(
        &self,
        endpoint: &str,
        parameters: &[(&str, &str)],
    ) -> Result<T, Failure> {
        self.get_with_time(endpoint, parameters).await.map(|(data, _)| data)
    }

    /// Like [`Api::get`], with the time by the server's clock. Parameters of the server's URL take precedence.
    pub async fn get_with_time<T: DeserializeOwned>(
        &self,
        endpoint: &str,
        parameters: &[(&str, &str)],
    ) -> Result<(T, Timestamp), Failure> {
        let base =
            self.url.reveal().ok_or_else(|| Failure::Permanent("the URL is unknown".into()))?;
        let invalid = |e| Failure::Permanent(format!("the URL is invalid: {e}"));
        let mut url = Url::parse(base).map_err(invalid)?;
        let path = format!("{}/api/v1/{endpoint}", url.path().trim_end_matches('/'));
        url.set_path(&path);
        for (name, value) in parameters {
            if url.query_pairs().all(|(given, _)| given != *name) {
                url.query_pairs_mut().append_pair(name, value);
            }
        }
        let exchange = async {
            let answer = self.send(url).await?;
            let (status, now) = (answer.status().as_u16(), server_time(&answer));
            Ok::<_, reqwest::Error>((status, now, web::body(answer).await?))
        };
        match timeout(self.timeout, exchange).await {
            Ok(Ok((status, now, Some(body)))) => Ok((read(status, &body)?, now)),
            Ok(Ok((.., None))) => Err(Failure::Permanent(web::too_long())),
            Ok(Err(error)) => match tls::rejection(&error) {
                Some(why) => Err(Failure::Permanent(why)),
                None => Err(Failure::Unavailable(tls::describe(&error))),
            },
            Err(_) => Err(Failure::Unavailable("time-out".into())),
        }
    }

    async fn send(&self, url: Url) -> reqwest::Result<Response> {
        for _ in 1..TRIES {
            match self.client.get(url.clone()).send().await {
                Err(e) if !e.is_connect() && !e.is_timeout() && tls::rejection(&e).is_none() => {}
                answer => return answer,
            }
        }
        self.client.get(url).send().await
    }
}

fn server_time(answer: &Response) -> Timestamp {
    let now = Timestamp::now();
    let date = answer.headers().get(DATE).and_then(|date| date.to_str().ok());
    let date = date.and_then(|date| jiff::fmt::rfc2822::parse(date).ok());
    let date = date.map(|date| date.timestamp());
    let date = date.filter(|date| date.duration_since(now).abs() > SKEW_MIN);
    // The header is rounded down. The later time makes alerts look older, so that none passes wrongly.
    date.and_then(|date| date.checked_add(SignedDuration::from_secs(1)).ok()).unwrap_or(now)
}

/// Reads the `data` of an answer.
pub(super) fn read<T: DeserializeOwned>(status: u16, body: &[u8]) -> Result<T, Failure> {
    match status {
        401 | 403 => {
            let why =
                format!("Prometheus refused the login: status {status}; see `auth`, `headers`");
            return Err(Failure::Permanent(why));
        }
        404 => {
            return Err(Failure::Permanent(
                "the URL is not that of a Prometheus API: status 404".into(),
            ));
        }
        _ => {}
    }
    let failure = if status >= 500 { Failure::Unavailable } else { Failure::Incomplete };
    let Ok(answer) = serde_json::from_slice::<Answer<T>>(body) else {
        return Err(failure(format!("status {status}, and no answer of the Prometheus API")));
    };
    let error = answer.error.unwrap_or_else(|| format!("status {status}"));
    // Prometheus 2 also lists remarks on the names of metrics as warnings.
    let warning = answer.warnings.iter().flatten().find(|text| !text.starts_with("PromQL info"));
    match (answer.data, warning) {
        (None, _) if answer.error_type == "bad_data" || status == 400 => {
            Err(Failure::Permanent(format!("Prometheus refused the query: {error}")))
        }
        (None, _) => Err(failure(format!("Prometheus: {error}"))),
        (_, Some(warning)) => Err(Failure::Incomplete(format!("a partial answer: {warning}"))),
        _ if answer.is_partial => Err(Failure::Incomplete("a partial answer (isPartial)".into())),
        (Some(data), None) => Ok(data),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Asks a server that closes its first `closed` connections without an answer, and then sends `answer`.
    async fn failure_after(closed: usize, answer: &'static str) -> Failure {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Secret::literal(format!("http://{}", listener.local_addr().unwrap()));
        tokio::spawn(async move {
            for _ in 0..closed {
                drop(listener.accept().await);
            }
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            while !lines.next_line().await.unwrap().unwrap().is_empty() {}
            lines.get_mut().write_all(answer.as_bytes()).await.unwrap();
            while lines.get_mut().write_all(&[b' '; 1 << 16]).await.is_ok()
                && answer.contains("endless")
            {}
        });
        let access = Access { timeout: Duration::from_secs(60), ..Access::default() };
        Api::new(&access, url).unwrap().get::<u8>("alerts", &[]).await.unwrap_err()
    }

    #[tokio::test]
    async fn closed_connection_does_not_hide_a_refusal() {
        let answer = "HTTP/1.1 401 Unauthorized\r\ncontent-length: 65536\r\n\r\n";
        let failure = failure_after(TRIES - 1, answer).await;
        assert!(
            matches!(&failure, Failure::Permanent(why) if why.contains("refused the login")),
            "{failure:?}"
        );
        assert!(matches!(failure_after(TRIES, answer).await, Failure::Unavailable(_)));
    }

    #[tokio::test]
    async fn long_answer_is_refused() {
        for answer in
            ["HTTP/1.1 200 OK\r\ncontent-length: 600000000\r\n\r\n", "HTTP/1.1 200 endless\r\n\r\n"]
        {
            assert_eq!(failure_after(0, answer).await, Failure::Permanent(web::too_long()));
        }
    }

    #[test]
    fn partial_answer_is_no_result() {
        let of = |more: &str| read::<u8>(200, format!(r#"{{"data": 1, {more}}}"#).as_bytes());
        for partial in [r#""warnings": ["store dc2 is down"]"#, r#""isPartial": true"#] {
            assert!(matches!(of(partial), Err(Failure::Incomplete(_))), "{partial}");
        }
        for whole in [
            r#""warnings": null"#,
            r#""isPartial": false"#,
            r#""warnings": ["PromQL info: no counter"]"#,
        ] {
            assert_eq!(of(whole), Ok(1), "{whole}");
        }
    }

    #[test]
    fn invalid_query_and_refused_login_are_permanent() {
        let is_permanent = |status, body: &str| {
            matches!(read::<u8>(status, body.as_bytes()), Err(Failure::Permanent(_)))
        };
        assert!(is_permanent(400, r#"{"errorType": "bad_data", "error": "unclosed ("}"#));
        assert!(is_permanent(400, r#"{"errorType": 400, "error": "unclosed ("}"#));
        assert!(is_permanent(401, ""));
        assert!(!is_permanent(503, r#"{"errorType": "timeout", "error": "query timed out"}"#));
        assert!(!is_permanent(502, "<html>"));
    }
}
