//! Rules for backups, restores, faults of disks, the checks of data protection, and probes of TLS.

use super::Rules;
use crate::error::{ProtectionError as Invalid, RuleError};
use crate::fault::{At, CopyTarget, Place, RestoreCopy, RunnableCommand, Spec};
use crate::values::placeholders::Variable;
use crate::{ClientSpec, EnvValue, Target, TlsProtocol};
use firedrill_core::model::Model;
use firedrill_judge::Spec as Check;
use firedrill_judge::Spec as CheckSpec;
use firedrill_record::history::protection::Place as Searched;

const OF_COPIES: &[&str] = &["set", "log", "list-append"];

fn has_data_folder(local: &crate::Local) -> bool {
    local.parts().iter().any(|(_, part)| {
        let env = part.env.values().filter_map(EnvValue::template);
        let mut variables = part.command.iter().flatten().chain(env).flat_map(|t| t.variables());
        part.command.is_none() || variables.any(|variable| *variable == Variable::Data)
    })
}

impl Rules<'_> {
    fn refuse_protection(&mut self, place: Place, error: Invalid) {
        self.refuse(place, RuleError::Protection(error));
    }

    fn require_model(&mut self, place: Place, name: &'static str, models: &'static [&'static str]) {
        if self.scenario.workload.as_ref().is_none_or(|load| !models.contains(&load.model.name())) {
            self.refuse_protection(place, Invalid::Model { name, models });
        }
    }

    pub(super) fn protection(&mut self) {
        let scenario = self.scenario;
        let own = &scenario.target.value;
        scenario
            .backup
            .iter()
            .for_each(|backup| self.placeholders(&backup.command(), Some(own), false));
        for command in scenario.initialize_and_invariants() {
            let has_backups = command.variables().contains(&Variable::Backups);
            if has_backups && command.nodes.is_some() && !own.is_created() {
                self.refuse_protection(command.run.place, Invalid::Placeholder("backups".into()));
            }
            if command.uses_data() {
                self.placeholders(&command, Some(own), false);
            }
        }
        for (entry, fault) in scenario.all_faults() {
            let place = fault.place.or(entry);
            match &fault.value {
                Spec::Disaster(disaster) => {
                    self.disaster(place, !disaster.keep.is_empty());
                    if own.is_created() {
                        for command in disaster.restore.0.iter().flat_map(|step| step.commands()) {
                            self.placeholders(&command, Some(own), true);
                        }
                    }
                }
                Spec::RestoreCopy(copy) => self.copy(place, copy),
                other if !scenario.preparation(other.drive()).is_healthy() => {
                    self.disk_fault(place)
                }
                _ => {}
            }
        }
        scenario.checks.iter().for_each(|check| self.protection_check(&check.value, check.place));
        for probe in scenario.probes.iter().filter_map(|probe| probe.value.tls.as_ref()) {
            self.access(probe.place, None, Some(&probe.options()));
            let client = probe.client(scenario);
            if probe.nodes.needs_leader() {
                self.refuse_protection(probe.place, Invalid::ProbeOfLeader);
            } else if probe.protocol(scenario) == TlsProtocol::Mysql
                && probe.refuses_plaintext()
                && !matches!(client, Some(ClientSpec::Mysql(_)))
            {
                self.refuse_protection(probe.place, Invalid::NoMysqlLogin);
            }
        }
    }

    /// `target`: that of the nodes for which the command runs.
    pub(super) fn placeholders(
        &mut self,
        command: &RunnableCommand,
        target: Option<&Target>,
        is_disaster: bool,
    ) {
        let is_inside = command.nodes.is_some();
        let has_value = |variable: &Variable| match (variable, target) {
            (Variable::Backups, _) => !is_inside || target.is_some_and(Target::is_created),
            (_, None) => false,
            (Variable::Name | Variable::Zone, _) => true,
            (_, Some(Target::Local(local))) => {
                let has = |port| {
                    local.parts().iter().any(|(_, part)| part.ports.iter().any(|p| p == port))
                };
                variable.port().is_none_or(has)
            }
            (Variable::Data, Some(Target::Docker(_))) => is_inside || is_disaster,
            (Variable::Data, Some(Target::Sites(all))) => {
                is_inside && all.values().any(|site| site.docker.is_some())
            }
            _ => false,
        };
        if let Some(variable) = command.variables().into_iter().find(|v| !has_value(v)) {
            self.refuse_protection(command.run.place, Invalid::Placeholder(variable.to_string()));
        }
    }

    fn disk_fault(&mut self, place: Place) {
        let error = match &self.scenario.target.value {
            Target::Local(local) if !has_data_folder(local) => Invalid::NoDataFolder,
            Target::Docker(docker) if docker.keep => Invalid::KeptDisks,
            target if !target.is_created() => Invalid::ForeignDisks,
            _ => return,
        };
        self.refuse_protection(place, error);
    }

    fn disaster(&mut self, place: Place, keeps: bool) {
        let scenario = self.scenario;
        match &scenario.target.value {
            Target::Local(_) if keeps => self.refuse_protection(place, Invalid::KeepWithoutVolumes),
            Target::Local(local) if !has_data_folder(local) => {
                self.refuse_protection(place, Invalid::NoDataFolder);
            }
            target if !target.is_created() => self.refuse_protection(place, Invalid::NotCreated),
            _ => {}
        }
        let is_set = scenario.workload.as_ref().is_none_or(|load| load.model == Model::Set);
        if is_set || !scenario.has_check("data-loss") {
            return;
        }
        for check in scenario.workload_checks() {
            if matches!(
                check.value,
                Check::Linearizable | Check::Log | Check::ListAppend | Check::LostWrites(_)
            ) {
                self.refuse_protection(check.place, Invalid::CheckAcrossRestore(check.name()));
            }
        }
    }

    fn copy(&mut self, place: Place, copy: &RestoreCopy) {
        let scenario = self.scenario;
        let target = copy.into.target();
        self.require_model(place, "restore-copy", OF_COPIES);
        if !scenario.has_check("data-loss") {
            self.refuse_protection(place, Invalid::CopyWithoutCheck);
        }
        let http = scenario.client().and_then(|client| client.http());
        if http.is_some_and(|http| http.node_access().is_none()) {
            self.refuse_protection(place, Invalid::CopyWithUrl);
        }
        let local = target.as_ref().filter(|target| matches!(target, Target::Local(_)));
        for command in copy.run.0.iter().flat_map(|step| step.commands()) {
            let nodes = command.nodes.as_ref().map(|_| &scenario.target.value);
            self.placeholders(&command, nodes.or(local), false);
        }
        if let Some(run) = copy.cleanup.clone() {
            self.placeholders(&RunnableCommand::new(run, scenario.lease), None, false);
        }
        if matches!(&copy.into.value, CopyTarget::Docker(docker) if docker.compose.is_some()) {
            self.refuse_protection(copy.into.place, Invalid::ComposeCopy);
        } else if let Some(value) = target {
            let scenario = &scenario.without_drill(At { value, place: copy.into.place });
            let mut rules = Rules { scenario, errors: vec![] };
            rules.target();
            self.errors.append(&mut rules.errors);
        }
    }

    fn protection_check(&mut self, check: &CheckSpec, place: Place) {
        let scenario = self.scenario;
        let Some(workload) = &scenario.workload else { return };
        let is_in_pods =
            scenario.target.platforms().iter().any(|one| one.abilities().has_orchestrator);
        let has_texts = !matches!(workload.client.value, ClientSpec::Store | ClientSpec::Exec(_));
        let lacks_remove = workload.model == Model::Set
            && workload.http().is_some_and(|http| !http.operations.contains_key("remove"));
        let error = match check {
            CheckSpec::Erasure(_) if lacks_remove => Some(Invalid::NoRemove),
            CheckSpec::Erasure(check) => check.places.iter().find_map(|place| match place {
                _ if !has_texts => Some(Invalid::NoUniqueValues(workload.client.name())),
                Searched::Data if is_in_pods => Some(Invalid::PlaceInPods(*place)),
                Searched::Backups if scenario.backup.is_none() => Some(Invalid::NoBackup),
                _ => None,
            }),
            CheckSpec::NoPlaintext(check) if check.places.is_empty() => Some(Invalid::NoPlaces),
            CheckSpec::NoPlaintext(_) if !has_texts => {
                Some(Invalid::NoUniqueValues(workload.client.name()))
            }
            CheckSpec::NoPlaintext(check) if is_in_pods => {
                let mut places = check.places.iter().copied();
                places
                    .find(|place| matches!(place, Searched::Links | Searched::Data))
                    .map(Invalid::PlaceInPods)
            }
            _ => None,
        };
        error.into_iter().for_each(|error| self.refuse_protection(place, error));
    }
}
