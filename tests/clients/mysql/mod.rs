//! Tests the mysql client with real servers on loopback. Skipped with a message if they are not installed.

mod long;
mod servers;

use firedrill::secret::Secret;
use firedrill::workload::Model;
use firedrill::workload::client::mysql::{Login, Mysql};
use firedrill::workload::client::{Client, Driver};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome, Reply, Step};
use servers::{Product, SECOND, Servers};

const READ: Call = Call::Read { key: 0 };

fn write(value: i64) -> Call {
    Call::Write { key: 0, value }
}

fn user(name: &str) -> Login {
    Login { user: name.into(), password: Some(Secret::literal("secret")), ..Login::default() }
}

async fn ok(client: &mut Box<dyn Client>, call: Call) -> Reply {
    match client.invoke(&call).await {
        Outcome::Ok(reply) => reply,
        other => panic!("{call:?}: {other:?}"),
    }
}

async fn fails(client: &mut Box<dyn Client>, call: Call, expected: &str) {
    let outcome = client.invoke(&call).await;
    assert!(matches!(&outcome, Outcome::Fail(reason) if reason.contains(expected)), "{outcome:?}");
}

/// Asserts that `prepare` fails with these words, before its time limit.
async fn refused(driver: Mysql, expected: &str) {
    let reason = driver.prepare(ReadyWait::default()).await.expect_err(expected).to_string();
    assert!(reason.contains(expected) && !reason.contains("writes within"), "{expected}: {reason}");
}

/// Waits until the servers' states contain these words.
async fn member_statuses(driver: &Mysql, expected: &[&str]) {
    let mut statuses = vec![];
    for _ in 0..300 {
        statuses = driver.member_statuses().await.unwrap();
        if statuses.iter().zip(expected).all(|((_, s), words)| s.describe().contains(words)) {
            return;
        }
        tokio::time::sleep(SECOND / 5).await;
    }
    panic!("the servers say {statuses:?}, not {expected:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_model_works_with_a_real_mariadb() {
    every_model_works(Product::Mariadb).await;
}

/// Percona XtraDB Cluster refuses that level. This proxy makes MariaDB do so, and counts the locking reads.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_lock_their_reads_if_serializable_is_refused() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let Some(mut servers) = Servers::new(Product::Mariadb, 1) else { return };
    servers.start(0, &[]);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = servers.ports[0];
    let (locks, counted) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = tokio::net::TcpStream::connect(("127.0.0.1", server)).await.unwrap();
            let (mut requests, mut client) = client.into_split();
            let (mut answers, mut server) = server.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut answers, &mut client).await });
            let locks = locks.clone();
            let mut packet = Vec::with_capacity(1 << 16);
            tokio::spawn(async move {
                while let Ok(1..) = requests.read_buf(&mut packet).await {
                    if packet.ends_with(b"SERIALIZABLE") {
                        *packet.last_mut().unwrap() = b'X';
                    } else if packet.ends_with(b"LOCK IN SHARE MODE") {
                        locks.send(()).unwrap();
                    }
                    server.write_all(&packet).await.unwrap();
                    packet.clear();
                }
            });
        }
    });
    let login = Login {
        sslmode: firedrill::workload::client::ssl_mode::SslMode::Disable,
        ..Login::default()
    };
    let driver = servers::driver(&[port], login, Model::Bank, 20 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut client = driver.client(0).unwrap();
    ok(&mut client, Call::Transfer { from: 0, to: 1, amount: 30 }).await;
    let steps = [Step::Append { key: 0, value: 7 }, Step::Read { key: 0 }];
    assert_eq!(
        ok(&mut client, Call::Txn { steps: steps.into() }).await,
        Reply::Txn([None, Some(vec![7])].into())
    );
    assert_eq!(counted.len(), 1);
}

async fn every_model_works(product: Product) {
    let Some(mut servers) = Servers::new(product, 1) else { return };
    // With these settings, a client that relies on the defaults would never commit.
    servers.start(0, &["--autocommit=0", "--completion-type=CHAIN"]);
    let grant = "GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON `a``b`.* TO drill";
    servers.sql(0, &format!("CREATE USER drill IDENTIFIED BY 'secret'; {grant}"));
    let database = || "a`b".to_string();
    let root = servers.driver(Login { database: database(), ..Login::default() }, Model::Bank);
    member_statuses(&root, &["full"]).await;
    assert_eq!(root.leader().await, Some("n1".into()));
    assert_eq!(root.members().await.unwrap().len(), 1);
    assert!(!servers.sql(0, "SHOW DATABASES").contains("a`b"), "only `prepare` creates something");

    let driver = servers.driver(Login { database: database(), ..user("drill") }, Model::Bank);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut c = driver.client(0).unwrap();
    assert_eq!(ok(&mut c, READ).await, Reply::Value(None));
    assert_eq!(ok(&mut c, write(-5)).await, Reply::Done);
    for (from, to, is_swapped) in [(0, 9, false), (-5, 7, true), (7, 7, true), (-5, 8, false)] {
        assert_eq!(ok(&mut c, Call::Cas { key: 0, from, to }).await, Reply::Swapped(is_swapped));
    }
    let replica = driver.read_replica(&"n1".into(), &READ).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
    assert_eq!(driver.read_replica(&"n1".into(), &write(1)).await, None);

    assert_eq!(ok(&mut c, Call::Total { key: 1 }).await, Reply::Value(Some(0)));
    ok(&mut c, Call::Add { key: 1, delta: 5 }).await;
    ok(&mut c, Call::Add { key: 1, delta: -2 }).await;
    assert_eq!(ok(&mut c, Call::Total { key: 1 }).await, Reply::Value(Some(3)));

    // More rows than the numbers of packets can count.
    for element in (0..300).rev() {
        ok(&mut c, Call::Insert { key: 1, element }).await;
    }
    assert_eq!(ok(&mut c, Call::Elements { key: 1 }).await, Reply::Values((0..300).collect()));

    ok(&mut c, Call::Transfer { from: 0, to: 4, amount: 30 }).await;
    let overdraft = ok(&mut c, Call::Transfer { from: 0, to: 1, amount: 71 }).await;
    assert_eq!(overdraft, Reply::Swapped(false));
    fails(&mut c, Call::Transfer { from: 8, to: 1, amount: 1 }, "account 8 does not exist").await;
    fails(&mut c, Call::Transfer { from: 1, to: 9, amount: 1 }, "account 9 does not exist").await;
    driver.prepare(ReadyWait::default()).await.expect("preparing twice changes nothing");
    let balances = [(0, 70), (1, 100), (2, 100), (3, 100), (4, 130)];
    assert_eq!(ok(&mut c, Call::Balances).await, Reply::Balances(Box::new(balances.into())));

    // These transactions deadlock, and are repeated.
    let appending = (0..4).map(|process| {
        let mut client = driver.client(process).unwrap();
        tokio::spawn(async move {
            for value in (0..10).map(|i| i64::from(process) * 10 + i) {
                let steps = [Step::Read { key: 0 }, Step::Append { key: 0, value }];
                ok(&mut client, Call::Txn { steps: steps.into() }).await;
            }
        })
    });
    for appended in appending.collect::<Vec<_>>() {
        appended.await.unwrap();
    }
    let steps = [Step::Read { key: 0 }, Step::Read { key: 1 }];
    let Reply::Txn(lists) = ok(&mut c, Call::Txn { steps: steps.into() }).await else { panic!() };
    assert_eq!((lists[0].as_ref().unwrap().len(), &lists[1]), (40, &Some(vec![])));
    fails(&mut c, Call::Dequeue { key: 1 }, "does not support").await;

    member_statuses(&driver, &["unknown: `user` may not see whether the server is a replica"])
        .await;
    let mut privileged = root.client(0).unwrap();
    ok(&mut privileged, write(1)).await;
    servers.sql(0, "SET GLOBAL read_only = ON");
    fails(&mut privileged, write(2), "n1: database does not allow writes").await;
    fails(&mut privileged, write(2), "no server accepts writes").await;
    assert_eq!(root.leader().await, None);
    servers.sql(0, "SET GLOBAL read_only = OFF");

    let tables = ["registers", "counters", "elements", "accounts", "lists"];
    let runs = tables.map(|table| format!("SELECT run FROM `a``b`.firedrill_{table}"));
    servers.sql(0, "INSERT INTO `a``b`.firedrill_registers VALUES ('other', 1, 1); COMMIT");
    driver.remove_data().await.unwrap();
    assert_eq!(servers.sql(0, &runs.join(" UNION ")), "other");

    // A session that ended while it was idle costs no operation.
    ok(&mut c, write(3)).await;
    servers.kill(0);
    servers.start(0, &[]);
    assert_eq!(ok(&mut c, READ).await, Reply::Value(Some(3)));
}
