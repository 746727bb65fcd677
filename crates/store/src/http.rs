//! Answers HTTP requests on the port for clients: `GET /metrics` returns the metrics of the node.

use futures::StreamExt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_util::codec::{Framed, LinesCodec, LinesCodecError};

use super::service::Service;

/// The maximum number of headers of a request.
const MAX_HEADERS: usize = 100;

/// Returns the path if a line is the first one of an HTTP request with the method GET.
pub(super) fn path(line: &str) -> Option<&str> {
    let (target, version) = line.strip_prefix("GET ")?.split_once(' ')?;
    version.starts_with("HTTP/1.").then(|| target.split('?').next().unwrap_or(target))
}

/// Reads the remaining lines of a request, answers it, and closes the connection.
pub(super) async fn respond(
    mut lines: Framed<TcpStream, LinesCodec>,
    path: &str,
    service: &Service,
) -> Result<(), LinesCodecError> {
    // The client would get a reset instead of the answer if data were unread.
    for _ in 0..MAX_HEADERS {
        match lines.next().await.transpose()? {
            Some(line) if !line.is_empty() => {}
            _ => break,
        }
    }
    let (status, body) = match path {
        "/metrics" => ("200 OK", service.metrics().await),
        _ => ("404 Not Found", "the metrics are at /metrics\n".into()),
    };
    let kind = "text/plain; version=0.0.4; charset=utf-8";
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: \
         close\r\n\r\n"
    );
    let mut stream = lines.into_inner();
    stream.write_all((head + &body).as_bytes()).await?;
    Ok(stream.shutdown().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_http_requests_have_a_path() {
        assert_eq!(path("GET /metrics HTTP/1.1"), Some("/metrics"));
        assert_eq!(path("GET /metrics?a=b HTTP/1.0"), Some("/metrics"));
        assert_eq!(path("{\"status\":true}"), None);
        assert_eq!(path("GET key"), None);
    }
}
