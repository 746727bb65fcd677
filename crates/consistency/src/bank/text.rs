//! The sentences about banks.

use super::Violation;
use crate::describe;
use firedrill_record::history::{Operation, Record};

pub const NO_READ: &str = "the balances were never read";

pub const FIRST_VIOLATION: &str = "the first wrong reading:";

pub const CONCURRENT_TRANSFERS: &str = "transfers in flight meanwhile:";

/// Says that all readings have the expected total.
pub fn all_total(readings: usize, total: i128) -> String {
    format!("{} of the balances all total {total}", describe::count(readings, "reading"))
}

/// Describes the first wrong reading. `counts`: the numbers of wrong readings and of all.
pub fn summary(
    record: &Record,
    violation: &Violation,
    reading: &Operation,
    counts: [usize; 2],
) -> String {
    let what = match violation {
        Violation::Accounts(found, [from, to]) => {
            format!("{} found, expected a{from} to a{to}", describe::count(*found, "account"))
        }
        Violation::Total(sum, total) => {
            let what = if sum < total { "missing" } else { "made from nothing" };
            format!("total {sum}, expected {total}: {} {what}", (sum - total).abs())
        }
        Violation::Overdrawn(account, balance) => {
            format!("account a{account} is overdrawn: {balance}")
        }
    };
    // An imported history has no faults.
    let place = (!record.faults.is_empty()).then(|| describe::place(record, reading.invoked));
    let place = place.map_or(String::new(), |place| format!(", {place}"));
    let [invalid, all] = counts;
    let all = describe::count(all, "reading");
    format!(
        "{what}, read at {}{place} ({invalid} of {all} wrong)",
        record.clock().at(reading.invoked)
    )
}
