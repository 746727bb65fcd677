//! Runs the reference drills of `tests/reference.yaml`, and scores firedrill's verdicts. `make reference` starts it.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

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
    if options.list {
        drills.iter().for_each(|drill| println!("{drill}"));
        return ExitCode::SUCCESS;
    }
    let _processes = options.busy.then(busy::Processes::start);
    // Drills of the cluster take turns, because some drain its nodes. They take the longest, so they start first.
    let in_cluster = |drill: &Drill| drill.place == Place::Kubernetes;
    drills.sort_by_key(|drill| !in_cluster(drill));
    let series: Vec<_> = drills.chunk_by(|a, b| in_cluster(a) && in_cluster(b)).collect();
    let grades = map_parallel(options.jobs.get(), &series, |drills| {
        Vec::from_iter(drills.iter().map(|drill| (drill.place, grade(drill, options.busy))))
    })
    .concat();
    println!(
        "\n{}\nThe output and the run of each drill are in {}.",
        score::table(&grades),
        run::RESULTS
    );
    ExitCode::from(u8::from(grades.iter().any(|(_, grade)| *grade != Grade::Right)))
}

/// Runs a drill, and prints its line.
fn grade(drill: &Drill, is_busy: bool) -> Grade {
    let started_at = Instant::now();
    // The test kit panics if it cannot deploy a system, and reserves the cluster until the thread ends.
    let result = thread::scope(|scope| scope.spawn(|| run::run(drill, is_busy)).join());
    let Outcome { grade, reason } = result
        .unwrap_or_else(|_| Err("its system could not be set up".into()))
        .unwrap_or_else(|reason| Outcome { grade: Grade::NotRun, reason });
    let seconds = started_at.elapsed().as_secs();
    println!("{}", format!("{:<13} {seconds:>4} s  {drill}  {reason}", grade.name()).trim_end());
    grade
}
