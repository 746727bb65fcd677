//! Tests that the drill's own Compose project works on copies of the host's folders, and keeps the project's passwords.

use std::fs;
use std::process::Command;

use firedrill_testkit::containers::{docker, engine};
use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, eventually};
use rustix::process::Signal;

const PASSWORD: &str = "tiger-Lily-4711";

/// PostgreSQL with its data in `./pgdata`, and an application that writes to its source tree and logs its settings.
const SHOP: &str = r#"
services:
  db:
    image: firedrill/patroni
    entrypoint: [postgres, -D, /data, -c, "listen_addresses=*"]
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    expose: [5432]
    volumes: ["./pgdata:/data"]
  worker:
    image: firedrill/patroni
    user: root
    init: true
    entrypoint: [sh, -c, "echo starts with $$DB_PASSWORD; date >/app/started; exec sleep 1000"]
    environment: {DB_PASSWORD: "${DB_PASSWORD}"}
    volumes: [".:/app"]
"#;

/// A service that has a file of the user in `/data`, and writes to `/app` and below.
const WRITER: &str = "
services:
  app:
    image: firedrill/redis
    user: root
    init: true
    entrypoint: [sh, -c, 'echo drill | tee /data/rows /app/results/out /app/cache; exec sleep 1000']
    volumes: ['./data:/data', '.:/app']
";

/// Runs a line of the shell in a home, and returns its output.
fn shell(home: &Home, line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).current_dir(home.path("")).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into()
}

/// The names, owners, modes, times and contents of all files in a folder of a home.
fn checksum(home: &Home, folder: &str) -> String {
    shell(home, &format!("tar --create --sort=name --exclude=reports {folder} | sha256sum"))
}

fn volumes_of_run(home: &Home) -> String {
    let run = home.run_folder().file_name().unwrap().to_string_lossy().to_lowercase();
    docker(&format!("volume ls --quiet --filter label=com.docker.compose.project=firedrill-{run}"))
}

#[test]
fn project_keeps_its_files_and_its_password() {
    if !engine() {
        return;
    }
    let home = Home::new();
    home.write("shop/compose.yaml", SHOP);
    home.write("shop/.env", &format!("DB_PASSWORD={PASSWORD}\n"));
    home.write("shop/.gitignore", ".env\npgdata\n");
    let initdb = format!(
        "initdb -D /data --auth=scram-sha-256 --no-sync --pwfile=<(echo {PASSWORD}) && \
         echo host all all all scram-sha-256 >>/data/pg_hba.conf"
    );
    shell(
        &home,
        &format!(
            "docker run --rm --user root --volume $PWD/shop/pgdata:/data --entrypoint chown \
               firedrill/patroni postgres /data && \
             docker run --rm --volume $PWD/shop/pgdata:/data --entrypoint bash firedrill/patroni \
               -c '{initdb}'"
        ),
    );

    home.run("new shop/drills/ --from shop/compose.yaml").expect(0, &[]);
    assert!(home.read("shop/drills/base.yaml").contains("{compose: db/POSTGRES_PASSWORD}"));
    let jira = MockServer::always(Response::json(
        r#"{"deploymentType": "Server", "issues": [], "key": "OPS-1"}"#,
    ));
    home.write(
        "shop/drill.yaml",
        &format!(
            "extends: drills/base.yaml
faults: [{{at: 1s, for: 1s, inject: {{restart: {{nodes: db}}}}}}]
recover: 2s
tests:
  - {{in: worker, run: [sh, -c, 'sleep 4; rm -r /app/pgdata/base; echo anna@shop has $DB_PASSWORD; exit 1']}}
notify:
  - jira: {{url: '{0}', token: made-up-4711, project: OPS}}
  - webhook: {{url: '{0}/hook'}}
",
            jira.url()
        ),
    );
    shell(&home, "git init --quiet shop");
    let files = "shop/* shop/.env";
    let before = checksum(&home, files);
    let output = home.run("run shop/drill.yaml --out shop/reports --junit shop/reports/junit.xml");
    let output = output.expect(1, &["its own copy of", "anna@shop has <redacted>"]);
    assert_eq!(checksum(&home, files), before);

    let history =
        fs::read(shell(&home, "ls $PWD/shop/reports/*/history.jsonl.zst").trim()).unwrap();
    let history = String::from_utf8(zstd::stream::decode_all(&history[..]).unwrap()).unwrap();
    let written = shell(&home, "find shop/reports shop/drills state -type f -exec cat {} +");
    assert!(written.contains("starts with <redacted>"));
    for text in [output.out, output.err, history, written] {
        assert!(!text.contains(PASSWORD), "{text}");
    }
    let sent: String = jira.requests().into_iter().map(|request| request.body).collect();
    assert!(sent.contains("<html") && !sent.contains(PASSWORD), "{sent}");
    assert!(!sent.contains("has &lt;redacted") && !sent.contains("has <redacted"), "{sent}");
    assert!(!shell(&home, "git -C shop status --short").contains("reports"));
    home.assert_nothing_left();
}

#[test]
fn commands_get_the_copy_and_shared_folders_get_the_results() {
    if !engine() {
        return;
    }
    let home = Home::new();
    home.write("app/compose.yaml", WRITER);
    home.write("app/data/rows", "mine");
    home.write("app/results/old", "");
    let write = |share: &str, command: &str| {
        let scenario = format!(
            "target: {{docker: {{compose: compose.yaml, share_folders: [{share}]}}}}\n\
             initialize: [{{run: {command}, retry: true, timeout: 20s}}]\n\
             tests: [{{in: app, run: [test, -e, /app/results/old]}}]\n"
        );
        home.write("app/s.yaml", &scenario);
    };
    write("./results", "[grep, drill, app/data/rows]");
    home.run("plan app/s.yaml")
        .expect(2, &["s.yaml:2:", "names app/data/rows", "{folder:app/data/rows}"]);
    write("/no/such/folder", "['true']");
    home.run("plan app/s.yaml").expect(2, &["no service mounts /no/such/folder"]);

    write("./results", "[grep, drill, '{folder:./data}/rows']");
    let before = checksum(&home, "app/data");
    home.run("run app/s.yaml").expect(0, &["writes to your own"]);
    assert_eq!(checksum(&home, "app/data"), before);
    assert_eq!(home.read("app/results/out"), "drill\n");
    assert!(!home.path("app/cache").exists());
    home.assert_nothing_left();
}

#[test]
fn copies_are_removed_after_sigkill() {
    if !engine() {
        return;
    }
    let home = Home::new();
    home.write("app/compose.yaml", &WRITER.replace(" /app/results/out", ""));
    home.write("app/data/rows", "mine");
    home.write(
        "app/s.yaml",
        "target: {docker: {compose: compose.yaml}}\nlease: 2s\n\
         tests: [{in: app, run: [sh, -c, 'grep drill /app/data/rows && sleep 100']}]\n",
    );
    let mut drill = home.start("run app/s.yaml");
    drill.wait_for("sh in app | drill");
    assert!(volumes_of_run(&home).ends_with("firedrill-folders"));
    drill.signal(Signal::KILL);
    drill.end();
    eventually("the watchdog removes the copies", || match volumes_of_run(&home) {
        none if none.is_empty() => Ok(()),
        left => Err(left),
    });
    assert_eq!(fs::read_to_string(home.path("app/data/rows")).unwrap(), "mine");
    home.assert_nothing_left();
}
