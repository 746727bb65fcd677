//! Runs the YAML text of a scenario through the real parser, planner, drill and judge, in virtual time.

use std::path::Path;
use std::sync::Arc;

use firedrill::check::{self, Budget, Judgement, RunCheck};
use firedrill::drill::{self, Safety};
use firedrill::history::action::ActionKind;
use firedrill::history::run::Run;
use firedrill::runner::consent::Programs;
use firedrill::runner::{self, Controller, Overrides, Prepared, assemble};
use firedrill::scenario::forecast;
use firedrill::target::Target;
use firedrill::target::provider::RunPaths;
use firedrill::workload::client::Driver;
use tokio::time::{advance, sleep};

use super::{Millis, duration};

/// Something that happens to the drill, and is not in its scenario.
#[derive(Debug, Clone, Copy)]
pub enum Interference {
    /// A person heals a fault at this time.
    EarlyHeal { fault: u32, at: Millis },
    /// The runner does not run for a while, but the system does.
    RunnerStall { at: Millis, length: Millis },
}

/// A finished drill.
pub struct Drill {
    /// What firedrill has recorded.
    pub run: Run,
    pub checks: Vec<RunCheck>,
    /// Whether `plan` warns of a check that cannot decide.
    pub has_warning: bool,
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
        let (target, driver) = (Arc::new(platform.clone()), Arc::new(platform.clone()));
        let make_driver = Box::new(move |_: &_| Ok(driver.clone() as Arc<_>));
        let (controller, mut commands) = runner::channel();
        tokio::spawn(interfere(interference, controller));
        let safety = Safety::default();
        drill::run(options, target, make_driver, safety, &mut commands, vec![]).await.unwrap();
        finish(&platform)
    });
    let run = Run::read(&folder.path().join(drill::HISTORY_FILE)).unwrap();
    // A healthy system has to pass overlapping faults, too, if its outages end in time.
    let warnings = forecast::warnings(&prepared.scenario, &prepared.plan);
    let has_warning = warnings.iter().any(|w| w.cause != forecast::Cause::OverlappingHeal);
    (Drill { run, checks: assemble::checks(&prepared.scenario), has_warning }, result)
}

pub fn checks(yaml: &str) -> Vec<RunCheck> {
    assemble::checks(&plan(yaml).scenario)
}

pub fn judge(run: &Run, checks: &[RunCheck]) -> Judgement {
    check::judge_all(run, checks, Budget::default(), &|_| None)
}

fn plan(yaml: &str) -> Prepared {
    let overrides = Overrides { source: Some(yaml.into()), ..Overrides::default() };
    let (file, programs) = (Path::new("simulated.yaml"), Programs::allowed(false));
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
        Some(Interference::RunnerStall { at, length }) => {
            sleep(duration(at)).await;
            advance(duration(length)).await;
        }
    }
}
