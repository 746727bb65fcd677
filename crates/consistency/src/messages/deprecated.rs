//! Former names of public items, kept for compatibility.

use super::{Found, Messages, Report};

impl Report {
    /// The former name of [`Report::describe`].
    #[deprecated(note = "renamed to `describe`")]
    pub fn words(&self, history: &Messages) -> String {
        self.describe(history)
    }
}

impl Found {
    /// The former name of [`Found::describe`].
    #[deprecated(note = "renamed to `describe`")]
    pub fn words(&self, history: &Messages) -> Vec<String> {
        self.describe(history)
    }
}
