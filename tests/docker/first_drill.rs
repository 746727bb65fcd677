//! Follows `docs/first-drill.md` with its chat application.
#![cfg(all(feature = "docker", feature = "http", feature = "postgres", feature = "etcd"))]

use firedrill_testkit::containers::engine;
use firedrill_testkit::manual::{self, Block};
use firedrill_testkit::{Home, repository};

/// Follows the first steps of the page, and then these. Returns the exit codes of their drills.
fn follow(headings: &[&str]) -> Vec<i32> {
    let home = Home::new();
    let run = |line: &str, shown: &str| manual::run(&home, &home.command(""), line, shown);
    // The containers' user reads the folder.
    let source = repository().join("scenarios/chat-api/.");
    run(&format!("cp -r '{}' . && chmod a+rx . && rm -r drills", source.display()), "");
    let headings = ["Write a suite", "Describe a write and a read"].iter().chain(headings);
    let mut codes = vec![];
    for block in headings.flat_map(|heading| manual::blocks("docs/first-drill.md", heading)) {
        match block {
            Block::Command { line, output } => {
                let result = run(&line, &output);
                if line.contains("firedrill run") {
                    codes.extend(result.code);
                }
            }
            Block::Yaml(yaml) => manual::edit(&home, &yaml),
        }
    }
    home.assert_nothing_left();
    codes
}

#[test]
fn own_drill_finds_the_loss_that_the_page_shows() {
    if engine() {
        assert_eq!(follow(&["Ask your own question"]), [1]);
    }
}

mod long {
    use super::*;

    #[test]
    fn gate_fails_and_then_passes() {
        if engine() {
            assert_eq!(follow(&["Run the gate", "Make it green"]), [1, 0]);
        }
    }
}
