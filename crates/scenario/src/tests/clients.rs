//! Tests of the database clients: their options, and the errors for invalid ones.

use super::*;
use firedrill_core::secret::Secret;
use firedrill_core::ssl_mode::SslMode;

fn client(text: &str) -> Result<ClientSpec, String> {
    let all = "name: x\ntarget: {docker: {compose: c.yaml}}\nchecks: [lost-writes]\n\
               workload: {model: register, rate: 1/s, client: CLIENT}\n";
    let all = all.replace("CLIENT", text);
    match Scenario::parse("drill.yaml", &all, &[]) {
        Ok(scenario) => Ok(scenario.workload.unwrap().client.value),
        Err(_) => Err(render_errors(&all)),
    }
}

#[test]
fn database_client_options_are_optional() {
    let redis = |master: &str, password: Option<&str>| {
        let master = master.to_string();
        let password = password.map(|p| At::without_place(Secret::literal(p)));
        let (username, sentinel, tls) = Default::default();
        ClientSpec::Redis(RedisClient { master, username, password, sentinel, tls })
    };
    assert_eq!(client("redis"), Ok(redis("mymaster", None)));
    assert_eq!(client("{redis: {master: im, password: 123}}"), Ok(redis("im", Some("123"))));

    let postgres = |user: &str, password: Option<&str>, database: &str| {
        let user = user.to_string();
        let password = password.map(|p| At::without_place(Secret::literal(p)));
        let database = database.into();
        let sslmode = None;
        let tls = None;
        ClientSpec::Postgres(PostgresClient { user, password, database, sslmode, tls })
    };
    assert_eq!(client("postgres"), Ok(postgres("postgres", None, "postgres")));
    let all = "{postgres: {user: im, password: secret, database: messages}}";
    assert_eq!(client(all), Ok(postgres("im", Some("secret"), "messages")));
}

#[test]
fn client_option_errors_have_their_position() {
    insta::assert_snapshot!(client("{redis: {mastre: im}}").unwrap_err(), @r#"
drill.yaml:4:57: unknown field `mastre`
  |
4 | workload: {model: register, rate: 1/s, client: {redis: {mastre: im}}}
  |                                                         ^^^^^^
  |
  = did you mean `master`? known: master, username, password, sentinel, tls
"#);
    insta::assert_snapshot!(client("postgress").unwrap_err(), @r"
    drill.yaml:4:48: unknown name `postgress`
      |
    4 | workload: {model: register, rate: 1/s, client: postgress}
      |                                                ^^^^^^^^^
      |
      = did you mean `postgres`? known: store, etcd, redis, postgres, mysql, http, websocket, mqtt, nats, exec
    ");
}

#[test]
fn database_clients_reject_the_embedded_store() {
    for name in ["etcd", "redis", "postgres", "mysql"] {
        let all = SMALL.replace("client: store", &format!("client: {name}"));
        let errors = render_errors(&all);
        let expected = format!("client `{name}` does not support the embedded store");
        assert!(errors.contains(&expected), "{errors}");
    }
}

#[test]
fn login_for_sentinels_is_a_secret() {
    let all = "name: x\ntarget: {docker: {compose: c.yaml}}\nchecks: [lost-writes]\n\
               workload:\n  {model: register, rate: 1/s, client: {redis: {sentinel: {password: {env: PW}}}}}\n";
    let mut scenario = Scenario::parse("drill.yaml", all, &[]).unwrap();
    let fields: Vec<String> = scenario.secrets().iter().map(|fields| fields.path.clone()).collect();
    assert_eq!(fields, ["workload.client.redis.sentinel.password"]);
}

#[test]
fn password_for_mysql_is_a_secret() {
    let all = "name: x\ntarget: {docker: {compose: c.yaml}}\nchecks: [lost-writes]\n\
               workload: {model: set, rate: 1/s, client: {mysql: {password: {env: PW}}}}\n";
    let mut scenario = Scenario::parse("drill.yaml", all, &[]).unwrap();
    let fields: Vec<String> = scenario.secrets().iter().map(|fields| fields.path.clone()).collect();
    assert_eq!(fields, ["workload.client.mysql.password"]);
}

#[test]
fn sslmode_follows_from_the_tls_options() {
    let mode = |options: &str| match client(&format!("{{postgres: {{{options}}}}}")) {
        Ok(ClientSpec::Postgres(postgres)) => (postgres.mode(), postgres.validate().is_err()),
        other => panic!("{options}: {other:?}"),
    };
    assert_eq!(mode(""), (SslMode::Prefer, false));
    assert_eq!(mode("tls: {ca: ca.pem}"), (SslMode::VerifyFull, false));
    assert_eq!(mode("sslmode: require"), (SslMode::Require, false));
    assert_eq!(mode("sslmode: verify-ca, tls: {ca: ca.pem}"), (SslMode::VerifyCa, false));
    assert_eq!(
        mode("sslmode: verify-ca, tls: {cert: c.pem, key: c.key}"),
        (SslMode::VerifyCa, true)
    );
    assert_eq!(mode("sslmode: disable, tls: {ca: ca.pem}"), (SslMode::Disable, true));
}

#[test]
fn unsupported_model_lists_supported_ones() {
    let text = "name: x\ntarget: {kubernetes: {selector: app=x}}\n\
                workload: {model: bank, rate: 1/s, client: http}\n";
    let errors = crate::Scenario::parse("s.yaml", text, &[]).unwrap_err()[0].to_string();
    let expected = "client `http` does not support the model `bank`; it supports register, counter";
    assert!(errors.contains(expected), "{errors}");
}
