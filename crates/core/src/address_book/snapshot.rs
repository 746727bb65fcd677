//! A copy of an address book, for clients in another process.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Access, AddressBook, Backend, Entries, View};

/// The contents of an address book at one time, and the part that its client sees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    entries: Entries,
    backends: Option<Vec<Backend>>,
    view: Option<View>,
}

impl AddressBook {
    /// Copies the book.
    pub fn snapshot(&self) -> Snapshot {
        let mut entries = self.0.read().clone();
        let backends = entries.backends.take().map(|all| all.to_vec());
        Snapshot { entries, backends, view: self.1.as_deref().cloned() }
    }

    /// Replaces the contents of the book.
    pub fn load(&self, snapshot: Snapshot) {
        *self.0.write() =
            Entries { backends: snapshot.backends.map(Arc::from), ..snapshot.entries };
    }
}

impl From<Snapshot> for AddressBook {
    fn from(mut snapshot: Snapshot) -> AddressBook {
        let book = AddressBook(
            Arc::default(),
            snapshot.view.take().map(Arc::new),
            Access::Routed,
            Arc::default(),
        );
        book.load(snapshot);
        book
    }
}
