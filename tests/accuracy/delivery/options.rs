//! Tests the options of the clients `mqtt` and `nats`, and the example of `exec`, on real servers.

use std::process::Command;

use firedrill_testkit::certificates;

use super::{Drill, SHORT};

const MOSQUITTO: &str = "scenarios/mosquitto/restart.yaml";
const NATS: &str = "scenarios/nats/leader-killed.yaml";

const TLS: &str = "tls: {ca: ca.pem, server_name: shop.example}";
const LOGIN: &str = "username: drill, password: correct-horse";

/// The key of a user of NATS, made of the bytes 0 to 31.
const SEED: &str = "SUAAAAICAMCAKBQHBAEQUCYMBUHA6EARCIJRIFIWC4MBSGQ3DQOR4H776Y";
const PUBLIC_KEY: &str = "UAB2CB576PHBBPQ5ODORRZ2LYCMWPZGWGCN2KDK7DXOIMZASKUY3RLKK";

/// One server that requires TLS and a login, and that its drill restarts.
struct SecureServer {
    drill: Drill,
    scenario: &'static str,
    client: &'static str,
    settings: &'static [&'static str],
}

impl SecureServer {
    fn mosquitto() -> Option<SecureServer> {
        let drill = Drill::new("mosquitto")?;
        certificates::make(&drill.home.path(""));
        let mut passwords = Command::new("mosquitto_passwd");
        passwords.args(["-b", "-c", "passwords", "drill", "correct-horse"]);
        assert!(passwords.current_dir(drill.home.path("")).status().unwrap().success());
        let settings = &["target.local.command=[scenarios/mosquitto/broker, '{data}', \
            '{listen.client}', persistence true, allow_anonymous false, password_file passwords, \
            certfile server.pem, keyfile server.key]"];
        Some(SecureServer { drill, scenario: MOSQUITTO, client: "mqtt", settings })
    }

    fn nats() -> Option<SecureServer> {
        let drill = Drill::new("nats-server")?;
        certificates::make(&drill.home.path(""));
        let config = format!(
            "tls {{cert_file: server.pem, key_file: server.key}}
authorization {{users: [{{user: drill, password: correct-horse}}, {{nkey: {PUBLIC_KEY}}}]}}
"
        );
        drill.home.write("nats.conf", &config);
        let settings = &[
            "target.local={nodes: {n1: dc1}, ports: [client], command: [nats-server, \
             --config, nats.conf, --jetstream, --store_dir, '{data}', \
             --addr, '{listen.client.host}', --port, '{listen.client.port}']}",
            "faults.0.inject={restart: {nodes: n1}}",
            "checks.0.delivery.within=5s",
        ];
        Some(SecureServer { drill, scenario: NATS, client: "nats", settings })
    }

    /// Asserts that a client with these options passes the check `delivery` with these fields.
    fn assert_passes(&self, options: &str, delivery: &str) {
        let client = format!("workload.client={{{}: {{{options}, {TLS}}}}}", self.client);
        let check = format!("checks.0.delivery={{{delivery}}}");
        let settings = [SHORT, self.settings, &[client.as_str(), check.as_str()]].concat();
        self.drill.run(self.scenario, &settings, 0);
    }

    /// Asserts that a wrong password and a missing `tls` end the drill with their reasons.
    fn assert_explains_refusals(&self, refusal: &str) {
        let wrong_password = format!("username: drill, password: wrong-horse, {TLS}");
        for (options, reason) in
            [(wrong_password.as_str(), refusal), (LOGIN, "the server expects TLS; set `tls`")]
        {
            let client = format!("workload.client={{{}: {{{options}}}}}", self.client);
            let settings = [self.settings, &[client.as_str()]].concat();
            let command = self.drill.command(self.scenario, &settings);
            self.drill.home.run_command(command).expect(3, &[reason, "never injected"]);
        }
    }
}

#[test]
fn mqtt_5_with_qos_2_delivers_exactly_once() {
    let Some(server) = SecureServer::mosquitto() else { return };
    server.assert_passes(&format!("version: 5, qos: 2, {LOGIN}"), "guarantee: exactly-once");
}

/// The first fault disconnects the subscribers, so that Redis dies with messages that they have not read.
const REDIS_STREAMS: &str = "name: streams
target:
  local:
    nodes: {redis: dc1}
    ports: [client]
    command: [redis-server, --bind, '{listen.client.host}', --port, '{listen.client.port}',
      --dir, '{data}', --save, '', --appendfsync, always, --appendonly, 'PERSISTENCE']
workload:
  client: {exec: {command: [python3, scenarios/exec/redis_streams_client.py]}}
  model: messages
  rate: 20/s
  keys: 2
  subscribers: 2
  reconnect: {backoff: 6s, jitter: 0%}
steady_state: {window: 1s, success: 50%, rate: 50%}
faults:
  - {at: 3s, for: 500ms, inject: {reset: {nodes: redis}}}
  - {at: 6s, for: 500ms, inject: {kill: {nodes: redis}}}
recover: 6s
checks: [{delivery: {guarantee: exactly-once}}]
";

fn drill_redis_streams(persistence: &str, code: i32) -> Option<Drill> {
    let drill = Drill::new("redis-server")?;
    drill.home.write("s.yaml", &REDIS_STREAMS.replace("PERSISTENCE", persistence));
    drill.run("s.yaml", &[], code);
    Some(drill)
}

#[test]
fn exec_example_resumes_from_a_persistent_stream() {
    drill_redis_streams("yes", 0);
}

mod long {
    use super::*;

    #[test]
    fn mqtt_explains_refusals() {
        let Some(server) = SecureServer::mosquitto() else { return };
        server.assert_explains_refusals("the server refused the login");
    }

    #[test]
    fn missing_session_announces_a_gap() {
        let Some(drill) = Drill::new("mosquitto") else { return };
        let settings = [
            "target.local.command.3=persistence false",
            "workload.client={mqtt: {qos: 0, gap: no-session}}",
            "checks.0.delivery.announced_gaps=6",
        ];
        drill.run(MOSQUITTO, &[SHORT, &settings].concat(), 0);
        assert_eq!(drill.figure("announced_gaps"), drill.figure("subscribers"));
        assert!(drill.figure("missing_in_gaps") > 0);
    }

    /// A message that is delivered again after `ack_wait` arrives after later ones.
    #[test]
    fn durable_consumers_resume_after_a_restart() {
        let Some(server) = SecureServer::nats() else { return };
        server.drill.home.write("user.nk", SEED);
        let seed = server.drill.home.path("user.nk").display().to_string();
        let options =
            format!("jetstream: {{durable: {{ack_wait: 1s}}}}, credentials: {{file: {seed}}}");
        server.assert_passes(&options, "guarantee: at-least-once, order: none");
    }

    #[test]
    fn core_nats_delivers_at_most_once() {
        let Some(server) = SecureServer::nats() else { return };
        server.assert_passes(LOGIN, "guarantee: at-most-once");
        assert!(server.drill.figure("lost_messages") > 0);
    }

    #[test]
    fn nats_explains_refusals() {
        let Some(server) = SecureServer::nats() else { return };
        server.assert_explains_refusals("Authorization Violation");
    }

    #[test]
    fn exec_example_loses_messages_without_persistence() {
        let Some(drill) = drill_redis_streams("no", 1) else { return };
        assert_eq!(drill.case()["code"], "lost-message");
    }
}
