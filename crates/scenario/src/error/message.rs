//! Errors in the options for the model `messages`.

use firedrill_core::model::Model;

/// Options that do not fit the model `messages`, or that need it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum MessageError {
    #[error("`{field}` has no effect with the model `{model}`")]
    OtherModel { field: &'static str, model: Model },
    #[error("check `{0}` needs a workload of the model `messages`")]
    CheckWithoutModel(&'static str),
    #[error("{found} subscribers in all, limit {max}")]
    TooManySubscribers { found: u64, max: u32 },
    #[error("`order: total` compares subscribers, but each channel has only one")]
    TotalOrderOfOne,
    #[error("`within` must be longer than zero")]
    ZeroLimit,
    #[error("`backoff` is longer than `max_backoff`")]
    BackoffAboveMaximum,
    #[error("client `{0}` only publishes and subscribes, so it cannot be the client of a group")]
    GroupClient(&'static str),
    #[error("client `{client}` cannot tell the state of members, which `{check}` needs")]
    NoMembers { client: &'static str, check: &'static str },
    #[error("expected a URL that starts with `ws://` or `wss://`")]
    InvalidUrl,
    #[error("expected a JSONPath, or a mapping with `path`, `equals`, `contains` or `event`")]
    EmptyCondition,
    #[error("the model `messages` needs the requests `publish` and `subscribe`")]
    MissingRequests,
    #[error("only the client `websocket` can publish with a `frame`")]
    FrameWithoutWebsocket,
    #[error("`frame` needs `ack`, because only acknowledged messages must arrive")]
    FrameWithoutAck,
    #[error("`publish` has both a `frame` and the fields of a request")]
    FrameWithRequest,
    #[error("`ack` has no effect without `frame`")]
    AckWithoutFrame,
    #[error("`{{{0}}}` is a placeholder of subscribers, and cannot be captured")]
    ReservedCapture(String),
    #[error("the subscription sends a cursor, but `receive` does not say where messages have it")]
    CursorWithoutPath,
    #[error("`receive` finds a cursor, but the subscription never sends it")]
    CursorNotSent,
    #[error("expected version 3.1.1 or 5 of MQTT, found `{0}`")]
    MqttVersion(String),
    #[error("`{0}` must not be empty, or contain spaces or wildcards")]
    InvalidName(&'static str),
    #[error("`{field}` is the same for all {keys} keys")]
    SameChannel { field: &'static str, keys: u32 },
    #[error("`replicas` and `storage` have no effect on an existing `stream`")]
    ExistingStream,
    #[error("`password` needs `username`")]
    PasswordWithoutUser,
    #[error("`resend` works with the models `messages`, `set` and `log`, not with `{0}`")]
    ResendWithModel(Model),
    #[error("client `{0}` sends no id by which the server could drop a copy")]
    ResendWithoutIds(&'static str),
    #[error("expected the path of the broker's WebSocket, such as `/mqtt`")]
    InvalidWebsocketPath,
    #[error("the reply has neither `send` nor `capture`")]
    EmptyReply,
    #[error("a value of a frame needs a JSONPath, such as `$.id`")]
    CaptureWithoutPath,
    #[error("`{0}` is for `users`, which is not set")]
    WithoutUsers(&'static str),
    #[error("`first_cursor` must be a number or a text")]
    FirstCursor,
    #[error("nothing in the connection names its user, so senders would log in as the recipient")]
    SenderIsRecipient,
    #[error("{users} users leave no sender, because the first {keys} are the recipients")]
    NoSenders { users: u32, keys: u32 },
    #[error("`to` is about the devices of a user, but the conversations are rooms")]
    DevicesInRooms,
    #[error("with one recipient, no user would stay online")]
    OnlyUserOffline,
}

impl MessageError {
    /// How to fix the error.
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::OtherModel { field: "backlog", .. } => "leave it out, or set `model: queue`",
            Self::OtherModel { model: Model::Messages, .. } | Self::AckWithoutFrame => {
                "leave it out"
            }
            Self::ResendWithModel(_) | Self::ResendWithoutIds(_) => "leave out `resend`",
            Self::WithoutUsers(_) => "add their number to the client, such as `users: 50`",
            Self::OtherModel { .. } => "leave it out, or set `model: messages`",
            Self::CheckWithoutModel(_) => "set `workload.model: messages` (docs/messages.md)",
            Self::TooManySubscribers { .. } => "`subscribers` counts for each of the `keys`",
            Self::TotalOrderOfOne => "set `workload.subscribers` to 2 or more",
            Self::MissingRequests => {
                "for example `publish: {post: \"/rooms/{key}\", json: {text: \"{value}\"}}` and \
                 `subscribe: {get: \"/rooms/{key}/events\"}`"
            }
            Self::FrameWithoutAck => "for example `ack: {path: $.ack, equals: \"{id}\"}`",
            Self::FrameWithRequest => "keep one of them",
            Self::SenderIsRecipient => {
                "put `{user}` into `url`, `login` or `send`, and `{key}` into `publish`"
            }
            Self::NoSenders { .. } => "raise `users`, or use fewer `keys`",
            Self::DevicesInRooms => "set `workload.conversations: direct`, or leave `to` out",
            Self::OnlyUserOffline => "set `keys` to 2 or more, or `offline: none`",
            Self::ReservedCapture(_) => "choose another name",
            Self::CursorWithoutPath => "for example `receive: {value: $.text, cursor: $.id}`",
            Self::CursorNotSent => "put `{cursor}` into its URL or a frame, or set `receive.query`",
            Self::SameChannel { .. } => "use `{key}`, or set `keys: 1`",
            Self::NoMembers { .. } => "leave it out, or name a group that has a `client`",
            _ => return None,
        };
        Some(help.into())
    }
}
