//! Tests how the redis client logs in to real servers and Sentinels, with and without TLS. Skipped with a message if
//! they are not installed.
#![cfg(feature = "redis")]

use std::path::PathBuf;

use crate::redis_servers::{Extra, Group, SECOND, member_statuses, ok};
use firedrill::secret::Secret;
use firedrill::workload::client::Driver;
use firedrill::workload::client::Leadership;
use firedrill::workload::client::redis::{Login, Options};
use firedrill::workload::client::tls::Tls;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome};
use firedrill_testkit::certificates;
use tempfile::TempDir;

fn login(username: Option<&str>, password: &str) -> Login {
    let username = username.map(String::from);
    let password = Some(Secret::literal(password));
    Login { username, password }
}

/// Asserts that `prepare` fails with these words, before its time limit.
async fn refused(group: &Group, options: Options, expected: &[&str]) {
    let failed = group.driver_with(options.clone(), SECOND).prepare(ReadyWait::default()).await;
    let reason = failed.expect_err(&format!("{options:?} is wrong")).to_string();
    assert!(expected.iter().all(|expected| reason.contains(expected)), "{expected:?}: {reason}");
    assert!(!reason.contains("was not ready within"), "{reason}");
}

/// The servers and the Sentinels have different passwords. The Sentinels announce host names.
#[tokio::test(flavor = "multi_thread")]
async fn client_logs_in_to_servers_and_sentinels() {
    let extra = Extra {
        servers: "requirepass admin\nmasterauth admin\nreplica-announce-ip localhost\n\
            user drill on >secret ~firedrill:* +@read +@write +eval +role +info\n\
            user weak on >secret ~firedrill:* +@read +@write",
        sentinels: "requirepass sentry\nsentinel sentinel-pass sentry\n\
            sentinel auth-pass mymaster admin\n\
            sentinel resolve-hostnames yes\nsentinel announce-hostnames yes",
        host: "localhost",
        ..Extra::default()
    };
    let Some(mut group) = Group::with(2, 1, TempDir::new().unwrap(), &extra) else { return };
    // One of them succeeds.
    group.greeting = "AUTH admin\r\nAUTH sentry\r\n";
    group.wait_until("s1", "SENTINEL get-master-addr-by-name mymaster", &["localhost"]);
    group.wait_until("s1", "INFO sentinel", &["slaves=1"]);

    let user = login(Some("drill"), "secret");
    let sentinel = login(None, "sentry");
    let right = Options { login: user, sentinel, ..Options::default() };
    let wrong_password = Options { login: login(Some("drill"), "wrong"), ..right.clone() };
    let no_login = Options { login: Login::default(), ..right.clone() };
    let weak = Options { login: login(Some("weak"), "secret"), ..right.clone() };
    let no_sentinel = Options { sentinel: Login::default(), ..right.clone() };
    tokio::join!(
        refused(&group, wrong_password, &["r1: login refused: WRONGPASS", "`username`"]),
        refused(&group, no_login, &["r1: login refused: NOAUTH", "`username`"]),
        refused(&group, weak, &["r1: NOPERM", "the client needs INFO"]),
        refused(&group, no_sentinel, &["s1: login refused: NOAUTH", "`sentinel: {username"]),
    );

    let driver = group.driver_with(right, 2 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(driver.leader().await, Some("r1".into()));
    member_statuses(&driver, "r1 full, r2 full, s1 full").await;
    let mut client = driver.client(0).unwrap();
    let write = Call::Write { key: 0, value: 1 };
    ok(&mut client, write.clone()).await;
    group.kill("r1");
    for _ in 0..600 {
        if client.invoke(&write).await.is_ok() {
            assert_eq!(client.node(&write), Some("r2".into()));
            return;
        }
        tokio::time::sleep(SECOND / 20).await;
    }
    panic!("no Sentinel names r2");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_uses_tls_for_servers_and_sentinels() {
    let folder = TempDir::new().unwrap();
    certificates::make(folder.path());
    let path = |name: &str| folder.path().join(name);
    let [ca, other, cert, key] = ["ca.pem", "other.pem", "client.pem", "client.key"].map(path);
    let expired = TempDir::new().unwrap();
    for name in ["ca.pem", "expired.pem", "server.key"] {
        std::fs::copy(path(name), expired.path().join(name)).unwrap();
    }
    let secure = |cert: &str| {
        format!(
            "tls-cert-file {cert}\ntls-key-file server.key\ntls-ca-cert-file ca.pem\n\
             tls-replication yes"
        )
    };
    let valid = secure("server.pem");
    let invalid = secure("expired.pem");
    let extra = Extra { servers: &valid, sentinels: &valid, ..Extra::default() };
    let Some(group) = Group::with(1, 1, folder, &extra) else { return };
    let extra = Extra { servers: &invalid, ..Extra::default() };
    let expired = Group::with(1, 0, expired, &extra).unwrap();
    let plain = Group::start(1, 0).unwrap();

    let tls = |ca: &PathBuf, identity: bool, name: Option<&str>| {
        let identity = identity.then(|| (cert.clone(), key.clone()));
        let tls = Tls { ca: Some(ca.clone()), identity, server_name: name.map(String::from) };
        Options { tls: Some(tls), ..Options::default() }
    };
    let name = Some("shop.example");
    let right = tls(&ca, true, name);
    let driver = group.driver_with(right.clone(), 5 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let written = driver.client(0).unwrap().invoke(&Call::Write { key: 0, value: 1 }).await;
    assert!(matches!(written, Outcome::Ok(_)), "{written:?}");
    assert_eq!(driver.leader().await, Some("r1".into()));

    refused(&group, tls(&other, true, name), &["UnknownIssuer", "`tls: {ca: FILE}`"]).await;
    refused(&group, tls(&ca, true, None), &["not valid for name", "server_name"]).await;
    refused(&group, tls(&ca, false, name), &["certificate rejected", "`tls: {cert: FILE"]).await;
    refused(&group, Options::default(), &["r1: the server expects TLS; set `tls`"]).await;
    refused(&expired, right.clone(), &["expired", "the server needs a new certificate"]).await;
    refused(&plain, right, &["r1: the server does not use TLS on this port"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn primary_is_found_without_the_command_role() {
    let extra = Extra { servers: "rename-command ROLE \"\"", ..Extra::default() };
    let Some(group) = Group::with(2, 0, TempDir::new().unwrap(), &extra) else { return };
    let driver = group.driver(10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(driver.primaries().await, Some(vec!["r1".into()]));
    member_statuses(&driver, "r1 full, r2 full").await;
}
