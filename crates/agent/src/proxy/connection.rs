//! One proxied connection: it waits at the gate, then copies data in both directions until either side ends.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use rustix::net::{RecvFlags, recv};
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::meter::{Counter, Meter};
use super::pump::{StreamEnd, pump};
use super::switchboard::LiveLink;
use firedrill_core::condition::{Delivery, Link};
use firedrill_record::history::traffic::Volume;

/// How long a client that has closed its side may still wait for its node. Linux repeats a dropped SYN after 1 s.
const CONNECT_TIME: Duration = Duration::from_millis(1_500);

/// The live links of a connection, from the client's point of view.
#[derive(Debug, Clone)]
pub(super) struct Path {
    /// From the client to the node.
    pub forward: LiveLink,
    /// From the node to the client.
    pub backward: LiveLink,
    /// Counts the data of both.
    pub counter: Counter,
}

impl Path {
    fn links(&mut self) -> (Link, Link) {
        (*self.forward.link.borrow_and_update(), *self.backward.link.borrow_and_update())
    }
    pub fn is_healthy(&mut self) -> bool {
        self.links() == Default::default()
    }
    fn resets(&mut self) -> bool {
        let (forward, backward) = self.links();
        forward.delivery == Delivery::Reset || backward.delivery == Delivery::Reset
    }
    /// Waits until either link changes. Returns false if there will be no more changes.
    async fn changed(&mut self) -> bool {
        tokio::select! {
            changed = self.forward.link.changed() => changed.is_ok(),
            changed = self.backward.link.changed() => changed.is_ok(),
        }
    }
    /// Returns when the connection must be reset.
    async fn reset(mut self) {
        while !self.resets() {
            if !self.changed().await {
                return;
            }
        }
    }
}

/// Serves an accepted connection until it ends. It first waits until a TCP handshake could complete over the link.
/// `on_error` learns why the node could not be reached, before the client does.
pub(super) async fn serve(
    dialer: TcpStream,
    node: SocketAddr,
    path: Path,
    meter: &Meter,
    on_error: impl FnOnce(&io::Error),
) {
    if !await_handshake(&dialer, path.clone()).await {
        return reset(&[&dialer]);
    }
    // If the node's backlog is full, the client would still be connecting. Its request must not arrive after it has
    // given up.
    let gives_up = async {
        tokio::time::sleep(CONNECT_TIME).await;
        closed(&dialer).await;
    };
    let connected = tokio::select! {
        biased;
        connected = meter.connect(node) => connected,
        () = path.clone().reset() => return reset(&[&dialer]),
        () = gives_up => return reset(&[&dialer]),
    };
    match connected {
        Ok(node) => relay(dialer, node, path).await,
        Err(error) => {
            on_error(&error);
            // The refusal must also travel back over the link.
            await_handshake(&dialer, path).await;
            reset(&[&dialer]);
        }
    }
}

/// Forwards the data of an open connection until it ends.
pub(super) async fn relay(mut dialer: TcpStream, mut node: TcpStream, path: Path) {
    // Nagle's algorithm would add a delay to each round trip. If it cannot be disabled, the connection is only slower.
    let _ = (dialer.set_nodelay(true), node.set_nodelay(true));
    let forward = path.forward.clone();
    let backward = path.backward.clone();
    let counter = path.counter.clone();
    let [mut dialer_off, mut node_off] = [&forward, &backward].map(|link| link.power_loss.clone());
    dialer_off.mark_unchanged();
    node_off.mark_unchanged();
    let clean = tokio::select! {
        biased;
        Ok(()) = dialer_off.changed() => return Box::pin(abandon(node, path)).await,
        Ok(()) = node_off.changed() => return Box::pin(abandon(dialer, path)).await,
        () = path.clone().reset() => false,
        clean = copy_both_ways(&mut dialer, &mut node, forward, backward, &counter) => clean,
    };
    if !clean {
        reset(&[&dialer, &node]);
    }
}

/// Ends a connection whose other end has lost power. Its peer learns that only from the reset of a packet that it
/// sends.
async fn abandon(survivor: TcpStream, path: Path) {
    if await_handshake(&survivor, path).await {
        let has_sent = recv(&survivor, &mut [0], RecvFlags::PEEK).is_ok();
        if !has_sent && !closes_silently(&survivor) {
            let _ = survivor.peek(&mut [0]).await;
        }
    }
    reset(&[&survivor]);
}

/// Makes a stream close without a packet, so that the kernel resets even a later keepalive. Needs NET_ADMIN.
#[cfg(feature = "agents")]
fn closes_silently(stream: &TcpStream) -> bool {
    use nix::sys::socket::{setsockopt, sockopt::TcpRepair};
    setsockopt(stream, TcpRepair, &1).is_ok()
}

/// Such a build waits for the peer's next data instead.
#[cfg(not(feature = "agents"))]
fn closes_silently(_: &TcpStream) -> bool {
    false
}

/// Copies data in both directions. Returns true if both were closed in an orderly way.
async fn copy_both_ways(
    dialer: &mut TcpStream,
    node: &mut TcpStream,
    forward: LiveLink,
    backward: LiveLink,
    counter: &Counter,
) -> bool {
    let (from_dialer, to_dialer) = dialer.split();
    let (from_node, to_node) = node.split();
    let sent = |bytes| *counter.lock() += Volume::new(0, 1, bytes, 0);
    let received = |bytes| *counter.lock() += Volume::new(0, 1, 0, bytes);
    // Pin the futures in place: moving them would double their memory, and there may be thousands of connections.
    let mut forward = pin!(pump(from_dialer, to_node, forward, &sent));
    let mut backward = pin!(pump(from_node, to_dialer, backward, &received));
    let (first, mut rest) = tokio::select! {
        end = &mut forward => (end, backward),
        end = &mut backward => (end, forward),
    };
    match first {
        StreamEnd::Reset => false,
        // The side that refuses data may have sent some before: deliver it, and its end of stream.
        StreamEnd::Refused => {
            rest.as_mut().await;
            false
        }
        StreamEnd::Closed => rest.as_mut().await == StreamEnd::Closed,
    }
}

/// Waits as long as a TCP handshake would take: until both directions pass, plus one round trip of latency. Returns
/// false if the connection must be reset, either by a link or because the client gave up.
async fn await_handshake(dialer: &TcpStream, mut path: Path) -> bool {
    loop {
        let (forward, backward) = path.links();
        if forward == Link::default() && backward == Link::default() {
            return true;
        }
        let deliveries = [forward.delivery, backward.delivery];
        if deliveries.contains(&Delivery::Reset) {
            return false;
        }
        let passes = deliveries == [Delivery::Pass; 2];
        let round_trip = forward.latency.0.saturating_add(backward.latency.0);
        tokio::select! {
            () = tokio::time::sleep(round_trip), if passes => return true,
            changed = path.changed() => if !changed { return false },
            // On a link that only has latency, the client may have sent everything and closed its side; it has not
            // given up.
            () = closed(dialer), if !passes => return false,
        }
    }
}

/// Returns when the peer has closed or reset the connection, even if unread data remains.
async fn closed(stream: &TcpStream) {
    // Unlike `READABLE`, this interest includes the end of the stream, but not its data.
    while stream.ready(Interest::PRIORITY).await.is_ok_and(|ready| !ready.is_read_closed()) {}
}

/// Makes the streams close with a reset when they are dropped (`SO_LINGER` of zero), so that the peer notices
/// immediately.
fn reset(streams: &[&TcpStream]) {
    for stream in streams {
        // If this fails, the stream closes in an orderly way, which is the best alternative.
        let _ = stream.set_zero_linger();
    }
}
