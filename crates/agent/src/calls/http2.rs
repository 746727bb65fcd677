//! Proxies HTTP/2 in clear text, and so gRPC. Each stream is one call.

use std::future::{pending, poll_fn};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use h2::client::{ResponseFuture, SendRequest};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, HeaderValue};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::timeout;

use super::call::{Call, Outcome, headers_of};
use super::ends::{Context, Side, Upstream};
use super::rules::Request;
use firedrill_core::condition::{CallAction, Response};
use firedrill_record::history::calls::Answer;

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n";
/// The windows. That of the connection is so large that streams which hang do not block the others.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 1 << 30;
/// Callers that time out reset many streams, which is no attack here.
const RESETS_MAX: usize = 100_000;
/// How long the rest of a message is read if it is not forwarded.
const REST_TIMEOUT: Duration = Duration::from_millis(200);

/// Whether these bytes begin with a frame of settings.
pub(super) fn is_settings(bytes: &[u8]) -> bool {
    matches!(bytes, [0, _, _, 4, 0, 0, 0, 0, 0, ..])
}

/// Why a call has ended early.
enum Abort {
    Stream(Reason),
    /// The whole connection must be reset.
    Connection,
}

impl From<h2::Error> for Abort {
    fn from(error: h2::Error) -> Abort {
        match error.reason() {
            _ if error.is_io() => Abort::Connection,
            // The dependency has not begun with this stream.
            Some(Reason::NO_ERROR) if error.is_go_away() => Abort::Stream(Reason::REFUSED_STREAM),
            reason => Abort::Stream(reason.unwrap_or(Reason::CANCEL)),
        }
    }
}

fn transport(Side { reader, writer }: &mut Side) -> impl AsyncRead + AsyncWrite + Unpin {
    tokio::io::join(io::Cursor::new(reader.buffer.split()).chain(&mut reader.half), writer)
}

pub(super) async fn serve(
    context: Context<'_>,
    caller: &mut Side,
    upstream: &mut Upstream,
) -> io::Result<()> {
    let server = upstream.get_for(&mut caller.reader).await?;
    let (sender, outgoing) = h2::client::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_reset_streams(RESETS_MAX)
        .enable_push(false)
        .handshake(transport(server))
        .await
        .map_err(io::Error::other)?;
    let mut incoming = h2::server::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_reset_streams(RESETS_MAX)
        .max_pending_accept_reset_streams(RESETS_MAX)
        .max_local_error_reset_streams(None)
        .handshake(transport(caller))
        .await
        .map_err(io::Error::other)?;
    let (mut outgoing, mut is_open, mut calls) =
        (std::pin::pin!(outgoing), true, FuturesUnordered::new());
    loop {
        tokio::select! {
            biased;
            result = &mut outgoing, if is_open => {
                result.map_err(io::Error::other)?;
                is_open = false;
                incoming.graceful_shutdown();
            }
            Some(result) = calls.next() => result?,
            accepted = incoming.accept() => match accepted {
                Some(Ok((request, respond))) => {
                    calls.push(serve_call(context, request, respond, sender.clone()));
                }
                _ => break,
            },
        }
    }
    // The answers on their way still show whether the dependency has accepted their calls.
    drop(incoming);
    let rest = async {
        tokio::select! {
            _ = outgoing, if is_open => {}
            _ = calls.count() => {}
        }
    };
    let _ = timeout(2 * REST_TIMEOUT, rest).await;
    Ok(())
}

/// Fails if the connection must be reset.
async fn serve_call(
    context: Context<'_>,
    request: http::Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    sender: SendRequest<Bytes>,
) -> io::Result<()> {
    let (head, mut body) = request.into_parts();
    let text = |name| head.headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let host =
        head.uri.authority().map(|authority| authority.as_str()).or(text("host")).map(String::from);
    let request = Request {
        method: head.method.to_string(),
        path: head.uri.path_and_query().map(|path| path.to_string()).unwrap_or_default(),
        is_grpc: text("content-type").is_some_and(|kind| kind.starts_with("application/grpc")),
    };
    let headers = head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    let call = Call::begin(context, host, request, headers);
    let result = tokio::select! {
        biased;
        result = exchange(&call, (head, &mut body), &mut respond, sender) => result,
        () = call.await_later_fault() => Err(Abort::Stream(Reason::INTERNAL_ERROR)),
    };
    match result {
        Err(Abort::Stream(reason)) => respond.send_reset(reason),
        Err(Abort::Connection) => return Err(io::ErrorKind::ConnectionReset.into()),
        Ok(()) => {}
    }
    Ok(())
}

/// Returns when the caller has cancelled its call.
async fn await_cancel(respond: &mut SendResponse<Bytes>) -> Abort {
    let _ = poll_fn(|context| respond.poll_reset(context)).await;
    Abort::Stream(Reason::CANCEL)
}

/// Reads what comes soon of a message that is not forwarded, and returns its trailers.
async fn discard(from: &mut RecvStream, on_data: impl Fn(&[u8])) -> Option<HeaderMap> {
    let read = async {
        while let Some(data) = from.data().await.transpose().ok()? {
            on_data(&data);
            from.flow_control().release_capacity(data.len()).ok()?;
        }
        from.trailers().await.ok()?
    };
    timeout(REST_TIMEOUT, read).await.ok()?
}

async fn exchange(
    call: &Call<'_>,
    (head, body): (http::request::Parts, &mut RecvStream),
    respond: &mut SendResponse<Bytes>,
    sender: SendRequest<Bytes>,
) -> Result<(), Abort> {
    let action = &call.effect.action;
    if matches!(action, CallAction::Answer(_) | CallAction::Reset) {
        discard(body, |data| call.add(data)).await;
    }
    match action {
        CallAction::Answer(response) => return answer(call, response, respond).await,
        CallAction::Reset if call.effect.is_selective => {
            return Err(Abort::Stream(Reason::INTERNAL_ERROR));
        }
        CallAction::Reset => return Err(Abort::Connection),
        CallAction::Hang => tokio::select! {
            biased;
            abort = await_cancel(respond) => return Err(abort),
            () = call.await_heal() => {}
        },
        CallAction::Pass | CallAction::LoseAnswer => {}
    }
    let (request, is_empty) = (http::Request::from_parts(head, ()), body.is_end_stream());
    let (response, mut stream) = sender.ready().await?.send_request(request, is_empty)?;
    call.note_forwarded();
    // If this fails, the answer has the reason.
    let send = async {
        if !is_empty && relay(body, &mut stream, |data| call.add(data), |_| {}).await.is_err() {
            stream.send_reset(Reason::CANCEL);
        }
        pending().await
    };
    tokio::select! {
        biased;
        result = send => result,
        result = receive(call, response, respond) => result,
    }
}

async fn answer(
    call: &Call<'_>,
    response: &Response,
    respond: &mut SendResponse<Bytes>,
) -> Result<(), Abort> {
    tokio::select! {
        biased;
        () = call.delay() => {}
        abort = await_cancel(respond) => return Err(abort),
    }
    let headers = headers_of(response)
        .into_iter()
        .filter(|(name, _)| !name.eq_ignore_ascii_case("connection"));
    let head = http::Response::builder().status(response.status);
    let head = headers.fold(head, |head, (name, value)| head.header(name, value)).body(());
    let is_empty = response.body.is_empty() || call.request.method == "HEAD";
    call.note_answer(Outcome::of_response(response));
    let mut stream = respond.send_response(head.map_err(|_| Abort::Connection)?, is_empty)?;
    Ok(if is_empty { Ok(()) } else { stream.send_data(response.body.clone().into(), true) }?)
}

async fn receive(
    call: &Call<'_>,
    mut response: ResponseFuture,
    respond: &mut SendResponse<Bytes>,
) -> Result<(), Abort> {
    let (head, mut body) = tokio::select! {
        biased;
        response = &mut response => response?.into_parts(),
        abort = await_cancel(respond) => return Err(abort),
    };
    let status = head.status.as_u16();
    let outcome_of =
        |headers: &HeaderMap| Outcome::of(status, |name| Some(headers.get(name)?.as_bytes()));
    let outcome = outcome_of(&head.headers);
    // The status of gRPC usually follows the messages.
    let is_open = call.request.is_grpc && outcome.answer == Answer::Status(200);
    if !is_open {
        call.note_result(outcome.answer);
    }
    let is_lost = call.effect.action == CallAction::LoseAnswer;
    let abort = tokio::select! {
        biased;
        () = call.delay(), if !is_lost => None,
        () = call.await_heal(), if is_lost => Some(Abort::Stream(Reason::INTERNAL_ERROR)),
        abort = await_cancel(respond) => Some(abort),
    };
    if let Some(abort) = abort {
        if let (true, Some(trailers)) = (is_open, discard(&mut body, |_| {}).await) {
            call.note_result(outcome_of(&trailers).answer);
        }
        return Err(abort);
    }
    if !is_open {
        call.note_answer(outcome);
    }
    let is_empty = body.is_end_stream();
    let mut stream = respond.send_response(http::Response::from_parts(head, ()), is_empty)?;
    let on_trailers = |trailers: &HeaderMap| {
        if is_open {
            call.note_result(outcome_of(trailers).answer);
            call.note_answer(outcome_of(trailers));
        }
    };
    if is_empty { Ok(()) } else { relay(&mut body, &mut stream, |_| {}, on_trailers).await }
}

/// Forwards the rest of a message as fast as its receiver takes it.
async fn relay(
    from: &mut RecvStream,
    to: &mut SendStream<Bytes>,
    on_data: impl Fn(&[u8]),
    on_trailers: impl Fn(&HeaderMap),
) -> Result<(), Abort> {
    let cancelled = || Abort::Stream(Reason::CANCEL);
    loop {
        let mut data = tokio::select! {
            biased;
            data = from.data() => match data {
                Some(data) => data?,
                None => break,
            },
            _ = poll_fn(|context| to.poll_reset(context)) => return Err(cancelled()),
        };
        on_data(&data);
        let length = data.len();
        to.reserve_capacity(length);
        while !data.is_empty() {
            while to.capacity() == 0 {
                poll_fn(|context| to.poll_capacity(context)).await.ok_or_else(cancelled)??;
            }
            let part = data.split_to(to.capacity().min(data.len()));
            let is_last = data.is_empty() && from.is_end_stream();
            to.send_data(part, is_last)?;
            if is_last {
                return Ok(from.flow_control().release_capacity(length)?);
            }
        }
        from.flow_control().release_capacity(length)?;
    }
    Ok(match from.trailers().await? {
        Some(trailers) => {
            on_trailers(&trailers);
            to.send_trailers(trailers)
        }
        None => to.send_data(Bytes::new(), true),
    }?)
}
