//! The jobs of `firedrill schedule`, checked by the schedulers' own tools.

use std::process::Command;

use firedrill_testkit::{Home, SHORT, repository};

const NAME: &str = "it's 100% $x.yaml";

fn schedule(home: &Home, cron: &str, scheduler: &str) -> firedrill_testkit::RunOutput {
    let mut command = home.command(&format!("schedule --timezone Europe/Berlin --as {scheduler}"));
    command.args([NAME, "--cron", cron]);
    home.start_command(command).end()
}

fn run(
    home: &Home,
    program: impl AsRef<std::ffi::OsStr>,
    arguments: &[&str],
) -> firedrill_testkit::RunOutput {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(home.path(""))
        .env("FIREDRILL_STATE_DIR", home.path("state"));
    home.start_command(command).end()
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
    assert!(home.read("firedrill-short.yml").contains("SLACK_URL: ${{ secrets.SLACK_URL }}"));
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
fn line_for_cron_starts_the_drill_only_at_its_time() {
    let home = Home::new();
    home.write(NAME, SHORT);
    home.run("halt --machine --reason reached").expect(0, &[]);
    let start = |cron: &str| {
        let job = schedule(&home, cron, "cron").expect(0, &[]).out;
        let command =
            job.lines().last().unwrap().splitn(6, ' ').last().unwrap().replace("\\%", "%");
        run(&home, "sh", &["-c", &command]).expect(3, &[]).out
    };
    assert!(start("* * * * *").contains("reached"));
    assert_eq!(start("0 0 29 2 *"), "");
}
