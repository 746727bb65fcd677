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
use firedrill_target::restore_kubernetes::Kind;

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
    let machines =
        facts.machines || facts.faults.iter().any(|(_, condition)| closes_zone(condition));
    let mut permissions = discovery(&facts.selectors, machines);
    let names =
        facts.names.as_deref().filter(|names| names.len() <= MAX_RESOURCE_NAMES).unwrap_or(&[]);
    let purpose_of = |predicate: &dyn Fn(&Condition) -> bool| {
        let faults = facts.faults.iter().filter(|(_, condition)| predicate(condition));
        let faults: BTreeSet<&str> = faults.map(|(fault, _)| fault.as_str()).collect();
        let listed: Vec<&str> = faults.iter().copied().take(MAX_LISTED_FAULTS).collect();
        let more = if faults.len() > listed.len() { " and others" } else { "" };
        (!faults.is_empty()).then(|| format!("for {}{more}", listed.join(", ")))
    };
    let preferred = || {
        Some(format!(
            "{}: without it processes are asked to end first",
            purpose_of(&prefers_agent)?
        ))
    };
    let for_calls = || {
        let purpose = purpose_of(&|condition| facts.has_agent_image && condition.is_drain())?;
        Some(format!("{purpose}: to see which other pods the nodes call"))
    };
    let required = purpose_of(&needs_agent);
    let advised = required.is_none();
    if let Some(purpose) = required.or_else(preferred).or_else(for_calls) {
        let mut add = |verb, path| {
            let permission = Permission::new(verb, "", path, &purpose).named(names);
            permissions.push(Permission { optional: advised, advised, ..permission });
        };
        add("patch", "pods/ephemeralcontainers");
        add("get", "pods/attach");
        if facts.release >= STREAM_CREATE_RELEASE {
            add("create", "pods/attach");
        }
    }
    // The pods of a Service need not be nodes.
    let has_service = facts.entry_point.iter().any(|needed| needed.resource == "services");
    if facts.forwarded {
        permissions.extend(port_forward(facts.release, if has_service { &[] } else { names }));
    }
    if facts.executes {
        permissions.extend(stream(facts.release, "pods/exec", "for commands with `in`", names));
    }
    permissions.extend(facts.entry_point.iter().cloned());
    if let Some(purpose) = purpose_of(&deletes_pod) {
        permissions.push(Permission::new("delete", "", "pods", &purpose).named(names));
    }
    if let Some(purpose) = purpose_of(&|condition| condition.load.cpu_limit.is_some()) {
        permissions.push(Permission::new("patch", "", "pods/resize", &purpose).named(names));
    }
    let marks_pod =
        |condition: &Condition| condition.stays_down || condition.load.cpu_limit.is_some();
    if let Some(purpose) = purpose_of(&marks_pod) {
        permissions.push(Permission::new("patch", "", "pods", &purpose).named(names));
    } else if let Some(purpose) = purpose_of(&Condition::keeps_pod_down) {
        let purpose = format!("{purpose}: without it, a silent pod is deleted at once");
        permissions.push(Permission::new("patch", "", "pods", &purpose).named(names).advised());
    }
    if purpose_of(&|condition| condition.keeps_pod_down() && condition.is_silent).is_some() {
        let purpose = "to tell whether a local volume ties a replacement to a lost machine";
        permissions.push(Permission::new("get", "", "persistentvolumeclaims", purpose).advised());
        let volumes = Permission::new("get", "", "persistentvolumes", purpose);
        permissions.push(Permission { optional: true, cluster_wide: true, ..volumes });
    }
    if let Some(purpose) = purpose_of(&|condition| condition.life == Life::Evicted) {
        permissions.push(Permission::new("create", "", "pods/eviction", &purpose).named(names));
    }
    if let Some(purpose) = purpose_of(&|condition| !condition.machine.is_healthy()) {
        for verb in ["get", "patch"] {
            let permission = Permission::new(verb, "", "nodes", &purpose);
            permissions.push(Permission { cluster_wide: true, ..permission });
        }
    }
    if let Some(purpose) = purpose_of(&crate::changes_controller) {
        for (kind, name) in facts.changed_controllers.iter().cloned() {
            permissions
                .push(Permission::new("patch", "apps", kind.plural(), &purpose).named(&[name]));
        }
    }
    if let Some(purpose) = purpose_of(&|condition| !condition.version.is_original()) {
        for kind in facts.changed_controllers.iter().map(|(kind, _)| *kind).collect::<BTreeSet<_>>()
        {
            permissions.push(Permission::new("list", "apps", kind.history().1, &purpose));
            if kind == Kind::StatefulSet && purpose_of(&deletes_pod).is_none() {
                permissions.push(Permission::new("delete", "", "pods", &purpose).named(names));
            }
        }
    }
    let mut optional = |verb, path, names: &[String], purpose| {
        let permission = Permission::new(verb, "", path, purpose).named(names);
        permissions.push(Permission { optional: true, ..permission });
    };
    if facts.faults.iter().any(|(_, c)| needs_agent(c) || prefers_agent(c)) {
        let image_errors = "to say at once why an agent's image cannot be had";
        optional("list", "events", &[], image_errors);
        optional("watch", "events", &[], image_errors);
    }
    if facts.faults.iter().any(|(_, condition)| is_shaped(condition)) {
        let purpose = "for `firedrill plan`, to find out how links can be shaped";
        for verb in ["create", "delete"] {
            permissions.push(Permission {
                optional: true,
                ..Permission::new(verb, "batch", "jobs", purpose)
            });
        }
    }
    let lock = ["get", "create", "patch", "delete"]
        .map(|verb| (verb, DRILLS_LEASE, "to lock the nodes against other drills"));
    for (verb, name, purpose) in
        [("get", HALT_LEASE, "to obey `firedrill halt`")].into_iter().chain(lock)
    {
        let permission =
            Permission::new(verb, "coordination.k8s.io", "leases", purpose).named(&[name.into()]);
        permissions.push(Permission { optional: true, advised: true, ..permission });
    }
    if !has_service {
        for verb in ["list", "watch"] {
            let path = "endpointslices";
            let purpose = "to send clients only to ready endpoints";
            let permission = Permission::new(verb, "discovery.k8s.io", path, purpose);
            permissions.push(Permission { optional: true, advised: true, ..permission });
        }
    }
    if machines {
        let permission = Permission::new(
            "watch",
            "",
            "nodes",
            "to say when Kubernetes nodes are lost for the cluster",
        );
        permissions.push(Permission { optional: true, cluster_wide: true, ..permission });
    }
    let mut optional = |verb, path, names: &[String], purpose| {
        let permission = Permission::new(verb, "", path, purpose).named(names);
        permissions.push(Permission { optional: true, ..permission });
    };
    optional("create", "events", &[], "to tell on the pods that they are drilled");
    if facts.shows_logs {
        let logs = Permission::new("get", "", "pods/log", "for `show_logs`");
        permissions.push(logs.named(names).advised());
    } else {
        let purpose = "to keep the nodes' logs; `show_logs: true` adds it to the printed role";
        optional("get", "pods/log", names, purpose);
    }
    permissions.extend(mark_permissions(facts));
    merged(permissions, deploy_permissions(facts))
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
    let any =
        |predicate: &dyn Fn(&Condition) -> bool| facts.faults.iter().any(|(_, c)| predicate(c));
    let machines = any(&|condition| !condition.machine.is_healthy());
    if !machines
        && !any(&|condition| {
            condition.controller.replicas.is_some() || !condition.version.is_original()
        })
    {
        return vec![];
    }
    let optional = |permission| Permission { optional: true, ..permission };
    let for_cluster = |verb, path, purpose| Permission {
        cluster_wide: true,
        ..Permission::new(verb, "", path, purpose)
    };
    let heal = "for `firedrill heal --cluster-of`, should nobody else be left to heal";
    let events_purpose = "to tell on the Kubernetes nodes that they are drilled";
    let mut permissions = vec![];
    permissions.extend(machines.then(|| optional(for_cluster("create", "events", events_purpose))));
    permissions.extend((!facts.machines).then(|| optional(for_cluster("list", "nodes", heal))));
    let changed = facts.changed_controllers.iter().map(|(kind, _)| *kind);
    for kind in changed.chain([Kind::StatefulSet, Kind::Deployment]).collect::<BTreeSet<_>>() {
        permissions.push(optional(Permission::new("list", "apps", kind.plural(), heal)));
    }
    permissions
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

/// Quotes any string for YAML. JSON strings are valid YAML.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests;
