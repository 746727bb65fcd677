//! The errors of the `http` client.

use std::net::SocketAddr;
use std::time::Duration;

use super::Error;
use firedrill_record::history::Key;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Span;

/// An error that only the `http` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum HttpError {
    #[error("node {node} has no port `{port}`")]
    MissingPort { node: NodeId, port: String },
    #[error("no request to send")]
    NoRequests,
    #[error("the URL is unknown")]
    UnknownUrl,
    #[error("invalid URL: {0}")]
    InvalidUrl(String),
    #[error("no member of {0} has an address; does the group have a `port`?")]
    NoMemberAddress(String),
    #[error("no ready endpoint")]
    NoReadyEndpoint,
    #[error("status {0}")]
    Status(u16),
    #[error("no {} in the answer", quote(.0))]
    MissingText(String),
    #[error("refused: {0}")]
    Refused(String),
    #[error("redirect to the login")]
    RedirectToLogin,
    #[error("redirect to {0}, unlike before the first fault")]
    UnusualRedirect(String),
    #[error(
        "redirect to {0}, which has the name in the header `Host` and may be another system; use \
         its scheme in `url`"
    )]
    RedirectToHost(String),
    #[error("more than {0} redirects")]
    TooManyRedirects(usize),
    #[error(
        "redirect to {0}, which is neither an address nor a published port of a node, so firedrill \
         sends nothing to it"
    )]
    RedirectLeavesNodes(SocketAddr),
    #[error("{error}; after a redirect ({status}) to {location}")]
    AfterRedirect { status: u16, location: String, error: Box<Error> },
    #[error(
        "the load gets only redirects, such as status {status} to {location}, which do not show \
         that the service works; send the requests to the port and the path that serve them, or \
         expect the redirect with `status: {status}`"
    )]
    OnlyRedirects { status: u16, location: String },
    #[error(
        "the load gets only refused logins (status {0}), which do not show that the service \
         works; identify the client with `headers` or `login`, or expect the refusal with \
         `status: {0}`"
    )]
    OnlyRefusals(u16),
    #[error("{request}: {error}")]
    InRequest { request: String, error: Box<Error> },
    /// At a backend that is not a node.
    #[error("{error}; at {guest}")]
    AtGuest { guest: String, error: Box<Error> },
    #[error("{0}; `headers` or `login` identifies the client")]
    Unauthorized(Box<Error>),
    #[error(
        "{error}; the server answers, so the path `{}` seems to be wrong; write one that it serves \
         in the client's `requests`",
        if .path.is_empty() { "/" } else { .path }
    )]
    WrongPath { path: String, error: Box<Error> },
    #[error("{error}; clients connect directly, and not through the proxy in {variable}")]
    ProxyIgnored { variable: &'static str, error: Box<Error> },
    #[error(transparent)]
    Answer(AnswerError),
    #[error(transparent)]
    Mapping(Box<MappingError>),
    #[error("not sent, because a value for it was never captured")]
    NotCaptured,
    #[error("{0}; it is not repeated, because it may have had its effect: raise `timeout`")]
    NotRepeated(Box<Error>),
    #[error("cannot capture `{0}`: {1}")]
    Capture(String, AnswerError),
    /// `place`: the request in the scenario. `answer`: its status and the start of its body.
    #[error("`{place}`: {error}{}", excerpt(.answer.as_ref()))]
    InMapping { place: String, error: Box<Error>, answer: Option<(u16, String)> },
}

/// An answer that does not have the expected form. The texts are selectors, such as `$.id`.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AnswerError {
    #[error("the answer has more than {} MiB", .0 >> 20)]
    TooLong(usize),
    #[error("invalid gzip in the answer: {0}")]
    InvalidGzip(String),
    #[error("the answer is not JSON")]
    NotJson,
    #[error("the answer reports an error")]
    Reported,
    #[error("`{selector}` matches nothing{hint}")]
    NoMatch { selector: String, hint: String },
    #[error("`{0}` matches several values, expected one")]
    SeveralMatches(String),
    #[error("`{selector}` is not {expected}")]
    WrongType { selector: String, expected: &'static str },
    #[error("`{0}` is not a URL; for a token, write `next: {{token: {0}, query: NAME}}`")]
    NextIsNoUrl(String),
    #[error("the next page was not found")]
    PageGone,
    #[error("status 404, although the key was there before the fault")]
    KeyGone,
    #[error(
        "a later page has the status {0}; if that means the end of the list, set `not_found: {0}`"
    )]
    PageRefused(u16),
    #[error("`next` leads to a page that was already read")]
    PageLoop,
    #[error("the list has more than {pages} pages or {} MiB", .bytes >> 20)]
    TooManyPages { pages: usize, bytes: usize },
}

/// Requests that succeed, but do not do what their operations must.
#[derive(Debug, Clone, thiserror::Error)]
pub enum MappingError {
    #[error(
        "wrong mapping: `lookup` returns a value that was never written; read a field that the \
         service has stored, and not one that repeats the request"
    )]
    FindsUnwritten,
    #[error(
        "wrong mapping: after a second write, `lookup` no longer returns the first; each `insert` \
         must create an object with its own id"
    )]
    SharedId,
    #[error("wrong mapping: `{selector}` does not select the written value, which is at `{path}`")]
    WrongPath { selector: String, path: String },
    #[error(
        "wrong mapping: `{write}` wrote \"{value}\", but it was not read back within {}, nor were \
         the values before it; `{}` matches {count} other values; check both requests{} and \
         `visible_within`",
        Span(*.wait),
        .selector.as_deref().unwrap_or_default(),
        if *.is_list && *.count > 0 { ", `next`" } else { "" }
    )]
    NotReadBack {
        write: String,
        value: String,
        wait: Duration,
        selector: Option<String>,
        count: usize,
        is_list: bool,
    },
    #[error(
        "wrong mapping: `add` added {amount} to a total of {before}, but the total is {total}; \
         check both requests and `visible_within`"
    )]
    NotAdded { amount: i64, before: i64, total: i64 },
    #[error(
        "wrong mapping: a value of key {0} was read from key {1}; each key needs its own object"
    )]
    SharedKeys(Key, Key),
    #[error(
        "wrong mapping: the total of key 0 grew without an addition to it; each key needs a \
         counter that nothing else adds to, and stale reads need `visible_within`"
    )]
    SharedCounter,
    #[error(
        "wrong mapping: took {0} elements, but not the one that was written; check `value`, that \
         the request removes the element, and that the queue is only for this drill"
    )]
    QueueOfOthers(usize),
    #[error(
        "took an element that no drill has enqueued, and takes no further one; use a queue that \
         only this drill has, or allow that with `change_existing_data: true` in the workload"
    )]
    ForeignElement,
    #[error(
        "key {0} already has data, which the drill would change; put {{run}} into the key's name, \
         or allow that with `change_existing_data: true` in the workload"
    )]
    ExistingData(firedrill_record::history::Key),
    #[error(
        "key {key} has no {selector}, but other data, which the drill would change; correct the \
         path, put {{run}} into the key's name, or add `change_existing_data: true` to the workload"
    )]
    OtherData { key: firedrill_record::history::Key, selector: String },
    #[error("wrong mapping: the request returns an element, but does not remove it")]
    NotRemoved,
    #[error("wrong mapping: `dequeue` took several elements at once; ask for only one")]
    SeveralElements,
    #[error(
        "wrong mapping: the newest message comes first; ask for the oldest first, or use `set`"
    )]
    NewestFirst,
    #[error(
        "wrong mapping: it reported {} although the register had {} value; check `{{from}}`, \
         `mismatch` and `swapped`",
        if *.expected { "a mismatch" } else { "success" },
        if *.expected { "the expected" } else { "another" }
    )]
    WrongComparison { expected: bool },
    #[error("wrong mapping: it reported success, but `read` does not return the new value")]
    NotSet,
    #[error(
        "wrong mapping: the message with the id {offset} is {}; check `offset`, and use `{{from}}` \
         if the service includes that id, or `{{after}}` if it does not",
        if *.is_early { "also in a read from the next id" } else { "not in a read from that id" }
    )]
    WrongStart { offset: u64, is_early: bool },
    #[error(
        "the service seems to cut its list at {0} values, because further writes do not make it \
         longer, so reads do not show what is lost; add or correct `next`, or raise the limit in \
         the request; if a cache hides new values for over 30s, set `visible_within`"
    )]
    CutList(usize),
    #[error(
        "written values appear only later, after up to {}s, as behind a cache; if users may see \
         such stale answers, set `visible_within` to the longest delay",
        .0.as_secs() + 1
    )]
    AppearsLate(Duration),
    #[error("wrong mapping: a text that `publish` has sent to channel 0 is not in the answer")]
    NotInHistory,
}

impl From<AnswerError> for Error {
    fn from(error: AnswerError) -> Error {
        HttpError::Answer(error).into()
    }
}

impl From<MappingError> for Error {
    fn from(error: MappingError) -> Error {
        HttpError::Mapping(error.into()).into()
    }
}

fn excerpt(answer: Option<&(u16, String)>) -> String {
    match answer {
        None => String::new(),
        Some((status, body)) if body.is_empty() => format!("; the answer ({status}) is empty"),
        Some((status, body)) => format!("; the answer ({status}) begins with: {body}"),
    }
}

/// Puts a text in quotes, unless it already is.
fn quote(text: &str) -> String {
    if text.len() > 1 && text.starts_with('"') && text.ends_with('"') {
        text.into()
    } else {
        format!("\"{text}\"")
    }
}
