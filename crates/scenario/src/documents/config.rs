//! The configuration file, with probes and receivers for many scenarios.
//!
//! Its entries join the scenario's tree before that is decoded. So they follow the same rules, `--set` can replace
//! them, and errors point to the configuration file.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::RuleError;
use crate::fault::{At, Place};
use crate::sections::calendar::{Blackout, Calendar, Window};
use crate::sections::notify::NotifySpec;
use crate::sections::probes::ProbeSpec;
use crate::sections::steering::Preflight;
use crate::source::diagnostic::{CONFIG, ConfigFile, Diagnostic, Sources};
use crate::source::recover;
use crate::source::redact::{self, Redactions};
use crate::values::tls::TlsOptions;
use crate::yaml::lines::lines;
use crate::yaml::lookalikes;
use crate::yaml::tree::{self, Entry, Ids, Node, SyntaxError, Value};
use crate::{ClientSpec, LeaderQuery, Scenario};

/// Probes, receivers and rules for many scenarios.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Figures and conditions to sample during each drill. A probe of the scenario replaces the one with its name.
    #[serde(default)]
    pub probes: Vec<At<ProbeSpec>>,
    /// Receivers of notifications about each drill, in addition to those of the scenario.
    #[serde(default)]
    pub notify: Vec<At<NotifySpec>>,
    /// Probes and webhooks that must allow each drill, in addition to those of the scenario.
    #[serde(default)]
    pub preflight: Vec<At<Preflight>>,
    /// The times at which drills may run. Default: always.
    #[serde(default)]
    pub windows: Vec<Window>,
    /// The times at which no drill may run.
    #[serde(default)]
    pub blackouts: Vec<Blackout>,
}

/// A configuration file with its tree.
pub(crate) struct Parsed {
    file: ConfigFile,
    redactions: Redactions,
    root: Result<Node, SyntaxError>,
}

impl ConfigFile {
    /// Parses the file. `None`: it has only comments.
    pub(crate) fn parse(&self, ids: &mut Ids) -> Option<Parsed> {
        if self.is_blank() {
            return None;
        }
        let root = tree::read(&self.text, CONFIG, ids);
        let redactions = match &root {
            Ok(root) => redact::find(root, &self.text, "", false),
            Err(_) => redact::guess(&self.text),
        };
        Some(Parsed { file: self.clone(), redactions, root })
    }

    /// Whether the file is a scenario, and not a configuration.
    pub fn is_scenario(&self) -> bool {
        self.has("name") && self.has("target")
    }

    /// Whether it is a configuration that can refuse drills, or is meant to.
    pub fn has_rules(&self) -> bool {
        let keys = ["windows", "window", "blackouts", "blackout", "preflight", "preflights"];
        !self.is_scenario() && keys.iter().any(|key| self.has(key))
    }

    /// The position and the message of its first error, if it is not valid YAML.
    pub fn syntax_error(&self) -> Option<(Place, String)> {
        if self.is_blank() {
            return None;
        }
        let error = self.tree().err()?;
        Some((error.place, error.kind.to_string()))
    }

    /// Fails if `windows` or a part of it is empty: that looks like "never", but decodes as "always". Parsing accepts
    /// it, because recorded runs have such copies. `sources` are those of a scenario with this configuration.
    pub fn check_windows(&self, sources: &Sources) -> Result<(), Diagnostic> {
        let empty = self.entry("windows").and_then(|entry| find_empty(&entry.value, entry.place));
        let error = RuleError::EmptyWindow;
        empty.map_or(Ok(()), |place| Err(sources.diagnose(place, error.to_string(), error.help())))
    }

    fn is_blank(&self) -> bool {
        let is_blank = |line: &str| line.is_empty() || line.starts_with('#') || line == "---";
        lines(&self.text).all(|line| is_blank(line.trim()))
    }

    fn tree(&self) -> Result<Node, SyntaxError> {
        tree::read(&self.text, CONFIG, &mut Ids::default())
    }

    fn entry(&self, key: &str) -> Option<Entry> {
        let Value::Map(entries) = self.tree().ok()?.value else { return None };
        entries.into_iter().find(|entry| entry.key.eq_ignore_ascii_case(key))
    }

    fn has(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }
}

/// The position of the first null, empty list or empty mapping in a node that is at `place`.
fn find_empty(node: &Node, place: Place) -> Option<Place> {
    match &node.value {
        Value::Scalar { .. } => node.is_null().then_some(place),
        Value::List(items) if !items.is_empty() => {
            items.iter().find_map(|item| find_empty(item, item.place))
        }
        Value::Map(entries) if !entries.is_empty() => {
            entries.iter().find_map(|entry| find_empty(&entry.value, entry.place))
        }
        _ => Some(place),
    }
}

impl Parsed {
    /// Like [`Parsed::join`], but ignores errors: adds the receivers if they can be parsed.
    pub(crate) fn join_receivers(self, scenario: &mut Node, sources: &mut Sources, ids: &mut Ids) {
        let Parsed { file, redactions, .. } = self;
        sources.push_config(&file.name, &file.text, redactions);
        merge(scenario, tree::read_fields(&file.text, CONFIG, &["notify"], ids));
    }

    /// Adds the entries to the tree of a scenario, and the text to its sources. Returns the rest.
    pub(crate) fn join(
        self,
        scenario: &mut Node,
        sources: &mut Sources,
    ) -> Result<Calendar, Vec<Diagnostic>> {
        let Parsed { file, redactions, root } = self;
        sources.push_config(&file.name, &file.text, redactions);
        let mut root = root.map_err(|error| {
            let help = lookalikes::describe_near(&file.text, error.place.line);
            vec![sources.diagnose(error.place, error.kind.to_string(), help)]
        })?;
        let Config { windows, blackouts, probes, preflight, .. } =
            recover::decode(root.clone(), sources)?;
        let is_asked = |name: &str| {
            probes.iter().any(|probe| *probe.name == name)
                && preflight
                    .iter()
                    .flat_map(|question| &question.probe)
                    .any(|probe| probe.value == name)
        };
        if let Some(probe) =
            own_probes(scenario).iter().find(|probe| name(probe).is_some_and(is_asked))
        {
            let error = RuleError::ReplacesPreflightProbe(file.name);
            return Err(vec![sources.diagnose(probe.place, error.to_string(), error.help())]);
        }
        if let Value::Map(entries) = &mut root.value {
            entries.retain(|entry| {
                !["windows", "blackouts"].iter().any(|key| entry.key.eq_ignore_ascii_case(key))
            });
        }
        merge(scenario, root);
        Ok(Calendar { windows, blackouts })
    }
}

fn merge(scenario: &mut Node, config: Node) {
    let (Value::Map(entries), Value::Map(configured)) = (&mut scenario.value, config.value) else {
        return;
    };
    for addition in configured {
        let Some(existing) = entries.iter_mut().find(|entry| entry.key == addition.key) else {
            entries.push(addition);
            continue;
        };
        if existing.value.is_null() {
            existing.value = addition.value;
            continue;
        }
        // If this is not a list, decoding reports it.
        let (Value::List(items), Value::List(additions)) =
            (&mut existing.value.value, addition.value.value)
        else {
            continue;
        };
        let names: Vec<String> = items.iter().filter_map(name).map(String::from).collect();
        let is_new = |item: &Node| name(item).is_none_or(|name| names.iter().all(|n| n != name));
        items.extend(additions.into_iter().filter(is_new));
    }
}

fn own_probes(scenario: &Node) -> &[Node] {
    let Value::Map(entries) = &scenario.value else { return &[] };
    match entries.iter().find(|entry| entry.key == "probes").map(|entry| &entry.value.value) {
        Some(Value::List(probes)) => probes,
        _ => &[],
    }
}

/// The name of a probe. Receivers have none.
fn name(item: &Node) -> Option<&str> {
    let Value::Map(entries) = &item.value else { return None };
    match &entries.iter().find(|entry| entry.key == "name")?.value.value {
        Value::Scalar { text, .. } => Some(text),
        _ => None,
    }
}

/// Makes the paths of certificates in the configuration file independent of the current folder.
pub(crate) fn rebase(scenario: &mut Scenario) {
    let Scenario { sources, probes, notify, preflight, .. } = scenario;
    let probe_tls = probes.iter_mut().map(|probe| (probe.place, probe.value.tls()));
    let receiver_tls = notify.iter_mut().map(|receiver| (receiver.place, receiver.value.tls()));
    let preflight_tls = preflight.iter_mut().map(|question| (question.place, question.value.tls()));
    for (place, tls) in probe_tls.chain(receiver_tls).chain(preflight_tls) {
        if let Some((folder, tls)) = sources.config_folder(place).zip(tls) {
            tls.paths().for_each(|path| *path = folder.join(&*path));
        }
    }
}

impl Scenario {
    /// The TLS options of the client, the probes and the receivers, to change them.
    pub fn tls_options(&mut self) -> impl Iterator<Item = &mut TlsOptions> {
        let mut clients: Vec<_> =
            self.workload.as_mut().map(|w| &mut w.client.value).into_iter().collect();
        let mut leaders = vec![];
        for group in self.groups.values_mut() {
            clients.extend(group.value.client.as_mut().map(|client| &mut client.value));
            if let Some(LeaderQuery::Http(request)) =
                group.value.leader.as_mut().map(|l| &mut l.value)
            {
                leaders.extend(request.tls.as_mut());
            }
        }
        let client = clients.into_iter().filter_map(ClientSpec::tls_mut);
        let probes = self.probes.iter_mut().filter_map(|probe| probe.value.tls());
        let receivers = self.notify.iter_mut().filter_map(|receiver| receiver.value.tls());
        let preflight = self.preflight.iter_mut().filter_map(|question| question.value.tls());
        client.chain(leaders).chain(probes).chain(receivers).chain(preflight)
    }
}
