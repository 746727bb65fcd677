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

/// The error in a reading.
enum Violation {
    /// It has this many accounts; the first and the last expected one.
    Accounts(usize, [Key; 2]),
    /// The total, and the expected one.
    Total(i128, i128),
    /// An account with a negative balance.
    Overdrawn(Key, i64),
}

impl Check for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn check(&self, record: &Record) -> Finding {
        let read = |o| match reply(o) {
            Some(Reply::Balances(balances)) => Some((o, &**balances)),
            _ => None,
        };
        let mut reads: Vec<_> = client_operations(record).filter_map(read).collect();
        reads.sort_by_key(|(o, _)| (o.returned, o.id));
        if reads.is_empty() {
            return Finding::new(Code::NoReads, text::NO_READ);
        }
        let first = reads.first().map(|(_, balances)| *balances);
        let sum_of =
            |value: &BTreeMap<Key, i64>| value.values().map(|v| i128::from(*v)).sum::<i128>();
        let keys = record.header.workload.keys;
        // `None`: one account for each key of the workload.
        let opened: Option<Vec<Key>> = match self.total {
            Total::OfWorkload => None,
            Total::OfFirst | Total::Known(_) => first.map(|all| all.keys().copied().collect()),
        };
        let has_all = |balances: &BTreeMap<Key, i64>| match &opened {
            None => balances.keys().copied().eq(0..keys),
            Some(opened) => balances.keys().eq(opened),
        };
        let total = match self.total {
            Total::OfWorkload => i128::from(keys) * i128::from(OPENING_BALANCE),
            Total::OfFirst => first.map_or(0, sum_of),
            Total::Known(total) => i128::from(total),
        };
        let mut violations: Vec<(Violation, &Operation)> = vec![];
        for (o, balances) in &reads {
            let sum = sum_of(balances);
            if !has_all(balances) {
                let (from, to) = match &opened {
                    None => (0, keys.saturating_sub(1)),
                    Some(all) => all.first().copied().zip(all.last().copied()).unwrap_or_default(),
                };
                violations.push((Violation::Accounts(balances.len(), [from, to]), *o));
            } else if sum != total {
                violations.push((Violation::Total(sum, total), *o));
            } else if let Some((account, balance)) = balances.iter().find(|(_, v)| **v < 0)
                && !self.overdrafts
            {
                violations.push((Violation::Overdrawn(*account, *balance), *o));
            }
        }
        let finding = match violations.first() {
            None => Finding::pass(text::all_total(reads.len(), total)),
            Some((violation, o)) => {
                let summary = text::summary(record, violation, o, [violations.len(), reads.len()]);
                let mut finding = Finding::new(violation.code(), summary)
                    .during(describe::during(record, o))
                    .with_evidence([text::FIRST_VIOLATION.to_string()])
                    .with_operations(record, [*o]);
                match violation {
                    Violation::Accounts(..) => {}
                    Violation::Total(sum, total) => {
                        let figures = [("total", *sum as f64), ("expected_total", *total as f64)];
                        finding
                            .figures
                            .extend(figures.map(|(name, value)| (name.to_string(), value)));
                    }
                    Violation::Overdrawn(account, _) => {
                        finding.object = Some(format!("a{account}"))
                    }
                }
                let transfers = describe::operations(record, concurrent_transfers(record, o));
                let heading =
                    (!transfers.is_empty()).then(|| text::CONCURRENT_TRANSFERS.to_string());
                finding.with_evidence(heading).with_evidence(transfers)
            }
        };
        finding.with_figure("wrong_readings", violations.len() as f64)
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
    use crate::fixtures::{add, kill, ms, record};
    use firedrill_record::history::{Outcome, Time};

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
