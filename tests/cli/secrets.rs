//! Tests that a drill writes its secrets neither to its files nor to its output, however they are supplied.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use firedrill_testkit::{Home, RunOutput, SHORT, drill_until};
use rustix::process::Signal;

/// Long enough not to occur by chance, with characters that URLs, JSON and shells escape.
const SECRET: &str = "Gr&en/Eggs \"4\" Ham";

/// A Redis server with a password, which a separate client verifies at each start.
const REDIS: &str = r#"
name: with-a-password
target:
  local:
    zones: {dc1: 1}
    ports: [client]
    command:
      - sh
      - -c
      - >-
        at={listen.client};
        printf 'requirepass "%s"\n' "$(printf %s "$REDIS_PASSWORD" | sed 's/"/\\"/g')" >{data}/redis.conf;
        echo "starts with $REDIS_PASSWORD";
        exec redis-server {data}/redis.conf --bind "${{at%:*}}" --port "${{at##*:}}" --save "" --dir {data}
    env: {REDIS_PASSWORD: SECRET}   # as the client has it
workload: {client: {redis: {password: SECRET}}, model: counter, workers: 5, rate: 50/s, keys: 2, timeout: 500ms}
steady_state: {window: 900ms, success: 20%, rate: 10%}
faults:
  - {at: 1s, for: 500ms, inject: {pause: {nodes: one}}}
checks: [{availability: {at_least: 1%}}]
duration: 2s
"#;

/// The two fields of `REDIS` that contain the secret.
const FIELDS: [&str; 2] = ["workload.client.redis.password", "target.local.env.REDIS_PASSWORD"];

fn home(secret: &str) -> Option<Home> {
    if Command::new("redis-server").arg("--version").output().is_err() {
        println!("skipped: redis-server is not installed");
        return None;
    }
    let home = Home::new();
    home.write("s.yaml", &REDIS.replace("SECRET", secret));
    home.write("secrets/password", &format!("{SECRET}\n"));
    Some(home)
}

/// The secret as a YAML string.
fn quoted() -> String {
    format!("'{SECRET}'")
}

/// The secret in its escaped and encoded forms, and parts of it.
fn forms() -> Vec<String> {
    let json = serde_json::to_string(SECRET).unwrap();
    let base64 = STANDARD_NO_PAD.encode(SECRET);
    let url = "Gr%26en%2FEggs".to_string();
    vec!["Gr&en".into(), "Eggs".into(), json, base64[..base64.len() - 1].into(), url]
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let nested = entries.map(|path| if path.is_dir() { files(&path) } else { vec![path] });
    nested.flatten().collect()
}

fn assert_clean(what: &str, text: &str) {
    for form in forms() {
        let found = text.lines().find(|line| line.contains(&form));
        assert!(found.is_none(), "{what} has the secret: {found:?}");
    }
}

/// Asserts that neither the output nor the files contain the secret, and that only their owner can read the run
/// folder.
fn assert_kept(home: &Home, output: &RunOutput) {
    assert_clean("standard output", &output.out);
    assert_clean("standard error", &output.err);
    assert_clean("the JUnit report", &home.read("j.xml"));
    assert_clean("the JSON report", &home.read("j.json"));
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&home.path("j.xml")), mode(&home.path("s.yaml")));
    let run = home.run_folder();
    assert_eq!(mode(&run), 0o700);
    let files = files(&run);
    assert!(files.iter().any(|path| path.ends_with("nodes/n1.log")), "{files:?}");
    for path in files {
        assert_eq!(mode(&path), 0o600, "{}", path.display());
        let mut bytes = fs::read(&path).unwrap();
        if path.extension().is_some_and(|extension| extension == "zst") {
            bytes = zstd::stream::decode_all(&bytes[..]).unwrap();
        }
        assert_clean(&path.display().to_string(), &String::from_utf8_lossy(&bytes));
    }
}

const RUN: &str = "run s.yaml -vv --seed 7 --junit j.xml --json j.json";

#[test]
fn literal_secret_works_and_is_not_recorded() {
    let Some(home) = home(&quoted()) else { return };
    let output =
        home.run(RUN).expect(0, &["s.yaml:15: target.local.env.REDIS_PASSWORD is a secret"]);
    assert_eq!(output.err.matches("in clear text").count(), 1, "{}", output.err);
    assert_kept(&home, &output);
    let run = home.run_folder();
    let copy = fs::read_to_string(run.join("scenario.yaml")).unwrap();
    assert!(copy.contains("{REDIS_PASSWORD: <redacted>}   # as the client has it"), "{copy}");
    // The copy of the scenario is sufficient for `check`. `run` reports the missing secret.
    home.run(&format!("check {}", run.display())).expect(0, &["availability"]);
    let again = home.run(&format!("run {}", run.join("scenario.yaml").display()));
    again.expect(
        2,
        &["was removed from this copy", "--set 'workload.client.redis.password={env: NAME}'"],
    );
}

/// `RUN` with the secret in `--set` options, and a check that fails.
fn overridden(home: &Home) -> Command {
    let mut command = home.command(RUN);
    for field in FIELDS {
        command.args(["--set", &format!("{field}={}", quoted())]);
    }
    command.args(["--set", "checks=[{latency: {max: 1ms}}]"]);
    command
}

#[test]
fn aborted_drill_leaves_no_secret() {
    for signal in [Signal::INT, Signal::KILL] {
        let Some(home) = home("{env: NOT_SET}") else { return };
        let mut drill =
            drill_until(&home, "fault 1: injected", || home.start_command(overridden(&home)));
        let arguments = home
            .processes()
            .into_iter()
            .filter(|(pid, _)| pid.as_raw_nonzero().get() as u32 != drill.child.id());
        arguments.for_each(|(_, arguments)| assert_clean("a process's arguments", &arguments));
        drill.signal(signal);
        let output = drill.end();
        home.assert_nothing_left();
        assert_kept(&home, &output);
    }
}

#[test]
fn heal_redacts_the_logs_and_runs_a_command_whose_password_is_in_no_file_of_the_run() {
    let Some(home) = home("{env: SECRET}") else { return };
    let fault = "{at: 1s, for: 60s, inject: {command: {inject: [touch, down], prove: [test, -e, down], \
                 heal: [sh, -c, 'echo $2 >healed; rm down', redis-cli, -a, in-a-step-1]}}}";
    let scenario =
        home.read("s.yaml").replace("{at: 1s, for: 500ms, inject: {pause: {nodes: one}}}", fault);
    home.write(
        "s.yaml",
        &scenario.replace("duration: 2s", "").replace("starts with", "has $DATABASE_URL and"),
    );
    let drill = drill_until(&home, "fault 1: injected", || {
        let mut command = home.command("run s.yaml");
        command.env("SECRET", SECRET).env("DATABASE_URL", "host=db x://app:inherited-2@db");
        home.start_command(command)
    });
    home.kill_all(drill);
    let text_in = |folder: &Path| -> String {
        let texts = files(folder).into_iter().map(|path| fs::read(path).unwrap());
        String::from_utf8_lossy(&texts.flatten().collect::<Vec<_>>()).into()
    };
    assert!(!text_in(&home.run_folder()).contains("in-a-step-1"));
    assert_clean("the state of the machine", &text_in(&home.path("state")));

    let output = home.run("heal --machine").expect(0, &["healed"]);
    assert_eq!(home.read("healed"), "in-a-step-1\n");
    let all = [output.out, output.err, text_in(&home.run_folder()), text_in(&home.path("state"))]
        .concat();
    assert!(all.contains("@db and <redacted>"));
    assert_clean("the healed run", &all);
    assert!(!all.contains("in-a-step-1") && !all.contains("inherited-2"));
    assert_eq!(home.path("state").read_dir().unwrap().count(), 0);
}

#[test]
fn control_token_is_not_in_the_log_of_a_job() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    let mut command = home.command("run s.yaml --ui");
    command.env("CI", "true");
    let mut drill = home.start_command(command);
    let log = drill.wait_for("load begins").stderr();
    let (_, rest) = log.split_once("control  in the file ").unwrap();
    let link = fs::read_to_string(rest.lines().next().unwrap()).unwrap();
    let (_, token) = link.trim().split_once('#').unwrap();
    let output = drill.interrupt();
    assert!(token.len() == 32 && !output.err.contains(token) && !output.out.contains(token));
    home.assert_nothing_left();
}

#[test]
fn exec_client_gets_secrets_from_its_environment() {
    let home = Home::new();
    let script = "import os, sys\nsys.stderr.write('it is ' + os.environ['OWN_TOKEN'] + '\\n')\nsys.exit(3)\n";
    home.write("client.py", script);
    let client = "{exec: {command: [python3, client.py], env: {OWN_TOKEN: {file: token}}}}";
    home.write("s.yaml", &SHORT.replace("client: store", &format!("client: {client}")));
    home.write("token", SECRET);
    let output = home.run(RUN).expect(3, &["the client exited with code 3", "it is <redacted>"]);
    assert_kept(&home, &output);
}

mod long {
    use super::*;

    #[test]
    fn secret_from_a_variable_or_file_replaces_a_literal() {
        for secret in ["{env: OF_REDIS}", "{file: secrets/password}"] {
            let Some(home) = home(secret) else { return };
            let command = || {
                let mut command = home.command(RUN);
                command.env("OF_REDIS", SECRET);
                command
            };
            let output = home.run_command(command()).expect(0, &["PASS"]);
            assert!(!output.err.contains("clear text"), "{}", output.err);
            assert_kept(&home, &output);
        }
    }

    #[test]
    fn secret_override_is_shown_as_a_variable_in_the_repeat_command() {
        let Some(home) = home("{env: NOT_SET}") else { return };
        let output = home.run_command(overridden(&home)).expect(1, &["FAIL"]);
        assert_kept(&home, &output);
        // Runs the suggested command in a shell, with `plan` instead of `run`.
        let repeat = output
            .out
            .lines()
            .find_map(|line| line.strip_prefix("  repeat  firedrill run"))
            .unwrap();
        let line = format!("{} plan{repeat}", env!("CARGO_BIN_EXE_firedrill"));
        let plan = |secret: Option<&str>| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &line]).current_dir(home.path("."));
            secret.map(|secret| shell.env("REDIS_PASSWORD", secret));
            shell.output().unwrap()
        };
        assert!(plan(Some(SECRET)).status.success(), "{line}");
        let error = String::from_utf8(plan(None).stderr).unwrap();
        assert!(error.contains("the environment variable REDIS_PASSWORD is not set"), "{error}");
    }
}
