//! The permissions that a drill needs in the cluster, and the smallest RBAC roles that grant them. Pure.
//!
//! Invariant: an account with exactly these permissions can run the drill. Without any one that is not optional, it
//! cannot. This module does not ask the cluster which permissions an account has.
//!
//! The permissions follow from all that the faults may do, whichever nodes a seed selects. `survey` checks each with a
//! SelfSubjectAccessReview, and the admission of agents with a dry run.
//!
//! May use `objects`.

use std::collections::BTreeSet;

use crate::objects::selection::PodSelector;
use crate::{closes_zone, deletes_pod, needs_agent, prefers_agent};
use firedrill_agent::control::is_shaped;
use firedrill_core::condition::{Condition, Life};
use firedrill_platform::restore_kubernetes::Kind;

/// The maximum number of pods that a role lists by name.
const MAX_RESOURCE_NAMES: usize = 50;
/// The maximum number of faults that an explanation lists.
const MAX_LISTED_FAULTS: usize = 3;
/// Since this release (1.N), a stream into a pod needs the verb `create` in addition to `get`.
const STREAM_CREATE_RELEASE: u32 = 35;

/// The Leases with the stop switch, and with the entries of running drills.
pub(super) const HALT_LEASE: &str = "firedrill-halt";
pub(super) const DRILLS_LEASE: &str = "firedrill-drills";

/// A permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    /// The verb: `get`, `list`, `watch`, `create`, `patch` or `delete`.
    pub verb: &'static str,
    /// The API group. Empty for the core group.
    pub group: &'static str,
    /// The resource, in the plural.
    pub resource: &'static str,
    /// The subresource. Empty for the resource itself.
    pub subresource: &'static str,
    /// The names of the objects. Empty for all.
    pub names: Vec<String>,
    /// Its namespace, unless that is the drill's own.
    pub namespace: Option<String>,
    /// Whether the permission is cluster-wide, not for a namespace.
    pub cluster_wide: bool,
    /// The purpose, such as the fault that needs it.
    pub purpose: String,
    /// Whether the drill also works without the permission.
    pub optional: bool,
    /// Whether the printed roles grant an optional permission: without it, the drill reports less or injects a weaker
    /// fault.
    pub advised: bool,
}

impl Permission {
    pub(super) fn new(
        verb: &'static str,
        group: &'static str,
        path: &'static str,
        purpose: &str,
    ) -> Permission {
        let (resource, subresource) = path.split_once('/').unwrap_or((path, ""));
        Permission {
            verb,
            group,
            resource,
            subresource,
            names: vec![],
            namespace: None,
            cluster_wide: false,
            purpose: purpose.to_string(),
            optional: false,
            advised: false,
        }
    }

    fn named(mut self, names: &[String]) -> Permission {
        self.names = names.to_vec();
        self
    }

    fn cluster_wide(self) -> Permission {
        Permission { cluster_wide: true, ..self }
    }

    fn optional(self) -> Permission {
        Permission { optional: true, ..self }
    }

    /// An optional permission that the printed roles grant.
    pub(super) fn advised(self) -> Permission {
        Permission { optional: true, advised: true, ..self }
    }

    /// Describes the permission and its purpose. `own` is the drill's own namespace.
    pub(super) fn describe(&self, own: &str) -> String {
        let namespace = self.namespace.as_deref().unwrap_or(own);
        let names_text = match &self.names[..] {
            [] => String::new(),
            [name] => format!(" {name}"),
            [first, .., last] => format!(" {first} to {last}"),
        };
        let scope = if self.cluster_wide {
            "in the cluster".to_string()
        } else {
            format!("in namespace {namespace}")
        };
        format!("{}{names_text} {scope}: {}", self.action(), self.purpose)
    }

    /// The verb, resource and group.
    pub(super) fn action(&self) -> String {
        let group = if self.group.is_empty() { "" } else { "." };
        format!("{} {}{group}{}", self.verb, self.resource_path(), self.group)
    }

    /// The resource and subresource, as a role lists them.
    fn resource_path(&self) -> String {
        match self.subresource {
            "" => self.resource.to_string(),
            subresource => format!("{}/{subresource}", self.resource),
        }
    }
}

/// The facts about a drill that determine its permissions.
#[derive(Debug, Clone)]
pub(super) struct DrillFacts<'a> {
    /// How the drill selects its pods.
    pub selectors: Vec<&'a PodSelector>,
    /// The controllers that faults scale or restart.
    pub changed_controllers: BTreeSet<(Kind, String)>,
    /// Whether the drill runs commands in pods.
    pub executes: bool,
    /// Whether the reports show the nodes' logs.
    pub shows_logs: bool,
    /// Whether agents can count the nodes' calls, to find out what a drain spares.
    pub has_agent_image: bool,
    /// The permissions for the Service or Ingress that clients use.
    pub entry_point: Vec<Permission>,
    /// The pods' names, if replacements keep them.
    pub names: Option<Vec<String>>,
    /// Whether only the Kubernetes nodes' labels name the zones.
    pub machines: bool,
    /// Whether clients reach the pods through the API server.
    pub forwarded: bool,
    /// The cluster's release: 1.N.
    pub release: u32,
    /// A description of each fault, and the condition that it may cause.
    pub faults: &'a [(String, Condition)],
}

impl DrillFacts<'_> {
    /// The names of the pods that permissions are limited to. Empty for all pods.
    fn pod_names(&self) -> &[String] {
        match &self.names {
            Some(names) if names.len() <= MAX_RESOURCE_NAMES => names.as_slice(),
            _ => &[],
        }
    }

    /// Whether a fault may cause a condition that matches.
    fn has_fault(&self, predicate: impl Fn(&Condition) -> bool) -> bool {
        self.faults.iter().any(|(_, condition)| predicate(condition))
    }

    /// Lists the faults whose conditions match, as the purpose of a permission. `None`: there are none.
    fn purpose_of(&self, predicate: impl Fn(&Condition) -> bool) -> Option<String> {
        let faults: BTreeSet<&str> = self
            .faults
            .iter()
            .filter(|(_, condition)| predicate(condition))
            .map(|(fault, _)| fault.as_str())
            .collect();
        if faults.is_empty() {
            return None;
        }
        let listed: Vec<&str> = faults.iter().copied().take(MAX_LISTED_FAULTS).collect();
        let more = if faults.len() > listed.len() { " and others" } else { "" };
        Some(format!("for {}{more}", listed.join(", ")))
    }
}

/// The permissions for finding the nodes.
pub(super) fn discovery(selectors: &[&PodSelector], machines: bool) -> Vec<Permission> {
    let find = "to find the nodes";
    let mut permissions = vec![
        Permission::new("list", "", "pods", find),
        Permission::new("watch", "", "pods", "to follow the nodes' pods"),
    ];
    let controllers: BTreeSet<_> = selectors.iter().filter_map(|s| s.controller()).collect();
    for (kind, name) in controllers {
        permissions.push(Permission::new("get", "apps", kind.plural(), find).named(&[name]));
    }
    if machines {
        let zones = Permission::new("list", "", "nodes", "to learn the zones of Kubernetes nodes");
        permissions.push(Permission { cluster_wide: true, ..zones });
    }
    permissions
}

/// The permissions for a stream into these pods, in a cluster of this release.
fn stream(release: u32, path: &'static str, purpose: &str, names: &[String]) -> Vec<Permission> {
    let verbs = ["get"].into_iter().chain((release >= STREAM_CREATE_RELEASE).then_some("create"));
    verbs.map(|verb| Permission::new(verb, "", path, purpose).named(names)).collect()
}

/// The permissions for clients that reach these pods through the API server.
pub(super) fn port_forward(release: u32, names: &[String]) -> Vec<Permission> {
    stream(release, "pods/portforward", "for clients that reach the pods by port-forward", names)
}

/// All permissions that a drill needs in one namespace, and in the cluster.
pub(super) fn required_permissions(facts: &DrillFacts) -> Vec<Permission> {
    let names = facts.pod_names();
    let lists_machines = facts.machines || facts.has_fault(closes_zone);
    let has_service = facts.entry_point.iter().any(|needed| needed.resource == "services");

    let mut permissions = discovery(&facts.selectors, lists_machines);
    permissions.extend(agent_permissions(facts));
    if facts.forwarded {
        // The pods of a Service need not be nodes.
        permissions.extend(port_forward(facts.release, if has_service { &[] } else { names }));
    }
    if facts.executes {
        permissions.extend(stream(facts.release, "pods/exec", "for commands with `in`", names));
    }
    permissions.extend(facts.entry_point.iter().cloned());
    permissions.extend(pod_fault_permissions(facts));
    if let Some(purpose) = facts.purpose_of(|condition| !condition.machine.is_healthy()) {
        for verb in ["get", "patch"] {
            permissions.push(Permission::new(verb, "", "nodes", &purpose).cluster_wide());
        }
    }
    permissions.extend(controller_permissions(facts));

    // The drill also works without the remaining permissions.
    if facts.has_fault(needs_agent) || facts.has_fault(prefers_agent) {
        let purpose = "to say at once why an agent's image cannot be had";
        for verb in ["list", "watch"] {
            permissions.push(Permission::new(verb, "", "events", purpose).optional());
        }
    }
    if facts.has_fault(is_shaped) {
        let purpose = "for `firedrill plan`, to find out how links can be shaped";
        for verb in ["create", "delete"] {
            permissions.push(Permission::new(verb, "batch", "jobs", purpose).optional());
        }
    }
    permissions.extend(lease_permissions());
    if !has_service {
        let purpose = "to send clients only to ready endpoints";
        for verb in ["list", "watch"] {
            let endpoints = Permission::new(verb, "discovery.k8s.io", "endpointslices", purpose);
            permissions.push(endpoints.advised());
        }
    }
    if facts.has_fault(closes_zone) {
        let purpose = "to close Kubernetes nodes at once that join a lost zone";
        permissions.push(Permission::new("watch", "", "nodes", purpose).cluster_wide().advised());
    } else if lists_machines {
        let purpose = "to say when Kubernetes nodes are lost for the cluster";
        permissions.push(Permission::new("watch", "", "nodes", purpose).cluster_wide().optional());
    }
    let purpose = "to tell on the pods that they are drilled";
    permissions.push(Permission::new("create", "", "events", purpose).optional());
    permissions.push(log_permission(facts));
    permissions.extend(mark_permissions(facts));
    merged(permissions, deploy_permissions(facts))
}

/// The permissions for starting agents in the pods and attaching to them. They are only advised if all faults also
/// work without an agent.
fn agent_permissions(facts: &DrillFacts) -> Vec<Permission> {
    let Some(purpose) = agent_purpose(facts) else { return vec![] };
    let names = facts.pod_names();
    let mut permissions =
        vec![Permission::new("patch", "", "pods/ephemeralcontainers", &purpose).named(names)];
    permissions.extend(stream(facts.release, "pods/attach", &purpose, names));
    if facts.has_fault(needs_agent) {
        return permissions;
    }
    permissions.into_iter().map(Permission::advised).collect()
}

/// The most important purpose of the drill's agents. `None`: it has no use for them.
fn agent_purpose(facts: &DrillFacts) -> Option<String> {
    if let Some(purpose) = facts.purpose_of(needs_agent) {
        return Some(purpose);
    }
    if let Some(purpose) = facts.purpose_of(prefers_agent) {
        return Some(format!("{purpose}: without it processes are asked to end first"));
    }
    let purpose = facts.purpose_of(|condition| facts.has_agent_image && condition.is_drain())?;
    Some(format!("{purpose}: to see which other pods the nodes call"))
}

/// The permissions for faults that delete, resize or evict pods, or keep them down.
fn pod_fault_permissions(facts: &DrillFacts) -> Vec<Permission> {
    let names = facts.pod_names();
    let mut permissions = vec![];
    if let Some(purpose) = facts.purpose_of(deletes_pod) {
        permissions.push(Permission::new("delete", "", "pods", &purpose).named(names));
    }
    if let Some(purpose) = facts.purpose_of(|condition| condition.load.cpu_limit.is_some()) {
        permissions.push(Permission::new("patch", "", "pods/resize", &purpose).named(names));
    }
    let marks_pod =
        |condition: &Condition| condition.stays_down || condition.load.cpu_limit.is_some();
    if let Some(purpose) = facts.purpose_of(marks_pod) {
        permissions.push(Permission::new("patch", "", "pods", &purpose).named(names));
    } else if let Some(purpose) = facts.purpose_of(Condition::keeps_pod_down) {
        let purpose = format!("{purpose}: without it, a silent pod is deleted at once");
        permissions.push(Permission::new("patch", "", "pods", &purpose).named(names).advised());
    }
    if facts.has_fault(|condition| condition.keeps_pod_down() && condition.is_silent) {
        let purpose = "to tell whether a local volume ties a replacement to a lost machine";
        permissions.push(Permission::new("get", "", "persistentvolumeclaims", purpose).advised());
        let volumes = Permission::new("get", "", "persistentvolumes", purpose);
        permissions.push(volumes.cluster_wide().optional());
    }
    if let Some(purpose) = facts.purpose_of(|condition| condition.life == Life::Evicted) {
        permissions.push(Permission::new("create", "", "pods/eviction", &purpose).named(names));
    }
    permissions
}

/// The permissions for faults that scale or restart controllers, or deploy another version.
fn controller_permissions(facts: &DrillFacts) -> Vec<Permission> {
    let mut permissions = vec![];
    if let Some(purpose) = facts.purpose_of(crate::changes_controller) {
        for (kind, name) in facts.changed_controllers.iter().cloned() {
            let patch = Permission::new("patch", "apps", kind.plural(), &purpose);
            permissions.push(patch.named(&[name]));
        }
    }
    if let Some(purpose) = facts.purpose_of(|condition| !condition.version.is_original()) {
        let kinds: BTreeSet<Kind> =
            facts.changed_controllers.iter().map(|(kind, _)| *kind).collect();
        for kind in kinds {
            permissions.push(Permission::new("list", "apps", kind.history().1, &purpose));
            // A fault that deletes pods has this permission already.
            if kind == Kind::StatefulSet && !facts.has_fault(deletes_pod) {
                let delete = Permission::new("delete", "", "pods", &purpose);
                permissions.push(delete.named(facts.pod_names()));
            }
        }
    }
    permissions
}

/// The permission for the stop switch, and the advised ones for the entries of running drills.
fn lease_permissions() -> Vec<Permission> {
    let lease = |verb: &'static str, name: &str, purpose: &str| {
        Permission::new(verb, "coordination.k8s.io", "leases", purpose).named(&[name.into()])
    };
    let mut permissions = vec![lease("get", HALT_LEASE, "to obey `firedrill halt`")];
    for verb in ["get", "create", "patch", "delete"] {
        permissions
            .push(lease(verb, DRILLS_LEASE, "to lock the nodes against other drills").advised());
    }
    permissions
}

/// The optional permission for the nodes' logs. The printed roles grant it only if the reports show the logs.
fn log_permission(facts: &DrillFacts) -> Permission {
    let names = facts.pod_names();
    if facts.shows_logs {
        return Permission::new("get", "", "pods/log", "for `show_logs`").named(names).advised();
    }
    let purpose = "to keep the nodes' logs; `show_logs: true` adds it to the printed role";
    Permission::new("get", "", "pods/log", purpose).named(names).optional()
}

/// The optional permissions of a deploy. Without them, it notices a missing image only in the rollout, and may not know
/// why a pod does not start.
fn deploy_permissions(facts: &DrillFacts) -> Vec<Permission> {
    let releases = || facts.faults.iter().flat_map(|(_, condition)| condition.version.releases());
    let mut permissions: Vec<Permission> = vec![];
    if releases().any(|release| release.image.is_some()) {
        let purpose = "to test the image of a deploy first";
        for verb in ["create", "delete"] {
            permissions.push(Permission::new(verb, "batch", "jobs", purpose));
        }
    }
    if releases().next().is_some() {
        let purpose = "to say why a new pod does not start";
        for (verb, path) in [("list", "events"), ("get", "pods/log")] {
            permissions.push(Permission::new(verb, "", path, purpose));
        }
    }
    permissions
        .into_iter()
        .map(|permission| Permission { optional: true, advised: true, ..permission })
        .collect()
}

/// Adds permissions. Of two equal ones, the more important one stays.
pub(super) fn merged(mut all: Vec<Permission>, more: Vec<Permission>) -> Vec<Permission> {
    let key = |one: &Permission| {
        (one.action(), one.names.clone(), one.namespace.clone(), one.cluster_wide)
    };
    for new in more {
        match all.iter_mut().find(|old| key(old) == key(&new)) {
            Some(old) if old.optional && !new.optional => *old = new,
            Some(old) => old.advised |= old.optional && new.advised,
            None => all.push(new),
        }
    }
    all
}

/// Optional permissions for marking changed Kubernetes nodes and controllers with Events, and for finding them later by
/// their labels.
fn mark_permissions(facts: &DrillFacts) -> Vec<Permission> {
    let marks_machines = facts.has_fault(|condition| !condition.machine.is_healthy());
    let marks_controllers = facts.has_fault(|condition| {
        condition.controller.replicas.is_some() || !condition.version.is_original()
    });
    if !marks_machines && !marks_controllers {
        return vec![];
    }
    let mut permissions = vec![];
    if marks_machines {
        let purpose = "to tell on the Kubernetes nodes that they are drilled";
        permissions.push(Permission::new("create", "", "events", purpose).cluster_wide());
    }
    let purpose = "for `firedrill heal --cluster-of`, should nobody else be left to heal";
    // A drill that reads the zones from the Kubernetes nodes has this permission already.
    if !facts.machines {
        permissions.push(Permission::new("list", "", "nodes", purpose).cluster_wide());
    }
    let mut kinds = BTreeSet::from([Kind::StatefulSet, Kind::Deployment]);
    kinds.extend(facts.changed_controllers.iter().map(|(kind, _)| *kind));
    for kind in kinds {
        permissions.push(Permission::new("list", "apps", kind.plural(), purpose));
    }
    permissions.into_iter().map(Permission::optional).collect()
}

/// The namespaces of these permissions, each with the name of its role. The drill's own comes first.
pub(super) fn namespace_roles<'a>(
    permissions: &'a [Permission],
    name: &str,
    own: &'a str,
) -> Vec<(&'a str, String)> {
    let others: BTreeSet<_> =
        permissions.iter().filter_map(|one| one.namespace.as_deref()).collect();
    let others = others.into_iter().map(|namespace| (namespace, cluster_role(name, own)));
    [(own, name.into())].into_iter().chain(others).collect()
}

/// The roles that grant exactly these permissions, as YAML: one for each namespace and, if necessary, one for the
/// cluster. `namespace` is the drill's own. Optional permissions are comments, unless they are advised.
pub(super) fn roles(permissions: &[Permission], name: &str, namespace: &str) -> String {
    let in_scope = |cluster: bool| {
        permissions.iter().filter(move |permission| permission.cluster_wide == cluster)
    };
    let head = "apiVersion: rbac.authorization.k8s.io/v1\n";
    let role = |(place, name): (&str, String)| {
        let rules = rules(
            in_scope(false).filter(|one| one.namespace.as_deref().unwrap_or(namespace) == place),
        );
        format!(
            "{head}kind: Role\nmetadata: {{name: {name}, namespace: {}}}\nrules:\n{rules}",
            scalar(place)
        )
    };
    let mut text = namespace_roles(permissions, name, namespace)
        .into_iter()
        .map(role)
        .collect::<Vec<_>>()
        .join("---\n");
    if in_scope(true).next().is_some() {
        text += &format!(
            "---\n{head}kind: ClusterRole\nmetadata: {{name: {}}}\nrules:\n{}",
            cluster_role(name, namespace),
            rules(in_scope(true))
        );
    }
    text
}

/// The name of a role outside the drill's own namespace. It contains that namespace, because drills of other namespaces
/// may have the same name.
pub(super) fn cluster_role(name: &str, namespace: &str) -> String {
    format!("{name}-of-{namespace}")
}

/// Quotes a name if YAML would not read it as a string. A namespace can be called `1` or `true`.
pub(super) fn scalar(text: &str) -> String {
    let is_keyword = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"].contains(&text);
    let is_plain_char =
        |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '.');
    let plain =
        text.starts_with(|c: char| c.is_ascii_lowercase()) && text.chars().all(is_plain_char);
    if plain && !is_keyword { text.to_string() } else { serde_json::Value::from(text).to_string() }
}

fn rules<'a>(permissions: impl Iterator<Item = &'a Permission>) -> String {
    let mut grouped: Vec<Vec<&Permission>> = vec![];
    for permission in permissions {
        let is_same_rule = |rule: &&mut Vec<&Permission>| {
            rule.first().is_some_and(|first| {
                first.advised == permission.advised
                    && (first.group, first.resource_path(), &first.names, first.optional)
                        == (
                            permission.group,
                            permission.resource_path(),
                            &permission.names,
                            permission.optional,
                        )
            })
        };
        match grouped.iter_mut().find(is_same_rule) {
            Some(rule) => rule.push(permission),
            None => grouped.push(vec![permission]),
        }
    }
    grouped.iter().map(|rule| self::rule(rule)).collect()
}

fn rule(permissions: &[&Permission]) -> String {
    let Some(first) = permissions.first() else { return String::new() };
    let verbs: Vec<&str> = permissions.iter().map(|permission| permission.verb).collect();
    let mut reasons: Vec<&str> =
        permissions.iter().map(|permission| permission.purpose.as_str()).collect();
    reasons.dedup();
    let names = if first.names.is_empty() {
        String::new()
    } else {
        let names: Vec<String> = first.names.iter().map(|name| scalar(name)).collect();
        format!(", resourceNames: [{}]", names.join(", "))
    };
    let prefix = if first.optional { "optional, " } else { "" };
    let optional = if first.optional && !first.advised { "# " } else { "" };
    format!(
        "# {prefix}{}\n{optional}- {{apiGroups: [{}], resources: [{}]{names}, verbs: [{}]}}\n",
        reasons.join("; "),
        scalar(first.group),
        first.resource_path(),
        verbs.join(", ")
    )
}

#[cfg(test)]
mod tests;
