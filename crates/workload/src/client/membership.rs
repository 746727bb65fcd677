//! Derives the membership of all nodes from the answers of those that have a port for clients.
//!
//! Invariant: a node is an outsider only if all members that the system reports are accounted for. Otherwise, it may be
//! a member that clients cannot reach, and checks must not pass without it.

use firedrill_core::address_book::AddressBook;
use firedrill_record::history::{Members, Membership};
use firedrill_record::inventory::NodeId;

/// What answered at a node's port for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Identity {
    /// The server of this node, or with `None` a server that is not a node.
    Server(Option<NodeId>),
    /// Nothing that identified itself.
    Unknown,
}

/// Returns the membership of the nodes. `size`: the number of servers according to the system, if it reported one.
pub(super) fn members(
    book: &AddressBook,
    identities: &[(NodeId, Identity)],
    size: Option<usize>,
) -> Members {
    let mut members = Members::new();
    let mut unknown = vec![];
    for (node, identity) in identities {
        match identity {
            Identity::Server(server) => {
                members.extend(server.clone().map(|server| (server, Membership::Replica)));
            }
            Identity::Unknown => unknown.push(node),
        }
    }
    unknown.retain(|node| !members.contains_key(*node));
    if size.is_some_and(|size| members.len() + unknown.len() >= size) {
        for node in book.nodes().into_iter().filter(|node| !unknown.contains(&node)) {
            members.entry(node).or_insert(Membership::Outsider);
        }
    }
    members
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a` answers for itself and through `proxy`, `b` is silent, and `worker` has no port.
    fn describe_members(size: Option<usize>) -> String {
        let book = ["a", "b", "proxy", "worker"].map(|node| (node.into(), format!("{node}:1")));
        let a = || Identity::Server(Some("a".into()));
        let identities =
            [("a".into(), a()), ("b".into(), Identity::Unknown), ("proxy".into(), a())];
        let members = members(&book.into_iter().collect(), &identities, size);
        let all = members.iter().map(|(node, membership)| format!("{node} {membership:?}"));
        all.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn outsiders_are_known_only_if_no_member_is_missing() {
        assert_eq!(describe_members(Some(2)), "a Replica, proxy Outsider, worker Outsider");
        assert_eq!(describe_members(Some(3)), "a Replica");
        assert_eq!(describe_members(None), "a Replica");
    }
}
