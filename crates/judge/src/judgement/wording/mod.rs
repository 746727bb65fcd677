//! Snapshots of the summary of each kind of finding. Other tests compare codes and data.

mod deliveries;
mod drills;
mod objects;
mod offline;
mod recorded;

use std::collections::BTreeSet;

use crate::{Code, Finding};
use firedrill_record::history::{Call, Outcome, Process, Record, Stage};
use firedrill_testkit::records::{ms, put, record, whole};

/// Lists findings as `code: summary`.
fn summaries(findings: &[Finding]) -> String {
    let line = |finding: &Finding| format!("{}: {}\n", finding.code, finding.summary);
    findings.iter().map(line).collect()
}

/// Lists the evidence of findings, except for the models that do not hold.
fn evidence_lines(findings: &[Finding]) -> String {
    let models = ["the weakest models", "so these do not hold either"];
    let lines = findings.iter().flat_map(|finding| &finding.evidence);
    let lines = lines.filter(|line| !models.iter().any(|prefix| line.starts_with(prefix)));
    lines.map(|line| format!("{line}\n")).collect()
}

/// Lists the sentences of drawn explanations.
fn explanation_sentences(findings: &[Finding]) -> String {
    let all = findings.iter().flat_map(|finding| &finding.explanations);
    all.map(|explanation| format!("{}\n", explanation.sentence())).collect()
}

/// A record of these operations, each of which ends before the next one begins.
fn sequential_record(model: &str, operations: Vec<(Process, Call, Outcome)>) -> Record {
    let mut record = record(model);
    whole(&mut record, 1000.0);
    for (at, (process, call, outcome)) in (0..).zip(operations) {
        let at = f64::from(at) * 10.0;
        put(&mut record, process, Stage::Load, call, ms(at), Some(ms(at + 5.0)), outcome);
    }
    record
}

#[test]
fn explanations_are_described() {
    let all = objects::all();
    insta::assert_snapshot!(explanation_sentences(&all), @r#"
    at most 2 of 3 operations with a known outcome fit into one order; an order of all became impossible when `read: 1` (process 2) returned
    at most 0 of 1 operations with a known outcome fit into one order; an order of all became impossible when `read: 7` (process 2) returned
    at most 0 of 1 operations with a known outcome fit into one order; an order of all became impossible when `read: 1` (process 2) returned
    at most 0 of 1 operations with a known outcome fit into one order; an order of all became impossible when `read: 1` (process 2) returned
    at most 0 of 1 operations with a known outcome fit into one order; an order of all became impossible when `read: 3` (process 2) returned
    at most 0 of 2 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: 1` (process 2) returned
    at most 0 of 1 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: 9` (process 2) returned
    at most 2 of 4 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: 2` (process 2) returned
    at most 1 of 2 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: nothing` (process 2) returned
    at most 0 of 2 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: 1` (process 2) returned
    at most 2 of 3 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: 2` (process 2) returned
    at most 1 of 3 operations with a known outcome fit into one order; an order of all became impossible when `dequeue: nothing` (process 2) returned
    "#);
}

#[test]
fn every_code_has_a_snapshot() {
    let mut all = [deliveries::all(), drills::all(), objects::all()].concat();
    all.extend(crate::drill::actions::tests::all());
    all.extend(crate::drill::test_programs::tests::all());
    all.extend(crate::faults::calls::tests::all());
    all.extend(crate::faults::deploys::tests::all());
    all.extend(crate::faults::disks::tests::all());
    all.extend(crate::faults::pods::tests::all());
    all.extend(crate::faults::runbooks::tests::all());
    all.extend(crate::data::protection::tests::all());
    all.extend(crate::data::invariant::tests::all());
    all.extend(crate::regression::tests::all());
    all.extend(crate::normal::tests::all());
    all.extend(crate::logins::tests::all());
    all.extend(offline::all());
    all.extend(crate::faults::scaling::tests::all());
    all.extend(crate::traffic::tests::all());
    all.push(crate::judgement::judge_tests::outage_after_an_unjudged_fault());
    let mut covered: BTreeSet<Code> = all.iter().map(|finding| finding.code).collect();
    // The crate `consistency` has the snapshots of transactions and message logs.
    covered.extend([
        Code::CircularInformationFlow,
        Code::CyclicVersions,
        Code::DirtyUpdate,
        Code::IncompatibleOrder,
        Code::IntNonmonotonicPoll,
        Code::IntNonmonotonicSend,
        Code::IntPollSkip,
        Code::IntermediateRead,
        Code::InternalInconsistency,
        Code::LongFork,
        Code::LostUpdate,
        Code::NonmonotonicPoll,
        Code::NonmonotonicSend,
        Code::PollSkip,
        Code::PrecommittedRead,
        Code::ReadSkew,
        Code::RealtimeReorder,
        Code::WriteCycle,
        Code::WriteSkew,
    ]);
    // These are not codes of checks, or have the sentence of another code.
    let others = [Code::NoRecord, Code::NotJudged, Code::NotTested, Code::Skipped, Code::Other];
    let missing: Vec<Code> =
        Code::all().filter(|code| !covered.contains(code) && !others.contains(code)).collect();
    assert!(missing.is_empty(), "{missing:?}");
    for finding in all {
        assert_eq!(finding.verdict, finding.code.verdict(), "{finding:?}");
    }
}
