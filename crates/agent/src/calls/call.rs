//! One HTTP request: its faults, and what is recorded of it.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::content::Content;
use super::ends::Context;
use super::rules::{Effect, Request, Table};
use firedrill_core::condition::Response;
use firedrill_record::history::Time;
use firedrill_record::history::calls::{Acceptance, Answer, DependencyCall};

/// How long a call may continue after the start of a fault that it has missed. After that, it is taken for a stream.
const STREAM_AGE: Duration = Duration::from_secs(1);

/// What is known of a call so far.
#[derive(Debug)]
pub(super) struct Notes {
    table: Arc<Table>,
    /// The dependencies for which it is recorded.
    names: Vec<String>,
    call: DependencyCall,
    content: Option<Content>,
}

impl Notes {
    /// The call, once for each dependency.
    pub fn calls(&self, now: Time) -> Vec<DependencyCall> {
        let record = |name: &String| {
            let mut call = self.call.clone();
            call.to.clone_from(name);
            call.ended = if call.answer == Answer::None { now } else { call.ended };
            let watch = self.table.watches.iter().find(|(watch, _)| watch.to.name == *name);
            if let Some(((watch, marks), content)) = watch.zip(self.content.as_ref()) {
                content.describe(&mut call, marks, &watch.mark, watch.key.as_ref());
                call.paths
                    .extend(watch.paths.iter().filter(|path| content.has_path(path)).cloned());
            }
            call
        };
        self.names.iter().map(record).collect()
    }
}

/// A call. It is recorded when it is dropped.
pub(super) struct Call<'c> {
    context: Context<'c>,
    /// The rules at its start.
    table: Arc<Table>,
    pub host: Option<String>,
    pub request: Request,
    pub effect: Effect,
    /// Its number in the log. `None`: it is not recorded.
    notes: Option<(u64, Arc<Mutex<Notes>>)>,
}

impl<'c> Call<'c> {
    /// Finds the faults of a request. Starts to record the call if a fault affects it or its dependency is watched.
    pub fn begin<'a>(
        context: Context<'c>,
        host: Option<String>,
        request: Request,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) -> Call<'c> {
        let interceptor = context.interceptor;
        let table = interceptor.table.borrow().clone();
        interceptor.note_host(context.address, host.as_deref());
        let mut names = table.dependencies(context.address, host.as_deref());
        let effect =
            Effect::of(table.faults_of(&names).filter(|(_, fault)| request.is_selected_by(fault)));
        let is_watched =
            |name: &&str| table.watches.iter().any(|(watch, _)| watch.to.name == *name);
        let content =
            if names.iter().any(is_watched) { Some(Content::new(&request, headers)) } else { None };
        // A call without faults is recorded only for the watched dependencies.
        if effect.rules.is_empty() {
            names.retain(is_watched);
        }
        let names: Vec<String> = names.into_iter().map(String::from).collect();
        if names.is_empty() {
            return Call { context, table, host, request, effect, notes: None };
        }

        let mut call = DependencyCall::default();
        call.at = interceptor.log.now();
        call.rules = effect.rules.clone();
        let notes = Arc::new(Mutex::new(Notes { table: table.clone(), names, call, content }));
        let number = interceptor.log.open(notes.clone());
        Call { context, table, host, request, effect, notes: Some((number, notes)) }
    }

    fn note(&self, change: impl FnOnce(&mut Notes)) {
        if let Some((_, notes)) = &self.notes {
            change(&mut notes.lock());
        }
    }

    /// Notes the next part of its body.
    pub fn add(&self, data: &[u8]) {
        self.note(|notes| notes.content.iter_mut().for_each(|content| content.add(data)));
    }

    pub fn note_forwarded(&self) {
        self.note(|notes| notes.call.acceptance = Acceptance::Unknown);
    }

    /// Notes that the dependency has not begun to process it.
    pub fn note_refused(&self) {
        self.note(|notes| notes.call.acceptance = Acceptance::No);
    }

    /// Notes the answer of the dependency.
    pub fn note_result(&self, answer: Answer) {
        let acceptance = if answer.is_success() { Acceptance::Yes } else { Acceptance::No };
        self.note(|notes| notes.call.acceptance = acceptance);
    }

    /// Notes the answer that the caller gets.
    pub fn note_answer(&self, Outcome { answer, retry_after }: Outcome) {
        let now = self.context.interceptor.log.now();
        self.note(|Notes { call, .. }| {
            (call.answer, call.retry_after, call.ended) = (answer, retry_after, now)
        });
    }

    async fn await_end_of(&self, rule: Option<u32>) {
        let has_ended = |table: &Arc<Table>| rule.is_none_or(|rule| !table.has_rule(rule));
        let _ = self.context.interceptor.table.subscribe().wait_for(has_ended).await.map(drop);
    }

    /// Waits until the fault of its action is healed.
    pub async fn await_heal(&self) {
        self.await_end_of(self.effect.rule).await;
    }

    /// Waits for its latency, at most until the heal.
    pub async fn delay(&self) {
        if let Some((latency, rule)) = self.effect.latency {
            let _ = timeout(latency, self.await_end_of(Some(rule))).await;
        }
    }

    /// Returns if it is a stream that a later fault matches. The caller must then reset it, so that its next request
    /// gets the fault.
    pub async fn await_later_fault(&self) {
        let mut changes = self.context.interceptor.table.subscribe();
        let mut known = self.table.clone();
        loop {
            let table = changes.borrow_and_update().clone();
            if !Arc::ptr_eq(&table, &known) {
                let names = table.dependencies(self.context.address, self.host.as_deref());
                let found = table
                    .faults_of(&names)
                    .find(|(id, fault)| !known.has_rule(*id) && self.request.is_selected_by(fault));
                if let Some((id, fault)) = found {
                    sleep(STREAM_AGE).await;
                    if changes.borrow().has_rule(*id) {
                        return self.context.interceptor.note_resets(&fault.to.name, 1);
                    }
                }
                known = table.clone();
            }
            if changes.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.notes.iter().for_each(|(number, _)| self.context.interceptor.log.close(*number));
    }
}

/// What the head of an answer says.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outcome {
    pub answer: Answer,
    retry_after: Option<Duration>,
}

impl Outcome {
    /// `header` returns the value of the header with this name in lower case.
    pub fn of<'a>(status: u16, header: impl Fn(&str) -> Option<&'a [u8]>) -> Outcome {
        let text = |name| std::str::from_utf8(header(name)?).ok().map(str::trim);
        let answer = match text("grpc-status").and_then(|code| code.parse().ok()) {
            Some(code) if status == 200 => Answer::Grpc(code),
            _ => Answer::Status(status),
        };
        let until =
            |date| httpdate::parse_http_date(date).ok()?.duration_since(SystemTime::now()).ok();
        let seconds = |text: &str| Duration::try_from_secs_f64(text.parse().ok()?).ok();
        let wait = text("retry-after").and_then(|text| seconds(text).or_else(|| until(text)));
        let pushback = text("grpc-retry-pushback-ms").and_then(|text| Some(seconds(text)? / 1_000));
        let retry_after = if answer.is_success() { None } else { wait.or(pushback) };
        Outcome { answer, retry_after }
    }

    pub fn of_response(response: &Response) -> Outcome {
        let headers = headers_of(response);
        let header = |name: &str| headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
        Outcome::of(response.status, |name| Some(header(name)?.1.as_bytes()))
    }
}

/// All headers of a fault's answer.
pub(super) fn headers_of(
    Response { grpc_status, headers, body, .. }: &Response,
) -> Vec<(String, String)> {
    let is_json = serde_json::from_str::<serde_json::Value>(body)
        .is_ok_and(|json| json.is_object() || json.is_array());
    let defaults = match grpc_status {
        Some(code) => vec![
            ("content-type", "application/grpc".into()),
            ("grpc-status", code.to_string()),
            ("grpc-message", "injected by firedrill".into()),
        ],
        None => vec![
            ("content-type", if is_json { "application/json" } else { "text/plain" }.into()),
            ("content-length", body.len().to_string()),
        ],
    };
    let is_unset =
        |(name, _): &(&str, String)| !headers.keys().any(|own| own.eq_ignore_ascii_case(name));
    let defaults = defaults.into_iter().filter(is_unset).map(|(name, value)| (name.into(), value));
    headers.clone().into_iter().chain(defaults).collect()
}
