//! What targets have in common if a platform manages their nodes, and may restart, move or replace them: Docker and
//! Kubernetes. `firedrill_agent::control` has the agents' part of it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::TargetError;
use firedrill_agent::network::protocol::Shaping;
use firedrill_record::inventory::{Inventory, Node, NodeId};

/// How long to wait for a node to become ready while its links have faults. It may not be able to.
const READY_WHILE_CUT: Duration = Duration::from_secs(1);

/// A new agent of a node, and the token that is cancelled when the agent is gone.
pub type NewAgent = (NodeId, CancellationToken);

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

/// Calls `lost` with the node of each agent that is gone, so that a new one can start.
pub async fn watch_agents(mut agents: mpsc::UnboundedReceiver<NewAgent>, lost: impl Fn(&NodeId)) {
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some((id, gone)) = agents.recv() => running.push(async move {
                gone.cancelled().await;
                id
            }),
            Some(id) = running.next() => lost(&id),
            else => return,
        }
    }
}

/// Describes a gap in the faults that a lost agent held. `why`: how it was lost.
pub fn gap(why: &str, held: Vec<String>) -> impl Iterator<Item = String> {
    let describe =
        move |what| format!("{why}: {what} were unaffected until a new agent applied the faults");
    held.into_iter().map(describe)
}

/// Adds a lapse, unless the same one is there already: while a platform is away, attempts fail repeatedly.
pub fn note(lapses: &mut Vec<String>, why: String) {
    if !lapses.contains(&why) {
        lapses.push(why);
    }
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
