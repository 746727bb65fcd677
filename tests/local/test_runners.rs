//! The plugins for test runners, with tests that skip themselves, fork, run concurrently or have a time-out. The long
//! tier repeats them with the oldest and the latest versions.

use std::os::unix::fs::symlink;
use std::process::Command;

use firedrill_testkit::{Home, javascript, repository};

const FILES: [&str; 4] = ["concurrent.test.js", "marker.cjs", "node.cjs", "test_timeout.py"];
const JEST: &str = "npx, jest, --runInBand, --testRunner, firedrill/jest.cjs";
const VITEST: &str = "npx, vitest, run, --no-file-parallelism";
const NODE_OPTIONS: &str = "--require, firedrill/node.cjs, --test, --test-concurrency=1";

fn home() -> Home {
    let home = Home::new();
    for name in FILES {
        let fixture = repository().join("tests/fixtures/test-runners").join(name);
        std::fs::copy(fixture, home.path(name)).unwrap();
    }
    home.write("package.json", "{}");
    home.write(
        "vitest.config.mjs",
        "export default {test: {globals: true, setupFiles: process.env.FIREDRILL_VITEST}}",
    );
    home
}

/// Writes `s.yaml`, whose fault is in effect while the file `on` exists.
fn write_drill(home: &Home, run: &str, heal_seconds: u32) {
    let scenario = format!(
        "name: runner
target: {{local: {{zones: {{dc1: 1}}}}}}
tests: [{{run: [{run}], faults: on-request, timeout: 2m}}]
faults:
  - every: 100ms
    for: 1s
    inject: {{command: {{inject: [touch, 'on'], prove: [test, -e, 'on'], heal: [sh, -c, 'sleep {heal_seconds}; rm -f on']}}}}"
    );
    home.write("s.yaml", &scenario);
}

fn assert_passes(home: &Home, run: &str) {
    write_drill(home, run, 0);
    home.run("run s.yaml").expect(0, &["exit code 0"]);
}

fn assert_node_passes(node: &str) {
    assert_passes(&home(), &format!("{node}, {NODE_OPTIONS}, node.cjs"));
}

fn assert_timeout_spares_the_heal(home: &Home, pytest: &str) {
    write_drill(home, &format!("{pytest}, -p, firedrill"), 6);
    home.run("run s.yaml").expect(0, &["exit code 0"]);
    let mut hanging = home.command("run s.yaml");
    hanging.env("TEARDOWN_SECONDS", "60");
    home.run_command(hanging).expect(1, &["from pytest-timeout"]);
}

fn install(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

#[test]
fn javascript_tests_may_skip_fork_and_be_concurrent() {
    if !javascript::install_libraries() {
        return;
    }
    let home = home();
    symlink(repository().join("target/javascript/node_modules"), home.path("node_modules"))
        .unwrap();
    assert_passes(&home, JEST);
    assert_passes(&home, VITEST);
    assert_node_passes("node");
    assert_node_passes("node, --test-isolation=none");
}

#[test]
fn timeout_of_pytest_spares_the_heal() {
    install(Command::new(repository().join(".ci/python")).arg("install"));
    let pytest = repository().join("target/python/bin/pytest");
    assert_timeout_spares_the_heal(&home(), &pytest.to_string_lossy());
}

mod long {
    use firedrill_testkit::is_installed;

    use super::*;

    #[test]
    fn oldest_and_latest_jest_and_vitest_work() {
        for (package, run) in [
            ("jest@29", JEST),
            ("jest@latest", JEST),
            ("vitest@4", VITEST),
            ("vitest@latest", VITEST),
        ] {
            let home = home();
            let options = ["install", "--no-audit", "--no-fund", "--ignore-scripts", package];
            install(Command::new("npm").args(options).current_dir(home.path("")));
            assert_passes(&home, run);
        }
    }

    #[test]
    fn oldest_and_latest_node_work() {
        if !is_installed("micromamba") {
            return;
        }
        for package in ["nodejs=20", "nodejs=22", "nodejs=24", "nodejs"] {
            let home = Home::new();
            let options = "create --yes --quiet --no-rc --override-channels --channel conda-forge";
            let mut create = Command::new("micromamba");
            create.args(options.split(' ')).arg("--prefix").arg(home.path("node")).arg(package);
            install(&mut create);
            assert_node_passes(&home.path("node/bin/node").to_string_lossy());
        }
    }

    #[test]
    fn latest_pytest_works() {
        let home = home();
        install(Command::new("python3").args(["-m", "venv"]).arg(home.path(".venv")));
        let packages = ["install", "--quiet", "pytest", "pytest-timeout"];
        install(Command::new(home.path(".venv/bin/pip")).args(packages));
        assert_timeout_spares_the_heal(&home, ".venv/bin/pytest");
    }
}
