//! The parts of a target that exist before and after its nodes: the channel for the nodes' events, the clients' address
//! book, and the state of the target while its nodes run.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::{Notice, TargetError};
use firedrill_core::address_book::AddressBook;

/// `Up` is the state of the target while its nodes run.
#[derive(Debug)]
pub struct Handle<Up> {
    /// The sender of the nodes' events.
    pub notices: mpsc::UnboundedSender<Notice>,
    listener: Mutex<Option<mpsc::UnboundedReceiver<Notice>>>,
    book: Mutex<AddressBook>,
    up: Mutex<Option<Arc<Up>>>,
}

impl<Up> Default for Handle<Up> {
    fn default() -> Self {
        Handle::new()
    }
}

impl<Up> Handle<Up> {
    /// Creates the handle of a target whose nodes do not run yet.
    pub fn new() -> Handle<Up> {
        let (notices, listener) = mpsc::unbounded_channel();
        let (book, up) = Default::default();
        Handle { notices, listener: Mutex::new(Some(listener)), book, up }
    }

    /// Returns the receiver of the nodes' events to the first caller, and a closed one to others.
    pub fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        self.listener.lock().take().unwrap_or_else(|| mpsc::unbounded_channel().1)
    }

    /// Sets the clients' address book.
    pub fn keep_addresses(&self, book: AddressBook) {
        *self.book.lock() = book;
    }

    /// The clients' address book.
    pub fn book(&self) -> AddressBook {
        self.book.lock().clone()
    }

    /// The state of the target, if its nodes run.
    pub fn up(&self) -> Result<Arc<Up>, TargetError> {
        let up = self.up.lock().clone();
        up.ok_or(TargetError::NotStarted)
    }

    /// Sets the state of the target, when its nodes run.
    pub fn begin(&self, up: Arc<Up>) {
        *self.up.lock() = Some(up);
    }

    /// Removes the state of the target, and returns it.
    pub fn end(&self) -> Option<Arc<Up>> {
        self.up.lock().take()
    }
}
