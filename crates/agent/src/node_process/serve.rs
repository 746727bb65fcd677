//! Main loop of the agent inside a node's process namespace: executes orders and answers them.
//!
//! Invariant: a slow order does not delay the expiry of the lease.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::task::{JoinSet, spawn_blocking};

use super::cgroup::{Cgroup, Limits};
use super::disk::DiskFiller;
use super::protocol::{Done, Hello, Measured, Order};
use super::read_rate;
use super::shared_disk;
use super::skew_renewal::{self, SkewRenewal};
use super::stress::{Stress, needs_stress_process};
use super::syscalls::{self, Tracing};
use super::threads::{FIRST_PID, first_process_file};
use super::tracer::{self, StoppedProcesses};
use crate::AgentError;
use crate::conversation::{ExitReason, OrderHandler, Responder, SessionOptions, run_session};
use crate::error::{CgroupError, OrderError, TraceError};
use firedrill_core::condition::{ClockSkew, Resources};
use firedrill_core::runtime;

/// Mount point of the machine's control groups in the agent's container.
pub const CGROUPS: &str = "/cgroup";
/// Interval at which full file systems are refilled, limits are read, and new processes get the clock offset and the
/// tracer.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which restored limits are checked again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Serves until the input ends, the lease expires or SIGTERM arrives. The caller must then exit: the end of the
/// process reverts the faults.
pub async fn serve(options: SessionOptions) -> Result<ExitReason, AgentError> {
    let node = Arc::new(Mutex::new(Node::default()));
    let version = env!("CARGO_PKG_VERSION").into();
    let hello = Hello {
        version,
        traces_calls: syscalls::IS_SUPPORTED,
        clock_obstacle: skew_renewal::obstacle(),
    };
    let refreshed = node.clone();
    runtime::spawn(async move {
        loop {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let mut node = refreshed.lock().await;
            if !node.filler.is_idle() {
                node.filler.refill();
            }
            if !node.clock.is_idle() {
                node.clock.renew_or_record().await;
            }
            node.check_limits();
            node.tracing.refresh().await;
        }
    });
    let mut shared = Shared { node: node.clone(), orders: JoinSet::new() };
    let ended = run_session(options, &hello, &mut shared).await;
    // Abort pending orders; a stress process that is still starting ends with its order.
    shared.orders.shutdown().await;
    // Limits are the only faults that do not revert with the process. Restoring them here is faster than by any other
    // process.
    node.lock().await.restore().await;
    ended
}

/// State shared by the concurrent orders.
struct Shared {
    node: Arc<Mutex<Node>>,
    orders: JoinSet<()>,
}

impl OrderHandler for Shared {
    type Order = Order;

    fn execute(&mut self, id: u64, order: Order, responder: &Responder) {
        let node = self.node.clone();
        let responder = responder.clone();
        while self.orders.try_join_next().is_some() {}
        self.orders.spawn(async move {
            let result = match order {
                Order::Beat => Ok(Done::Beaten), // heartbeats do not wait for slow orders
                order => node.lock().await.execute(order).await,
            };
            responder.answer(id, result);
        });
    }
}

struct Node {
    filler: DiskFiller,
    clock: SkewRenewal,
    tracing: Tracing,
    stress: Option<Stress>,
    load: Resources,
    /// The node's original limits while a load is active.
    original: Option<Limits>,
    /// The limits as last read or written. If a file now differs, another program has changed it.
    set: Limits,
    /// The limits just after the load was applied.
    applied: Limits,
    /// The values that other programs wrote.
    changed: Limits,
    /// How another program has lifted a limit of the load, if it has.
    lifted: Option<String>,
    /// The paused processes.
    stopped: Option<StoppedProcesses>,
}

impl Default for Node {
    fn default() -> Self {
        Node {
            filler: DiskFiller::new(&node_root()),
            clock: SkewRenewal::default(),
            tracing: Tracing::default(),
            stress: None,
            load: Resources::default(),
            original: None,
            set: Limits::new(),
            applied: Limits::new(),
            changed: Limits::new(),
            lifted: None,
            stopped: None,
        }
    }
}

impl Node {
    async fn execute(&mut self, order: Order) -> Result<Done, OrderError> {
        match order {
            Order::Beat => Ok(Done::Beaten),
            Order::Limits => {
                self.set = group()?.limits();
                Ok(Done::Limits(self.set.clone()))
            }
            Order::Foresee { load, own: original } => {
                let group = group()?;
                let original = self.updated_original(&group, original);
                Ok(Done::Foreseen { set: group.limits_under(&original, &load)?, own: original })
            }
            Order::Grounds(folders) => {
                let shared =
                    |folder: String| match shared_disk::sharing_reason(&node_root(), &folder) {
                        Ok(cause) => cause.map(|cause| Ok((folder, cause))),
                        Err(cause) => Some(Err(OrderError::InspectFolder { folder, cause })),
                    };
                folders.into_iter().filter_map(shared).collect::<Result<_, _>>().map(Done::Grounds)
            }
            Order::Load { load, own: original } => {
                let lapses = self.load(load, original).await?;
                Ok(Done::Held { lapses, rooms: BTreeMap::new() })
            }
            Order::Disk(disk) => {
                self.filler.set(&disk)?;
                let rooms = self.filler.measure(&disk.full.keys().cloned().collect())?;
                Ok(Done::Held { lapses: self.filler.lapses(), rooms })
            }
            Order::Clock(skew) => {
                let lapses = [self.clock.lapses(), self.tracing.take_lapses()].concat();
                self.set_clock(skew).await?;
                Ok(Done::Held { lapses, rooms: BTreeMap::new() })
            }
            Order::Stalls(stalls) => {
                let lapses = self.tracing.take_lapses();
                self.tracing.set_stalls(&node_root(), stalls).await?;
                Ok(Done::Held { lapses, rooms: BTreeMap::new() })
            }
            Order::TakeTracedCalls => {
                self.tracing.refresh().await;
                let is_active = self.tracing.has_faults();
                Ok(Done::Traced { calls: self.tracing.take_calls(), is_active })
            }
            Order::SuspendTracing => {
                self.tracing.set_suspended(true).await;
                Ok(Done::Beaten)
            }
            Order::Halt(halted) => {
                self.halt(halted).await?;
                Ok(Done::Held { lapses: vec![], rooms: BTreeMap::new() })
            }
            Order::Crash => {
                self.release_threads().await;
                tracer::kill(FIRST_PID)?;
                Ok(Done::Beaten)
            }
            Order::FillLargestProcess(limit) => {
                self.release_threads().await;
                let filled = spawn_blocking(move || syscalls::fill_largest_process(limit)).await;
                self.tracing.set_suspended(false).await;
                Ok(Done::OomKill(filled.map_err(|_| TraceError::Panicked)??))
            }
            Order::CountOomKills => Ok(Done::OomKills(syscalls::count_oom_kills())),
            Order::Measure { folders } => Ok(Done::Measured(self.measure(&folders).await?.into())),
        }
    }

    /// The tracer must know an offset before a thread can compute a deadline with it.
    async fn set_clock(&mut self, skew: ClockSkew) -> Result<(), OrderError> {
        let traced = self.tracing.set_clock(skew).await;
        if traced.is_ok() || skew.is_none() {
            self.clock.set(skew).await?;
        }
        Ok(traced?)
    }

    /// Ends both kinds of tracing, because a thread can have only one tracer.
    async fn release_threads(&mut self) {
        self.stopped = None;
        self.tracing.set_suspended(true).await;
    }

    async fn halt(&mut self, halted: bool) -> Result<(), OrderError> {
        if !halted {
            self.stopped = None;
            self.tracing.set_suspended(false).await;
        } else if self.stopped.is_none() {
            self.release_threads().await;
            self.stopped = Some(StoppedProcesses::stop(tracer::is_foreign)?);
        }
        Ok(())
    }

    /// Returns the node's original limits, updated with changes that other programs made.
    fn updated_original(&mut self, group: &Cgroup, mut original: Limits) -> Limits {
        let current = group.limits();
        let changed = self.set.iter().filter_map(|(file, set)| {
            current
                .get(file)
                .filter(|current| *current != set)
                .map(|current| (file.clone(), current.clone()))
        });
        let changed: Limits = changed.collect();
        self.set.extend(changed.clone());
        self.changed.extend(changed);
        original.extend(self.changed.clone());
        original
    }

    /// Notes if a limit of the load is no longer in effect. `docker update` and a reload of systemd write the node's
    /// own limits again.
    fn check_limits(&mut self) {
        if !self.load.has_limits() || self.lifted.is_some() {
            return;
        }
        let Ok(Some(group)) = mounted_group() else { return };
        let current = group.limits();
        let Ok(expected) = group.limits_under(&current, &self.load) else { return };
        // A limit that the kernel has rejected was never in effect, and the proof reports that.
        let lifted = current.iter().find(|(file, value)| {
            expected.get(*file) != Some(*value) && self.applied.get(*file) != Some(*value)
        });
        if let Some((file, value)) = lifted {
            let value = if value.is_empty() { "empty" } else { value };
            self.lifted = Some(format!(
                "the fault ended early: another program, such as `docker update` or a reload of \
                 systemd, lifted its limit ({file} is {value} again)"
            ));
        }
    }

    async fn load(&mut self, load: Resources, original: Limits) -> Result<Vec<String>, OrderError> {
        self.check_limits();
        let group = mounted_group()?;
        let original = match &group {
            Some(group) => self.updated_original(group, original),
            None => original,
        };
        let mut lapses = vec![];
        lapses.extend(self.stress.as_mut().and_then(Stress::early_exit).map(|e| e.to_string()));
        let stress = |load: &Resources| (load.cpu_workers, load.cpu_share, load.memory);
        let same = stress(&self.load) == stress(&load) && lapses.is_empty();
        lapses.extend(self.lifted.take());
        // Store the load before applying it: if it fails halfway, it must still be measured and restored.
        self.original = Some(original.clone());
        self.load = load.clone();
        let limits = match &group {
            Some(group) => Some(group.limits_under(&original, &load)?),
            None if load.has_limits() => {
                return Err(OrderError::LimitsNotVisible);
            }
            None => None,
        };
        if !same && let Some(old) = self.stress.take() {
            old.stop().await;
        }
        if let (Some(group), Some(limits)) = (&group, &limits) {
            let result = group.set(limits);
            self.set = group.limits(); // the limits as the kernel reports them
            self.applied = self.set.clone();
            result?;
        }
        if self.stress.is_none() && needs_stress_process(&load) {
            self.stress = Some(Stress::start(&load, group.as_ref()).await?);
        }
        Ok(lapses)
    }

    async fn measure(&mut self, folders: &BTreeSet<String>) -> Result<Measured, OrderError> {
        let rooms = self.filler.measure(folders)?;
        let clocks = self.clock.measure().await?;
        let standstill = self.stopped.as_ref().map(StoppedProcesses::measure);
        let traced = self.tracing.measure().await;
        let mut measured = Measured { rooms, clocks, standstill, traced, ..Measured::default() };
        if let (Some(original), Some(group)) = (&self.original, mounted_group()?) {
            measured.asked = Some(group.limits_under(original, &self.load)?);
            measured.limits = Some(group.limits());
            if let Some(limit) = self.load.read_limit {
                measured.reads =
                    Some(read_rate::measure(&group, limit).await.map_err(|e| e.to_string()));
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

    async fn restore(&mut self) {
        let _ = self.tracing.set_stalls(&node_root(), BTreeMap::new()).await;
        // The skew would expire by itself, but no tracer would correct the waits until then.
        let _ = self.set_clock(ClockSkew::NONE).await;
        if let (Some(original), Ok(group)) = (self.original.take(), group()) {
            // Errors are ignored: the journal also contains the limits.
            let _ = group.restore(&original, &self.set);
        }
        self.tracing.finish().await;
    }
}

/// Returns the node's root folder, as seen from its process namespace.
fn node_root() -> PathBuf {
    first_process_file("root")
}

/// Returns the control groups if they are mounted. Without them, the load runs in the agent's own groups, which it
/// shares with the node's pod.
fn mounted_group() -> Result<Option<Cgroup>, CgroupError> {
    if Path::new(CGROUPS).is_dir() { group().map(Some) } else { Ok(None) }
}

/// Returns the control groups of the node's first process.
fn group() -> Result<Cgroup, CgroupError> {
    let memberships = std::fs::read_to_string(first_process_file("cgroup"))
        .map_err(CgroupError::ReadMemberships)?;
    Cgroup::find(&memberships, Path::new(CGROUPS), Path::new("/sys/block"))
}

/// Restores a node's original limits, from a separate process without a runner. Checks repeatedly for `duration`,
/// because an agent may still apply its last order. `set` contains the limits that the run set, if known: files with
/// other values are left unchanged. Returns these files.
pub fn restore_limits(
    original: &Limits,
    set: Option<&Limits>,
    duration: Duration,
) -> Result<Vec<String>, CgroupError> {
    let started_at = Instant::now();
    loop {
        let group = group()?;
        let kept = match set {
            Some(set) => group.restore(original, set)?,
            None => group.set(original).map(|()| vec![])?,
        };
        if started_at.elapsed() >= duration {
            return Ok(kept);
        }
        std::thread::sleep(RECHECK_INTERVAL);
    }
}
