//! The scenario that repeats a finding.

use std::path::Path;

use firedrill_explore::{Finding, Space, report};
use firedrill_runner::Prepared;
use firedrill_scenario::{Rewrite, flow_yaml};
use firedrill_target::provider::display_path;

/// The explored scenario with the faults and the seed of a finding, and without secrets. Its paths start in the current
/// folder, so that the file works wherever it is stored.
pub fn text(base: &Prepared, space: &Space, finding: &Finding) -> String {
    let description = format!("Regression drill: {}.", space.matrix.describe(&finding.schedule));
    let own = [
        ("name", report::drill_name(&base.scenario.name, finding)),
        ("description", flow_yaml(&description.into())),
        ("seed", finding.schedule.seed.to_string()),
        ("explore", "null".into()),
    ];
    let own = own.map(|(path, value)| (path.to_string(), value));
    let relocate = |field: &str, path: &str| {
        let found =
            Some(Path::new(&base.file).with_file_name(path)).filter(|file| file.is_file())?;
        match field {
            // Never searched in the current folder, where it may lead to another cluster.
            "kubeconfig" => Some(std::path::absolute(found).ok()?.display().to_string()),
            "ca" | "cert" | "key" | "run" if Path::new(path).exists() => None,
            _ => Some(display_path(&found)),
        }
    };
    let (target, mut text) = (base.scenario.target.kind(), base.source.clone());
    let apply = |set: &[(String, String)], text: &str| {
        Rewrite { set, target, relocate: &relocate }.apply(text)
    };
    let mut set = vec![];
    for entry in base.set.iter().cloned().chain(space.overrides(&finding.schedule)).chain(own) {
        set.push(entry);
        // An override of the configuration file has no place in the scenario.
        match apply(&set, &base.source) {
            Some(new) => text = new,
            None => drop(set.pop()),
        }
    }
    text
}
