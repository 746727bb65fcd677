//! Tests the login and the TLS options of the postgres client with a real server. Skipped with a message if PostgreSQL
//! is not installed.
#![cfg(feature = "postgres")]

use std::path::PathBuf;

use crate::postgres_servers::{Pair, SECOND};
use firedrill::secret::Secret;
use firedrill::workload::Model;
use firedrill::workload::client::postgres::Login;
use firedrill::workload::client::ssl_mode::SslMode;
use firedrill::workload::client::tls::Tls;
use firedrill::workload::client::{Client, Driver};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome};
use firedrill_testkit::certificates;
use tempfile::TempDir;

/// `drill` and `cert` must use TLS, and `plain` must not. `both` may do either.
const USERS: &str = "
host      all postgres 127.0.0.1/32 trust
host      all both     127.0.0.1/32 trust
hostssl   all drill    127.0.0.1/32 scram-sha-256
hostssl   all cert     127.0.0.1/32 trust clientcert=verify-ca
hostnossl all plain    127.0.0.1/32 trust
host      all weak     127.0.0.1/32 trust
";

/// Starts a server with TLS, and returns the folder with the certificates.
fn start() -> Option<(Pair, TempDir)> {
    let pair = Pair::start()?;
    let folder = TempDir::new().unwrap();
    certificates::make(folder.path());
    for name in
        ["server.pem", "expired.pem", "own.pem", "common.pem", "old.pem", "ca.pem", "server.key"]
    {
        pair.write(name, &std::fs::read(folder.path().join(name)).unwrap());
    }
    for user in ["both", "drill", "cert", "plain"] {
        pair.psql(0, &format!("CREATE ROLE \"{user}\" LOGIN SUPERUSER PASSWORD 'secret'"));
    }
    pair.psql(0, "CREATE ROLE weak LOGIN");
    pair.write("pg_hba.conf", USERS.as_bytes());
    for setting in ["ssl_cert_file = 'server.pem'", "ssl_key_file = 'server.key'"] {
        pair.set(setting);
    }
    pair.set("ssl_ca_file = 'ca.pem'");
    pair.set("ssl = on");
    Some((pair, folder))
}

fn login(user: &str, sslmode: SslMode, tls: &Tls) -> Login {
    let password = Some(Secret::literal("secret"));
    Login { user: user.into(), password, sslmode, tls: tls.clone(), ..Login::default() }
}

/// Asserts that a client works, and returns it with its session.
async fn works(pair: &Pair, login: Login) -> Box<dyn Client> {
    let driver = pair.driver_with(login.clone(), Model::Register, 10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap_or_else(|e| panic!("{login:?}: {e}"));
    let mut client = driver.client(0).unwrap();
    let read = client.invoke(&Call::Read { key: 0 }).await;
    assert!(matches!(read, Outcome::Ok(_)), "{login:?}: {read:?}");
    client
}

/// Asserts that `prepare` fails with these words, before its time limit.
async fn refused(pair: &Pair, login: Login, expected: &[&str]) {
    let failed = pair
        .driver_with(login.clone(), Model::Register, SECOND)
        .prepare(ReadyWait::default())
        .await;
    let reason = failed.expect_err(&format!("{login:?} is wrong")).to_string();
    assert!(expected.iter().all(|expected| reason.contains(expected)), "{expected:?}: {reason}");
    assert!(!reason.contains("no server accepted writes within"), "{reason}");
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn sslmode_has_the_meaning_of_libpq() {
        let Some((pair, folder)) = start() else { return };
        let file = |name: &str| Some(folder.path().join(name));
        let with = |ca: Option<PathBuf>, name: Option<&str>| {
            let server_name = name.map(String::from);
            Tls { ca, server_name, identity: None }
        };
        let none = Tls::default();
        let ca = with(file("ca.pem"), None);
        let other = with(file("other.pem"), None);
        let full = with(file("ca.pem"), Some("shop.example"));

        for (user, mode, tls) in [
            ("drill", SslMode::Allow, &none),
            ("drill", SslMode::Prefer, &none),
            ("drill", SslMode::Require, &none),
            ("drill", SslMode::Require, &ca),
            ("drill", SslMode::VerifyCa, &ca),
            ("drill", SslMode::VerifyFull, &full),
            ("plain", SslMode::Disable, &none),
            ("plain", SslMode::Allow, &none),
            ("plain", SslMode::Prefer, &none),
            ("plain", SslMode::Prefer, &other),
        ] {
            works(&pair, login(user, mode, tls)).await;
        }
        // If both are possible, the mode decides.
        for (mode, is_encrypted) in [(SslMode::Allow, false), (SslMode::Prefer, true)] {
            let client = works(&pair, login("both", mode, &none)).await;
            let found = "EXISTS (SELECT FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
                         WHERE usename = 'both' AND ssl)";
            pair.psql(0, &format!("DO $$ BEGIN ASSERT {found} = {is_encrypted}; END $$"));
            drop(client);
        }

        let authority = "`tls: {ca: FILE}` names the authority";
        refused(&pair, login("drill", SslMode::Require, &other), &["UnknownIssuer", authority])
            .await;
        refused(&pair, login("drill", SslMode::VerifyCa, &other), &["UnknownIssuer", authority])
            .await;
        let name = ["not valid for name", "server_name"];
        refused(&pair, login("drill", SslMode::VerifyFull, &ca), &name).await;
        let disabled = ["refuses connections without TLS", "remove `sslmode: disable`"];
        let wrong = Login { password: None, ..login("drill", SslMode::Prefer, &none) };
        let weak = ["42501", "must be allowed to create the schema"];
        tokio::join!(
            refused(&pair, login("weak", SslMode::Prefer, &none), &weak),
            refused(&pair, login("drill", SslMode::Disable, &none), &disabled),
            refused(&pair, wrong, &["n1: login refused: 28P01", "check `user`"]),
            refused(&pair, login("plain", SslMode::Require, &none), &["n1: login refused: 28000"]),
            refused(
                &pair,
                login("cert", SslMode::Require, &none),
                &["28000", "client certificate"]
            ),
        );
        let identity = file("client.pem").zip(file("client.key"));
        works(&pair, login("cert", SslMode::VerifyFull, &Tls { identity, ..full.clone() })).await;

        pair.set("ssl_cert_file = 'own.pem'");
        let self_signed = with(file("own.pem"), Some("shop.example"));
        works(&pair, login("drill", SslMode::VerifyFull, &self_signed)).await;
        works(&pair, login("drill", SslMode::VerifyCa, &with(file("own.pem"), None))).await;
        let other_name = with(file("own.pem"), Some("other.example"));
        refused(&pair, login("drill", SslMode::VerifyFull, &other_name), &name).await;

        pair.set("ssl_cert_file = 'common.pem'");
        let common = ["the common name does not count", "subjectAltName"];
        refused(&pair, login("drill", SslMode::VerifyFull, &full), &common).await;
        pair.set("ssl_cert_file = 'old.pem'");
        refused(&pair, login("drill", SslMode::VerifyCa, &ca), &["X.509 version 1"]).await;
        let old = Tls { identity: file("old.pem").zip(file("server.key")), ..full.clone() };
        assert!(
            old.config()
                .unwrap_err()
                .to_string()
                .contains("old.pem: the certificate has X.509 version 1")
        );

        pair.set("ssl_cert_file = 'expired.pem'");
        refused(&pair, login("drill", SslMode::VerifyCa, &ca), &["expired", "new certificate"])
            .await;
        works(&pair, login("drill", SslMode::Require, &none)).await;
        pair.set("ssl = off");
        works(&pair, login("both", SslMode::Prefer, &none)).await;
        let off = ["the server does not use TLS", "`sslmode: prefer`"];
        refused(&pair, login("both", SslMode::Require, &none), &off).await;
    }
}
