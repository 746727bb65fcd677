//! Answers the probes of a kubelet in place of a silent pod. A pod whose machine has died stays ready until the cluster
//! notices the loss. Its own processes could not keep it ready, because their health may depend on other hosts.
//!
//! Invariant: only probes get an answer. Users of a NodePort can have the same source address as the kubelet.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::connect::listen;
use firedrill_core::runtime;

const USER_AGENT: &str = "user-agent: kube-probe/";
const RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// How many bytes of a request may precede its user agent.
const HEAD_MAX: u64 = 16 << 10;
/// How long other connections stay open. Linux gives up on an unanswered packet after about this time.
const SILENCE_MAX: Duration = Duration::from_secs(15 * 60);

/// Answers probes on a free port of every address, and returns that port.
pub(super) fn answer_probes() -> io::Result<u16> {
    listen(|stream| drop(runtime::spawn(timeout(SILENCE_MAX, answer(stream)))))
}

async fn answer(mut stream: TcpStream) -> io::Result<()> {
    if is_probe(&mut stream).await {
        stream.write_all(RESPONSE).await?;
    }
    // The caller closes first.
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
}

async fn is_probe(stream: &mut TcpStream) -> bool {
    let mut lines = BufReader::new(stream.take(HEAD_MAX)).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line.to_ascii_lowercase().starts_with(USER_AGENT) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[tokio::test]
    async fn only_probes_get_an_answer() {
        let port = answer_probes().unwrap();
        for (agent, expected) in [("kube-probe/1.34", RESPONSE), ("curl/8.5.0", b"")] {
            let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
            let request = format!("GET /ready HTTP/1.1\r\nHost: a\r\nUser-Agent: {agent}\r\n\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
            let mut response = vec![];
            stream.read_to_end(&mut response).await.unwrap();
            assert_eq!(response, expected, "{agent}");
        }
    }
}
