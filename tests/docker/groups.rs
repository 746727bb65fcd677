//! Drills of applications with several groups of containers, and `firedrill new --from` for their Compose files.
#![cfg(all(feature = "docker", feature = "http", feature = "redis"))]

use firedrill_testkit::Home;
use firedrill_testkit::containers::engine;

/// A web server, and a Redis replica that does not know its primary yet.
const COMPOSE: &str = r#"version: "2.4"
x-redis: &redis
  image: firedrill/redis
  stop_signal: SIGKILL
  entrypoint: redis-server --protected-mode no --dir /tmp --repl-diskless-sync-delay 0 --requirepass s3cret-1 --masterauth s3cret-1
services:
  cache1: {<<: *redis, labels: {dc: dc1, tier: cache}}
  cache2: {<<: *redis, labels: {dc: dc2, tier: cache}}
  web:
    image: firedrill/patroni
    stop_signal: SIGKILL
    labels: {dc: dc1}
    entrypoint: python3 -m http.server 8000
    expose: [8000]
"#;

/// A scenario of `new` without its silent kills and its `recover`, and with shorter faults.
fn shortened(text: &str) -> String {
    let is_kept = |line: &&str| !line.contains("silent: true}") && !line.starts_with("recover:");
    let text: String = text.split_inclusive('\n').filter(is_kept).collect();
    text.replace("at: 15s", "at: 12s").replace("for: 3s", "for: 1s")
}

#[test]
fn written_scenario_does_not_pass_without_its_database() {
    if !engine() {
        return;
    }
    let home = Home::new();
    let second = "cache2: {<<: *redis, labels: {dc: dc2, tier: cache}}";
    home.write("compose.yaml", &COMPOSE.replace(second, "base: {image: 'debian:bookworm'}"));
    home.run("new s.yaml --from compose.yaml").expect(0, &[]);
    let text = shortened(&home.read("s.yaml"));
    home.write("s.yaml", &text.replace("ports: {client: {web: 8000}}", ""));
    home.run("plan s.yaml").expect(2, &["no node has the port `client`", "{SERVICE: PORT}"]);
    home.write("s.yaml", &format!("{text}recover: 3s\n"));
    let line = 1 + text.lines().position(|line| line.contains("requests: [")).unwrap();
    let advice = format!("change the request at s.yaml:{line} to one that needs cache1");
    let output = home.run("run s.yaml --yes").expect(3, &["fault 2: healed", "load-missed-group"]);
    assert!(
        output.err.split_once("fault 1: injecting").unwrap().0.contains(&advice),
        "{}",
        output.err
    );
}

#[test]
fn lost_zone_lists_the_containers_that_it_spares() {
    if !engine() {
        return;
    }
    let home = Home::new();
    let second =
        "  web2: {extends: web, labels: {dc: dc2}, environment: {CACHE_URL: 'redis://cache1'}}\n";
    home.write("compose.yaml", &format!("{COMPOSE}{second}"));
    home.write(
        "s.yaml",
        "name: zone
target: {docker: {compose: compose.yaml, services: [web, web2], zone_label: dc, ports: {client: {web2: 8000}}}}
workload: {client: http, model: requests, rate: 10/s, timeout: 5s}
steady_state: {window: 1s, success: 60%, rate: 30%}
faults: [{at: 1s, for: 2s, inject: {datacenter-loss: {zone: dc1}}}]
checks: [{availability: {at_least: 30%}}]
recover: 1s
",
    );
    let spared = "service cache1 runs in dc1 (select it too, with `services: [..., cache1]`)";
    home.run("plan s.yaml").expect(0, &[spared]);
    let output = home.run("run s.yaml --yes").expect(0, &["spared-dependency"]);
    assert!(output.out.contains("cache1") && !output.out.contains("cache2"), "{}", output.out);
}

mod long {
    use super::*;

    #[test]
    fn written_scenario_drills_each_group() {
        if !engine() {
            return;
        }
        let home = Home::new();
        home.write("compose.yaml", COMPOSE);
        home.run("new s.yaml --from compose.yaml").expect(0, &["firedrill plan"]);
        let text = home.read("s.yaml");
        assert!(!text.contains("s3cret") && text.contains("zone_label: dc"), "{text}");
        home.run("plan s.yaml").expect(0, &["kill the leader of cache", "kill web (dc1)"]);
        let text = text.replace("[cache1, cache2]", "{selector: [tier=cache]}");
        // The web server has only files.
        let text = text.replace("reaches: [cache]", "reaches: []");
        let text = shortened(&text);
        let initialize = "initialize:
  - {in: cache2, run: [redis-cli, -e, -a, s3cret-1, replicaof, cache1, '6379']}
  - {in: cache2, run: [sh, -c, 'redis-cli -a s3cret-1 role | grep connected'], retry: true}
recover: 3s\n";
        home.write("s.yaml", &format!("{text}  - convergence: {{group: cache}}\n{initialize}"));
        let expected =
            ["kill cache1 (dc1)", "ok    redundancy of cache", "1 object the same on 2 nodes"];
        let output = home.run("run s.yaml --yes").expect(0, &expected);
        assert!(!output.out.contains("s3cret") && !output.err.contains("s3cret"));

        let failing = "initialize: [{in: cache/all, run: [sh, -c, 'echo no such role; exit 7']}]\n";
        home.write("s.yaml", &format!("{text}{failing}"));
        home.run("run s.yaml --yes").expect(3, &["cache1", "exited with code 7: no such role"]);
    }
}
