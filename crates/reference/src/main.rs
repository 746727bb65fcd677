//! Runs the reference drills of `tests/reference.yaml`, and scores firedrill's verdicts. `make reference` starts it.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

mod attempts;
mod busy;
mod list;
mod run;
mod score;

use std::num::NonZero;
use std::process::ExitCode;
use std::thread;
use std::time::Instant;

use clap::Parser;
use firedrill_testkit::parallel::map_parallel;
use firedrill_testkit::repository;
use rand::SeedableRng;
use rand::seq::SliceRandom;

use attempts::Attempt;
use list::{Drill, Place};
use score::{Grade, Outcome};

/// Drill real systems whose truth is known, and count the right verdicts
#[derive(Debug, Parser)]
struct Options {
    /// Run only the drills whose line in --list contains one of these texts
    filters: Vec<String>,
    /// Leave out the drills whose line contains this text
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,
    /// List the drills, and run none
    #[arg(long)]
    list: bool,
    /// Add busy and sleeping processes, and pause firedrill now and then
    #[arg(long)]
    busy: bool,
    /// Take a third of the drills, chosen by this seed
    #[arg(long, value_name = "SEED")]
    third: Option<u64>,
    /// Also run the drills that this commit has already tried
    #[arg(long)]
    again: bool,
    /// Print the score of this commit, and run nothing
    #[arg(long, value_name = "COMMIT")]
    score: Option<String>,
    /// Run this many drills at once; some need two cores
    #[arg(long, default_value = "1")]
    jobs: NonZero<usize>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let mut drills = list::drills();
    drills.retain(|drill| {
        let matches = |texts: &[String]| texts.iter().any(|text| drill.to_string().contains(text));
        (options.filters.is_empty() || matches(&options.filters)) && !matches(&options.skip)
    });
    if drills.is_empty() {
        eprintln!("no drill matches; --list alone shows all of them");
        return ExitCode::from(2);
    }
    if let Some(seed) = options.third {
        drills.shuffle(&mut rand::rngs::StdRng::seed_from_u64(seed));
        drills.truncate(drills.len().div_ceil(3));
    }
    if options.list {
        drills.iter().for_each(|drill| println!("{drill}"));
        return ExitCode::SUCCESS;
    }
    let log = repository().join(run::RESULTS).join("attempts.jsonl");
    let commit = options.score.clone().unwrap_or_else(attempts::commit);
    let earlier = attempts::read(&log);
    // Changed files may have changed again, so their attempts say nothing.
    let skipped = if commit.ends_with(attempts::CHANGED) && options.score.is_none() {
        earlier.len()
    } else {
        0
    };
    let is_open = |drill: &&Drill| {
        let tried = attempts::since(&earlier[skipped..], &commit, options.busy, &drill.to_string());
        options.score.is_none() && (options.again || tried.is_empty())
    };
    let mut open: Vec<_> = drills.iter().filter(is_open).collect();
    println!("commit {commit}: {} of {} drills to run", open.len(), drills.len());
    let _processes = (options.busy && !open.is_empty()).then(busy::Processes::start);
    // Drills of the cluster take turns, because some drain its nodes. They take the longest, so they start first.
    let in_cluster = |drill: &Drill| drill.place == Place::Kubernetes;
    open.sort_by_key(|drill| !in_cluster(drill));
    let series: Vec<_> = open.chunk_by(|a, b| in_cluster(a) && in_cluster(b)).collect();
    map_parallel(options.jobs.get(), &series, |drills| {
        drills.iter().for_each(|drill| attempt(drill, &commit, options.busy).save(&log));
    });
    print_score(&drills, &attempts::read(&log)[skipped..], &commit, options.busy)
}

/// Prints the table of first attempts, and what became of those that were not right. Succeeds if all were.
fn print_score(drills: &[Drill], all: &[Attempt], commit: &str, is_busy: bool) -> ExitCode {
    let mut grades = vec![];
    let mut others = String::new();
    for drill in drills {
        let own = attempts::since(all, commit, is_busy, &drill.to_string());
        grades.push((drill.place, own.first().map_or(Grade::NotRun, |first| first.grade)));
        if let Some((first, later)) =
            own.split_first().filter(|(first, _)| first.grade != Grade::Right)
        {
            let later =
                later.iter().map(|one| format!("; then {} with {}", one.grade.name(), one.commit));
            others += &format!(
                "{drill}: {} ({}){}\n",
                first.grade.name(),
                first.reason,
                later.into_iter().collect::<String>()
            );
        }
    }
    println!(
        "\nFirst attempts:\n\n{}\n{others}The output and the run of each are in {}.",
        score::table(&grades),
        run::RESULTS
    );
    ExitCode::from(u8::from(grades.iter().any(|(_, grade)| *grade != Grade::Right)))
}

/// Runs a drill, and prints its line.
fn attempt(drill: &Drill, commit: &str, is_busy: bool) -> Attempt {
    let started_at = Instant::now();
    // The test kit panics if it cannot deploy a system, and reserves the cluster until the thread ends.
    let result = thread::scope(|scope| scope.spawn(|| run::run(drill, is_busy)).join());
    let Outcome { grade, reason } = result
        .unwrap_or_else(|_| Err("its system could not be set up".into()))
        .unwrap_or_else(|reason| Outcome { grade: Grade::NotRun, reason });
    let seconds = started_at.elapsed().as_secs();
    println!("{}", format!("{:<13} {seconds:>4} s  {drill}  {reason}", grade.name()).trim_end());
    Attempt { commit: commit.into(), is_busy, drill: drill.to_string(), grade, reason }
}
