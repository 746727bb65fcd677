//! Tests with servers that answer fixed bytes, with TLS, without it, or both at one port.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::connection::NodeTest;
use super::{Options, Protocol};
use firedrill_http::tls::{Tls, Trust};

/// Each answer follows a request that begins with these bytes. Other requests end the connection.
type Script = &'static [(&'static [u8], &'static [u8])];

async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin, script: Script) {
    let mut request = Vec::with_capacity(4096);
    let _ = stream.read_buf(&mut request).await;
    if let Some((_, answer)) = script.iter().find(|(start, _)| request.starts_with(start)) {
        let _ = stream.write_all(answer).await;
    }
    let _ = stream.shutdown().await;
}

fn acceptor() -> TlsAcceptor {
    let folder = tempfile::tempdir().unwrap();
    firedrill_testkit::certificates::make(folder.path());
    let certificate = CertificateDer::from_pem_file(folder.path().join("server.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(folder.path().join("server.key")).unwrap();
    let config = ServerConfig::builder_with_provider(firedrill_http::tls::provider());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    TlsAcceptor::from(Arc::new(config.with_single_cert(vec![certificate], key).unwrap()))
}

async fn probe(acceptor: TlsAcceptor, secure: Option<Script>, plain: Script) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let mut first = [0];
                let _ = stream.peek(&mut first).await;
                let is_tls_handshake = first == [22];
                match secure {
                    Some(script) if is_tls_handshake => {
                        answer(acceptor.accept(stream).await.ok()?, script).await
                    }
                    _ => answer(stream, plain).await,
                }
                Some(())
            });
        }
    });
    let options = Options {
        nodes: vec![],
        book: Default::default(),
        protocol: Protocol::Direct,
        config: Arc::new(Tls::default().config_for(Trust::Anything).unwrap()),
        server_name: None,
        needs_version_13: false,
        authorities: vec![],
        valid_for: Duration::ZERO,
        needs_certificate: false,
        paths: vec!["/api".into()],
        refuses_plaintext: true,
        timeout: Duration::from_secs(20),
    };
    let test =
        NodeTest { options: &options, state: &Arc::default(), node: "n1", address: &address };
    match test.run().await {
        Ok(limit) => format!("passes {limit:?}"),
        Err(flaw) => format!("{} {flaw}", if flaw.is_violation() { "fails:" } else { "unknown:" }),
    }
}

#[tokio::test]
async fn refusal_counts_only_in_the_protocol_of_the_port() {
    const BROWSER: (&[u8], &[u8]) = (
        b"GET",
        b"HTTP/1.0 200 OK\r\n\r\nIt looks like you are trying to access MongoDB over HTTP",
    );
    const MONGO: Script = &[BROWSER, (b"\x3a\0\0\0", b"\x10\0\0\0\0\0\0\0fdrl\x01\0\0\0")];
    const ZOOKEEPER: Script = &[(b"srvr", b"Zookeeper version: 3.9")];
    const ENVOY: Script = &[(b"GET /firedrill-check HTTP/1.1", b"HTTP/1.1 404 Not Found\r\n\r\n")];
    const GRPC: Script = &[(b"PRI", b"\0\0\0\x04\0\0\0\0\0")];
    const SAME_PAGE: (&[u8], &[u8]) =
        (b"GET", b"HTTP/1.1 308 Moved\r\nLocation: https://shop/firedrill-check\r\n\r\n");
    const REDIRECT: Script = &[SAME_PAGE];
    let passes = "passes None";
    let is_plain = "fails: accepts clients without TLS";
    let rows: [(Option<Script>, Script, &str); 12] = [
        (Some(MONGO), &[BROWSER], passes),
        (Some(MONGO), MONGO, is_plain),
        (Some(ZOOKEEPER), &[], passes),
        (Some(ZOOKEEPER), ZOOKEEPER, is_plain),
        (Some(ENVOY), ENVOY, is_plain),
        (Some(GRPC), GRPC, is_plain),
        (Some(ENVOY), REDIRECT, "passes Some(Redirect)"),
        (Some(ENVOY), &[(b"GET /api", b"HTTP/1.1 200 OK\r\n\r\n"), SAME_PAGE], is_plain),
        (None, REDIRECT, "passes Some(Redirect)"),
        (None, &[(b"", b"HTTP/1.1 400 Bad Request\r\n\r\n")], "fails: does not offer TLS"),
        (Some(&[(b"HELO", b"250 ok")]), &[(b"HELO", b"250 ok")], "unknown: speaks a protocol"),
        (None, &[(b"", b"220 mail ESMTP\r\n")], "unknown: does not begin with TLS"),
    ];
    let acceptor = acceptor();
    let found = futures::future::join_all(
        rows.map(|(secure, plain, _)| probe(acceptor.clone(), secure, plain)),
    )
    .await;
    for (row, (found, (.., expected))) in found.iter().zip(rows).enumerate() {
        assert!(found.starts_with(expected), "{row}: {found}");
    }
}
