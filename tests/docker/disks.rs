//! Power losses, stalled disks and damaged files in the volumes of containers.

use rustix::process::Signal;

use crate::recovery::{assert_no_volume, command, home};
use firedrill_testkit::containers::docker;
use firedrill_testkit::{Home, RunOutput, RunningProcess, eventually};

fn drill(
    home: &Home,
    system: &str,
    variable: (&str, &str),
    settings: &[&str],
) -> std::process::Command {
    let mut command =
        command(home, &format!("scenarios/power-loss/docker/{system}.yaml"), settings);
    // Other tests run on the same machine.
    command.args(["--set", "steady_state.success=50%", "--set", "steady_state.rate=30%"]);
    command.env(variable.0, variable.1).arg("--json=j.json");
    command
}

fn run(home: &Home, system: &str, variable: (&str, &str), settings: &[&str]) -> RunOutput {
    let output = home.run_command(drill(home, system, variable, settings));
    assert_no_volume(home);
    output
}

#[test]
fn redis_loses_writes_in_an_anonymous_volume() {
    let Some(home) = home() else { return };
    run(&home, "redis", ("APPENDFSYNC", "everysec"), &[]).expect(1, &["FAIL  lost-writes"]);
    assert!(
        home.read("j.json").contains("/var/lib/redis/appendonlydir/appendonly.aof.1.incr.aof lost")
    );
}

/// Returns while a sync is blocked, with the name of the agent and the folder of the volume.
fn start_stalled(home: &Home) -> (RunningProcess, String, String) {
    let faults = "faults=[{at: 6s, for: 5m, inject: {disk-stall: {nodes: all}}}, \
                  {at: 6m, for: 1s, inject: {power-loss: {nodes: all}}}]";
    let mut process =
        home.start_command(drill(home, "redis", ("APPENDFSYNC", "always"), &[faults]));
    process.wait_for("injected");
    let run = home.run_folder().file_name().unwrap().display().to_string();
    let agent = docker(&format!("ps --quiet --filter name={run}-disks"));
    let project = format!("label=com.docker.compose.project=firedrill-{run}");
    let node = docker(&format!("ps --quiet --filter {project}"));
    let folder =
        docker(&format!("inspect --format {{{{range.Mounts}}}}{{{{.Source}}}}{{{{end}}}} {node}"));
    assert_eq!(mounts(folder.trim()), 2, "{folder}");
    (process, agent, folder.trim().into())
}

fn mounts(folder: &str) -> usize {
    std::fs::read_to_string("/proc/mounts").unwrap().matches(folder).count()
}

#[test]
fn nothing_remains_after_sigkill_of_the_runner_and_the_agent() {
    let Some(home) = home() else { return };
    let (mut process, agent, folder) = start_stalled(&home);
    process.signal(Signal::STOP);
    docker(&format!("kill {agent}"));
    process.signal(Signal::KILL);
    assert_no_volume(&home);
    eventually("the volume is gone", || {
        if std::path::Path::new(&folder).exists() { Err(folder.clone()) } else { Ok(()) }
    });
    assert_eq!(mounts(&folder), 0);
}

mod long {
    use super::*;

    #[test]
    fn postgres_survives_a_stall_and_a_power_loss() {
        let Some(home) = home() else { return };
        let faults = "faults=[{at: 6s, for: 3s, inject: {disk-stall: {nodes: all, latency: 200ms}}}, \
                      {at: 12s, for: 1s, inject: {power-loss: {nodes: all}}}]";
        run(&home, "postgres", ("FSYNC", "on"), &[faults]).expect(0, &["ok    lost-writes"]);
    }

    #[test]
    fn damage_reaches_the_files_of_a_volume() {
        let Some(home) = home() else { return };
        let fault = "faults.0.inject={damage: {nodes: all, files: '*.incr.aof', how: truncate}}";
        run(&home, "redis", ("APPENDFSYNC", "always"), &[fault, "seed=1"])
            .expect(1, &["FAIL  lost-writes"]);
    }
}
