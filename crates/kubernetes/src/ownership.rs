//! Marks objects whose settings firedrill changes, so that any process can later restore the original settings. A
//! label finds the object, and an annotation records the changes. Pure.
//!
//! Invariant: a patch reverts only changes that the same run recorded. Changes by others stay.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::objects::{Node, Taint as Own};
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::{Taint, TaintEffect};

/// The annotation that records the changes.
const HELD: &str = "firedrill.held";
/// The API's maximum length of a label value.
const LABEL_MAX: usize = 63;

/// The changes of an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Mark {
    /// The run that made them.
    pub run: String,
    /// The machine was cordoned.
    #[serde(default, skip_serializing_if = "is_false")]
    pub closed: bool,
    /// Taints that were added to the machine.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub taints: BTreeSet<Taint>,
    /// The change of a controller's replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<Replicas>,
}

/// A controller's number of replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Replicas {
    /// The original number.
    pub before: i32,
    /// The number that firedrill set.
    pub now: i32,
}

fn is_false(closed: &bool) -> bool {
    !closed
}

/// The requested settings of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Asked {
    /// Whether it is cordoned.
    pub closed: bool,
    /// Taints to add.
    pub taints: BTreeSet<Taint>,
}

impl Asked {
    /// Describes a machine with these settings.
    pub fn words(&self) -> String {
        let closed = self.closed.then(|| "cordoned".to_string());
        let taints = self.taints.iter().map(|taint| format!("tainted with {taint}"));
        let all: Vec<String> = closed.into_iter().chain(taints).collect();
        if all.is_empty() { "in the cluster".into() } else { all.join(", ") }
    }
}

/// Whether firedrill changed the machine and has not restored it.
pub(super) fn is_marked(node: &Node) -> bool {
    node.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(HELD))
}

impl Mark {
    fn is_empty(&self) -> bool {
        !self.closed && self.taints.is_empty() && self.replicas.is_none()
    }

    /// The run that changed an object with these annotations, if any.
    pub fn whose(annotations: &BTreeMap<String, String>) -> Result<Option<String>, String> {
        let Some(text) = annotations.get(HELD) else { return Ok(None) };
        Ok(Some(Mark::read(text)?.run))
    }

    fn read(text: &str) -> Result<Mark, String> {
        serde_json::from_str(text).map_err(|e| format!("its annotation {HELD} cannot be read: {e}"))
    }

    /// The recorded changes of an object. Fails if another run changed it, because only that run may revert its
    /// changes.
    pub fn of(annotations: Option<&BTreeMap<String, String>>, run: &str) -> Result<Mark, String> {
        let none = Mark { run: run.to_string(), ..Mark::default() };
        let Some(text) = annotations.and_then(|all| all.get(HELD)) else { return Ok(none) };
        let mark = Mark::read(text)?;
        match mark.run == run || mark.is_empty() {
            true => Ok(Mark { run: run.to_string(), ..mark }),
            false => {
                let other = &mark.run;
                Err(format!(
                    "run {other} changed it, and has not given it back: if that drill is over, \
                     `firedrill heal {other}` does where its folder is, and anywhere \
                     `firedrill heal --cluster-of SCENARIO`"
                ))
            }
        }
    }

    /// A patch of the object's metadata that sets the label and the annotation.
    fn metadata(&self, resource_version: Option<&str>) -> Value {
        let (label, held) = match self.is_empty() {
            true => (Value::Null, Value::Null),
            false => {
                let held = serde_json::to_string(self).unwrap_or_default();
                (Value::from(label_value(&self.run)), Value::from(held))
            }
        };
        json!({
            // The patch fails if the object was changed in the meantime. The caller then retries with the new object.
            "resourceVersion": resource_version,
            "labels": {RUN_LABEL: label},
            "annotations": {HELD: held},
        })
    }
}

/// Shortens a run's id to the length of a label value. Keeps its end, which is unique.
fn label_value(run: &str) -> &str {
    let from =
        (run.len().saturating_sub(LABEL_MAX)..run.len()).find(|at| run.is_char_boundary(*at));
    run[from.unwrap_or(0)..].trim_start_matches(|c: char| !c.is_ascii_alphanumeric())
}

/// A patch that gives a machine the requested settings, or `None` if it has them.
pub(super) fn of_machine(node: &Node, run: &str, asked: &Asked) -> Result<Option<Value>, String> {
    let before = Mark::of(node.metadata.annotations.as_ref(), run)?;
    let spec = node.spec.clone().unwrap_or_default();
    let was_closed = spec.unschedulable.unwrap_or_default();
    let mut mark = before.clone();
    let closed = match (asked.closed, before.closed) {
        // If a user has uncordoned the machine since then, it stays open.
        (true, true) => was_closed,
        (true, false) => {
            mark.closed = !was_closed;
            true
        }
        (false, true) => {
            mark.closed = false;
            false
        }
        (false, false) => was_closed,
    };
    let mut taints: Vec<Own> = spec.taints.clone().unwrap_or_default();
    let gone: Vec<&Taint> = before.taints.difference(&asked.taints).collect();
    taints.retain(|own| !gone.iter().any(|taint| is(own, taint)));
    mark.taints.retain(|taint| asked.taints.contains(taint));
    for taint in &asked.taints {
        match taints.iter().find(|own| is_of_kind(own, taint)) {
            None if before.taints.contains(taint) => {} // a user has removed it
            None => {
                taints.push(own(taint));
                mark.taints.insert(taint.clone());
            }
            Some(own) if is(own, taint) => {}
            Some(own) => {
                let other = own.value.as_deref().unwrap_or_default();
                return Err(format!(
                    "it has taint {}={other}:{} already, of another value",
                    own.key, own.effect
                ));
            }
        }
    }
    let same = closed == was_closed && taints == spec.taints.unwrap_or_default();
    if same && mark == before {
        return Ok(None);
    }
    Ok(Some(json!({
        "metadata": mark.metadata(node.metadata.resource_version.as_deref()),
        "spec": {
            "unschedulable": if closed { Value::from(true) } else { Value::Null },
            "taints": if taints.is_empty() { Value::Null } else { json!(taints) },
        },
    })))
}

/// Whether key and effect are the same. A machine can only have one such taint.
fn is_of_kind(own: &Own, taint: &Taint) -> bool {
    own.key == taint.key && own.effect == effect(taint)
}

fn is(own: &Own, taint: &Taint) -> bool {
    is_of_kind(own, taint) && own.value.as_deref().unwrap_or_default() == taint.value
}

fn own(taint: &Taint) -> Own {
    let value = Some(taint.value.clone()).filter(|value| !value.is_empty());
    Own { key: taint.key.clone(), value, effect: effect(taint).into(), time_added: None }
}

fn effect(taint: &Taint) -> &'static str {
    match taint.effect {
        TaintEffect::PreferNoSchedule => "PreferNoSchedule",
        TaintEffect::NoSchedule => "NoSchedule",
        TaintEffect::NoExecute => "NoExecute",
    }
}

/// Describes the first setting of a machine that is not as requested.
pub(super) fn differs(node: &Node, asked: &Asked) -> Option<String> {
    let spec = node.spec.clone().unwrap_or_default();
    if asked.closed && spec.unschedulable != Some(true) {
        return Some("is not cordoned".into());
    }
    let taints = spec.taints.unwrap_or_default();
    let missing = asked.taints.iter().find(|taint| !taints.iter().any(|own| is(own, taint)))?;
    Some(format!("has no taint {missing}"))
}

/// Describes the first requested setting that a machine had before this run.
pub(super) fn had_before(node: &Node, run: &str, asked: &Asked) -> Option<String> {
    let mark = Mark::of(node.metadata.annotations.as_ref(), run).ok()?;
    if asked.closed && !mark.closed {
        return Some("was already cordoned, so the fault has no effect".into());
    }
    let own = asked.taints.difference(&mark.taints).next()?;
    Some(format!("already had taint {own}, so the fault has no effect"))
}

/// A patch that sets a controller's number of replicas; `asked: None` restores the original one. Returns `None` if no
/// change is necessary, and an error if the original number is the requested one.
pub(super) fn of_controller(
    metadata: &ObjectMeta,
    replicas: i32,
    run: &str,
    asked: Option<i32>,
) -> Result<Option<Value>, String> {
    let owner = metadata.annotations.as_ref().map(Mark::whose).transpose()?.flatten();
    if asked.is_none() && owner.is_some_and(|owner| owner != run) {
        return Ok(None); // the change belongs to another run, which has to revert it
    }
    let before = Mark::of(metadata.annotations.as_ref(), run)?;
    let (mark, wanted) = match (asked, before.replicas) {
        // Someone else has scaled the controller since then. Keep that number.
        (Some(asked), Some(held)) if asked == held.now && replicas != held.now => return Ok(None),
        (Some(asked), None) if asked == replicas => {
            return Err(format!("it already has {asked} replicas, so the fault has no effect"));
        }
        (Some(asked), held) => {
            let held = Replicas { before: held.map_or(replicas, |held| held.before), now: asked };
            (Mark { replicas: Some(held), ..before.clone() }, asked)
        }
        (None, Some(held)) => {
            let wanted = if replicas == held.now { held.before } else { replicas };
            (Mark { replicas: None, ..before.clone() }, wanted)
        }
        (None, None) => return Ok(None),
    };
    if mark == before && wanted == replicas {
        return Ok(None);
    }
    Ok(Some(json!({
        "metadata": mark.metadata(metadata.resource_version.as_deref()),
        "spec": {"replicas": wanted},
    })))
}

#[cfg(test)]
mod tests {
    use super::super::fake::merge;
    use super::*;

    const RUN: &str = "drill-20261126-120000-abcd";

    /// Applies a patch as the API server does, as far as these tests need it.
    fn patched(mut node: Value, patch: &Value) -> Node {
        merge(&mut node, patch);
        serde_json::from_value(node).unwrap()
    }

    fn node(spec: Value) -> Node {
        let metadata = json!({"name": "n1", "resourceVersion": "7", "labels": {"a": "b"}});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    fn asked(closed: bool, taints: &[&str]) -> Asked {
        let taint = |value: &&str| Taint {
            key: "k".into(),
            value: value.to_string(),
            effect: TaintEffect::NoSchedule,
        };
        Asked { closed, taints: taints.iter().map(taint).collect() }
    }

    fn after(node: &Node, run: &str, asked: &Asked) -> Node {
        match of_machine(node, run, asked).unwrap() {
            Some(patch) => patched(serde_json::to_value(node).unwrap(), &patch),
            None => node.clone(),
        }
    }

    #[test]
    fn restores_a_machine_exactly() {
        let others = json!([{"key": "theirs", "effect": "NoExecute"}]);
        for spec in [json!({}), json!({"taints": others}), json!({"unschedulable": true})] {
            let own = node(spec);
            let held = after(&own, RUN, &asked(true, &["v"]));
            assert_eq!(differs(&held, &asked(true, &["v"])), None);
            assert_eq!(held.metadata.labels.as_ref().unwrap()[RUN_LABEL], RUN);
            assert_eq!(of_machine(&held, RUN, &asked(true, &["v"])).unwrap(), None, "idempotent");
            // Removes first the taint, then everything.
            let less = after(&held, RUN, &asked(true, &[]));
            assert_eq!(differs(&less, &asked(true, &[])), None);
            assert!(differs(&less, &asked(true, &["v"])).unwrap().contains("k=v:NoSchedule"));
            for held in [less, held] {
                let back = after(&held, RUN, &Asked::default());
                let same = Node { metadata: own.metadata.clone(), ..back.clone() };
                assert_eq!(same, own);
                assert_eq!(back.metadata.labels, own.metadata.labels);
                assert_eq!(back.metadata.annotations.unwrap_or_default(), BTreeMap::new());
            }
        }
    }

    #[test]
    fn finds_settings_that_a_machine_had_before() {
        let taint = json!({"key": "k", "value": "v", "effect": "NoSchedule"});
        for (spec, before) in [
            (json!({}), None),
            (json!({"unschedulable": true}), Some("was already cordoned")),
            (json!({"taints": [taint]}), Some("already had taint k=v:NoSchedule")),
        ] {
            let held = after(&node(spec), RUN, &asked(true, &["v"]));
            let found = had_before(&held, RUN, &asked(true, &["v"]));
            assert_eq!(found.as_deref().and_then(|found| found.split(", so").next()), before);
        }
    }

    #[test]
    fn keeps_taints_of_others() {
        let held = after(&node(json!({})), RUN, &asked(true, &["v"]));
        let mut more = held.clone();
        let spec = more.spec.as_mut().unwrap();
        spec.taints.as_mut().unwrap().push(Own {
            key: "theirs".into(),
            effect: "NoSchedule".into(),
            ..Own::default()
        });
        let back = after(&more, RUN, &Asked::default());
        let taints = back.spec.unwrap().taints.unwrap();
        assert_eq!(taints.iter().map(|t| t.key.as_str()).collect::<Vec<_>>(), ["theirs"]);
    }

    #[test]
    fn refuses_a_machine_of_another_run() {
        let held = after(&node(json!({})), "other-run", &asked(true, &[]));
        let why = of_machine(&held, RUN, &asked(true, &[])).unwrap_err();
        for way in ["firedrill heal other-run", "firedrill heal --cluster-of"] {
            assert!(why.contains(way), "{why}");
        }
        let own = node(json!({"taints": [{"key": "k", "value": "w", "effect": "NoSchedule"}]}));
        let why = of_machine(&own, RUN, &asked(false, &["v"])).unwrap_err();
        assert!(why.contains("k=w:NoSchedule"), "{why}");
    }

    #[test]
    fn restores_replicas_unless_scaled_by_others() {
        let mut set = node(json!({"replicas": 3}));
        let metadata = set.metadata.clone();
        let patch = of_controller(&metadata, 3, RUN, Some(1)).unwrap().unwrap();
        assert_eq!(patch["spec"]["replicas"], 1);
        set = patched(serde_json::to_value(&set).unwrap(), &patch);
        assert_eq!(of_controller(&set.metadata, 1, RUN, Some(1)).unwrap(), None, "idempotent");
        // While several nodes are healed one by one, the others still request the same number.
        assert_eq!(of_controller(&set.metadata, 5, RUN, Some(1)).unwrap(), None);
        let lower = of_controller(&set.metadata, 1, RUN, Some(0)).unwrap().unwrap();
        let held: Mark =
            serde_json::from_str(lower["metadata"]["annotations"][HELD].as_str().unwrap()).unwrap();
        assert_eq!(held.replicas, Some(Replicas { before: 3, now: 0 }));
        for (now, back) in [(1, 3), (5, 5)] {
            let patch = of_controller(&set.metadata, now, RUN, None).unwrap().unwrap();
            assert_eq!(patch["spec"]["replicas"], back);
            assert_eq!(patch["metadata"]["annotations"][HELD], Value::Null);
        }
        assert_eq!(of_controller(&metadata, 3, RUN, None).unwrap(), None);
        // Another run is refused, and has nothing to restore.
        assert!(of_controller(&set.metadata, 1, "other", Some(2)).is_err());
        assert_eq!(of_controller(&set.metadata, 1, "other", None), Ok(None));
        assert!(of_controller(&metadata, 3, RUN, Some(3)).unwrap_err().contains("already has 3"));
    }

    #[test]
    fn long_run_id_keeps_its_end_in_the_label() {
        let long = format!("{}-20261126-120000-abcd", "x".repeat(80));
        let value = label_value(&long);
        assert!(value.len() <= LABEL_MAX && value.ends_with("-abcd"), "{value}");
        assert_eq!(label_value(RUN), RUN);
    }
}
