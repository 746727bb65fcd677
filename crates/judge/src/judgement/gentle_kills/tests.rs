//! Tests of the passes that a kill with SIGTERM prevents.

use super::*;
use crate::judgement::judge_tests::passing_record;
use crate::judgement::not_tested::{self, NotTestedCode};
use crate::{Analysis, Budget, CaseKind};
use firedrill_record::history::NodeEvent;
use firedrill_testkit::records::ms;

const LINEARIZABLE: &str = r#""linearizable""#;
const RECOVERY: &str = r#"{"recovery": {"within": "5s"}}"#;
const MOST: &str = r#"{"availability": {"at_least": "50%"}}"#;
const ALL: &str = r#"{"availability": {"at_least": "100%"}}"#;

/// A drill without errors, whose kill of n1 was milder in these ways.
fn run(all: &[Mildness]) -> Record {
    let mut record = passing_record();
    record.operations.iter_mut().for_each(|operation| operation.node = None);
    record.mild_faults.extend(all.iter().map(|how| MildFault::new(0, "n1".into(), *how)));
    record
}

fn codes(record: &Record, accepts_gentle_kill: bool) -> Vec<Code> {
    let checks = [LINEARIZABLE, RECOVERY, MOST, ALL].map(|json| {
        let spec: Spec = serde_json::from_str(json).unwrap();
        RunCheck { accepts_gentle_kill, ..spec.into() }
    });
    let cases = crate::judge(record, &checks, Budget::default()).cases.into_iter();
    cases.filter(|case| case.kind == CaseKind::Check).map(|case| case.finding.code).collect()
}

#[test]
fn node_without_a_role_decides_only_data_and_strict_limits() {
    assert_eq!(codes(&run(&[]), false), [Code::Ok; 4]);
    let expected = [Code::LossTooMild, Code::Ok, Code::Ok, Code::LossTooMild];
    assert_eq!(codes(&run(&[Mildness::SigtermFirst]), false), expected);
}

#[test]
fn node_with_a_role_decides_each_check_unless_that_is_accepted() {
    let record = run(&[Mildness::SigtermFirst, Mildness::HandedOver]);
    assert_eq!(codes(&record, false), [Code::LossTooMild; 4]);
    assert_eq!(codes(&record, true), [Code::Ok; 4]);

    let mut record = run(&[Mildness::SigtermFirst]);
    record
        .nodes
        .insert(0, NodeEvent { at: ms(0.0), node: "n1".into(), kind: NodeEventKind::Leads });
    assert_eq!(codes(&record, false), [Code::LossTooMild; 4]);
}

#[test]
fn pass_lists_the_gap() {
    let record = run(&[Mildness::SigtermFirst]);
    let checks = [RunCheck::from(serde_json::from_str::<Spec>(RECOVERY).unwrap())];
    let judgement = crate::judge(&record, &checks, Budget::default());
    let gaps = not_tested::list(&record, &Analysis::new(&record), &checks, &judgement);
    assert!(gaps.iter().any(|gap| gap.code == NotTestedCode::GentleKill), "{gaps:?}");
}

#[test]
fn failure_stays() {
    let mut record = run(&[Mildness::SigtermFirst, Mildness::HandedOver]);
    record.operations[500].outcome = Outcome::Unknown("time-out".into());
    assert_eq!(codes(&record, false)[3], Code::AvailabilityTooLow);
}
