//! The part of an address book that one client sees.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Backend;
use firedrill_record::inventory::NodeId;

const CLIENT: &str = "client";

/// See [`AddressBook::view`](super::AddressBook::view).
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct View {
    pub nodes: Option<Vec<NodeId>>,
    pub port: String,
}

impl View {
    pub fn shows(&self, node: &NodeId) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(node))
    }

    /// The name under which the book has a port of the view.
    pub fn stored_name<'a>(&'a self, port: &'a str) -> &'a str {
        if port == CLIENT { &self.port } else { port }
    }

    pub fn ports<T: Clone>(&self, all: &BTreeMap<String, T>) -> BTreeMap<String, T> {
        let others = all.iter().filter(|(name, _)| *name != CLIENT && !name.contains('/'));
        let client = all.get(&self.port).map(|port| (CLIENT.to_string(), port.clone()));
        others.map(|(name, port)| (name.clone(), port.clone())).chain(client).collect()
    }

    /// The backends of the view. One that is not a node counts if it has the view's port.
    pub fn backends(&self, all: Arc<[Backend]>) -> Option<Arc<[Backend]>> {
        let has_group_ports = |backend: &Backend| backend.endpoints.keys().any(|n| n.contains('/'));
        if self.nodes.is_none() && self.port == CLIENT && !all.iter().any(has_group_ports) {
            return Some(all);
        }
        let is_shown = |backend: &&Backend| match &backend.node {
            Some(node) => self.shows(node),
            None => self.nodes.is_none() || backend.endpoints.contains_key(&self.port),
        };
        let visible = |backend: &Backend| Backend {
            endpoints: self.ports(&backend.endpoints),
            ..backend.clone()
        };
        Some(all.iter().filter(is_shown).map(visible).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{AddressBook, Endpoints};
    use super::*;

    #[test]
    fn each_client_sees_its_nodes_and_its_port() {
        let at = |port: &str, address: &str| Endpoints::from([(port.into(), address.into())]);
        let book = AddressBook::default();
        let lb = NodeId::new("lb");
        let pg = NodeId::new("pg");
        let workload = book.view(None, CLIENT);
        let group = book.view(Some(&["pg".into()]), "db/client");
        book.write(&lb, at(CLIENT, "a:80"));
        book.write(&pg, at("db/client", "b:5432"));
        assert_eq!(
            (workload.serving(CLIENT), workload.endpoints(&pg)),
            (vec![lb.clone()], [].into())
        );
        assert_eq!((group.nodes(), group.endpoints(&pg)), (vec![pg.clone()], at(CLIENT, "b:5432")));
        assert_eq!(group.endpoint(&lb, CLIENT), None);
        assert_eq!(["a:80", "b:5432"].map(|a| group.owner(CLIENT, a)), [None, Some(pg)]);
    }
}
