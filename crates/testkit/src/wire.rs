//! Compares what a caller's sockets feel under a fault with what they feel under the real event.
//!
//! `real_event.py` makes the event with a router between two network namespaces. The same observer, `wire.py`, runs
//! there and in the drill. A drill needs the groups `caller` and `server`, and the server alone in the zone `dc1`.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::api::Api;
use crate::repository;

/// The outcome of each probe, and its seconds.
type Observation = BTreeMap<String, (String, f64)>;

const ALL: &[&str] =
    &["in flight", "keepalive", "user timeout", "large", "new", "datagram", "name"];
/// The address and the name of a container or a pod vanish with it; see docs/targets.md.
const OPEN: &[&str] = ALL.split_at(4).0;
/// Chance decides on single packets.
const LARGE: &[&str] = &["large", "name"];

/// A fault, and the real event that it imitates.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub fault: &'static str,
    event: &'static str,
    /// The probes that must agree.
    probes: &'static [&'static str],
    /// How long the observer waits. A drop that the sender notices would end a connection after 8 s.
    seconds: u32,
}

const fn row(fault: &'static str, event: &'static str, probes: &'static [&'static str]) -> Row {
    Row { fault, event, probes, seconds: 11 }
}

/// One fault of each mechanism.
pub const MAIN_ROWS: &[Row] = &[
    row("partition: {isolate: server/all}", "drop", ALL),
    row("loss: {nodes: server/all, loss: 20%}", "loss", LARGE),
    row("reset: {nodes: server/all}", "reset", ALL),
    row("reject: {nodes: server/all}", "reject", ALL),
    row("datacenter-loss: {zone: dc1, how: dark}", "drop", OPEN),
];
/// The other faults, and the long waits.
pub const LONG_ROWS: &[Row] = &[
    Row { seconds: 60, ..row("datacenter-partition: {zone: dc1}", "drop", ALL) },
    row("datacenter-loss: {zone: dc1, how: cut}", "drop", ALL),
    row("reset: {nodes: caller/all}", "reset", ALL),
    row("latency: {nodes: server/all, latency: 200ms}", "latency", ALL),
    row("bandwidth: {nodes: server/all, rate: 40mbit}", "bandwidth", LARGE),
    row("duplicate: {nodes: server/all, duplicate: 20%}", "duplicate", ALL),
    row("corrupt: {nodes: server/all, corrupt: 20%}", "corrupt", LARGE),
    row("reorder: {nodes: server/all, reorder: 20%, latency: 200ms}", "reorder", ALL),
    row("dns: {nodes: caller/all, answer: error}", "dns", ALL),
    row("pause: {nodes: server/all}", "pause", ALL),
    row("stop: {nodes: server/all}", "stop", OPEN),
    row("crash: {nodes: server/all}", "kill", OPEN),
    row("kill: {nodes: server/all}", "kill", OPEN),
    Row { seconds: 60, ..row("kill: {nodes: server/all, silent: true}", "drop", OPEN) },
];
/// Only for a Compose project that the drill creates.
pub const POWER_LOSS: Row = row("power-loss: {nodes: server/all}", "drop", OPEN);
/// A silent death that ends while the observer waits.
const REBOOT: Row =
    Row { seconds: 60, ..row("kill: {nodes: server/all, silent: true}", "reboot", &["idle"]) };

/// The program that is the server and the observer.
pub fn program() -> PathBuf {
    repository().join("tests/fixtures/witnesses/wire.py")
}

impl Row {
    /// Whether it ends the server, which hosts that are no nodes feel, too.
    pub fn ends_server(&self) -> bool {
        self.probes == OPEN
    }

    /// The seconds that a probe takes at least. A busy machine only adds to them.
    fn minimum(&self, probe: &str) -> f64 {
        match (self.event, probe) {
            ("drop", "keepalive") | ("reboot", "idle") => 1.5,
            ("drop", "user timeout") => 6.5,
            ("loss" | "corrupt" | "reorder" | "bandwidth", "large") => 0.2,
            ("latency", "in flight" | "new" | "datagram" | "large") => 0.2,
            _ => 0.0,
        }
    }

    fn differences(&self, real: &Observation, drilled: &Observation) -> Vec<String> {
        let mut all = vec![];
        for probe in self.probes {
            let [real, drilled] = [&real[*probe], &drilled[*probe]];
            // A router may report the vanished address. The connection still waits for its timer.
            let has_no_route = self.ends_server() && drilled.0 == "EHOSTUNREACH";
            let outcome = if has_no_route { "ETIMEDOUT" } else { &drilled.0 };
            if real.0 != outcome || real.1.min(drilled.1) < self.minimum(probe) {
                all.push(format!("{}: {probe}: {drilled:?}, but really {real:?}", self.fault));
            }
        }
        if self.event == "drop" && drilled["keepalive"].1 > drilled["user timeout"].1 {
            all.push(format!("{}: the user time-out came before the keepalives", self.fault));
        }
        all
    }
}

/// Injects each fault through the API of `serve`. `observers` returns a shell command for each path to the server:
/// `wire.py observe` without its last argument.
pub fn assert_like_real_events(api: &Api, rows: &[Row], observers: impl Fn(&Row) -> Vec<String>) {
    let mut differences = vec![];
    for (number, row) in rows.iter().enumerate() {
        let commands = observers(row);
        let mut observers: Vec<_> = commands.iter().map(|command| start(command, row)).collect();
        observers.iter_mut().for_each(|observer| assert_eq!(read_line(observer), "ready\n"));
        let real = start_real_event(row);

        api.call(&format!("PUT /faults/row{number}"), row.fault, 200);
        observers
            .iter_mut()
            .for_each(|observer| writeln!(observer.stdin.as_mut().unwrap()).unwrap());
        let real = finish(real);
        println!("{}\n  real:    {real:.2?}", row.fault);
        for (command, observer) in commands.iter().zip(observers) {
            let drilled = finish(observer);
            println!("  drilled: {drilled:.2?}");
            differences.extend(
                row.differences(&real, &drilled).iter().map(|text| format!("{text} ({command})")),
            );
        }
        api.call(&format!("DELETE /faults/row{number}"), "", 200);
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Kills the server silently for 3 s. An idle connection to `address` must then end as it does after a real reboot:
/// its next keepalive gets a reset.
pub fn assert_like_real_reboot(api: &Api, address: &str) {
    let (host, port) = address.rsplit_once(':').unwrap();
    let mut observer =
        start(&format!("python3 '{}' idle {host} {port}", program().display()), &REBOOT);
    assert_eq!(read_line(&mut observer), "ready\n");
    let real = start_real_event(&REBOOT);

    api.call("PUT /faults/reboot", REBOOT.fault, 200);
    writeln!(observer.stdin.as_mut().unwrap()).unwrap();
    std::thread::sleep(Duration::from_secs(3));
    api.call("DELETE /faults/reboot", "", 200);

    let (real, drilled) = (finish(real), finish(observer));
    println!("{}\n  real:    {real:.2?}\n  drilled: {drilled:.2?}", REBOOT.fault);
    let differences = REBOOT.differences(&real, &drilled);
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn start_real_event(row: &Row) -> Child {
    let real_event = program().with_file_name("real_event.py");
    let unshare = "unshare --net --mount --pid --fork";
    start(&format!("{unshare} python3 '{}' {}", real_event.display(), row.event), row)
}

fn start(command: &str, row: &Row) -> Child {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {command} {}", row.seconds)]);
    shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
}

fn read_line(child: &mut Child) -> String {
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    line
}

fn finish(child: Child) -> Observation {
    serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap()
}
