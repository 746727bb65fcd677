//! What a client really sent and received for one operation. The history has only the operation's numbers.
//!
//! The engine runs each operation inside [`capture`]. The layers of a client add what they know with [`note`], which
//! does nothing in other tasks, such as those of subscribers.

use std::cell::RefCell;

use serde::{Deserialize, Serialize};

use crate::secret::scrub;
use crate::transcript::mask;
use firedrill_text::shorten;

/// How many bytes of a body are searched for secrets before its start is kept.
const SEARCHED: usize = 2048;
/// How many characters of a request or an answer are kept.
const KEPT: usize = 240;

tokio::task_local! {
    static CURRENT: RefCell<Exchange>;
}

/// The texts of an operation. Each is empty if the client has none. Of several requests, it has the last one.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exchange {
    /// The value that it writes, if that is a text which no other operation has.
    pub value: String,
    /// The start of the request.
    pub request: String,
    /// The start of the answer.
    pub answer: String,
    /// The ID of its trace.
    pub trace: String,
}

impl Exchange {
    /// Also hides what only looks like a secret, and makes each text one line. That is too slow for each operation.
    #[must_use]
    pub fn masked(&self) -> Exchange {
        let clean = |text: &str| mask(text).split_whitespace().collect::<Vec<_>>().join(" ");
        Exchange { request: clean(&self.request), answer: clean(&self.answer), ..self.clone() }
    }
}

/// Does not print the texts, which may contain secrets.
impl std::fmt::Debug for Exchange {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("Exchange")
    }
}

/// Runs an operation, and returns what its client has noted.
pub async fn capture<T>(operation: impl Future<Output = T>) -> (T, Exchange) {
    let run = async {
        let result = operation.await;
        (result, CURRENT.with(RefCell::take))
    };
    CURRENT.scope(RefCell::default(), run).await
}

/// Changes the exchange of the current operation. `None`: this task runs none.
pub fn note<T>(change: impl FnOnce(&mut Exchange) -> T) -> Option<T> {
    CURRENT.try_with(|current| change(&mut current.borrow_mut())).ok()
}

/// Notes the value that the current operation writes, and returns it.
pub fn note_value(value: String) -> String {
    note(|exchange| exchange.value.clone_from(&value));
    value
}

/// The part of a request or an answer that is kept. `redact` removes the secrets that only the client knows.
pub fn excerpt(head: &str, body: &[u8], redact: impl FnOnce(&str) -> String) -> String {
    let body = String::from_utf8_lossy(&body[..body.len().min(SEARCHED)]);
    // The secrets go first, because a part of one would not be recognized after the cut.
    let redacted = redact(&format!("{head} {body}"));
    shorten::text(scrub(&redacted).trim(), KEPT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_operation_has_an_exchange() {
        assert_eq!(note(|_| ()), None);
        let (_, exchange) = capture(async { note_value("a".into()) }).await;
        assert_eq!(exchange.value, "a");
    }

    #[test]
    fn secrets_are_removed_before_the_cut() {
        crate::secret::remember("a-long-known-secret");
        let body = format!("{{\n \"token\": \"abc\", {}a-long-known-secret", " ".repeat(KEPT - 36));
        let answer = excerpt("status 200", body.as_bytes(), str::to_string);
        let answer = Exchange { answer, ..Exchange::default() }.masked().answer;
        assert!(answer.starts_with(r#"status 200 { "token": "<redacted>", <red"#), "{answer}");
    }
}
