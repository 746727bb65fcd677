//! Which results belong to the same drill.
//!
//! A part of an identity can be unknown, as the target of a scenario that cannot be read. An unknown part matches any
//! value, but it never joins two drills that are known to differ.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::RunReport;
use crate::coverage::SYSTEM_LABEL;

/// What tells a drill from others. The fields are those of [`RunReport`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs)]
pub struct DrillId {
    pub scenario: String,
    pub file: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_folder: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// The value of [`SYSTEM_LABEL`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
}

impl DrillId {
    /// Whether both can be the same drill.
    pub fn matches(&self, other: &DrillId) -> bool {
        self.scenario == other.scenario
            && self.environment == other.environment
            && !differs(&self.target, &other.target)
            && self.has_same_system(other)
            && self.has_same_folder(other)
    }

    /// A label also joins the runs in namespaces or projects whose names change with each pipeline.
    fn has_same_system(&self, other: &DrillId) -> bool {
        match (&self.system, &other.system) {
            (Some(own), Some(other)) => own == other,
            _ => !differs(&self.location, &other.location),
        }
    }

    fn has_same_folder(&self, other: &DrillId) -> bool {
        if let (Some(own), Some(other)) = (&self.source_folder, &other.source_folder) {
            return own == other;
        }
        // These paths begin wherever the commands ran.
        let [own, other] = [self, other].map(DrillId::folder_as_given);
        own.ends_with(&other) || other.ends_with(&own)
    }

    /// The folder in `file`. Empty if that path is absolute, because it then changes when the checkout moves.
    fn folder_as_given(&self) -> PathBuf {
        let folder = Path::new(&self.file).parent().filter(|folder| folder.is_relative());
        let parts = folder.into_iter().flat_map(Path::components);
        parts.filter(|part| matches!(part, Component::Normal(_))).collect()
    }

    fn system_name(&self) -> Option<&str> {
        self.system.as_deref().or(self.location.as_deref()).filter(|name| !name.is_empty())
    }

    fn folder(&self) -> PathBuf {
        self.source_folder.as_ref().map_or_else(|| self.folder_as_given(), PathBuf::from)
    }
}

fn differs(own: &Option<String>, other: &Option<String>) -> bool {
    own.is_some() && other.is_some() && own != other
}

impl From<&RunReport> for DrillId {
    fn from(run: &RunReport) -> DrillId {
        DrillId {
            scenario: run.scenario.clone(),
            file: run.file.clone(),
            source_folder: run.source_folder.clone(),
            target: run.target.clone(),
            environment: run.environment.clone(),
            location: run.location.clone(),
            system: run.labels.get(SYSTEM_LABEL).cloned(),
        }
    }
}

/// The results of one drill.
#[derive(Debug)]
pub struct Drill<T> {
    /// The identity of its latest result that has a target.
    pub id: DrillId,
    /// Its system or its folder, if another drill has the same name, target and environment.
    pub place: Option<String>,
    /// Not empty, and the oldest first.
    pub results: Vec<T>,
}

/// A drill while its results are collected, the latest first.
struct Group<T> {
    /// Each identity once.
    ids: Vec<DrillId>,
    results: Vec<T>,
}

/// Splits results by drill, sorted by scenario, target and environment. `results`: the oldest first. A result that
/// matches several drills joins the one that ran last.
pub fn group<T>(results: impl DoubleEndedIterator<Item = (DrillId, T)>) -> Vec<Drill<T>> {
    let mut by_name = BTreeMap::<String, Vec<Group<T>>>::new();
    for (id, result) in results.rev() {
        let groups = by_name.entry(id.scenario.clone()).or_default();
        match groups.iter_mut().find(|group| group.ids.iter().all(|other| other.matches(&id))) {
            Some(group) => {
                if !group.ids.contains(&id) {
                    group.ids.push(id);
                }
                group.results.push(result);
            }
            None => groups.push(Group { ids: vec![id], results: vec![result] }),
        }
    }
    by_name.into_values().flat_map(namesakes).collect()
}

/// Sorts the drills of one name, and gives them their places.
fn namesakes<T>(groups: Vec<Group<T>>) -> Vec<Drill<T>> {
    let mut drills = vec![];
    for Group { mut ids, mut results } in groups {
        let latest = ids.iter().position(|id| id.target.is_some()).unwrap_or(0);
        results.reverse();
        drills.push(Drill { id: ids.swap_remove(latest), place: None, results });
    }
    let ids: Vec<DrillId> = drills.iter().map(|drill| drill.id.clone()).collect();
    for drill in &mut drills {
        drill.place = place(&drill.id, &ids);
    }
    drills.sort_by_cached_key(|Drill { id, place, .. }| {
        (id.target.clone(), id.environment.clone(), place.clone())
    });
    drills
}

/// The words that tell `id` from the others among `namesakes`, which include it. `None`: it needs none.
fn place(id: &DrillId, namesakes: &[DrillId]) -> Option<String> {
    let (same_system, other_systems): (Vec<&DrillId>, Vec<&DrillId>) = namesakes
        .iter()
        .filter(|other| other.target == id.target && other.environment == id.environment)
        .partition(|other| other.system_name() == id.system_name());
    let mut parts = vec![];
    if !other_systems.is_empty() {
        parts.extend(id.system_name().map(String::from));
    }
    if same_system.len() > 1 {
        let folder = id.folder();
        let others: Vec<PathBuf> = same_system.iter().map(|other| other.folder()).collect();
        let is_shared = |above: &&Path| others.iter().all(|other| other.starts_with(above));
        let shared = folder.ancestors().skip(1).find(is_shared).unwrap_or(Path::new(""));
        parts.push(folder.strip_prefix(shared).unwrap_or(&folder).display().to_string());
    }
    parts.retain(|part| !part.is_empty());
    (!parts.is_empty()).then(|| parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(file: &str, source_folder: Option<&str>) -> DrillId {
        DrillId {
            scenario: "db-crashes".into(),
            file: file.into(),
            source_folder: source_folder.map(String::from),
            target: Some("docker".into()),
            ..DrillId::default()
        }
    }

    /// Each drill with its place, and the positions of its results.
    fn drills(ids: &[DrillId]) -> Vec<(String, Vec<usize>)> {
        let all = group(ids.iter().cloned().zip(0..ids.len()));
        all.into_iter().map(|drill| (drill.place.unwrap_or_default(), drill.results)).collect()
    }

    #[test]
    fn folders_and_projects_have_their_own_drills() {
        let ids = [
            id("drills/a.yaml", Some("/srv/shop/drills")),
            id("drills/a.yaml", Some("/srv/chat/drills")),
            id("a.yaml", Some("/srv/shop/drills")),
            id("/moved/drills/a.yaml", Some("/srv/shop/drills")),
        ];
        let expected = [("chat/drills".into(), vec![1]), ("shop/drills".into(), vec![0, 2, 3])];
        assert_eq!(drills(&ids), expected);
    }

    #[test]
    fn runs_without_a_source_folder_continue_their_series() {
        let ids = [
            id("/old/checkout/drills/db/a.yaml", None),
            id("./drills/db/a.yaml", None),
            id("../drills/api/a.yaml", None),
            id("drills/api/a.yaml", Some("shop/drills/api")),
            id("drills/db/a.yaml", Some("shop/drills/db")),
        ];
        let positions: Vec<Vec<usize>> = drills(&ids).into_iter().map(|(_, all)| all).collect();
        assert_eq!(positions, [vec![2, 3], vec![0, 1, 4]]);
    }

    #[test]
    fn label_decides_before_the_location() {
        let at = |location: &str, system: Option<&str>| DrillId {
            location: Some(location.into()),
            system: system.map(String::from),
            ..id("a.yaml", Some("drills"))
        };
        let expected = [("chat".into(), vec![1]), ("shop".into(), vec![0])];
        assert_eq!(drills(&[at("shop", None), at("chat", None)]), expected);
        assert_eq!(drills(&[at("", Some("shop")), at("", Some("chat"))]), expected);
        assert_eq!(drills(&[at("pr-1", Some("shop")), at("pr-2", Some("shop"))]).len(), 1);
        assert_eq!(drills(&[at("shop", None), at("shop", Some("shop"))]).len(), 1);
    }

    #[test]
    fn unknown_target_joins_no_two_targets() {
        let on =
            |target: Option<&str>| DrillId { target: target.map(String::from), ..id("", None) };
        let all = drills(&[on(Some("docker")), on(Some("local")), on(None)]);
        assert_eq!(all, [(String::new(), vec![0]), (String::new(), vec![1, 2])]);
    }
}
