//! Finds the values in a scenario's tree that are paths, and may start at the scenario's folder.

use crate::error::place::Place;
use crate::yaml::tree::{Node, Value};

/// The top-level fields whose programs are never searched next to the scenario.
const PROGRAMS_OF_CURRENT_FOLDER: [&str; 4] = ["setup", "initialize", "teardown", "probes"];
/// The fields with the user's own JSON, whose keys can have any name.
const DATA_FIELDS: [&str; 4] = ["json", "frame", "send", "ping"];

/// The folders in which firedrill looks for a relative path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    /// Only the scenario's: a kubeconfig file in the current one may lead to another cluster.
    ScenarioOnly,
    /// The scenario's, then the current one.
    ScenarioFirst,
    /// The current one, then the scenario's: certificates and programs.
    CurrentFirst,
}

/// Gets a path with its place, and returns another one if it must change.
pub type Relocate<'a> = &'a dyn Fn(Lookup, &str, Place) -> Option<String>;

/// Replaces the paths in the tree of a scenario.
pub fn relocate(root: &mut Node, relocate: Relocate) {
    let kind = root.field("target").and_then(Node::variant).unwrap_or_default();
    let has_containers = !["local", "external"].iter().any(|name| name.eq_ignore_ascii_case(kind));
    Visitor { relocate, has_containers }.visit(root, &[]);
}

struct Visitor<'a> {
    relocate: Relocate<'a>,
    has_containers: bool,
}

impl Visitor<'_> {
    /// `parents`: the keys that lead to the node, in lower case.
    fn visit(&self, node: &mut Node, parents: &[&str]) {
        let is_reference = node.is_secret_reference();
        let runs_here = node.field("in").is_none() || !self.has_containers;
        match &mut node.value {
            Value::Scalar { .. } => {}
            Value::List(items) => items.iter_mut().for_each(|item| self.visit(item, parents)),
            Value::Map(entries) => {
                for entry in entries {
                    let key = entry.key.to_lowercase();
                    if let Some(lookup) = lookup_of_file(parents, &key, is_reference) {
                        self.replace_all(&mut entry.value, lookup);
                    } else if runs_here && is_command(parents, &key) {
                        self.replace_program(&mut entry.value);
                    }
                    self.visit(&mut entry.value, &[parents, &[&key]].concat());
                }
            }
        }
    }

    /// Replaces a path, or each one of a list.
    fn replace_all(&self, node: &mut Node, lookup: Lookup) {
        match &mut node.value {
            Value::List(items) => items.iter_mut().for_each(|item| self.replace(item, lookup)),
            _ => self.replace(node, lookup),
        }
    }

    /// Replaces the first word of a command, unless it is searched in the `PATH`.
    fn replace_program(&self, command: &mut Node) {
        let Value::List(words) = &mut command.value else { return };
        let Some(program) = words.first_mut() else { return };
        if !program.text().is_some_and(|text| text.contains('/')) {
            return;
        }
        self.replace(program, Lookup::CurrentFirst);
        if let Value::Scalar { text, .. } = &mut program.value
            && !text.contains('/')
        {
            text.insert_str(0, "./");
        }
    }

    fn replace(&self, node: &mut Node, lookup: Lookup) {
        if let Some(path) = node.text()
            && let Some(text) = (self.relocate)(lookup, path, node.place)
        {
            node.value = Value::Scalar { text, plain: true };
        }
    }
}

/// `None`: the field is not the path of a file. `is_reference`: its mapping looks like `{file: PATH}`.
fn lookup_of_file(parents: &[&str], key: &str, is_reference: bool) -> Option<Lookup> {
    let parent = parents.last().copied().unwrap_or_default();
    let is_data = parents.iter().any(|parent| DATA_FIELDS.contains(parent));
    match (parent, key) {
        ("labels" | "env" | "headers" | "form", _) => None,
        (_, "file") if is_reference => Some(Lookup::ScenarioFirst),
        _ if is_data => None,
        ("kubernetes", "kubeconfig") => Some(Lookup::ScenarioOnly),
        ("docker", "compose" | "share_folders") | ("regression", "baseline") | ("rate", "file") => {
            Some(Lookup::ScenarioFirst)
        }
        (_, "ca" | "cert" | "key") => Some(Lookup::CurrentFirst),
        _ => None,
    }
}

/// Whether the field is a command whose program is also searched next to the scenario.
fn is_command(parents: &[&str], key: &str) -> bool {
    matches!(key, "run" | "until" | "cleanup")
        && !parents.first().is_some_and(|section| PROGRAMS_OF_CURRENT_FOLDER.contains(section))
        && !parents.iter().any(|parent| DATA_FIELDS.contains(parent))
}
