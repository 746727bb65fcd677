//! Ends a connection to MySQL or MariaDB so that the server does not hold it against the client's address.
//!
//! These servers count each handshake that breaks off, also that of a mere port check. After `max_connect_errors` (100)
//! they block the address, with all applications behind it. Only a successful login resets the count. A refused login
//! does not count (`Host_errors::sum_connect_errors` in their sources), so a check ends with one.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use firedrill_core::runtime;

/// The servers' standard port.
pub const PORT: u16 = 3306;
/// How long a running server may take to send its greeting.
pub const GREETING_TIMEOUT: Duration = Duration::from_millis(250);
/// How long to wait for a server that is paused or starting. It counts the connections in its queue later.
pub const RESUME_TIMEOUT: Duration = Duration::from_secs(600);

/// The user, an empty password and the plugin. It is not a real account, because refusals could lock that.
const LOGIN: &[u8] = b"firedrill-check\0\0mysql_native_password\0";
/// The first byte of a request to answer another authentication plugin.
const SWITCH_PLUGIN: u8 = 0xfe;

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

/// Whether these bytes begin a server's greeting: packet 0, protocol 10, and a version.
pub fn is_greeting(bytes: &[u8]) -> bool {
    matches!(bytes, [_, _, 0, 0, 10, b'0'..=b'9', ..])
}

/// The start of the client's first packet. Sent alone, it asks for TLS.
fn response_header(uses_tls: bool) -> Vec<u8> {
    let capabilities: u32 = 0x8_8201 | if uses_tls { 0x800 } else { 0 };
    [&capabilities.to_le_bytes()[..], &[0, 0, 0, 1, 45], &[0; 23]].concat()
}

fn packet(sequence: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes()[..3], &[sequence], payload].concat()
}

/// The answer to a greeting that asks for TLS.
pub fn tls_request() -> Vec<u8> {
    packet(1, &response_header(true))
}

/// Returns the sequence number and the payload of the next packet.
async fn read_packet(stream: &mut impl Stream) -> io::Result<(u8, Vec<u8>)> {
    let mut header = [0; 4];
    stream.read_exact(&mut header).await?;
    let [low, high, 0, sequence] = header else { return Err(io::ErrorKind::InvalidData.into()) };
    let mut payload = vec![0; usize::from(u16::from_le_bytes([low, high]))];
    stream.read_exact(&mut payload).await?;
    Ok((sequence, payload))
}

/// Reads the server's first packet, with its header.
pub async fn read_greeting(stream: &mut impl Stream) -> io::Result<Vec<u8>> {
    read_packet(stream).await.map(|(sequence, payload)| packet(sequence, &payload))
}

/// Completes the handshake after the greeting, or after TLS has begun, with a login that the server refuses.
pub async fn complete_handshake(mut stream: impl Stream, uses_tls: bool) -> io::Result<()> {
    let response = [&response_header(uses_tls), LOGIN].concat();
    stream.write_all(&packet(1 + u8::from(uses_tls), &response)).await?;
    stream.flush().await?;
    loop {
        let (sequence, answer) = read_packet(&mut stream).await?;
        let [SWITCH_PLUGIN, plugin @ ..] = answer.as_slice() else { return Ok(()) };
        // This plugin counts a signature of another length as a broken handshake.
        let length = if plugin.starts_with(b"client_ed25519") { 64 } else { 0 };
        stream.write_all(&packet(sequence.wrapping_add(1), &vec![0; length])).await?;
        stream.flush().await?;
    }
}

/// Closes an unused connection. Returns whether the server sent MySQL's greeting in time; others receive nothing.
pub async fn close(mut stream: impl Stream, limit: Duration) -> bool {
    let greeting = timeout(limit, read_greeting(&mut stream)).await;
    let is_mysql = matches!(greeting, Ok(Ok(greeting)) if is_greeting(&greeting));
    if is_mysql {
        let _ = timeout(RESUME_TIMEOUT, complete_handshake(stream, false)).await;
    }
    is_mysql
}

/// Closes the connection of a readiness check or a proof. `port` is the server's own, not a published one. Other ports
/// than the standard one are closed at once: most servers send no greeting, and waiting would delay each proof.
pub async fn close_check(stream: impl Stream, port: u16) {
    if port == PORT {
        // Waiting keeps these packets from counting as the system's traffic in the next fault.
        let _ = timeout(GREETING_TIMEOUT, runtime::spawn(close(stream, RESUME_TIMEOUT))).await;
    }
}

/// Whether a check could connect to this port. Closes its connection with [`close_check`].
pub async fn is_accepted<E>(attempt: Result<io::Result<impl Stream>, E>, port: u16) -> bool {
    let Ok(Ok(stream)) = attempt else { return false };
    close_check(stream, port).await;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn check_completes_the_handshake_of_a_paused_server() {
        let (client, mut server) = tokio::io::duplex(1024);
        close_check(client, PORT).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        server.write_all(&packet(0, b"\x0a11.4.2\0")).await.unwrap();
        assert!(read_packet(&mut server).await.unwrap().1.ends_with(LOGIN));
        server.write_all(&packet(2, b"\xfeclient_ed25519\0")).await.unwrap();
        assert_eq!(read_packet(&mut server).await.unwrap(), (3, vec![0; 64]));
    }

    #[tokio::test(start_paused = true)]
    async fn other_servers_receive_nothing() {
        for greeting in ["", "220 mail.example ESMTP\r\n"] {
            let (client, mut server) = tokio::io::duplex(1024);
            server.write_all(greeting.as_bytes()).await.unwrap();
            assert!(!close(client, GREETING_TIMEOUT).await);
            assert_eq!(server.read(&mut [0]).await.unwrap(), 0);
        }
    }
}
