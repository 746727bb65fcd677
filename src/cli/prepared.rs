//! A scenario after planning: ready to run, or refused with all its errors.

use std::path::Path;

use super::abilities::Survey;
use super::terminal;
use firedrill_report::RunReport;
use firedrill_scenario::plan::Plan;
use firedrill_scenario::{Diagnostic, Scenario};
use firedrill_target as target;

/// A scenario that is ready to run.
#[derive(Debug)]
pub struct Input {
    /// The file's path, as given on the command line.
    pub file: String,
    /// The file's text before overrides, with secrets redacted.
    pub source: String,
    /// The overrides, with secrets redacted.
    pub set: Vec<(String, String)>,
    /// The parsed scenario.
    pub scenario: Scenario,
    /// The plan.
    pub plan: Plan,
    /// The mechanism that will shape links, for the user. `None`: the plan shapes no links.
    pub shaping: Option<String>,
    /// Further remarks on the target, for the user.
    pub notes: Vec<String>,
    /// The survey of the pods, for a Kubernetes target.
    pub survey: Option<Survey>,
    /// Whether the system's data outlives the drill.
    pub keeps_data: bool,
}

impl Input {
    /// The name of the configuration file, if there is one.
    pub fn config(&self) -> Option<String> {
        self.scenario.sources.config().map(|config| config.name)
    }
}

/// A scenario that cannot run, with all errors found.
#[derive(Debug)]
pub struct Refused {
    /// The file's path, as given on the command line.
    pub file: String,
    /// The rendered errors, in the order of their positions.
    pub why: Vec<String>,
}

impl Refused {
    /// Rejects a file for a single reason.
    pub fn of(file: &Path, why: &str) -> Refused {
        Refused { file: file.display().to_string(), why: vec![format!("error: {why}")] }
    }

    /// Rejects a scenario because of these diagnostics.
    pub fn by(file: &Path, found: &[Diagnostic]) -> Refused {
        let why = found.iter().map(Diagnostic::render).collect();
        Refused { file: file.display().to_string(), why }
    }

    /// Prints the errors, and returns a report without a verdict.
    pub fn told(&self) -> RunReport {
        self.say();
        let name = Path::new(&self.file).file_stem().unwrap_or_default().to_string_lossy();
        RunReport::broke_off(&name, &self.file, &self.why.join("\n"))
    }

    /// Prints the errors.
    pub fn say(&self) {
        self.why.iter().for_each(|why| terminal::say(why.trim_end()));
    }
}

/// Reports an error of the target at its line in the scenario.
pub(super) fn at_target(file: &str, scenario: &Scenario, refused: target::Refused) -> Refused {
    let target::Refused { why, help } = refused;
    let why = scenario.sources.diagnose(scenario.target.place, why, help).render();
    Refused { file: file.to_string(), why: vec![why] }
}
