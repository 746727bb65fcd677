//! Parses command lines.

use std::ffi::OsString;

use super::*;
use clap::CommandFactory;

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(line.split_whitespace())
}

#[test]
fn clap_definition_is_valid() {
    Cli::command().debug_assert();
}

#[test]
fn run_accepts_all_documented_options() {
    let line = "firedrill run a.yaml scenarios --target docker --seed 7 --repeat 3 \
                    --set workload.rate=200/s --set a.b=c=d --out o --junit j.xml --json j.json \
                    --yes -v";
    let cli = parse(line).unwrap();
    assert_eq!(cli.verbosity.verbose, 1);
    let Command::Run(run) = cli.command else { panic!("not run") };
    assert_eq!(run.scenarios.len(), 2);
    assert_eq!(run.variation.target.map(TargetKind::name), Some("docker"));
    assert_eq!((run.variation.seed, run.repeat, run.yes), (Some(7), 3, true));
    let set = |path: &str, value: &str| (path.to_string(), value.to_string());
    assert_eq!(run.variation.set, [set("workload.rate", "200/s"), set("a.b", "c=d")]);
}

#[test]
fn invalid_arguments_are_rejected() {
    for line in [
        "firedrill run",
        "firedrill run a --seed -1",
        "firedrill run a --repeat 0",
        "firedrill run a --set rate",
        "firedrill run a --target moon",
        "firedrill run a -q -v",
        "firedrill list cats",
        "firedrill manifests",
        "firedrill manifests cronjob s.yaml --schedule daily",
        "firedrill frobnicate",
    ] {
        assert!(parse(line).is_err(), "{line}");
    }
}

#[test]
fn internal_arguments_are_passed_unparsed() {
    let cli = parse("firedrill store --id n1 -- -x").unwrap();
    let Command::Store(passed) = cli.command else { panic!("not store") };
    assert_eq!(passed.args, ["--id", "n1", "--", "-x"].map(OsString::from));
}

#[test]
fn help_fits_eighty_columns_and_hides_internal_commands() {
    let help = Cli::command().term_width(80).render_long_help().to_string();
    assert!(help.lines().all(|l| l.chars().count() <= 80), "{help}");
    assert!(!help.contains("watchdog") && help.contains("Exit codes"), "{help}");
}
