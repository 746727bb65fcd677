//! Collects what subscribers observe, until it is written to the record.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Texts;
use crate::error::MessagingError;
use crate::{Clock, Error};
use firedrill_core::transcript;
use firedrill_record::history::deliveries::{Cursor, DAMAGED, Row, SubscriberEvent};
use firedrill_record::history::{Key, Message, Time};
use firedrill_text::shorten;

/// The number of characters that an error shows of a text without a message.
const EXCERPT_LENGTH: usize = 200;
/// A longer cursor may be a token, so the record has only its hash.
const CURSOR_LENGTH: usize = 24;

/// The state of one subscriber.
#[derive(Debug, Clone, Default)]
pub(crate) struct Status {
    /// The start of its subscription. `None`: it has none now.
    pub subscribed_at: Option<Time>,
    /// Whether the server may take any time to confirm this attempt.
    pub awaits_message: bool,
    /// The last message of its channel that has arrived.
    pub last_message: Option<Message>,
    /// Why its last connection or attempt has ended.
    pub last_error: Option<Error>,
    /// The last text without a message, before its first message.
    pub ignored: Option<String>,
    /// A mistake in the scenario that would keep it from resuming.
    pub mistake: Option<Error>,
    /// Whether it has a cursor or a session.
    pub can_resume: bool,
    /// The number of gaps that it still has to fill from the history.
    pub open_gaps: u32,
}

/// The observations that are not in the record yet, and the state of each subscriber.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    pub events: Vec<(u32, Time, SubscriberEvent)>,
    pub deliveries: Vec<Row>,
    pub cursors: Vec<Cursor>,
    /// The hash of the first cursor of each message. `None`: a second one is recorded, too.
    first_cursors: HashMap<Message, Option<u64>>,
    pub statuses: Vec<Status>,
    /// Whether a damaged text has been logged.
    pub has_damage: bool,
}

impl Observations {
    /// Keeps the first cursor of a message, and one that differs.
    pub fn add_cursor(&mut self, subscriber: u32, at: Time, message: Message, text: &str) {
        let hash = hash(text);
        let is_first = !self.first_cursors.contains_key(&message);
        let first = self.first_cursors.entry(message).or_insert(Some(hash));
        if is_first || first.take_if(|first| *first != hash).is_some() {
            self.cursors.push(Cursor::new(subscriber, at, message, text.into()));
        }
    }
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

/// Receives the observations of one subscriber.
#[derive(Debug)]
pub struct Inbox {
    observations: Arc<Mutex<Observations>>,
    clock: Clock,
    number: u32,
    key: Key,
    /// The server of this connection.
    server: Option<String>,
    pub(crate) only_server: Option<String>,
    /// Whether the server of the last attempt has answered, and has not fallen silent.
    pub(super) was_answered: bool,
    /// Whether a client library may connect again by itself.
    pub(crate) may_reconnect: bool,
    is_subscribed: bool,
    /// Whether it can have missed a message: one has arrived, or a subscription has ended.
    can_have_gap: bool,
    /// Whether its first message had no other text around it.
    expects_plain: Option<bool>,
    has_any_message: bool,
    /// Whether a message has arrived on this connection.
    has_received: bool,
    /// When the subscription counts as begun, if it is confirmed at all.
    requested_at: Option<Time>,
    /// A gap that lasts until the subscription is confirmed.
    open_gap: Option<String>,
    heartbeat: Duration,
    next_ping: Instant,
    awaits_pong: bool,
    /// The least delay before the next attempt, as the server requests it.
    pub(crate) retry_after: Duration,
    /// The messages since the end of the last batch: their number, and the last one.
    batch: (u32, Option<Message>),
    /// Whether its cursors are compared with those of other subscribers.
    pub(crate) has_comparable_cursors: bool,
    /// Notified of each gap, if the subscriber fills them.
    pub(crate) gaps: Option<Arc<Notify>>,
    pub(crate) leaving: CancellationToken,
}

impl Inbox {
    pub(crate) fn new(
        observations: Arc<Mutex<Observations>>,
        clock: Clock,
        (number, key): (u32, Key),
        heartbeat: Duration,
    ) -> Inbox {
        Inbox {
            observations,
            clock,
            number,
            key,
            server: None,
            only_server: None,
            was_answered: false,
            may_reconnect: true,
            is_subscribed: false,
            can_have_gap: false,
            expects_plain: None,
            has_any_message: false,
            has_received: false,
            requested_at: None,
            open_gap: None,
            heartbeat,
            next_ping: Instant::now(),
            awaits_pong: false,
            retry_after: Duration::ZERO,
            batch: (0, None),
            has_comparable_cursors: true,
            gaps: None,
            leaving: CancellationToken::new(),
        }
    }

    fn record(&self, event: SubscriberEvent, update: impl FnOnce(&mut Status, Time)) {
        let is_start = matches!(event, SubscriberEvent::Subscribed { .. });
        let now = match self.requested_at {
            Some(requested_at) if is_start => requested_at,
            _ => self.clock.now(),
        };
        let mut all = self.observations.lock();
        all.events.push((self.number, now, event));
        update(&mut all.statuses[self.number as usize], now);
    }

    /// Records the start of an attempt.
    pub(crate) fn begin(&mut self) {
        self.server = None;
        self.has_received = false;
        self.awaits_pong = false;
        self.next_ping = Instant::now() + self.heartbeat;
        self.requested_at = None;
        self.batch = (0, None);
        self.record(SubscriberEvent::Connecting, |status, _| status.awaits_message = false);
    }

    /// Records the end of a connection or an attempt. Returns whether a message has arrived on it.
    pub(crate) fn end(&mut self, error: Error) -> bool {
        let is_local = error.is_local();
        let is_silent = matches!(error, Error::Messaging(MessagingError::NoPong(_)));
        self.was_answered = self.is_subscribed && !is_silent || !error.is_unreachable();
        let error = match self.server.take() {
            Some(server) => error.at_server(server),
            None => error,
        };
        transcript::show("subscriber =", || format!("disconnected: {error}"));
        self.can_have_gap |= std::mem::take(&mut self.is_subscribed);
        let event = SubscriberEvent::Disconnected { reason: error.to_string(), is_local };
        self.record(event, |status, _| {
            (status.subscribed_at, status.last_error) = (None, Some(error))
        });
        self.has_received
    }

    /// Declares that a client library handles the attempts from now on, so that they have no time limit.
    pub(crate) fn await_library(&self) {
        self.observations.lock().statuses[self.number as usize].awaits_message = true;
    }

    /// Records that the subscriber has gone offline.
    pub(crate) fn leave(&mut self) {
        self.was_answered = true;
        self.is_subscribed = false;
        self.leaving = CancellationToken::new();
        self.record(SubscriberEvent::Left, |status, _| status.subscribed_at = None);
    }

    /// A token that is cancelled when the subscriber has to go offline.
    pub fn leaving(&self) -> CancellationToken {
        self.leaving.clone()
    }

    /// Declares that the subscriber has a cursor or a session, so that it can go offline.
    pub fn declare_resumable(&self) {
        self.observations.lock().statuses[self.number as usize].can_resume = true;
    }

    /// Ends the messages that arrived together, with the cursor that came with them. It names a single message.
    pub fn end_batch(&mut self, cursor: Option<&str>) {
        let (batch, Some(text)) = (std::mem::take(&mut self.batch), cursor) else { return };
        if transcript::claim("cursor", "") {
            transcript::show("subscriber =", || format!("cursor {text}"));
        }
        let mut all = self.observations.lock();
        all.statuses[self.number as usize].can_resume = true;
        let ((1, Some(message)), true) = (batch, self.has_comparable_cursors) else { return };
        let short = (text.len() > CURSOR_LENGTH).then(|| format!("#{:x}", hash(text)));
        all.add_cursor(self.number, self.clock.now(), message, short.as_deref().unwrap_or(text));
    }

    /// Records an answer to a request for events after which a browser would not try again.
    #[cfg(feature = "http")]
    pub(in crate::client) fn record_rejection(&self, status: u16) {
        self.record(SubscriberEvent::Rejected(status), |_, _| {});
    }

    /// The name of the only server that the subscriber may use, if it tests one that was restored or added.
    pub fn only_server(&self) -> Option<&str> {
        self.only_server.as_deref()
    }

    /// Names the server of this connection.
    pub fn connect_to(&mut self, server: &str) {
        self.server = Some(server.into());
    }

    /// Declares that the server answers only when it has a message. Its answer confirms the subscription as of now.
    #[cfg(feature = "http")]
    pub(in crate::client) fn await_message(&mut self) {
        self.requested_at = Some(self.clock.now());
        self.observations.lock().statuses[self.number as usize].awaits_message = true;
    }

    /// Records that the server has confirmed the subscription. Can be repeated.
    pub fn confirm(&mut self) {
        if std::mem::replace(&mut self.is_subscribed, true) {
            return;
        }
        transcript::show("subscriber =", || format!("subscribed to channel {}", self.key));
        let event = SubscriberEvent::Subscribed { node: self.server.clone() };
        self.record(event, |status, now| status.subscribed_at = Some(now));
        if let Some(signal) = self.open_gap.take() {
            self.announce_gap(&signal);
        }
    }

    /// Records that the server has announced a gap. At the start of the first subscription, nothing can be missing.
    pub fn announce_gap(&mut self, signal: &str) {
        match (self.can_have_gap, self.is_subscribed) {
            (false, _) => {}
            (true, true) => {
                // A server that announces a gap may also start its numbers again.
                self.has_comparable_cursors = false;
                let fills = u32::from(self.gaps.is_some());
                self.record(SubscriberEvent::Gap(signal.into()), |status, _| {
                    status.open_gaps += fills
                });
                self.gaps.iter().for_each(|gaps| gaps.notify_one());
            }
            (true, false) => self.open_gap = Some(signal.into()),
        }
    }

    /// Records the arrival of a message, which also confirms the subscription.
    pub fn deliver(&mut self, key: Key, message: Message) {
        self.confirm();
        transcript::show("subscriber =", || {
            format!("message {} of publisher {} in channel {key}", message.sequence, message.sender)
        });
        self.has_received = true;
        self.has_any_message = true;
        self.can_have_gap = true;
        let now = self.clock.now();
        let mut all = self.observations.lock();
        all.deliveries.push((self.number, now, key, message.sender, message.sequence));
        self.batch = (self.batch.0.saturating_add(1), (key == self.key).then_some(message));
        if key == self.key {
            all.statuses[self.number as usize].last_message = Some(message);
        }
    }

    /// Records the arrival of the run's messages in a text. Returns whether it has any.
    pub(in crate::client) fn search(&mut self, texts: &Texts, text: &str) -> bool {
        texts.find(text).map(|(key, message)| self.deliver(key, message)).count() > 0
    }

    /// Like [`Inbox::search`], for the text of one message. If the first one had nothing around it, any other text is
    /// damaged.
    pub(in crate::client) fn receive(&mut self, texts: &Texts, text: &str) -> bool {
        if texts.find(text).next().is_none() {
            self.ignore(|| text.into());
            return false;
        }
        let is_plain = texts.is_plain(text);
        if is_plain || !*self.expects_plain.get_or_insert(false) {
            self.expects_plain.get_or_insert(true);
            return self.search(texts, text);
        }
        self.receive_damaged(text);
        true
    }

    /// Records the arrival of a text that users could not read as its message.
    pub(in crate::client) fn receive_damaged(&mut self, text: &str) {
        if !std::mem::replace(&mut self.observations.lock().has_damage, true) {
            tracing::warn!(
                "subscriber {} received the damaged text {:?}",
                self.number,
                excerpt(text)
            );
        }
        self.deliver(DAMAGED.0, DAMAGED.1);
    }

    /// Sets or clears a mistake in the scenario that the subscriber has noticed.
    #[cfg(feature = "http")]
    pub(in crate::client) fn set_mistake(&self, mistake: Option<Error>) {
        self.observations.lock().statuses[self.number as usize].mistake = mistake;
    }

    /// Says whether a compressed stream has had no event yet, to explain why the subscriber receives nothing.
    #[cfg(feature = "http")]
    pub(in crate::client) fn expect_events(&self, is_compressed: bool) {
        if !self.has_any_message {
            self.set_mistake(is_compressed.then(|| MessagingError::HeldByCompressor.into()));
        }
    }

    /// Keeps a text without a message, to explain why the subscriber receives nothing.
    pub(in crate::client) fn ignore(&self, text: impl FnOnce() -> String) {
        if !self.has_any_message {
            let excerpt = excerpt(&text());
            self.observations.lock().statuses[self.number as usize].ignored = Some(excerpt);
        }
    }

    /// Whether a message has arrived on this connection.
    pub fn has_received(&self) -> bool {
        self.has_received
    }

    /// The interval at which the subscriber tests its connection.
    pub fn heartbeat(&self) -> Duration {
        self.heartbeat
    }

    /// Waits for the next data of a connection. `read` must be cancel-safe. `None`: the caller has to send a ping.
    /// Fails if nothing has arrived within a heartbeat after the last ping.
    pub async fn next<T>(
        &mut self,
        read: impl Future<Output = Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        // A server may expect pings even while it sends.
        if self.awaits_pong || Instant::now() < self.next_ping {
            match timeout_at(self.next_ping, read).await {
                Ok(data) => {
                    self.awaits_pong = false;
                    return data.map(Some);
                }
                Err(_) if self.awaits_pong => {
                    return Err(MessagingError::NoPong(self.heartbeat).into());
                }
                Err(_) => {}
            }
        }
        self.next_ping = Instant::now() + self.heartbeat;
        self.awaits_pong = true;
        Ok(None)
    }
}

fn excerpt(text: &str) -> String {
    shorten::text(&text.replace(char::is_control, " "), EXCERPT_LENGTH)
}
