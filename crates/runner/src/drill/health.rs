//! Finds out whether the processes and files that a drill depends on still work.

use super::context::Context;
use crate::error::Abort;
use crate::watchdog::Watchdog;
use firedrill_platform::Target;
use firedrill_workload::remote::Generators;

#[derive(Clone, Copy)]
pub(super) struct Health<'a> {
    pub context: &'a Context,
    pub target: &'a dyn Target,
    pub nodes: &'a super::nodes::NodeStates,
    pub watchdog: Option<&'a Watchdog>,
    pub generators: Option<&'a Generators>,
}

impl Health<'_> {
    /// Fails if the drill cannot continue.
    pub fn check(&self) -> Result<(), Abort> {
        if self.watchdog.is_some_and(Watchdog::is_lost) {
            return Err(Abort::WatchdogLost);
        }
        if self.target.disks().is_some_and(|disks| disks.is_lost()) {
            return Err(Abort::DiskAgentLost);
        }
        self.nodes.lost_site.lock().clone().map_or(Ok(()), |why| Err(Abort::SiteLost(why)))?;
        self.generators.map_or(Ok(()), Generators::check).map_err(Abort::failed)?;
        if let Some(reason) = self.target.orchestrator().and_then(|all| all.stop_request()) {
            self.context.stop.soft.cancel(); // also skips the remaining drills, as Ctrl-C does
            return Err(Abort::Requested(reason));
        }
        let failure = self.context.bus.record_failure();
        failure.map_or(Ok(()), |reason| Err(Abort::RecordIncomplete(reason)))
    }
}
