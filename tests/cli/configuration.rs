//! `firedrill.yaml`: probes and receivers for many scenarios.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, SHORT};

#[test]
fn record_keeps_its_configuration() {
    let home = Home::new();
    let receiver = MockServer::always(Response::status(200));
    let url = receiver.url();
    home.write("drills/hook", &format!("{url}/shared\n"));
    home.write("drills/page.sh", "cat figure\n");
    home.write("drills/figure", "7\n");
    let config = "probes:
  - {name: replicas, command: {run: ['false']}}
  - {name: page, command: {run: [sh, page.sh]}, every: 200ms}
notify:
  - webhook: {url: {file: hook}, auth: {token: Open5esame}, on: [finished]}
";
    // As Windows' Notepad saves it.
    let wide = format!("\u{feff}{}", config.replace('\n', "\r\n"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(home.path("drills/firedrill.yaml"), wide).unwrap();
    home.write(
        "drills/s.yaml",
        &format!(
            "name: configured
target: {{local: {{zones: {{a: 1}}}}}}
probes: [{{name: replicas, command: {{run: [echo, '3']}}, every: 200ms}}]
notify: [{{webhook: {{url: '{url}/own', on: [finished]}}}}]
checks: [{{probe: {{name: replicas, at_least: 3}}}}, {{probe: {{name: page, at_least: 7}}}}]
duration: 3s
"
        ),
    );
    // The folder contains a single scenario.
    let output = home.run("run drills --config drills/firedrill.yaml");
    output.expect(
        0,
        &["PASS  configured", "run drills/s.yaml --config drills/firedrill.yaml --seed"],
    );
    let posts = |path| receiver.requests_to(path).into_iter().filter(|r| r.method == "POST");
    assert!(posts("/own").count() > 0, "{receiver:?}");
    let mut shared = posts("/shared");
    assert!(shared.any(|r| r.header("authorization") == Some("Bearer Open5esame")), "{receiver:?}");
    fs::remove_dir_all(home.path("drills")).unwrap();
    let run = home.run_folder();
    for file in fs::read_dir(&run).unwrap().flatten().filter(|file| file.path().is_file()) {
        let bytes = fs::read(file.path()).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains("Open5esame"), "{file:?}");
    }
    home.run(&format!("check {}", run.display())).expect(0, &["PASS  configured", "page: 7 in"]);
    // Earlier releases ran drills with this.
    let copy = run.join("firedrill.yaml");
    fs::write(&copy, fs::read_to_string(&copy).unwrap() + "\nwindows: []\n").unwrap();
    home.run(&format!("check {}", run.display())).expect(0, &["PASS  configured"]);
    fs::remove_file(run.join("report.json")).unwrap();
    home.run("history").expect(0, &["pass"]);
    home.run(&format!("report {}", run.display())).expect(0, &[]);
}

const SCENARIO: &str = "name: x
target: {local: {zones: {a: 1}}}
checks: [{probe: {name: page}}]
";

#[test]
fn mistakes_name_the_configuration_file_and_line() {
    let home = Home::new();
    home.write("s.yaml", SCENARIO);
    let missing = ["none.yaml: No such file", "--config expects a file with `probes`"];
    home.run("plan s.yaml --config none.yaml").expect(2, &missing);
    home.run("plan s.yaml").expect(2, &["s.yaml:1:1: expected a `workload`, `tests`, or `probes`"]);
    let page = "probes: [{name: page, http: {url: 'http://localhost:1/'}}]\n";
    home.write("firedrill.yaml", page);
    home.run("plan s.yaml").expect(0, &["probes: page"]);
    for (line, text, message) in [
        (2, "workload: {rate: 1/s}", "unknown field `workload`"),
        (2, "notify: [{webhok: {}}]", "did you mean `webhook`?"),
        (2, "notify: [{slack: {url: {env: NO_SUCH_URL}}}]", "NO_SUCH_URL is not set"),
        (2, "notify: [{slack: {url: {file: no-url}}}]", "cannot read no-url"),
        (2, "notify: [{webhook: {url: 'http://x', tls: {cert: x}}}]", "without its `key`"),
        (3, "notify:\n  - a: b: c", ""),
    ] {
        home.write("firedrill.yaml", &format!("{page}{text}\n"));
        let output = home.run("plan s.yaml").expect(2, &[message]);
        let place = format!("firedrill.yaml:{line}:");
        assert!(output.err.starts_with(&place), "{text}: {}", output.err);
    }
    home.write(
        "firedrill.yaml",
        &format!("{page}notify: [{{slack: {{url: {{env: NO_SUCH_URL}}}}}}]\n"),
    );
    home.run("plan s.yaml --set notify=[]").expect(0, &["probes: page"]);
    home.run("schema --config").expect(0, &["A firedrill configuration", "probes"]);
}

#[test]
fn scenario_may_be_called_firedrill_yaml() {
    let home = Home::new();
    let probes = "probes: [{name: page, command: {run: ['true']}}]\n";
    home.write("firedrill.yaml", &format!("{SCENARIO}{probes}"));
    home.write("other.yaml", &format!("{SCENARIO}{probes}").replace("page", "own"));
    home.run("plan firedrill.yaml").expect(0, &["probes: page"]);
    home.run("plan other.yaml").expect(0, &["probes: own"]);
}

#[test]
fn unreadable_configuration_stops_drills() {
    type Damage = fn(&std::path::Path) -> std::io::Result<()>;
    let damages: [(Damage, &str); 7] = [
        (|path| symlink("gone/rules.yaml", path), ": link to gone/rules.yaml: No such file"),
        (|path| symlink(path, path), ": link to /"),
        (|path| fs::create_dir(path), ": not a regular file"),
        (|path| fs::write(path, b"\xff\xfe\x00\xd8"), ":"),
        (|path| fs::write(path, "blackouts:\n  - a: b: c\n"), ":2:"),
        (|path| fs::write(path, "blackout: [2030-01-01]\n"), ":"),
        (
            |path| fs::File::create(path)?.set_permissions(PermissionsExt::from_mode(0o0)),
            ": Permission denied",
        ),
    ];
    let count = damages.len() - usize::from(rustix::process::getuid().is_root());
    for (damage, reason) in &damages[..count] {
        for file in
            ["here/firedrill.yaml", "here/firedrill.yml", "firedrill.yaml", "drills/firedrill.yaml"]
        {
            let home = Home::new();
            home.write("drills/s.yaml", SHORT);
            fs::create_dir(home.path("here")).unwrap();
            damage(&home.path(file)).unwrap();
            let run = |arguments: &str| {
                let mut command = home.command(&arguments.replace("FILE", "../drills/s.yaml"));
                command.current_dir(home.path("here"));
                home.run_command(command)
            };
            let message = format!("{}{reason}", file.trim_start_matches("here/"));
            for command in [
                "run FILE",
                "explore FILE",
                "serve --scenario FILE -- true",
                r#"inject --scenario FILE {"pause":{"nodes":"n1"}}"#,
                "schedule FILE --as cron --cron @daily",
            ] {
                run(command).expect(2, &[&message]);
            }
            run("plan FILE --config /dev/null").expect(0, &[]);
            run("halt --machine --reason incident").expect(0, &[]);
        }
    }
}

#[test]
fn empty_windows_are_refused() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    for (windows, place) in [
        ("windows: []", "1:1"),
        ("windows: [{days: mon}, {}]", "1:24"),
        ("windows:\n  - days:\n    from: '09:00'", "2:5"),
    ] {
        home.write("rules.yaml", windows);
        let message = format!("rules.yaml:{place}: an empty value in `windows`");
        home.run("run s.yaml --config rules.yaml").expect(2, &[&message]);
    }
    for windows in [
        "windows:\n#  - days: mon",
        "windows: [{days: []}]",
        "windows: [{days: ''}]",
        "windows:\n  -\n",
    ] {
        home.write("firedrill.yaml", windows);
        home.run("run s.yaml").expect(2, &["firedrill.yaml:"]);
    }
    home.write("firedrill.yaml", "blackouts: []");
    home.run("plan s.yaml").expect(0, &[]);
}
