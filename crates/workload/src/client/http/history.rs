//! Reads the stored messages of a channel with the request `history`.
//!
//! Invariant: a list that the service may have cut is marked, so that its missing messages are not called lost.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::answer::{Answer, Selector};
use super::connection::RequestError;
use super::messages::Messaging;
use super::operations::{Operation, SLOW_REQUEST_LIMIT};
use super::operations::{Pages, Query};
use super::prepare::Attempts;
use super::session::Session;
use super::template::text_of;
use super::{Http, User, base64_text};
use crate::client::subscriber::{History, Texts};
use crate::error::{Error, MappingError};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::deliveries::{DAMAGED, Listing, Stored};
use firedrill_record::history::{Key, Message};

/// How long a text may take to appear in the history.
const GRACE: Duration = Duration::from_secs(5);
const POLL_PAUSE: Duration = Duration::from_millis(250);

struct Reader {
    user: User,
    /// Publishes at any node, because that of `user` may be a standby.
    publisher: User,
    messaging: Arc<Messaging>,
}

/// The answers to one read.
struct Answers {
    /// The values of each page.
    pages: Vec<Vec<String>>,
    answer: Answer,
}

/// A message with its channel.
type Found = (Key, Message);

impl Answers {
    fn count(&self, text: &str) -> usize {
        self.pages.iter().flatten().map(|value| value.matches(text).count()).sum()
    }

    /// The messages, the oldest first. `has_values`: each value is one message, and not a whole answer.
    fn messages(&self, texts: &Texts, has_values: bool) -> Vec<Found> {
        let mut pages = vec![];
        let mut previous = HashSet::new();
        // A service that returns one text as it was sent must return all so.
        let is_remark = |value: &String| {
            value
                .strip_prefix(texts.run())
                .is_some_and(|rest| rest.starts_with(' ') && rest.ends_with(char::is_alphanumeric))
        };
        let is_plain = has_values
            && self.pages.iter().flatten().any(|value| texts.is_plain(value) || is_remark(value));
        for page in &self.pages {
            let mut found = vec![];
            for value in page {
                let is_damaged = is_plain && !texts.is_plain(value);
                let all = texts.find(value).map(|one| if is_damaged { DAMAGED } else { one });
                found.extend(without_repeats(all.collect(), has_values));
            }
            // Pages may share the messages at their edges.
            let shared = std::mem::replace(&mut previous, found.iter().copied().collect());
            while found.pop_if(|last| shared.contains(last)).is_some() {}
            pages.push(found.into_iter().skip_while(|one| shared.contains(one)).collect());
        }
        oldest_first(&pages)
    }
}

/// Removes the repeats of messages that a value has in several fields: all of them if it is a single message, and
/// otherwise as many as each message has.
fn without_repeats(mut found: Vec<Found>, is_single: bool) -> Vec<Found> {
    let mut counts: HashMap<Found, usize> = HashMap::new();
    found.iter().for_each(|one| *counts.entry(*one).or_default() += 1);
    let fields = match counts.values().min() {
        Some(&fewest) if !is_single => fewest,
        _ => usize::MAX,
    };
    counts.clear();
    found.retain(|one| {
        let count = counts.entry(*one).or_default();
        *count += 1;
        (*count - 1).is_multiple_of(fields)
    });
    found
}

/// Joins pages. Services put the newest or the oldest message first, in a page and among the pages, so this takes the
/// order that contradicts the publishers least.
fn oldest_first(pages: &[Vec<Found>]) -> Vec<Found> {
    let join = |(reverses_pages, reverses_each)| {
        let mut pages = pages.to_vec();
        if reverses_each {
            pages.iter_mut().for_each(|page| page.reverse());
        }
        if reverses_pages {
            pages.reverse();
        }
        pages.concat()
    };
    let inversions = |all: &Vec<Found>| {
        let mut last = HashMap::new();
        let is_inverted =
            |(_, one): &&Found| last.insert(one.sender, one.sequence) > Some(one.sequence);
        all.iter().filter(is_inverted).count()
    };
    let orders = [(false, false), (true, true), (true, false), (false, true)];
    orders.into_iter().map(join).min_by_key(inversions).unwrap_or_default()
}

impl Http {
    /// A reader that uses this session, if the scenario has the request.
    pub(super) fn history_of(&self, session: Arc<Session>) -> Option<Box<dyn History>> {
        self.reader(self.user_of(session, false))
    }

    pub(super) fn reader(&self, user: User) -> Option<Box<dyn History>> {
        let messaging = self.service.messaging.clone().filter(|m| m.history.is_some())?;
        let sender = self.service.users.map_or(0, |users| users.of_publisher(0));
        let publisher = self.user_of(Arc::new(Session::default().of_user(sender)), false);
        Some(Box::new(Reader { user, publisher, messaging }))
    }
}

impl User {
    async fn read_history(&mut self, read: &Operation, key: Key) -> Result<Answers, RequestError> {
        let read =
            &Operation { result: read.result.clone().or(Some(Selector::body())), ..read.clone() };
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        let Pages { values, answer } =
            self.read_pages(Query { read, key, arguments: &[], is_list: true, limit }).await?;
        let run = self.service.texts.run();
        let mut pages: Vec<Vec<_>> =
            values.iter().map(|page| page.iter().map(text_of).collect()).collect();
        if !pages.iter().flatten().any(|text| text.contains(run)) {
            for text in pages.iter_mut().flatten() {
                *text = base64_text::decode(text, run).unwrap_or_default();
            }
        }
        Ok(Answers { pages, answer })
    }

    /// Reads a history until it has a text, or the time for that is over.
    async fn await_text(
        &mut self,
        read: &Operation,
        key: Key,
        text: &str,
    ) -> Result<Answers, RequestError> {
        let deadline = Instant::now() + GRACE;
        loop {
            let listing = self.read_history(read, key).await?;
            if listing.count(text) > 0 || Instant::now() >= deadline {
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
        ready_wait: ReadyWait,
    ) -> Result<(), Error> {
        let Some(read) = &messaging.history else { return Ok(()) };
        let mut attempts = Attempts::new("history".into());
        loop {
            match self.await_text(read, 0, text).await {
                Ok(listing) if listing.count(text) > 0 => return Ok(()),
                Ok(listing) => {
                    let error = read
                        .wrong_path(&listing.answer, text)
                        .unwrap_or(MappingError::NotInHistory);
                    return Err(attempts.error(error, Some(&listing.answer)));
                }
                Err(failure) => attempts.pause(self, failure, ready_wait).await?,
            }
        }
    }
}

impl Reader {
    async fn read_stored(&mut self, key: Key, is_final: bool) -> Result<Listing, Error> {
        let service = Arc::clone(&self.user.service);
        let messaging = Arc::clone(&self.messaging);
        let read = messaging.history.as_ref().ok_or(Error::Unsupported)?;
        let texts = &service.texts;
        if is_final && let Some(users) = service.users {
            self.user.log_in_as(users.of_history(key));
        }
        let mut answers =
            self.user.read_history(read, key).await.map_err(|failure| failure.error)?;
        let mut is_cut = false;
        if is_final {
            // A list that has lost messages still grows, and one that is cut does not. When it has this text, it is
            // also as new as the last message.
            let remark = format!("ends {key}.{:08x}", rand::random::<u32>());
            let text = self
                .publisher
                .publish_remark(&messaging, key, &remark, ReadyWait::default())
                .await?;
            let later = self.user.await_text(read, key, &text).await;
            let later = later.map_err(|failure| failure.error)?;
            let has_pages = answers.pages.iter().filter(|page| !page.is_empty()).count() > 1;
            is_cut = !has_pages && later.count(texts.run()) <= answers.count(texts.run());
            answers = if is_cut { answers } else { later };
        }
        let found = answers.messages(texts, read.result.is_some());
        let (own, strays): (Vec<_>, _) = found.into_iter().partition(|(other, _)| *other == key);
        let own = own.into_iter().map(|(_, message)| message).collect();
        let mut listing =
            Listing::new(key, if is_cut { Stored::Cut(own) } else { Stored::All(own) });
        listing.strays = strays;
        Ok(listing)
    }
}

impl History for Reader {
    fn read(&mut self, key: Key, is_final: bool) -> BoxFuture<'_, Result<Listing, Error>> {
        Box::pin(self.read_stored(key, is_final))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads pages in which each digit is a message, and a space separates values.
    fn read(pages: &[&str], has_values: bool) -> String {
        let texts = Texts::random();
        let text = |digit: char| {
            texts.text(0, Message { sender: 0, sequence: digit.to_digit(10).unwrap() })
        };
        let page =
            |page: &&str| page.split(' ').map(|one| one.chars().map(text).collect()).collect();
        let answers =
            Answers { pages: pages.iter().map(page).collect(), answer: Answer::of("", &[]) };
        answers
            .messages(&texts, has_values)
            .iter()
            .map(|(_, one)| one.sequence.to_string())
            .collect()
    }

    #[test]
    fn layout_of_pages_is_no_duplicate_and_no_disorder() {
        for pages in [
            ["1 2 3", "4 5 6"],
            ["6 5 4", "3 2 1"],
            ["4 5 6", "1 2 3"],
            ["1 2 3", "3 4 5 6"],
            ["3 4 5 6", "1 2 3"],
        ] {
            assert_eq!(read(&pages, true), "123456", "{pages:?}");
        }
        assert_eq!(read(&["11 22 33"], true), "123");
        assert_eq!(read(&["112233"], false), "123");
    }

    #[test]
    fn duplicates_damage_and_disorder_remain() {
        assert_eq!(read(&["1 1 2 2"], true), "1122");
        assert_eq!(read(&["1 22"], true), format!("1{}", DAMAGED.1.sequence));
        assert_eq!(read(&["1 3 2 4 5"], true), "13245");
        assert_eq!(read(&["11222233"], false), "1223");
    }
}
