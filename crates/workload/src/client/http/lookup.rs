//! Reads one write back by its id.
//!
//! In the record, each such write is the only element of a set whose key is that element. So a lookup is a read of a
//! whole set, and all checks of sets apply. Its reply is empty if the id is not found. If the id has another value, the
//! reply has that element with a minus, or 0 for a value that is none of the load.

use std::sync::atomic::Ordering;

use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::User;
use super::answer::{Answer, Capture, Selector};
use super::connection::RequestError;
use super::operations::{Data, Listing};
use super::values::{Found, Item};
use crate::error::{AnswerError, Error, HttpError};
use firedrill_record::history::{Key, Reply};

/// How the errors of GraphQL servers say that an id is unknown, in lower case.
const NOT_FOUND: [&str; 4] =
    ["not found", "not_found", "notfound", "matching query does not exist"];

impl Data {
    /// What later requests need of a captured value: a whole URL if they request it, or else the id at the end of a
    /// `Location`.
    pub(super) fn reference(&self, capture: &Capture, value: Value, answer: &Answer) -> Value {
        if !self.operations.is_by_id {
            return value;
        }
        let Some(url) = value.as_str().and_then(|url| answer.url.join(url).ok()) else {
            return value;
        };
        let mut later = self.operations.undo.iter().chain([&self.operations.read]);
        if later.any(|operation| operation.captured_url.as_ref() == Some(&capture.name)) {
            return url.as_str().into();
        }
        if !capture.selector.is_location() {
            return value;
        }
        let id = url.path().rsplit('/').find(|segment| !segment.is_empty());
        id.map_or(value, |id| percent_decode_str(id).decode_utf8_lossy().into())
    }
}

fn reports_unknown_id(failure: &RequestError) -> bool {
    let is_reported = matches!(
        failure.error.without_context(),
        Error::Http(HttpError::Answer(AnswerError::Reported))
    );
    if !is_reported {
        return false;
    }
    failure.answer.as_ref().is_some_and(|answer| {
        let text = String::from_utf8_lossy(&answer.body).to_lowercase();
        NOT_FOUND.iter().any(|words| text.contains(words))
    })
}

/// Whether the answer is a success without the value, as that about a job which has not run yet.
fn lacks_value(failure: &RequestError) -> bool {
    matches!(
        failure.error.without_context(),
        Error::Http(HttpError::Answer(AnswerError::NoMatch { .. }))
    )
}

impl User {
    /// Looks up the item that was written under this ID.
    pub(super) async fn look_up(
        &mut self,
        data: &Data,
        key: Key,
        id: i64,
        item: Item,
    ) -> Result<Listing, RequestError> {
        let read = &data.operations.read;
        let arguments = vec![("value", data.values.text(key, item).into())];
        let answer = self.request_about(data, read, key, id, arguments).await;
        let (values, answer) = match answer.and_then(|answer| read.result(answer, Selector::all)) {
            Err(failure) if reports_unknown_id(&failure) => return Ok(Listing::default()),
            Err(failure) if lacks_value(&failure) && !data.operations.visible_within.is_zero() => {
                let answer = failure.answer.map(|answer| *answer);
                return Ok(Listing { answer, ..Listing::default() });
            }
            result => result?,
        };
        let values = values.unwrap_or_default();
        let learns = !data.is_tested.load(Ordering::Relaxed);
        let found =
            values.iter().filter_map(|value| data.values.find(value.as_str()?, key, learns));
        Ok(Listing {
            found: found.collect(),
            count: values.len(),
            answer: Some(answer),
            has_foreign: false,
        })
    }

    /// Reads the set with this key.
    pub(super) async fn look_up_element(
        &mut self,
        data: &Data,
        key: Key,
    ) -> Result<Reply, RequestError> {
        let element = i64::from(key);
        let item = Item::Number(key.into());
        if !data.written.0.lock().contains_key(&element) {
            return Err(RequestError::unsent(HttpError::NotCaptured));
        }
        let Listing { found, count, .. } =
            self.look_up(data, data.request_key(key), element, item).await?;
        Ok(Reply::Values(match found[..] {
            _ if found.contains(&Found::Own(item)) => vec![element],
            // Several values are the matches of a search.
            _ if count != 1 => vec![],
            [other] => vec![-other.number().abs()],
            _ => vec![0],
        }))
    }
}
