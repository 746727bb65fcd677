//! Serves client connections with one line for each request and each answer.

use std::pin::pin;
use std::sync::Arc;

use futures::{SinkExt, StreamExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::{Framed, LinesCodec, LinesCodecError};
use tokio_util::sync::CancellationToken;

use super::error::Refusal;
use super::protocol::{LINE, Request, Response, drill};
use super::service::Service;
use super::{accept, feed, http};

/// Answers clients until `stop` is cancelled.
pub(crate) async fn serve(listener: TcpListener, service: Arc<Service>, stop: CancellationToken) {
    accept::serve(listener, "client", stop, |stream| {
        let service = service.clone();
        async move { handle_connection(stream, &service).await }
    })
    .await;
}

async fn handle_connection(stream: TcpStream, service: &Service) -> Result<(), LinesCodecError> {
    stream.set_nodelay(true)?;
    let mut lines = Framed::new(stream, LinesCodec::new_with_max_length(LINE));
    let mut next = lines.next().await;
    while let Some(line) = next {
        let line = match line {
            Ok(line) => line,
            Err(LinesCodecError::MaxLineLengthExceeded) => {
                lines.send(json(&Response::from(Refusal::LineTooLong { max: LINE }))).await?;
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        if let Some(path) = http::path(&line) {
            return http::respond(lines, path, service).await;
        }
        let request = serde_json::from_str(&line);
        if let Ok(Request::Subscribe { client, subscribe }) = request {
            return feed::serve(lines, drill(client), subscribe, service).await;
        }
        let may_abandon = matches!(&request, Ok(request) if service.may_abandon(request));
        let mut answer = pin!(answer(request, service));
        let mut pipelined = None;
        let answer = tokio::select! {
            biased;
            // Either the next request arrives, or the client disconnects, and its request is dropped.
            line = lines.next(), if may_abandon => match line {
                Some(line) => {
                    pipelined = Some(line);
                    answer.await
                }
                None => return Ok(()),
            },
            answer = &mut answer => answer,
        };
        lines.send(answer).await?;
        next = match pipelined {
            None => lines.next().await,
            pipelined => pipelined,
        };
    }
    Ok(())
}

async fn answer(request: serde_json::Result<Request>, service: &Service) -> String {
    match request {
        Ok(Request::Status { .. }) => json(&service.status()),
        Ok(request) => json(&service.respond(request).await),
        Err(_) => json(&Response::from(Refusal::NotARequest)),
    }
}

fn json<T: serde::Serialize>(value: &T) -> String {
    serde_json::to_string(value)
        .unwrap_or_else(|_| r#"{"unknown":"the answer cannot be written as JSON"}"#.into())
}
