//! Runs the YAML text of a scenario through the real parser, planner, drill and judge, in virtual time.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use firedrill::check::{self, Budget, Judgement, RunCheck};
use firedrill::drill::{self, Safety};
use firedrill::runner::consent::Programs;
use firedrill::runner::{self, Controller, Overrides, Prepared, assemble};
use firedrill::target::Target;
use firedrill::target::provider::RunPaths;
use firedrill::workload::client::Driver;
use firedrill_record::history::action::ActionKind;
use tokio::time::{Instant, advance, sleep, sleep_until};

use super::dice::Dice;
use super::{Millis, duration};
use firedrill_record::history::Record;

/// Something that happens to the drill, and is not in its scenario.
#[derive(Debug, Clone, Copy)]
pub enum Interference {
    /// A person heals a fault at this time.
    EarlyHeal { fault: u32, at: Millis },
    /// The runner does not run for a while, but the system does.
    RunnerStall { at: Millis, length: Millis },
    /// It does so again and again, as on a shared machine.
    ShortStalls { first: Millis, every: Millis, length: Millis },
}

impl Interference {
    /// Draws the stalls of a shared machine.
    pub fn short_stalls(dice: &mut Dice) -> Interference {
        let first = dice.between(1_000.0, 12_000.0);
        let every = dice.between(15_000.0, 60_000.0);
        Interference::ShortStalls { first, every, length: dice.between(150.0, 500.0) }
    }

    /// Whether a drill must decide despite it.
    pub fn is_ordinary(self) -> bool {
        matches!(self, Interference::ShortStalls { .. })
    }

    /// The periods in which the runner does not run, in order. They may have no end.
    pub fn stalls(self) -> impl Iterator<Item = Range<Millis>> {
        let (first, every, length, count) = match self {
            Interference::EarlyHeal { .. } => (0.0, 0.0, 0.0, 0),
            Interference::RunnerStall { at, length } => (at, 0.0, length, 1),
            Interference::ShortStalls { first, every, length } => (first, every, length, u32::MAX),
        };
        (0..count).map(move |index| first + f64::from(index) * every).map(move |at| at..at + length)
    }
}

/// A finished drill.
pub struct Drill {
    /// What firedrill has recorded.
    pub run: Record,
    pub checks: Vec<RunCheck>,
}

/// Drills the system that `start` creates, and returns the drill with the result of `finish`. Both run in virtual time.
pub fn run<P: Target + Driver + Clone + 'static, T>(
    yaml: &str,
    interference: Option<Interference>,
    start: impl FnOnce(&mut drill::Options) -> P,
    finish: impl FnOnce(&P) -> T,
) -> (Drill, T) {
    let folder = tempfile::tempdir().unwrap();
    let prepared = plan(yaml);
    let paths = RunPaths {
        run: "simulated".into(),
        folder: folder.path().into(),
        data: folder.path().join("data"),
        binary: "firedrill".into(),
    };
    let mut options = assemble::options(&prepared, &paths).unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let result = runtime.block_on(async {
        let platform = start(&mut options);
        let target = Arc::new(platform.clone());
        let driver = Arc::new(platform.clone());
        let make_driver = Box::new(move |_: &_| Ok(driver.clone() as Arc<_>));
        let (controller, mut commands) = runner::channel();
        tokio::spawn(interfere(interference, controller));
        let safety = Safety::default();
        drill::run(options, target, make_driver, safety, &mut commands, vec![]).await.unwrap();
        finish(&platform)
    });
    let run = Record::read(&folder.path().join(drill::HISTORY_FILE)).unwrap();
    (Drill { run, checks: assemble::checks(&prepared.scenario) }, result)
}

pub fn checks(yaml: &str) -> Vec<RunCheck> {
    assemble::checks(&plan(yaml).scenario)
}

pub fn judge(record: &Record, checks: &[RunCheck]) -> Judgement {
    check::judge(record, checks, Budget::default())
}

fn plan(yaml: &str) -> Prepared {
    let overrides = Overrides { source: Some(yaml.into()), ..Overrides::default() };
    let file = Path::new("simulated.yaml");
    let programs = Programs::allowed(false);
    let planned = firedrill::runner("firedrill").plan(file, &overrides, &programs);
    planned.unwrap_or_else(|error| panic!("{error:?}\n{yaml}"))
}

async fn interfere(interference: Option<Interference>, controller: Controller) {
    match interference {
        None => {}
        Some(Interference::EarlyHeal { fault, at }) => {
            sleep(duration(at)).await;
            // The drill rejects this if the fault is not active.
            let _ = controller.act(ActionKind::Heal { fault }, "operator").await;
        }
        Some(other) => {
            let start = Instant::now();
            for stall in other.stalls() {
                sleep_until(start + duration(stall.start)).await;
                advance(duration(stall.end - stall.start)).await;
            }
        }
    }
}
