//! The faults for which an agent follows the system calls of a running container. curl observes the service.

use std::process::{Child, Command, Stdio};

use rustix::process::Signal;

use firedrill_testkit::containers::single_node::SingleNode;
use firedrill_testkit::containers::{docker, engine, try_docker};
use firedrill_testkit::{Home, RunningProcess, eventually, repository};

/// The ways in which the service syncs a file.
const SYNCS: [&str; 4] = ["thread", "child", "dsync", "msync"];

/// A container that runs `tests/fixtures/system_calls.py`.
struct Service {
    home: Home,
    name: String,
    address: String,
}

impl Service {
    /// `options`: those of `docker run`.
    fn start(options: &str, argument: &str) -> Option<Service> {
        let home = engine().then(Home::new)?;
        let name = format!("calls-{:08x}", rand::random::<u32>());
        let program = repository().join("tests/fixtures/system_calls.py");
        docker(&format!(
            "run --detach --name {name} {options} --volume {}:/s.py:ro --entrypoint python3 \
             firedrill/patroni /s.py {argument}",
            program.display()
        ));
        let template = "{{range.NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let address = docker(&format!("inspect --format {template} {name}"));
        let service = Service { home, name, address };
        eventually("it listens", || service.get("calls/0").map(drop));
        Some(service)
    }

    fn write_scenario(&self, path: &str, length: &str, fault: &str) {
        let scenario = format!(
            "name: calls
target: {{docker: {{containers: [{}], ports: {{client: 8080}}}}}}
workload: {{client: {{http: {{path: /{path}}}}}, model: requests, rate: 10/s, timeout: 10s}}
steady_state: {{window: 1s, success: 1%, rate: 1%}}
faults: [{{at: 2s, for: {length}, inject: {{{fault}}}}}]
checks: [{{availability: {{at_least: 0%}}}}]
recover: 2s
",
            self.name
        );
        self.home.write("s.yaml", &scenario);
    }

    /// Returns when the fault is in effect.
    fn inject(&self, path: &str, fault: &str) -> RunningProcess {
        self.write_scenario(path, "5m", fault);
        let mut drill = self.home.start("run s.yaml --yes");
        drill.wait_for("fault 1: injected");
        drill
    }

    fn send(&self, path: &str) -> Child {
        let mut curl = Command::new("curl");
        curl.args(["--noproxy", "*", "--silent", "--max-time", "60"]);
        curl.arg(format!("http://{}:8080/{path}", self.address));
        curl.stdout(Stdio::piped()).spawn().unwrap()
    }

    /// Returns the milliseconds that a request took in the service, or its error.
    fn get(&self, path: &str) -> Result<u64, String> {
        answer(self.send(path))
    }

    fn assert_not_traced(&self) {
        let pid = SingleNode::inspect(&self.name, ".State.Pid");
        eventually("no tracer is left", || {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
            if status.contains("TracerPid:\t0\n") { Ok(()) } else { Err(status) }
        });
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        try_docker(&format!("rm --force --volumes {}", self.name));
    }
}

fn answer(curl: Child) -> Result<u64, String> {
    let text = String::from_utf8(curl.wait_with_output().unwrap().stdout).unwrap();
    text.parse().or(Err(text))
}

#[test]
fn no_wait_outlasts_a_clock_that_was_ahead_after_sigkill() {
    let Some(service) = Service::start("", "worker") else { return };
    let mut drill = service.inject("calls/0", "clock-skew: {nodes: all, offset: +10m}");
    assert!(service.get("wait/300").unwrap() >= 270);
    eventually("the worker runs during the fault", || service.get("tick").map(drop));
    drill.signal(Signal::KILL);
    drill.end();
    service.assert_not_traced();
    eventually("the worker runs after the fault", || service.get("tick").map(drop));
}

/// The service waits only during requests, and without a correction, these waits would end at once.
#[test]
fn waits_keep_their_length_on_a_clock_that_is_behind() {
    let Some(service) = Service::start("", "") else { return };
    let drill = service.inject("wait/20", "clock-skew: {nodes: all, offset: -10m}");
    assert!(service.get("wait/1300").unwrap() >= 1170);
    // As on a real clock that jumps forward, the heal ends a longer wait.
    let waiting = service.send("wait/300000");
    service.get("wait/1000").unwrap();
    drill.interrupt();
    assert_eq!(answer(waiting), Err("the wait has ended early".into()));
    service.assert_not_traced();
}

#[test]
fn each_kind_of_sync_is_delayed_or_fails() {
    let Some(service) = Service::start("", "") else { return };
    let drill = service.inject("thread/tmp", "disk-stall: {nodes: all, latency: 400ms}");
    for how in SYNCS {
        assert!(service.get(&format!("{how}/tmp")).unwrap() >= 400, "{how}");
    }
    drill.interrupt().expect(3, &["the fault met"]);

    let drill = service.inject("calls/0", "disk-stall: {nodes: all, error: true}");
    for how in SYNCS {
        let error = service.get(&format!("{how}/tmp")).unwrap_err();
        assert!(error.contains("Input/output error") || error.contains("has failed"), "{error}");
    }
    drill.interrupt();
    service.get("thread/tmp").unwrap();
    service.assert_not_traced();
}

/// `/var/lock` is a symbolic link to `/run/lock`.
#[test]
fn blocked_sync_below_a_path_returns_after_sigkill() {
    let Some(service) = Service::start("", "") else { return };
    let mut drill = service.inject("calls/0", "disk-stall: {nodes: all, path: /var/lock}");
    let mut blocked = service.send("thread/run/lock");
    service.get("thread/tmp").unwrap();
    service.get("wait/1000").unwrap();
    assert_eq!(blocked.try_wait().unwrap(), None);
    drill.signal(Signal::KILL);
    drill.end();
    answer(blocked).unwrap();
    service.assert_not_traced();
}

#[test]
fn traced_first_process_ends_at_its_crash() {
    let Some(service) = Service::start("", "") else { return };
    let mut drill = service.inject("thread/tmp", "disk-stall: {nodes: all, error: true}");
    service.get("abort").unwrap_err();
    drill.wait_for("ended as intended: exit code 139");
    drill.interrupt();
    assert_eq!(SingleNode::inspect(&service.name, ".State.Running"), "true");
}

#[test]
fn node_that_never_syncs_gives_no_verdict() {
    let Some(service) = Service::start("", "") else { return };
    service.write_scenario("calls/0", "2s", "disk-stall: {nodes: all}");
    service.home.run("run s.yaml --yes").expect(3, &["explain no-syncs"]);
    service.assert_not_traced();
}

#[test]
fn oom_kill_needs_a_limit_and_is_expected() {
    let fault = "memory-stress: {nodes: all, oom: true}";
    let Some(unlimited) = Service::start("", "") else { return };
    unlimited.write_scenario("calls/0", "2s", fault);
    unlimited.home.run("plan s.yaml").expect(2, &["has no memory limit"]);

    let Some(service) = Service::start("--memory 64m", "") else { return };
    service.write_scenario("calls/0", "4s", fault);
    let mut drill = service.home.start("run s.yaml --yes");
    drill.wait_for("fault 1: injected");
    assert_eq!(SingleNode::inspect(&service.name, ".State.ExitCode"), "137");
    drill.end().expect(0, &["PASS"]);
    assert_eq!(SingleNode::inspect(&service.name, ".State.Running"), "true");
}

#[test]
fn stall_of_a_running_container_lists_the_writes_as_not_tested() {
    let Some(service) = Service::start("", "") else { return };
    service.write_scenario("thread/tmp", "2s", "disk-stall: {nodes: all}");
    service.home.run("run s.yaml --yes").expect(0, &["explain stalled-writes"]);
}

#[test]
fn limit_that_an_update_lifts_is_a_lapse() {
    let Some(service) = Service::start("--cpus 1", "") else { return };
    service.write_scenario("calls/0", "4s", "cpu-limit: {nodes: all, cpus: 0.5}");
    let mut drill = service.home.start("run s.yaml --yes");
    drill.wait_for("fault 1: injected");
    docker(&format!("update --cpus 1 {}", service.name));
    drill.end().expect(3, &["lifted its limit"]);
}
