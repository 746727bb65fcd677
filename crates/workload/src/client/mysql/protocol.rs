//! Sends text queries in the client/server protocol of MySQL and MariaDB.
//!
//! The crate mysql_async was rejected. It accepts no TLS configuration of the caller, its `verify-ca` still verifies
//! the server's name, and it panics if a server asks for a login with `ed25519`.

use std::io;
use std::str::FromStr;

use futures::FutureExt;
use mysql_common::io::ParseBuf;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use crate::client::tls;
use crate::error::{Error, MysqlError};

/// The first bytes of packets.
pub(super) const OK: u8 = 0x00;
const QUIT: u8 = 0x01;
const QUERY: u8 = 0x03;
const NULL: u8 = 0xfb;
const END: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// A packet of this length continues in the next one.
const FULL_PACKET: usize = 0xff_ffff;

/// A connection with or without TLS.
pub(super) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// The packets on a connection.
pub(super) struct Packets<S> {
    pub(super) stream: S,
    /// The number of the next packet in either direction.
    pub(super) sequence: u8,
}

impl<S: Transport> Packets<S> {
    /// Reads a packet. Fails with [`MysqlError::Server`] if it reports an error.
    pub(super) async fn read(&mut self) -> Result<Vec<u8>, Error> {
        let mut packet = vec![];
        loop {
            let mut header = [0; 4];
            self.stream.read_exact(&mut header).await.map_err(io_error)?;
            let [low, middle, high, sequence] = header;
            let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
            // A server that ends the session may send its error with any number.
            if sequence != self.sequence && length > 1024 {
                return Err(MysqlError::InvalidPacket.into());
            }
            let start = packet.len();
            packet.resize(start + length, 0);
            self.stream.read_exact(&mut packet[start..]).await.map_err(io_error)?;
            if let [ERROR, low, high, rest @ ..] = packet.as_slice() {
                // The message may follow a `#` and the five characters of the SQLSTATE.
                let message = match rest.get(6..) {
                    Some(without_state) if rest.starts_with(b"#") => text(without_state),
                    _ => text(rest),
                };
                let code = u16::from_le_bytes([*low, *high]);
                return Err(MysqlError::Server { code, message }.into());
            }
            if sequence != self.sequence {
                return Err(MysqlError::InvalidPacket.into());
            }
            self.sequence = sequence.wrapping_add(1);
            if length < FULL_PACKET {
                return Ok(packet);
            }
        }
    }

    /// Sends a packet of less than 16 MiB.
    pub(super) async fn write(&mut self, packet: &[u8]) -> Result<(), Error> {
        let [low, middle, high, ..] = packet.len().to_le_bytes();
        let framed = [&[low, middle, high, self.sequence], packet].concat();
        self.sequence = self.sequence.wrapping_add(1);
        self.stream.write_all(&framed).await.map_err(io_error)?;
        self.stream.flush().await.map_err(io_error)
    }
}

pub(super) fn io_error(error: io::Error) -> Error {
    match tls::mismatch(&error) {
        Some(reason) => Error::TlsMismatch(reason),
        None if error.kind() == io::ErrorKind::UnexpectedEof => MysqlError::Closed.into(),
        None => Error::external(error),
    }
}

/// Returns the number of an error that the server reported.
pub(super) fn code(error: &Error) -> Option<u16> {
    match error {
        Error::Mysql(MysqlError::Server { code, .. }) => Some(*code),
        _ => None,
    }
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Quotes the name of a database.
pub(super) fn quote(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Parses a value that the server sent.
pub(super) fn parse<T: FromStr>(value: &str) -> Result<T, Error> {
    value.parse().map_err(|_| Error::UnexpectedResponse {
        request: "a query",
        detail: format!("`{value}` is not a number"),
    })
}

/// The answer to a query.
#[derive(Debug, Default)]
pub(super) struct Answer {
    /// The number of rows that a change matched, also if their values stayed the same.
    pub(super) found_rows: u64,
    pub(super) columns: Vec<String>,
    /// Each row has a value for each column. NULL is an empty text.
    pub(super) rows: Vec<Vec<String>>,
}

impl Answer {
    /// Returns the first value of the first row.
    pub(super) fn value(&self) -> Option<&str> {
        self.rows.first()?.first().map(String::as_str)
    }
}

/// A session with one server, after the login.
pub(super) struct Session {
    packets: Packets<BufReader<Box<dyn Transport>>>,
    /// Whether the last query has been answered completely.
    is_idle: bool,
    /// Whether the server is a member of a Galera cluster. Known only for sessions that accept writes.
    pub(super) is_galera: bool,
    /// The clause that makes a read of a transaction serializable. `None`: the isolation level is not set yet.
    pub(super) read_lock: Option<&'static str>,
    /// Whether it reads from a replica, on which a missing table is one without rows.
    pub(super) is_of_replica: bool,
}

impl Session {
    pub(super) fn new(stream: Box<dyn Transport>) -> Session {
        let packets = Packets { stream: BufReader::new(stream), sequence: 0 };
        Session { packets, is_idle: true, is_galera: false, read_lock: None, is_of_replica: false }
    }

    /// Whether the session cannot carry another query. An idle server sends nothing, unless it ends the session.
    pub(super) fn is_closed(&mut self) -> bool {
        !self.is_idle || self.packets.stream.fill_buf().now_or_never().is_some()
    }

    /// Sends one statement. If the future is dropped, the session is closed.
    pub(super) async fn query(&mut self, statement: &str) -> Result<Answer, Error> {
        if !std::mem::take(&mut self.is_idle) {
            return Err(MysqlError::Closed.into());
        }
        self.packets.sequence = 0;
        self.packets.write(&[&[QUERY], statement.as_bytes()].concat()).await?;
        let answer = self.read_answer().await;
        self.is_idle = answer.as_ref().err().is_none_or(|error| code(error).is_some());
        answer
    }

    async fn read_answer(&mut self) -> Result<Answer, Error> {
        let invalid = MysqlError::InvalidPacket;
        let mut answer = Answer::default();
        // Otherwise, the first packet has the number of columns.
        if let [OK, rest @ ..] = self.packets.read().await?.as_slice() {
            answer.found_rows = ParseBuf(rest).checked_eat_lenenc_int().ok_or(invalid)?;
            return Ok(answer);
        }
        // A column's name follows its catalog, its database, and two names of its table.
        while let Some(mut fields) = self.read_row(5).await? {
            answer.columns.extend(fields.pop());
        }
        while let Some(row) = self.read_row(answer.columns.len()).await? {
            answer.rows.push(row);
        }
        Ok(answer)
    }

    /// Reads the first `count` values of a packet. `None`: the packet ends a list.
    async fn read_row(&mut self, count: usize) -> Result<Option<Vec<String>>, Error> {
        let packet = self.packets.read().await?;
        if packet.first() == Some(&END) && packet.len() < 9 {
            return Ok(None);
        }
        let mut rest = ParseBuf(&packet);
        let values = (0..count).map(|_| match *rest.0.first()? {
            NULL => rest.checked_skip(1).then(String::new),
            _ => rest.checked_eat_lenenc_str().map(text),
        });
        Ok(Some(values.collect::<Option<_>>().ok_or(MysqlError::InvalidPacket)?))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Without this command, the server logs a warning for each session.
        if self.is_idle {
            self.packets.sequence = 0;
            let _ = self.packets.write(&[QUIT]).now_or_never();
        }
    }
}
