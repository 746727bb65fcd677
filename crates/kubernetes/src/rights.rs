//! The permissions that a drill needs in the cluster, and the smallest RBAC roles that grant them. Pure.
//!
//! Invariant: an account with exactly these permissions can run the drill. Without any one that is not optional, it
//! cannot. This module does not ask the cluster which permissions an account has.

use std::collections::BTreeSet;

use super::chosen::Chosen;
use super::{closes, deletes, needs_agent, wants_agent};
use firedrill_agent::control::is_shaped;
use firedrill_core::condition::{Condition, Life};
use firedrill_target::restore_kubernetes::Kind;

/// The maximum number of pods that a role lists by name.
const NAMED_MAX: usize = 50;
/// The maximum number of faults that an explanation lists.
const FAULTS_SHOWN: usize = 3;
/// Since this release (1.N), a stream into a pod needs the verb `create` in addition to `get`.
const STREAMS_ARE_CREATED: u32 = 35;

/// A permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Need {
    /// The verb: `get`, `list`, `watch`, `create`, `patch` or `delete`.
    pub verb: &'static str,
    /// The API group. Empty for the core group.
    pub group: &'static str,
    /// The resource, in the plural.
    pub resource: &'static str,
    /// The subresource. Empty for the resource itself.
    pub part: &'static str,
    /// The names of the objects. Empty for all.
    pub names: Vec<String>,
    /// Whether the permission is cluster-wide, not for a namespace.
    pub of_cluster: bool,
    /// The purpose, such as the fault that needs it.
    pub why: String,
    /// Whether the drill also works without the permission.
    pub optional: bool,
    /// Whether the printed roles grant an optional permission: without it, the drill reports less or injects a weaker
    /// fault.
    pub advised: bool,
}

impl Need {
    pub(super) fn new(
        verb: &'static str,
        group: &'static str,
        what: &'static str,
        why: &str,
    ) -> Need {
        let (resource, part) = what.split_once('/').unwrap_or((what, ""));
        Need {
            verb,
            group,
            resource,
            part,
            names: vec![],
            of_cluster: false,
            why: why.to_string(),
            optional: false,
            advised: false,
        }
    }

    fn named(mut self, names: &[String]) -> Need {
        self.names = names.to_vec();
        self
    }

    /// Describes the permission and its purpose.
    pub(super) fn told(&self, namespace: &str) -> String {
        let of_pods = match &self.names[..] {
            [] => String::new(),
            [name] => format!(" {name}"),
            [first, .., last] => format!(" {first} to {last}"),
        };
        let place = match self.of_cluster {
            true => "in the cluster".to_string(),
            false => format!("in namespace {namespace}"),
        };
        format!("{}{of_pods} {place}: {}", self.done(), self.why)
    }

    /// The verb, resource and group.
    pub(super) fn done(&self) -> String {
        let group = if self.group.is_empty() { "" } else { "." };
        format!("{} {}{group}{}", self.verb, self.what(), self.group)
    }

    /// The resource and subresource, as a role lists them.
    fn what(&self) -> String {
        match self.part {
            "" => self.resource.to_string(),
            part => format!("{}/{part}", self.resource),
        }
    }
}

/// The facts about a drill that determine its permissions.
#[derive(Debug, Clone)]
pub(super) struct Known<'a> {
    /// How the drill selects its pods.
    pub chosen: &'a Chosen,
    /// The pods' names, if replacements keep them.
    pub names: Option<Vec<String>>,
    /// Whether only the machines' labels name the zones.
    pub machines: bool,
    /// Whether clients reach the pods through the API server.
    pub forwarded: bool,
    /// The cluster's release: 1.N.
    pub release: u32,
    /// A description of each fault, and the condition that it may cause.
    pub faults: &'a [(String, Condition)],
}

/// The permissions for finding the nodes.
pub(super) fn discovery(chosen: &Chosen, machines: bool) -> Vec<Need> {
    let find = "to find the nodes";
    let mut needs = vec![
        Need::new("list", "", "pods", find),
        Need::new("watch", "", "pods", "to follow the nodes' pods"),
    ];
    match chosen {
        Chosen::StatefulSet(name) => {
            let own = [name.clone()];
            needs.push(Need::new("get", "apps", "statefulsets", find).named(&own));
        }
        Chosen::Deployment(name) => {
            let own = [name.clone()];
            needs.push(Need::new("get", "apps", "deployments", find).named(&own));
        }
        Chosen::Selector(_) | Chosen::Names(_) => {}
    }
    if machines {
        let zones = Need::new("list", "", "nodes", "to learn the zones of machines");
        needs.push(Need { of_cluster: true, ..zones });
    }
    needs
}

/// All permissions that a drill needs.
pub(super) fn needs(known: &Known) -> Vec<Need> {
    let machines = known.machines || known.faults.iter().any(|(_, condition)| closes(condition));
    let mut needs = discovery(known.chosen, machines);
    let names = known.names.as_deref().filter(|names| names.len() <= NAMED_MAX).unwrap_or(&[]);
    let because = |so: &dyn Fn(&Condition) -> bool| {
        let faults = known.faults.iter().filter(|(_, condition)| so(condition));
        let faults: BTreeSet<&str> = faults.map(|(fault, _)| fault.as_str()).collect();
        let shown: Vec<&str> = faults.iter().copied().take(FAULTS_SHOWN).collect();
        let more = if faults.len() > shown.len() { " and others" } else { "" };
        (!faults.is_empty()).then(|| format!("for {}{more}", shown.join(", ")))
    };
    let wanted =
        || Some(format!("{}: without it processes are asked to end first", because(&wants_agent)?));
    let needed = because(&needs_agent);
    let advised = needed.is_none();
    if let Some(why) = needed.or_else(wanted) {
        let mut add = |verb, what| {
            let need = Need::new(verb, "", what, &why).named(names);
            needs.push(Need { optional: advised, advised, ..need });
        };
        add("patch", "pods/ephemeralcontainers");
        add("get", "pods/attach");
        if known.release >= STREAMS_ARE_CREATED {
            add("create", "pods/attach");
        }
    }
    if known.forwarded {
        let why = "for clients, who reach the pods by port-forward";
        let verbs: &[&str] =
            if known.release >= STREAMS_ARE_CREATED { &["get", "create"] } else { &["get"] };
        needs.extend(
            verbs.iter().map(|verb| Need::new(verb, "", "pods/portforward", why).named(names)),
        );
    }
    if let Some(why) = because(&deletes) {
        needs.push(Need::new("delete", "", "pods", &why).named(names));
    }
    if let Some(why) = because(&|condition| condition.life == Life::Evicted) {
        needs.push(Need::new("create", "", "pods/eviction", &why).named(names));
    }
    if let Some(why) = because(&|condition| !condition.machine.is_healthy()) {
        for verb in ["get", "patch"] {
            let need = Need::new(verb, "", "nodes", &why);
            needs.push(Need { of_cluster: true, ..need });
        }
    }
    if let (Some(why), Some((kind, name))) =
        (because(&|condition| !condition.controller.is_healthy()), known.chosen.controller())
    {
        needs.push(Need::new("patch", "apps", kind.plural(), &why).named(&[name]));
    }
    let mut optional = |verb, what, names: &[String], why| {
        let need = Need::new(verb, "", what, why).named(names);
        needs.push(Need { optional: true, ..need });
    };
    if known.faults.iter().any(|(_, c)| needs_agent(c) || wants_agent(c)) {
        let early = "to say at once why an agent's image cannot be had";
        optional("list", "events", &[], early);
        optional("watch", "events", &[], early);
    }
    if known.faults.iter().any(|(_, condition)| is_shaped(condition)) {
        let why = "for `firedrill plan`, to find out how links can be shaped";
        for verb in ["create", "delete"] {
            needs.push(Need { optional: true, ..Need::new(verb, "batch", "jobs", why) });
        }
    }
    for verb in ["list", "watch"] {
        let what = "endpointslices";
        let why = "to send clients only to ready endpoints";
        let need = Need::new(verb, "discovery.k8s.io", what, why);
        needs.push(Need { optional: true, advised: true, ..need });
    }
    if machines {
        let need = Need::new("watch", "", "nodes", "to say when machines are lost for the cluster");
        needs.push(Need { optional: true, of_cluster: true, ..need });
    }
    let mut optional = |verb, what, names: &[String], why| {
        let need = Need::new(verb, "", what, why).named(names);
        needs.push(Need { optional: true, ..need });
    };
    optional("create", "events", &[], "to tell on the pods that they are drilled");
    optional("get", "pods/log", names, "to keep the nodes' logs");
    needs.extend(of_marks(known));
    needs
}

/// Optional permissions for marking changed machines and controllers with Events, and for finding them later by their
/// labels.
fn of_marks(known: &Known) -> Vec<Need> {
    let any = |so: &dyn Fn(&Condition) -> bool| known.faults.iter().any(|(_, c)| so(c));
    let machines = any(&|condition| !condition.machine.is_healthy());
    if !machines && !any(&|condition| condition.controller.replicas.is_some()) {
        return vec![];
    }
    let optional = |need| Need { optional: true, ..need };
    let of_cluster = |verb, what, why| Need { of_cluster: true, ..Need::new(verb, "", what, why) };
    let heal = "for `firedrill heal --cluster-of`, should nobody else be left to heal";
    let told = "to tell on the machines that they are drilled";
    let mut needs = vec![];
    needs.extend(machines.then(|| optional(of_cluster("create", "events", told))));
    needs.extend((!known.machines).then(|| optional(of_cluster("list", "nodes", heal))));
    for kind in [Kind::StatefulSet, Kind::Deployment] {
        needs.push(optional(Need::new("list", "apps", kind.plural(), heal)));
    }
    needs
}

/// The roles that grant exactly these permissions, as YAML: one for the namespace and, if necessary, one for the
/// cluster. Optional permissions are comments, unless they are advised.
pub(super) fn roles(needs: &[Need], name: &str, namespace: &str) -> String {
    let of = |cluster: bool| needs.iter().filter(move |need| need.of_cluster == cluster);
    let head = "apiVersion: rbac.authorization.k8s.io/v1\n";
    let mut text = format!(
        "{head}kind: Role\nmetadata: {{name: {name}, namespace: {}}}\nrules:\n{}",
        scalar(namespace),
        rules(of(false))
    );
    if of(true).next().is_some() {
        text += &format!(
            "---\n{head}kind: ClusterRole\nmetadata: {{name: {}}}\nrules:\n{}",
            cluster_role(name, namespace),
            rules(of(true))
        );
    }
    text
}

/// The name of the cluster role. It contains the namespace, because cluster roles of all namespaces share their
/// names.
pub(super) fn cluster_role(name: &str, namespace: &str) -> String {
    format!("{name}-of-{namespace}")
}

/// Quotes a name if YAML would not read it as a string. A namespace can be called `1` or `true`.
pub(super) fn scalar(text: &str) -> String {
    let means_else = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"].contains(&text);
    let fine = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '.');
    let plain = text.starts_with(|c: char| c.is_ascii_lowercase()) && text.chars().all(fine);
    match plain && !means_else {
        true => text.to_string(),
        false => serde_json::Value::from(text).to_string(),
    }
}

fn rules<'a>(needs: impl Iterator<Item = &'a Need>) -> String {
    let mut grouped: Vec<Vec<&Need>> = vec![];
    for need in needs {
        let like = |rule: &&mut Vec<&Need>| {
            rule.first().is_some_and(|first| {
                (first.group, first.what(), &first.names, first.optional)
                    == (need.group, need.what(), &need.names, need.optional)
            })
        };
        match grouped.iter_mut().find(like) {
            Some(rule) => rule.push(need),
            None => grouped.push(vec![need]),
        }
    }
    grouped.iter().map(|rule| self::rule(rule)).collect()
}

fn rule(needs: &[&Need]) -> String {
    let Some(first) = needs.first() else { return String::new() };
    let verbs: Vec<&str> = needs.iter().map(|need| need.verb).collect();
    let mut reasons: Vec<&str> = needs.iter().map(|need| need.why.as_str()).collect();
    reasons.dedup();
    let names = match first.names.is_empty() {
        true => String::new(),
        false => {
            let names: Vec<String> = first.names.iter().map(|name| scalar(name)).collect();
            format!(", resourceNames: [{}]", names.join(", "))
        }
    };
    let or_not = if first.optional { "optional, " } else { "" };
    let optional = if first.optional && !first.advised { "# " } else { "" };
    format!(
        "# {or_not}{}\n{optional}- {{apiGroups: [{}], resources: [{}]{names}, verbs: [{}]}}\n",
        reasons.join("; "),
        scalar(first.group),
        first.what(),
        verbs.join(", ")
    )
}

/// Quotes any string for YAML. JSON strings are valid YAML.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::condition::{Closed, Controller, Machine};

    fn life(life: Life) -> Condition {
        Condition { life, ..Condition::default() }
    }

    fn told(known: &Known) -> Vec<String> {
        let needs = needs(known);
        needs.iter().filter(|need| !need.optional).map(|need| need.told("db")).collect()
    }

    fn known<'a>(chosen: &'a Chosen, faults: &'a [(String, Condition)]) -> Known<'a> {
        Known { chosen, names: None, machines: false, forwarded: false, release: 34, faults }
    }

    #[test]
    fn faults_need_only_their_own_permissions() {
        let chosen = Chosen::Selector("app=etcd".into());
        let found = [
            "list pods in namespace db: to find the nodes",
            "watch pods in namespace db: to follow the nodes' pods",
        ];
        assert_eq!(told(&known(&chosen, &[])), found);
        let deletes = [("kill (line 7)".to_string(), life(Life::Killed))];
        assert_eq!(
            told(&known(&chosen, &deletes))[2..],
            ["delete pods in namespace db: for kill (line 7)"]
        );
        for life in [life(Life::Crashed), life(Life::Paused)] {
            let joins = [("pause (line 9)".to_string(), life)];
            let agent = [
                "patch pods/ephemeralcontainers in namespace db: for pause (line 9)",
                "get pods/attach in namespace db: for pause (line 9)",
            ];
            assert_eq!(told(&known(&chosen, &joins))[2..], agent);
        }
    }

    #[test]
    fn agent_permissions_are_optional_for_kill() {
        let chosen = Chosen::Selector("app=etcd".into());
        let faults = [("kill (line 7)".to_string(), life(Life::Killed))];
        let needs = needs(&known(&chosen, &faults));
        let of_agents = needs.iter().find(|need| need.part == "ephemeralcontainers").unwrap();
        assert!(of_agents.optional && of_agents.advised);
        let text = roles(&needs, "x", "db");
        assert!(
            text.contains("\n- {apiGroups: [\"\"], resources: [pods/ephemeralcontainers]"),
            "{text}"
        );
    }

    #[test]
    fn machine_and_controller_faults_need_patch() {
        let chosen = Chosen::StatefulSet("etcd".into());
        let machine = Machine { closed: Closed::Machine, ..Machine::default() };
        let drain = Condition { machine, ..life(Life::Evicted) };
        let controller = Controller { replicas: Some(1), ..Controller::default() };
        let scale = Condition { controller, ..Condition::default() };
        let faults = [("drain (line 7)".to_string(), drain), ("scale (line 8)".to_string(), scale)];
        let told = told(&known(&chosen, &faults));
        assert_eq!(
            told[3..],
            [
                "create pods/eviction in namespace db: for drain (line 7)",
                "get nodes in the cluster: for drain (line 7)",
                "patch nodes in the cluster: for drain (line 7)",
                "patch statefulsets.apps etcd in namespace db: for scale (line 8)",
            ]
        );
        let machine = Machine { closed: Closed::Zone, ..Machine::default() };
        let faults =
            [("datacenter-loss (line 7)".into(), Condition { machine, ..life(Life::Killed) })];
        let told = self::told(&known(&chosen, &faults));
        assert_eq!(told[3], "list nodes in the cluster: to learn the zones of machines");
    }

    #[test]
    fn newer_releases_need_create_for_streams() {
        let chosen = Chosen::StatefulSet("etcd".into());
        let faults = [("pause (line 9)".to_string(), life(Life::Paused))];
        let of = Known { release: 35, machines: true, ..known(&chosen, &faults) };
        let told = told(&of);
        for need in [
            "get statefulsets.apps etcd in namespace db: to find the nodes",
            "list nodes in the cluster: to learn the zones of machines",
            "create pods/attach in namespace db: for pause (line 9)",
        ] {
            assert!(told.iter().any(|told| told == need), "{told:#?}");
        }
    }

    #[test]
    fn shared_permission_lists_its_faults() {
        let chosen = Chosen::Names(vec!["a".into()]);
        let faults: Vec<_> =
            (1..=5).map(|line| (format!("kill (line {line})"), life(Life::Killed))).collect();
        let last = told(&known(&chosen, &faults)).pop().unwrap();
        assert_eq!(
            last,
            "delete pods in namespace db: for kill (line 1), kill (line 2), kill (line 3) and others"
        );
    }

    #[test]
    fn roles_group_verbs_and_list_pod_names() {
        let chosen = Chosen::StatefulSet("etcd".into());
        let faults = [
            ("crash (line 8)".to_string(), life(Life::Crashed)),
            ("stop (line 9)".to_string(), life(Life::Stopped)),
        ];
        let names = ["etcd-0", "etcd-1"].map(String::from).to_vec();
        let of = Known { names: Some(names), machines: true, ..known(&chosen, &faults) };
        insta::assert_snapshot!(roles(&needs(&of), "firedrill-x", "db"), @r#"
        apiVersion: rbac.authorization.k8s.io/v1
        kind: Role
        metadata: {name: firedrill-x, namespace: db}
        rules:
        # to find the nodes; to follow the nodes' pods
        - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
        # to find the nodes
        - {apiGroups: [apps], resources: [statefulsets], resourceNames: [etcd], verbs: [get]}
        # for crash (line 8)
        - {apiGroups: [""], resources: [pods/ephemeralcontainers], resourceNames: [etcd-0, etcd-1], verbs: [patch]}
        # for crash (line 8)
        - {apiGroups: [""], resources: [pods/attach], resourceNames: [etcd-0, etcd-1], verbs: [get]}
        # for stop (line 9)
        - {apiGroups: [""], resources: [pods], resourceNames: [etcd-0, etcd-1], verbs: [delete]}
        # optional, to say at once why an agent's image cannot be had; to tell on the pods that they are drilled
        # - {apiGroups: [""], resources: [events], verbs: [list, watch, create]}
        # optional, to send clients only to ready endpoints
        - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
        # optional, to keep the nodes' logs
        # - {apiGroups: [""], resources: [pods/log], resourceNames: [etcd-0, etcd-1], verbs: [get]}
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: firedrill-x-of-db}
        rules:
        # to learn the zones of machines
        - {apiGroups: [""], resources: [nodes], verbs: [list]}
        # optional, to say when machines are lost for the cluster
        # - {apiGroups: [""], resources: [nodes], verbs: [watch]}
        "#);
        let many = (0..=NAMED_MAX).map(|n| format!("etcd-{n}")).collect();
        let of = Known { names: Some(many), machines: false, ..of };
        let text = roles(&needs(&of), "firedrill-x", "db");
        assert!(!text.contains("etcd-0") && !text.contains("ClusterRole"), "{text}");
    }

    #[test]
    fn names_stay_strings_in_yaml() {
        assert_eq!(scalar("etcd-0.x"), "etcd-0.x");
        for odd in ["1", "true", "1e3", "", "a: b", "~", "-"] {
            let read: serde_json::Value =
                serde_yaml::from_str(&format!("[{}]", scalar(odd))).unwrap();
            assert_eq!(read, serde_json::json!([odd]), "{odd}");
        }
    }
}
