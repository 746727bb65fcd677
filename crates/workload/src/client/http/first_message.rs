//! Publishes one text before the load, so that a mistake in `publish` or `history` ends the drill with the server's
//! answer.

use std::sync::Arc;

use super::messages::{Messaging, Publish};
use super::operations::SLOW_REQUEST_LIMIT;
use super::prepare::Attempts;
use super::{Http, User};
use crate::Error;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::Key;

impl Http {
    /// Waits until the service accepts a message, and has it in its history.
    pub(super) async fn test_publishing(
        &self,
        ready_wait: ReadyWait,
        messaging: &Arc<Messaging>,
    ) -> Result<(), Error> {
        let mut user = self.new_user(0);
        let text = user.publish_remark(messaging, 0, "starts", ready_wait).await?;
        // A sender of direct messages may not read those of the recipient.
        let mut reader = self.user_of(Arc::default(), false);
        let is_direct = self.service.users.is_some_and(|users| users.recipients.is_some());
        let reader = if is_direct { &mut reader } else { &mut user };
        reader.test_history(messaging, &text, ready_wait).await
    }
}

impl User {
    /// Publishes a text that subscribers ignore, and returns it. Repeats that while the service is not ready.
    pub(super) async fn publish_remark(
        &mut self,
        messaging: &Arc<Messaging>,
        key: Key,
        remark: &str,
        ready_wait: ReadyWait,
    ) -> Result<String, Error> {
        let mut attempts = Attempts::new("publish".into());
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        let text = format!("{} {remark}", self.service.texts.run());
        loop {
            let message = (key, text.clone());
            let sent = match &messaging.publish {
                Publish::Request(request) => {
                    self.send_message(request, message, limit).await.map(Ok)
                }
                #[cfg(feature = "websocket")]
                Publish::Frame { .. } => {
                    super::websocket::test_frame(&self.service, messaging, &self.server(), message)
                        .await
                }
                #[cfg(not(feature = "websocket"))]
                Publish::Frame { .. } => return Err(Error::NotBuilt),
            };
            match sent {
                Ok(Ok(())) => return Ok(text),
                Ok(Err::<(), Error>(error)) => return Err(attempts.error(error, None)),
                Err(failure) => attempts.pause(self, failure, ready_wait).await?,
            }
        }
    }
}
