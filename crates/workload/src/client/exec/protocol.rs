//! The messages between firedrill and a client program, as documented in `docs/exec-client.md`.
//!
//! Pure. An answer that does not exactly match its request is an error, never a guess.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::Model;
use crate::error::ExecError;
use firedrill_core::transcript;
use firedrill_record::history::{Call, Key, MemberStatus, Outcome, Process, Reply, Step};
use firedrill_record::inventory::{Endpoints, NodeId};
use firedrill_record::inventory::{EntryPoint, Region};
use firedrill_text::shorten;

/// The version of the protocol with one child for each worker. Each driver starts with it.
pub(super) const SEQUENTIAL: u32 = 1;

/// The version of the protocol with one child for all workers.
pub(super) const MULTIPLEXED: u32 = 2;

/// The first message to a child.
#[derive(Debug, Serialize)]
pub(super) struct Hello<'a> {
    version: u32,
    /// The process that the child works for. `None`: the child only answers requests about the system.
    process: Option<Process>,
    endpoints: &'a BTreeMap<NodeId, Endpoints>,
    /// The nodes that are reached by a host name of their own, which their certificates have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    named_hosts: Vec<NodeId>,
    timeout_ms: u64,
    model: Model,
    keys: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    users: Option<u32>,
    #[serde(flatten)]
    region: Option<UserRegion<'a>>,
}

/// The region of a process or a subscriber.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct UserRegion<'a> {
    region: &'a str,
    entries: &'a [EntryPoint],
}

impl UserRegion<'_> {
    pub(super) fn of(all: &[Region], number: Option<u32>) -> Option<UserRegion<'_>> {
        Region::of(all, number?).map(|own| UserRegion { region: &own.name, entries: &own.entries })
    }
}

impl Hello<'_> {
    /// Returns the message as a line, including the line break.
    pub(super) fn line(
        version: u32,
        process: Option<Process>,
        (endpoints, named_hosts): (&BTreeMap<NodeId, Endpoints>, Vec<NodeId>),
        timeout: std::time::Duration,
        model: Model,
        (keys, users): (u32, Option<u32>),
        region: Option<UserRegion>,
    ) -> String {
        let timeout_ms = timeout.as_millis() as u64;
        let hello = Hello {
            version,
            process,
            endpoints,
            named_hosts,
            timeout_ms,
            model,
            keys,
            users,
            region,
        };
        #[derive(Serialize)]
        struct Greeting<'a> {
            hello: Hello<'a>,
        }
        line(&Greeting { hello })
    }
}

/// A request to a child.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(untagged)]
pub(super) enum Request<'a> {
    /// A call of the load, or a final read.
    Call { call: &'a Call },
    /// A call that the record has in another form.
    Other { call: &'a Value },
    /// Create the initial state for the load.
    Prepare { prepare: bool },
    /// Name the leader.
    Leader { leader: bool },
    /// Read from one node's own replica.
    Replica { replica: &'a NodeId, call: &'a Call },
    /// Report the state of each member.
    Standings { standings: bool },
    /// Remove the data of this run.
    Cleanup { cleanup: bool },
    /// Answer at once, without asking the system. Only in version 2.
    Ping { ping: bool },
    /// Publish a message. Only in version 2.
    Publish { publish: Publication<'a> },
    /// Subscribe, and send an [`Event`] for all that happens. The answer ends the subscription. Only in version 2.
    Subscribe { subscribe: Subscription<'a> },
    /// End the subscription whose request has this ID. Only in version 2.
    Cancel { cancel: u64 },
    /// Read the stored messages of a channel. Only in version 2.
    History { history: Channel },
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Publication<'a> {
    pub(super) key: Key,
    pub(super) value: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) user: Option<u32>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Channel {
    pub(super) key: Key,
    /// The user who reads it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) user: Option<u32>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Subscription<'a> {
    pub(super) subscriber: u32,
    pub(super) key: Key,
    /// The cursor of the subscriber's last message, or `null`.
    pub(super) cursor: &'a Value,
    /// The node that a load balancer would choose.
    pub(super) node: Option<&'a NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) user: Option<u32>,
    /// With direct messages: its number among the devices of its user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) device: Option<u32>,
    #[serde(flatten)]
    pub(super) region: Option<UserRegion<'a>>,
}

/// What happens to a subscription.
#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Event {
    Subscribed {
        node: Option<String>,
    },
    Message {
        value: String,
        #[serde(default)]
        cursor: Value,
    },
    Gap {
        reason: String,
    },
    /// The client's library has lost its connection, or an attempt has failed. It will try again by itself.
    Disconnected {
        reason: Option<String>,
    },
    /// That library begins an attempt.
    Connecting,
}

impl Event {
    /// Parses a line, and returns the ID of its request, too. `None`: the line is not an event.
    pub(super) fn parse(line: &str) -> Option<Result<(u64, Event), ExecError>> {
        #[derive(Deserialize)]
        struct Line {
            id: u64,
            #[serde(flatten)]
            event: Event,
        }
        line.find("\"event\"")?;
        let invalid = |e: serde_json::Error| ExecError::InvalidResponse {
            message: e.to_string(),
            line: excerpt(line),
        };
        Some(serde_json::from_str(line).map(|Line { id, event }| (id, event)).map_err(invalid))
    }
}

/// The start of a line, for errors.
fn excerpt(line: &str) -> String {
    shorten::text(line, 200)
}

/// The optional fields of each request.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Context<'a> {
    /// The process that makes the call. Only in version 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) process: Option<Process>,
    /// When the request times out, as Unix time. Only in version 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deadline_ms: Option<u64>,
    #[serde(flatten)]
    pub(super) region: Option<UserRegion<'a>>,
    /// The nodes' addresses, if they have changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) endpoints: Option<&'a BTreeMap<NodeId, Endpoints>>,
}

impl Request<'_> {
    /// Returns the request as a line, including the line break. `endpoints`: the nodes' addresses, if they have
    /// changed.
    pub(super) fn line(&self, id: u64, endpoints: Option<&BTreeMap<NodeId, Endpoints>>) -> String {
        self.line_with(id, Context { endpoints, ..Context::default() })
    }

    /// Returns the request as a line, including the line break.
    pub(super) fn line_with(&self, id: u64, context: Context) -> String {
        #[derive(Serialize)]
        struct Message<'a> {
            id: u64,
            #[serde(flatten)]
            request: &'a Request<'a>,
            #[serde(flatten)]
            context: Context<'a>,
        }
        let line = line(&Message { id, request: self, context });
        transcript::show("exec >", || line.clone());
        line
    }
}

/// Serializes a message. This cannot fail, because all map keys are strings.
fn line<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).unwrap_or_default() + "\n"
}

/// The optional parts of the answer to `prepare`. A child receives newer requests only if it asks for them here.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Prepared {
    /// The nodes that are members of the system.
    pub(super) members: Option<Vec<NodeId>>,
    /// Whether the child can remove the data of the run.
    pub(super) cleanup: bool,
    /// Whether it can read the stored messages.
    pub(super) history: bool,
    /// The version of the protocol that the child chooses.
    pub(super) version: Option<u32>,
}

/// A child's answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Response {
    Outcome(Outcome),
    Leader(Option<NodeId>),
    Standings(BTreeMap<NodeId, MemberStatus>),
    /// The texts of the stored messages, the oldest first.
    Texts(Vec<String>),
    /// The data is prepared, and the child reports more about itself.
    Prepared(Prepared),
    /// The child does not support this kind of request.
    Unsupported,
}

/// A response as the child writes it. serde's messages show this type's name to users.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Answered {
    id: u64,
    ok: Option<Reply>,
    fail: Option<String>,
    unknown: Option<String>,
    #[serde(default)]
    unsupported: bool,
    #[serde(default, deserialize_with = "deserialize_nullable")]
    leader: Option<Option<NodeId>>,
    standings: Option<BTreeMap<NodeId, MemberStatus>>,
    members: Option<Vec<NodeId>>,
    #[serde(default)]
    cleanup: bool,
    #[serde(default)]
    history: bool,
    texts: Option<Vec<String>>,
    version: Option<u32>,
}

/// Distinguishes `null`, which is an answer, from a missing field.
fn deserialize_nullable<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<Option<Option<NodeId>>, D::Error> {
    Option::deserialize(d).map(Some)
}

/// A child's answer that has not been compared with its request yet.
#[derive(Debug)]
pub(super) struct Envelope {
    fields: Answered,
    /// The start of the line, for errors.
    excerpt: String,
}

impl Envelope {
    /// Parses a line. The error describes the problem with it.
    pub(super) fn parse(line: &str) -> Result<Envelope, ExecError> {
        transcript::show("exec <", || line.into());
        let excerpt = excerpt(line);
        match serde_json::from_str(line) {
            Ok(fields) => Ok(Envelope { fields, excerpt }),
            Err(e) => Err(ExecError::InvalidResponse { message: e.to_string(), line: excerpt }),
        }
    }

    /// The ID of the request that this answers.
    pub(super) fn id(&self) -> u64 {
        self.fields.id
    }

    /// Returns the answer, if it fits the request.
    pub(super) fn into_response(self, request: &Request) -> Result<Response, ExecError> {
        let Envelope { fields, excerpt } = self;
        let unsupported = fields.unsupported.then_some(Response::Unsupported);
        let found = [
            fields.ok.map(|reply| Response::Outcome(Outcome::Ok(reply))),
            fields.fail.map(|reason| Response::Outcome(Outcome::Fail(reason.into()))),
            fields.unknown.map(|reason| Response::Outcome(Outcome::Unknown(reason.into()))),
            fields.leader.map(Response::Leader),
            fields.standings.map(Response::Standings),
            fields.texts.map(Response::Texts),
            unsupported,
        ];
        let mut found = found.into_iter().flatten();
        let (Some(response), None) = (found.next(), found.next()) else {
            return Err(ExecError::NotOneResult { line: excerpt });
        };
        let Answered { members, cleanup, history, version, .. } = fields;
        let prepared = Prepared { members, cleanup, history, version };
        let response = match response {
            Response::Outcome(Outcome::Ok(Reply::Done)) if prepared != Prepared::default() => {
                Response::Prepared(prepared)
            }
            response => response,
        };
        if response.fits(request) {
            Ok(response)
        } else {
            Err(ExecError::Mismatch { line: excerpt })
        }
    }
}

impl Response {
    /// Parses the answer to a request. The error describes the problem with the line.
    pub(super) fn parse(line: &str, id: u64, request: &Request) -> Result<Response, ExecError> {
        let envelope = Envelope::parse(line)?;
        match envelope.id() {
            found if found == id => envelope.into_response(request),
            found => Err(ExecError::WrongId { found, expected: id }),
        }
    }

    fn fits(&self, request: &Request) -> bool {
        match (request, self) {
            (request, Response::Prepared(_)) => matches!(request, Request::Prepare { .. }),
            (Request::Standings { .. }, response) => {
                matches!(response, Response::Standings(_) | Response::Unsupported)
            }
            (Request::History { .. }, Response::Outcome(outcome)) => !outcome.is_ok(),
            (Request::History { .. }, response) => matches!(response, Response::Texts(_)),
            (_, Response::Standings(_) | Response::Texts(_)) => false,
            (Request::Leader { .. }, response) => {
                !matches!(response, Response::Outcome(Outcome::Ok(_)))
            }
            (_, Response::Leader(_)) => false,
            (
                Request::Call { .. } | Request::Other { .. } | Request::Publish { .. },
                Response::Unsupported,
            ) => false,
            (Request::Other { call }, Response::Outcome(Outcome::Ok(reply))) => {
                if call["f"] == "use" {
                    matches!(reply, Reply::Value(Some(0 | 1)))
                } else {
                    *reply == Reply::Done
                }
            }
            (
                Request::Subscribe { .. },
                Response::Unsupported | Response::Outcome(Outcome::Ok(_)),
            ) => false,
            (
                Request::Prepare { .. } | Request::Publish { .. },
                Response::Outcome(Outcome::Ok(reply)),
            ) => *reply == Reply::Done,
            (
                Request::Call { call } | Request::Replica { call, .. },
                Response::Outcome(Outcome::Ok(reply)),
            ) => reply_fits(call, reply),
            _ => true,
        }
    }
}

/// Whether the reply has the kind that the call requires.
fn reply_fits(call: &Call, reply: &Reply) -> bool {
    match call {
        Call::Read { .. } | Call::Dequeue { .. } => matches!(reply, Reply::Value(_)),
        Call::Total { .. } => matches!(reply, Reply::Value(Some(_))),
        Call::Write { .. } | Call::Add { .. } | Call::Insert { .. } => *reply == Reply::Done,
        Call::Enqueue { .. } => *reply == Reply::Done,
        Call::Transfer { .. } => matches!(reply, Reply::Done | Reply::Swapped(false)),
        Call::Cas { .. } => matches!(reply, Reply::Swapped(_)),
        Call::Elements { .. } => matches!(reply, Reply::Values(_)),
        Call::Append { .. } => matches!(reply, Reply::Offset(_)),
        Call::ReadLog { .. } => matches!(reply, Reply::Messages(_)),
        Call::Balances => matches!(reply, Reply::Balances(_)),
        Call::Txn { steps } => match reply {
            Reply::Txn(replies) => {
                let fits = |(step, seen): (&Step, &Option<Vec<i64>>)| {
                    matches!(step, Step::Read { .. }) == seen.is_some()
                };
                steps.len() == replies.len() && steps.iter().zip(replies).all(fits)
            }
            _ => false,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: Request = Request::Call { call: &Call::Read { key: 1 } };
    const LEADER: Request = Request::Leader { leader: true };
    const STATUSES: Request = Request::Standings { standings: true };

    #[test]
    fn messages_match_the_documentation() {
        let endpoints_at =
            |address: &str| Endpoints::from([("client".to_string(), address.to_string())]);
        let nodes = BTreeMap::from([(NodeId::new("n1"), endpoints_at("127.0.0.1:7"))]);
        let moved = BTreeMap::from([(NodeId::new("n1"), endpoints_at("10.0.0.9:7"))]);
        let second = std::time::Duration::from_secs(1);
        let n1 = NodeId::new("n1");
        let deadline_ms = Some(1_798_296_094_123);
        let lines = [
            Hello::line(
                SEQUENTIAL,
                Some(3),
                (&nodes, vec![]),
                second,
                Model::Register,
                (5, None),
                None,
            ),
            READ.line_with(
                8,
                Context { region: None, process: Some(3), deadline_ms, endpoints: None },
            ),
            Request::Ping { ping: true }.line(9, None),
            READ.line(1, None),
            LEADER.line(2, None),
            Request::Replica { replica: &n1, call: &Call::Balances }.line(3, None),
            Request::Prepare { prepare: true }.line(4, None),
            READ.line(5, Some(&moved)),
            STATUSES.line(6, None),
            Request::Cleanup { cleanup: true }.line(7, None),
            Request::Publish {
                publish: Publication { key: 2, value: "fd3a9c41e07bm2-17-4", user: None },
            }
            .line_with(
                10,
                Context { region: None, process: Some(17), deadline_ms, endpoints: None },
            ),
            Request::Subscribe {
                subscribe: Subscription {
                    region: None,
                    subscriber: 5,
                    key: 2,
                    cursor: &Value::Null,
                    node: Some(&n1),
                    user: None,
                    device: None,
                },
            }
            .line(11, None),
            Request::Cancel { cancel: 11 }.line(12, None),
        ];
        let documented = include_str!("../../../../../docs/exec-client.md");
        for line in lines {
            assert!(documented.contains(&line), "not in docs/exec-client.md: {line}");
        }
    }

    #[test]
    fn each_kind_of_answer_is_parsed() {
        let parsed = Response::parse(r#"{"id":1,"ok":{"value":null}}"#, 1, &READ);
        assert_eq!(parsed.unwrap(), Response::Outcome(Outcome::Ok(Reply::Value(None))));
        let parsed = Response::parse(r#"{"id":1,"fail":"no quorum"}"#, 1, &READ);
        assert_eq!(parsed.unwrap(), Response::Outcome(Outcome::Fail("no quorum".into())));
        let parsed = Response::parse(r#"{"id":1,"leader":null}"#, 1, &LEADER);
        assert_eq!(parsed.unwrap(), Response::Leader(None));
        let parsed = Response::parse(r#"{"id":1,"unsupported":true}"#, 1, &LEADER);
        assert_eq!(parsed.unwrap(), Response::Unsupported);
        let line = r#"{"id":5,"standings":{"n1":"full","n2":{"behind":"3 entries to go"}}}"#;
        let n2 = MemberStatus::Behind("3 entries to go".into());
        let all = [("n1".into(), MemberStatus::Full), ("n2".into(), n2)].into();
        assert_eq!(Response::parse(line, 5, &STATUSES).unwrap(), Response::Standings(all));
    }

    #[test]
    fn invalid_answer_is_refused_with_a_reason() {
        for (line, expected) in [
            ("hello", "invalid response"),
            (r#"{"id":1,"okay":"done"}"#, "unknown field `okay`"),
            (r#"{"id":2,"ok":{"value":1}}"#, "response to request 2, expected 1"),
            (r#"{"id":1}"#, "exactly one of"),
            (r#"{"id":1,"ok":{"value":1},"fail":"x"}"#, "exactly one of"),
            (r#"{"id":1,"ok":"done"}"#, "does not match the request"),
            (r#"{"id":1,"leader":"n1"}"#, "does not match the request"),
            (r#"{"id":1,"unsupported":true}"#, "does not match the request"),
            (r#"{"id":1,"standings":{"n1":"full"}}"#, "does not match the request"),
            (r#"{"id":1,"standings":{"n1":"fine"}}"#, "unknown variant `fine`"),
        ] {
            let message = Response::parse(line, 1, &READ).unwrap_err().to_string();
            assert!(message.contains(expected), "{line}: {message}");
        }
    }

    #[test]
    fn transfer_is_done_or_refused() {
        let request = Request::Call { call: &Call::Transfer { from: 0, to: 1, amount: 5 } };
        for (reply, fits) in
            [(r#""done""#, true), (r#"{"swapped":false}"#, true), (r#"{"swapped":true}"#, false)]
        {
            let line = format!(r#"{{"id":1,"ok":{reply}}}"#);
            assert_eq!(Response::parse(&line, 1, &request).is_ok(), fits, "{reply}");
        }
    }

    #[test]
    fn transaction_reply_must_match_its_steps() {
        let steps = [Step::Append { key: 1, value: 2 }, Step::Read { key: 1 }];
        let call = Call::Txn { steps: steps.into() };
        let request = Request::Call { call: &call };
        for (reply, fits) in
            [("[null,[2]]", true), ("[null]", false), ("[[2],[2]]", false), ("[null,null]", false)]
        {
            let line = format!(r#"{{"id":1,"ok":{{"txn":{reply}}}}}"#);
            assert_eq!(Response::parse(&line, 1, &request).is_ok(), fits, "{reply}");
        }
    }
}
