//! The result of measuring whether a part of a condition is in effect.

/// The result of one measurement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// A description with the measured values.
    pub text: String,
    /// Whether the result matches the request.
    pub is_confirmed: bool,
}

/// Creates a finding that matches the request.
pub fn confirmed(text: String) -> Finding {
    Finding { text, is_confirmed: true }
}

/// Creates a finding that does not match the request.
pub fn refuted(text: String) -> Finding {
    Finding { text, is_confirmed: false }
}
