//! Tests the login and the TLS options.

use super::*;
use firedrill::workload::client::ssl_mode::SslMode;
use firedrill::workload::client::tls::Tls;
use firedrill_core::wait::ReadyWait;
use firedrill_testkit::certificates;

fn login(name: &str, sslmode: SslMode, tls: &Tls) -> Login {
    Login { sslmode, tls: tls.clone(), ..user(name) }
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_is_verified_as_sslmode_says() {
    let Some(mut servers) = sslmode_is_followed(Product::Mariadb).await else { return };
    servers.start(0, &["--plugin-load-add=auth_ed25519"]);
    servers.sql(0, "CREATE USER curve IDENTIFIED VIA ed25519 USING PASSWORD('secret')");
    let driver = |login| servers.driver(login, Model::Set);
    driver(user("anyhow")).prepare(ReadyWait::default()).await.unwrap();
    let required = login("anyhow", SslMode::Require, &Tls::default());
    refused(driver(required), "the server does not use TLS").await;
    refused(driver(user("curve")), "the user logs in with `client_ed25519`").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_is_verified_as_sslmode_says() {
    let Some(mut servers) = sslmode_is_followed(Product::Mysql).await else { return };
    // MySQL has made its own authority, and a certificate without a name.
    servers.start(0, &["--require-secure-transport=OFF"]);
    let tls = Tls { ca: Some(servers.folder(0).join("ca.pem")), ..Tls::default() };
    let driver = |mode, tls| servers.driver(login("anyhow", mode, tls), Model::Set);
    driver(SslMode::VerifyCa, &tls).prepare(ReadyWait::default()).await.unwrap();
    refused(driver(SslMode::VerifyFull, &tls), "subjectAltName").await;
}

/// Returns the server, stopped.
async fn sslmode_is_followed(product: Product) -> Option<Servers> {
    let mut servers = Servers::new(product, 1)?;
    certificates::make(servers.data.path());
    let folder = servers.data.path().to_path_buf();
    let options = [("ca", "ca.pem"), ("cert", "server.pem"), ("key", "server.key")]
        .map(|(name, file)| format!("--ssl-{name}={}", folder.join(file).display()));
    servers.start(0, &options.each_ref().map(String::as_str));
    for (name, demand) in [("anyhow", "NONE"), ("encrypted", "SSL"), ("cert", "X509")] {
        let create = format!("CREATE USER {name} IDENTIFIED BY 'secret' REQUIRE {demand}");
        servers.sql(0, &format!("{create}; GRANT ALL ON firedrill.* TO {name}"));
    }
    let none = Tls::default();
    let ca = Tls { ca: Some(folder.join("ca.pem")), ..Tls::default() };
    let other = Tls { ca: Some(folder.join("other.pem")), ..Tls::default() };
    let full = Tls { server_name: Some("shop.example".into()), ..ca.clone() };
    let identity = Some((folder.join("client.pem"), folder.join("client.key")));
    let driver = |login| servers.driver(login, Model::Set);

    // At the first login of a user, MySQL asks for the password itself, which needs RSA without TLS.
    for login in [
        login("anyhow", SslMode::Disable, &none),
        login("encrypted", SslMode::Prefer, &none),
        login("encrypted", SslMode::Allow, &none),
        login("encrypted", SslMode::Require, &none),
        login("encrypted", SslMode::VerifyCa, &ca),
        login("encrypted", SslMode::VerifyFull, &full),
        login("cert", SslMode::VerifyFull, &Tls { identity, ..full.clone() }),
    ] {
        driver(login.clone())
            .prepare(ReadyWait::default())
            .await
            .unwrap_or_else(|e| panic!("{login:?}: {e}"));
    }
    tokio::join!(
        refused(driver(login("anyhow", SslMode::Prefer, &other)), "UnknownIssuer"),
        refused(driver(login("anyhow", SslMode::VerifyCa, &other)), "UnknownIssuer"),
        refused(driver(login("anyhow", SslMode::VerifyFull, &ca)), "server_name"),
        refused(driver(login("encrypted", SslMode::Disable, &none)), "the user requires TLS"),
        refused(driver(login("cert", SslMode::Require, &none)), "client certificate"),
        refused(driver(Login { password: None, ..user("anyhow") }), "n1: login refused: 1045"),
        refused(driver(Login { database: "shop".into(), ..user("anyhow") }), "needs CREATE"),
        refused(driver(Login { database: String::new(), ..Login::default() }), "check `database`"),
    );
    servers.sql(0, "SET GLOBAL require_secure_transport = ON");
    // MariaDB 10.11 answers as for a wrong password.
    refused(driver(login("anyhow", SslMode::Disable, &none)), "TLS").await;
    driver(login("anyhow", SslMode::Allow, &none)).prepare(ReadyWait::default()).await.unwrap();
    servers.kill(0);
    Some(servers)
}
