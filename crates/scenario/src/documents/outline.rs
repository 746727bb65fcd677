//! Reads the name, the labels and the receivers of a scenario that may be invalid, so that it can be selected, and its
//! refusal can be reported.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::fault::At;
use crate::inheritance::{self, Merged};
use crate::sections::notify::NotifySpec;
use crate::source::diagnostic::Sources;
use crate::source::input::Input;
use crate::source::overrides;
use crate::values::bounds;
use crate::yaml::decode::Decoder;
use crate::yaml::tree::{Ids, Node, Value};

/// The valid parts of a scenario that selections, notifications and metrics need.
#[derive(Debug)]
pub struct Outline {
    /// The scenario's name. `None`: it has no valid one.
    pub name: Option<String>,
    /// False if the name is only that of the file.
    pub has_written_name: bool,
    /// `local`, `docker` or `kubernetes`. `None`: unknown.
    pub target: Option<String>,
    /// Whether it has `faults` or `tests`, its own or inherited ones.
    pub is_drill: bool,
    /// Whether its target is Kubernetes, and has no `agent_image`.
    pub lacks_agent_image: bool,
    /// The user's labels.
    pub labels: BTreeMap<String, String>,
    /// The names of its environments.
    pub environments: Vec<String>,
    /// Whether its files could be merged, and its labels are valid. If not, labels and environments may be missing.
    pub is_complete: bool,
    /// The valid receivers of the scenario and the configuration file.
    pub notify: Vec<At<NotifySpec>>,
    /// The source texts.
    pub sources: Sources,
}

impl Outline {
    /// Reads the same input as [`crate::Scenario::read`], and ignores all errors.
    pub fn read(input: &Input) -> Outline {
        let mut ids = Ids::default();
        let Merged { mut root, mut sources, environments, errors } =
            inheritance::read(input, &mut ids);
        if !matches!(root.value, Value::Map(_)) {
            root.value = Value::Map(vec![]);
        }
        if let Some(config) = input.config.and_then(|config| config.parse(&mut ids)) {
            config.join_receivers(&mut root, &mut sources, &mut ids);
        }
        for (path, value) in input.overrides {
            let _ = overrides::apply(&mut root, path, value, &mut sources, &mut ids);
        }
        let mut notify: Vec<At<NotifySpec>> = match root.field("notify").map(|node| &node.value) {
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
        let is_kind = |kind: &&str| root.field("target").and_then(|t| t.field(kind)).is_some();
        let labels = root.field("labels").map(|node| BTreeMap::deserialize(Decoder(node)));
        let is_set = |node: &Node| match &node.value {
            Value::List(items) => !items.is_empty(),
            _ => !node.is_null(),
        };
        let pods = root.field("target").and_then(|target| target.field("kubernetes"));
        Outline {
            is_drill: ["faults", "tests"].iter().any(|name| root.field(name).is_some_and(is_set)),
            lacks_agent_image: pods
                .is_some_and(|pods| !pods.field("agent_image").is_some_and(is_set)),
            name: root.field("name").and_then(|node| bounds::name(Decoder(node)).ok()),
            has_written_name: root.field("name").is_some_and(|node| !node.bytes.is_empty()),
            environments,
            is_complete: errors.is_empty() && !matches!(labels, Some(Err(_))),
            target: ["local", "docker", "kubernetes"].into_iter().find(is_kind).map(String::from),
            labels: labels.and_then(Result::ok).unwrap_or_default(),
            notify,
            sources,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigFile;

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
            let text = TEXT.replace("FAULTS", faults);
            let outline =
                Outline::read(&Input { config: Some(&config), ..Input::new("s.yaml", &text) });
            assert_eq!(receivers(&outline), ["webhook", "pushgateway"], "{faults}");
            assert_eq!(outline.name.as_deref(), Some("nightly"));
            assert_eq!(outline.target.as_deref(), Some("docker"));
            assert_eq!(outline.labels["team"], "im");
        }
        let outline = Outline::read(&Input { config: Some(&config), ..Input::new("s.yaml", "") });
        assert_eq!((receivers(&outline), outline.name), (vec!["pushgateway"], Some("s".into())));
    }

    #[test]
    fn override_removes_the_receivers() {
        let overrides = &[("notify".into(), "[]".into())];
        let outline = Outline::read(&Input { overrides, ..Input::new("s.yaml", TEXT) });
        assert!(outline.notify.is_empty());
    }
}
