//! The options of the clients `mqtt` and `nats`.

use schemars::{JsonSchema, json_schema};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use crate::error::MessageError;
use crate::error::place::At;
use crate::values::bounds;
use crate::values::tls::TlsOptions;
use firedrill_core::secret::Secret;
use firedrill_text::quantity::Span;

/// MQTT brokers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MqttClient {
    /// The version of the protocol: 3.1.1 or 5. Default: 3.1.1.
    #[serde(deserialize_with = "mqtt_version")]
    #[schemars(schema_with = "mqtt_version_schema")]
    pub version: String,
    /// The quality of service of publishers and subscribers, from 0 to 2. Default: 1.
    #[serde(deserialize_with = "bounds::integer::<_, 0, 2>")]
    #[schemars(range(min = 0, max = 2))]
    pub qos: u32,
    /// The topic of a channel. `{run}` is replaced with a name of the run. Default: firedrill/{run}/{key}.
    pub topic: At<String>,
    /// Whether the broker keeps a subscriber's session between its connections. With version 5, it does so for 24
    /// hours. Default: true.
    pub persistent: bool,
    /// `no-session`: a broker that has no session for a returning subscriber announces a gap. Default: none, so that
    /// all gaps are silent.
    pub gap: Option<MqttGap>,
    /// Connect over a WebSocket with this path, such as `/mqtt`. Default: over TCP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub websocket: Option<At<String>>,
    /// The user name. Default: no login.
    pub username: Option<String>,
    /// The password of the user.
    pub password: Option<At<Secret>>,
    /// Connect with TLS. Default: without.
    pub tls: Option<TlsOptions>,
}

impl Default for MqttClient {
    fn default() -> MqttClient {
        MqttClient {
            version: "3.1.1".into(),
            qos: 1,
            topic: At::without_place("firedrill/{run}/{key}".into()),
            persistent: true,
            gap: None,
            websocket: None,
            username: None,
            password: None,
            tls: None,
        }
    }
}

fn mqtt_version<'de, D: Deserializer<'de>>(d: D) -> Result<String, D::Error> {
    match String::deserialize(d)?.as_str() {
        "3.1.1" => Ok("3.1.1".into()),
        "5" | "5.0" => Ok("5".into()),
        other => Err(Error::custom(MessageError::MqttVersion(other.into()))),
    }
}

fn mqtt_version_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    json_schema!({"enum": ["3.1.1", "5", 5]})
}

/// How an MQTT broker announces a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MqttGap {
    /// It has no session for a subscriber that connects again.
    NoSession,
}

/// A NATS cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NatsClient {
    /// The subject of a channel. `{run}` is replaced with a name of the run. Default: firedrill.{run}.{key}.
    pub subject: At<String>,
    /// Use JetStream; `{}` has the defaults. Default: core NATS.
    #[serde(deserialize_with = "jetstream")]
    pub jetstream: Option<At<JetStream>>,
    /// The user name. Default: no login.
    pub username: Option<String>,
    /// The password of the user.
    pub password: Option<At<Secret>>,
    /// The token to log in with.
    pub token: Option<At<Secret>>,
    /// A credentials file, as `{file: user.creds}`, or the seed of a user's key.
    pub credentials: Option<At<Secret>>,
    /// Connect with TLS. Default: without.
    pub tls: Option<TlsOptions>,
}

impl Default for NatsClient {
    fn default() -> NatsClient {
        NatsClient {
            subject: At::without_place("firedrill.{run}.{key}".into()),
            jetstream: None,
            username: None,
            password: None,
            token: None,
            credentials: None,
            tls: None,
        }
    }
}

/// `jetstream:` without a value must not mean core NATS.
fn jetstream<'de, D: Deserializer<'de>>(d: D) -> Result<Option<At<JetStream>>, D::Error> {
    Ok(Some(Option::deserialize(d)?.unwrap_or_default()))
}

/// The stream and the consumers of JetStream.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JetStream {
    /// An existing stream, which must have the channels' subjects. Default: the run creates its own.
    pub stream: Option<At<String>>,
    /// The replicas of the run's stream, from 1 to 5. Default: one for each node, but at most 3.
    #[serde(deserialize_with = "bounds::optional_integer::<_, 1, 5>")]
    #[schemars(range(min = 1, max = 5))]
    pub replicas: Option<u32>,
    /// Where the run's stream keeps its messages. Default: file.
    pub storage: Option<Storage>,
    /// Use durable consumers, which acknowledge each message. Default: ordered consumers, which resume after their last
    /// message.
    pub durable: Option<Durable>,
}

/// Where a stream keeps its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Storage {
    /// In files.
    File,
    /// In memory.
    Memory,
}

/// Durable consumers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Durable {
    /// The time after which a message without an acknowledgement is delivered again. Default: 30s, as in NATS.
    #[serde(deserialize_with = "bounds::positive_duration")]
    pub ack_wait: Span,
}

impl Default for Durable {
    fn default() -> Durable {
        Durable { ack_wait: Span::secs(30) }
    }
}
