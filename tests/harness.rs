//! Tests how the tests are run: the summary of `tests/run`, the number of concurrent drills, and reserved ports.

mod ports;
mod runner;

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use runner::pace::Gate;
use runner::{Home, Ran};
use serde_json::json;

/// Runs `tests/run` with one test program, which prints `output` and exits with `code`.
fn summarize(output: &str, code: i32) -> Ran {
    let home = Home::new();
    let script = |name: &str, output: &str, code: i32| {
        let path =
            home.write(name, &format!("#!/bin/sh\ncat <<'END'\n{output}\nEND\nexit {code}\n"));
        fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
        path
    };
    let (manifest, program) = (json!(home.path("Cargo.toml")), json!(script("one", output, code)));
    let built = format!(
        r#"{{"manifest_path":{manifest},"target":{{"kind":["test"],"name":"one"}},"profile":{{"test":true}},"executable":{program}}}"#
    );
    let mut run = Command::new("bash");
    run.arg(home.write("tests/run", include_str!("run"))).args(["local", "one"]);
    run.env("CARGO", script("cargo", &built, 0)).env_remove("ALONGSIDE");
    home.start_command(run).end()
}

#[test]
fn test_with_two_reasons_is_skipped_once() {
    let output = "---- a stdout ----\nskipped: no cluster\nskipped: not the lab\n---- b stdout ----\nskipped: no \
                  cluster\ntest result: ok. 3 passed; 0 failed; 0 ignored";
    let ran = summarize(output, 0)
        .expect(0, &["1 tests passed, 0 failed, 2 skipped", "2 skipped: no cluster"]);
    assert!(!ran.out.contains("not the lab"), "{}", ran.out);
}

#[test]
fn failed_test_fails_the_run() {
    let output = "the cause\ntest result: FAILED. 2 passed; 1 failed; 0 ignored";
    summarize(output, 101).expect(1, &["one: the cause", "2 tests passed, 1 failed"]);
}

#[test]
fn crashed_program_counts_as_a_failure() {
    summarize("stack overflow", 134).expect(1, &["0 tests passed, 1 failed"]);
}

#[test]
fn saturated_machine_runs_one_test_at_a_time() {
    let gate = Gate::new();
    let mut first = Some(gate.enter(|| Duration::ZERO));
    let mut samples = 0;
    gate.enter(|| {
        samples += 1;
        // The first test ends after one whole window.
        first.take_if(|_| samples == 3);
        Duration::ZERO
    });
    assert!(first.is_none(), "the second test started next to the first");
}

#[test]
fn idle_machine_runs_another_test() {
    let gate = Gate::new();
    let _first = gate.enter(|| Duration::ZERO);
    let mut spare = [0, 1].map(Duration::from_secs).into_iter();
    gate.enter(|| spare.next().expect("half a processor is enough"));
    assert_eq!(spare.next(), None, "the processors were not observed");
}

#[test]
fn reserved_ports_are_given_to_nobody_else() {
    let reserved = BTreeSet::from_iter(ports::several(300));
    assert_eq!(reserved.len(), 300);
    for _ in 0..1000 {
        let other = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert!(!reserved.contains(&other.port()), "{other}");
    }
}

#[test]
fn reserved_port_is_closed_until_a_server_listens() {
    let address = ports::address();
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    let _server = TcpListener::bind(address).unwrap();
    TcpStream::connect(address).unwrap();
}
