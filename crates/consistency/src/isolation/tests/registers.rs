//! Covers each rule that derives the version order. Without the rule, the history passes.

use super::super::*;
use crate::foreign::transactions::Outcome;
use crate::foreign::transactions::{Name, Transaction};

/// The process, start, end and operations (`wx1`, `rx1`).
type Line<'a> = (u32, u64, u64, &'a str);

fn anomalies_of(lines: &[Line<'_>], model: Model) -> String {
    let mut all = Transactions::new(true);
    for (process, from, to, text) in lines {
        for word in text.split(' ') {
            let mut chars = word.chars();
            let f = chars.next().unwrap();
            let key = chars.next().unwrap();
            let key = all.intern(Name::Text(key.to_string().into()));
            let value = chars.next().and_then(|c| c.to_digit(10)).map(i64::from);
            let action = match value {
                Some(value) if f == 'w' => Action::Write(value),
                Some(value) => Action::Value(value),
                None => Action::Nil,
            };
            all.push(key, action);
        }
        all.add(Transaction::new(*process, *from, Some(*to), Outcome::Ok));
    }
    let report = check(&all, Workload::RwRegister, &Options::model(model));
    let names: Vec<_> = report.anomalies.iter().map(Anomaly::name).collect();
    names.join(" ")
}

const STRICT: Model = Model::StrongSerializable;

#[test]
fn version_read_after_another_write_is_later() {
    let lines = [(0, 0, 5, "wx1"), (1, 1, 2, "wx2 wy1"), (2, 6, 7, "rx2"), (3, 0, 20, "rx1 ry1")];
    assert_eq!(anomalies_of(&lines, STRICT), "G-single-item-realtime");
    assert_eq!(anomalies_of(&lines, Model::Serializable), "");
    let fine = [lines[0], lines[1], lines[2], (3, 0, 20, "rx2 ry1")];
    assert_eq!(anomalies_of(&fine, STRICT), "");
}

#[test]
fn version_left_by_a_read_and_write_is_the_written_one() {
    let lines =
        [(0, 0, 1, "wx1"), (1, 2, 3, "rx1 wx2"), (2, 4, 5, "wx3 wy1"), (3, 0, 20, "rx2 ry1")];
    assert_eq!(anomalies_of(&lines, STRICT), "G-single-item-realtime");
    assert_eq!(anomalies_of(&lines, Model::Serializable), "");
}

#[test]
fn version_found_by_a_read_and_write_is_the_read_one() {
    let lines =
        [(0, 0, 1, "wx5"), (1, 0, 10, "wx6 wy1"), (2, 2, 9, "rx6 wx7"), (3, 0, 20, "rx5 ry1")];
    assert_eq!(anomalies_of(&lines, STRICT), "G-single-item-realtime");
    assert_eq!(anomalies_of(&lines, Model::Serializable), "");
}

#[test]
fn process_sees_versions_in_order() {
    let lines =
        [(0, 0, 30, "wx1"), (1, 2, 3, "rx1 wx2"), (1, 4, 40, "wx3 wy1"), (3, 0, 20, "rx2 ry1")];
    assert_eq!(anomalies_of(&lines, Model::StrongSessionSerializable), "G-single-item-process");
    assert_eq!(anomalies_of(&lines, Model::Serializable), "");
}

#[test]
fn writes_follow_reads() {
    let lines = [(0, 0, 9, "wy1"), (1, 0, 9, "ry1 wx1 wy2"), (2, 0, 9, "rx1 ry1")];
    assert_eq!(anomalies_of(&lines, Model::Serializable), "G-single-item");
    assert_eq!(anomalies_of(&lines, Model::SnapshotIsolation), "G-single-item");
    assert_eq!(anomalies_of(&lines, Model::ReadCommitted), "");
}

#[test]
fn versions_that_contradict_time_are_an_anomaly() {
    let lines = [(0, 0, 1, "wx1"), (0, 2, 3, "wx2"), (1, 4, 5, "rx1")];
    assert!(anomalies_of(&lines, STRICT).starts_with("G-single-item-realtime"));
    assert_eq!(anomalies_of(&lines, Model::Serializable), "");
}

/// Runs all transactions at the same time, so that only data orders them.
fn together(texts: &[&str]) -> String {
    let lines: Vec<Line> = texts.iter().enumerate().map(|(i, t)| (i as u32, 0, 9, *t)).collect();
    anomalies_of(&lines, Model::Serializable)
}

#[test]
fn writer_before_a_reader_wrote_no_later_version() {
    assert_eq!(together(&["rx_ wx1", "rx1 ry3", "wx2 wy3"]), "G2-item");
    assert_eq!(together(&["rx_ wx1", "rx1 ry_", "wx2 wy3"]), "");
    assert_eq!(together(&["wx1 wb1", "wx2 wy3", "rx1 ry3", "rx2 rb1"]), "G2-item");
}

#[test]
fn versions_follow_the_order_of_their_writers() {
    let writers = ["wx1 wa1", "ra1 wx2 wc1", "wy1 wb1", "rb1 wy2 wd1"];
    let with = |readers: [&'static str; 2]| together(&[&writers[..], &readers].concat());
    assert_eq!(with(["rx2 ry1", "ry2 rx1"]), "G2-item");
    // The readers see other keys that the writers of the later versions wrote.
    assert_eq!(with(["rc1 ry1", "rd1 rx1"]), "G2-item");
    assert_eq!(with(["rx2 ry1", "ry2 rx2"]), "");
}

#[test]
fn unwritten_value_is_reported_if_there_is_no_other_anomaly() {
    let mut all = Transactions::new(true);
    let key = all.intern(Name::Text("x".into()));
    for (at, action) in [(0, Action::Write(1)), (2, Action::Value(2))] {
        all.push(key, action);
        all.add(Transaction::new(at, u64::from(at), Some(u64::from(at) + 1), Outcome::Ok));
    }
    let options = Options { thin_air: false, ..Options::model(STRICT) };
    let requirement = IsolationRequirement::Models(Workload::RwRegister, options);
    let found = finding(&all, &requirement);
    assert_eq!(found.code, Code::Phantom);
    // Now 2 is the initial value.
    all.set_initial_value(2);
    assert_ne!(finding(&all, &requirement).code, Code::Phantom);
}
