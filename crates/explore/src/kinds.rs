//! The kinds of faults that a search tries: the rows of its matrix.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::SettingError;
use crate::topology::{Role, Subject};
use firedrill_record::history::FaultKind;
use firedrill_scenario::fault::{self, At, Spec};
use firedrill_scenario::{Diagnostic, Scenario, flow_yaml, name_hint};

/// The fields that select nodes.
const SELECTORS: [&str; 9] =
    ["to", "nodes", "isolate", "halves", "majorities-ring", "zone", "zones", "between", "bridge"];

/// False for the faults that destroy data, take several steps, or have no selection of nodes.
fn is_explorable(kind: FaultKind) -> bool {
    use FaultKind::*;
    !kind.is_restore()
        && !matches!(kind, Deploy | Scale | RolloutRestart | RollingRestart | Surge | Switchover)
}

/// A fault without its nodes.
#[derive(Debug, Clone)]
pub(crate) struct Kind {
    pub label: String,
    /// Kinds of a lower rank come first.
    pub rank: u8,
    pub name: String,
    parameters: Value,
    /// The field that gets the nodes.
    selector: &'static str,
}

impl Kind {
    fn new(rank: u8, name: &str, parameters: Value) -> Kind {
        let selector = match FaultKind::of(name) {
            FaultKind::Partition => "isolate",
            FaultKind::Dependency => "to",
            FaultKind::DatacenterLoss | FaultKind::DatacenterPartition => "zone",
            _ => "nodes",
        };
        let mut label = name.to_string();
        label.extend(parameters.get(name).map(|value| format!(" {}", flow_yaml(value))));
        let others =
            parameters.as_object().into_iter().flatten().filter(|(field, _)| *field != name);
        label.extend(others.map(|(field, value)| format!(", {field} {}", flow_yaml(value))));
        Kind { label, rank, name: name.into(), parameters, selector }
    }

    /// Whether a running system gets it only on request. It may leave wrong data behind, or take all memory.
    pub fn is_risky(&self) -> bool {
        let kind = FaultKind::of(&self.name);
        matches!(kind, FaultKind::Corrupt | FaultKind::ClockSkew | FaultKind::MemoryStress)
    }

    /// The fault as a scenario has it. `None`: this kind does not apply to such nodes.
    pub fn on(&self, subject: &Subject) -> Option<Value> {
        let Subject { selection, role, .. } = subject;
        let suits_groups = ["kill", "crash", "stop", "restart", "partition", "power-loss"]
            .contains(&self.label.as_str());
        Some(self.with(match (self.selector, role) {
            ("halves", Role::Leader { follower }) => json!([selection, follower.as_ref()?]),
            ("majorities-ring", Role::Group) => selection.clone(),
            ("to", Role::Dependency) => selection.clone(),
            (_, Role::Dependency) => return None,
            ("zone", Role::Zone) => selection["zone"].clone(),
            ("nodes" | "isolate", _) if *role != Role::Group || suits_groups => selection.clone(),
            _ => return None,
        }))
    }

    fn with(&self, selection: Value) -> Value {
        let mut parameters = self.parameters.clone();
        parameters[self.selector] = selection;
        json!({ &self.name: parameters })
    }
}

/// Isolated and killed nodes come first, because most known failures need no more than that (Alquraan and others, OSDI
/// 2018). Faults after which a sender cannot know the outcome follow, and then those that only slow a node down.
fn defaults() -> Vec<Kind> {
    let plain = |rank, name| Kind::new(rank, name, json!({}));
    let partition = |rank, label: &str, selector, parameters| Kind {
        label: format!("partition, {label}"),
        selector,
        ..Kind::new(rank, "partition", parameters)
    };
    vec![
        plain(0, "kill"),
        plain(0, "partition"),
        Kind { label: "kill, silent".into(), ..Kind::new(1, "kill", json!({"silent": true})) },
        plain(1, "pause"),
        plain(1, "reset"),
        plain(1, "crash"),
        Kind::new(1, "dependency", json!({"latency": "5s"})),
        Kind {
            label: "dependency, reset".into(),
            ..Kind::new(1, "dependency", json!({"reset": true}))
        },
        partition(1, "outgoing", "isolate", json!({"direction": "to", "clients": true})),
        partition(2, "incoming", "isolate", json!({"direction": "from"})),
        partition(2, "one link", "halves", json!({})),
        partition(2, "ring", "majorities-ring", json!({})),
        plain(2, "stop"),
        plain(2, "evict"),
        Kind::new(2, "latency", json!({"latency": "100ms"})),
        Kind::new(2, "loss", json!({"loss": "5%"})),
        Kind::new(2, "clock-skew", json!({"offset": "-10m"})),
        plain(3, "reject"),
        Kind::new(3, "bandwidth", json!({"rate": "2mbit"})),
        Kind::new(3, "duplicate", json!({"duplicate": "10%"})),
        Kind::new(3, "corrupt", json!({"corrupt": "5%"})),
        Kind::new(3, "reorder", json!({"reorder": "20%", "latency": "50ms"})),
        Kind::new(3, "dns", json!({"answer": "error"})),
        Kind::new(3, "cpu-stress", json!({"workers": 1})),
        Kind::new(3, "cpu-limit", json!({"cpus": 0.2})),
        Kind::new(3, "memory-stress", json!({"size": "64MiB"})),
        Kind::new(3, "io-throttle", json!({"write": "1MiB/s"})),
    ]
}

/// The kinds that a scenario allows.
pub(crate) fn of(scenario: &Scenario) -> Result<Vec<Kind>, Box<Diagnostic>> {
    let Some(listed) = &scenario.explore.faults else {
        // Nothing restarts a local process, so `crash` is the same as `kill`.
        let is_local = !scenario.target.abilities().may_restart_crashes();
        return Ok(defaults()
            .into_iter()
            .filter(|kind| !(is_local && kind.name == "crash"))
            .filter(|kind| kind.name != "dependency" || !scenario.dependencies.is_empty())
            .collect());
    };
    let names: Vec<String> = fault::catalogue().into_iter().map(|entry| entry.name).collect();
    let mut kinds: Vec<Kind> = vec![];
    for At { value, place } in &listed.value {
        let mut new = parse(value, &names).map_err(|error| {
            let help = match &error {
                SettingError::UnknownFault(name) => name_hint(name, &names),
                _ => None,
            };
            scenario.sources.diagnose(*place, error.to_string(), help)
        })?;
        new.retain(|kind| kinds.iter().all(|other| other.label != kind.label));
        kinds.append(&mut new);
    }
    Ok(kinds)
}

fn parse(entry: &Value, names: &[String]) -> Result<Vec<Kind>, SettingError> {
    let only_field = entry
        .as_object()
        .filter(|fields| fields.len() == 1)
        .and_then(|fields| fields.iter().next());
    let (name, parameters) = match (entry, only_field) {
        (Value::String(name), _) | (_, Some((name, Value::Null))) => (name, None),
        (_, Some((name, parameters @ Value::Object(_)))) => (name, Some(parameters)),
        _ => return Err(SettingError::NotAFault),
    };
    let name = name.to_lowercase();
    if !names.contains(&name) {
        return Err(SettingError::UnknownFault(name));
    } else if !is_explorable(FaultKind::of(&name)) {
        return Err(SettingError::NotExplorable(name));
    }
    if name == "datacenter-loss" && parameters.is_none() {
        // `kill` also works without agents.
        return Ok(vec![
            Kind::new(1, &name, json!({"how": "dark"})),
            Kind::new(1, &name, json!({"how": "kill"})),
        ]);
    }
    // A listed `kill` stays the plain one, which needs no agent.
    let is_meant = |kind: &Kind| kind.name == name && kind.parameters.get("silent").is_none();
    let known: Vec<Kind> = defaults().into_iter().filter(is_meant).collect();
    if parameters.is_none() && !known.is_empty() {
        return Ok(known);
    }
    let kind = Kind::new(
        known.first().map_or(1, |kind| kind.rank),
        &name,
        parameters.cloned().unwrap_or(json!({})),
    );
    if let Some(field) = SELECTORS.iter().find(|field| kind.parameters.get(field).is_some()) {
        return Err(SettingError::SelectsNodes(field.to_string()));
    }
    Spec::deserialize(kind.with("one".into())).map_err(|e| SettingError::Parameters(name, e))?;
    Ok(vec![kind])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use firedrill_scenario::FAULT_FORMS;

    use super::*;

    #[test]
    fn game_day_improvises_the_kinds_that_a_search_tries() {
        let tried: BTreeSet<String> = defaults().into_iter().map(|kind| kind.name).collect();
        let usual = FAULT_FORMS.iter().filter(|form| form.is_usual());
        assert_eq!(tried, usual.map(|form| form.name.to_string()).collect());
    }
}
