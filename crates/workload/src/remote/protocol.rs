//! The messages between a runner and a generator: compressed JSON, each in a frame. Both are the same binary.

use std::io;
use std::time::{Duration, SystemTime};

use futures::{SinkExt, StreamExt};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::ReadHalf;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::TlsStream;
use tokio_util::bytes::Bytes;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use zstd::bulk::{Compressor, Decompressor};

use super::GeneratorError;
use crate::engine::{self, Retries, Summary};
use crate::{Share, messages};
use firedrill_core::address_book::Snapshot;
use firedrill_core::runtime;
use firedrill_record::history::deliveries::Entry;
use firedrill_record::history::{Call, Outcome, Process, Time};
use firedrill_record::inventory::NodeId;

/// After this time without a message, the other end counts as lost. Pings are much more frequent.
pub(super) const SILENCE_LIMIT: Duration = Duration::from_secs(10);
/// How much faster than the runner's a generator's clock may run. NTP corrects a clock by at most half of that.
pub(super) const DRIFT: f64 = 0.001;

/// A message of the runner. Each order with an `id` gets one [`Answer`].
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    /// Begins a drill, and drops all of the one before.
    Start {
        id: u64,
        start: Box<Start>,
    },
    Addresses(Snapshot),
    /// The time of the drill.
    Tick(Time),
    /// Starts the clients.
    Prepare {
        id: u64,
        options: engine::Options,
    },
    /// Starts the load. It has a pace if there are corners.
    Load {
        from: Time,
        corners: Vec<(Time, f64)>,
        retries: Retries,
    },
    /// Replaces the corners of the planned rate.
    Curve(Vec<(Time, f64)>),
    BeginInjection {
        id: u64,
    },
    EndInjection,
    Subscribe {
        id: u64,
        options: messages::Options,
    },
    /// Ends the load or the subscribers. The answer follows their last events.
    Stop {
        id: u64,
    },
    Ping {
        id: u64,
    },
}

/// What a generator needs for a drill.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Start {
    pub run: String,
    pub now: Time,
    pub share: Share,
    pub book: Snapshot,
    /// The state of the runner's driver.
    pub state: Value,
}

/// A message of a generator. Only the first one is different: it is its name.
#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    Answer(u64, Answer),
    Batch(Batch),
}

/// The answer to an order.
#[derive(Serialize, Deserialize)]
pub(super) enum Answer {
    Done,
    Failed(String),
    /// With the result of the load, and the state of the driver.
    Stopped(Option<Box<Summary>>, Value),
    /// With the generator's time of day.
    Pong(SystemTime),
}

/// What has happened since the previous batch.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Batch {
    /// Its end on the generator's clock.
    pub sent_at: Time,
    /// The earliest time that the runner's clock can have shown then. Each operation before it is reported.
    pub earliest: Time,
    pub events: Vec<Event>,
    /// The number of starts so far, without retries.
    pub started: u64,
    /// The longest delay that a client program may have added.
    pub client_delay: Duration,
    /// The observations of subscribers, on the generator's clock.
    pub entries: Vec<Entry>,
    pub details: Vec<(u32, messages::Details)>,
}

/// An event of the load. Its times are the earliest possible ones of the runner's clock.
#[derive(Serialize, Deserialize)]
pub(super) enum Event {
    /// With the intended and the actual start.
    #[serde(rename = "i")]
    Invoked(Process, Option<NodeId>, Time, Time, Call),
    /// Only this time is that of the generator's clock.
    #[serde(rename = "r")]
    Returned(Process, Time, Outcome),
    /// The operation in flight is that of a new user.
    Arrived(Process),
    #[serde(rename = "d")]
    Dropped(Time),
    /// Since this time, the generator may have added this delay.
    Saturated(Time, Duration),
}

/// The receiving end of a connection.
pub(super) struct Receiver {
    frames: FramedRead<ReadHalf<TlsStream<TcpStream>>, LengthDelimitedCodec>,
    decompressor: Decompressor<'static>,
}

impl Receiver {
    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<T, GeneratorError> {
        let frame = tokio::time::timeout(SILENCE_LIMIT, self.frames.next()).await;
        let frame = frame.map_err(|_| GeneratorError::Silent(SILENCE_LIMIT))?;
        let message = frame.ok_or(GeneratorError::Closed)?.and_then(|frame| {
            let size = zstd::zstd_safe::get_frame_content_size(&frame).ok().flatten();
            let json = self.decompressor.decompress(&frame, size.unwrap_or_default() as usize)?;
            Ok(serde_json::from_slice(&json)?)
        });
        message.map_err(|error| match error.kind() {
            // A process that ends says no goodbye.
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => GeneratorError::Closed,
            _ => GeneratorError::Connection(error.to_string()),
        })
    }
}

/// The sending end of a connection. It never waits, and the [`Receiver`] reports its errors.
#[derive(Debug, Clone)]
pub(super) struct Sender(mpsc::UnboundedSender<Vec<u8>>);

impl Sender {
    pub fn send(&self, message: &impl Serialize) {
        let _ = self.0.send(serde_json::to_vec(message).unwrap_or_default());
    }
}

pub(super) fn split(stream: TlsStream<TcpStream>) -> (Receiver, Sender) {
    let (read, write) = tokio::io::split(stream);
    let mut codec = LengthDelimitedCodec::builder();
    codec.max_frame_length(u32::MAX as usize);
    let mut frames = codec.new_write(write);
    let (sender, mut messages) = mpsc::unbounded_channel::<Vec<u8>>();
    runtime::spawn(async move {
        let mut compressor = Compressor::new(1)?;
        while let Some(json) = messages.recv().await {
            frames.send(Bytes::from(compressor.compress(&json)?)).await?;
        }
        io::Result::Ok(())
    });
    (
        Receiver { frames: codec.new_read(read), decompressor: Decompressor::default() },
        Sender(sender),
    )
}
