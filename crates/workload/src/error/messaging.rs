//! The errors of publishers and subscribers.

use std::time::Duration;

use super::Error;
use firedrill_record::history::Key;
use firedrill_text::quantity::Span;

/// An error of a client of the model `messages`.
#[derive(Debug, Clone, thiserror::Error)]
pub enum MessagingError {
    #[error("this client has no subscribers")]
    Unsupported,
    #[error("the server closed the connection")]
    Closed,
    #[error("the server closed the connection: {0}")]
    ClosedWith(String),
    #[error("firedrill ended the subscription, because its test was over")]
    Superseded,
    #[error("the client's library connects again")]
    LibraryReconnects,
    #[error("no answer to a ping within {}", Span(*.0))]
    NoPong(Duration),
    #[error("the subscription was not confirmed within {}", Span(*.0))]
    NotConfirmed(Duration),
    #[error("the server refused {what}: {reason}")]
    Refused { what: &'static str, reason: String },
    #[error("the server sent more than {} MiB at once", .0 >> 20)]
    TooLong(usize),
    #[error(
        "{count} of {total} subscribers received no message before the first fault, so the \
         scenario seems to have a mistake; subscriber {number} of channel {key}: {cause}"
    )]
    Silent { count: usize, total: usize, number: u32, key: Key, cause: Box<Error> },
    #[error("no message to the channel was acknowledged; raise `rate`, or use fewer `keys`")]
    NothingSent,
    #[error("it is subscribed, but {}", describe_ignored(.0.as_deref()))]
    NothingFound(Option<String>),
    #[error("the server answered with status {0} instead of opening a WebSocket")]
    NoUpgrade(u16),
    #[error(
        "{0}; `{{cursor}}` was empty: set `receive.first_cursor`, or to leave it out then, use \
         `receive.query`"
    )]
    EmptyCursor(Box<Error>),
    #[error(
        "`receive.cursor` matches nothing, so subscribers cannot resume; a message came in \
         `{frame}`{hint}"
    )]
    NoCursor { frame: String, hint: String },
    #[error("it is subscribed, but finds no message in what arrives, such as `{frame}`{hint}")]
    NoValue { frame: String, hint: String },
    #[error("expected server-sent events again, found status {0} with another type")]
    NoEvents(u16),
    #[error(
        "it is subscribed, but the compressed stream has no event; the server or a proxy must \
         flush its compressor after each one, or browsers receive nothing either"
    )]
    HeldByCompressor,
    #[error("the server sent nothing; if it has `handshake_first`, set `tls`")]
    NoGreeting,
    #[error("`ack` matched no frame; the last one was `{0}`")]
    NoAcknowledgement(String),
    #[error("the messages of {from} do not reach {to}; are the nodes one cluster?")]
    NoRoute { from: String, to: String },
    #[error("JetStream does not answer; is it enabled, and does the stream have the subject?")]
    NoResponders,
    #[error("the consumer {0}")]
    Consumer(&'static str),
    #[error("`credentials` is neither a seed of a user nor a credentials file of NATS")]
    InvalidCredentials,
}

fn describe_ignored(text: Option<&str>) -> String {
    match text {
        Some(text) => format!("finds no message in what arrives, such as `{text}`"),
        None => "nothing arrives; do publishers and subscribers name the same channel?".into(),
    }
}
