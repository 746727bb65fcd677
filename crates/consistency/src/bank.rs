//! Banks: the total of all accounts never changes and no account is overdrawn (Jepsen's `bank` workload).
//!
//! The workload opens one account for each key, each with the same balance. The expected total follows from that,
//! because the first reading may itself be wrong. Only for imported histories, where the opening balances are
//! unknown, the first reading is the reference. Snapshot isolation is enough to pass; `list-append` detects stale
//! readings.

mod text;

use std::collections::BTreeMap;

use super::operations::{client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, describe};
use firedrill_record::history::{Call, Key, OPENING_BALANCE, Operation, Record, Reply};

/// Checks that each reading finds all accounts and the expected total.
#[derive(Debug, Default)]
pub struct Bank {
    /// The expected total of all accounts.
    pub total: Total,
    /// Whether a negative balance is allowed.
    pub overdrafts: bool,
}

/// The expected total of all accounts of a bank.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Total {
    /// One account for each key of the workload, each opened with [`OPENING_BALANCE`].
    #[default]
    OfWorkload,
    /// The total and the accounts of the first reading.
    OfFirst,
    /// This total, in the accounts of the first reading.
    Known(i64),
}

/// The balance of each account in a reading.
type Balances = BTreeMap<Key, i64>;

/// The error in a reading.
enum Violation {
    /// It has this many accounts; the first and the last expected one.
    Accounts(usize, [Key; 2]),
    /// The total, and the expected one.
    Total(i128, i128),
    /// An account with a negative balance.
    Overdrawn(Key, i64),
}

/// The accounts that each reading must have.
enum Accounts {
    /// This many, numbered from 0.
    Numbered(Key),
    /// These, in ascending order.
    Listed(Vec<Key>),
}

impl Accounts {
    /// Whether a reading has exactly these accounts.
    fn are_those_of(&self, balances: &Balances) -> bool {
        match self {
            Accounts::Numbered(count) => balances.keys().copied().eq(0..*count),
            Accounts::Listed(keys) => balances.keys().eq(keys),
        }
    }

    fn first_and_last(&self) -> [Key; 2] {
        match self {
            Accounts::Numbered(count) => [0, count.saturating_sub(1)],
            Accounts::Listed(keys) => {
                [keys.first(), keys.last()].map(|key| key.copied().unwrap_or_default())
            }
        }
    }
}

impl Check for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn check(&self, record: &Record) -> Finding {
        let reads = readings(record);
        let Some(&(_, first)) = reads.first() else {
            return Finding::new(Code::NoReads, text::NO_READ);
        };
        let keys = record.header.workload.keys;
        let accounts = match self.total {
            Total::OfWorkload => Accounts::Numbered(keys),
            Total::OfFirst | Total::Known(_) => Accounts::Listed(first.keys().copied().collect()),
        };
        let total = match self.total {
            Total::OfWorkload => i128::from(keys) * i128::from(OPENING_BALANCE),
            Total::OfFirst => sum_of(first),
            Total::Known(total) => i128::from(total),
        };
        let mut violations: Vec<(Violation, &Operation)> = vec![];
        for &(read, balances) in &reads {
            if let Some(violation) = self.find_violation(balances, &accounts, total) {
                violations.push((violation, read));
            }
        }
        let finding = match violations.first() {
            None => Finding::pass(text::all_total(reads.len(), total)),
            Some((violation, read)) => {
                let counts = [violations.len(), reads.len()];
                violation.to_finding(record, read, text::summary(record, violation, read, counts))
            }
        };
        finding.with_figure("wrong_readings", violations.len() as f64)
    }
}

impl Bank {
    /// Returns the first error in a reading that must have these accounts and this total.
    fn find_violation(
        &self,
        balances: &Balances,
        accounts: &Accounts,
        total: i128,
    ) -> Option<Violation> {
        if !accounts.are_those_of(balances) {
            return Some(Violation::Accounts(balances.len(), accounts.first_and_last()));
        }
        let sum = sum_of(balances);
        if sum != total {
            return Some(Violation::Total(sum, total));
        }
        if self.overdrafts {
            return None;
        }
        let (account, balance) = balances.iter().find(|(_, balance)| **balance < 0)?;
        Some(Violation::Overdrawn(*account, *balance))
    }
}

impl Violation {
    fn code(&self) -> Code {
        match self {
            Violation::Accounts(..) => Code::AccountMissing,
            Violation::Total(..) => Code::WrongTotal,
            Violation::Overdrawn(..) => Code::Overdrawn,
        }
    }

    /// Reports this error in `read`, with the transfers that overlap it.
    fn to_finding(&self, record: &Record, read: &Operation, summary: String) -> Finding {
        let finding = Finding::new(self.code(), summary)
            .during(describe::during(record, read))
            .with_evidence([text::FIRST_VIOLATION.to_string()])
            .with_operations(record, [read]);
        let finding = match self {
            Violation::Accounts(..) => finding,
            Violation::Total(sum, total) => finding
                .with_figure("total", *sum as f64)
                .with_figure("expected_total", *total as f64),
            Violation::Overdrawn(account, _) => finding.about(format!("a{account}")),
        };
        let transfers = describe::operations(record, concurrent_transfers(record, read));
        if transfers.is_empty() {
            return finding;
        }
        finding.with_evidence([text::CONCURRENT_TRANSFERS.to_string()]).with_evidence(transfers)
    }
}

/// Returns the successful readings of all accounts, in the order in which they returned.
fn readings(record: &Record) -> Vec<(&Operation, &Balances)> {
    let mut reads = vec![];
    for operation in client_operations(record) {
        if let Some(Reply::Balances(balances)) = reply(operation) {
            reads.push((operation, &**balances));
        }
    }
    reads.sort_by_key(|(read, _)| (read.returned, read.id));
    reads
}

fn sum_of(balances: &Balances) -> i128 {
    balances.values().copied().map(i128::from).sum()
}

/// Returns the transfers that may have taken effect during `read`.
fn concurrent_transfers<'a>(
    record: &'a Record,
    read: &Operation,
) -> impl Iterator<Item = &'a Operation> {
    let (start, end) = (read.invoked, latest_effect(read));
    client_operations(record)
        .filter(|o| matches!(o.call, Call::Transfer { .. }) && may_take_effect(o))
        .filter(|o| reply(o) != Some(&Reply::Swapped(false)))
        .filter(move |o| o.invoked <= end && latest_effect(o) >= start)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use firedrill_record::history::{Outcome, Time};
    use firedrill_testkit::records::{add, kill, ms, record};

    fn bank(readings: &[&[i64]]) -> Record {
        let mut record = record("bank");
        record.header.workload.keys = 2;
        record.faults = vec![kill(0, ms(100.0), ms(200.0))];
        for (at, reading) in (0..).zip(readings) {
            let balances = (0..).zip(reading.iter().copied()).collect();
            let (from, to) = (Time(at * 1_000_000), Time(at * 1_000_000 + 500));
            let read = Outcome::Ok(Reply::Balances(Box::new(balances)));
            add(&mut record, 1, Call::Balances, from, to, read);
        }
        record
    }

    #[test]
    fn money_missing_since_the_first_reading_is_detected() {
        let finding = Bank::default().check(&bank(&[&[95, 100], &[90, 105]]));
        assert_eq!((finding.code, finding.figures["wrong_readings"]), (Code::WrongTotal, 2.0));
    }

    #[test]
    fn without_a_known_total_the_first_reading_is_the_reference() {
        let verdict = |total, readings: &[&[i64]]| {
            Bank { total, overdrafts: false }.check(&bank(readings)).verdict
        };
        assert_eq!(verdict(Total::OfFirst, &[&[10, 0, 5], &[5, 10, 0]]), Verdict::Pass);
        assert_eq!(verdict(Total::OfFirst, &[&[10, 0, 5], &[5, 10, 1]]), Verdict::Fail);
        assert_eq!(verdict(Total::OfFirst, &[&[10, 0], &[11, -1]]), Verdict::Fail);
        let lenient = Bank { total: Total::OfFirst, overdrafts: true };
        assert_eq!(lenient.check(&bank(&[&[10, 0], &[11, -1]])).verdict, Verdict::Pass);
        assert_eq!(verdict(Total::Known(15), &[&[10, 0, 5]]), Verdict::Pass);
        assert_eq!(verdict(Total::Known(16), &[&[10, 0, 5]]), Verdict::Fail);
    }

    #[test]
    fn missing_account_is_reported() {
        let finding = Bank::default().check(&bank(&[&[100, 100], &[200]]));
        assert_eq!((finding.code, finding.operations), (Code::AccountMissing, vec![1]));
    }

    #[test]
    fn evidence_shows_only_transfers_that_overlap_the_wrong_reading() {
        let mut record = bank(&[&[100, 100], &[95, 100]]);
        for (amount, at) in [(5, 0.9), (6, 0.1), (7, 1.1)] {
            let call = Call::Transfer { from: 0, to: 1, amount };
            add(&mut record, 2, call, ms(at), ms(at + 0.2), Outcome::Ok(Reply::Done));
        }
        let evidence = Bank::default().check(&record).evidence.join("\n");
        assert!(evidence.contains("transfer 5 from a0 to a1"), "{evidence}");
        assert_eq!(evidence.matches("transfer ").count(), 1, "{evidence}");
    }
}
