//! Finds out the protocol of a connection, and serves it.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout};

use super::decrypt::Decryptor;
use super::ends::{BUFFER_MAX, Connect, Context, REST_TIMEOUT, Reader, Side, Upstream};
use super::stream::Stream;
use super::{Interceptor, http1, http2, tls};
use firedrill_record::history::calls::{Protocol, ProxyError};

/// The protocol of a connection.
enum Kind {
    Http1,
    Http2,
    /// With the server name.
    Tls(Option<String>),
    Other,
}

impl Kind {
    /// Detects the protocol from the first bytes of a connection. Returns `None` if it needs more bytes.
    fn of(bytes: &[u8]) -> Option<Kind> {
        if tls::is_start(bytes) {
            return Some(Kind::Tls(tls::server_name(&tls::client_hello(bytes)?)));
        } else if bytes.starts_with(http2::PREFACE) {
            return Some(Kind::Http2);
        } else if http2::PREFACE.starts_with(bytes) {
            return None;
        }
        // Only the request line matters. Once it has a version, errors such as too many headers are irrelevant.
        let mut request = httparse::Request::new(&mut []);
        match (request.parse(bytes), request.version) {
            (_, Some(_)) => Some(Kind::Http1),
            (Err(_), None) => Some(Kind::Other),
            // Messages of other protocols can be a single word, and must not wait.
            (Ok(_), None) if request.path.is_none() && !may_be_request(bytes) => Some(Kind::Other),
            (Ok(_), None) => None,
        }
    }
}

fn may_be_request(bytes: &[u8]) -> bool {
    let starts = ["GET /", "HEAD /", "POST /", "PUT /", "PATCH /", "DELETE /", "OPTIONS /"];
    starts.iter().any(|start| start.bytes().zip(bytes).all(|(a, b)| a == *b))
}

async fn identify(caller: &mut Reader, upstream: &mut Upstream) -> io::Result<Kind> {
    tokio::select! {
        biased;
        has_data = caller.fill() => if !has_data? { return Ok(Kind::Other) },
        result = upstream.await_input() => {
            result?;
            // A server of HTTP/2 may send its settings first.
            if !upstream.side.as_ref().is_some_and(|side| http2::is_settings(&side.reader.buffer)) {
                return Ok(Kind::Other);
            }
        }
    }
    loop {
        if let Some(kind) = Kind::of(&caller.buffer) {
            return Ok(kind);
        }
        let has_more = timeout(REST_TIMEOUT, caller.fill()).await.unwrap_or(Ok(false))?;
        if !has_more || caller.buffer.len() >= BUFFER_MAX {
            return Ok(Kind::Other);
        }
    }
}

/// Serves a connection in its protocol. `host`: the name that it has used outside that protocol.
async fn serve_as(
    context: Context<'_>,
    kind: io::Result<Kind>,
    host: Option<String>,
    caller: &mut Side,
    upstream: &mut Upstream,
) -> io::Result<()> {
    let (protocol, host) = match kind {
        Ok(Kind::Http1) => return http1::serve(context, caller, upstream).await,
        Ok(Kind::Http2) => return http2::serve(context, caller, upstream).await,
        Ok(Kind::Tls(name)) => {
            context.interceptor.note_host(context.address, name.as_deref());
            (Protocol::Tls, name)
        }
        Ok(Kind::Other) => (Protocol::Other, host),
        Err(error) => {
            context.note_connection(host.as_deref(), false);
            return Err(error);
        }
    };
    let host = match host {
        None => context.interceptor.host_at(context.address).await,
        name => name,
    };
    Stream::new(context, protocol, host, None).serve(caller, upstream).await
}

impl Interceptor {
    /// Serves a connection of the node to this address, until it ends.
    pub async fn serve(&self, caller: TcpStream, address: SocketAddr, connect: Connect) {
        let context = Context { interceptor: self, address, opened_at: self.log.now() };
        let mut caller = Side::new(caller);
        let mut upstream = Upstream { connect: Some(connect), side: None, error: None };
        let kind = identify(&mut caller.reader, &mut upstream).await;
        if let Ok(Kind::Tls(name)) = &kind
            && let Some(decryptor) = self.decryptor(address, name.as_deref())
        {
            return Box::pin(self.serve_decrypted(context, &decryptor, caller, upstream)).await;
        }
        let result = serve_as(context, kind, None, &mut caller, &mut upstream).await;
        self.end(address, result, caller, upstream).await;
    }

    fn decryptor(&self, address: SocketAddr, host: Option<&str>) -> Option<Decryptor> {
        let table = self.table.borrow();
        let names = table.dependencies(address, host);
        table.decryptors.iter().find(|one| names.contains(&one.name.as_str())).cloned()
    }

    async fn serve_decrypted(
        &self,
        context: Context<'_>,
        decryptor: &Decryptor,
        caller: Side,
        upstream: Upstream,
    ) {
        let Some((mut caller, host)) = decryptor.open(self, caller, upstream).await else {
            context.note_connection(Some(&decryptor.host()), false);
            return;
        };
        let mut upstream = Upstream { connect: None, side: Some(host), error: None };
        let opened_at = Instant::now();
        // A host of HTTP/2 speaks first, so only the caller's own data shows that it has accepted the certificate.
        let kind = identify(&mut caller.reader, &mut upstream).await;
        if !caller.reader.buffer.is_empty() {
            decryptor.note_request(self);
        } else if opened_at.elapsed() < REST_TIMEOUT && caller.reader.is_closed() {
            decryptor.note_silent_close(self);
        }
        let host = Some(decryptor.host());
        let result = serve_as(context, kind, host, &mut caller, &mut upstream).await;
        if let Err(error) = &result {
            decryptor.note_end(self, error);
        }
        self.end(context.address, result, caller, upstream).await;
    }

    /// Closes both ends, or after an error, resets them.
    async fn end(
        &self,
        address: SocketAddr,
        result: io::Result<()>,
        caller: Side,
        upstream: Upstream,
    ) {
        let sides = upstream.side.into_iter().chain([caller]);
        let Err(error) = result else {
            for side in sides {
                side.close().await;
            }
            return;
        };
        let error = upstream.error.unwrap_or(error);
        match error.kind() {
            io::ErrorKind::InvalidData => self.note_error(ProxyError::Unreadable),
            io::ErrorKind::ConnectionRefused if self.has_other_server(address) => {
                self.note_error(ProxyError::LateRefusal);
            }
            _ => self.note_if_exhausted(&error),
        }
        sides.for_each(Side::reset);
    }

    /// Whether a caller could have gone elsewhere after a refusal at this address.
    fn has_other_server(&self, address: SocketAddr) -> bool {
        let table = self.table.borrow();
        let mut all = table.rules.routes.iter().map(|route| &route.addresses);
        all.any(|addresses| addresses.contains(&address) && addresses.len() > 1)
    }

    /// The host of a dependency that has this address now, and did not have it before.
    async fn host_at(&self, address: SocketAddr) -> Option<String> {
        let table = self.table.borrow().clone();
        if !table.dependencies(address, None).is_empty() {
            return None;
        }
        let hosts = table.rules.routes.iter().flat_map(|route| &route.host);
        for (host, port) in hosts.filter(|(_, port)| *port == address.port()) {
            let found = timeout(REST_TIMEOUT, lookup_host((host.as_str(), *port))).await;
            if found.is_ok_and(|all| all.is_ok_and(|mut all| all.any(|found| found == address))) {
                return Some(host.clone());
            }
        }
        None
    }
}
