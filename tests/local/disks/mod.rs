//! Power losses, stalled disks and damaged files of real servers on this machine.

mod damage;
mod power;
mod safety;
mod stalls;

use crate::recovery::{assert_case, case, command, run};
use firedrill_testkit::{Home, repository};

/// A home with the shipped scenarios. `None`: this program is not installed, or the user may not mount.
fn home(program: &str) -> Option<Home> {
    let home = crate::recovery::home(program)?;
    if !firedrill_testkit::may_mount() {
        return None;
    }
    Some(home)
}

fn shipped(name: &str) -> String {
    format!("scenarios/power-loss/{name}.yaml")
}

/// Writes `s.yaml`, a drill of `tests/fixtures/journal.py` in this mode and folder.
fn write_journal_drill(home: &Home, (mode, folder): (&str, &str), faults: &str) {
    let server = repository().join("tests/fixtures/journal.py");
    let operations = "{insert: {post: '/{key}', json: {value: '{value}'}}, \
                      elements: {get: '/{key}', values: '$[*]'}}";
    home.write(
        "s.yaml",
        &format!(
            "name: journal
target:
  local:
    nodes: {{db: dc1}}
    command: [python3, {}, {mode}, '{folder}', '{{listen.client}}']
    env: {{DATA: '{{data}}'}}
    ports: [client]
workload: {{client: {{http: {{operations: {operations}}}}}, model: set, rate: 30/s, keys: 2}}
faults: [{faults}]
checks: [lost-writes: {{wait: 1s}}]
recover: 2s
",
            server.display()
        ),
    );
}

/// The mounts below a home.
fn mounts(home: &Home) -> Vec<String> {
    let all = std::fs::read_to_string("/proc/mounts").unwrap();
    let own = home.path("tmp");
    all.lines().filter(|line| line.contains(own.to_str().unwrap())).map(String::from).collect()
}
