//! The result of measuring whether a part of a condition is in effect.

/// The result of one measurement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// A description with the measured values.
    pub text: String,
    /// Whether the result matches the request.
    pub as_asked: bool,
}

/// Creates a finding that matches the request.
pub fn right(text: String) -> Finding {
    Finding { text, as_asked: true }
}

/// Creates a finding that does not match the request.
pub fn wrong(text: String) -> Finding {
    Finding { text, as_asked: false }
}
