//! The drives of local nodes. Their agent is a child process of the runner.

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::{Local, Options, RunningTarget};
use firedrill_agent::control::DiskAgent;
use firedrill_agent::disks::protocol::{Done, Folder, Order, Processes};
use firedrill_agent::folders::refuse_mount;
use firedrill_platform::TargetError;
use firedrill_platform::disks::Disks;
use firedrill_record::inventory::NodeId;

impl RunningTarget {
    /// Starts the agent and gives it the data folders, if a fault needs that.
    pub(super) async fn attach_disks(&self, options: &Options) -> Result<(), TargetError> {
        if options.drives.is_empty() {
            return Ok(());
        }
        let mut folders = vec![];
        for (node, faults) in &options.drives {
            let path = std::path::absolute(options.data.join(node.as_str()));
            let path = path.map_err(TargetError::platform)?;
            let refused = path.ancestors().take(2).try_for_each(refuse_mount);
            refused.map_err(|error| TargetError::of_node(node, error))?;
            folders.push(Folder { node: node.clone(), name: String::new(), path, faults: *faults });
        }
        let agent = DiskAgent::spawn(&options.binary).await.map_err(TargetError::platform)?;
        agent.request(Order::Attach(folders)).await.map_err(TargetError::platform)?;
        self.disk_agent.get_or_init(|| Arc::new(agent));
        Ok(())
    }
}

impl Local {
    fn disk_agent(&self) -> Result<Arc<DiskAgent>, TargetError> {
        self.handle.up()?.disk_agent.get().cloned().ok_or(TargetError::NotStarted)
    }
}

impl Disks for Local {
    fn request(&self, order: Order) -> BoxFuture<'_, Result<Done, TargetError>> {
        Box::pin(async { self.disk_agent()?.request(order).await.map_err(TargetError::platform) })
    }

    fn is_lost(&self) -> bool {
        self.disk_agent().is_ok_and(|agent| agent.gone.is_cancelled())
    }

    fn processes(&self, _: &NodeId) -> Result<Processes, TargetError> {
        Ok(Processes::OfRun(self.options.run.clone()))
    }
}
