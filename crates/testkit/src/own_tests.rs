//! What programs of `tests` and faults with `in` must do, in containers and in pods alike.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::process::Command;

use crate::{Home, eventually, exists};

/// A test passes on the address of `node`, a web server, and waits. That address must refuse while `fault` has the node
/// down, and then serve again. `run` returns the command that runs `s.yaml`.
pub fn address_outlasts_its_node(
    home: &Home,
    target: &str,
    node: &str,
    fault: &str,
    run: impl Fn() -> Command,
) {
    let script = "echo $ADDRESS >new; mv new address; until [ -e done ]; do sleep 0.1; done";
    home.write(
        "s.yaml",
        &format!(
            "name: address\ntarget: {target}
tests: [{{run: [sh, -c, '{script}'], env: {{ADDRESS: '{{nodes.{node}.client}}'}}}}]
faults: [{{at: 1s, for: 4s, inject: {fault}}}]
accept: [unused-node]"
        ),
    );
    let mut drill = home.start_command(run());
    eventually("the test runs", || exists(&home.path("address")));
    let address = home.read("address").trim().to_string();
    eventually("the port refuses", || match TcpStream::connect(&address) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(()),
        other => Err(format!("{other:?}")),
    });
    drill.wait_for("fault 1: healed");
    eventually("the new node answers", || {
        let answer =
            Command::new("curl").args(["-sSf", "--noproxy", "*", &address]).output().unwrap();
        if answer.status.success() { Ok(()) } else { Err(format!("{answer:?}")) }
    });
    home.write("done", "");
    drill.end().expect(0, &["under 1 fault"]);
}

/// Kills the runner and its watchdog while a test and a custom fault are in `node`. `shell` runs a line there.
pub fn nothing_stays_in_the_node(
    home: &Home,
    target: &str,
    node: &str,
    run: impl Fn() -> Command,
    shell: impl Fn(&str) -> String,
) {
    let fault = "inject: [touch, /tmp/fault], prove: [test, -e, /tmp/fault], heal: [sh, -c, 'rm /tmp/fault; echo heal >>/tmp/log']";
    home.write(
        "s.yaml",
        &format!(
            r#"name: inside
target: {target}
tests: [{{in: {node}, run: [sh, -c, 'setsid sleep 601 & echo "$WORD" >/tmp/word; sleep 601'], env: {{WORD: "it's $x"}}}}]
faults:
  - {{at: 1s, for: 1s, inject: {{command: {{in: {node}, {fault}}}}}}}
  - {{after: previous, for: 1h, inject: {{command: {{in: {node}, {fault}}}}}}}"#
        ),
    );
    let expect = |expected: &str| {
        eventually(expected, || {
            let state = shell(
                r#"echo $(cat /tmp/word /tmp/log; ls /tmp/fault; cat /proc/[0-9]*/comm | grep -c sleep)"#,
            );
            if state.trim() == expected { Ok(()) } else { Err(state) }
        });
    };
    let mut drill = home.start_command(run());
    drill.wait_for("fault 2: injected in");
    expect("it's $x heal /tmp/fault 2");
    home.kill_all(drill);
    expect("it's $x heal heal 0");
}
