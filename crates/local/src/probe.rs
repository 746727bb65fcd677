//! Measures one link in both directions. The probe uses the same proxy, buffers and live link state as the nodes' own
//! traffic. It holds both ends of a connection, so it needs no node, and can measure a one-way cut in each direction.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::{Instant, timeout};

use firedrill_agent::proxy::Fronts;
use firedrill_core::condition::measurement::Measurement;
use firedrill_core::condition::{Delivery, Link, Peer, Port};
use firedrill_text::quantity::Bandwidth;

/// A link counts as cut if no data arrives within this time.
const SILENCE: Duration = Duration::from_millis(60);
/// How much later than requested a byte may arrive, because the machine may be busy.
const TOLERANCE: Duration = Duration::from_millis(1_000);
/// The duration of a bandwidth measurement.
const BURST: Duration = Duration::from_millis(150);

/// A directed link to measure, and its requested state.
#[derive(Debug, Clone)]
pub(super) struct LinkRequest {
    pub from: Peer,
    pub to: Peer,
    /// `None`: the traffic of the ports that have no faults of their own.
    pub port: Option<Port>,
    pub link: Link,
}

impl LinkRequest {
    fn finding(&self, is_confirmed: bool, what: impl std::fmt::Display) -> Measurement {
        let port = self.port.as_ref().map(|port| format!(", port {port}")).unwrap_or_default();
        Measurement { text: format!("{} -> {}{port}: {what}", self.from, self.to), is_confirmed }
    }
}

/// Measures a link, and the link back.
pub(super) async fn measure(
    fronts: &Fronts,
    forward: &LinkRequest,
    reverse: &LinkRequest,
) -> Vec<Measurement> {
    let started_at = Instant::now();
    let [near, far] = match fronts.probe(&forward.from, &forward.to, forward.port.as_ref()) {
        Ok(ends) => ends,
        Err(e) => return vec![forward.finding(false, format!("cannot be measured: {e}"))],
    };
    if [forward, reverse].iter().any(|request| request.link.delivery == Delivery::Reset) {
        return vec![await_reset(near, forward, reverse, started_at).await];
    }
    for end in [&near, &far] {
        // Avoid lingering sockets after the close. An error here does not matter.
        let _ = (end.set_nodelay(true), end.set_zero_linger());
    }
    let (near_in, near_out) = near.into_split();
    let (far_in, far_out) = far.into_split();
    let (a, b) =
        tokio::join!(one_way(forward, near_out, far_in), one_way(reverse, far_out, near_in));
    vec![a, b]
}

async fn await_reset(
    mut near: TcpStream,
    forward: &LinkRequest,
    reverse: &LinkRequest,
    started_at: Instant,
) -> Measurement {
    match timeout(TOLERANCE, near.read_u8()).await {
        Ok(Err(e)) => reset_finding(forward, reverse, &e, started_at),
        Ok(Ok(_)) => forward.finding(false, "a byte arrived, expected a reset"),
        Err(_) => forward.finding(false, format!("no reset within {TOLERANCE:?}")),
    }
}

fn reset_finding(
    forward: &LinkRequest,
    reverse: &LinkRequest,
    e: &std::io::Error,
    started_at: Instant,
) -> Measurement {
    let request = if forward.link.delivery == Delivery::Reset { forward } else { reverse };
    match e.kind() {
        std::io::ErrorKind::ConnectionReset => {
            request.finding(true, format!("connection reset after {}", ms(started_at.elapsed())))
        }
        _ => request.finding(false, format!("{e}, expected a reset")),
    }
}

/// Sends a byte, then as much data as the bandwidth allows, and measures when it arrives.
async fn one_way(
    request: &LinkRequest,
    mut out: OwnedWriteHalf,
    mut into: OwnedReadHalf,
) -> Measurement {
    let link = request.link;
    let started_at = Instant::now();
    if let Err(e) = out.write_all(b"?").await {
        return request.finding(false, format!("cannot send: {e}"));
    }
    let slowest = link.latency.0 + link.jitter.0 + TOLERANCE + first_byte(link);
    let bound = if link.delivery == Delivery::Drop { SILENCE } else { slowest };
    let answer = timeout(bound, into.read_u8()).await;
    let took = started_at.elapsed();
    match (answer, link.delivery) {
        (Err(_), Delivery::Drop) => request.finding(true, format!("no data within {}", ms(bound))),
        (Ok(Ok(_)), Delivery::Drop) => {
            request.finding(false, format!("data arrived after {}, expected none", ms(took)))
        }
        (Err(_), _) => request.finding(false, format!("no data within {}", ms(bound))),
        (Ok(Err(e)), _) => request.finding(false, format!("{e} after {}", ms(took))),
        (Ok(Ok(_)), _) => {
            let late = delayed(request, took);
            match link.bandwidth {
                Some(bandwidth) if late.is_confirmed => burst(request, bandwidth, out, into).await,
                _ => late,
            }
        }
    }
}

/// How long one byte may have to wait at a very low bandwidth.
fn first_byte(link: Link) -> Duration {
    let bits = link.bandwidth.map_or(u64::MAX, |b| b.bits_per_second());
    Duration::from_secs_f64(8.0 / bits as f64)
}

fn delayed(request: &LinkRequest, took: Duration) -> Measurement {
    let latency = request.link.latency.0;
    let jitter = request.link.jitter.0;
    if latency.is_zero() && jitter.is_zero() {
        return request.finding(true, format!("data arrived after {}", ms(took)));
    }
    let spread = if jitter.is_zero() { String::new() } else { format!(" +- {}", ms(jitter)) };
    let text = format!("one-way latency {}, expected {}{spread}", ms(took), ms(latency));
    request.finding(took >= latency.saturating_sub(jitter), text)
}

/// Sends as much data as possible for a while, and counts the bytes that arrive.
async fn burst(
    request: &LinkRequest,
    bandwidth: Bandwidth,
    mut out: OwnedWriteHalf,
    mut into: OwnedReadHalf,
) -> Measurement {
    // Measure from the start of sending, not from the first read. On a busy machine, data accumulates before the
    // first read. No data can arrive before the minimum latency has passed.
    let min_latency = request.link.latency.0.saturating_sub(request.link.jitter.0);
    let since = Instant::now() + min_latency;
    let flood = async {
        let zeros = vec![0; 64 << 10];
        while out.write_all(&zeros).await.is_ok() {}
        std::future::pending::<()>().await;
    };
    let count = async {
        let mut buffer = vec![0; 64 << 10];
        let mut started_at = None;
        let mut bytes = 0_usize;
        let read_timeout = request.link.latency.0 + request.link.jitter.0 + BURST;
        while let Ok(Ok(read @ 1..)) = timeout(read_timeout, into.read(&mut buffer)).await {
            bytes += read;
            if started_at.get_or_insert_with(Instant::now).elapsed() >= BURST {
                break;
            }
        }
        (bytes, since.elapsed())
    };
    let (bytes, took) = tokio::select! {
        counted = count => counted,
        () = flood => return request.finding(false, "the burst could not be sent"),
    };
    let bits = bandwidth.bits_per_second() as f64;
    // Allow for the burst that an idle link saves up, the granularity of a read, and 25 % for inaccurate clocks.
    let limit = (bits / 8.0 * (took.as_secs_f64() + 0.02) + 1.0) * 1.25;
    let text = format!("{bytes} bytes in {}, limit {bandwidth}", ms(took));
    request.finding(bytes as f64 <= limit, text)
}

/// Formats a duration for evidence: milliseconds with one decimal, or whole microseconds below 1 ms.
pub(super) fn ms(span: Duration) -> String {
    if span < Duration::from_millis(1) {
        format!("{} \u{b5}s", span.as_micros())
    } else {
        format!("{:.1} ms", span.as_secs_f64() * 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_durations_are_in_microseconds() {
        assert_eq!(ms(Duration::from_nanos(41_900)), "41 \u{b5}s");
        assert_eq!(ms(Duration::from_micros(1_250)), "1.2 ms");
    }
}
