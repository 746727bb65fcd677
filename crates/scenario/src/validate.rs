//! Checks rules that involve several fields. Each error is reported at the position of the field that violates the
//! rule.

mod probes;
mod traffic;

use std::collections::BTreeMap;

use super::diagnostic::Diagnostic;
use super::placeholders::Variable;
use super::suggest;
use super::target::{Docker, EnvValue, Kubernetes, LOCAL_NODES_MAX, Local, Target};
use super::{ClientSpec, Scenario, Template};
use crate::fault::{At, Place};
use firedrill_check::check::Spec;
use firedrill_core::model::Model;

/// Validates a decoded scenario. Returns the errors sorted by position.
pub fn validate(scenario: &Scenario) -> Vec<Diagnostic> {
    let mut rules = Rules { scenario, found: vec![] };
    if let Target::Local(local) = &scenario.target.value {
        rules.nodes(local);
        rules.ports(local);
        rules.templates(local);
        rules.store(local);
    }
    if let Target::Docker(docker) = &scenario.target.value {
        rules.containers(docker);
    }
    if let Target::Kubernetes(pods) = &scenario.target.value {
        rules.pods(pods);
    }
    rules.targets();
    rules.traffic();
    rules.keys();
    rules.checks();
    rules.client();
    rules.requests();
    rules.asked();
    rules.probes();
    rules.found.sort_by_key(|(place, _)| *place);
    rules.found.into_iter().map(|(_, diagnostic)| diagnostic).collect()
}

struct Rules<'a> {
    scenario: &'a Scenario,
    found: Vec<(Place, Diagnostic)>,
}

impl Rules<'_> {
    fn refuse(&mut self, place: Place, message: impl Into<String>, help: Option<String>) {
        self.found.push((place, self.scenario.sources.diagnose(place, message, help)));
    }

    /// There must be only one target of each kind, because `--target` selects by kind.
    fn targets(&mut self) {
        let mut known = vec![self.scenario.target.kind()];
        // After `--target`, the selected target is in both `target` and `targets`.
        let others = self.scenario.targets.iter().filter(|t| t.place != self.scenario.target.place);
        for other in others {
            let kind = other.kind();
            if known.contains(&kind) {
                self.refuse(other.place, format!("duplicate target `{kind}`"), None);
            }
            known.push(kind);
        }
    }

    /// Checks that the containers are selected in exactly one way, and that the port in `ready` exists.
    fn containers(&mut self, docker: &Docker) {
        self.chosen_once(&[
            ("compose", docker.compose.as_ref().map(|at| at.place)),
            ("project", docker.project.as_ref().map(|at| at.place)),
            ("selector", docker.selector.as_ref().map(|at| at.place)),
            ("containers", docker.containers.as_ref().map(|at| at.place)),
        ]);
        if docker.compose.is_none() && !docker.profiles.is_empty() {
            self.refuse(docker.profiles.place, "`profiles` needs `compose`", None);
        }
        self.awaited(&docker.ready.port, &docker.ports);
    }

    /// Checks that the pods are selected in exactly one way that is not empty, and that the port in `ready` exists.
    fn pods(&mut self, pods: &Kubernetes) {
        self.chosen_once(&[
            ("selector", pods.selector.as_ref().map(|at| at.place)),
            ("statefulset", pods.statefulset.as_ref().map(|at| at.place)),
            ("deployment", pods.deployment.as_ref().map(|at| at.place)),
            ("pods", pods.pods.as_ref().map(|at| at.place)),
        ]);
        let named = [&pods.selector, &pods.statefulset, &pods.deployment];
        let named = named.into_iter().flatten().find(|at| at.trim().is_empty());
        let empty = named.map(|at| at.place);
        let none = pods.pods.as_ref().filter(|at| at.is_empty()).map(|at| at.place);
        if let Some(place) = empty.or(none) {
            self.refuse(place, "expected a selection of pods, found nothing", None);
        }
        self.awaited(&pods.ready.port, &pods.ports);
    }

    /// Checks that exactly one of several fields for selecting nodes is set.
    fn chosen_once(&mut self, ways: &[(&str, Option<Place>)]) {
        let mut said = ways.iter().filter_map(|(_, place)| *place);
        let (place, found) = match (said.next(), said.next()) {
            (None, _) => (self.scenario.target.place, "none"),
            (Some(_), Some(second)) => (second, "several"),
            (Some(_), None) => return,
        };
        let names: Vec<String> = ways.iter().map(|(name, _)| format!("`{name}`")).collect();
        let choice = match names.split_last() {
            Some((last, others)) => format!("{} and {last}", others.join(", ")),
            None => String::new(),
        };
        self.refuse(place, format!("expected one of {choice}, found {found}"), None);
    }

    fn awaited<T>(&mut self, port: &At<String>, ports: &BTreeMap<String, T>) {
        if port.place.is_known() && !ports.contains_key(&port.value) {
            let known: Vec<&str> = ports.keys().map(String::as_str).collect();
            let message = format!("unknown port `{}`: it is not in `ports`", port.value);
            self.refuse(port.place, message, suggest::remedy(&port.value, &known));
        }
    }

    fn nodes(&mut self, local: &Local) {
        match (&local.zones, &local.nodes) {
            (Some(_), Some(nodes)) => {
                self.refuse(nodes.place, "expected either `zones` or `nodes`, found both", None);
            }
            (Some(zones), None) => {
                let total: u64 = zones.values().map(|n| u64::from(*n)).sum();
                self.count(zones.place, total);
                self.names(zones.place, "zone", zones.keys());
            }
            (None, Some(nodes)) => {
                self.count(nodes.place, nodes.len() as u64);
                self.names(nodes.place, "node", nodes.keys());
                self.names(nodes.place, "zone", nodes.values());
            }
            (None, None) => {}
        }
    }

    fn count(&mut self, place: Place, total: u64) {
        if !(1..=LOCAL_NODES_MAX as u64).contains(&total) {
            let message = format!("expected 1 to {LOCAL_NODES_MAX} nodes in all, found {total}");
            self.refuse(place, message, None);
        }
    }

    /// Names become part of file names and node lists.
    fn names<'n>(&mut self, place: Place, kind: &str, names: impl Iterator<Item = &'n String>) {
        let reserved = ["one", "minority", "majority", "all", "leader", "follower", "followers"];
        for name in names {
            let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
            if name.is_empty()
                || name.len() > 63
                || name.starts_with('.')
                || !name.chars().all(fits)
            {
                let message = format!("invalid name for a {kind}: `{name}`");
                let help = "use letters, digits, `-`, `_` and `.`, at most 63".to_string();
                self.refuse(place, message, Some(help));
            } else if reserved.contains(&name.as_str()) {
                let message = format!("invalid name for a {kind}: `{name}` is a reserved word");
                self.refuse(place, message, None);
            }
        }
    }

    fn ports(&mut self, local: &Local) {
        if !local.ports.contains(&local.ready.port.value) {
            let message = format!("unknown port `{}`", local.ready.port);
            let place = local.ready.port.place.or(local.ports.place);
            self.refuse(place, message, suggest::remedy(&local.ready.port, &local.ports));
        }
        let mut seen: BTreeMap<&str, ()> = BTreeMap::new();
        for port in local.ports.iter() {
            if seen.insert(port, ()).is_some() {
                self.refuse(local.ports.place, format!("duplicate port `{port}`"), None);
            }
            if port.is_empty() || !port.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
                let help = Some("use letters, digits and `-`".to_string());
                self.refuse(local.ports.place, format!("invalid name for a port: `{port}`"), help);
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
        let of_a_peer = |v: &Variable| {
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
                let tells = |t: &&At<Template>| t.variables().any(|v| *v == Variable::Peers);
                let env = local.env.values().filter_map(EnvValue::template);
                command.iter().chain(env).find(tells).map(|t| t.place)
            }
        };
        if let Some(place) = place {
            self.template(local, &At { place, value: peers.value.clone() }, of_a_peer);
        }
        if local.command.as_ref().is_some_and(Vec::is_empty) {
            let place = local.ports.place;
            self.refuse(place, "expected a program in `command`, found an empty list", None);
        }
    }

    fn template(
        &mut self,
        local: &Local,
        template: &At<Template>,
        allowed: impl Fn(&Variable) -> bool,
    ) {
        for variable in template.variables() {
            let unknown = variable.port().filter(|port| !local.ports.iter().any(|p| p == port));
            if let Some(port) = unknown {
                let message = format!("unknown port `{port}` in `{template}`");
                self.refuse(template.place, message, suggest::remedy(port, &local.ports));
            } else if !allowed(variable) {
                let help = "`peers` supports name, zone, index, address.PORT".to_string();
                let message = format!("`{{{variable}}}` is not allowed in `peers`");
                self.refuse(template.place, message, Some(help));
            }
        }
    }

    fn keys(&mut self) {
        let Some(workload) = &self.scenario.workload else { return };
        let (model, keys) = (workload.model, workload.keys.value);
        let fewest = model.min_keys();
        if keys < fewest {
            let message = format!("the model {model} needs at least {fewest} keys, found {keys}");
            self.refuse(workload.keys.place, message, None);
        }
    }

    fn asked(&mut self) {
        let Some(workload) = &self.scenario.workload else { return };
        let client = &workload.client;
        if let Some(why) = cannot_ask(client.name(), client.models(), workload.model) {
            self.refuse(client.place, why, None);
        }
    }

    fn checks(&mut self) {
        let model = self.scenario.workload.as_ref().map(|workload| workload.model.name());
        for check in &self.scenario.checks {
            if let Some(Err(why)) = model.map(|model| check.fits(model)) {
                self.refuse(check.place, why, None);
            }
            if let Spec::Sessions(spec) = &check.value
                && spec.guarantees.is_empty()
            {
                let message = "`sessions` has no guarantees to check".to_string();
                let help = "add some, such as `guarantees: [read-your-writes]`".to_string();
                self.refuse(check.place, message, Some(help));
            }
        }
        let Some(model) = model else { return };
        // Only registers and logs can be checked during the drill.
        let is_live = matches!(model, "register" | "log");
        let followed =
            |check: &At<Spec>| is_live && matches!(check.value, Spec::Linearizable | Spec::Log);
        if let Some(fast) = self.scenario.fail_fast.filter(|fast| fast.value)
            && !self.scenario.checks.iter().any(followed)
        {
            let message = "`fail_fast` requires the check `linearizable` or `log`".to_string();
            let help = "add one of them to `checks`, or leave out `fail_fast`".into();
            self.refuse(fast.place, message, Some(help));
        }
    }

    /// The embedded store only supports its own client protocol.
    fn client(&mut self) {
        let Target::Local(local) = &self.scenario.target.value else { return };
        let Some(client) = self.scenario.client() else { return };
        let name = client.name();
        let own = matches!(client.value, ClientSpec::Store | ClientSpec::Exec(_));
        if local.command.is_none() && !own {
            let message = format!("client `{name}` does not support the embedded store");
            let help = format!(
                "give `target.local` a `command` that starts {name}, or use the client `store`"
            );
            self.refuse(self.scenario.target.place, message, Some(help));
        }
    }

    fn requests(&mut self) {
        let Some(At { value: ClientSpec::Http(client), place }) = self.scenario.client() else {
            return;
        };
        for (place, message, help) in client.mistakes() {
            self.refuse(place, message, help);
        }
        let known: Vec<&str> = match &self.scenario.target.value {
            Target::Local(local) => local.ports.iter().map(String::as_str).collect(),
            Target::Docker(docker) => docker.ports.keys().map(String::as_str).collect(),
            Target::Kubernetes(_) => vec![], // `cli/reached.rs` compares these
        };
        let port = client.to_nodes().and_then(|to| to.port);
        if let Some(port) = port.filter(|port| !known.is_empty() && !known.contains(port)) {
            let place = client.url.as_ref().map_or(*place, |url| url.place);
            let message = format!("client `http` connects to the unknown port `{port}`");
            self.refuse(place, message, suggest::remedy(port, &known));
        }
    }

    fn store(&mut self, local: &Local) {
        if local.command.is_some() && !local.bugs.is_empty() {
            let message = "`bugs` apply only to the embedded store: leave out `bugs` or `command`";
            self.refuse(local.bugs.place, message, None);
        }
    }
}

/// Explains why a client does not support a model. `None`: it does.
fn cannot_ask(client: &str, models: &[Model], model: Model) -> Option<String> {
    let known: Vec<&str> = models.iter().map(|m| m.name()).collect();
    (!models.contains(&model)).then(|| {
        let known = known.join(", ");
        format!("client `{client}` does not support the model `{model}`; it supports {known}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_model_lists_supported_ones() {
        let models = [Model::Queue, Model::Log];
        let why = cannot_ask("x", &models, Model::Bank).unwrap();
        assert_eq!(why, "client `x` does not support the model `bank`; it supports queue, log");
        assert_eq!(cannot_ask("x", &models, Model::Log), None);
    }
}
