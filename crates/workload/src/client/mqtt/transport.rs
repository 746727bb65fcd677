//! Carries the packets of MQTT over TCP, or over a WebSocket as in browsers.

use bytes::BytesMut;
use futures::{SinkExt, StreamExt};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, ClientRequestBuilder, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use crate::client::failure::Failure;
use crate::client::root_cause;
use crate::client::wire::{MAX_PACKET, READ_SIZE, Stream, Wire};
use crate::error::{Error, MessagingError};

pub(super) enum Transport {
    Tcp(Wire),
    /// With the bytes that have arrived, and have not been parsed.
    Websocket(Box<WebSocketStream<Box<dyn Stream>>>, BytesMut),
}

fn describe(error: tungstenite::Error) -> Error {
    match error {
        tungstenite::Error::Http(answer) => {
            MessagingError::NoUpgrade(answer.status().as_u16()).into()
        }
        other => Error::External(root_cause(&other)),
    }
}

impl Transport {
    /// Takes over a connection to `address`. With a `path`, opens a WebSocket on it.
    pub async fn new(wire: Wire, address: &str, path: Option<&str>) -> Result<Transport, Failure> {
        let Some(path) = path else { return Ok(Transport::Tcp(wire)) };
        let url = format!("ws://{address}{path}").parse().map_err(Error::external)?;
        let request = ClientRequestBuilder::new(url).with_sub_protocol("mqtt");
        let config = WebSocketConfig::default().read_buffer_size(READ_SIZE);
        let opened = client_async_with_config(request, wire.into_stream(), Some(config)).await;
        Ok(Transport::Websocket(opened.map_err(describe)?.0.into(), BytesMut::new()))
    }

    pub fn input(&mut self) -> &mut BytesMut {
        match self {
            Transport::Tcp(wire) => &mut wire.input,
            Transport::Websocket(_, input) => input,
        }
    }

    /// Waits for more input. Cancel-safe.
    pub async fn fill(&mut self) -> Result<(), Error> {
        match self {
            Transport::Tcp(wire) => return wire.fill().await,
            Transport::Websocket(_, input) if input.len() > MAX_PACKET => {
                return Err(MessagingError::TooLong(MAX_PACKET).into());
            }
            Transport::Websocket(socket, input) => {
                match socket.next().await.transpose().map_err(describe)? {
                    Some(Message::Binary(bytes)) => input.extend_from_slice(&bytes),
                    Some(Message::Close(_)) | None => return Err(MessagingError::Closed.into()),
                    Some(_) => {}
                }
            }
        }
        Ok(())
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        match self {
            Transport::Tcp(wire) => wire.send(bytes).await,
            Transport::Websocket(socket, _) => {
                socket.send(Message::binary(bytes.to_vec())).await.map_err(describe)
            }
        }
    }
}
