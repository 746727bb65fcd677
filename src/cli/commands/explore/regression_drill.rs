//! The scenario that repeats a finding.

use std::path::Path;

use firedrill_explore::{Space, Weakness, report};
use firedrill_judge::Spec;
use firedrill_platform::provider::display_path;
use firedrill_runner::Prepared;
use firedrill_scenario::forecast::{self, Cause};
use firedrill_scenario::{Lookup, Rewrite, flow_yaml};
use firedrill_text::quantity::Span;

/// The explored scenario with the faults and the seed of a finding, and without secrets. Its paths start in the current
/// folder, so that the file works wherever it is stored.
pub fn text(base: &Prepared, space: &Space, finding: &Weakness) -> String {
    let description = format!("Regression drill: {}.", space.matrix.describe(&finding.schedule));
    let own = [
        ("name", report::drill_name(&base.scenario.name, finding)),
        ("description", flow_yaml(&description.into())),
        ("seed", finding.schedule.seed.to_string()),
        ("explore", "null".into()),
        ("known_failure", "null".into()),
        ("environments", "null".into()),
    ];
    let own = own.map(|(path, value)| (path.to_string(), value));
    let relocate = |lookup: Lookup, path: &str| {
        let found =
            Some(Path::new(&base.file).with_file_name(path)).filter(|file| file.is_file())?;
        match lookup {
            Lookup::ScenarioOnly => Some(std::path::absolute(found).ok()?.display().to_string()),
            Lookup::CurrentFirst if Path::new(path).exists() => None,
            Lookup::CurrentFirst | Lookup::ScenarioFirst => Some(display_path(&found)),
        }
    };
    let trial = space.overrides(&finding.schedule);
    let from_heal = count_from_heal(base, space, finding, &trial);
    let set = [base.set.clone(), trial, from_heal, own.into()].concat();
    let rewrite = Rewrite { set: &set, target: base.scenario.target.kind(), relocate: &relocate };
    rewrite.apply(&base.source).unwrap_or_else(|| base.source.clone())
}

/// The overrides for checks whose limit is longer than the shrunk faults, and which could not pass an outage that the
/// heal ends. They count from the heal. `trial`: the overrides with which the finding was made.
fn count_from_heal(
    base: &Prepared,
    space: &Space,
    finding: &Weakness,
    trial: &[(String, String)],
) -> Vec<(String, String)> {
    let Ok(plan) = space.plan(&finding.schedule) else { return vec![] };
    let longest = plan.faults.iter().map(|fault| fault.length).max().unwrap_or_default();
    let warnings = forecast::warnings(&base.scenario, &plan).into_iter();
    let indexes = warnings.filter(|w| w.cause == Cause::HealBeforeLimit).filter_map(|w| w.check);
    let mut set = vec![];
    for (index, check) in indexes.filter_map(|at| Some((at, base.scenario.checks.get(at)?))) {
        let path = |field: &str| format!("checks.{index}.{}.{field}", check.name());
        let within = match &check.value {
            _ if trial.iter().any(|(other, _)| *other == path("from")) => continue,
            Spec::Recovery(check) => check.within.0,
            Spec::Reconnect(check) => check.within.0,
            _ => continue,
        };
        if finding.failures.iter().any(|failure| failure.check.starts_with(check.name())) {
            // The drill must repeat the finding, so the deadline must not become later.
            if within <= longest {
                continue;
            }
            set.push((path("within"), Span(within.saturating_sub(longest)).to_string()));
        }
        set.push((path("from"), "heal".into()));
    }
    set
}
