//! The faults for which the nodes' drives must be prepared.

use std::collections::BTreeMap;

use super::Plan;
use crate::Scenario;
use firedrill_core::condition::Drive;
use firedrill_record::inventory::NodeId;

impl Scenario {
    /// Whether a fault affects the drives of nodes.
    pub fn has_disk_faults(&self) -> bool {
        self.all_faults().any(|(_, fault)| !fault.value.drive().is_healthy())
    }

    /// The faults of drives that people may inject at any node.
    pub(crate) fn drive_on_demand(&self) -> Drive {
        let drives = self.on_demand.iter().map(|entry| entry.value.inject.drive());
        drives.fold(Drive::default(), Drive::join)
    }

    /// The faults for which the drive of each node must be prepared before the node starts.
    pub fn drives(&self, plan: &Plan) -> BTreeMap<NodeId, Drive> {
        let (upcoming, on_demand) = (plan.upcoming(), self.drive_on_demand());
        let planned = |node| upcoming.get(node).map(|all| all.drive).unwrap_or_default();
        let all = plan.inventory.ids().map(|node| (node.clone(), planned(node).join(on_demand)));
        all.filter(|(_, drive)| !drive.is_healthy()).collect()
    }
}
