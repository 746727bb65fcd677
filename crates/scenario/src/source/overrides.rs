//! Applies overrides (`--set path=value`). They replace values in the YAML tree before it is decoded. The same rules
//! therefore apply to them, and errors point to the override.

use crate::error::OverrideError;
use crate::error::place::Place;
use crate::source::diagnostic::{Diagnostic, Sources};
use crate::source::redact::{self, Redactions};
use crate::yaml::tree::{self, Entry, Id, Ids, Node, Value};
use firedrill_core::secret::is_secret;

/// The file name of overrides in error messages.
const NAME: &str = "--set";

/// Replaces or adds the value at `path`: keys and list indices (from 0), separated by dots. `+` appends to a list.
pub fn apply(
    root: &mut Node,
    path: &str,
    value: &str,
    sources: &mut Sources,
    ids: &mut Ids,
) -> Result<(), Diagnostic> {
    let source = sources.next();
    let read = match value.trim() {
        // A document must not be empty, but a value may be.
        "null" => tree::read("[null]", source, ids).map(|list| match list.value {
            Value::List(mut items) => items.remove(0),
            _ => list,
        }),
        _ => tree::read(value, source, ids),
    };
    let mut redactions = match &read {
        Ok(node) => redact::find(node, value, path, true),
        // An invalid value may consist of parts of a secret, so all of it is hidden.
        Err(_) if is_secret(path) && !value.is_empty() => {
            Redactions { spans: std::iter::once(0..value.len()).collect(), ..Redactions::default() }
        }
        Err(_) => redact::guess(value),
    };
    let value_start = path.len() + 1;
    for span in &mut redactions.spans {
        *span = span.start + value_start..span.end + value_start;
    }
    for secret in redactions.clear_text.iter_mut().chain(&mut redactions.arguments) {
        if secret.place.line == 1 {
            secret.place.column += path.chars().count() as u32 + 1;
        }
    }
    sources.push(NAME, &format!("{path}={value}"), redactions);
    let offset = path.chars().count() as u32 + 1;
    let start = Place { source, line: 1, column: 1, width: offset.max(2) - 1 };
    let diagnose = |(place, error): (Place, OverrideError)| {
        sources.diagnose(place, error.to_string(), error.help())
    };
    let new = match read {
        Ok(mut node) => {
            shift(&mut node, offset);
            node
        }
        Err(_) if value.trim().is_empty() => {
            return Err(diagnose((start, OverrideError::MissingValue { path: path.into() })));
        }
        Err(mut error) => {
            error.place.column += offset;
            return Err(sources.diagnose(error.place, error.kind.to_string(), None));
        }
    };
    let mut column = 1;
    let mut steps = vec![];
    for key in path.split('.') {
        let width = key.chars().count() as u32;
        steps.push((key, Place { source, line: 1, column, width: width.max(1) }));
        column += width + 1;
    }
    replace(root, &steps, new, ids.next()).map_err(diagnose)
}

fn replace(
    node: &mut Node,
    steps: &[(&str, Place)],
    new: Node,
    next_id: Id,
) -> Result<(), (Place, OverrideError)> {
    let Some(((key, place), rest)) = steps.split_first() else {
        *node = new;
        return Ok(());
    };
    if key.is_empty() {
        return Err((*place, OverrideError::EmptyKey));
    }
    if node.is_null() {
        node.value = Value::Map(vec![]);
    }
    let parent = node.describe();
    match &mut node.value {
        Value::Map(entries) => {
            if let Some(entry) = entries.iter_mut().find(|entry| entry.key == *key) {
                return replace(&mut entry.value, rest, new, next_id);
            }
            // The name of a check or a fault is the only key of its mapping, in any letter case.
            if let ([entry], [_, ..]) = (&mut entries[..], rest)
                && entry.key.eq_ignore_ascii_case(key)
            {
                return replace(&mut entry.value, rest, new, next_id);
            }
            // Add missing names without validation: decoding reports unknown ones, with a suggestion.
            let value = match rest {
                [] => new,
                _ => {
                    let empty = Value::Map(vec![]);
                    let mut inner = Node { id: next_id, place: *place, bytes: 0..0, value: empty };
                    replace(&mut inner, rest, new, next_id + NESTED)?;
                    inner
                }
            };
            entries.push(Entry { key: key.to_string(), place: *place, value });
            Ok(())
        }
        Value::List(items) if *key == "+" && rest.is_empty() => {
            items.push(new);
            Ok(())
        }
        Value::List(items) => {
            let length = items.len();
            let item = key.parse::<usize>().ok().and_then(|index| items.get_mut(index));
            match item {
                Some(item) => replace(item, rest, new, next_id),
                None => {
                    Err((*place, OverrideError::IndexOutOfRange { index: key.to_string(), length }))
                }
            }
        }
        Value::Scalar { .. } => {
            Err((*place, OverrideError::NotAMapping { key: key.to_string(), parent }))
        }
    }
}

/// Offset for the IDs of the mappings that an override adds around its value, so that they do not collide with
/// others.
const NESTED: Id = 1 << 24;

fn shift(node: &mut Node, offset: u32) {
    if node.place.line == 1 {
        node.place.column += offset;
    }
    match &mut node.value {
        Value::Scalar { .. } => {}
        Value::List(items) => items.iter_mut().for_each(|item| shift(item, offset)),
        Value::Map(entries) => entries.iter_mut().for_each(|entry| {
            if entry.place.line == 1 {
                entry.place.column += offset;
            }
            shift(&mut entry.value, offset);
        }),
    }
}
