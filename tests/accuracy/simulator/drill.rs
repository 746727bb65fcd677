//! Runs the YAML text of a scenario through the real parser, planner, drill and judge, in virtual time.

use std::path::Path;
use std::sync::Arc;

use firedrill::check::{self, Budget, Judgement, RunCheck};
use firedrill::drill::{self, Safety};
use firedrill::history::action::ActionKind;
use firedrill::history::run::Run;
use firedrill::runner::consent::Programs;
use firedrill::runner::{self, Controller, Overrides, Prepared, assemble};
use firedrill::target::provider::RunPaths;
use tokio::time::{advance, sleep};

use super::cluster::Cluster;
use super::draw::{Interference, Setup};
use super::platform::{Platform, Request, duration};
use super::scenario::Scenario;

/// A finished drill.
pub struct Drill {
    /// What firedrill has recorded.
    pub run: Run,
    pub checks: Vec<RunCheck>,
    /// What really happened.
    pub cluster: Cluster,
    pub requests: Vec<Request>,
}

pub fn run(setup: &Setup) -> Drill {
    let folder = tempfile::tempdir().unwrap();
    let prepared = plan(&setup.scenario);
    let paths = RunPaths {
        run: "simulated".into(),
        folder: folder.path().into(),
        data: folder.path().join("data"),
        binary: "firedrill".into(),
    };
    let options = assemble::options(&prepared, &paths).unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let (cluster, requests) = runtime.block_on(async {
        let platform = Platform::new(setup, prepared.plan.inventory.clone());
        let (target, driver) = (Arc::new(platform.clone()), Arc::new(platform.clone()));
        let make_driver = Box::new(move |_: &_| Ok(driver.clone() as Arc<_>));
        let (controller, mut commands) = runner::channel();
        tokio::spawn(interfere(setup.interference, controller));
        let safety = Safety::default();
        drill::run(options, target, make_driver, safety, &mut commands, vec![]).await.unwrap();
        platform.finish()
    });
    let run = Run::read(&folder.path().join(drill::HISTORY_FILE)).unwrap();
    Drill { run, checks: assemble::checks(&prepared.scenario), cluster, requests }
}

pub fn checks(scenario: &Scenario) -> Vec<RunCheck> {
    assemble::checks(&plan(scenario).scenario)
}

pub fn judge(run: &Run, checks: &[RunCheck]) -> Judgement {
    check::judge_all(run, checks, Budget::default(), &|_| None)
}

fn plan(scenario: &Scenario) -> Prepared {
    let overrides = Overrides { source: Some(scenario.yaml()), ..Overrides::default() };
    let (file, programs) = (Path::new("simulated.yaml"), Programs::allowed(false));
    let planned = firedrill::runner("firedrill").plan(file, &overrides, &programs);
    planned.unwrap_or_else(|error| panic!("{error:?}\n{}", scenario.yaml()))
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
