//! Follows `extends` from a scenario to its last base, and parses each file.
//!
//! Invariant: no text of a file that is not a scenario reaches the sources, so no error can quote it.

use std::path::{Component, Path, PathBuf};

use super::{Located, diagnose};
use crate::error::InheritanceError;
use crate::source::diagnostic::{Diagnostic, FIRST_BASE, Sources};
use crate::source::input::Input;
use crate::source::paths::Lookup;
use crate::source::redact::{self, Redactions};
use crate::yaml::lines::lines;
use crate::yaml::lookalikes;
use crate::yaml::tree::{self, Ids, NODES_MAX, Node, SOURCE_BYTES_MAX, SyntaxError};

/// The most files of one scenario.
const FILES_MAX: usize = 32;
/// The fields that are still read after a syntax error, so that the scenario's receivers learn of it.
const OUTLINE_FIELDS: [&str; 6] = ["extends", "environments", "name", "target", "labels", "notify"];
/// A file with one of these top-level fields is meant to be a scenario.
const TYPICAL_FIELDS: [&str; 6] = ["extends", "target", "workload", "faults", "checks", "guards"];

/// One file of a scenario.
pub struct Layer {
    /// Its index among the sources.
    pub source: u32,
    /// Its tree. After a syntax error, only the valid ones of [`OUTLINE_FIELDS`].
    pub root: Node,
    /// Its path, as errors show it.
    name: String,
    /// Its folder, relative to that of the scenario.
    folder: PathBuf,
    text: String,
    syntax_error: Option<SyntaxError>,
}

/// The files of a scenario.
pub struct Layers {
    /// The scenario's own file, then its base, then the base of that. Never empty.
    pub layers: Vec<Layer>,
    pub sources: Sources,
    pub errors: Vec<Diagnostic>,
}

/// Reads the files up to the first error in an `extends`.
pub fn read(input: &Input, ids: &mut Ids) -> Layers {
    let mut layers = vec![Layer::parse(0, input.file, PathBuf::new(), input.text.into(), ids)];
    let broken_link = loop {
        match read_next_base(&layers, input, ids) {
            Ok(Some(base)) => layers.push(base),
            Ok(None) => break None,
            Err(error) => break Some(error),
        }
    };
    // The search remembers each secret. So the second one also finds its copies in the other files.
    for base in &layers[1..] {
        base.find_secrets();
    }
    let mut sources = Sources::new(input.file, input.text, layers[0].find_secrets());
    for base in &layers[1..] {
        sources.push_base(&base.name, &base.text, base.find_secrets());
    }
    let mut errors = vec![];
    for layer in &layers {
        if let Some(error) = &layer.syntax_error {
            let help = lookalikes::describe_near(&layer.text, error.place.line);
            errors.push(sources.diagnose(error.place, error.kind.to_string(), help));
        }
    }
    errors.extend(broken_link.iter().map(|error| diagnose(&sources, error)));
    Layers { layers, sources, errors }
}

/// Reads the file that the last layer extends, if there is one.
fn read_next_base(
    layers: &[Layer],
    input: &Input,
    ids: &mut Ids,
) -> Result<Option<Layer>, Located> {
    let last = &layers[layers.len() - 1];
    let Some(extends) = last.root.field("extends").filter(|node| !node.is_null()) else {
        return Ok(None);
    };
    let place = extends.place;
    let Some(written) = extends.text() else {
        return Err((place, InheritanceError::NotAPath(extends.describe())));
    };
    if Path::new(written).is_absolute() {
        return Err((place, InheritanceError::AbsolutePath(written.into())));
    }
    let path = simplify(Path::new(""), &Path::new(&last.name).with_file_name(written), input);
    let name = path.display().to_string();
    check_circle(layers, &path, input).map_err(|error| (place, error))?;
    let text = input
        .files
        .read(&path, SOURCE_BYTES_MAX)
        .map_err(|reason| (place, InheritanceError::Unreadable { file: name.clone(), reason }))?;
    let source = FIRST_BASE + layers.len() as u32 - 1;
    let folder = last.folder.join(written).with_file_name("");
    let base = Layer::parse(source, &name, folder, text, ids);
    if !base.is_scenario() {
        return Err((place, InheritanceError::NotAScenario(name)));
    }
    check_size(layers, &base).map_err(|error| (place, error))?;
    Ok(Some(base))
}

fn check_circle(layers: &[Layer], next: &Path, input: &Input) -> Result<(), InheritanceError> {
    let Some(real_path) = input.files.real_path(next) else { return Ok(()) };
    let mut known = layers.iter().filter_map(|layer| input.files.real_path(layer.name.as_ref()));
    if !known.any(|path| path == real_path) {
        return Ok(());
    }
    let mut names: Vec<String> = layers.iter().map(|layer| layer.name.clone()).collect();
    names.push(next.display().to_string());
    Err(InheritanceError::Circle(names))
}

/// The limits of one file also hold for all files together.
fn check_size(layers: &[Layer], base: &Layer) -> Result<(), InheritanceError> {
    let all = || layers.iter().chain([base]);
    let sizes = [
        (all().count(), FILES_MAX, "files"),
        (all().map(|layer| layer.text.len()).sum(), SOURCE_BYTES_MAX, "bytes"),
        (all().map(|layer| layer.root.count()).sum(), NODES_MAX, "values"),
    ];
    match sizes.into_iter().find(|(size, max, _)| size > max) {
        Some((_, max, unit)) => {
            Err(InheritanceError::TooLarge { file: base.name.clone(), max, unit })
        }
        None => Ok(()),
    }
}

impl Layer {
    fn parse(source: u32, name: &str, folder: PathBuf, text: String, ids: &mut Ids) -> Layer {
        let (root, syntax_error) = match tree::read(&text, source, ids) {
            Ok(root) => (root, None),
            Err(error) => (tree::read_fields(&text, source, &OUTLINE_FIELDS, ids), Some(error)),
        };
        Layer { source, root, name: name.into(), folder, text, syntax_error }
    }

    fn find_secrets(&self) -> Redactions {
        let in_tree = redact::find(&self.root, &self.text, "", false);
        if self.syntax_error.is_some() { redact::guess(&self.text) } else { in_tree }
    }

    /// Whether it has a field that is typical of scenarios, or only fields of scenarios.
    fn is_scenario(&self) -> bool {
        if self.syntax_error.is_some() {
            let mut keys = lines(&self.text).filter_map(|line| Some(line.split_once(':')?.0));
            return keys.any(|key| TYPICAL_FIELDS.contains(&key));
        }
        let keys: Vec<&str> = self.root.entries().iter().map(|entry| entry.key.as_str()).collect();
        if keys.iter().any(|key| TYPICAL_FIELDS.contains(key)) {
            return true;
        }
        let known = crate::field_names();
        !keys.is_empty() && keys.iter().all(|key| known.iter().any(|name| name == key))
    }

    /// Converts a path in this file into one that has the same meaning in the scenario's own file. `None`: it has that
    /// meaning already.
    pub fn relocate(&self, lookup: Lookup, path: &str, input: &Input) -> Option<String> {
        if self.folder.as_os_str().is_empty() || Path::new(path).is_absolute() {
            return None;
        }
        let is_here = input.files.real_path(Path::new(path)).is_some();
        let next_to_file = Path::new(&self.name).with_file_name(path);
        let is_next_to_file = input.files.real_path(&next_to_file).is_some();
        let starts_at_file = match lookup {
            Lookup::ScenarioOnly => true,
            Lookup::ScenarioFirst => is_next_to_file || !is_here,
            Lookup::CurrentFirst => is_next_to_file && !is_here,
        };
        if !starts_at_file {
            return None;
        }
        let scenario_folder = Path::new(input.file).parent()?;
        Some(simplify(scenario_folder, &self.folder.join(path), input).display().to_string())
    }
}

/// Removes `.` and `folder/..` from a path that begins at `start`, unless a symbolic link gives them a meaning.
fn simplify(start: &Path, path: &Path, input: &Input) -> PathBuf {
    let mut simple = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if simple.file_name().is_some() => _ = simple.pop(),
            part => simple.push(part),
        }
    }
    let files = input.files;
    let is_same = files.real_path(&start.join(&simple)) == files.real_path(&start.join(path));
    if is_same { simple } else { path.into() }
}
