//! Publishes one text before the load, so that a mistake in `publish` ends the drill with the server's answer.

use std::sync::Arc;

use super::Http;
use super::messages::{Messaging, Publish};
use super::operations::SLOW_REQUEST_LIMIT;
use super::prepare::Attempts;
use crate::Error;

impl Http {
    /// Waits until the service accepts a message, whose text subscribers ignore.
    pub(super) async fn test_publishing(&self, messaging: &Arc<Messaging>) -> Result<(), Error> {
        let (mut user, mut attempts) = (self.new_user(0)?, Attempts::new("publish".into()));
        let limit = self.service.timeout.max(SLOW_REQUEST_LIMIT);
        loop {
            let message = (0, format!("{} starts", self.service.texts.run()));
            let sent = match &messaging.publish {
                Publish::Request(request) => {
                    user.send_message(request, message, limit).await.map(Ok)
                }
                #[cfg(feature = "websocket")]
                Publish::Frame { .. } => {
                    super::websocket::test_frame(&self.service, messaging, &user.server(), message)
                        .await
                }
                #[cfg(not(feature = "websocket"))]
                Publish::Frame { .. } => return Err(Error::NotBuilt),
            };
            match sent {
                Ok(result) => return result.map_err(|error: Error| attempts.error(error, None)),
                Err(failure) => attempts.pause(&user, failure).await?,
            }
        }
    }
}
