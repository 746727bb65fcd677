//! The faults of a node's processors, memory, disks and clocks: sent to the agent among the node's processes, and
//! compared with its measurements.
//!
//! Invariant: an agent receives only changes. A new agent holds no faults.

use super::inside::ProcessAgent;
use super::judge::{Finding, confirmed, ms, refuted};
use crate::error::ControlError;
use crate::node_process::protocol::{Clocks, Done, Measured, Order, Room};
use crate::node_process::{Limits, files_of};
use firedrill_check::quantity::Bytes;
use firedrill_core::condition::{ClockSkew, Condition, Disk, Limit, Replaced, Resources};

/// Faults that an agent injects among a node's processes.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct ProcessFaults {
    /// Of its processors, memory and disk throughput.
    pub load: Resources,
    /// Of its file systems.
    pub disk: Disk,
    /// Of its clocks.
    pub clock: ClockSkew,
}

impl From<&Condition> for ProcessFaults {
    fn from(condition: &Condition) -> ProcessFaults {
        let Condition { load, disk, clock, .. } = condition;
        ProcessFaults { load: load.clone(), disk: disk.clone(), clock: *clock }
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
    /// Earlier faults that are not yet proven to be gone.
    replaced: Replaced<ProcessFaults>,
    /// Whether a new agent must receive all these faults again.
    again: bool,
    /// What the agent measured on full disks when it filled them, in case the node ends before the next proof.
    seen: (Disk, Vec<Finding>),
}

impl InjectedFaults {
    /// Call this when the faults have ended with their agent or with the node's process.
    pub fn forget(&mut self) {
        self.replace(ProcessFaults::default());
        self.again = false;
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
        self.again = true;
    }

    /// Returns true if the agent has not received exactly these faults.
    pub fn is_due(&self, asked: &ProcessFaults) -> bool {
        self.again || self.sent != *asked
    }

    /// Returns true if there are no faults, and the healing of earlier ones is proven.
    pub fn is_idle(&self) -> bool {
        self.sent.is_healthy() && self.replaced.is_empty()
    }

    /// Injects the changed faults. Continues after a failure. `own` are the node's original limits, if the agent can
    /// change them. Adds interruptions of earlier faults to `lapses`.
    pub async fn inject(
        &mut self,
        agent: &ProcessAgent,
        asked: &ProcessFaults,
        own: Limits,
        lapses: &mut Vec<String>,
    ) -> Result<(), ControlError> {
        // Set before the injection, so that a partial failure is measured against the request.
        let sent = self.replace(asked.clone());
        let again = std::mem::take(&mut self.again);
        let ProcessFaults { load, disk, clock } = asked.clone();
        let orders = [
            (load != sent.load || again && !load.is_healthy()).then_some(Order::Load { load, own }),
            (disk != sent.disk || again && !disk.is_healthy()).then_some(Order::Disk(disk)),
            (clock != sent.clock || again && !clock.is_none()).then_some(Order::Clock(clock)),
        ];
        let mut done = Ok(());
        for order in orders.into_iter().flatten() {
            let of_disk = matches!(order, Order::Disk(_));
            done = done.and(match agent.request(order).await {
                Ok(Done::Held { lapses: more, rooms }) => {
                    lapses.extend(more);
                    if of_disk {
                        let rooms = Measured { rooms, ..Measured::default() };
                        self.seen = (asked.disk.clone(), self::of_disk(&asked.disk, &rooms));
                    }
                    Ok(())
                }
                Ok(other) => Err(ControlError::unexpected(other)),
                Err(why) => Err(why),
            });
        }
        done
    }

    /// Returns the measurements from before the node ended, or nothing if they do not prove the requested disk faults.
    pub fn last_disk_findings(&self, asked: &Disk) -> Vec<Finding> {
        let (disk, seen) = &self.seen;
        if asked.is_healthy() || disk != asked { vec![] } else { seen.clone() }
    }

    /// Measures the requested faults, and whether earlier ones are healed. `own` are the node's original limits, if
    /// the agent can change them.
    pub async fn prove(&self, agent: &ProcessAgent, own: Option<&Limits>) -> Vec<Finding> {
        let sent = &self.sent;
        let folders =
            self.to_measure().flat_map(|faults| faults.disk.full.keys().cloned()).collect();
        let measured = match agent.request(Order::Measure { folders }).await {
            Ok(Done::Measured(measured)) => measured,
            Ok(other) => {
                return vec![refuted(ControlError::unexpected(other).to_string())];
            }
            Err(why) => {
                // The node may just have ended, and its platform has not noticed yet.
                let seen = self.last_disk_findings(&sent.disk);
                let ended = agent.gone.is_cancelled() && !seen.is_empty();
                return if ended { seen } else { vec![refuted(why.to_string())] };
            }
        };
        let mut found = vec![];
        if self.to_measure().any(|faults| !faults.load.is_healthy()) {
            found.extend(match own {
                Some(own) => of_load(&sent.load, own, &measured),
                None => of_stress(&sent.load, &measured),
            });
            if found.is_empty() {
                found.push(confirmed("the stress process has ended".into()));
            }
        }
        found.extend(of_disk(&sent.disk, &measured));
        found.extend(measured.clocks.as_ref().map(|clocks| of_clocks(sent.clock, clocks)));
        found
    }
}

/// Checks the processors, memory and disk throughput of a node.
fn of_load(asked: &Resources, own: &Limits, measured: &Measured) -> Vec<Finding> {
    let mut found = vec![];
    let (limits, wanted) = (measured.limits.as_ref(), measured.asked.as_ref());
    let differs = |(file, value): (&String, &String)| {
        let now = limits.and_then(|limits| limits.get(file));
        (now != Some(value)).then(|| {
            format!("{file} is {}, expected {value}", now.map_or("missing", String::as_str))
        })
    };
    let differing: Vec<String> = wanted.into_iter().flatten().filter_map(differs).collect();
    if asked.has_limits() && wanted.is_none() {
        return vec![refuted("the agent did not report which limits it set".into())];
    }
    let is_set = |limit: &Limit| {
        let mut files = files_of(*limit).iter();
        wanted.is_some_and(|wanted| files.any(|file| wanted.contains_key(*file)))
    };
    if let Some(limit) = asked.limits().iter().find(|limit| !is_set(limit)) {
        return vec![refuted(format!("no limit of {limit:?} was set"))];
    }
    match (differing.is_empty(), asked.has_limits()) {
        (false, _) => found.push(refuted(differing.join("; "))),
        (true, true) => {
            let changed = |(file, value): &(&String, &String)| own.get(*file) != Some(*value);
            let shown = limits.into_iter().flatten().filter(changed);
            let shown: Vec<String> = shown
                .map(|(file, value)| format!("{file} is {}", value.replace('\n', ", ")))
                .collect();
            found.push(match shown.is_empty() {
                true => refuted(
                    "its original limits are already as low, so the fault has no effect".into(),
                ),
                false => confirmed(format!("the kernel reports {}", shown.join("; "))),
            });
        }
        (true, false) => found.push(confirmed("its original limits are restored".into())),
    }
    found.extend(of_reads(asked, measured));
    found.extend(of_stress(asked, measured));
    found
}

/// Checks the CPU time and memory that the stress process takes from a node.
fn of_stress(asked: &Resources, measured: &Measured) -> Vec<Finding> {
    let mut found = vec![];
    match (asked.cpu_workers, measured.stress_cpus) {
        (0, None) => {}
        (0, Some(cpus)) => {
            found.push(refuted(format!("the stress process still uses {cpus:.2} CPUs")))
        }
        (_, Some(cpus)) if cpus > 0.0 => {
            found.push(confirmed(format!("the stress process uses {cpus:.2} CPUs")));
        }
        _ => found.push(refuted("the stress process uses no CPU time".into())),
    }
    match (asked.memory, measured.stress_memory) {
        (None, None) => {}
        (None, Some(held)) => {
            found.push(refuted(format!("the stress process still holds {}", Bytes::of(held))))
        }
        (Some(size), held) => {
            let held = held.unwrap_or_default();
            let text = format!("the stress process holds {} KiB, expected {size}", held / 1024);
            found.push(if held >= size.count() { confirmed(text) } else { refuted(text) });
        }
    }
    found
}

/// Checks the read throughput.
fn of_reads(asked: &Resources, measured: &Measured) -> Option<Finding> {
    let limit = asked.read_limit?;
    Some(match measured.reads.as_ref()? {
        Ok(reads) if reads.is_within(limit) => confirmed(reads.describe()),
        Ok(reads) => refuted(format!("{}, limit {limit}", reads.describe())),
        Err(why) => confirmed(format!("read throughput was not measured: {why}")),
    })
}

/// Checks the file systems of a node.
fn of_disk(asked: &Disk, measured: &Measured) -> Vec<Finding> {
    let finding = |(folder, room): (&String, &Room)| {
        let free = room.available / 1024;
        match (asked.full.contains_key(folder), room.refused) {
            (true, true) => confirmed(format!(
                "{folder} is full: {} KiB filled, {free} KiB free, the next block was rejected",
                room.filled / 1024
            )),
            (true, false) => refuted(format!("{folder} is not full: {free} KiB free")),
            (false, false) => confirmed(format!("{folder} has room: {free} KiB free")),
            (false, true) => refuted(format!("{folder} is still full: {free} KiB free")),
        }
    };
    let missing = asked.full.keys().filter(|folder| !measured.rooms.contains_key(*folder));
    let missing =
        missing.map(|folder| refuted(format!("{folder} is not full: it is not writable")));
    measured.rooms.iter().map(finding).chain(missing).collect()
}

/// Checks the clocks of a node's processes.
fn of_clocks(asked: ClockSkew, clocks: &Clocks) -> Finding {
    let Clocks { processes, odd, wall, width, as_asked } = clocks;
    let off = *wall as f64 / 1e9;
    let text = format!("the clock of a process is off by {off:+.6} s (resolution {})", ms(*width));
    match (odd.first(), as_asked) {
        (None, true) => confirmed(format!("{text}; {processes} of {processes} processes")),
        (Some(first), _) => {
            let count = odd.len();
            refuted(format!(
                "{count} of {processes} processes have a wrong clock offset, expected {asked}: \
                 {first}"
            ))
        }
        (None, false) => refuted(format!("{text}, expected {asked}")),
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
        let asked = Disk { full: [("/typo".into(), Bytes::of(4096))].into() };
        let found = of_disk(&asked, &Measured::default());
        assert_eq!(found, [refuted("/typo is not full: it is not writable".into())]);
        assert_eq!(of_disk(&Disk::default(), &Measured::default()), []);
    }
}
