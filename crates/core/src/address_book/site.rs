//! The address book of one site. Sites may use the same addresses, so each has its own book, and that of the whole
//! target follows it.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::{RwLock, RwLockWriteGuard};

use super::{AddressBook, Entries};
use firedrill_record::inventory::NodeId;

/// The entries of the whole target, and the name of the site.
#[derive(Debug, Clone)]
pub(super) struct Whole(Arc<RwLock<Entries>>, String);

impl PartialEq for Whole {
    fn eq(&self, other: &Whole) -> bool {
        self.1 == other.1
    }
}

impl Eq for Whole {}

/// Write access to a book. Its end updates the book of the whole target.
pub(super) struct Edit<'a> {
    entries: RwLockWriteGuard<'a, Entries>,
    first_edition: u64,
}

impl AddressBook {
    /// Returns an empty book whose nodes also appear in this one, by their qualified names. Its backends do not,
    /// because no load balancer of one site leads to the others.
    #[must_use]
    pub fn of_site(&self, site: &str) -> AddressBook {
        let book = AddressBook::default();
        book.0.write().whole = Some(Whole(self.0.clone(), site.into()));
        book
    }

    /// The name by which the other nodes of its site know a node.
    pub fn short_name(&self, node: &NodeId) -> NodeId {
        self.0.read().short_names.get(node).unwrap_or(node).clone()
    }

    pub(super) fn edit(&self) -> Edit<'_> {
        let entries = self.0.write();
        Edit { first_edition: entries.edition, entries }
    }
}

impl Drop for Edit<'_> {
    fn drop(&mut self) {
        fn copy<T: Clone>(site: &str, from: &BTreeMap<NodeId, T>, to: &mut BTreeMap<NodeId, T>) {
            to.extend(from.iter().map(|(node, value)| (node.qualified(site), value.clone())));
        }
        let own = &*self.entries;
        let Some(Whole(whole, site)) = &own.whole else { return };
        let whole = &mut *whole.write();
        whole.edition += own.edition - self.first_edition;
        copy(site, &own.nodes, &mut whole.nodes);
        copy(site, &own.direct, &mut whole.direct);
        copy(site, &own.locations, &mut whole.locations);
        whole.short_names.extend(own.nodes.keys().map(|node| (node.qualified(site), node.clone())));
        whole.standbys.extend(own.standbys.iter().map(|node| node.qualified(site)));
        whole.withdrawn.retain(|node| node.within(site).is_none());
        whole.withdrawn.extend(own.withdrawn.iter().map(|node| node.qualified(site)));
    }
}

impl Deref for Edit<'_> {
    type Target = Entries;

    fn deref(&self) -> &Entries {
        &self.entries
    }
}

impl DerefMut for Edit<'_> {
    fn deref_mut(&mut self) -> &mut Entries {
        &mut self.entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_addresses_of_two_sites_do_not_displace_each_other() {
        let whole = AddressBook::default();
        let db = NodeId::from("db");
        let [east, west] = ["east", "west"].map(|site| whole.of_site(site));
        for book in [&east, &west] {
            book.write(&db, [("client".into(), "10.0.0.2:5432".into())].into());
        }
        let address = |node: &str| whole.endpoint(&node.into(), "client");
        assert!(address("east-db").is_some() && address("east-db") == address("west-db"));
        assert_eq!((whole.edition(), whole.short_name(&"west-db".into())), (2, db.clone()));
        east.withdraw(&db);
        assert!(address("east-db").is_none() && address("west-db").is_some());
    }
}
