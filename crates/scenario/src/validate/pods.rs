//! Rules of the Kubernetes target that need no cluster.

use std::collections::BTreeSet;
use std::num::NonZeroU16;

use super::Rules;
use crate::error::{PodError, RuleError};
use crate::fault::{Place, Spec};
use crate::{Kubernetes, PodSet};

impl Rules<'_> {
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
        self.controller_faults(&sets);
    }

    fn pod_set(&mut self, parent: Place, set: &PodSet) {
        self.exactly_one(
            parent,
            &[
                ("selector", set.selector.as_ref().map(|at| at.place)),
                ("statefulset", set.statefulset.as_ref().map(|at| at.place)),
                ("deployment", set.deployment.as_ref().map(|at| at.place)),
                ("pods", set.pods.as_ref().map(|at| at.place)),
            ],
        );
        let named = [&set.selector, &set.statefulset, &set.deployment];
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
        let is_name = |name: &str| {
            let is_valid = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
            name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_valid)
        };
        let is_valid = match text.split_once(':') {
            Some((name, port)) if field == "service" => is_name(name) && is_name(port),
            Some((name, port)) => is_name(name) && port.parse::<NonZeroU16>().is_ok(),
            None => is_name(text),
        };
        let error = match self.scenario.client().and_then(|client| client.http()) {
            _ if !is_valid => PodError::InvalidEntryPoint { field, text: text.value.clone() },
            Some(http) if http.node_access().is_some() => return,
            Some(_) => PodError::EntryPointWithUrl(field),
            _ => PodError::EntryPointWithoutHttp(field),
        };
        self.refuse(text.place, RuleError::Pod(error));
    }

    /// Checks that faults of a controller each change one controller. Planning refuses nodes without one.
    fn controller_faults(&mut self, sets: &[(Option<&str>, PodSet)]) {
        for (place, fault) in self.scenario.all_faults() {
            let Some(group) = Spec::controller_group(fault) else { continue };
            let sets = sets.iter().filter(|(name, _)| group.is_none() || *name == group);
            let found: Vec<_> = sets.map(|(_, set)| set.controller()).collect();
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
    fn invalid_groups_and_entry_points_are_refused() {
        for (target, client, expected) in [
            ("groups: {a: {container: c}}", "http", "`statefulset`"),
            ("groups: {a: []}", "http", "found an empty list"),
            ("deployment: a, service: a, ingress: a", "http", "not both"),
            ("deployment: a, service: a/b", "http", "expected NAME or NAME:PORT"),
            ("deployment: a, ingress: 'a:http'", "http", "expected NAME or NAME:PORT"),
            ("deployment: a, service: a", "{http: {url: 'http://a/'}}", "has a `url`"),
            ("deployment: a, service: a", "etcd", "only the client `http`"),
        ] {
            let errors = errors(target, client, "kill: {nodes: one}");
            assert!(errors.contains(expected), "{target}: {errors}");
        }
    }
}
