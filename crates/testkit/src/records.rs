//! Builds records for the tests of the checks.

use std::time::Duration;

use firedrill_record::history::{
    Call, Change, End, Evidence, FaultSpan, Header, LoadSpan, Operation, Outcome, Process, Record,
    Reply, Stage, Steady, Time, WorkloadFacts,
};
use firedrill_record::inventory::{Inventory, Node, NodeId};
use firedrill_text::quantity::{Rate, Ratio, Span};

/// Returns the record of a drill with three nodes, 100 operations per second and no operation yet.
pub fn record(model: &str) -> Record {
    let node = |id: &str| Node { id: id.into(), zone: "dc1".into(), endpoints: Default::default() };
    let rate = Rate::per_second_of(100.0).unwrap();
    Record::empty(Header {
        run: "invented".into(),
        scenario: "invented".into(),
        file: "invented.yaml".into(),
        config: None,
        labels: Default::default(),
        seed: 1,
        plan_digest: "0".into(),
        target: "local".into(),
        version: "0".into(),
        began: "2026-11-23T00:00:00Z".into(),
        inventory: Inventory::new(["n1", "n2", "n3"].map(node).to_vec()),
        workload: WorkloadFacts {
            client: "store".into(),
            model: model.into(),
            workers: 10,
            rate,
            keys: 1,
            timeout: Span::secs(1),
        },
    })
}

/// Converts milliseconds since the start of the drill.
pub fn ms(ms: f64) -> Time {
    Time((ms * 1e6) as u64)
}

/// Adds an operation of the load.
pub fn add(
    record: &mut Record,
    process: Process,
    call: Call,
    from: Time,
    to: Time,
    outcome: Outcome,
) {
    put(record, process, Stage::Load, call, from, Some(to), outcome);
}

/// Adds an operation of any stage.
pub fn put(
    record: &mut Record,
    process: Process,
    stage: Stage,
    call: Call,
    invoked: Time,
    returned: Option<Time>,
    outcome: Outcome,
) {
    let id = record.operations.len() as u64;
    let intended = invoked;
    let operation =
        Operation { id, process, node: None, intended, invoked, returned, stage, call, outcome };
    record.operations.push(operation);
}

/// A successful outcome without a value.
pub fn done() -> Outcome {
    Outcome::Ok(Reply::Done)
}

/// A successful outcome with this value.
pub fn value(v: Option<i64>) -> Outcome {
    Outcome::Ok(Reply::Value(v))
}

/// An outcome that is unknown because of a timeout.
pub fn unknown() -> Outcome {
    Outcome::Unknown("timed out".into())
}

/// A proven injection or heal.
pub fn change(issued: Time, effective: Time) -> Change {
    let evidence = vec![Evidence { node: NodeId::new("n1"), measured: "connect refused".into() }];
    Change { issued, effective, measured: effective, evidence, unproven: None }
}

/// A fault that kills n1 at `from` and heals at `to`.
pub fn kill(id: u32, from: Time, to: Time) -> FaultSpan {
    FaultSpan {
        id,
        fault: "kill".into(),
        what: "kill n1".into(),
        line: 10 + id,
        nodes: vec![NodeId::new("n1")],
        planned_at: Duration::from_nanos(from.0),
        planned_for: to.since(from),
        injected: Some(change(from, from)),
        healed: Some(change(to, to)),
    }
}

/// Completes the record: a load of `load_ms`, a steady state that held, and a regular end.
pub fn whole(record: &mut Record, load_ms: f64) {
    record.load = Some(LoadSpan { began: Time::ZERO, ended: Some(ms(load_ms)) });
    let success = Ratio::new(1.0);
    record.steady =
        Some(Steady { from: Time::ZERO, to: ms(1000.0), success, rate: 100.0, held: true });
    record.end = Some(End { at: ms(load_ms + 1000.0), aborted: None, left_behind: vec![] });
}

/// Configures proptest to run `n` cases, or as many as `FIREDRILL_CASES` says. Each run generates new cases, and
/// failures are not written to a file.
pub fn cases(n: u32) -> proptest::prelude::ProptestConfig {
    let configured = std::env::var("FIREDRILL_CASES").ok().and_then(|n| n.parse().ok());
    let cases: u32 = configured.unwrap_or(n);
    proptest::prelude::ProptestConfig {
        failure_persistence: None,
        // Some tests reject most of the generated cases.
        max_global_rejects: cases.saturating_mul(20),
        ..proptest::prelude::ProptestConfig::with_cases(cases)
    }
}
