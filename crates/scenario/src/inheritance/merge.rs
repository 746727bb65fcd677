//! The rules by which the values of a file or an environment change the inherited ones.

use crate::yaml::tree::{Entry, Node, Value};

/// The fields of a site that say what it is. A site has one of them.
const SITE_KINDS: [&str; 3] = ["kubernetes", "docker", "external"];

/// Applies the fields of `own` to the tree of a scenario.
pub fn merge(inherited: &mut Node, own: Node) {
    merge_at(&[], inherited, own);
}

/// `path`: the keys that lead to both values, in lower case.
fn merge_at(path: &[&str], inherited: &mut Node, mut own: Node) {
    // A key without a value, such as a section with only comments, changes nothing.
    if own.is_null() {
        return;
    }
    if is_choice(path)
        && let (Some(old), Some(new)) = (inherited.variant(), own.variant())
    {
        if !old.eq_ignore_ascii_case(new) {
            *inherited = own;
            return;
        }
        match &mut own.value {
            // The name of a kind may have any letter case.
            Value::Map(entries) => entries[0].key = old.into(),
            _ => return,
        }
    }
    let are_secrets = inherited.is_secret_reference()
        && own.is_secret_reference()
        && path.last() != Some(&"rate");
    if are_secrets || is_request(path) {
        *inherited = own;
        return;
    }
    if let ["target", "sites", _] = path
        && let Some(kind) = SITE_KINDS.into_iter().find(|kind| has_value(&own, kind))
    {
        let others: Vec<&str> = SITE_KINDS.into_iter().filter(|other| *other != kind).collect();
        inherited.remove_fields(&others);
    }
    match (path, &mut inherited.value, own.value) {
        (_, Value::Map(old), Value::Map(new)) => merge_fields(path, old, new),
        (["checks"], Value::List(old), Value::List(new)) => merge_checks(old, new),
        (["guards" | "preflight"], Value::List(old), Value::List(new)) => old.extend(new),
        (_, _, value) => *inherited = Node { value, ..own },
    }
}

fn merge_fields(path: &[&str], inherited: &mut Vec<Entry>, own: Vec<Entry>) {
    for entry in own {
        if entry.value.is_written_null() {
            inherited.retain(|old| old.key != entry.key);
            continue;
        }
        let key = entry.key.to_lowercase();
        let path = [path, &[&key]].concat();
        if let Some(old) = inherited.iter_mut().find(|old| old.key == entry.key) {
            merge_at(&path, &mut old.value, entry.value);
            continue;
        }
        inherited.push(entry);
    }
}

/// An entry `KIND: null` stays in the list, because it also removes a default check.
fn merge_checks(inherited: &mut Vec<Node>, own: Vec<Node>) {
    inherited.retain(|old| !own.iter().any(|new| replaces(new, old)));
    inherited.extend(own);
}

/// Whether a check replaces an inherited one: that has its kind, and its `name` and `group` if it has any.
fn replaces(new: &Node, old: &Node) -> bool {
    let is_same_kind =
        new.variant().zip(old.variant()).is_some_and(|(a, b)| a.eq_ignore_ascii_case(b));
    is_same_kind
        && ["name", "group"].into_iter().all(|field| {
            parameter(new, field).is_none_or(|value| parameter(old, field) == Some(value))
        })
}

fn parameter<'a>(check: &'a Node, name: &str) -> Option<&'a str> {
    let parameters = check.entries().first()?.value.entries();
    parameters.iter().find(|entry| entry.key.eq_ignore_ascii_case(name))?.value.text()
}

/// Takes the entries `KIND: null` out of a scenario's checks, and returns their kinds.
pub fn take_removals(root: &mut Node) -> Vec<String> {
    let Some(Node { value: Value::List(checks), .. }) = root.field_mut("checks") else {
        return vec![];
    };
    let removals = checks.extract_if(.., |check| is_removal(check));
    removals.filter_map(|check| check.variant().map(str::to_lowercase)).collect()
}

/// Whether an entry of `checks` is `KIND: null`. One with an unknown kind is not, so that decoding reports it.
fn is_removal(check: &Node) -> bool {
    let [Entry { key, value, .. }] = check.entries() else { return false };
    value.is_written_null()
        && crate::checks().iter().any(|kind| kind.name.eq_ignore_ascii_case(key))
}

/// Whether the value chooses one of several kinds by its only key, or by a bare name.
fn is_choice(path: &[&str]) -> bool {
    matches!(path, ["target"] | ["workload", "client"] | ["groups", _, "client"])
}

/// Whether the value is one request. Its method, body and expected answer belong together.
fn is_request(path: &[&str]) -> bool {
    let in_client = match path {
        ["groups", _, "leader"] => return true,
        ["workload", "client", rest @ ..] | ["groups", _, "client", rest @ ..] => rest,
        _ => return false,
    };
    matches!(
        in_client,
        ["http" | "websocket", "publish" | "subscribe" | "history" | "login" | "ping"]
            | ["http" | "websocket", "operations", _]
    )
}

fn has_value(node: &Node, key: &str) -> bool {
    node.field(key).is_some_and(|value| !value.is_written_null())
}
