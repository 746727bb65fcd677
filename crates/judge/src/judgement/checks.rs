//! The list of all checks. Scenarios, the judge, the schema and `firedrill list checks` take their checks from it.
//! The doc comments of [`Spec`] are the descriptions in the scenario's JSON Schema.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::data::duplicates::DuplicatesCheck;
use crate::data::invariant::InvariantCheck;
use crate::data::protection::{self, DataLoss, Deadline, NoPlaintext};
use crate::delivery::{DeliveryCheck, ReconnectCheck};
use crate::faults::calls::CallsCheck;
use crate::faults::runbooks::OnePrimaryCheck;
use crate::faults::scaling::ScalingCheck;
use crate::logins::ForcedLoginsCheck;
use crate::normal::BackToNormalCheck;
use crate::regression::RegressionCheck;
use crate::scope::Scope;
use crate::spec::{self, When};
use firedrill_record::history::WorkloadFacts;
use firedrill_text::quantity::Span;

/// A check of the recorded drill.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Spec {
    /// Registers, counters, sets, queues or logs are linearizable: each operation takes effect at one instant between
    /// its call and its return.
    Linearizable,
    /// The totals of a counter match its additions. Additions of unknown outcome may or may not be included.
    Counter,
    /// Sets lose no acknowledged element, and later reads do not miss any. No element appears without being inserted.
    Set,
    /// Queues return each acknowledged element once and in order, as far as their delivery guarantee requires, and
    /// return only elements that were enqueued.
    Queue(spec::Queue),
    /// Logs neither lose, duplicate nor reorder acknowledged messages, and all readers see the same log.
    Log,
    /// Money is neither made nor destroyed, and no account is overdrawn.
    Bank,
    /// Registers satisfy these session guarantees (Terry et al.), which are weaker than `linearizable`.
    Sessions(spec::SessionGuarantees),
    /// Transactions on lists are strictly serializable.
    ListAppend,
    /// After the heal the replicas on all nodes hold the same data.
    Convergence(spec::Convergence),
    /// Acknowledged writes are still present at the end of the drill.
    LostWrites(spec::LostWrites),
    /// After each fault the service recovers in time.
    Recovery(spec::Recovery),
    /// After each heal all members are healthy and caught up again in time, even if clients were served throughout.
    Redundancy(spec::Redundancy),
    /// Enough operations succeed. An operation that could not start because all workers were busy counts as
    /// unsuccessful.
    Availability(spec::Availability),
    /// Operations are fast enough, measured from their intended start. One that timed out took at least that long.
    Latency(spec::Latency),
    /// A probe of the scenario stays within its limits, or returns to them in time.
    Probe(spec::Probe),
    /// An alert fires after each fault and is resolved after its heal, as monitoring promises.
    Alert(spec::Alert),
    /// A program of your own accepts the recorded drill.
    Exec(spec::Exec),
    /// No more nodes than allowed die from causes other than firedrill. Without this check, any such death makes the
    /// drill inconclusive.
    NodeDeaths(spec::NodeDeaths),
    /// Each subscriber receives the acknowledged messages of its channel, in order and in time, and no others.
    Delivery(DeliveryCheck),
    /// After each fault all subscribers receive messages again in time.
    Reconnect(ReconnectCheck),
    /// Recovery time and latency are no worse than in the runs of a baseline.
    Regression(RegressionCheck),
    /// A group grows in time when the rate rises, and shrinks after it.
    Scaling(ScalingCheck),
    /// Callers of a dependency limit their retries, wait as told, and neither lose nor repeat a call.
    Calls(CallsCheck),
    /// Your own command succeeds before the load, and again after the load and all heals.
    Invariant(InvariantCheck),
    /// After a heal, groups exchange data as before, and each node runs and serves again.
    BackToNormal(BackToNormalCheck),
    /// The faults log no more users out than this.
    ForcedLogins(ForcedLoginsCheck),
    /// No more writes than this are in the final reads of a set more than once.
    Duplicates(DuplicatesCheck),
    /// Each system or group that began with one primary ends with at most one.
    OnePrimary(OnePrimaryCheck),
    /// No fault loses the acknowledged writes of a longer time than the recovery point objective.
    DataLoss(DataLoss),
    /// Removed elements stay removed: on each replica, after a failover, and after a restore. Makes the workload remove
    /// elements.
    #[serde(deserialize_with = "protection::read_erasure")]
    #[schemars(with = "protection::Erasure")]
    Erasure(Deadline),
    /// Revoked credentials stay revoked, granted ones keep working, and requests without one are refused.
    Revocation(Deadline),
    /// The drill's own values are nowhere in clear text.
    NoPlaintext(NoPlaintext),
}

impl Spec {
    /// The name of the check in scenarios and in the catalogue.
    pub fn name(&self) -> &'static str {
        match self {
            Spec::Linearizable => "linearizable",
            Spec::Counter => "counter",
            Spec::Set => "set",
            Spec::Queue(_) => "queue",
            Spec::Log => "log",
            Spec::Bank => "bank",
            Spec::Sessions(_) => "sessions",
            Spec::ListAppend => "list-append",
            Spec::Convergence(_) => "convergence",
            Spec::LostWrites(_) => "lost-writes",
            Spec::Recovery(_) => "recovery",
            Spec::Redundancy(_) => "redundancy",
            Spec::Availability(_) => "availability",
            Spec::Latency(_) => "latency",
            Spec::Probe(_) => "probe",
            Spec::Alert(_) => "alert",
            Spec::Exec(_) => "exec",
            Spec::NodeDeaths(_) => "node-deaths",
            Spec::Delivery(_) => "delivery",
            Spec::Reconnect(_) => "reconnect",
            Spec::Regression(_) => "regression",
            Spec::Scaling(_) => "scaling",
            Spec::Calls(_) => "calls",
            Spec::Invariant(_) => "invariant",
            Spec::BackToNormal(_) => "back-to-normal",
            Spec::ForcedLogins(_) => "forced-logins",
            Spec::Duplicates(_) => "duplicates",
            Spec::OnePrimary(_) => "one-primary",
            Spec::DataLoss(_) => "data-loss",
            Spec::Erasure(_) => "erasure",
            Spec::Revocation(_) => "revocation",
            Spec::NoPlaintext(_) => "no-plaintext",
        }
    }

    /// The name of its case in a report, such as `availability of insert`.
    pub fn case_name(&self) -> String {
        match self {
            Spec::Exec(spec::Exec { name: Some(name), .. }) => format!("exec {name}"),
            Spec::Invariant(check) => format!("invariant {}", check.label()),
            Spec::Calls(check) => check.case_name(),
            _ => {
                let name = self.scope().qualify(self.name());
                match self.region() {
                    Some(region) => format!("{name} in {region}"),
                    None => name,
                }
            }
        }
    }

    /// The part of the run that its `group` or `of` names.
    pub fn scope(&self) -> Scope {
        match self {
            Spec::Redundancy(spec::Redundancy { group: Some(name), .. })
            | Spec::Convergence(spec::Convergence { group: Some(name) }) => {
                Scope::Group(name.clone())
            }
            Spec::Availability(spec::Availability { of: Some(name), .. })
            | Spec::Latency(spec::Latency { of: Some(name), .. })
            | Spec::Recovery(spec::Recovery { of: Some(name), .. }) => {
                Scope::Operation(name.clone())
            }
            _ => Scope::All,
        }
    }

    /// The only region that it judges. `None`: each.
    pub fn region(&self) -> Option<&str> {
        match self {
            Spec::Availability(spec::Availability { region, .. })
            | Spec::Latency(spec::Latency { region, .. })
            | Spec::Recovery(spec::Recovery { region, .. }) => region.as_deref(),
            _ => None,
        }
    }

    /// Whether the check judges the time during or after a fault.
    pub fn needs_fault(&self) -> bool {
        match self {
            Spec::Recovery(_)
            | Spec::Redundancy(_)
            | Spec::Alert(_)
            | Spec::Reconnect(_)
            | Spec::BackToNormal(_)
            | Spec::ForcedLogins(_)
            | Spec::OnePrimary(_) => true,
            Spec::Probe(spec::Probe { when: Some(when), .. })
            | Spec::Availability(spec::Availability { when, .. })
            | Spec::Latency(spec::Latency { when, .. }) => {
                matches!(when, When::Faulted | When::Recovered)
            }
            Spec::Probe(probe) => probe.within.is_some(),
            Spec::Calls(check) => check.needs_fault(),
            _ => false,
        }
    }

    /// Whether the check judges the service for clients, not their data. It then holds for each region.
    pub fn judges_service(&self) -> bool {
        matches!(self, Spec::Availability(_) | Spec::Latency(_) | Spec::Recovery(_))
    }

    /// Whether it is a check of a disaster recovery plan.
    pub fn judges_protection(&self) -> bool {
        matches!(
            self,
            Spec::DataLoss(_) | Spec::Erasure(_) | Spec::Revocation(_) | Spec::NoPlaintext(_)
        )
    }

    /// The time limit of a check of messages.
    pub fn message_limit(&self) -> Option<Span> {
        match self {
            Spec::Delivery(check) => Some(check.within),
            Spec::Reconnect(check) => Some(check.within),
            _ => None,
        }
    }

    /// How long after its acknowledgement an erasure or a revocation must be in effect.
    pub fn deadline(&self) -> Option<Span> {
        match self {
            Spec::Erasure(check) | Spec::Revocation(check) => Some(check.within),
            _ => None,
        }
    }

    /// The models of the workloads that it can judge. `None`: any, or the check has a rule of its own for that.
    fn models(&self) -> Option<&'static [&'static str]> {
        Some(match self {
            Spec::Linearizable => &["register", "counter", "set", "queue", "log"],
            Spec::Sessions(_) => &["register"],
            Spec::Counter => &["counter"],
            Spec::Set | Spec::Erasure(_) => &["set"],
            Spec::Queue(_) => &["queue"],
            Spec::Log => &["log"],
            Spec::Bank => &["bank"],
            Spec::ListAppend => &["list-append"],
            Spec::Convergence(_) => &["register", "counter", "set", "log", "bank", "list-append"],
            Spec::LostWrites(_) => &["register", "counter", "set", "queue", "log", "list-append"],
            Spec::DataLoss(_) => &["set", "log", "list-append", "messages"],
            Spec::Revocation(_) => &["access"],
            Spec::NoPlaintext(_) => {
                &["register", "counter", "set", "queue", "log", "bank", "list-append", "messages"]
            }
            _ => return None,
        })
    }

    /// Whether the check supports workloads of this model. The error lists the supported models.
    pub fn fits(&self, model: &str) -> Result<(), String> {
        match self.models() {
            Some(models) if !models.contains(&model) => Err(format!(
                "check `{}` cannot judge a workload of model `{model}`; it judges {}",
                self.name(),
                models.join(", ")
            )),
            _ => Ok(()),
        }
    }

    /// Whether the check judges clients' operations, or what only clients can find out about the system.
    pub fn needs_clients(&self) -> bool {
        self.models().is_some() || self.judges_service() || matches!(self, Spec::Redundancy(_))
    }

    /// Whether the check can judge a drill with this workload. The error says why not.
    pub fn judges(&self, workload: &WorkloadFacts) -> Result<(), String> {
        if self.needs_clients() && !workload.has_clients() {
            Err(self.without_clients())
        } else {
            self.fits(&workload.model)
        }
    }

    /// Explains why the check cannot judge a drill without a workload.
    pub fn without_clients(&self) -> String {
        let subject = match self {
            Spec::Redundancy(_) => "the state of members, which a client reports",
            _ => "the operations of clients",
        };
        format!("check `{}` judges {subject}, but the drill has no `workload`", self.name())
    }
}

/// An entry in the list of checks that judge a run.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(from = "Spec")]
pub struct RunCheck {
    /// The check.
    pub spec: Spec,
    /// The part of the run that it judges.
    pub scope: Scope,
    /// Its line in the scenario, from 1.
    pub line: Option<u32>,
    /// Whether the scenario has not asked for it. It then fails on what it has seen, and needs no evidence. In a list,
    /// these come last.
    pub is_default: bool,
    /// Why it must not run, such as a program of unknown origin. It is then inconclusive.
    pub refusal: Option<String>,
    /// Whether it may pass although a kill began with SIGTERM.
    pub accepts_gentle_kill: bool,
}

impl From<Spec> for RunCheck {
    fn from(spec: Spec) -> RunCheck {
        RunCheck {
            scope: spec.scope(),
            spec,
            line: None,
            is_default: false,
            refusal: None,
            accepts_gentle_kill: false,
        }
    }
}

impl RunCheck {
    /// The checks of a list without its defaults.
    pub fn written(all: &[RunCheck]) -> &[RunCheck] {
        &all[..all.partition_point(|check| !check.is_default)]
    }

    /// The check, unless it is a default.
    pub fn written_spec(&self) -> Option<&Spec> {
        if self.is_default { None } else { Some(&self.spec) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(yaml: &str) -> Result<Vec<Spec>, String> {
        serde_yaml::from_str(yaml).map_err(|e| e.to_string())
    }

    #[test]
    fn check_is_a_name_with_optional_parameters() {
        let yaml = "- linearizable\n- recovery: {within: 5s}\n- lost-writes: {max: 0}\n\
                    - availability: {at_least: 99%}\n- latency: {p99: 200ms, when: recovered}\n";
        let specs = parse(yaml).unwrap();
        assert_eq!(specs[0], Spec::Linearizable);
        assert_eq!(specs[1], Spec::Recovery(spec::Recovery::within(Span::secs(5))));
        assert_eq!(specs.iter().map(Spec::name).collect::<Vec<_>>()[4], "latency");
    }

    #[test]
    fn unknown_check_or_parameter_is_rejected() {
        assert!(parse("- lineariseable\n").is_err());
        assert!(parse("- recovery: {within: 5s, widow: 1s}\n").unwrap_err().contains("widow"));
        assert!(parse("- recovery: {}\n").is_err());
    }

    #[test]
    fn check_rejects_other_models_and_lists_its_own() {
        assert!(Spec::Linearizable.fits("register").is_ok());
        let refusal = Spec::Counter.fits("register").unwrap_err();
        assert!(refusal.contains("judges counter"), "{refusal}");
        assert!(Spec::LostWrites(spec::LostWrites::default()).fits("bank").is_err());
    }

    #[test]
    fn names_are_those_of_scenarios() {
        let yaml = "- convergence: {group: db}\n- latency: {p99: 1s, of: read, region: eu}\n\
                    - back-to-normal: {within: 1s}\n- erasure: {within: 1s, in: [data]}\n";
        let names: Vec<_> = parse(yaml).unwrap().iter().map(Spec::case_name).collect();
        assert_eq!(
            names,
            ["convergence of db", "latency of read in eu", "back-to-normal", "erasure"]
        );
    }

    #[test]
    fn schema_contains_the_descriptions() {
        let schema = serde_json::to_string(&schemars::schema_for!(Spec)).unwrap();
        assert!(schema.contains("Money is neither made nor destroyed"));
        assert!(schema.contains("linearizable") && schema.contains("list-append"));
    }
}
