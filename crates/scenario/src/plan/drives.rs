//! The faults for which the nodes' drives must be prepared.

use std::collections::BTreeMap;

use super::Plan;
use crate::{Scenario, Target};
use firedrill_core::condition::{Drive, Stall};
use firedrill_record::inventory::NodeId;

impl Scenario {
    /// Whether the drill can give the nodes drives of its own. Otherwise agents stall the syncs of running nodes.
    pub(crate) fn can_prepare_drives(&self) -> bool {
        match &self.target.value {
            Target::Docker(docker) if docker.keep => false,
            target => target.is_created(),
        }
    }

    /// The faults for which a drive must be prepared, so that it can have these.
    pub(crate) fn preparation(&self, drive: Drive) -> Drive {
        if self.can_prepare_drives() { drive } else { Drive { stall: Stall::default(), ..drive } }
    }

    /// Whether a fault needs prepared drives.
    pub fn has_disk_faults(&self) -> bool {
        self.all_faults().any(|(_, fault)| !self.preparation(fault.value.drive()).is_healthy())
            || !self.preparation(self.drive_on_demand()).is_healthy()
    }

    /// The faults of drives that people may inject at any node.
    pub(crate) fn drive_on_demand(&self) -> Drive {
        let drives = self.on_demand.iter().map(|entry| entry.value.inject.drive());
        let improvised = self.improvised_examples().into_iter().map(|(_, fault)| fault.drive());
        drives.chain(improvised).fold(Drive::default(), Drive::join)
    }

    /// The faults for which the drive of each node must be prepared before the node starts.
    pub fn drives(&self, plan: &Plan) -> BTreeMap<NodeId, Drive> {
        let upcoming = plan.upcoming();
        let on_demand = self.drive_on_demand();
        let planned = |node| upcoming.get(node).map(|all| all.drive).unwrap_or_default();
        let prepared = |node| self.preparation(planned(node).join(on_demand));
        let all = plan.inventory.ids().map(|node| (node.clone(), prepared(node)));
        all.filter(|(_, drive)| !drive.is_healthy()).collect()
    }
}
