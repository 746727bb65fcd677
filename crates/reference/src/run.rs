//! Runs one drill as a user would: once, with default flags, 1,024 open files, and without root.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use firedrill_testkit::lab::{self, Members};
use firedrill_testkit::{Home, binary, repository};
use rustix::process::{Signal, geteuid};

use crate::busy::Pauses;
use crate::list::{Drill, Place};
use crate::score::{self, Grade, Outcome};

/// The folder of the repository that keeps the result of each attempt.
pub const RESULTS: &str = "target/reference";

/// Twice as long as the longest shipped scenario.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The folders of `target` into which `.ci/run reference` installs programs.
const PROGRAMS: [&str; 6] = ["python", "synapse", "nats", "ntfy", "centrifugo", "compose"];

/// Sets the system up, and drills it. An error says what this machine lacks.
pub fn run(drill: &Drill, is_busy: bool) -> Result<Outcome, String> {
    if drill.place == Place::Root && !geteuid().is_root() {
        return Err("needs root".into());
    }
    if !drill.images.is_empty() && drill.place != Place::Local {
        execute(Command::new(repository().join("scenarios/images/build")).args(&drill.images))?;
    }
    if drill.place != Place::Kubernetes {
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        std::os::unix::fs::symlink(repository().join("target"), home.path("target")).unwrap();
        return Ok(observe(drill, &home, command(drill, &home), is_busy, Vec::new));
    }
    let members = deploy(drill)?;
    let mut scenario = drill.file() + drill.variant.target.map_or("", |_| " --target kubernetes");
    // The role names the pods of the target.
    for setting in drill.variant.set.iter().filter(|setting| setting.starts_with("target.")) {
        scenario += &format!(" --set {setting}");
    }
    let account = members.account(&scenario).ok_or("`manifests rbac` refused the scenario")?;
    // The printed role allows neither to create a job nor what a scenario's own `kubectl` does.
    let is_admin =
        drill.variant.in_cluster || members.home.read(&drill.file()).contains("[kubectl");
    let mut command = command(drill, &members.home);
    command.env("KUBECONFIG", if is_admin { members.cluster.kubeconfig() } else { &account });
    let agents = || lab::items(&members.get("pods")).iter().flat_map(lab::running_agents).collect();
    Ok(observe(drill, &members.home, command, is_busy, agents))
}

fn execute(command: &mut Command) -> Result<(), String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    let message = String::from_utf8_lossy(&output.stderr);
    lab::ensure(output.status.success(), || message.lines().last().unwrap_or("").into())
}

/// Applies the manifests in a new namespace, and writes the scenario with that namespace and the agent's image.
fn deploy(drill: &Drill) -> Result<Members, String> {
    let cluster = lab::cluster().filter(|cluster| cluster.is_lab()).ok_or("needs the lab")?;
    cluster.load_busybox();
    drill.images.iter().for_each(|name| cluster.load_from_docker(&format!("firedrill/{name}")));
    let read = |path: &str| {
        let text = fs::read_to_string(repository().join(path)).unwrap();
        text.replace("firedrill/agent:0.2.0", &cluster.image)
    };
    let manifests = drill.manifests.iter().map(|path| match path.split_once('=') {
        Some((name, folder)) => cluster.kubectl(&format!(
            "create configmap {name} --from-file scenarios/{folder} --dry-run=client --output yaml"
        )),
        None => read(&format!("scenarios/{path}.yaml")),
    });
    let mut manifest = manifests.into_iter().collect::<Vec<_>>().join("\n---\n");
    if read(&drill.file()).contains("disk-stall") {
        manifest = cluster.with_syncs(&manifest);
    }
    if manifest.contains("HorizontalPodAutoscaler") {
        execute(&mut Command::new(lab::scripts().join("metrics-server")))?;
    }
    let members = cluster.deploy(&manifest);
    for kind in ["statefulsets", "deployments"] {
        for workload in lab::items(&members.get(kind)) {
            members.await_ready(&format!("{kind}/{}", lab::text_at(workload, "/metadata/name")));
        }
    }
    let mut copy = Command::new("cp");
    copy.args(["-r", "--parents"]).arg(drill.file().rsplit_once('/').unwrap().0);
    execute(copy.arg(members.home.path(".")).current_dir(repository()))?;
    members.home.write(&drill.file(), &read(&drill.file()).replace("default", &members.namespace));
    Ok(members)
}

fn command(drill: &Drill, home: &Home) -> Command {
    let mut command = Command::new("prlimit");
    command.arg("--nofile=1024:");
    if geteuid().is_root() && drill.place != Place::Root {
        // This user has no privileges, but can still read a repository and programs in root's home.
        command.args(["unshare", "--map-user=65534", "--map-group=65534"]);
    }
    let variant = &drill.variant;
    let mut wrapper = drill.wrapper.iter().flat_map(|line| line.split(' '));
    command.args(wrapper.next().map(|path| repository().join("scenarios").join(path)));
    command.args(wrapper);
    command.arg(binary()).args(["run", "--yes", &drill.file()]);
    command.args(variant.target.map(|target| format!("--target={target}")));
    command.args(variant.in_cluster.then_some("--in-cluster"));
    command.args(variant.set.iter().flat_map(|setting| ["--set", setting]));
    for (name, _) in env::vars().filter(|(name, _)| name.starts_with("FIREDRILL_")) {
        command.env_remove(name);
    }
    let mut path = vec![binary().parent().unwrap().to_owned()];
    path.extend(PROGRAMS.map(|name| repository().join(format!("target/{name}/bin"))));
    path.extend(env::split_paths(&env::var_os("PATH").unwrap()));
    path.extend(["/usr/sbin".into(), lab::folder().join("bin")]);
    command.env("PATH", env::join_paths(path).unwrap()).envs(&variant.env);
    command.env("NODE_PATH", repository().join("target/javascript/node_modules"));
    command.env("FIREDRILL_STATE_DIR", home.path("state")).env("TMPDIR", home.path("tmp"));
    command.current_dir(home.path(".")).stdin(Stdio::null());
    command
}

/// Runs firedrill, keeps its output, and grades it. `agents` lists those that run at the target.
fn observe(
    drill: &Drill,
    home: &Home,
    mut command: Command,
    is_busy: bool,
    agents: impl Fn() -> Vec<String>,
) -> Outcome {
    let name = drill.to_string().replace([':', '/'], "_") + if is_busy { "_busy" } else { "" };
    let folder = repository().join(RESULTS).join(crate::attempts::commit()).join(name);
    let results = (1..)
        .map(|number: u32| folder.join(number.to_string()))
        .find(|path| !path.exists())
        .unwrap();
    fs::create_dir_all(&results).unwrap();
    let report = results.join("report.json");
    command.arg("--out").arg(&results).arg("--json").arg(&report);
    let mut firedrill = home.start_command(command);
    let started_at = Instant::now();
    let mut pauses = is_busy.then(Pauses::start);
    while firedrill.child.try_wait().unwrap().is_none() {
        if started_at.elapsed() > TIMEOUT {
            firedrill.signal(Signal::KILL);
        } else if let Some(pauses) = &mut pauses {
            pauses.apply(&mut firedrill);
        }
        thread::sleep(Duration::from_millis(100));
    }
    let output = firedrill.end();
    fs::write(results.join("output.txt"), output.err + &output.out).unwrap();
    if let Some(reason) = leftover(|| [home.leftovers(), agents()].concat()) {
        return Outcome { grade: Grade::NotRestored, reason };
    }
    let report = serde_json::from_slice(&fs::read(report).unwrap_or_default()).unwrap_or_default();
    score::compare(&drill.variant.fails, output.code, &report)
}

/// An item of the list that remains after the watchdog has had time to end.
fn leftover(list: impl Fn() -> Vec<String>) -> Option<String> {
    let started_at = Instant::now();
    loop {
        let leftover = list().pop()?;
        if started_at.elapsed() > Duration::from_secs(30) {
            return Some(leftover);
        }
        thread::sleep(Duration::from_millis(200));
    }
}
