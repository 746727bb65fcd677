//! Tests that the machine and its Docker engine are unchanged after drills that pass, fail, are interrupted or are
//! killed, followed by `firedrill heal`. Only the run folders are new.
//!
//! This test must run alone, because it compares everything on the machine, including the containers and processes of
//! other tests.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use firedrill_testkit::containers::{IMAGE, docker, engine};
use firedrill_testkit::lock::Lock;
use firedrill_testkit::{Home, RunningProcess, eventually};
use rustix::process::Signal;

/// Everything that a drill could leave behind or remove, one item per line.
fn everything(project: &Path) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let mut add = |kind: &str, lines: &str| {
        all.extend(lines.lines().map(|line| format!("{kind}: {line}")));
    };
    let containers = docker("ps --all --quiet --no-trunc").replace('\n', " ");
    if !containers.is_empty() {
        let state = "{{.Name}}/{{.State.Status}}/{{.State.StartedAt}}/{{.HostConfig.Memory}}";
        add("container", &docker(&format!("inspect --format {state} {containers}")));
    }
    add("image", &docker("images --all --no-trunc --format {{.ID}}/{{.Repository}}:{{.Tag}}"));
    add("network", &docker("network ls --no-trunc --format {{.ID}}/{{.Name}}"));
    add("volume", &docker("volume ls --format {{.Name}}"));
    for volume in docker("volume ls --quiet").lines() {
        let folder = docker(&format!("volume inspect --format {{{{.Mountpoint}}}} {volume}"));
        add("file", &files(Path::new(&folder), &[]));
    }
    add("file", &files(project, &["reports", "state", "tmp"]));
    add("temporary file", &files(&project.join("tmp"), &[]));
    for folder in [std::env::temp_dir().as_path(), Path::new("/run"), Path::new("/dev/shm")] {
        let names = fs::read_dir(folder).into_iter().flatten().flatten();
        let names: Vec<String> = names.map(|entry| entry.path().display().to_string()).collect();
        add("file", &names.join("\n"));
    }
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    add("mount", &mounts);
    let links = Command::new("ip").args(["-o", "link"]).output().unwrap();
    let links = String::from_utf8_lossy(&links.stdout).into_owned();
    let names: Vec<&str> = links.lines().filter_map(|line| line.split(": ").nth(1)).collect();
    add("network device", &names.join("\n"));
    add("process", &processes());
    all
}

/// All files below a folder with their sizes and modification times, except those with the names in `without`.
fn files(folder: &Path, without: &[&str]) -> String {
    let mut found = String::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        // The output of this test's drills.
        if without.contains(&name.as_str()) || name.starts_with("out-") || name.starts_with("err-")
        {
            continue;
        }
        let Ok(meta) = entry.metadata() else { continue };
        let changed = if meta.is_dir() { None } else { meta.modified().ok() };
        found +=
            &format!("{} {} {changed:?}\n", path.display(), meta.len() * u64::from(meta.is_file()));
        if meta.is_dir() {
            found += &files(&path, &[]);
        }
    }
    found
}

/// This process and its ancestors. An orphan gets one of them as its parent: init, or a closer subreaper.
fn ancestors() -> Vec<String> {
    let parent = |pid: &String| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        stat.rsplit_once(") ")?.1.split(' ').nth(1).map(String::from)
    };
    std::iter::successors(Some(std::process::id().to_string()), parent).collect()
}

/// The processes of this PID namespace, each with its PID and start time. Only processes that a drill could leave
/// behind: orphans, and children of the engine or of this test. Other programs on this machine may start more.
fn processes() -> String {
    let this_namespace = fs::read_link("/proc/self/ns/pid").unwrap();
    let parents = ancestors();
    let mut found = String::new();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let path = entry.path();
        if fs::read_link(path.join("ns/pid")).ok().as_ref() != Some(&this_namespace) {
            continue;
        }
        let stat = fs::read_to_string(path.join("stat")).unwrap_or_default();
        let Some((name, rest)) = stat.rsplit_once(") ") else { continue };
        let rest: Vec<&str> = rest.split(' ').collect();
        let parent = fs::read_to_string(format!("/proc/{}/comm", rest[1])).unwrap_or_default();
        let is_leftover = parents.iter().any(|pid| pid == rest[1])
            || ["dockerd", "containerd"].iter().any(|engine| parent.starts_with(engine));
        // Skips zombies.
        if is_leftover && !rest[0].starts_with(['Z', 'X']) {
            found += &format!("{name}) started {}\n", rest[19]);
        }
    }
    found
}

/// Locks out the Kubernetes tests while the returned lock exists, because they start processes on this machine.
fn without_the_cluster() -> Lock {
    Lock::exclusive(&firedrill_testkit::repository().join("target/kubernetes-labs.lock"))
}

/// The ways in which a drill can end.
#[derive(Debug, Clone, Copy)]
enum End {
    Passed,
    Failed,
    Interrupted,
    Killed,
}

const ENDS: [End; 4] = [End::Passed, End::Failed, End::Interrupted, End::Killed];

fn scenario(end: End, target: &str) -> String {
    let (length, required) = match end {
        End::Passed => ("1s", "0%"),
        End::Failed => ("1s", "100%"),
        End::Interrupted | End::Killed => ("60s", "0%"),
    };
    format!(
        "name: {end:?}\ntarget: {target}\nlease: 2s\nworkload: {{client: store, model: register, workers: 20, rate: \
         50/s, keys: 5, timeout: 300ms}}\nsteady_state: {{window: 500ms, success: 1%, rate: 1%}}\nrecover: 1s\n\
         faults: [{{at: 1s, for: {length}, inject: {{pause: {{nodes: n1}}}}}}]\n\
         checks: [{{availability: {{at_least: {required}}}}}]\n"
    )
    .to_lowercase()
}

/// Starts one drill for each way to end, all at once.
fn start(home: &Home, target: &str, kind: &str) -> Vec<(End, RunningProcess)> {
    let start = |end: End| {
        let file = format!("{kind}-{end:?}.yaml");
        home.write(&file, &scenario(end, target));
        (end, home.start(&format!("run {file}")))
    };
    ENDS.map(start).into()
}

fn finish((end, mut drill): (End, RunningProcess)) {
    if let End::Interrupted | End::Killed = end {
        drill.wait_for("fault 1: injected");
        drill.signal(if let End::Killed = end { Signal::KILL } else { Signal::INT });
    }
    let output = drill.end();
    let expected = match end {
        End::Passed => Some(0),
        End::Failed => Some(1),
        End::Interrupted => Some(3),
        End::Killed => None,
    };
    assert_eq!(output.code, expected, "{end:?}: {}\n{}", output.out, output.err);
}

#[test]
fn drills_and_heal_leave_the_machine_unchanged() {
    if !engine() {
        return;
    }
    let _lock = without_the_cluster();
    let home = Home::new();
    let name = format!("team-{:08x}", rand::random::<u32>());
    home.write(
        "compose.yaml",
        &format!(
            "services:\n  n1:\n    image: {IMAGE}\n    container_name: {name}\n    volumes: ['data:/data', \
             './settings:/settings', './cache:/cache']\n    command: [store, --name, n1, --listen-client, \
             '0.0.0.0:7000', --listen-peer, '127.0.0.1:7001', --member, 'n1=127.0.0.1:7001', --data, /data]\n    \
             depends_on: {{migrate: {{condition: service_completed_successfully}}}}\n  migrate:\n    image: {IMAGE}\n    \
             command: [--version]\nvolumes: {{data: {{name: {name}}}}}\n"
        ),
    );
    home.write("settings/store.conf", "colour = blue");
    // The user's own project from the same Compose file is running and has data.
    let compose = |arguments: &str| {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", &name]).args(arguments.split_whitespace());
        let out = command.current_dir(home.path("")).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    };
    compose("up --detach");
    let data = docker(&format!("volume inspect --format {{{{.Mountpoint}}}} {name}"));
    fs::write(Path::new(&data).join("mine"), "seven years of messages").unwrap();
    // A local node that leaves a server running, with no environment variable that shows its origin.
    let server = format!("{}.5", 100_000 + rand::random::<u16>() as u32);
    let store = env!("CARGO_BIN_EXE_firedrill");
    let local = format!(
        "{{local: {{nodes: {{n1: a}}, command: [sh, -c, 'env -i setsid sleep {server} & exec \"$0\" store \"$@\"', \
         {store}, --name, '{{name}}', --listen-client, '{{listen.client}}', --listen-peer, '{{listen.peer}}', \
         --member, '{{peers}}', --data, '{{data}}']}}}}"
    );

    // Another test may have killed a drill while it was planning. Its image remains until the next `firedrill heal`.
    fs::create_dir(home.path("reports")).unwrap();
    home.run("heal").expect(0, &[]);
    let before = everything(&home.path(""));
    assert!(before.iter().any(|line| line.contains("/mine ")), "{before:#?}");
    let docker_target = "{docker: {compose: compose.yaml, ports: {client: 7000}}}";
    let mut drills = start(&home, docker_target, "docker");
    drills.extend(start(&home, &local, "local"));
    drills.into_iter().for_each(finish);
    eventually("the watchdogs have healed", || match home.processes() {
        none if none.is_empty() => Ok(()),
        some => Err(format!("{some:?}")),
    });
    home.run("heal").expect(0, &[]);
    eventually("everything is as it was", || {
        let now = everything(&home.path(""));
        let is_new = |line: &&String| !line.contains(".yaml ");
        let more: Vec<_> = now.difference(&before).filter(is_new).collect();
        // Other processes on the machine may exit at any time.
        let is_lost = |line: &&String| !line.starts_with("process: ");
        let less: Vec<_> = before.difference(&now).filter(is_lost).collect();
        if more.is_empty() && less.is_empty() {
            Ok(())
        } else {
            Err(format!("+ {more:#?}\n- {less:#?}"))
        }
    });
    assert_eq!(home.runs().len(), 2 * ENDS.len());
    compose("down --volumes --timeout 0");
}
