//! What targets have in common if a platform manages their nodes, and may restart, move or replace them: Docker and
//! Kubernetes. [`crate::agents`] has the life of their agents.

use std::collections::BTreeMap;
use std::time::Duration;

use super::TargetError;
use firedrill_agent::network::protocol::Shaping;
use firedrill_record::inventory::{Inventory, Node, NodeId};

/// How long to wait for a node to become ready while its links have faults. It may not be able to.
const READY_WHILE_CUT: Duration = Duration::from_secs(1);

/// The nodes in the plan, with their zones. Their endpoints are not known yet.
pub fn inventory(planned: &[(NodeId, String)]) -> Inventory {
    let bare = |(id, zone): &(NodeId, String)| Node {
        id: id.clone(),
        zone: zone.clone(),
        endpoints: BTreeMap::new(),
    };
    Inventory::new(planned.iter().map(bare).collect())
}

/// Fails if the nodes or their zones have changed since planning, because the plan would not match them.
pub fn as_planned<'a>(
    planned: &'a [(NodeId, String)],
    found: impl Iterator<Item = (&'a NodeId, &'a String)>,
) -> Result<(), TargetError> {
    let found: BTreeMap<_, _> = found.map(|(node, zone)| (node.clone(), zone.clone())).collect();
    let planned = planned.iter().cloned().collect();
    if found == planned { Ok(()) } else { Err(TargetError::NodesChanged { planned, found }) }
}

/// How long a node may take to become ready. `linked`: its links have no faults.
pub fn ready_within(timeout: Duration, linked: bool) -> Duration {
    if linked { timeout } else { timeout.min(READY_WHILE_CUT) }
}

/// How an agent can shape links, or why this could not be determined.
pub type ShapingSupport = Result<Shaping, String>;

/// Describes the mechanism that will shape links.
pub fn describe_shaping(support: &ShapingSupport) -> String {
    match support {
        Ok(Shaping::Netem) => "the kernel's netem".into(),
        Ok(Shaping::Tap(no_netem)) => {
            format!("the agent's own traffic shaper, through a TAP device: {no_netem}")
        }
        Ok(Shaping::Nothing(why) | Shaping::Unfiltered(why)) => format!("not available: {why}"),
        Err(why) => format!("not known yet: {why}"),
    }
}
