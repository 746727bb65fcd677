//! Reads the stored messages of a channel with the request `history`.
//!
//! Invariant: a list that the service may have cut is marked, so that its missing messages are not called lost.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::answer::{Answer, Selector};
use super::connection::RequestError;
use super::messages::Messaging;
use super::operations::{Operation, SLOW_REQUEST_LIMIT};
use super::pages::{Pages, Query};
use super::prepare::Attempts;
use super::session::Session;
use super::template::text_of;
use super::{Http, User};
use crate::client::subscriber::History;
use crate::error::{Error, MappingError};
use firedrill_record::history::Key;
use firedrill_record::history::deliveries::Stored;

/// How long a text may take to appear in the history.
const GRACE: Duration = Duration::from_secs(5);
const POLL_PAUSE: Duration = Duration::from_millis(250);

struct Reader {
    user: User,
    messaging: Arc<Messaging>,
    /// The number of texts that it has published.
    remarks: u32,
}

/// The answers to one read.
struct Listing {
    /// All values, one in each line.
    text: String,
    has_pages: bool,
    answer: Answer,
}

impl Http {
    /// A reader that uses this session, if the scenario has the request.
    pub(super) fn history_of(&self, session: Arc<Session>) -> Option<Box<dyn History>> {
        let messaging = self.service.messaging.clone().filter(|m| m.history.is_some())?;
        Some(Box::new(Reader { user: self.user_of(session, false).ok()?, messaging, remarks: 0 }))
    }
}

impl User {
    async fn read_history(&mut self, read: &Operation, key: Key) -> Result<Listing, RequestError> {
        let read =
            &Operation { result: read.result.clone().or(Some(Selector::body())), ..read.clone() };
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        let Pages { values, answer } =
            self.read_pages(Query { read, key, arguments: &[], is_list: true, limit }).await?;
        let has_pages = values.iter().filter(|page| !page.is_empty()).count() > 1;
        let text = values.iter().flatten().map(|value| text_of(value) + "\n").collect();
        Ok(Listing { text, has_pages, answer })
    }

    /// Reads a history until it has a text, or the time for that is over.
    async fn await_text(
        &mut self,
        read: &Operation,
        key: Key,
        text: &str,
    ) -> Result<Listing, RequestError> {
        let deadline = Instant::now() + GRACE;
        loop {
            let listing = self.read_history(read, key).await?;
            if listing.text.contains(text) || Instant::now() >= deadline {
                return Ok(listing);
            }
            sleep(POLL_PAUSE).await;
        }
    }

    /// Fails unless the history of channel 0 has this text, if the scenario has the request.
    pub(super) async fn test_history(
        &mut self,
        messaging: &Messaging,
        text: &str,
    ) -> Result<(), Error> {
        let Some(read) = &messaging.history else { return Ok(()) };
        let mut attempts = Attempts::new("history".into());
        loop {
            match self.await_text(read, 0, text).await {
                Ok(listing) if listing.text.contains(text) => return Ok(()),
                Ok(listing) => {
                    return Err(attempts.error(MappingError::NotInHistory, Some(&listing.answer)));
                }
                Err(failure) => attempts.pause(self, failure).await?,
            }
        }
    }
}

impl Reader {
    async fn read_stored(&mut self, key: Key, is_final: bool) -> Result<Stored, Error> {
        let (service, messaging) = (Arc::clone(&self.user.service), Arc::clone(&self.messaging));
        let (read, texts) = (messaging.history.as_ref().ok_or(Error::Unsupported)?, &service.texts);
        let listing = self.user.read_history(read, key).await.map_err(|failure| failure.error)?;
        let own = texts.find(&listing.text).filter(|(other, _)| *other == key);
        let messages: Vec<_> = own.map(|(_, message)| message).collect();
        if !is_final || listing.has_pages {
            return Ok(Stored::All(messages));
        }
        // A list that has lost messages still grows, and one that is cut does not.
        self.remarks += 1;
        let remark = format!("ends {key}.{}", self.remarks);
        let text = self.user.publish_remark(&messaging, key, &remark).await?;
        let longer =
            self.user.await_text(read, key, &text).await.map_err(|failure| failure.error)?;
        let [before, after] = [&listing, &longer].map(|one| one.text.matches(texts.run()).count());
        Ok(if after > before { Stored::All(messages) } else { Stored::Cut(messages) })
    }
}

impl History for Reader {
    fn read(&mut self, key: Key, is_final: bool) -> BoxFuture<'_, Result<Stored, Error>> {
        Box::pin(self.read_stored(key, is_final))
    }
}
