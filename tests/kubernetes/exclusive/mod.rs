//! Tests that cordon or break Kubernetes nodes. Like every test in a module of this name, each has a cluster to itself.

mod cloudnative_pg;
mod controllers;
mod machines;
mod node_faults;
mod outage;
mod wire;
mod zones;

use firedrill_testkit::lab;

/// The target's commands for the lab. Its Kubernetes nodes are called n1 to n3, and its script takes the number.
fn node_commands() -> String {
    // The test ends all processes with its TMPDIR, but the Kubernetes node must continue.
    let power = format!(
        "unset TMPDIR FIREDRILL_LAB_NUMBER; FIREDRILL_LAB={} exec {} $1 $(echo $2 | tr -d n)",
        lab::folder().display(),
        lab::scripts().join("node").display()
    );
    let commands = ["kill", "start", "cut", "join"]
        .map(|verb| format!("{verb}: [sh, -c, '{power}', power, {verb}, '{{machine}}']"));
    format!("node_commands: {{{}}}", commands.join(", "))
}
