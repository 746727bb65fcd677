//! Stores the models' objects in Redis, and classifies its errors.
//!
//! Each call is one command, or one script whose only write is its last step. A call is therefore atomic, and an
//! error from the server means that it had no effect.
//!
//! Invariant: a change is a definite failure only if the server itself refused it, with an error that it raises
//! before it runs a command.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use ::redis::{Cmd, FromRedisValue, RedisError, Value, cmd, from_redis_value};

use super::connect::{Link, said};
use super::slots::Redirection;
use firedrill_check::history::{Call, Key, Message, Outcome, Reply};

/// Compare-and-set. Returns 1 if the register had the expected value.
const CAS: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                   redis.call('SET', KEYS[1], ARGV[2]) return 1 else return 0 end";

/// Errors that the server raises before it runs a command. Other errors, for example from a proxy, are in doubt.
const REFUSED: &[&str] = &[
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
    /// The objects that clients have tried to create, by their key and kind.
    written: Arc<Mutex<BTreeSet<(Key, &'static str)>>>,
}

/// The outcome of a call, and whether its connection can be used again.
pub(super) struct Answer {
    pub(super) outcome: Outcome,
    pub(super) link_is_good: bool,
    /// The server did not execute the call, because another node of the cluster has the key.
    pub(super) redirection: Option<Redirection>,
}

impl Objects {
    pub(super) fn new(run: &str) -> Objects {
        Objects { prefix: format!("firedrill:{run}").into(), written: Arc::default() }
    }

    /// Returns the key and the name of each object that may exist.
    pub(super) fn written(&self) -> Vec<(Key, String)> {
        let written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        written.iter().map(|(key, kind)| (*key, self.name(kind, *key))).collect()
    }

    /// Returns a command that may create an object.
    fn change(&self, command: &str, kind: &'static str, key: Key) -> Cmd {
        self.written.lock().unwrap_or_else(PoisonError::into_inner).insert((key, kind));
        self.on(command, kind, key)
    }

    fn on(&self, command: &str, kind: &str, key: Key) -> Cmd {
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
        self.on("GET", "register", key)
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
    pub(super) async fn ask(&self, link: &mut Link, call: &Call) -> Answer {
        let Some(command) = self.command(call) else {
            let why = format!("client `redis` does not support {call:?}").into();
            let outcome = Outcome::Fail(why);
            return Answer { outcome, link_is_good: true, redirection: None };
        };
        let answer = link.send(&command).await;
        let redirection = answer.as_ref().err().and_then(Redirection::of);
        let trouble = match answer.map(|value| reply(call, value)) {
            Ok(Ok(reply)) => {
                let outcome = Outcome::Ok(reply);
                return Answer { outcome, link_is_good: true, redirection };
            }
            Ok(Err(garbled)) => Trouble { why: garbled, definite: false },
            Err(error) => Trouble { why: said(&error), definite: refused(&error) },
        };
        let why = format!("{}: {}", link.name(), trouble.why).into();
        let outcome = match trouble.definite || call.is_read() {
            true => Outcome::Fail(why),
            false => Outcome::Unknown(why),
        };
        // Drop the connection after a refusal too, because the server may not be the primary any more.
        Answer { outcome, link_is_good: false, redirection }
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
            Call::Total { key } => self.on("GET", "counter", *key),
            Call::Insert { key, element } => self.change("SADD", "set", *key).arg(element).take(),
            Call::Elements { key } => self.on("SMEMBERS", "set", *key),
            Call::Enqueue { key, element } => {
                self.change("RPUSH", "queue", *key).arg(element).take()
            }
            Call::Dequeue { key } => self.on("LPOP", "queue", *key),
            Call::Append { key, message } => {
                let text = format!("{}/{}", message.sender, message.sequence);
                self.change("RPUSH", "log", *key).arg(text).take()
            }
            Call::ReadLog { key, from } => self.on("LRANGE", "log", *key).arg(from).arg(-1).take(),
            Call::Transfer { .. } | Call::Balances | Call::Txn { .. } => return None,
        })
    }
}

struct Trouble {
    why: String,
    /// The command had no effect, and never will.
    definite: bool,
}

/// Whether the server refused a command before it ran.
pub(super) fn refused(error: &RedisError) -> bool {
    error.code().is_some_and(|code| REFUSED.contains(&code))
}

/// Converts the answer to a call.
fn reply(call: &Call, answer: Value) -> Result<Reply, String> {
    Ok(match call {
        Call::Read { .. } | Call::Dequeue { .. } => Reply::Value(read(answer)?),
        Call::Total { .. } => Reply::Value(Some(read::<Option<i64>>(answer)?.unwrap_or(0))),
        Call::Cas { .. } => Reply::Swapped(read::<i64>(answer)? == 1),
        Call::Elements { .. } => {
            let mut elements: Vec<i64> = read(answer)?;
            elements.sort_unstable();
            Reply::Values(elements)
        }
        Call::Append { .. } => {
            let length: u64 = read(answer)?;
            Reply::Offset(length.checked_sub(1).ok_or("the length 0 of a log that has grown")?)
        }
        Call::ReadLog { .. } => {
            let texts: Vec<String> = read(answer)?;
            Reply::Messages(texts.iter().map(|text| message(text)).collect::<Result<_, _>>()?)
        }
        _ => Reply::Done,
    })
}

fn read<T: FromRedisValue>(answer: Value) -> Result<T, String> {
    from_redis_value(answer).map_err(|e| format!("not a value that firedrill wrote: {e}"))
}

fn message(text: &str) -> Result<Message, String> {
    let parts = text.split_once('/').and_then(|(sender, sequence)| {
        Some(Message { sender: sender.parse().ok()?, sequence: sequence.parse().ok()? })
    });
    parts.ok_or_else(|| format!("not a value that firedrill wrote: `{text}`"))
}
