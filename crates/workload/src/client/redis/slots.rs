//! The hash slots of a Redis Cluster, and the members that serve them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ::redis::{RedisError, ServerErrorKind};
use parking_lot::RwLock;

use crate::error::RedisClientError;
use firedrill_record::history::Key;
use firedrill_record::inventory::NodeId;

/// The number of hash slots in every cluster.
const SLOTS: u16 = 16384;

/// Returns the slot of a key's objects. Their names contain the key as a hash tag, so that a key has the same slot in
/// every run.
pub(super) fn slot(key: Key) -> u16 {
    // CRC-16/XMODEM (Redis Cluster specification, appendix A).
    let crc = key.to_string().bytes().fold(0u16, |crc, byte| {
        (0..8).fold(crc ^ (u16::from(byte) << 8), |crc, _| match crc & 0x8000 {
            0 => crc << 1,
            _ => (crc << 1) ^ 0x1021,
        })
    });
    crc % SLOTS
}

/// A node of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) node: Option<NodeId>,
    /// The addresses that the other members use, as `host:port`.
    pub(super) names: Vec<String>,
    /// The ID of its primary, if it is a replica.
    pub(super) primary: Option<String>,
    /// The number of members that consider it failed.
    pub(super) failure_reports: usize,
}

/// Slots that a member serves. If several claim a slot, the one with the highest epoch serves it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claim {
    epoch: u64,
    slots: RangeInclusive<u16>,
    id: String,
}

/// The members of a cluster and their slots, according to the nodes that answered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct View {
    pub(super) members: BTreeMap<String, Member>,
    claims: Vec<Claim>,
    /// The number of nodes that answered.
    reports: usize,
}

impl View {
    /// Adds a node's answer to `CLUSTER NODES`: one line for each member, with its ID, address, flags, primary, times
    /// of the last ping and pong, epoch, state of the connection, and slots.
    pub(super) fn add(&mut self, node: &NodeId, response: &str) {
        self.reports += 1;
        for line in response.lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [id, address, flags, primary, _, _, epoch, _, slots @ ..] = &fields[..] else {
                continue;
            };
            let flags: Vec<&str> = flags.split(',').collect();
            let member = self.members.entry(id.to_string()).or_default();
            member.failure_reports += usize::from(flags.contains(&"fail"));
            for name in names(address) {
                if !member.names.contains(&name) {
                    member.names.push(name);
                }
            }
            if flags.contains(&"myself") {
                member.node = Some(node.clone());
                member.primary = (*primary != "-").then(|| primary.to_string());
            }
            let epoch = epoch.parse().unwrap_or(0);
            for slots in slots.iter().filter_map(|slots| range(slots)) {
                let claim = Claim { epoch, slots, id: id.to_string() };
                if !self.claims.contains(&claim) {
                    self.claims.push(claim);
                }
            }
        }
    }

    /// Returns the member that serves a slot.
    pub(super) fn owner(&self, slot: u16) -> Option<&Member> {
        self.members.get(self.owner_id(slot)?)
    }

    pub(super) fn owner_id(&self, slot: u16) -> Option<&str> {
        let claims = self.claims.iter().filter(|claim| claim.slots.contains(&slot));
        claims.max_by_key(|claim| claim.epoch).map(|claim| claim.id.as_str())
    }

    /// Whether the member with this ID serves slots.
    pub(super) fn serves(&self, id: &str) -> bool {
        let mut claims = self.claims.iter().filter(|claim| claim.id == id);
        claims.any(|claim| self.owner_id(*claim.slots.start()) == Some(id))
    }

    pub(super) fn unserved(&self) -> usize {
        (0..SLOTS).filter(|slot| self.owner_id(*slot).is_none()).count()
    }

    /// Returns the primary of a node: the node itself if it serves slots. `Err`: why it has none.
    pub(super) fn primary_of(&self, node: &NodeId) -> Result<NodeId, RedisClientError> {
        let entry = self.members.iter().find(|(_, member)| member.node.as_ref() == Some(node));
        let (id, member) = entry.ok_or(RedisClientError::NoClusterRole)?;
        if 2 * member.failure_reports > self.reports {
            return Err(RedisClientError::ConsideredFailed);
        }
        let Some(primary) = &member.primary else {
            return self.serves(id).then(|| node.clone()).ok_or(RedisClientError::NoSlotsOrPrimary);
        };
        let followed = self.members.get(primary).and_then(|member| member.node.clone());
        let followed = followed.ok_or(RedisClientError::UnknownPrimary)?;
        if self.serves(primary) {
            Ok(followed)
        } else {
            Err(RedisClientError::PrimaryWithoutSlots(followed))
        }
    }

    /// Corrects a slot after a redirection.
    pub(super) fn move_slot(&mut self, slot: u16, address: &str) {
        let known = self.members.iter().find(|(_, member)| member.has_address(address));
        let id = known.map_or(address, |(id, _)| id).to_string();
        let member = self.members.entry(id.clone()).or_default();
        if !member.has_address(address) {
            member.names.push(address.into());
        }
        self.claims.retain(|claim| claim.slots != (slot..=slot));
        let newest = self.claims.iter().map(|claim| claim.epoch).max().unwrap_or(0);
        self.claims.push(Claim { epoch: newest + 1, slots: slot..=slot, id });
    }

    pub(super) fn member_at(&self, address: &str) -> Option<&Member> {
        self.members.values().find(|member| member.has_address(address))
    }
}

impl Member {
    pub(super) fn has_address(&self, address: &str) -> bool {
        self.names.iter().any(|name| name == address)
    }
}

/// Reads `ip:port@bus,hostname`. The IP address or the host name may be missing.
fn names(address: &str) -> Vec<String> {
    let (address, more) = address.split_once(',').unwrap_or((address, ""));
    let address = address.split('@').next().unwrap_or_default();
    let Some((ip, port)) = address.rsplit_once(':') else { return vec![] };
    let host = more.split(',').next().filter(|host| !host.contains('='));
    let hosts = [Some(ip), host].into_iter().flatten().filter(|host| !host.is_empty());
    hosts.map(|host| format!("{host}:{port}")).collect()
}

/// Reads `5`, or `0-5460`. Slots that are being moved, such as `[5->-ID]`, belong to a range as well.
fn range(slots: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = slots.split_once('-').unwrap_or((slots, slots));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// Where a server redirects a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Redirection {
    /// `host:port`, or `:port` for another port of the same host.
    pub(super) address: String,
    pub(super) slot: u16,
    /// Whether only this command is to be sent there, after `ASKING`.
    pub(super) is_temporary: bool,
}

impl Redirection {
    pub(super) fn from_error(error: &RedisError) -> Option<Redirection> {
        let (address, slot) = error.redirect_node()?;
        let is_temporary = error.kind() == ServerErrorKind::Ask.into();
        Some(Redirection { address: address.into(), slot, is_temporary })
    }
}

/// The clients' view of the cluster. Empty if the system is not a cluster.
#[derive(Debug, Default)]
pub(super) struct Cluster {
    view: RwLock<Arc<View>>,
    pub(super) refresh_lock: tokio::sync::Mutex<()>,
}

impl Cluster {
    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.read())
    }
    /// Whether the system is a cluster.
    pub(super) fn is_known(&self) -> bool {
        !self.view().members.is_empty()
    }
    pub(super) fn change(&self, change: impl FnOnce(&mut View)) {
        change(Arc::make_mut(&mut self.view.write()));
    }
    /// Returns the node that serves a key.
    pub(super) fn node(&self, key: Key) -> Option<NodeId> {
        self.view().owner(slot(key))?.node.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// n1 and n2 are primaries, and n3 is a replica of n1. `myself` is inserted for each.
    const NODES: &str = "\
        aa 10.0.0.1:6379@16379,one.example master - 0 0 1 connected 0-8000 8002 [8002->-bb]\n\
        bb 10.0.0.2:6379@16379 master - 0 0 2 connected 8001 8003-16383\n\
        cc :6379@16379,,shard-id=1 slave aa 0 0 1 connected\n";

    fn view(reports: &[(&str, &str, &str)]) -> View {
        let mut view = View::default();
        for (node, id, response) in reports {
            let lines = response.lines().map(|line| {
                if line.starts_with(id) {
                    line.replace("master", "myself,master").replace("slave", "myself,slave")
                } else {
                    line.to_string()
                }
            });
            view.add(&NodeId::new(*node), &lines.collect::<Vec<_>>().join("\n"));
        }
        view
    }

    fn owner(view: &View, slot: u16) -> &str {
        view.owner(slot).and_then(|member| member.node.as_ref()).map_or("none", NodeId::as_str)
    }

    fn primary(view: &View, node: &str) -> Result<NodeId, String> {
        view.primary_of(&node.into()).map_err(|e| e.to_string())
    }

    #[test]
    fn slots_are_those_of_the_specification() {
        // According to `CLUSTER KEYSLOT`.
        assert_eq!([0, 1, 7, 123456789].map(slot), [13907, 9842, 1716, 12739]);
    }

    #[test]
    fn newest_owner_of_a_slot_is_used() {
        let old = view(&[("n1", "aa", NODES), ("n2", "bb", NODES), ("n3", "cc", NODES)]);
        assert_eq!([0, 8001, 8002, 16383].map(|slot| owner(&old, slot)), ["n1", "n2", "n1", "n2"]);
        assert_eq!(old.unserved(), 0);
        assert!(
            old.member_at("one.example:6379").is_some() && old.member_at("10.0.0.2:6379").is_some()
        );
        // n3 was promoted, but n1 was cut off and does not know it.
        let promoted = NODES
            .replace("master - 0 0 1 connected 0-8000 8002 [8002->-bb]", "master,fail - 0 0 1 x")
            .replace("slave aa 0 0 1 connected", "master - 0 0 3 connected 0-8000 8002");
        let new = view(&[("n1", "aa", NODES), ("n2", "bb", &promoted), ("n3", "cc", &promoted)]);
        assert_eq!([0, 8001, 8002].map(|slot| owner(&new, slot)), ["n3", "n2", "n3"]);
        assert_eq!(primary(&new, "n3"), Ok("n3".into()));
        let failed = Err("most members of the cluster consider it failed".into());
        assert_eq!(primary(&new, "n1"), failed);
    }

    #[test]
    fn primary_of_each_member_is_known() {
        let all = view(&[("n1", "aa", NODES), ("n2", "bb", NODES), ("n3", "cc", NODES)]);

        assert_eq!(primary(&all, "n1"), Ok("n1".into()));
        assert_eq!(primary(&all, "n3"), Ok("n1".into()));
        let lost = view(&[("n2", "bb", NODES), ("n3", "cc", NODES)]);
        assert_eq!(primary(&lost, "n3"), Err("its primary does not answer".into()));
        assert_eq!(primary(&lost, "n1"), Err("it did not report its role in the cluster".into()));
        let empty = NODES.replace(" 8001 8003-16383", "");
        let empty = view(&[("n2", "bb", &empty)]);
        assert_eq!(primary(&empty, "n2"), Err("it serves no slots and has no primary".into()));
    }

    #[test]
    fn redirection_corrects_a_slot() {
        let mut view = view(&[("n1", "aa", NODES), ("n2", "bb", NODES)]);
        view.move_slot(5, "10.0.0.2:6379");
        view.move_slot(6, "10.0.0.9:6379");
        assert_eq!([4, 5, 6].map(|slot| owner(&view, slot)), ["n1", "n2", "none"]);
        view.move_slot(5, "one.example:6379");
        assert_eq!(owner(&view, 5), "n1");
    }
}
