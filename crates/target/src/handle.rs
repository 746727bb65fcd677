//! The parts of a target that exist before and after its nodes: the channel for the nodes' events, the clients' address
//! book, and the state of the target while its nodes run.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use super::{Notice, TargetError};
use firedrill_check::inventory::AddressBook;

/// `Up` is the state of the target while its nodes run.
#[derive(Debug)]
pub struct Handle<Up> {
    /// The sender of the nodes' events.
    pub notices: mpsc::UnboundedSender<Notice>,
    listener: Mutex<Option<mpsc::UnboundedReceiver<Notice>>>,
    book: Mutex<AddressBook>,
    up: Mutex<Option<Arc<Up>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
        lock(&self.listener).take().unwrap_or_else(|| mpsc::unbounded_channel().1)
    }

    /// Sets the clients' address book.
    pub fn keep_addresses(&self, book: AddressBook) {
        *lock(&self.book) = book;
    }

    /// The clients' address book.
    pub fn book(&self) -> AddressBook {
        lock(&self.book).clone()
    }

    /// The state of the target, if its nodes run.
    pub fn up(&self) -> Result<Arc<Up>, TargetError> {
        let up = lock(&self.up).clone();
        up.ok_or_else(|| TargetError::Other("the nodes are not started".into()))
    }

    /// Sets the state of the target, when its nodes run.
    pub fn begin(&self, up: Arc<Up>) {
        *lock(&self.up) = Some(up);
    }

    /// Removes the state of the target, and returns it.
    pub fn end(&self) -> Option<Arc<Up>> {
        lock(&self.up).take()
    }
}
