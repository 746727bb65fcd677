//! Marks objects whose settings firedrill changes, so that any process can later restore the original settings. A
//! label finds the object, and an annotation records the changes. Pure.
//!
//! Invariant: a patch reverts only changes that the same run recorded. Changes by others stay.
//!
//! Others can change these objects too. So each patch fails if the object has changed since it was read, and records
//! the previous value. The run's name is then enough to restore the object, and a drill does not change one that
//! another run has marked.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::MarkError;
use crate::objects::MARK_ANNOTATION;
use crate::objects::{Node, Taint as ApiTaint};
use firedrill_agent::control::RUN_LABEL;
use firedrill_core::condition::{Taint, TaintEffect};

/// The API's maximum length of a label value.
const LABEL_MAX: usize = 63;

/// The changes of an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mark {
    /// The run that made them.
    pub run: String,
    /// The Kubernetes node was cordoned.
    #[serde(default, skip_serializing_if = "is_false")]
    pub closed: bool,
    /// Taints that were added to the Kubernetes node.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub taints: BTreeSet<Taint>,
    /// The change of a controller's replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<Replicas>,
    /// The change of a controller's template.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployed: Option<Deployed>,
}

/// A controller's template during a deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Deployed {
    /// The revision from before it.
    pub revision: i64,
    /// A hash of the template that firedrill set.
    pub template: String,
}

/// A controller's number of replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Replicas {
    /// The original number.
    pub before: i32,
    /// The number that firedrill set.
    pub now: i32,
}

fn is_false(closed: &bool) -> bool {
    !closed
}

/// The requested settings of a Kubernetes node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MachineSettings {
    /// Whether it is cordoned.
    pub closed: bool,
    /// Taints to add.
    pub taints: BTreeSet<Taint>,
}

impl MachineSettings {
    /// Describes a Kubernetes node with these settings.
    pub fn describe(&self) -> String {
        let closed = self.closed.then(|| "cordoned".to_string());
        let taints = self.taints.iter().map(|taint| format!("tainted with {taint}"));
        let all: Vec<String> = closed.into_iter().chain(taints).collect();
        if all.is_empty() { "in the cluster".into() } else { all.join(", ") }
    }
}

/// Whether firedrill changed the Kubernetes node and has not restored it.
pub(crate) fn is_marked(node: &Node) -> bool {
    node.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(MARK_ANNOTATION))
}

impl Mark {
    fn is_empty(&self) -> bool {
        !self.closed && self.taints.is_empty() && self.replicas.is_none() && self.deployed.is_none()
    }

    /// The run that changed an object with these annotations, if any.
    pub fn owner(annotations: &BTreeMap<String, String>) -> Result<Option<String>, MarkError> {
        let Some(text) = annotations.get(MARK_ANNOTATION) else { return Ok(None) };
        Ok(Some(Mark::read(text)?.run))
    }

    fn read(text: &str) -> Result<Mark, MarkError> {
        serde_json::from_str(text).map_err(|e| MarkError::Unreadable { message: e.to_string() })
    }

    /// The recorded changes of an object. Fails if another run changed it, because only that run may revert its
    /// changes.
    pub fn from_annotations(
        annotations: Option<&BTreeMap<String, String>>,
        run: &str,
    ) -> Result<Mark, MarkError> {
        let none = Mark { run: run.to_string(), ..Mark::default() };
        let Some(text) = annotations.and_then(|all| all.get(MARK_ANNOTATION)) else {
            return Ok(none);
        };
        let mark = Mark::read(text)?;
        if mark.run == run || mark.is_empty() {
            Ok(Mark { run: run.to_string(), ..mark })
        } else {
            Err(MarkError::OtherRun { run: mark.run })
        }
    }

    /// A patch of the object's metadata that sets the label and the annotation.
    pub fn metadata(&self, resource_version: Option<&str>) -> Value {
        let (label, recorded) = if self.is_empty() {
            (Value::Null, Value::Null)
        } else {
            let recorded = serde_json::to_string(self).unwrap_or_default();
            (Value::from(label_value(&self.run)), Value::from(recorded))
        };
        json!({
            // The patch fails if the object was changed in the meantime. The caller then retries with the new object.
            "resourceVersion": resource_version,
            "labels": {RUN_LABEL: label},
            "annotations": {MARK_ANNOTATION: recorded},
        })
    }
}

/// A patch that removes this run's mark, and leaves the settings as they are. `None`: the object has no such mark.
pub(crate) fn unmark_patch(metadata: &ObjectMeta, run: &str) -> Option<Value> {
    let mark = Mark::read(metadata.annotations.as_ref()?.get(MARK_ANNOTATION)?).ok()?;
    let metadata = Mark::default().metadata(metadata.resource_version.as_deref());
    (mark.run == run).then(|| json!({"metadata": metadata}))
}

/// Shortens a run's id to the length of a label value. Keeps its end, which is unique.
fn label_value(run: &str) -> &str {
    let from =
        (run.len().saturating_sub(LABEL_MAX)..run.len()).find(|at| run.is_char_boundary(*at));
    run[from.unwrap_or(0)..].trim_start_matches(|c: char| !c.is_ascii_alphanumeric())
}

/// A patch that gives a Kubernetes node the requested settings, or `None` if it has them.
pub(crate) fn machine_patch(
    node: &Node,
    run: &str,
    requested: &MachineSettings,
) -> Result<Option<Value>, MarkError> {
    let before = Mark::from_annotations(node.metadata.annotations.as_ref(), run)?;
    let spec = node.spec.clone().unwrap_or_default();
    let was_closed = spec.unschedulable.unwrap_or_default();
    let mut mark = before.clone();
    let closed = match (requested.closed, before.closed) {
        // If a user has uncordoned the Kubernetes node since then, it stays open.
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
    let mut taints: Vec<ApiTaint> = spec.taints.clone().unwrap_or_default();
    let withdrawn: Vec<&Taint> = before.taints.difference(&requested.taints).collect();
    taints.retain(|existing| !withdrawn.iter().any(|taint| is_same(existing, taint)));
    mark.taints.retain(|taint| requested.taints.contains(taint));
    for taint in &requested.taints {
        match taints.iter().find(|existing| has_same_key_and_effect(existing, taint)) {
            None if before.taints.contains(taint) => {} // a user has removed it
            None => {
                taints.push(to_api_taint(taint));
                mark.taints.insert(taint.clone());
            }
            Some(existing) if is_same(existing, taint) => {}
            Some(existing) => {
                let ApiTaint { key, value, effect, .. } = existing.clone();
                return Err(MarkError::TaintConflict {
                    key,
                    value: value.unwrap_or_default(),
                    effect,
                });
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

/// Whether key and effect are the same. A Kubernetes node can only have one such taint.
fn has_same_key_and_effect(existing: &ApiTaint, taint: &Taint) -> bool {
    existing.key == taint.key && existing.effect == effect(taint)
}

fn is_same(existing: &ApiTaint, taint: &Taint) -> bool {
    has_same_key_and_effect(existing, taint)
        && existing.value.as_deref().unwrap_or_default() == taint.value
}

fn to_api_taint(taint: &Taint) -> ApiTaint {
    let value = Some(taint.value.clone()).filter(|value| !value.is_empty());
    ApiTaint { key: taint.key.clone(), value, effect: effect(taint).into(), time_added: None }
}

fn effect(taint: &Taint) -> &'static str {
    match taint.effect {
        TaintEffect::PreferNoSchedule => "PreferNoSchedule",
        TaintEffect::NoSchedule => "NoSchedule",
        TaintEffect::NoExecute => "NoExecute",
    }
}

/// Describes the first setting of a Kubernetes node that is not as requested.
pub(crate) fn difference(node: &Node, requested: &MachineSettings) -> Option<String> {
    let spec = node.spec.clone().unwrap_or_default();
    if requested.closed && spec.unschedulable != Some(true) {
        return Some("is not cordoned".into());
    }
    let taints = spec.taints.unwrap_or_default();
    let missing = requested
        .taints
        .iter()
        .find(|taint| !taints.iter().any(|existing| is_same(existing, taint)))?;
    Some(format!("has no taint {missing}"))
}

/// Describes the first requested setting that a Kubernetes node had before this run.
pub(crate) fn preexisting_setting(
    node: &Node,
    run: &str,
    requested: &MachineSettings,
) -> Option<String> {
    let mark = Mark::from_annotations(node.metadata.annotations.as_ref(), run).ok()?;
    if requested.closed && !mark.closed {
        return Some("was already cordoned, so the fault has no effect".into());
    }
    let existing = requested.taints.difference(&mark.taints).next()?;
    Some(format!("already had taint {existing}, so the fault has no effect"))
}

/// A patch that sets a controller's number of replicas; `asked: None` restores the original one. Returns `None` if no
/// change is necessary, and an error if the original number is the requested one.
pub(crate) fn controller_patch(
    metadata: &ObjectMeta,
    replicas: i32,
    run: &str,
    requested: Option<i32>,
) -> Result<Option<Value>, MarkError> {
    let owner = metadata.annotations.as_ref().map(Mark::owner).transpose()?.flatten();
    if requested.is_none() && owner.is_some_and(|owner| owner != run) {
        return Ok(None); // the change belongs to another run, which has to revert it
    }
    let before = Mark::from_annotations(metadata.annotations.as_ref(), run)?;
    let (mark, new_replicas) = match (requested, before.replicas) {
        // Someone else has scaled the controller since then. Keep that number.
        (Some(requested), Some(recorded))
            if requested == recorded.now && replicas != recorded.now =>
        {
            return Ok(None);
        }
        (Some(requested), None) if requested == replicas => {
            return Err(MarkError::SameReplicas(requested));
        }
        (Some(requested), recorded) => {
            let recorded = Replicas {
                before: recorded.map_or(replicas, |recorded| recorded.before),
                now: requested,
            };
            (Mark { replicas: Some(recorded), ..before.clone() }, requested)
        }
        (None, Some(recorded)) => {
            let new_replicas = if replicas == recorded.now { recorded.before } else { replicas };
            (Mark { replicas: None, ..before.clone() }, new_replicas)
        }
        (None, None) => return Ok(None),
    };
    if mark == before && new_replicas == replicas {
        return Ok(None);
    }
    Ok(Some(json!({
        "metadata": mark.metadata(metadata.resource_version.as_deref()),
        "spec": {"replicas": new_replicas},
    })))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fake::merge;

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

    fn settings_with(closed: bool, taints: &[&str]) -> MachineSettings {
        let taint = |value: &&str| Taint {
            key: "k".into(),
            value: value.to_string(),
            effect: TaintEffect::NoSchedule,
        };
        MachineSettings { closed, taints: taints.iter().map(taint).collect() }
    }

    fn after(node: &Node, run: &str, requested: &MachineSettings) -> Node {
        match machine_patch(node, run, requested).unwrap() {
            Some(patch) => patched(serde_json::to_value(node).unwrap(), &patch),
            None => node.clone(),
        }
    }

    #[test]
    fn restores_a_machine_exactly() {
        let others = json!([{"key": "theirs", "effect": "NoExecute"}]);
        for spec in [json!({}), json!({"taints": others}), json!({"unschedulable": true})] {
            let existing = node(spec);
            let changed = after(&existing, RUN, &settings_with(true, &["v"]));
            assert_eq!(difference(&changed, &settings_with(true, &["v"])), None);
            assert_eq!(changed.metadata.labels.as_ref().unwrap()[RUN_LABEL], RUN);
            assert_eq!(
                machine_patch(&changed, RUN, &settings_with(true, &["v"])).unwrap(),
                None,
                "idempotent"
            );
            // Removes first the taint, then everything.
            let less = after(&changed, RUN, &settings_with(true, &[]));
            assert_eq!(difference(&less, &settings_with(true, &[])), None);
            assert!(
                difference(&less, &settings_with(true, &["v"])).unwrap().contains("k=v:NoSchedule")
            );
            for changed in [less, changed] {
                let restored = after(&changed, RUN, &MachineSettings::default());
                let same = Node { metadata: existing.metadata.clone(), ..restored.clone() };
                assert_eq!(same, existing);
                assert_eq!(restored.metadata.labels, existing.metadata.labels);
                assert_eq!(restored.metadata.annotations.unwrap_or_default(), BTreeMap::new());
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
            let changed = after(&node(spec), RUN, &settings_with(true, &["v"]));
            let found = preexisting_setting(&changed, RUN, &settings_with(true, &["v"]));
            assert_eq!(found.as_deref().and_then(|found| found.split(", so").next()), before);
        }
    }

    #[test]
    fn keeps_taints_of_others() {
        let changed = after(&node(json!({})), RUN, &settings_with(true, &["v"]));
        let mut more = changed.clone();
        let spec = more.spec.as_mut().unwrap();
        spec.taints.as_mut().unwrap().push(ApiTaint {
            key: "theirs".into(),
            effect: "NoSchedule".into(),
            ..ApiTaint::default()
        });
        let restored = after(&more, RUN, &MachineSettings::default());
        let taints = restored.spec.unwrap().taints.unwrap();
        assert_eq!(taints.iter().map(|t| t.key.as_str()).collect::<Vec<_>>(), ["theirs"]);
    }

    #[test]
    fn refuses_a_machine_of_another_run() {
        let changed = after(&node(json!({})), "other-run", &settings_with(true, &[]));
        let error =
            machine_patch(&changed, RUN, &settings_with(true, &[])).unwrap_err().to_string();
        assert!(error.contains("firedrill heal other-run --cluster-of"), "{error}");
        let existing =
            node(json!({"taints": [{"key": "k", "value": "w", "effect": "NoSchedule"}]}));
        let error =
            machine_patch(&existing, RUN, &settings_with(false, &["v"])).unwrap_err().to_string();
        assert!(error.contains("k=w:NoSchedule"), "{error}");
    }

    #[test]
    fn restores_replicas_unless_scaled_by_others() {
        let mut set = node(json!({"replicas": 3}));
        let metadata = set.metadata.clone();
        let patch = controller_patch(&metadata, 3, RUN, Some(1)).unwrap().unwrap();
        assert_eq!(patch["spec"]["replicas"], 1);
        set = patched(serde_json::to_value(&set).unwrap(), &patch);
        assert_eq!(controller_patch(&set.metadata, 1, RUN, Some(1)).unwrap(), None, "idempotent");
        // While several nodes are healed one by one, the others still request the same number.
        assert_eq!(controller_patch(&set.metadata, 5, RUN, Some(1)).unwrap(), None);
        let lower = controller_patch(&set.metadata, 1, RUN, Some(0)).unwrap().unwrap();
        let recorded: Mark = serde_json::from_str(
            lower["metadata"]["annotations"][MARK_ANNOTATION].as_str().unwrap(),
        )
        .unwrap();
        assert_eq!(recorded.replicas, Some(Replicas { before: 3, now: 0 }));
        for (now, restored) in [(1, 3), (5, 5)] {
            let patch = controller_patch(&set.metadata, now, RUN, None).unwrap().unwrap();
            assert_eq!(patch["spec"]["replicas"], restored);
            assert_eq!(patch["metadata"]["annotations"][MARK_ANNOTATION], Value::Null);
        }
        assert_eq!(controller_patch(&metadata, 3, RUN, None).unwrap(), None);
        // Another run is refused, and has nothing to restore.
        assert!(controller_patch(&set.metadata, 1, "other", Some(2)).is_err());
        assert_eq!(controller_patch(&set.metadata, 1, "other", None), Ok(None));
        assert!(
            controller_patch(&metadata, 3, RUN, Some(3))
                .unwrap_err()
                .to_string()
                .contains("already has 3")
        );
    }

    #[test]
    fn long_run_id_keeps_its_end_in_the_label() {
        let long = format!("{}-20261126-120000-abcd", "x".repeat(80));
        let value = label_value(&long);
        assert!(value.len() <= LABEL_MAX && value.ends_with("-abcd"), "{value}");
        assert_eq!(label_value(RUN), RUN);
    }
}
