//! A connection to one NATS server.
//!
//! The official library is not used. It reconnects by itself, to servers that the cluster announces, and keeps
//! publications in a buffer meanwhile. A drill has to record each attempt, and must know whether a message was sent.

use std::sync::OnceLock;
use std::time::Duration;

use bytes::{Buf, Bytes};
use data_encoding::{BASE32_NOPAD, BASE64URL_NOPAD};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::client::failure::Failure;
use crate::client::tls;
use crate::client::tls_stream::Encryption;
use crate::client::wire::{self, MAX_PACKET, Wire};
use crate::error::{Error, MessagingError};
use firedrill_core::secret::Secret;

/// The maximum length of a server's first line.
const MAX_INFO: usize = 64 << 10;
/// A server that is silent for this long waits for the TLS handshake, as with its setting `handshake_first`.
const GREETING_TIME: Duration = Duration::from_millis(1500);
/// The first byte of a user's public key, which makes its text start with `U`.
const USER_PREFIX: u8 = 20 << 3;

/// How to log in. All parts are optional.
#[derive(Debug, Clone, Default)]
pub struct Login {
    /// The user name.
    pub username: Option<String>,
    /// Its password.
    pub password: Option<Secret>,
    /// A token.
    pub token: Option<Secret>,
    /// The text of a credentials file, or the seed of a user's key.
    pub credentials: Option<Secret>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Info {
    server_name: String,
    tls_required: bool,
    tls_available: bool,
    nonce: String,
}

impl Info {
    fn parse(line: &[u8]) -> Result<Info, Error> {
        let json = line.strip_prefix(b"INFO ").ok_or_else(|| invalid("no INFO"))?;
        let info = serde_json::Deserializer::from_slice(json).into_iter().next();
        Ok(info.transpose().map_err(invalid)?.unwrap_or_default())
    }
}

/// A message from the server.
#[derive(Debug)]
pub(super) struct Delivery {
    pub subject: String,
    pub reply: Option<String>,
    pub headers: String,
    pub payload: Bytes,
}

impl Delivery {
    /// The status, if this is a message of the server itself.
    pub fn status(&self) -> Option<u16> {
        self.headers.lines().next()?.split(' ').nth(1)?.parse().ok()
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .lines()
            .find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
    }
}

#[derive(Debug)]
pub(super) enum Incoming {
    Message(Delivery),
    Ping,
    Pong,
    Other,
}

pub(super) struct Connection {
    wire: Wire,
    /// The server's own name.
    pub server: String,
    /// The subject of answers. `None`: no request has been sent.
    inbox: Option<String>,
}

fn invalid(detail: impl ToString) -> Error {
    Error::UnexpectedResponse { request: "NATS", detail: detail.to_string() }
}

/// A new subject for answers.
pub(super) fn new_inbox() -> String {
    format!("_INBOX.{:016x}", rand::random::<u64>())
}

impl Connection {
    /// `is_tls_first`: whether the servers expect the TLS handshake before their greeting, once one has shown that.
    pub async fn open(
        address: &str,
        login: &Login,
        encryption: Option<&Encryption>,
        is_tls_first: &OnceLock<bool>,
    ) -> Result<Connection, Failure> {
        let stream = wire::connect(address).await?;
        let starts_with_tls = match is_tls_first.get() {
            Some(is_first) => *is_first,
            None => timeout(GREETING_TIME, stream.readable()).await.is_err(),
        };
        let (wire, info) = match encryption {
            Some(_) if starts_with_tls => {
                let mut wire = Wire::new(stream, address, encryption).await?;
                while !wire.input.contains(&b'\n') {
                    wire.fill().await?;
                }
                let info = Info::parse(&wire.input)?;
                (wire, info)
            }
            None if starts_with_tls => return Err(MessagingError::NoGreeting.into()),
            _ => Connection::read_greeting(stream, address, encryption).await?,
        };
        is_tls_first.get_or_init(|| starts_with_tls);
        let options = connect_options(login, &info.nonce).map_err(Failure::tls)?;
        let mut connection = Connection { wire, server: info.server_name, inbox: None };
        connection.send(&format!("CONNECT {options}")).await?;
        match connection.flush().await {
            Ok(()) => Ok(connection),
            Err(error @ Error::Messaging(MessagingError::Refused { .. })) => {
                Err(Failure::settings(error))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Reads a greeting in plain text, and then starts TLS if the options have it.
    async fn read_greeting(
        mut stream: TcpStream,
        address: &str,
        encryption: Option<&Encryption>,
    ) -> Result<(Wire, Info), Failure> {
        let mut line = vec![];
        while !line.ends_with(b"\n") && line.len() < MAX_INFO {
            if stream.read_buf(&mut line).await.map_err(Error::external)? == 0 {
                return Err(MessagingError::Closed.into());
            }
        }
        let info = Info::parse(&line)?;
        match (encryption, info.tls_required, info.tls_available) {
            (None, true, _) => return Err(Failure::tls(Error::TlsMismatch(tls::EXPECTED.into()))),
            (Some(_), false, false) => {
                return Err(Failure::tls(Error::TlsMismatch(tls::NOT_USED.into())));
            }
            _ => {}
        }
        Ok((Wire::new(stream, address, encryption).await?, info))
    }

    /// Sends a line of the protocol.
    pub async fn send(&mut self, line: &str) -> Result<(), Error> {
        self.wire.send(format!("{line}\r\n").as_bytes()).await
    }

    pub async fn publish(&mut self, subject: &str, payload: &str) -> Result<(), Error> {
        self.send(&format!("PUB {subject} {}\r\n{payload}", payload.len())).await
    }

    /// Returns when the server has handled all that was sent. Discards messages.
    pub async fn flush(&mut self) -> Result<(), Error> {
        self.send("PING").await?;
        while !matches!(self.next_answering_pings().await?, Incoming::Pong) {}
        Ok(())
    }

    /// Sends a request to JetStream without waiting. Returns the subject of its answer.
    pub async fn send_request(&mut self, subject: &str, payload: &str) -> Result<String, Error> {
        let inbox = self.inbox().await?;
        self.publish(&format!("{subject} {inbox}"), payload).await?;
        Ok(inbox)
    }

    async fn inbox(&mut self) -> Result<String, Error> {
        let is_first = self.inbox.is_none();
        let inbox = self.inbox.get_or_insert_with(new_inbox).clone();
        if is_first {
            self.send(&format!("SUB {inbox} answers")).await?;
        }
        Ok(inbox)
    }

    /// Sends a request to JetStream, and returns its answer. Discards other messages.
    pub async fn request(&mut self, subject: &str, payload: &str) -> Result<Value, Error> {
        let inbox = self.send_request(subject, payload).await?;
        self.answer(&inbox).await
    }

    /// Like [`Connection::request`], with the text as the ID by which the stream drops copies.
    pub async fn publish_once(&mut self, subject: &str, text: &str) -> Result<Value, Error> {
        let inbox = self.inbox().await?;
        let headers = format!("NATS/1.0\r\nNats-Msg-Id: {text}\r\n\r\n");
        let sizes = format!("{} {}", headers.len(), headers.len() + text.len());
        self.send(&format!("HPUB {subject} {inbox} {sizes}\r\n{headers}{text}")).await?;
        self.answer(&inbox).await
    }

    async fn answer(&mut self, inbox: &str) -> Result<Value, Error> {
        loop {
            match self.next_answering_pings().await? {
                Incoming::Message(answer) if answer.subject == inbox => {
                    return parse_answer(&answer);
                }
                _ => {}
            }
        }
    }

    /// Like [`Connection::next`], but not cancel-safe.
    pub async fn next_answering_pings(&mut self) -> Result<Incoming, Error> {
        let incoming = self.next().await?;
        if matches!(incoming, Incoming::Ping) {
            self.send("PONG").await?;
        }
        Ok(incoming)
    }

    /// Cancel-safe.
    pub async fn next(&mut self) -> Result<Incoming, Error> {
        loop {
            match self.parse()? {
                Some(incoming) => return Ok(incoming),
                None => self.wire.fill().await?,
            }
        }
    }

    /// Takes the first operation from the input. `None`: it is not complete.
    fn parse(&mut self) -> Result<Option<Incoming>, Error> {
        let input = &mut self.wire.input;
        let Some(end) = memchr::memchr(b'\n', input) else { return Ok(None) };
        let line = String::from_utf8_lossy(&input[..end]).into_owned();
        let (subject, reply, sizes) = match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["MSG", subject, _, size] => (subject, None, ["0", size]),
            ["MSG", subject, _, reply, size] => (subject, Some(reply), ["0", size]),
            ["HMSG", subject, _, headers, size] => (subject, None, [headers, size]),
            ["HMSG", subject, _, reply, headers, size] => (subject, Some(reply), [headers, size]),
            ["-ERR", ..] => {
                let reason = line[4..].trim().trim_matches('\'').to_string();
                return Err(MessagingError::Refused { what: "the client", reason }.into());
            }
            ref other => {
                input.advance(end + 1);
                return Ok(Some(match other {
                    ["PING"] => Incoming::Ping,
                    ["PONG"] => Incoming::Pong,
                    _ => Incoming::Other,
                }));
            }
        };
        let [headers, size] = match sizes.map(str::parse::<usize>) {
            [Ok(headers), Ok(size)] if headers <= size && size <= MAX_PACKET => [headers, size],
            _ => return Err(invalid(&line)),
        };
        if input.len() < end + 1 + size + 2 {
            return Ok(None);
        }
        let content = input.split_to(end + 1 + size + 2).freeze().slice(end + 1..end + 1 + size);
        Ok(Some(Incoming::Message(Delivery {
            subject: subject.into(),
            reply: reply.map(String::from),
            headers: String::from_utf8_lossy(&content[..headers]).into(),
            payload: content.slice(headers..),
        })))
    }
}

/// The JSON in an answer of JetStream, or its error.
pub(super) fn parse_answer(answer: &Delivery) -> Result<Value, Error> {
    if answer.status() == Some(503) {
        return Err(MessagingError::NoResponders.into());
    }
    let json: Value = serde_json::from_slice(&answer.payload).map_err(invalid)?;
    match json["error"]["description"].as_str() {
        Some(reason) => {
            Err(MessagingError::Refused { what: "the request", reason: reason.into() }.into())
        }
        None => Ok(json),
    }
}

fn connect_options(login: &Login, nonce: &str) -> Result<Value, Error> {
    let reveal =
        |secret: &Option<Secret>| secret.as_ref().and_then(Secret::reveal).map(String::from);
    let mut options = json!({
        "name": "firedrill", "lang": "rust", "protocol": 1, "verbose": false, "headers": true,
        "no_responders": true, "user": login.username, "pass": reveal(&login.password),
        "auth_token": reveal(&login.token),
    });
    let Some(credentials) = reveal(&login.credentials) else { return Ok(options) };
    let line = |start| credentials.lines().map(str::trim).find(|line| line.starts_with(start));
    // A seed has two bytes for its type, the key, and a checksum.
    let seed = line("SU").and_then(|seed| BASE32_NOPAD.decode(seed.as_bytes()).ok());
    let pair = seed.and_then(|seed| Ed25519KeyPair::from_seed_unchecked(seed.get(2..34)?).ok());
    let pair = pair.ok_or(MessagingError::InvalidCredentials)?;
    options["sig"] = BASE64URL_NOPAD.encode(pair.sign(nonce.as_bytes()).as_ref()).into();
    match line("eyJ") {
        Some(jwt) => options["jwt"] = jwt.into(),
        None => options["nkey"] = public_key(&pair).into(),
    }
    Ok(options)
}

/// The text of a user's public key: its type, its bytes, and their CRC-16 (XMODEM).
fn public_key(pair: &Ed25519KeyPair) -> String {
    let mut bytes = [&[USER_PREFIX], pair.public_key().as_ref()].concat();
    let shift = |crc: u16, _| if crc & 0x8000 == 0 { crc << 1 } else { crc << 1 ^ 0x1021 };
    let crc = bytes.iter().fold(0, |crc, byte| (0..8).fold(crc ^ u16::from(*byte) << 8, shift));
    bytes.extend(crc.to_le_bytes());
    BASE32_NOPAD.encode(&bytes)
}
