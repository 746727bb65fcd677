//! Proxies HTTP/1, one request after the other. It only finds the ends of the messages, and forwards their bytes as
//! they are. What it cannot parse continues as a stream.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Buf;
use httparse::{EMPTY_HEADER, Header, Status};
use tokio::io::{AsyncWrite, AsyncWriteExt, sink};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::body::Body;
use super::call::{Call, Outcome, headers_of};
use super::ends::{BUFFER_MAX, Context, Reader, Side, Upstream};
use super::rules::Request;
use super::stream::Stream;
use firedrill_core::condition::{CallAction, Response};
use firedrill_record::history::calls::Protocol;

const HEADERS_MAX: usize = 200;
/// How long the body of a request that is not forwarded may take, if the caller gets no answer.
const BODY_TIMEOUT: Duration = Duration::from_millis(200);

/// A request whose head is at the start of the caller's buffer.
struct Head<'a> {
    call: Call<'a>,
    length: usize,
    body: Body,
    /// Whether the caller waits for permission to send the body.
    expects_continue: bool,
    /// Whether it expects the connection to end after the answer.
    closes: bool,
}

/// What follows an exchange.
enum Next {
    Request,
    /// Another protocol.
    Stream,
    Close,
}

fn find<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a [u8]> {
    headers.iter().rfind(|header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
}

fn parse_request<'a>(context: Context<'a>, bytes: &[u8]) -> httparse::Result<Head<'a>> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    let Status::Complete(length) = parsed.parse(bytes)? else { return Ok(Status::Partial) };
    let header = |name: &str| find(parsed.headers, name);
    let has = |name, word: &str| {
        header(name).is_some_and(|value| value.to_ascii_lowercase().starts_with(word.as_bytes()))
    };
    let target = parsed.path.unwrap_or_default();
    // A request to a proxy has the whole URL.
    let absolute = target.strip_prefix("http://").and_then(|rest| Some(&rest[rest.find('/')?..]));
    let method = parsed.method.unwrap_or_default().into();
    let path = absolute.unwrap_or(target).into();
    let request = Request { method, path, is_grpc: has("content-type", "application/grpc") };
    let host = header("host").map(|host| String::from_utf8_lossy(host).into());
    Ok(Status::Complete(Head {
        call: Call::begin(context, host, request, parsed.headers.iter().map(|h| (h.name, h.value))),
        length,
        body: Body::announced(header).unwrap_or(Body::NONE),
        expects_continue: has("expect", "100-continue"),
        closes: has("connection", "close") || parsed.version == Some(0),
    }))
}

pub(super) async fn serve(
    context: Context<'_>,
    caller: &mut Side,
    upstream: &mut Upstream,
) -> io::Result<()> {
    let mut host = None;
    let upgraded = loop {
        let head = match parse_request(context, &caller.reader.buffer) {
            Ok(Status::Complete(head)) => head,
            Ok(Status::Partial) if caller.reader.buffer.len() < BUFFER_MAX => {
                tokio::select! {
                    biased;
                    has_data = caller.reader.fill() => if has_data? { continue },
                    result = upstream.await_input() => result?,
                }
                // The dependency may say why it ends the connection.
                let rest = upstream.side.as_ref().map(|side| &side.reader.buffer[..]);
                return caller.writer.write_all(rest.unwrap_or_default()).await;
            }
            _ => break None,
        };
        let next = tokio::select! {
            biased;
            next = exchange(&head, caller, upstream) => next?,
            () = head.call.await_later_fault() => return Err(io::ErrorKind::ConnectionReset.into()),
        };
        host.clone_from(&head.call.host);
        match next {
            Next::Request => {}
            Next::Stream => break Some(head.call.request.clone()),
            Next::Close => return Ok(()),
        }
    };
    Stream::new(context, Protocol::Other, host, upgraded).serve(caller, upstream).await
}

/// Forwards a message whose head has this length.
async fn copy(
    from: &mut Reader,
    (mut length, mut body): (usize, Body),
    to: &mut (impl AsyncWrite + Unpin),
    mut on_data: impl FnMut(&[u8]),
) -> io::Result<()> {
    loop {
        length += body.advance(&from.buffer[length..], &mut on_data)?;
        to.write_all(&from.buffer[..length]).await?;
        from.buffer.advance(std::mem::take(&mut length));
        if body == Body::NONE {
            return Ok(());
        } else if !from.fill().await? {
            return if body == Body::UntilClose {
                Ok(())
            } else {
                Err(io::ErrorKind::UnexpectedEof.into())
            };
        }
    }
}

/// Reads a request without forwarding it.
async fn discard(head: &Head<'_>, caller: &mut Reader) -> io::Result<()> {
    copy(caller, (head.length, head.body), &mut sink(), |data| head.call.add(data)).await
}

async fn exchange(head: &Head<'_>, caller: &mut Side, upstream: &mut Upstream) -> io::Result<Next> {
    let call = &head.call;
    let server = match &call.effect.action {
        CallAction::Answer(response) => return answer(head, response, caller).await,
        CallAction::Reset => Err(io::ErrorKind::ConnectionReset.into()),
        CallAction::Hang => tokio::select! {
            biased;
            () = caller.reader.await_close() => Err(io::ErrorKind::TimedOut.into()),
            () = call.await_heal() => upstream.get_for(&mut caller.reader).await,
        },
        CallAction::Pass | CallAction::LoseAnswer => upstream.get_for(&mut caller.reader).await,
    };
    match server {
        Ok(server) => forward(head, caller, server).await,
        Err(error) => {
            let _ = timeout(BODY_TIMEOUT, discard(head, &mut caller.reader)).await;
            Err(error)
        }
    }
}

async fn answer(head: &Head<'_>, response: &Response, caller: &mut Side) -> io::Result<Next> {
    if head.expects_continue {
        caller.writer.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await?;
    }
    discard(head, &mut caller.reader).await?;
    tokio::select! {
        biased;
        () = head.call.delay() => {}
        () = caller.reader.await_close() => return Ok(Next::Close),
    }
    let reason =
        http::StatusCode::from_u16(response.status).ok().and_then(|code| code.canonical_reason());
    let mut headers = headers_of(response);
    headers.extend(response.grpc_status.map(|_| ("content-length".into(), "0".into())));
    let closes =
        head.closes || headers.iter().any(|(_, value)| value.eq_ignore_ascii_case("close"));
    headers.extend(head.closes.then(|| ("connection".into(), "close".into())));
    let headers: String =
        headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let body = if head.call.request.method == "HEAD" { "" } else { &response.body };
    let text = format!(
        "HTTP/1.1 {} {}\r\n{headers}\r\n{body}",
        response.status,
        reason.unwrap_or("Error")
    );
    head.call.note_answer(Outcome::of_response(response));
    caller.writer.write_all(text.as_bytes()).await?;
    Ok(if closes { Next::Close } else { Next::Request })
}

/// Forwards a request and its answer at the same time, because either can be a stream.
async fn forward(head: &Head<'_>, caller: &mut Side, server: &mut Side) -> io::Result<Next> {
    // `is_gone`: nothing more will be sent.
    let call = &head.call;
    let is_sent = AtomicBool::new(false);
    let is_gone = Notify::new();
    let is_answered = AtomicBool::new(false);
    call.note_forwarded();
    let send = async {
        let request = (head.length, head.body);
        let sent =
            copy(&mut caller.reader, request, &mut server.writer, |data| call.add(data)).await;
        is_sent.store(sent.is_ok(), Ordering::Relaxed);
        if sent.is_ok() && !is_answered.load(Ordering::Relaxed) {
            caller.reader.await_close().await;
        }
        // The answer still shows whether the dependency has accepted the call.
        if sent.is_err() || caller.reader.buffer.is_empty() && !is_answered.load(Ordering::Relaxed)
        {
            let _ = server.writer.shutdown().await;
        }
        is_gone.notify_one();
    };
    // A dependency may answer before it has the whole request, and then end the connection.
    let receive = async {
        let next = receive(call, &mut server.reader, &mut caller.writer, &is_gone).await?;
        is_answered.store(true, Ordering::Relaxed);
        match next {
            Next::Request if !is_sent.load(Ordering::Relaxed) => tokio::select! {
                () = server.reader.await_close() => Ok(Next::Close),
                () = is_gone.notified() => {
                    Ok(if is_sent.load(Ordering::Relaxed) { next } else { Next::Close })
                }
            },
            next => Ok::<_, io::Error>(next),
        }
    };
    tokio::pin!(send, receive);
    tokio::select! {
        biased;
        () = &mut send => receive.await,
        next = &mut receive => next,
    }
}

/// The length of the head of an answer, its status, what it says, and its body.
fn parse_answer(bytes: &[u8]) -> httparse::Result<(usize, u16, Outcome, Option<Body>)> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Response::new(&mut headers);
    let mut lenient = httparse::ParserConfig::default();
    lenient
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true);
    let Status::Complete(length) = lenient.parse_response(&mut parsed, bytes)? else {
        return Ok(Status::Partial);
    };
    let status = parsed.code.unwrap_or_default();
    let header = |name: &str| find(parsed.headers, name);
    Ok(Status::Complete((length, status, Outcome::of(status, header), Body::announced(header))))
}

async fn receive(
    call: &Call<'_>,
    server: &mut Reader,
    caller: &mut (impl AsyncWrite + Unpin),
    is_gone: &Notify,
) -> io::Result<Next> {
    let (length, status, outcome, body) = loop {
        match parse_answer(&server.buffer) {
            Ok(Status::Complete((length, 100 | 102..200, ..))) => {
                copy(server, (length, Body::NONE), caller, |_| {}).await?
            }
            Ok(Status::Complete(head)) => break head,
            Ok(Status::Partial) if server.buffer.len() < BUFFER_MAX => {
                if !server.fill().await? {
                    return caller.write_all(&server.buffer).await.map(|()| Next::Close);
                }
            }
            _ => return Ok(Next::Stream),
        }
    };
    call.note_result(outcome.answer);
    let is_lost = call.effect.action == CallAction::LoseAnswer;
    tokio::select! {
        biased;
        () = call.delay(), if !is_lost => {}
        () = call.await_heal(), if is_lost => return Err(io::ErrorKind::ConnectionReset.into()),
        () = is_gone.notified() => return Ok(Next::Close),
    }
    call.note_answer(outcome);
    let method = call.request.method.as_str();
    let (body, next) = match (method, status, body) {
        (_, 101, _) | ("CONNECT", 200..300, _) => (Body::NONE, Next::Stream),
        ("HEAD", ..) | (_, 204 | 304, _) => (Body::NONE, Next::Request),
        (.., None | Some(Body::UntilClose)) => (Body::UntilClose, Next::Close),
        (.., Some(body)) => (body, Next::Request),
    };
    copy(server, (length, body), caller, |_| {}).await.map(|()| next)
}
