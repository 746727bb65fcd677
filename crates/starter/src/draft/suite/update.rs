//! Brings a suite up to date with its system, for `firedrill new --update`.
//!
//! Invariant: an update only adds drills, and entries to the base. It names the obsolete parts, and removes none.

use std::collections::BTreeMap;
use std::path::Path;

use super::group_drills::{DELETED_SUFFIX, SUFFIXES, WITH_SPARE, WITHOUT_SPARE};
use super::{Drill, drills, start_order, zones};
use crate::draft::recognize::DraftGroup;
use crate::draft::{
    CHECK, Component, Draft, Form, Layout, Load, NoEntryPoint, Origin, System, doubts,
};
use crate::quote;
use firedrill_scenario::Editor;

/// The end of the name of the drill that 0.1.5 has written in place of a replacement.
const RESTARTS: &str = "-restarts";
/// How to get today's version of a drill.
const REMEDY: &str = "remove the file, and update again";

/// The files of a suite.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExistingSuite {
    /// The text of its base.
    pub base: String,
    /// The text of each drill, by its path from the folder of the base.
    pub drills: BTreeMap<String, String>,
}

/// What a suite lacks, and what it no longer needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Update {
    /// The text of the base with its additions.
    pub base: String,
    /// Describes each of these.
    pub additions: Vec<String>,
    /// The new drills, each with its path from the folder of the base.
    pub drills: Vec<(String, String)>,
    /// Describes each part that is obsolete, with the reason.
    pub obsolete: Vec<String>,
    /// What else the user should know or do, one line each.
    pub advice: Vec<String>,
}

/// Why a suite cannot be updated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    /// The base is not valid YAML, for this reason.
    #[error("{0}")]
    Syntax(String),
    /// The base lacks a target of this kind.
    #[error("expected the target `{0}`; name the sources from which the suite was written")]
    OtherTarget(&'static str),
    /// The system has no port for clients.
    #[error(transparent)]
    NoEntryPoint(#[from] NoEntryPoint),
}

impl ExistingSuite {
    /// Compares it with the suite that `new` would write today. `file` is the path of the base.
    pub fn update(
        &self,
        file: &Path,
        origin: &Origin,
        components: &[Component],
    ) -> Result<Update, UpdateError> {
        let old = Editor::new(&self.base).map_err(UpdateError::Syntax)?;
        let origin = &with_agent_of(&old, origin);
        let system = System::new(origin, components);
        let kind = if system.is_compose { "docker" } else { "kubernetes" };
        if old.keys(&["target", kind]).is_empty() {
            return Err(UpdateError::OtherTarget(kind));
        }

        // The user's choices in the base count more than the guesses.
        let groups = self.with_declared_groups(system.groups(), &old);
        let mut layout = Layout::find(&system, &groups)?;
        follow_entry(&mut layout, &old, kind);
        let label = old.scalar(&["target", kind, "zone_label"]).map(String::from);
        layout.zone_label = label.as_ref().or(layout.zone_label);

        let draft = Draft::of_layout(file, Form::Suite, origin, &system, &layout, None)?;
        let new = Editor::new(&draft.text).map_err(UpdateError::Syntax)?;
        let mut base = Base { editor: old.clone(), additions: vec![], advice: draft.advice };
        base.add_target(&new, kind, &system);
        base.add_group_settings(&new, &layout);
        let Base { editor, additions, mut advice } = base;
        for name in draft.variables {
            if editor.text().contains(&name) && !self.base.contains(&name) {
                advice.push(format!("set {name} to the database's password"));
            }
        }

        let mut drills = drills(&layout);
        let mut obsolete = obsolete_entries(&old, components, &layout);
        obsolete.extend(self.obsolete_drills(&drills, &layout));
        drills.retain(|drill| !self.has(drill));
        // In a suite without tiers, the drills so far are the gate, and that must not get longer.
        let has_tiers = self.drills.values().any(|text| text.contains("tier:"));
        if !has_tiers && !self.drills.is_empty() && !drills.is_empty() {
            drills.iter_mut().for_each(|drill| drill.is_in_gate = false);
            advice.push("to leave the new drills out of a run, add --label 'tier!=nightly'".into());
        }
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let drills = drills.iter().map(|drill| (drill.path(), drill.text(&name))).collect();
        Ok(Update { base: editor.text().into(), additions, drills, obsolete, advice })
    }

    /// The text of the drill with this name, in any folder.
    fn text_of(&self, name: &str) -> Option<&String> {
        self.drills.iter().find(|(path, _)| stem(path) == name).map(|(_, text)| text)
    }

    /// Whether it has a drill, also under another name.
    fn has(&self, drill: &Drill) -> bool {
        let description = format!("description: {}", quote(&drill.description));
        self.text_of(&drill.name).is_some()
            || self.drills.values().any(|text| text.contains(&description))
    }

    /// Joins and names the groups as the base does, if it has a drill for them.
    fn with_declared_groups<'a>(
        &self,
        mut groups: Vec<DraftGroup<'a>>,
        base: &Editor,
    ) -> Vec<DraftGroup<'a>> {
        for name in base.keys(&["target", "docker", "groups"]) {
            let selection = format!("{name}/");
            let is_drilled = |text: &String| text.contains(&format!("nodes: {selection}"));
            let Some(members) = base.items(&["target", "docker", "groups", name]) else { continue };
            if !self.drills.values().any(is_drilled) {
                continue;
            }
            let is_part = |group: &mut DraftGroup| group.has(|one| members.contains(&&*one.name));
            let mut parts = groups.extract_if(.., is_part).collect::<Vec<_>>().into_iter();
            let Some(mut group) = parts.next() else { continue };
            group.name = name.into();
            group.components.extend(parts.flat_map(|part| part.components));
            groups.push(group);
        }
        groups
    }

    /// Names the drills that `new` has written, and would no longer write like that. `current`: those of today.
    fn obsolete_drills(&self, current: &[Drill], layout: &Layout) -> Vec<String> {
        let describe = |(path, text): (&String, &String)| {
            let reason = obsolescence(stem(path), text, current, layout)?;
            Some(format!("{path}: {reason}"))
        };
        self.drills.iter().filter_map(describe).collect()
    }
}

/// Gives a cluster the image of the agent that the base has, if any.
fn with_agent_of(base: &Editor, origin: &Origin) -> Origin {
    let mut origin = origin.clone();
    if let Origin::Cluster { agent_image, .. } = &mut origin
        && let Some(image) = base.scalar(&["target", "kubernetes", "agent_image"])
    {
        *agent_image = Some(image.into());
    }
    origin
}

fn stem(path: &str) -> &str {
    Path::new(path).file_stem().and_then(|stem| stem.to_str()).unwrap_or_default()
}

/// Why the drill with this name and this text is obsolete.
fn obsolescence(name: &str, text: &str, current: &[Drill], layout: &Layout) -> Option<String> {
    if !layout.can_kill() && text.contains("replace: false") {
        return Some("`replace: false` needs `agent_image`".into());
    }
    if name == start_order::NAME {
        let groups = layout.drilled_groups();
        let missing = groups.iter().find(|one| !text.contains(&format!("{}/all", one.name)))?;
        return Some(format!("it lacks {}; {REMEDY}", missing.name));
    }
    if let Some(drill) = current.iter().find(|drill| drill.name == name) {
        let change = if text.contains(WITHOUT_SPARE) && !drill.description.contains(WITHOUT_SPARE) {
            "has a spare now"
        } else if text.contains(WITH_SPARE) && drill.description.contains(WITHOUT_SPARE) {
            "no longer has a spare"
        } else {
            return None;
        };
        return Some(format!("its group {change}; {REMEDY}"));
    }
    if name.starts_with("zone") && name.ends_with(zones::SUFFIX) && layout.zone_label.is_some() {
        return Some("that zone is gone, or a group has no spare outside it".into());
    }
    let group = SUFFIXES.iter().chain([&RESTARTS]).find_map(|end| name.strip_suffix(end))?;
    if !text.contains(&format!("{group}/")) {
        return None;
    }
    if layout.groups.iter().all(|one| one.name != group) {
        return Some(format!("{group} is no longer a group of its own"));
    }
    let successor = match &name[group.len()..] {
        RESTARTS => format!("{group}-replaced"),
        DELETED_SUFFIX => format!("{group}-crashes"),
        _ => return None,
    };
    current.iter().any(|one| one.name == successor).then(|| format!("{successor} asks more"))
}

/// Takes the group to which the base sends the load as the entry.
fn follow_entry(layout: &mut Layout, base: &Editor, kind: &str) {
    let mut names = base.keys(&["target", kind, "ports", "client"]);
    names.extend(base.scalar(&["workload", "group"]));
    let is_named = |group: &&DraftGroup| {
        names.contains(&&*group.name) || group.has(|one| names.contains(&&*one.name))
    };
    if !is_named(&layout.entry)
        && let Some(entry) = layout.groups.iter().find(is_named)
    {
        layout.entry = entry;
        // The base keeps its workload. This kind makes no assumption about it.
        layout.load = Load::Database;
    }
}

/// Names the entries of a base that no longer fit the system.
fn obsolete_entries(base: &Editor, components: &[Component], layout: &Layout) -> Vec<String> {
    // The nodes of a service with replicas have a number after its name.
    let component = |name: &str| {
        let service = name.trim_end_matches(char::is_numeric).strip_suffix('-');
        components.iter().find(|one| one.name == name || Some(&*one.name) == service)
    };
    let groups = base.keys(&["target", "docker", "groups"]).into_iter();
    let mut lists: Vec<_> = groups.map(|name| vec!["target", "docker", "groups", name]).collect();
    lists.push(vec!["target", "docker", "services"]);

    let mut all = vec![];
    for path in lists {
        let names = base.items(&path).unwrap_or_default();
        for name in names.into_iter().filter(|name| component(name).is_none()) {
            all.push(format!("{name} in {}: the system has no such service", path.join(".")));
        }
    }
    for name in base.keys(&["groups"]) {
        let is_declared = base.keys(&["target", "docker", "groups"]).contains(&name);
        if layout.is_compose && !is_declared && component(name).is_none() {
            all.push(format!("{name} in groups: the system has no such service"));
        }
    }
    for node in base.keys(&["target", "docker", "zones"]) {
        let zone = component(node).and_then(|one| one.labels.get(layout.zone_label?));
        if let Some(zone) = zone
            && base.scalar(&["target", "docker", "zones", node]) != Some(zone)
        {
            all.push(format!("{node} in target.docker.zones: its label says {zone}"));
        }
    }
    all
}

/// The base of a suite during its update.
struct Base {
    editor: Editor,
    additions: Vec<String>,
    advice: Vec<String>,
}

impl Base {
    /// Adds the missing groups, members and zones of the `new` base.
    fn add_target(&mut self, new: &Editor, kind: &str, system: &System) {
        for name in new.keys(&["target", kind, "groups"]) {
            let path = ["target", kind, "groups", name];
            self.copy(new, &path, None);
            self.extend(&path, new.items(&path).unwrap_or_default());
        }
        let services = system.services.iter().map(|one| one.name.as_str());
        self.extend(&["target", kind, "services"], services.collect());
        self.copy(new, &["target", kind, "agent_image"], None);
        self.copy(new, &["target", kind, "zone_label"], None);
        for node in new.keys(&["target", kind, "zones"]) {
            let comment =
                format!("{CHECK}: {} has no zone, so it survives the loss of any.", quote(node));
            self.copy(new, &["target", kind, "zones", node], Some(&comment));
        }
    }

    /// Adds the missing clients of groups, and asks which groups are only caches.
    fn add_group_settings(&mut self, new: &Editor, layout: &Layout) {
        for group in layout.groups {
            let question = layout.is_only_cache(group).map(|_| doubts::of_cache(group));
            self.copy(new, &["groups", &group.name], question.as_deref());
            self.copy(new, &["groups", &group.name, "optional"], question.as_deref());
        }
    }

    /// Copies a value of the `new` base, unless this one has its own, or has removed it with `null`.
    fn copy(&mut self, new: &Editor, path: &[&str], comment: Option<&str>) {
        let Some(value) = new.value(path) else { return };
        if self.editor.value(path).is_none() {
            let is_done = self.editor.insert(path, &value, comment);
            self.note(is_done, format!("{}: {value}", path.join(".")));
        }
    }

    /// Adds the missing items to a list, if there is one.
    fn extend(&mut self, path: &[&str], items: Vec<&str>) {
        for item in items {
            if self.editor.items(path).is_some_and(|known| !known.contains(&item)) {
                let is_done = self.editor.append(path, item);
                self.note(is_done, format!("{item} to {}", path.join(".")));
            }
        }
    }

    fn note(&mut self, is_done: bool, addition: String) {
        if is_done {
            self.additions.push(addition);
        } else {
            self.advice.push(format!("add this to the base yourself: {addition}"));
        }
    }
}
