//! Applies and measures a node's requested changes of machines and of its controller.
//!
//! Invariant: a fault on a node's machine stays on the machine that the pod ran on when the fault started, even if
//! the pod moves.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use tokio::time::{Duration, Instant, sleep};

use super::controller;
use super::machines::Part;
use super::member::{Member, NodeState, SETTLED};
use super::ownership;
use super::pod::GRACE;
use super::restore::{Restore, What};
use super::shared_change::Turn;
use super::up::RunningTarget;
use firedrill_agent::control::judge::{Finding, confirmed, refuted};
use firedrill_core::condition::{Closed, Condition, Controller, Life, Machine, Power};
use firedrill_target::{self as target, TargetError};

/// How long an evicting taint may take to remove a pod before the proof reports that the pod stays.
const DRIVEN_OUT: Duration = Duration::from_secs(10);
/// Pause between checks for deleted pods.
const LOOK: Duration = Duration::from_millis(50);
/// Pause between checks whether the machines and the controller still have their faults.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

impl RunningTarget {
    /// The changes of machines and controllers that a crashed runner would leave, for the journal.
    pub(super) async fn restores(
        &self,
        member: &Member,
        wanted: &Condition,
    ) -> Vec<target::Restore> {
        let restore = |what| {
            let (cluster, run) = (self.pinned.clone(), self.with.options.run.clone());
            let runner = std::process::id();
            target::Restore::from(Restore { cluster, run, runner, what })
        };
        let mut all = vec![];
        // `place` reports this error when it applies the condition.
        for (machine, part) in self.parts(member, &wanted.machine).await.unwrap_or_default() {
            all.extend(part.command.map(|pair| target::Restore::Command(pair.heal)));
            all.push(restore(What::Machine(machine)));
        }
        if let (Some(_), Some((kind, name))) = (wanted.controller.replicas, self.controller()) {
            all.push(restore(What::Replicas { kind, name }));
        }
        all
    }

    fn controller(&self) -> Option<(controller::Kind, String)> {
        self.with.options.pods.chosen.controller()
    }

    /// The requests of a node, by machine.
    async fn parts(
        &self,
        member: &Member,
        wanted: &Machine,
    ) -> Result<BTreeMap<String, Part>, TargetError> {
        if wanted.is_healthy() {
            return Ok(BTreeMap::new());
        }
        let stood = {
            let mut known = member.state.lock().await;
            member.look(&mut known);
            known.stands().ok_or_else(|| member.failed("it stands on no machine"))?
        };
        let command = self.with.options.commands.pair(wanted.power);
        let command = command.map(|pair| pair.of(&stood, &member.zone()));
        if let Some(why) = self.runner.refuses(&stood, wanted, command.is_some()) {
            return Err(member.failed(why));
        }
        let of_zone = self.machines.iter().filter(|(_, zone)| **zone == member.zone());
        let others = of_zone.map(|(machine, _)| machine.clone()).filter(|name| *name != stood);
        let mut parts: BTreeMap<String, Part> = match wanted.closed {
            Closed::Zone => others.map(|name| (name, Part::new(wanted, false, None))).collect(),
            Closed::Open | Closed::Machine => BTreeMap::new(),
        };
        parts.insert(stood, Part::new(wanted, true, command));
        Ok(parts)
    }

    /// Applies the combined requests of all nodes to the machines and the controller. The next change retries a
    /// failed step.
    pub(super) async fn place(
        &self,
        member: &Member,
        wanted: &Condition,
    ) -> Result<(), TargetError> {
        let parts = self.parts(member, &wanted.machine).await?;
        let before = self.held.of(&member.id).into_iter().map(|(name, _)| name);
        let released: Vec<String> = before.filter(|name| !parts.contains_key(name)).collect();
        let (api, run) = (self.cluster.machines(), &self.with.options.run);
        let asked = self.held.ask(&api, run, &member.id, parts).await;
        let had = {
            let mut known = member.state.lock().await;
            known.machine = wanted.machine.clone();
            if known.machine.power != Power::On {
                known.ready = false; // the cluster reports the effect later
            }
            known.released.extend(released);
            if wanted.machine.is_healthy() {
                known.stood = None;
            }
            std::mem::replace(&mut known.controller, wanted.controller.clone())
        };
        let steered = self.steer(member, &had, &wanted.controller).await;
        member.state.lock().await.lapses.extend(self.held.lapses.take());
        member.together([asked, steered].map(|tried| tried.map_err(|why| member.failed(why))))
    }

    /// Looks for faults of machines and of the controller that end early. Never returns.
    pub(super) async fn check_settings(self: Arc<Self>) {
        loop {
            sleep(CHECK_PERIOD).await;
            self.held.check(&self.cluster.machines()).await;
            let is_scaled = self.steered.made().await.is_scaled();
            let Some((kind, name)) = self.controller().filter(|_| is_scaled) else { continue };
            let read_at = Instant::now();
            if let Ok(now) = controller::standing(&self.cluster, kind, &name).await {
                self.steered.made().await.observe(read_at, &name, &now);
            }
        }
    }

    /// Scales or restarts the controller.
    async fn steer(
        &self,
        member: &Member,
        had: &Controller,
        wanted: &Controller,
    ) -> Result<(), String> {
        let Some((kind, name)) = self.controller() else { return Ok(()) };
        if wanted.is_healthy() && self.steered.of(&member.id).is_none() {
            return Ok(());
        }
        match self.steered.turn(self.steered.ask(&member.id, wanted.clone())).await {
            Turn::Over(outcome) => outcome?,
            Turn::Own(mut making) => {
                let (parts, steered) = making.open();
                let all = parts.into_iter().fold(Controller::default(), Controller::join);
                let (cluster, run) = (&self.cluster, &self.with.options.run);
                let outcome =
                    steered.make(cluster, kind, &name, run, &all, &self.held.lapses).await;
                making.end(outcome)?;
            }
        }
        if let Some(to) = wanted.replicas.filter(|_| had.replicas != wanted.replicas) {
            self.until_so_few(&name, to).await?;
        }
        if had.rollout && !wanted.rollout {
            let nodes = u32::try_from(self.members.len()).unwrap_or(u32::MAX);
            let patience = (self.with.options.ready_timeout + self.one_pod()).saturating_mul(nodes);
            controller::rolled_out(&self.cluster, kind, &name, patience).await?;
        }
        Ok(())
    }

    /// How long a controller may take to end one pod: the longest grace period, and a margin.
    fn one_pod(&self) -> Duration {
        let graces = self.members.values().map(|member| member.now.borrow().grace);
        graces.fold(GRACE, Duration::max) + SETTLED
    }

    /// Waits until at most `most` nodes have a pod.
    async fn until_so_few(&self, name: &str, most: u32) -> Result<(), String> {
        let there = || self.members.values().filter(|m| !m.now.borrow().uid.is_empty()).count();
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        let excess = u32::try_from(there().saturating_sub(most)).unwrap_or(u32::MAX);
        let deadline = Instant::now() + self.one_pod().saturating_mul(excess);
        while there() > most {
            if Instant::now() >= deadline {
                let nodes = there();
                return Err(format!("{name} was scaled to {most}, and {nodes} pods are there"));
            }
            sleep(LOOK).await;
        }
        Ok(())
    }

    /// Reverts all changes of machines and the controller. Returns only messages about machines that are not ready.
    /// For other failures there are journal entries, which are retried and reported later.
    pub(super) async fn give_back(&self) -> Vec<String> {
        let nothing = Condition::default();
        let given = self.members.values().map(|member| self.place(member, &nothing));
        for e in join_all(given).await.into_iter().filter_map(Result::err) {
            tracing::warn!("{e}");
        }
        self.held.late().await
    }

    /// Measures the requested changes of a node's machines and controller.
    pub(super) async fn prove_place(&self, member: &Member, known: &NodeState) -> Vec<Finding> {
        let mut asked = self.held.of(&member.id);
        asked.retain(|(_, part)| *part != Part::default()); // not reverted yet
        let (api, run) = (self.cluster.machines(), &self.with.options.run);
        let asked_of: Vec<String> = asked.iter().map(|(name, _)| name.clone()).collect();
        let mut found = vec![];
        for (name, part) in asked {
            found.push(match api.get(&name).await {
                Err(e) => refuted(format!("machine {name}: {}", super::cluster::words(&e))),
                Ok(node) => {
                    // A fault that also ends the pod has an effect on every machine.
                    let had_before = || match known.life {
                        Life::Running => ownership::had_before(&node, run, &part.asked),
                        _ => None,
                    };
                    match ownership::differs(&node, &part.asked).or_else(had_before) {
                        Some(how) => refuted(format!("machine {name} {how}")),
                        None => confirmed(format!("machine {name} is {}", part.asked.words())),
                    }
                }
            });
            if part.command.is_some() {
                found.push(match self.held.await_loss(&api, &name).await {
                    Ok(after) => {
                        confirmed(format!("machine {name} is not ready, seen after {after:.1?}"))
                    }
                    Err(why) => refuted(why),
                });
            }
        }
        for name in &known.released {
            if self.held.is_asked(name) {
                continue; // another node requests it
            }
            found.push(match api.get(name).await {
                Ok(node) if ownership::is_marked(&node) => {
                    refuted(format!("machine {name} still holds what firedrill changed"))
                }
                Ok(_) => confirmed(format!("machine {name} is as it was")),
                Err(e) if super::cluster::is_missing(&e) => {
                    confirmed(format!("machine {name} is gone"))
                }
                Err(e) => refuted(format!("machine {name}: {}", super::cluster::words(&e))),
            });
        }
        let back = known.now.container.running && known.now.uid != known.gone.uid;
        if known.machine.closed != Closed::Open && known.life >= Life::Evicted && back {
            let (pod, on) = (&known.now.pod, &known.now.machine);
            let anywhere = known.machine.closed == Closed::Machine;
            found.push(match self.machines.get(on) {
                _ if asked_of.contains(on) => {
                    refuted(format!("pod {pod} runs on {on} all the same"))
                }
                None if !anywhere => refuted(format!(
                    "pod {pod} runs on {on}, of which nobody knows whether it is of zone {}: label \
                     the machines ({})",
                    member.zone(),
                    self.with.options.pods.zone_label
                )),
                _ => confirmed(format!("pod {pod} took its place elsewhere, on {on}")),
            });
        }
        if known.machine.evicts() {
            found.push(driven_out(member, known).await);
        }
        // Report the controller only once, for the first node.
        if self.members.keys().next() == Some(&member.id) {
            found.extend(self.prove_controller(&known.controller).await);
        }
        found
    }

    async fn prove_controller(&self, asked: &Controller) -> Option<Finding> {
        let (kind, name) = self.controller().filter(|_| !asked.is_healthy())?;
        let now = match controller::standing(&self.cluster, kind, &name).await {
            Ok(now) => now,
            Err(e) => return Some(refuted(format!("{name}: {}", super::cluster::words(&e)))),
        };
        let (kept, updated, ready) = (now.replicas, now.updated, now.ready);
        let wanted = asked.replicas.map(|to| i32::try_from(to).unwrap_or(i32::MAX));
        Some(match wanted {
            Some(to) if kept != to => refuted(format!("{name} keeps {kept} pods, not {to}")),
            Some(to) => confirmed(format!("{name} keeps {to} pods, {ready} are ready")),
            None if !now.seen => confirmed(format!("{name} is told to make its pods anew")),
            None => confirmed(format!("{name} makes its pods anew: {updated} of {kept} are new")),
        })
    }
}

/// Checks whether the node's pod was evicted by a taint.
async fn driven_out(member: &Member, known: &NodeState) -> Finding {
    let (pod, uid) = (&known.now.pod, &known.now.uid);
    let mut now = member.now.subscribe();
    let goes = now.wait_for(|now| now.uid != *uid || now.leaving);
    let gone = uid.is_empty() || tokio::time::timeout(DRIVEN_OUT, goes).await.is_ok();
    confirmed(match gone {
        true => "its pod is driven out".into(),
        false => format!("pod {pod} stays, as if it tolerated the taint"),
    })
}
