//! Connections to the API server, through a proxy if the configuration has one. kube's own client does not set
//! `TCP_NODELAY`, without which a small write can wait up to 40 ms for the acknowledgement of the previous one. Its
//! support of proxies compares `NO_PROXY` with the proxy itself, instead of the API server.

use std::error::Error;

use hyper::Uri;
use hyper::rt::{Read, Write};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Client as Connections;
use hyper_util::client::legacy::connect::proxy::SocksV5;
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};
use tower::retry::RetryLayer;
use tower::{BoxError, Service, ServiceBuilder};

use firedrill_http::proxy;

/// Creates a client for the configured API server, with the timeouts, the proxy and the retries of `config`.
pub(crate) fn client(config: &Config) -> Result<Client, kube::Error> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let Some(proxy) = &config.proxy_url else { return client_with_connector(config, tcp) };
    match proxy.scheme_str() {
        Some("http") => client_with_connector(config, proxy::tunnel(proxy, tcp)),
        Some("https") => {
            let tls = config.rustls_https_connector_with_connector(tcp)?;
            client_with_connector(config, proxy::tunnel(proxy, tls))
        }
        Some("socks5" | "socks5h") => {
            let socks = SocksV5::new(proxy.clone(), tcp);
            match proxy::login(proxy) {
                Some((user, password)) => {
                    client_with_connector(config, socks.with_auth(user, password))
                }
                None => client_with_connector(config, socks),
            }
        }
        _ => Err(kube::Error::ProxyProtocolUnsupported { proxy_url: Box::new(proxy.clone()) }),
    }
}

fn client_with_connector<C>(config: &Config, connector: C) -> Result<Client, kube::Error>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Error + Send + Sync + 'static,
{
    let tls = config.rustls_https_connector_with_connector(connector)?;
    let mut connector = TimeoutConnector::new(tls);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let connections = Connections::builder(TokioExecutor::new()).build::<_, Body>(connector);
    let retries = config.default_retry.then(|| RetryLayer::new(RetryPolicy::server_retry()));
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(retries)
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(connections);
    Ok(Client::new(service, config.default_namespace.clone()))
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;
    use kube::Api;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::objects::Node;

    /// Accepts one connection, and returns its first lines, up to an empty one.
    async fn accept(listener: &TcpListener) -> (BufReader<TcpStream>, Vec<String>) {
        let (stream, _) = listener.accept().await.unwrap();
        let mut stream = BufReader::new(stream);
        let mut lines = vec![];
        loop {
            let mut line = String::new();
            stream.read_line(&mut line).await.unwrap();
            match line.trim_end() {
                "" => return (stream, lines),
                line => lines.push(line.to_string()),
            }
        }
    }

    #[tokio::test]
    async fn requests_go_through_the_proxy() {
        let [server, proxy] =
            [(), ()].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).map(|bound| {
                bound.set_nonblocking(true).unwrap();
                TcpListener::from_std(bound).unwrap()
            });
        let address = server.local_addr().unwrap();
        let proxy_address = proxy.local_addr().unwrap();
        let mut config = Config::new(format!("http://{address}").parse().unwrap());
        config.proxy_url = Some(format!("http://me:p%40ss@{proxy_address}").parse().unwrap());
        let proxied = tokio::spawn(async move {
            let (mut stream, lines) = accept(&proxy).await;
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut upstream = TcpStream::connect(address).await.unwrap();
            let _ = copy_bidirectional(&mut stream, &mut upstream).await;
            lines
        });
        tokio::spawn(async move {
            let (mut stream, lines) = accept(&server).await;
            assert!(lines[0].starts_with("GET /api/v1/nodes/n1 "), "{lines:?}");
            let body = r#"{"metadata": {"name": "n1"}}"#;
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
            stream.write_all((head + body).as_bytes()).await.unwrap();
        });
        let nodes: Api<Node> = Api::all(client(&config).unwrap());
        assert_eq!(nodes.get("n1").await.unwrap().metadata.name.as_deref(), Some("n1"));
        drop(nodes);
        let lines = proxied.await.unwrap();
        assert_eq!(lines[0], format!("CONNECT {address} HTTP/1.1"));
        let login = format!("Basic {}", BASE64_STANDARD.encode("me:p@ss"));
        assert!(lines.iter().any(|line| line.ends_with(&login)), "{lines:?}");
    }
}
