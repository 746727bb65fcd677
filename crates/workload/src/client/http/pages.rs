//! Reads the pages of a list.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::User;
use super::answer::Answer;
use super::connection::RequestError;
use super::next_page::{NextPage, Page};
use super::operations::{Pages, Query, SLOW_REQUEST_LIMIT};
use crate::error::AnswerError;

/// The limits of one read.
const MAX_PAGES: usize = 10_000;
const MAX_BYTES: usize = 256 << 20;
/// How long and how often a read outside the load waits after the status 429.
const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(1);
const PAUSES_MAX: u32 = 30;

/// A page that has been read.
struct Part {
    page: Option<Page>,
    values: Vec<Value>,
    /// The number of its items, including those without a value.
    length: usize,
}

impl User {
    /// Reads one page. Also returns whether the page exists.
    async fn read_page(
        &mut self,
        query: Query<'_>,
        page: Option<Page>,
    ) -> Result<(Part, bool, Answer), RequestError> {
        let service = Arc::clone(&self.service);
        let Query { read, key, arguments, is_list, limit } = query;
        let answer = self
            .send(&read.request, service.placeholders_with(key, arguments), page.as_ref(), limit)
            .await?;
        let (values, answer) = read.result(answer, |selector, answer| {
            if is_list {
                selector.all(answer)
            } else {
                selector.optional(answer).map(Vec::from_iter)
            }
        })?;
        let Some(values) = values else {
            return Ok((Part { page, values: vec![], length: 0 }, false, answer));
        };
        let items = read.result.as_ref().and_then(|selector| selector.list_length(&answer));
        let length = items.unwrap_or(values.len());
        Ok((Part { page, values, length }, true, answer))
    }

    /// Reads all pages.
    pub(super) async fn read_pages(&mut self, query: Query<'_>) -> Result<Pages, RequestError> {
        let mut parts = Vec::<Part>::new();
        let mut first = None;
        let mut page = None;
        let mut visited = HashSet::new();
        let mut bytes = 0;
        let mut pauses = 0..PAUSES_MAX;
        let answer = loop {
            let is_counted = matches!(page, Some(Page::Count(..)));
            let (part, exists, answer) = match self.read_page(query, page.clone()).await {
                // A new attempt would begin at the first page, and meet the limit again.
                Err(failure)
                    if failure.status() == Some(429)
                        && page.is_some()
                        && query.limit >= SLOW_REQUEST_LIMIT
                        && pauses.next().is_some() =>
                {
                    tokio::time::sleep(RATE_LIMIT_PAUSE).await;
                    continue;
                }
                Err(RequestError { answer: Some(answer), .. })
                    if is_counted && matches!(answer.status, 400 | 416 | 422) =>
                {
                    let error = AnswerError::PageRefused(answer.status);
                    return Err(query.read.malformed(*answer, error));
                }
                result => result?,
            };
            bytes += answer.body.len();
            // Page 1 is the first one again, unless the service counts from 0. A later one that repeats is the last.
            let is_repeated = matches!(part.page, Some(Page::Count(..)))
                && parts
                    .pop_if(|last| {
                        !last.values.is_empty() && last.values.first() == part.values.first()
                    })
                    .is_some();
            let next = match (&query.read.next, &part.page) {
                (Some(NextPage::Number(name) | NextPage::Offset(name)), page) => {
                    let is_number = matches!(query.read.next, Some(NextPage::Number(_)));
                    let count = if let Some(Page::Count(_, count)) = page { *count } else { 0 };
                    let is_last = part.length == 0 || is_repeated && !(is_number && count == 1);
                    let step = if is_number { 1 } else { part.length as u64 };
                    Ok((!is_last).then(|| Page::Count(name.clone(), count + step)))
                }
                (Some(next), _) if exists => next.after(&answer),
                (_, Some(_)) if !exists && answer.status != 204 => Err(AnswerError::PageGone),
                _ => Ok(None),
            };
            let next = next.and_then(|next| match next {
                // Some services end a list with an empty page that leads to itself.
                Some(next) if part.values.is_empty() && part.page.as_ref() == Some(&next) => {
                    Ok(None)
                }
                Some(next) if !visited.insert(next.clone()) => Err(AnswerError::PageLoop),
                Some(_) if visited.len() >= MAX_PAGES || bytes > MAX_BYTES => {
                    Err(AnswerError::TooManyPages { pages: MAX_PAGES, bytes: MAX_BYTES })
                }
                next => Ok(next),
            });
            parts.push(part);
            match next {
                Err(error) => return Err(query.read.malformed(answer, error)),
                Ok(None) => break first.unwrap_or(answer),
                Ok(next) => (page, first) = (next, first.or(Some(answer))),
            }
        };
        if matches!(query.read.next, Some(NextPage::Number(_))) {
            self.complete_pages(query, &mut parts).await?;
        }
        Ok(Pages { values: parts.into_iter().map(|part| part.values).collect(), answer })
    }

    /// Reads the numbered pages again that may have been the last one, and have filled up before the next was read.
    async fn complete_pages(
        &mut self,
        query: Query<'_>,
        parts: &mut Vec<Part>,
    ) -> Result<(), RequestError> {
        parts.retain(|part| part.length > 0);
        let longest = parts.iter().map(|part| part.length).max();
        let is_size_known = parts.iter().filter(|part| Some(part.length) == longest).count() > 1;
        for part in parts.iter_mut().rev().skip(1) {
            if !is_size_known || Some(part.length) < longest {
                *part = self.read_page(query, part.page.take()).await?.0;
            }
        }
        Ok(())
    }
}
