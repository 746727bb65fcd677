//! Delivers requests in order, one queue for each receiver.

use std::sync::Arc;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Url};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

use super::{Notice, Receiver, Request};
use crate::runtime;
use crate::secret::Secret;

/// The pauses between the attempts to deliver a request.
const PAUSES: [Duration; 4] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
];

/// A receiver, and how to reach it.
#[derive(Debug)]
pub struct Delivery {
    /// Its name in the report: `slack`, `grafana`.
    pub name: String,
    /// The client for its requests.
    pub client: Client,
    /// Its URL.
    pub url: Secret,
    /// What to send.
    pub receiver: Arc<dyn Receiver>,
}

/// Sends notifications to all receivers in the background.
#[derive(Debug, Default)]
pub struct Outbox {
    queues: Vec<(Arc<dyn Receiver>, UnboundedSender<Request>)>,
    tasks: Vec<(String, JoinHandle<Vec<String>>)>,
}

impl Outbox {
    /// Starts a task for each receiver.
    pub fn start(deliveries: Vec<Delivery>) -> Outbox {
        let mut outbox = Outbox::default();
        for delivery in deliveries {
            let (sender, queue) = unbounded_channel();
            outbox.queues.push((delivery.receiver.clone(), sender));
            let name = delivery.name.clone();
            outbox.tasks.push((name, runtime::spawn(deliver(delivery, queue))));
        }
        outbox
    }

    /// Sends a notification. Returns at once.
    pub fn send(&self, notice: &Notice) {
        for (receiver, queue) in &self.queues {
            if let Some(request) = receiver.request(notice) {
                let _ = queue.send(request); // the task ends only after this queue
            }
        }
    }

    /// Waits until all notifications are delivered or given up, at most for `limit`. Returns the failed ones.
    pub async fn finish(self, limit: Duration) -> Vec<String> {
        drop(self.queues);
        let deadline = Instant::now() + limit;
        let mut failed = vec![];
        for (name, mut task) in self.tasks {
            match timeout_at(deadline, &mut task).await {
                Ok(ended) => failed.extend(ended.unwrap_or_default()),
                Err(_) => {
                    task.abort();
                    failed.push(format!("{name}: not all notifications were delivered in time"));
                }
            }
        }
        failed
    }
}

async fn deliver(delivery: Delivery, mut queue: UnboundedReceiver<Request>) -> Vec<String> {
    let mut failed = vec![];
    while let Some(request) = queue.recv().await {
        if let Err(why) = persist(&delivery, &request).await {
            tracing::warn!("notification to {}: {why}", delivery.name);
            failed.push(format!("{}: {why}", delivery.name));
        }
    }
    failed
}

/// Tries again after a lost connection, and after a status that says that the server may accept the request later.
async fn persist(delivery: &Delivery, request: &Request) -> Result<(), String> {
    let mut pauses = PAUSES.iter();
    loop {
        let (why, is_final) = match attempt(delivery, request).await {
            Ok(()) => return Ok(()),
            Err(failure) => failure,
        };
        match pauses.next().filter(|_| !is_final) {
            Some(pause) => sleep(*pause).await,
            None => return Err(why),
        }
    }
}

async fn attempt(delivery: &Delivery, request: &Request) -> Result<(), (String, bool)> {
    let base = delivery.url.reveal().ok_or(("its URL is unknown".to_string(), true))?;
    let url = match request.path.is_empty() {
        true => base.to_string(),
        false => format!("{}{}", base.trim_end_matches('/'), request.path),
    };
    let url = Url::parse(&url).map_err(|e| (format!("its URL is invalid: {e}"), true))?;
    let sent = delivery.client.post(url).header(CONTENT_TYPE, request.content_type);
    let answer = sent.body(request.body.clone()).send().await;
    let answer = answer.map_err(|e| (cause(&e), false))?;
    let status = answer.status();
    if status.is_success() {
        return Ok(());
    }
    let is_final = status.is_client_error() && !matches!(status.as_u16(), 408 | 429);
    let said = answer.text().await.unwrap_or_default();
    let said: String = said.trim().chars().take(200).collect();
    Err((format!("status {}: {said}", status.as_u16()), is_final))
}

/// Returns the innermost cause of an error: the message of the operating system or of the peer.
fn cause(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "time-out".into();
    }
    let mut error: &dyn std::error::Error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
