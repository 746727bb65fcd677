//! The record of a drill: facts with their times. It contains everything that is needed to judge the drill again
//! later.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::action::Action;
use super::calls::Calls;
use super::cluster::ClusterObservation;
use super::crash_loop::CrashLoop;
use super::deliveries::Subscriptions;
use super::deploys::DeployStep;
use super::disks::{DiskFact, DiskObservation};
use super::failing_node::FailingNode;
use super::geography::Geography;
use super::group::GroupRecord;
use super::image::Image;
use super::invariant::InvariantResult;
use super::logins::Logins;
use super::mildness::MildFault;
use super::node_change::NodeChange;
use super::protection::{AccessCall, Observation};
use super::runbook::Runbooks;
use super::scaling::SizeSample;
use super::spared::Spared;
use super::stages::{ShortWait, Stage, Step};
use super::test_programs::TestProgram;
use super::traffic::Traffic;
use super::{
    Call, Delay, DelaySource, Detail, End, Fact, FaultMark, FaultSpan, Header, LoadSpan, NodeEvent,
    Operation, ProbeDetail, RateCurve, Sample, Steady, Time, Timing,
};
use crate::inventory::NodeId;
use crate::parallel;

/// All facts of a drill. Later versions add fields, so build one with `..Record::empty(header)`. A fact that a stored
/// run lacks has its default.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Record {
    /// The scenario, the system and the workload.
    pub header: Header,
    /// The operations in order of invocation.
    pub operations: Vec<Operation>,
    /// The scheduled starts of operations that were dropped because no worker was free. They count against
    /// availability.
    pub dropped: Vec<Time>,
    /// The faults, in the order of the plan.
    pub faults: Vec<FaultSpan>,
    /// The events of the nodes, in order of time.
    pub nodes: Vec<NodeEvent>,
    /// The samples of the probes, in order of time for each probe.
    pub samples: Vec<Sample>,
    /// The duration of the load. `None`: there was no load.
    pub load: Option<LoadSpan>,
    /// The steady state before the first fault. `None`: it was not measured.
    pub steady: Option<Steady>,
    /// The end of the drill. `None`: the runner died before.
    pub end: Option<End>,
    /// When the load would have ended, if the drill continued to observe. Figures of the load end there.
    pub end_of_plan: Option<Time>,
    /// When the drill decided that the check `recovery` also judges the load after the end of the plan.
    pub outage_watch: Option<Time>,
    /// The corners of the scenario's curve of rates, in operations per second. Empty: the rate is constant.
    pub rate_corners: Vec<(Time, f64)>,
    /// The factors by which surges and their ends have multiplied the rate.
    pub rate_factors: Vec<(Time, f64)>,
    /// The times in which firedrill itself was slow, in order for each source.
    pub delays: Vec<Delay>,
    /// The IDs and the starts of the operations that opened a connection of their own, with a full handshake.
    pub new_users: Vec<(u64, Time)>,
    /// The marks of the faults, each with its position in the plan and its time.
    pub fault_marks: Vec<(u32, FaultMark, Time)>,
    /// The lags and stalls of the probes, and the ages of alerts.
    pub probe_details: Vec<ProbeDetail>,
    /// The stages that the drill reached, each with its start, in order.
    pub stages: Vec<(Time, Stage)>,
    /// The commands of `setup`, `initialize` and `teardown`, in order.
    pub steps: Vec<Step>,
    /// Remarks that limit what the figures mean.
    pub notes: Vec<String>,
    /// The groups of nodes.
    pub groups: Vec<GroupRecord>,
    /// The names of the requests of the model `requests` and of a set that is [read by id](Record::reads_by_id), in the
    /// order of their [kinds](Call::kind).
    pub requests: Vec<String>,
    /// The observations of the subscribers, for the model `messages`. Copies of a record share them.
    pub subscriptions: Option<Arc<Subscriptions>>,
    /// What the injections changed on each node.
    pub changes: Vec<NodeChange>,
    /// What people did during the drill, in order.
    pub actions: Vec<Action>,
    /// What people expect of the faults, by their positions in the plan.
    pub hypotheses: BTreeMap<u32, String>,
    /// Backups, restores, erasures and searches for clear text, in the order of their ends.
    pub protection: Vec<Observation>,
    /// The sizes of the groups, in order, if the rate changes or a check needs them.
    pub sizes: Vec<SizeSample>,
    /// The traffic of the nodes.
    pub traffic: Traffic,
    /// Why the clients did not use the address of their Kubernetes Service, for the whole run or a part of it.
    pub service_imitated: Option<String>,
    /// What the losses of zones left running there.
    pub spared: Vec<Spared>,
    /// Power losses, stalled disks and damaged files, in order.
    pub disks: Vec<DiskObservation>,
    /// The steps of deploys and of their rollbacks, in the order of their ends.
    pub deploys: Vec<DeployStep>,
    /// The calls of nodes to their dependencies.
    pub calls: Calls,
    /// The longest stall of the runner that the user accepts in a pass.
    pub tolerated_stall: Duration,
    /// The steps of failovers, switchovers and failbacks.
    pub runbooks: Runbooks,
    /// The regions, the entries and the links.
    pub geography: Geography,
    /// The results of the checks `invariant` after the load.
    pub invariants: Vec<InvariantResult>,
    /// Why the final reads have waited only briefly for missing writes.
    pub short_wait: Option<ShortWait>,
    /// The programs of `tests`.
    pub tests: Vec<TestProgram>,
    /// Lost and drained Kubernetes nodes, and pods that did not start again.
    pub cluster: Vec<ClusterObservation>,
    /// For each `every`, the positions of its faults in the plan, in order.
    pub series: Vec<Vec<u32>>,
    /// The nodes that kept dying after the last heal.
    pub crash_loops: Vec<CrashLoop>,
    /// The nodes that no longer served at the end of the load.
    pub failing_nodes: Vec<FailingNode>,
    /// The faults that the target made milder than the real event.
    pub mild_faults: Vec<MildFault>,
    /// `None`: the users do not log in.
    pub logins: Option<Logins>,
    /// The value of `inject` of each fault by its position, if people could ask for faults.
    pub fault_texts: BTreeMap<u32, String>,
    /// The image of each node that is a container, at the start of the drill.
    pub images: BTreeMap<NodeId, Image>,
}

impl Record {
    /// The clock for the texts about this record.
    pub fn clock(&self) -> super::LoadClock {
        super::LoadClock { origin: self.load.map(|load| load.began) }
    }

    /// Creates a record from operations on objects of this model (`register`, `queue`, ...), without a drill. Numbers
    /// them in order of invocation.
    pub fn of_operations(model: &str, mut operations: Vec<Operation>) -> Record {
        let numbered = parallel::parts(operations.len(), |part| {
            let mut last =
                part.start.checked_sub(1).map_or(Time::ZERO, |at| operations[at].invoked);
            let mut all = operations[part.clone()].iter().zip(part.start as u64..);
            all.all(|(o, id)| o.id == id && std::mem::replace(&mut last, o.invoked) <= o.invoked)
        });
        if numbered.contains(&false) {
            operations.sort_by_key(|o| o.invoked);
            operations.iter_mut().zip(0..).for_each(|(operation, id)| operation.id = id);
        }
        let mut record = Record { operations, ..Record::default() };
        record.header.workload.model = model.to_string();
        record
    }

    /// Creates the record of a drill that has just started.
    pub fn empty(header: Header) -> Record {
        Record { header, ..Record::default() }
    }

    /// A copy with other operations, and none that were dropped. It has only the facts of the history's file.
    pub fn with_operations(&self, operations: Vec<Operation>) -> Record {
        let mut part = Record {
            operations,
            faults: self.faults.clone(),
            nodes: self.nodes.clone(),
            samples: self.samples.clone(),
            load: self.load,
            steady: self.steady,
            end: self.end.clone(),
            ..Record::empty(self.header.clone())
        };
        part.extend(self.facts());
        part
    }

    /// The nodes that did right not to run on a damaged file.
    pub fn refusing_nodes(&self) -> Vec<&NodeId> {
        let is_damaged = |down: &&DiskObservation| {
            let mut same =
                self.disks.iter().filter(|o| (o.fault, &o.node) == (down.fault, &down.node));
            same.any(|other| matches!(other.fact, DiskFact::Damaged { .. }))
        };
        let down = self.disks.iter().filter(|one| matches!(one.fact, DiskFact::Down { .. }));
        down.filter(is_damaged).map(|one| &one.node).collect()
    }

    /// Whether each write of a set was read by its id. It then is the only element of a set whose key is that element.
    /// A read with another element has found another value under the id.
    pub fn reads_by_id(&self) -> bool {
        self.header.workload.model == "set" && !self.requests.is_empty()
    }

    /// The name of a call, as in the history, or for the model `requests`, the name of its request.
    pub fn operation_name(&self, call: &Call) -> Cow<'_, str> {
        if self.header.workload.model == "requests" || self.reads_by_id() {
            let index = call.kind() as usize;
            let unnamed = || format!("request {}", index + 1).into();
            return self.requests.get(index).map_or_else(unnamed, Cow::from);
        }
        if self.header.workload.model == "access"
            && let Some(call) = AccessCall::of(call)
        {
            return call.name().into();
        }
        Cow::from(match call {
            Call::Read { .. } => "read",
            Call::Write { .. } => "write",
            Call::Cas { .. } => "cas",
            Call::Add { .. } => "add",
            Call::Total { .. } => "total",
            Call::Insert { .. } => "insert",
            Call::Elements { .. } => "elements",
            Call::Enqueue { .. } => "enqueue",
            Call::Dequeue { .. } => "dequeue",
            Call::Append { .. } if self.header.workload.model == "messages" => "publish",
            Call::Append { .. } => "append",
            Call::ReadLog { .. } => "read-log",
            Call::Transfer { .. } => "transfer",
            Call::Balances => "balances",
            Call::Txn { .. } => "txn",
        })
    }

    /// Puts a fact into its field.
    pub fn add_fact(&mut self, fact: Fact) {
        match fact {
            Fact::EndOfPlan(at) => self.end_of_plan = self.end_of_plan.or(Some(at)),
            Fact::OutageWatch(at) => self.outage_watch = self.outage_watch.or(Some(at)),
            Fact::RateCorner(at, rate) => self.rate_corners.push((at, rate)),
            Fact::RateFactor(at, factor) => self.rate_factors.push((at, factor)),
            Fact::Delay(delay) => self.delays.push(delay),
            Fact::NewUser(operation, at) => self.new_users.push((operation, at)),
            Fact::Fault(fault, mark, at) => self.fault_marks.push((fault, mark, at)),
            Fact::Probe(detail) => self.probe_details.push(detail),
        }
    }

    /// Returns all facts that were added.
    pub(super) fn facts(&self) -> Vec<Fact> {
        let mut all = vec![];
        all.extend(self.end_of_plan.map(Fact::EndOfPlan));
        all.extend(self.outage_watch.map(Fact::OutageWatch));
        all.extend(self.rate_corners.iter().map(|&(at, rate)| Fact::RateCorner(at, rate)));
        all.extend(self.rate_factors.iter().map(|&(at, factor)| Fact::RateFactor(at, factor)));
        all.extend(self.delays.iter().copied().map(Fact::Delay));
        all.extend(self.new_users.iter().map(|&(operation, at)| Fact::NewUser(operation, at)));
        all.extend(self.fault_marks.iter().map(|&(fault, mark, at)| Fact::Fault(fault, mark, at)));
        all.extend(self.probe_details.iter().cloned().map(Fact::Probe));
        all
    }

    /// Returns the planned rate over time, with all surges. `None`: it is constant.
    pub fn planned_rate(&self) -> Option<RateCurve> {
        let curve = RateCurve::new(self.rate_corners.iter().copied())?;
        self.rate_factors
            .iter()
            .try_fold(curve, |curve, &(at, factor)| curve.multiplied(at, factor))
    }

    /// Returns the highest rate of the scenario's curve, without surges. `None`: the rate is constant.
    pub fn planned_peak(&self) -> Option<f64> {
        self.rate_corners.iter().map(|(_, rate)| *rate).reduce(f64::max)
    }

    /// Returns the times in which this part of firedrill was slow, in order.
    pub fn delays(&self, source: DelaySource) -> impl Iterator<Item = Delay> {
        self.delays.iter().copied().filter(move |delay| delay.source == source)
    }

    /// Returns the details of one kind about a probe, in order.
    pub fn details(&self, probe: &str, kind: Detail) -> impl Iterator<Item = &ProbeDetail> {
        self.probe_details.iter().filter(move |one| one.kind == kind && one.probe == probe)
    }

    /// Returns the samples of the scenario's probes and alerts, without the diagnoses of alerts.
    pub fn probe_samples(&self) -> impl Iterator<Item = &Sample> + Clone {
        self.samples.iter().filter(|sample| !Sample::is_diagnosis(&sample.probe))
    }

    /// Whether the fault at this position in the plan has this mark.
    pub fn is_marked(&self, fault: u32, mark: FaultMark) -> bool {
        self.fault_marks.iter().any(|(id, other, _)| (*id, *other) == (fault, mark))
    }

    /// Returns the timing of a probe. Later details replace earlier ones.
    pub fn timing(&self, probe: &str) -> Timing {
        let read = |kind| self.details(probe, kind).last().map_or(Duration::ZERO, |one| one.length);
        Timing::new(read(Detail::Lag), read(Detail::MinLag), read(Detail::Refresh))
    }
}

impl Extend<Fact> for Record {
    fn extend<T: IntoIterator<Item = Fact>>(&mut self, facts: T) {
        facts.into_iter().for_each(|fact| self.add_fact(fact));
    }
}
