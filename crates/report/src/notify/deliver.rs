//! Delivers notifications in order, one queue for each receiver.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::session::{Delivery, RETRY_AFTER_MAX, Session, TIMEOUT};
use super::{Notice, Receiver};
use crate::Link;
use crate::error::DeliveryError;
use firedrill_core::runtime;

/// How long to wait for the deliveries after a drill, unless a receiver asks for a pause.
const FINISH_TIMEOUT: Duration = Duration::from_secs(20);
/// Sends notifications to all receivers in the background.
#[derive(Debug, Default)]
pub struct Outbox {
    /// `None` ends a queue.
    queues: Vec<UnboundedSender<Option<Notice>>>,
    published: Arc<Mutex<Vec<Link>>>,
    tasks: Mutex<Vec<Task>>,
}

/// The task that works on one queue.
#[derive(Debug)]
struct Task {
    name: String,
    failures: JoinHandle<Vec<String>>,
    /// The end of the latest pause that the receiver has asked for.
    resume_at: watch::Receiver<Instant>,
}

impl Outbox {
    /// Starts a task for each receiver.
    pub fn start(deliveries: Vec<Delivery>) -> Outbox {
        let mut queues = vec![];
        let mut tasks = vec![];
        let published = Arc::<Mutex<Vec<Link>>>::default();
        for delivery in deliveries {
            let (sender, queue) = unbounded_channel();
            let (pause, resume_at) = watch::channel(Instant::now());
            queues.push(sender);
            let name = delivery.name.clone();
            let failures =
                runtime::spawn(deliver(Session::new(delivery, pause, published.clone()), queue));
            tasks.push(Task { name, failures, resume_at });
        }
        Outbox { queues, published, tasks: Mutex::new(tasks) }
    }

    /// Sends a notification. Returns at once.
    pub fn send(&self, notice: &Notice) {
        for queue in &self.queues {
            let _ = queue.send(Some(notice.clone())); // fails only after `finish`
        }
    }

    /// The issues and pages that were created or changed so far.
    pub fn published(&self) -> Vec<Link> {
        self.published.lock().clone()
    }

    /// Waits a limited time until all notifications are delivered or given up, and returns the failed ones. After
    /// `interrupt`, a `Retry-After` no longer extends the limit.
    pub async fn finish(&self, interrupt: &CancellationToken) -> Vec<String> {
        for queue in &self.queues {
            let _ = queue.send(None); // fails only after an earlier `finish`
        }
        let tasks = std::mem::take(&mut *self.tasks.lock());
        let deadline = Instant::now() + FINISH_TIMEOUT;
        let mut failed = vec![];
        for Task { name, mut failures, resume_at } in tasks {
            tokio::select! {
                biased;
                ended = &mut failures => failed.extend(ended.unwrap_or_default()),
                () = wait_for_deadline(deadline, &resume_at, interrupt) => {
                    failures.abort();
                    failed.push(format!("{name}: {}", DeliveryError::DeadlineExceeded));
                }
            }
        }
        failed
    }
}

/// Returns at the deadline, or later if a receiver's pause leaves no time for another attempt.
async fn wait_for_deadline(
    deadline: Instant,
    resume_at: &watch::Receiver<Instant>,
    interrupt: &CancellationToken,
) {
    sleep_until(deadline).await;
    let extended = || (*resume_at.borrow() + TIMEOUT).min(deadline + RETRY_AFTER_MAX);
    while Instant::now() < extended() && !interrupt.is_cancelled() {
        interrupt.run_until_cancelled(sleep_until(extended())).await;
    }
}

async fn deliver(session: Session, mut queue: UnboundedReceiver<Option<Notice>>) -> Vec<String> {
    let mut failed = vec![];
    let Delivery { name, receiver, .. } = &session.delivery;
    while let Some(Some(notice)) = queue.recv().await {
        let mut results = vec![];
        for request in receiver.requests(&notice) {
            results.push(session.send(&request, true).await.map(drop));
        }
        match (receiver, &notice.publication) {
            (Receiver::Jira(jira), Some(result)) => {
                results.push(jira.publish(&session, result, notice.test).await);
            }
            (Receiver::Confluence(wiki), Some(result)) => {
                results.push(wiki.publish(&session, result).await);
            }
            _ => {}
        }
        for error in results.into_iter().filter_map(Result::err) {
            if !notice.test {
                tracing::warn!("notification to {name}: {error}");
            }
            failed.push(format!("{name}: {error}"));
        }
    }
    failed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requested_pause_extends_the_final_wait() {
        for (pause, is_interrupted, waited) in
            [(0, false, 20), (30, false, 40), (900, false, 80), (30, true, 20)]
        {
            let start = Instant::now();
            let interrupt = CancellationToken::new();
            if is_interrupted {
                interrupt.cancel();
            }
            let (_, resume_at) = watch::channel(start + Duration::from_secs(pause));
            wait_for_deadline(start + FINISH_TIMEOUT, &resume_at, &interrupt).await;
            assert_eq!(start.elapsed().as_secs(), waited);
        }
    }
}
