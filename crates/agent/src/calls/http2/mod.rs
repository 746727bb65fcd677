//! Proxies HTTP/2 in clear text, and so gRPC. Each stream is one call.
//!
//! It forwards frames, so each end sees the other's settings, pings, windows and GOAWAY. It sends frames of its own
//! only for the calls that a fault selects.
//!
//! Rejected: a server and a client of the crate h2. They answer pings for a frozen server, hide GOAWAY, and refuse
//! requests that real servers accept.

mod exchange;
mod frame;
mod outbox;
mod streams;

use std::io;

use futures::StreamExt;
use tokio::io::AsyncWriteExt;

use super::ends::{BUFFER_MAX, Context, Side, Upstream};
use frame::FrameReader;
use streams::Streams;

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Whether these bytes begin with a frame of settings.
pub(super) fn is_settings(bytes: &[u8]) -> bool {
    matches!(bytes, [0, _, _, frame::SETTINGS, 0, 0, 0, 0, 0, ..])
}

/// The caller's buffer must begin with [`PREFACE`].
pub(super) async fn serve(
    context: Context<'_>,
    caller: &mut Side,
    upstream: &mut Upstream,
) -> io::Result<()> {
    let server = upstream.get_for(&mut caller.reader).await?;
    let mut streams = Streams::new(context);
    let [mut requests, mut answers] = <[FrameReader; 2]>::default();
    streams.out.server.writer.bytes = caller.reader.buffer.split_to(PREFACE.len());
    // `server_end` is an error after a reset.
    let mut is_caller_open = true;
    let mut server_end = None::<io::Result<bool>>;
    loop {
        while let Some(frame) = answers.next(&mut server.reader.buffer)? {
            streams.on_server_frame(frame);
        }
        while let Some(frame) = requests.next(&mut caller.reader.buffer)? {
            streams.on_caller_frame(frame)?;
        }
        streams.out.caller.flush();
        streams.out.server.flush();
        let is_written = streams.out.caller.writer.bytes.is_empty();
        if let Some(end) = server_end.take_if(|_| is_written && !streams.has_delayed()) {
            end?;
            caller.writer.shutdown().await?;
            // Closing with unread data would reset the connection.
            return tokio::io::copy(&mut caller.reader.half, &mut tokio::io::sink())
                .await
                .map(drop);
        }
        let to_caller = &mut streams.out.caller.writer.bytes;
        let to_server = &mut streams.out.server.writer.bytes;
        let for_caller = to_caller.len();
        let for_server = to_server.len();
        if !is_caller_open && for_server == 0 {
            let _ = server.writer.shutdown().await;
        }
        // A write fails only on a lost connection, which its reader reports after the remaining data.
        tokio::select! {
            written = caller.writer.write_buf(to_caller), if for_caller > 0 => {
                if written.is_err() { to_caller.clear() }
            }
            written = server.writer.write_buf(to_server), if for_server > 0 => {
                if written.is_err() { to_server.clear() }
            }
            Some(ended) = streams.timers.next() => if let Some((id, timer)) = ended {
                streams.on_timer(id, timer)?;
            },
            read = server.reader.fill(), if server_end.is_none() && for_caller < BUFFER_MAX => {
                server_end = Some(read).filter(|read| !matches!(read, Ok(true)));
            }
            read = caller.reader.fill(), if is_caller_open && for_server < BUFFER_MAX => if !read? {
                is_caller_open = false;
                streams.abandon();
            },
            else => return Ok(()),
        }
    }
}
