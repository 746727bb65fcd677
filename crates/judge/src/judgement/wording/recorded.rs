//! The summaries of the recorded histories that fail.

use std::path::Path;

use crate::Spec;
use firedrill_record::history::file;

/// Describes the finding for a recorded history. The file name up to `--` is the check.
fn described(path: &Path) -> String {
    let name = path.file_stem().unwrap().to_str().unwrap();
    let check = name.split_once("--").unwrap().0;
    let record = file::read(path).unwrap_or_else(|e| panic!("{e}"));
    let spec: Spec = match record.header.labels.get("check") {
        Some(text) => serde_json::from_str(text).unwrap(),
        None if check == "queue" => Spec::Queue(Default::default()),
        None if check == "convergence" => Spec::Convergence(Default::default()),
        None => serde_json::from_value(check.into()).unwrap(),
    };
    format!("{name}\n    {}", spec.check(&record).summary)
}

#[test]
fn recorded_histories_are_described() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../check/tests/histories/fail");
    let files = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let mut lines: Vec<String> = files.map(|path| described(&path)).collect();
    lines.sort();
    insta::assert_snapshot!(lines.join("\n"), @r#"
    alert--fires-too-late
        fault 1: kill e1 (a): EtcdMemberDown{cluster="im"} fired 3.86 s (2.85 s to 4.86 s) after the injection, allowed 1s
    availability--dropped-operations-count
        availability 90.09% (500 of 555), required 99%
    availability--refused-operations-count
        availability 87.6% (438 of 500), required 99%
    bank--half-a-transfer-is-seen
        total 295, expected 300: 5 missing, read at 0.004 s (1 of 3 readings wrong)
    bank--missing-from-the-first-reading-on
        total 195, expected 200: 5 missing, read at 0.000 s (2 of 2 readings wrong)
    bank--money-from-nothing
        total 205, expected 200: 5 made from nothing, read at 0.004 s (1 of 2 readings wrong)
    bank--overdrawn
        account a0 is overdrawn: -5, read at 0.004 s (1 of 2 readings wrong)
    convergence--one-replica-is-behind
        replicas differ after the heal in 1 of 1 object: the final read returned 1, n3 returned nothing
    convergence--replicas-agree-on-less-than-the-system-says
        replicas differ after the heal in 1 of 1 object: the final read returned [1 2], n1 returned [1]
    counter--acknowledged-addition-missing
        counter k0 was 2, allowed 3 to 3 (1 read of 1 out of bounds)
    counter--retried-addition-counts-twice
        counter k0 was 2, allowed 1 to 1 (1 read of 1 out of bounds)
    exec--program-finds-two-masters
        two masters
    latency--late-start-counts
        latency max 500 ms, allowed 100ms
    latency--slow-operations
        latency p99 80 ms, allowed 5ms
    linearizable--failed-write-is-read
        register k0: process 3 found 5, although `write k0 = 5` of process 2 was reported as failed (refused)
    linearizable--read-from-the-future
        register k0: process 3 found 7, before it was written
    linearizable--stale-read-after-ack
        register k0: stale: process 2 found 1, 1.0 ms after `write k0 = 2` of process 1 was acknowledged, during fault 1: kill n1
    linearizable--two-swaps-of-one-value
        register k0: from 0.003 s to 0.009 s, 2 compare-and-sets found 1, and no operation set 1
    linearizable--unknown-write-comes-and-goes
        register k0: stale: process 3 found 1, 1.0 ms after process 3 had read 2
    list-append--aborted-read
        aborted read (G1a): a read of k0 has 1, whose transaction failed (T1 (process 2 at 0.006 s), T0 (process 1 at 0.000 s))
    list-append--acknowledged-append-lost
        read skew (G-single-item-realtime): T2 (process 3 at 0.010 s) read k0 without the 2 that was appended by T1 (process 2 at 0.006 s), and so on in a cycle of 2 transactions, which no serial order explains
    list-append--append-applied-twice
        duplicate element (duplicate-elements): a read of k0 has 1 twice (T1 (process 2 at 0.006 s))
    list-append--each-sees-the-other
        circular information flow (G1c): T0 (process 1 at 0.000 s) appended 1 to k0, which was read by T1 (process 2 at 0.000 s), and so on in a cycle of 2 transactions, which no serial order explains
    list-append--incompatible-orders
        incompatible orders (incompatible-order): two reads of k0, of which neither continues the other (T3 (process 4 at 0.003 s), T2 (process 3 at 0.003 s))
    list-append--intermediate-read
        intermediate read (G1b): a read of k0 ends with 1, which is not its writer's last append (T1 (process 2 at 0.003 s), T0 (process 1 at 0.000 s)) (and 1 more anomaly)
    list-append--own-append-unseen
        internal inconsistency (internal): a read of k0 contradicts what its own transaction did before (T0 (process 1 at 0.000 s))
    list-append--stale-read-in-real-time
        read skew (G-single-item-realtime): T1 (process 2 at 0.006 s) read k0 without the 1 that was appended by T0 (process 1 at 0.000 s), and so on in a cycle of 2 transactions, which no serial order explains
    list-append--write-skew
        write skew (G2-item): T0 (process 1 at 0.000 s) read k0 without the 2 that was appended by T1 (process 2 at 0.001 s), and so on in a cycle of 2 transactions, which no serial order explains
    log--acknowledged-message-lost
        1 message of log k0 acknowledged and lost
    log--later-message-stands-first
        log k0: a message precedes one that was acknowledged before it was sent
    log--read-before-it-was-sent
        log k0: message 1.0 was read, and never sent
    log--readers-disagree
        log k0: readers disagree on offset 1; log k0: message 2.0 is duplicated, at offsets 1 and 2
    log--retry-appended-twice
        log k0: message 1.0 is duplicated, at offsets 0 and 1
    log--senders-messages-reordered
        log k0: messages of sender 1 are reordered: 1 before 0
    lost-writes--three-of-a-counter
        3 of 5 acknowledged writes lost, allowed 0
    lost-writes--three-of-a-list
        3 of 5 acknowledged writes lost, allowed 0; the oldest 978 ms before the final read
    lost-writes--three-of-a-log
        3 of 5 acknowledged writes lost, allowed 0; the oldest 978 ms before the final read
    lost-writes--three-of-a-queue
        3 of 5 acknowledged writes lost, allowed 0; the oldest 988 ms before the final read
    lost-writes--three-of-a-register
        at least 3 of 10 acknowledged writes lost, allowed 0; the oldest 928 ms before the final read; 4 could be judged, the others were overwritten unread
    lost-writes--three-of-a-set
        3 of 10 acknowledged writes lost, allowed 0; the oldest 968 ms before the final read
    node-deaths--none-allowed
        1 node death that firedrill did not cause, allowed 0
    probe--member-is-back-too-late
        fault 1: kill e1 (a): up back after 1.89 s (873 ms to 2.90 s); the last bad sample was 0 at 19.03 s; required at least 1 within 500ms of the heal
    queue--acknowledged-element-lost
        1 element of k0 acknowledged and lost
    queue--element-delivered-twice
        element 1 of k0 was taken more than once
    queue--empty-though-it-was-not
        k0 was taken out of order
    queue--phantom-element
        element 8 of k0 was taken, and never enqueued
    queue--second-before-first
        k0 was taken out of order
    queue--taken-from-where-nothing-was-put
        element 7 of k0 was taken, and never enqueued
    recovery--back-too-late
        fault 1: kill n1: outage 1.24 s (1.22 s to 1.24 s), allowed 1s
    recovery--flapping-does-not-count-as-back
        fault 1: kill n1: outage 3.02 s (3.00 s to 3.02 s; half of the operations failed), allowed 2s
    recovery--the-heal-disturbs-longer-than-the-fault
        fault 1: kill n1: after the heal, from 7.00 s: outage 2.50 s (2.48 s to 2.52 s), allowed 2s
    redundancy--back-too-late-after-the-second-heal
        fault 2: isolate n3 (dc3) | n1, n2: all members caught up 2.79 s (2.28 s to 3.30 s) after the heal, allowed 2s; the last was n1, behind: it reports etcdserver: no leader
    redundancy--member-without-its-data-never-joins-again
        fault 1: kill n3 (dc3): n3 is not back 3.06 s after the heal, allowed 3s: absent (connection lost: Connection reset by peer (os error 104)), not full since 2.03 s, its process died at 3.07 s: exit code 1
    sessions--answer-before-its-question
        causal does not hold: process 3 read nothing from k0 although it had read k1 = 2 before, which process 2 wrote after it read k0 = 1, during fault 1: kill n1
    sessions--own-write-unseen
        read-your-writes does not hold: process 1 read k0 = 1 although it had written k0 = 2 before, so k0 = 2 came before k0 = 1; process 1 wrote k0 = 1 before it wrote k0 = 2
    set--acknowledged-element-lost
        1 element acknowledged and lost; the first: element 1 of k0, inserted at 0.000 s
    set--element-twice
        1 element twice in one read; the first: element 1 of k0, inserted at 0.000 s
    set--phantom-element
        1 element read and never inserted; the first: element 7 of k0, read at 0.002 s, with no fault injected
    set--stale-read-after-ack
        1 element missed by a later read, and there again (stale); the first: element 1 of k0, inserted at 0.000 s, with no fault injected
    "#);
}
