//! Long forks in short histories.

use super::named::{Line, history, ok};
use crate::foreign::transactions::Outcome;
use crate::isolation::{IsolationRequirement, Workload, finding};
use crate::{Code, Finding, Verdict};

fn check_history(lines: &[Line<'_>]) -> Finding {
    finding(&history(lines, Workload::RwRegister), &IsolationRequirement::NoLongFork)
}

#[test]
fn readers_that_each_miss_a_write_are_a_long_fork() {
    let writes = [ok(0, "wx1"), ok(1, "wy1")];
    let with = |more: &[Line<'_>]| check_history(&[&writes[..], more].concat());
    let fork = with(&[ok(2, "rx1 ry_"), ok(3, "ry1 rx_")]);
    assert_eq!((fork.code, fork.operations), (Code::LongFork, vec![2, 3]));
    let readers = [ok(2, "rx1 ry1"), ok(3, "ry1 rx_"), ok(4, "rx_ ry_"), ok(5, "rx1 ry1")];
    assert_eq!(with(&readers).verdict, Verdict::Pass);
    // A third reader saw as many keys as the first, but other ones.
    let between = [ok(2, "rx1 ry_ rz_"), ok(3, "rx1 ry1 rz1"), ok(4, "rx_ ry_ rz1")];
    assert_eq!(with(&between).verdict, Verdict::Fail);
    // These readers read other groups, or their outcome is unknown.
    assert_eq!(with(&[ok(2, "rx1 ry_"), ok(3, "ry1 rz_")]).verdict, Verdict::Pass);
    assert_eq!(with(&[ok(2, "rx1 ry_"), (3, Outcome::Info, "ry1 rx_")]).verdict, Verdict::Pass);
}

#[test]
fn insufficient_history_is_inconclusive() {
    assert_eq!(check_history(&[ok(0, "wx1"), ok(1, "rx1")]).verdict, Verdict::Inconclusive);
    let twice = check_history(&[ok(0, "wx1"), ok(1, "wx2"), ok(2, "rx1 ry_")]);
    assert_eq!(twice.verdict, Verdict::Inconclusive);
    assert_eq!(twice.code, Code::Undecided);
    // Failed transactions do not count.
    let failed = [ok(0, "wx1"), (1, Outcome::Fail, "wx2"), ok(2, "rx1 ry_")];
    assert_eq!(check_history(&failed).verdict, Verdict::Pass);
}
