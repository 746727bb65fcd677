//! An API client whose requests have a timeout. Requests without a natural end have none: watches, followed logs, and
//! open streams into pods.

use std::io;
use std::time::Duration;

use hyper::Request;
use hyper::header::UPGRADE;
use kube::client::Body;
use kube::{Client, Config};
use tokio::time::timeout;

use crate::api::connection;

/// Creates a client. `time_limit` is the timeout, normally `REQUEST_TIMEOUT`.
pub(crate) fn client(mut config: Config, time_limit: Duration) -> Result<Client, kube::Error> {
    let namespace = config.default_namespace.clone();
    config.connect_timeout = Some(time_limit);
    let watches = connection::client(&config)?;
    let retries = std::mem::replace(&mut config.default_retry, false);
    let streams = connection::client(&config)?;
    config.default_retry = retries;
    config.read_timeout = Some(time_limit);
    // Otherwise the idle time of a reused connection would count.
    config.reset_reader_on_write = true;
    let calls = connection::client(&config)?;
    let service = tower::service_fn(move |request: Request<Body>| {
        let watches = watches.clone();
        let streams = streams.clone();
        let calls = calls.clone();
        async move {
            if is_long_running(&request) {
                return watches.send(request).await;
            }
            // The timeout applies to opening a stream into a pod, not to its duration.
            let is_upgrade = request.headers().contains_key(UPGRADE);
            let client = if is_upgrade { streams } else { calls };
            let response = timeout(time_limit, client.send(request)).await;
            response.unwrap_or_else(|elapsed| {
                Err(kube::Error::Service(io::Error::from(elapsed).into()))
            })
        }
    });
    Ok(Client::new(service, namespace))
}

/// Whether the request has no natural end.
fn is_long_running<T>(request: &Request<T>) -> bool {
    let query = request.uri().query().unwrap_or_default();
    query.split('&').any(|part| matches!(part, "watch=true" | "follow=true"))
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use kube::Api;
    use kube::api::WatchParams;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::error::describe_error;
    use crate::objects::{Node, Pod};

    const SHORT: Duration = Duration::from_millis(200);

    /// A client of an API server that sends this text in response to any request, and then nothing more.
    async fn client_with_response(text: &'static str) -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let mut connections = vec![];
            while let Ok((mut connection, _)) = listener.accept().await {
                connection.read_u8().await.unwrap();
                connection.write_all(text.as_bytes()).await.unwrap();
                connections.push(connection);
            }
        });
        let config = Config::new(format!("http://{address}").parse().unwrap());
        client(config, SHORT).unwrap()
    }

    #[tokio::test]
    async fn unanswered_call_times_out() {
        let half = "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{";
        for text in ["", half] {
            let nodes: Api<Node> = Api::all(client_with_response(text).await);
            let error = describe_error(&nodes.get("n1").await.unwrap_err());
            assert!(error.contains("the API server does not answer"), "{text}: {error}");
        }
    }

    #[tokio::test]
    async fn opening_a_stream_times_out() {
        let pods: Api<Pod> = Api::namespaced(client_with_response("").await, "im");
        let error = describe_error(&pods.portforward("etcd-0", &[2379]).await.err().unwrap());
        assert!(error.contains("the API server does not answer"), "{error}");
    }

    #[tokio::test]
    async fn idle_watch_does_not_time_out() {
        let silent_client =
            client_with_response("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await;
        let api: Api<Node> = Api::all(silent_client);
        let watch = api.watch(&WatchParams::default(), "0").await.unwrap();
        let mut watch = std::pin::pin!(watch);
        assert!(timeout(5 * SHORT, watch.next()).await.is_err(), "it ended");
    }

    #[test]
    fn recognizes_requests_without_end() {
        let is_endless =
            |uri: &str| is_long_running(&Request::builder().uri(uri).body(()).unwrap());
        assert!(is_endless("/api/v1/pods?&watch=true&timeoutSeconds=290"));
        assert!(is_endless("/api/v1/namespaces/a/pods/b/log?&follow=true"));
        assert!(!is_endless("/api/v1/pods?limit=500") && !is_endless("/api/v1/nodes/watch=true"));
    }
}
