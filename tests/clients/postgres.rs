//! Tests the postgres client with real servers on loopback. Skipped with a message if PostgreSQL is not installed.
#![cfg(feature = "postgres")]

use std::time::Duration;

use crate::postgres_servers::{Pair, SECOND};
use firedrill::inventory::NodeId;
use firedrill::workload::Model;
use firedrill::workload::client::postgres::{Login, Postgres};
use firedrill::workload::client::{Client, Driver};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome, Reply, Step};
use firedrill_testkit::ports;
use rustix::process::Signal;

const READ: Call = Call::Read { key: 0 };

async fn ok(client: &mut Box<dyn Client>, call: Call) -> Reply {
    match client.invoke(&call).await {
        Outcome::Ok(reply) => reply,
        other => panic!("{call:?}: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_model_works_with_a_real_postgresql() {
    let Some(pair) = Pair::start() else { return };
    let driver = pair.driver(Model::Bank, 10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    driver.prepare(ReadyWait::default()).await.expect("preparing twice changes nothing");
    let mut c = driver.client(0).unwrap();

    assert_eq!(ok(&mut c, Call::Read { key: 1 }).await, Reply::Value(None));
    assert_eq!(ok(&mut c, Call::Cas { key: 1, from: 0, to: 9 }).await, Reply::Swapped(false));
    assert_eq!(ok(&mut c, Call::Write { key: 1, value: -5 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Cas { key: 1, from: -5, to: 7 }).await, Reply::Swapped(true));
    assert_eq!(ok(&mut c, Call::Cas { key: 1, from: -5, to: 8 }).await, Reply::Swapped(false));
    assert_eq!(ok(&mut c, Call::Read { key: 1 }).await, Reply::Value(Some(7)));

    assert_eq!(ok(&mut c, Call::Total { key: 1 }).await, Reply::Value(Some(0)));
    assert_eq!(ok(&mut c, Call::Add { key: 1, delta: 5 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Add { key: 1, delta: -2 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Total { key: 1 }).await, Reply::Value(Some(3)));

    assert_eq!(ok(&mut c, Call::Elements { key: 1 }).await, Reply::Values(vec![]));
    assert_eq!(ok(&mut c, Call::Insert { key: 1, element: 40 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Insert { key: 1, element: 5 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Elements { key: 1 }).await, Reply::Values(vec![5, 40]));

    assert_eq!(ok(&mut c, Call::Transfer { from: 0, to: 4, amount: 30 }).await, Reply::Done);
    let overdraft = c.invoke(&Call::Transfer { from: 0, to: 1, amount: 71 }).await;
    assert_eq!(overdraft, Outcome::Ok(Reply::Swapped(false)));
    for (from, to) in [(1, 9), (9, 1)] {
        let nobody = c.invoke(&Call::Transfer { from, to, amount: 1 }).await;
        assert_eq!(nobody, Outcome::Fail("n1: account 9 does not exist".into()));
    }
    let balances =
        Reply::Balances(Box::new([(0, 70), (1, 100), (2, 100), (3, 100), (4, 130)].into()));
    assert_eq!(ok(&mut c, Call::Balances).await, balances);

    let append = |key, value| Step::Append { key, value };
    let steps = vec![append(1, 1), Step::Read { key: 1 }, append(2, 1), append(1, 2)];
    let reply = Reply::Txn([None, Some(vec![1]), None, None].into());
    assert_eq!(ok(&mut c, Call::Txn { steps: steps.into() }).await, reply);
    let steps = vec![Step::Read { key: 1 }, Step::Read { key: 2 }, Step::Read { key: 3 }];
    let reply = Reply::Txn([Some(vec![1, 2]), Some(vec![1]), Some(vec![])].into());
    assert_eq!(ok(&mut c, Call::Txn { steps: steps.clone().into() }).await, reply);

    let other = c.invoke(&Call::Dequeue { key: 1 }).await;
    assert!(matches!(other, Outcome::Fail(_)), "{other:?}");
    assert_eq!(driver.leader().await, Some("n1".into()));
    let node = NodeId::new("n1");
    let replica = driver.read_replica(&node, &Call::Txn { steps: steps.into() }).await;
    assert_eq!(replica, Some(Outcome::Ok(reply)));
    assert_eq!(driver.read_replica(&node, &Call::Dequeue { key: 1 }).await, None);

    pair.psql(0, "INSERT INTO firedrill.registers VALUES ('other', 1, 1)");
    driver.remove_data().await.unwrap();
    let tables = ["registers", "counters", "elements", "accounts", "lists"];
    let runs = tables.map(|table| format!("SELECT run FROM firedrill.{table}")).join(" UNION ");
    pair.psql(0, &format!("DO $$ BEGIN ASSERT ARRAY({runs}) = ARRAY['other']; END $$"));

    // The owner of the schema needs no right in the database.
    pair.psql(0, "DROP SCHEMA firedrill CASCADE; CREATE ROLE drill LOGIN");
    pair.psql(0, "CREATE SCHEMA firedrill AUTHORIZATION drill");
    let owner = Login { user: "drill".into(), ..Login::default() };
    let driver = pair.driver_with(owner, Model::Bank, 10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(driver.leader().await, Some("n1".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_server_makes_writes_unknown_and_reads_fail() {
    let Some(pair) = Pair::start() else { return };
    pair.driver(Model::Register, SECOND).prepare(ReadyWait::default()).await.unwrap();
    let driver = pair.driver(Model::Register, 3 * SECOND);
    let mut writer = driver.client(0).unwrap();
    let mut reader = driver.client(2).unwrap();
    ok(&mut writer, Call::Write { key: 0, value: 1 }).await;
    ok(&mut reader, READ).await;
    let port = pair.ports[0].to_string();
    let lock = "BEGIN; LOCK TABLE firedrill.registers; SELECT pg_sleep(600)";
    let mut locker = pair.command("psql");
    locker.args(["-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-c", lock]);
    let mut locker = locker.spawn().unwrap();
    let held = "DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_locks WHERE granted AND \
                mode = 'AccessExclusiveLock' AND relation = 'firedrill.registers'::regclass) \
                LOOP PERFORM pg_sleep(0.05); END LOOP; END $$";
    pair.psql(0, held);
    let write = Call::Write { key: 0, value: 2 };
    let (write, read) = tokio::join!(writer.invoke(&write), reader.invoke(&READ));
    locker.kill().unwrap();
    locker.wait().unwrap();
    assert_eq!(write, Outcome::Unknown("n1: time-out".into()));
    assert_eq!(read, Outcome::Fail("n1: time-out".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_fail_until_the_standby_is_promoted() {
    let Some(mut pair) = Pair::start() else { return };
    pair.follow();
    let driver = pair.driver(Model::Register, 5 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(driver.leader().await, Some("n1".into()));
    let mut client = driver.client(1).unwrap();
    assert_eq!(client.node(&READ), Some("n1".into()), "the last primary is tried first");
    ok(&mut client, Call::Write { key: 0, value: 1 }).await;
    assert_eq!(client.node(&READ), Some("n1".into()), "a standby takes no writes");
    replicated(&driver, 1).await;
    member_statuses(&driver, ["full", "full"]).await;

    pair.crash(0);
    member_statuses(&driver, ["absent", "behind: there is no single primary"]).await;
    let mut client = driver.client(0).unwrap();
    let refused = client.invoke(&Call::Write { key: 0, value: 2 }).await;
    let Outcome::Fail(reason) = &refused else { panic!("{refused:?}") };
    assert!(reason.contains("no server accepts writes"), "{reason}");
    assert_eq!(driver.leader().await, None);
    let dead = driver.read_replica(&"n1".into(), &READ).await;
    assert!(matches!(dead, Some(Outcome::Fail(_))), "{dead:?}");

    pair.psql(1, "SELECT pg_promote()");
    ok(&mut client, Call::Write { key: 0, value: 3 }).await;
    assert_eq!(client.node(&READ), Some("n2".into()));
    assert_eq!(driver.leader().await, Some("n2".into()));
    member_statuses(&driver, ["absent", "full"]).await;

    pair.serve(0);
    let second = "behind: it accepts writes like a primary, but the primary is n2";
    member_statuses(&driver, [second, "full"]).await;
    assert_eq!(driver.leader().await, Some("n2".into()), "the old one's timeline is older");
}

/// Waits until the servers' states begin like this.
async fn member_statuses(driver: &Postgres, expected: [&str; 2]) {
    let mut output = vec![];
    for _ in 0..100 {
        output = driver.member_statuses().await.unwrap();
        let mut both = output.iter().zip(expected);
        if both.all(|((_, member_status), expected)| member_status.describe().starts_with(expected))
        {
            return;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("the servers say {output:?}, not {expected:?}");
}

/// Waits until the standby has this value.
async fn replicated(driver: &Postgres, value: i64) {
    for _ in 0..300 {
        let read = driver.read_replica(&"n2".into(), &READ).await;
        if read == Some(Outcome::Ok(Reply::Value(Some(value)))) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("n2 never has {value}");
}

mod long {
    use super::*;
    use firedrill_core::wait::ReadyWait;

    #[tokio::test(flavor = "multi_thread")]
    async fn conflicting_transactions_are_retried_and_lose_nothing() {
        let Some(pair) = Pair::start() else { return };
        let driver = pair.driver(Model::ListAppend, 30 * SECOND);
        driver.prepare(ReadyWait::default()).await.unwrap();
        let appending = (0..4).map(|process| {
            let mut client = driver.client(process).unwrap();
            tokio::spawn(async move {
                for i in 0..10 {
                    let value = i64::from(process) * 100 + i;
                    let steps = vec![Step::Read { key: 0 }, Step::Append { key: 0, value }];
                    ok(&mut client, Call::Txn { steps: steps.into() }).await;
                }
            })
        });
        for appended in appending.collect::<Vec<_>>() {
            appended.await.unwrap();
        }
        let mut client = driver.client(9).unwrap();
        let Reply::Txn(read) =
            ok(&mut client, Call::Txn { steps: [Step::Read { key: 0 }].into() }).await
        else {
            panic!("no answer to a transaction")
        };
        assert_eq!(read[0].as_ref().unwrap().len(), 40);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn each_operation_waits_its_whole_timeout_for_a_login() {
        let Some(pair) = Pair::start() else { return };
        let driver = pair.driver(Model::Register, 8 * SECOND);
        driver.prepare(ReadyWait::default()).await.unwrap();
        let mut client = driver.client(0).unwrap();
        pair.signal(0, Signal::STOP);
        let first = client.invoke(&READ).await;
        let resume = async {
            tokio::time::sleep(5 * SECOND).await;
            pair.signal(0, Signal::CONT);
        };
        let (second, ()) = tokio::join!(client.invoke(&READ), resume);
        assert!(!first.is_ok() && second.is_ok(), "{first:?}, {second:?}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn client_leaves_a_server_that_became_read_only() {
        let Some(pair) = Pair::start() else { return };
        let driver = pair.driver(Model::Register, 5 * SECOND);
        driver.prepare(ReadyWait::default()).await.unwrap();
        let mut client = driver.client(0).unwrap();
        ok(&mut client, Call::Write { key: 0, value: 1 }).await;
        pair.psql(0, "ALTER SYSTEM SET default_transaction_read_only = on");
        pair.psql(0, "SELECT pg_reload_conf()");
        let mut outcome = Outcome::Ok(Reply::Done);
        for value in 0..300 {
            outcome = client.invoke(&Call::Write { key: 0, value }).await;
            if !outcome.is_ok() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert!(
            matches!(&outcome, Outcome::Fail(reason) if reason.contains("25006")),
            "{outcome:?}"
        );
        let next = client.invoke(&Call::Write { key: 0, value: 2 }).await;
        assert!(
            matches!(&next, Outcome::Fail(reason) if reason.contains("no server accepts")),
            "{next:?}"
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn server_is_found_at_its_new_address() {
        let Some(pair) = Pair::start() else { return };
        let [n1, closed] = [pair.ports[0], ports::one()].map(|port| format!("127.0.0.1:{port}"));
        let book: AddressBook = [("n1".into(), closed)].into_iter().collect();
        let login = Login::default();
        let driver = Postgres::new(&book, login, Model::Register, 5, 5 * SECOND, "test").unwrap();
        let mut client = driver.client(0).unwrap();
        let write = Call::Write { key: 0, value: 7 };
        assert!(matches!(client.invoke(&write).await, Outcome::Fail(_)), "nobody listens there");
        book.write(&"n1".into(), [("client".to_string(), n1)].into());
        driver.prepare(ReadyWait::default()).await.unwrap();
        assert_eq!(ok(&mut client, write).await, Reply::Done);
        assert_eq!(driver.leader().await, Some("n1".into()));
        let replica = driver.read_replica(&"n1".into(), &READ).await;
        assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn primary_is_found_if_the_server_hides_its_log_and_a_refusal_is_kept() {
    let Some(pair) = Pair::start() else { return };
    pair.psql(
        0,
        "CREATE USER guest PASSWORD 'guest'; REVOKE ALL ON pg_stat_wal_receiver FROM PUBLIC",
    );
    let password = Some(firedrill::secret::Secret::literal("guest"));
    let login = Login { user: "guest".into(), password, ..Login::default() };
    let driver = pair.driver_with(login, Model::Set, 10 * SECOND);
    assert_eq!((driver.leader().await, driver.refusal()), (Some("n1".into()), None));
    pair.psql(0, "REVOKE ALL ON FUNCTION pg_is_in_recovery FROM PUBLIC");
    assert_eq!(driver.leader().await, None);
    assert!(driver.refusal().unwrap().contains("permission denied for function pg_is_in_recovery"));
}
