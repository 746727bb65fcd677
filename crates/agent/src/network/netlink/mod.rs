//! Netlink sockets: requests to the kernel's network subsystems and their replies (netlink(7), rtnetlink(7)).
//!
//! Invariant: an exchange leaves no message in the socket that the next one could mistake for its own. The callers
//! interpret the message contents.

mod message;
mod reply;

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::sockopt::{
    Timeout, set_socket_send_buffer_size, set_socket_send_buffer_size_force, set_socket_timeout,
};
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, bind, recv, send,
    socket_with,
};

pub(super) use message::Messages;
pub(super) use reply::{Attributes, Reply};

/// Request an acknowledgement.
pub(super) const ACK: u16 = 0x4;
/// Create the object if it does not exist.
pub(super) const CREATE: u16 = 0x400;
/// Fail if the object exists.
pub(super) const EXCLUSIVE: u16 = 0x200;
/// Replace the object if it exists.
pub(super) const REPLACE: u16 = 0x100;
/// Append to the existing objects.
pub(super) const APPEND: u16 = 0x800;
/// Request a list of all objects.
pub(super) const DUMP: u16 = 0x300;
/// Set in every request.
pub(super) const REQUEST: u16 = 0x1;

const ERROR: u16 = 2;
const DONE: u16 = 3;

/// Timeout of a dump, which the kernel answers from memory.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Send buffer size for the longest transaction. In a user namespace, the kernel caps it at its own limit.
const SEND_BUFFER: usize = 4 << 20;
const RECEIVE_BUFFER: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Netlink {
    socket: OwnedFd,
    sequence: u32,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Family {
    Route,
    Netfilter,
    SockDiag,
}

impl Family {
    fn protocol(self) -> Option<Protocol> {
        match self {
            Family::Route => None,
            Family::Netfilter => Some(netlink::NETFILTER),
            Family::SockDiag => Some(netlink::SOCK_DIAG),
        }
    }
}

impl Netlink {
    pub(super) fn open(family: Family) -> io::Result<Netlink> {
        let raw = SocketType::RAW;
        let flags = SocketFlags::CLOEXEC;
        let socket = socket_with(AddressFamily::NETLINK, raw, flags, family.protocol())?;
        bind(&socket, &SocketAddrNetlink::new(0, 0))?;
        set_socket_timeout(&socket, Timeout::Recv, Some(RECEIVE_TIMEOUT))?;
        set_socket_send_buffer_size_force(&socket, SEND_BUFFER)
            .or_else(|_| set_socket_send_buffer_size(&socket, SEND_BUFFER))?;
        Ok(Netlink { socket, sequence: 1 })
    }

    /// Starts a list of messages that continues this socket's sequence numbers.
    pub(super) fn messages(&mut self) -> Messages {
        Messages::after(self.sequence)
    }

    /// Sends messages and waits for the last acknowledgement. Returns the kernel's first error.
    pub(super) fn execute(&mut self, messages: Messages) -> io::Result<()> {
        let last = self.send(messages)?;
        let mut first_error = None;
        let mut buffer = vec![0; RECEIVE_BUFFER];
        loop {
            let count = self.receive(&mut buffer, first_error.is_some());
            let count = match (count, first_error.take()) {
                // After an error the last acknowledgement may be missing, so do not wait for further messages.
                (Err(_), Some(first_error)) => return Err(first_error),
                (count, earlier) => {
                    first_error = earlier;
                    count?
                }
            };
            for reply in reply::replies(buffer.get(..count).unwrap_or_default()) {
                if reply.kind != ERROR {
                    continue;
                }
                match reply.error() {
                    Some(error) => first_error = first_error.or(Some(error)),
                    None if reply.sequence == last => return first_error.map_or(Ok(()), Err),
                    None => {}
                }
            }
        }
    }

    /// Sends a dump request, and calls `on_reply` for every message of the reply.
    pub(super) fn dump(
        &mut self,
        request: Messages,
        mut on_reply: impl FnMut(&Reply),
    ) -> io::Result<()> {
        let last = self.send(request)?;
        let mut buffer = vec![0; RECEIVE_BUFFER];
        loop {
            let count = self.receive(&mut buffer, false)?;
            for reply in reply::replies(buffer.get(..count).unwrap_or_default()) {
                match reply.kind {
                    _ if reply.sequence != last => {}
                    DONE => return Ok(()),
                    ERROR => return reply.error().map_or(Ok(()), Err),
                    _ => on_reply(&reply),
                }
            }
        }
    }

    /// Returns the sequence number of the last reply to wait for.
    fn send(&mut self, messages: Messages) -> io::Result<u32> {
        let (bytes, last, last_answered) = messages.finish();
        self.sequence = last;
        send(&self.socket, &bytes, SendFlags::empty())?;
        Ok(last_answered)
    }

    fn receive(&self, buffer: &mut [u8], nonblocking: bool) -> io::Result<usize> {
        let flags = if nonblocking { RecvFlags::DONTWAIT } else { RecvFlags::empty() };
        let (count, _) = rustix::io::retry_on_intr(|| recv(&self.socket, &mut *buffer, flags))?;
        Ok(count)
    }
}
