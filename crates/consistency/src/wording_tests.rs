//! Snapshots of the findings about transactions and message logs.

use crate::foreign::transactions::Outcome;
use crate::isolation::tests::named::{Line, history, ok};
use crate::isolation::{
    Anomalies, Anomaly, Assumptions, IsolationRequirement, Level, Model, Options, Workload, finding,
};
use crate::messages::{self, tests as logs};
use crate::{Budget, Finding};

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

fn lists(lines: &[Line<'_>], anomaly: &str) -> Finding {
    let anomalies: Anomalies = [Anomaly::from_name(anomaly).unwrap()].into_iter().collect();
    let options = Options { anomalies, ..Options::default() };
    let requirement = IsolationRequirement::Models(Workload::ListAppend, options);
    finding(&history(lines, Workload::ListAppend), &requirement)
}

fn registers(lines: &[Line<'_>], requirement: &IsolationRequirement) -> Finding {
    finding(&history(lines, Workload::RwRegister), requirement)
}

fn isolation() -> Vec<Finding> {
    let fail = |text| (0, Outcome::Fail, text);
    let sequential = Options {
        assumptions: Assumptions { sequential_keys: true, ..Assumptions::default() },
        ..Options::model(Model::StrongSerializable)
    };
    let fork = [ok(0, "ax1"), ok(1, "rx1 ry"), ok(2, "ay1"), ok(3, "ry1 rx")];
    let torn = [ok(0, "ax1"), ok(1, "ax2"), ok(2, "ax3"), ok(3, "rx13"), ok(4, "rx123")];
    let dirty = [fail("ax1"), (1, Outcome::Info, "ax2"), ok(2, "ax3"), ok(3, "rx123")];
    let thin = IsolationRequirement::Level(Level::Causal, Budget::default());
    let level = |level| IsolationRequirement::Level(level, Budget::default());
    let limited = IsolationRequirement::Level(Level::Serializable, Budget::of_steps(0));
    let skew = [ok(0, "rx_ wy1"), ok(1, "ry_ wx1")];
    let unseen = [ok(0, "wx1"), ok(0, "wx2 wy1"), ok(1, "ry1 rx1")];
    let apart = [ok(0, "wx1 wy1"), ok(1, "wx2 wy2"), ok(2, "rx1 ry2"), ok(3, "rx2 ry1")];
    vec![
        lists(&[ok(0, "ax1"), ok(1, "rx1")], "G1"),
        lists(&[ok(0, "ax1 ay1"), ok(1, "ax2 ay2"), ok(2, "rx12 ry21")], "G0"),
        lists(&[fail("ax1"), ok(1, "rx1")], "G1a"),
        lists(&[ok(0, "ax1 ax2"), ok(1, "rx1")], "G1b"),
        lists(&[ok(0, "ax1 ry1"), ok(1, "ax2 ay1"), ok(2, "rx12 ry1")], "G1c"),
        lists(&[ok(0, "ax1 ay1"), ok(1, "ax2 ry"), ok(2, "rx12")], "G-single"),
        lists(&fork, "G-nonadjacent"),
        lists(&[ok(0, "ax1 ry"), ok(1, "ay1 rx")], "G2"),
        lists(&[ok(0, "ax1"), ok(0, "rx1 ax2"), ok(0, "rx1 ax3")], "lost-update"),
        lists(&dirty, "dirty-update"),
        lists(&[ok(0, "rx1 ax1"), ok(1, "rx1")], "future-read"),
        lists(&[ok(0, "ax1"), ok(1, "ax2"), ok(2, "rx121")], "duplicate-elements"),
        lists(&torn, "incompatible-order"),
        lists(&[ok(0, "ax1"), ok(1, "rx1 ax2 rx1"), ok(2, "ax3")], "internal"),
        registers(
            &[ok(0, "wx1"), ok(0, "wx2"), ok(0, "rx1")],
            &IsolationRequirement::Models(Workload::RwRegister, sequential),
        ),
        registers(&[ok(0, "wx1"), ok(1, "rx2")], &thin),
        registers(&[ok(0, "wx1 rx_")], &thin),
        registers(&unseen, &thin),
        registers(&skew, &level(Level::SnapshotIsolation)),
        registers(&skew, &level(Level::Serializable)),
        registers(&apart, &level(Level::Serializable)),
        registers(&apart, &limited),
        registers(
            &[ok(0, "wx1"), ok(1, "wy1"), ok(2, "rx1 ry_"), ok(3, "ry1 rx_")],
            &IsolationRequirement::NoLongFork,
        ),
        registers(&[ok(0, "wx1"), ok(1, "rx1")], &IsolationRequirement::NoLongFork),
        registers(
            &[ok(0, "wx1"), ok(1, "wx2"), ok(2, "rx1 ry_")],
            &IsolationRequirement::NoLongFork,
        ),
        lists(&[ok(0, "ax1"), ok(1, "ax1")], "G1"),
        lists(&[ok(0, "ax1")], "G1"),
        lists(&[], "G1"),
    ]
}

#[test]
fn isolation_levels() {
    insta::assert_snapshot!(summaries(&isolation()), @r#"
    ok: 2 transactions contain no excluded anomaly, as far as the reads show
    write-cycle: G0: 3 transactions contain an excluded anomaly
    aborted-read: G1a, empty-transaction-graph: 2 transactions contain an excluded anomaly
    intermediate-read: G1b: 2 transactions contain an excluded anomaly
    circular-information-flow: G1c: 3 transactions contain an excluded anomaly
    read-skew: G-single-item: 3 transactions contain an excluded anomaly
    long-fork: G-nonadjacent-item: 4 transactions contain an excluded anomaly
    write-skew: G2-item: 2 transactions contain an excluded anomaly
    lost-update: lost-update: 3 transactions contain an excluded anomaly
    dirty-update: dirty-update: 4 transactions contain an excluded anomaly
    future-read: future-read: 2 transactions contain an excluded anomaly
    duplicate: duplicate-elements: 3 transactions contain an excluded anomaly
    incompatible-order: incompatible-order: 5 transactions contain an excluded anomaly
    internal-inconsistency: internal: 3 transactions contain an excluded anomaly
    cyclic-versions: cyclic-versions: 3 transactions are not strictly serializable
    phantom: thin-air-read: 2 transactions do not satisfy causal consistency
    internal-inconsistency: internal: 1 transaction does not satisfy causal consistency
    cyclic-versions: commit-order-cycle: 3 transactions do not satisfy causal consistency
    ok: 2 transactions satisfy snapshot-isolation, and an order that explains them was found and replayed
    write-skew: G2-item: 2 transactions do not satisfy serializability
    write-skew: G2-item: 4 transactions do not satisfy serializability
    undecided: gave up after 0 steps: 2 of 2 keys have no known order of versions (4 transactions)
    long-fork: long-fork: two readers of the same keys each miss a write that the other one saw
    no-reads: no transaction read several keys
    undecided: T1 (process 1 at 0.000 s) has a second value of x, but each key must be written only once
    undecided: T0 (process 0 at 0.000 s) and T1 (process 1 at 0.000 s) both write 1 to x (2 transactions)
    undecided: no transaction depends on another one, so nothing can be checked (1 transaction)
    no-operations: there was no transaction
    "#);
}

#[test]
fn evidence_of_transactions() {
    insta::assert_snapshot!(evidence_lines(&isolation()), @r#"
    write cycle (G0):
      T0 (process 0 at 0.000 s) appended 1 to x, which T2 (process 2 at 0.000 s) read before the 2 appended by T1 (process 1 at 0.000 s)
      T1 (process 1 at 0.000 s) appended 2 to y, which T2 (process 2 at 0.000 s) read before the 1 appended by T0 (process 0 at 0.000 s)
    aborted read (G1a):
      a read of x has 1, whose transaction failed (T1 (process 1 at 0.000 s), T0 (process 0 at 0.000 s))
    intermediate read (G1b):
      a read of x ends with 1, which is not its writer's last append (T1 (process 1 at 0.000 s), T0 (process 0 at 0.000 s))
    circular information flow (G1c):
      T0 (process 0 at 0.000 s) appended 1 to x, which T2 (process 2 at 0.000 s) read before the 2 appended by T1 (process 1 at 0.000 s)
      T1 (process 1 at 0.000 s) appended 1 to y, which was read by T0 (process 0 at 0.000 s)
    read skew (G-single-item):
      T1 (process 1 at 0.000 s) read y without the 1 that was appended by T0 (process 0 at 0.000 s)
      T0 (process 0 at 0.000 s) appended 1 to x, which T2 (process 2 at 0.000 s) read before the 2 appended by T1 (process 1 at 0.000 s)
    long fork (G-nonadjacent-item):
      T1 (process 1 at 0.000 s) read y without the 1 that was appended by T2 (process 2 at 0.000 s)
      T2 (process 2 at 0.000 s) appended 1 to y, which was read by T3 (process 3 at 0.000 s)
      T3 (process 3 at 0.000 s) read x without the 1 that was appended by T0 (process 0 at 0.000 s)
      T0 (process 0 at 0.000 s) appended 1 to x, which was read by T1 (process 1 at 0.000 s)
    write skew (G2-item):
      T0 (process 0 at 0.000 s) read y without the 1 that was appended by T1 (process 1 at 0.000 s)
      T1 (process 1 at 0.000 s) read x without the 1 that was appended by T0 (process 0 at 0.000 s)
    lost-update:
      both read the first element of x and appended to it (T1 (process 0 at 0.000 s), T2 (process 0 at 0.000 s))
    dirty-update:
      3 was appended to x after a failed append (T0 (process 0 at 0.000 s), T2 (process 2 at 0.000 s))
    future-read:
      a read of x has 1, which its own transaction appends later (T0 (process 0 at 0.000 s))
    duplicate element (duplicate-elements):
      a read of x has 1 twice (T2 (process 2 at 0.000 s))
    incompatible orders (incompatible-order):
      two reads of x, of which neither continues the other (T3 (process 3 at 0.000 s), T4 (process 4 at 0.000 s))
    internal inconsistency (internal):
      a read of x contradicts what its own transaction did before (T1 (process 1 at 0.000 s))
    cyclic-versions:
      by process order, each of these versions of x came before the others: 1, 2 (T0 (process 0 at 0.000 s), T1 (process 0 at 0.000 s), T2 (process 0 at 0.000 s))
    value from nowhere (thin-air-read):
      a read of x = 2, which no client wrote (T1 (process 1 at 0.000 s))
    internal inconsistency (internal):
      T0 (process 0 at 0.000 s) did not read what it had written to x
    commit-order-cycle:
      T0 (process 0 at 0.000 s) ran in the same session before T1 (process 0 at 0.000 s)
      T1 (process 0 at 0.000 s) wrote x, which T2 (process 1 at 0.000 s) knew when it read the later version by T0 (process 0 at 0.000 s)
    write skew (G2-item):
      T1 (process 1 at 0.000 s) read an older version of y than the one by T0 (process 0 at 0.000 s)
      T0 (process 0 at 0.000 s) read an older version of x than the one by T1 (process 1 at 0.000 s)
    write skew (G2-item):
      no order in which these transactions wrote x, y explains all of their reads:
      T0 (process 0 at 0.000 s)
      T1 (process 1 at 0.000 s)
      T3 (process 3 at 0.000 s)
    T2 (process 2 at 0.000 s) saw the writes of x, but not of y
    T3 (process 3 at 0.000 s) saw the writes of y, but not of x
    "#);
}

fn message_logs() -> Vec<Finding> {
    let sent = "0 s x 1 0; 0 s x 2 3; 0 s x 3 7; 9 p x 0:1 3:2 7:3; ";
    let lines = [
        "0 s x 1 0; 1 p x 0:1",
        "0 s x 1 0; 0 s x 2 1; 1 a x; 1 p x 1:2",
        "0 s! x 1; 1 p x 0:1",
        "0 s x 1 0; 0 s y 2 0; 1 p x 0:1 y 0:2 1:1",
        "0 t s x 1 0 p x 0:1",
        "0 s? x 1; 3 s? x 2; 1 p x 0:1; 2 p x 0:2",
        "0 s x 1 0; 1 p x 0:1 1:1",
        "0 s x 1 1; 1 s x 2 0; 2 p x 0:2 1:1",
        "0 s x 1 1; 0 s x 2 0; 2 p x 0:2 1:1",
        "0 t s x 1 1 s x 2 0; 2 p x 0:2 1:1",
        &format!("{sent} 1 p x 0:1 7:3"),
        &format!("{sent} 1 p x 3:2 0:1"),
        &format!("{sent} 1 p x 0:1; 1 p x 7:3"),
        &format!("{sent} 1 p x 3:2; 1 p x 0:1"),
        "0 s x 1 0",
        "0 s x 1 0; 1 s? x 1; 1 p x 0:1",
    ];
    lines.map(|lines| messages::finding(&logs::messages(&logs::text(lines)))).to_vec()
}

#[test]
fn logs_of_messages() {
    insta::assert_snapshot!(summaries(&message_logs()), @r#"
    ok: 1 acknowledged message, 1 read: in order and complete
    lost-write: lost-write
    aborted-read: aborted-read
    phantom: phantom
    precommitted-read: precommitted-read
    inconsistent-offsets: inconsistent-offsets
    duplicate: duplicate
    realtime-reorder: realtime-reorder
    nonmonotonic-send: nonmonotonic-send
    int-nonmonotonic-send: int-nonmonotonic-send
    int-poll-skip: int-poll-skip
    int-nonmonotonic-poll: int-nonmonotonic-poll
    poll-skip: poll-skip
    nonmonotonic-poll: nonmonotonic-poll
    no-reads: no message was read
    undecided: 1 was sent to log x more than once (lines 2 and 4), so it is unknown which of them was read
    "#);
}

#[test]
fn evidence_of_logs() {
    insta::assert_snapshot!(evidence_lines(&message_logs()), @r#"
    lost-write:
      log x: 1 at offset 0 (line 2) was never read, though 2 at offset 1 (line 8) was
    aborted-read:
      log x: 1 was read (line 4), and failed to be sent (line 2)
    phantom:
      log y: 1 was read (line 6), and never sent
    precommitted-read:
      log x: 1 was sent and read (line 2)
    inconsistent-offsets:
      log x: 1 at offset 0 (line 6), and 2 at offset 0 (line 8)
    duplicate:
      log x: 1 at offset 0 (line 2), and 1 at offset 1 (line 4)
    realtime-reorder:
      log x: 1 at offset 1 (line 2) was acknowledged before 2 at offset 0 (line 4) was sent
    nonmonotonic-send:
      log x: 1 at offset 1 (line 2) was followed by 2 at offset 0 (line 4)
    int-nonmonotonic-send:
      log x: 1 at offset 1 (line 2) was followed by 2 at offset 0 (line 2)
    int-poll-skip:
      log x: 1 at offset 0 (line 10) was followed by 3 at offset 7 (line 10), without 2 at offset 3 (line 4)
    int-nonmonotonic-poll:
      log x: 2 at offset 3 (line 10) was followed by 1 at offset 0 (line 10)
    poll-skip:
      log x: 1 at offset 0 (line 10) was followed by 3 at offset 7 (line 12), without 2 at offset 3 (line 4)
    nonmonotonic-poll:
      log x: 2 at offset 3 (line 10) was followed by 1 at offset 0 (line 12)
    unseen:
      log x: 1 (line 2) was not read yet
    "#);
}

#[test]
fn explanations_are_described() {
    insta::assert_snapshot!(explanation_sentences(&isolation()), @r#"
    G0: each of T0 (process 0 at 0.000 s), T1 (process 1 at 0.000 s) must come before the next one, and the last before the first
    G1c: each of T0 (process 0 at 0.000 s), T1 (process 1 at 0.000 s) must come before the next one, and the last before the first
    G-single-item: each of T1 (process 1 at 0.000 s), T0 (process 0 at 0.000 s) must come before the next one, and the last before the first
    G-nonadjacent-item: each of T1 (process 1 at 0.000 s), T2 (process 2 at 0.000 s), T3 (process 3 at 0.000 s), T0 (process 0 at 0.000 s) must come before the next one, and the last before the first
    G2-item: each of T0 (process 0 at 0.000 s), T1 (process 1 at 0.000 s) must come before the next one, and the last before the first
    commit-order-cycle: each of T0 (process 0 at 0.000 s), T1 (process 0 at 0.000 s) must come before the next one, and the last before the first
    G2-item: each of T1 (process 1 at 0.000 s), T0 (process 0 at 0.000 s) must come before the next one, and the last before the first
    "#);
}
