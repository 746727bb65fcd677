//! Short drills without any option, against the servers of `fixtures/damage.py`.

use firedrill_testkit::{Home, repository};

const REQUESTS: &str = "{model: requests, rate: 20/s, client: http}";
const SET: &str = "{model: set, rate: 20/s, keys: 2, client: {http: {operations: {\
                   insert: {post: '/{key}', body: '{value}'}, \
                   elements: {get: '/{key}', values: '$[*]'}}}}}";
const RECOVERY: &str = "recovery: {within: 10s, from: heal}";

/// A group with the port `client`. `fields`: those other than its command.
fn front(role: &str, peers: &str, fields: &str) -> String {
    format!("api: {{{fields}command: [python3, s.py, {role}, '{{listen.client}}', {peers}]}}")
}

/// A group that the clients do not use themselves.
fn back(role: &str, fields: &str) -> String {
    format!("db: {{{fields}ports: [q], command: [python3, s.py, {role}, '{{listen.q}}']}}")
}

/// `fault`: its fields other than `at`.
fn home(groups: &[String], workload: &str, fault: &str, checks: &str) -> Home {
    let home = Home::new();
    std::fs::copy(repository().join("tests/fixtures/damage.py"), home.path("s.py")).unwrap();
    let groups = groups.join(", ");
    let scenario = format!(
        "target: {{local: {{groups: {{{groups}}}}}}}\nworkload: {workload}\n\
         faults: [{{at: 5s, {fault}}}]\nrecover: 4s\nchecks: [{checks}]\n"
    );
    home.write("s.yaml", &scenario);
    home
}

fn kill(node: &str) -> String {
    format!("for: 3s, inject: {{kill: {{nodes: {node}}}}}")
}

/// A fault that runs this script.
fn event(script: &str) -> String {
    format!("inject: {{command: {{once: true, inject: [sh, -c, '{script}']}}}}")
}

#[test]
fn null_allows_a_loss_and_a_bare_name_asks_for_its_check() {
    let home = home(&[front("forgets", "", "")], SET, &kill("api"), RECOVERY);
    home.run("plan s.yaml").expect(0, &["default checks: lost-writes, duplicates, back-to-normal"]);
    home.write("allowed.yaml", "extends: s.yaml\nchecks:\n  - lost-writes: null\n  - duplicates:");
    home.run("run allowed.yaml").expect(0, &["ok    duplicates: 0", "by default: back-to-normal"]);
    let check = format!("check {}", home.run_folder().display());
    home.run(&check).expect(0, &["ok    duplicates: 0", "data loss not checked"]);
    home.run(&format!("{check} --scenario s.yaml")).expect(1, &["lost-writes: null"]);
}

#[test]
fn write_that_is_stored_twice_fails() {
    let fault = event("touch twice; sleep 1; rm twice");
    let home = home(&[front("stores", "", "")], SET, &fault, RECOVERY);
    home.run("run s.yaml").expect(1, &["FAIL  duplicates", "duplicates: null"]);
}

#[test]
fn users_who_are_logged_out_fail() {
    let workload = "{model: requests, rate: 20/s, client: {http: {headers: {Token: '{token}'}, \
                    login: {post: /login, capture: {token: $.token}}}}}";
    let home = home(&[front("logs_out", "", "")], workload, &kill("api"), RECOVERY);
    home.run("run s.yaml").expect(1, &["FAIL  forced-logins"]);
}

#[test]
fn server_that_our_balancer_avoids_has_to_serve_again() {
    let groups = [front("breaks", "'{name}'", "count: 2, ")];
    for (script, code, text) in [
        ("touch api1.broken", 1, "api1 served before the faults"),
        ("touch api1.broken; (sleep 6; rm api1.broken) >/dev/null 2>&1 &", 0, "PASS"),
    ] {
        let home = home(&groups, REQUESTS, &event(script), "back-to-normal: {within: 12s}");
        home.run("run s.yaml").expect(code, &[text]);
    }
}

#[test]
fn server_behind_a_balancer_of_the_system_has_to_serve_again() {
    let groups = [
        front("spreads", "'{nodes.db1.q}', '{nodes.db2.q}'", ""),
        back("breaks", "count: 2, ").replace("]}", ", '{name}']}"),
    ];
    for (script, code, text) in [
        ("touch db1.broken; sleep 1", 1, "api and db1 exchanged data"),
        ("touch db1.broken; sleep 1; rm db1.broken", 0, "PASS"),
    ] {
        let home = home(&groups, REQUESTS, &event(script), "back-to-normal: {within: 10s}");
        home.run("run s.yaml").expect(code, &[text]);
    }
}

#[test]
fn each_of_two_workers_has_to_return() {
    let workers = "job: {count: 2, ports: [], command: [python3, s.py, polls, '{name}', \
                   '{nodes.api.client}']}";
    let groups = [front("forgets", "", ""), workers.into()];
    for (file, code, text) in [("job1.broken", 1, "job1 and api exchanged"), ("other", 0, "PASS")] {
        let home = home(&groups, REQUESTS, &kill("api"), "back-to-normal: {within: 6s}");
        home.write(file, "");
        home.run("run s.yaml").expect(code, &[text]);
    }
}

#[test]
fn replica_has_to_catch_up_again() {
    let redis = "db: {count: 2, command: [sh, -c, 'exec redis-server --bind {listen.client.host} \
                 --port {listen.client.port} --dir {data} --repl-diskless-sync-delay 0 \
                 --protected-mode no $([ {name} = db2 ] && echo --replicaof \
                 {nodes.db1.client.host} {nodes.db1.client.port} \
                 $(cat options; cp later options))']}";
    let workload = "{model: set, rate: 20/s, client: redis}";
    for (options, code, text) in
        [("--masterauth wrong", 1, "db2 was caught up before the faults"), ("", 0, "PASS")]
    {
        let home = home(&[redis.into()], workload, &kill("db2"), "back-to-normal: {within: 8s}");
        // The replica gets these options at its second start.
        home.write("options", "");
        home.write("later", options);
        home.run("run s.yaml").expect(code, &[text]);
    }
}

#[test]
fn drill_whose_fault_meets_nothing_has_no_verdict() {
    let groups = [front("forgets", "", ""), back("forgets", "")];
    let home = home(&groups, REQUESTS, &kill("db"), RECOVERY);
    home.run("run s.yaml").expect(3, &["??    unused-node"]);
    home.write("accepted.yaml", "extends: s.yaml\naccept: [unused-node]");
    let folder = home.run_folder();
    home.run(&format!("check {}", folder.display())).expect(3, &[]);
    home.run(&format!("check {} --scenario accepted.yaml", folder.display())).expect(0, &[]);
}

#[test]
fn cache_leaves_only_a_written_check_of_data_without_a_verdict() {
    let groups = [front("caches", "'{nodes.db.q}'", ""), back("forgets", "")];
    let home = home(&groups, SET, &kill("db"), RECOVERY);
    home.run("run s.yaml").expect(0, &["(cached-reads)"]);
    home.write("written.yaml", "extends: s.yaml\ncheck_data: true");
    let check = format!("check {} --scenario written.yaml", home.run_folder().display());
    home.run(&check).expect(3, &["??    cached-reads"]);
}

#[test]
fn proxy_without_a_backend_shows_no_empty_list() {
    let groups = [front("routes", "'{nodes.db.q}'", ""), back("stores", "")];
    let workload = SET.replace("20/s", "40/s");
    let home = home(&groups, &workload, &kill("db"), "set");
    home.run("run s.yaml").expect(0, &["status 404, although"]);
}

#[test]
fn lost_datacenter_needs_a_caller_with_a_time_out_and_the_clients_wait_for_it() {
    for (role, code) in [("balances", 0), ("waits", 1)] {
        let groups = [
            front(role, "'{nodes.db1.q}', '{nodes.db2.q}'", "nodes: {api: dc2}, "),
            back("forgets", "nodes: {db1: dc1, db2: dc2}, "),
        ];
        let fault = "for: 6s, inject: {datacenter-loss: {zone: dc1}}";
        let checks = "recovery: {within: 4s}, availability: {at_least: 99%}";
        home(&groups, REQUESTS, fault, checks).run("run s.yaml").expect(code, &[]);
    }
}
