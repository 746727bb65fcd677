//! Tests the mapping, so that its mistakes are not reported as lost data. Before the load, a value is written to each
//! key and read back. Before the final reads, a list that lacks values is tested for a limit on its length.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::answer::Answer;
use super::connection::RequestError;
use super::operations::{Data, GRACE, Listing, Operation};
use super::prepare::Attempts;
use super::values::{Found, Item};
use super::{Http, User};
use crate::Model;
use crate::error::{Error, MappingError};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::Key;

const POLL_PAUSE: Duration = Duration::from_millis(200);
/// How long a list that does not grow is read, because a cache may hide its new values.
const CACHE_TIME: Duration = Duration::from_secs(30);
/// How many values are tried, so that a service that loses some is not taken for a wrong mapping.
const TRIES: u32 = 3;
/// How many keys are tested at a time.
const CONCURRENCY: usize = 4;
/// How many elements of others a trial takes from a queue.
const MAX_SKIPPED: usize = 1000;

/// The test of one key.
struct Trial<'a> {
    user: User,
    data: &'a Data,
    key: Key,
    /// The number of the next value.
    next: u32,
    ready_wait: ReadyWait,
}

/// A list as it was read after the load.
struct MeasuredList {
    key: Key,
    length: usize,
    /// Whether it lacks an acknowledged value.
    is_short: bool,
    /// Whether it had all values until a fault interrupted its writes.
    grew_until_fault: bool,
}

/// Repeats a request of a trial while the service is not ready.
macro_rules! persist {
    ($trial:ident, $operation:expr, $request:expr) => {{
        let mut attempts = attempts($operation);
        loop {
            match $request.await {
                Ok(result) => break result,
                Err(failure) => attempts.pause(&$trial.user, failure, $trial.ready_wait).await?,
            }
        }
    }};
}

fn attempts(operation: &Operation) -> Attempts {
    Attempts::new(format!("operations.{}", operation.name))
}

impl Trial<'_> {
    fn new_item(&mut self) -> Item {
        self.next += 1;
        Item::Trial(self.next)
    }

    fn text(&self, item: Item) -> Value {
        self.data.values.text(self.key, item).into()
    }

    fn read_error(&self, error: MappingError, answer: Option<&Answer>) -> Error {
        attempts(&self.data.operations.read).error(error, answer)
    }

    fn wait(&self) -> Duration {
        self.data.operations.visible_within + GRACE
    }

    /// The ID under which the captured values of a trial value are kept. Elements are positive.
    fn id(&self, item: Item) -> i64 {
        let Item::Trial(number) = item else { return 0 };
        -(i64::from(self.key) << 32 | i64::from(number))
    }

    async fn write(&mut self, item: Item) -> Result<Option<u64>, RequestError> {
        let data = self.data;
        let text = self.text(item);
        if data.operations.is_by_id {
            self.user.create(data, self.key, self.id(item), &[("value", text)]).await.map(|()| None)
        } else {
            self.user.write(data, self.key, text).await
        }
    }

    async fn look_up(&mut self, item: Item) -> Result<Listing, Error> {
        let data = self.data;
        let key = self.key;
        let id = self.id(item);
        Ok(persist!(self, &data.operations.read, self.user.look_up(data, key, id, item)))
    }

    /// A second write must not replace the first, and a lookup must be able to miss a value.
    async fn test_lookup(&mut self, first: Item) -> Result<(), Error> {
        self.write_and_read().await?;
        if let (false, listing) = self.await_item(first, 0).await? {
            return Err(self.read_error(MappingError::SharedId, listing.answer.as_ref()));
        }
        let unwritten = self.new_item();
        if self.data.operations.captures.is_empty()
            && let Ok(listing) =
                self.user.look_up(self.data, self.key, self.id(unwritten), unwritten).await
            && listing.found.contains(&Found::Own(unwritten))
        {
            return Err(self.read_error(MappingError::FindsUnwritten, listing.answer.as_ref()));
        }
        Ok(())
    }

    async fn read(&mut self, from: u64) -> Result<Listing, Error> {
        let data = self.data;
        let key = self.key;
        let listing = persist!(self, &data.operations.read, self.user.read(data, key, from));
        for found in &listing.found {
            if let Found::Misplaced(other, _) = *found {
                let error = MappingError::SharedKeys(other, key);
                return Err(self.read_error(error, listing.answer.as_ref()));
            }
        }
        Ok(listing)
    }

    /// Reads until the item is there, or the time is over. Returns whether it is there, and the last read.
    async fn await_item(&mut self, item: Item, from: u64) -> Result<(bool, Listing), Error> {
        let deadline = Instant::now() + self.wait();
        let mut skipped = 0;
        loop {
            let is_last = Instant::now() >= deadline;
            let listing = if self.data.operations.is_by_id {
                self.look_up(item).await?
            } else {
                self.read(from).await?
            };
            let is_found = listing.found.contains(&Found::Own(item));
            // A queue returns the item only once.
            let text = self.data.values.text(self.key, item);
            let is_taken =
                listing.answer.as_ref().is_some_and(|answer| answer.path_of(&text).is_some());
            let is_queue = self.data.operations.model == Model::Queue;
            if is_queue && is_taken {
                return Ok((is_found, listing));
            } else if !is_found && is_queue && listing.count > 0 {
                if listing.has_foreign {
                    // The answer lets the user restore the element.
                    let error = MappingError::ForeignElement;
                    return Err(self.read_error(error, listing.answer.as_ref()));
                }
                skipped += 1;
                if skipped >= MAX_SKIPPED {
                    let error = MappingError::QueueOfOthers(skipped);
                    return Err(self.read_error(error, listing.answer.as_ref()));
                }
            } else if is_found || is_last {
                return Ok((is_found, listing));
            } else {
                sleep(POLL_PAUSE).await;
            }
        }
    }

    /// Fails if the register or the counter has data that no drill has written. Changes nothing.
    async fn require_unused(&mut self) -> Result<(), Error> {
        let data = self.data;
        let mut attempts = attempts(&data.operations.read);
        let (is_used, answer) = loop {
            let read = if data.operations.model == Model::Counter {
                let total = self.user.total(data, self.key).await;
                total.map(|(total, answer)| (total != 0, Some(answer)))
            } else {
                let listing = self.user.read(data, self.key, 0).await;
                listing.map(|listing| (listing.has_foreign, listing.answer))
            };
            match read {
                Ok(read) => break read,
                // A service may answer for a key that was never written without the field of its value.
                Err(failure) if failure.is_without_match() => {
                    break (false, failure.answer.map(|answer| *answer));
                }
                Err(failure) => attempts.pause(&self.user, failure, self.ready_wait).await?,
            }
        };
        if is_used {
            return Err(self.read_error(MappingError::ExistingData(self.key), answer.as_ref()));
        }
        let read = &data.operations.read;
        if let Some((selector, answer)) = read.result.as_ref().zip(answer.as_ref())
            && !read.request.is_negative(answer.status)
            && selector.misses_data(answer)
        {
            let error = MappingError::OtherData { key: self.key, selector: selector.text() };
            return Err(self.read_error(error, Some(answer)));
        }
        Ok(())
    }

    /// Writes a value and reads it back. Returns it, with its offset.
    async fn write_and_read(&mut self) -> Result<(Item, Option<u64>), Error> {
        let data = self.data;
        let key = self.key;
        let mut tries = 0;
        let started_at = Instant::now();
        let mut earlier = vec![];
        loop {
            let mut item;
            let offset = persist!(self, &data.operations.write, {
                item = self.new_item();
                self.write(item)
            });
            let (is_found, listing) = self.await_item(item, 0).await?;
            tries += 1;
            let read = &data.operations.read;
            let answer = listing.answer.as_ref();
            if is_found {
                return Ok((item, offset));
            } else if let Some(error) =
                answer.and_then(|a| read.wrong_path(a, &data.values.text(key, item)))
            {
                return Err(self.read_error(error, answer));
            } else if tries == TRIES && self.shows_any(&earlier, &listing).await? {
                return Err(self.read_error(MappingError::AppearsLate(started_at.elapsed()), None));
            } else if tries == TRIES {
                let error = MappingError::NotReadBack {
                    write: data.operations.write.name.clone(),
                    value: data.values.text(key, item),
                    wait: self.wait(),
                    selector: data.operations.read.result.as_ref().map(|s| s.text()),
                    count: listing.count,
                    is_list: data.operations.has_lists(),
                };
                return Err(self.read_error(error, listing.answer.as_ref()));
            }
            earlier.push(item);
        }
    }

    /// Whether one of these earlier values is visible now.
    async fn shows_any(&mut self, items: &[Item], latest: &Listing) -> Result<bool, Error> {
        if self.data.operations.is_by_id
            && let Some(&first) = items.first()
        {
            return Ok(self.look_up(first).await?.found.contains(&Found::Own(first)));
        }
        Ok(items.iter().any(|item| latest.found.contains(&Found::Own(*item))))
    }

    async fn total(&mut self) -> Result<(i64, Answer), Error> {
        let data = self.data;
        let key = self.key;
        Ok(persist!(self, &data.operations.read, self.user.total(data, key)))
    }

    /// Adds to a counter until its total has grown. The load starts from that total.
    async fn add_and_read(&mut self) -> Result<(), Error> {
        let data = self.data;
        let key = self.key;
        let amount = if data.operations.sends_amount { 2 } else { 1 };
        let (mut total, mut answer) = self.total().await?;
        let known = data.start_totals.lock().get(&key).copied();
        let before = total.max(known.unwrap_or(total));
        let mut sent = 0;
        for _ in 0..TRIES {
            persist!(self, &data.operations.write, {
                sent += 1;
                self.user.write(data, key, amount.into())
            });
            if sent > 1 {
                // The earlier additions may still arrive.
                sleep(self.wait()).await;
            }
            let deadline = Instant::now() + self.wait();
            loop {
                let is_last = Instant::now() >= deadline;
                (total, answer) = self.total().await?;
                if total >= before.saturating_add(amount) {
                    data.start_totals.lock().insert(key, total);
                    return Ok(());
                } else if is_last {
                    break;
                }
                sleep(POLL_PAUSE).await;
            }
        }
        Err(self.read_error(MappingError::NotAdded { amount, before, total }, Some(&answer)))
    }

    async fn run(&mut self) -> Result<(), Error> {
        let operations = &self.data.operations;
        if operations.model == Model::Counter {
            // Twice, because the first request may as well have set the counter.
            if self.key == 0 {
                self.add_and_read().await?;
            }
            return self.add_and_read().await;
        }
        let (item, offset) = self.write_and_read().await?;
        if operations.model == Model::Log && self.key == 0 {
            self.test_order(item).await?;
        }
        match (&operations.cas, offset) {
            _ if self.key > 0 => Ok(()),
            _ if operations.is_by_id => self.test_lookup(item).await,
            (Some(cas), _) => self.test_cas(cas, item).await,
            (_, Some(offset)) if operations.sends_offset => self.test_offset(item, offset).await,
            _ if operations.model == Model::Queue => {
                // Twice, because a queue may deliver an element again.
                for _ in 0..2 {
                    if !self.read(0).await?.found.contains(&Found::Own(item)) {
                        return Ok(());
                    }
                }
                Err(self.read_error(MappingError::NotRemoved, None))
            }
            _ => Ok(()),
        }
    }

    async fn test_cas(&mut self, cas: &Operation, current: Item) -> Result<(), Error> {
        let data = self.data;
        let key = self.key;
        let [absent, unused, new] = [(); 3].map(|()| self.new_item());
        for (items, expected) in [([absent, unused], false), ([current, new], true)] {
            if persist!(self, cas, self.user.compare_and_set(data, cas, key, items)) != expected {
                return Err(attempts(cas).error(MappingError::WrongComparison { expected }, None));
            }
        }
        match self.await_item(new, 0).await? {
            (true, _) => Ok(()),
            (_, listing) => Err(attempts(cas).error(MappingError::NotSet, listing.answer.as_ref())),
        }
    }

    /// A read from a message's offset has the message, and a read from the next offset does not.
    async fn test_offset(&mut self, item: Item, offset: u64) -> Result<(), Error> {
        let (is_found, mut listing) = self.await_item(item, offset).await?;
        if is_found {
            listing = self.read(offset.saturating_add(1)).await?;
            if !listing.found.contains(&Found::Own(item)) {
                return Ok(());
            }
        }
        let error = MappingError::WrongStart { offset, is_early: is_found };
        Err(self.read_error(error, listing.answer.as_ref()))
    }

    /// Fails if the writes to other keys have changed this one.
    async fn test_isolation(&mut self) -> Result<(), Error> {
        if self.data.operations.model != Model::Counter {
            return self.read(0).await.map(drop);
        }
        let start = self.data.start_totals.lock().get(&self.key).copied();
        match self.total().await? {
            (total, answer) if Some(total) > start => {
                Err(self.read_error(MappingError::SharedCounter, Some(&answer)))
            }
            _ => Ok(()),
        }
    }

    /// Reads a list after the faults, when a service may still have broken connections to its database.
    async fn read_again(&mut self) -> Option<Listing> {
        for _ in 0..TRIES {
            match self.user.read(self.data, self.key, 0).await {
                Ok(listing) => return Some(listing),
                Err(_) => sleep(POLL_PAUSE).await,
            }
        }
        None
    }

    /// The length that a service would limit.
    fn length(&self, listing: &Listing) -> usize {
        let selector = self.data.operations.read.result.as_ref();
        let length =
            selector.zip(listing.answer.as_ref()).and_then(|(s, answer)| s.list_length(answer));
        length.unwrap_or_default().max(listing.count)
    }

    /// A later message must come after this one.
    async fn test_order(&mut self, first: Item) -> Result<(), Error> {
        let (second, _) = self.write_and_read().await?;
        let listing = self.read(0).await?;
        let place = |item| listing.found.iter().position(|found| *found == Found::Own(item));
        match place(first).zip(place(second)) {
            Some((first, second)) if second < first => {
                Err(self.read_error(MappingError::NewestFirst, listing.answer.as_ref()))
            }
            _ => Ok(()),
        }
    }

    /// The length of a list, and whether it lacks an acknowledged value.
    async fn measure(&mut self) -> Option<MeasuredList> {
        let listing = self.read_again().await?;
        let length = self.length(&listing);
        let own = |found| if let Found::Own(item) = found { Some(item) } else { None };
        let items: HashSet<Item> = listing.found.into_iter().filter_map(own).collect();
        let acknowledged = self.data.acknowledged.lock();
        let acknowledged = acknowledged.get(&self.key)?;
        let first_missing = acknowledged.iter().position(|item| !items.contains(item));
        let interruptions = self.data.interruptions.lock();
        let grew_until_fault =
            first_missing.is_some_and(|at| interruptions.is_at(self.key, acknowledged, at));
        let is_short = first_missing.is_some();
        Some(MeasuredList { key: self.key, length, is_short, grew_until_fault })
    }

    /// Adds values to a list. Returns the list and the new values.
    async fn extend(&mut self) -> Option<(Listing, Vec<Found>)> {
        let mut items = vec![];
        for _ in 0..TRIES {
            let item = self.new_item();
            let text = self.text(item);
            let written = self.user.write(self.data, self.key, text).await;
            items.extend(written.ok().map(|_| Found::Own(item)));
        }
        sleep(self.wait()).await;
        let listing = self.read_again().await?;
        if items.is_empty() {
            return None;
        }
        Some((listing, items))
    }

    /// Reads a list until it has one of these values, and returns how long that took. `None`: none has appeared.
    async fn await_any(&mut self, items: &[Found]) -> Option<Duration> {
        let started_at = Instant::now();
        while started_at.elapsed() < CACHE_TIME {
            sleep(POLL_PAUSE * 5).await;
            if self.read_again().await?.found.iter().any(|found| items.contains(found)) {
                return Some(started_at.elapsed());
            }
        }
        None
    }
}

impl Http {
    fn trial<'a>(&self, data: &'a Data, key: Key) -> Trial<'a> {
        Trial {
            user: self.user_of(Arc::default(), false),
            data,
            key,
            next: 0,
            ready_wait: ReadyWait::default(),
        }
    }

    /// Writes to each key and reads it back.
    pub(super) async fn test_mapping(
        &self,
        ready_wait: ReadyWait,
        data: &Data,
    ) -> Result<(), Error> {
        let trial = |key| Trial { ready_wait, ..self.trial(data, key) };

        // A second attempt would find the first one's additions.
        if data.operations.may_have_existing_data && !data.is_unused.load(Ordering::Relaxed) {
            let require = |key| async move { trial(key).require_unused().await };
            stream::iter(0..self.keys)
                .map(Ok)
                .try_for_each_concurrent(CONCURRENCY, require)
                .await?;
            data.is_unused.store(true, Ordering::Relaxed);
        }
        self.steps.has_begun.store(true, Ordering::Relaxed);
        // All replicas must have the totals from which the trial and the load start.
        let is_counter = data.operations.model == Model::Counter;
        let settle = || sleep(data.operations.visible_within * u32::from(is_counter));
        settle().await;
        let mut first = trial(0);
        first.run().await?;
        let others = stream::iter(1..self.keys).map(Ok);
        let run = |key| async move { trial(key).run().await };
        others.try_for_each_concurrent(CONCURRENCY, run).await?;
        settle().await;
        if data.operations.model != Model::Queue && !data.operations.is_by_id {
            first.test_isolation().await?;
        }
        data.is_tested.store(true, Ordering::Relaxed);
        data.is_measuring.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the error if the service cuts its lists at a limit, or shows new values only later, also without a
    /// fault.
    ///
    /// A list that has lost values still grows, and one that is cut does not. A service that has stopped storing looks
    /// like one that returns its oldest values, so in that case the length must also look like a limit.
    pub(super) async fn find_limit(&self, data: &Data) -> Option<Error> {
        if !data.operations.has_lists() || data.has_pages.load(Ordering::Relaxed) {
            return None;
        }
        let lists: Vec<_> = stream::iter(0..self.keys)
            .map(|key| self.measure_list(data, key))
            .buffered(CONCURRENCY)
            .collect()
            .await;
        let short: Vec<_> = lists.into_iter().flatten().filter(|list| list.is_short).collect();
        let &MeasuredList { key, length, .. } = short.iter().max_by_key(|list| list.length)?;
        if length == 0 {
            return None;
        }

        // Add values to the longest of these lists. Their numbers differ from those of the trial before the load.
        let mut trial = Trial { next: u32::MAX / 2, ..self.trial(data, key) };
        let deadline = Instant::now() + CACHE_TIME;
        let (listing, items) = trial.extend().await?;
        let new_length = trial.length(&listing);
        let has_new_value = listing.found.iter().any(|found| items.contains(found));
        if !has_new_value && let Some(delay) = trial.await_any(&items).await {
            let is_late_without_fault = data.is_always_late.load(Ordering::Relaxed)
                || !self.service.has_had_fault.load(Ordering::Relaxed);
            if is_late_without_fault {
                let error = MappingError::AppearsLate(trial.wait() + delay);
                return Some(trial.read_error(error, None));
            }
            // The checks judge a delay that a fault has caused. The other lists may be as late.
            for list in &short {
                self.await_complete_list(data, list.key, deadline).await;
            }
            return None;
        }

        let keeps_newest = has_new_value && new_length <= length;
        let keeps_oldest = new_length == length && looks_like_limit(length, &short);
        if keeps_newest || keeps_oldest {
            return Some(trial.read_error(MappingError::CutList(length), None));
        }
        None
    }

    /// Reads the list of a key. `None`: it cannot be read, or has no acknowledged value.
    async fn measure_list(&self, data: &Data, key: Key) -> Option<MeasuredList> {
        self.trial(data, key).measure().await
    }

    /// Waits while a list lacks an acknowledged value, at most until the deadline.
    async fn await_complete_list(&self, data: &Data, key: Key, deadline: Instant) {
        while Instant::now() < deadline
            && self.measure_list(data, key).await.is_some_and(|list| list.is_short)
        {
            sleep(POLL_PAUSE * 5).await;
        }
    }
}

/// Whether all lists that lack values have this length, and no fault explains it. For a single list, it must also be a
/// round number.
fn looks_like_limit(length: usize, short: &[MeasuredList]) -> bool {
    if short.iter().all(|list| list.grew_until_fault) {
        return false;
    }
    let is_round = length.is_multiple_of(5) || length.is_power_of_two();
    short.iter().all(|list| list.length == length) && (short.len() > 1 || is_round)
}
