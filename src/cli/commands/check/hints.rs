//! The sentences that `firedrill check --model` adds to findings, because they concern its options.

pub const NO_MODEL: &str = "no consistency model was requested";

pub const NO_SUCCESS: &str = "no operation succeeded";

pub const OLDER_VALUE: &str =
    "if registers had such a value before the history began, give it with `--initial`";

/// Says with which initial value the history is linearizable.
pub fn initial_value(value: i64) -> String {
    format!("it is linearizable if registers initially hold {value}: add `--initial {value}`")
}
