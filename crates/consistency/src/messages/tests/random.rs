//! Tests random histories, both of correct logs and with arbitrary answers.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::{Anomaly, Undecided, Verdict, check};
use super::{check_history, messages, oracle, text};
use firedrill_testkit::records::cases;

/// Process, type of operation, index of the log, and a number with a meaning that depends on the type.
type Plan = (u32, u8, usize, u64);

const LOGS: [&str; 2] = ["x", "y"];

/// The history of clients of correct logs. Polls continue at the client's position; offsets have gaps.
fn correct_history(plans: &[Plan]) -> String {
    let mut logs: [Vec<(u64, usize)>; 2] = [vec![], vec![]];
    let mut at: BTreeMap<(u32, usize), usize> = BTreeMap::new();
    let mut lines = vec![];
    let mut process = [0_u32, 1, 2];
    for (i, (client, what, log, n)) in plans.iter().enumerate() {
        let slot = *client as usize;
        let name = LOGS[*log];
        let p = process[slot];
        let offset = logs[*log].last().map_or(0, |(offset, _)| offset + 1 + n % 2);
        match what {
            0..8 => {
                logs[*log].push((offset, i));
                lines.push(format!("{p} s {name} {i} {offset}"));
            }
            8 => lines.push(format!("{p} s! {name} {i}")),
            9 => {
                if n % 2 == 0 {
                    logs[*log].push((offset, i));
                }
                lines.push(format!("{p} s? {name} {i}"));
                process[slot] += 3;
            }
            10 => {
                at.retain(|(owner, key), _| *owner != p || key == log);
                lines.push(format!("{p} a {name}"));
            }
            11 => {
                at.retain(|(owner, _), _| *owner != p);
                lines.push(format!("{p} z {name}"));
            }
            _ => {
                let from = at.entry((p, *log)).or_default();
                let read: Vec<_> = logs[*log].iter().skip(*from).take(*n as usize).collect();
                *from += read.len();
                let read = read.iter().map(|(offset, value)| format!(" {offset}:{value}"));
                lines.push(format!("{p} p {name}{}", read.collect::<String>()));
            }
        }
    }
    // At the end, one process reads everything.
    for (name, log) in LOGS.iter().zip(&logs) {
        let read = log.iter().map(|(offset, value)| format!(" {offset}:{value}"));
        lines.push(format!("99 p {name}{}", read.collect::<String>()));
    }
    lines.join(";")
}

/// Arbitrary operations with few offsets and messages, so that conflicts are frequent.
fn any(plans: &[Plan]) -> String {
    let mut lines = vec![];
    for (i, (p, what, log, n)) in plans.iter().enumerate() {
        let name = LOGS[*log];
        let other = LOGS[1 - *log];
        let a = n % 5;
        let b = n / 5 % 5;
        let c = n / 25 % 5;
        let v = n / 7 % 9;
        let w = n / 3 % 9;
        lines.push(match what {
            0..5 => format!("{p} s {name} {i} {a}"),
            5 => format!("{p} s! {name} {i} {a}"),
            6 => format!("{p} s? {name} {i} {a}"),
            7 => format!("{p} t s {name} {i} {a} s {name} {}  {b} p {other} {c}:{v}", i + 50),
            8 => format!("{p} a {name}"),
            9 => format!("{p} a! {name}"),
            10 | 20 | 21 => format!("{p} u {name}"),
            11 => format!("{p} z {name}"),
            12 => format!("{p} p! {name} {a}:{v}"),
            13 => format!("{p} pr {name} {a}:{v} {b}:{w}"),
            14 => format!("{p} p? {name} {a}:{v}"),
            15 => format!("{p} p {name} {a}:{v} {b}:{w} {other} {c}:{v}"),
            16 => format!("{p} t? s {name} {i} {a} s {other} {i} {b}"),
            17 => format!("{p} s {name} {i} -"),
            18 => format!("{p} t s {name} {i} {a} p {name} {a}:{i}"),
            _ => format!("{p} p {name} {a}:{v} {b}:{w}"),
        });
    }
    lines.join(";")
}

fn plans(what: u8, most: usize) -> impl Strategy<Value = Vec<Plan>> {
    proptest::collection::vec((0..3_u32, 0..what, 0..2_usize, 0..500_u64), 1..most)
}

proptest! {
    #![proptest_config(cases(300))]

    #[test]
    fn correct_logs_have_no_anomalies(plans in plans(20, 60)) {
        let plans: Vec<Plan> = plans.iter().map(|(p, w, l, n)| (*p, *w, *l, n % 4)).collect();
        let lines = correct_history(&plans);
        let report = check_history(&lines);
        prop_assert!(report.found.is_empty(), "{lines} {:?}", report);
        let expected = match report.read {
            0 => Verdict::Undecided(Undecided::NothingRead),
            _ => Verdict::Valid,
        };
        prop_assert_eq!(&report.verdict, &expected);
    }

    #[test]
    fn anomalies_match_their_definitions(plans in plans(28, 18)) {
        let lines = any(&plans);
        let history = messages(&text(&lines));
        let report = check(&history);
        let found: oracle::Counts =
            report.found.iter().map(|f| ((f.anomaly, f.excused), f.count)).collect();
        prop_assert_eq!(oracle::counts(&history), found, "{}", lines);
        let is_violated = report.found.iter().any(|f| !f.excused);
        prop_assert_eq!(is_violated, report.verdict == Verdict::Violated);
    }
}

#[test]
fn random_histories_have_every_anomaly() {
    use proptest::strategy::ValueTree;
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut counts: BTreeMap<(Anomaly, bool), usize> = BTreeMap::new();
    for _ in 0..300 {
        let plans = plans(28, 18).new_tree(&mut runner).unwrap().current();
        for found in check_history(&any(&plans)).found {
            *counts.entry((found.anomaly, found.excused)).or_default() += 1;
        }
    }
    let all = Anomaly::ALL.map(|a| (a, a == Anomaly::Unseen));
    let excused = [(Anomaly::PollSkip, true), (Anomaly::NonmonotonicPoll, true)];
    for kind in all.into_iter().chain(excused) {
        assert!(counts.get(&kind).is_some_and(|n| *n > 5), "{kind:?}: {counts:?}");
    }
}

#[test]
fn anomaly_names_are_unique() {
    let names: std::collections::BTreeSet<&str> = Anomaly::ALL.iter().map(|a| a.name()).collect();
    assert_eq!(names.len(), Anomaly::ALL.len());
}
