//! Starts the clients of a load, and their spares.

use std::sync::Arc;

use futures::future::join_all;
use tokio::time::Instant;

use super::{Options, Pace, Reserve};
use crate::Share;
use crate::client::Driver;
use crate::session::{Session, Sessions};

/// The workers of a load, whose clients have started.
pub struct Workers {
    pub(super) sessions: Arc<Sessions>,
    pub(super) ready: Vec<Session>,
    pub(super) share: Share,
    pub(super) pace: Option<Arc<Pace>>,
    pub(super) reserve: Arc<Reserve>,
    /// Whether the share is a region.
    pub(super) is_region: bool,
}

impl std::fmt::Debug for Workers {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Workers").field("ready", &self.ready.len()).finish_non_exhaustive()
    }
}

impl Workers {
    /// Creates the clients and their spares, and returns when they have started.
    pub async fn start(options: &Options, driver: Arc<dyn Driver>) -> Workers {
        Workers::start_share(options, driver, Share::default()).await
    }

    /// The same for a share of the load.
    pub(crate) async fn start_share(
        options: &Options,
        driver: Arc<dyn Driver>,
        share: Share,
    ) -> Workers {
        let sessions = Sessions::new(driver, options.timeout, 0).with_share(share);
        Workers::start_with(options, sessions, share, share.of(options.workers)).await
    }

    /// The same for each of `count` regions. Each has its own workers, so one that hangs takes none from the others.
    pub async fn start_regions(
        options: &Options,
        driver: Arc<dyn Driver>,
        count: u32,
    ) -> Vec<Workers> {
        if count == 0 {
            return vec![Workers::start(options, driver).await];
        }
        let start = async |index| {
            let share = Share { index, count };
            let workers = options.workers.div_ceil(count);
            let sessions = Sessions::new(driver.clone(), options.timeout, 0).in_region(share);
            Workers {
                is_region: true,
                ..Workers::start_with(options, sessions, share, workers).await
            }
        };
        join_all((0..count).map(start)).await
    }

    async fn start_with(
        options: &Options,
        sessions: Sessions,
        share: Share,
        workers: u32,
    ) -> Workers {
        let sessions = Arc::new(sessions);
        let workers = workers.max(1) as usize;
        // The first client starts alone, as a replacement does, to measure how long that takes.
        let started_at = Instant::now();
        let mut ready = vec![Session::open(&sessions)];
        let mut spares = 0;
        if ready[0].is_starting() {
            ready[0].wait_until_started().await;
            // In an outage, each operation may retire a client.
            let retired = options.rate.per_second() / f64::from(share.count)
                * started_at.elapsed().as_secs_f64();
            spares = ((retired * SPARE_MARGIN).ceil() as usize).min(workers * SPARES_PER_WORKER);
        }
        ready.resize_with(workers + spares, || Session::open(&sessions));
        join_all(
            ready
                .iter_mut()
                .filter(|session| session.is_starting())
                .map(Session::wait_until_started),
        )
        .await;
        ready.split_off(workers).into_iter().for_each(|spare| sessions.keep_spare(spare));
        Workers { sessions, ready, share, pace: None, reserve: Arc::default(), is_region: false }
    }

    /// Lets them follow a pace instead of the constant rate.
    #[must_use]
    pub fn with_pace(self, pace: Option<Arc<Pace>>) -> Workers {
        Workers { pace, ..self }
    }

    /// Lets them spare the object that is reserved for an injection.
    #[must_use]
    pub fn with_reserve(self, reserve: Arc<Reserve>) -> Workers {
        Workers { reserve, ..self }
    }
}

/// How much longer than the first client a replacement may take to start, without a lack of spares.
const SPARE_MARGIN: f64 = 1.25;

/// Limits the number of spares, because each is a process.
const SPARES_PER_WORKER: usize = 2;
