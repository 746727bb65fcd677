//! The sentences about operations that contradict each other.

use firedrill_text::shorten;

use super::{Cause, Contradiction, LogViolation, OutOfBounds, SetViolation};

/// How many characters of a text a sentence quotes.
const QUOTED: usize = 40;

/// Names a value.
type Name<'a> = &'a dyn Fn(i64) -> String;

impl Contradiction {
    /// Says why the operations cannot all have happened. `is_misreported`: the value that was found had been
    /// written, but the write was reported as failed.
    pub fn describe(&self, name: Name, is_misreported: bool) -> String {
        match self {
            Contradiction::Log(LogViolation::Invented { .. } | LogViolation::Beyond { .. })
                if is_misreported =>
            {
                "the append of a value that it found was reported as failed".into()
            }
            Contradiction::Set(SetViolation::Invented { element, .. }) if is_misreported => {
                format!("the only addition of {} was reported as failed", name(*element))
            }
            Contradiction::Counter(out_of_bounds) => counter(out_of_bounds),
            Contradiction::Log(violation) => log(violation, name),
            Contradiction::Set(violation) => set(violation, name),
            Contradiction::Text(violation) => text(&violation.cause),
        }
    }
}

fn counter(OutOfBounds { found, least, most, earlier, .. }: &OutOfBounds) -> String {
    match (earlier, found < least) {
        (Some(_), _) => {
            "the first had returned before the other was called, and nothing is ever taken away"
                .into()
        }
        (None, true) => {
            format!("it held {least} at least: that amount had been added before the call")
        }
        (None, false) => format!("it held {most} at most: no more was added before the return"),
    }
}

fn log(violation: &LogViolation, name: Name) -> String {
    match violation {
        LogViolation::Invented { value, .. } => format!("no client had appended {}", name(*value)),
        LogViolation::Beyond { place, .. } => {
            format!("it reports offset {place}, but fewer messages were ever appended")
        }
        LogViolation::Differ { place, .. } => {
            format!("they report different values at offset {place}")
        }
        LogViolation::Twice { value, .. } => {
            format!("they report {} at different offsets", name(*value))
        }
        LogViolation::Shrunk { .. } => {
            "the first had returned before the other was called, which found the log shorter".into()
        }
        LogViolation::Missing { place, .. } => {
            format!("there is a value at offset {place}, but no append can have written it")
        }
        LogViolation::Lost { .. } => {
            "the first had returned before the other was called, which lacks it".into()
        }
    }
}

fn set(violation: &SetViolation, name: Name) -> String {
    match violation {
        SetViolation::Invented { element, .. } => format!("no client had added {}", name(*element)),
        SetViolation::Lost { element, .. } => {
            let why = "the first had returned before the other was called, which lacks";
            format!("{why} {}", name(*element))
        }
        SetViolation::Forked { .. } => {
            "each lacks something that the other one holds, and nothing is ever taken away".into()
        }
    }
}

fn text(cause: &Cause) -> String {
    let quote = |text: &str| format!("{:?}", shorten::text(text, QUOTED));
    match cause {
        Cause::Invented(rest) => format!("no write can have added {} to this text", quote(rest)),
        Cause::Twice(value) => format!("it shows the same append of {} twice", quote(value)),
        Cause::DifferentBefore(value) => {
            format!("they have different texts before the same append of {}", quote(value))
        }
        Cause::DifferentAfter(one, other) => {
            format!("after the same text, one has {} and the other {}", quote(one), quote(other))
        }
        Cause::Untimely(value) => {
            format!("no write of {} can have been in this text at that time", quote(value))
        }
        Cause::Stale => {
            "the first had returned before the second was called, which found an older text".into()
        }
        Cause::Reversed => {
            "the first had returned before the second was called, but the third has them swapped"
                .into()
        }
        Cause::Lost(value) => {
            format!("{} was appended, but is not among the values of a later read", quote(value))
        }
        Cause::Overlap(value) => {
            format!("{} was put, but an older text was read or extended afterwards", quote(value))
        }
    }
}
