//! The request queue in front of the consensus. It serves the newest request first and limits the waiting time.
//!
//! In an overloaded first-in-first-out queue, every request waits longer than its client does, so the store only
//! works for clients that have given up. This queue instead refuses a request that has waited for half of its
//! client's timeout, and drops it if the client has disconnected (adaptive LIFO with a bounded delay; B. Maurer,
//! "Fail at Scale", ACM Queue 13).
//!
//! Invariant: a refused request had no effect.
//!
//! A drill has `rate` × `timeout` workers by default, so that an outage does not look like a lack of clients. These
//! refusals, and clients that share connections, keep that default from overloading a small machine.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

/// The maximum number of waiting requests. If there is one more, the oldest is refused.
const CAPACITY: usize = 1024;
/// The maximum time to collect a batch.
const MAX_BATCH_WAIT: Duration = Duration::from_millis(10);

/// The reason why a request has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BacklogError {
    /// The request was not started and never will be.
    Refused,
    /// The node stopped after the request was started.
    Stopped,
}

/// A queue of requests `T` with answers `A`. Clones share the queue.
#[derive(Debug)]
pub(crate) struct Backlog<T, A>(Arc<Shared<T, A>>);

impl<T, A> Clone for Backlog<T, A> {
    fn clone(&self) -> Self {
        Backlog(Arc::clone(&self.0))
    }
}

#[derive(Debug)]
struct Shared<T, A> {
    queue: Mutex<Queue<T, A>>,
    arrived: Notify,
    /// An artificial delay for each request, which gives the store a known capacity.
    delay: Duration,
}

#[derive(Debug)]
struct Queue<T, A> {
    /// Sorted by ID, so the newest request is the last.
    waiting: VecDeque<(u64, Pending<T, A>)>,
    next: u64,
}

/// A request that was taken from the queue.
#[derive(Debug)]
pub(crate) struct Pending<T, A> {
    pub(crate) request: T,
    reply: oneshot::Sender<Result<A, BacklogError>>,
}

/// The channel for the answer to a request.
pub(crate) type Reply<A> = oneshot::Sender<Result<A, BacklogError>>;

impl<T, A> Pending<T, A> {
    pub(crate) fn split(self) -> (T, Reply<A>) {
        (self.request, self.reply)
    }
}

impl<T, A> Backlog<T, A> {
    pub(crate) fn new(delay: Duration) -> Self {
        let queue = Mutex::new(Queue { waiting: VecDeque::new(), next: 0 });
        Backlog(Arc::new(Shared { queue, arrived: Notify::new(), delay }))
    }

    /// Queues a request and waits for its answer. `timeout` is the client's timeout; a request that has not started
    /// after half of it is refused.
    pub(crate) async fn submit(&self, request: T, timeout: Duration) -> Result<A, BacklogError> {
        let deadline = Instant::now() + timeout / 2;
        let (reply, mut answer) = oneshot::channel();
        let id = self.push(Pending { request, reply });
        let answer = match timeout_at(deadline, &mut answer).await {
            Ok(answer) => answer,
            Err(_) if self.withdraw(id) => return Err(BacklogError::Refused),
            Err(_) => answer.await,
        };
        answer.unwrap_or(Err(BacklogError::Stopped))
    }

    fn push(&self, request: Pending<T, A>) -> u64 {
        let mut queue = self.0.queue.lock();
        let id = queue.next;
        queue.next += 1;
        queue.waiting.push_back((id, request));
        let oldest = if queue.waiting.len() > CAPACITY { queue.waiting.pop_front() } else { None };
        drop(queue);
        self.0.arrived.notify_one();
        if let Some((_, oldest)) = oldest {
            let _ = oldest.reply.send(Err(BacklogError::Refused)); // the client may be gone
        }
        id
    }

    /// Removes a request that has not started. Returns whether it was still in the queue.
    fn withdraw(&self, id: u64) -> bool {
        let mut queue = self.0.queue.lock();
        let index = queue.waiting.binary_search_by_key(&id, |(id, _)| *id);
        index.is_ok_and(|index| queue.waiting.remove(index).is_some())
    }

    /// Takes the newest request whose client is still waiting.
    fn pop_newest(&self) -> Option<Pending<T, A>> {
        let mut queue = self.0.queue.lock();
        loop {
            let (_, request) = queue.waiting.pop_back()?;
            if !request.reply.is_closed() {
                return Some(request);
            }
        }
    }

    /// Waits for a request, then takes up to `max_len` of those available.
    pub(crate) async fn take(&self, max_len: usize) -> Vec<Pending<T, A>> {
        let mut batch = vec![];
        let mut started_at = Instant::now();
        while batch.len() < max_len && (batch.is_empty() || started_at.elapsed() < MAX_BATCH_WAIT) {
            match self.pop_newest() {
                Some(request) => batch.push(request),
                None if batch.is_empty() => {
                    self.0.arrived.notified().await;
                    started_at = Instant::now();
                    continue;
                }
                None => break,
            }
            if !self.0.delay.is_zero() {
                tokio::time::sleep(self.0.delay).await;
            }
        }
        batch
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    const DELAY: Duration = Duration::from_millis(10);
    const TIMEOUT: Duration = Duration::from_millis(300);

    fn serve() -> Backlog<u32, u32> {
        let backlog = Backlog::new(DELAY);
        let queue = backlog.clone();
        tokio::spawn(async move {
            loop {
                for (request, reply) in queue.take(1).await.into_iter().map(Pending::split) {
                    let _ = reply.send(Ok(request));
                }
            }
        });
        backlog
    }

    /// Sends a request at each interval of `every` for 10 s. Returns the number of requests answered in time, and of
    /// those refused.
    async fn load(backlog: &Backlog<u32, u32>, every: Duration) -> (u32, u32) {
        let counts = Arc::new([AtomicU32::new(0), AtomicU32::new(0)]);
        let mut ticks = tokio::time::interval(every);
        let mut clients = tokio::task::JoinSet::new();
        for request in 0..u32::try_from(10_000_000 / every.as_micros()).unwrap() {
            ticks.tick().await;
            let backlog = backlog.clone();
            let counts = Arc::clone(&counts);
            clients.spawn(async move {
                match tokio::time::timeout(TIMEOUT, backlog.submit(request, TIMEOUT)).await {
                    Ok(Ok(answer)) => {
                        assert_eq!(answer, request);
                        counts[0].fetch_add(1, Ordering::Relaxed);
                    }
                    Ok(Err(_)) => drop(counts[1].fetch_add(1, Ordering::Relaxed)),
                    Err(_) => {}
                }
            });
        }
        clients.join_all().await;
        (counts[0].load(Ordering::Relaxed), counts[1].load(Ordering::Relaxed))
    }

    #[tokio::test(start_paused = true)]
    async fn overload_does_not_reduce_goodput() {
        let backlog = serve();
        let capacity = 10_000 / u32::try_from(DELAY.as_millis()).unwrap();
        for factor in [2, 5] {
            let (answered, refused) = load(&backlog, DELAY / factor).await;
            assert!(
                answered >= capacity * 8 / 10,
                "{answered} of {capacity} at {factor} times the capacity"
            );
            assert_eq!(answered + refused, capacity * factor, "each client has a definite answer");
            let (answered, refused) = load(&backlog, DELAY * 2).await;
            assert_eq!((answered, refused), (capacity / 2, 0), "after the overload");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn request_of_a_disconnected_client_is_not_started() {
        let backlog = Backlog::<u32, u32>::new(Duration::ZERO);
        let gone = tokio::time::timeout(DELAY, backlog.submit(1, TIMEOUT)).await;
        assert!(gone.is_err());
        let waiting = backlog.clone();
        let task = tokio::spawn(async move { waiting.submit(2, TIMEOUT).await });
        let taken: Vec<_> = backlog.take(9).await.into_iter().map(|t| t.request).collect();
        assert_eq!(taken, [2]);
        assert_eq!(
            task.await.unwrap(),
            Err(BacklogError::Stopped),
            "it was begun, and has no answer"
        );
    }
}
