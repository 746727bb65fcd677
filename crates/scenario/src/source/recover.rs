//! Reports several errors together: each invalid node is reported and dropped, and the rest is decoded again.
//!
//! Invariant: errors that only result from a dropped node, such as a missing field, are not reported.

use std::collections::HashSet;

use serde::de::DeserializeOwned;

use crate::error::place::Place;
use crate::source::diagnostic::{Diagnostic, Sources};
use crate::yaml::decode::Decoder;
use crate::yaml::tree::{Id, Node, Value};

/// Maximum number of errors to report at once.
const DIAGNOSTICS_MAX: usize = 20;

/// Decodes a value from a tree, or returns all errors sorted by position.
pub fn decode<T: DeserializeOwned>(
    mut root: Node,
    sources: &Sources,
) -> Result<T, Vec<Diagnostic>> {
    let mut errors: Vec<(Place, Diagnostic)> = vec![];
    let mut damaged: HashSet<Id> = HashSet::new();
    loop {
        let error = match T::deserialize(Decoder(&root)) {
            Ok(value) if errors.is_empty() => return Ok(value),
            Ok(_) => break,
            Err(error) => error,
        };
        let node_id = error.node_id.unwrap_or(root.id);
        if !damaged.contains(&node_id) {
            let place = error.place.unwrap_or(root.place);
            errors.push((place, sources.diagnose(place, error.message, error.help)));
        }
        // Every iteration drops a node or ends the loop, so the loop terminates.
        match drop_node(&mut root, node_id) {
            Some(parent) => damaged.insert(parent),
            None => break,
        };
        if errors.len() >= DIAGNOSTICS_MAX {
            break;
        }
    }
    errors.sort_by_key(|(place, _)| *place);
    Err(errors.into_iter().map(|(_, diagnostic)| diagnostic).collect())
}

/// Drops a node and returns the ID of its parent. `None`: it is the root, or does not exist.
fn drop_node(node: &mut Node, node_id: Id) -> Option<Id> {
    let id = node.id;
    match &mut node.value {
        Value::Scalar { .. } => None,
        Value::List(items) => {
            let before = items.len();
            items.retain(|item| item.id != node_id);
            if items.len() < before {
                return Some(id);
            }
            items.iter_mut().find_map(|item| drop_node(item, node_id))
        }
        Value::Map(entries) => {
            let before = entries.len();
            entries.retain(|entry| entry.value.id != node_id);
            if entries.len() < before {
                return Some(id);
            }
            entries.iter_mut().find_map(|entry| drop_node(&mut entry.value, node_id))
        }
    }
}
