//! Reads the name and the receivers of a scenario that may be invalid, so that its refusal can be reported.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::fault::{At, Place};
use crate::sections::notify::NotifySpec;
use crate::source::diagnostic::{ConfigFile, Sources};
use crate::source::overrides;
use crate::source::redact;
use crate::values::bounds;
use crate::yaml::decode::Decoder;
use crate::yaml::lines::lines;
use crate::yaml::tree::{self, Entry, Ids, Node, Value};

/// The valid parts of a scenario that notifications and metrics need.
#[derive(Debug)]
pub struct Outline {
    /// The scenario's name. `None`: it has no valid one.
    pub name: Option<String>,
    /// `local`, `docker` or `kubernetes`. `None`: unknown.
    pub target: Option<String>,
    /// The user's labels.
    pub labels: BTreeMap<String, String>,
    /// The valid receivers of the scenario and the configuration file.
    pub notify: Vec<At<NotifySpec>>,
    /// The source texts.
    pub sources: Sources,
}

impl Outline {
    /// Reads the same input as [`crate::Scenario::configured`], and ignores all errors.
    pub fn read(source: &str, config: Option<&ConfigFile>, set: &[(String, String)]) -> Outline {
        let mut ids = Ids::default();
        let mut root = sections(source, 0, &["name", "target", "labels", "notify"], &mut ids);
        let mut sources = Sources::new("", source, redact::find(&root, source, "", false));
        if let Some(config) = config.and_then(|config| config.parse(&mut ids)) {
            config.join_receivers(&mut root, &mut sources, &mut ids);
        }
        for (path, value) in set {
            let _ = overrides::apply(&mut root, path, value, &mut sources, &mut ids);
        }
        let mut notify: Vec<At<NotifySpec>> = match field(&root, "notify").map(|node| &node.value) {
            Some(Value::List(items)) => {
                items.iter().filter_map(|item| At::deserialize(Decoder(item)).ok()).collect()
            }
            _ => vec![],
        };
        for receiver in &mut notify {
            let folder = sources.config_folder(receiver.place);
            if let Some((folder, tls)) = folder.zip(receiver.value.tls()) {
                tls.paths().for_each(|path| *path = folder.join(&*path));
            }
        }
        let is_kind = |kind: &&str| field(&root, "target").and_then(|t| field(t, kind)).is_some();
        let labels = field(&root, "labels").map(|node| BTreeMap::deserialize(Decoder(node)));
        Outline {
            name: field(&root, "name").and_then(|node| bounds::name(Decoder(node)).ok()),
            target: ["local", "docker", "kubernetes"].into_iter().find(is_kind).map(String::from),
            labels: labels.and_then(Result::ok).unwrap_or_default(),
            notify,
            sources,
        }
    }
}

fn field<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    let Value::Map(entries) = &node.value else { return None };
    entries.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
}

/// Returns a mapping with the entries of a text that have these keys. After a syntax error, parses each by itself.
pub(crate) fn sections(text: &str, source: u32, keys: &[&str], ids: &mut Ids) -> Node {
    let mut parse = |text: &str| match tree::read(text, source, ids) {
        Ok(Node { value: Value::Map(entries), .. }) => Some(entries),
        _ => None,
    };
    let mut entries: Vec<Entry> = parse(text).unwrap_or_else(|| {
        keys.iter().filter_map(|key| parse(&only_section(text, key))).flatten().collect()
    });
    entries.retain(|entry| keys.contains(&entry.key.as_str()));
    Node { id: ids.next(), place: Place::default(), bytes: 0..0, value: Value::Map(entries) }
}

/// Replaces all but the top-level entry `key` with spaces, so that its positions stay the same.
fn only_section(text: &str, key: &str) -> String {
    let mut is_within = false;
    let blank = |line: &str| {
        if line.starts_with(char::is_alphabetic) {
            is_within = line.strip_prefix(key).is_some_and(|rest| rest.starts_with(':'));
        }
        let content = lines(line).next().unwrap_or_default();
        if is_within {
            line.to_string()
        } else {
            " ".repeat(content.len()) + &line[content.len()..]
        }
    };
    text.split_inclusive('\n').map(blank).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name: nightly\ntarget: {docker: {compos: c.yaml}}\nfaults: FAULTS\nnotify:\n\
                        - slak: {url: 'http://a'}\n- webhook: {url: 'http://b'}\nlabels: {team: im}\n";

    fn receivers(outline: &Outline) -> Vec<&'static str> {
        outline.notify.iter().map(|receiver| receiver.name()).collect()
    }

    #[test]
    fn valid_parts_survive_errors_in_others() {
        let text = "probes: [{nam: 'x\nnotify: [{pushgateway: {url: 'http://c'}}]\n".into();
        let config = ConfigFile { name: "firedrill.yaml".into(), text };
        for faults in ["7", "[{at: 1s"] {
            let outline = Outline::read(&TEXT.replace("FAULTS", faults), Some(&config), &[]);
            assert_eq!(receivers(&outline), ["webhook", "pushgateway"], "{faults}");
            assert_eq!(outline.name.as_deref(), Some("nightly"));
            assert_eq!(outline.target.as_deref(), Some("docker"));
            assert_eq!(outline.labels["team"], "im");
        }
        let outline = Outline::read("", Some(&config), &[]);
        assert_eq!((receivers(&outline), outline.name), (vec!["pushgateway"], None));
    }

    #[test]
    fn override_removes_the_receivers() {
        let outline = Outline::read(TEXT, None, &[("notify".into(), "[]".into())]);
        assert!(outline.notify.is_empty());
    }
}
