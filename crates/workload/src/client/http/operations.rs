//! Carries out the calls of a data model as requests.
//!
//! Invariant: a call sends its write at most once, and fails only if it was not sent or its status is listed as a
//! failure. A read succeeds only with all of its pages.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::User;
use super::answer::{Answer, Capture, Selector};
use super::connection::RequestError;
use super::interruptions::Interruptions;
use super::next_page::{NextPage, Page};
use super::request::Request;
use super::session::Session;
use super::values::{Found, Item, Values, is_foreign};
use crate::Model;
use crate::error::{AnswerError, Error, HttpError, MappingError};
use firedrill_core::exchange::note_value;
use firedrill_record::history::{Call, Key, Outcome, Reply};
use firedrill_text::shorten;

/// How much longer than `visible_within` a trial value may take. The checks judge whether reads are stale.
pub(super) const GRACE: Duration = Duration::from_secs(2);
/// During the load, an operation of several requests may take this many timeouts.
const TIMEOUTS_PER_OPERATION: u32 = 10;
/// Before and after the load, time is not measured, and a missing answer costs the verdict. These are the limits for a
/// request and for an operation then.
pub(super) const SLOW_REQUEST_LIMIT: Duration = Duration::from_secs(10);
const SLOW_OPERATION_LIMIT: Duration = Duration::from_secs(300);

/// The requests for the calls of a model.
#[derive(Debug, Clone)]
pub struct Operations {
    /// The model.
    pub model: Model,
    /// `write`, `add`, `insert`, `enqueue`, `append` or `grant`.
    pub write: Operation,
    /// `read`, `total`, `elements`, `lookup`, `dequeue`, `read-log` or `use`.
    pub read: Operation,
    /// Whether that is `lookup`.
    pub is_by_id: bool,
    /// The compare-and-set of a register.
    pub cas: Option<Operation>,
    /// `remove` or `revoke`.
    pub undo: Option<Operation>,
    /// The values that `insert` or `grant` keeps for the other operations.
    pub captures: Vec<Capture>,
    /// Whether `add` sends the amount. Otherwise it adds 1.
    pub sends_amount: bool,
    /// Whether `read-log` sends the offset. Otherwise it reads the whole log.
    pub sends_offset: bool,
    /// How long reads may miss an acknowledged write.
    pub visible_within: Duration,
    /// Whether data that no drill has written must stay as it is.
    pub spares_existing_data: bool,
    /// Whether the registers or counters may have such data, so that they are read before the first write.
    pub may_have_existing_data: bool,
}

impl Operations {
    /// Whether reads return lists.
    pub(super) fn has_lists(&self) -> bool {
        matches!(self.model, Model::Set | Model::Log) && !self.is_by_id
    }
}

/// The request for one call, and where its answer has the result.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The name of the call, such as `insert`.
    pub name: String,
    /// The request.
    pub request: Request,
    /// The value, the values, the offset, or whether the value was swapped.
    pub result: Option<Selector>,
    /// How to get the next page.
    pub next: Option<NextPage>,
    /// The name of the captured URL whose path and query it requests.
    pub captured_url: Option<String>,
}

/// The operations, and what all clients know about the data.
#[derive(Debug)]
pub(super) struct Data {
    pub(super) operations: Operations,
    pub(super) values: Values,
    /// The total of each counter before the load.
    pub(super) start_totals: Mutex<HashMap<Key, i64>>,
    /// The acknowledged values of each list.
    pub(super) acknowledged: Mutex<HashMap<Key, Vec<Item>>>,
    pub(super) interruptions: Mutex<Interruptions>,
    /// Whether the load is running, as opposed to the trial before it and the final reads.
    pub(super) is_measuring: AtomicBool,
    /// Whether all keys have been found without data of others.
    pub(super) is_unused: AtomicBool,
    /// Whether the trial is over, so that the texts around values are known.
    pub(super) is_tested: AtomicBool,
    /// Whether any read has had a second page.
    pub(super) has_pages: AtomicBool,
    /// Why no read can return a whole list.
    pub(super) flaw: OnceLock<Error>,
    /// The first write of the load to each list, and when it must be visible.
    first_writes: Mutex<HashMap<Key, (Item, Instant)>>,
    /// The keys that a read has found.
    present: Mutex<HashSet<Key>>,
    /// Whether a read before the first fault has lacked such a write.
    pub(super) is_always_late: AtomicBool,
    has_warned: AtomicBool,
    pub(super) written: Writes,
    /// The number of values of `{key}`.
    pub(super) keys: u32,
    /// The idle sessions in which other users look up their writes.
    pub(super) sessions: Mutex<Vec<Arc<Session>>>,
}

/// What a read returned.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// The values of this run.
    pub(super) found: Vec<Found>,
    /// The number of all values, including those of others.
    pub(super) count: usize,
    /// Whether it has a value that no drill has written.
    pub(super) has_foreign: bool,
    /// The answer to the first request.
    pub(super) answer: Option<Answer>,
}

/// What to read.
#[derive(Clone, Copy)]
pub(super) struct Query<'a> {
    pub(super) read: &'a Operation,
    pub(super) key: Key,
    pub(super) arguments: &'a [(&'a str, Value)],
    /// Otherwise the answer has at most one value.
    pub(super) is_list: bool,
    /// The time limit of each request.
    pub(super) limit: Duration,
}

/// The pages of a list.
pub(super) struct Pages {
    /// The values of each.
    pub(super) values: Vec<Vec<Value>>,
    /// The answer to the first request.
    pub(super) answer: Answer,
}

/// What later requests need to know about a write.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub(super) struct Written {
    /// The number of the user that has sent it.
    pub(super) user: u32,
    /// Its values of [`Operations::captures`], in their order.
    pub(super) captured: Vec<Value>,
}

/// The acknowledged writes that later requests refer to, by element or credential. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Writes(pub(super) Arc<Mutex<HashMap<i64, Written>>>);

/// Does not print the values, which may be secrets.
impl std::fmt::Debug for Writes {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("Writes")
    }
}

impl Data {
    pub(super) fn new(operations: Operations, values: Values, keys: u32, written: Writes) -> Data {
        Data {
            operations,
            values,
            start_totals: Mutex::default(),
            acknowledged: Mutex::default(),
            interruptions: Mutex::default(),
            is_measuring: false.into(),
            is_unused: false.into(),
            is_tested: false.into(),
            has_pages: false.into(),
            flaw: OnceLock::new(),
            has_warned: false.into(),
            first_writes: Mutex::default(),
            present: Mutex::default(),
            is_always_late: false.into(),
            written,
            keys,
            sessions: Mutex::default(),
        }
    }

    /// The `{key}` for the key of a call. If writes are looked up, each has a key of its own in the record.
    pub(super) fn request_key(&self, key: Key) -> Key {
        if self.operations.is_by_id { key % self.keys.max(1) } else { key }
    }

    fn is_measuring(&self) -> bool {
        self.is_measuring.load(Ordering::Relaxed)
    }

    fn request_limit(&self, timeout: Duration) -> Duration {
        if self.is_measuring() { timeout } else { timeout.max(SLOW_REQUEST_LIMIT) }
    }

    /// The time limit of a read or a dequeue with all of its requests.
    pub(super) fn read_limit(&self, timeout: Duration) -> Duration {
        let is_single =
            self.operations.read.next.is_none() && self.operations.model != Model::Queue;
        match (is_single, self.is_measuring()) {
            (true, _) => self.request_limit(timeout),
            (false, true) => timeout * TIMEOUTS_PER_OPERATION,
            (false, false) => SLOW_OPERATION_LIMIT.max(timeout * TIMEOUTS_PER_OPERATION),
        }
    }

    /// Ends the reads of a queue after one has taken several elements. The record cannot show them, so they would look
    /// lost.
    fn note_batch(&self, failure: &RequestError) {
        let error = failure.error.without_context();
        let is_batch =
            matches!(error, Error::Http(HttpError::Answer(AnswerError::SeveralMatches(_))));
        if is_batch && self.operations.model == Model::Queue {
            self.flaw.get_or_init(|| MappingError::SeveralElements.into());
        }
    }

    /// Adds the values in an answer to a listing.
    fn collect(&self, values: &[Value], key: Key, listing: &mut Listing) {
        let learns = !self.is_tested.load(Ordering::Relaxed);
        for text in values.iter().filter_map(Value::as_str) {
            let Some(found) = self.values.find(text, key, learns) else { continue };
            let is_wrong = !matches!(found, Found::Own(_));
            if is_wrong && !learns && !self.has_warned.swap(true, Ordering::Relaxed) {
                let text = shorten::text(text, 200);
                tracing::warn!("key {key} has the value {text:?}, which was not written to it");
            }
            listing.found.push(found);
        }
        listing.count += values.len();
        listing.has_foreign |= self.operations.spares_existing_data
            && !self.operations.has_lists()
            && values.iter().any(is_foreign);
    }
}

impl Operation {
    /// Finds the result in an answer. `None`: the status says that there is none, or the operation has none.
    pub(super) fn result<T>(
        &self,
        answer: Answer,
        find: impl FnOnce(&Selector, &Answer) -> Result<T, AnswerError>,
    ) -> Result<(Option<T>, Answer), RequestError> {
        if self.request.is_negative(answer.status) {
            return Ok((None, answer));
        }
        match self.result.as_ref().map(|selector| find(selector, &answer)).transpose() {
            Ok(result) => Ok((result, answer)),
            Err(error) => Err(self.malformed(answer, error)),
        }
    }

    /// The error if an answer has a written text that the selector has not found.
    pub(super) fn wrong_path(&self, answer: &Answer, text: &str) -> Option<MappingError> {
        let selector = self.result.as_ref()?.text();
        let path = answer.path_of(text)?;
        (selector != path).then_some(MappingError::WrongPath { selector, path })
    }

    pub(super) fn malformed(&self, answer: Answer, error: AnswerError) -> RequestError {
        RequestError::rejected(answer, error).in_request(&self.request)
    }
}

impl User {
    pub(super) async fn request(
        &mut self,
        data: &Data,
        operation: &Operation,
        key: Key,
        arguments: &[(&str, Value)],
    ) -> Result<Answer, RequestError> {
        let service = Arc::clone(&self.service);
        let placeholders = service.placeholders_with(key, arguments);
        let limit = data.request_limit(service.timeout);
        let url =
            arguments.iter().find(|(name, _)| operation.captured_url.as_deref() == Some(name));
        let page = url.and_then(|(_, url)| url.as_str()?.parse().ok()).map(Page::Url);
        self.send(&operation.request, placeholders, page.as_ref(), limit).await
    }

    /// Writes a value, or adds it to a counter. Returns the offset, if the operation has one.
    pub(super) async fn write(
        &mut self,
        data: &Data,
        key: Key,
        value: Value,
    ) -> Result<Option<u64>, RequestError> {
        let write = &data.operations.write;
        let answer = self.request(data, write, key, &[("value", value)]).await?;
        let offset = |selector: &Selector, answer: &Answer| {
            u64::try_from(selector.integer(answer)?).map_err(|_| selector.not("an id from 0"))
        };
        Ok(write.result(answer, offset)?.0)
    }

    /// Returns whether the register had the value `from`.
    pub(super) async fn compare_and_set(
        &mut self,
        data: &Data,
        cas: &Operation,
        key: Key,
        [from, to]: [Item; 2],
    ) -> Result<bool, RequestError> {
        let [from, to] = [from, to].map(|item| data.values.text(key, item));
        let arguments = [("from", from.into()), ("value", note_value(to).into())];
        let answer = self.request(data, cas, key, &arguments).await?;
        let flag = |selector: &Selector, answer: &Answer| {
            let value = selector.one(answer)?;
            let flag = value.as_bool().or_else(|| value.as_str()?.parse().ok());
            flag.ok_or_else(|| selector.not("true or false"))
        };
        let (flag, answer) = cas.result(answer, flag)?;
        Ok(flag.unwrap_or(!cas.request.is_negative(answer.status)))
    }

    /// Reads a counter as the service has it.
    pub(super) async fn total(
        &mut self,
        data: &Data,
        key: Key,
    ) -> Result<(i64, Answer), RequestError> {
        let read = &data.operations.read;
        let answer = self.request(data, read, key, &[]).await?;
        let (total, answer) = read.result(answer, Selector::integer)?;
        let answer = self.refuse_missing(data, key, answer)?;
        Ok((total.unwrap_or(0), answer))
    }

    /// Reads a register, takes one element from a queue, or reads a list from an offset.
    pub(super) async fn read(
        &mut self,
        data: &Data,
        key: Key,
        from: u64,
    ) -> Result<Listing, RequestError> {
        let read = &data.operations.read;
        let arguments = [("from", from.into()), ("after", from.saturating_sub(1).into())];
        let is_list = data.operations.has_lists();
        let limit = data.request_limit(self.service.timeout);
        let Pages { values, answer } =
            self.read_pages(Query { read, key, arguments: &arguments, is_list, limit }).await?;
        // An empty queue and the end of a log are missing by nature.
        let may_be_missing = data.operations.model == Model::Queue || from > 0;
        let answer = if may_be_missing { answer } else { self.refuse_missing(data, key, answer)? };
        let mut listing = Listing { answer: Some(answer), ..Listing::default() };
        values.iter().for_each(|page| data.collect(page, key, &mut listing));
        if values.iter().filter(|page| !page.is_empty()).count() > 1 {
            data.has_pages.store(true, Ordering::Relaxed);
        }
        Ok(listing)
    }

    /// Fails a read of the load that gets the status 404 after the first fault, although its key was there before. A
    /// proxy without a backend answers so. If the key is really gone, the final reads show that.
    fn refuse_missing(
        &self,
        data: &Data,
        key: Key,
        answer: Answer,
    ) -> Result<Answer, RequestError> {
        if answer.status != 404 {
            data.present.lock().insert(key);
            return Ok(answer);
        }
        let is_after_fault = self.service.has_had_fault.load(Ordering::Relaxed);
        if is_after_fault && data.is_measuring() && data.present.lock().contains(&key) {
            return Err(data.operations.read.malformed(answer, AnswerError::KeyGone));
        }
        Ok(answer)
    }

    /// Reads the values of the load. From a queue, takes elements until one is of the load or the queue is empty.
    async fn read_load(
        &mut self,
        data: &Data,
        key: Key,
        from: u64,
    ) -> Result<Vec<Found>, RequestError> {
        if let Some(flaw) = data.flaw.get() {
            return Err(RequestError::unsent(flaw.clone()));
        }
        let limit = data.read_limit(self.service.timeout);
        let due = data
            .first_writes
            .lock()
            .get(&key)
            .copied()
            .filter(|(_, due)| from == 0 && *due < Instant::now());
        let read = async {
            loop {
                let listing = self.read(data, key, from).await;
                let Listing { mut found, count, has_foreign, .. } =
                    listing.inspect_err(|e| data.note_batch(e))?;
                if has_foreign && data.operations.model == Model::Queue {
                    let flaw = data.flaw.get_or_init(|| MappingError::ForeignElement.into());
                    return Err(RequestError::unsent(flaw.clone()));
                }
                found.retain(|found| !found.is_trial());
                if !self.service.has_had_fault.load(Ordering::Relaxed)
                    && due.is_some_and(|(item, _)| !found.contains(&Found::Own(item)))
                {
                    data.is_always_late.store(true, Ordering::Relaxed);
                }
                if data.operations.model != Model::Queue || count == 0 || !found.is_empty() {
                    return Ok(found);
                }
            }
        };
        tokio::time::timeout(limit, read).await.unwrap_or_else(|_| {
            self.connection.close();
            Err(RequestError::lost(Error::Timeout).in_request(&data.operations.read.request))
        })
    }

    async fn write_item(
        &mut self,
        data: &Data,
        key: Key,
        item: Item,
    ) -> Result<Reply, RequestError> {
        let key = data.request_key(key);
        let is_by_id = data.operations.is_by_id;
        let value = Value::from(note_value(data.values.text(key, item)));
        let written = match item {
            Item::Number(element) if is_by_id || !data.operations.captures.is_empty() => {
                self.create(data, key, element, &[("value", value)]).await.map(|()| None)
            }
            _ => self.write(data, key, value).await,
        };
        let offset = written.inspect_err(|_| data.interruptions.lock().note_failed_write())?;
        if data.operations.has_lists() {
            data.interruptions.lock().note_acknowledged(key, item);
            data.acknowledged.lock().entry(key).or_default().push(item);
            let due = Instant::now() + data.operations.visible_within + GRACE;
            data.first_writes.lock().entry(key).or_insert((item, due));
        }
        Ok(offset.map_or(Reply::Done, Reply::Offset))
    }

    /// Carries out a call of the model.
    pub(super) async fn operate(&mut self, data: &Data, call: &Call) -> Outcome {
        let Operations { write, read, cas, .. } = &data.operations;
        let numbers = |found: Vec<Found>| found.into_iter().map(Found::number);
        let (operation, result) = match (call, cas) {
            (&Call::Insert { key, element: negative @ ..0 }, _) => {
                return self.remove(data, data.request_key(key), -negative).await;
            }
            (
                &Call::Write { key, value: number }
                | &Call::Insert { key, element: number }
                | &Call::Enqueue { key, element: number },
                _,
            ) => (write, self.write_item(data, key, Item::Number(number)).await),
            (&Call::Append { key, message }, _) => {
                (write, self.write_item(data, key, Item::Message(message)).await)
            }
            (&Call::Add { key, delta }, _) => {
                (write, self.write(data, key, delta.into()).await.map(|_| Reply::Done))
            }
            (&Call::Cas { key, from, to }, Some(cas)) => {
                let swapped = self.compare_and_set(data, cas, key, [from, to].map(Item::Number));
                (cas, swapped.await.map(Reply::Swapped))
            }
            (&Call::Total { key }, _) => {
                let start = data.start_totals.lock().get(&key).copied().unwrap_or(0);
                let reply = |(total, _): (i64, _)| Reply::Value(Some(total.saturating_sub(start)));
                (read, self.total(data, key).await.map(reply))
            }
            (&Call::Read { key } | &Call::Dequeue { key }, _) => {
                let found = self.read_load(data, key, 0).await;
                (read, found.map(|found| Reply::Value(numbers(found).next())))
            }
            (&Call::Elements { key }, _) if data.operations.is_by_id => {
                (read, self.look_up_element(data, key).await)
            }
            (&Call::Elements { key }, _) => {
                let found = self.read_load(data, key, 0).await;
                (read, found.map(|found| Reply::Values(numbers(found).collect())))
            }
            (&Call::ReadLog { key, from }, _) => {
                let messages = |found: Vec<Found>| found.into_iter().map(Found::message).collect();
                (read, self.read_load(data, key, from).await.map(messages).map(Reply::Messages))
            }
            (other, _) => return Outcome::Fail(format!("not in `operations`: {other:?}").into()),
        };
        match result {
            Ok(reply) => Outcome::Ok(reply),
            Err(failure) => self.outcome(&operation.request, failure),
        }
    }
}
