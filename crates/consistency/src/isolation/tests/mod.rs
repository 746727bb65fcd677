//! Checks histories with known verdicts, and compares small ones with a search of every order.

mod exact;
mod known;
mod levels;
mod long_fork;
pub(crate) mod named;
mod oracle;
mod registers;
mod serial;
mod snapshot;
