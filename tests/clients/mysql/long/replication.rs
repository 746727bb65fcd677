//! Tests a primary with replicas. The client logs in as `root`, which `read_only` does not bind.

use super::*;
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::Membership;
use firedrill_testkit::eventually;
use firedrill_testkit::ports;

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_mariadb_are_judged() {
    replicas_are_judged(Product::Mariadb, &[], true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_mysql_are_judged() {
    replicas_are_judged(Product::Mysql, &["--gtid-mode=ON", "--enforce-gtid-consistency"], true)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_mysql_are_judged_without_gtids() {
    replicas_are_judged(Product::Mysql, &["--gtid-mode=OFF"], false).await;
}

async fn replicas_are_judged(product: Product, options: &[&str], has_gtids: bool) {
    let Some(mut servers) = Servers::new(product, 2) else { return };
    (0..2).for_each(|index| servers.start(index, options));
    let driver = servers.driver(Login::default(), Model::Register);
    refused(driver.clone(), "both n1 and n2 accept writes").await;
    assert_eq!(driver.leader().await, None);

    // The replica is the first node, and accepts writes.
    servers.follow(0, 1);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut client = driver.client(0).unwrap();
    ok(&mut client, write(1)).await;
    assert_eq!(client.node(&READ), Some("n2".into()));
    member_statuses(&driver, &["full", "full"]).await;
    assert_eq!(driver.leader().await, Some("n2".into()));
    let members = driver.members().await.unwrap();
    assert_eq!(members.into_values().collect::<Vec<_>>(), [Membership::Replica; 2]);

    servers.sql(1, "CREATE USER weak IDENTIFIED BY 'secret'; GRANT ALL ON firedrill.* TO weak");
    let weak = servers.driver(user("weak"), Model::Register);
    member_statuses(&weak, &["unknown: `user` may not see"; 2]).await;
    refused(weak.clone(), "run `GRANT REPLICA").await;
    let privilege =
        if product == Product::Mysql { "REPLICATION CLIENT" } else { "REPLICA MONITOR" };
    servers.sql(1, &format!("GRANT {privilege} ON *.* TO weak"));
    member_statuses(&weak, &["full", "full"]).await;

    servers.sql(0, "STOP REPLICA IO_THREAD");
    member_statuses(&driver, &["behind: its I/O thread has stopped", "full"]).await;
    servers.sql(0, "START REPLICA; STOP REPLICA SQL_THREAD");
    member_statuses(&driver, &["behind: its SQL thread has stopped", "full"]).await;
    let delay = |seconds| match product {
        Product::Mariadb => format!("STOP REPLICA; CHANGE MASTER TO master_delay = {seconds}"),
        Product::Mysql => {
            format!("STOP REPLICA; CHANGE REPLICATION SOURCE TO source_delay = {seconds}")
        }
    };
    servers.sql(0, &format!("{}; START REPLICA", delay(3600)));
    ok(&mut client, write(2)).await;
    let lag = if has_gtids { "behind: 1 transactions behind" } else { "bytes of the log behind" };
    member_statuses(&driver, &[lag, "full"]).await;
    let stale = driver.read_replica(&"n1".into(), &READ).await;
    assert_eq!(stale, Some(Outcome::Ok(Reply::Value(Some(1)))));
    servers.sql(0, &format!("{}; START REPLICA", delay(0)));
    member_statuses(&driver, &["full", "full"]).await;
    if has_gtids {
        servers.sql(0, "CREATE DATABASE errant");
        member_statuses(&driver, &["behind: it has errant transactions", "full"]).await;
    }

    servers.kill(1);
    fails(&mut client, write(3), "").await; // the client may not have noticed the end of its session
    fails(&mut client, write(3), "no server accepts writes").await;
    member_statuses(&driver, &["behind: there is no single primary", "absent"]).await;
    servers.sql(0, "STOP REPLICA; RESET REPLICA ALL");
    assert_eq!(ok(&mut client, READ).await, Reply::Value(Some(2)));
    assert_eq!(driver.leader().await, Some("n1".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn write_that_waits_for_a_semi_synchronous_replica_is_unknown() {
    let Some(mut servers) = Servers::new(Product::Mariadb, 1) else { return };
    servers.start(0, &["--rpl-semi-sync-master-timeout=3600000"]);
    let driver = servers.driver(Login::default(), Model::Register);
    driver.prepare(ReadyWait::default()).await.unwrap();
    servers.sql(0, "SET GLOBAL rpl_semi_sync_master_enabled = ON");
    let mut client = driver.client(0).unwrap();
    let waiting = tokio::spawn(async move { client.invoke(&write(1)).await });
    let query = "SELECT id FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%'";
    eventually("the write waits", || {
        servers.sql(0, query).parse::<u32>().map(drop).map_err(|e| e.to_string())
    });
    servers.sql(0, &format!("KILL {}", servers.sql(0, query)));
    let outcome = waiting.await.unwrap();
    assert!(matches!(outcome, Outcome::Unknown(_)), "{outcome:?}");
    let mut client = driver.client(1).unwrap();
    assert_eq!(ok(&mut client, READ).await, Reply::Value(Some(1)));

    servers.sql(0, "SET GLOBAL rpl_semi_sync_master_timeout = 1");
    ok(&mut client, write(2)).await;
    member_statuses(&driver, &["behind: semi-synchronous replication has fallen back"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_is_not_taken_for_its_server() {
    let Some(mut servers) = Servers::new(Product::Mariadb, 1) else { return };
    servers.start(0, &[]);
    let front = ports::one();
    let back = servers.ports[0];
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", front)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = tokio::net::TcpStream::connect(("127.0.0.1", back)).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut server).await },
            );
        }
    });
    let driver = servers::driver(&[front, back], Login::default(), Model::Register, 20 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    member_statuses(&driver, &["unknown: another server answers", "full"]).await;
    assert_eq!(driver.leader().await, Some("n2".into()));
    let members = driver.members().await.unwrap().into_values();
    assert_eq!(members.collect::<Vec<_>>(), [Membership::Outsider, Membership::Replica]);
    assert_eq!(driver.read_replica(&"n1".into(), &READ).await, None);
}
