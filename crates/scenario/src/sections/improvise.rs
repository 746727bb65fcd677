//! The field `improvise`: the kinds of faults that people may make up during a drill.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::fault::{At, Spec};
use crate::source::rewrite::flow_yaml;
use crate::{FaultRequest, Scenario, Target};

/// Which faults people may make up.
#[derive(Debug, Clone, Default, PartialEq)]
pub enum Improvise {
    /// None.
    #[default]
    Nothing,
    /// Those that a search tries by default.
    Usual,
    /// Those with these names.
    Listed(Vec<At<String>>),
}

/// A kind of fault that can be improvised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FaultForm {
    /// Its name in the catalogue.
    pub name: &'static str,
    /// The field that selects its nodes, its zone or its dependency.
    pub selector: &'static str,
    /// Example values of its other fields, as YAML without the braces.
    pub parameters: &'static str,
    usual: Usual,
}

/// Where `improvise: true` allows a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Usual {
    Everywhere,
    /// It may leave wrong data behind, or take all memory.
    OnOwnSystems,
    Nowhere,
}

const fn form(name: &'static str, parameters: &'static str, usual: Usual) -> FaultForm {
    FaultForm { name, selector: "nodes", parameters, usual }
}

/// All but the faults that run commands, destroy data, or take several steps.
pub const FAULT_FORMS: &[FaultForm] = &[
    form("kill", "", Usual::Everywhere),
    form("crash", "", Usual::Everywhere),
    form("stop", "", Usual::Everywhere),
    form("pause", "", Usual::Everywhere),
    form("restart", "", Usual::Nowhere),
    FaultForm { selector: "isolate", ..form("partition", "", Usual::Everywhere) },
    form("latency", "latency: 100ms", Usual::Everywhere),
    form("bandwidth", "rate: 2mbit", Usual::Everywhere),
    form("loss", "loss: 5%", Usual::Everywhere),
    form("duplicate", "duplicate: 10%", Usual::Everywhere),
    form("corrupt", "corrupt: 5%", Usual::OnOwnSystems),
    form("reorder", "reorder: 20%, latency: 50ms", Usual::Everywhere),
    form("reset", "", Usual::Everywhere),
    form("reject", "", Usual::Everywhere),
    form("dns", "answer: error", Usual::Everywhere),
    FaultForm { selector: "to", ..form("dependency", "latency: 5s", Usual::Everywhere) },
    form("cpu-stress", "workers: 1", Usual::Everywhere),
    form("memory-stress", "size: 64MiB", Usual::OnOwnSystems),
    form("cpu-limit", "cpus: 0.2", Usual::Everywhere),
    form("memory-limit", "limit: 128MiB", Usual::Nowhere),
    form("process-limit", "processes: 100", Usual::Nowhere),
    form("io-throttle", "write: 1MiB/s", Usual::Everywhere),
    form("disk-full", "path: /data", Usual::Nowhere),
    form("disk-stall", "latency: 2s", Usual::Nowhere),
    form("clock-skew", "offset: -10m", Usual::OnOwnSystems),
    FaultForm { selector: "zone", ..form("datacenter-loss", "", Usual::Nowhere) },
    FaultForm { selector: "zone", ..form("datacenter-partition", "", Usual::Nowhere) },
    form("evict", "", Usual::Everywhere),
    form("cordon", "", Usual::Nowhere),
    form("drain", "", Usual::Nowhere),
    form("taint", "key: maintenance, effect: NoExecute", Usual::Nowhere),
];

/// The usual faults of pods that need no agent.
const WITHOUT_AGENT: [&str; 4] = ["kill", "stop", "evict", "cpu-limit"];

impl FaultForm {
    /// Whether `improvise: true` allows it on some system.
    pub fn is_usual(&self) -> bool {
        self.usual != Usual::Nowhere
    }

    /// The fault as a scenario has it, for values that are YAML.
    pub fn text(&self, selection: &str, parameters: &str) -> String {
        let separator = if parameters.is_empty() { "" } else { ", " };
        format!("{{{}: {{{}: {selection}{separator}{parameters}}}}}", self.name, self.selector)
    }
}

impl Scenario {
    /// Whether people may ask for faults that are not in the plan.
    pub fn takes_requests(&self) -> bool {
        !self.on_demand.is_empty() || self.improvise != Improvise::Nothing
    }

    /// Whether people can start its nodes by hand, as `repair: team` expects.
    pub fn can_be_repaired(&self) -> bool {
        matches!(self.target.value, Target::Docker(_))
    }

    /// The kinds of faults that `improvise` names, each with an example. The target may still lack some of them.
    pub(crate) fn improvised_examples(&self) -> Vec<(&'static FaultForm, At<Spec>)> {
        let forms = FAULT_FORMS.iter().filter(|form| match &self.improvise {
            Improvise::Nothing => false,
            Improvise::Usual => self.is_usual(form),
            Improvise::Listed(names) => names.iter().any(|name| name.value == form.name),
        });
        forms.filter_map(|form| Some((form, self.example(form)?))).collect()
    }

    fn is_usual(&self, form: &FaultForm) -> bool {
        let abilities = self.target.abilities();
        let lacks_agent =
            self.target.platforms().iter().any(
                |target| matches!(target, Target::Kubernetes(pods) if pods.agent_image.is_none()),
            );
        match (form.name, form.usual) {
            (name, _) if lacks_agent && !WITHOUT_AGENT.contains(&name) => false,
            // Nothing restarts a local process, so it is the same as `kill`.
            ("crash", _) => abilities.may_restart_crashes(),
            ("evict", _) => abilities.has_orchestrator,
            (_, Usual::OnOwnSystems) => self.target.is_created(),
            (_, usual) => usual == Usual::Everywhere,
        }
    }

    /// `None`: it needs a dependency, and the scenario has none.
    fn example(&self, form: &FaultForm) -> Option<At<Spec>> {
        let selection = match form.selector {
            "to" => flow_yaml(&self.dependencies.keys().next()?.as_str().into()),
            _ => "one".into(),
        };
        let request = FaultRequest::parse(&form.text(&selection, form.parameters)).ok()?;
        Some(At::without_place(request.inject?.value))
    }
}

impl<'de> Deserialize<'de> for Improvise {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Improvise, D::Error> {
        deserializer.deserialize_any(ImproviseVisitor)
    }
}

struct ImproviseVisitor;

impl<'de> Visitor<'de> for ImproviseVisitor {
    type Value = Improvise;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("true, or a list of the names of faults")
    }
    fn visit_bool<E: Error>(self, is_allowed: bool) -> Result<Improvise, E> {
        Ok(if is_allowed { Improvise::Usual } else { Improvise::Nothing })
    }
    fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<Improvise, A::Error> {
        let names: Vec<At<String>> = Vec::deserialize(SeqAccessDeserializer::new(names))?;
        Ok(if names.is_empty() { Improvise::Nothing } else { Improvise::Listed(names) })
    }
}

impl JsonSchema for Improvise {
    fn schema_name() -> Cow<'static, str> {
        "Improvise".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names: Vec<&str> = FAULT_FORMS.iter().map(|form| form.name).collect();
        json_schema!({"anyOf": [{"type": "boolean"}, {"type": "array", "items": {"enum": names}}]})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed(target: &str, improvise: &str) -> Result<Vec<&'static str>, String> {
        let text = format!(
            "target: {target}\nworkload: {{client: store, rate: 9/s, model: set}}\nchecks: [set]\n\
             improvise: {improvise}"
        );
        let scenario = Scenario::parse("s.yaml", &text, &[]).map_err(|all| all[0].render())?;
        Ok(scenario.improvised_examples().iter().map(|(form, _)| form.name).collect())
    }

    #[test]
    fn each_example_is_a_valid_fault() {
        for form in FAULT_FORMS {
            let request = FaultRequest::parse(&form.text("one", form.parameters));
            assert_eq!(request.unwrap().inject.unwrap().name(), form.name);
        }
    }

    #[test]
    fn running_system_gets_no_risky_fault_unless_it_is_listed() {
        let running = "{docker: {containers: [db], ports: {client: 1}}}";
        let usual = allowed(running, "true").unwrap();
        assert!(usual.contains(&"crash") && !usual.contains(&"clock-skew"), "{usual:?}");
        assert_eq!(allowed(running, "[clock-skew, kill]").unwrap(), ["kill", "clock-skew"]);
        let pods = "{kubernetes: {selector: app=db, ports: {client: 1}}}";
        assert_eq!(allowed(pods, "true").unwrap(), ["kill", "stop", "cpu-limit", "evict"]);
    }

    #[test]
    fn commands_and_faults_that_destroy_data_are_refused() {
        for name in ["command", "disaster", "damage", "power-loss", "kil"] {
            let error = allowed("{local: {}}", &format!("[{name}]")).unwrap_err();
            assert!(error.contains(&format!("`{name}` cannot be improvised")), "{error}");
        }
    }
}
