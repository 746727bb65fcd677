//! Compares firedrill's reports with independent measurements. Each system has a witness that shares no code with
//! firedrill: either a program that sends its own requests, or a server that logs its own outage. The report must
//! agree with the witness within the resolutions of both.
//!
//! Add a test for each new fault, client or target here.

use std::path::Path;

use firedrill_testkit::witness::{Witness, assert_agrees, figure, file};
use firedrill_testkit::{Home, RunOutput, eventually, exists};

/// Kills a single node for 3 s, longer than the clients wait, with an independent observer. The command gets the node's
/// address and data folder as its first arguments.
fn killed(
    client: &str,
    protocol: &str,
    model: &str,
    command: &str,
    checks: &str,
) -> (Home, RunOutput) {
    let home = Home::new();
    // After the restart, half of the keys are overwritten unread. With few keys, that can hide every lost write.
    let scenario = format!(
        "name: truth
target:
  local:
    nodes: {{n1: a}}
    command: [sh, -c, 'echo \"$1\" >address.new; mv address.new address; {command}', sh, '{{listen.client}}', '{{data}}']
    ports: [client]
    ready: {{timeout: 80s}}
workload: {{client: {client}, model: {model}, rate: 100/s, workers: 20, keys: 25}}
faults: [{{at: 4s, for: 3s, inject: {{kill: {{nodes: n1}}}}}}]
checks: [{{recovery: {{within: 60s, from: heal}}}}{checks}]
recover: 4s
"
    );
    home.write("s.yaml", &scenario);
    let output = witnessed(&home, protocol);
    (home, output)
}

/// Runs the drill `s.yaml` and a witness, and asserts that they agree. On a busy machine, the drill may end before
/// the fault, and is repeated then.
fn witnessed(home: &Home, protocol: &str) -> RunOutput {
    let address = home.path("address");
    for attempt in 1.. {
        // A witness that started after the servers could miss the outage on a busy machine.
        let witness = Witness::start(&[], protocol, &format!("@{}", address.display()));
        let output = home.run("run s.yaml --json j.json");
        let observed = witness.end();
        if output.code == Some(3) && attempt < 5 {
            println!("again: {}", output.out);
            std::fs::remove_file(&address).unwrap();
            continue;
        }
        assert!(observed.min_ms > 500.0, "the witness saw no outage: {observed:?}\n{}", output.out);
        assert_agrees(home, &observed, &output);
        return output;
    }
    unreachable!("the last attempt returns")
}

const REDIS: &str =
    "exec redis-server --bind {listen.client.host} --port {listen.client.port} --dir $2";

#[test]
fn redis_without_persistence_loses_writes() {
    let command = format!("{REDIS} --save \"\"");
    let (_, output) = killed("redis", "redis", "register", &command, ", lost-writes: {max: 0}");
    output.expect(1, &["FAIL"]);
}

/// Runs the drill `s.yaml` and returns the outage in ms that the server has logged. The server answers or refuses each
/// request at once. If requests time out nevertheless, the machine is too busy, and the drill is repeated.
fn logged_outage(home: &Home) -> (RunOutput, f64) {
    for attempt in 1.. {
        let output = home.run("run s.yaml --json j.json").expect(0, &["PASS"]);
        eventually("the server has logged its outage", || exists(&home.path("outage")));
        if !output.out.contains(": time-out\n") || attempt == 5 {
            return (output, home.read("outage").parse().unwrap());
        }
        println!("again: {}", output.out);
        std::fs::remove_file(home.path("outage")).unwrap();
    }
    unreachable!("the last attempt returns")
}

/// The server either answers with errors or closes its port. The load is 1 or 100 requests per second.
#[test]
fn logged_outage_of_a_web_service_is_measured_correctly() {
    for (rate, how) in [(1, ""), (100, ""), (100, ", closes")] {
        let home = Home::new();
        let folder = home.path("").display().to_string();
        let web = file("web.py").display().to_string();
        let scenario = format!(
            "name: truth
target:
  local:
    nodes: {{w: a}}
    command: [python3, {web}, '{{listen.client}}', {folder}{how}]
    ports: [client]
workload: {{client: http, model: requests, rate: {rate}/s}}
steady_state: {{window: 3s}}
faults:
  - at: 4s
    for: 3s
    inject: {{command: {{inject: [touch, down], prove: [test, -e, down], heal: [rm, -f, down]}}}}
checks: [{{recovery: {{within: 60s, from: heal}}}}, {{availability: {{at_least: 10%}}}}, {{latency: {{p99: 60s, timeouts: ignore}}}}]
recover: 6s
"
        );
        home.write("s.yaml", &scenario);
        let (output, outage) = logged_outage(&home);
        let [reported, resolution] = ["longest_outage_ms", "outage_resolution_ms"]
            .map(|name| figure(&home, "recovery", name));
        let [ok, all] =
            ["successful", "operations"].map(|name| figure(&home, "availability", name));
        let available = 100.0 * (1.0 - outage / 1000.0 / (all / f64::from(rate)));
        // When the outage begins, the server has not answered the latest requests yet.
        let unanswered = f64::from(rate) * figure(&home, "latency", "latency_p99_ms") / 1000.0;
        let agrees = (100.0 * ok / all - available).abs() <= 100.0 * (3.0 + unanswered) / all;
        assert!(agrees, "{rate}{how}: {ok} of {all}, not {available}%\n{}", output.out);
        let agrees = (reported - outage).abs() <= resolution;
        assert!(
            agrees,
            "{rate}{how}: {reported} \u{b1} {resolution}, not {outage}\n{}",
            output.out
        );
    }
}

/// The clients' own timeout must not affect how fast they switch from a silent server to the other one.
fn assert_fast_recovery(client_settings: &[&str]) {
    for settings in client_settings {
        let home = Home::new();
        let web = file("web.py").display().to_string();
        let scenario = format!(
            "name: truth
target:
  local:
    nodes: {{a: dc1, b: dc2}}
    command: [python3, {web}, '{{listen.client}}', '{{data}}']
    ports: [client]
workload: {{client: http, model: requests, rate: 50/s, {settings}}}
faults: [{{at: 4s, for: 12s, inject: {{pause: {{nodes: a}}}}}}]
checks: [recovery: {{within: 60s}}]
recover: 3s
"
        );
        home.write("s.yaml", &scenario);
        // When a busy machine drops operations, the recovery time is uncertain by seconds.
        let precise = || figure(&home, "recovery", "recovery_resolution_ms") < 1_000.0;
        let output = (0..5).find_map(|attempt| {
            let output = home.run("run s.yaml --json j.json").expect(0, &["PASS"]);
            (precise() || attempt == 4).then_some(output)
        });
        let took = figure(&home, "recovery", "recovery_ms");
        assert!(took < 5_000.0, "{settings}: {took}\n{}", output.unwrap().out);
    }
}

/// The service stays down after the heal. `recovers`: the test repairs it when the plan is complete.
fn late_recovery(options: &str, recovers: bool) -> RunOutput {
    let home = Home::new();
    let web = file("web.py").display().to_string();
    let folder = home.path("").display().to_string();
    let scenario = format!(
        "name: late
target:
  local:
    nodes: {{w: a}}
    command: [python3, {web}, '{{listen.client}}', {folder}]
    ports: [client]
workload: {{client: http, model: requests, rate: 50/s}}
faults: [{{at: 4s, for: 1s, inject: {{command: {{inject: [touch, down, fault], prove: [test, -e, fault], heal: [rm, -f, fault]}}}}}}]
{options}
"
    );
    home.write("s.yaml", &scenario);
    let mut drill = home.start("run s.yaml");
    if recovers {
        drill.wait_for("not recovered yet");
        std::fs::remove_file(home.path("down")).unwrap();
    }
    drill.end()
}

mod long {
    use super::*;

    #[test]
    fn recovery_does_not_depend_on_client_settings() {
        assert_fast_recovery(&["timeout: 1s", "timeout: 10s, workers: 10"]);
    }

    /// RabbitMQ delivers a message again if it gets no acknowledgement.
    #[test]
    fn rabbitmq_delivers_at_least_once() {
        if !Path::new("/usr/lib/rabbitmq/bin/rabbitmq-server").exists() {
            println!("skipped: RabbitMQ is not installed (Debian: rabbitmq-server, python3-pika)");
            return;
        }
        let home = Home::new();
        let [server, client] =
            ["rabbitmq.sh", "rabbitmq.py"].map(|name| file(name).display().to_string());
        let scenario = format!(
            "name: truth
target:
  local:
    nodes: {{n1: a}}
    command: [sh, -c, 'echo \"$2:$3\" >address.new; mv address.new address; exec \"$@\"', sh,
      {server}, '{{listen.client.host}}', '{{listen.client.port}}', '{{data}}']
    ports: [client]
    ready: {{timeout: 5m}}
workload:
  client: {{exec: {{command: [/usr/bin/python3, {client}]}}}}
  model: queue
  rate: 50/s
  workers: 8
  keys: 1
  timeout: 2s
faults: [{{at: 4s, for: 1s, inject: {{kill: {{nodes: n1}}}}}}]
checks: [{{recovery: {{within: 5m, from: heal}}}}, {{queue: {{delivery: at-least-once}}}}]
recover: 12s
"
        );
        home.write("s.yaml", &scenario);
        let output = witnessed(&home, "amqp");
        output.expect(0, &["PASS"]);
    }

    #[test]
    fn redis_that_syncs_each_write_loses_none() {
        let command = format!("{REDIS} --appendonly yes --appendfsync always");
        let (_, output) = killed("redis", "redis", "register", &command, ", lost-writes: {max: 0}");
        output.expect(0, &["PASS"]);
    }

    /// Requests to a dead server count as failed, so they must not explain a lost element.
    #[test]
    fn queue_without_persistence_loses_elements() {
        let command = format!("{REDIS} --save \"\"");
        let (_, output) = killed("redis", "redis", "queue", &command, ", queue");
        let before = output.out.split_once(" unknown, ").unwrap().0;
        let unknown: u64 = before.rsplit(' ').next().unwrap().parse().unwrap();
        assert!(unknown < 10, "{}", output.out);
        output.expect(1, &["FAIL"]);
    }

    #[test]
    fn postgresql_keeps_acknowledged_writes() {
        let program = format!("exec {} \"$@\"", file("postgres.sh").display());
        let (_, output) = killed("postgres", "postgres", "register", &program, ", linearizable");
        output.expect(0, &["PASS"]);
    }

    #[test]
    fn etcd_keeps_acknowledged_writes() {
        let command = "exec etcd --data-dir $2/db --listen-client-urls http://$1 --advertise-client-urls http://$1 \
            --listen-peer-urls http://{listen.client.host}:0 --log-level error";
        let (_, output) = killed("etcd", "etcd", "register", command, ", linearizable");
        output.expect(0, &["PASS"]);
    }

    /// Three Redis servers with a Sentinel each. The drill finds the primary through the Sentinels and kills it.
    #[test]
    fn leader_is_found_through_sentinels() {
        let home = Home::new();
        let program = file("sentinel.sh").display().to_string();
        let scenario = format!(
            "name: truth
target:
  local:
    nodes: {{r1: a, r2: b, r3: c}}
    command: [{program}, '{{data}}', '{{listen.client.host}}', '{{listen.client.port}}', '{{listen.sentinel.port}}',
      '{{address.client.host}}', '{{peers}}']
    peers: '{{name}} {{address.client.host}} {{address.client.port}}'
    ports: [client, sentinel]
    ready: {{timeout: 80s}}
workload: {{client: redis, model: register, rate: 50/s, workers: 20}}
faults: [{{at: 4s, for: 1s, inject: {{kill: {{nodes: leader}}}}}}]
checks: [{{recovery: {{within: 60s, from: heal}}}}]
recover: 6s
"
        );
        home.write("s.yaml", &scenario);
        home.run("run s.yaml").expect(0, &["r1 leads", "kill r1", "PASS"]);
    }

    /// The user's commands stop the service, and start another process for it.
    #[test]
    fn command_may_stop_the_service_and_start_it_again() {
        let home = Home::new();
        home.write(
            "service",
            "read host port folder <address
case $1 in
down) ! redis-cli -h $host -p $port ping ;;
stop) redis-cli -h $host -p $port shutdown; ;;
start) redis-server --bind $host --port $port --dir $folder --appendonly yes --daemonize yes ;;
esac
",
        );
        let scenario = "name: truth
target:
  local:
    nodes: {r: a}
    command: [sh, -c, 'echo $* >address; exec redis-server --bind $1 --port $2 --dir $3 --appendonly yes', sh,
      '{listen.client.host}', '{listen.client.port}', '{data}']
    ports: [client]
workload: {client: redis, model: set, rate: 50/s, workers: 20}
faults:
  - at: 4s
    for: 1s
    inject: {command: {inject: [sh, service, stop], prove: [sh, service, down], heal: [sh, service, start]}}
teardown: [{run: [sh, -c, 'sh service stop || true']}]
checks: [{recovery: {within: 60s, from: heal}}, set]
recover: 4s
";
        home.write("s.yaml", scenario);
        home.run("run s.yaml").expect(0, &["r ended as intended: exit code 0", "PASS"]);
    }

    #[test]
    fn recovery_does_not_wait_for_the_client_timeout() {
        assert_fast_recovery(&["timeout: 10s"]);
    }

    #[test]
    fn load_continues_until_service_recovers_or_the_limit_has_passed() {
        let output =
            late_recovery("recover: 2s\nchecks: [{recovery: {within: 5m, from: heal}}]", true);
        output.expect(0, &["PASS", "recovery"]);
        let output = late_recovery("recover: 2s\nchecks: [{recovery: {within: 6s}}]", false);
        output.expect(1, &["FAIL", "allowed 6s"]);
        let output = late_recovery("duration: 7s\nchecks: [{recovery: {within: 5m}}]", false);
        output.expect(3, &["INCONCLUSIVE"]);
    }
}
