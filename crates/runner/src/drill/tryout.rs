//! The stages of a drill up to its first fault, for `firedrill try`.
//!
//! One drill, the host, starts the system, keeps it running, and restores it. Each attempt is a further drill on the
//! host's nodes, with its own clients and its own record. It ends when its first fault could start.
//!
//! Clients and probes write their exchanges to `core::transcript`, and waits report their last error to `core::wait`.
//! Neither is an event, because the record needs neither.

use std::sync::Arc;

use futures::future::join_all;

use super::groups::System;
use super::stages::Drill;
use super::timeline::TICK;
use super::{MakeDriver, Options, Safety};
use crate::control::{Commands, Stop};
use crate::error::Abort;
use crate::events::Subscriber;
use crate::journal::Undo;
use firedrill_core::address_book::AddressBook;
use firedrill_platform::Target;
use firedrill_record::history::End;
use firedrill_record::history::file::HistoryError;
use firedrill_record::inventory::{Inventory, NodeId};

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
        drill.options.protection.iter().try_for_each(|all| all.create_backup_folder())?;
        let initialize = &drill.options.hooks.initialize;
        if !initialize.is_empty() {
            drill.commands(&drill.systems(&make_driver)?).initialize(initialize).await?;
        }
        let mut work = Box::pin(work(Host { drill: &drill, inventory }));
        // The work has to clean up, so it is stopped, and not dropped.
        while tokio::time::timeout(TICK, &mut work).await.is_err() {
            if let Err(why) = drill.health().check() {
                drill.context.stop.request(why.to_string(), None);
            }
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
        let Drill { target, safety: Safety { journal, guard, .. }, nodes, .. } = self.drill;
        let safety = Safety { journal: journal.clone(), guard: guard.clone(), ..Safety::default() };
        let drill = Drill::new(options, target.clone(), safety, commands.stop.clone(), subscribers);
        let mut drill = drill.map_err(Abort::failed)?;
        drill.nodes = nodes.clone();
        drill.is_tryout = true;
        drill.context.journal([Undo::ReapProcesses { run: drill.context.run.clone() }]).await?;
        drill.reserve_files()?;
        let systems = drill.connect(&make_driver).await?;
        Box::pin(drill.with_clients(&self.inventory, &systems, commands)).await?;
        let leaders = drill.context.unless_stopped(join_all(systems.all().map(leader))).await?;
        Ok(leaders.into_iter().flatten().collect())
    }
}

async fn leader(system: &System) -> Option<GroupLeader> {
    let has_query = system.group.as_ref().is_some_and(|group| group.leader.is_some());
    if !(has_query || system.has_client() && system.driver.leadership().is_some()) {
        return None;
    }
    let leader = system.leader_or_cause().await.map_err(|error| error.to_string());
    Some((system.name().map(String::from), leader))
}
