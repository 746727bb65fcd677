//! Reads `tests/reference.yaml`, whose first lines explain the fields.

use std::collections::BTreeMap;
use std::{fmt, fs};

use firedrill_testkit::repository;
use serde::Deserialize;

/// Where a drill runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Place {
    #[default]
    Local,
    /// Local processes, with faults that need root.
    Root,
    Docker,
    Kubernetes,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    #[serde(default)]
    place: Place,
    #[serde(default)]
    images: Vec<String>,
    #[serde(default)]
    manifests: Vec<String>,
    tested_in: Option<String>,
    wrapper: Option<String>,
    drills: Option<BTreeMap<String, Variant>>,
}

/// A setting of a scenario's system, and its right verdict.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Variant {
    pub target: Option<Place>,
    pub in_cluster: bool,
    pub set: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// A right failure has one of these codes. A healthy system has none.
    pub fails: Vec<String>,
}

/// One run of a shipped scenario.
#[derive(Debug)]
pub struct Drill {
    /// The path in `scenarios`, without its extension.
    pub scenario: String,
    pub name: String,
    pub place: Place,
    pub images: Vec<String>,
    pub manifests: Vec<String>,
    pub wrapper: Option<String>,
    pub variant: Variant,
}

impl Drill {
    /// The scenario's path in the repository.
    pub fn file(&self) -> String {
        format!("scenarios/{}.yaml", self.scenario)
    }
}

impl fmt::Display for Drill {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}:{}:{}", self.place, self.scenario, self.name)
    }
}

fn entries() -> BTreeMap<String, Entry> {
    let text = fs::read_to_string(repository().join("tests/reference.yaml")).unwrap();
    serde_yaml::from_str(&text).unwrap_or_else(|error| panic!("tests/reference.yaml: {error}"))
}

/// All drills, in the order of their scenarios' paths.
pub fn drills() -> Vec<Drill> {
    let mut drills = vec![];
    for (scenario, entry) in entries().into_iter().filter(|(_, entry)| entry.tested_in.is_none()) {
        let variants = entry.drills.unwrap_or([("healthy".into(), Variant::default())].into());
        drills.extend(variants.into_iter().map(|(name, variant)| Drill {
            scenario: scenario.clone(),
            name,
            place: variant.target.unwrap_or(entry.place),
            images: entry.images.clone(),
            manifests: entry.manifests.clone(),
            wrapper: entry.wrapper.clone(),
            variant,
        }));
    }
    drills
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn read(path: &str) -> String {
        fs::read_to_string(repository().join(path)).unwrap_or_else(|e| panic!("{path}: {e}"))
    }

    #[test]
    fn list_has_each_shipped_scenario() {
        let folder = repository().join("scenarios");
        let pattern = glob::Pattern::escape(folder.to_str().unwrap()) + "/**/*.y*ml";
        let shipped: BTreeSet<String> = (glob::glob(&pattern).unwrap().flatten())
            .filter(|path| {
                let text = fs::read_to_string(path).unwrap();
                let is_scenario =
                    text.lines().any(|l| l.starts_with("target") || l.starts_with("extends"));
                is_scenario && !path.ends_with("base.yaml")
            })
            .map(|path| {
                path.strip_prefix(&folder).unwrap().with_extension("").display().to_string()
            })
            .collect();
        let listed = entries().into_keys().collect();
        let difference: Vec<_> = shipped.symmetric_difference(&listed).collect();
        assert!(difference.is_empty(), "scenarios and tests/reference.yaml differ: {difference:?}");
    }

    #[test]
    fn list_agrees_with_the_scenarios_and_the_codes() {
        let codes = read("docs/codes.md");
        for drill in drills() {
            let Variant { set, env, fails, .. } = &drill.variant;
            assert!(fails.iter().all(|code| codes.contains(&format!("| `{code}` |"))), "{drill}");
            if set.is_empty() && env.is_empty() {
                let should_fail = read(&drill.file()).contains("THIS DRILL FAILS");
                assert_eq!(should_fail, !fails.is_empty(), "{drill}");
            }
        }
        for (scenario, entry) in entries() {
            let name = scenario.rsplit('/').next().unwrap();
            assert!(entry.tested_in.is_none_or(|test| read(&test).contains(name)), "{scenario}");
        }
    }
}
