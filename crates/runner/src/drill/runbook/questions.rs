//! Passes the confirmation of a person to the step `ask` that waits for it.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The open question of each fault.
#[derive(Default)]
pub(in crate::drill) struct Questions(Mutex<BTreeMap<u32, oneshot::Sender<String>>>);

impl Questions {
    /// The answer is the name of the person.
    pub(super) fn ask(&self, fault: u32) -> oneshot::Receiver<String> {
        let (sender, answer) = oneshot::channel();
        self.0.lock().insert(fault, sender);
        answer
    }

    /// `None`: no step of this fault waits.
    pub fn answer(&self, fault: u32, by: &str) -> Option<()> {
        self.0.lock().remove(&fault)?.send(by.into()).ok()
    }
}
