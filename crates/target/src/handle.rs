//! The parts of a target that exist before and after its nodes: the channel for the nodes' events, the clients' address
//! book, and the state of the target while its nodes run.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use super::{Notice, TargetError};
use firedrill_check::inventory::AddressBook;

/// `Up` is the state of the target while its nodes run.
#[derive(Debug)]
pub struct Handle<Up> {
    pub notices: mpsc::UnboundedSender<Notice>,
    listener: Mutex<Option<mpsc::UnboundedReceiver<Notice>>>,
    book: Mutex<AddressBook>,
    up: Mutex<Option<Arc<Up>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<Up> Handle<Up> {
    pub fn new() -> Handle<Up> {
        let (notices, listener) = mpsc::unbounded_channel();
        let (book, up) = Default::default();
        Handle { notices, listener: Mutex::new(Some(listener)), book, up }
    }

    /// Returns the receiver of the nodes' events to the first caller, and a closed one to others.
    pub fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        lock(&self.listener).take().unwrap_or_else(|| mpsc::unbounded_channel().1)
    }

    pub fn keep_addresses(&self, book: AddressBook) {
        *lock(&self.book) = book;
    }

    pub fn book(&self) -> AddressBook {
        lock(&self.book).clone()
    }

    /// The state of the target, if its nodes run.
    pub fn up(&self) -> Result<Arc<Up>, TargetError> {
        let up = lock(&self.up).clone();
        up.ok_or_else(|| TargetError::Other("the nodes are not started".into()))
    }

    pub fn begin(&self, up: Arc<Up>) {
        *lock(&self.up) = Some(up);
    }

    pub fn end(&self) -> Option<Arc<Up>> {
        lock(&self.up).take()
    }
}
