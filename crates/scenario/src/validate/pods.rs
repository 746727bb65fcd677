//! Rules of the Kubernetes target that need no cluster.

use std::collections::BTreeSet;
use std::num::NonZeroU16;

use super::Rules;
use crate::error::{PodError, RuleError};
use crate::fault::{At, Place};
use crate::{Kubernetes, LeaderQuery, PodSet, Target};

/// Whether a text can be the name of an object in a cluster.
fn is_name(name: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
    name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_valid)
}

fn is_label_selector(text: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_./=!,() ".contains(c);
    !text.trim().is_empty() && text.chars().all(is_valid)
}

/// Whether a text has the form NAME or NAMESPACE/NAME.
fn is_object(text: &str) -> bool {
    text.splitn(2, '/').all(is_name)
}

impl Rules<'_> {
    /// Checks a query for a leader that asks the cluster.
    pub(super) fn leader_in_cluster(&mut self, query: &At<LeaderQuery>) {
        let is_cluster =
            self.scenario.target.platforms().iter().any(|one| matches!(one, Target::Kubernetes(_)));
        let error = match &query.value {
            LeaderQuery::Label(_) if !is_cluster => PodError::LeaderWithoutCluster("label"),
            LeaderQuery::Lease(_) if !is_cluster => PodError::LeaderWithoutCluster("lease"),
            LeaderQuery::Label(text) if !is_label_selector(text) => {
                PodError::InvalidLeaderLabel(text.clone())
            }
            LeaderQuery::Lease(text) if !is_object(text) => PodError::InvalidLease(text.clone()),
            _ => return,
        };
        self.refuse(query.place, RuleError::Pod(error));
    }

    pub(super) fn pods(&mut self, pods: &Kubernetes) {
        let sets = pods.pod_sets();
        if sets.is_empty() {
            self.pod_set(self.scenario.target.place, &pods.ungrouped());
        }
        for (group, set) in &sets {
            let place = group.map_or(self.scenario.target.place, |name| pods.groups[name].place);
            self.pod_set(place, set);
        }
        self.ready_port(&pods.ready.port, &pods.ports);
        self.entry_point(pods);
        self.controller_faults(pods, &sets);
    }

    fn pod_set(&mut self, parent: Place, set: &PodSet) {
        self.exactly_one(
            parent,
            &[
                ("selector", set.selector.as_ref().map(|at| at.place)),
                ("statefulset", set.statefulset.as_ref().map(|at| at.place)),
                ("deployment", set.deployment.as_ref().map(|at| at.place)),
                ("daemonset", set.daemonset.as_ref().map(|at| at.place)),
                ("pods", set.pods.as_ref().map(|at| at.place)),
            ],
        );
        if let Some(namespace) = set.namespace.as_ref().filter(|name| !is_name(name)) {
            let error = PodError::InvalidNamespace(namespace.value.clone());
            self.refuse(namespace.place.or(parent), RuleError::Pod(error));
        }
        let named = [&set.selector, &set.statefulset, &set.deployment, &set.daemonset];
        let empty = named.into_iter().flatten().find(|at| at.trim().is_empty()).map(|at| at.place);
        let none = set.pods.as_ref().filter(|at| at.is_empty()).map(|at| at.place);
        if let Some(place) = empty.or(none) {
            self.refuse(place.or(parent), RuleError::EmptyPodSelection);
        }
    }

    /// Checks `service` and `ingress`.
    fn entry_point(&mut self, pods: &Kubernetes) {
        let (field, text) = match (&pods.service, &pods.ingress) {
            (None, None) => return,
            (Some(service), None) => ("service", service),
            (None, Some(ingress)) => ("ingress", ingress),
            (Some(_), Some(ingress)) => {
                return self.refuse(ingress.place, RuleError::Pod(PodError::ServiceAndIngress));
            }
        };
        let is_valid = match text.split_once(':') {
            Some((name, port)) if field == "service" => is_object(name) && is_name(port),
            Some((name, port)) => is_object(name) && port.parse::<NonZeroU16>().is_ok(),
            None => is_object(text),
        };
        let error = match self.scenario.client().and_then(|client| client.http()) {
            _ if !is_valid => PodError::InvalidEntryPoint { field, text: text.value.clone() },
            Some(http) if http.node_access().is_some() => return,
            None if self.scenario.inject_only && self.scenario.workload.is_none() => return,
            Some(_) => PodError::EntryPointWithUrl(field),
            _ => PodError::EntryPointWithoutHttp(field),
        };
        self.refuse(text.place, RuleError::Pod(error));
    }

    /// Checks that faults of a controller each change one controller. Planning refuses nodes without one.
    fn controller_faults(&mut self, pods: &Kubernetes, sets: &[(Option<&str>, PodSet)]) {
        for (at, group) in self.scenario.controller_groups() {
            let Some((place, fault)) = self.scenario.all_faults().nth(at) else { continue };
            let group = group.as_deref();
            let sets = sets.iter().filter(|(name, _)| group.is_none() || *name == group);
            let describe = |set: &PodSet| {
                let (kind, name) = set.controller()?;
                let namespace = pods.namespace_of(set);
                let prefix = (namespace != pods.namespace).then(|| format!("{namespace}/"));
                Some(format!("{}{kind}/{name}", prefix.unwrap_or_default()))
            };
            let found: Vec<_> = sets.map(|(_, set)| describe(set)).collect();
            let controllers: BTreeSet<_> = found.iter().flatten().cloned().collect();
            let error = match group {
                _ if controllers.len() > 1 => PodError::SeveralControllers {
                    fault: fault.name(),
                    controllers: controllers.into_iter().collect(),
                },
                Some(group) if found.contains(&None) => {
                    PodError::NoController { fault: fault.name(), group: group.into() }
                }
                _ => continue,
            };
            self.refuse(fault.place.or(place), RuleError::Pod(error));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Scenario;

    fn errors(target: &str, client: &str, fault: &str) -> String {
        let text = format!(
            "name: x\ntarget: {{kubernetes: {{{target}}}}}\n\
             workload: {{client: {client}, model: requests, rate: 1/s}}\n\
             faults: [{{at: 1s, for: 1s, inject: {{{fault}}}}}]"
        );
        let errors = Scenario::parse("s.yaml", &text, &[]).err().unwrap_or_default();
        errors.iter().map(|error| error.render()).collect()
    }

    #[test]
    fn fault_of_a_controller_needs_exactly_one() {
        let groups = "statefulset: pg, groups: {api: {deployment: a}, c: [{selector: a=b}]}";
        let errors = |fault| errors(groups, "http", fault);
        assert_eq!(errors("scale: {to: 1, group: api}"), "");
        assert!(errors("scale: {to: 1}").contains("deployment/a, statefulset/pg"));
        assert!(errors("rollout-restart: {group: c}").contains("group `c` has pods that"));
    }

    #[test]
    fn equal_controllers_of_two_namespaces_are_two() {
        let groups = "groups: {a: [{deployment: a}, {namespace: b, deployment: a}]}, service: b/a";
        let errors = errors(groups, "http", "scale: {to: 1, group: a}");
        assert!(errors.contains("several: b/deployment/a, deployment/a"), "{errors}");
    }

    #[test]
    fn default_namespace_is_changed_only_if_it_has_nodes() {
        let namespaces = |target: &str| {
            serde_yaml::from_str::<crate::Kubernetes>(target).unwrap().namespaces().join(" ")
        };
        let groups = "groups: {a: {namespace: x, selector: a}, b: {namespace: data, selector: b}}";
        assert_eq!(namespaces(&format!("{{{groups}}}")), "data x");
        assert_eq!(namespaces(&format!("{{{groups}, selector: c}}")), "default data x");
        assert_eq!(namespaces(&format!("{{{groups}, namespace: x}}")), "x data");
    }

    #[test]
    fn leader_by_label_or_lease_needs_a_cluster_and_a_valid_text() {
        let errors = |target: &str, leader: &str| {
            let text = format!(
                "name: x\ntarget: {{{target}}}\ngroups: {{db: {{leader: {{{leader}}}}}}}\n\
                 inject_only: true\nfaults: [{{at: 1s, for: 1s, inject: {{kill: {{nodes: one}}}}}}]"
            );
            let errors = Scenario::parse("s.yaml", &text, &[]).err().unwrap_or_default();
            errors.iter().map(|error| error.render()).collect::<String>()
        };
        let pods = "kubernetes: {groups: {db: {selector: a}}}";
        assert_eq!(errors(pods, "label: role=primary") + &errors(pods, "lease: data/db"), "");
        assert!(errors(pods, "label: 'role: primary'").contains("such as role=primary"));
        assert!(errors(pods, "lease: ''").contains("NAMESPACE/NAME"));
        assert!(errors("docker: {project: a}", "lease: db").contains("target `kubernetes`"));
    }

    #[test]
    fn invalid_groups_and_entry_points_are_refused() {
        for (target, client, expected) in [
            ("groups: {a: {container: c}}", "http", "`statefulset`"),
            ("groups: {a: []}", "http", "found an empty list"),
            ("deployment: a, service: a, ingress: a", "http", "not both"),
            ("deployment: a, service: a/b/c", "http", "expected NAME or NAME:PORT"),
            (
                "groups: {a: {namespace: 'a b', daemonset: a}}",
                "http",
                "not the name of a namespace",
            ),
            ("deployment: a, ingress: 'a:http'", "http", "expected NAME or NAME:PORT"),
            ("deployment: a, service: a", "{http: {url: 'http://a/'}}", "has a `url`"),
            ("deployment: a, service: a", "etcd", "only the client `http`"),
        ] {
            let errors = errors(target, client, "kill: {nodes: one}");
            assert!(errors.contains(expected), "{target}: {errors}");
        }
    }
}
