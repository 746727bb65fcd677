//! Carries out the orders of the disk agent.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use super::disk::Disk;
use super::protocol::{Done, Order};
use super::syncs::Gate;
use super::tracer::{self, Tracer, Written};
use super::usage::Survey;
use super::{damage, mounts};
use crate::AgentError;
use crate::conversation::{ExitReason, OrderHandler, Responder, SessionOptions, run_session};
use crate::error::DriveError;
use firedrill_record::inventory::NodeId;

/// How long the agent waits for a running order when it ends.
const LAST_ORDER_LIMIT: Duration = Duration::from_secs(5);

/// Runs the agent until its input ends. It then removes its mounts.
pub async fn serve(options: SessionOptions) -> Result<ExitReason, AgentError> {
    let mut agent = Agent::default();
    let result = run_session(options, &env!("CARGO_PKG_VERSION"), &mut agent).await;
    // No later order may mount anything.
    std::mem::forget(agent.disks.try_lock_for(LAST_ORDER_LIMIT));
    for path in &agent.paths {
        mounts::release(path).unwrap_or_else(|e| tracing::warn!("{}: {e}", path.display()));
    }
    result
}

#[derive(Default)]
struct Agent {
    disks: Arc<Mutex<Disks>>,
    /// These two must not wait for a long order.
    gates: BTreeMap<NodeId, Arc<Gate>>,
    paths: Vec<PathBuf>,
}

#[derive(Default)]
struct Disks {
    all: Vec<Disk>,
    load_started_at: Option<SystemTime>,
    tracers: BTreeMap<Vec<NodeId>, Tracer>,
    /// What the tracers have seen, until the next survey of each node.
    written: Written,
}

impl OrderHandler for Agent {
    type Order = Order;

    fn execute(&mut self, id: u64, order: Order, responder: &Responder) {
        let mut gate = |node: &NodeId| self.gates.entry(node.clone()).or_default().clone();
        match &order {
            Order::Beat => return responder.succeed(id, Done::Nothing),
            Order::Stall(node, stall) => {
                gate(node).set(*stall);
                return responder.succeed(id, Done::Nothing);
            }
            Order::CountSyncs(node) => {
                let state = gate(node).state();
                let affected = state.affected;
                let waiting = state.waiting;
                return responder.succeed(id, Done::Syncs { affected, waiting });
            }
            Order::Attach(folders) => {
                folders.iter().for_each(|folder| drop(gate(&folder.node)));
                self.paths.extend(folders.iter().map(|folder| folder.path.clone()));
            }
            _ => {}
        }
        let disks = self.disks.clone();
        let gates = self.gates.clone();
        let responder = responder.clone();
        tokio::task::spawn_blocking(move || {
            responder.answer(id, disks.lock().execute(order, &gates))
        });
    }
}

impl Disks {
    fn of<'a>(&'a self, node: &'a NodeId) -> impl Iterator<Item = &'a Disk> {
        self.all.iter().filter(move |disk| disk.folder.node == *node)
    }

    fn of_mut<'a>(&'a mut self, node: &'a NodeId) -> impl Iterator<Item = &'a mut Disk> {
        self.all.iter_mut().filter(move |disk| disk.folder.node == *node)
    }

    fn execute(
        &mut self,
        order: Order,
        gates: &BTreeMap<NodeId, Arc<Gate>>,
    ) -> Result<Done, DriveError> {
        let gate = |node: &NodeId| gates.get(node).cloned().unwrap_or_default();
        match order {
            Order::Beat | Order::Stall(..) | Order::CountSyncs(_) => {}
            Order::Attach(folders) => {
                for folder in folders {
                    let gate = gate(&folder.node);
                    self.all.push(Disk::attach(folder, gate)?);
                }
            }
            Order::Sync => {
                self.all.iter_mut().try_for_each(Disk::sync)?;
                self.load_started_at = Some(SystemTime::now());
            }
            Order::CountWrites(nodes) => return Ok(Done::Writes(self.writes(nodes.iter())?.0)),
            Order::Survey(node, processes, marks) => {
                let survey = Survey {
                    since: self.load_started_at.unwrap_or(SystemTime::UNIX_EPOCH),
                    marks: marks.as_ref(),
                    devices: self.mounted().map(Disk::device_number).collect::<Result<_, _>>()?,
                };
                let members = tracer::members(&node, &processes);
                let written = self.written.extract_if(.., |(writer, _), _| *writer == node);
                let written = written.map(|((_, path), file)| (path, file)).collect();
                return survey
                    .run(&self.of(&node).collect::<Vec<_>>(), &members, written)
                    .map(Done::Fact);
            }
            Order::Trace(nodes) => {
                let names: Vec<_> = nodes.iter().map(|(node, _)| node.clone()).collect();
                let devices = self.mounted().map(Disk::device_number).collect::<Result<_, _>>()?;
                self.tracers.insert(names, Tracer::start(nodes, devices)?);
            }
            Order::HoldSyncs(nodes, hold) => {
                let tracer = self.tracers.get(&nodes).ok_or(DriveError::NotTraced)?;
                return Ok(Done::Released(tracer.hold_syncs(hold)?));
            }
            Order::Cut(nodes, writes) => {
                return self.cut(&nodes, writes, nodes.iter().map(gate).collect());
            }
            Order::Release(nodes) => drop(self.tracers.remove(&nodes)),
            Order::Replace(node) => return self.replace(&node),
            Order::Damage(node, order) => {
                let disks: Vec<_> = self.of(&node).collect();
                if disks.is_empty() {
                    return Err(DriveError::NoVolume);
                }
                let fact = damage::damage(&disks, &order)?;
                self.of_mut(&node).try_for_each(Disk::renew_layer)?;
                return Ok(Done::Fact(fact));
            }
        }
        Ok(Done::Nothing)
    }

    fn mounted(&self) -> impl Iterator<Item = &Disk> {
        self.all.iter().filter(|disk| disk.folder.faults.needs_mount())
    }

    /// The number of writes to the disks of these nodes, and whether requests are in flight.
    fn writes<'a>(
        &'a self,
        nodes: impl Iterator<Item = &'a NodeId>,
    ) -> Result<(u64, bool), DriveError> {
        let mut sum = 0;
        let mut is_busy = false;
        for device in nodes.flat_map(|node| self.of(node)).filter_map(|disk| disk.device.as_ref()) {
            let (writes, has_requests) = device.writes()?;
            sum += writes;
            is_busy = is_busy || has_requests;
        }
        Ok((sum, is_busy))
    }

    /// If the kernel writes during the copies, it may have saved what the power loss had to discard. So the nodes
    /// continue then, and the runner tries again.
    fn cut(
        &mut self,
        nodes: &[NodeId],
        writes: Option<u64>,
        gates: Vec<Arc<Gate>>,
    ) -> Result<Done, DriveError> {
        let started_at = Instant::now();
        let tracer = self.tracers.remove(nodes).ok_or(DriveError::NotTraced)?;
        let mut covered = self.all.iter().filter(|disk| !disk.folder.faults.stall.is_healthy());
        let habits = tracer.habits()?;
        if let Some(disk) = covered.find(|disk| habits.syncfs_callers.contains(&disk.folder.node)) {
            return Err(DriveError::SyncfsIgnored(disk.folder.node.to_string()));
        }
        let stopped_at =
            tracer.stop(move || gates.iter().map(|gate| gate.state().waiting as usize).sum())?;
        let names = || nodes.iter();
        if writes.is_some() && writes != Some(self.writes(names())?.0) {
            return self.resume(nodes, tracer);
        }
        if habits.rewrites_files {
            names().flat_map(|node| self.of(node)).try_for_each(Disk::commit_journal)?;
        }
        let before = self.writes(names())?.0;
        let mut copies = vec![];
        for (index, disk) in self.all.iter().enumerate() {
            // Another fault may have cut the node already.
            let is_due = disk.copy.is_none() && names().any(|node| *node == disk.folder.node);
            if is_due && let Some(device) = &disk.device {
                copies.push((index, disk.copy(device)?));
            }
        }
        if self.writes(names())? != (before, false) {
            return self.resume(nodes, tracer);
        }
        copies.into_iter().for_each(|(index, copy)| self.all[index].copy = Some(copy));
        self.written.extend(tracer.keep()?);
        Ok(Done::Cut { after: stopped_at - started_at })
    }

    fn resume(&mut self, nodes: &[NodeId], tracer: Tracer) -> Result<Done, DriveError> {
        tracer.resume()?;
        self.tracers.insert(nodes.into(), tracer);
        Ok(Done::Disturbed)
    }

    fn replace(&mut self, node: &NodeId) -> Result<Done, DriveError> {
        let expiry = fs::read_to_string("/proc/sys/vm/dirty_expire_centisecs").unwrap_or_default();
        let mut files = vec![];
        let mut proofs = vec![];
        for disk in self.of_mut(node) {
            if let Some(copy) = disk.copy.take() {
                files.extend(disk.replace(copy)?);
                proofs.push(format!(
                    "a canary in {} that was not synced is gone (vm.dirty_expire_centisecs is {})",
                    disk.name(),
                    expiry.trim()
                ));
            }
        }
        files.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        Ok(Done::Replaced { files, proofs })
    }
}
