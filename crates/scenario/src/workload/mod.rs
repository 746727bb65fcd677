//! The `workload` section of a scenario.
//!
//! May use `error` and `values`.

pub(crate) mod brokers;
pub(crate) mod http;
pub(crate) mod offline;
pub(crate) mod rate;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::brokers::{MqttClient, NatsClient};
use self::http::{HttpClient, WebsocketClient};
use crate::error::RuleError;
use crate::error::place::At;
use crate::values::argv::Argv;
use crate::values::bounds;
use crate::values::tls::TlsOptions;
use firedrill_core::model::Model;
use firedrill_core::secret::Secret;
use firedrill_core::ssl_mode::SslMode;
use firedrill_record::inventory::EntryPoint;
use firedrill_text::quantity::{Ratio, Span};

/// The operations that clients perform during the drill, as an open loop with a planned arrival rate.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Workload {
    /// The client for the system under test.
    pub client: At<ClientSpec>,
    /// The group to whose members the clients connect, at the group's port. Default: the nodes with the port `client`.
    pub group: Option<At<String>>,
    /// The groups that the load must reach, such as the database behind an API. If a fault affects one that the load
    /// has not used, the drill is inconclusive. Default: none.
    #[serde(default)]
    pub reaches: Vec<At<String>>,
    /// The data model: the type of operations, and how to check their results.
    pub model: Model,
    /// Maximum number of concurrent operations. Each worker is a client with its own identity. 1 to 10000. Default:
    /// the number of operations that start within `timeout`, so that a worker is free for every operation even if
    /// none returns.
    #[serde(default, deserialize_with = "bounds::optional_integer::<_, 1, 10000>")]
    #[schemars(range(min = 1, max = 10000))]
    pub workers: Option<u32>,
    /// Rate at which operations start, regardless of how fast the system responds: a constant, a list of stages, or a
    /// file.
    pub rate: crate::RatePlan,
    /// How clients repeat an operation that did not succeed. Default: not at all.
    pub retries: Option<At<crate::Retries>>,
    /// Number of keys (counters, sets, queues, logs, channels, or accounts of a bank). 1 to 1000000; at least 2 for a
    /// bank. Default: 10.
    #[serde(default = "keys_default", deserialize_with = "bounds::keys")]
    #[schemars(range(min = 1, max = 1000000))]
    pub keys: At<u32>,
    /// For the model `queue`: the number of elements that wait in all queues together. They are enqueued before the
    /// load begins. 0 to 10000. Default: 50.
    #[serde(default, deserialize_with = "bounds::backlog")]
    #[schemars(range(max = 10000))]
    pub backlog: Option<At<u32>>,
    /// For the model `messages`: whether each key is a room, or the recipient of direct messages. Default: `rooms`.
    pub conversations: Option<At<Conversations>>,
    /// For the model `messages`: the number of subscribers of each room, or of devices of each recipient. At most
    /// 100000 in all. Default: 5 subscribers, or 2 devices.
    #[serde(default, deserialize_with = "bounds::subscribers")]
    #[schemars(range(min = 1, max = 100000))]
    pub subscribers: Option<At<u32>>,
    /// For the model `messages`: how subscribers notice a dead connection, and connect again.
    pub reconnect: Option<At<Reconnect>>,
    /// For the model `messages`: who goes offline before each fault, or `none`. Default: one further subscriber for
    /// each room, if the client can resume, or a fifth of the recipients.
    pub offline: Option<At<crate::Offline>>,
    /// The zone of the clients. Faults that affect the links of all nodes in this zone to a node outside also affect
    /// the clients. Default: outside all zones.
    pub clients_in: Option<At<String>>,
    /// Where the users are. Each region has the entries that its users try in order: zones, which stand for the
    /// workload's nodes there, or URLs. At most 16 regions. Default: all users are behind one load balancer.
    #[serde(default)]
    pub regions: BTreeMap<String, At<Vec<At<String>>>>,
    /// How long each worker and subscriber of `http` and `websocket` keeps the addresses of a name. Their ages are
    /// spread
    /// evenly. Default: each connection resolves the name.
    pub dns_cache: Option<At<Span>>,
    /// Timeout of an operation, after which its outcome is unknown. 1ms to 10m. Default: up to 10s with the client
    /// `http`, and otherwise 1s.
    #[serde(default, rename = "timeout", deserialize_with = "bounds::optional_timeout")]
    pub written_timeout: Option<Span>,
    /// The default of `timeout` with `regions`, if a limit needs a shorter one than usual.
    #[serde(skip)]
    pub(crate) wait_at_entries: Option<Span>,
    /// Keep the clients' data in running containers and pods after the drill. Default: remove it, unless the drill
    /// failed.
    #[serde(default)]
    pub keep: bool,
    /// Let the HTTP operations of `register`, `counter` and `queue` overwrite, add to and discard data that no drill
    /// has written, in a running system. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub change_existing_data: bool,
}

/// What the keys of the model `messages` are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Conversations {
    /// Each key is a channel, and each of its subscribers gets each message.
    Rooms,
    /// Each key is a user who gets messages on its devices, from other users.
    Direct,
}

/// The number of users who send direct messages, unless the client has `users`.
const SENDERS: u32 = 50;
/// The share of the recipients who go offline, unless `offline` has one.
const OFFLINE_SHARE: f64 = 0.2;

/// How subscribers connect again. Use the values of the system's real clients.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Reconnect {
    /// The delay before the first attempt. It doubles until a message arrives again. 1ms to 10m. Default: 100ms.
    #[serde(deserialize_with = "bounds::timeout")]
    pub backoff: Span,
    /// The maximum delay. Default: 2s, or `backoff` if that is longer.
    pub max_backoff: Option<Span>,
    /// The share by which each delay is shortened at most, at random. Default: 50%.
    pub jitter: Ratio,
    /// How long an attempt may take until the subscription is confirmed. 1ms to 10m. Default: 5s.
    #[serde(deserialize_with = "bounds::timeout")]
    pub timeout: Span,
    /// The interval of pings, and how long their answers may take. 1ms to 10m. So a hanging node is noticed after one
    /// to two of them. Default: 5s.
    #[serde(deserialize_with = "bounds::timeout")]
    pub heartbeat: Span,
}

impl Default for Reconnect {
    fn default() -> Reconnect {
        Reconnect {
            backoff: Span::millis(100),
            max_backoff: None,
            jitter: Ratio::new(0.5),
            timeout: Span::secs(5),
            heartbeat: Span::secs(5),
        }
    }
}

impl Reconnect {
    /// The maximum delay: the configured one, or else the default.
    pub fn max_backoff(&self) -> Span {
        self.max_backoff.unwrap_or(self.backoff.max(Span::secs(2)))
    }
}

fn keys_default() -> At<u32> {
    At::without_place(10)
}

/// How long users wait for an answer. A proxy needs some seconds to leave a silent server.
const USERS_TIMEOUT_SECONDS: f64 = 10.0;
/// The operations that may hang at once because of that wait. Many servers have only 1024 files.
const HANGING_MAX: u32 = 1000;
/// The connections that a load without sessions keeps open. Waitress and PostgreSQL accept 100 by default.
const REGULAR_WORKERS_MAX: u32 = 32;
/// The timeout of clients that have to find another server themselves.
pub(crate) const SHORT_TIMEOUT: Span = Span::secs(1);

impl Workload {
    /// The value of `timeout`, or its default. Clients that leave a silent server only after a timeout get a short one.
    /// The others wait as users do, so that their hanging up does not hide a failover.
    pub fn timeout(&self) -> Span {
        if let Some(timeout) = self.written_timeout.or(self.wait_at_entries) {
            return timeout;
        }
        let reacts_to_timeouts = self.model == Model::Messages
            || !self.regions.is_empty()
            || self.dns_cache.is_some()
            || self.retries.is_some();
        if self.http().is_none() || reacts_to_timeouts {
            return SHORT_TIMEOUT;
        }
        let seconds = f64::from(self.workers.unwrap_or(HANGING_MAX)) / self.rate.peak();
        Span::secs(seconds.clamp(1.0, USERS_TIMEOUT_SECONDS) as u64)
    }

    /// How many workers take turns while the service answers: those of one second of load. The others are only for
    /// operations that have to wait, and must not fill the server with idle connections. `None`: all do.
    pub fn regular_workers(&self, nodes: usize) -> Option<u32> {
        if self.workers.is_some() {
            return None;
        }
        let per_second = self.rate.peak().ceil() as u32;
        let has_users =
            self.http().is_some_and(|client| !client.login.is_empty() || client.users.is_some());
        if has_users || self.model == Model::Messages {
            return (self.timeout() > SHORT_TIMEOUT).then_some(per_second);
        }
        // Each node gets the same number of them, in each region.
        let places = (nodes.max(1) * self.regions.len().max(1)) as u32;
        Some(per_second.min(REGULAR_WORKERS_MAX).next_multiple_of(places))
    }

    /// The number of elements that wait in its queues.
    pub fn backlog(&self) -> u32 {
        let default = if self.model == Model::Queue { 50 } else { 0 };
        self.backlog.map_or(default, |backlog| backlog.value)
    }

    /// The options of the client, if it is `http` or `websocket`.
    pub fn http(&self) -> Option<&HttpClient> {
        self.client.http()
    }

    /// The entries of all regions that are zones.
    pub fn entry_zones(&self) -> impl Iterator<Item = &At<String>> {
        self.regions.values().flat_map(|all| all.iter()).filter(|entry| !EntryPoint::is_url(entry))
    }

    /// Those that are URLs.
    pub fn entry_urls(&self) -> impl Iterator<Item = &At<String>> {
        self.regions.values().flat_map(|all| all.iter()).filter(|entry| EntryPoint::is_url(entry))
    }

    /// Whether each key is the recipient of direct messages.
    pub fn is_direct(&self) -> bool {
        self.conversations.is_some_and(|kind| kind.value == Conversations::Direct)
    }

    /// The number of users, if the client logs in as several.
    pub fn users(&self) -> Option<u32> {
        match &self.client.value {
            ClientSpec::Exec(client) => client.users,
            client => client.http()?.users,
        }
    }

    /// Gives the client the settings that follow from `conversations`.
    pub(crate) fn apply_conversations(&mut self) {
        let users = self.is_direct().then(|| self.users().unwrap_or(self.keys.value + SENDERS));
        match (&mut self.client.value, users) {
            (_, None) => {}
            (ClientSpec::Exec(client), _) => client.users = users,
            (client, _) => {
                client.http_mut().into_iter().for_each(|c| (c.users, c.is_direct) = (users, true))
            }
        }
    }

    /// The number of subscribers of each channel, or of devices of each recipient.
    pub fn subscribers(&self) -> u32 {
        self.subscribers.map_or(if self.is_direct() { 2 } else { 5 }, |count| count.value)
    }

    /// The number of recipients who go offline with all their devices. At least one stays online.
    pub fn offline_users(&self) -> u32 {
        let share = match self.offline.as_deref() {
            _ if !self.is_direct() => return 0,
            Some(crate::Offline::None) => return 0,
            Some(crate::Offline::Some(users)) => users.share.map(Ratio::fraction),
            None => None,
        };
        let count = share.unwrap_or(OFFLINE_SHARE) * f64::from(self.keys.value);
        (count.round().max(1.0) as u32).min(self.keys.value - 1)
    }

    /// The number of further subscribers of each channel that go offline.
    pub fn offline_subscribers(&self) -> u32 {
        match self.offline.as_deref() {
            _ if self.is_direct() => 0,
            Some(crate::Offline::None) => 0,
            Some(crate::Offline::Some(crate::OfflineUsers { share: Some(share), .. })) => {
                (share.fraction() * f64::from(self.subscribers())).round().max(1.0) as u32
            }
            _ => 1,
        }
    }

    /// Whether clients send a write again with the same ID.
    pub fn resends(&self) -> bool {
        self.retries.is_some_and(|retries| retries.resend)
    }

    /// How long reads may miss an acknowledged write.
    pub fn visible_within(&self) -> Span {
        self.http().and_then(|http| http.visible_within).map(|at| at.value).unwrap_or_default()
    }

    /// Maximum number of concurrent operations: the configured value, or else `rate` × `timeout`, so that an outage
    /// does not look like a lack of clients. `surge` multiplies the highest rate, and retries add their time.
    pub fn workers(&self, surge: f64) -> u32 {
        let retrying = self.retries.map_or(0.0, |retries| {
            f64::from(retries.max) * (self.timeout().0 + retries.backoff.0).as_secs_f64()
        });
        let enough =
            (self.rate.peak() * surge * (self.timeout().0.as_secs_f64() + retrying)).ceil();
        self.workers.unwrap_or(enough.clamp(1.0, 10_000.0) as u32)
    }

    /// See [`HttpClient::reads_by_id`].
    pub fn reads_by_id(&self) -> bool {
        self.http().is_some_and(HttpClient::reads_by_id)
    }

    /// The names of the requests of the model `requests`, or of a set that is read by id, in the order of their kinds.
    /// Otherwise empty.
    pub fn request_names(&self) -> Vec<String> {
        if self.reads_by_id() {
            return vec!["lookup".into(), "insert".into()];
        }
        let ClientSpec::Http(client) = &self.client.value else { return vec![] };
        client.requests.iter().map(|request| request.name()).collect()
    }

    /// The names of the kinds of operations.
    pub fn operations(&self) -> Vec<String> {
        let calls: &[&str] = match self.model {
            Model::Bank => &["transfer", "balances"],
            Model::ListAppend => &["txn"],
            Model::Messages => &["publish"],
            Model::Set if self.reads_by_id() => &["insert", "lookup"],
            Model::Set => &["insert", "elements"],
            Model::Requests => return self.request_names(),
            model => crate::workload::http::operation_names(model),
        };
        calls.iter().map(|name| name.to_string()).collect()
    }
}

/// The client for the system under test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientSpec {
    /// The embedded store, with its protocol of JSON lines.
    Store,
    /// etcd 3.4 and later, through its JSON gateway.
    Etcd(EtcdClient),
    /// Redis 6 and later, and Valkey. Finds the primary through Sentinel if the nodes have a port `sentinel`, or else
    /// by the nodes' roles. In a Redis Cluster, each key has its own primary.
    Redis(RedisClient),
    /// PostgreSQL 12 and later. Connects to the first node that accepts a read-write session.
    Postgres(PostgresClient),
    /// MySQL 8 and later, and MariaDB 10.6 and later. Connects to the primary, or to a synced member of Galera.
    Mysql(MysqlClient),
    /// Any HTTP service. Sends GET requests, a mix of requests, or the operations of a data model, and treats status
    /// codes from 200 to 299 as success by default. Subscribes with server-sent events or long polling. Never uses a
    /// proxy.
    Http(Box<HttpClient>),
    /// A messaging service whose subscribers use a WebSocket. Publishes with frames or with HTTP requests.
    Websocket(Box<WebsocketClient>),
    /// MQTT 3.1.1 and 5, with QoS 0 to 2 and kept sessions.
    Mqtt(MqttClient),
    /// NATS 2.9 and later, with or without JetStream.
    Nats(Box<NatsClient>),
    /// Your own client program in any language, which communicates in JSON lines (docs/exec-client.md).
    Exec(ExecClient),
}

/// Clients for which the same rules hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientFamily {
    /// The client of the demo store.
    DemoStore,
    /// A database that needs no tables.
    KeyValue,
    /// A database in which the client creates tables.
    Sql,
    /// An application whose requests the scenario describes.
    Web,
    /// A broker of messages.
    Broker,
    /// The user's own program.
    Program,
}

impl ClientSpec {
    /// The options of the client, if it is `http` or `websocket`.
    pub fn http(&self) -> Option<&HttpClient> {
        match self {
            ClientSpec::Http(client) => Some(client),
            ClientSpec::Websocket(client) => Some(&client.0),
            _ => None,
        }
    }

    /// Its options for TLS, if it has any.
    pub fn tls(&self) -> Option<&TlsOptions> {
        match self {
            ClientSpec::Mqtt(client) => client.tls.as_ref(),
            ClientSpec::Nats(client) => client.tls.as_ref(),
            ClientSpec::Etcd(client) => client.tls.as_ref(),
            ClientSpec::Redis(client) => client.tls.as_ref(),
            ClientSpec::Postgres(client) => client.tls.as_ref(),
            ClientSpec::Mysql(client) => client.tls.as_ref(),
            _ => self.http()?.tls.as_ref(),
        }
    }

    /// Like [`ClientSpec::tls`], to change the options.
    pub fn tls_mut(&mut self) -> Option<&mut TlsOptions> {
        match self {
            ClientSpec::Etcd(client) => client.tls.as_mut(),
            ClientSpec::Redis(client) => client.tls.as_mut(),
            ClientSpec::Postgres(client) => client.tls.as_mut(),
            ClientSpec::Mysql(client) => client.tls.as_mut(),
            ClientSpec::Http(client) => client.tls.as_mut(),
            ClientSpec::Websocket(client) => client.0.tls.as_mut(),
            ClientSpec::Mqtt(client) => client.tls.as_mut(),
            ClientSpec::Nats(client) => client.tls.as_mut(),
            ClientSpec::Store | ClientSpec::Exec(_) => None,
        }
    }

    /// The kind of system to which it connects.
    pub fn family(&self) -> ClientFamily {
        match self {
            ClientSpec::Store => ClientFamily::DemoStore,
            ClientSpec::Etcd(_) | ClientSpec::Redis(_) => ClientFamily::KeyValue,
            ClientSpec::Postgres(_) | ClientSpec::Mysql(_) => ClientFamily::Sql,
            ClientSpec::Http(_) | ClientSpec::Websocket(_) => ClientFamily::Web,
            ClientSpec::Mqtt(_) | ClientSpec::Nats(_) => ClientFamily::Broker,
            ClientSpec::Exec(_) => ClientFamily::Program,
        }
    }

    /// Like [`ClientSpec::http`], to change the options.
    pub fn http_mut(&mut self) -> Option<&mut HttpClient> {
        match self {
            ClientSpec::Http(client) => Some(client),
            ClientSpec::Websocket(client) => Some(&mut client.0),
            _ => None,
        }
    }

    /// Whether the client can only publish and subscribe.
    pub fn is_only_for_messages(&self) -> bool {
        self.models() == [Model::Messages]
    }

    /// Whether its options let the broker drop messages by design.
    pub fn may_drop_messages(&self) -> bool {
        match self {
            ClientSpec::Mqtt(client) => client.qos == 0,
            ClientSpec::Nats(client) => client.jetstream.is_none(),
            _ => false,
        }
    }

    /// Whether the client can poll the members of a group.
    pub fn knows_members(&self) -> bool {
        self.http().is_none() && !self.is_only_for_messages()
    }

    /// Whether the client can ask for the leader.
    pub fn can_find_leader(&self) -> bool {
        match self {
            ClientSpec::Http(_) | ClientSpec::Websocket(_) | ClientSpec::Mqtt(_) => false,
            ClientSpec::Nats(client) => client.jetstream.is_some(),
            _ => true,
        }
    }

    /// The client's name in the catalogue.
    pub fn name(&self) -> &'static str {
        match self {
            ClientSpec::Store => "store",
            ClientSpec::Etcd(_) => "etcd",
            ClientSpec::Redis(_) => "redis",
            ClientSpec::Postgres(_) => "postgres",
            ClientSpec::Mysql(_) => "mysql",
            ClientSpec::Http(_) => "http",
            ClientSpec::Websocket(_) => "websocket",
            ClientSpec::Mqtt(_) => "mqtt",
            ClientSpec::Nats(_) => "nats",
            ClientSpec::Exec(_) => "exec",
        }
    }

    /// The models that the client supports.
    pub fn models(&self) -> &'static [Model] {
        match self {
            ClientSpec::Store => {
                use Model::{Bank, Counter, ListAppend, Log, Messages, Queue, Register, Set};
                &[Register, Counter, Set, Queue, Log, Bank, ListAppend, Messages]
            }
            ClientSpec::Etcd(_) => {
                use Model::{Access, Bank, Counter, ListAppend, Log, Queue, Register, Set};
                &[Register, Counter, Set, Queue, Log, Bank, ListAppend, Access]
            }
            ClientSpec::Redis(_) => &[
                Model::Register,
                Model::Counter,
                Model::Set,
                Model::Queue,
                Model::Log,
                Model::Access,
            ],
            ClientSpec::Postgres(_) => {
                use Model::{Access, Bank, Counter, ListAppend, Register, Set};
                &[Register, Counter, Set, Bank, ListAppend, Access]
            }
            ClientSpec::Mysql(_) => {
                &[Model::Register, Model::Counter, Model::Set, Model::Bank, Model::ListAppend]
            }
            ClientSpec::Http(_) => {
                use Model::{Access, Counter, Log, Messages, Queue, Register, Requests, Set};
                &[Register, Counter, Set, Queue, Log, Requests, Messages, Access]
            }
            ClientSpec::Websocket(_) | ClientSpec::Mqtt(_) | ClientSpec::Nats(_) => {
                &[Model::Messages]
            }
            ClientSpec::Exec(_) => Model::all(),
        }
    }
}

/// etcd, with or without users and TLS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdClient {
    /// The user name. Default: no login.
    #[serde(default)]
    pub username: Option<String>,
    /// The password of the user.
    #[serde(default)]
    pub password: Option<At<Secret>>,
    /// Connect with TLS. Default: without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,
}

/// Redis, with or without Sentinel or Redis Cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisClient {
    /// The name of the primary in the Sentinel configuration. Default: mymaster.
    #[serde(default = "master_default")]
    pub master: String,
    /// The user name. Default: Redis's default user.
    #[serde(default)]
    pub username: Option<String>,
    /// The password of the servers. Default: none.
    #[serde(default)]
    pub password: Option<At<Secret>>,
    /// The login for the Sentinels. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentinel: Option<SentinelLogin>,
    /// Connect with TLS, also to the Sentinels. Default: without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,
}

/// A login for Sentinels, which do not use the logins of the servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SentinelLogin {
    /// The user name. Default: Redis's default user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The password.
    pub password: At<Secret>,
}

fn master_default() -> String {
    "mymaster".into()
}

/// PostgreSQL, with or without replication.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PostgresClient {
    /// The role, which must own the schema `firedrill` or be allowed to create it. Default: postgres.
    #[serde(default = "postgres_default")]
    pub user: String,
    /// The password of the role. Default: none.
    #[serde(default)]
    pub password: Option<At<Secret>>,
    /// The name of the database. Default: postgres.
    #[serde(default = "postgres_default")]
    pub database: String,
    /// Whether to use TLS, and what to verify, as in libpq. Default: `verify-full` with `tls`, `prefer` without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sslmode: Option<SslMode>,
    /// The certificates for TLS. With `ca`, all modes verify that the server's certificate is from this authority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,
}

impl PostgresClient {
    /// The configured mode, or else the default.
    pub fn mode(&self) -> SslMode {
        ssl_mode(self.sslmode, self.tls.as_ref())
    }

    /// Checks that `sslmode` and `tls` fit together.
    pub fn validate(&self) -> Result<(), RuleError> {
        validate_ssl_mode(self.mode(), self.tls.as_ref())
    }
}

fn ssl_mode(configured: Option<SslMode>, tls: Option<&TlsOptions>) -> SslMode {
    configured.unwrap_or(if tls.is_some() { SslMode::VerifyFull } else { SslMode::Prefer })
}

fn validate_ssl_mode(mode: SslMode, tls: Option<&TlsOptions>) -> Result<(), RuleError> {
    match mode {
        SslMode::Disable if tls.is_some() => Err(RuleError::TlsDisabled),
        SslMode::VerifyCa if tls.is_none_or(|tls| tls.ca.is_none()) => {
            Err(RuleError::VerifyWithoutCa)
        }
        _ => Ok(()),
    }
}

fn postgres_default() -> String {
    "postgres".into()
}

/// MySQL or MariaDB: alone, with replicas, or as a Galera cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MysqlClient {
    /// The user, which needs CREATE, SELECT, INSERT, UPDATE and DELETE on `database`. With replicas, it also needs
    /// REPLICATION CLIENT (MySQL) or REPLICA MONITOR (MariaDB). Default: root.
    #[serde(default = "mysql_user_default")]
    pub user: String,
    /// The password of the user. Default: none.
    #[serde(default)]
    pub password: Option<At<Secret>>,
    /// The database for the tables `firedrill_*`. It is created if it is missing. Default: firedrill.
    #[serde(default = "mysql_database_default")]
    pub database: String,
    /// Whether to use TLS, and what to verify. Default: `verify-full` with `tls`, `prefer` without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sslmode: Option<SslMode>,
    /// The certificates for TLS. With `ca`, all modes verify that the server's certificate is from this authority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsOptions>,
}

impl MysqlClient {
    /// The configured mode, or else the default.
    pub fn mode(&self) -> SslMode {
        ssl_mode(self.sslmode, self.tls.as_ref())
    }

    /// Checks that `sslmode` and `tls` fit together.
    pub fn validate(&self) -> Result<(), RuleError> {
        validate_ssl_mode(self.mode(), self.tls.as_ref())
    }
}

fn mysql_user_default() -> String {
    "root".into()
}
fn mysql_database_default() -> String {
    "firedrill".into()
}

/// A client program that communicates in JSON lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExecClient {
    /// The program with its arguments.
    pub command: Argv,
    /// For the model `messages`: the number of users. Each publisher and subscriber is one of them. 1 to 10000. Default
    /// with `conversations: direct`: `keys` recipients and 50 senders.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "bounds::optional_integer::<_, 1, 10000>"
    )]
    #[schemars(range(min = 1, max = 10000))]
    pub users: Option<u32>,
    /// Additional environment variables for these processes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, At<Secret>>,
}
