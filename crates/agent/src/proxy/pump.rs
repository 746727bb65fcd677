//! Copies one direction of a connection: from the sender's socket, through the delay line, to the receiver's socket.

use std::io;

use tokio::io::AsyncReadExt;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::time::{Instant, sleep_until};

use super::delay::{DelayLine, Next};
use super::switchboard::LiveLink;

/// How a direction ended. The receiver learns of it only when the link passes data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamEnd {
    /// The sender closed its side, and the receiver was notified.
    Closed,
    /// The sender reset the connection or died; the caller must now notify the receiver.
    Reset,
    /// The receiver accepts no more data.
    Refused,
}

/// Read buffer sizes in bytes. The buffer starts small, because most connections carry little data and there may be
/// thousands. It grows whenever a read fills it.
const BUFFER_INITIAL: usize = 2 << 10;
const BUFFER_MAX: usize = 64 << 10;

/// Copies data until the stream ends. Cancel-safe in that a dropped future leaves both sockets open.
pub(super) async fn pump(
    mut from: ReadHalf<'_>,
    to: WriteHalf<'_>,
    live_link: LiveLink,
    count: &(dyn Fn(u64) + Sync),
) -> StreamEnd {
    let LiveLink { mut link, bucket, tap, .. } = live_link;
    let mut tail = vec![];
    let mut pump = Pump {
        line: DelayLine::new(*link.borrow_and_update(), bucket, Instant::now()),
        reset: false,
    };
    let mut buffer = vec![0; BUFFER_INITIAL];
    loop {
        let (timer, blocked) = match pump.deliver(&to) {
            Ok(waits) => waits,
            Err(end) => return end,
        };
        tokio::select! {
            biased;
            changed = link.changed() => match changed {
                Ok(()) => pump.line.set(*link.borrow_and_update(), Instant::now()),
                // The switchboard was dropped: the run is over.
                Err(_) => return StreamEnd::Reset,
            },
            _ = to.writable(), if blocked => (),
            () = sleep_until(timer.unwrap_or_else(Instant::now)), if timer.is_some() => (),
            // `read` instead of `readable` and `try_read`: after a short read, tokio knows that no more data is
            // available.
            read = from.read(&mut buffer), if pump.line.has_room() => {
                read.iter().filter(|length| **length > 0).for_each(|length| count(*length as u64));
                let bytes = read.map(|length| buffer.get(..length).unwrap_or_default());
                if let (Some((tap, name)), Ok(bytes)) = (&tap, &bytes) {
                    tap.feed(name, &mut tail, bytes);
                }
                let filled = bytes.as_ref().is_ok_and(|bytes| bytes.len() == buffer.len());
                if let Err(end) = pump.accept_read(bytes, &to) {
                    return end;
                }
                if filled && buffer.len() < BUFFER_MAX {
                    buffer.resize(buffer.len() * 2, 0);
                }
            }
        }
    }
}

struct Pump {
    line: DelayLine,
    /// Whether the pending end of the stream is a reset.
    reset: bool,
}

impl Pump {
    /// Adds data that was read, and forwards immediately what the link does not delay.
    fn accept_read(
        &mut self,
        read: io::Result<&[u8]>,
        to: &WriteHalf<'_>,
    ) -> Result<(), StreamEnd> {
        let read = match read {
            Ok([]) => {
                self.line.push_end(Instant::now());
                return Ok(());
            }
            Err(_) => {
                self.reset = true;
                self.line.push_end(Instant::now());
                return Ok(());
            }
            Ok(read) => read,
        };
        let written = if self.line.is_clear() { write(to, read)? } else { 0 };
        let rest = read.get(written..).unwrap_or_default();
        if !rest.is_empty() {
            self.line.push(rest, Instant::now(), rand::random_range(-1.0..=1.0));
        }
        Ok(())
    }

    /// Writes all data that can leave now. Returns when to check again, and whether the receiver's buffer is full.
    fn deliver(&mut self, to: &WriteHalf<'_>) -> Result<(Option<Instant>, bool), StreamEnd> {
        loop {
            match self.line.next(Instant::now()) {
                Next::Nothing => return Ok((None, false)),
                Next::At(at) => return Ok((Some(at), false)),
                Next::End if self.reset => return Err(StreamEnd::Reset),
                Next::End => {
                    // The receiver may already be gone; the other direction reports that.
                    let _ = shut_down(to);
                    return Err(StreamEnd::Closed);
                }
                Next::Bytes(count) => {
                    let head = self.line.head();
                    match write(to, head.get(..count).unwrap_or(head)) {
                        Ok(0) => return Ok((None, true)),
                        Ok(written) => self.line.pop(written),
                        Err(end) => {
                            self.line.discard();
                            return Err(end);
                        }
                    }
                }
            }
        }
    }
}

/// Writes as much as fits; returns 0 if the buffer is full.
fn write(to: &WriteHalf<'_>, bytes: &[u8]) -> Result<usize, StreamEnd> {
    match to.try_write(bytes) {
        Ok(written) => Ok(written),
        Err(e) if would_block(&e) => Ok(0),
        Err(_) => Err(StreamEnd::Refused),
    }
}

fn would_block(e: &io::Error) -> bool {
    matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}

fn shut_down(to: &WriteHalf<'_>) -> rustix::io::Result<()> {
    rustix::net::shutdown(to.as_ref(), rustix::net::Shutdown::Write)
}
