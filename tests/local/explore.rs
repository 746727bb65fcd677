//! `firedrill explore` on the demo store.

use std::fs;
use std::path::{Path, PathBuf};

use firedrill_explore::Exploration;
use firedrill_testkit::{Home, SHORT, eventually};
use rustix::process::Signal;

fn home(limits: &str) -> Home {
    let home = Home::new();
    home.write("s.yaml", &format!("{SHORT}recover: 2s\nexplore: {limits}\n"));
    home
}

fn state(folder: &Path) -> Exploration {
    Exploration::parse(&fs::read_to_string(folder.join("exploration.json")).unwrap()).unwrap()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn finding_is_resumed_and_its_drill_fails() {
    let home = home("{faults: [{partition: {}}], nodes: [leader], for: 3s}");
    let search =
        "explore s.yaml --fail-fast --set target.local.bugs=[split-brain] --junit junit.xml";
    home.run(&format!("{search} --trials 2 --jobs 2")).expect(1, &["isolate the leader for 3s"]);
    home.run("explore s.yaml --resume").expect(2, &["other --set options"]);
    home.run(&format!("{search} --trials 2 --resume")).expect(1, &["trial 4 ", "reproduced "]);
    assert!(home.read("junit.xml").contains("<testcase name=\"linearizable: "));
    fs::copy(&files(&home.run_folder().join("findings"))[0], home.path("found.yaml")).unwrap();
    let run = "run found.yaml";
    home.run(run).expect(1, &["FAIL  linearizable"]);
    home.run(&format!("{run} --set target.local.bugs=[]")).expect(0, &[]);
    home.assert_nothing_left();
}

#[test]
fn stopped_search_is_no_pass_and_leaves_nothing() {
    for signal in [Some(Signal::KILL), Some(Signal::INT), None] {
        let home = home("{faults: [pause], for: 5m}");
        let mut search = home.start("explore s.yaml --junit junit.xml");
        eventually("a node is paused", || {
            let status = home.run("status --machine").out;
            status.contains("pause n").then_some(()).ok_or(status)
        });
        match signal {
            Some(signal) => _ = search.signal(signal),
            None => _ = home.run("halt --machine --reason incident").expect(0, &[]),
        }
        let output = search.end();
        if signal != Some(Signal::KILL) {
            output.expect(3, &[signal.map_or("incident", |_| "--resume continues")]);
        }
        home.assert_nothing_left();
        assert!(
            state(&home.run_folder()).trials.is_empty()
                && home.read("junit.xml").contains("<error")
        );
        home.run("heal --machine").expect(0, &["all runs have ended"]);
    }
}

mod long {
    use super::*;

    #[test]
    fn shards_pass_only_together() {
        let home = home("{faults: [pause, kill], nodes: [follower], for: 1s}");
        let shard = |index| home.run(&format!("explore s.yaml --trials 1 --shard {index}/2"));
        shard(0).expect(0, &["Nothing found in 1 trial"]);
        fs::rename(home.path("reports"), home.path("first")).unwrap();
        home.run("explore --merge first --out partial").expect(3, &["Missing shards: 1"]);
        shard(1).expect(0, &[]);
        home.run("explore --merge first reports --out all").expect(0, &["2 of 2 single faults"]);
        let merged = &files(&home.path("all"))[0];
        assert!(
            state(merged)
                .trials
                .iter()
                .all(|trial| merged.join(&trial.folder).join("report.html").is_file())
        );
    }

    #[test]
    fn blackout_and_a_system_that_never_starts_end_the_search() {
        let home = home("{}");
        home.run("explore s.yaml --budget 1s").expect(2, &["raise --budget"]);
        home.run("explore s.yaml --set target.local.command=[/bin/false]")
            .expect(3, &["3 trials in a row"]);
        home.write(
            "firedrill.yaml",
            "blackouts: [{from: 2020-01-01, to: 2999-01-01, reason: freeze}]",
        );
        home.run("explore s.yaml").expect(3, &["freeze", "after 0 trials"]);
    }

    #[test]
    fn unrestored_trial_blocks_the_search_until_it_is_healed() {
        let home = home("{for: 1s}\nteardown: [{run: [test, -e, repaired]}]");
        home.run("explore s.yaml").expect(4, &["NOT RESTORED"]);
        home.run("explore s.yaml --resume").expect(2, &["first run `firedrill heal"]);
        home.write("repaired", "");
        eventually("the trial is healed", || {
            let output = home.run("heal --machine");
            (output.code == Some(0)).then_some(()).ok_or(output.err)
        });
        home.run("explore s.yaml --resume --budget 1s").expect(2, &["raise --budget"]);
    }
}
