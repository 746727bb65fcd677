//! Main loop of the agent inside a node's process namespace: executes orders and answers them.
//!
//! Invariant: a slow order does not delay the expiry of the lease.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::cgroup::{Cgroup, Limits};
use super::disk::Filler;
use super::ground;
use super::protocol::{Done, Hello, Measured, Order};
use super::reading;
use super::seize::{self, Grip};
use super::stress::{Stress, is_stress};
use super::time::Timekeeper;
use crate::AgentError;
use crate::conversation::{ExitReason, Obedient, Say, SessionOptions, converse};
use crate::error::{CgroupError, OrderError};
use firedrill_core::condition::{ClockSkew, Resources};
use firedrill_core::runtime;

/// Mount point of the machine's control groups in the agent's container.
pub const CGROUPS: &str = "/cgroup";
/// The node's root folder, as seen from its process namespace.
const NODE: &str = "/proc/1/root";
/// ID of the node's first process in its process namespace.
const FIRST: i32 = 1;
/// Interval at which full file systems are refilled, and new processes get the clock offset.
const LOOK: Duration = Duration::from_millis(100);
/// Interval at which restored limits are checked again.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Serves until the input ends, the lease expires or SIGTERM arrives. The caller must then exit: the end of the
/// process reverts the faults.
pub async fn serve(options: SessionOptions) -> Result<ExitReason, AgentError> {
    let node = Arc::new(Mutex::new(Node::default()));
    let hello = Hello { version: env!("CARGO_PKG_VERSION").into() };
    let kept = node.clone();
    runtime::spawn(async move {
        loop {
            tokio::time::sleep(LOOK).await;
            let mut node = kept.lock().await;
            if !node.filler.is_idle() {
                node.filler.refill();
            }
            if !node.time.is_idle() {
                node.time.keep().await;
            }
        }
    });
    let mut shared = Shared { node: node.clone(), orders: JoinSet::new() };
    let ended = converse(options, &hello, &mut shared).await;
    // Abort pending orders; a stress process that is still starting ends with its order.
    shared.orders.shutdown().await;
    // Limits are the only faults that do not revert with the process. Restoring them here is faster than by any other
    // process.
    node.lock().await.give_back().await;
    ended
}

/// State shared by the concurrent orders.
struct Shared {
    node: Arc<Mutex<Node>>,
    orders: JoinSet<()>,
}

impl Obedient for Shared {
    type Order = Order;

    fn obey(&mut self, id: u64, order: Order, say: &Say) {
        let (node, say) = (self.node.clone(), say.clone());
        while self.orders.try_join_next().is_some() {}
        self.orders.spawn(async move {
            let done = match order {
                Order::Beat => Ok(Done::Beaten), // heartbeats do not wait for slow orders
                order => node.lock().await.obey(order).await,
            };
            say.answer(id, done);
        });
    }
}

struct Node {
    filler: Filler,
    time: Timekeeper,
    stress: Option<Stress>,
    load: Resources,
    /// The node's original limits while a load is active.
    own: Option<Limits>,
    /// The limits as last read or written. If a file now differs, another program has changed it.
    set: Limits,
    /// The values that other programs wrote.
    changed: Limits,
    /// The paused processes.
    grip: Option<Grip>,
}

impl Default for Node {
    fn default() -> Self {
        let (stress, load, own, grip) = (None, Resources::default(), None, None);
        let (set, changed) = Default::default();
        let (filler, time) = (Filler::of(Path::new(NODE)), Timekeeper::default());
        Node { filler, time, stress, load, own, set, changed, grip }
    }
}

impl Node {
    async fn obey(&mut self, order: Order) -> Result<Done, OrderError> {
        match order {
            Order::Beat => Ok(Done::Beaten),
            Order::Limits => {
                self.set = group()?.limits();
                Ok(Done::Limits(self.set.clone()))
            }
            Order::Foresee { load, own } => {
                let group = group()?;
                let own = self.updated_original(&group, own);
                Ok(Done::Foreseen { set: group.limited(&own, &load)?, own })
            }
            Order::Grounds(folders) => {
                let shared = |folder: String| match ground::shared(Path::new(NODE), &folder) {
                    Ok(why) => why.map(|why| Ok((folder, why))),
                    Err(cause) => Some(Err(OrderError::InspectFolder { folder, cause })),
                };
                folders.into_iter().filter_map(shared).collect::<Result<_, _>>().map(Done::Grounds)
            }
            Order::Load { load, own } => {
                let lapses = self.load(load, own).await?;
                Ok(Done::Held { lapses, rooms: BTreeMap::new() })
            }
            Order::Disk(disk) => {
                self.filler.hold(&disk)?;
                let rooms = self.filler.measure(&disk.full.keys().cloned().collect())?;
                Ok(Done::Held { lapses: self.filler.lapses(), rooms })
            }
            Order::Clock(skew) => {
                let lapses = self.time.lapses();
                self.time.hold(skew).await?;
                Ok(Done::Held { lapses, rooms: BTreeMap::new() })
            }
            Order::Halt(halted) => {
                let lapses = self.halt(halted)?;
                Ok(Done::Held { lapses, rooms: BTreeMap::new() })
            }
            Order::Crash => {
                self.grip = None; // only one thread can trace a process
                seize::kill(FIRST)?;
                Ok(Done::Beaten)
            }
            Order::Measure { folders } => self.measure(&folders).await.map(Done::Measured),
        }
    }

    fn halt(&mut self, halted: bool) -> Result<Vec<String>, OrderError> {
        if !halted {
            self.grip = None;
        } else if self.grip.is_none() {
            self.grip = Some(Grip::of(seize::is_of_others)?);
        }
        Ok(vec![])
    }

    /// Returns the node's original limits, updated with changes that other programs made.
    fn updated_original(&mut self, group: &Cgroup, mut had: Limits) -> Limits {
        let now = group.limits();
        let changed = self.set.iter().filter_map(|(file, set)| {
            now.get(file).filter(|now| *now != set).map(|now| (file.clone(), now.clone()))
        });
        let changed: Limits = changed.collect();
        self.set.extend(changed.clone());
        self.changed.extend(changed);
        had.extend(self.changed.clone());
        had
    }

    async fn load(&mut self, load: Resources, own: Limits) -> Result<Vec<String>, OrderError> {
        let group = seen_group()?;
        let own = match &group {
            Some(group) => self.updated_original(group, own),
            None => own,
        };
        let mut lapses = vec![];
        lapses.extend(self.stress.as_mut().and_then(Stress::early_exit).map(|e| e.to_string()));
        let stress = |load: &Resources| (load.cpu_workers, load.cpu_share, load.memory);
        let same = stress(&self.load) == stress(&load) && lapses.is_empty();
        // Store the load before applying it: if it fails halfway, it must still be measured and restored.
        (self.own, self.load) = (Some(own.clone()), load.clone());
        let limits = match &group {
            Some(group) => Some(group.limited(&own, &load)?),
            None if load.has_limits() => {
                return Err(OrderError::LimitsNotVisible);
            }
            None => None,
        };
        if !same && let Some(old) = self.stress.take() {
            old.stop().await;
        }
        if let (Some(group), Some(limits)) = (&group, &limits) {
            let done = group.set(limits);
            self.set = group.limits(); // the limits as the kernel reports them
            done?;
        }
        if self.stress.is_none() && is_stress(&load) {
            self.stress = Some(Stress::start(&load, group.as_ref()).await?);
        }
        Ok(lapses)
    }

    async fn measure(&mut self, folders: &BTreeSet<String>) -> Result<Measured, OrderError> {
        let rooms = self.filler.measure(folders)?;
        let clocks = self.time.measure().await?;
        let standstill = self.grip.as_ref().map(Grip::measure);
        let mut measured = Measured { rooms, clocks, standstill, ..Measured::default() };
        if let (Some(own), Some(group)) = (&self.own, seen_group()?) {
            measured.asked = Some(group.limited(own, &self.load)?);
            measured.limits = Some(group.limits());
            if let Some(limit) = self.load.read_limit {
                measured.reads =
                    Some(reading::measure(&group, limit).await.map_err(|e| e.to_string()));
            }
        }
        if let Some(stress) = &mut self.stress {
            if let Some(error) = stress.early_exit() {
                return Err(error.into());
            }
            (measured.stress_cpus, measured.stress_memory) = stress.measure().await;
        }
        Ok(measured)
    }

    async fn give_back(&mut self) {
        // The skew would expire by itself, but that would leave the stub in the processes.
        let _ = self.time.hold(ClockSkew::NONE).await;
        if let (Some(own), Ok(group)) = (self.own.take(), group()) {
            // Errors are ignored: the journal also contains the limits.
            let _ = group.give_back(&own, &self.set);
        }
    }
}

/// Returns the control groups if they are mounted. Without them, the load runs in the agent's own groups, which it
/// shares with the node's pod.
fn seen_group() -> Result<Option<Cgroup>, CgroupError> {
    if Path::new(CGROUPS).is_dir() { group().map(Some) } else { Ok(None) }
}

/// Returns the control groups of the node's first process.
fn group() -> Result<Cgroup, CgroupError> {
    let memberships =
        std::fs::read_to_string("/proc/1/cgroup").map_err(CgroupError::ReadMemberships)?;
    Cgroup::of(&memberships, Path::new(CGROUPS), Path::new("/sys/block"))
}

/// Restores a node's original limits, from a separate process without a runner. Checks repeatedly for `patience`,
/// because an agent may still apply its last order. `set` contains the limits that the run set, if known: files with
/// other values are left unchanged. Returns these files.
pub fn restore_limits(
    own: &Limits,
    set: Option<&Limits>,
    patience: Duration,
) -> Result<Vec<String>, CgroupError> {
    let began = Instant::now();
    loop {
        let group = group()?;
        let kept = match set {
            Some(set) => group.give_back(own, set)?,
            None => group.set(own).map(|()| vec![])?,
        };
        if began.elapsed() >= patience {
            return Ok(kept);
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}
