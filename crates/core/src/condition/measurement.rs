//! The result of measuring whether a part of a condition is in effect.

/// The result of one measurement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Measurement {
    /// A description with the measured values.
    pub text: String,
    /// Whether the result matches the request.
    pub is_confirmed: bool,
}

/// Creates a measurement that matches the request.
pub fn confirmed(text: String) -> Measurement {
    Measurement { text, is_confirmed: true }
}

/// Creates a measurement that does not match the request.
pub fn refuted(text: String) -> Measurement {
    Measurement { text, is_confirmed: false }
}
