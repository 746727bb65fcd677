//! The faults of a node's processors, memory, disks and clocks: sent to the agent among the node's processes, and
//! compared with its measurements.
//!
//! Invariant: an agent receives only changes. A new agent holds no faults.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::judge::{Measurement, confirmed, ms, refuted};
use super::node_process::ProcessAgent;
use super::traced_calls::{TracingTotals, check_stalls};
use crate::error::ControlError;
use crate::node_process::protocol::{Clocks, Done, Measured, Order, Room};
use crate::node_process::{Limits, files_of};
use firedrill_core::condition::{ClockSkew, Condition, Disk, Replaced, Resources, Stall};
use firedrill_text::quantity::Bytes;

/// Faults that an agent injects among a node's processes.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct ProcessFaults {
    /// Of its processors, memory and disk throughput.
    pub load: Resources,
    /// Of its file systems.
    pub disk: Disk,
    /// Of its clocks.
    pub clock: ClockSkew,
    /// Of its syncs below each folder.
    pub stalls: BTreeMap<String, Stall>,
}

impl From<&Condition> for ProcessFaults {
    fn from(condition: &Condition) -> ProcessFaults {
        let Condition { load, disk, clock, .. } = condition;
        let stalls = condition.stalls();
        ProcessFaults { load: load.clone(), disk: disk.clone(), clock: *clock, stalls }
    }
}

impl ProcessFaults {
    /// Returns true if there is no fault.
    pub fn is_healthy(&self) -> bool {
        *self == ProcessFaults::default()
    }
}

/// The faults that one agent injects, and which of them are proven.
#[derive(Debug, Default, Clone)]
pub struct InjectedFaults {
    /// The faults that the current agent was asked to inject.
    pub sent: ProcessFaults,
    /// What its tracer and those of earlier agents have reported.
    pub tracing: TracingTotals,
    /// The machine's number of OOM kills just before an agent last filled the node's memory.
    pub earlier_oom_kills: Option<u64>,
    /// Earlier faults that are not yet proven to be gone.
    replaced: Replaced<ProcessFaults>,
    /// Whether a new agent must receive all these faults again.
    must_resend: bool,
    /// What the agent measured on full disks when it filled them, in case the node ends before the next proof.
    disk_findings: (Disk, Vec<Measurement>),
}

impl InjectedFaults {
    /// Call this when the faults have ended with their agent or with the node's process.
    pub fn forget(&mut self) {
        self.replace(ProcessFaults::default());
        self.must_resend = false;
    }

    /// Sets the faults that the agent holds. Returns the previous ones.
    fn replace(&mut self, faults: ProcessFaults) -> ProcessFaults {
        self.replaced.record(&self.sent, &faults);
        std::mem::replace(&mut self.sent, faults)
    }

    /// Call this after a successful proof. `measured` is the copy on which it was made.
    pub fn settle(&mut self, measured: &InjectedFaults) {
        self.replaced.settle(measured.replaced.revision());
    }

    /// Returns the current faults, and the earlier ones that a proof must show to be gone.
    fn to_measure(&self) -> impl Iterator<Item = &ProcessFaults> {
        self.replaced.iter().chain([&self.sent])
    }

    /// Call this when a new agent takes over these faults. Limits outlive an agent, so it must also receive healthy
    /// values.
    pub fn resend_all(&mut self) {
        self.must_resend = true;
    }

    /// Returns true if the agent has not received exactly these faults.
    pub fn is_due(&self, requested: &ProcessFaults) -> bool {
        self.must_resend || self.sent != *requested
    }

    /// Returns true if there are no faults, and the healing of earlier ones is proven.
    pub fn is_idle(&self) -> bool {
        self.sent.is_healthy() && self.replaced.is_empty()
    }

    /// Injects the changed faults. Continues after a failure. `original` are the node's original limits, if the agent
    /// can change them. Adds interruptions of earlier faults to `lapses`.
    pub async fn inject(
        &mut self,
        agent: &Arc<ProcessAgent>,
        requested: &ProcessFaults,
        original: Limits,
        lapses: &mut Vec<String>,
    ) -> Result<(), ControlError> {
        // Set before the injection, so that a partial failure is measured against the request.
        let sent = self.replace(requested.clone());
        let must_resend = std::mem::take(&mut self.must_resend);
        let ProcessFaults { load, disk, clock, stalls } = requested.clone();
        let has_new_load = load != sent.load || (must_resend && !load.is_healthy());
        let has_new_disk = disk != sent.disk || (must_resend && !disk.is_healthy());
        let has_new_clock = clock != sent.clock || (must_resend && !clock.is_none());
        let has_new_stalls = stalls != sent.stalls || (must_resend && !stalls.is_empty());

        let mut orders = vec![];
        if has_new_load {
            orders.push(Order::Load { load, own: original });
        }
        if has_new_disk {
            orders.push(Order::Disk(disk));
        }
        if has_new_clock {
            orders.push(Order::Clock(clock));
        }
        if has_new_stalls {
            orders.push(Order::Stalls(stalls));
        }

        let mut result = Ok(());
        for order in orders {
            let outcome = self.send_order(agent, order, requested, lapses).await;
            // The first error is kept.
            result = result.and(outcome);
        }
        if (has_new_clock || has_new_stalls) && agent.hello.traces_calls {
            self.tracing.collect(agent).await;
        }
        result
    }

    /// Sends the order for a part of the `requested` faults. For disk faults, keeps what the agent has measured.
    async fn send_order(
        &mut self,
        agent: &Arc<ProcessAgent>,
        order: Order,
        requested: &ProcessFaults,
        lapses: &mut Vec<String>,
    ) -> Result<(), ControlError> {
        let is_disk = matches!(order, Order::Disk(_));
        match agent.request(order).await? {
            Done::Held { lapses: more, rooms } => {
                lapses.extend(more);
                if is_disk {
                    let measured = Measured { rooms, ..Measured::default() };
                    self.disk_findings =
                        (requested.disk.clone(), check_disk(&requested.disk, &measured));
                }
                Ok(())
            }
            other => Err(ControlError::unexpected(other)),
        }
    }

    /// Returns the measurements from before the node ended, or nothing if they do not prove the requested disk faults.
    pub fn last_disk_findings(&self, requested: &Disk) -> Vec<Measurement> {
        let (disk, disk_findings) = &self.disk_findings;
        if requested.is_healthy() || disk != requested { vec![] } else { disk_findings.clone() }
    }

    /// Measures the requested faults, and whether earlier ones are healed. `original` are the node's original limits,
    /// if the agent can change them.
    pub async fn prove(&self, agent: &ProcessAgent, original: Option<&Limits>) -> Vec<Measurement> {
        let sent = &self.sent;
        let folders =
            self.to_measure().flat_map(|faults| faults.disk.full.keys().cloned()).collect();
        let measured = match agent.request(Order::Measure { folders }).await {
            Ok(Done::Measured(measured)) => measured,
            Ok(other) => {
                return vec![refuted(ControlError::unexpected(other).to_string())];
            }
            Err(cause) => {
                // The node may just have ended, and its platform has not noticed yet.
                let disk_findings = self.last_disk_findings(&sent.disk);
                let ended = agent.gone.is_cancelled() && !disk_findings.is_empty();
                return if ended { disk_findings } else { vec![refuted(cause.to_string())] };
            }
        };
        let mut findings = vec![];
        if self.to_measure().any(|faults| !faults.load.is_healthy()) {
            findings.extend(match original {
                Some(original) => check_load(&sent.load, original, &measured),
                None => check_stress(&sent.load, &measured),
            });
            if findings.is_empty() {
                findings.push(confirmed("the stress process has ended".into()));
            }
        }
        findings.extend(check_disk(&sent.disk, &measured));
        findings.extend(measured.clocks.as_ref().map(|clocks| check_clocks(sent.clock, clocks)));
        findings.extend(self.tracing.check_waits(&measured.traced));
        if self.to_measure().any(|faults| !faults.stalls.is_empty()) {
            let has_skew = !sent.clock.is_none();
            findings.push(check_stalls(!sent.stalls.is_empty(), has_skew, &measured.traced));
        }
        findings
    }
}

/// Checks the processors, memory and disk throughput of a node.
fn check_load(requested: &Resources, original: &Limits, measured: &Measured) -> Vec<Measurement> {
    if requested.has_limits() && measured.asked.is_none() {
        return vec![refuted("the agent did not report which limits it set".into())];
    }
    let no_limits = Limits::new();
    let expected = measured.asked.as_ref().unwrap_or(&no_limits);
    let actual = measured.limits.as_ref().unwrap_or(&no_limits);
    for limit in requested.limits() {
        let is_set = files_of(limit).iter().any(|file| expected.contains_key(*file));
        if !is_set {
            return vec![refuted(format!("no limit of {limit:?} was set"))];
        }
    }

    let differences = describe_differences(expected, actual);
    let mut findings = vec![];
    if !differences.is_empty() {
        findings.push(refuted(differences.join("; ")));
    } else if requested.has_limits() {
        findings.push(check_limits_changed(original, actual));
    } else {
        findings.push(confirmed("its original limits are restored".into()));
    }
    findings.extend(check_reads(requested, measured));
    findings.extend(check_stress(requested, measured));
    findings
}

/// Describes each file of a control group that does not have its expected value.
fn describe_differences(expected: &Limits, actual: &Limits) -> Vec<String> {
    let mut differences = vec![];
    for (file, value) in expected {
        match actual.get(file) {
            Some(found) if found == value => {}
            Some(found) => differences.push(format!("{file} is {found}, expected {value}")),
            None => differences.push(format!("{file} is missing, expected {value}")),
        }
    }
    differences
}

/// Checks that a fault has changed at least one of a node's original limits.
fn check_limits_changed(original: &Limits, actual: &Limits) -> Measurement {
    let changes: Vec<String> = actual
        .iter()
        .filter(|(file, value)| original.get(*file) != Some(*value))
        .map(|(file, value)| format!("{file} is {}", value.replace('\n', ", ")))
        .collect();
    if changes.is_empty() {
        refuted("its original limits are already as low, so the fault has no effect".into())
    } else {
        confirmed(format!("the kernel reports {}", changes.join("; ")))
    }
}

/// Checks the CPU time and memory that the stress process takes from a node.
fn check_stress(requested: &Resources, measured: &Measured) -> Vec<Measurement> {
    let mut findings = vec![];
    match (requested.cpu_workers, measured.stress_cpus) {
        (0, None) => {}
        (0, Some(cpus)) => {
            findings.push(refuted(format!("the stress process still uses {cpus:.2} CPUs")))
        }
        (_, Some(cpus)) if cpus > 0.0 => {
            findings.push(confirmed(format!("the stress process uses {cpus:.2} CPUs")));
        }
        _ => findings.push(refuted("the stress process uses no CPU time".into())),
    }
    match (requested.memory, measured.stress_memory) {
        (None, None) => {}
        (None, Some(held)) => {
            findings.push(refuted(format!("the stress process still holds {}", Bytes::of(held))))
        }
        (Some(size), held) => {
            let held = held.unwrap_or_default();
            let text = format!("the stress process holds {} KiB, expected {size}", held / 1024);
            findings.push(if held >= size.count() { confirmed(text) } else { refuted(text) });
        }
    }
    findings
}

/// Checks the read throughput.
fn check_reads(requested: &Resources, measured: &Measured) -> Option<Measurement> {
    let limit = requested.read_limit?;
    Some(match measured.reads.as_ref()? {
        Ok(reads) if reads.is_within(limit) => confirmed(reads.describe()),
        Ok(reads) => refuted(format!("{}, limit {limit}", reads.describe())),
        Err(cause) => confirmed(format!("read throughput was not measured: {cause}")),
    })
}

/// Checks the file systems of a node.
fn check_disk(requested: &Disk, measured: &Measured) -> Vec<Measurement> {
    let finding = |(folder, room): (&String, &Room)| {
        let free = room.available / 1024;
        match (requested.full.contains_key(folder), room.refused) {
            (true, true) => confirmed(format!(
                "{folder} is full: {} KiB filled, {free} KiB free, the next block was rejected",
                room.filled / 1024
            )),
            (true, false) => refuted(format!("{folder} is not full: {free} KiB free")),
            (false, false) => confirmed(format!("{folder} has room: {free} KiB free")),
            (false, true) => refuted(format!("{folder} is still full: {free} KiB free")),
        }
    };
    let missing = requested.full.keys().filter(|folder| !measured.rooms.contains_key(*folder));
    let missing =
        missing.map(|folder| refuted(format!("{folder} is not full: it is not writable")));
    measured.rooms.iter().map(finding).chain(missing).collect()
}

/// Checks the clocks of a node's processes.
fn check_clocks(requested: ClockSkew, clocks: &Clocks) -> Measurement {
    let Clocks { processes, odd, wall, width, as_asked } = clocks;
    let offset = *wall as f64 / 1e9;
    let text =
        format!("the clock of a process is off by {offset:+.6} s (resolution {})", ms(*width));
    match (odd.first(), as_asked) {
        (None, true) => confirmed(format!("{text}; {processes} of {processes} processes")),
        (Some(first), _) => {
            let count = odd.len();
            refuted(format!(
                "{count} of {processes} processes have a wrong clock offset, expected {requested}: \
                 {first}"
            ))
        }
        (None, false) => refuted(format!("{text}, expected {requested}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heal_is_measured_if_an_older_proof_ends_after_that_of_the_injection() {
        let load = Resources { cpu_workers: 2, ..Resources::default() };
        let stress = ProcessFaults { load, ..ProcessFaults::default() };
        let mut faults = InjectedFaults::default();
        let older = faults.clone();
        faults.replace(stress.clone());
        faults.settle(&faults.clone());
        faults.settle(&older);
        faults.replace(ProcessFaults::default());
        assert!(faults.to_measure().any(|each| *each == stress));
        faults.settle(&older);
        assert!(!faults.is_idle());
        faults.settle(&faults.clone());
        assert!(faults.is_idle());
    }

    #[test]
    fn folder_without_a_measurement_is_not_proven_to_be_full() {
        let requested = Disk { full: [("/typo".into(), Bytes::of(4096))].into() };
        let findings = check_disk(&requested, &Measured::default());
        assert_eq!(findings, [refuted("/typo is not full: it is not writable".into())]);
        assert_eq!(check_disk(&Disk::default(), &Measured::default()), []);
    }
}
