//! Whether the drill itself is valid: the steady state held, the drill ran to its end, no node died of another cause,
//! and the clients did enough work before, during and after each fault.

pub mod text;

use std::collections::HashSet;
use std::time::Duration;

use crate::spec::When;
use crate::times::analysis::Analysis;
use crate::times::client_delay::ClientDelays;
use crate::times::load::{Load, Point, issued};
use crate::times::stalls::{LATE_START, Saturation};
use crate::times::window::Window;
use crate::{Code, Finding, describe};
use firedrill_record::history::{FaultSpan, NodeEvent, NodeEventKind, Record, Time};

/// The minimum number of operations in a phase, or half of those that the configured rate offers, if that is fewer.
/// With fewer, one of them changes a share by more than a tenth.
const MIN_OPERATIONS: usize = 10;

/// The share of the highest rate that counts as the peak, and the share of its operations that must be sent.
const PEAK_SHARE: f64 = 0.9;

/// Whether the steady state held before the first fault.
pub fn steady(record: &Record) -> Finding {
    let clock = record.clock();
    let has_clients = record.header.workload.has_clients();
    let Some(steady) = &record.steady else {
        // The steady state is measured when the first fault is due.
        if record.faults.is_empty() {
            return Finding::new(Code::NotApplicable, text::NOT_MEASURED_WITHOUT_FAULT);
        }
        // Without clients, only the probes of `steady_state` are a condition, and there may be none.
        if !has_clients && record.faults.iter().any(|fault| fault.injected.is_some()) {
            return Finding::pass(text::NO_CONDITION);
        }
        return Finding::new(Code::SteadyStateNotMeasured, text::NOT_MEASURED);
    };
    let code = if steady.held { Code::Ok } else { Code::SteadyStateNotHeld };
    if !has_clients {
        return Finding::new(code, text::steady_probes(clock, steady));
    }
    Finding::new(code, text::steady(clock, steady))
        .with_figure("steady_success_percent", steady.success.fraction() * 100.0)
        .with_figure("steady_rate_per_s", steady.rate)
}

/// Whether the drill ran to its end and restored everything.
pub fn completion(record: &Record) -> Finding {
    let Some(end) = &record.end else {
        return Finding::new(Code::NoEnd, text::NO_END);
    };
    let code = match &end.aborted {
        Some(_) => Code::Aborted,
        None if end.left_behind.is_empty() => Code::Ok,
        None => Code::NotRestored,
    };
    Finding::new(code, text::end(record.clock(), end)).with_evidence(text::left_behind(end))
}

/// Whether a node died that firedrill did not kill. `allowed`: a check of the scenario judges these deaths.
pub fn nodes(record: &Record, allowed: bool) -> Finding {
    let deaths = deaths(record);
    let died = |(event, cause): &(&NodeEvent, &str)| text::death(record, event, cause);
    let finding = match (deaths.first(), allowed) {
        (None, _) => Finding::pass(text::NO_DEATH),
        (Some(_), true) => Finding::pass(text::deaths_left_to_check(deaths.len())),
        (Some(first), false) => {
            let (event, _) = first;
            Finding::new(Code::NodeDied, died(first))
                .about(event.node.to_string())
                .during(describe::overlapping(record, event.at, event.at))
        }
    };
    let remedy = (finding.code == Code::NodeDied).then(|| text::ALLOW_DEATHS.to_string());
    finding.with_evidence(deaths.iter().map(died).chain(remedy))
}

/// Returns the node deaths that firedrill did not cause, and how each node died.
pub fn deaths(record: &Record) -> Vec<(&NodeEvent, &str)> {
    let died = record.nodes.iter().filter_map(|e| match &e.kind {
        NodeEventKind::Died(cause) => Some((e, cause.as_str())),
        _ => None,
    });
    died.collect()
}

/// The success ratio that the demo store reaches without a fault, unless its machine is overloaded.
const MIN_STORE_SUCCESS: f64 = 0.99;

/// Evidence that the machine was overloaded, so that figures of service do not describe the system.
pub enum Overload {
    /// Of all operations (the second number), this number started late.
    Runner([usize; 2]),
    /// Of all operations, this number was dropped while the runner was saturated.
    Saturated([usize; 2]),
    /// Of all operations, this number did not succeed while the client program was slow or did not run.
    Client([usize; 2]),
    /// The demo store answered only this number of all operations, although there was no fault.
    Store([usize; 2]),
}

/// Returns evidence of an overloaded machine, if there is any.
pub fn overload(load: &Load) -> Option<Overload> {
    let runner =
        dropped(load).map(Overload::Saturated).or_else(|| late(load).map(Overload::Runner));
    let client = || lost_by_client(load).map(Overload::Client);
    runner.or_else(client).or_else(|| store_failures(load).map(Overload::Store))
}

/// Returns the number of operations that the client program lost, and of all, if it lost more than a fifth.
fn lost_by_client(load: &Load) -> Option<[usize; 2]> {
    let delays = ClientDelays::from_record(load.record);
    let lost = load.points.iter().filter(|point| delays.is_lost(**point)).count();
    (lost * 5 > load.points.len() && lost >= MIN_OPERATIONS).then_some([lost, load.points.len()])
}

/// Returns the number of operations that a saturated runner dropped, and of all, if it dropped more than a fifth.
fn dropped(load: &Load) -> Option<[usize; 2]> {
    let saturation = Saturation::from_record(load.record);
    let dropped = load.points.iter().filter(|p| p.is_dropped() && saturation.at(p.at()).is_some());
    let dropped = dropped.count();
    let all = load.points.len();
    (dropped * 5 > all && dropped >= MIN_OPERATIONS).then_some([dropped, all])
}

/// Returns the numbers of successful and of all operations, if the demo store failed in a drill without faults.
fn store_failures(load: &Load) -> Option<[usize; 2]> {
    let is_baseline =
        load.record.faults.is_empty() && load.record.header.workload.client == "store";
    let ok = load.answers().len();
    let all = load.points.len();
    (is_baseline && (ok as f64) < MIN_STORE_SUCCESS * all as f64).then_some([ok, all])
}

/// Returns the number of operations that started late, and of all, if more than a fifth are late. The first operation
/// of each client is not counted: it waits for the client to start.
fn late(load: &Load) -> Option<[usize; 2]> {
    let mut seen = HashSet::new();
    let mut all = 0usize;
    let mut late = 0usize;
    for point in &load.points {
        let Point::Started(operation) = point else { continue };
        if seen.insert(operation.process) {
            continue;
        }
        all += 1;
        late += usize::from(operation.invoked.since(operation.intended) > LATE_START);
    }
    (late * 5 > all && late >= MIN_OPERATIONS).then_some([late, all])
}

/// A part of the load.
pub enum Phase<'a> {
    BeforeFaults,
    During(&'a FaultSpan),
    After(&'a FaultSpan),
}

/// The number of operations in a phase.
pub struct PhaseCounts<'a> {
    phase: Phase<'a>,
    invoked: usize,
    ok: usize,
    /// The number that the configured rate offers.
    offered: usize,
}

impl PhaseCounts<'_> {
    /// Returns the number that must be sufficient. Operations may fail during a fault.
    fn relevant_count(&self) -> usize {
        if matches!(self.phase, Phase::During(_)) { self.invoked } else { self.ok }
    }

    fn is_enough(&self) -> bool {
        self.relevant_count() >= MIN_OPERATIONS.min(self.offered / 2)
    }
}

/// Whether enough operations succeeded before the first fault and after each fault, and enough were invoked during
/// each.
pub fn work(analysis: &Analysis) -> Finding {
    let Some(load) = &analysis.load else {
        return Finding::new(Code::NoOperations, text::NO_OPERATION);
    };
    let ok = load.answers().len();
    let overload = overload(load);
    if ok == 0 && overload.is_none() {
        return Finding::new(Code::NoSuccess, text::no_success(load.points.len()));
    }

    let phases = count_phases(analysis.record, load);
    let finding = if let Some(overload) = overload {
        Finding::new(Code::RunnerBusy, text::overload(&overload))
    } else if let Some(work) = phases.iter().find(|work| !work.is_enough()) {
        let finding = Finding::new(Code::NotEnoughWork, text::not_enough(work));
        match work.phase {
            Phase::BeforeFaults => finding,
            Phase::During(fault) | Phase::After(fault) => finding.during(Some(fault)),
        }
    } else {
        let without_witness = Window::first_without_witness(load);
        let unsent = unsent_peak(load, analysis);
        if let Some(fault) = without_witness {
            Finding::new(Code::NoWitness, describe::no_witness(fault)).during(Some(fault))
        } else if let Some(reason) = unsent {
            Finding::new(Code::NotEnoughWork, reason)
        } else {
            Finding::pass(text::succeeded(ok, load.points.len()))
        }
    };
    finding
        .with_evidence(phases.iter().map(text::work))
        .with_figure("operations", load.points.len() as f64)
}

/// Counts the operations before the first fault, and during and after each fault.
fn count_phases<'a>(record: &'a Record, load: &Load) -> Vec<PhaseCounts<'a>> {
    let delays = ClientDelays::from_record(record);
    let count = |phase: Phase<'a>, from: Time, to: Time| {
        let points = load.between(from, to);
        let ok = points.iter().filter(|p| p.is_ok()).count();
        let offered = (to.since(from).as_secs_f64() * load.rate_between(from, to)) as usize;
        // The system may never have seen the operations that the client program lost.
        let invoked = points.iter().filter(|point| !delays.is_lost(**point)).count();
        PhaseCounts { phase, invoked, ok, offered }
    };
    let mut phases = vec![count(Phase::BeforeFaults, load.started_at, load.first_fault)];
    for fault in &record.faults {
        let Some(from) = issued(fault) else { continue };
        let healed = fault.healed.as_ref().map(|h| h.effective);
        let to = healed.unwrap_or(load.ended_at).min(load.ended_at);
        phases.push(count(Phase::During(fault), from, to));

        let Some(healed) = healed else { continue };
        // A short pause between two faults is not a phase.
        let next = load.next_fault(healed);
        if next.since(healed) >= Duration::from_secs(1) || next >= load.ended_at {
            phases.push(count(Phase::After(fault), healed, next));
        }
    }
    phases
}

/// Says why the system never got the peak of a changing rate. Operations during faults do not count, because a fault
/// may keep the workers busy.
fn unsent_peak(load: &Load, analysis: &Analysis) -> Option<String> {
    let curve = load.curve.as_ref()?;
    let phases = analysis.phases();
    let peak = load.points.iter().map(|point| curve.at(point.due())).fold(0.0, f64::max);
    let mut later = curve.corners().filter(|(at, _)| *at >= load.ended_at);
    if let Some((at, rate)) = later.find(|(_, rate)| PEAK_SHARE * rate > peak) {
        return Some(text::ended_before_peak(at.since(load.started_at), rate));
    }
    let at_peak = load.points.iter().filter(|point| {
        curve.at(point.due()) >= PEAK_SHARE * peak && phases.phase(point.at()) != When::Faulted
    });
    let planned = at_peak.clone().count();
    let sent = at_peak.filter(|p| !p.is_dropped()).count();
    ((sent as f64) < PEAK_SHARE * planned as f64).then(|| text::unsent_peak([sent, planned]))
}
