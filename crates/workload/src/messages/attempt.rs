//! One attempt of a subscriber to subscribe, with its time limit.

use tokio::time::sleep;

use super::Options;
use super::recording::Recording;
use crate::Error;
use crate::client::subscriber::{Inbox, Subscriber};
use crate::error::MessagingError;

/// Makes one attempt to subscribe, and returns why it or its connection has ended.
pub(super) async fn listen(
    subscriber: &mut dyn Subscriber,
    inbox: &mut Inbox,
    number: u32,
    options: &Options,
    recording: &Recording,
) -> Error {
    inbox.begin();
    let unconfirmed = async {
        sleep(options.timeout).await;
        let status = recording.status(number);
        if status.subscribed_at.is_some() || status.awaits_message {
            std::future::pending::<()>().await;
        }
        MessagingError::NotConfirmed(options.timeout).into()
    };
    tokio::select! {
        biased;
        Err(error) = subscriber.listen(inbox) => error,
        error = unconfirmed => error,
    }
}
