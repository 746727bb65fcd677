//! Stores the models' objects in Redis, and classifies its errors.
//!
//! Each call is one command, or one script whose only write is its last step. A call is therefore atomic, and an
//! error from the server means that it had no effect.
//!
//! Invariant: a change is a definite failure only if the server itself refused it, with an error that it raises
//! before it runs a command.

use std::collections::BTreeSet;
use std::sync::Arc;

use ::redis::{Cmd, FromRedisValue, RedisError, Value, cmd, from_redis_value};
use parking_lot::Mutex;

use super::connect::{Link, error_message};
use super::slots::Redirection;
use crate::client::labels;
use crate::error::RedisClientError;
use firedrill_record::history::{Call, Key, Message, Outcome, Reply};

/// Compare-and-set. Returns 1 if the register had the expected value.
const CAS: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                   redis.call('SET', KEYS[1], ARGV[2]) return 1 else return 0 end";

/// Errors that the server raises before it runs a command. Other errors, for example from a proxy, are in doubt.
const REFUSAL_CODES: &[&str] = &[
    "READONLY",
    "LOADING",
    "MASTERDOWN",
    "NOREPLICAS",
    "MISCONF",
    "OOM",
    "BUSY",
    "NOAUTH",
    "NOPERM",
    "WRONGTYPE",
    "MOVED",
    "ASK",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "TRYAGAIN",
];

/// The names of the objects' keys. All keys of a run have the same prefix, so that runs do not interfere. Each call
/// uses one name, so a cluster never refuses it with `CROSSSLOT`.
#[derive(Debug, Clone)]
pub(super) struct Objects {
    pub(super) prefix: Arc<str>,
    /// Whether the elements of sets are stored as labels.
    pub(super) has_labels: bool,
    /// The objects that clients have tried to create, by their key and kind.
    written: Arc<Mutex<BTreeSet<(Key, &'static str)>>>,
}

/// The outcome of a call, and whether its connection can be used again.
pub(super) struct CallResult {
    pub(super) outcome: Outcome,
    pub(super) is_link_usable: bool,
    /// The server has become a replica.
    pub(super) is_read_only: bool,
    /// The server did not execute the call, because another node of the cluster has the key.
    pub(super) redirection: Option<Redirection>,
}

impl Objects {
    pub(super) fn new(run: &str) -> Objects {
        Objects {
            prefix: format!("firedrill:{run}").into(),
            has_labels: false,
            written: Arc::default(),
        }
    }

    fn member(&self, key: Key, element: i64) -> String {
        if self.has_labels {
            labels::label(&self.prefix, key, element)
        } else {
            element.to_string()
        }
    }

    /// Returns the key and the name of each object that may exist.
    pub(super) fn written(&self) -> Vec<(Key, String)> {
        let written = self.written.lock();
        written.iter().map(|(key, kind)| (*key, self.name(kind, *key))).collect()
    }

    /// Returns a command that may create an object.
    fn change(&self, command: &str, kind: &'static str, key: Key) -> Cmd {
        self.written.lock().insert((key, kind));
        self.command_for(command, kind, key)
    }

    fn command_for(&self, command: &str, kind: &str, key: Key) -> Cmd {
        let mut command = cmd(command);
        command.arg(self.name(kind, key));
        command
    }

    /// The braces determine the hash slot in a cluster.
    fn name(&self, kind: &str, key: Key) -> String {
        format!("{}:{kind}:{{{key}}}", self.prefix)
    }

    /// Returns the command that reads a register.
    pub(super) fn read(&self, key: Key) -> Cmd {
        self.command_for("GET", "register", key)
    }

    /// Returns the key of a call. Calls with several keys are not supported.
    pub(super) fn key(call: &Call) -> Key {
        match call {
            Call::Read { key }
            | Call::Write { key, .. }
            | Call::Cas { key, .. }
            | Call::Add { key, .. }
            | Call::Total { key }
            | Call::Insert { key, .. }
            | Call::Elements { key }
            | Call::Enqueue { key, .. }
            | Call::Dequeue { key }
            | Call::Append { key, .. }
            | Call::ReadLog { key, .. } => *key,
            Call::Transfer { .. } | Call::Balances | Call::Txn { .. } => 0,
        }
    }

    /// Carries out a call. A read that fails has the outcome `Fail`. A change that fails is `Unknown`, unless the
    /// server refused it.
    pub(super) async fn execute(&self, link: &mut Link, call: &Call) -> CallResult {
        let Some(command) = self.command(call) else {
            let reason = format!("client `redis` does not support {call:?}").into();
            let outcome = Outcome::Fail(reason);
            return CallResult {
                outcome,
                is_link_usable: true,
                is_read_only: false,
                redirection: None,
            };
        };
        let response = link.send(&command).await;
        let redirection = response.as_ref().err().and_then(Redirection::from_error);
        let is_read_only = response.as_ref().is_err_and(|error| error.code() == Some("READONLY"));
        let (message, is_definite) = match response.map(|value| reply(call, value)) {
            Ok(Ok(reply)) => {
                let outcome = Outcome::Ok(reply);
                return CallResult { outcome, is_link_usable: true, is_read_only, redirection };
            }
            Ok(Err(invalid)) => (invalid.to_string(), false),
            Err(error) => (error_message(&error), is_refusal(&error)),
        };
        let reason = format!("{}: {message}", link.name()).into();
        let outcome = if is_definite || call.is_read() {
            Outcome::Fail(reason)
        } else {
            Outcome::Unknown(reason)
        };
        // Drop the connection after a refusal too, because the server may not be the primary any more.
        CallResult { outcome, is_link_usable: false, is_read_only, redirection }
    }

    fn command(&self, call: &Call) -> Option<Cmd> {
        Some(match call {
            Call::Read { key } => self.read(*key),
            Call::Write { key, value } => self.change("SET", "register", *key).arg(value).take(),
            Call::Cas { key, from, to } => {
                let name = self.name("register", *key);
                cmd("EVAL").arg(CAS).arg(1).arg(name).arg(from).arg(to).take()
            }
            Call::Add { key, delta } => self.change("INCRBY", "counter", *key).arg(delta).take(),
            Call::Total { key } => self.command_for("GET", "counter", *key),
            Call::Insert { key, element: negative @ ..0 } => {
                self.command_for("SREM", "set", *key).arg(self.member(*key, -negative)).take()
            }
            Call::Insert { key, element } => {
                self.change("SADD", "set", *key).arg(self.member(*key, *element)).take()
            }
            Call::Elements { key } => self.command_for("SMEMBERS", "set", *key),
            Call::Enqueue { key, element } => {
                self.change("RPUSH", "queue", *key).arg(element).take()
            }
            Call::Dequeue { key } => self.command_for("LPOP", "queue", *key),
            Call::Append { key, message } => {
                let text = format!("{}/{}", message.sender, message.sequence);
                self.change("RPUSH", "log", *key).arg(text).take()
            }
            Call::ReadLog { key, from } => {
                self.command_for("LRANGE", "log", *key).arg(from).arg(-1).take()
            }
            Call::Transfer { .. } | Call::Balances | Call::Txn { .. } => return None,
        })
    }
}

/// Whether the server refused a command before it ran.
pub(super) fn is_refusal(error: &RedisError) -> bool {
    error.code().is_some_and(|code| REFUSAL_CODES.contains(&code))
}

/// Converts the answer to a call.
fn reply(call: &Call, response: Value) -> Result<Reply, RedisClientError> {
    Ok(match call {
        Call::Read { .. } | Call::Dequeue { .. } => Reply::Value(read(response)?),
        Call::Total { .. } => Reply::Value(Some(read::<Option<i64>>(response)?.unwrap_or(0))),
        Call::Cas { .. } => Reply::Swapped(read::<i64>(response)? == 1),
        Call::Elements { .. } => {
            let parse =
                |text: String| labels::element(&text).ok_or(RedisClientError::InvalidValue(text));
            let texts: Vec<String> = read(response)?;
            let mut elements = texts.into_iter().map(parse).collect::<Result<Vec<_>, _>>()?;
            elements.sort_unstable();
            Reply::Values(elements)
        }
        Call::Append { .. } => {
            let length: u64 = read(response)?;
            Reply::Offset(length.checked_sub(1).ok_or(RedisClientError::EmptyLogAfterAppend)?)
        }
        Call::ReadLog { .. } => {
            let texts: Vec<String> = read(response)?;
            Reply::Messages(texts.iter().map(|text| message(text)).collect::<Result<_, _>>()?)
        }
        _ => Reply::Done,
    })
}

fn read<T: FromRedisValue>(response: Value) -> Result<T, RedisClientError> {
    from_redis_value(response).map_err(|e| RedisClientError::InvalidValue(e.to_string()))
}

fn message(text: &str) -> Result<Message, RedisClientError> {
    let parts = text.split_once('/').and_then(|(sender, sequence)| {
        Some(Message { sender: sender.parse().ok()?, sequence: sequence.parse().ok()? })
    });
    parts.ok_or_else(|| RedisClientError::InvalidMessage(text.into()))
}
