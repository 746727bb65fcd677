//! Finds packages that `make test` would compile again after `make drill`, because their features differ, and
//! libraries whose versions differ between the image and the tests.

use std::collections::BTreeSet;
use std::process::Command;

/// The packages with optional targets and clients.
const WITH_OPTIONAL_PARTS: [&str; 7] = [
    "firedrill",
    "firedrill-agent",
    "firedrill-local",
    "firedrill-platform",
    "firedrill-runner",
    "firedrill-sites",
    "firedrill-workload",
];

/// The packages of a build, each with its features.
fn packages(options: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .current_dir(firedrill_testkit::repository())
        .args(["tree", "--locked", "--color=never", "--prefix=none", "--format={p} {f}"])
        .args(options)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn drill_and_tests_use_the_same_features() {
    let drill = packages(&["--package=firedrill", "--no-default-features", "--edges=no-dev"]);
    let tests = packages(&["--workspace"]);
    let names = drill.difference(&tests).filter_map(|line| line.split(' ').next());
    assert_eq!(
        names.into_iter().collect::<Vec<_>>(),
        WITH_OPTIONAL_PARTS,
        "list their features in Cargo.toml"
    );
}

#[test]
fn image_has_the_libraries_that_the_clients_are_tested_with() {
    let read = |path| std::fs::read_to_string(firedrill_testkit::repository().join(path)).unwrap();
    let image = read("packaging/Dockerfile");
    let tested = read("scenarios/exec/requirements.txt");
    let pins: Vec<_> = image.split_whitespace().filter(|word| word.contains("==")).collect();
    assert!(!pins.is_empty() && pins.iter().all(|pin| tested.lines().any(|line| line == *pin)));
}
