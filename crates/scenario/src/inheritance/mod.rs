//! Merges a scenario with the files that it extends, and with an environment.
//!
//! The trees are merged before they are decoded, and each value keeps its place. So an inherited value follows the
//! same rules as any other, and an error names the file that has it. The rest of firedrill sees one scenario: its
//! relative paths start at the folder of the file that the user has named, and [`Sources::text`] is complete.
//!
//! May use `error`, `values`, `yaml` and `source`.

mod environments;
mod layers;
mod merge;
#[cfg(test)]
mod tests;

use std::path::Path;

use self::layers::Layer;
pub(crate) use self::merge::take_removals;
use crate::error::InheritanceError;
use crate::error::place::Place;
use crate::source::diagnostic::{Diagnostic, Sources};
use crate::source::input::Input;
use crate::source::{paths, rewrite};
use crate::values::name;
use crate::yaml::tree::{self, Ids, Node, Value};

/// The fields that describe one drill, so that a file which extends it does not get them.
const NOT_INHERITED: [&str; 2] = ["name", "known_failure"];

/// An error with its place.
type Located = (Place, InheritanceError);

/// The files of a scenario as one tree.
pub(crate) struct Merged {
    /// Has a `name`, and neither `extends` nor `environments`. After an error, it has the parts that could be read.
    pub root: Node,
    pub sources: Sources,
    /// The names of the scenario's environments.
    pub environments: Vec<String>,
    pub errors: Vec<Diagnostic>,
}

/// Reads and merges the files of a scenario. Applies neither the configuration file nor the overrides.
pub(crate) fn read(input: &Input, ids: &mut Ids) -> Merged {
    let layers::Layers { layers, mut sources, mut errors } = layers::read(input, ids);
    let trees: Vec<Node> = layers.iter().map(|layer| layer.root.clone()).collect();
    let has_name = trees[0].field("name").is_some();
    let environments = environments::names(&trees);
    if errors.is_empty() {
        let invalid = environments::validate(&trees, input.environment);
        errors.extend(invalid.iter().map(|error| diagnose(&sources, error)));
    }
    let root = combine(trees, &layers, input, ids);
    sources.forget_unused_secrets(&root);
    if errors.is_empty() && (layers.len() > 1 || input.environment.is_some() || !has_name) {
        // Without that text, the copy of the scenario's own file is the best that a run can keep.
        if let Some(text) = merged_text(&sources, &layers, input) {
            sources.set_merged(text);
        }
    }
    Merged { root, sources, environments, errors }
}

/// The path in the field `extends` of a text, also if other parts of the text are invalid.
pub fn extended_file(text: &str) -> Option<String> {
    let root = tree::read_fields(text, 0, &["extends"], &mut Ids::default());
    root.field("extends")?.text().map(String::from)
}

fn diagnose(sources: &Sources, (place, error): &Located) -> Diagnostic {
    sources.diagnose(*place, error.to_string(), error.help())
}

/// Merges the trees of the layers, which begin with the scenario's own.
fn combine(mut trees: Vec<Node>, layers: &[Layer], input: &Input, ids: &mut Ids) -> Node {
    let changes = input.environment.map(|name| environments::changes(&trees, name));
    for (distance, tree) in trees.iter_mut().enumerate() {
        tree.remove_fields(&["extends", "environments"]);
        if distance > 0 {
            tree.remove_fields(&NOT_INHERITED);
        }
    }
    // An error about the whole scenario, such as a missing field, belongs to its own file.
    let place = trees[0].place;
    let mut root = trees.remove(trees.len() - 1);
    for tree in trees.into_iter().rev().chain(changes.into_iter().flatten()) {
        merge::merge(&mut root, tree);
    }
    root.place = place;
    paths::relocate(&mut root, &|lookup, path, place| {
        let layer = layers.iter().find(|layer| layer.source == place.source)?;
        layer.relocate(lookup, path, input)
    });
    if root.field("name").is_none() {
        let stem = Path::new(input.file).file_stem().unwrap_or_default().to_string_lossy();
        let value = Value::Scalar { text: name::from_file_stem(&stem), plain: true };
        root.insert_field(0, "name", Node { id: ids.next(), place, bytes: 0..0, value });
    }
    root
}

/// The merged scenario as YAML. It is made from the redacted texts, so it cannot contain a secret. The chosen
/// environment stays in it without changes, so that a run of this text can still name it.
fn merged_text(sources: &Sources, layers: &[Layer], input: &Input) -> Option<String> {
    let mut ids = Ids::default();
    let mut trees = vec![];
    for layer in layers {
        trees.push(tree::read(sources.text_of(layer.source)?, layer.source, &mut ids).ok()?);
    }
    let mut root = combine(trees, layers, input, &mut ids);
    if let Some(name) = input.environment {
        let empty = Node { value: Value::Map(vec![]), ..root.clone() };
        let mut environments = empty.clone();
        environments.insert_field(0, name, empty);
        root.insert_field(root.entries().len(), "environments", environments);
    }
    Some(rewrite::block_yaml(&root))
}
