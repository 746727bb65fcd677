//! The channel on which the target reports facts about the clients' path to the drill.

use parking_lot::Mutex;
use tokio::sync::mpsc;

use firedrill_platform::ClientNotice;

/// Keeps the notices until the drill reads them.
#[derive(Debug)]
pub(crate) struct ClientNotices {
    sender: mpsc::UnboundedSender<ClientNotice>,
    receiver: Mutex<Option<mpsc::UnboundedReceiver<ClientNotice>>>,
}

impl Default for ClientNotices {
    fn default() -> ClientNotices {
        let (sender, receiver) = mpsc::unbounded_channel();
        ClientNotices { sender, receiver: Mutex::new(Some(receiver)) }
    }
}

impl ClientNotices {
    pub fn send(&self, notice: ClientNotice) {
        let _ = self.sender.send(notice); // the receiver is gone after the drill
    }

    /// Returns the receiver to the first caller.
    pub fn take_receiver(&self) -> Option<mpsc::UnboundedReceiver<ClientNotice>> {
        self.receiver.lock().take()
    }
}
