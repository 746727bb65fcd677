//! The messages between a runner and a generator: lines of JSON on one TCP connection. Both are the same binary.

use std::time::{Duration, SystemTime};

use futures::StreamExt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::mpsc;
use tokio_util::codec::{FramedRead, LinesCodec};

use super::GeneratorError;
use firedrill_core::runtime;
use firedrill_record::history::{Call, Outcome, Process};
use firedrill_record::inventory::Snapshot;

/// After this time without a message, the other end counts as lost. Pings are much more frequent.
pub(super) const SILENCE_LIMIT: Duration = Duration::from_secs(10);
/// The most messages in one write.
const BATCH: usize = 1024;

/// The first message, from the generator.
#[derive(Serialize, Deserialize)]
pub(super) struct Hello {
    pub token: String,
    pub name: String,
}

/// A message of the runner. Each order with an `id` gets one [`Answer`].
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    /// Creates the driver of a drill, and drops the clients of the one before.
    Start {
        id: u64,
        run: String,
        book: Snapshot,
        state: Value,
        timeout: Duration,
    },
    Addresses(Snapshot),
    Open {
        id: u64,
        process: Process,
    },
    Call {
        id: u64,
        process: Process,
        request: u32,
        call: Call,
    },
    Close(Process),
    State {
        id: u64,
    },
    Ping {
        id: u64,
    },
}

/// The answer to an order, which follows its `id`.
#[derive(Serialize, Deserialize)]
pub(super) enum Answer {
    Done,
    Failed(String),
    /// With the time that the call took at the generator, in microseconds.
    Returned(Outcome, u64),
    State(Value),
    /// With the generator's time of day, and the delay that it may add to a call.
    Pong(SystemTime, Duration),
}

/// The receiving end of a connection.
pub(super) struct Receiver(FramedRead<OwnedReadHalf, LinesCodec>);

impl Receiver {
    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<T, GeneratorError> {
        let line = tokio::time::timeout(SILENCE_LIMIT, self.0.next()).await;
        let line = line
            .map_err(|_| GeneratorError::Silent(SILENCE_LIMIT))?
            .ok_or(GeneratorError::Closed)?;
        let line = line.map_err(|error| GeneratorError::Connection(error.to_string()))?;
        serde_json::from_str(&line).map_err(|error| GeneratorError::Connection(error.to_string()))
    }

    /// Limits the length of the following messages.
    pub fn set_limit(&mut self, bytes: usize) {
        *self.0.decoder_mut() = LinesCodec::new_with_max_length(bytes);
    }
}

/// The sending end of a connection. It never waits, and the [`Receiver`] reports its errors.
#[derive(Debug, Clone)]
pub(super) struct Sender(mpsc::UnboundedSender<Vec<u8>>);

impl Sender {
    pub fn send(&self, message: &impl Serialize) {
        let mut line = serde_json::to_vec(message).unwrap_or_default();
        line.push(b'\n');
        let _ = self.0.send(line);
    }
}

pub(super) fn split(stream: TcpStream) -> (Receiver, Sender) {
    let _ = stream.set_nodelay(true); // without it, operations only take longer
    let (read, mut write) = stream.into_split();
    let (sender, mut lines) = mpsc::unbounded_channel::<Vec<u8>>();
    runtime::spawn(async move {
        let mut batch = vec![];
        while lines.recv_many(&mut batch, BATCH).await > 0
            && write.write_all(&batch.concat()).await.is_ok()
        {
            batch.clear();
        }
    });
    (Receiver(FramedRead::new(read, LinesCodec::new())), Sender(sender))
}
