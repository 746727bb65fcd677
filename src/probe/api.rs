//! Requests to Prometheus' HTTP API.

use std::time::Duration;

use reqwest::{Client, Response, Url};
use tokio::time::timeout;

use super::web::Access;
use crate::history::SampleValue;
use crate::secret::Secret;
use crate::workload::client::tls;

/// How often a request is sent if the server closes the connection without a reason. With TLS 1.3, a server rejects
/// the client's certificate only after the handshake, and the HTTP library loses about one in 150 of these alerts.
const TRIES: usize = 4;

/// A server with Prometheus' HTTP API.
#[derive(Debug)]
pub(super) struct Api {
    client: Client,
    url: Secret,
    timeout: Duration,
}

impl Api {
    /// Creates a client for the server with this URL.
    pub fn new(access: &Access, url: Secret) -> Result<Api, String> {
        Ok(Api { client: access.client(&url)?, url, timeout: access.timeout })
    }

    /// Requests `/api/v1/ENDPOINT`, and passes the status and the body of the answer to `read`. `Err`: each further
    /// request will fail as well.
    pub async fn sample(
        &self,
        endpoint: &str,
        query: Option<&str>,
        read: impl FnOnce(u16, &[u8]) -> Result<SampleValue, String>,
    ) -> Result<SampleValue, String> {
        let base = self.url.reveal().ok_or("the URL is unknown")?;
        let mut url = Url::parse(base).map_err(|e| format!("the URL is invalid: {e}"))?;
        let path = format!("{}/api/v1/{endpoint}", url.path().trim_end_matches('/'));
        url.set_path(&path);
        if let Some(query) = query {
            url.query_pairs_mut().append_pair("query", query);
        }
        let exchange = async {
            let answer = self.get(url).await?;
            Ok((answer.status().as_u16(), answer.bytes().await?))
        };
        match timeout(self.timeout, exchange).await {
            Ok(Ok((status, body))) => read(status, &body),
            Ok(Err(error)) => match tls::rejection(&error) {
                Some(why) => Err(why),
                None => Ok(SampleValue::Unknown(tls::explained(&error))),
            },
            Err(_) => Ok(SampleValue::Unknown("time-out".into())),
        }
    }

    async fn get(&self, url: Url) -> reqwest::Result<Response> {
        for _ in 1..TRIES {
            match self.client.get(url.clone()).send().await {
                Err(e) if !e.is_connect() && !e.is_timeout() && tls::rejection(&e).is_none() => {}
                answer => return answer,
            }
        }
        self.client.get(url).send().await
    }
}

/// Returns an error if the status says that each further request will be refused as well.
pub(super) fn refused(status: u16) -> Result<(), String> {
    match status {
        401 | 403 => Err(format!("Prometheus refused the login: status {status}; see `auth`")),
        404 => Err("the URL is not that of a Prometheus API: status 404".into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Samples a server that closes its first `closed` connections without an answer, and then refuses the login.
    async fn sample_after(closed: usize) -> Result<SampleValue, String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Secret::literal(format!("http://{}", listener.local_addr().unwrap()));
        tokio::spawn(async move {
            for _ in 0..closed {
                drop(listener.accept().await);
            }
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            while !lines.next_line().await.unwrap().unwrap().is_empty() {}
            let answer = b"HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n";
            lines.get_mut().write_all(answer).await.unwrap();
        });
        let access = Access { timeout: Duration::from_secs(60), ..Access::default() };
        let read = |status, _: &[u8]| refused(status).map(|()| SampleValue::Holds);
        Api::new(&access, url).unwrap().sample("alerts", None, read).await
    }

    #[tokio::test]
    async fn closed_connection_does_not_hide_a_refusal() {
        assert!(sample_after(TRIES - 1).await.unwrap_err().contains("refused the login"));
        assert!(matches!(sample_after(TRIES).await, Ok(SampleValue::Unknown(_))));
    }
}
