//! The parts of a system that the clients do not see: a node in a crash loop, a deaf worker, and a parent without its
//! child.

use firedrill_testkit::Home;

/// A web server that needs no other node, and these further services.
fn project(services: &str, faults: &str, checks: &str) -> Option<Home> {
    let home = crate::recovery::home()?;
    let compose = format!(
        "x-python: &python {{image: firedrill/patroni, entrypoint: [python3, -u, -c]}}
services:
  web: {{<<: *python, entrypoint: [python3, -m, http.server, '8000']}}
{services}"
    );
    let scenario = format!(
        "name: whole
target: {{docker: {{compose: compose.yaml, ports: {{client: {{web: 8000}}}}, ready: {{timeout: 8s}}}}}}
workload: {{client: http, model: requests, rate: 20/s}}
faults: [{faults}]
recover: 3s
checks: [{checks}]
"
    );
    home.write("compose.yaml", &compose);
    home.write("s.yaml", &scenario);
    Some(home)
}

#[test]
fn node_that_keeps_crashing_after_its_heal_fails_with_its_last_lines() {
    let scheduler = "  scheduler:
    <<: *python
    restart: unless-stopped
    command: [\"import time; time.sleep(0.5); open('/tmp/pid', 'x'); time.sleep(600)\"]
";
    let kill = "{at: 3s, for: 1s, inject: {kill: {nodes: scheduler}}}";
    let Some(home) = project(scheduler, kill, "node-deaths: {at_most: 99}") else { return };
    let expected =
        ["explain crash-loop", "scheduler: FileExistsError", "; scheduler keeps crashing"];
    home.run("run s.yaml").expect(1, &expected);
}

#[test]
fn node_that_keeps_crashing_at_the_start_is_named_without_advice_to_wait() {
    let Some(home) = project("", "", "availability: {at_least: 99%}") else { return };
    let compose = "services:
  web: {image: firedrill/redis, restart: always, entrypoint: [sh, -c, 'echo no config; exit 1']}
";
    home.write("compose.yaml", compose);
    let output = home.run("run s.yaml").expect(3, &["node web keeps crashing", "no config"]);
    assert!(!output.out.contains("ready.timeout"), "{}", output.out);
}

#[test]
fn deaf_worker_fails_a_plain_drill() {
    let services =
        "  broker: {image: firedrill/redis, entrypoint: [redis-server, --protected-mode, 'no']}
  worker:
    <<: *python
    depends_on: [broker]
    command:
      - |
        import socket, time
        time.sleep(0.5)
        broker = socket.create_connection(('broker', 6379))
        while True:
            time.sleep(0.3)
            try:
                broker.sendall(b'LPOP jobs\\r\\n')
                broker.recv(99)
            except OSError as error:
                print('ERROR: cannot fetch a job:', error)
";
    let kill = "{at: 5s, for: 1s, inject: {kill: {nodes: broker}}}";
    let Some(home) = project(services, kill, "availability: {at_least: 90%}") else { return };
    let named =
        ["worker and broker exchanged data", "this is a default check", "cannot fetch a job"];
    home.run("run s.yaml").expect(1, &named);
}

#[test]
fn oom_kill_takes_the_largest_process_and_spares_its_parent() {
    let server = "  server:
    <<: *python
    mem_limit: 96m
    command:
      - |
        import os, time
        if os.fork() == 0:
            held = b'x' * 30_000_000
            time.sleep(600)
        print('child ended by signal', os.WTERMSIG(os.wait()[1]))
        time.sleep(600)
";
    let fault = "{at: 3s, for: 2s, inject: {memory-stress: {nodes: server, oom: true}}}";
    let Some(home) = project(server, fault, "availability: {at_least: 90%}") else { return };
    let output = home.run("run s.yaml -v --set accept=[unused-node]");
    output.expect(0, &["the kernel counted an OOM kill of the largest process, python3"]);
    let log = std::fs::read_to_string(home.run_folder().join("nodes/server.log")).unwrap();
    assert!(log.contains("child ended by signal 9"), "{log}");
}
