//! Opens the connections of one user, and exchanges requests and answers over them.
//!
//! A user sends one request at a time, so it needs no shared pool. It uses no proxy of the environment, which could
//! answer instead of the service, and repeats only the requests that browsers and Go's client repeat (`may_repeat`).
//!
//! Rejected: a client of reqwest for each user. Its layers took up to a quarter of firedrill's processor time.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::client::conn::{TrySendError, http1, http2};
use hyper::header::{
    ACCEPT, CONTENT_LENGTH, COOKIE, HOST, HeaderMap, HeaderValue, SET_COOKIE, USER_AGENT,
};
use hyper::{Method, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use reqwest::cookie::CookieStore;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;
use tower::ServiceExt;

use super::alias::Alias;
use super::destination::Destination;
use super::session::Session;
use super::{Service, root_cause};
use crate::client::{idle_time, tls};
use crate::error::Error;
use firedrill_core::runtime;

/// The interval at which TCP tests an idle connection, unless a subscriber sets one. It is that of Go and of reqwest.
const KEEPALIVE: Duration = Duration::from_secs(15);
const KEEPALIVE_RETRIES: u32 = 3;
/// An idle connection is not used after this time, as in Go, because a firewall may have forgotten it.
const IDLE_LIMIT: Duration = Duration::from_secs(90);
/// The least time for a connect to one of the addresses of a name, as in Go.
const ADDRESS_TIME: Duration = Duration::from_secs(2);
/// How much longer than two round trips the close of an idle connection may take to arrive. A later close has
/// interrupted the server's work on the request.
const CLOSE_DELAY: Duration = Duration::from_millis(50);
/// The firewalls of cloud providers refuse requests without this header.
const AGENT: HeaderValue =
    HeaderValue::from_static(concat!("firedrill/", env!("CARGO_PKG_VERSION")));

/// A request whose placeholders are filled.
pub(super) struct Outgoing {
    pub method: Method,
    pub to: Arc<Destination>,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// Whether it changes nothing.
    pub is_safe: bool,
}

/// Why a request got no answer.
pub(super) struct SendError {
    pub error: Error,
    /// Whether the service may have received it.
    pub is_lost: bool,
}

impl SendError {
    pub fn unsent(error: impl Into<Error>) -> SendError {
        SendError { error: error.into(), is_lost: false }
    }
}

/// The connections of one user: at most one to each server.
pub(super) struct Transport {
    idle: IdleConnections,
    /// The connections of a new user, which take the place of the others during its operation.
    of_new_user: Option<IdleConnections>,
    /// The server that it uses under the name of the service.
    pub alias: Option<Alias>,
    pub keepalive: Duration,
}

type IdleConnections = Arc<Mutex<Vec<OpenConnection>>>;

struct OpenConnection {
    /// The URL for which it was opened.
    to: Arc<Destination>,
    sender: Sender,
    used_at: Instant,
    /// How long it took to open, which is at least a round trip.
    connect_time: Duration,
}

enum Sender {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

/// An answer whose body is still to be read.
pub(super) struct Response {
    /// The URL after redirects.
    pub from: Arc<Destination>,
    pub message: hyper::Response<Incoming>,
    /// A connection of HTTP/1 is free again at the end of the body.
    connection: Option<(OpenConnection, IdleConnections)>,
}

impl Transport {
    pub fn new() -> Transport {
        Transport { idle: Arc::default(), of_new_user: None, alias: None, keepalive: KEEPALIVE }
    }

    /// Closes the connections. One that still has an answer closes after it.
    pub fn close(&mut self) {
        self.idle = Arc::default();
        self.set_new_user(self.is_new_user());
    }

    /// Begins or ends the operation of a new user.
    pub fn set_new_user(&mut self, is_new_user: bool) {
        self.of_new_user = is_new_user.then(Arc::default);
    }

    pub fn is_new_user(&self) -> bool {
        self.of_new_user.is_some()
    }

    fn idle(&self) -> &IdleConnections {
        self.of_new_user.as_ref().unwrap_or(&self.idle)
    }

    /// Sends a request with the cookies of the session, and returns the beginning of its answer.
    pub async fn send(
        &self,
        request: &Outgoing,
        service: &Service,
        session: &Session,
    ) -> Result<Response, SendError> {
        let to = &request.to;
        let mut kept = self.take_idle(request).await;
        let mut is_repeated = false;
        let (mut connection, message) = loop {
            let (mut connection, task) = match kept.take() {
                Some(connection) => (connection, None),
                None => {
                    let started_at = Instant::now();
                    let opened =
                        timeout(service.timeout, self.open(to, service, session.number).boxed())
                            .await;
                    let (sender, task) =
                        opened.unwrap_or(Err(Error::Timeout)).map_err(SendError::unsent)?;
                    let used_at = Instant::now();
                    let connect_time = started_at.elapsed();
                    (OpenConnection { to: to.clone(), sender, used_at, connect_time }, Some(task))
                }
            };
            // A new connection starts after it has the request, which then gets its error.
            let answer = connection.sender.send(request, session);
            let is_new = task.map(runtime::spawn).is_some();
            let idle_close_until = Instant::now() + connection.connect_time * 2 + CLOSE_DELAY;
            match answer.await {
                Ok(message) => break (connection, message),
                Err(mut failure) => {
                    let is_lost = failure.take_message().is_none();
                    let error = failure.into_error();
                    let was_idle = !is_new && Instant::now() <= idle_close_until;
                    if is_lost && !is_repeated && may_repeat(&error, was_idle && request.is_safe) {
                        is_repeated = true;
                        service.repeated.fetch_add(1, Ordering::Relaxed);
                    } else if is_lost || is_new {
                        return Err(SendError { error: describe(&error), is_lost });
                    }
                }
            }
        };
        if message.headers().contains_key(SET_COOKIE) {
            service.has_set_cookie.store(true, Ordering::Relaxed);
            session.set_cookies(&mut message.headers().get_all(SET_COOKIE).iter(), &to.url);
        }
        connection.used_at = Instant::now();
        let is_shared = matches!(connection.sender, Sender::Http2(_));
        let connection = Some((connection, self.idle().clone()));
        let mut response = Response { from: to.clone(), message, connection };
        if is_shared {
            response.release();
        }
        Ok(response)
    }

    /// The connection to this server, unless that has closed it, or may close it under a write.
    async fn take_idle(&self, Outgoing { to, is_safe, .. }: &Outgoing) -> Option<OpenConnection> {
        let mut connection = {
            let mut idle = self.idle().lock();
            idle.retain(|connection| connection.used_at.elapsed() < IDLE_LIMIT);
            let index = idle.iter().position(|connection| connection.to.has_origin_of(to))?;
            idle.swap_remove(index)
        };
        if !is_safe && idle_time::may_expire_now(connection.used_at.elapsed()) {
            return None;
        }
        match &mut connection.sender {
            Sender::Http1(sender) => sender.ready().await.ok()?,
            Sender::Http2(sender) => sender.ready().await.ok()?,
        }
        Some(connection)
    }

    /// Tries the addresses of a server in turn, and those of the other IP version at the same time (RFC 6555).
    async fn connect(
        &self,
        server: Uri,
        addresses: Vec<SocketAddr>,
        limit: Duration,
    ) -> Result<TcpStream, Error> {
        let count = addresses.iter().filter(|one| one.is_ipv4() == addresses[0].is_ipv4()).count();
        let resolve = move |_| std::future::ready(io::Result::Ok(addresses.clone().into_iter()));
        let mut connector = HttpConnector::new_with_resolver(tower::service_fn(resolve));
        connector.enforce_http(false);
        connector.set_nodelay(true);
        // The connector divides it among these addresses.
        connector.set_connect_timeout(Some(limit.max(ADDRESS_TIME * count as u32)));
        connector.set_keepalive(Some(self.keepalive));
        connector.set_keepalive_interval(Some(self.keepalive));
        connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
        connector.set_tcp_user_timeout(Some(self.keepalive * 2));
        connector.oneshot(server).await.map(TokioIo::into_inner).map_err(|e| describe(&e))
    }

    /// Also returns the task that reads and writes the connection.
    async fn open(
        &self,
        to: &Destination,
        service: &Service,
        user: u32,
    ) -> Result<(Sender, BoxFuture<'static, ()>), Error> {
        let server = self.alias.as_ref().and_then(|alias| alias.server_of(&to.url));
        let server = server.unwrap_or_else(|| to.uri.clone());
        let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
        let addresses = service.resolver.resolve(host, user).await.map_err(|e| describe(&e))?;
        let stream = self.connect(server, addresses, service.timeout).await?;
        let (stream, is_http2) = if to.url.scheme() == "https" {
            let host = to.url.host_str().unwrap_or_default().trim_matches(['[', ']']);
            let name = ServerName::try_from(host.to_string()).map_err(Error::external)?;
            let tls = if self.is_new_user() { &service.tls_without_sessions } else { &service.tls };
            let stream = TlsConnector::from(tls.clone()).connect(name, stream).await;
            let stream = stream.map_err(|e| describe(&e))?;
            let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
            (Either::Right(Box::new(stream)), is_http2)
        } else {
            (Either::Left(stream), false)
        };
        let stream = TokioIo::new(stream);
        let failed = |e| describe(&e);
        Ok(if is_http2 || service.is_always_http2 {
            let (sender, task) =
                http2::handshake(TokioExecutor::new(), stream).await.map_err(failed)?;
            (Sender::Http2(sender), task.map(drop).boxed())
        } else {
            let (sender, task) = http1::handshake(stream).await.map_err(failed)?;
            (Sender::Http1(sender), task.with_upgrades().map(drop).boxed())
        })
    }
}

impl Sender {
    /// Queues a request at once. An error has the request if no byte of it has left.
    #[expect(clippy::result_large_err, reason = "the error is hyper's")]
    fn send(
        &mut self,
        Outgoing { method, to, headers, body, .. }: &Outgoing,
        session: &Session,
    ) -> impl Future<
        Output = Result<hyper::Response<Incoming>, TrySendError<hyper::Request<Full<Bytes>>>>,
    > + use<> {
        let mut request = hyper::Request::new(Full::new(body.clone()));
        *request.method_mut() = method.clone();
        *request.headers_mut() = headers.clone();
        request.headers_mut().entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));
        request.headers_mut().entry(USER_AGENT).or_insert(AGENT);
        if body.is_empty() && matches!(*method, Method::POST | Method::PUT | Method::PATCH) {
            request.headers_mut().entry(CONTENT_LENGTH).or_insert(HeaderValue::from_static("0"));
        }
        if let Some(cookies) = session.cookies(&to.url) {
            request.headers_mut().entry(COOKIE).or_insert(cookies);
        }
        match self {
            Sender::Http1(sender) => {
                request.headers_mut().entry(HOST).or_insert_with(|| to.host.clone());
                *request.uri_mut() =
                    to.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
                sender.try_send_request(request).left_future()
            }
            Sender::Http2(sender) => {
                *request.uri_mut() = to.uri.clone();
                sender.try_send_request(request).right_future()
            }
        }
    }
}

impl Response {
    pub fn status(&self) -> u16 {
        self.message.status().as_u16()
    }

    pub fn headers(&self) -> &HeaderMap {
        self.message.headers()
    }

    /// Whether the server has announced the length of the body.
    pub fn has_length(&self) -> bool {
        self.message.body().size_hint().exact().is_some()
    }

    /// The next part of the body. `None`: it has ended.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, hyper::Error> {
        while let Some(frame) = self.message.body_mut().frame().await {
            if let Ok(data) = frame?.into_data() {
                return Ok(Some(data));
            }
        }
        self.release();
        Ok(None)
    }

    fn release(&mut self) {
        if let Some((connection, idle)) = self.connection.take() {
            idle.lock().push(connection);
        }
    }

    /// The connection, after an answer with status 101.
    #[cfg(feature = "websocket")]
    pub async fn upgrade(self) -> Result<Upgraded, Error> {
        hyper::upgrade::on(self.message).await.map(TokioIo::new).map_err(|e| describe(&e))
    }
}

/// A connection that has left HTTP for another protocol.
#[cfg(feature = "websocket")]
pub(super) type Upgraded = TokioIo<hyper::upgrade::Upgraded>;

/// Whether HTTP/2 says that the server has not processed a request, or the connection has ended under one for which
/// that `is_harmless`.
fn may_repeat(error: &hyper::Error, is_harmless: bool) -> bool {
    let cause = std::error::Error::source(error);
    let is_refused =
        cause.and_then(|cause| cause.downcast_ref()).is_some_and(|error: &h2::Error| {
            let reason =
                if error.is_go_away() { h2::Reason::NO_ERROR } else { h2::Reason::REFUSED_STREAM };
            error.is_remote() && error.reason() == Some(reason)
        });
    let has_ended = error.is_incomplete_message()
        || error.is_canceled()
        || cause.is_some_and(|cause| cause.is::<io::Error>());
    is_refused || is_harmless && has_ended
}

fn describe(error: &(dyn std::error::Error + 'static)) -> Error {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    let is_timeout = |error: &io::Error| error.kind() == io::ErrorKind::TimedOut;
    match tls::mismatch(error).filter(|text| text != tls::NOT_USED) {
        _ if causes.any(|cause| cause.downcast_ref().is_some_and(is_timeout)) => Error::Timeout,
        Some(rejection) => Error::CertificateRejected(rejection),
        None => Error::External(root_cause(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silent_address_of_a_name_gets_two_seconds() {
        let silent = tokio::net::TcpSocket::new_v4().unwrap();
        silent.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let silent = silent.listen(0).unwrap();
        let live = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let addresses = vec![silent.local_addr().unwrap(), live.local_addr().unwrap()];
        let _fills_backlog = TcpStream::connect(addresses[0]).await.unwrap();
        let started_at = Instant::now();
        let server = Uri::from_static("http://shop");
        let stream =
            Transport::new().connect(server, addresses.clone(), Duration::from_secs(1)).await;
        assert_eq!(stream.unwrap().peer_addr().unwrap(), addresses[1]);
        assert!(started_at.elapsed() >= Duration::from_secs(2));
    }
}
