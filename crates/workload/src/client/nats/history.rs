//! Reads the messages that JetStream has stored.
//!
//! Invariant: a read has as many messages as the stream's leader counts, because its consumer may be on a replica that
//! is still behind.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::connection::{Incoming, new_inbox, parse_answer};
use super::subscriber::ordered_consumer;
use super::{ANSWER_TIMEOUT, Cluster};
use crate::client::subscriber::{History, Route};
use crate::error::Error;
use firedrill_record::history::Key;
use firedrill_record::history::deliveries::{Listing, Stored};

pub(super) struct Reader {
    pub cluster: Arc<Cluster>,
    pub route: Route,
    /// No message of the run is older.
    pub since: Instant,
}

impl Reader {
    /// Whether a stream with this configuration may have removed messages of the run.
    fn may_have_expired(&self, config: &Value) -> bool {
        let limit = |name| config[name].as_u64().filter(|limit| *limit > 0);
        ["max_msgs", "max_bytes", "max_msgs_per_subject"]
            .into_iter()
            .any(|name| limit(name).is_some())
            || limit("max_age").is_some_and(|age| Duration::from_nanos(age) <= self.since.elapsed())
    }

    async fn read_stored(&mut self, key: Key) -> Result<Stored, Error> {
        let server = self.route.advance()?;
        let cluster = &self.cluster;
        let stream = cluster.stream();
        let subject = cluster.subject(key);
        let filter = json!({"subjects_filter": subject}).to_string();
        let info = cluster.request(&server, &format!("STREAM.INFO.{stream}"), &filter).await;
        let (_, info) = info.map_err(|failure| failure.error)?;
        let connected = timeout(ANSWER_TIMEOUT, cluster.connect(&server)).await;
        let mut connection =
            connected.map_err(|_| Error::ConnectTimeout)?.map_err(|failure| failure.error)?;
        let target = new_inbox();
        let mut config = ordered_consumer();
        config["filter_subject"] = json!(subject);
        config["deliver_subject"] = json!(target);
        connection.send(&format!("SUB {target} messages")).await?;
        let request = json!({"stream_name": stream, "config": config}).to_string();
        let answers =
            connection.send_request(&format!("$JS.API.CONSUMER.CREATE.{stream}"), &request).await?;
        let mut left = info["state"]["subjects"][&subject].as_u64().unwrap_or(0);
        let mut messages = vec![];
        let mut deadline = Instant::now() + ANSWER_TIMEOUT;
        while left > 0 {
            let next = tokio::time::timeout_at(deadline, connection.next_answering_pings()).await;
            let Incoming::Message(message) = next.map_err(|_| Error::ResponseTimeout)?? else {
                continue;
            };
            if message.subject == answers {
                parse_answer(&message)?;
            } else if message.status().is_none() {
                let text = String::from_utf8_lossy(&message.payload);
                messages.extend(
                    cluster.texts.find(&text).filter(|found| found.0 == key).map(|found| found.1),
                );
                left -= 1;
                deadline = Instant::now() + ANSWER_TIMEOUT;
            } else if let Some(subject) =
                message.reply.as_deref().or(message.header("Nats-Consumer-Stalled"))
            {
                connection.publish(subject, "").await?;
            }
        }
        Ok(if self.may_have_expired(&info["config"]) {
            Stored::Newest(messages)
        } else {
            Stored::All(messages)
        })
    }
}

impl History for Reader {
    fn read(&mut self, key: Key, _: bool) -> BoxFuture<'_, Result<Listing, Error>> {
        Box::pin(async move { Ok(Listing::new(key, self.read_stored(key).await?)) })
    }
}
