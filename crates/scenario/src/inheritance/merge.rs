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
    for mut entry in own {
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
        if let (["checks"], Value::List(checks)) = (&path[..], &mut entry.value.value) {
            checks.retain(|check| !is_removal(check));
        }
        inherited.push(entry);
    }
}

/// Each check replaces the inherited ones of its kind.
fn merge_checks(inherited: &mut Vec<Node>, own: Vec<Node>) {
    for kind in own.iter().filter_map(Node::variant) {
        inherited.retain(|old| !old.variant().is_some_and(|old| old.eq_ignore_ascii_case(kind)));
    }
    inherited.extend(own.into_iter().filter(|check| !is_removal(check)));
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
