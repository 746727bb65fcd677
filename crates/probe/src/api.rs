//! Requests to Prometheus' HTTP API, and the parts that all of its answers share.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use reqwest::header::DATE;
use reqwest::{Client, Response, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::{Error, Reading};
use crate::exchange::show_page;
use firedrill_core::secret::Secret;
use firedrill_http::client::{self as web, Access};
use firedrill_http::tls;
use firedrill_record::history::SampleValue;

/// How often a request is sent if the server closes the connection without a reason. With TLS 1.3, a server rejects
/// the client's certificate only after the handshake, and the HTTP library loses about one in 150 of these alerts.
const MAX_ATTEMPTS: usize = 4;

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
#[derive(Debug)]
pub(super) enum Failure {
    /// Each further request will fail as well.
    Permanent(Error),
    /// The server did not answer, or is not ready.
    Unavailable(Error),
    /// The server answered, but not with a complete result.
    Incomplete(Error),
}

impl Failure {
    /// Converts the failure to the result of a probe.
    pub fn into_reading(self) -> Result<Reading, Error> {
        match self {
            Failure::Permanent(error) => Err(error),
            Failure::Unavailable(error) | Failure::Incomplete(error) => {
                Ok(SampleValue::Unknown(error.to_string()).into())
            }
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope<T> {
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
    pub fn new(access: &Access, url: Secret) -> Result<Api, Error> {
        let client = access.client(&url)?;
        Ok(Api { client, url, timeout: access.timeout })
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
        let base = self.url.reveal().ok_or(Failure::Permanent(Error::UnknownUrl))?;
        let mut url =
            Url::parse(base).map_err(|e| Failure::Permanent(Error::InvalidUrl(e.to_string())))?;
        let path = format!("{}/api/v1/{endpoint}", url.path().trim_end_matches('/'));
        url.set_path(&path);
        for (name, value) in parameters {
            if url.query_pairs().all(|(existing, _)| existing != *name) {
                url.query_pairs_mut().append_pair(name, value);
            }
        }
        let exchange = async {
            let response = self.send(url.clone()).await?;
            let status = response.status().as_u16();
            let now = server_time(&response);
            let body = web::body(response).await?;
            show_page(url.as_str(), status, body.as_deref());
            Ok::<_, reqwest::Error>((status, now, body))
        };
        match timeout(self.timeout, exchange).await {
            Ok(Ok((status, now, Some(body)))) => Ok((parse_response(status, &body)?, now)),
            Ok(Ok((.., None))) => Err(Failure::Permanent(Error::TooLong)),
            Ok(Err(error)) => match tls::rejection(&error) {
                Some(reason) => Err(Failure::Permanent(Error::CertificateRejected(reason))),
                None => Err(Failure::Unavailable(Error::Request(error))),
            },
            Err(_) => Err(Failure::Unavailable(Error::Timeout)),
        }
    }

    async fn send(&self, url: Url) -> reqwest::Result<Response> {
        for _ in 1..MAX_ATTEMPTS {
            match self.client.get(url.clone()).send().await {
                Err(e) if !e.is_connect() && !e.is_timeout() && tls::rejection(&e).is_none() => {}
                response => return response,
            }
        }
        self.client.get(url).send().await
    }
}

fn server_time(response: &Response) -> Timestamp {
    let now = Timestamp::now();
    let date = response.headers().get(DATE).and_then(|date| date.to_str().ok());
    let date = date.and_then(|date| jiff::fmt::rfc2822::parse(date).ok());
    let date = date.map(|date| date.timestamp());
    let date = date.filter(|date| date.duration_since(now).abs() > SKEW_MIN);
    // The header is rounded down. The later time makes alerts look older, so that none passes wrongly.
    date.and_then(|date| date.checked_add(SignedDuration::from_secs(1)).ok()).unwrap_or(now)
}

/// Reads the `data` of an answer.
pub(super) fn parse_response<T: DeserializeOwned>(status: u16, body: &[u8]) -> Result<T, Failure> {
    match status {
        401 | 403 => return Err(Failure::Permanent(Error::LoginRefused(status))),
        404 => return Err(Failure::Permanent(Error::NotFound)),
        _ => {}
    }
    let failure = if status >= 500 { Failure::Unavailable } else { Failure::Incomplete };
    let Ok(response) = serde_json::from_slice::<Envelope<T>>(body) else {
        return Err(failure(Error::InvalidResponse(status)));
    };
    let message = response.error.unwrap_or_else(|| format!("status {status}"));
    // Prometheus 2 also lists remarks on the names of metrics as warnings.
    let warning = response.warnings.iter().flatten().find(|text| !text.starts_with("PromQL info"));
    match (response.data, warning) {
        (None, _) if response.error_type == "bad_data" || status == 400 => {
            Err(Failure::Permanent(Error::QueryRefused(message)))
        }
        (None, _) => Err(failure(Error::Server(message))),
        (_, Some(warning)) => Err(Failure::Incomplete(Error::Warning(warning.clone()))),
        _ if response.is_partial => Err(Failure::Incomplete(Error::Partial)),
        (Some(data), None) => Ok(data),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use firedrill_testkit::mock::{self, MockServer};

    /// Asks a server that closes its first `closed` connections without an answer, and then sends `response`.
    /// The mock server cannot do that.
    async fn failure_after(closed: usize, response: &'static str) -> Failure {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Secret::literal(format!("http://{}", listener.local_addr().unwrap()));
        tokio::spawn(async move {
            for _ in 0..closed {
                drop(listener.accept().await);
            }
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            while !lines.next_line().await.unwrap().unwrap().is_empty() {}
            lines.get_mut().write_all(response.as_bytes()).await.unwrap();
            let _ = lines.get_mut().write_all(&[b' '; 1 << 16]).await; // the client may have left
        });
        failure_at(url).await
    }

    async fn failure_at(url: Secret) -> Failure {
        let access = Access { timeout: Duration::from_secs(60), ..Access::default() };
        Api::new(&access, url).unwrap().get::<u8>("alerts", &[]).await.unwrap_err()
    }

    #[tokio::test]
    async fn closed_connection_does_not_hide_a_refusal() {
        let response = "HTTP/1.1 401 Unauthorized\r\ncontent-length: 65536\r\n\r\n";
        let failure = failure_after(MAX_ATTEMPTS - 1, response).await;
        assert!(matches!(&failure, Failure::Permanent(Error::LoginRefused(401))), "{failure:?}");
        assert!(matches!(failure_after(MAX_ATTEMPTS, response).await, Failure::Unavailable(_)));
    }

    #[tokio::test]
    async fn long_answer_is_refused() {
        let announced =
            failure_after(0, "HTTP/1.1 200 OK\r\ncontent-length: 600000000\r\n\r\n").await;
        let server = MockServer::always(mock::Response::status(200).endless_body());
        for failure in [announced, failure_at(Secret::literal(server.url())).await] {
            assert!(matches!(failure, Failure::Permanent(Error::TooLong)), "{failure:?}");
        }
    }

    #[test]
    fn partial_answer_is_no_result() {
        let parse =
            |more: &str| parse_response::<u8>(200, format!(r#"{{"data": 1, {more}}}"#).as_bytes());
        for partial in [r#""warnings": ["store dc2 is down"]"#, r#""isPartial": true"#] {
            assert!(matches!(parse(partial), Err(Failure::Incomplete(_))), "{partial}");
        }
        for whole in [
            r#""warnings": null"#,
            r#""isPartial": false"#,
            r#""warnings": ["PromQL info: no counter"]"#,
        ] {
            assert_eq!(parse(whole).ok(), Some(1), "{whole}");
        }
    }

    #[test]
    fn invalid_query_and_refused_login_are_permanent() {
        let is_permanent = |status, body: &str| {
            matches!(parse_response::<u8>(status, body.as_bytes()), Err(Failure::Permanent(_)))
        };
        assert!(is_permanent(400, r#"{"errorType": "bad_data", "error": "unclosed ("}"#));
        assert!(is_permanent(400, r#"{"errorType": 400, "error": "unclosed ("}"#));
        assert!(is_permanent(401, ""));
        assert!(!is_permanent(503, r#"{"errorType": "timeout", "error": "query timed out"}"#));
        assert!(!is_permanent(502, "<html>"));
    }
}
