//! Tests a Galera cluster of MariaDB.

use super::*;
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::wait::ReadyWait;
use firedrill_testkit::ports;

const PROVIDER: &str = "/usr/lib/galera/libgalera_smm.so";

fn start() -> Option<Servers> {
    let mut servers = Servers::new(Product::Mariadb, 3)?;
    if !std::path::Path::new(PROVIDER).exists() {
        println!("skipped: galera-4 is not installed");
        return None;
    }
    servers.user = "nobody"; // as root, the copy of the state with rsync fails
    let group = ports::several(3);
    for (index, port) in group.iter().enumerate() {
        let first = if index == 0 { String::new() } else { format!("127.0.0.1:{}", group[0]) };
        let options = format!(
            "--wsrep-on --wsrep-provider={PROVIDER} --binlog-format=ROW --wsrep-retry-autocommit=0 \
             --wsrep-cluster-address=gcomm://{first} --wsrep-node-address=127.0.0.1:{port} \
             --wsrep-node-name=n{index} --wsrep-sst-receive-address=127.0.0.1:{} \
             --wsrep-provider-options=gcache.size=8M;gmcast.listen_addr=tcp://127.0.0.1:{port};\
             ist.recv_addr=127.0.0.1:{}",
            ports::one(),
            ports::one()
        );
        servers.start(index, &options.split(' ').collect::<Vec<_>>());
    }
    Some(servers)
}

#[tokio::test(flavor = "multi_thread")]
async fn members_of_galera_are_judged() {
    let Some(mut servers) = start() else { return };
    let root = servers.driver(Login::default(), Model::Counter);
    member_statuses(&root, &["full"; 3]).await;
    servers.sql(0, "CREATE USER drill IDENTIFIED BY 'secret'; GRANT ALL ON firedrill.* TO drill");
    let driver = servers.driver(user("drill"), Model::Counter);
    driver.prepare(ReadyWait::default()).await.unwrap();
    member_statuses(&driver, &["full"; 3]).await;
    assert_eq!(driver.leader().await, Some("n1".into()));

    // Writers at all members conflict. No write that failed may have taken effect.
    let writers = servers.ports.iter().map(|port| {
        let driver = servers::driver(&[*port], user("drill"), Model::Counter, 20 * SECOND);
        tokio::spawn(async move {
            let mut client = driver.client(0).unwrap();
            let mut outcomes = vec![];
            for _ in 0..200 {
                outcomes.push(client.invoke(&Call::Add { key: 0, delta: 1 }).await);
            }
            outcomes
        })
    });
    let mut outcomes = vec![];
    for writer in writers.collect::<Vec<_>>() {
        outcomes.extend(writer.await.unwrap());
    }
    let acknowledged = outcomes.iter().filter(|outcome| outcome.is_ok()).count();
    let is_conflict = |o: &&Outcome| matches!(o, Outcome::Unknown(why) if why.contains("1213"));
    let conflicts = outcomes.iter().filter(is_conflict).count();
    println!("{acknowledged} acknowledged, {conflicts} conflicts");
    assert_eq!(acknowledged + conflicts, outcomes.len(), "{outcomes:?}");
    member_statuses(&driver, &["full"; 3]).await;
    for node in ["n1", "n2", "n3"] {
        let total = driver.read_replica(&node.into(), &Call::Total { key: 0 }).await;
        assert_eq!(total, Some(Outcome::Ok(Reply::Value(Some(acknowledged as i64)))), "{node}");
    }

    servers.sql(2, "SET GLOBAL wsrep_desync = ON");
    member_statuses(&driver, &["full", "full", "behind: its state in Galera is Donor"]).await;
    servers.sql(2, "SET GLOBAL wsrep_desync = OFF");
    let mut client = driver.client(0).unwrap();
    ok(&mut client, write(1)).await;
    servers.kill(0);
    // Writes may fail while the others exclude the member.
    for _ in 0..100 {
        if client.invoke(&write(2)).await.is_ok() {
            break;
        }
        tokio::time::sleep(SECOND / 5).await;
    }
    assert_eq!(ok(&mut client, READ).await, Reply::Value(Some(2)));
    member_statuses(&driver, &["absent", "full", "full"]).await;
    let leader = driver.leader().await.unwrap();
    assert_eq!(Some(&leader), client.node(&READ).as_ref());

    // The last member has no quorum.
    let not_primary =
        "behind: it is not a synced member of Galera's primary component: non-Primary";
    let (other, expected) = match leader.as_str() {
        "n2" => (2, ["absent", not_primary, "absent"]),
        _ => (1, ["absent", "absent", not_primary]),
    };
    servers.kill(other);
    member_statuses(&driver, &expected).await;
    assert_eq!(driver.leader().await, None);
    fails(&mut client, READ, "1047").await;
    fails(&mut client, write(3), "no server accepts writes").await;
}
