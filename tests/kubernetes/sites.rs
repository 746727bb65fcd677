//! The chat application in two sites behind NAT, in the lab of `tests/lab/sites`. An outside client and the databases'
//! own rows confirm the results.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use firedrill_testkit::api::Api;
use firedrill_testkit::lab;
use firedrill_testkit::lock::Lock;
use firedrill_testkit::wire::{self, Row};
use firedrill_testkit::witness::figure;
use firedrill_testkit::{Home, binary, eventually, repository};
use serde_json::Value;

const FOLDER: &str = "/dev/shm/sites";
const SITES: [&str; 2] = ["east", "west"];
const ADDRESSES: [&str; 2] = ["198.19.0.11", "198.19.0.12"];
const PARTITION: &str = "{datacenter-partition: {zone: east}}";

struct Sites {
    home: Home,
    kinds: [&'static str; 2],
    _lock: Lock,
}

/// Runs a shell command with the lab's variables. Writes to a file, which the lab's processes may keep open.
fn shell(script: &str) -> Result<String, String> {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = Command::new("bash");
    command.args(["-ec", &format!("[[ ! -e {FOLDER}/env ]] || . {FOLDER}/env; {script}")]);
    let file = log.reopen().unwrap();
    command.current_dir(repository()).stdout(file.try_clone().unwrap()).stderr(file);
    let is_ok = command.status().unwrap().success();
    let output = std::fs::read_to_string(log.path()).unwrap();
    if is_ok { Ok(output) } else { Err(format!("{script}: {output}")) }
}

fn steer(action: &str, arguments: &str) {
    shell(&format!("tests/lab/sites {action} {FOLDER} {arguments}")).unwrap();
}

fn query(site: usize, sql: &str) -> Result<String, String> {
    shell(&format!(
        "psql --host {} --username postgres --dbname chat -Atc \"{sql}\"",
        ADDRESSES[site]
    ))
}

fn rows(site: usize, rooms: &str) -> BTreeSet<String> {
    let all =
        query(site, &format!("SELECT text FROM messages WHERE room {rooms} 'outside'")).unwrap();
    all.lines().map(String::from).collect()
}

/// Whether a site's API has acknowledged a message of the outside client.
fn post(site: usize, text: &str) -> bool {
    let url = format!("{}:8080/rooms/outside/messages", ADDRESSES[site]);
    let mut curl = Command::new("curl");
    curl.args([
        "--noproxy",
        "*",
        "--fail",
        "--max-time",
        "0.5",
        "--data",
        &format!(r#"{{"text": "{text}"}}"#),
        &url,
    ]);
    curl.output().unwrap().status.success()
}

/// Waits until a message that east has accepted arrives in west.
fn await_replication(text: &str) {
    eventually("the message is in west", || {
        post(0, text);
        rows(1, "=").contains(text).then_some(()).ok_or(String::new())
    });
}

impl Sites {
    fn start(kinds: [&'static str; 2]) -> Option<Sites> {
        lab::cluster().filter(|cluster| cluster.is_lab())?;
        let _lock = Lock::exclusive("/run/lock/firedrill-with-sites".as_ref());
        shell("scenarios/images/build patroni").unwrap();
        steer("up", &format!("{} {}", kinds.join(" "), std::process::id()));
        let sites = Sites { home: Home::new(), kinds, _lock };
        steer("load", "firedrill/patroni");
        let firedrill = binary().display();
        let tar = format!("{FOLDER}/agent.tar");
        shell(&format!("strip -o {FOLDER}/firedrill {firedrill}; {firedrill} image --tag lab.local/firedrill:sites --tar {tar} --binary {FOLDER}/firedrill")).unwrap();
        steer("load", &tar);
        Some(sites)
    }

    /// The shipped scenario for the kind of east, with the right kind of west.
    fn scenario(&self) -> Value {
        let [mut east, west] = self.kinds.map(|kind| {
            let name = if kind == "docker" { "engines" } else { "clusters" };
            let path = repository().join(format!("scenarios/sites/{name}.yaml"));
            serde_yaml::from_str::<Value>(&std::fs::read_to_string(path).unwrap()).unwrap()
        });
        east["target"]["sites"]["west"] = west["target"]["sites"]["west"].clone();
        if self.kinds[0] != self.kinds[1] {
            // Its way back needs two sites of one kind.
            east["faults"].as_array_mut().unwrap().truncate(1);
        }
        east
    }

    fn command(&self, arguments: &str, settings: &[&str]) -> Command {
        self.home.write("s.yaml", &format!("{:#}", self.scenario()));
        let mut command = self.home.command(arguments);
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        let path =
            format!("{}:{}", lab::folder().join("bin").display(), std::env::var("PATH").unwrap());
        command.env("KUBECONFIG", shell("echo -n ${KUBECONFIG:-}").unwrap()).env("PATH", path);
        command
    }

    /// Starts a drill, and returns it when west gets no more writes.
    fn cut(&self) -> firedrill_testkit::RunningProcess {
        let faults = format!("faults=[{{at: 3s, for: 1h, inject: {PARTITION}}}]");
        let mut drill = self.home.start_command(
            self.command("run s.yaml --yes", &[&faults, "lease=3s", "checks=[lost-writes]"]),
        );
        drill.wait_for("fault 1: injected");
        assert!(post(0, "during the cut") && !post(1, "during the cut"));
        drill
    }

    /// The containers and pods of both sites, and firedrill's objects.
    fn state(&self) -> String {
        let state = |(site, kind): (&str, &str)| match kind {
            "docker" => shell(&format!(
                "export DOCKER_HOST=unix://{FOLDER}/{site}/docker.sock; docker ps --all --format '{{{{.Names}}}} {{{{.State}}}}' | sort"
            )),
            _ => shell(&format!(
                "$KUBECTL --context {site} get pods,deployments,statefulsets,leases,networkpolicies --output name"
            )),
        };
        SITES.into_iter().zip(self.kinds).map(|site| state(site).unwrap()).collect()
    }

    fn assert_heals(&self, before: &str, text: &str) {
        await_replication(text);
        self.home.run_command(self.command("heal", &[])).expect(0, &[]);
        assert_eq!(self.state(), before);
    }

    fn survive_the_runner_and_a_lost_site(&self) {
        let before = self.state();
        self.home.kill_all(self.cut());
        self.assert_heals(&before, "after the runner");

        let drill = self.cut();
        let [stop, start] =
            if self.kinds[0] == "docker" { ["freeze", "thaw"] } else { ["stop", "start"] };
        steer(stop, "east");
        drill.end().expect(4, &["site east does not answer"]);
        steer(start, "east");
        self.assert_heals(&before, "after the site");
    }

    fn pass_with_the_runbook(&self) {
        let drill = self
            .home
            .start_command(self.command("run s.yaml --yes --json j.json", &["recover=3s"]));
        let mut drill = drill;
        let mut last = Instant::now();
        let mut longest = Duration::ZERO;
        drill.wait_for("load begins");
        let mut is_first = true;
        while drill.child.try_wait().unwrap().is_none()
            && !drill.stderr().contains("fault 1: healed")
        {
            if post(1, "x") {
                longest = if is_first { longest } else { longest.max(last.elapsed()) };
                last = Instant::now();
                is_first = false;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        drill.end().expect(0, &[]);
        let outage = figure(&self.home, "recovery", "fault1_longest_outage_ms") / 1e3;
        println!("outage: {outage} s, and {longest:?} for the outside client");
        assert!(outage < longest.as_secs_f64() + 1.5 && longest.as_secs_f64() < outage + 2.0);
        let primary = usize::from(self.kinds[0] != self.kinds[1]);
        let in_recovery = |site| query(site, "SELECT pg_is_in_recovery()").unwrap();
        assert_eq!([in_recovery(primary), in_recovery(1 - primary)], ["f\n", "t\n"]);
    }

    fn fail_if_kubectl_needs_the_lost_cluster(&self) {
        let steps = "faults.0.failover=[{run: [kubectl, --context=east, get, pods]}]";
        let output = self.home.run_command(self.command("run s.yaml --yes", &[steps]));
        output.expect(4, &["it needs the lost cluster"]);
    }

    fn fail_if_both_sides_write(&self) {
        let settings = [
            &format!("faults=[{}]", self.scenario()["faults"][0]),
            "faults.0.failback=[]",
            &format!("faults.0.inject={PARTITION}"),
            "faults.0.failover.0={wait: 1s}",
            "faults.0.for=8s",
            "recover=3s",
            "checks=[{lost-writes: {wait: 1s}}]",
        ];
        self.home
            .run_command(self.command("run s.yaml --yes --json j.json", &settings))
            .expect(1, &["lost"]);
        let differing = rows(0, "<>").symmetric_difference(&rows(1, "<>")).count() as f64;
        let lost = figure(&self.home, "lost-writes", "lost_writes");
        println!("lost: {lost}, and {differing} rows are only in one database");
        assert!(lost > 0.0 && lost <= differing);
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        let _ = shell(&format!("tests/lab/sites down {FOLDER}"));
    }
}

fn drill_all(kinds: [&'static str; 2]) {
    let Some(sites) = Sites::start(kinds) else { return };
    steer("chat", "");
    if kinds[0] == "kubernetes" {
        sites.fail_if_kubectl_needs_the_lost_cluster();
    }
    sites.pass_with_the_runbook();
    if kinds[0] == kinds[1] {
        sites.pass_with_the_runbook();
    }
    steer("chat", "");
    sites.fail_if_both_sides_write();
    steer("chat", "");
    // This comes last: after a stop of its API server, a kubelet may start no agent for a minute.
    sites.survive_the_runner_and_a_lost_site();
}

#[test]
fn cluster_and_engine() {
    drill_all(["kubernetes", "docker"]);
}

/// Compares what a caller in west feels of a server in east with the real events.
fn compare_with_real_events(rows: &[Row]) {
    let Some(sites) = Sites::start(["docker"; 2]) else { return };
    let mut scenario = "name: wire\ntarget:\n  sites:\n".to_string();
    for (site, (service, zone)) in [("server", "dc1"), ("caller", "dc2")].into_iter().enumerate() {
        let engine = format!("unix://{FOLDER}/{}/docker.sock", SITES[site]);
        let address = format!("{}:5000", ADDRESSES[site]);
        let labels =
            format!("-l com.docker.compose.project=wire -l com.docker.compose.service={service}");
        let network =
            format!("-p {address}:5000 -p {address}:5000/udp --network wire --dns 127.0.0.1");
        let program = format!(
            "-v '{}':/wire.py:ro --entrypoint python3 firedrill/patroni /wire.py serve",
            wire::program().display()
        );
        shell(&format!("export DOCKER_HOST={engine}; docker network create wire; docker run -d --name {service} {labels} {network} {program}")).unwrap();
        scenario += &format!(
            "    {zone}: {{docker: {{engine: '{engine}', project: wire, ports: {{client: 5000}}}}, gateways: ['{address}']}}\n"
        );
    }
    sites.home.write("s.yaml", &scenario);
    let mut drill = sites.home.start("serve --scenario s.yaml --yes");
    let api = Api::of(&mut drill, "control");
    let observer = format!(
        "docker --host unix://{FOLDER}/west/docker.sock exec -i caller python3 /wire.py observe {} caller",
        ADDRESSES[0]
    );
    wire::assert_like_real_events(&api, rows, |_| vec![observer.clone()]);
    drill.interrupt();
}

#[test]
fn faults_feel_like_the_real_events() {
    compare_with_real_events(wire::MAIN_ROWS);
}

mod long {
    #[test]
    fn other_faults_feel_like_the_real_events() {
        super::compare_with_real_events(super::wire::LONG_ROWS);
    }

    #[test]
    fn two_clusters() {
        super::drill_all(["kubernetes"; 2]);
    }

    #[test]
    fn two_engines() {
        super::drill_all(["docker"; 2]);
    }
}
