//! The stages of a drill up to its first fault, for `firedrill try`.
//!
//! One drill, the host, starts the system, keeps it running, and restores it. Each attempt is a further drill on the
//! host's nodes, with its own clients and its own record. It ends when its first fault could start.

use std::sync::Arc;

use futures::future::join_all;
use tokio::time::sleep;

use super::groups::{System, Systems};
use super::schedule::TICK;
use super::timeline::Timeline;
use super::{Drill, MakeDriver, Options, Safety};
use crate::control::{Commands, Stop};
use crate::error::Abort;
use crate::events::Subscriber;
use crate::journal::Undo;
use firedrill_record::history::End;
use firedrill_record::history::file::HistoryError;
use firedrill_record::inventory::{AddressBook, Inventory, NodeId};
use firedrill_target::Target;

/// The leader of a group, or with `None`, of the workload's system; or why it is unknown.
pub type GroupLeader = (Option<String>, Result<NodeId, String>);

/// A running system.
pub struct Host<'a> {
    drill: &'a Drill,
    inventory: Inventory,
}

/// Starts and initializes the system, passes it to `work`, and restores it.
pub async fn host(
    options: Options,
    target: Arc<dyn Target>,
    make_driver: MakeDriver,
    safety: Safety,
    stop: Stop,
    subscribers: Vec<Subscriber>,
    work: impl AsyncFnOnce(Host),
) -> Result<End, HistoryError> {
    let drill = Drill::new(options, target, safety, stop, subscribers)?;
    let with_nodes = async {
        let inventory = drill.start_nodes().await?;
        drill.create_backup_folder()?;
        if !drill.options.initialize.is_empty() {
            drill.initialize(&drill.systems(&drill.options.book, &make_driver)?).await?;
        }
        let mut work = Box::pin(work(Host { drill: &drill, inventory }));
        // The work has to clean up, so it is stopped, and not dropped.
        while tokio::time::timeout(TICK, &mut work).await.is_err() {
            drill.check_health().unwrap_or_else(|why| drill.stop.request(why.to_string(), None));
        }
        Ok(())
    };
    let result = drill.run_stages(with_nodes).await;
    Ok(drill.end(result))
}

impl Host<'_> {
    /// The addresses of the nodes.
    pub fn book(&self) -> AddressBook {
        self.drill.options.book.clone()
    }

    /// Prepares the clients, runs the load until it is steady, and cleans up.
    pub async fn attempt(
        &self,
        options: Options,
        make_driver: MakeDriver,
        subscribers: Vec<Subscriber>,
        commands: &mut Commands,
    ) -> Result<Vec<GroupLeader>, Abort> {
        let Drill { target, safety: Safety { journal, guard, .. }, dead, .. } = self.drill;
        let safety = Safety { journal: journal.clone(), guard: guard.clone(), ..Safety::default() };
        let drill = Drill::new(options, target.clone(), safety, commands.stop.clone(), subscribers);
        let drill = Drill { dead: dead.clone(), is_tryout: true, ..drill.map_err(Abort::failed)? };
        drill.journal([Undo::ReapProcesses { run: drill.options.header.run.clone() }]).await?;
        drill.reserve_files()?;
        drill.unless_stopped(drill.test_url()).await??;
        let systems = drill.systems(&drill.options.book, &make_driver)?;
        Box::pin(drill.with_clients(&self.inventory, &systems, commands)).await?;
        let leaders = drill.unless_stopped(join_all(systems.all().map(leader))).await?;
        Ok(leaders.into_iter().flatten().collect())
    }
}

async fn leader(system: &System) -> Option<GroupLeader> {
    let has_query = system.group.as_ref().is_some_and(|group| group.leader.is_some());
    if !(has_query || system.has_client() && system.driver.knows_leader()) {
        return None;
    }
    let leader = system.leader_or_cause().await.map_err(|error| error.to_string());
    Some((system.name().map(String::from), leader))
}

/// Waits for the planned load, and then for the steady state, unless a mistake in the scenario prevents that.
pub(super) async fn await_steady_state(drill: &Drill, systems: &Systems) -> Result<(), Abort> {
    let started_at = drill.clock.now();
    let mut timeline = Timeline::new(&drill.options.plan, started_at);
    loop {
        sleep(TICK).await;
        drill.tick(started_at, started_at, 1)?;
        if drill.clock.now() < started_at + drill.options.plan.load {
            continue;
        }
        let has_mistake = has_mistake(drill, systems);
        if has_mistake {
            timeline.waited = drill.options.steady.wait;
        }
        match drill.check_steady_state(systems, &mut timeline, 0) {
            Ok(false) => {}
            Err(Abort::NotSteady { why, .. }) if has_mistake => {
                return Err(Abort::NotSteady { why, is_overdue: false });
            }
            result => return result.map(drop),
        }
    }
}

/// Whether a request or a subscription has never worked, so that more time will hardly help.
fn has_mistake(drill: &Drill, systems: &Systems) -> bool {
    drill.monitor.has_failing_kind() && !drill.steady_load(drill.clock.now()).held
        || drill.subscribers_without_messages().is_some_and(|error| !error.may_be_early())
        || systems.workload.driver.objection().is_some()
}
