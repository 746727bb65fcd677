//! Follows `docs/first-drill.md` with its chat application.
#![cfg(all(feature = "docker", feature = "http", feature = "postgres", feature = "etcd"))]

use firedrill_testkit::containers::engine;
use firedrill_testkit::manual::{self, Block};
use firedrill_testkit::{Home, repository};

#[test]
fn page_gives_the_verdicts_that_it_shows() {
    if !engine() {
        return;
    }
    let home = Home::new();
    let mut verdicts = vec![];
    let run = |line: &str, shown: &str| manual::run(&home, &home.command(""), line, shown);
    // The containers' user reads the folder.
    run(&format!("cp -r '{}'/scenarios/chat-api/. . && chmod a+rx .", repository().display()), "");
    for block in manual::blocks("docs/first-drill.md", "Drill a Compose project") {
        match block {
            Block::Command { line, output } => {
                let result = run(&line, &output);
                assert!(
                    !result.out.contains("unused-node"),
                    "a standby needs no load: {}",
                    result.out
                );
                if line.contains("firedrill run") {
                    verdicts.extend(result.code);
                }
            }
            Block::Yaml(shown) if shown.starts_with("target:") => {
                let written = home.read("scenario.yaml");
                shown.lines().for_each(|line| assert!(written.contains(line), "{line}\n{written}"));
            }
            Block::Yaml(yaml) => manual::edit_scenario(&home, &yaml),
        }
    }
    assert_eq!(verdicts, [0, 1]);
    home.assert_nothing_left();
}
