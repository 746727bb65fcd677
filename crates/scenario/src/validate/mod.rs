//! Checks rules that involve several fields. Each error is reported at the position of the field that violates the
//! rule.
//!
//! May use `error`, `values`, `system`, `workload`, `fault`, `source` and `sections`.

mod dependencies;
mod deploys;
mod geography;
mod groups;
mod known_failure;
mod messages;
mod operations;
mod pods;
mod probes;
mod protection;
mod runbooks;
mod sites;
mod steering;
mod steps;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};

use crate::error::RateError;
use crate::error::RuleError;
use crate::fault::{At, NODE_KEYWORDS, Place};
use crate::source::diagnostic::Diagnostic;
use crate::system::targets::{Docker, EnvValue, LOCAL_NODES_MAX, Local, Target};
use crate::values::placeholders::Variable;
use crate::{ClientSpec, Scenario, Template};
use firedrill_judge::Spec;

/// Validates a decoded scenario. Returns the errors sorted by position.
pub fn validate(scenario: &Scenario) -> Vec<Diagnostic> {
    let mut rules = Rules { scenario, errors: vec![] };
    rules.target();
    rules.targets();
    rules.groups();
    rules.scopes();
    rules.traffic();
    rules.keys();
    rules.checks();
    rules.known_failure();
    rules.client();
    rules.requests();
    rules.operations();
    rules.messages();
    rules.model_support();
    rules.probes();
    rules.steering();
    rules.protection();
    rules.deploys();
    rules.steps();
    rules.tests();
    rules.runbooks();
    rules.dependencies();
    rules.surges();
    rules.geography();
    rules.errors.sort_by_key(|(place, _)| *place);
    rules.errors.into_iter().map(|(_, diagnostic)| diagnostic).collect()
}

struct Rules<'a> {
    scenario: &'a Scenario,
    errors: Vec<(Place, Diagnostic)>,
}

impl Rules<'_> {
    fn refuse(&mut self, place: Place, error: RuleError) {
        let found = (place, self.scenario.sources.diagnose(place, error.to_string(), error.help()));
        // All groups of local nodes share some fields.
        if !self.errors.contains(&found) {
            self.errors.push(found);
        }
    }

    fn surges(&mut self) {
        for (place, factor) in self.scenario.surge_factors() {
            let error = match &self.scenario.workload {
                None => RateError::SurgeWithoutWorkload,
                Some(load) if load.rate.peak() * factor > 1e6 => RateError::SurgeTooHigh,
                Some(_) => continue,
            };
            self.refuse(place, RuleError::Rate(error));
        }
    }

    fn target(&mut self) {
        if let Target::Local(local) = &self.scenario.target.value {
            self.local_groups(local);
            for (_, part) in local.parts() {
                self.nodes(&part);
                self.ports(&part);
                self.templates(&part);
                self.store(&part);
            }
        }
        if let Target::Docker(docker) = &self.scenario.target.value {
            self.containers(docker);
        }
        if let Target::Kubernetes(pods) = &self.scenario.target.value {
            self.pods(pods);
        }
        if let Target::External(external) = &self.scenario.target.value {
            self.external(external);
        }
        if let Target::Sites(sites) = &self.scenario.target.value {
            self.sites(sites);
        }
    }

    /// There must be only one target of each kind, because `--target` selects by kind.
    fn targets(&mut self) {
        let mut known = vec![self.scenario.target.kind()];
        // After `--target`, the selected target is in both `target` and `targets`.
        let others = self.scenario.targets.iter().filter(|t| t.place != self.scenario.target.place);
        for other in others {
            let kind = other.kind();
            if known.contains(&kind) {
                self.refuse(other.place, RuleError::DuplicateTarget(kind.to_string()));
            }
            known.push(kind);
        }
    }

    /// Checks that the containers are selected in exactly one way, and that the port in `ready` exists.
    fn containers(&mut self, docker: &Docker) {
        self.exactly_one(
            self.scenario.target.place,
            &[
                ("compose", docker.compose.as_ref().map(|at| at.place)),
                ("project", docker.project.as_ref().map(|at| at.place)),
                ("selector", docker.selector.as_ref().map(|at| at.place)),
                ("containers", docker.containers.as_ref().map(|at| at.place)),
            ],
        );
        if let (Some(context), Some(_)) = (&docker.context, &docker.engine) {
            self.refuse(context.place, RuleError::BothEngineAndContext);
        }
        if docker.compose.is_none() && !docker.profiles.is_empty() {
            self.refuse(docker.profiles.place, RuleError::NeedsCompose("profiles"));
        }
        if docker.compose.is_none() && !docker.share_folders.is_empty() {
            self.refuse(docker.share_folders.place, RuleError::NeedsCompose("share_folders"));
        }
        self.ready_port(&docker.ready.port, &docker.ports);
    }

    /// Checks that the pods are selected in exactly one way that is not empty, and that the port in `ready` exists.
    /// Checks that exactly one of these fields is set. `parent` is the position of their mapping.
    fn exactly_one(&mut self, parent: Place, fields: &[(&'static str, Option<Place>)]) {
        let mut places = fields.iter().filter_map(|(_, place)| *place);
        let names = fields.iter().map(|(name, _)| *name).collect();
        match (places.next(), places.next()) {
            (None, _) => self.refuse(parent, RuleError::NoneOf(names)),
            (Some(_), Some(second)) => self.refuse(second, RuleError::SeveralOf(names)),
            (Some(_), None) => {}
        }
    }

    fn ready_port<T>(&mut self, port: &At<String>, ports: &BTreeMap<String, T>) {
        if port.place.is_known() && !ports.contains_key(&port.value) {
            let known = ports.keys().cloned().collect();
            self.refuse(
                port.place,
                RuleError::UnknownContainerPort { port: port.value.clone(), known },
            );
        }
    }

    fn nodes(&mut self, local: &Local) {
        match (&local.zones, &local.nodes) {
            (Some(_), Some(nodes)) => {
                self.refuse(nodes.place, RuleError::BothZonesAndNodes);
            }
            (Some(zones), None) => {
                let total: u64 = zones.values().map(|n| u64::from(*n)).sum();
                self.node_count(zones.place, total);
                self.names(zones.place, "zone", zones.keys());
            }
            (None, Some(nodes)) => {
                self.node_count(nodes.place, nodes.len() as u64);
                self.names(nodes.place, "node", nodes.keys());
                self.names(nodes.place, "zone", nodes.values());
            }
            (None, None) => {}
        }
    }

    fn node_count(&mut self, place: Place, total: u64) {
        if !(1..=LOCAL_NODES_MAX as u64).contains(&total) {
            self.refuse(
                place,
                RuleError::NodeCountOutOfRange { max: LOCAL_NODES_MAX, found: total },
            );
        }
    }

    /// Names become part of file names and node lists.
    fn names<'n>(
        &mut self,
        place: Place,
        kind: &'static str,
        names: impl Iterator<Item = &'n String>,
    ) {
        for name in names {
            let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
            if name.is_empty()
                || name.len() > 63
                || name.starts_with('.')
                || !name.chars().all(fits)
            {
                self.refuse(place, RuleError::InvalidName { kind, name: name.clone() });
            } else if NODE_KEYWORDS.contains(&name.as_str()) {
                self.refuse(place, RuleError::ReservedName { kind, name: name.clone() });
            }
        }
    }

    fn ports(&mut self, local: &Local) {
        let needs_port =
            !local.ports.is_empty() || local.command.is_none() || local.ready.port.place.is_known();
        if needs_port && !local.ports.contains(&local.ready.port.value) {
            let port = local.ready.port.value.clone();
            let known = local.ports.value.clone();
            let place = local.ready.port.place.or(local.ports.place);
            self.refuse(place, RuleError::UnknownLocalPort { port, known });
        }
        let mut seen = BTreeSet::new();
        for port in local.ports.iter() {
            if !seen.insert(port) {
                self.refuse(local.ports.place, RuleError::DuplicatePort(port.clone()));
            }
            if port.is_empty() || !port.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
                self.refuse(local.ports.place, RuleError::InvalidPortName(port.clone()));
            }
        }
    }

    fn templates(&mut self, local: &Local) {
        let command = local.command.iter().flatten();
        for template in command.chain(local.env.values().filter_map(EnvValue::template)) {
            self.template(local, template, |_| true);
        }
        // A node's description must be the same for all its peers, so it cannot contain a data folder or a listening
        // address.
        let is_allowed_in_peers = |v: &Variable| {
            matches!(
                v,
                Variable::Name | Variable::Zone | Variable::Index | Variable::Address { .. }
            )
        };
        // The default `peers` template only matters if a template uses `{peers}`.
        let peers = &local.peers;
        let place = match &local.command {
            _ if peers.place.is_known() => Some(peers.place),
            None => Some(local.ports.place),
            Some(command) => {
                let uses_peers = |t: &&At<Template>| t.variables().any(|v| *v == Variable::Peers);
                let env = local.env.values().filter_map(EnvValue::template);
                command.iter().chain(env).find(uses_peers).map(|t| t.place)
            }
        };
        if let Some(place) = place {
            self.template(local, &At { place, value: peers.value.clone() }, is_allowed_in_peers);
        }
        if local.command.as_ref().is_some_and(Vec::is_empty) {
            let place = local.ports.place;
            self.refuse(place, RuleError::EmptyCommand);
        }
    }

    fn template(
        &mut self,
        local: &Local,
        template: &At<Template>,
        allowed: impl Fn(&Variable) -> bool,
    ) {
        for variable in template.variables() {
            self.reference(template, variable);
            self.zone_peers(local, template.place, variable);
            self.dependency_placeholder(template.place, variable);
            let unknown = variable.port().filter(|port| !local.ports.iter().any(|p| p == port));
            if let Some(port) = unknown {
                let error = RuleError::UnknownTemplatePort {
                    port: port.into(),
                    template: template.to_string(),
                    known: local.ports.value.clone(),
                };
                self.refuse(template.place, error);
            } else if !allowed(variable) {
                self.refuse(template.place, RuleError::PlaceholderInPeers(variable.to_string()));
            }
        }
    }

    fn keys(&mut self) {
        let Some(workload) = &self.scenario.workload else { return };
        let model = workload.model;
        let keys = workload.keys.value;
        let min = model.min_keys();
        if keys < min {
            self.refuse(workload.keys.place, RuleError::TooFewKeys { model, min, found: keys });
        }
    }

    fn model_support(&mut self) {
        let Some(workload) = &self.scenario.workload else { return };
        let client = workload.client.name();
        let model = workload.model;
        let supported = workload.client.models();
        if !supported.contains(&model) {
            self.refuse(
                workload.client.place,
                RuleError::UnsupportedModel { client, model, supported },
            );
        }
    }

    fn checks(&mut self) {
        let model = self.scenario.workload.as_ref().map(|workload| workload.model.name());
        for check in self.scenario.workload_checks() {
            if let Some(Err(message)) = model.map(|model| check.fits(model)) {
                self.refuse(check.place, RuleError::InvalidCheck(message));
            }
            if let Spec::Sessions(spec) = &check.value
                && spec.guarantees.is_empty()
            {
                self.refuse(check.place, RuleError::NoGuarantees);
            }
        }
        let is_http = self.scenario.workload.as_ref().is_some_and(|load| load.http().is_some());
        if let Some(traces) = &self.scenario.traces
            && !is_http
        {
            self.refuse(traces.place, RuleError::TracesWithoutHttp);
        }
        let Some(model) = model else { return };
        // Only registers and logs can be checked during the drill.
        let is_live = matches!(model, "register" | "log");
        let supports_fail_fast =
            |check: &At<Spec>| is_live && matches!(check.value, Spec::Linearizable | Spec::Log);
        if let Some(fast) = self.scenario.fail_fast.filter(|fast| fast.value)
            && !self.scenario.checks.iter().any(supports_fail_fast)
        {
            self.refuse(fast.place, RuleError::FailFastWithoutCheck);
        }
    }

    /// The embedded store only supports its own client protocol.
    fn client(&mut self) {
        let Target::Local(local) = &self.scenario.target.value else { return };
        let Some(client) = self.scenario.client() else { return };
        let name = client.name();
        let supports_store = matches!(client.value, ClientSpec::Store | ClientSpec::Exec(_));
        if local.command.is_none() && local.groups.is_empty() && !supports_store {
            self.refuse(self.scenario.target.place, RuleError::ClientOnEmbeddedStore(name));
        }
    }

    fn requests(&mut self) {
        let Some(At { value, place }) = self.scenario.client() else { return };
        let Some(client) = value.http() else { return };
        for (place, error) in client.validate() {
            self.refuse(place, error);
        }
        let known: Vec<&str> = match &self.scenario.target.value {
            Target::Local(local) if !local.groups.is_empty() => vec![],
            Target::Local(local) => local.ports.iter().map(String::as_str).collect(),
            Target::Docker(docker) => docker.ports.keys().map(String::as_str).collect(),
            Target::External(_) => vec!["client"],
            // The runner compares these with the nodes.
            Target::Kubernetes(_) | Target::Sites(_) => vec![],
        };
        let port = client.node_access().and_then(|to| to.port);
        if let Some(port) = port.filter(|port| !known.is_empty() && !known.contains(port)) {
            let place = client.url.as_ref().map_or(*place, |url| url.place);
            let known = known.into_iter().map(String::from).collect();
            self.refuse(place, RuleError::UnknownHttpPort { port: port.into(), known });
        }
    }

    fn store(&mut self, local: &Local) {
        if local.command.is_some() && !local.bugs.is_empty() {
            self.refuse(local.bugs.place, RuleError::BugsWithCommand);
        }
    }
}
