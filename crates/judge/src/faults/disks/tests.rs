//! Tests the verdict and the wording of each kind of facts.

use super::*;
use crate::{RunCheck, Spec};
use firedrill_record::history::disks::{DamageKind, DiskObservation};
use firedrill_record::history::{Call, NodeEvent, Outcome, Record, Reply};
use firedrill_record::inventory::{Inventory, Node};
use firedrill_testkit::records::{add, done, kill, ms, record, whole};

/// A run of two nodes with one write, and a fault with these facts about n1.
fn run(facts: &[DiskFact]) -> Record {
    let mut record = record("set");
    let node = |id: &str| Node { id: id.into(), zone: "a".into(), endpoints: Default::default() };
    record.header.inventory = Inventory::new(vec![node("n1"), node("n2")]);
    add(&mut record, 0, Call::Insert { key: 0, element: 1 }, ms(1e3), ms(2e3), done());
    whole(&mut record, 1e4);
    record.faults.push(kill(0, ms(5e3), ms(6e3)));
    let mut run = record;
    run.disks.extend(facts.iter().map(|fact| DiskObservation::new(0, "n1".into(), fact.clone())));
    run
}

fn read(record: &mut Record, stage: Stage, elements: &[i64]) {
    let reply = Outcome::Ok(Reply::Values(elements.into()));
    let at = record.operations.len();
    let from = 11e3 + 10.0 * at as f64;
    add(record, 1, Call::Elements { key: 0 }, ms(from), ms(from + 1.0), reply);
    let read = &mut record.operations[at];
    read.stage = stage;
    read.node = (stage == Stage::Replica).then(|| "n1".into());
}

fn damaged() -> DiskFact {
    DiskFact::Damaged { file: "1.blk".into(), length: 900, offset: 17, how: DamageKind::Flip }
}

fn with_unreadable_key(has_other_answer: bool) -> Finding {
    let mut run = run(&[damaged()]);
    for at in [11e3, 11.1e3] {
        let error = Outcome::Fail("database disk image is malformed".into());
        add(&mut run, 1, Call::Elements { key: 1 }, ms(at), ms(at + 1.0), error);
        run.operations.last_mut().unwrap().stage = Stage::Final;
    }
    if has_other_answer {
        read(&mut run, Stage::Final, &[1]);
    }
    cases(&run, true).remove(0).finding
}

/// The finding of each kind of facts.
pub(crate) fn all() -> Vec<Finding> {
    let usage = |has_written, elsewhere: &[&str]| DiskFact::Usage {
        has_written,
        elsewhere: elsewhere.iter().map(ToString::to_string).collect(),
    };
    let lost = |files: &[(&str, u64)]| DiskFact::Lost {
        files: files.iter().map(|(file, bytes)| (file.to_string(), *bytes)).collect(),
        follows_write: true,
    };
    let down =
        || DiskFact::Down { log: "it ended (exit code 1); the end of its log:\n  bad".into() };
    let all = [
        vec![usage(true, &[]), lost(&[])],
        vec![usage(true, &[]), lost(&[("wal", 20_000), ("heap", 5)])],
        vec![usage(false, &[]), lost(&[])],
        vec![usage(true, &["/srv/wal"]), lost(&[])],
        vec![usage(true, &[]), lost(&[]), down()],
        vec![usage(false, &[]), DiskFact::Syncs { count: 3, failed: false }],
        vec![usage(true, &[]), DiskFact::Syncs { count: 0, failed: false }],
        vec![usage(true, &[]), lost(&[]), DiskFact::OtherSyncs],
        vec![damaged()],
        vec![damaged(), down()],
    ];
    let all = all.map(|facts| cases(&run(&facts), true).remove(0).finding);
    all.into_iter().chain([with_unreadable_key(true)]).collect()
}

#[test]
fn each_kind_of_facts_has_its_verdict() {
    let lines = all().into_iter().map(|finding| format!("{}: {}", finding.code, finding.summary));
    insta::assert_snapshot!(lines.into_iter().collect::<Vec<_>>().join("\n"), @r"
    ok: no file has lost any bytes
    ok: 2 files lost 20 kB that were not synced, most of all wal of n1
    data-elsewhere: the nodes wrote no data to their disks under load, so the power loss could discard none; let them keep their data in `{data}`, or in a volume of their own
    data-elsewhere: n1 writes to /srv/wal, which the fault does not reach; let it keep its data in `{data}`, or in a volume of its own
    node-not-started: n1 cannot run on its own files: it ended (exit code 1)
    ok: the fault met 3 syncs of the nodes
    no-syncs: the nodes made no sync during the fault, so it did not affect them; does the load write to them? If so, let the fault last longer, or use `power-loss` to test nodes that never sync
    syncs-not-held: data kept reaching the disks while firedrill held back syncs, as with io_uring or AIO, so a sync that follows its answer would go unnoticed; cut the power during a `disk-stall`, which holds back these syncs, too
    ok: flipped a bit at byte 17 of 900 in 1.blk, and n1 runs again
    ok: flipped a bit at byte 17 of 900 in 1.blk, and n1 refuses to run
    data-unreadable: the system runs, but at the end it answers each read of k1 with an error: database disk image is malformed
    ");
    assert_eq!(cases(&run(&[DiskFact::Usage { has_written: true, elsewhere: vec![] }]), true), []);
}

#[test]
fn damaged_replica_must_have_the_data_of_the_system() {
    for (elements, verdict) in [(&[1][..], Verdict::Pass), (&[], Verdict::Fail)] {
        let mut run = run(&[damaged()]);
        read(&mut run, Stage::Final, &[1]);
        read(&mut run, Stage::Replica, elements);
        assert_eq!(cases(&run, true)[0].finding.verdict, verdict);
        assert!(unread_nodes(&run, false).is_empty());
    }
}

#[test]
fn damaged_node_is_unread_unless_it_leads_at_the_end() {
    let mut run = run(&[damaged()]);
    assert_eq!(unread_nodes(&run, true).len(), 1);
    for (node, unread) in [("n1", 0), ("n2", 1)] {
        let kind = NodeEventKind::Leads;
        run.nodes.push(NodeEvent { at: ms(7e3), node: node.into(), kind });
        assert_eq!((unread_nodes(&run, true).len(), unread_nodes(&run, false).len()), (unread, 1));
    }
}

#[test]
fn errors_of_a_system_that_answers_nothing_are_no_unreadable_data() {
    assert_eq!(with_unreadable_key(false).code, Code::Ok);
}

#[test]
fn asynchronous_io_is_named_if_a_stall_cannot_reach_it() {
    let traced = |has_async_io| DiskFact::Traced { cost: Default::default(), has_async_io };
    let syncs = |count| DiskFact::Syncs { count, failed: false };
    let only_async = cases(&run(&[syncs(0), traced(true)]), true).remove(0).finding;
    assert_eq!((only_async.code, &*only_async.summary), (Code::NoSyncs, text::ONLY_ASYNC_IO));
    assert_eq!(nodes_with_async_io(&run(&[syncs(3), traced(true)])).len(), 1);
    assert!(nodes_with_async_io(&run(&[syncs(3), traced(false)])).is_empty());
}

fn cases(record: &Record, checks_data: bool) -> Vec<Case> {
    super::cases(record, checks_data, &RunCheck::from(Spec::Convergence(Default::default())))
}
