//! Finds out the protocol of a connection, and serves it.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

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
    /// `None`: these bytes are too few.
    fn of(bytes: &[u8]) -> Option<Kind> {
        if tls::is_start(bytes) {
            return Some(Kind::Tls(tls::server_name(&tls::client_hello(bytes)?)));
        } else if bytes.starts_with(http2::PREFACE) {
            return Some(Kind::Http2);
        } else if http2::PREFACE.starts_with(bytes) {
            return None;
        }
        let mut request = httparse::Request::new(&mut []);
        match (request.parse(bytes), request.version) {
            (_, Some(_)) => Some(Kind::Http1),
            (Err(_), None) => Some(Kind::Other),
            // Messages of other protocols can be a single word, and must not wait.
            (Ok(_), None) => {
                request.path.is_none().then_some(Kind::Other).filter(|_| !may_be_request(bytes))
            }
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

impl Interceptor {
    /// Serves a connection of the node to this address, until it ends.
    pub async fn serve(&self, caller: TcpStream, address: SocketAddr, connect: Connect) {
        let (mut caller, context) = (Side::new(caller), Context { interceptor: self, address });
        let mut upstream = Upstream { connect: Some(connect), side: None, error: None };
        let serve = async {
            let (protocol, host) = match identify(&mut caller.reader, &mut upstream).await? {
                Kind::Http1 => return http1::serve(context, &mut caller, &mut upstream).await,
                Kind::Http2 => return http2::serve(context, &mut caller, &mut upstream).await,
                Kind::Tls(name) => (Protocol::Tls, name),
                Kind::Other => (Protocol::Other, None),
            };
            let host = match host {
                None => self.host_at(address).await,
                name => name,
            };
            Stream::new(context, protocol, host, None).serve(&mut caller, &mut upstream).await
        };
        if let Err(error) = serve.await {
            let error = upstream.error.unwrap_or(error);
            match error.kind() {
                io::ErrorKind::InvalidData => self.note_error(ProxyError::Unreadable),
                io::ErrorKind::ConnectionRefused if self.has_other_server(address) => {
                    self.note_error(ProxyError::LateRefusal);
                }
                _ => self.note_if_exhausted(&error),
            }
            upstream.side.into_iter().chain([caller]).for_each(Side::reset);
        }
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
        let routes =
            table.rules.routes.iter().filter(|_| table.dependencies(address, None).is_empty());
        for (host, port) in
            routes.flat_map(|route| &route.host).filter(|(_, port)| *port == address.port())
        {
            let found = timeout(REST_TIMEOUT, lookup_host((host.as_str(), *port))).await;
            if found.is_ok_and(|all| all.is_ok_and(|mut all| all.any(|found| found == address))) {
                return Some(host.clone());
            }
        }
        None
    }
}
