//! Tests with scripted members in virtual time.

use std::sync::Mutex;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::*;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::file;
use firedrill_record::history::{Call, Outcome, Process};
use firedrill_workload::client::Replicas;
use firedrill_workload::client::{Client, ClientError};

/// The state of all members, each starting at a time in milliseconds. `None`: the client does not support the query.
type Script = Vec<(u64, Option<Vec<(NodeId, MemberStatus)>>)>;

struct Scripted {
    started_at: Instant,
    script: Mutex<Script>,
    polls: Mutex<u32>,
}

impl Driver for Scripted {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Err(ClientError { client: "scripted", error: firedrill_workload::Error::NoWorkload })
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Replicas for Scripted {
    fn read_replica<'a>(&'a self, _: &'a NodeId, _: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async { None })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async {
            *self.polls.lock().unwrap() += 1;
            sleep(Duration::from_millis(100)).await;
            let now = self.started_at.elapsed().as_millis() as u64;
            let script = self.script.lock().unwrap();
            script.iter().rfind(|(from, _)| *from <= now).and_then(|(_, states)| states.clone())
        })
    }
}

fn states_of(n1: MemberStatus, n2: MemberStatus) -> Option<Vec<(NodeId, MemberStatus)>> {
    Some(vec![("n1".into(), n1), ("n2".into(), n2)])
}

fn behind(entries: u32) -> MemberStatus {
    MemberStatus::Behind(format!("{entries} entries short"))
}

/// Polls until the members have recovered after `healed`, or until `limit` (both in ms). Returns the records, the
/// time waited in ms, and the number of polls.
async fn watch_members(script: Script, healed: u64, limit: u64) -> (Vec<String>, u64, u32) {
    let ms = |ms: u64| Time(ms * 1_000_000);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let bus = Arc::new(crate::events::tests::bus(folder.path(), vec![]));
    let started_at = Instant::now();
    let driver = Arc::new(Scripted { started_at, script: script.into(), polls: Mutex::new(0) });
    let nodes = vec!["n1".into(), "n2".into(), "proxy".into()];
    let roster = Arc::new(Roster::default());
    roster.update(Some([("proxy".into(), Membership::Outsider)].into()));
    let mut watch = Watch::start(nodes, roster, driver.clone(), bus, None, vec![]);
    watch.wait_for_recovery(ms(healed), ms(limit)).await;
    let waited = started_at.elapsed().as_millis() as u64;
    watch.end().await;
    let written = file::read(&path).unwrap().nodes.into_iter().map(|event| match event.kind {
        NodeEventKind::Stands { standing, after } => {
            let at = event.at.0 / 1_000_000;
            let after = after.0 / 1_000_000;
            format!("{after}..{at} {} {}", event.node, standing.describe())
        }
        other => panic!("{other:?}"),
    });
    let polls = *driver.polls.lock().unwrap();
    (written.collect(), waited, polls)
}

#[tokio::test(start_paused = true)]
async fn changes_and_final_states_are_recorded() {
    let full = || MemberStatus::Full;
    let script = vec![
        (0, states_of(full(), full())),
        (1_000, states_of(behind(9), full())),
        (1_500, states_of(behind(4), full())),
        (2_000, states_of(full(), full())),
    ];
    let (written, waited, _) = watch_members(script, 1_200, 60_000).await;
    let expected = [
        "0..100 n1 full",
        "0..100 n2 full",
        "600..1300 n1 behind: 9 entries short",
        "1800..2500 n1 full", // fewer missing entries are not a new state
        "3000..3700 n1 full",
        "3000..3700 n2 full",
    ];
    assert_eq!(written, expected);
    assert_eq!(waited, 3_700, "two asks after the first that found all of them full");
}

#[tokio::test(start_paused = true)]
async fn absent_member_is_polled_until_after_the_limit() {
    let gone = MemberStatus::Absent("no connection".into());
    let (written, waited, _) =
        watch_members(vec![(0, states_of(MemberStatus::Full, gone.clone()))], 0, 2_000).await;
    assert_eq!(waited, 2_500);
    assert_eq!(written.last().unwrap(), "1800..2500 n2 absent: no connection");
}

#[tokio::test(start_paused = true)]
async fn recovery_requires_a_poll_after_the_heal() {
    let full = || states_of(MemberStatus::Full, MemberStatus::Full);
    let (_, waited, _) = watch_members(vec![(0, full())], 5_000, 60_000).await;
    assert_eq!(waited, 5_500, "the first ask that began after the heal");
}

#[tokio::test(start_paused = true)]
async fn unsupported_query_is_not_repeated() {
    let (written, waited, polls) = watch_members(vec![(0, None)], 60_000, 120_000).await;
    assert_eq!((waited, polls), (100, 1));
    let state = "unknown: the client does not support member states";
    let both = ["n1", "n2"].map(|node| format!("0..100 {node} {state}"));
    assert_eq!(written, [both.clone(), both].concat());
}

#[tokio::test(start_paused = true)]
async fn omitted_member_is_unknown() {
    let script = vec![(0, Some(vec![("n1".into(), MemberStatus::Full)]))];
    let (written, ..) = watch_members(script, 0, 300).await;
    assert!(written.contains(&"0..100 n2 unknown: the client did not report its state".into()));
}

#[test]
fn members_are_those_before_the_first_fault() {
    let roster = Roster::default();
    assert_eq!(roster.replicas(), None);
    let n1 = NodeId::new("n1");
    let n2 = NodeId::new("n2");
    let replica = Membership::Replica;
    let outsider = Membership::Outsider;
    roster.update(Some([(n1.clone(), replica), (n2.clone(), outsider)].into()));
    // The system now reports a member that no node accounts for, and n1 is silent.
    roster.update(Some([].into()));
    roster.freeze();
    assert!(!roster.update(Some([(n2.clone(), outsider)].into())));
    assert_eq!((roster.replicas(), roster.of(&n2)), (Some(vec![n1]), None));
}
