//! Reads the baselines of `regression`. A run keeps a copy of them, so that later changes do not affect its verdict.

use std::collections::BTreeMap;
use std::path::Path;

use crate::error::{BaselineError, InvalidScenario};
use firedrill_judge::Spec;
use firedrill_judge::regression::{Baseline, FORMAT, RegressionCheck};
use firedrill_record::history::encoding;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::Place;
use firedrill_text::shell::quote_path;

/// The copies in a run's folder, by the paths in the scenario.
pub(crate) const FILE: &str = "baselines.json";

/// Reads a file that `firedrill baseline` wrote.
pub fn read(path: &Path) -> Result<Baseline, BaselineError> {
    let text =
        encoding::read(path).map_err(|e| BaselineError::Unreadable(path.into(), e.into()))?;
    let baseline: Baseline =
        serde_json::from_str(&text).map_err(|e| BaselineError::Malformed(path.into(), e))?;
    if baseline.format <= FORMAT && !baseline.runs.is_empty() {
        Ok(baseline)
    } else {
        Err(BaselineError::Unsupported(path.into()))
    }
}

/// The checks `regression`, each with its position among all checks and its place in the file.
pub fn checks(
    scenario: &mut Scenario,
) -> impl Iterator<Item = (usize, Place, &mut RegressionCheck)> {
    scenario.checks.iter_mut().enumerate().filter_map(|(at, check)| match &mut check.value {
        Spec::Regression(regression) => Some((at, check.place, regression)),
        _ => None,
    })
}

/// Reads the baselines of the scenario in this file. A path is relative to the scenario, or else to the current folder.
pub(crate) fn load(scenario: &mut Scenario, file: &Path) -> Result<(), InvalidScenario> {
    let sources = scenario.sources.clone();
    let name = scenario.name.clone();
    let environment = scenario.environment.clone();
    for (_, place, check) in checks(scenario) {
        let next_to = file.with_file_name(&check.baseline);
        let here = Path::new(&check.baseline);
        let path = if !next_to.exists() && here.exists() { here } else { &next_to };
        let mut baseline = read(path).map_err(|error| {
            let help = format!("write it with `firedrill baseline RUN... -o {}`", quote_path(path));
            let error = sources.diagnose(place, error.to_string(), Some(help));
            InvalidScenario::from_diagnostics(file, &[error])
        })?;
        // The run's copy needs no other drill of a suite.
        baseline.prefer("scenario", &name);
        check.contents = Some(baseline);
        check.environment.clone_from(&environment);
    }
    Ok(())
}

/// The contents of [`FILE`] for a scenario whose baselines are loaded.
pub(crate) fn copies(scenario: &Scenario) -> BTreeMap<&String, &Baseline> {
    let loaded = scenario.checks.iter().filter_map(|check| match &check.value {
        Spec::Regression(check) => Some((&check.baseline, check.contents.as_ref()?)),
        _ => None,
    });
    loaded.collect()
}

/// Takes the baselines from the copies in a run's folder. A check without its copy is inconclusive.
pub(crate) fn load_copies(scenario: &mut Scenario, folder: &Path, environment: Option<&str>) {
    let copies: BTreeMap<String, Baseline> = crate::optional_file::read_or_warn(&folder.join(FILE));
    for (.., check) in checks(scenario) {
        check.contents = copies.get(&check.baseline).cloned();
        check.environment = environment.map(String::from);
    }
}
