//! An API client whose requests have a timeout. Requests without a natural end have none: watches, followed logs, and
//! open streams into pods.

use std::error::Error;
use std::io;
use std::time::Duration;

use hyper::Request;
use hyper::header::UPGRADE;
use kube::client::Body;
use kube::{Client, Config};
use tokio::time::timeout;

use super::connection;

/// How long the API server may take to answer a request, including retries, and how long it may pause within a
/// response.
pub(super) const ANSWER: Duration = Duration::from_secs(15);

/// Creates a client. `answer` is the timeout, normally [`ANSWER`].
pub(super) fn client(mut config: Config, answer: Duration) -> Result<Client, kube::Error> {
    let namespace = config.default_namespace.clone();
    config.connect_timeout = Some(answer);
    let watches = connection::client(&config)?;
    let retries = std::mem::replace(&mut config.default_retry, false);
    let streams = connection::client(&config)?;
    config.default_retry = retries;
    config.read_timeout = Some(answer);
    // Otherwise the idle time of a reused connection would count.
    config.reset_reader_on_write = true;
    let calls = connection::client(&config)?;
    let service = tower::service_fn(move |request: Request<Body>| {
        let (watches, streams, calls) = (watches.clone(), streams.clone(), calls.clone());
        async move {
            if goes_on(&request) {
                return watches.send(request).await;
            }
            // The timeout applies to opening a stream into a pod, not to its duration.
            let opens = request.headers().contains_key(UPGRADE);
            let asked = if opens { streams } else { calls };
            let answered = timeout(answer, asked.send(request)).await;
            answered.unwrap_or_else(|late| Err(kube::Error::Service(io::Error::from(late).into())))
        }
    });
    Ok(Client::new(service, namespace))
}

/// Whether the request has no natural end.
fn goes_on<T>(request: &Request<T>) -> bool {
    let asked = request.uri().query().unwrap_or_default();
    asked.split('&').any(|part| matches!(part, "watch=true" | "follow=true"))
}

/// Whether the request failed because of a timeout.
pub(super) fn is_late(error: &(dyn Error + 'static)) -> bool {
    let late =
        error.downcast_ref::<io::Error>().map(io::Error::kind) == Some(io::ErrorKind::TimedOut);
    late || error.source().is_some_and(is_late)
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use kube::Api;
    use kube::api::WatchParams;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::super::cluster::words;
    use super::super::objects::{Node, Pod};
    use super::*;

    const SHORT: Duration = Duration::from_millis(200);

    /// A client of an API server that sends this text in response to any request, and then nothing more.
    async fn says(text: &'static str) -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let mut connections = vec![];
            while let Ok((mut connection, _)) = listener.accept().await {
                connection.read_u8().await.unwrap();
                connection.write_all(text.as_bytes()).await.unwrap();
                connections.push(connection);
            }
        });
        let config = Config::new(format!("http://{at}").parse().unwrap());
        client(config, SHORT).unwrap()
    }

    #[tokio::test]
    async fn unanswered_call_times_out() {
        let half = "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{";
        for text in ["", half] {
            let nodes: Api<Node> = Api::all(says(text).await);
            let why = words(&nodes.get("n1").await.unwrap_err());
            assert!(why.contains("the API server does not answer"), "{text}: {why}");
        }
    }

    #[tokio::test]
    async fn opening_a_stream_times_out() {
        let pods: Api<Pod> = Api::namespaced(says("").await, "im");
        let why = words(&pods.portforward("etcd-0", &[2379]).await.err().unwrap());
        assert!(why.contains("the API server does not answer"), "{why}");
    }

    #[tokio::test]
    async fn idle_watch_does_not_time_out() {
        let says = says("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await;
        let api: Api<Node> = Api::all(says);
        let watch = api.watch(&WatchParams::default(), "0").await.unwrap();
        let mut watch = std::pin::pin!(watch);
        assert!(timeout(5 * SHORT, watch.next()).await.is_err(), "it ended");
    }

    #[test]
    fn recognizes_requests_without_end() {
        let of = |uri: &str| goes_on(&Request::builder().uri(uri).body(()).unwrap());
        assert!(of("/api/v1/pods?&watch=true&timeoutSeconds=290"));
        assert!(of("/api/v1/namespaces/a/pods/b/log?&follow=true"));
        assert!(!of("/api/v1/pods?limit=500") && !of("/api/v1/nodes/watch=true"));
    }
}
