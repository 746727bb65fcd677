//! Gateways in front of a replicated store with one leader.

mod cache;
mod cluster;
mod data;
mod defects;
mod draw;
mod platform;
mod scenario;
mod system;
mod truth;

use firedrill_record::history::{Outcome, Record, Stage};

use super::drill::{self, Drill};
use super::truth::Reality;
use super::{Millis, NEVER, Simulation, duration};
pub use defects::{Defect, found_by};
pub use draw::Setup;
use platform::{Platform, timed_out};
use scenario::Scenario;
use truth::Facts;

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        draw::setup(seed)
    }

    fn yaml(&self) -> String {
        self.scenario.yaml()
    }

    fn defect(&self) -> Option<super::Defect> {
        self.system.defect.map(super::Defect::Store)
    }

    fn run(&self) -> (Drill, Reality) {
        let (drill, (cluster, requests)) = drill::run(
            &self.yaml(),
            self.interference,
            |options| Platform::new(self, options.plan.inventory.clone()),
            Platform::finish,
        );
        let facts = Facts::new(self, &drill.run, &cluster, &requests);
        let checks = self.scenario.checks.iter();
        let reality = Reality {
            truths: checks.map(|check| (check.name(), facts.truth(*check))).collect(),
            is_well_designed: facts.is_well_designed(),
            description: format!(
                "{:?}\ninterference: {:?}\n{}",
                self.system,
                self.interference,
                facts.describe()
            ),
        };
        (drill, reality)
    }

    fn stricter(&self) -> Setup {
        let checks = self.scenario.checks.iter().map(|check| check.stricter()).collect();
        Setup { scenario: Scenario { checks, ..self.scenario.clone() }, ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, checks: &[usize]) -> &'static str {
        if checks.iter().all(|index| self.scenario.checks[*index].judges_service()) {
            time_out_operations(record, &self.scenario);
            "more time-outs"
        } else {
            fail_final_reads(record);
            "failed final reads"
        }
    }
}

/// Turns the successes of the first second after each injection into time-outs.
fn time_out_operations(record: &mut Record, scenario: &Scenario) {
    let injections = record.faults.iter().filter_map(|fault| fault.injected.as_ref());
    let periods: Vec<_> = injections.map(|at| at.issued..at.issued + duration(1_000.0)).collect();
    for operation in &mut record.operations {
        let is_selected = periods.iter().any(|period| period.contains(&operation.invoked));
        if is_selected && operation.stage == Stage::Load && operation.outcome.is_ok() {
            operation.outcome = timed_out(scenario.timeout);
            let gave_up_at = operation.invoked + duration(scenario.timeout);
            operation.returned = operation.returned.max(Some(gave_up_at));
        }
    }
}

fn fail_final_reads(record: &mut Record) {
    for read in record.operations.iter_mut().filter(|read| read.stage != Stage::Load) {
        read.outcome = Outcome::Fail("no route to host".into());
    }
}

#[test]
fn injection_waits_for_the_load_after_a_stall_and_keeps_its_overlap() {
    let mut setup = draw::setup(0);
    let fault = |kind, at| scenario::Fault { kind, nodes: "n2", at, length: 4_000.0 };
    setup.scenario.faults = vec![fault("partition", 5_000.0), fault("kill", 8_800.0)];
    setup.system.nodes = 3;
    setup.scenario.nodes = 3;
    setup.scenario.rate = 50.0;
    setup.interference = Some(drill::Interference::RunnerStall { at: 8_500.0, length: 600.0 });
    let faults = setup.run().0.run.faults;
    let times = [&faults[1].injected, &faults[0].healed, &faults[1].healed];
    let tenths = times.map(|change| change.as_ref().unwrap().issued.0 / 100_000_000);
    assert_eq!(tenths, [101, 103, 141]);
}
