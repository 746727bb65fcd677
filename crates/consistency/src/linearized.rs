//! The finding for objects that are all linearizable.

mod text;

use super::{Code, Finding};

/// Objects whose operations have an order that explains their results.
pub struct Linearized<'a> {
    /// The number of operations.
    pub operations: usize,
    /// The number of objects.
    pub objects: usize,
    /// The kind of the objects, such as `queue`.
    pub kind: &'a str,
    /// The name of the first object without a proof, if it has one, and the reason.
    pub unproven: Option<(Option<String>, &'static str)>,
    /// Whether a proof was requested.
    pub is_proven: bool,
}

impl Linearized<'_> {
    /// Returns the finding: a pass, unless a requested proof is missing.
    pub fn finding(self) -> Finding {
        let code = if self.unproven.is_some() { Code::Unproven } else { Code::Ok };
        let finding = Finding::new(code, text::summary(&self));
        Finding { object: self.unproven.and_then(|(object, _)| object), ..finding }
    }
}
