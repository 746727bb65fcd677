//! The jobs of `firedrill schedule`, checked by the schedulers' own tools.

use std::process::Command;

use firedrill_testkit::{Home, RunOutput, SHORT, repository};

const NAME: &str = "it's 100% $x.yaml";

const DOCKER: &str = "name: shop\ntarget: {docker: {project: shop}}\nworkload: {client: store, model: register, rate: 9/s}\n";
/// A folder whose name has a meaning for sh, cron, systemd and YAML.
const STATE: &str = r#"a 'b' "c" \%d \\ $e #f: ~"#;

fn schedule(home: &Home, cron: &str, scheduler: &str) -> RunOutput {
    schedule_with(home, cron, scheduler, &[])
}

fn schedule_with(
    home: &Home,
    cron: &str,
    scheduler: &str,
    variables: &[(&str, &str)],
) -> RunOutput {
    let mut command = home.command(&format!("schedule --timezone Europe/Berlin --as {scheduler}"));
    command.env_clear().env("HOME", home.path("")).env("FIREDRILL_STATE_DIR", STATE);
    command.args([NAME, "--cron", cron]).envs(variables.iter().copied());
    home.run_command(command)
}

/// Runs a program without the variables of the shell that printed the job.
fn run(home: &Home, program: impl AsRef<std::ffi::OsStr>, arguments: &[&str]) -> RunOutput {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(home.path(""))
        .env("FIREDRILL_STATE_DIR", home.path("state"));
    home.run_command(command)
}

#[test]
fn schedulers_accept_their_jobs() {
    let home = Home::new();
    home.write(NAME, &format!("{SHORT}notify: [{{slack: {{url: {{env: SLACK_URL}}}}}}]"));
    schedule(&home, "0 25 * * *", "cron").expect(2, &["`25` is not a valid hour"]);
    schedule(&home, "0 3 * * 1-5", "kubernetes").expect(2, &["kubernetes"]);
    schedule(&home, "0 3 * * 1-5", "systemd")
        .expect(0, &["OnCalendar=Mon..Fri *-*-* 03:00:00 Europe/Berlin", "SLACK_URL"]);
    schedule(&home, "0 3 1,15 * 5-7", "systemd -o units").expect(0, &[]);
    schedule(&home, "0 3 * * *", "systemd -o units").expect(2, &["is not overwritten"]);
    schedule(&home, "0 3 * * 1-5", "github -o .").expect(0, &[]);
    let workflow = home.read("firedrill-short.yml");
    let mut rest = workflow.as_str();
    for part in [
        "uses: actions/cache/restore@",
        "--yes --retries=1 --junit=junit.xml",
        "SLACK_URL: ${{ secrets.SLACK_URL }}",
        "firedrill prune --keep 30",
        "uses: actions/cache/save@",
        "path: junit.xml",
    ] {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part} in order: {workflow}")).1;
    }
    if std::env::var_os("CI").is_none()
        && !std::path::Path::new("/usr/bin/systemd-analyze").exists()
    {
        return println!("skipped: systemd-analyze is not installed");
    }
    let units = ["verify", "units/firedrill-short.service", "units/firedrill-short.timer"];
    assert!(!run(&home, "systemd-analyze", &units).expect(0, &[]).err.contains("firedrill-short"));
    match std::env::var_os("ACTIONLINT")
        .map_or(repository().join("target/actionlint/bin/actionlint"), Into::into)
    {
        program if program.exists() => {
            drop(run(&home, program, &["firedrill-short.yml"]).expect(0, &[]))
        }
        _ => println!("not checked: actionlint is not installed"),
    }
}

#[test]
fn jobs_of_this_machine_keep_the_path() {
    let home = Home::new();
    home.write(NAME, SHORT);
    for (scheduler, is_local) in [("cron", true), ("systemd", true), ("github", false)] {
        let path = [("PATH", "/usr/sbin:/gone:/usr/bin:/usr/sbin")];
        let job = schedule_with(&home, "0 3 * * *", scheduler, &path).expect(0, &[]).out;
        assert_eq!(job.contains("/usr/sbin:/usr/bin"), is_local, "{job}");
    }
}

#[test]
fn line_for_cron_starts_the_drill_only_at_its_time() {
    let home = Home::new();
    home.write(NAME, SHORT);
    let mut halt = home.command("halt --machine --reason reached");
    halt.env("FIREDRILL_STATE_DIR", STATE);
    home.run_command(halt).expect(0, &[]);
    let start = |cron: &str| {
        let job = schedule(&home, cron, "cron").expect(0, &[]).out;
        let command = job.lines().last().unwrap().splitn(6, ' ').last().unwrap();
        // As cron does.
        let command = command.replace(r"\\", "\0").replace(r"\%", "\u{1}");
        let command = command.split('%').next().unwrap().replace('\0', r"\").replace('\u{1}', "%");
        run(&home, "sh", &["-c", &command]).expect(3, &[]).out
    };
    assert!(start("* * * * *").contains("reached"));
    assert_eq!(start("0 0 29 2 *"), "");
}

#[test]
fn jobs_keep_the_engine_and_the_switch_of_their_shell() {
    let home = Home::new();
    home.write(NAME, DOCKER);
    let print =
        |scheduler, variables: &[_]| schedule_with(&home, "0 3 * * *", scheduler, variables);
    let path = |name| home.path(name).display().to_string();
    // The ID that Docker gives to the context `remote`.
    let id = "b71199ebd070b36beab7317920c2c2f1d777df8d05e5527d8458fda57cb17a7a";
    let contexts = home.path(".docker/contexts");
    for folder in [format!("meta/{id}"), format!("tls/{id}/docker")] {
        std::fs::create_dir_all(contexts.join(folder)).unwrap();
    }
    home.write(
        &format!(".docker/contexts/meta/{id}/meta.json"),
        r#"{"Endpoints": {"docker": {"Host": "tcp://staging.invalid:2376"}}}"#,
    );
    home.write(&format!(".docker/contexts/tls/{id}/docker/ca.pem"), "");
    home.write(".docker/config.json", r#"{"currentContext": "remote"}"#);
    let proxy = ("https_proxy", "me:hunter2@proxy.invalid:3128");
    for scheduler in ["cron", "systemd", "github"] {
        let certificates = format!("{}/tls/{id}/docker", contexts.display());
        let expected =
            ["tcp://staging.invalid:2376", "DOCKER_TLS_VERIFY", &certificates, &path("a ")];
        let job =
            print(scheduler, &[proxy, ("FIREDRILL_TOKEN", "hunter2")]).expect(0, &expected).out;
        assert!(!job.contains("hunter2"), "{job}");
        assert_eq!(job.contains("# Set https_proxy"), scheduler != "github", "{job}");
        print(scheduler, &[("DOCKER_HOST", "unix://x.sock")])
            .expect(0, &[&format!("unix://{}", path("x.sock"))]);
        print(scheduler, &[("DOCKER_HOST", "ssh://me@staging.invalid")])
            .expect(0, &["ssh://me@staging.invalid"]);
        print(scheduler, &[("DOCKER_HOST", "tcp://me:hunter2@staging.invalid")])
            .expect(2, &["DOCKER_HOST contains a secret"]);
        print(scheduler, &[("DOCKER_CONTEXT", "gone")]).expect(2, &["`gone`"]);
        print(scheduler, &[("FIREDRILL_STATE_DIR", "a\nb")]).expect(2, &["control character"]);
    }
    print("systemd", &[]).expect(0, &[r#"/a 'b' \"c\" \\%%d \\\\ $e #f: ~""#]);
    print("github", &[("FIREDRILL_STATE_DIR", "${{ github.token }}")])
        .expect(2, &["FIREDRILL_STATE_DIR contains"]);
}

#[cfg(feature = "kubernetes")]
#[test]
fn jobs_keep_the_cluster_of_their_shell() {
    let home = Home::new();
    home.write(
        NAME,
        &DOCKER
            .replace("docker: {project: shop}", "kubernetes: {deployment: api, namespace: shop}"),
    );
    let kubeconfig = |current: &str| {
        let contexts =
            "[{name: staging, context: {cluster: a}}, {name: production, context: {cluster: b}}]";
        // Neither cluster has a server, so firedrill connects to nothing.
        home.write(
            "config",
            &format!("current-context: {current}\ncontexts: {contexts}\nclusters: []\n"),
        )
    };
    let file = kubeconfig("staging");
    let job = schedule_with(&home, "* * * * *", "cron", &[("KUBECONFIG", "config")]);
    let job = job
        .expect(0, &["FIREDRILL_KUBE_CONTEXT=staging", &format!("KUBECONFIG={}", file.display())])
        .out;
    kubeconfig("production");
    let command = job.lines().last().unwrap().splitn(6, ' ').last().unwrap().replace(r"\%", "%");
    run(&home, "sh", &["-c", &command]).expect(2, &["cluster of context: a"]);
}

#[test]
fn stopped_jobs_heal_all_their_targets() {
    let home = Home::new();
    home.write(NAME, DOCKER);
    for (name, target) in [
        ("engine", "docker: {project: shop, engine: 'tcp://other.invalid:2375'}"),
        ("context", "kubernetes: {deployment: api, namespace: shop, context: staging}"),
        ("file", "kubernetes: {deployment: api, kubeconfig: config}"),
    ] {
        home.write(&format!("{name}.yaml"), &DOCKER.replace("docker: {project: shop}", target));
    }
    let print = |scheduler| {
        schedule(&home, "0 3 * * *", &format!("{scheduler} engine.yaml context.yaml file.yaml"))
    };
    let workflow = print("github").expect(0, &["run: \"exec firedrill run "]).out;
    let unit = print("systemd").expect(0, &["KillMode=process"]).out;
    for scope in [
        "--engine",
        "--engine=tcp://other.invalid:2375",
        "--namespace=shop --context=staging",
        "--cluster-of=file.yaml",
    ] {
        let heal = format!("firedrill heal --machine {scope}");
        assert!(
            workflow
                .contains(&format!("- if: always()\n        run: \"exec {heal}\"\n        env:")),
            "{workflow}"
        );
        assert!(
            unit.lines().any(|line| line.starts_with("ExecStopPost=") && line.ends_with(&heal)),
            "{unit}"
        );
    }
}

#[test]
fn times_that_never_fit_into_a_window_get_a_warning() {
    let home = Home::new();
    home.write(
        "firedrill.yaml",
        "windows: [{days: mon-fri, from: '09:00', to: '16:00', timezone: Asia/Tokyo}]",
    );
    home.write("a.yaml", &SHORT.replace("duration: 3s", "duration: 20m"));
    home.write("b.yaml", &SHORT.replace("duration: 3s", "recover: 20m").replace("short", "second"));
    let refused = |cron: &str, arguments: &str| {
        let mut command = home.command(&format!("schedule --as cron a.yaml {arguments}"));
        command.args(["--cron", cron]);
        let warnings = home.run_command(command).expect(0, &["--config=firedrill.yaml"]).err;
        ["short", "second"].map(|name| warnings.contains(&format!("{name} would never run")))
    };
    assert_eq!(refused("0 10 * * *", "b.yaml"), [true, true], "10:00 UTC is 19:00 in Tokyo");
    assert_eq!(refused("0 10 * * *", "b.yaml --timezone Asia/Tokyo"), [false, false]);
    assert_eq!(refused("0 1 * * 6,0", ""), [true, false]);
    assert_eq!(refused("0 1 * * 5,6", ""), [false, false]);
    assert_eq!(refused("41 6 * * *", ""), [true, false], "the window closes too soon");
    assert_eq!(refused("30 6 * * *", "b.yaml"), [false, true], "the first drill takes the time");
}

#[cfg(feature = "kubernetes")]
#[test]
fn late_pod_of_a_cronjob_injects_nothing() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    home.run("halt --machine --reason reached").expect(0, &[]);
    let start = |job: &str| {
        let mut command = home.command("run s.yaml --yes");
        command.env("FIREDRILL_JOB_NAME", job);
        home.run_command(command)
    };
    start("firedrill-short-29453760")
        .expect(3, &["not run: the pod started", "2026-01-01 00:00 UTC"]);
    start("by-hand").expect(3, &["reached"]);
}
