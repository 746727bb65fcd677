//! The addresses that the names of gateways have had. A load balancer or a database's reader endpoint gives other
//! addresses in each answer, and callers keep their connections to the old ones.

use std::collections::{BTreeMap, BTreeSet};

use firedrill_core::condition::Gateway;

/// What the nodes of one site have resolved, by the position of each destination.
#[derive(Debug, Default)]
pub(super) struct AddressHistory {
    all: BTreeMap<usize, BTreeSet<Gateway>>,
    latest: BTreeMap<usize, BTreeSet<Gateway>>,
}

impl AddressHistory {
    /// Adds the current addresses of a destination. Without any, it keeps its last ones.
    pub fn add(&mut self, destination: usize, addresses: BTreeSet<Gateway>) {
        if !addresses.is_empty() {
            self.all.entry(destination).or_default().extend(&addresses);
            self.latest.insert(destination, addresses);
        }
    }

    /// [`AddressHistory::of`] for each destination.
    pub fn known(&self) -> Vec<Vec<Gateway>> {
        self.all.keys().map(|destination| self.of(*destination).copied().collect()).collect()
    }

    /// All addresses that a destination has had, except those that another one has now: a failover may move a name to
    /// a server that the fault spares.
    pub fn of(&self, destination: usize) -> impl Iterator<Item = &Gateway> {
        self.all.get(&destination).into_iter().flatten().filter(move |address| {
            let others = self.latest.iter().filter(|(other, _)| **other != destination);
            !others.flat_map(|(_, all)| all).any(|other| other.includes(address))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_keeps_its_old_addresses_unless_they_lead_to_another_destination() {
        let [old, new, standby] = [1, 2, 3].map(|host| {
            let address = [192, 0, 2, host].into();
            Gateway { first: address, last: address, port: Some(5432) }
        });
        let mut history = AddressHistory::default();
        history.add(1, [standby].into());
        for address in [old, new, standby] {
            history.add(0, [address].into());
        }
        assert_eq!(history.of(0).collect::<Vec<_>>(), [&old, &new]);
    }
}
