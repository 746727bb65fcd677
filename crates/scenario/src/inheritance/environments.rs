//! The field `environments`: named changes of a scenario. All functions take the trees of the scenario's files, with
//! its own first.

use super::{Located, NOT_INHERITED};
use crate::error::InheritanceError;
use crate::yaml::tree::{Node, Value};

/// The fields that identify a scenario and its files.
const FORBIDDEN: [&str; 3] = ["extends", "environments", "name"];

/// The names of the environments that no later file has removed, sorted.
pub fn names(trees: &[Node]) -> Vec<String> {
    let all = trees.iter().filter_map(|tree| tree.field("environments")).flat_map(Node::entries);
    let mut names: Vec<String> = all.map(|entry| entry.key.clone()).collect();
    names.sort();
    names.dedup();
    names.retain(|name| !definitions(trees, name).is_empty());
    names
}

/// The errors in the form of all environments, and in the choice of one.
pub fn validate(trees: &[Node], chosen: Option<&str>) -> Vec<Located> {
    let mut errors = vec![];
    for (distance, tree) in trees.iter().enumerate() {
        let Some(all) = tree.field("environments") else { continue };
        if !is_mapping_or_null(all) {
            errors.push((all.place, InheritanceError::InvalidEnvironments(all.describe())));
        }
        let inherited = names(&trees[distance + 1..]);
        for entry in all.entries() {
            // After a typo in a removal, the drill would run where it must not.
            if entry.value.is_written_null() && !inherited.contains(&entry.key) {
                let error = InheritanceError::NotInherited {
                    name: entry.key.clone(),
                    known: inherited.clone(),
                };
                errors.push((entry.place, error));
            }
            errors.extend(validate_fields(&entry.value));
        }
    }
    if let Some(name) = chosen
        && errors.is_empty()
        && definitions(trees, name).is_empty()
    {
        let error = InheritanceError::UnknownEnvironment { name: name.into(), known: names(trees) };
        errors.push((trees[0].place, error));
    }
    errors
}

/// Checks only the top level of an environment. The rest is checked when the environment is chosen.
fn validate_fields(environment: &Node) -> Vec<Located> {
    if !is_mapping_or_null(environment) {
        let error = InheritanceError::InvalidEnvironment(environment.describe());
        return vec![(environment.place, error)];
    }
    let mut errors = vec![];
    for field in environment.entries() {
        let name = field.key.clone();
        if FORBIDDEN.contains(&name.as_str()) {
            errors.push((field.place, InheritanceError::NotInEnvironment(name)));
        } else if !crate::field_names().contains(&name) {
            let known = crate::field_names().to_vec();
            errors.push((field.place, InheritanceError::UnknownField { name, known }));
        }
    }
    errors
}

/// The trees to merge into the scenario for an environment, in order: that of the last base comes first.
pub fn changes(trees: &[Node], name: &str) -> Vec<Node> {
    let mut changes = vec![];
    for (distance, definition) in definitions(trees, name).into_iter().rev() {
        if !matches!(definition.value, Value::Map(_)) {
            continue;
        }
        let mut change = definition.clone();
        if distance > 0 {
            change.remove_fields(&NOT_INHERITED);
            keep_client_of(&trees[..distance], &mut change);
        }
        changes.push(change);
    }
    changes
}

/// The environment in each file that has it, with the index of that file. Ends at a file that removes it.
fn definitions<'a>(trees: &'a [Node], name: &str) -> Vec<(usize, &'a Node)> {
    let mut found = vec![];
    for (distance, tree) in trees.iter().enumerate() {
        let Some(all) = tree.field("environments") else { continue };
        let environment = all.field(name);
        if all.is_written_null() || environment.is_some_and(Node::is_written_null) {
            break;
        }
        found.extend(environment.map(|environment| (distance, environment)));
    }
    found
}

/// An inherited environment was written for the client of its own file. If one of the `later` files has chosen
/// another kind of client, or no workload, removes the parts of the environment that would undo that.
///
/// `later` starts with the drill's own file. The first one that chooses decides.
fn keep_client_of(later: &[Node], environment: &mut Node) {
    let deciding = later
        .iter()
        .filter_map(|tree| tree.field("workload"))
        .find(|workload| workload.is_written_null() || client_kind(workload).is_some());
    let Some(deciding) = deciding else { return };
    let Some(chosen) = client_kind(deciding) else {
        environment.remove_fields(&["workload"]);
        return;
    };
    if let Some(inherited) = environment.field_mut("workload")
        && client_kind(inherited).is_some_and(|kind| !kind.eq_ignore_ascii_case(chosen))
    {
        inherited.remove_fields(&["client"]);
    }
}

fn client_kind(workload: &Node) -> Option<&str> {
    workload.field("client").and_then(Node::variant)
}

fn is_mapping_or_null(node: &Node) -> bool {
    node.is_null() || matches!(node.value, Value::Map(_))
}
