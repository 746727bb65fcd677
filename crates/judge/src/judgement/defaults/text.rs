//! The sentences about default checks.

pub const NO_FAULT: &str = "the drill had no fault";

pub const IS_DEFAULT: &str = "; this is a default check";

pub fn removal(check: &str) -> String {
    format!("if the system is meant to do so, add to `checks`: {check}: null")
}
